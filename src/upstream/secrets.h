/* Redaction of an upstream's configured secrets and HTTP session IDs from its diagnostics: stderr,
 * errors and log messages. Successful results are data, and are never changed. */
#ifndef UPSTREAM_SECRETS_H
#define UPSTREAM_SECRETS_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "base/status.h"

struct instance;
struct upstream;
struct upstream_set;

/* Remember value, which belongs to the variable or header called name, if it may be a secret.
 * substituted is true if it was kept out of the configuration file, which suggests that it is one.
 * Very short values are ignored, since they occur in any text. Returns false if out of memory. */
CHECKED bool secrets_add(struct upstream *up, const char *name, const char *value,
                         bool substituted);

/* Replace each secret of upstream, a struct upstream, in the NUL-terminated text with "[redacted]".
 * The result is cut off at cap bytes, including the NUL. This is a redact_cb (audit/redact.h).
 *
 * Only complete secrets are replaced: if the beginning of one were too, a client that can make the
 * upstream echo text could guess it byte by byte. Text must therefore be redacted before it is
 * truncated; see redact_excerpt(). */
void secrets_redact(const void *upstream, char *text, size_t cap);
/* Like secrets_redact(), for a struct instance, whose HTTP session ID is a secret too. */
void secrets_redact_instance(const void *instance, char *text, size_t cap);
/* Like secrets_redact(), with the secrets of every upstream in the set. */
void secrets_redact_all(const struct upstream_set *set, char *text, size_t cap);

/* Return a new reference to a JSON object from an instance, with the secrets in its strings
 * replaced. An opaque value (mcp/payload.h) stays opaque. Returns NULL if value is NULL or memory
 * runs out. */
json_t *secrets_redact_json(const struct instance *inst, json_t *value);
/* Like secrets_redact_json(), for the opaque result of a call. It is changed only if it has
 * "isError": true. */
json_t *secrets_redact_result(const struct instance *inst, json_t *result);

#endif
