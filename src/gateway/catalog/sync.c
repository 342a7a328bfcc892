/* Replicates each upstream's catalog to all nodes, as the latest event of a stream in the
 * upstream's internal session. A restarted node can thus list an upstream's tools before its
 * process runs, and every node knows the tools of an upstream that has a single cluster-wide
 * instance.
 *
 * This file also keeps such an instance running: if its owner fails, another node restarts it. */
#include "gateway/catalog/sync.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/auth/digest_key.h"
#include "gateway/catalog/changes.h"
#include "gateway/core/append.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"
#include "gateway/placement/policy.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/quarantine.h"
#include "replication/store/store.h"
#include "upstream/catalog.h"

/* Interval between reads that keep an upstream's session from expiring
 * (INTERNAL_SESSION_TTL_MS). */
enum { SESSION_REFRESH_US = 600000000 };

/* After a quarantine, the upstream has this long to replace the stored catalog, which may be what
 * crashed the node. */
enum { REPLACEMENT_WAIT_US = 30000000 };

struct catalog_sync {
	struct queue link;
	struct gateway *gateway;
	struct provider *provider;
	struct session_id session;
	bool session_known;             /* false until the gateway has its keys */
	struct replica_request read;    /* checks whether a catalog has been published */
	int64_t read_us;                /* time of the last such read, or 0 */
	struct replica_request follow;  /* waits for catalog updates */
	struct stream_cursor cursor;    /* position in the catalog stream */
	struct placement_lookup lookup; /* finds the cluster-wide instance; sets cursor.owner */
	uint64_t published;             /* event number of this node's last update, or 0 */
	bool publishing;                /* an update is being written */
	json_t *next_update;            /* to publish after that one; owned; may be NULL */
	json_t *unannounced;            /* changes by the name of their list; owned; may be NULL */
	int64_t active_us;              /* when an update was last requested or published */
	uint64_t skipped;               /* event that was ignored during a quarantine, or 0 */
	int64_t refused_us;             /* when that quarantine was last seen */
};

static struct catalog_sync *find_sync(struct gateway *gw, const struct provider *p)
{
	QUEUE_EACH (struct catalog_sync, cs, &gw->catalog_syncs, link) {
		if (cs->provider == p)
			return cs;
	}
	return NULL;
}

static struct catalog_sync *get_or_create_sync(struct gateway *gw, struct provider *p)
{
	struct catalog_sync *cs = find_sync(gw, p);

	if (cs != NULL)
		return cs;
	cs = xcalloc(1, sizeof *cs);
	cs->gateway = gw;
	cs->provider = p;
	queue_push(&gw->catalog_syncs, &cs->link);
	return cs;
}

static bool is_cluster_scoped(const struct catalog_sync *cs)
{
	return cs->provider->affinity != NULL && cs->provider->affinity->cluster_wide;
}

static void find_owner(struct catalog_sync *cs, struct failed_owner failed);
static void follow_catalog(struct catalog_sync *cs);
static void publish_next(struct catalog_sync *cs);

static bool is_refused(const struct catalog_sync *cs)
{
	return quarantine_check_upstream(cs->gateway->config.quarantine,
	                                 upstream_name(cs->provider), NULL) != NULL;
}

static void import_catalog(struct catalog_sync *cs, struct bytes_view text)
{
	INPUT_SCOPE((struct input_source){.upstream = upstream_name(cs->provider)});
	json_auto_t *lists = rpc_load(text.at, text.len);

	upstream_import_lists(cs->provider, lists);
}

static void apply_catalog_events(struct catalog_sync *cs, const struct ipc_reply *reply)
{
	struct cursor events = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;

	while (ipc_next_event(&events, &cs->cursor.after, &event)) {
		if (is_refused(cs))
			cs->skipped = cs->cursor.after;
		else
			import_catalog(cs, event);
	}
}

/* Read a skipped catalog after all if nothing has replaced it, as when only another node runs the
 * upstream. */
static void revisit_skipped_catalog(struct catalog_sync *cs, int64_t now_us)
{
	if (is_refused(cs))
		cs->refused_us = now_us;
	if (cs->skipped == 0 || now_us - cs->refused_us < REPLACEMENT_WAIT_US)
		return;
	if (cs->skipped == cs->cursor.after && !cs->publishing) {
		frontend_cancel_request(cs->gateway->frontend, &cs->follow);
		cs->cursor.after--;
	}
	cs->skipped = 0;
}

/* Handle a read of the catalog stream. catalog_sync_poll() retries failed reads on a later tick. */
static void on_catalog_events(struct replica_request *a, const struct ipc_reply *reply)
{
	struct catalog_sync *cs = CONTAINER_OF(a, struct catalog_sync, follow);

	if (reply->outcome == IPC_EVENTS) {
		apply_catalog_events(cs, reply);
		follow_catalog(cs);
	} else if (reply->outcome == IPC_OWNER_LOST) {
		find_owner(cs,
		           (struct failed_owner){.process = cs->cursor.owner, .unreachable = true});
	}
}

