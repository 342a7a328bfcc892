/* erlmcp_recovery: split-brain recovery. Reports local state without contacting peers, so that an
 * operator can compare both clusters, and lets this node abandon its cluster. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "node/api/api.h"
#include "node/api/functions.h"
#include "node/api/host.h"
#include "replication/store/content.h"

enum {
	PAGE_MAX = 500,  /* items per reply; delays heartbeats no more than a read does */
	HEX64_SIZE = 17, /* 16 hexadecimal digits and a NUL */
};

static const struct term *hex_term(struct arena *a, uint64_t v)
{
	char text[HEX64_SIZE];

	(void)snprintf(text, sizeof text, "%016" PRIx64, v);
	return term_binary(a, text, HEX64_SIZE - 1);
}

static const struct term *member_names(struct api_host *host, struct arena *a)
{
	struct cluster_status *status = arena_alloc(a, sizeof *status);
	const struct term *names[MEMBERS_MAX];
	struct raft_view raft;
	size_t n = 0;
	size_t i;

	if (status == NULL)
		return NULL;
	core_status(host->core, status, &raft);
	for (i = 0; i < status->n_members; i++) {
		if (status->members[i].member)
			names[n++] = term_atom(a, status->members[i].name);
	}
	return term_list(a, names, n);
}

static void api_recovery_summary(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	const struct store *s = core_store(host->core);
	const struct term *parts[5];

	parts[0] = hex_term(a, core_identity(host->core)->cluster_id);
	parts[1] = term_int(a, (int64_t)store_index(s));
	parts[2] = term_int(a, (int64_t)store_session_count(s));
	parts[3] = hex_term(a, store_digest(s));
	parts[4] = member_names(host, a);
	if (parts[4] == NULL)
		api_raise(call, NULL);
	else
		api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_tuple(a, parts, 5)));
}

/* One page of session digests. */
struct page {
	struct arena *arena;
	const struct term *items[PAGE_MAX];
	size_t n;
};

static void add_item(void *arg, const struct session_id *id, uint64_t digest)
{
	struct page *p = arg;
	char text[SESSION_ID_STR_SIZE];

	assert(p->n < PAGE_MAX);
	session_id_format(id, text);
	p->items[p->n++] =
	    term_tuple2(p->arena, term_binary(p->arena, text, SESSION_ID_STR_SIZE - 1),
	                hex_term(p->arena, digest));
}

static void api_recovery_contents(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	struct session_id after;
	const bool first = term_is_atom(call->args[1], "first");
	struct page *p = arena_alloc(a, sizeof *p);
	char text[SESSION_ID_STR_SIZE];
	size_t len;

	if (p == NULL) {
		api_raise(call, NULL);
		return;
	}
	if (!term_is_atom(call->args[0], "sessions") ||
	    (!first && (term_text(call->args[1], text, sizeof text, &len) != ST_OK ||
	                session_id_parse(text, len, &after) != ST_OK))) {
		api_badarg(call);
		return;
	}
	p->arena = a;
	p->n = 0;
	(void)content_hash_page(core_store(host->core), first ? NULL : &after, PAGE_MAX, add_item,
	                        p);
	api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_list(a, p->items, p->n)));
}

static void api_abandon_cluster(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	char expected[HEX64_SIZE];
	char reason[HEX64_SIZE + 32];
	char text[HEX64_SIZE];
	size_t len;

	(void)snprintf(expected, sizeof expected, "%016" PRIx64,
	               core_identity(host->core)->cluster_id);
	if (term_text(call->args[0], text, sizeof text, &len) != ST_OK ||
	    strcmp(text, expected) != 0) {
		api_error(call,
		          term_tuple2(a, term_atom(a, "refused"),
		                      term_string(a, "this node belongs to a different cluster")));
		return;
	}
	log_line(host->log, LOG_WARNING,
	         "Abandoning cluster %s at an operator's request: this node will move its data "
	         "aside and wait to be added to another cluster",
	         text);
	(void)snprintf(reason, sizeof reason, "cluster %s was abandoned", text);
	api_reply(call, term_atom(a, "ok"));
	host->ops->abandon_cluster(host->arg, reason);
}

/* clang-format off */
const struct api_entry api_recovery_functions[] = {
    {"erlmcp_recovery", "summary", 0, "", .handler = api_recovery_summary,
     .doc = "Returns {ok, {Cluster, Index, Sessions, Digest, Members}} from local state, which may be stale.",
     .details = "Used by `erlmcp-admin cluster resolve` to compare two clusters.",
     .example = "erlmcp_recovery:summary()."},
    {"erlmcp_recovery", "contents", 2, "sessions, After", .handler = api_recovery_contents,
     .doc = "Returns {ok, [{Id, Digest}]} with one page of this node's sessions. After is the last ID of the previous page, or the atom first.",
     .details = "Used by `erlmcp-admin cluster resolve` to compare two clusters.",
     .example = "erlmcp_recovery:contents(sessions, first)."},
    {"erlmcp_recovery", "give_up", 1, "Cluster", .handler = api_abandon_cluster, .is_intervention = true,
     .doc = "If this node belongs to Cluster, moves its data aside and waits to be added to another cluster. Returns ok.",
     .details = "The old data is not deleted.",
     .example = "erlmcp_recovery:give_up(<<\"d1d9b06528a7371b\">>).",
     .runbook = "RB-010, Scenario 2: Split-Brain Detected"},
    {0},
};
/* clang-format on */
