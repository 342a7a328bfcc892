/* The settings of one upstream, as config/entry.h reads them, and messages about the upstream. */
#ifndef UPSTREAM_CONFIG_CONFIG_H
#define UPSTREAM_CONFIG_CONFIG_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/input_source.h"
#include "lib/base/json.h"
#include "lib/base/queue.h"
#include "lib/base/status.h"
#include "mcp/client/http.h"
#include "upstream/core/ops.h"

struct credentials;
struct upstream;
struct upstream_file;
struct upstream_policy;

enum {
	UPSTREAM_NAME_MAX = 128,        /* bytes */
	UPSTREAM_ARGS_MAX = 256,        /* entries in argv, and in the environment */
	UPSTREAM_INSTANCES_MAX = 16384, /* running or stopped instances per upstream */
	UPSTREAM_LOG_WINDOW_MS = 10000, /* window of the log rate limit */
};

/* Which clients share an instance: the entry's "state" (doc/concepts/isolation.md). */
enum upstream_scope {
	UPSTREAM_SCOPE_SESSION, /* "session": one instance per client session */
	UPSTREAM_SCOPE_USER,    /* "user": one per principal */
	UPSTREAM_SCOPE_NODE,    /* "shared": one for all clients of a node */
	UPSTREAM_SCOPE_CLUSTER, /* "cluster": one in the whole cluster */
};

/* What the files of an entry contained. Each member is an object by path. */
struct entry_files {
	json_t *credentials; /* of each ${file:PATH} that can rotate: the text, or [ERROR] */
	json_t *settings;    /* likewise for the others, such as one in "url" */
	json_t *env_files;   /* {NAME: VALUE} */
};

/* The state of config/rotation.h. It owns its members, which may be NULL. */
struct rotation {
	json_t *secrets;     /* those that the current files yield; see secrets_add() */
	json_t *times_ms;    /* of the latest rotations, oldest first */
	json_t *rejected;    /* the latest contents that made the entry invalid */
	int64_t retry_ms;    /* until when a 401 causes no check */
	int64_t restart_ms;  /* when to follow an envFile that has other names; 0 if none has */
	bool has_warned;     /* about a file that is still empty or unreadable */
	unsigned timeouts;   /* files that did not respond to the last check */
	unsigned changes;    /* enum rotation_change bits that instances have yet to follow */
	bool has_kept_value; /* the last rotation left out a value that only a restart changes */
};

/* The settings of one upstream. It owns everything that it points to, except file. */
struct upstream_config {
	struct queue link; /* in upstream_file.configs, until an upstream takes it */
	const struct upstream_file *file;
	char *name;              /* key in the configuration file */
	json_t *entry;           /* its value, normalized; only upstream/config looks up its keys */
	json_t *input_defaults;  /* see variables_input_defaults() */
	json_t *written;         /* {EXPANDED: WRITTEN} or NULL; see variables_as_written() */
	char *prefix;            /* prepended to tool and prompt names */
	json_t *secrets;         /* see secrets_add() */
	int64_t timeout_ms;      /* limit for each call and for startup */
	int64_t idle_timeout_ms; /* an unshared instance stops when idle this long; 0 for never */
	bool forward_roots;      /* the upstream may request its client's roots */
	enum upstream_scope scope;
	/* {NAME: TEMPLATE} and {NAME: VALUE}; see config/user_values.c. Both are NULL if the
	 * upstream has no per-user values. */
	json_t *user_templates;
	json_t *discovery_values;
	bool needs_secret;      /* a template has ${user:secret} */
	json_t *wanted_secrets; /* if so, its member of upstream_set_wanted_secrets() */
	/* The secrets of all users and of "discovery". Only for text that no client sees: a client
	 * could test guesses by having them echoed. */
	json_t *personal_secrets;

	/* Set by upstream_config_read_plain_settings(). The pointers are borrowed from entry, which
	 * a reload replaces, and are NULL if the key is absent. */
	const char *title;           /* for the account page; never empty */
	const char *description;     /* likewise */
	bool overrides_instructions; /* clients do not get the server's own instructions */
	json_t *instructions;        /* the nonempty string that they get instead */
	json_t *pins;                /* the digests; see config/pins.h */
	bool enforces_pins;          /* definitions that are not pinned are withheld */
	const json_t *read_only;     /* patterns of the tools that are declared read-only */
	bool ignores_hints;          /* "trustHints" is false */
	double startup_wait_s;       /* how long requests wait for the first lists; may be 0 */
	uint32_t calls_per_minute;   /* of each principal on this node, or 0 for no limit */
	bool skips_install;          /* "install" is false: no package is installed for all users */
	bool has_own_cwd;            /* "cwd" is in the entry, and not just implied by a project */
	json_t *written_env;         /* "env" by name, before variables are substituted */
	bool has_headers;            /* "headers" is not empty */
	const json_t *forward_headers; /* the names in "forwardHeaders" */

