/* Private declarations shared by the implementation of upstream.h:
 *
 *   config.c             configuration file parser
 *   config_http.c        settings of HTTP upstreams
 *   config_status.h      configuration errors, comparison and offline checks
 *   config_keys.c        key validation and tool filters
 *   variables.h          variables and dotenv files
 *   secrets.h            redaction
 *   confinement.h        the sandbox of stdio upstreams
 *   reload.c             configuration reload
 *   upstream.c           discovery, and assignment of instances to clients
 *   catalog.c            the catalog of an upstream
 *   overrides.c          the lists of a client's own instance
 *   links.c              resource URIs in results
 *   stats.c              statistics
 *   instance.c           one process or HTTP session
 *   remote_session.h     continuation of an HTTP session on another node
 *   output.h             stderr and crash reports
 *   process_pool.h       process limits, memory budget and start queue
 *   transport.h          stdio and HTTP transports
 *   calls.c              calls in flight and input requests
 *   isolation.c          which clients may use an instance and receive its messages
 *   mcp/client/client.h  client side of the MCP protocol */
#ifndef UPSTREAM_INTERNAL_H
#define UPSTREAM_INTERNAL_H

#include "base/queue.h"
#include "mcp/client/http.h"
#include "provider/limit_error.h"
#include "upstream/call_window.h"
#include "upstream/process_pool.h"
#include "upstream/remote_session.h"
#include "upstream/upstream.h"

struct subprocess;
struct subprocess_watchdog;
struct cached_overrides;
struct credentials;
struct file_watch;
struct http_pool;
struct mcp_client;
struct output_log;
struct pool_process;
struct process_log;
struct transport;

/* Limits and intervals that apply to each upstream MCP server. */
enum {
	UPSTREAM_NAME_MAX = 128,              /* bytes */
	UPSTREAM_ARGS_MAX = 256,              /* entries in argv, and in the environment */
	UPSTREAM_PROCESSES_MAX = 256,         /* default of "maxProcesses" */
	UPSTREAM_INSTANCES_MAX = 4096,        /* running or stopped instances per upstream */
	UPSTREAM_LOG_WINDOW_MS = 10000,       /* window of the log rate limit */
	UPSTREAM_OUTPUT_BUDGET_MAX = 1 << 20, /* largest output budget, in bytes per tick */
	UPSTREAM_OUTPUT_BUDGET_MIN = 1 << 15, /* smallest output budget, in bytes per tick */
	UPSTREAM_BACKOFF_MAX_MS = 60000,      /* longest delay between start attempts */
	UPSTREAM_REFRESH_MS = 300000,         /* interval for refetching an HTTP upstream's lists */
	UPSTREAM_INSTRUCTIONS_MAX = 16 << 10, /* bytes; sent to every client */
	UPSTREAM_STARTUP_WAIT_MS = 10000,     /* default of "startupWait" */
};

/* Upstreams list the kinds of entries before this one. */
#define UPSTREAM_LIST_KINDS CATALOG_SKILL

/* All upstream MCP servers of a node, and the resources they share. */
struct upstream_set {
	struct upstream_set_options options;
	struct upstream_set_ops ops;
	struct uv_loop_s *loop;
	struct subprocess_watchdog *guard;
	struct http_pool *pool;         /* for HTTP upstreams; NULL until first needed */
	struct process_pool *processes; /* for stdio upstreams; owned */
	struct output_log *output;      /* owned */
	const struct catalog *catalog;  /* the node's own */
	bool conflicts_stale;           /* a catalog changed since conflicts were last reported */
	int64_t conflicts_checked_ms;
	char name_conflict[UPSTREAM_REASON_MAX]; /* see upstream_set_name_conflict() */
	char *path;                              /* configuration file; owned */
	json_t *file;                            /* parsed configuration; owned */
	char *workspace;                         /* value of ${workspaceFolder}; owned */
	bool is_project;                         /* see variables_find_workspace() */
	json_t
	    *skipped; /* {NAME: [STATUS, REASON]} for enabled entries without an upstream; owned */
	int64_t skipped_ms;     /* when skipped was last replaced */
	struct queue upstreams; /* includes removed upstreams, which may still be referenced */
	struct file_watch *watch;
	int64_t polled_ms;    /* last check of the configuration file */
	int64_t last_tick_ms; /* used to detect event loop stalls */