/* Each event has the whole catalog, so the next one replaces all that were missed. */
static void on_catalog_gap(struct replica_request *a, uint64_t after)
{
	struct catalog_sync *cs = CONTAINER_OF(a, struct catalog_sync, follow);

	cs->cursor.after = after;
	follow_catalog(cs);
}

static void follow_catalog(struct catalog_sync *cs)
{
	if (cs->publishing || cs->follow.id != 0)
		return;
	cs->active_us = frontend_now_us(cs->gateway->frontend);
	cs->cursor.session = cs->session;
	cs->cursor.stream = MCP_STREAM_CATALOG;
	cs->cursor.await_session = true;
	/* This node may not have applied its own update yet. */
	cs->cursor.confirm = cs->cursor.after != 0 && cs->cursor.after == cs->published;
	cs->cursor.owner_grace_us = INSTANCE_GRACE_US;
	cs->follow.on_reply = on_catalog_events;
	cs->follow.on_gap = on_catalog_gap;
	frontend_read_events(cs->gateway->frontend, &cs->follow, &cs->cursor);
}

static void on_owner_found(struct placement_lookup *p, uint64_t process, enum status st)
{
	struct catalog_sync *cs = CONTAINER_OF(p, struct catalog_sync, lookup);

	(void)st;
	frontend_cancel_request(cs->gateway->frontend, &cs->follow);
	cs->cursor.owner = process;
	if (process != 0 && process != cs->gateway->process)
		follow_catalog(cs);
}

static void find_owner(struct catalog_sync *cs, struct failed_owner failed)
{
	const struct placement_key key = {.provider = cs->provider};

	cs->lookup.on_complete = on_owner_found;
	placement_find(cs->gateway, &key, failed, &cs->lookup);
}

static void on_session_read(struct replica_request *a, const struct ipc_reply *reply)
{
	struct catalog_sync *cs = CONTAINER_OF(a, struct catalog_sync, read);
	struct ipc_session session;
	struct ipc_stream stream;
	bool published = false;

	if (reply->outcome == IPC_REJECTED) {
		cs->read_us = 0;
		return;
	}
	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &session) == ST_OK) {
		while (ipc_next_stream(&session, &stream))
			published = published || stream.id == MCP_STREAM_CATALOG;
	}
	if (!published || is_refused(cs))
		upstream_import_lists(cs->provider, NULL);
	if (!is_cluster_scoped(cs))
		follow_catalog(cs);
}

/* Return false while the key from which the session's ID derives is still loading. */
static bool find_session(struct catalog_sync *cs)
{
	struct gateway *gw = cs->gateway;

	if (cs->session_known)
		return true;
	if (!gw->digest_key_known) {
		digest_key_load(gw);
		return false;
	}
	cs->session = upstream_session_id(gw, upstream_name(cs->provider));
	cs->session_known = true;
	publish_next(cs);
	return true;
}

void catalog_sync_poll(struct gateway *gw, struct provider *p, bool is_local)
{
	const int64_t now_us = frontend_now_us(gw->frontend);
	struct catalog_sync *cs = get_or_create_sync(gw, p);

	if (!find_session(cs))
		return;
	/* Each tick polls the upstreams in the same order, so this brings the next one to the
	 * front. */
	queue_remove(&cs->link);
	queue_push(&gw->catalog_syncs, &cs->link);
	revisit_skipped_catalog(cs, now_us);
	/* A member of an earlier release shares descriptions by default, and would restore them. */
	if (frontend_state_version(gw->frontend) >= STATE_VERSION_0_11)
		upstream_drop_shared_descriptions(p);
	if (cs->read.id == 0 && (cs->read_us == 0 || now_us - cs->read_us >= SESSION_REFRESH_US)) {
		cs->read_us = now_us;
		cs->read.on_reply = on_session_read;
		frontend_read_session(gw->frontend, &cs->read, &cs->session, MCP_KEY_PREFIX, 1);
	}
	if (!is_cluster_scoped(cs) && cs->read.id == 0 && cs->read_us != 0)
		follow_catalog(cs);
	if (!is_cluster_scoped(cs) || cs->publishing || placement_lookup_pending(&cs->lookup))
		return;
	if (!is_local && cs->follow.id == 0)
		find_owner(cs, (struct failed_owner){0});
	else if (is_local && upstream_get_capacity(p) == UPSTREAM_START_FAILING &&
	         placement_policy_should_move(placement_policy_of(gw), p))
		/* No call would move it while it lists no tools. */
		find_owner(cs, (struct failed_owner){.process = gw->process});
}

