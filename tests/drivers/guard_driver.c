/* guard_driver.c - a guarded command (process/guard.h) under the control of a test.
 *
 * Usage: guard_driver SOCKET COMMAND [ARGUMENT]...
 * SOCKET is a descriptor. Lines from there are orders; times are ms from now, -1 is never:
 *   allow TERM KILL     freeze TIME     signal NUMBER KILL     run [NAME=VALUE]...
 * Each report is a line there: STATE STATUS OVERDUE GROUP. At the end of the orders the guard is freed.
 * INT, TERM and CONT are passed on to the command, as every program with a guard does. */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli.h"
#include "process/guard.h"

static int64_t from_now(long long ms)
{
    return ms < 0 ? INT64_MAX : clock_boot_ms() + ms;
}

static struct guard_report told;

static int obey(struct guard *g, char *line)
{
    long long a, b;
    const char *env[16] = { 0 };
    struct failure why;

    if (sscanf(line, "allow %lld %lld", &a, &b) == 2) {
        guard_allow(g, from_now(a), from_now(b));
    } else if (sscanf(line, "freeze %lld", &a) == 1) {
        guard_allow_or_freeze(g, from_now(a));
    } else if (sscanf(line, "signal %lld %lld", &a, &b) == 2) {
        guard_signal(g, (int)a, from_now(b));
    } else {
        (void)strtok(line, " \n");
        for (size_t n = 0; n < ARRAY_LEN(env) - 1 && (env[n] = strtok(NULL, " \n")); n++)
            ;
        if (guard_run(g, env, &why) < 0)
            return complain(EXIT_FAILED, "%s", why.text);
        told = (struct guard_report){ 0 };
    }
    return 0;
}

int main(int argc, char **argv)
{
    struct guard *g;
    struct failure why;
    sigset_t passed_on;
    int control = argc > 2 ? atoi(argv[1]) : -1;

    signal(SIGPIPE, SIG_IGN); /* as main() of quoll does */
    if (control < 0 || fcntl(control, F_SETFD, FD_CLOEXEC) < 0)
        return complain(EXIT_USAGE, "guard_driver SOCKET COMMAND [ARGUMENT]...");
    if (guard_new(argv + 2, &g, &why) < 0)
        return complain(EXIT_FAILED, "%s", why.text);
    sigemptyset(&passed_on);
    sigaddset(&passed_on, SIGINT);
    sigaddset(&passed_on, SIGTERM);
    sigaddset(&passed_on, SIGCONT);
    sigprocmask(SIG_BLOCK, &passed_on, NULL);
    int signals = signalfd(-1, &passed_on, SFD_CLOEXEC);
    FILE *orders = fdopen(control, "r+");
    struct pollfd fds[] = { { control, POLLIN }, { guard_fd(g), POLLIN }, { signals, POLLIN } };

    setvbuf(orders, NULL, _IONBF, 0); /* what is in a buffer would not wake poll */
    while (poll(fds, ARRAY_LEN(fds), -1) > 0) {
        char line[4096];
        struct signalfd_siginfo s;
        if (fds[0].revents && (!fgets(line, sizeof(line), orders) || obey(g, line) != 0))
            break;
        if (fds[2].revents && read(signals, &s, sizeof(s)) == sizeof(s))
            guard_signal(g, (int)s.ssi_signo, INT64_MAX);
        struct guard_report r = guard_poll(g);
        if ((r.state == GUARD_RUNNING && !r.group) || memcmp(&r, &told, sizeof(r)) == 0)
            continue;
        dprintf(control, "%d %d %d %d\n", r.state, r.status, r.overdue, r.group);
        told = r;
    }
    guard_free(g);
    return 0;
}
