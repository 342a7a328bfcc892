/* Node configuration. One table of keys drives parsing, limits, help and printing.
 *
 * Sources, in increasing order of precedence: built-in defaults, releases/<version>/sys.config,
 * releases/<version>/vm.args, the environment and the command line. All sources pass text to the
 * same setter, so a value has the same meaning wherever it is set.
 *
 * This module never logs or exits. It collects errors, warnings and notes as diagnostics, each of
 * which gives the input, its location, the violated rule and the fix.
 *
 * See doc/reference/configuration.md, which is generated from the table. */
#ifndef CONFIG_CONFIG_H
#define CONFIG_CONFIG_H

#include <stddef.h>
#include <stdint.h>

#include "config/limits.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/status.h"
#include "replication/cluster/limits.h"

/* What a node does if its data on disk is corrupt: rejoin the cluster without it, or exit. */
enum config_damage_policy { DAMAGED_REJOIN, DAMAGED_STOP };
/* Format of the node's log: one line of plain text or one JSON object per event. */
enum config_log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };

/* Whether upstreams are sandboxed by default. AUTO means yes, unless the node is local. */
enum config_sandbox_mode { UPSTREAM_SANDBOX_AUTO, UPSTREAM_SANDBOX_ON, UPSTREAM_SANDBOX_OFF };

/* The effective settings of a node. Those of features are in `sections`. The suffix of a duration
 * field gives its unit. */
struct node_config {
	char node_name[NODE_NAME_MAX];  /* name@host */
	bool short_names;               /* the host part has no dot, as with Erlang's -sname */
	char cookie[CONFIG_COOKIE_MAX]; /* the cluster's shared secret; never print it */
	char previous_cookie[CONFIG_COOKIE_MAX]; /* also valid during a rotation, or empty */
	char seeds[MEMBERS_MAX][NODE_NAME_MAX];  /* seed_nodes without duplicates */
	size_t n_seeds;
	char expected[MEMBERS_MAX][NODE_NAME_MAX]; /* seeds and this node, sorted by name */
	size_t n_expected;
	uint32_t quorum_size; /* cluster size; 1 if neither this nor seed_nodes is set */
	bool standalone;      /* single-node cluster without fault tolerance */
	bool quorum_size_is_default;
	int64_t shutdown_delay_ms;
	bool force_shutdown;
	int64_t standby_after_ms; /* 0 disables automatic standby promotion */
	uint32_t join;            /* enum join_mode */
	int64_t start_period_ms;
	char data_dir[CONFIG_PATH_MAX];
	char log_dir[CONFIG_PATH_MAX];
	uint32_t log_level;  /* enum log_level */
	uint32_t log_format; /* enum config_log_format */
	int64_t log_file_bytes;
	uint32_t log_files;
	uint32_t net_ticktime_s;
	char dist_interface[CONFIG_ADDRESS_MAX]; /* listen address, or "" for all */
	uint32_t http_port; /* MCP, metrics and health checks; 0 disables HTTP */
	char http_interface[CONFIG_ADDRESS_MAX];  /* listen address, or "" for all */
	uint32_t http_max_connections;            /* limit on non-evictable requests and streams */
	char http_tls_cert_file[CONFIG_PATH_MAX]; /* "" for plain HTTP */
	char http_tls_key_file[CONFIG_PATH_MAX];
	char dist_tls_cert_file[CONFIG_PATH_MAX]; /* "" if links use the cookie instead */
	char dist_tls_key_file[CONFIG_PATH_MAX];
	char dist_tls_ca_file[CONFIG_PATH_MAX];
	char public_cert_file[CONFIG_PATH_MAX]; /* the load balancer's certificate, or "" */
	int64_t tls_expiry_warning_ms;
	bool metrics_network; /* export the kernel's network counters in /metrics */
	uint32_t dist_listen_min;
	uint32_t dist_listen_max;
	uint32_t epmd_port;
	uint32_t heartbeat_ms;
	uint32_t detection_ms;
	uint32_t peer_idle_timeout_ms;
	uint32_t election_ms;
	/* Upper limit of election_ms on all members. A follower waits for up to twice its election
	 * timeout, so no promise lasts longer than twice this value. */
	uint32_t election_max_ms;
	uint32_t lease_guard_ms;
	uint32_t request_timeout_ms;
	uint32_t damaged_log; /* enum config_damage_policy */
	uint32_t snapshot_threshold;
	uint32_t snapshot_trailing;
	/* 0 disables automatic checks, even after a partition heals */
	int64_t consistency_check_interval_ms;
	int64_t scrub_interval_ms;         /* 0 disables scrubbing */
	uint32_t state_version_max;        /* highest state version this node accepts */
	int64_t liveness_stall_timeout_ms; /* /livez fails if the event loop stalls this long */
	int64_t drain_timeout_ms;          /* longest wait for running calls at shutdown */
	/* Memory budgets in bytes; 0 derives one from the node's memory (node/memory_budgets.h). */
	int64_t http_buffer_bytes_max;
	int64_t mcp_request_bytes_max;
	int64_t upstream_buffer_bytes_max;
	int64_t state_bytes_max;
	int64_t session_bytes_max; /* size limit per session; the leader's value applies */
	int64_t value_bytes_max;   /* size limit per stored value; the leader's value applies */
	int64_t principal_state_bytes_max;
	uint32_t principal_sessions_max; /* limit per principal; the leader's value applies */
	char mcp_servers_file[CONFIG_PATH_MAX]; /* upstream definitions, or "" */
	char root_dir[CONFIG_PATH_MAX];         /* the installation, or "" outside a release */

