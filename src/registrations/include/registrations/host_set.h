/* host_set.h - the hosts and ports that an operator means by a host's name, an address or an instance's ID.
 *
 * A name is looked up once, by the command. Records hold the result, so that every sync and every program matches the same
 * instances, whatever its own name service says. Only host_set_look_up does I/O. */
#ifndef REGISTRATIONS_HOST_SET_H
#define REGISTRATIONS_HOST_SET_H

#include "registrations/listed.h"

enum { HOST_SET_MAX = 64 };

struct host_entry {
    char *name;    /* as drain_host gives it */
    struct ip ip;  /* family 0: it is no address */
    uint16_t port; /* 0: all */
    bool is_guess; /* an address of this machine that other machines may have too */
};

/* Zero matches nothing. */
struct host_set {
    struct VEC(struct host_entry) hosts; /* the first one is as the operator gave it */
    char *id;                            /* the name of a registration's znode; NULL: none */
};

void host_set_add(struct host_set *t, const char *host, uint16_t port); /* unless t has it */
bool host_set_matches(const struct host_set *t, const struct listed_endpoint *e);
void host_set_done(struct host_set *t);

/* For t with one host: adds its addresses. For this machine's name, these include the one that programs register by
 * default. False: no name server has answered within wait_ms. It blocks, as znodes/channel.h describes. */
struct channel;
bool host_set_look_up(struct host_set *t, struct channel *ch, int64_t wait_ms);
/* "localhost" means another host on each machine. Replaces it by this machine's name, with the same port; owned. */
char *host_without_localhost(const char *canonical);

/* Makes t cover these instances whole: under their registered names, and for an ID at their addresses. Drops the ID, and
 * each guess that matches none of them. False: the ID belongs to several hosts, and t is unusable. */
bool host_set_complete(struct host_set *t, const struct listed_endpoints *instances);

json_t *host_set_json(const struct host_set *t);           /* a new object */
void host_set_decode(const json_t *o, struct host_set *t); /* adds what is valid */

#endif