	bool unloaded;                         /* see upstream_set_is_unloaded() */
	char file_error[UPSTREAM_REASON_MAX];  /* why the last load failed, or "" */
	char entry_error[UPSTREAM_REASON_MAX]; /* the first invalid entry of file, or "" */
	json_t *definitions;    /* entries in force by name, without secrets; owned */
	char *definitions_text; /* see upstream_set_definitions(); owned */

	json_t *secret_paths;       /* set of secret files that entries have named; owned */
	struct subprocess *sweeper; /* deletes expired home directories, or NULL */
	int64_t next_sweep_ms;
};

/* Exponential backoff state for restarting a failed upstream. */
struct upstream_backoff {
	unsigned failures; /* consecutive failures */
	int64_t failed_at_ms;
	int64_t retry_at_ms;
	char reason[UPSTREAM_REASON_MAX]; /* cause of the last failure */
};

/* What the gateway derives from an upstream's lists. */
struct upstream_catalog {
	struct catalog *entries;                 /* filtered and repaired, without prefix; owned */
	struct buf uri_prefix;                   /* of its qualified URIs; NUL-terminated */
	const struct catalog_entry *unlisted;    /* from upstream_unlisted_entry(); owned */
	struct cached_overrides *override_cache; /* most recently used first; owned */
	int64_t synced_ms;                       /* when lists_synced was set */
	int64_t changed_ms;                      /* when report_pending was set */
	bool report_pending;                     /* a change has not been logged yet */
	uint32_t conflicts;     /* entries that another source takes precedence over */
	uint32_t new_conflicts; /* working state of a conflict report */
	uint32_t logged_conflicts;
};

/* The lists of one instance. */
struct instance_lists {
	unsigned received; /* bit (1 << kind) for each list that this process has sent or failed */
	json_t *overrides; /* see upstream/catalog.h; owned; NULL if there are none */
	bool unsaved;      /* the stored overrides may differ from these */
	bool storing;      /* store_overrides() is in progress */
	int64_t failed_ms; /* when the last attempt to store them failed; 0 if it succeeded */
};

/* Configuration and runtime state of one MCP server behind the gateway. */
struct upstream {
	struct provider provider; /* must be first */
	struct provider_affinity affinity;
	struct queue link;
	struct upstream_set *set;
	bool removed;    /* no longer in the configuration file */
	char *name;      /* key in the configuration file; owned */
	json_t *entry;   /* JSON entry in the configuration file; owned */
	json_t *secrets; /* set of strings to redact, or NULL; owned */
	/* See user_values.h. Both are owned, and NULL if the upstream has no per-user values. */
	json_t *user_templates;
	json_t *discovery_values;
	/* {"read": PATHS, "write": PATHS}, both optional; owned; NULL if it is not sandboxed */
	json_t *sandbox;
	char *prefix;                      /* prepended to tool and prompt names; owned */
	char *argv[UPSTREAM_ARGS_MAX + 1]; /* owned, as are env and cwd */
	char *env[UPSTREAM_ARGS_MAX + 1];
	char *cwd;                       /* working directory, or NULL to inherit the node's */
	char *url;                       /* owned; NULL for a stdio upstream */
	enum mcp_http_kind kind;         /* HTTP transport variant */
	struct credentials *credentials; /* HTTP only; holds a reference */
	bool forward_roots;              /* the upstream may request its client's roots */
	int64_t timeout_ms;              /* limit for each call and for startup */
	uint64_t memory_max;             /* per-process limit in bytes, or 0 for no limit */
	uint32_t processes_max;          /* running processes on this node */
	int64_t idle_timeout_ms; /* an unshared instance stops when idle this long; 0 for never */
	bool per_user;           /* one instance per principal */
	bool sessionless;        /* its last handshake over HTTP created no session */
	bool shared;             /* all clients of a node share one instance */
	bool cluster_wide;       /* one instance in the whole cluster; implies shared */
	pid_t exiting_pid;       /* process of the last detached cluster-wide instance, or 0 */
	bool placed_here;        /* this node owns the cluster-wide instance */
	int64_t placed_at_ms;    /* if placed_here: when it became the owner */
	bool added_later;        /* added by a reload, while clients may be using the others */
	bool lists_synced;       /* the lookup of lists known to other nodes has finished */
	bool lists_fetched;      /* this node fetched the lists from the upstream itself */