	uint32_t upstream_processes_max;           /* processes of stdio upstreams on this node */
	uint32_t upstream_principal_processes_max; /* 0 gives a user half of the capacity */
	uint32_t upstream_starts_max;              /* 0 means one per CPU */
	int64_t upstream_memory_max;               /* bytes; 0 derives it from the memory limit */
	int64_t upstream_idle_timeout_ms;          /* 0 means never */
	uint32_t upstream_log_lines_max;           /* stderr lines logged per upstream in 10 s */
	uint32_t upstream_sandbox;                 /* enum config_sandbox_mode */
	uint32_t upstream_sandbox_abi_max;         /* highest Landlock ABI version to use */
	char upstreams_optional[CONFIG_PATH_MAX];  /* see rollout_select() */
	char upstream_home_dir[CONFIG_PATH_MAX];   /* parent of the private home directories */

	/* The node belongs to `erlmcp serve` or `erlmcp stdio`: it listens on loopback only and
	 * serves the user who started it. Deliberately not a configuration key. */
	bool local;
	bool supervised;           /* it belongs to one of those commands, even if it is exposed */
	bool labels_log;           /* that command filters its log; see log_config.labels */
	const char *default_state; /* --state option (borrowed from argv), or NULL */

	/* The structs of the registered sections; see config_register(). */
	alignas(max_align_t) unsigned char sections[CONFIG_SECTION_BYTES];
};

/* The type of a setting, which determines its syntax and the C type of its field in struct
 * node_config. */
enum config_type {
	CONFIG_BOOL,     /* bool */
	CONFIG_INT,      /* uint32_t within [min, max] */
	CONFIG_DURATION, /* int64_t in ms; written in seconds, or with a unit ms, s, m, h */
	CONFIG_SIZE,     /* int64_t in bytes; optional suffix K, M or G (powers of 1024) */
	CONFIG_STRING,   /* char[max] */
	CONFIG_NODE,     /* char[NODE_NAME_MAX] */
	CONFIG_NODES,    /* list stored in seeds and n_seeds */
	CONFIG_ADDRESS,  /* char[CONFIG_ADDRESS_MAX]; IP literal or Erlang tuple */
	CONFIG_ENUM,     /* uint32_t: index into choices */
};

/* Where a setting's value comes from, in increasing order of precedence. */
enum config_source {
	SOURCE_DEFAULT,
	SOURCE_DERIVED, /* computed from other settings or from the host */
	SOURCE_SYS_CONFIG,
	SOURCE_VM_ARGS,
	SOURCE_ENVIRONMENT,
	SOURCE_COMMAND_LINE,
};

/* Describes one setting: its name in each source, type, limits, default and help text. */
struct config_key {
	const char *name; /* key in sys.config and, with dashes, the command-line option */
	enum config_type type;
	size_t offset;              /* offset of the field in struct node_config */
	int64_t min;                /* lower bound, in ms for durations and bytes for sizes */
	int64_t max;                /* upper bound, or the buffer size for CONFIG_STRING */
	const char *const *choices; /* NULL-terminated values of a CONFIG_ENUM */
	const char *default_value;  /* default as text, or NULL if it is derived */
	const char *env;            /* environment variable, or NULL */
	const char *flag;           /* dedicated vm.args flag such as "-setcookie", or NULL */
	const char *kernel;         /* parameter of Erlang's kernel application, or NULL */
	const char *unit;           /* unit of an integer, shown in help; may be NULL */
	const char *help;           /* description shown in help */
	bool secret;                /* value is never shown */
	bool no_option;             /* rejected on the command line, which other users can read */
};

/* All settings, in the order in which they are documented and printed: those of the core, then the
 * registered ones. Only config_register() changes these variables. */
extern const struct config_key *config_keys;
extern size_t config_n_keys;

/* Settings that are defined outside this module, and kept in a struct of their own. */
struct config_section {
	const struct config_key *keys; /* offsets are into that struct; ends with a zero entry */
	size_t size;                   /* of that struct */
	/* Check the values together. Returns NULL, or a static error message. Optional. */
	const char *(*check)(const void *values);
};

/* Add a static section to config_keys. Call it before config_load() and before any thread is
 * started. */
void config_register(const struct config_section *section);

/* Return the struct of a registered section, which is part of *values. */
const void *config_section_values(const struct node_config *values,
                                  const struct config_section *section);

/* Return the value of the named CONFIG_STRING setting, which must exist. It is "" if unset. */
const char *config_get_text(const struct node_config *values, const char *name);
/* Return the value of the named CONFIG_BOOL setting, which must exist. */
bool config_get_bool(const struct node_config *values, const char *name);

