#include "api/api.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "api/backup.h"
#include "api/host.h"

static const struct api_entry entries[] = {
    {"erlang", "node", 0, "", "This node's name.", api_node},
    {"erlang", "nodes", 0, "", "The other cluster members in this node's sight.", api_nodes},
    {"erlang", "nodes", 1, "Kind", "Nodes of a kind: visible, hidden, connected, this or known.",
     api_nodes_by_kind},
    {"net_adm", "ping", 1, "Node", "pong when Node answers within five seconds, else pang.",
     api_ping},
    {"net_adm", "names", 0, "", "Names registered with the port mapper (EPMD) of this host.",
     api_epmd_names},
    {"net_adm", "names", 1, "Host", "Names registered with the port mapper (EPMD) of Host.",
     api_epmd_names},
    {"application", "ensure_all_started", 1, "Application",
     "{ok, []}: an erlmcp node that answers has started its application.", api_ensure_all_started},
    {"init", "stop", 0, "", "Stop this node in good order.", api_stop},
    {"erlmcp_cluster_membership", "get_members", 0, "",
     "{ok, [Node]}: the members in this node's own partition, itself included.", api_get_members},
    {"erlmcp_cluster_membership", "join", 1, "Node",
     "{ok, Text}: Node becomes a member, first without a vote, then a voter. One change at a time.",
     api_membership_command},
    {"erlmcp_cluster_membership", "join", 2, "Node, Role",
     "As join/1; Role standby: a member without a vote, which takes over from a voter that is "
     "away.",
     api_membership_command},
    {"erlmcp_cluster_membership", "leave", 1, "Node", "{ok, Text}: Node is removed, and stops.",
     api_membership_command},
    {"erlmcp_cluster_membership", "leave", 0, "", "{ok, Text}: this node leaves, and stops.",
     api_membership_command},
    {"erlmcp_cluster_membership", "replace", 2, "Old, New",
     "{ok, Text}: New joins, then Old is removed; goes on by itself, whoever leads.",
     api_membership_command},
    {"erlmcp_cluster_membership", "promote", 1, "Node", "{ok, Text}: a standby becomes a voter.",
     api_membership_command},
    {"erlmcp_cluster_membership", "demote", 1, "Node", "{ok, Text}: a voter becomes a standby.",
     api_membership_command},
    {"erlmcp_cluster_membership", "transfer_leader", 1, "Node", "{ok, Text}: Node leads.",
     api_membership_command},
    {"erlmcp_cluster_membership", "cancel", 0, "",
     "{ok, Text}: the change of the members under way ends where it stands.",
     api_membership_command},
    {"erlmcp_cluster_membership", "change", 0, "",
     "none, or the change of the members under way as text.", api_get_membership_change},
    {"erlmcp_cluster_membership", "found", 1, "[Node]",
     "{ok, Text}: found with these of the expected members, more than half, this node included.",
     api_bootstrap},
    {"erlmcp_backup", "create", 1, "File",
     "{ok, Text}: the whole state at one index in a new file on this node; nobody waits for it.",
     api_backup},
    {"erlmcp_recovery", "summary", 0, "",
     "{ok, {Cluster, Index, Sessions, Digest, Members}} as this node has them, unconfirmed.",
     api_recovery_summary},
    {"erlmcp_recovery", "contents", 2, "sessions, After",
     "{ok, [{Id, Digest}]}: what this node has behind the id After, or from the first.",
     api_recovery_contents},
    {"erlmcp_recovery", "give_up", 1, "Cluster",
     "ok: this node, if it is of Cluster, sets its data aside and waits to be admitted elsewhere.",
     api_abandon_cluster},
    {"erlmcp_cluster_coordinator", "reset_cluster_state", 0, "",
     "ok: clear this node's live view of the members; it is rebuilt from the committed "
     "configuration.",
     api_reset_cluster_state},
    {"mnesia", "clear_table", 1, "Table",
     "{atomic, ok}: as reset_cluster_state/0, for the table cluster_membership; there is no other.",
     api_clear_table},
    {"erlmcp_session_ha", "validate_consistency", 0, "",
     "{ok, Details}: all members in sight have the same state at one index, and sound memory; "
     "{error, Details} names nodes, buckets and keys that differ.",
     api_validate_consistency},
    {"erlmcp_cluster_sync", "trigger_full_sync", 0, "",
     "{ok, [Map]}: every member in sight is brought to the leader's index and verified; one that "
     "differs is replaced by a full transfer and awaited; {error, {timeout, [Map]}}.",
     api_full_sync},
    {"erlmcp_cluster_sync", "trigger_full_sync", 1, "Node",
     "As trigger_full_sync/0, telling about Node only.", api_full_sync},
    {"erlmcp_cluster_sync", "get_sync_status", 0, "",
     "{ok, Status}: how far each member is: index, lag, percent, rate, last verified digest.",
     api_sync_status},
    {"erlmcp_cluster_membership", "get_status", 0, "",
     "{ok, Map}: verdict, members, quorum, reachability, alarms.", api_cluster_query},
    {"erlmcp_cluster_membership", "is_member", 1, "Node", "true when Node is a member.",
     api_cluster_query},
    {"erlmcp_cluster_membership", "get_voters", 0, "", "{ok, [Node]}.", api_cluster_query},
    {"erlmcp_cluster_membership", "get_standbys", 0, "", "{ok, [Node]}: members without a vote.",
     api_cluster_query},
    {"erlmcp_cluster_coordinator", "get_leader", 0, "", "{ok, Node}; {error, no_leader}.",
     api_cluster_query},
    {"erlmcp_cluster_coordinator", "is_leader", 0, "", "true when this node leads.",
     api_cluster_query},
    {"erlmcp_cluster_coordinator", "has_quorum", 0, "", "true when a majority is in sight.",
     api_cluster_query},
    {"erlmcp_cluster_coordinator", "get_state", 0, "", "{ok, State} of this node.",
     api_cluster_query},
    {"erlmcp_cluster_sync", "is_in_sync", 0, "", "true when no member is behind.", api_is_in_sync},
    {"erlmcp_session_ha", "get_digest", 0, "",
     "{ok, Map}: digest of this node's state at its index, and the last comparison.",
     api_cluster_query},
    {"erlmcp_session_manager", "create_session", 1, "Info", "{ok, Id}.", api_session_create},
    {"erlmcp_session_manager", "get_session", 1, "Id", "{ok, Session}.", api_session_get},
    {"erlmcp_session_manager", "touch_session", 1, "Id", "ok: it was used.", api_session_touch},
    {"erlmcp_session_manager", "delete_session", 1, "Id", "ok.", api_session_delete},
    {"erlmcp_session_manager", "count_sessions", 0, "", "Number of sessions.", api_session_count},
    {"erlmcp_session_manager", "list_sessions", 0, "", "As erlmcp_session:list/0.",
     api_session_list},
    {"erlmcp_session_manager", "list_sessions", 1, "After", "As erlmcp_session:list/1.",
     api_session_list},
    {"erlmcp_session_manager", "list_sessions", 2, "After, Count", "As erlmcp_session:list/2.",
     api_session_list},
    {"erlmcp_split_brain_detector", "get_side", 0, "", "{ok, majority | minority | unknown}.",
     api_cluster_query},
    {"erlmcp_split_brain_detector", "get_partitions", 0, "",
     "{ok, [[Node]]}: a list for each part.", api_cluster_query},
    {"erlmcp_split_brain_detector", "is_split", 0, "",
     "true when the members are in several parts.", api_cluster_query},
    {"erlmcp_help", "text", 0, "", "{ok, Text}: the modules.", api_help},
    {"erlmcp_help", "text", 1, "Module", "{ok, Text}: its functions.", api_help},
    {"erlmcp_help", "text", 2, "Module, Function", "{ok, Text}: the function, with an example.",
     api_help},
    {"erlmcp_split_brain_detector", "explain", 0, "",
     "{ok, Map}: why this node is in its state, and what that was decided from.", api_explain},
    {"erlmcp_split_brain_detector", "explain", 1, "json",
     "{ok, Text}: as explain/0, as JSON for programs.", api_explain},
    {"erlmcp_flight_recorder", "read", 1, "SinceMs",
     "{ok, Text}: this node and its clocks, then what it recorded since then: a JSON object a "
     "line.",
     api_flight_read},
    {"erlmcp_flight_recorder", "clock", 0, "",
     "{ok, Text}: this node's CLOCK_BOOTTIME in microseconds.", api_flight_clock},
    {"erlmcp_upstreams", "list", 0, "",
     "{ok, Text}: how the MCP servers of others are at this node, as JSON.", api_list_upstreams},
    {"erlmcp_server", "add_tool", 4, "Name, Description, Schema, Function",
     "ok: MCP clients of every node find the tool, and Function is called at the Erlang node that "
     "calls this.",
     api_server_add},
    {"erlmcp_server", "add_tool", 5, "Name, Description, Schema, Function, Options",
     "As add_tool/4. Options: timeout (seconds), and what clients are told: title, annotations.",
     api_server_add},
    {"erlmcp_server", "add_resource", 3, "Uri, Description, Function",
     "ok: Function is called with the Uri.", api_server_add},
    {"erlmcp_server", "add_resource", 4, "Uri, Description, Function, Options",
     "As add_resource/3. Options: timeout, name, title, mimeType.", api_server_add},
    {"erlmcp_server", "add_resource_template", 3, "Pattern, Description, Function",
     "ok: Function is called with each uri that fits the Pattern, such as note://{id}.",
     api_server_add},
    {"erlmcp_server", "add_resource_template", 4, "Pattern, Description, Function, Options",
     "As add_resource_template/3. Options: timeout, name, title, mimeType.", api_server_add},
    {"erlmcp_server", "add_prompt", 4, "Name, Description, Arguments, Function",
     "ok. Arguments: [#{name => topic, required => true}].", api_server_add},
    {"erlmcp_server", "add_prompt", 5, "Name, Description, Arguments, Function, Options",
     "As add_prompt/4. Options: timeout, title.", api_server_add},
    {"erlmcp_server", "delete_tool", 1, "Name", "ok: this Erlang node has no such tool any more.",
     api_server_delete},
    {"erlmcp_server", "delete_resource", 1, "Uri", "ok.", api_server_delete},
    {"erlmcp_server", "delete_resource_template", 1, "Pattern", "ok.", api_server_delete},
    {"erlmcp_server", "delete_prompt", 1, "Name", "ok.", api_server_delete},
    {"erlmcp_server", "list", 0, "",
     "{ok, Map}: what all Erlang nodes offer, and which nodes these are.", api_server_list},
    {"erlmcp_session", "create", 1, "Info", "{ok, Id}: a new session; Info is kept with it.",
     api_session_create},
    {"erlmcp_session", "create", 2, "Info, Options",
     "{ok, Id}. Options: ttl_ms, principal, protocol_version, capabilities, owner, request_id (128 "
     "random bits as 32 hexadecimal digits: the same one again gives the same session).",
     api_session_create},
    {"erlmcp_session", "put", 3, "Id, Key, Value", "ok: set Key of session Id to Value.",
     api_session_put},
    {"erlmcp_session", "put", 4, "Id, Key, Value, Options",
     "As put/3. Options: sequence (1, 2, 3, ... in this session) or request_id (any text): the "
     "same "
     "one again does nothing; epoch, principal (must be the session's), expected: the revision "
     "that Key has, 0 for none; then {ok, Revision}.",
     api_session_put},
    {"erlmcp_session", "unset", 2, "Id, Key", "ok: remove Key of session Id.", api_session_unset},
    {"erlmcp_session", "unset", 3, "Id, Key, Options", "As unset/2; Options as of put/4.",
     api_session_unset},
    {"erlmcp_session", "get", 1, "Id", "{ok, Session}: a map with the session's data.",
     api_session_get},
    {"erlmcp_session", "get", 2, "Id, Key", "{ok, Value, Revision}: one key of session Id.",
     api_session_get_key},
    {"erlmcp_session", "touch", 1, "Id", "ok: session Id was used; it lives on.",
     api_session_touch},
    {"erlmcp_session", "claim", 1, "Id",
     "{ok, Epoch}: this node owns session Id; who gives an older epoch is refused.",
     api_session_claim},
    {"erlmcp_session", "claim", 2, "Id, Options",
     "As claim/1. Options: epoch, principal (must be the session's), sequence, request_id.",
     api_session_claim},
    {"erlmcp_session", "delete", 1, "Id", "ok: delete session Id.", api_session_delete},
    {"erlmcp_session", "delete", 2, "Id, Options",
     "As delete/1. Options: sequence, request_id, epoch, principal.", api_session_delete},
    {"erlmcp_session", "count", 0, "", "Number of sessions.", api_session_count},
    {"erlmcp_session", "list", 0, "",
     "[Id]: all sessions; {error, {limit, Text}} when there are more than 10000.",
     api_session_list},
    {"erlmcp_session", "list", 1, "After",
     "{ok, [Id], Next}: the first 1000 behind After, which is first or the Next of the page "
     "before; Next is done at the end.",
     api_session_list},
    {"erlmcp_session", "list", 2, "After, Count", "As list/1, Count of them, at most 10000.",
     api_session_list},
    {"erlmcp_session", "append", 3, "Id, Stream, Event",
     "{ok, Number}: Event is the next one of stream number Stream.", api_session_append},
    {"erlmcp_session", "append", 4, "Id, Stream, Event, Options",
     "As append/3. Options: keep (so many events stay), sequence, request_id, epoch, principal.",
     api_session_append},
    {"erlmcp_session", "replay", 3, "Id, Stream, After",
     "{ok, [{Number, Event}]}: what came after number After; {error, {gone, First}} when some of "
     "it "
     "is gone.",
     api_session_replay},
    {"erlmcp_session", "trim", 3, "Id, Stream, Number",
     "ok: the events of the stream up to Number go.", api_session_trim},
    {"erlmcp_session", "close", 2, "Id, Stream", "ok: the stream goes with its events.",
     api_session_close_stream},
};

