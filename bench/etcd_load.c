/* etcd_load.c - load on an etcd v3 server on loopback, for bench/etcd. One thread; every response is verified.
 *
 *   etcd_load write PORT MS CLIENTS CONNECTIONS    each client updates its own key, by a Txn on its mod_revision
 *   etcd_load read PORT MS CLIENTS CONNECTIONS     each client reads its own key, linearizably
 *   etcd_load watch PORT MS 1 1                    as write, but the latency ends with the event on another connection
 *   etcd_load fill PORT KEYS CLIENTS CONNECTIONS   creates the keys, each by its own Txn
 *   etcd_load list PORT KEYS 1 1                   reads the keys of `fill` in pages, all at one revision
 *
 * The requests are those of kube-apiserver. A client has one call in flight. The timed modes first warm up for a fifth
 * of MS. The output is one line of JSON; a wrong response exits with status 1. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/arena.h"
#include "base/clock.h"
#include "base/str.h"
#include "bench/hist.h"
#include "etcd.pb-c.h"

enum {
    VALUE_BYTES = 1024,
    KEY_BYTES = 64,
    KEYS_PER_NAMESPACE = 1000,
    KEYS_MAX = 10000000,
    PAGE_KEYS = 500,
    CLIENTS_MAX = 1024,
    PREFIX_BYTES = 5, /* of a gRPC message */
    WINDOW_BYTES = 1 << 30,
    SILENCE_MS = 60000,
};

enum workload { WORK_WRITE, WORK_READ, WORK_WATCH, WORK_FILL, WORK_LIST, WORK_COUNT };

static const char *const workload_names[WORK_COUNT] = { "write", "read", "watch", "fill", "list" };

struct channel {
    int fd;
    nghttp2_session *h2;
    bool dirty; /* it may have output */
};

struct caller {
    struct channel *channel;
    struct wr request, response;
    size_t request_sent;
    bool streams;   /* the call has many responses, and does not end */
    bool status_ok; /* grpc-status 0 has arrived */
    void (*on_message)(struct caller *c, struct buf message);
    int64_t began_us;
    char key[KEY_BYTES];
    uint32_t stamp[2]; /* the start of the value: the key's number, and the number of the write */
    int64_t revision;  /* of the latest write; for `list`, of the first page */
};

static struct {
    enum workload workload;
    int64_t keys, next_key;
    int64_t from_us, until_us; /* calls that begin in between are measured */
    int64_t event_revision;
    size_t active; /* clients that have not finished */
    uint64_t calls;
    struct hist latency;
    struct arena arena;
    uint8_t value[VALUE_BYTES];
    struct caller clients[CLIENTS_MAX], watcher;
    struct channel channels[CLIENTS_MAX + 1];
    size_t channel_count;
    int epoll;
} run;

PRINTF_LIKE(1, 2) _Noreturn static void workload_fail(const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    (void)fputs("etcd_load: ", stderr);
    (void)vfprintf(stderr, fmt, ap);
    (void)fputs("\n", stderr);
    va_end(ap);
    exit(1);
}

#define VERIFY(condition) ((condition) ? (void)0 : workload_fail("check failed: %s", #condition))

/* ---- gRPC ---- */

static ssize_t channel_on_body(nghttp2_session *h2, int32_t stream, uint8_t *to, size_t room, uint32_t *flags,
                               nghttp2_data_source *source, void *data)
{
    struct caller *c = source->ptr;
    size_t n = MIN(room, c->request.n - c->request_sent);

    memcpy(to, c->request.p + c->request_sent, n);
    c->request_sent += n;
    if (c->request_sent == c->request.n)
        *flags |= NGHTTP2_DATA_FLAG_EOF | (c->streams ? NGHTTP2_DATA_FLAG_NO_END_STREAM : 0);
    return (ssize_t)n;
}

static nghttp2_nv channel_header(const char *name, const char *value)
{
    return (nghttp2_nv){ (uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value),
                         NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE };
}

