/* yaml_guard.h - the check that every YAML reader makes before it gives a text to libyaml.
 *
 * Purpose    libyaml compares each %TAG directive with all earlier ones and copies its prefix for each use, so many
 *            or long directives take quadratic time. It reports no event meanwhile, so a reader cannot stop it.
 *            Deep nesting is quadratic too, but needs no check here: each reader stops at its own depth limit.
 * Threading  Pure. */
#ifndef BASE_YAML_GUARD_H
#define BASE_YAML_GUARD_H

#include "base/bytes.h"

#define YAML_GUARD_TAGS_MAX     16
#define YAML_GUARD_TAG_LINE_MAX 256
#define YAML_GUARD_MESSAGE      "too many or too long %TAG directives: the limit is 16, of 256 bytes each"

/* The line, counted from 1, of the first %TAG directive that exceeds a limit; 0 if none does. The text is UTF-8. */
size_t yaml_guard_refused_line(struct buf text);

#endif
