/* xds_load.c - xDS clients on loopback, for bench/xds. One thread; every response is verified.
 *
 *   xds_load quoll|floor PORT STREAMS SERVICES
 *
 * Each stream has its own connection, and follows 20 of the first SERVICES Services as Listener, Cluster and
 * endpoints. All streams follow Service 0, and only the first follows Service 1. Against `floor` (xds_floor.c), the
 * streams do not subscribe, but treat each update in the same way. Commands are lines on stdin, and each prints JSON:
 *
 *   connect            all streams connect at once, again if they were connected, and wait for all their resources
 *   expect N ADDRESS   the last endpoint of Service N is about to become ADDRESS. Prints a line at once, and another
 *                      when the server has read the acknowledgement of every stream that follows the Service
 *   probe              the first stream replaces one name each millisecond, until the next line on stdin. Prints a
 *                      line at once, and then the longest wait for endpoints
 *
 * Times are microseconds of CLOCK_MONOTONIC. A wrong or unexpected response exits with status 1.
 * HTTP/2 and protobuf are written out here: the time that a library took would hide differences between the servers. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/str.h"

/* bench/xds writes the registry by the same rules. */
enum {
    ENDPOINTS = 10,
    FIRST_ADDRESS = 10 << 24,
    ADDRESSES_PER_SERVICE = 16,
    SERVICES_PER_NAMESPACE = 100,
    SERVICE_PORT = 8080,
};

enum {
    NAMES = 20,
    ALL_NAMES = (1 << NAMES) - 1,
    NAME_BYTES = 48,
    TOKEN_BYTES = 128, /* a version or a nonce */
    COUNT_MAX = 1000000,
    EVENTS_MAX = 1024,
    SILENCE_MS = 60000,
    WINDOW_BYTES = 1 << 30,
    FRAME_HEADER_BYTES = 9,
    PREFIX_BYTES = 5, /* of a gRPC message */
};

enum frame_type { DATA, HEADERS, RST_STREAM = 3, SETTINGS, PING = 6, GOAWAY, WINDOW_UPDATE };
enum { FLAG_ACK = 1, FLAG_END_STREAM = 1, FLAG_END_HEADERS = 4, SETTING_INITIAL_WINDOW = 4 };

/* In the order in which a client asks for them. */
enum type { LISTENER, CLUSTER, ASSIGNMENT, TYPES };

static const char *const type_urls[TYPES] = {
    "type.googleapis.com/envoy.config.listener.v3.Listener",
    "type.googleapis.com/envoy.config.cluster.v3.Cluster",
    "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
};

struct service {
    char name[NAME_BYTES];
    uint32_t last_address;
};

struct topic {
    bool requested;   /* on this connection */
    uint32_t missing; /* a bit for each name whose resource is expected */
    char version[TOKEN_BYTES], nonce[TOKEN_BYTES];
};

struct stream {
    int fd;
    bool has_sent_node;
    const struct service *follows[NAMES];
    struct topic topics[TYPES];
    struct wr frames, messages; /* received, and still incomplete */
};

static struct {
    bool is_floor;
    uint16_t port;
    int epoll;
    size_t stream_count, service_count;
    struct stream *streams;
    struct stream pinger; /* a connection without a call */
    struct service *services;
    size_t missing;   /* resources and PING acknowledgements */
    struct wr output; /* for the connection that is being served */
    struct buf last;  /* the bytes that a stream has read last */
} run;

PRINTF_LIKE(1, 2) _Noreturn static void load_fail(const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    (void)fputs("xds_load: ", stderr);
    (void)vfprintf(stderr, fmt, ap);
    (void)fputs("\n", stderr);
    va_end(ap);
    exit(1);
}

#define VERIFY(condition) ((condition) ? (void)0 : load_fail("check failed: %s", #condition))

/* ---- protobuf ---- */

static void field_write(struct wr *out, uint8_t number, struct buf value)
{
    size_t n = value.n;

    wr_u8(out, (uint8_t)(number << 3 | 2));
    for (; n >= 0x80; n >>= 7)
        wr_u8(out, (uint8_t)(n | 0x80));
    wr_u8(out, (uint8_t)n);
    wr_bytes(out, value.p, value.n);
}

static uint64_t varint_read(struct rd *in)
{
    uint64_t value = 0;
    uint8_t byte = 0x80;

    for (unsigned shift = 0; (byte & 0x80) && shift < 64; shift += 7) {
        byte = rd_u8(in);
        value |= (uint64_t)(byte & 0x7f) << shift;
    }
    return value;
}

