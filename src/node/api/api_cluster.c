/* Cluster status queries for operators. Results are derived from the status JSON, so that all
 * endpoints agree. */
#include <assert.h>
#include <jansson.h>
#include <string.h>

#include "erlang/term/term_json.h"
#include "lib/base/json_text.h"
#include "node/api/api.h"
#include "node/api/functions.h"
#include "node/api/host.h"
#include "replication/replica/core_consistency.h"

/* Compute the result of a query from the status JSON. Returns NULL if out of memory. */
typedef const struct term *(*status_query_fn)(struct api_call *call, const json_t *status);

static const struct term *ok_tuple(struct api_call *call, const struct term *value)
{
	struct arena *a = &call->arena;

	return value == NULL ? NULL : term_tuple2(a, term_atom(a, "ok"), value);
}

static const struct term *bool_atom(struct api_call *call, bool value)
{
	return term_atom(&call->arena, value ? "true" : "false");
}

static const struct term *get_status(struct api_call *call, const json_t *status)
{
	return ok_tuple(call, term_from_json(&call->arena, status, TERM_JSON_ATOM_KEYS));
}

/* Return {ok, Names} with either the voting or the non-voting members. */
static const struct term *list_members(struct api_call *call, const json_t *status, bool voters)
{
	const struct term *items[MEMBERS_MAX];
	const json_t *m;
	size_t n = 0;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, m) {
		if (n < MEMBERS_MAX && json_get_bool(m, "member") &&
		    json_get_bool(m, "voter") == voters)
			items[n++] = term_atom(&call->arena, json_get_str(m, "name"));
	}
	return ok_tuple(call, term_list(&call->arena, items, n));
}

static const struct term *get_voters(struct api_call *call, const json_t *status)
{
	return list_members(call, status, true);
}

static const struct term *get_standbys(struct api_call *call, const json_t *status)
{
	return list_members(call, status, false);
}

static const struct term *is_member(struct api_call *call, const json_t *status)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, m) {
		if (term_is_atom(call->args[0], json_get_str(m, "name")))
			return bool_atom(call, json_get_bool(m, "member"));
	}
	return bool_atom(call, false);
}

static const struct term *get_leader(struct api_call *call, const json_t *status)
{
	struct arena *a = &call->arena;
	const char *leader = json_get_str(status, "leader");

	if (leader[0] != '\0')
		return ok_tuple(call, term_atom(a, leader));
	return term_tuple2(a, term_atom(a, "error"), term_atom(a, "no_leader"));
}

static const struct term *is_leader(struct api_call *call, const json_t *status)
{
	return bool_atom(call,
	                 strcmp(json_get_str(status, "leader"), json_get_str(status, "node")) == 0);
}

static const struct term *has_quorum(struct api_call *call, const json_t *status)
{
	return bool_atom(call, json_get_int(status, "reachable") >= json_get_int(status, "needed"));
}

static const struct term *get_state(struct api_call *call, const json_t *status)
{
	return ok_tuple(call, term_atom(&call->arena, json_get_str(status, "state")));
}

static const struct term *get_side(struct api_call *call, const json_t *status)
{
	return ok_tuple(call, term_atom(&call->arena, json_get_str(status, "side")));
}

static const struct term *get_digest(struct api_call *call, const json_t *status)
{
	json_auto_t *both = json_pack("{s:O, s:O}", "store", json_object_get(status, "store"),
	                              "audit", json_object_get(status, "audit"));
	const struct term *value = term_from_json(&call->arena, both, TERM_JSON_ATOM_KEYS);

	return ok_tuple(call, value);
}

/* Return true if the reachability matrix shows a and b connected in both directions. */
static bool are_connected(const json_t *status, const char *a, const char *b)
{
	const json_t *e;
	unsigned directions = 0;
	size_t i;

	json_array_foreach (json_object_get(status, "edges"), i, e) {
		const char *from = json_get_str(e, "from");
		const char *to = json_get_str(e, "to");

		if ((strcmp(from, a) == 0 && strcmp(to, b) == 0) ||
		    (strcmp(from, b) == 0 && strcmp(to, a) == 0))
			directions += json_get_bool(e, "up");
	}
	return directions == 2;
}

/* Group the members into partitions. Sets side[i] to the lowest index of any member connected to
 * member i, directly or transitively. Returns the number of members. */
