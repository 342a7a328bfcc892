/* Stores the overrides of a client's own upstream instance (upstream/catalog.h) in the session that
 * also holds the instance's placement. Every entry node reads that session anyway.
 *
 * The stored value is read first. That avoids a write in the usual case of no overrides, and tells
 * which lists change for the client, even if an earlier owner stored them. */
#include "gateway/catalog/overrides.h"

#include <stdlib.h>

#include "gateway/catalog/changes.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/placement/placement.h"
#include "lib/base/alloc.h"
#include "upstream/catalog.h"

struct override_write {
	struct replica_request read;
	struct state_write write;
	struct gateway *gateway;
	struct placement_key key;
	bool is_lister;
	struct overrides overrides;
	unsigned changed; /* bit (1 << kind) for each list that differs from the stored one */
};

static void finish(struct override_write *w, enum status st)
{
	/* At shutdown, instances and their calls are being freed. */
	if (st != ST_CLOSED && !w->gateway->closing)
		upstream_overrides_stored(w->key.provider, &w->key.affinity, w->is_lister,
		                          st != ST_OK);
	overrides_close(&w->overrides);
	free(w);
}

static void notify_client(const struct override_write *w)
{
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		if ((w->changed & 1U << kind) != 0)
			catalog_change_publish(w->gateway, w->key.provider, &w->key.affinity,
			                       json_pack("{s:s}", "list", catalog_kind_name(kind)));
	}
}

static void on_written(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct override_write *w = CONTAINER_OF(write, struct override_write, write);

	/* With an unknown outcome, the retry may find nothing left to change. */
	if (st != ST_CLOSED && !w->gateway->closing && (st != ST_OK || reply->result == RESULT_OK))
		notify_client(w);
	if (st == ST_OK && reply->result != RESULT_OK && reply->result != RESULT_NOT_FOUND &&
	    reply->result != RESULT_CONFLICT)
		gateway_log_warning(w->gateway, w->key.provider, "cannot store a client's lists",
		                    store_result_text(reply->result));
	finish(w, st == ST_OK && reply->result == RESULT_CONFLICT ? ST_AGAIN : st);
}

static bool values_differ(const json_t *a, const json_t *b)
{
	return a != b && json_equal(a, b) != 1;
}

/* Replace each list that is LIST_UNCHANGED with the stored one. Returns a bit for each list that
 * then differs for the client. */
static unsigned reconcile_lists(struct list_set *lists, const struct list_set *stored)
{
	unsigned changed = 0;

	if (lists->kinds[CATALOG_TOOL].state == LIST_UNCHANGED)
		list_value_replace(&lists->hints, stored->hints);
	if (values_differ(lists->hints, stored->hints))
		changed |= 1U << CATALOG_TOOL;
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const struct list *before = &stored->kinds[kind];
		struct list *list = &lists->kinds[kind];

		if (list->state == LIST_UNCHANGED)
			list_replace(list, *before);
		if (values_differ(list->items, before->items) ||
		    values_differ(list->home, before->home))
			changed |= 1U << catalog_notified_kind(kind);
	}
	return changed;
}

static unsigned reconcile_overrides(struct overrides *overrides, struct bytes_view stored_text)
{
	struct overrides stored;
	unsigned changed = 0;

	(void)overrides_decode(stored_text, &stored);
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++)
		changed |= reconcile_lists(&overrides->generations[gen], &stored.generations[gen]);
	overrides_close(&stored);
	return changed;
}

static void write_overrides(struct override_write *w, const struct ipc_key *stored)
{
	char name[SESSION_KEY_MAX];
	const struct command_key key = {
	    .bytes = (const uint8_t *)name,
	    .len = upstream_key_name(MCP_KEY_LISTS, upstream_name(w->key.provider), name),
	    .conditional = true,
	    .expected = stored->revision};
	struct state *state = frontend_state(w->gateway->frontend);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	w->write.done = on_written;
	if (overrides_are_empty(&w->overrides)) {
		state_unset(state, &w->write, &key);
		return;
	}
	overrides_encode(&text, &w->overrides);
	if (buf_status(&text) == ST_OK)
		state_put(state, &w->write, &key, buf_view(&text));
	else
		finish(w, ST_NOMEM);
}

static void on_session_created(struct state_write *write, enum status st,
                               const struct store_reply *reply)
{
	struct override_write *w = CONTAINER_OF(write, struct override_write, write);

	if (st != ST_OK || w->gateway->closing ||
	    (reply->result != RESULT_OK && reply->result != RESULT_EXISTS)) {
		finish(w, st);
		return;
	}
	w->write = (struct state_write){.id = w->key.session.id};
	frontend_read_session(w->gateway->frontend, &w->read, &w->write.id, MCP_KEY_PREFIX, 0);
}

static void on_read(struct replica_request *read, const struct ipc_reply *reply)
{
	struct override_write *w = CONTAINER_OF(read, struct override_write, read);
	struct ipc_session session;
	struct ipc_key stored;

	if (reply->outcome == IPC_NO_SESSION && w->is_lister && w->key.affinity.is_principal) {
		w->write.done = on_session_created;
		gateway_create_internal_session(w->gateway, &w->write, NULL, NULL,
		                                INTERNAL_SESSION_TTL_MS);
		return;
	}
	if (reply->outcome != IPC_DONE || ipc_decode_session(reply, &session) != ST_OK) {
		finish(w, reply->outcome == IPC_REJECTED ? reply->st : ST_OK);
		return;
	}
	stored = upstream_key_find(session, MCP_KEY_LISTS, upstream_name(w->key.provider));
	/* A former owner must not overwrite the lists of its successor. */
	if (w->is_lister || placement_is_current(w->gateway, &w->key, session))
		w->changed = reconcile_overrides(&w->overrides, stored.value);
	if (w->changed != 0)
		write_overrides(w, &stored);
	else
		finish(w, ST_OK);
}

bool overrides_store(struct gateway *gw, struct provider *p, const struct affinity_key *key,
                     bool is_lister, const struct overrides *overrides)
{
	struct override_write *w;

	if (gw->closing)
		return false;
	w = xcalloc(1, sizeof *w);
	w->gateway = gw;
	w->is_lister = is_lister;
	w->key = placement_key_of_instance(p, key);
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++)
		w->overrides.generations[gen] = list_set_copy(&overrides->generations[gen]);
	w->write.id = w->key.session.id;
	w->read.on_reply = on_read;
	frontend_read_session(gw->frontend, &w->read, &w->write.id, MCP_KEY_PREFIX, 0);
	return true;
}
