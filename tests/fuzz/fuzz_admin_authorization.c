/* Any text as the Authorization header of the AdminServer's snapshot command. Only the superuser's password gives
 * access to a znode that no ACL opens, and no text passes for the proof of a backup key. */
#include "admin/commands.c" // NOLINT(bugprone-suspicious-include): the public function needs a running server

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define SUPERUSER "super:secret"

static void ignore_log(void *data, enum log_level level, const char *component, const char *text)
{
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct server_config cfg = {
        .admin_snapshot = true, .listen_count = 1, .x509_provider = true, .digest_auth = true
    };
    static struct server s = { .cfg = &cfg };
    static struct backup_secret key;
    char *header = x_strndup((const char *)data, size);
    const struct command_request q = { .authorization = header, .ip = "127.0.0.1", .local_address = "127.0.0.1:8080" };
    struct command_call c = { .command = command_find("snapshot"), .s = &s };
    struct jacl nobody = { ZK_PERM_ALL, jstr_of("sasl"), jstr_of("nobody") };

    if (!cfg.super_digest) {
        cfg.super_digest = digest_identity(SUPERUSER, strlen(SUPERUSER));
        key = backup_key_new();
        log_set_sink(ignore_log, NULL);
    }
    const char *error = read_identity(&c, &q), *proof = backup_key_argument(&s, c.command, &q);
    bool is_super = c.ids && acl_allows((struct jacls){ .v = &nobody, .n = 1 }, c.ids, ZK_PERM_READ);

    ASSERT((error == NULL) == (c.ids != NULL));
    ASSERT(is_super == (strcmp(header, "digest " SUPERUSER) == 0));
    ASSERT(!c.has_backup_key);
    ASSERT(!proof || !*proof || !backup_key_accepts(&key, q.local_address, proof + 1));
    auth_ids_unref(c.ids);
    free(header);
    return 0;
}
