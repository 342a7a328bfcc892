/* Node-wide settings and limits of upstreams. */
#ifndef UPSTREAM_CORE_OPTIONS_H
#define UPSTREAM_CORE_OPTIONS_H

#include <stdint.h>

#include "lib/base/json.h"

struct quarantine;

/* Buffer size for an error message about an upstream, including the NUL. */
enum { UPSTREAM_REASON_MAX = 1024 };

/* Bytes in the name of a tool set. */
enum { TOOL_SET_NAME_MAX = 64 };

/* Subscribed URIs of one user on one instance. Beyond that, the user's oldest is dropped. */
enum { UPSTREAM_USER_SUBSCRIPTIONS_MAX = 4096 };

/* Node-wide limits on the processes of stdio upstreams. */
struct upstream_limits {
	uint32_t processes;           /* running at once; 0 for no limit */
	uint32_t principal_processes; /* running at once for one principal; 0 gives a user half */
	uint32_t starts;              /* competing for the CPU at startup; 0 for one per CPU */
	uint64_t memory; /* bytes for all process trees; 0 for 60% of host_memory_limit() */
};

/* Node-wide settings of the sandbox for stdio upstreams (doc/guides/sandbox.md). */
struct upstream_sandbox_options {
	bool by_default;      /* applies to entries without "sandbox" */
	unsigned abi;         /* Landlock ABI version to use, or 0 if Landlock is not available */
	const char *problem;  /* result of sandbox_host_problem() */
	const char *node;     /* its name, as nodes may share homes; borrowed */
	const char *homes;    /* parent of the private home directories; borrowed */
	const char *data_dir; /* which no other running node uses; borrowed; may be NULL */
	int cluster_fd; /* see upstream/sandbox/cluster_file.h; borrowed; 0 if there is none */
	json_t *protected_paths; /* the node's data and secrets; the set takes a reference */
};

/* Properties of the node that affect how the configuration file is interpreted. */
struct upstream_set_options {
	bool local; /* loopback-only `erlmcp serve` or `erlmcp stdio`, which has a single user */
	bool temporary;   /* a local node without peers, whose sessions end with it */
	bool has_sign_in; /* account_url is set, so users can connect accounts */
	/* for entries without "state"; borrowed; NULL means "session" */
	const char *default_state;
	const char *optional;    /* upstreams_optional; borrowed; may be NULL */
	int64_t idle_timeout_ms; /* for entries without "idleTimeout"; 0 means never */
	uint32_t log_lines_max;  /* lines of output logged per upstream in 10 s */
	/* Which upstreams and instances must not start; borrowed; may be NULL. */
	const struct quarantine *quarantine;
	/* By name, the value of each ${secret:NAME}, or null if this node cannot decrypt it. NULL
	 * until the cluster's secrets are known. Borrowed; see upstream_set_use_secrets(). */
	json_t *shared_secrets;
	struct upstream_limits limits;
	struct upstream_sandbox_options sandbox;
};

/* Return whether text is a valid value for an upstream's "state" setting, which selects the clients
 * that share an instance: "session", "user", "shared" or "cluster". */
bool upstream_is_valid_scope(const char *text);

/* Return whether name, or "*", is in a comma-separated list of upstreams, which may be NULL. */
bool upstream_is_listed(const char *list, const char *name);

#endif