static void caller_send(struct caller *c, const char *path, const ProtobufCMessage *request,
                        void (*on_message)(struct caller *c, struct buf message))
{
    const nghttp2_nv headers[] = { channel_header(":method", "POST"),
                                   channel_header(":scheme", "http"),
                                   channel_header(":path", path),
                                   channel_header(":authority", "localhost"),
                                   channel_header("content-type", "application/grpc"),
                                   channel_header("te", "trailers") };
    const nghttp2_data_provider body = { .source.ptr = c, .read_callback = channel_on_body };
    size_t size = protobuf_c_message_get_packed_size(request);

    wr_reset(&c->request);
    wr_u8(&c->request, 0);
    wr_u32(&c->request, (uint32_t)size);
    protobuf_c_message_pack(request, wr_room(&c->request, size));
    c->request_sent = 0;
    c->status_ok = false;
    c->on_message = on_message;
    c->began_us = clock_mono_us();
    c->channel->dirty = true;
    run.calls++;
    VERIFY(nghttp2_submit_request(c->channel->h2, NULL, headers, ARRAY_LEN(headers), &body, c) > 0);
}

/* False: no complete message has arrived. */
static bool caller_deliver(struct caller *c)
{
    struct wr *in = &c->response;

    if (in->n < PREFIX_BYTES || in->n - PREFIX_BYTES < load_u32(in->p + 1))
        return false;
    size_t size = load_u32(in->p + 1);
    c->on_message(c, buf_of(in->p + PREFIX_BYTES, size));
    arena_reset(&run.arena);
    in->n -= PREFIX_BYTES + size;
    memmove(in->p, in->p + PREFIX_BYTES + size, in->n);
    return true;
}

static int channel_on_data(nghttp2_session *h2, uint8_t flags, int32_t stream, const uint8_t *p, size_t n, void *data)
{
    struct caller *c = nghttp2_session_get_stream_user_data(h2, stream);

    wr_bytes(&c->response, p, n);
    while (c->streams && caller_deliver(c))
        continue;
    return 0;
}

static int channel_on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name, size_t name_len,
                             const uint8_t *value, size_t value_len, uint8_t flags, void *data)
{
    struct caller *c = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);

    if (buf_is(buf_of(name, name_len), "grpc-status"))
        c->status_ok = buf_is(buf_of(value, value_len), "0");
    else if (buf_is(buf_of(name, name_len), "grpc-message") && value_len > 0)
        workload_fail("call failed: %s", value);
    return 0;
}

static int channel_on_close(nghttp2_session *h2, int32_t stream, uint32_t error, void *data)
{
    struct caller *c = nghttp2_session_get_stream_user_data(h2, stream);

    VERIFY(c->status_ok && !c->streams);
    VERIFY(caller_deliver(c) && c->response.n == 0);
    return 0;
}

static struct channel *channel_connect(uint16_t port)
{
    const struct sockaddr_in to = { .sin_family = AF_INET,
                                    .sin_port = htons(port),
                                    .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    const nghttp2_settings_entry window = { NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW_BYTES };
    struct channel *channel = &run.channels[run.channel_count++];
    struct epoll_event event = { .events = EPOLLIN, .data.ptr = channel };
    nghttp2_session_callbacks *callbacks;
    const int on = 1;

    channel->fd = socket(AF_INET, SOCK_STREAM, 0);
    if (channel->fd < 0 || connect(channel->fd, (const struct sockaddr *)&to, sizeof(to)) != 0 ||
        setsockopt(channel->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0 ||
        epoll_ctl(run.epoll, EPOLL_CTL_ADD, channel->fd, &event) != 0)
        workload_fail("cannot connect to 127.0.0.1:%u: %s", port, strerror(errno));
    VERIFY(nghttp2_session_callbacks_new(&callbacks) == 0);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, channel_on_data);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, channel_on_header);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, channel_on_close);
    VERIFY(nghttp2_session_client_new(&channel->h2, callbacks, NULL) == 0);
    nghttp2_session_callbacks_del(callbacks);
    VERIFY(nghttp2_submit_settings(channel->h2, NGHTTP2_FLAG_NONE, &window, 1) == 0);
    VERIFY(nghttp2_session_set_local_window_size(channel->h2, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES) == 0);
    return channel;
}