void catalog_sync_recheck_owners(struct gateway *gw)
{
	QUEUE_EACH (struct catalog_sync, cs, &gw->catalog_syncs, link) {
		/* catalog_sync_poll() then looks up the owner again. */
		if (is_cluster_scoped(cs))
			frontend_cancel_request(gw->frontend, &cs->follow);
	}
}

/* Publishing */

/* A catalog update being written. The first update also creates the upstream's session. */
struct catalog_update {
	struct append append; /* must be the first member */
	struct state_write create_session;
	struct catalog_sync *sync;
};

static void on_session_created(struct state_write *call, enum status st,
                               const struct store_reply *reply)
{
	struct catalog_update *update = CONTAINER_OF(call, struct catalog_update, create_session);

	(void)reply;
	if (st == ST_CLOSED)
		append_free(&update->append);
	else
		append_retry(&update->append);
}

static void on_published(struct append *a, enum status st, const struct store_reply *reply)
{
	struct catalog_update *update = CONTAINER_OF(a, struct catalog_update, append);
	struct catalog_sync *cs = update->sync;

	if (st == ST_CLOSED || a->gateway->closing) {
		append_free(a);
	} else if (st == ST_OK && reply->result == RESULT_NOT_FOUND) {
		memset(&update->create_session, 0, sizeof update->create_session);
		update->create_session.id = a->target.session;
		update->create_session.done = on_session_created;
		gateway_create_internal_session(a->gateway, &update->create_session, NULL, NULL,
		                                INTERNAL_SESSION_TTL_MS);
	} else if (st != ST_OK && st != ST_INVALID) {
		append_retry(a);
	} else {
		if (st == ST_OK && reply->result == RESULT_OK)
			cs->cursor.after = cs->published = reply->detail;
		else
			gateway_log_warning(cs->gateway, cs->provider,
			                    "cannot replicate the catalog",
			                    st == ST_OK ? store_result_text(reply->result)
			                                : "its lists exceed 16 MiB");
		append_free(a);
		publish_next(cs);
	}
}

/* Updates are written one at a time, and the stream is not followed meanwhile. Earlier events are
 * superseded, and applying them would briefly undo this node's newer lists. */
static void publish_next(struct catalog_sync *cs)
{
	struct catalog_update *update = cs->next_update == NULL ? NULL : xcalloc(1, sizeof *update);

	cs->active_us = frontend_now_us(cs->gateway->frontend);
	cs->publishing = update != NULL;
	if (update == NULL)
		return;
	frontend_cancel_request(cs->gateway->frontend, &cs->follow);
	update->sync = cs;
	update->append.gateway = cs->gateway;
	update->append.target.session = cs->session;
	update->append.target.stream = MCP_STREAM_CATALOG;
	update->append.keep = 1;
	update->append.done = on_published;
	buf_init(&update->append.event, SIZE_MAX);
	rpc_put_value(&update->append.event, cs->next_update);
	json_decref(cs->next_update);
	cs->next_update = NULL;
	append_begin(&update->append);
}

void catalog_sync_publish(struct gateway *gw, struct provider *p, json_t *lists)
{
	struct catalog_sync *cs = gw->closing ? NULL : get_or_create_sync(gw, p);

	if (cs == NULL)
		return;
	json_decref(cs->next_update);
	cs->next_update = json_incref(lists);
	if (find_session(cs) && !cs->publishing)
		publish_next(cs);
}

bool catalog_sync_defer_change(struct gateway *gw, const struct provider *p, json_t *change)
{
	struct catalog_sync *cs = find_sync(gw, p);

	if (cs != NULL && cs->unannounced == NULL)
		cs->unannounced = json_object();
	return cs != NULL &&
	       json_object_set(cs->unannounced, json_opt_str(change, "list"), change) == 0;
}

void catalog_sync_announce_changes(struct gateway *gw)
{
	for (struct queue *pos = gw->catalog_syncs.next; pos != &gw->catalog_syncs;
	     pos = pos->next) {
		struct catalog_sync *cs = CONTAINER_OF(pos, struct catalog_sync, link);
		const char *list;
		json_t *change;

		if (cs->publishing)
			continue;
		json_object_foreach (cs->unannounced, list, change)
			catalog_change_notify_local(gw, change);
		(void)json_object_clear(cs->unannounced);
	}
}

bool catalog_sync_is_quiet(const struct gateway *gw, int64_t since_us)
{
	QUEUE_EACH (const struct catalog_sync, cs, &gw->catalog_syncs, link) {
		if (cs->publishing || cs->read.id != 0 || cs->active_us > since_us)
			return false;
	}
	return true;
}

void catalog_sync_close_all(struct gateway *gw)
{
	struct catalog_sync *cs;

	while ((cs = QUEUE_FIRST(struct catalog_sync, &gw->catalog_syncs, link)) != NULL) {
		placement_lookup_cancel(&cs->lookup);
		queue_remove(&cs->link);
		json_decref(cs->next_update);
		json_decref(cs->unannounced);
		free(cs);
	}
}
