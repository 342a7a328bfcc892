/* List and resource change notifications. The node that detects a change publishes it to subscribed
 * clients on all nodes (replica/changes.h). Changes that predate a client's stream are not
 * replayed; the client sees them when it requests the lists.
 *
 * A change is a JSON object with "list", "uri", "resources" (any of them may have been updated), or
 * "method" and "params". If it comes from an upstream, "upstream" is its name. If it comes from a
 * client's own instance, "session" or "principal" identifies the only recipient. "all" overrides
 * every such restriction.
 *
 * An event of the stream is a change or {"changes": [...]}. A node appends one event at a time, and
 * merges what arrives in the meantime (change_queue.h). */
#include "gateway/transport/subscriptions.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/catalog/erlang_registry.h"
#include "gateway/core/append.h"
#include "gateway/core/change_queue.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/placement/policy.h"
#include "gateway/transport/response.h"
#include "replica/changes.h"
#include "upstream/catalog.h"

static json_int_t recipient_id(const uint8_t *id)
{
	json_int_t prefix;

	memcpy(&prefix, id, sizeof prefix);
	return prefix;
}

/* --- Publishing ------------------------------------------------------------------------------ */

static void publish_next(struct gateway *gw);

static void on_published(struct append *append, enum status st, const struct store_reply *reply)
{
	struct gateway *gw = append->gateway;

	if (gw->closing || st == ST_CLOSED || st == ST_INVALID ||
	    (st == ST_OK && (reply->result == RESULT_OK || reply->result == RESULT_EVENT_LIMIT))) {
		append_free(append);
		gw->publishing_changes = false;
		if (st != ST_CLOSED)
			publish_next(gw);
		return;
	}
	if (st == ST_OK && reply->result == RESULT_NOT_FOUND) { /* this creates the session */
		changes_publish(frontend_state(gw->frontend),
		                (struct bytes_view){(const uint8_t *)"{}", 2});
	} else if (st == ST_OK && reply->result != RESULT_STALE) {
		/* The store is full, and remembers that under the request ID. Free older events. */
		append->keep = 1;
		append->request_id[0] = frontend_random(gw->frontend);
	}
	append_retry(append);
}

static void publish_next(struct gateway *gw)
{
	struct append *append;

	if (gw->publishing_changes || gw->closing || change_queue_is_empty(&gw->pending_changes))
		return;
	append = calloc(1, sizeof *append);
	if (append == NULL)
		return; /* subscriptions_tick() tries again */
	append->gateway = gw;
	append->target =
	    (struct stream_cursor){.session = changes_session, .stream = CHANGES_STREAM};
	append->keep = CHANGES_RETAINED;
	append->done = on_published;
	buf_init(&append->event, SIZE_MAX);
	change_queue_take(&gw->pending_changes, placement_policy_peers_read_batches(gw->policy),
	                  &append->event);
	gw->publishing_changes = true;
	append_begin(append);
}

void subscriptions_publish(struct gateway *gw, const struct provider *upstream,
                           const struct affinity_key *owner, json_t *change)
{
	bool complete = change != NULL;

	if (upstream != NULL)
		complete = json_object_set_new(change, "upstream",
		                               json_string(upstream_name(upstream))) == 0;
	if (complete && owner != NULL)
		complete =
		    json_object_set_new(change, owner->is_principal ? "principal" : "session",
		                        json_integer(recipient_id(owner->id))) == 0;
	if (complete)
		change_queue_add(&gw->pending_changes, change);
	else
		json_decref(change);
	publish_next(gw);
}

void subscriptions_broadcast(struct gateway *gw, const char *list, const char *uri)
{
	subscriptions_publish(gw, NULL, NULL,
	                      uri == NULL ? json_pack("{s:s}", "list", list)
	                                  : json_pack("{s:s}", "uri", uri));
}

void subscriptions_put_target(struct buf *b, const char *upstream, const char *uri)
{
	if (upstream != NULL)
		buf_printf(b, "%s", upstream);
	buf_u8(b, '\0');
	buf_printf(b, "%s", uri);
}