/* Finds the next field with this number. An integer is returned as a length without bytes. */
static bool field_next(struct rd *in, uint64_t number, struct buf *ret)
{
    while (rd_left(in) > 0) {
        uint64_t tag = varint_read(in), n = varint_read(in);

        *ret = buf_of((tag & 7) == 2 ? rd_take(in, n) : NULL, n);
        VERIFY(in->rc == 0 && (ret->p || (tag & 7) == 0));
        if (tag >> 3 == number)
            return true;
    }
    return false;
}

static struct buf field_of(struct buf message, uint64_t number)
{
    struct rd in = rd_buf(message);
    struct buf value;

    VERIFY(message.p && field_next(&in, number, &value));
    return value;
}

static void text_copy(char *out, size_t size, struct buf text)
{
    VERIFY(text.p && text.n < size);
    memcpy(out, text.p, text.n);
    out[text.n] = '\0';
}

/* ---- requests ---- */

/* The frame ends with frame_end of the result. */
static size_t frame_begin(enum frame_type type, uint8_t flags)
{
    size_t at = run.output.n;

    wr_u32(&run.output, type);
    wr_u8(&run.output, flags);
    wr_u32(&run.output, type == DATA || type == HEADERS); /* the call is stream 1 */
    return at;
}

static void frame_end(size_t at)
{
    wr_patch_u32(&run.output, at, (uint32_t)(run.output.n - at - FRAME_HEADER_BYTES) << 8 | run.output.p[at + 3]);
}

static void stream_flush(const struct stream *s)
{
    if (run.output.n > 0 && send(s->fd, run.output.p, run.output.n, MSG_NOSIGNAL) != (ssize_t)run.output.n)
        load_fail("cannot write: %s", strerror(errno));
    wr_reset(&run.output);
}

