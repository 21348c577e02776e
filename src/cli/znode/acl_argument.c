/* acl_argument.c - see acl_argument.h. */
#include "acl_argument.h"

#include <openssl/evp.h>
#include <unistd.h>

#include "base/str.h"
#include "base/textfile.h"
#include "report.h"

enum { PASSWORD_MAX = 1000, DIGEST_TEXT_MIN = 28 }; /* the shortest hash is SHA-1 in base64 */

/* Reads no further than the line, because the data of 'quoll create' may follow. */
static bool acl_read_password_line(char password[PASSWORD_MAX + 1])
{
    char line[PASSWORD_MAX + sizeof("\xef\xbb\xbf\r")]; /* with a byte order mark and CRLF */
    struct textfile text;
    size_t n = 0;

    while (n < sizeof(line) && read(STDIN_FILENO, line + n, 1) == 1 && line[n] != '\n')
        n++;
    bool decoded = n < sizeof(line) && textfile_decode(buf_of(line, n), TEXTFILE_KEEP_BYTES, &text, NULL) == 0;
    explicit_bzero(line, sizeof(line));
    if (!decoded)
        return false;
    n = strcspn(text.text, "\n");
    snprintf(password, PASSWORD_MAX + 1, "%.*s", (int)n, text.text);
    explicit_bzero(text.text, text.len);
    free(text.text);
    return n <= PASSWORD_MAX;
}

static int acl_ask_password(struct acl_list *l, struct quoll_acl *entry)
{
    char password[PASSWORD_MAX + 1] = "";
    char *prompt = x_asprintf("Password for %s: ", entry->id);
    bool given = isatty(STDIN_FILENO) ? EVP_read_pw_string(password, PASSWORD_MAX, prompt, 1) == 0
                                      : acl_read_password_line(password);
    int code = EXIT_OK;

    if (given && *password) {
        char *id = acl_digest_id(entry->id, password);
        entry->id = arena_strdup(&l->texts, buf_str(id));
        free(id);
    } else {
        code = complain(EXIT_USAGE,
                        "no password for digest user %s: type it twice, or pass it as one line of up to %d bytes on "
                        "standard input",
                        entry->id, PASSWORD_MAX);
    }
    explicit_bzero(password, sizeof(password));
    free(prompt);
    return code;
}

static bool acl_looks_like_hash(const char *text)
{
    uint8_t *bytes = NULL;
    bool valid = strlen(text) >= DIGEST_TEXT_MIN && base64_decode(text, strlen(text), &bytes) > 0;

    free(bytes);
    return valid;
}

static int acl_check_entry(struct acl_list *l, size_t i)
{
    struct quoll_acl *entry = &l->items[i];
    const char *colon = strchr(entry->id, ':');
    bool digest = strcmp(entry->scheme, "digest") == 0;

    if (entry->perms == 0)
        return complain(EXIT_USAGE, "invalid ACL entry %zu: no permissions; expected some of cdrwa", i + 1);
    if (digest && !colon && *entry->id)
        return acl_ask_password(l, entry);
    if (digest && colon && !acl_looks_like_hash(colon + 1))
        return complain(EXIT_USAGE,
                        "invalid ACL entry %zu: a digest id contains a hash, not the password; write "
                        "digest:USER:PERMISSIONS to be asked for the password",
                        i + 1);
    if (strcmp(entry->scheme, "auth") != 0 && !acl_entry_is_storable(entry))
        return complain(EXIT_USAGE, "invalid ACL entry %zu: '%s' is not a valid id for the scheme %s", i + 1, entry->id,
                        entry->scheme);
    return EXIT_OK;
}

int acl_argument_parse(const char *text, bool granting, struct acl_list *ret)
{
    struct failure err;
    int code = acl_list_parse(ret, text, &err) < 0 ? complain(EXIT_USAGE, "%s", err.text) : EXIT_OK;

    for (size_t i = 0; granting && i < ret->len && code == EXIT_OK; i++)
        code = acl_check_entry(ret, i);
    return code;
}

int acl_argument_resolve(struct tool *t, const struct subtree *tree, const struct acl_list *acl, struct caller *ret)
{
    int err = caller_load(ret, tree->channel, zk_settings().auth, tree->root);

    if (err)
        return report_result(t, job_fail(&t->job, err, tree->channel, tree->root));
    if (!caller_can_expand(ret, acl))
        return complain(EXIT_USAGE, "invalid ACL: auth:: stands for your identities, and you have none; add --auth");
    return EXIT_OK;
}
