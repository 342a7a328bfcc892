/* List and resource change notifications. The node that detects a change publishes it to subscribed
 * clients on all nodes (replica/changes.h). Changes that predate a client's stream are not
 * replayed; the client sees them when it requests the lists. */
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"
#include "replica/changes.h"

void subscriptions_broadcast(struct gateway *gw, const char *list, const char *uri)
{
	json_t *text =
	    uri == NULL ? json_pack("{s:s}", "list", list) : json_pack("{s:s}", "uri", uri);
	struct buf b;

	buf_init(&b, SIZE_MAX);
	rpc_put_value(&b, text);
	json_decref(text);
	if (buf_status(&b) == ST_OK)
		changes_publish(frontend_state(gw->frontend), buf_view(&b));
	buf_close(&b);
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

static void send_resource_updated(struct response *r, const char *uri)
{
	send_notification(r, "notifications/resources/updated", json_pack("{s:s}", "uri", uri));
}

/* Notify the client of the changed resources that it subscribes to. Subscriptions are read from the
 * session because the client may have subscribed through another node. */
static void on_subscriptions(struct replica_request *a, const struct ipc_reply *reply)
{
	struct response *r = CONTAINER_OF(a, struct response, session_read);
	struct ipc_session from;
	struct ipc_key key;
	const json_t *uri;
	size_t i;

	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &from) == ST_OK) {
		while (ipc_next_key(&from, &key)) {
			json_array_foreach (r->changed_uris, i, uri) {
				const size_t skip = sizeof MCP_KEY_RESOURCE - 1;

				if (key.name.len - skip == json_string_length(uri) &&
				    memcmp(key.name.at + skip, json_string_value(uri),
				           key.name.len - skip) == 0)
					send_resource_updated(r, json_string_value(uri));
			}
		}
	}
	json_decref(r->changed_uris);
	r->changed_uris = NULL;
}

static void check_session_subscriptions(struct response *r, json_t *uri)
{
	if (r->changed_uris == NULL)
		r->changed_uris = json_array();
	(void)json_array_append(r->changed_uris, uri);
	if (r->session_read.id != 0)
		return;
	r->session_read.on_reply = on_subscriptions;
	frontend_read_session(r->gateway->frontend, &r->session_read, &r->cursor.session,
	                      MCP_KEY_RESOURCE, 0);
}

static bool filter_includes_resource(const struct response *r, json_t *uri)
{
	const json_t *subscribed;
	size_t i;

	json_array_foreach (json_object_get(r->filter, "resourceSubscriptions"), i, subscribed) {
		if (json_equal(subscribed, uri) == 1)
			return true;
	}
	return false;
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
	json_t *uri = json_object_get(change, "uri");

	if (uri != NULL && r->filter == NULL)
		check_session_subscriptions(r, uri);
	else if (uri != NULL && filter_includes_resource(r, uri))
		send_resource_updated(r, json_string_value(uri));
	for (size_t i = 0; list != NULL && i < sizeof lists / sizeof lists[0]; i++) {
		if (strcmp(lists[i].list, list) == 0 &&
		    (r->filter == NULL ||
		     json_is_true(json_object_get(r->filter, lists[i].wanted))))
			send_notification(r, lists[i].method, NULL);
	}
}

void subscriptions_notify_local(struct gateway *gw, const json_t *change)
{
	struct queue *after;
	struct queue *pos;

	QUEUE_EACH (pos, after, &gw->listeners)
		notify_client(CONTAINER_OF(pos, struct response, listener_link), change);
}

static void on_change(struct replica_request *a, const struct ipc_reply *reply)
{
	struct gateway *gw = CONTAINER_OF(a, struct gateway, changes);
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;

	if (reply->outcome == IPC_TRIMMED)
		gw->changes_cursor.after = reply->first - 1;
	else if (reply->outcome != IPC_EVENTS)
		return; /* subscriptions_tick() restarts the read */
	while (reply->outcome == IPC_EVENTS &&
	       ipc_next_event(&c, &gw->changes_cursor.after, &event)) {
		json_t *change = json_loadb((const char *)event.at, event.len, 0, NULL);

		if (json_object_get(change, "erlang") != NULL)
			erlang_registry_reload(gw);
		subscriptions_notify_local(gw, change);
		json_decref(change);
	}
	frontend_read_events(gw->frontend, &gw->changes, &gw->changes_cursor);
}

/* --- Following the change stream ------------------------------------------------------------- */

/* Start following the change stream at its end, since listeners already have the current lists. */
static void on_change_session_read(struct replica_request *a, const struct ipc_reply *reply)
{
	struct gateway *gw = CONTAINER_OF(a, struct gateway, changes);
	struct ipc_session from;
	struct ipc_stream s;

	if (reply->outcome == IPC_NO_SESSION) /* no change has been published yet */
		gw->changes_cursor.after = 0;
	else if (reply->outcome != IPC_DONE || ipc_decode_session(reply, &from) != ST_OK)
		return;
	else if (ipc_next_stream(&from, &s))
		gw->changes_cursor.after = s.next - 1;
	gw->changes_cursor.session = changes_session;
	gw->changes_cursor.stream = CHANGES_STREAM;
	gw->changes_cursor.await_session = true;
	gw->changes.on_reply = on_change;
	frontend_read_events(gw->frontend, &gw->changes, &gw->changes_cursor);
	erlang_registry_reload(gw);
}

void subscriptions_tick(struct gateway *gw)
{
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