	struct entry_files files;
	struct rotation rotation;
	/* By name, the value that each ${secret:NAME} had, or null. Either may be NULL. */
	json_t *rotating_secrets; /* where files.credentials would be used */
	json_t *fixed_secrets;    /* elsewhere */
	bool needs_restart;       /* the next reload restarts it, even if its entry is the same */

	/* See upstream/repair.h. */
	json_t *absent_grants; /* from grants_find_absent(); NULL until they have been looked for */
	bool has_unmet_need;   /* needs_check_host() failed the last time */

	struct upstream_policy *policy; /* NULL if the entry has none */

	/* For stdio. */
	char *argv[UPSTREAM_ARGS_MAX + 1];
	char *env[UPSTREAM_ARGS_MAX + 1];
	size_t n_own_variables; /* in env, before those of config/registries.h */
	char *cwd;              /* working directory, or NULL to inherit the node's */
	json_t *sandbox; /* optional arrays "read", "write" and "network"; NULL if not sandboxed */
	bool names_own_home; /* a value was expanded to SANDBOX_OWN_HOME; see config/home_paths.h */
	uint64_t memory_max; /* per-process limit in bytes, or 0 for no limit */
	uint32_t processes_max; /* running processes on this node */

	/* For HTTP. */
	char *url; /* NULL for a stdio upstream */
	enum mcp_http_kind kind;
	struct credentials *credentials;
	bool allows_login; /* nothing in the entry rules out a login by each user */
	/* Each instance with a client uses its user's grant. Implies that user_templates is set,
	 * and that shared is not. See instance/login.h. */
	bool needs_login;
	/* Why users cannot log in although the entry requires it, as a static "CAUSE; FIX", or
	 * NULL. The upstream is then asked only for its lists. */
	const char *login_problem;
	bool shares_descriptions; /* "shareDescriptions" of "oauth" is true */
	json_t *login; /* the options in "oauth" (auth/oauth_client/options.h), or NULL */

	unsigned log_lines;    /* output lines in the current rate limit window */
	int64_t log_window_ms; /* start of that window */
};

/* Unlink the settings from their file and free them. Accepts NULL. */
void upstream_config_free(struct upstream_config *config);
/* Apply the settings of update to config, which keeps its name and its secrets. Afterward, update
 * can only be freed. */
void upstream_config_update(struct upstream_config *config, struct upstream_config *update);
/* Set the fields that need nothing but config->entry, which must be valid. */
void upstream_config_read_plain_settings(struct upstream_config *config);
/* Exchange the entries of two settings for which upstream_config_runs_alike() is true. */
void upstream_config_swap_entries(struct upstream_config *one, struct upstream_config *other);
/* Return whether two settings differ at most in what can change without a restart. */
bool upstream_config_runs_alike(const struct upstream_config *one,
                                const struct upstream_config *other);
/* Return whether all clients of a node, or of the cluster, use the same instance. */
bool upstream_config_is_shared(const struct upstream_config *config);

/* Return whether the entry's processes run in a sandbox. It need not have been read yet. */
bool upstream_config_is_sandboxed(const struct upstream_config *config);
/* Return whether the catalog has only outlines of the tools that users list, and no instructions
 * (instance/login.h). */
static inline bool upstream_config_hides_descriptions(const struct upstream_config *config)
{
	return config->needs_login && !config->shares_descriptions;
}
/* Return whether a second instance must not run beside the first. */
bool upstream_config_runs_once(const struct upstream_config *config);

/* Replace the characters that a tool name cannot contain with "_". */
void upstream_sanitize_prefix(char *text);

/* Redact the secrets of the upstream and all of its users from text that only operators see; see
 * secrets_redact(). */
void upstream_redact(const struct upstream_config *config, char *text, size_t cap);
/* Log a printf-style message, redacted and prefixed with the upstream's name. */
void upstream_log(const struct upstream_config *config, enum upstream_log_level level,
                  const char *fmt, ...) PRINTF(3, 4);
/* Like upstream_log(), but a bug report has public_text in place of the message, or nothing if it
 * is NULL. */
void upstream_log_private(const struct upstream_config *config, enum upstream_log_level level,
                          const char *public_text, const char *fmt, ...) PRINTF(4, 5);
/* An upstream_set_ops.log that does nothing. */
void upstream_discard_log(void *arg, enum upstream_log_level level, const char *text);
/* Count a line toward the upstream's log rate limit. Returns false if it must be suppressed. */
bool upstream_may_log_output(struct upstream_config *config);

/* Return an upstream as a source of input, for INPUT_SCOPE(). */
struct input_source upstream_source(const struct upstream *up);

/* Return why this node must not run an upstream at all (lib/base/quarantine.h), as a static
 * message, or NULL. */
const char *upstream_refusal(const struct upstream *up);

#endif