bool subscriptions_parse_target(struct bytes_view target, const char *upstream,
                                struct bytes_view *ret_uri)
{
	const char *name = upstream == NULL ? "" : upstream;
	const size_t skip = strlen(name) + 1;

	if (target.len < skip || memcmp(target.at, name, skip) != 0)
		return false;
	*ret_uri = (struct bytes_view){target.at + skip, target.len - skip};
	return true;
}

/* --- Notifying clients ----------------------------------------------------------------------- */

static void send_notification(struct response *r, const char *method, json_t *params)
{
	struct buf text;

	if (r->id != NULL) {
		if (params == NULL)
			params = json_object();
		(void)json_object_set_new(params, "_meta",
		                          json_pack("{s:O}", MCP_META("subscriptionId"), r->id));
	}
	buf_init(&text, SIZE_MAX);
	rpc_put_request(&text, NULL, method, params);
	if (buf_status(&text) == ST_OK)
		response_send_event(r, NULL, -1, (struct bytes_view){text.base, text.len});
	buf_close(&text);
}

/* Return whether the client may use an entry of an upstream, which is NULL for the node's own
 * providers. The rules may have changed since it subscribed. */
static bool may_use(const struct response *r, const char *upstream, enum catalog_kind kind,
                    const char *name)
{
	const struct access_target target = {.kind = kind, .upstream = upstream, .name = name};

	return access_allows(r->gateway, access_caller_of(r->gateway, r->client.connection),
	                     &target);
}

/* The key in response.changed_uris that matches every target. Other keys contain a NUL. */
#define ANY_TARGET "*"

/* Notify the client if the target of its subscription to uri is in r->changed_uris. */
static void notify_subscription(struct response *r, struct bytes_view uri, struct bytes_view target)
{
	const char *upstream;
	struct buf names;

	if (json_object_getn(r->changed_uris, (const char *)target.at, target.len) == NULL &&
	    json_object_get(r->changed_uris, ANY_TARGET) == NULL)
		return;
	buf_init(&names, SIZE_MAX);
	buf_bytes(&names, target.at, target.len);
	buf_u16(&names, 0);
	upstream = (const char *)names.base;
	if (buf_status(&names) == ST_OK &&
	    may_use(r, upstream[0] == '\0' ? NULL : upstream, CATALOG_RESOURCE,
	            upstream + strlen(upstream) + 1))
		send_notification(r, "notifications/resources/updated",
		                  json_pack("{s:s%}", "uri", (const char *)uri.at, uri.len));
	buf_close(&names);
}

static void forget_changed_uris(struct response *r)
{
	json_decref(r->changed_uris);
	r->changed_uris = NULL;
}

/* Notify the client of the changed resources that it subscribes to. Subscriptions are read from the
 * session because the client may have subscribed through another node. */
static void on_subscriptions(struct replica_request *a, const struct ipc_reply *reply)
{
	struct response *r = CONTAINER_OF(a, struct response, session_read);
	const size_t skip = sizeof MCP_KEY_RESOURCE - 1;
	struct ipc_session from;
	struct ipc_key key;

	if (reply->outcome == IPC_REJECTED) {
		r->gateway->subscriptions_unread = true;
		return;
	}
	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &from) == ST_OK) {
		while (ipc_next_key(&from, &key))
			notify_subscription(
			    r, (struct bytes_view){key.name.at + skip, key.name.len - skip},
			    key.value);
	}
	forget_changed_uris(r);
}

void subscriptions_read_session(struct response *r)
{
	if (r->session_read.id != 0)
		return;
	r->session_read.on_reply = on_subscriptions;
	frontend_read_session(r->gateway->frontend, &r->session_read, &r->cursor.session,
	                      MCP_KEY_RESOURCE, 0);
}

/* Send the resource updates that the listeners have collected. */
static void flush_changed_uris(struct gateway *gw)
{
	struct queue *after;
	struct queue *pos;

	gw->subscriptions_unread = false;
	QUEUE_EACH (pos, after, &gw->listeners) {
		struct response *r = CONTAINER_OF(pos, struct response, listener_link);
		const char *uri;
		json_t *target;

		if (r->changed_uris == NULL)
			continue;
		if (r->filter == NULL) {
			subscriptions_read_session(r);
			continue;
		}
		json_object_foreach (r->targets, uri, target)
			notify_subscription(
			    r, (struct bytes_view){(const uint8_t *)uri, strlen(uri)},
			    (struct bytes_view){(const uint8_t *)json_string_value(target),
			                        json_string_length(target)});
		forget_changed_uris(r);
	}
}

