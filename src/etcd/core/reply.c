/* reply.c - building and streaming responses. */
#include "reply.h"

#include "etcd.pb-c.h"

enum { HEAD_MAX = 11, WIRE_TYPE_BYTES = 2 };

void etcd_reply_done(struct etcd_reply *reply)
{
    for (size_t i = reply->refs_read; i < reply->refs.len; i++)
        etcd_kv_unref(reply->refs.items[i].kv);
    VEC_DONE(&reply->refs);
    wr_done(&reply->bytes);
    wr_done(&reply->piece);
    *reply = (struct etcd_reply){ 0 };
}

static size_t reply_encode_head(uint8_t *out, unsigned field, size_t len)
{
    size_t n = 0;

    out[n++] = (uint8_t)(field << 3 | WIRE_TYPE_BYTES);
    for (; len >= 0x80; len >>= 7)
        out[n++] = (uint8_t)(len | 0x80);
    out[n++] = (uint8_t)len;
    return n;
}

size_t etcd_reply_field_size(size_t len)
{
    uint8_t head[HEAD_MAX];

    return reply_encode_head(head, 1, len) + len;
}

static Pb__KeyValue reply_kv_message(const struct etcd_kv *kv, bool keys_only)
{
    Pb__KeyValue message = PB__KEY_VALUE__INIT;

    message.key = (ProtobufCBinaryData){ kv->key_len, (uint8_t *)kv->bytes };
    message.create_revision = kv->create_revision;
    message.mod_revision = kv->mod_revision;
    message.version = kv->version;
    if (!keys_only)
        message.value = (ProtobufCBinaryData){ kv->value_len, (uint8_t *)kv->bytes + kv->key_len };
    message.lease = kv->lease;
    return message;
}

size_t etcd_reply_kv_size(const struct etcd_kv *kv)
{
    Pb__KeyValue message = reply_kv_message(kv, false);

    return etcd_reply_field_size(pb__key_value__get_packed_size(&message));
}

void etcd_reply_add_bytes(struct etcd_reply *reply, const void *bytes, size_t len)
{
    wr_bytes(&reply->bytes, bytes, len);
    reply->size += len;
}

void etcd_reply_add_fields(struct etcd_reply *reply, const ProtobufCMessage *message)
{
    size_t len = protobuf_c_message_get_packed_size(message);

    if (len)
        reply->size += protobuf_c_message_pack(message, wr_room(&reply->bytes, len));
}

void etcd_reply_add_head(struct etcd_reply *reply, unsigned field, size_t len)
{
    uint8_t head[HEAD_MAX];

    etcd_reply_add_bytes(reply, head, reply_encode_head(head, field, len));
}

void etcd_reply_add_kv(struct etcd_reply *reply, unsigned field, struct etcd_kv *kv, bool keys_only)
{
    Pb__KeyValue message = reply_kv_message(kv, keys_only);
    struct etcd_reply_ref ref = { etcd_kv_ref(kv), reply->bytes.n, (uint8_t)field, keys_only };

    VEC_PUSH(&reply->refs, ref);
    reply->size += etcd_reply_field_size(pb__key_value__get_packed_size(&message));
}

void etcd_reply_append(struct etcd_reply *reply, struct etcd_reply *tail)
{
    ASSERT(tail->bytes_read == 0);
    ASSERT(tail->refs_read == 0);
    VEC_RESERVE(&reply->refs, reply->refs.len + tail->refs.len);
    for (size_t i = 0; i < tail->refs.len; i++) {
        tail->refs.items[i].at += reply->bytes.n;
        VEC_PUSH(&reply->refs, tail->refs.items[i]);
    }
    wr_bytes(&reply->bytes, tail->bytes.p, tail->bytes.n);
    reply->size += tail->size;
    tail->refs.len = 0;
    etcd_reply_done(tail);
}

/* Copies from bytes[*at, end) what fits. */
static size_t reply_copy_out(const struct wr *bytes, size_t *at, size_t end, uint8_t *out, size_t room)
{
    size_t n = MIN(end - *at, room);

    memcpy(out, bytes->p + *at, n);
    *at += n;
    return n;
}

/* Encodes the next reference: into `out` if it fits, else into reply->piece. Returns the bytes written to `out`. */
static size_t reply_encode_ref(struct etcd_reply *reply, uint8_t *out, size_t room)
{
    const struct etcd_reply_ref *ref = &reply->refs.items[reply->refs_read++];
    Pb__KeyValue message = reply_kv_message(ref->kv, ref->keys_only);
    size_t len = pb__key_value__get_packed_size(&message), size = etcd_reply_field_size(len);
    bool fits = size <= room;

    if (!fits) {
        wr_reset(&reply->piece);
        reply->piece_read = 0;
        out = wr_room(&reply->piece, size);
    }
    pb__key_value__pack(&message, out + reply_encode_head(out, ref->field, len));
    etcd_kv_unref(ref->kv);
    return fits ? size : 0;
}

size_t etcd_reply_read(struct etcd_reply *reply, uint8_t *out, size_t room)
{
    size_t n = 0;

    room = MIN(room, reply->size);
    while (n < room) {
        size_t until = reply->refs_read < reply->refs.len ? reply->refs.items[reply->refs_read].at : reply->bytes.n;

        if (reply->piece_read < reply->piece.n)
            n += reply_copy_out(&reply->piece, &reply->piece_read, reply->piece.n, out + n, room - n);
        else if (reply->bytes_read < until)
            n += reply_copy_out(&reply->bytes, &reply->bytes_read, until, out + n, room - n);
        else
            n += reply_encode_ref(reply, out + n, room - n);
    }
    reply->size -= n;
    if (reply->size == 0)
        etcd_reply_done(reply);
    return n;
}
