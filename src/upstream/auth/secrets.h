/* Redaction of an upstream's configured secrets and HTTP session IDs from its diagnostics: stderr,
 * errors and log messages. Successful results are data, and are never changed. */
#ifndef UPSTREAM_AUTH_SECRETS_H
#define UPSTREAM_AUTH_SECRETS_H

#include <stddef.h>

#include "lib/base/json.h"
#include "lib/base/status.h"

/* The strings to redact. All members are borrowed and may be NULL. */
struct secret_set {
	json_t *configured; /* from secrets_add() */
	json_t *personal;   /* likewise, but those of particular users */
	const char *session_id;
	json_t *transient; /* from secrets_add(): the tokens and cookies of an HTTP transport */
};

/* Add value, which belongs to the variable or header called name, to *secrets if it may be a
 * secret. *secrets starts as NULL, and the caller owns it. substituted is true if the value was
 * kept out of the configuration file, which suggests that it is one. Very short values are ignored,
 * since they occur in any text. Returns false if out of memory. */
CHECKED bool secrets_add(json_t **secrets, const char *name, const char *value, bool substituted);

/* Return whether a variable whose name suggests a secret only says where one is or how it is used,
 * as TOKEN_FILE and AUTH_MODE do. The names "secret" and "token" mark a value as a secret. This may
 * test whether a top-level directory exists. */
bool secrets_is_ordinary_text(const char *name, const char *value);

/* Return whether a value is an absolute path, rather than a token that starts with a slash. This
 * may test whether a top-level directory exists. */
bool secrets_is_path(const char *value);

/* Add the secrets in more, which may be NULL, to *secrets. */
void secrets_merge(json_t **secrets, json_t *more);

/* Replace each secret in the NUL-terminated text with "[redacted]". The result is cut off at cap
 * bytes, including the NUL.
 *
 * Only complete secrets are replaced: if the beginning of one were too, a client that can make the
 * upstream echo text could guess it byte by byte. Text must therefore be redacted before it is
 * truncated; see redact_excerpt(). */
void secrets_redact(struct secret_set secrets, char *text, size_t cap);

/* Return a new reference to a JSON object, with the secrets in its strings
 * replaced. An opaque value (mcp/payload.h) stays opaque. Returns NULL if value is NULL or memory
 * runs out. */
json_t *secrets_redact_json(struct secret_set secrets, json_t *value);
/* Like secrets_redact_json(), for decoded lists and handshakes, which are replicated and may be
 * shown to other users. personal holds only the secrets of the user who fetched them. */
json_t *secrets_redact_definitions(json_t *personal, json_t *value);
/* Like secrets_redact_json(), for the opaque result of a call. It is changed only if it has
 * "isError": true. */
json_t *secrets_redact_result(struct secret_set secrets, json_t *result);

#endif