/* Severity of a configuration diagnostic. Only an error makes config_load() fail. */
enum config_severity { DIAGNOSTIC_NOTE, DIAGNOSTIC_WARNING, DIAGNOSTIC_ERROR };

/* An error, warning or note produced while loading the configuration. config_close() frees it. */
struct config_diagnostic {
	enum config_severity severity;
	struct error error; /* its path is the key in sys.config, if any */
	char *file;         /* the sys.config or vm.args that it concerns, or NULL */
	char *text;         /* all of that as a single line */
};

/* The part of sys.config or vm.args that is being read. The strings are borrowed. */
struct config_place {
	const char *file; /* NULL while neither is being read */
	unsigned line;    /* 0 if it is not known */
	unsigned column;
	const char *key;    /* in sys.config, or NULL */
	bool is_in_message; /* the text of a diagnostic need not begin with the place */
};

/* The source and location that supplied a setting's value. */
struct config_origin {
	enum config_source source;
	char location[CONFIG_LOCATION_MAX]; /* "vm.args:12:9", "ERLMCP_QUORUM_SIZE", ... */
};

/* Host name and address lookups used by config_load(). Tests substitute their own
 * implementation. */
struct config_host_ops {
	void *arg;
	/* Write this machine's host name, which may be unqualified, to ret. */
	enum status (*hostname)(void *arg, char *ret, size_t cap);
	/* Resolve host and write its first address to ret as text. Returns false on failure. */
	bool (*resolve)(void *arg, const char *host, char *ret, size_t cap);
	/* Return true if address belongs to this machine or is a wildcard address. */
	bool (*is_local)(void *arg, const char *address);
};

/* Host name and address lookups backed by the operating system. */
extern const struct config_host_ops config_host_system;

/* The files, environment and options that config_load() reads. All pointers are borrowed. */
struct config_input {
	const char *root;         /* release directory, or NULL if not running from a release */
	const char *vm_args;      /* explicit path, which must exist, or NULL */
	const char *sys_config;   /* explicit path, which must exist, or NULL */
	char *const *environment; /* NULL-terminated NAME=value array, or NULL */
	char *const *options;     /* --name VALUE or --name=VALUE */
	size_t n_options;
	bool create_cookie; /* create ~/.erlang.cookie if it is missing */
	const struct config_host_ops *host;
};

/* The result of config_load(): effective values, their origins and any diagnostics. Release it with
 * config_close(). */
struct config {
	struct node_config values;
	struct config_origin origins[CONFIG_KEYS_MAX]; /* indexed like config_keys */
	struct config_diagnostic diagnostics[CONFIG_DIAGNOSTICS_MAX];
	size_t n_diagnostics;
	struct config_place place; /* of the diagnostics that are added now */
	size_t n_dropped;          /* diagnostics that could not be stored */
	size_t n_errors;
	bool bad_options; /* at least one error concerns the command line */
};

/* Read all configuration sources into *ret and validate the combined settings.
 *
 * Returns ST_OK if the values are usable (there may still be warnings and notes), ST_INVALID if the
 * diagnostics include an error, or ST_NOMEM. The caller must call config_close() in every case. */
CHECKED enum status config_load(const struct config_input *in, struct config *ret);

/* Free the diagnostics and erase the cookies from memory. Does not free c itself. */
void config_close(struct config *c);

/* Append the effective settings to b, one "key = value (origin)" per line. Secrets are shown as
 * fingerprints. */
void config_print(const struct config *c, struct buf *b);

/* Append the effective settings, their origins and the diagnostics to b as JSON. Secret values are
 * written as null. */
void config_print_json(const struct config *c, struct buf *b);

/* Append plain-text help for all settings to b. */
void config_help(struct buf *b);

/* Append a JSON array that describes all settings to b. */
void config_help_json(struct buf *b);

/* Append the Markdown settings reference (doc/reference/configuration.md) to b. */
void config_help_markdown(struct buf *b);

/* Check whether quorum_size (the configured cluster size) differs from the number of expected
 * members (the seed nodes and this node). If so, write a warning to ret, a buffer of cap bytes, and
 * return true (runbook RB-008, "False Positive"). Returns false for standalone and joining
 * nodes. Use it only for a node that has no cluster yet: a member's seeds need not match the
 * voters. */
bool config_quorum_warning(const struct node_config *values, char *ret, size_t cap);

/* Add a printf-formatted diagnostic to c. Diagnostics beyond CONFIG_DIAGNOSTICS_MAX are counted but
 * not stored. */
void config_report(struct config *c, enum config_severity severity, const char *fmt, ...)
    PRINTF(3, 4);
/* Set the fix of the latest diagnostic, which must not have one. */
void config_report_fix(struct config *c, const char *fmt, ...) PRINTF(2, 3);

/* Return the display name of a configuration source, such as "command line", as a static string. */
const char *config_source_name(enum config_source source);

/* Return "note", "warning" or "error" as a static string. */
const char *config_severity_name(enum config_severity severity);

/* Return true if s is a valid node name (name@host). Otherwise set *reason to a static description
 * of the violated rule. */
bool config_is_node_name(const char *s, const char **reason);

#endif
