#include "sim/workloads/applier.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/revision/store.h"
#include "mcp/catalog.h"
#include "sim/environment/endpoint.h"
#include "sim/environment/process.h"
#include "sim/workloads/denied_user.h"
#include "sim/workloads/mcp_client.h"
#include "upstream/provider/jsonc.h"
#include "upstream/provider/provider.h"

enum {
	APPLIERS = 3,
	PROBES = 4,
	COMMITS_MAX = 1024,
	ROUND_MAX_US = 800000,
	REQUEST_PERCENT = 20, /* chance per tick that an idle connection sends a request */
	REQUEST_TIMEOUT_US = 2000000,
	PADDING_USERS = 700, /* make the rules longer than one chunk */
};

#define OPERATOR_TOOL "erlmcp_probe" /* the prefix reserves it for operators */

struct commit {
	struct appliers *all;
	struct node *node; /* NULL once it has returned */
	uint64_t number;
	bool rejected;
};

struct role_probe {
	struct sim_http_conn conn;
	bool calls;        /* instead of listing */
	uint64_t revision; /* the latest that was known to be committed when it was sent */
	int64_t sent_us;
};

struct appliers {
	struct world *world;
	struct prng random;
	int64_t round_us;
	uint64_t committed; /* the highest number known to be */
	uint64_t proposed;
	size_t n_commits;
	struct commit commits[COMMITS_MAX];            /* the index is the author */
	const struct commit *winners[COMMITS_MAX + 1]; /* by number */
	struct role_probe probes[PROBES];
};

static bool grants_role(uint64_t revision)
{
	return revision % 2 == 1;
}

static void run_operator_tool(struct provider *provider, struct call *call)
{
	static const char result[] = "{\"content\":[]}";

	(void)provider;
	call_complete(call, (struct bytes_view){(const uint8_t *)result, sizeof result - 1});
}

enum status appliers_register_tool(struct catalog *catalog)
{
	static struct provider provider = {.start = run_operator_tool};
	json_auto_t *definition =
	    json_pack("{s:s, s:{s:s}, s:{s:b}}", "name", OPERATOR_TOOL, "inputSchema", "type",
	              "object", "annotations", "readOnlyHint", true);
	const struct catalog_entry_spec spec = {
	    .kind = CATALOG_TOOL, .provider = &provider, .definition = definition};
	char error[SCHEMA_REASON_MAX];

	return catalog_add(catalog, &spec, error);
}

/* --- Clients --------------------------------------------------------------------------------- */

static void send_probe(struct appliers *all, struct role_probe *probe)
{
	const bool calls = world_chance(&all->random, 40);
	char body[512];
	const struct sim_http_request request = {.http_method = HTTP_METHOD_POST,
	                                         .version = mcp_version_name(MCP_2026_07_28),
	                                         .method = calls ? "tools/call" : "tools/list",
	                                         .name = calls ? OPERATOR_TOOL : NULL,
	                                         .body = body};

	(void)snprintf(
	    body, sizeof body,
	    "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"%s\",\"params\":{\"name\":\"%s\","
	    "\"_meta\":{\"%s\":\"%s\",\"%s\":{}}}}",
	    request.method, OPERATOR_TOOL, MCP_META("protocolVersion"), request.version,
	    MCP_META("clientCapabilities"));
	sim_http_close(&probe->conn);
	probe->calls = calls;
	probe->revision = all->committed;
	probe->sent_us = all->world->now_us;
	sim_http_send(&probe->conn, &request);
}

static void on_probe_response(struct sim_http_conn *conn, const struct sim_http_part *part)
{
	const struct role_probe *probe = CONTAINER_OF(conn, struct role_probe, conn);
	struct world *w = conn->world;
	const bool granted = probe->calls || strstr(part->bytes, OPERATOR_TOOL) != NULL;

	if (w->appliers->proposed != probe->revision || strstr(part->bytes, "\"result\"") == NULL)
		return;
	w->stats.calls[SIM_CALL_REVISION_CHECKED]++;
	if (granted != grants_role(probe->revision))
		world_fail(w, CHECK_WITHDRAWN, "a %s %s the operator role after revision %" PRIu64,
		           probe->calls ? "call" : "list", granted ? "has" : "lacks",
		           probe->revision);
}

/* --- Commits --------------------------------------------------------------------------------- */

static void record_winner(struct appliers *all, const struct commit *commit, uint64_t number)
{
	if (commit->rejected || commit->number != number)
		world_fail(all->world, CHECK_REVISION,
		           "revision %" PRIu64 " was rejected or has another base", number);
	else if (all->winners[number] != NULL && all->winners[number] != commit)
		world_fail(all->world, CHECK_REVISION, "revision %" PRIu64 " was committed twice",
		           number);
	else
		all->winners[number] = commit;
	if (number > all->committed)
		all->committed = number;
}

