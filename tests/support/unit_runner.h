/* unit_runner.h - lets the unit test files of a module share one program.
 *
 * The build includes this header before each file. It turns the file's `int main(void)` into a static function, and
 * registers that under the file's name. */
#ifndef UNIT_RUNNER_H
#define UNIT_RUNNER_H

void unit_register(const char *path, int (*run)(void));

/* The first declaration consumes the `int` in front of main. */
#define main(...)                                                     \
    unit_unused(void);                                                \
    static int unit_main(void);                                       \
    __attribute__((constructor)) static void unit_register_file(void) \
    {                                                                 \
        unit_register(__FILE__, unit_main);                           \
    }                                                                 \
    static int unit_main(__VA_ARGS__)

#endif
