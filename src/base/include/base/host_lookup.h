/* host_lookup.h - the system's lookups of host names.
 *
 * No result proves that a name is gone: caching resolvers and search lists also report an outage as "no such name".
 * So a denial may word a message, or refuse a caller, but it must not remove an address that is in use.
 *
 * Threading  Any thread that may wait for a name server. */
#ifndef BASE_HOST_LOOKUP_H
#define BASE_HOST_LOOKUP_H

#include <netdb.h>
#include <stdbool.h>

/* As getaddrinfo for SOCK_STREAM, with `flags` as ai_flags. With AI_NUMERICHOST, it never waits. */
int host_lookup(const char *host, const char *port, int flags, struct addrinfo **ret);
/* As getnameinfo with NI_NAMEREQD. */
int host_lookup_reverse(const struct addrinfo *address, char ret[NI_MAXHOST]);
/* Does this result of theirs claim that the name does not exist, or has no address? */
bool host_is_denied(int result);

#endif