/* The socket blocks. That cannot deadlock, because both servers read requests while their responses wait. */
static void channel_flush(struct channel *channel)
{
    static struct wr out;
    const uint8_t *p;
    ssize_t n;

    wr_reset(&out);
    while ((n = nghttp2_session_mem_send(channel->h2, &p)) > 0)
        wr_bytes(&out, p, (size_t)n);
    VERIFY(n == 0);
    if (out.n > 0 && send(channel->fd, out.p, out.n, MSG_NOSIGNAL) != (ssize_t)out.n)
        workload_fail("cannot send: %s", strerror(errno));
    channel->dirty = false;
}

static void channel_receive(struct channel *channel)
{
    static uint8_t in[256 << 10];
    ssize_t n = recv(channel->fd, in, sizeof(in), 0);

    if (n <= 0)
        workload_fail("the server closed the connection");
    VERIFY(nghttp2_session_mem_recv(channel->h2, in, (size_t)n) == n);
    channel_flush(channel);
}

/* ---- messages ---- */

static void *message_alloc(void *data, size_t n)
{
    return arena_alloc(&run.arena, n);
}

static void message_keep(void *data, void *p)
{
}

/* The result is valid until on_message returns. */
static void *message_decode(const ProtobufCMessageDescriptor *type, struct buf message)
{
    ProtobufCAllocator allocator = { message_alloc, message_keep, NULL };
    ProtobufCMessage *decoded = protobuf_c_message_unpack(type, &allocator, message.n, message.p);

    VERIFY(decoded);
    return decoded;
}

static ProtobufCBinaryData message_text(const char *text)
{
    return (ProtobufCBinaryData){ strlen(text), (uint8_t *)text };
}

/* Keys are in the order of their numbers. */
static void caller_choose_key(struct caller *c, const char *resource, int64_t number)
{
    (void)snprintf(c->key, sizeof(c->key), "/registry/%s/namespace-%04u/object-%07u", resource,
                   (unsigned)(number / KEYS_PER_NAMESPACE), (unsigned)number);
    c->stamp[0] = (uint32_t)number;
}

static void caller_verify_kv(const struct caller *c, const Pb__KeyValue *kv)
{
    const size_t n = sizeof(c->stamp);

    VERIFY(kv && buf_is(buf_of(kv->key.data, kv->key.len), c->key));
    VERIFY(kv->value.len == VALUE_BYTES && memcmp(kv->value.data, c->stamp, n) == 0);
    VERIFY(memcmp(kv->value.data + n, run.value + n, VALUE_BYTES - n) == 0);
}

/* ---- workloads ---- */

static void caller_continue(struct caller *c);

static void caller_measure(const struct caller *c)
{
    if (c->began_us >= run.from_us)
        hist_add(&run.latency, (uint64_t)(clock_mono_us() - c->began_us));
}

/* The next write waits for both the response and the event, which arrive in either order. */
static void caller_join_event(struct caller *c)
{
    if (run.event_revision == c->revision)
        caller_continue(c);
}

static void caller_on_written(struct caller *c, struct buf message)
{
    const Pb__TxnResponse *r = message_decode(&pb__txn_response__descriptor, message);

    VERIFY(r->succeeded && r->n_responses == 1 && r->header && r->header->revision > c->revision);
    c->revision = r->header->revision;
    if (run.workload == WORK_WATCH) {
        caller_join_event(c);
        return;
    }
    caller_measure(c);
    caller_continue(c);
}

