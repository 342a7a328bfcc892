/* Redaction of a call's arguments for the audit log, and of text that is quoted in part. No I/O.
 *
 * Recognizing secrets by their name or form is a heuristic, which prefers to redact too much. */
#ifndef TELEMETRY_AUDIT_REDACT_H
#define TELEMETRY_AUDIT_REDACT_H

#include <stddef.h>

#include "lib/base/buf.h"

/* Limits on redacted arguments. What exceeds them is replaced with "...". */
enum {
	REDACTED_BYTES = 2048, /* no further value is started once the output has this size */
	REDACTED_DEPTH_MAX = 8,
};

/* Return whether the name of a variable, header or JSON member suggests that it holds a secret. */
bool redact_is_secret_name(const char *name);

/* Return whether the first len bytes of the NUL-terminated word look like one of this gateway's API
 * keys, a JWT, or a token of a widely used service. */
bool redact_is_token(const char *word, size_t len);

/* Replaces known secrets in the NUL-terminated text, whose buffer has cap bytes. */
typedef void (*redact_cb)(const void *arg, char *text, size_t cap);

/* Copy as much of the len bytes at text as fits to ret, which has room for cap bytes including the
 * NUL. The text passes through redact_known, unless that is NULL, before it is truncated, so the
 * copy does not end in part of a secret. The copy is empty if memory runs out. */
void redact_excerpt(redact_cb redact_known, const void *arg, const char *text, size_t len,
                    char *ret, size_t cap);

/* Append the JSON value in text to b as bounded, single-line ASCII JSON, with "[redacted]" in place
 * of the values of members that have a secret name, and of credentials within strings. Every string
 * first passes through redact_known, unless that is NULL. Invalid JSON ends the output early, but
 * the output is always valid. */
void redact_arguments(struct buf *b, struct bytes_view text, redact_cb redact_known,
                      const void *arg);

/* Replace each occurrence of secret in the NUL-terminated text with asterisks. Does nothing if
 * secret is NULL or too short to distinguish from ordinary text. */
void redact_literal(char *text, const char *secret);

#endif
