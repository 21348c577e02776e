/* trimthread.h - the thread that keeps freed memory from taking the process beyond its limit.
 *
 * malloc keeps freed memory for the thread that allocated it, and no counter of the server shows that: the core thread
 * cannot reuse a tree that another thread has loaded, nor the buffers of a net thread. So this thread reads the resident
 * size from the kernel, and calls malloc_trim when it has grown (resident_trim_level). One arena for all threads would
 * need no trim, but the net threads would share its lock. */
#ifndef SERVER_TRIMTHREAD_H
#define SERVER_TRIMTHREAD_H

#include <stdint.h>

struct trim_thread;
/* Both in bytes. NULL: there is no /proc. */
struct trim_thread *trim_thread_start(uint64_t memory, uint64_t tree_max);
void trim_thread_stop(struct trim_thread *t); /* frees it; NULL is fine */

#endif
