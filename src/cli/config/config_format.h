/* config_format.h - configurations as texts.
 *
 * yaml        read: maps become paths, lists key[0], key[1]; scalars keep their text, "010". Written: quoted where
 *             another reader would take a text for something else.
 * json        the same; everything is written as a string
 * properties  db.url=... for db/url, as Spring names it
 * env         DB_URL=... for db/url, for shells; only written
 * A name "" stands for the znode around it: {"db": {"": "on", "url": "..."}}.
 * Only texts, which are UTF-8 without a NUL, can be written. */
#ifndef CLI_CONFIG_FORMAT_H
#define CLI_CONFIG_FORMAT_H

#include "base/failure.h"
#include "recipes/values.h"

enum config_format {
    CONFIG_YAML,
    CONFIG_JSON,
    CONFIG_PROPERTIES,
    CONFIG_ENV,
    CONFIG_ENVIRONMENT, /* DB_URL=... as a process has it, each with a NUL behind it; only written, and not by its name */
};
extern const char *const config_formats[]; /* their names, for output_format */

int config_format_of(const char *file); /* by its suffix; -1: none of them */
/* RC_INVAL: what cannot be said in that format. */
int config_write(const struct values *l, enum config_format format, struct wr *out, struct failure *why);
/* RC_MALFORMED. A name of properties that means one of `known` keeps its key: "a.b" may be one znode. */
int config_parse(const char *text, size_t n, enum config_format format, const struct values *known, struct values *ret,
                 struct failure *why);

#endif
