/* conn_internal.h - what the files conn*.c share. All run on the connection's net thread. */
#ifndef SERVER_CONN_INTERNAL_H
#define SERVER_CONN_INTERNAL_H

#include "core/readbatch.h"
#include "jute/sessions_path.h"
#include "private.h"

/* For a counter with one writer. */
static inline void stat_add(_Atomic uint64_t *v, uint64_t n)
{
    atomic_store_explicit(v, atomic_load_explicit(v, RELAXED) + n, RELAXED);
}

/* ---- conn.c ---- */
void conn_enter(struct net *n, struct conn *c, enum conn_state to);
/* Counts a reply, wherever its bytes are. */
void conn_count_reply(struct net *n, struct conn *c, size_t bytes, int64_t zxid, int64_t latency_us);
/* The last `bytes` of the output are a new reply. */
void conn_note_reply(struct net *n, struct conn *c, size_t bytes, int64_t zxid, int64_t latency_us);

/* ---- conn_input.c ---- */
/* frame_next with the limits of this connection. Of a long multiRead, *ret may be only the start. */
int64_t conn_next_frame(const struct net *n, const struct conn *c, struct buf input, struct buf *ret);
/* Closes the connection because conn_next_frame has refused c->view. */
void conn_refuse_length(struct net *n, struct conn *c);

/* ---- conn_output.c ---- */
static inline size_t conn_unsent(const struct conn *c)
{
    ASSERT(c->out_sent <= c->out.n);
    return c->out.n - c->out_sent;
}
/* The last `bytes` of the output are new frames. */
static inline void conn_finish_frames(struct conn *c, size_t bytes)
{
    if (c->xid64 && c->session_id != 0)
        xid64_widen(&c->xids, &c->out, c->out.n - bytes);
}
static inline bool responses_are_short(const struct net *n)
{
    return n->memory.response_max <= LITTLE_BYTES;
}
/* When memory is short, a response is built only if the socket can take it. */
static inline bool conn_awaits_socket(const struct net *n, const struct conn *c)
{
    return UNLIKELY(c->congested) && responses_are_short(n);
}
/* With more unsent bytes, a connection's requests wait. */
static inline size_t conn_unsent_max(const struct net *n)
{
    return MIN(n->memory.response_max / 2, (size_t)CLIENT_OUT_SOFT);
}
/* Moves a short backlog into the buffer. False: one remains. */
bool conn_clear_backlog(struct net *n, struct conn *c);
/* May a reply be appended to the buffer now? If not, the connection becomes ready when that may have changed. */
static inline bool conn_has_room(struct net *n, struct conn *c)
{
    if (conn_unsent(c) > conn_unsent_max(n) || conn_awaits_socket(n, c))
        return false;
    return LIKELY(backlog_is_empty(&c->backlog)) || conn_clear_backlog(n, c);
}
/* These take an item of the outbox that is being delivered. */
void conn_put_reply(struct net *n, struct conn *c, const struct outbox_item *it, const uint8_t *bytes);
void conn_put_events(struct net *n, struct conn *c, const struct outbox_item *it, const uint8_t *bytes);

/* ---- conn_batch.c ---- */
static inline bool is_plain_list(int32_t op)
{
    return op == ZK_OP_GET_CHILDREN || op == ZK_OP_GET_CHILDREN2;
}
bool conn_batch_suits_list(const struct net *n, const struct client_request *q);
/* Is this read a batch, however much memory is free? */
static inline bool conn_batch_suits(const struct net *n, const struct client_request *q)
{
    return read_is_batch(q->op) || (is_plain_list(q->op) && conn_batch_suits_list(n, q));
}
/* q->body may be only the start of the body, and stays in c->view. */
void conn_batch_begin(struct net *n, struct conn *c, const struct client_request *q, size_t body_len);
/* q is complete, and comes from the read queue. */
void conn_batch_begin_queued(struct net *n, struct conn *c, const struct client_request *q, int64_t since_us);
/* The output from `at` on is a long response to q. If it is data or a list, this discards it,
 * begins a batch for q and returns true. Keep the read slot until conn_batch_continue: the watch is set already. */
bool conn_batch_replace(struct net *n, struct conn *c, const struct client_request *q, size_t at);
/* Under the read slot: takes its input from c->view, and runs a slice. */
void conn_batch_continue(struct net *n, struct conn *c);
bool conn_batch_is_long(const struct conn *c);
bool conn_batch_holds_output(const struct conn *c); /* nothing else may go into the buffer */

/* ---- conn_admit.c ---- */
/* False: the first bytes are not a four-letter word. */
bool conn_four_letter(struct net *n, struct conn *c);
void conn_connect(struct net *n, struct conn *c, struct buf frame);
/* The core thread's answer to conn_connect. */
void conn_session(struct net *n, struct conn *c, const struct outbox_item *it, const uint8_t *passwd);
void conn_auth(struct net *n, struct conn *c, const struct client_request *q);
/* The SASL exchange is over, or the client does without one. A dismissed connection closes now. */
void conn_end_login(struct net *n, struct conn *c);
bool conn_is_probe_request(const struct client_request *q); /* all that a provisional role answers */
void conn_refuse_stranger(struct net *n, struct conn *c, const struct client_request *q);

/* ---- conn_card.c ---- */
enum { INQUIRY_PREFIX_LEN = sizeof(ZK_SESSIONS_PATH "/") - 1 };
/* Empty if the request is malformed, or names a real znode. */
struct buf conn_inquiry_path(const struct net *n, const struct client_request *q);
static inline bool conn_is_inquiry(const struct net *n, const struct client_request *q)
{
    return q->body.n >= 4 + INQUIRY_PREFIX_LEN &&
           memcmp(q->body.p + 4, ZK_SESSIONS_PATH "/", INQUIRY_PREFIX_LEN) == 0 &&
           (q->op == ZK_OP_GET_DATA || q->op == ZK_OP_SET_DATA) && conn_inquiry_path(n, q).n > 0;
}
void conn_inquire(struct net *n, struct conn *c, const struct client_request *q); /* no other request is in flight */

/* ---- refusals.c ---- */
/* Logs nothing for the errors of ordinary operation, such as NoNode. */
void refusal_log(const struct conn *c, int32_t op, int32_t err);
void refusal_log_reply(const struct conn *c, int32_t op, struct buf frame); /* the reply with its length */

#endif
