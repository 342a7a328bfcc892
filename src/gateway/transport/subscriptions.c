#include "gateway/transport/subscriptions.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/catalog/changes.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/transport/response.h"
#include "mcp/jsonrpc.h"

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
		return r->filter == NULL && json_integer_value(session) ==
		                                catalog_change_recipient(r->cursor.session.bytes);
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

void subscriptions_listen(struct response *r, json_t *filter)
{
	r->client.listening = true;
	r->filter = json_incref(filter);
	queue_push(&r->gateway->listeners, &r->listener_link);
	if (filter != NULL)
		send_notification(r, "notifications/subscriptions/acknowledged",
		                  json_pack("{s:O}", "notifications", filter));
	catalog_changes_tick(r->gateway);
}

const struct change_observer subscriptions_observer = {notify_clients, flush_changed_uris};

void subscriptions_tick(struct gateway *gw)
{
	if (gw->subscriptions_unread)
		flush_changed_uris(gw);
}
