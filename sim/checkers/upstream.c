/* Checks of the state that upstream servers keep for their clients. */
#include <inttypes.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/mcp_client.h"
#include "sim/workloads/mcp_server.h"

enum {
	RELOAD_US = 8000000
}; /* even a node that was paused has reloaded the file after this long */

/* Without faults, an owner has recorded a note as sent after this time and these round trips. */
enum { NOTE_COMMIT_US = 200000, NOTE_COMMIT_ROUND_TRIPS = 3 };

void check_server_call(struct sim_server *server, uint64_t call)
{
	const struct ledger_entry *entry = tools_ledger_entry(server->world, call);

	if (entry->upstream != server->upstream ||
	    (server->owner != 0 && entry->owner != server->owner))
		world_fail(server->world, CHECK_CALL_ISOLATED,
		           "call %" PRIu64 " reached server %" PRIu64 ", which is not its client's",
		           call, server->id);
	server->owner = entry->owner;
}

void check_second_process(const struct node *node, const struct node *other, unsigned upstream)
{
	if (other != node && !other->untrusted_clock && !node->untrusted_clock)
		world_fail(node->world, CHECK_SINGLE_PROCESS,
		           "%s starts u%u, which is still running on %s", node->name, upstream + 1,
		           other->name);
}

/* A reminder after a large result does not count. */
static bool has_new_note(const json_t *result)
{
	const json_t *content = json_object_get(result, "content");
	const json_t *block;
	size_t i;

	json_array_foreach (content, i, block) {
		if (strstr(json_get_str(block, "text"), "was restarted earlier") != NULL)
			return false;
	}
	return json_array_size(content) > 1;
}

void check_upstream_notes_tick(struct world *w)
{
	const int64_t recorded_us =
	    w->now_us - NOTE_COMMIT_US - NOTE_COMMIT_ROUND_TRIPS * (int64_t)w->plan.rtt_ms * 1000;

	if (check_all_nodes_healthy(w))
		return;
	QUEUE_EACH (struct sim_server, server, &w->upstreams->servers, link) {
		if (server->noted_us != 0 && server->noted_us >= recorded_us)
			server->note_in_doubt = true;
	}
}

/* If an HTTP session loses its state at the moment when it changes owners, the note may be repeated
 * (doc/concepts/limitations.md). That takes a fault before the old owner has recorded the note as
 * sent, and each change of owners excuses only one repetition. */
static void check_repeated_note(const struct tool_call *t, struct sim_server *server)
{
	if (!server->note_in_doubt || !server->changed_owner)
		world_fail(t->caller->world, CHECK_CALL_MEMORY,
		           "call %" PRIu64 " reported lost state, but still used server %" PRIu64,
		           t->number, server->id);
	server->note_in_doubt = false;
	server->changed_owner = false;
}

/* The note goes with the first response of the new server, which may not reach any client. */
static void check_state_loss_note(const struct tool_call *t, struct sim_server *server,
                                  bool has_note)
{
	struct world *w = t->caller->world;

	if (has_note && server->id == t->previous_server)
		check_repeated_note(t, server);
	if (!has_note && server->id != t->previous_server && server->responses == 1)
		world_fail(w, CHECK_CALL_MEMORY,
		           "call %" PRIu64 " used server %" PRIu64 " instead of %" PRIu64
		           " without reporting lost state",
		           t->number, server->id, t->previous_server);
}

/* An HTTP session ends only with a crash of its server or a reload, whatever happens to nodes. */
static void check_replacement(const struct tool_call *t, const struct sim_server *previous)
{
	struct world *w = t->caller->world;
	const struct sim_upstream *upstream = &w->upstreams->list[previous->upstream];

	if (w->plan.upstreams[previous->upstream].http && upstream->removals == 0 &&
	    (upstream->state_reset_us == 0 ||
	     upstream->state_reset_us + RELOAD_US < previous->started_us))
		world_fail(w, CHECK_UPSTREAM_SESSION,
		           "call %" PRIu64 " did not continue HTTP session %" PRIu64 ", which %s",
		           t->number, previous->id,
		           previous->stopped ? "a node has deleted" : "still exists");
}

void check_upstream_result(const struct tool_call *t, const json_t *result)
{
	struct world *w = t->caller->world;
	const struct ledger_entry *entry = tools_ledger_entry(w, t->number);
	const enum plan_state state = w->plan.upstreams[entry->upstream].state;
	const json_t *id = json_object_get(json_object_get(result, "structuredContent"), "server");
	struct sim_server *server = sim_server_find(w, (uint64_t)json_integer_value(id));
	struct sim_server *previous;

	if (has_new_note(result))
		server->noted_us = w->now_us;
	/* A repeated request may be answered with the first one's result. */
	if (state == PLAN_STATE_SHARED || entry->requested > 1)
		return;
	t->caller->servers[entry->upstream] = server->id;
	if (server->replaced_us != 0 && server->replaced_us < t->started_us)
		world_fail(w, CHECK_CALL_MEMORY,
		           "call %" PRIu64 " used server %" PRIu64
		           " after a client had seen its replacement",
		           t->number, server->id);
	if (t->previous_server == 0)
		return;
	if (state != PLAN_STATE_CLUSTER)
		check_state_loss_note(t, server, has_new_note(result));
	previous = sim_server_find(w, t->previous_server);
	if (previous == server || previous->replaced_us != 0)
		return;
	previous->replaced_us = w->now_us;
	check_replacement(t, previous);
}

void check_response_part(struct world *w, const struct sim_http_part *part)
{
	if (strstr(part->bytes, SIM_UPSTREAM_SESSION) != NULL ||
	    strstr(part->session, SIM_UPSTREAM_SESSION) != NULL)
		world_fail(w, CHECK_UPSTREAM_SESSION, "a client received an upstream's session ID");
}
