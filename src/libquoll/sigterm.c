/* sigterm.c - see sigterm.h. A thread runs the hooks, and exists only while there are any. */
#include "sigterm.h"

#include <poll.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/thread.h"

enum { SIGTERM_PATIENCE_MS = 1000, SIGTERM_POLL_MS = 2 };

static struct {
    pthread_mutex_t lock;
    struct list hooks;
    sem_t wake;
    _Atomic pid_t pid; /* of the process that has the thread; 0: none */
    _Atomic bool received;
    _Atomic int awaited; /* hooks, and 1 until all have run */
} sigterm;

static void sigterm_reset(void)
{
    pthread_mutex_init(&sigterm.lock, NULL);
    list_init(&sigterm.hooks);
    sem_init(&sigterm.wake, 0, 0);
    sigterm.pid = 0;
    sigterm.received = false;
    sigterm.awaited = 1;
}

static void sigterm_init(void)
{
    sigterm_reset();
    int rc = pthread_atfork(NULL, NULL, sigterm_reset);
    ASSERT(rc == 0);
}

static bool sigterm_action_is(void (*handler)(int))
{
    struct sigaction now;

    return sigaction(SIGTERM, NULL, &now) == 0 && now.sa_handler == handler;
}

static void sigterm_on_signal(int number)
{
    if (!sigterm_action_is(sigterm_on_signal)) /* the program's handler calls its predecessor */
        return;
    if (sigterm.pid == getpid()) {
        sigterm.received = true;
        sem_post(&sigterm.wake);
        for (int ms = 0; sigterm.awaited > 0 && ms < SIGTERM_PATIENCE_MS; ms += SIGTERM_POLL_MS)
            poll(NULL, 0, SIGTERM_POLL_MS);
    }
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

static void *sigterm_thread(void *data)
{
    for (bool over = false; !over;) {
        (void)sem_wait(&sigterm.wake);
        pthread_mutex_lock(&sigterm.lock);
        over = sigterm.received || list_empty(&sigterm.hooks);
        if (over) {
            LIST_EACH(it, &sigterm.hooks)
            {
                struct sigterm_hook *hook = CONTAINER_OF(it, struct sigterm_hook, link);

                hook->awaited = hook->fn(hook);
                sigterm.awaited += hook->awaited;
            }
            if (sigterm.received)
                sigterm.awaited--;
            else
                sigterm.pid = 0;
        }
        pthread_mutex_unlock(&sigterm.lock);
    }
    return NULL;
}

void sigterm_catch(void)
{
    struct sigaction action = { .sa_handler = sigterm_on_signal, .sa_flags = SA_RESTART | SA_ONSTACK }, old;

    sigfillset(&action.sa_mask);
    if (getpid() != 1 && sigterm_action_is(SIG_DFL) && /* the default action does not end process 1 */
        sigaction(SIGTERM, &action, &old) == 0 && old.sa_handler != SIG_DFL)
        sigaction(SIGTERM, &old, NULL); /* another thread was faster */
}

void sigterm_add(struct sigterm_hook *hook)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, sigterm_init);
    pthread_mutex_lock(&sigterm.lock);
    list_push_back(&sigterm.hooks, &hook->link);
    if (!sigterm.pid && thread_spawn(sigterm_thread, NULL, NULL) == 0)
        sigterm.pid = getpid();
    pthread_mutex_unlock(&sigterm.lock);
}

void sigterm_remove(struct sigterm_hook *hook)
{
    pthread_mutex_lock(&sigterm.lock);
    list_remove(&hook->link);
    sigterm.awaited -= hook->awaited;
    sem_post(&sigterm.wake);
    pthread_mutex_unlock(&sigterm.lock);
}
