/* erlmcp_session_ha and erlmcp_cluster_sync: consistency checks, resync and replication progress.
 * The results are documented in doc/operations/consistency.md. */
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/array.h"
#include "node/api/api.h"
#include "node/api/api_state.h"
#include "node/api/functions.h"
#include "node/api/host.h"
#include "replication/cluster/remedies.h"
#include "replication/replica/core_consistency.h"
#include "replication/replica/core_resync.h"

enum { NODES_MAX = MEMBERS_MAX };

static void put_atom(struct api_map_builder *f, const char *key, const char *value)
{
	api_map_add(f, key, term_atom(f->arena, value));
}

static void put_int(struct api_map_builder *f, const char *key, uint64_t value)
{
	api_map_add(f, key, term_int(f->arena, (int64_t)value));
}

static void put_hex(struct api_map_builder *f, const char *key, uint64_t value)
{
	char text[24];

	(void)snprintf(text, sizeof text, "%016" PRIx64, value);
	api_map_add(f, key, term_binary(f->arena, text, strlen(text)));
}

static const struct term *text_term(struct arena *a, const char *text)
{
	return term_binary(a, text, strlen(text));
}

/* --- validate_consistency/0 ---------------------------------------------------------- */

static bool is_compared(const struct consistency_node *node)
{
	return node->outcome >= CONSISTENCY_EQUAL;
}

/* List either the nodes that were compared, by name, or those that were not, as {Name, Reason}. */
static const struct term *node_names_term(struct arena *a, const struct consistency_check *r,
                                          bool compared)
{
	const struct term *items[NODES_MAX];
	size_t n = 0;

	for (size_t i = 0; i < r->n; i++) {
		const struct consistency_node *node = &r->nodes[i];
		const struct term *name = term_atom(a, node->name);

		if (is_compared(node) != compared)
			continue;
		items[n++] =
		    compared ? name
		             : term_tuple2(a, name,
		                           term_atom(a, consistency_outcome_name(node->outcome)));
	}
	return term_list(a, items, n);
}

static const struct term *node_outcomes_term(const struct core *c, struct arena *a,
                                             const struct consistency_check *r)
{
	const struct term *items[NODES_MAX];
	size_t n = 0;

	for (size_t i = 0; i < r->n; i++) {
		const struct consistency_node *node = &r->nodes[i];
		struct api_map_builder f = {.arena = a};
		uint64_t digest;
		uint64_t index;

		if (!is_compared(node))
			continue;
		core_checkpoint_to_state(c, r->index, node->digest, &index, &digest);
		api_map_add(&f, "node", term_atom(a, node->name));
		put_atom(&f, "outcome", consistency_outcome_name(node->outcome));
		put_hex(&f, "digest", digest);
		put_int(&f, "sessions", node->sessions);
		put_int(&f, "damaged_buckets", node->n_corrupt_buckets);
		put_atom(&f, "starts_over", node->resync_requested ? "true" : "false");
		items[n++] = api_map_build(&f);
	}
	return term_list(a, items, n);
}

static const struct term *differing_buckets_term(struct arena *a, const struct consistency_check *r)
{
	const struct term *items[CONSISTENCY_BUCKETS_MAX];

	for (size_t i = 0; i < r->n_buckets; i++)
		items[i] = term_int(a, r->buckets[i]);
	return term_list(a, items, r->n_buckets);
}

static const struct term *differing_keys_term(struct arena *a, const struct consistency_check *r)
{
	static const char *const kinds[] = {"session", "upload"};
	const struct term *items[CONSISTENCY_FINDINGS_MAX];

	for (size_t i = 0; i < r->n_findings; i++) {
		const struct consistency_finding *key = &r->findings[i];
		struct api_map_builder f = {.arena = a};
		char id[SESSION_ID_STR_SIZE];

		session_id_format(&key->id, id);
		api_map_add(&f, "node", term_atom(a, r->nodes[key->node].name));
		put_atom(&f, "kind", key->kind < ARRAY_LEN(kinds) ? kinds[key->kind] : "unknown");
		api_map_add(&f, "id", text_term(a, id));
		put_int(&f, "bucket", key->bucket);
		put_atom(&f, "what", consistency_fault_name(key->fault));
		items[i] = api_map_build(&f);
	}
	return term_list(a, items, r->n_findings);
}

