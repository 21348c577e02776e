/* elect.c - one of several machines leads, and another one when that fails.
 *
 *   cc elect.c $(pkg-config --cflags --libs quoll) -o elect
 *   ./elect 127.0.0.1:2181 /leaders/feed */
#include <stdio.h>
#include <unistd.h>

#include <quoll/quoll.h>

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: %s SERVERS PATH\n", argv[0]);
        return 2;
    }
    /* So long after the leader was last heard of, another one leads. */
    struct quoll_options options = { .size = sizeof(options), .servers = argv[1], .session_timeout_ms = 5000 };
    struct quoll_lock_options what = { .size = sizeof(what), .path = argv[2] };
    quoll_client *client;
    int err = quoll_open(&options, &client, NULL);
    if (err != 0) {
        fprintf(stderr, "%s: %s\n", argv[1], quoll_strerror(err));
        return 2;
    }
    while (err == 0) { /* who leads holds a lock, and comes again for it when it is lost */
        quoll_lock *lock = NULL;
        err = quoll_lock_open(client, &what, &lock);
        if (err == 0)
            err = quoll_lock_wait(lock, -1);
        if (err == 0) {
            puts("leads");
            fflush(stdout);
            while (quoll_lock_valid_ms(lock) > 0)
                usleep(100000); /* a step of the leader's work */
            puts("leadership lost");
            fflush(stdout);
        }
        quoll_lock_close(lock);
    }
    fprintf(stderr, "%s: %s\n", argv[2], quoll_strerror(err));
    quoll_close(client, NULL, NULL);
    return 1;
}