static void on_committed(void *arg, enum status st, uint64_t number)
{
	struct commit *commit = arg;
	struct appliers *all = commit->all;
	struct node *node = commit->node;

	commit->node = NULL;
	if (node->dead || all->world->failed)
		return;
	world_trace(all->world, node, "session", "revision %" PRIu64 ": %s", commit->number,
	            status_text(st));
	commit->rejected = st != ST_OK && st != ST_UNKNOWN;
	all->world->stats.calls[SIM_CALL_REVISION_LOST] += st == ST_REFUSED;
	if (st != ST_OK)
		return;
	all->world->stats.calls[SIM_CALL_REVISION]++;
	record_winner(all, commit, number);
	for (unsigned i = 0; i < PROBES; i++)
		send_probe(all, &all->probes[i]);
}

/* A node's history, however stale, has only winners, and all of their parts. */
static void check_history(struct appliers *all, const struct gateway *gw)
{
	json_t *history = revision_history(gw);
	json_t *entry;
	size_t i;

	json_array_foreach (history, i, entry) {
		const uint64_t number =
		    (uint64_t)json_integer_value(json_object_get(entry, "number"));
		const char *author = json_string_value(json_object_get(entry, "author"));

		record_winner(all, &all->commits[strtoul(author, NULL, 10)], number);
		if (i != 0 && i != json_array_size(history) - 1)
			continue;
		for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
			json_t *document;

			if (revision_read(gw, number, part, &document) != ST_OK)
				world_fail(all->world, CHECK_REVISION,
				           "revision %" PRIu64 " is unreadable", number);
			json_decref(document);
		}
	}
	json_decref(history);
}

static json_t *new_rules(const struct plan *plan, uint64_t number, bool padded)
{
	json_t *users = json_pack("[s]", "*");

	if (plan->denials)
		(void)json_array_append_new(users, json_string("!" SIM_USER_EXCLUDED "*"));
	if (plan->denials && !grants_role(number))
		(void)json_array_append_new(users, json_string("!" SIM_USER_WITHDRAWN "*"));
	for (unsigned i = 0; padded && i < PADDING_USERS; i++)
		(void)json_array_append_new(users, json_sprintf("%0100u", i));
	return json_pack("{s:[{s:o, s:b, s:b, s:[s], s:o*}]}", "rules", "users", users, "anonymous",
	                 true, "token", true, "upstreams", "*", "operator",
	                 grants_role(number) ? json_true() : NULL);
}

static void start_commit(struct appliers *all, struct node *node, struct gateway *gw)
{
	struct commit *commit = &all->commits[all->n_commits];
	char text[256];
	json_t *servers = all->world->plan.n_upstreams == 0
	                      ? NULL
	                      : jsonc_load_file("/servers.json", text, sizeof text);
	json_t *rules =
	    new_rules(&all->world->plan, all->committed + 1, world_chance(&all->random, 5));

	(void)snprintf(text, sizeof text, "%zu", all->n_commits++);
	*commit = (struct commit){.all = all, .node = node, .number = all->committed + 1};
	all->proposed = commit->number;
	revision_commit(gw,
	                &(struct revision_proposal){
	                    .base = all->committed, .parts = {servers, rules}, .author = text},
	                on_committed, commit);
	json_decref(servers);
	json_decref(rules);
}

static void start_round(struct appliers *all)
{
	struct world *w = all->world;

	all->round_us = w->now_us + prng_range(&all->random, 0, ROUND_MAX_US);
	for (unsigned i = 0; i < APPLIERS && all->n_commits < COMMITS_MAX; i++) {
		struct node *n = &w->nodes[prng_next(&all->random) % w->n];

		if (n->state != PROCESS_UP || n->paused || n->is_foreign || process_is_stalled(n) ||
		    endpoint_gateway(n) == NULL)
			continue;
		check_history(all, endpoint_gateway(n));
		if (w->now_us < w->plan.length_us)
			start_commit(all, n, endpoint_gateway(n));
	}
}

bool appliers_have_committed(const struct world *w)
{
	return w->appliers->committed != 0;
}

void appliers_tick(struct world *w)
{
	struct appliers *all = w->appliers;

	if (w->plan.revisions && w->now_us >= all->round_us)
		start_round(all);
	for (unsigned i = 0; all->committed != 0 && w->now_us < w->plan.length_us && i < PROBES;
	     i++) {
		struct role_probe *probe = &all->probes[i];

		if (sim_http_is_idle(&probe->conn)
		        ? world_chance(&all->random, REQUEST_PERCENT)
		        : w->now_us - probe->sent_us > REQUEST_TIMEOUT_US)
			send_probe(all, probe);
	}
}

struct appliers *appliers_new(struct world *w)
{
	struct appliers *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->world = w;
	all->random = world_derive_prng(w->plan.seed, 131);
	for (unsigned i = 0; i < PROBES; i++)
		all->probes[i].conn = (struct sim_http_conn){
		    .on_part = on_probe_response, .world = w, .balancer = BALANCER_TCP};
	return all;
}

void appliers_free(struct appliers *all)
{
	for (unsigned i = 0; i < PROBES; i++)
		sim_http_close(&all->probes[i].conn);
	free(all);
}