static const struct term *check_result_term(const struct core *c, struct arena *a,
                                            const struct consistency_check *r)
{
	const struct consistency_node *reference =
	    r->reference == SIZE_MAX ? NULL : &r->nodes[r->reference];
	struct api_map_builder f = {.arena = a};
	uint64_t digest;
	uint64_t index;

	core_checkpoint_to_state(c, r->index, reference == NULL ? 0 : reference->digest, &index,
	                         &digest);
	put_atom(&f, "status", r->equal ? "consistent" : "inconsistent");
	put_int(&f, "index", index);
	put_hex(&f, "digest", digest);
	put_int(&f, "sessions", reference == NULL ? 0 : reference->sessions);
	api_map_add(&f, "nodes",
	            r->equal ? node_names_term(a, r, true) : node_outcomes_term(c, a, r));
	api_map_add(&f, "not_compared", node_names_term(a, r, false));
	if (r->equal)
		return term_tuple2(a, term_atom(a, "ok"), api_map_build(&f));
	put_int(&f, "agreeing", r->agreeing);
	put_atom(&f, "majority", r->majority ? "true" : "false");
	put_atom(&f, "retry_tables_differ", r->meta_differs ? "true" : "false");
	put_int(&f, "differing_buckets", r->differing);
	api_map_add(&f, "buckets", differing_buckets_term(a, r));
	api_map_add(&f, "keys", differing_keys_term(a, r));
	return term_tuple2(a, term_atom(a, "error"), api_map_build(&f));
}

/* Complete the call with {error, {Reason, Text}} because the operation could not run. */
static void reply_status_error(struct api_call *call, enum status st)
{
	struct arena *a = &call->arena;
	char reason[32];
	size_t i;

	for (i = 0; status_name(st)[i] != '\0' && i + 1 < sizeof reason; i++)
		reason[i] = (char)tolower((unsigned char)status_name(st)[i]);
	reason[i] = '\0';
	api_error(call, term_tuple2(a, term_atom(a, reason), text_term(a, status_text(st))));
}

/* If a member has a conflicting log, complete the call with {error, {log_conflict, Text}} and
 * return true. Such a member takes no part in a comparison, so the others would seem consistent. */
static bool reply_log_conflict(struct api_call *call)
{
	struct arena *a = &call->arena;
	struct cluster_status status;
	struct raft_view raft;
	char text[ALARM_TEXT_MAX];

	core_status(call->host->core, &status, &raft);
	for (size_t i = 0; i < status.n_members; i++) {
		if (!status.members[i].log_conflict)
			continue;
		(void)snprintf(
		    text, sizeof text,
		    "%.255s has committed entries that the leader lacks. " REMEDY_LOG_CONFLICT,
		    status.members[i].name);
		api_error(call, term_tuple2(a, term_atom(a, "log_conflict"), text_term(a, text)));
		return true;
	}
	return false;
}

static void on_check_done(void *arg, enum status st, const struct consistency_check *r)
{
	struct api_call *call = arg;

	if (reply_log_conflict(call))
		return;
	if (st == ST_OK)
		api_reply(call, check_result_term(call->host->core, &call->arena, r));
	else
		reply_status_error(call, st);
}

static void api_validate_consistency(struct api_host *host, struct api_call *call)
{
	if (!reply_log_conflict(call))
		core_check_consistency(host->core, on_check_done, call);
}

/* --- trigger_full_sync/0,1 ----------------------------------------------------------- */

/* Return true if the reply should include node. trigger_full_sync/1 reports only on the named
 * node. */
static bool is_selected(const struct api_call *call, const struct resync_node *node)
{
	char name[NODE_NAME_MAX];
	size_t len;

	if (call->entry->arity == 0)
		return true;
	return term_text(call->args[0], name, sizeof name, &len) == ST_OK &&
	       strcmp(name, node->name) == 0;
}

/* Return the error reason if the sync timed out or a member has not finished its resync, and
 * otherwise NULL. */
static const char *incomplete_reason(const struct resync_report *r)
{
	for (size_t i = 0; i < r->n && !r->timed_out; i++) {
		if (r->nodes[i].outcome == RESYNC_IN_PROGRESS)
			return "starts_over";
	}
	return r->timed_out ? "timeout" : NULL;
}

static void on_full_sync_done(void *arg, enum status st, const struct resync_report *r)
{
	struct api_call *call = arg;
	struct arena *a = &call->arena;
	const struct term *items[NODES_MAX];
	size_t n = 0;

	if (reply_log_conflict(call))
		return;
	if (st != ST_OK) {
		reply_status_error(call, st);
		return;
	}
	for (size_t i = 0; i < r->n; i++) {
		const struct resync_node *node = &r->nodes[i];
		struct api_map_builder f = {.arena = a};

		if (!is_selected(call, node))
			continue;
		api_map_add(&f, "node", term_atom(a, node->name));
		put_atom(&f, "action", resync_outcome_name(node->outcome));
		put_int(&f, "index", node->index);
		put_hex(&f, "digest", node->digest);
		items[n++] = api_map_build(&f);
	}
	if (n == 0)
		api_error(call, term_tuple2(a, term_atom(a, "not_found"),
		                            text_term(a, "no member has that name")));
	else if (incomplete_reason(r) != NULL)
		api_error(call, term_tuple2(a, term_atom(a, incomplete_reason(r)),
		                            term_list(a, items, n)));
	else
		api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_list(a, items, n)));
}

