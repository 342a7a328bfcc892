/* Separates the host's settings for npm and uv from the credentials in them. Performs no I/O.
 *
 * Settings are not interpreted, so new ones pass too. Only credentials are removed, and the places
 * where a package manager would write, which a sandbox replaces with its own. */
#ifndef UPSTREAM_CONFIG_REGISTRY_SETTINGS_H
#define UPSTREAM_CONFIG_REGISTRY_SETTINGS_H

#include "lib/base/buf.h"
#include "lib/base/json.h"

struct upstream_config;

/* Settings as one process gets them. It starts zeroed except for the first member, and owns the
 * JSON values, each of which may be NULL. */
struct registry_settings {
	bool keeps_credentials; /* the process runs no code of a package */
	unsigned n_credentials; /* found so far, whether they were kept or not */
	json_t *secrets;        /* their values, as from secrets_add() */
	json_t *variables;      /* array of NAME=VALUE */
	json_t *home_variables; /* array of NAME=PATH, where PATH is relative to the home */
	json_t *files;          /* array of PATH=TEXT, likewise; no TEXT means no such file */
	json_t *urls;           /* array of the registries and proxies, without credentials */
	json_t *npm_registries; /* array of those that are npm's registries */
	json_t *certificates;   /* array of the paths of CA certificates */
	json_t *readable;       /* array of other paths that the settings need */
	json_t *hidden;         /* array of the host's files that have credentials */
	json_t *locations;      /* object with the removed locations of the latest npmrc, by key */
};

/* Free the members. */
void registry_settings_close(struct registry_settings *settings);

/* Have the credentials redacted from all later diagnostics of the entry. */
void registry_settings_redact(const struct registry_settings *settings,
                              struct upstream_config *config);

/* Append a printf-style string to one of the arrays, which is created if necessary. */
void registry_settings_append(json_t **list, const char *fmt, ...) PRINTF(2, 3);

/* Return whether the NAME of NAME or NAME=VALUE matches an extended glob(7) pattern in any case. */
bool registry_name_matches(const char *text, const char *pattern);

/* Add what the process of this entry may see of a variable NAME=VALUE to settings->variables. */
void registry_settings_add_variable(struct registry_settings *settings,
                                    const struct upstream_config *config, const char *variable);

/* Append what it may see of the text of an npmrc(5) or a uv.toml to ret. In an npmrc, "~" and the
 * node's variables are substituted, because the process has others. */
void registry_settings_filter_npmrc(struct registry_settings *settings,
                                    const struct upstream_config *config, const char *text,
                                    struct buf *ret);
void registry_settings_filter_toml(struct registry_settings *settings, const char *text,
                                   struct buf *ret);

#endif
