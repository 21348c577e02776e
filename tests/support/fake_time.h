/* fake_time.h - a monotonic clock and libuv timers that only the test advances. Outside of fake_time_begin and
 * fake_time_end, both are the real ones. */
#ifndef TESTS_FAKE_TIME_H
#define TESTS_FAKE_TIME_H

#include <stdbool.h>
#include <uv.h>

/* Begins the definition that the linker's --wrap=NAME puts in the place of NAME. */
#define FAKE(type, name, ...)                              \
    __typeof__(name) fake_##name __asm__("__wrap_" #name); \
    type fake_##name(__VA_ARGS__)

/* Returns a new loop. work, which may be NULL, runs before each timer until it returns false. */
uv_loop_t *fake_time_begin(bool (*work)(void));
void fake_time_pass(int64_t ms);
/* All handles must be closing. */
void fake_time_end(void);

#endif