/* Revision 0 creates the key. The first write of a timed mode has no condition, since an earlier run leaves its key. */
static void caller_write(struct caller *c, bool conditional)
{
    Pb__Compare compare = PB__COMPARE__INIT, *compares = &compare;
    Pb__RequestOp then = PB__REQUEST_OP__INIT, otherwise = PB__REQUEST_OP__INIT, *ops[] = { &then, &otherwise };
    Pb__PutRequest put = PB__PUT_REQUEST__INIT;
    Pb__RangeRequest get = PB__RANGE_REQUEST__INIT;
    Pb__TxnRequest txn = PB__TXN_REQUEST__INIT;

    c->stamp[1]++;
    memcpy(run.value, c->stamp, sizeof(c->stamp));
    compare.key = put.key = get.key = message_text(c->key);
    compare.target = PB__COMPARE__TARGET__MOD;
    compare.mod_revision = c->revision;
    put.value = (ProtobufCBinaryData){ VALUE_BYTES, run.value };
    then.request_case = PB__REQUEST_OP__REQUEST_PUT;
    then.put = &put;
    otherwise.request_case = PB__REQUEST_OP__REQUEST_RANGE;
    otherwise.range = &get;
    txn.n_compare = conditional;
    txn.compare = &compares;
    txn.n_success = 1;
    txn.success = &ops[0];
    txn.n_failure = c->revision != 0;
    txn.failure = &ops[1];
    caller_send(c, "/etcdserverpb.KV/Txn", &txn.base, caller_on_written);
}

static void caller_on_read(struct caller *c, struct buf message)
{
    const Pb__RangeResponse *r = message_decode(&pb__range_response__descriptor, message);

    VERIFY(r->n_kvs == 1 && r->kvs[0]->mod_revision == c->revision);
    caller_verify_kv(c, r->kvs[0]);
    caller_measure(c);
    caller_continue(c);
}

static void caller_read(struct caller *c)
{
    Pb__RangeRequest get = PB__RANGE_REQUEST__INIT;

    get.key = message_text(c->key);
    get.limit = 1;
    caller_send(c, "/etcdserverpb.KV/Range", &get.base, caller_on_read);
}

static void caller_on_page(struct caller *c, struct buf message)
{
    const Pb__RangeResponse *r = message_decode(&pb__range_response__descriptor, message);
    int64_t left = run.keys - run.next_key;

    VERIFY(r->header && r->count == left && r->more == (left > PAGE_KEYS));
    VERIFY((int64_t)r->n_kvs == MIN(left, PAGE_KEYS));
    c->revision = c->revision ? c->revision : r->header->revision;
    c->stamp[1] = 1;
    for (size_t i = 0; i < r->n_kvs; i++) {
        caller_choose_key(c, "pods", run.next_key++);
        caller_verify_kv(c, r->kvs[i]);
    }
    caller_measure(c);
    caller_continue(c);
}

static void caller_read_page(struct caller *c)
{
    Pb__RangeRequest page = PB__RANGE_REQUEST__INIT;

    page.key = message_text(run.next_key == 0 ? "/registry/pods/" : c->key);
    page.key.len += run.next_key > 0; /* the last key and a zero byte */
    page.range_end = message_text("/registry/pods0");
    page.limit = PAGE_KEYS;
    page.revision = c->revision;
    caller_send(c, "/etcdserverpb.KV/Range", &page.base, caller_on_page);
}

static void caller_continue(struct caller *c)
{
    bool timed = run.workload < WORK_FILL;

    if (timed ? clock_mono_us() >= run.until_us && c->revision != 0 : run.next_key == run.keys) {
        run.active--;
    } else if (run.workload == WORK_LIST) {
        caller_read_page(c);
    } else if (run.workload == WORK_FILL) {
        caller_choose_key(c, "pods", run.next_key++);
        c->stamp[1] = 0;
        c->revision = 0;
        caller_write(c, true);
    } else if (run.workload == WORK_READ && c->revision != 0) {
        caller_read(c);
    } else {
        caller_write(c, c->revision != 0);
    }
}

