/* Follows the files from which an entry takes credentials: "envFile", and ${file:PATH} in a header,
 * a variable or an OAuth client. See "Rotating credentials" in doc/reference/servers.md.
 *
 * When a file changes, the entry is parsed again, so that new values are validated and redacted
 * like the first ones. Only the credentials are taken from the result. HTTP thread only. */
#ifndef UPSTREAM_CONFIG_ROTATION_H
#define UPSTREAM_CONFIG_ROTATION_H

#include <stdbool.h>
#include <stdint.h>

struct upstream_config;

/* What a rotation has changed, as bits. */
enum rotation_change {
	ROTATED_FILES = 1,     /* set by every rotation */
	ROTATED_VALUES = 2,    /* the environment, or the fixed part of a per-user value */
	ROTATED_DISCOVERY = 4, /* the values for instances without a client */
};

/* The values that this many rotations have replaced stay redacted, even if nothing uses them. */
enum { ROTATIONS_REDACTED = 16 };

/* Return whether the entry takes a credential from a file that is followed here. */
bool rotation_has_files(const struct upstream_config *config);

/* Read the files, update the credentials in place, and add to config->rotation.changes. A file that
 * is empty, unreadable or invalid keeps its value, with one warning. now_ms is monotonic time. */
void rotation_check_files(struct upstream_config *config, int64_t now_ms);

/* Like rotation_check_files(), after the server has responded with 401. Does nothing shortly after
 * another such check that found no change. */
void rotation_check_after_rejection(struct upstream_config *config, int64_t now_ms);

/* Stop redacting values that are older than ROTATIONS_REDACTED rotations, unless they were still
 * current at the monotonic time used_since_ms. */
void rotation_forget_secrets(struct upstream_config *config, int64_t used_since_ms);

#endif