	/* The unfiltered lists by their result key, each absent until it has arrived, with
	 * "handshake" and "sessionless". Replicated as a whole; owned; NULL until any is known. */
	json_t *lists;
	struct upstream_catalog catalog;
	int64_t refreshed_ms;               /* when the lists were last requested */
	size_t entry_counts[CATALOG_KINDS]; /* listed catalog entries, by kind */
	struct upstream_backoff backoff;    /* for failures during startup */
	struct queue instances;             /* least recently used first */
	unsigned n_instances;
	struct pool_account account;

	/* from serverInfo; for the next fields, see metrics/upstream_stats.h */
	char version[64];
	char last_error[256];
	char last_stderr[256];
	uint64_t restarts;
	struct histogram latency;
	struct upstream_health health;
	enum upstream_state state;
	int64_t state_since_ms;
	unsigned log_lines;    /* output lines in the current rate limit window */
	int64_t log_window_ms; /* start of that window */
	int64_t excerpt_ms;    /* when the stderr of a crash was last logged, or 0 */
	uint32_t excerpt_hash; /* identifies the cause of that crash */
	struct call_window recent;
	int64_t mostly_failing_since_ms; /* see call_window_mostly_fails(); 0 if it is false */
};

/* The state of an instance's process or HTTP session. instance.c has the table of transitions and
 * the invariant of each state.
 *
 *   STOPPED -> [QUEUED ->] STARTING -> READY
 *
 * Every state can return to STOPPED, which removes all calls from the instance. A request ID
 * therefore never outlives the process or session that it was issued for. */
enum instance_state {
	INSTANCE_STOPPED,
	INSTANCE_QUEUED,   /* waiting for room in the process pool; no call has been sent */
	INSTANCE_STARTING, /* the handshake is in progress; the MCP client holds back the calls */
	INSTANCE_READY,
	INSTANCE_STATES
};

/* What happens to an instance when it has no more calls. */
enum instance_disposal {
	INSTANCE_KEEP,
	INSTANCE_RESTART, /* its settings are out of date: it stops, and the next call starts it */
	INSTANCE_DISCARD, /* it has been detached: it gets no new calls, and is freed */
};

/* One process of a stdio upstream, or one session with an HTTP upstream. The struct outlives the
 * process or session, so that its client can be notified of lost state after a restart. */
struct instance {
	struct queue link;
	struct upstream *upstream;
	enum instance_state state;
	enum instance_disposal disposal;
	struct affinity_key owner;
	bool assigned;       /* owner is set; false for a spare or shared instance */
	char *principal;     /* of the client it is assigned to; owned; NULL until its first use */
	json_t *user_values; /* from user_values_update(); owned; may be NULL */
	int64_t user_values_ms;       /* when they were computed */
	struct pool_process *process; /* stdio only: set while queued or running */
	struct transport *transport;  /* NULL while stopped or queued */
	struct process_log *output;   /* stdio only: set while running; borrowed */
	pid_t pid;                    /* of that process */
	bool stderr_split;            /* its last stderr line was too long, and continues */
	struct mcp_client *client;
	struct remote_session remote;
	bool processing; /* reentrancy guard for instance_process_events() */
	bool has_state;  /* may hold state from calls since it started */
	bool state_lost; /* state was lost, and the client has not been notified */
	bool throttled;  /* reading is paused because output_bytes exceeds output_budget */
	struct queue calls;
	size_t message_cost; /* share of output_bytes charged for the current message */