const struct api_entry *api_entry_at(size_t i)
{
	return i < sizeof entries / sizeof entries[0] ? &entries[i] : NULL;
}

const struct api_entry *api_find(const char *module, const char *function, unsigned arity)
{
	const struct api_entry *e;
	size_t i;

	for (i = 0; (e = api_entry_at(i)) != NULL; i++) {
		if (e->arity == arity && strcmp(e->function, function) == 0 &&
		    strcmp(e->module, module) == 0)
			return e;
	}
	return NULL;
}

/* Copy a term into another arena by encoding and decoding it. Returns NULL on failure. */
static const struct term *copy_term(struct arena *a, const struct term *t)
{
	const struct term *copy = NULL;
	struct buf b;
	size_t used;

	buf_init(&b, API_MEMORY_MAX);
	if (term_encode(t, &b) != ST_OK || term_decode(a, b.base, b.len, &used, &copy) != ST_OK)
		copy = NULL;
	buf_close(&b);
	return copy;
}

static bool copy_args(struct api_call *call, const struct term *const args[])
{
	unsigned i;

	for (i = 0; i < call->entry->arity; i++) {
		call->args[i] = copy_term(&call->arena, args[i]);
		if (call->args[i] == NULL)
			return false;
	}
	return true;
}

/* --- Metrics --------------------------------------------------------------------------------- */

