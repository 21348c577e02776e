/* machine.h - what this machine lets a unit test do. The counterpart of tests/harness/machine.py.
 * Include it after cmocka.h. */
#ifndef TEST_MACHINE_H
#define TEST_MACHINE_H

#include <stdbool.h>
#include <sys/wait.h>
#include <unistd.h>

/* Whether a child process can give a file to another user, and become that user. */
static inline bool machine_has_other_users(void)
{
    enum { STRANGER_ID = 65533 };
    pid_t pid = fork();
    int status = -1;
    int ends[2];

    if (pid == 0)
        _exit(pipe(ends) != 0 || fchown(ends[0], STRANGER_ID, STRANGER_ID) != 0 || setuid(STRANGER_ID) != 0);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return status == 0;
}

/* scripts/test reports the line before a skip as its reason. */
static inline void machine_need_other_users(void)
{
    if (!machine_has_other_users()) {
        print_message("the machine lacks the right to act as another user (chown failed): run the tests as root\n");
        skip();
    }
}

static inline void machine_lacks_acls(void)
{
    print_message("the machine lacks ACLs on files (setxattr failed): use a file system such as ext4 for /tmp\n");
    skip();
}

#endif