	json_t *input_requests; /* input requests waiting for delivery; owned */
	size_t output_bytes;    /* output charged since the last tick */
	size_t output_budget;   /* bytes per tick before reading is paused */
	json_t *updated_uris;   /* updated URIs to publish on the next tick; owned */
	struct instance_lists lists;
	unsigned notifications; /* other notifications passed on since the last tick */
	json_t *subscriptions;  /* number of subscribed principals by resource URI; owned */
	json_t *subscribers; /* set of URIs by principal, least recently requested first; owned */
	int64_t started_ms;
	int64_t first_used_ms;           /* when its first call finished; kept across restarts */
	int64_t last_used_ms;            /* when a call last started or finished */
	uint64_t calls_finished;         /* kept across restarts */
	struct upstream_backoff backoff; /* for failures after a successful handshake */

	uint64_t sessionless_calls; /* generates client IDs for calls without a session */
	uint64_t abandoned_client;  /* client whose calls may still run upstream; CLIENT_UNKNOWN if
	                               several */
	int64_t abandoned_until_ms; /* when those calls are assumed to have stopped */
};

/* State of one in-flight call to an upstream instance. */
struct upstream_call {
	struct queue link;
	struct instance *instance;
	struct call *call;
	uint64_t client;       /* from instance_identify_client() */
	uint64_t request_id;   /* handle in the instance's MCP client, or 0 if it is not sent */
	uint64_t input_id;     /* input request awaiting the client's response, or 0 */
	json_t *input_request; /* that request's queue entry; owned */
	bool lost_input;       /* the instance stopped while an input request was pending */
	bool input_is_roots;   /* that request is roots/list */
	unsigned input_count;  /* input requests relayed so far */
	bool made_progress;    /* the upstream reported progress, which extends the timeout */
	bool retried;          /* the call has already been resent once */
	bool not_executed;     /* the upstream is known not to have started the call */
	json_t *result;        /* held; see upstream_call_handle_result(); owned */
	int64_t held_since_ms; /* when the result arrived */
	int64_t started_us;
	enum principal_limit limit; /* the limit of its principal for which it is being aborted */
};

/* Return the monotonic time in milliseconds. */
static inline int64_t upstream_set_now_ms(const struct upstream_set *set)
{
	return set->ops.now_us(set->ops.arg) / 1000;
}
/* Log a printf-style message, prefixed with the upstream's name. */
void upstream_log(const struct upstream *up, enum upstream_log_level level, const char *fmt, ...)
    PRINTF(3, 4);

/* stats.c */

/* Update up->health for a call that has an opaque result. */
void upstream_count_result(struct upstream *up, const struct call *c, const json_t *result);
/* Update up->health for a call that has a JSON-RPC error, in which secrets are already redacted. */
void upstream_count_error(struct upstream *up, const struct call *c, const json_t *error);
/* Update up->health for a call that failed for the given reason. It counts toward the recent error
 * rate only if upstream_at_fault is true. */
void upstream_count_failure(struct upstream *up, const struct call *c, const char *reason,
                            bool upstream_at_fault);

/* config.c */

/* Load the JSON configuration file at path into set->file. Returns ST_OK, ST_NOMEM, or ST_INVALID
 * with a message in reason. */
CHECKED enum status upstream_config_load(struct upstream_set *set, const char *path,
                                         char reason[UPSTREAM_REASON_MAX]);
