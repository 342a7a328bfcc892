/* Reporting what is wrong with an entry of the servers file.
 *
 * The readers of an entry add their errors to a list (lib/base/error_list.h), with paths that start
 * at the entry, and go on. The code is ST_INVALID for a mistake in the entry, and ST_NOT_FOUND for
 * a variable or file that this node lacks. */
#ifndef UPSTREAM_CONFIG_FINDINGS_H
#define UPSTREAM_CONFIG_FINDINGS_H

#include "lib/base/error_list.h"
#include "upstream/core/ops.h"

struct upstream_config;

/* Report something that does not keep the entry from being used. key is its member, and fix what to
 * do about it; either may be NULL. It is redacted, and goes to the warnings of the entry's file if
 * that is being checked, or else to the log. */
void upstream_config_warn(const struct upstream_config *config, enum upstream_log_level level,
                          const char *key, const char *fix, const char *fmt, ...) PRINTF(5, 6);

/* Add an error with the code ST_NOMEM, unless a step that allocates has succeeded. */
void upstream_config_require(struct error_list *errors, bool has_succeeded);

/* Add an error with the code ST_NOT_FOUND about a file that the member key names. */
void upstream_config_add_missing(struct error_list *errors, const char *key, const char *message);

#endif