static void api_full_sync(struct api_host *host, struct api_call *call)
{
	if (!reply_log_conflict(call))
		core_resync(host->core, on_full_sync_done, call);
}

/* --- get_sync_status/0 --------------------------------------------------------------- */

/* Add value to the map, or the atom unknown if known is false. */
static void put_int_or_unknown(struct api_map_builder *f, const char *key, bool known,
                               uint64_t value)
{
	if (known)
		put_int(f, key, value);
	else
		put_atom(f, key, "unknown");
}

static const struct term *node_term(struct arena *a, const struct sync_report *r,
                                    const struct sync_node *node)
{
	struct api_map_builder f = {.arena = a};
	struct sync_summary stats;

	sync_summarize(r, node, &stats);
	api_map_add(&f, "node", term_atom(a, node->name));
	put_atom(&f, "state", stats.state);
	if (!node->replied)
		return api_map_build(&f);
	put_int(&f, "index", node->progress.applied);
	put_int_or_unknown(&f, "lag_entries", stats.known, stats.lag);
	put_int_or_unknown(&f, "lag_bytes", stats.known, stats.lag_bytes);
	put_int_or_unknown(&f, "lag_seconds", stats.known, (uint64_t)(stats.lag_s + 0.5));
	put_int_or_unknown(&f, "seconds_left", stats.known && stats.eta_s >= 0,
	                   (uint64_t)(stats.eta_s + 0.5));
	put_int_or_unknown(&f, "percent", stats.known, (uint64_t)stats.percent);
	put_int(&f, "bytes_per_second", (uint64_t)stats.rate);
	put_int(&f, "transfers", node->progress.snapshots_fetched);
	put_atom(&f, "last_result", stats.result);
	put_int(&f, "verified_index", node->progress.verified_index);
	put_hex(&f, "verified_digest", node->progress.digest);
	put_int(&f, "state_version", node->progress.state_version);
	return api_map_build(&f);
}

static void on_sync_report(void *arg, const struct sync_report *r)
{
	struct api_call *call = arg;
	struct arena *a = &call->arena;
	const struct term *items[NODES_MAX];
	struct api_map_builder f = {.arena = a};

	if (r == NULL) {
		reply_status_error(call, ST_BUSY);
		return;
	}
	for (size_t i = 0; i < r->n; i++)
		items[i] = node_term(a, r, &r->nodes[i]);
	put_int(&f, "committed", r->commit);
	put_atom(&f, "confirmed", r->unconfirmed_us == 0 ? "true" : "false");
	if (r->unconfirmed_us > 0)
		put_int(&f, "unconfirmed_seconds", (uint64_t)r->unconfirmed_us / 1000000);
	api_map_add(&f, "nodes", term_list(a, items, r->n));
	api_reply(call, term_tuple2(a, term_atom(a, "ok"), api_map_build(&f)));
}

static void api_sync_status(struct api_host *host, struct api_call *call)
{
	core_query_progress(host->core, on_sync_report, call);
}

/* clang-format off */
const struct api_entry api_sync_functions[] = {
    {"erlmcp_session_ha", "validate_consistency", 0, "", .handler = api_validate_consistency,
     .doc = "Checks that all reachable members have identical, uncorrupted state at the same log index. Returns {ok, Details}, or {error, Details} with the nodes, buckets and keys that differ.",
     .details = "Each member recomputes its digests at the same log index without blocking requests.",
     .example = "erlmcp_session_ha:validate_consistency().",
     .runbook = "RB-010, Health Checks"},
    {"erlmcp_cluster_sync", "trigger_full_sync", 0, "", .handler = api_full_sync, .is_intervention = true,
     .doc = "Brings every reachable member up to the leader's index and verifies its state. Resyncs divergent members and waits for them. Returns {ok, [Map]} or {error, {timeout, [Map]}}.",
     .details = "Members catch up automatically after a partition heals. Use this function to verify that they did.",
     .example = "erlmcp_cluster_sync:trigger_full_sync().",
     .runbook = "RB-010, State Synchronization"},
    {"erlmcp_cluster_sync", "trigger_full_sync", 1, "Node", .handler = api_full_sync, .is_intervention = true,
     .doc = "Like trigger_full_sync/0, but reports only on Node."},
    {"erlmcp_cluster_sync", "get_sync_status", 0, "", .handler = api_sync_status,
     .doc = "Returns {ok, Status} with each member's replication progress: index, lag, percentage, rate and last verified digest.",
     .details = "Members that do not respond are reported as unreachable. Progress is reported as unknown if this node cannot confirm a quorum.",
     .example = "erlmcp_cluster_sync:get_sync_status().",
     .runbook = "RB-010, State Synchronization"},
    {0},
};
/* clang-format on */
