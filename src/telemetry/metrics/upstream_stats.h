/* Status and statistics of upstream MCP servers. */
#ifndef TELEMETRY_METRICS_UPSTREAM_STATS_H
#define TELEMETRY_METRICS_UPSTREAM_STATS_H

#include <stdint.h>

#include "telemetry/metrics/histogram.h"

/* The states of an upstream MCP server and their names in status output. */
#define UPSTREAM_STATE_MAP(X)                                             \
	X(STARTING, "starting") /* its catalog has not arrived yet */     \
	X(UP, "up")             /* has a process or connection */         \
	X(IDLE, "idle")         /* idle; the next call starts it */       \
	X(REMOTE, "elsewhere")  /* another node runs the only instance */ \
	X(FAILED, "failed")     /* will be retried; see last_error */

/* State of an upstream MCP server as seen by this node: starting, up, idle, running on another
 * node, or failed. Generated from UPSTREAM_STATE_MAP. */
enum upstream_state {
#define UPSTREAM_STATE_ENUM(name, word) UPSTREAM_##name,
	UPSTREAM_STATE_MAP(UPSTREAM_STATE_ENUM)
#undef UPSTREAM_STATE_ENUM
	    UPSTREAM_STATES
};

/* What a node has found out by starting an upstream without a client. */
enum upstream_check {
	UPSTREAM_CHECK_PENDING, /* it is being installed or started */
	UPSTREAM_CHECK_PASSED,  /* it has listed its tools, and no later start has failed */
	UPSTREAM_CHECK_FAILED,
	/* No fault is known, but it cannot be started for a test: it needs a user's login, or its
	 * only instance runs elsewhere. */
	UPSTREAM_CHECK_SKIPPED,
};

enum { UPSTREAM_REQUEST_ID_SIZE = 64 };

/* How the calls from this node to an upstream have ended. Errors that blame the request, such as
 * invalid params, change nothing here. Nor do cancellations, unless the call had stalled. */
struct upstream_health {
	uint64_t failures;    /* timeouts, lost calls and JSON-RPC errors */
	uint64_t refusals;    /* those failures that never reached an instance */
	uint64_t tool_errors; /* results with isError */
	int64_t last_ms;      /* monotonic time of the latest failure or tool error */
	char last_error[256]; /* its description; printable, with secrets redacted */
	char last_request_id[UPSTREAM_REQUEST_ID_SIZE];
	bool last_was_timeout; /* the node or the client gave up waiting */
};

/* The package of an npx or uvx upstream (upstream/package/package.h). */
struct upstream_package_stats {
	bool enabled;      /* the node installs it once; otherwise the rest does not apply */
	bool installing;   /* an installation or update is in progress */
	uint32_t outdated; /* processes that still run an earlier installation */
	uint64_t updated;  /* ticket of the latest update that has succeeded or failed */
	char version[64];  /* that new processes run; empty until it is installed */
	char error[512];   /* why the latest attempt failed, or empty */
};

/* Status and statistics of one upstream MCP server. It contains no pointers, so it can be copied
 * between threads. */
struct upstream_stats {
	char name[132];
	char version[64]; /* as reported by the upstream; empty until known */
	enum upstream_state state;
	int64_t state_age_ms; /* time spent in the current state */
	uint32_t tools;
	uint32_t resources; /* includes resource templates */
	uint32_t prompts;
	uint32_t conflicts; /* entries that another upstream or the node takes precedence over */
	uint32_t processes; /* processes (stdio) or connections (HTTP) */
	uint32_t clients;   /* clients with a dedicated instance */
	uint32_t calls;     /* calls in flight */
	int64_t oldest_call_ms; /* the age of the oldest of them */
	uint32_t stalled_calls; /* those that have stalled; see upstream/diagnostics/verdict.h */
	int64_t stalled_ms;     /* the longest silence among those */
	char stalled_request_id[UPSTREAM_REQUEST_ID_SIZE]; /* of that call */
	int64_t starting_ms; /* for how long it has been starting, without any usable instance */
	uint64_t restarts;   /* restarts after unexpected termination */
	bool stdio;          /* it runs as processes, to which the following fields apply */
	bool sandboxed;
	char shared_scratch[16];     /* a granted directory such as /dev/shm, or empty */
	uint32_t processes_max;      /* limit for this upstream on this node */
	uint32_t queued;             /* instances waiting to start */
	uint64_t memory;             /* bytes used by its process trees */
	uint64_t evictions;          /* idle processes stopped to make room */
	uint64_t memory_kills;       /* processes killed for lack of memory */
	uint64_t rejections;         /* starts abandoned because of a limit */
	uint32_t node_processes_max; /* limit for all upstreams on this node */
	uint64_t node_memory_max;    /* budget in bytes for all upstreams on this node */
	struct upstream_package_stats package;
	struct histogram latency;
	struct upstream_health health;
	int64_t last_call_error_age_ms; /* valid if health.last_error is not empty */
	uint64_t recent_calls; /* in the last 5 minutes, with a result or one of recent_failures */
	uint64_t recent_failures;    /* errors, timeouts and lost calls that the upstream caused */
	uint64_t recent_rerouted;    /* those of them that another node then tried again */
	uint64_t recent_tool_errors; /* recent calls whose result had isError */
	bool failing;                /* the verdict of upstream/diagnostics/verdict.h */
	int64_t failing_ms;          /* for how long it has been failing, or 0 */
	char failing_cause[280];     /* why, or empty */
	char failing_kind[16];       /* the same in one word */
	char list_error[256];        /* why the latest attempt to fetch a list failed, or empty */
	int64_t list_failing_ms; /* for how long a vital list has been failing, or 0. That is the
	                            tools, or any list if there are no tools. */
	char last_error[256];    /* empty if the upstream has never failed */
	bool is_skipped;         /* its entry is invalid on this node */
	enum upstream_check check;
	char check_error[512]; /* why the check failed; never quotes a client's instance */
	char last_stderr[256]; /* most recent output on standard error */
	char oauth_error[768]; /* why tokens cannot be obtained for it, or empty */
	char last_denial[256]; /* what the sandbox denied most recently, or empty */
};

enum { UPSTREAMS_MAX = 256 }; /* maximum number of upstreams reported */

/* Return the lowercase name of an upstream state, as a static string. */
const char *upstream_state_name(enum upstream_state state);

#endif
