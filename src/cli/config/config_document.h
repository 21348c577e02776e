/* config_document.h - the one YAML or JSON document of a configuration, as maps and lists of strings.
 *
 * Manifests have rules of their own (kube/yaml_doc.h), because kubectl types its scalars and departs from the
 * specification of merge keys. Here a scalar is its text as written, null is empty text, and a map's own keys take
 * precedence over merged ones. An alias shares the value of its anchor, so the caller must bound a walk of the result.
 * Source  YAML 1.2.2; yaml.org/type/merge.html; RFC 8259. */
#ifndef CLI_CONFIG_DOCUMENT_H
#define CLI_CONFIG_DOCUMENT_H

#include <jansson.h>

#include "base/bytes.h"
#include "base/failure.h"

/* *ret is an owned map, or NULL if there is no document. RC_MALFORMED; RC_TOOBIG: a limit of config_format.h. */
int config_document_yaml(struct buf text, json_t **ret, struct failure *why);
int config_document_json(struct buf text, json_t **ret, struct failure *why);

#endif
