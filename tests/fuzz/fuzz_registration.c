/* fuzz_registration.c - whatever a program registers: it is refused with a reason, or can be
 * published. The first byte chooses the format: 'c' Curator, 'n' Nerve, 'd' Dubbo, anything else a ServerSet. */
#include "registrations/rules.h"
#include "registry/failed_check.h"
#include "registry/status.h"
#include "registry/tree_pointer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Whatever is read of sync's reports can be written and read again. */
static void fuzz_reports(struct buf record)
{
    struct sync_status status, status_again;
    struct findings found = { 0 }, found_again = { 0 };

    if (sync_status_decode(record, &status) == 0) {
        char *text = sync_status_encode(&status);
        ASSERT(sync_status_decode(buf_str(text), &status_again) == 0);
        ASSERT(status_again.applied_zxid == status.applied_zxid && status_again.pending.len == status.pending.len);
        sync_status_done(&status_again);
        free(text);
    }
    sync_status_done(&status);

    (void)findings_decode(record, &found); /* a malformed record may still have some */
    FINDINGS_EACH(f, &found)
    {
        ASSERT(f->code < FINDING_CODE_COUNT && strlen(f->text) <= FINDING_TEXT_MAX);
    }
    char *text = findings_encode(&found);
    ASSERT((text != NULL) == (found.len > 0));
    if (text && findings_decode(buf_str(text), &found_again) == 0)
        ASSERT(found_again.len == found.len);
    free(text);
    findings_done(&found_again);
    findings_done(&found);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct registration *r = NULL;
    struct failure err = { "" };

    if (size == 0)
        return 0;
    enum format f = data[0] == 'c' ? FORMAT_CURATOR : data[0] == 'n' ? FORMAT_NERVE : FORMAT_SERVERSET;
    if (data[0] == 'd')
        f = FORMAT_DUBBO;
    int rc = registration_decode(f, "member_1", data + 1, size - 1, &r, &err);
    ASSERT((rc == 0) == (r != NULL));
    ASSERT((rc == RC_MALFORMED) == (err.text[0] != '\0'));
    for (size_t i = 0; r && i < r->port_count; i++) {
        ASSERT(name_is_label(r->ports[i].name, strlen(r->ports[i].name)));
        ASSERT(r->ports[i].port > 0);
        ASSERT(i == 0 || strcmp(r->ports[i - 1].name, r->ports[i].name) < 0);
    }
    registration_free(r);
    free(failed_check_text(failed_check_decode(buf_of(data, size))));
    free(failed_check_znode(buf_of(data, size)));

    struct weight_rules rules = { 0 };
    if (rules_decode(buf_of(data, size), &rules) == 0) {
        char *record = rules_encode(&rules);
        ASSERT(rules_decode(buf_str(record), &rules) == 0);
        free(record);
    }
    rules_done(&rules);

    struct rules drains = { 0 };
    if (drains_decode("app7", buf_of(data, size), &drains) == 0) {
        char *record = drains_encode(&drains);
        ASSERT(drains_decode("app7", buf_str(record), &drains) == 0);
        free(record);
    }
    rules_clear(&drains);

    fuzz_reports(buf_of(data, size));

    struct tree_pointer pointer = { 0 };
    if (tree_pointer_decode(buf_of(data, size), &pointer) == 0) {
        char *text = tree_pointer_encode(&pointer);
        ASSERT(tree_pointer_decode(buf_str(text), &pointer) == 0);
        free(text);
    }
    tree_pointer_done(&pointer);
    (void)registry_leaves_out(buf_of(data, size), "/services/web");

    struct host_set hosts = { 0 };
    json_t *json = json_loadb((const char *)data, size, 0, NULL);
    host_set_decode(json, &hosts);
    json_decref(host_set_json(&hosts));
    json_decref(json);
    host_set_done(&hosts);

    char *path = x_strndup((const char *)data, size), *name = registration_service(path);
    ASSERT(name_is_label(name, strlen(name)));
    free(rule_target(path));
    free(path);
    free(name);
    return 0;
}
