/* interrupt_login.c - exits, forks or unloads libquoll while its ticket thread works in the Kerberos library.
 * Usage: interrupt_login exit|slow-exit|fork|dlclose LIBRARY SERVERS KERBEROS_OPTIONS. Status 0: that was safe.
 * slow-exit exits while the thread waits for the KDC. It prints a line after the destructors of all libraries, and
 * then stays for a second. */
#include <dlfcn.h>
#include <quoll/quoll.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define CALL(name) ((__typeof__(&(name)))dlsym(library, #name))

enum { HOLD_US = 200000 };

static sem_t entered;
static atomic_bool holding;
static bool exits_slowly;

/* Replaces a function that MIT's library calls to read a keytab, to keep the thread there for a moment. */
__attribute__((visibility("default"))) int krb5_lock_file(void *context, int fd, int mode);
int krb5_lock_file(void *context, int fd, int mode)
{
    static atomic_bool called;

    if (!exits_slowly && !atomic_exchange(&called, true)) {
        holding = true;
        sem_post(&entered);
        usleep(HOLD_US);
        holding = false;
    }
    return 0;
}

/* MIT's library sends its request to the KDC with this function. exit() waits for the thread only until a timeout,
 * which orders nothing for ThreadSanitizer. The semaphore orders the thread's earlier work before the destructors. */
__attribute__((visibility("default"))) ssize_t send(int fd, const void *data, size_t size, int flags)
{
    if (exits_slowly)
        sem_post(&entered);
    return sendto(fd, data, size, flags, NULL, 0);
}

#ifdef __SANITIZE_THREAD__
/* Shows the sanitizer that libuv closes a descriptor. Otherwise it finds a false race when the ticket thread reuses the
 * number (tests/tsan.supp). To suppress that, it stops the thread and loads symbols for longer than exit() waits. */
__attribute__((visibility("default"))) long syscall(long number, ...)
{
    long (*next)(long, ...) = dlsym(RTLD_NEXT, "syscall"), args[6];
    va_list list;

    va_start(list, number);
    for (int i = 0; i < 6; i++)
        args[i] = va_arg(list, long);
    va_end(list);
    return number == SYS_close ? close((int)args[0])
                               : next(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}
#endif

/* exit() flushes streams after the destructors of all libraries, which free the Kerberos library's mutexes. */
static ssize_t after_destructors(void *cookie, const char *data, size_t size)
{
    if (exits_slowly && write(STDOUT_FILENO, "\n", 1) == 1)
        sleep(1);
    _exit(holding);
}

int main(int argc, char **argv)
{
    void *library = dlopen(argv[2], RTLD_NOW);
    struct quoll_options options = { .size = sizeof(options), .servers = argv[3] };
    quoll_client *client;
    int status;

    exits_slowly = strcmp(argv[1], "slow-exit") == 0;
    sem_init(&entered, 0, 0);
    if (!library || CALL(quoll_open)(&options, &client, NULL) != 0 ||
        CALL(quoll_add_auth)(client, "kerberos", argv[4], strlen(argv[4]), NULL, NULL) != 0)
        return 2;
    sem_wait(&entered);
    if (strcmp(argv[1], "fork") == 0) {
        if (fork() == 0) { /* a thread that was in the library could have left it locked */
            options.operation_timeout_ms = 10000;
            _exit(holding || CALL(quoll_open)(&options, &client, NULL) != 0 ||
                  CALL(quoll_add_auth)(client, "kerberos", argv[4], strlen(argv[4]), NULL, NULL) != 0 ||
                  CALL(quoll_exists_sync)(client, "/", NULL) != 0);
        }
        return wait(&status) < 0 || status != 0 || CALL(quoll_exists_sync)(client, "/", NULL) != 0;
    }
    CALL(quoll_close)(client, NULL, NULL);
    if (strcmp(argv[1], "dlclose") == 0) {
        dlclose(library);
        usleep(2 * HOLD_US);
        return 0;
    }
    fputc('.', fopencookie(NULL, "w", (cookie_io_functions_t){ .write = after_destructors }));
    return 2;
}
