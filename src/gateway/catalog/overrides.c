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
	json_t *overrides; /* owned */
	unsigned changed;  /* bit (1 << kind) for each list that differs from the stored one */
};

static void finish(struct override_write *w, enum status st)
{
	/* At shutdown, instances and their calls are being freed. */
	if (st != ST_CLOSED && !w->gateway->closing)
		upstream_overrides_stored(w->key.provider, &w->key.affinity, w->is_lister,
		                          st != ST_OK);
	json_decref(w->overrides);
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

static bool member_differs(const json_t *a, const json_t *b, const char *key)
{
	return json_object_get(a, key) != json_object_get(b, key) &&
	       json_equal(json_object_get(a, key), json_object_get(b, key)) != 1;
}

static unsigned compare_generation(const json_t *before, const json_t *after)
{
	unsigned changed = member_differs(before, after, OVERRIDES_HINTS) ? 1U << CATALOG_TOOL : 0;

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		if (member_differs(before, after, catalog_kind_name(kind)) ||
		    member_differs(before, after, upstream_list_home_key(kind)))
			changed |= 1U << catalog_notified_kind(kind);
	}
	return changed;
}

static unsigned find_changes(const json_t *overrides, struct bytes_view stored_text)
{
	json_auto_t *stored = overrides_load(stored_text);

	return compare_generation(stored, overrides) |
	       compare_generation(json_object_get(stored, "modern"),
	                          json_object_get(overrides, "modern"));
}

static void restore_member(json_t *overrides, const json_t *stored, const char *key)
{
	json_t *value = json_object_get(stored, key);

	(void)json_object_del(overrides, key);
	if (value != NULL)
		(void)json_object_set(overrides, key, value);
}

static void restore_generation(json_t *overrides, const json_t *stored)
{
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		if (!json_is_null(json_object_get(overrides, catalog_kind_name(kind))))
			continue;
		restore_member(overrides, stored, catalog_kind_name(kind));
		restore_member(overrides, stored, upstream_list_home_key(kind));
		if (kind == CATALOG_TOOL)
			restore_member(overrides, stored, OVERRIDES_HINTS);
	}
}

/* Replace each list that the instance does not know, which is null, with the stored one. */
static void restore_unknown_lists(json_t *overrides, struct bytes_view stored_text)
{
	json_auto_t *stored = overrides_load(stored_text);

	restore_generation(overrides, stored);
	restore_generation(json_object_get(overrides, "modern"), json_object_get(stored, "modern"));
	if (json_object_size(json_object_get(overrides, "modern")) == 0)
		(void)json_object_del(overrides, "modern");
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
	if (json_object_size(w->overrides) == 0) {
		state_unset(state, &w->write, &key);
		return;
	}
	rpc_put_value(&text, w->overrides);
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
	restore_unknown_lists(w->overrides, stored.value);
	/* A former owner must not overwrite the lists of its successor. */
	if (w->is_lister || placement_is_current(w->gateway, &w->key, session))
		w->changed = find_changes(w->overrides, stored.value);
	if (w->changed != 0)
		write_overrides(w, &stored);
	else
		finish(w, ST_OK);
}

bool overrides_store(struct gateway *gw, struct provider *p, const struct affinity_key *key,
                     bool is_lister, const json_t *overrides)
{
	struct override_write *w;

	if (gw->closing)
		return false;
	w = xcalloc(1, sizeof *w);
	w->gateway = gw;
	w->is_lister = is_lister;
	w->key = placement_key_of_instance(p, key);
	w->overrides = json_deep_copy(overrides);
	w->write.id = w->key.session.id;
	w->read.on_reply = on_read;
	frontend_read_session(gw->frontend, &w->read, &w->write.id, MCP_KEY_PREFIX, 0);
	return true;
}