static size_t find_partitions(const json_t *status, size_t side[MEMBERS_MAX])
{
	const json_t *list = json_object_get(status, "members");
	const size_t all = json_array_size(list);
	const size_t n = all < MEMBERS_MAX ? all : MEMBERS_MAX;
	bool changed = true;

	for (size_t i = 0; i < n; i++)
		side[i] = i;
	while (changed) {
		changed = false;
		for (size_t i = 0; i < n * n; i++) {
			const size_t a = i / n;
			const size_t b = i % n;

			if (side[a] < side[b] &&
			    are_connected(status, json_get_str(json_array_get(list, a), "name"),
			                  json_get_str(json_array_get(list, b), "name"))) {
				side[b] = side[a];
				changed = true;
			}
		}
	}
	return n;
}

static const struct term *get_partitions(struct api_call *call, const json_t *status)
{
	const json_t *list = json_object_get(status, "members");
	const struct term *sides[MEMBERS_MAX];
	struct arena *a = &call->arena;
	size_t side[MEMBERS_MAX];
	const size_t n = find_partitions(status, side);
	size_t n_sides = 0;

	for (size_t i = 0; i < n; i++) {
		const struct term *names[MEMBERS_MAX];
		size_t n_names = 0;

		for (size_t j = 0; j < n && side[i] == i; j++) {
			if (side[j] == i)
				names[n_names++] =
				    term_atom(a, json_get_str(json_array_get(list, j), "name"));
		}
		if (n_names > 0)
			sides[n_sides++] = term_list(a, names, n_names);
	}
	return ok_tuple(call, term_list(a, sides, n_sides));
}

static const struct term *is_split(struct api_call *call, const json_t *status)
{
	size_t side[MEMBERS_MAX];
	const size_t n = find_partitions(status, side);
	bool split = false;

	for (size_t i = 0; i < n; i++)
		split |= side[i] != 0;
	return bool_atom(call, split);
}

static const struct term *get_upstream_config(struct api_call *call, const json_t *status)
{
	const json_t *config = json_object_get(status, "upstream_config");
	const size_t len = json_dumpb(config, NULL, 0, JSON_COMPACT);
	char *text = arena_alloc(&call->arena, len + 1);

	if (text == NULL)
		return NULL;
	(void)json_dumpb(config, text, len, JSON_COMPACT);
	return ok_tuple(call, term_binary(&call->arena, text, len));
}

static const struct {
	const char *function;
	status_query_fn build_reply;
} status_queries[] = {
    {"get_status", get_status},
    {"get_voters", get_voters},
    {"get_standbys", get_standbys},
    {"is_member", is_member},
    {"get_leader", get_leader},
    {"is_leader", is_leader},
    {"has_quorum", has_quorum},
    {"get_state", get_state},
    {"get_side", get_side},
    {"get_partitions", get_partitions},
    {"is_split", is_split},
    {"get_digest", get_digest},
    {"configuration", get_upstream_config},
};

static void api_cluster_query(struct api_host *host, struct api_call *call)
{
	const struct term *value = NULL;
	json_auto_t *status = NULL;
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);
	size_t i = 0;

	while (strcmp(status_queries[i].function, call->entry->function) != 0) {
		i++;
		assert(i < sizeof status_queries / sizeof status_queries[0]);
	}
	host->ops->status(host->arg, &b);
	status = buf_status(&b) != ST_OK ? NULL : json_parse(buf_view(&b));
	if (status != NULL)
		value = status_queries[i].build_reply(call, status);
	if (value == NULL)
		api_raise(call, NULL);
	else
		api_reply(call, value);
}

/* --- erlmcp_cluster_sync:is_in_sync/0 ------------------------------------------------- */

static void on_sync_report(void *arg, const struct sync_report *r)
{
	struct api_call *call = arg;
	bool in_sync = r != NULL && r->n > 0 && r->unconfirmed_us == 0;

	for (size_t i = 0; in_sync && i < r->n; i++) {
		struct sync_summary stats;

		if (r->nodes[i].replied)
			sync_summarize(r, &r->nodes[i], &stats);
		in_sync = r->nodes[i].replied && stats.lag == 0;
	}
	api_reply(call, bool_atom(call, in_sync));
}

static void api_is_in_sync(struct api_host *host, struct api_call *call)
{
	core_query_progress(host->core, on_sync_report, call);
}