/* Return the object that holds the server entries of a configuration file, or NULL. */
json_t *upstream_config_entries(const json_t *file);
/* Return whether the entry is switched off, in the notation of any client. */
bool upstream_config_is_disabled(const json_t *entry);
/* Check set->file outside its entries. Returns ST_OK, or ST_INVALID with a message in reason. */
CHECKED enum status upstream_config_check_top_level(const struct upstream_set *set,
                                                    char reason[UPSTREAM_REASON_MAX]);
/* Append an upstream for a borrowed entry to the set. On failure, the set is unchanged, and the
 * result is ST_NOMEM or, with a message in reason, one of those of skipped_status(). */
CHECKED enum status upstream_config_add(struct upstream_set *set, const char *name, json_t *entry,
                                        char *reason);
/* Create an upstream for each enabled entry of the loaded configuration, set->file, and record the
 * entries that cannot be used in set->skipped. Returns ST_NOMEM, or ST_INVALID for an error outside
 * the entries, with a message in reason. */
CHECKED enum status upstream_config_parse(struct upstream_set *set,
                                          char reason[UPSTREAM_REASON_MAX]);
/* Return why the entry with this value in upstream_set.skipped was skipped: ST_INVALID for an error
 * in it, ST_NOT_FOUND for a variable or file that this node lacks, or ST_REFUSED if a top-level
 * filter excludes it. */
static inline enum status skipped_status(const json_t *skip)
{
	return (enum status)json_integer_value(json_array_get(skip, 0));
}
/* Return the message, borrowed, for a value in upstream_set.skipped. */
static inline const char *skipped_reason(const json_t *skip)
{
	return json_string_value(json_array_get(skip, 1));
}
/* Return ST_INVALID, with the first cause in reason, if the parsed file yields no upstream and that
 * is the file's fault. Otherwise return ST_OK. */
CHECKED enum status upstream_config_require_usable(const struct upstream_set *set,
                                                   char reason[UPSTREAM_REASON_MAX]);
/* Log each entry in set->skipped. */
void upstream_config_log_skipped(const struct upstream_set *set);
/* Free what loading and parsing added to set, including its upstreams, which must have no
 * instances. */
void upstream_config_unload(struct upstream_set *set);
/* Replace the characters that a tool name cannot contain with "_". */
void upstream_sanitize_prefix(char *text);
/* Write message followed by detail to reason (UPSTREAM_REASON_MAX bytes), and return ST_INVALID. */
CHECKED enum status upstream_config_error(char *reason, const char *message, const char *detail);

/* Unlink an upstream from its set and free it. It must have no instances. */
void upstream_free(struct upstream *up);

/* config_status.c */

/* Update the definitions and the entry error of set for a parsed file that is being applied to it.
 * The two sets may be the same. */
void upstream_config_record(struct upstream_set *set, const struct upstream_set *parsed);

/* config_keys.c */

/* Validate the keys of up->entry and log those that are ignored. Returns ST_INVALID, with the fix
 * in reason (UPSTREAM_REASON_MAX bytes), for a wrong type, a likely typo or an unsupported
 * restriction. */
CHECKED enum status upstream_check_keys(const struct upstream *up, char *reason);
/* Return the top-level key whose list of server names excludes this server, borrowed from file, or
 * NULL. upstream_config_find_global_filter() must have returned NULL. */
const char *upstream_config_find_excluder(json_t *file, const char *server);
/* Search the top level of a parsed configuration file for a filter that cannot be enforced. Returns
 * its key, borrowed from file, or NULL if there is none. */
const char *upstream_config_find_global_filter(json_t *file);
/* Return whether the tool with this unprefixed name passes all of the upstream's allow lists and
 * deny lists. */