static enum metric_operation session_operation(const char *function)
{
	static const struct {
		const char *function;
		enum metric_operation operation;
	} known[] = {
	    {"create", OPERATION_CREATE}, {"get", OPERATION_GET},
	    {"put", OPERATION_PUT},       {"delete", OPERATION_DELETE},
	    {"append", OPERATION_STREAM}, {"replay", OPERATION_REPLAY},
	    {"trim", OPERATION_STREAM},   {"close", OPERATION_STREAM},
	};

	for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
		if (strcmp(known[i].function, function) == 0)
			return known[i].operation;
	}
	return OPERATION_SESSION;
}

static enum metric_operation operation_of(const struct api_entry *entry)
{
	if (strcmp(entry->module, "erlmcp_session") == 0)
		return session_operation(entry->function);
	return OPERATION_OTHER;
}

/* Return true if the function counts as a manual intervention to repair the cluster. */
static bool is_operator_command(const struct api_entry *entry)
{
	return entry->handler == api_membership_command || entry->handler == api_bootstrap ||
	       entry->handler == api_reset_cluster_state || entry->handler == api_clear_table ||
	       entry->handler == api_full_sync || entry->handler == api_abandon_cluster;
}

static void record_call_metrics(const struct api_call *call, enum metric_outcome outcome,
                                bool rejected)
{
	struct metrics *m = call->host->metrics;

	if (rejected && is_operator_command(call->entry))
		metrics_discard_intervention(m, call->start_us);
	metrics_record_operation(m, ENDPOINT_API, operation_of(call->entry), outcome,
	                         call->host->ops->now_us(call->host->arg) - call->start_us);
}

