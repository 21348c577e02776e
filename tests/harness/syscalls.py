"""The system calls of a server's threads, as strace records them."""
import re

# Calls that involve no file and no other process. Everything else is recorded, so a new kind of call is noticed.
HARMLESS = """
brk clock_gettime clone clone3 epoll_ctl epoll_pwait epoll_wait eventfd2 exit futex getpid getrandom getrusage
gettid gettimeofday madvise mprotect mremap munmap prlimit64 restart_syscall rseq rt_sigprocmask rt_sigreturn
sched_getaffinity sched_yield set_robust_list sysinfo uname getuid geteuid getgid getegid accept4 bind connect
getpeername getsockname getsockopt listen recvfrom recvmsg sendmsg sendto setsockopt shutdown socket
""".split()
NO_WAIT = re.compile(r"""(read|write|writev|close|fcntl|ioctl)\(\d+<(socket:|anon_inode:)  # sockets and eventfds
                       | mmap\(.*MAP_ANONYMOUS | prctl\(PR_SET_NAME | sigaltstack\( | --- | \+\+\+ | \?\?\?
                       # The kernel answers these from memory. malloc reads each once.
                       | .*(/proc/sys/vm/overcommit_memory|/sys/devices/system/cpu/online)""", re.X)


def trace(server):
    """From its next start on. The server stays the process that the test signals."""
    plain = server.command
    strace = ["strace", "-D", "-ff", "-qq", "-y", "--seccomp-bpf", "-A", "-o", str(server.datadir / "trace"),
              "-e", "trace=!" + ",".join("?" + call for call in HARMLESS)]

    def command():
        args, env = plain()
        return strace + args, env

    server.command = command


def blocking_calls(server, thread):
    """The calls of the threads of that name that can wait for a file system, a pipe or a terminal."""
    naming = f'prctl(PR_SET_NAME, "{thread}"'
    calls, found = [], False
    for path in server.datadir.glob("trace.*"):
        text = path.read_text(errors="replace")
        if naming in text:
            found = True
            lines = text[text.index(naming):].split("\n")[:-1]  # the last one may be incomplete
            calls += [line for line in lines if not NO_WAIT.match(line)]
    assert found, f"server {server.myid} had no thread {thread}"
    return calls