static void watcher_on_message(struct caller *watcher, struct buf message)
{
    const Pb__WatchResponse *r = message_decode(&pb__watch_response__descriptor, message);
    struct caller *writer = &run.clients[0];

    VERIFY(!r->canceled && r->n_events == !r->created);
    if (r->created) {
        caller_continue(writer);
        return;
    }
    const Pb__Event *event = r->events[0];
    caller_verify_kv(writer, event->kv);
    VERIFY(run.event_revision == 0 || (event->prev_kv && event->prev_kv->mod_revision == run.event_revision));
    run.event_revision = event->kv->mod_revision;
    caller_measure(writer);
    caller_join_event(writer);
}

static void watcher_begin(uint16_t port)
{
    Pb__WatchCreate create = PB__WATCH_CREATE__INIT;
    Pb__WatchRequest request = PB__WATCH_REQUEST__INIT;

    create.key = message_text("/registry/leases/");
    create.range_end = message_text("/registry/leases0");
    create.prev_kv = true;
    request.request_case = PB__WATCH_REQUEST__REQUEST_CREATE;
    request.create = &create;
    run.watcher.channel = channel_connect(port);
    run.watcher.streams = true;
    caller_send(&run.watcher, "/etcdserverpb.Watch/Watch", &request.base, watcher_on_message);
}

static void workload_loop(void)
{
    static struct epoll_event events[CLIENTS_MAX];

    while (run.active > 0) {
        for (size_t i = 0; i < run.channel_count; i++)
            if (run.channels[i].dirty)
                channel_flush(&run.channels[i]);
        int n = epoll_wait(run.epoll, events, CLIENTS_MAX, SILENCE_MS);
        if (n == 0)
            workload_fail("no response within %d ms", SILENCE_MS);
        for (int i = 0; i < n; i++)
            channel_receive(events[i].data.ptr);
    }
}

int main(int argc, char **argv)
{
    int64_t port, amount, clients, connections;

    while (argc == 6 && run.workload < WORK_COUNT && strcmp(argv[1], workload_names[run.workload]) != 0)
        run.workload++;
    bool alone = run.workload == WORK_WATCH || run.workload == WORK_LIST;
    if (argc != 6 || run.workload == WORK_COUNT || str_to_i64(argv[2], 1, UINT16_MAX, &port) != 0 ||
        str_to_i64(argv[3], 1, KEYS_MAX, &amount) != 0 ||
        str_to_i64(argv[4], 1, alone ? 1 : CLIENTS_MAX, &clients) != 0 ||
        str_to_i64(argv[5], 1, clients, &connections) != 0) {
        (void)fputs("usage: etcd_load write|read|watch|fill|list PORT MS|KEYS CLIENTS CONNECTIONS\n", stderr);
        return 2;
    }
    for (uint32_t i = 0, state = 1; i < VALUE_BYTES; i++) {
        state = state * 1664525 + 1013904223;
        run.value[i] = (uint8_t)(state >> 24);
    }
    run.epoll = epoll_create1(0);
    for (int64_t i = 0; i < clients; i++) {
        run.clients[i].channel = i < connections ? channel_connect((uint16_t)port) : &run.channels[i % connections];
        caller_choose_key(&run.clients[i], "leases", i);
    }
    run.active = (size_t)clients;
    run.keys = amount;
    run.from_us = clock_mono_us() + (run.workload < WORK_FILL ? amount * 1000 / 5 : 0);
    run.until_us = run.from_us + amount * 1000;
    if (run.workload == WORK_WATCH)
        watcher_begin((uint16_t)port);
    for (int64_t i = 0; i < clients && run.workload != WORK_WATCH; i++)
        caller_continue(&run.clients[i]);
    workload_loop();

    double seconds = (double)(clock_mono_us() - run.from_us) / 1e6;
    if (run.latency.count == 0)
        workload_fail("no call began after the warm-up; measure for longer");
    printf("{\"calls\": %ju, \"seconds\": %f, \"per_s\": %f, \"p50_us\": %ju, \"p99_us\": %ju}\n", (uintmax_t)run.calls,
           seconds, (double)run.latency.count / seconds, (uintmax_t)hist_percentile(&run.latency, 0.5),
           (uintmax_t)hist_percentile(&run.latency, 0.99));
    return 0;
}
