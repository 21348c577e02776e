/* kerberos_gate.h - makes exit() and fork() wait for a client's threads in MIT's library. Private to secure.
 *
 * The library destroys its mutexes at exit, and aborts a thread that uses one afterwards. A child of fork() inherits
 * them as they are, also locked. A call that has lasted 1 s is not waited for: it is blocked on DNS or the KDC, where
 * it holds no mutex. */
#ifndef SECURE_KERBEROS_GATE_H
#define SECURE_KERBEROS_GATE_H

/* Put these around calls of the library; they do not nest. Entering waits during a fork, and for ever during exit. */
void kerberos_gate_enter(void);
void kerberos_gate_leave(void);

#endif