bool upstream_allows_tool(const struct upstream *up, const char *name);
/* Return whether the upstream's filters allow the unprefixed name or URI of an entry. */
bool upstream_allows(const struct upstream *up, enum catalog_kind kind, const char *name);
/* Log a warning for each deny pattern that matches none of the upstream's tool definitions. */
void upstream_warn_unmatched_filters(const struct upstream *up, const json_t *tools);

/* config_http.c */

/* Return the URL of an upstream's configuration entry, borrowed from entry. Returns NULL if the
 * entry has no URL or has a "command", which takes precedence. */
const json_t *upstream_config_url(const json_t *entry);

/* Read an HTTP upstream's URL, transport type and credentials from its configuration entry,
 * substituting variables. Returns ST_OK, ST_NOMEM, or ST_INVALID or ST_NOT_FOUND (see
 * variables_expand()) with a message in reason (UPSTREAM_REASON_MAX bytes). */
CHECKED enum status upstream_read_http_config(struct upstream *up, const json_t *entry,
                                              char *reason);

/* reload.c */

/* Check the upstream configuration file at most once per second, and apply any changes. If the file
 * or an entry is invalid, log a warning and keep its current configuration. */
void upstream_set_reload_tick(struct upstream_set *set, int64_t now_ms);

/* upstream.c */

/* Install the upstream's provider callbacks, so that the gateway can dispatch calls to it. */
void upstream_init_provider(struct upstream *up);
/* Return the instance that serves key, otherwise an unassigned spare, otherwise NULL. A detached
 * instance is never returned. */
struct instance *upstream_find_instance(struct upstream *up, const struct affinity_key *key);

/* catalog.c */

/* Create the upstream's empty catalog. If memory runs out, the upstream is not served. */
void upstream_catalog_open(struct upstream *up);
/* Free the upstream's catalog, which need not have been opened. */
void upstream_catalog_close(struct upstream *up);
/* Filter and repair a borrowed item of one of the upstream's lists, and add it to catalog. Defects
 * are counted in *warnings and the first few are logged, unless warnings is NULL. */
void upstream_add_entry(struct upstream *up, struct catalog *catalog, enum catalog_kind kind,
                        json_t *item, unsigned *warnings);
/* Merge the members of the borrowed object update into up->lists, update the catalog and publish
 * any change to the other nodes. A null list keeps its previous contents. */
void upstream_update_lists(struct upstream *up, json_t *update);
/* Record the result of an instance's handshake in the upstream's replicated lists. */
void upstream_record_handshake(struct instance *inst, const json_t *result);
/* Rebuild the catalog from the known lists after a configuration change, and refetch them. */
void upstream_rebuild_catalog(struct upstream *up);
/* Return whether requests should still wait for the upstream's unknown lists ("startupWait"). */
bool upstream_is_starting(const struct upstream *up);
/* Log catalog changes and conflicts. Called on every tick. */
void upstream_set_report_catalogs(struct upstream_set *set, int64_t now_ms);

/* overrides.c */

/* Handle the borrowed value of CLIENT_EV_LISTS. The lists of an instance without a client update
 * the catalog. Those of any other instance may be private, and become its client's overrides. */
void instance_handle_lists(struct instance *inst, json_t *lists);
/* Start storing the instance's overrides, if they have changed and an attempt is due. */
void instance_store_overrides(struct instance *inst, int64_t now_ms);
/* Return whether a list change of the instance has yet to become visible to its client. */
bool instance_lists_are_changing(struct instance *inst);
/* Return whether the instance defines a tool of the catalog differently. */
bool instance_redefines_tools(const struct instance *inst);
/* Refetch the lists of the clients' instances, to compare them with a changed catalog. */
void upstream_recompute_overrides(struct upstream *up);
/* Free the upstream's parsed overrides. */
void upstream_clear_override_cache(struct upstream *up);

/* links.c */

/* Return a new reference to the opaque result of call c, in which every resource URI leads back to
 * the instance's upstream. Returns NULL if out of memory. */
