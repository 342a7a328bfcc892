/* Declarations private to the configuration module. */
#ifndef CONFIG_CONFIG_INTERNAL_H
#define CONFIG_CONFIG_INTERNAL_H

#include "config/config.h"
#include "config/options.h"

/* Format printf-style text into ret, a buffer of cap bytes, and silently truncate it if it does not
 * fit. Used for configuration diagnostics and their source locations. */
void config_snprintf(char *ret, size_t cap, const char *fmt, ...) PRINTF(3, 4);

/* Return the index in config_keys of the named setting, or -1 if it is unknown. Dashes in name
 * match underscores. */
int config_find_key(const char *name, size_t len);

/* Return the index in config_keys of the setting that an environment variable sets, or -1 if
 * there is none. */
int config_find_env(const char *name);

/* Parse text as the value of the setting key, and store it in that setting's field of values. If
 * the text is invalid, returns an error and writes the violated rule and the fix to reason. */
CHECKED enum status config_parse(const struct config_key *key, const char *text,
                                 struct node_config *values, char *reason, size_t reason_cap);

/* Set config_keys[k] from text and record its origin. An invalid value adds an error diagnostic and
 * keeps the old value. Does nothing if the current value comes from a source of higher
 * precedence. */
void config_set(struct config *c, size_t k, enum config_source source, const char *location,
                const char *text);

/* Write the path of the configuration file name in the installation at root to ret. That is
 * etc/NAME, to which releases/VERSION/NAME may be a link. If the latter is a file of its own, adds
 * a diagnostic to c. */
void config_locate_file(struct config *c, const char *root, const char *name,
                        char ret[CONFIG_PATH_MAX]);

/* Apply the settings in sys.config to c. Returns ST_OK or ST_NOMEM; all other problems are reported
 * as diagnostics. */
CHECKED enum status config_from_sys_config(const struct config_input *in, struct config *c);

/* Apply the settings in vm.args to c. Returns ST_OK or ST_NOMEM; all other problems are reported as
 * diagnostics. */
CHECKED enum status config_from_vm_args(const struct config_input *in, struct config *c);

/* Apply the environment variables to c, ignoring empty ones. Invalid values and unknown ERLMCP_
 * variables are reported as diagnostics. */
void config_from_environment(const struct config_input *in, struct config *c);

/* Apply the command-line options to c. Errors add a diagnostic and set c->bad_options. */
void config_from_options(const struct config_input *in, struct config *c);

/* If the timing settings from heartbeat_ms to lease_guard_ms conflict, derive those that are not
 * set from those that are. Adds an error to c for each conflict that remains, which happens only if
 * no values could resolve it. Changes nothing if the defaults fit the explicit values. */
void config_resolve_timing(struct config *c);

/* Return where a value comes from, for display. The text is static or part of *origin. */
const char *config_origin_text(const struct config_origin *origin);

/* Add an error to c for each registered section whose check fails. */
void config_check_sections(struct config *c);

/* Read ~/.erlang.cookie into c, creating the file if it is missing and in->create_cookie is set.
 * Failures are reported as diagnostics. */
void config_load_cookie(const struct config_input *in, struct config *c);
/* Add a warning diagnostic to c if the Erlang cookie (the cluster's shared secret) ends with
 * whitespace, which is easy to overlook. */
void config_check_cookie(struct config *c);

/* Return the value of a variable in in->environment, or NULL if it is not set. */
const char *config_getenv(const struct config_input *in, const char *name);

/* Return the setting name closest to a misspelled word, or NULL if none is similar. */
const char *config_nearest_key(const char *word);

/* Return the known environment variable closest to a misspelled word, or NULL if none is
 * similar. */
const char *config_nearest_env(const char *word);

/* Return the Erlang kernel parameter closest to a misspelled word, or NULL if none is similar. */
const char *config_nearest_kernel(const char *word);

/* Return whether a variable starts with ERLMCP_, is not empty, and has no known use. That is an
 * error, because ignoring a misspelled setting could leave the node open. */
bool config_is_unknown_variable(const char *name, const char *value);

/* Add an error if a NAME=value entry is such a variable. */
void config_report_unknown_variable(struct config *c, const char *entry);

#endif