/* Note an update of a resource, or of any if uri is NULL, for flush_changed_uris(). */
static void collect_changed_uri(struct response *r, const char *upstream, const char *uri)
{
	struct buf target;

	buf_init(&target, SIZE_MAX);
	if (uri == NULL)
		buf_printf(&target, ANY_TARGET);
	else
		subscriptions_put_target(&target, upstream, uri);
	if (r->changed_uris == NULL)
		r->changed_uris = json_object();
	if (buf_status(&target) == ST_OK)
		(void)json_object_setn_new_nocheck(r->changed_uris, (const char *)target.base,
		                                   target.len, json_true());
	buf_close(&target);
}

static bool is_recipient(const struct response *r, const json_t *change)
{
	const char *upstream = json_string_value(json_object_get(change, "upstream"));
	const json_t *session = json_object_get(change, "session");
	const json_t *principal = json_object_get(change, "principal");

	if (json_object_get(change, "all") != NULL)
		return true;
	if (r->endpoint != NULL && (upstream == NULL || strcmp(upstream, r->endpoint) != 0))
		return false;
	if (upstream != NULL &&
	    !access_allows_some(r->gateway, access_caller_of(r->gateway, r->client.connection),
	                        upstream))
		return false;
	if (session != NULL)
		return r->filter == NULL &&
		       json_integer_value(session) == recipient_id(r->cursor.session.bytes);
	return principal == NULL || (uint64_t)json_integer_value(principal) == r->principal;
}

/* An unknown notification from a shared instance could be about anything that it serves. */
static bool may_receive_unknown(const struct response *r, const json_t *change)
{
	return json_object_get(change, "session") != NULL ||
	       json_object_get(change, "principal") != NULL ||
	       may_use(r, json_string_value(json_object_get(change, "upstream")), CATALOG_METHOD,
	               NULL);
}

static void notify_client(struct response *r, const json_t *change)
{
	static const struct {
		const char *list;
		const char *wanted;
		const char *method;
	} lists[] = {
	    {"tools", "toolsListChanged", "notifications/tools/list_changed"},
	    {"prompts", "promptsListChanged", "notifications/prompts/list_changed"},
	    {"resources", "resourcesListChanged", "notifications/resources/list_changed"},
	};
	const char *list = json_string_value(json_object_get(change, "list"));
	const char *method = json_string_value(json_object_get(change, "method"));
	const char *uri = json_string_value(json_object_get(change, "uri"));

	if (!is_recipient(r, change))
		return;
	/* On /mcp, the client could not tell which upstream an unknown notification is from. */
	if (method != NULL && r->filter == NULL && may_receive_unknown(r, change) &&
	    (r->endpoint != NULL || strcmp(method, "notifications/elicitation/complete") == 0))
		send_notification(r, method, json_incref(json_object_get(change, "params")));
	if (uri != NULL || json_object_get(change, "resources") != NULL)
		collect_changed_uri(r, json_string_value(json_object_get(change, "upstream")), uri);
	for (size_t i = 0; list != NULL && i < sizeof lists / sizeof lists[0]; i++) {
		if (strcmp(lists[i].list, list) == 0 &&
		    (r->filter == NULL ||
		     json_is_true(json_object_get(r->filter, lists[i].wanted))))
			send_notification(r, lists[i].method, NULL);
	}
}

/* A session's stream is found by its ID, so that its changes cost other listeners nothing. */
static void notify_clients(struct gateway *gw, const json_t *change)
{
	const json_t *session = json_object_get(change, "session");
	struct queue *bucket =
	    &gw->session_streams[(uint64_t)json_integer_value(session) % GATEWAY_BUCKETS];
	struct queue *after;
	struct queue *pos;

	QUEUE_EACH (pos, after, session != NULL ? bucket : &gw->listeners)
		notify_client(session != NULL ? CONTAINER_OF(pos, struct response, session_link)
		                              : CONTAINER_OF(pos, struct response, listener_link),
		              change);
}

