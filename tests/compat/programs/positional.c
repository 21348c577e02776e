/* positional.c - source for release 1c98e0b that initializes the first options by position: -DVALUES=... */
#include <quoll/quoll.h>
#include <stdio.h>

int main(int argc, char **argv)
{
    struct quoll_options opt = { argv[1],
#ifdef VALUES
                                 VALUES
#endif
    };
    quoll_client *c;

    if (quoll_open(&opt, &c, NULL) != 0 || quoll_wait_connected(c, 60000) != 0)
        return 1;
    printf("session timeout %d\n", quoll_session_timeout_ms(c));
    quoll_close(c, NULL, NULL);
    return 0;
}