/* clang-format off */
const struct api_entry api_cluster_functions[] = {
    {"erlmcp_cluster_membership", "get_status", 0, "", .handler = api_cluster_query,
     .doc = "Returns {ok, Map} with the node state, members, quorum, reachability and alarms.",
     .details = "Equivalent to `erlmcp-admin cluster status --json` (doc/reference/status-json.md).",
     .example = "erlmcp_cluster_membership:get_status().",
     .runbook = "RB-008, Step 1: Verify Partition Status"},
    {"erlmcp_cluster_membership", "is_member", 1, "Node", .handler = api_cluster_query,
     .doc = "Returns true if Node is a cluster member.",
     .details = "Uses the latest configuration, regardless of whether Node is reachable.",
     .example = "erlmcp_cluster_membership:is_member('erlmcp@node2')."},
    {"erlmcp_cluster_membership", "get_voters", 0, "", .handler = api_cluster_query,
     .doc = "Returns {ok, [Node]} with the voting members.",
     .details = "Only voters count toward the quorum.",
     .example = "erlmcp_cluster_membership:get_voters()."},
    {"erlmcp_cluster_membership", "get_standbys", 0, "", .handler = api_cluster_query,
     .doc = "Returns {ok, [Node]} with the non-voting members.",
     .details = "A standby replicates all data and is promoted when a voter stays unreachable.",
     .example = "erlmcp_cluster_membership:get_standbys()."},
    {"erlmcp_cluster_coordinator", "get_leader", 0, "", .handler = api_cluster_query,
     .doc = "Returns the leader as {ok, Node}, or {error, no_leader}.",
     .details = "This is the node's local view. Use get_state/0 to check whether a quorum confirms it.",
     .example = "erlmcp_cluster_coordinator:get_leader().",
     .runbook = "RB-010, Scenario 2: Split-Brain Detected"},
    {"erlmcp_cluster_coordinator", "is_leader", 0, "", .handler = api_cluster_query,
     .doc = "Returns true if this node is the leader.",
     .details = "Based on this node's local view.",
     .example = "erlmcp_cluster_coordinator:is_leader()."},
    {"erlmcp_cluster_coordinator", "has_quorum", 0, "", .handler = api_cluster_query,
     .doc = "Returns true if a majority of the voters is reachable.",
     .details = "A voter counts only if it is reachable in both directions.",
     .example = "erlmcp_cluster_coordinator:has_quorum().",
     .runbook = "RB-008, Minority Partition Detection"},
    {"erlmcp_cluster_coordinator", "get_state", 0, "", .handler = api_cluster_query,
     .doc = "Returns the state of this node as {ok, State}.",
     .details = "State is forming, syncing, serving, degraded (serving with a member unavailable), fenced or stopped.",
     .example = "erlmcp_cluster_coordinator:get_state().",
     .runbook = "RB-008, Step 1: Verify Partition Status"},
    {"erlmcp_cluster_sync", "is_in_sync", 0, "", .handler = api_is_in_sync,
     .doc = "Returns true if no member is lagging.",
     .details = "Every member must respond and must have applied all committed entries.",
     .example = "erlmcp_cluster_sync:is_in_sync().",
     .runbook = "RB-010, State Synchronization"},
    {"erlmcp_session_ha", "get_digest", 0, "", .handler = api_cluster_query,
     .doc = "Returns {ok, Map} with this node's state digest, log index and last consistency check.",
     .details = "Members at the same index have the same digest. The audit field shows when the digests were last compared.",
     .example = "erlmcp_session_ha:get_digest().",
     .runbook = "RB-010, Health Checks"},
    {"erlmcp_split_brain_detector", "get_side", 0, "", .handler = api_cluster_query,
     .doc = "Returns this node's side of a partition as {ok, majority | minority | unknown}.",
     .details = "Only the majority side may continue to serve requests.",
     .example = "erlmcp_split_brain_detector:get_side().",
     .runbook = "RB-008, Step 1: Verify Partition Status"},
    {"erlmcp_split_brain_detector", "get_partitions", 0, "", .handler = api_cluster_query,
     .doc = "Returns {ok, [[Node]]} with one list of members per partition.",
     .details = "Members share a partition if they are connected in both directions, directly or through other members. Based on the reports this node has received.",
     .example = "erlmcp_split_brain_detector:get_partitions().",
     .runbook = "RB-010, Step 2: Identify Partition Type"},
    {"erlmcp_split_brain_detector", "is_split", 0, "", .handler = api_cluster_query,
     .doc = "Returns true if the cluster is partitioned.",
     .details = "Based on the reachability reports this node has received.",
     .example = "erlmcp_split_brain_detector:is_split().",
     .runbook = "RB-010, Step 2: Identify Partition Type"},
    {"erlmcp_upstreams", "configuration", 0, "", .handler = api_cluster_query,
     .doc = "Returns {ok, Text} with the digest and any load error of this node's upstream file as JSON.",
     .details = "Used by `erlmcp-admin upstreams`.",
     .example = "erlmcp_upstreams:configuration()."},
    {0},
};
/* clang-format on */