void subscriptions_notify_local(struct gateway *gw, const json_t *change)
{
	notify_clients(gw, change);
	flush_changed_uris(gw);
}

void subscriptions_notify_all_lists(struct gateway *gw)
{
	static const char *const lists[] = {"tools", "prompts", "resources"};

	for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
		json_t *change = json_pack("{s:s, s:b}", "list", lists[i], "all", true);

		subscriptions_notify_local(gw, change);
		json_decref(change);
	}
}

/* --- Following the change stream ------------------------------------------------------------- */

/* This node has missed changes, so report everything as changed. */
static void on_changes_lost(struct gateway *gw)
{
	json_t *change = json_pack("{s:b, s:b}", "resources", true, "all", true);

	subscriptions_notify_local(gw, change);
	json_decref(change);
	subscriptions_notify_all_lists(gw);
	erlang_registry_reload(gw);
}

static void apply_event(struct gateway *gw, struct bytes_view text)
{
	json_t *event = rpc_load(text.at, text.len);
	const json_t *change;
	size_t i;

	if (json_object_get(event, "erlang") != NULL)
		erlang_registry_reload(gw);
	else if (json_object_get(event, "changes") == NULL)
		notify_clients(gw, event);
	json_array_foreach (json_object_get(event, "changes"), i, change)
		notify_clients(gw, change);
	json_decref(event);
}

static void on_change(struct replica_request *a, const struct ipc_reply *reply)
{
	struct gateway *gw = CONTAINER_OF(a, struct gateway, changes);
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;

	if (reply->outcome == IPC_TRIMMED) {
		gw->changes_cursor.after = reply->first - 1;
		on_changes_lost(gw);
	} else if (reply->outcome == IPC_EVENTS) {
		while (ipc_next_event(&c, &gw->changes_cursor.after, &event))
			apply_event(gw, event);
		flush_changed_uris(gw);
	} else {
		return; /* subscriptions_tick() restarts the read */
	}
	frontend_read_events(gw->frontend, &gw->changes, &gw->changes_cursor);
}

/* Follow the change stream. The first read starts at its end, since listeners already have the
 * current lists. After an interruption, it continues where it was. */
static void on_change_session_read(struct replica_request *a, const struct ipc_reply *reply)
{
	struct gateway *gw = CONTAINER_OF(a, struct gateway, changes);
	struct ipc_session from;
	struct ipc_stream s;
	uint64_t end = 0;

	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &from) == ST_OK)
		end = ipc_next_stream(&from, &s) ? s.next - 1 : 0;
	else if (reply->outcome != IPC_NO_SESSION) /* no change has been published yet */
		return;
	if (gw->changes_cursor.stream == 0 || gw->changes_cursor.after > end)
		gw->changes_cursor.after = end;
	gw->changes_cursor.session = changes_session;
	gw->changes_cursor.stream = CHANGES_STREAM;
	gw->changes_cursor.await_session = true;
	gw->changes.on_reply = on_change;
	frontend_read_events(gw->frontend, &gw->changes, &gw->changes_cursor);
	erlang_registry_reload(gw);
}

void subscriptions_tick(struct gateway *gw)
{
	publish_next(gw);
	if (gw->subscriptions_unread)
		flush_changed_uris(gw);
	if (gw->changes.id != 0)
		return;
	gw->changes.on_reply = on_change_session_read;
	frontend_read_session(gw->frontend, &gw->changes, &changes_session, MCP_KEY_PREFIX, 1);
}

void subscriptions_listen(struct response *r, json_t *filter)
{
	r->client.listening = true;
	r->filter = json_incref(filter);
	queue_push(&r->gateway->listeners, &r->listener_link);
	if (filter != NULL)
		send_notification(r, "notifications/subscriptions/acknowledged",
		                  json_pack("{s:O}", "notifications", filter));
	subscriptions_tick(r->gateway);
}