/* --- Call dispatch --------------------------------------------------------------------------- */

void api_call(struct api_host *host, const struct api_entry *entry, const struct term *const args[],
              const struct api_caller *caller, api_done_cb done, void *arg)
{
	struct api_call *call = calloc(1, sizeof *call);

	assert(entry->arity <= API_ARGS_MAX);
	if (call == NULL) {
		done(arg, false, NULL);
		return;
	}
	call->entry = entry;
	call->host = host;
	if (caller != NULL)
		call->caller = *caller;
	call->done = done;
	call->arg = arg;
	call->start_us = host->ops->now_us(host->arg);
	if (is_operator_command(entry))
		metrics_record_intervention(host->metrics, call->start_us);
	arena_init(&call->arena, API_MEMORY_MAX);
	if (copy_args(call, args))
		entry->handler(host, call);
	else
		api_badarg(call); /* some terms, such as funs, cannot be encoded */
}

/* Return true if value has the form {error, _}. */
static bool is_error(const struct term *value)
{
	return value != NULL && term_type(value) == TERM_TUPLE && term_tuple_size(value) == 2 &&
	       term_is_atom(term_element(value, 0), "error");
}

/* Maps error reasons to metric outcomes. Unlisted reasons count as OUTCOME_FAILED. */
static const struct {
	const char *reason;
	enum metric_outcome outcome;
} reason_outcomes[] = {
    {"not_found", OUTCOME_NOT_FOUND}, {"no_key", OUTCOME_NOT_FOUND},
    {"no_stream", OUTCOME_NOT_FOUND}, {"fenced", OUTCOME_FENCED},
    {"no_leader", OUTCOME_FENCED},    {"unknown", OUTCOME_UNKNOWN},
    {"timeout", OUTCOME_UNCONFIRMED}, {"busy", OUTCOME_BUSY},
    {"invalid", OUTCOME_INVALID},     {"unsupported", OUTCOME_INVALID},
    {"badarg", OUTCOME_INVALID},
};

