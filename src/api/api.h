/* Registry of the functions that a node exposes to operators, Erlang nodes (rpc, erpc, erl_call),
 * erlmcp-admin and the MCP admin tools.
 *
 * Each function is one table entry with its module, name, arity, help text and handler. A handler
 * replies exactly once, synchronously or later, on the event loop thread. */
#ifndef API_H
#define API_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/status.h"
#include "erlang/term/term.h"
#include "metrics/metrics.h"
#include "replica/state.h"

struct api_host;
struct api_call;

enum {
	API_ARGS_MAX = 8,          /* upper bound on the arity of a registered function */
	API_MEMORY_MAX = 64 << 20, /* bytes per call for arguments, scratch and result */
};

/* Implementation of a registered function. It must complete the call exactly once, with
 * api_reply(), api_error() or api_raise(). */
typedef void (*api_handler)(struct api_host *host, struct api_call *call);

/* Completion callback of api_call(). If ok is true, value is the result. Otherwise it is the reason
 * of an Erlang error exception, or NULL if out of memory. value is valid until the callback
 * returns. */
typedef void (*api_done_cb)(void *arg, bool ok, const struct term *value);

/* Callback that builds an API reply, in the call's arena, from the result of a successful write to
 * the replicated store. Returns NULL if out of memory. */
typedef const struct term *(*api_write_reply_fn)(struct api_call *call,
                                                 const struct store_reply *reply);

/* Callback that reads the replicated store and builds an API reply in the call's arena. Returns
 * NULL if out of memory. */
typedef const struct term *(*api_query_fn)(struct api_call *call, const struct store *store);

/* A registered function, identified as in Erlang by module:function/arity. */
struct api_entry {
	const char *module;
	const char *function;
	unsigned arity;
	const char *args; /* argument names, for help: "Id, Key, Value" */
	const char *doc;  /* short description, for help */
	api_handler handler;
};

/* The Erlang node that made an API call. The creation number distinguishes restarts of a node with
 * the same name. */
struct api_caller {
	char node[NODE_NAME_MAX]; /* empty if the caller is not an Erlang node */
	uint32_t creation;
};

/* An API call in progress. Allocated by api_call() and freed when the handler replies. */
struct api_call {
	const struct api_entry *entry;
	struct api_host *host;
	struct api_caller caller;
	struct arena arena;                    /* arguments, scratch and result */
	const struct term *args[API_ARGS_MAX]; /* entry->arity terms, in the arena */
	api_done_cb done;
	void *arg;
	struct state_write write;       /* store write; reads also use write.id */
	api_write_reply_fn write_reply; /* if NULL, a write replies with ok */
	struct state_query read;        /* store read */
	api_query_fn query;             /* builds query_result during the read */
	const struct term *query_result;
	uint64_t query_args[2]; /* numeric parameters of the query */
	void *handler_data;     /* private to the handler, in the arena */
	int64_t start_us;       /* monotonic start time */
};

/* Return the registry entry for module:function/arity, or NULL if there is none. Thread-safe. */
const struct api_entry *api_find(const char *module, const char *function, unsigned arity);

/* Find the argument that caused a badarg error, inferring the expected types from the argument
 * names in entry. Returns its 1-based position and sets *ret_expected to a static description of
 * the type. Returns 0 if no invalid argument can be identified. */
unsigned api_find_bad_argument(const struct api_entry *entry, const struct term *const args[],
                               const char **ret_expected);

/* Return the registry entry at index i, or NULL if i is past the end of the table. */
const struct api_entry *api_entry_at(size_t i);

/* Invoke a registered function. args and caller are copied; caller is NULL unless the call comes
 * from an Erlang node. done is called exactly once, possibly before this function returns. */
void api_call(struct api_host *host, const struct api_entry *entry, const struct term *const args[],
              const struct api_caller *caller, api_done_cb done, void *arg);

/* Complete an API call with the given result and free the call. A NULL value reports an
 * out-of-memory failure. */
void api_reply(struct api_call *call, const struct term *value);
/* Classify the result of an API call for metrics. If ok is false, value is the exception reason or
 * NULL. */
enum metric_outcome api_outcome(bool ok, const struct term *value);

/* Complete an API call with an Erlang error exception and free the call. A NULL reason reports an
 * out-of-memory failure. */
void api_raise(struct api_call *call, const struct term *reason);

/* Complete an API call with a badarg (invalid argument) exception and free the call. */
void api_badarg(struct api_call *call);

/* Complete an API call with {error, Reason} and free the call. Use this for failures that the
 * caller is expected to handle. */
void api_error(struct api_call *call, const struct term *reason);

/* Handle erlang:node/0: reply with this node's name as an atom. */
void api_node(struct api_host *host, struct api_call *call);

/* Handle erlang:nodes/0: reply with the names of the other cluster members that this node can
 * reach. */
void api_nodes(struct api_host *host, struct api_call *call);