json_t *instance_qualify_links(struct instance *inst, const struct call *c, json_t *result);
/* Return the suffix of uri, which may be NULL, that the upstream knows the resource by. */
const char *upstream_unqualified_uri(const struct upstream *up, const struct call *c,
                                     const char *uri);

/* instance.c */

/* Record a failure and schedule the next attempt. The first retry is immediate; later ones wait 1
 * s, 2 s, 4 s and so on, up to UPSTREAM_BACKOFF_MAX_MS. */
void upstream_backoff_record_failure(struct upstream_backoff *backoff, int64_t now_ms,
                                     const char *reason);

/* Return whether the instance's transport is open. The MCP handshake may still be in progress. */
static inline bool instance_is_running(const struct instance *inst)
{
	return inst->state == INSTANCE_STARTING || inst->state == INSTANCE_READY;
}

/* Return whether the instance has completed the MCP handshake. */
static inline bool instance_is_ready(const struct instance *inst)
{
	return inst->state == INSTANCE_READY;
}

/* Return whether the instance is waiting in the start queue. */
static inline bool instance_is_queued(const struct instance *inst)
{
	return inst->state == INSTANCE_QUEUED;
}

/* Return whether the instance has no calls and is not handling an event, so that it may be freed.
 */
static inline bool instance_is_idle(const struct instance *inst)
{
	return queue_empty(&inst->calls) && !inst->processing;
}

/* Start a stopped instance: open its transport and queue the MCP handshake, or put it in the start
 * queue, where it has no client yet. Returns false, with a message in ret_reason, if the start
 * fails or is not allowed yet, as during backoff. Does nothing if the instance is running or
 * queued. */
bool instance_start(struct instance *inst, char ret_reason[UPSTREAM_REASON_MAX]);
/* Start an instance that has left the start queue, and send its calls. If that fails, so do the
 * calls. */
void instance_launch(struct instance *inst);
/* Stop an instance whose upstream has not failed. Results that have arrived are delivered. If the
 * instance no longer belongs on this node, calls that are read-only or have not run follow it to
 * its new owner. Other calls fail with reason. */
void instance_interrupt(struct instance *inst, const char *reason);
/* Stop a running instance as if it had exited for this reason, and retry or fail its calls. */
void instance_fail(struct instance *inst, const char *reason);
/* Record that a call has been removed from the instance, for the idle timeout and eviction. */
void instance_call_finished(struct instance *inst);
/* Stop the instance's process or HTTP session, if any. It must have no calls, and can be started
 * again. */
void instance_stop(struct instance *inst);

/* Return a new object with the client capabilities that an instance declares if it is started for
 * owner, which is NULL for a spare. Only a session's instance has a single client to take them
 * from. */
json_t *instance_capabilities(struct upstream *up, const struct affinity_key *owner);

/* Stop an instance whose settings are out of date: now if it is idle, and otherwise once its calls
 * finish. Its client gets a restart notice with the next result. */
void instance_retire(struct instance *inst);
/* Take a client's instance out of service because it has moved or its session has ended. Calls that
 * it has started keep running. The caller frees it once it is idle. */
void instance_detach(struct instance *inst);
/* Subscribe a principal to updates of the upstream resource uri, or unsubscribe it. This may drop
 * the principal's oldest subscription, but never that of another. Subscriptions are restored when
 * the instance restarts. */
void instance_set_subscription(struct instance *inst, const char *principal, const char *uri,
                               bool subscribe);

/* Run an instance's periodic work: reset its output budget, publish resource updates, check
 * timeouts, and stop it if it is idle or outdated. now_ms is monotonic time. */
void instance_tick(struct instance *inst, int64_t now_ms);
/* Handle all queued events of the instance's MCP client, and dispatch its input requests. A
 * reentrant call returns immediately. */
void instance_process_events(struct instance *inst);

/* output.c */

/* Count a line toward the upstream's log rate limit. Returns false if it must be suppressed. */
bool upstream_may_log_output(struct upstream *up);