enum metric_outcome api_outcome(bool ok, const struct term *value)
{
	const struct term *reason = value;

	if (ok && value != NULL && !is_error(value))
		return OUTCOME_OK;
	if (ok && value != NULL)
		reason = term_element(value, 1);
	/* Unwrap {Reason, Text}. */
	if (reason != NULL && term_type(reason) == TERM_TUPLE && term_tuple_size(reason) == 2)
		reason = term_element(reason, 0);
	for (size_t i = 0; reason != NULL && i < sizeof reason_outcomes / sizeof reason_outcomes[0];
	     i++) {
		if (term_is_atom(reason, reason_outcomes[i].reason))
			return reason_outcomes[i].outcome;
	}
	return OUTCOME_FAILED;
}

static void finish_call(struct api_call *call, bool ok, const struct term *value)
{
	record_call_metrics(call, api_outcome(ok, value), !ok || is_error(value));
	call->done(call->arg, ok && value != NULL, value);
	arena_close(&call->arena);
	free(call);
}

void api_reply(struct api_call *call, const struct term *value)
{
	finish_call(call, true, value);
}

void api_raise(struct api_call *call, const struct term *reason)
{
	finish_call(call, false, reason);
}

void api_badarg(struct api_call *call)
{
	api_raise(call, term_atom(&call->arena, "badarg"));
}

void api_error(struct api_call *call, const struct term *reason)
{
	struct arena *a = &call->arena;

	api_reply(call, term_tuple2(a, term_atom(a, "error"), reason));
}