/* Handle erlang:nodes(Kind): reply with a list of node names. Kind is visible (reachable members),
 * hidden (connected non-members), connected (both), this (the local node) or known (all of these).
 * Any other Kind raises badarg. */
void api_nodes_by_kind(struct api_host *host, struct api_call *call);

/* Handle net_adm:ping(Node): reply with pong if Node responds within five seconds, otherwise with
 * pang. May complete asynchronously. */
void api_ping(struct api_host *host, struct api_call *call);

/* Handle net_adm:names/0,1: reply asynchronously with the names registered with the Erlang port
 * mapper (EPMD) on the given host, by default this node's. */
void api_epmd_names(struct api_host *host, struct api_call *call);

/* Handle application:ensure_all_started(App), for compatibility with Erlang scripts. Starts
 * nothing: replies with {ok, []} for erlmcp, kernel and stdlib, otherwise with {error, Reason}. */
void api_ensure_all_started(struct api_host *host, struct api_call *call);

/* Handle init:stop/0: reply with ok, then begin a graceful shutdown of this node. */
void api_stop(struct api_host *host, struct api_call *call);

/* Handle erlmcp_cluster_membership:get_members/0: reply with {ok, [Node]}, listing this node and
 * the members it can reach. Unreachable members are omitted. */
void api_get_members(struct api_host *host, struct api_call *call);

/* Handle the erlmcp_cluster_membership functions join, leave, replace, promote, demote,
 * transfer_leader and cancel; call->entry selects which. Replies, possibly asynchronously, with
 * {ok, Text} if the leader accepts the command, otherwise with {error, Reason}. */
void api_membership_command(struct api_host *host, struct api_call *call);

/* Handle erlmcp_cluster_membership:change/0: reply with a description of the membership change in
 * progress as a binary, or with the atom none. */
void api_get_membership_change(struct api_host *host, struct api_call *call);

/* Handle erlmcp_cluster_membership:bootstrap(Nodes): form a new cluster from Nodes, which must
 * include this node and be a majority of the configured initial members. Replies with {ok, Text} or
 * {error, Reason}. */
void api_bootstrap(struct api_host *host, struct api_call *call);

/* Handle erlmcp_cluster_coordinator:reset_cluster_state/0: discard and rebuild this node's cached
 * information about its peers, and reply with ok. Replicated data is not affected. */
void api_reset_cluster_state(struct api_host *host, struct api_call *call);

/* Handle mnesia:clear_table(Table), for compatibility with the runbooks. If Table is
 * cluster_membership, discard and rebuild this node's cached information about its peers and reply
 * with {atomic, ok}. Otherwise reply with {aborted, {no_exists, Table}}. */