static void write_preface(void)
{
    wr_text(&run.output, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    size_t at = frame_begin(SETTINGS, 0);
    wr_u16(&run.output, SETTING_INITIAL_WINDOW);
    wr_u32(&run.output, WINDOW_BYTES);
    frame_end(at);
    at = frame_begin(WINDOW_UPDATE, 0);
    wr_u32(&run.output, WINDOW_BYTES);
    frame_end(at);
}

/* As gRPC's clients do, this adds the headers to the server's HPACK table. */
static void write_headers(void)
{
    static const char *const headers[][2] = {
        { ":method", "POST" },
        { ":scheme", "http" },
        { ":path", "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources" },
        { ":authority", "xds.example.com:18000" },
        { "content-type", "application/grpc" },
        { "te", "trailers" },
        { "grpc-accept-encoding", "identity, deflate, gzip" },
        { "user-agent", "xds_load (linux; benchmark of Quoll)" },
    };
    size_t at = frame_begin(HEADERS, FLAG_END_HEADERS);

    for (size_t i = 0; i < ARRAY_LEN(headers); i++) {
        wr_u8(&run.output, 0x40); /* a literal name and value, with incremental indexing */
        for (size_t k = 0; k < 2; k++) {
            wr_u8(&run.output, (uint8_t)strlen(headers[i][k]));
            wr_text(&run.output, headers[i][k]);
        }
    }
    frame_end(at);
}

static void stream_write_node(const struct stream *s)
{
    struct wr node = wr_init(0), locality = wr_init(0);
    char id[NAME_BYTES];

    (void)snprintf(id, sizeof(id), "client-7d9c6b5f48-%05td", s - run.streams);
    field_write(&locality, 2, buf_str("zone-a"));
    field_write(&node, 1, buf_str(id));
    field_write(&node, 4, buf_of(locality.p, locality.n));
    field_write(&node, 6, buf_str("xds_load"));
    field_write(&run.output, 2, buf_of(node.p, node.n));
    wr_done(&locality);
    wr_done(&node);
}

/* A subscription and an acknowledgement look alike: both list all names. */
static void stream_request(struct stream *s, enum type type)
{
    size_t at = frame_begin(DATA, 0), prefix_at = run.output.n;

    wr_u8(&run.output, 0);
    wr_u32(&run.output, 0);
    field_write(&run.output, 1, buf_str(s->topics[type].version));
    if (!s->has_sent_node)
        stream_write_node(s);
    for (size_t i = 0; i < NAMES; i++)
        field_write(&run.output, 3, buf_str(s->follows[i]->name));
    field_write(&run.output, 4, buf_str(type_urls[type]));
    field_write(&run.output, 5, buf_str(s->topics[type].nonce));
    wr_patch_u32(&run.output, prefix_at + 1, (uint32_t)(run.output.n - prefix_at - PREFIX_BYTES));
    frame_end(at);
    s->has_sent_node = s->topics[type].requested = true;
}

/* ---- responses ---- */

static void assignment_verify(struct buf assignment, const struct service *service)
{
    uint32_t first = FIRST_ADDRESS + (uint32_t)(service - run.services) * ADDRESSES_PER_SERVICE, seen = 0;
    struct buf group, endpoint;

    for (struct rd groups = rd_buf(assignment); field_next(&groups, 2, &group);) {
        for (struct rd endpoints = rd_buf(group); field_next(&endpoints, 2, &endpoint);) {
            struct buf address = field_of(field_of(field_of(endpoint, 1), 1), 1);
            char text[INET_ADDRSTRLEN];
            struct in_addr ip;

            text_copy(text, sizeof(text), field_of(address, 2));
            VERIFY(inet_pton(AF_INET, text, &ip) == 1 && field_of(address, 3).n == SERVICE_PORT);
            uint32_t index = ntohl(ip.s_addr) - first;
            if (ntohl(ip.s_addr) == service->last_address)
                index = ENDPOINTS - 1;
            else if (index >= ENDPOINTS - 1)
                load_fail("wrong endpoint of %s: %s", service->name, text);
            VERIFY(!(seen & 1U << index));
            seen |= 1U << index;
        }
    }
    if (seen != (1U << ENDPOINTS) - 1)
        load_fail("endpoints of %s are missing", service->name);
}

static void stream_on_resource(struct stream *s, enum type type, struct buf any)
{
    struct buf resource = field_of(any, 2), name = field_of(resource, 1);
    size_t i = 0;

    VERIFY(buf_is(field_of(any, 1), type_urls[type]));
    while (i < NAMES && !buf_is(name, s->follows[i]->name))
        i++;
    if (i == NAMES || !(s->topics[type].missing & 1U << i))
        load_fail("unexpected resource: %.*s, %s", (int)name.n, (const char *)name.p, type_urls[type]);
    if (type == ASSIGNMENT)
        assignment_verify(resource, s->follows[i]);
    s->topics[type].missing &= ~(1U << i);
    run.missing--;
}

static void stream_on_response(struct stream *s, struct buf response)
{
    struct buf url = field_of(response, 4), any;
    enum type type = LISTENER;

    while (type < TYPES && !buf_is(url, type_urls[type]))
        type++;
    VERIFY(type < TYPES && s->topics[type].missing != 0);
    for (struct rd in = rd_buf(response); field_next(&in, 2, &any);)
        stream_on_resource(s, type, any);
    text_copy(s->topics[type].version, TOKEN_BYTES, field_of(response, 1));
    text_copy(s->topics[type].nonce, TOKEN_BYTES, field_of(response, 5));
    stream_request(s, type);
    if (type != ASSIGNMENT && !s->topics[type + 1].requested)
        stream_request(s, type + 1);
}

static void buffer_drop(struct wr *w, size_t n)
{
    w->n -= n;
    memmove(w->p, w->p + n, w->n);
}

static void stream_on_frame(struct stream *s, enum frame_type type, uint8_t flags, struct buf payload)
{
    struct wr *in = &s->messages;

    if (type == RST_STREAM || type == GOAWAY || (type <= HEADERS && (flags & FLAG_END_STREAM)))
        load_fail("the server has ended a stream");
    if (type == SETTINGS && !(flags & FLAG_ACK))
        frame_end(frame_begin(SETTINGS, FLAG_ACK));
    if (type == PING && (flags & FLAG_ACK))
        run.missing--;
    if (type == DATA)
        wr_bytes(in, payload.p, payload.n);
    while (in->n >= PREFIX_BYTES && in->n - PREFIX_BYTES >= load_u32(in->p + 1)) {
        size_t n = load_u32(in->p + 1);

        stream_on_response(s, buf_of(in->p + PREFIX_BYTES, n));
        buffer_drop(in, PREFIX_BYTES + n);
    }
}

static void stream_read(struct stream *s)
{
    static uint8_t input[64 << 10], ping[64];
    struct wr *in = &s->frames;
    uint8_t *to = s == &run.pinger ? ping : input; /* run.last outlives the PING */
    ssize_t received = recv(s->fd, to, to == ping ? sizeof(ping) : sizeof(input), 0);

    if (received <= 0)
        load_fail("connection lost: %s", received < 0 ? strerror(errno) : "closed by the server");
    if (to == input)
        run.last = buf_of(input, (size_t)received);
    wr_bytes(in, to, (size_t)received);
    while (in->n >= FRAME_HEADER_BYTES && in->n - FRAME_HEADER_BYTES >= load_u32(in->p) >> 8) {
        size_t n = load_u32(in->p) >> 8;

        stream_on_frame(s, in->p[3], in->p[4], buf_of(in->p + FRAME_HEADER_BYTES, n));
        buffer_drop(in, FRAME_HEADER_BYTES + n);
    }
}

/* ---- connections ---- */

static void stream_watch(struct stream *s, int operation, uint32_t events)
{
    VERIFY(epoll_ctl(run.epoll, operation, s->fd, &(struct epoll_event){ .events = events, .data.ptr = s }) == 0);
}

/* The connection counts as missing until stream_on_connected. */
static void stream_connect(struct stream *s)
{
    const struct sockaddr_in sa = { .sin_family = AF_INET,
                                    .sin_port = htons(run.port),
                                    .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    const int on = 1;

    s->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (s->fd < 0 || setsockopt(s->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0 ||
        (connect(s->fd, (const struct sockaddr *)&sa, sizeof(sa)) != 0 && errno != EINPROGRESS))
        load_fail("cannot connect: %s", strerror(errno));
    stream_watch(s, EPOLL_CTL_ADD, EPOLLOUT);
    run.missing++;
}

/* A new client learns the names of each type from the type before. One that reconnects asks for all at once. */
static void stream_subscribe(struct stream *s)
{
    write_headers();
    s->has_sent_node = false;
    for (enum type type = LISTENER; type < TYPES; type++) {
        struct topic *topic = &s->topics[type];

        topic->requested = false;
        topic->nonce[0] = '\0';
        topic->missing = ALL_NAMES;
        run.missing += NAMES;
        if (type == LISTENER || topic->version[0])
            stream_request(s, type);
    }
}

static void stream_on_connected(struct stream *s)
{
    stream_watch(s, EPOLL_CTL_MOD, EPOLLIN);
    run.missing--;
    s->has_sent_node = run.is_floor;
    if (run.is_floor)
        return;
    write_preface();
    if (s != &run.pinger)
        stream_subscribe(s);
}

static void load_poll(int timeout_ms)
{
    static struct epoll_event events[EVENTS_MAX];
    int n = epoll_wait(run.epoll, events, EVENTS_MAX, timeout_ms);

    if (n == 0 && timeout_ms > 0)
        load_fail("no response within %d ms; %zu resources are missing", timeout_ms, run.missing);
    for (int i = 0; i < n; i++) {
        struct stream *s = events[i].data.ptr;

        if (events[i].events & EPOLLOUT)
            stream_on_connected(s);
        else
            stream_read(s);
        stream_flush(s);
    }
}

static void load_wait(void)
{
    while (run.missing > 0)
        load_poll(SILENCE_MS);
}

/* epoll reports sockets in the order in which they became readable. So a server that acknowledges a PING on an
 * otherwise idle connection has read what the streams sent before it. */
static void load_wait_for_server(void)
{
    size_t at = frame_begin(PING, 0);

    wr_u64(&run.output, 0);
    frame_end(at);
    stream_flush(&run.pinger);
    run.missing++;
    load_wait();
}

/* ---- commands ---- */

static void command_connect(void)
{
    if (run.pinger.fd > 0) {
        close(run.pinger.fd);
        for (size_t i = 0; i < run.stream_count; i++)
            close(run.streams[i].fd);
    }
    stream_connect(&run.pinger);
    load_wait();
    int64_t began_us = clock_mono_us();
    for (size_t i = 0; i < run.stream_count; i++) {
        stream_connect(&run.streams[i]);
        if (i % 64 == 63) /* independent clients do not wait for each other's connections */
            load_poll(0);
    }
    load_wait();
    load_wait_for_server();
    printf("{\"began_us\": %jd, \"ended_us\": %jd}\n", (intmax_t)began_us, (intmax_t)clock_mono_us());
}

static void command_expect(const char *number, const char *address)
{
    struct in_addr ip;
    int64_t index;

    VERIFY(number && address && str_to_i64(number, 0, (int64_t)run.service_count - 1, &index) == 0 &&
           inet_pton(AF_INET, address, &ip) == 1);
    run.services[index].last_address = ntohl(ip.s_addr);
    for (struct stream *s = run.streams; s < run.streams + run.stream_count; s++) {
        for (size_t i = 0; i < NAMES; i++) {
            if (s->follows[i] == &run.services[index]) {
                s->topics[ASSIGNMENT].missing |= 1U << i;
                run.missing++;
            }
        }
    }
    printf("{\"streams\": %zu}\n", run.missing);
    load_wait();
    load_wait_for_server();
    printf("{\"ended_us\": %jd, \"bytes\": \"", (intmax_t)clock_mono_us());
    for (size_t i = 0; i < run.last.n; i++)
        printf("%02x", run.last.p[i]);
    printf("\"}\n");
}

static void command_probe(void)
{
    struct stream *s = run.streams;
    int64_t longest_us = 0;
    size_t count = 0;

    printf("{}\n");
    do {
        int64_t began_us = clock_mono_us();

        s->follows[NAMES - 1] = &run.services[NAMES + 1 + count++ % (run.service_count - NAMES - 1)];
        s->topics[ASSIGNMENT].missing = ALL_NAMES; /* the server repeats the other names too */
        run.missing += NAMES;
        stream_request(s, ASSIGNMENT);
        stream_flush(s);
        load_wait();
        int64_t took_us = clock_mono_us() - began_us;
        longest_us = MAX(longest_us, took_us);
    } while (poll(&(struct pollfd){ .fd = STDIN_FILENO, .events = POLLIN }, 1, 1) == 0);
    printf("{\"requests\": %zu, \"longest_us\": %jd}\n", count, (intmax_t)longest_us);
}

static void load_choose_names(void)
{
    size_t next = 0, others = run.service_count - 2;

    VERIFY(run.service_count > NAMES + 2);
    run.services = x_calloc(run.service_count, sizeof(*run.services));
    run.streams = x_calloc(run.stream_count, sizeof(*run.streams));
    for (uint32_t i = 0; i < run.service_count; i++) {
        (void)snprintf(run.services[i].name, NAME_BYTES, "service-%u.team-%u:%d", i, i / SERVICES_PER_NAMESPACE,
                       SERVICE_PORT);
        run.services[i].last_address = FIRST_ADDRESS + i * ADDRESSES_PER_SERVICE + ENDPOINTS - 1;
    }
    for (size_t i = 0; i < run.stream_count; i++) {
        size_t fixed = i == 0 ? 2 : 1;

        for (size_t k = 0; k < NAMES; k++)
            run.streams[i].follows[k] = &run.services[k < fixed ? k : 2 + next++ % others];
    }
}

int main(int argc, char **argv)
{
    int64_t port, streams, services;
    char line[100], *rest;

    run.is_floor = argc == 5 && strcmp(argv[1], "floor") == 0;
    if (argc != 5 || (!run.is_floor && strcmp(argv[1], "quoll") != 0) ||
        str_to_i64(argv[2], 1, UINT16_MAX, &port) != 0 || str_to_i64(argv[3], 1, COUNT_MAX, &streams) != 0 ||
        str_to_i64(argv[4], 1, COUNT_MAX, &services) != 0) {
        (void)fputs("usage: xds_load quoll|floor PORT STREAMS SERVICES\n", stderr);
        return 2;
    }
    run.port = (uint16_t)port;
    run.stream_count = (size_t)streams;
    run.service_count = (size_t)services;
    run.epoll = epoll_create1(0);
    load_choose_names();
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    while (fgets(line, sizeof(line), stdin)) {
        const char *command = strtok_r(line, " \n", &rest);
        const char *first = strtok_r(NULL, " \n", &rest), *second = strtok_r(NULL, " \n", &rest);

        if (!command)
            continue; /* the end of a probe */
        if (strcmp(command, "connect") == 0)
            command_connect();
        else if (strcmp(command, "expect") == 0)
            command_expect(first, second);
        else if (strcmp(command, "probe") == 0)
            command_probe();
        else
            load_fail("unknown command: %s", command);
    }
    return 0;
}
