/* Follows the sources of an entry's credentials: "envFile", and ${file:PATH} or ${secret:NAME} in a
 * header, a variable or an OAuth client. See "Rotating credentials" in doc/reference/servers.md.
 *
 * When a file changes, the entry is parsed again, so that new values are validated and redacted
 * like the first ones. Only the credentials are taken from the result. HTTP thread only. */
#ifndef UPSTREAM_CONFIG_ROTATION_H
#define UPSTREAM_CONFIG_ROTATION_H

#include <stdint.h>

#include "lib/base/json.h"

struct upstream_config;

/* What a rotation has changed, as bits. */
enum rotation_change {
	ROTATED_FILES = 1,     /* set by every rotation */
	ROTATED_VALUES = 2,    /* the environment, or the fixed part of a per-user value */
	ROTATED_DISCOVERY = 4, /* the values for instances without a client */
};

/* The values that this many rotations have replaced stay redacted, even if nothing uses them. */
enum { ROTATIONS_REDACTED = 16 };

/* Return whether the entry takes a credential from a file or secret that is followed here. */
bool rotation_has_files(const struct upstream_config *config);

/* Read the files, update the credentials in place, and add to config->rotation.changes. A file that
 * is empty, unreadable or invalid keeps its value, with one warning. now_ms is monotonic time.
 *
 * If "envFile" has gained or lost a variable, this sets config->needs_restart and returns true. The
 * caller must then read the entry again. */
bool rotation_check_files(struct upstream_config *config, int64_t now_ms);

/* Like rotation_check_files(), after the server has responded with 401. Does nothing shortly after
 * another such check that found no change. */
void rotation_check_after_rejection(struct upstream_config *config, int64_t now_ms);

/* Take over the shared secrets that have changed, and add to config->rotation.changes. Sets
 * config->needs_restart if one of them is in a place that does not rotate. A value that makes the
 * entry invalid is left out, with a warning. */
void rotation_follow_secrets(struct upstream_config *config, int64_t now_ms);

/* Return whether the entry has another value of the named shared secret than the cluster. */
bool rotation_is_secret_outdated(const struct upstream_config *config, const char *name);

/* Return a new array with the contents of those of the entry's files that should be the same on
 * every node, or NULL if it has none. */
json_t *rotation_common_contents(const struct upstream_config *config);

/* Stop redacting values that are older than ROTATIONS_REDACTED rotations, unless they were still
 * current at the monotonic time used_since_ms. */
void rotation_forget_secrets(struct upstream_config *config, int64_t used_since_ms);

#endif