/* isolation.c */

/* Error message for a sessionless client that calls an upstream with per-session state. */
#define UPSTREAM_SESSION_REQUIRED \
	"the upstream requires a session: reconnect with protocol version 2025-11-25 or earlier"

/* Special values of the client IDs that tell apart the callers of one upstream instance. */
enum {
	CLIENT_UNKNOWN = 0, /* matches no call */
	CLIENT_OWNER = 1,   /* the only client of an instance that belongs to a session */
};

/* Return whether the upstream can serve only clients that have a session. */
bool upstream_requires_session(const struct upstream *up);
/* Return whether using this instance could leak state between clients: the upstream is configured
 * for per-session state and the running instance may hold some, but it serves all sessionless
 * clients of a principal. Nothing may be sent to such an instance. */
bool instance_would_share_session(const struct instance *inst);
/* Return an ID for the client that made call c, used to route the upstream's requests and log
 * messages. Two calls on inst get the same ID only if they are known to come from the same client,
 * so each sessionless call gets a new one. */
uint64_t instance_identify_client(struct instance *inst, const struct call *c);
/* Record that a call ends without a response, so the upstream may still be running it. */
void upstream_call_mark_abandoned(const struct upstream_call *uc);
/* Return the ID (from instance_identify_client()) of the client that should receive a request or
 * log message from the upstream, or CLIENT_UNKNOWN if that cannot be determined. origin is the
 * request that caused the message, or 0 if the transport cannot tell. */
uint64_t instance_find_recipient(struct instance *inst, uint64_t origin);

/* calls.c */

/* Send call c to a running upstream instance. On failure, c may complete before this returns. */
void instance_start_call(struct instance *inst, struct call *c);

/* Cancel a call started with instance_start_call() and free its upstream state. No result is
 * delivered for c. */
void instance_cancel_call(struct call *c);
/* Queue the call's JSON-RPC request for the upstream, with a new ID and deadline. Returns false if
 * out of memory. */
CHECKED bool upstream_call_send(struct upstream_call *uc);
/* Fail a call that received no upstream response, and free uc. The client receives reason, followed
 * by "Outcome unknown" for a mutating call that may have been executed. */
void upstream_call_abort(struct upstream_call *uc, const char *reason);
/* Give a call that is read-only or has not run back to the gateway, which sends it to the current
 * owner of the instance. If that is not possible, abort it with reason. Frees uc. */
void upstream_call_relocate(struct upstream_call *uc, const char *reason);
/* Make the instance's calls end with the error for a principal's process limit when they are
 * aborted, instead of a tool error. */
void instance_mark_calls_limited(struct instance *inst);
/* Implements transport_ops.request_group for a struct instance. */
uint8_t instance_request_group(void *instance, uint64_t request_id);
/* Complete the call with the result stored in uc->result, and free uc. */
void upstream_call_finish(struct upstream_call *uc);
/* Complete the call with the upstream's result (borrowed), and free uc. That is deferred, for a
 * bounded time, while the call carries a roots/list request or the instance's lists are changing.
 */
void upstream_call_handle_result(struct upstream_call *uc, json_t *result);
/* Fail the call with the upstream's JSON-RPC error object, and free uc. A NULL error means that the
 * request timed out. */
void upstream_call_handle_error(struct upstream_call *uc, json_t *error);

/* Return the in-flight call with this upstream JSON-RPC request ID, or NULL. */
struct upstream_call *instance_find_call(struct instance *inst, uint64_t request_id);

/* Complete the calls whose results no longer need to be held, or have been held too long. */
void instance_flush_held_results(struct instance *inst, int64_t now_ms);
/* Relay to a client, or reject, one queued input request (elicitation, sampling or roots). Returns
 * false if the queue is empty or all requests have to wait. */
bool instance_dispatch_input_request(struct instance *inst);

#endif