void api_clear_table(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session_ha:validate_consistency/0: compare the replicated state of all reachable
 * members at one log index. When the check ends, replies with {ok, Details} if they match,
 * otherwise with {error, Details}. */
void api_validate_consistency(struct api_host *host, struct api_call *call);

/* Handle erlmcp_cluster_sync:trigger_full_sync/0,1: bring all reachable members up to date,
 * replacing divergent state with the leader's. When finished, replies with {ok, [Map]} or {error,
 * Reason}. The optional Node argument only filters the report. */
void api_full_sync(struct api_host *host, struct api_call *call);

/* Handle erlmcp_cluster_sync:get_sync_status/0: reply with {ok, Status}, which gives each member's
 * replication progress. May complete asynchronously. */
void api_sync_status(struct api_host *host, struct api_call *call);

/* Handle the read-only cluster status functions, such as get_leader/0 and has_quorum/0; call->entry
 * selects which. Replies immediately from this node's own view, which may be stale. */
void api_cluster_query(struct api_host *host, struct api_call *call);

/* Handle erlmcp_cluster_sync:is_in_sync/0: reply with true if no member lags in replication. May
 * complete asynchronously. */
void api_is_in_sync(struct api_host *host, struct api_call *call);

/* Handle erlmcp_help:text/0,1,2: reply with {ok, Text}, which lists all API modules, lists one
 * module's functions, or describes one function. Unknown names are reported in Text. */
void api_help(struct api_host *host, struct api_call *call);

/* Handle erlmcp_flight_recorder:read(SinceMs): reply with {ok, Text}, the cluster events that this
 * node has recorded on disk since that time as JSON Lines, or with {error, unreadable}. */
void api_flight_read(struct api_host *host, struct api_call *call);

/* Handle erlmcp_flight_recorder:clock/0: reply with {ok, Text}, this node's CLOCK_BOOTTIME in
 * decimal microseconds. Used to align the event timestamps of different nodes. */
void api_flight_clock(struct api_host *host, struct api_call *call);

/* Handle erlmcp_upstreams:list/0: reply with {ok, Text}, the status of this node's upstream MCP
 * servers as JSON. */
void api_list_upstreams(struct api_host *host, struct api_call *call);

/* Handle erlmcp_calls:recent/1: reply with {ok, Text}, this node's recent audit lines that match a
 * filter (audit/recent_calls.h), given as JSON in a binary. */
void api_recent_calls(struct api_host *host, struct api_call *call);
/* Handle erlmcp_upstreams:logs/1: reply with {ok, Text}, this node's recent upstream output that
 * matches a filter (upstream/output_log.h), given as JSON in a binary. */
void api_upstream_logs(struct api_host *host, struct api_call *call);

/* Handle erlmcp_split_brain_detector:explain/0,1: report why this node is or is not serving.
 * Replies with {ok, Map}, or with {ok, JsonText} if the argument is the atom json. */
void api_explain(struct api_host *host, struct api_call *call);

/* Handle erlmcp_recovery:summary/0: reply with {ok, {ClusterId, LogIndex, SessionCount, StoreHash,
 * Members}}. Reads local state, so it needs no quorum but may be stale. */
void api_recovery_summary(struct api_host *host, struct api_call *call);

/* Handle erlmcp_recovery:contents(sessions, After): reply with {ok, [{SessionId, ContentHash}]},
 * one page of the local, possibly stale sessions. After is the last ID of the previous page, or the
 * atom first. */
void api_recovery_contents(struct api_host *host, struct api_call *call);

/* Handle erlmcp_recovery:give_up(ClusterId): reply with ok, move this node's data aside and wait to
 * be added to another cluster. Replies with {error, {refused, Text}} instead if ClusterId (16
 * hexadecimal digits) is not this node's cluster. */
void api_abandon_cluster(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:create/1,2: create a replicated session with a random ID. Replies with {ok,
 * Id} once the write is committed, or with {error, Reason}. */
void api_session_create(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:put/3,4: set a key in a session. Replies with ok ({ok, Revision} for a
 * conditional write) once the write is committed, or with {error, Reason}. */
void api_session_put(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:get(Id): look up a session. Replies with {ok, Session} after a linearizable
 * read, or with {error, Reason}. */
void api_session_get(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:delete/1,2: delete a session and its data. Replies with ok once the write
 * is committed, or with {error, Reason}. */
void api_session_delete(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:count/0. Replies with the number of sessions in the cluster after a
 * linearizable read, or with {error, Reason}. */
void api_session_count(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:list/0,1,2. Replies with all session IDs (arity 0) or one page as {ok,
 * [Id], Next} after a linearizable read, or with {error, Reason}. */
void api_session_list(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:get(Id, Key): look up one key of a session. Replies with {ok, Value,
 * Revision} after a linearizable read, or with {error, Reason}. */
void api_session_get_key(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:unset/2,3: remove a key from a session. Replies with ok once the write is
 * committed, or with {error, Reason}. */
void api_session_unset(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:claim/1,2: make this node the session's owner and advance its epoch
 * (fencing token), so that writes that specify an older epoch are rejected. Replies with {ok,
 * Epoch} once the write is committed, or with {error, Reason}. */
void api_session_claim(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:touch(Id): mark a session as active, which postpones its expiry. Replies
 * with ok after a linearizable read, or with {error, Reason}. */
void api_session_touch(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:append/3,4: add an event to one of a session's stored event logs (streams).
 * Replies with {ok, EventNumber} once the write is committed, or with {error, Reason}. */
void api_session_append(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:trim(Id, Stream, Number): delete the events up to Number from a session's
 * stored event log. Replies with ok once the write is committed, or with {error, Reason}. */
void api_session_trim(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:close(Id, Stream): delete one of a session's stored event logs and all
 * events in it. Replies with ok once the write is committed, or with {error, Reason}. */
void api_session_close_stream(struct api_host *host, struct api_call *call);

/* Handle erlmcp_session:replay(Id, Stream, After): fetch the stored events that follow event number
 * After with a linearizable read. Replies with {ok, [{Number, Event}]} or {error, Reason}. Reason
 * is {gone, First} if some of them were already deleted. */
void api_session_replay(struct api_host *host, struct api_call *call);

/* Handle erlmcp_server:add_tool, add_resource, add_resource_template and add_prompt: register,
 * cluster-wide, an MCP definition whose function runs on the calling Erlang node. Replies with ok
 * once the write is committed, or with {error, Reason}. */
void api_server_add(struct api_host *host, struct api_call *call);

/* Handle erlmcp_server:delete_tool, delete_resource, delete_resource_template and delete_prompt:
 * remove an MCP definition that the calling Erlang node registered. Replies with ok once the write
 * is committed, or with {error, Reason}. */
void api_server_delete(struct api_host *host, struct api_call *call);

/* Handle erlmcp_server:list/0: list the tools, resources and prompts registered by Erlang nodes.
 * Replies with {ok, Map} after a linearizable read, or with {error, Reason}. */
void api_server_list(struct api_host *host, struct api_call *call);

#endif
