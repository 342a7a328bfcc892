#include "gateway/transport/listener.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/catalog/endpoint.h"
#include "gateway/catalog/subscribe.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/response.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/net/limits.h"
#include "mcp/selection.h"
#include "upstream/catalog.h"

enum {
	SESSION_REFRESH_US = 300000000, /* how often an open stream renews its session's TTL */
	REFRESH_SCAN_US = 15000000,
	RESTORE_RETRY_US = 1000000,
	TRIM_BYTES_MIN = 64 << 10, /* less is not worth a write */
	/* A client responds to a notification by fetching its lists, which can be megabytes. */
	NOTIFICATIONS_PER_TICK = 3,
	/* Streams that open at over this rate are those of a failed node. Their handshakes leave
	 * as little time for lists as a busy node has. */
	USUAL_OPENINGS_PER_TICK = 1,
	OPENINGS_REMEMBERED_MAX = 10 * USUAL_OPENINGS_PER_TICK,
	REVIEWS_PER_TICK = 100,
	SCANS_PER_TICK = 100,
};

struct listeners {
	struct queue all;                         /* by scanned_us */
	struct queue by_session[GATEWAY_BUCKETS]; /* those without a filter */
	struct queue unflushed; /* those that have yet to read or restore their subscriptions */
	struct queue review_queue;
	struct queue notification_queue;
	unsigned notifications_left; /* until the next tick */
	unsigned recent_openings;    /* of streams; drains at the usual rate */
};

/* A client without priming events learns its reconnection delay from the notification with an ID
 * that each of its streams gets. The stream of an HTTP+SSE client also carries results, so it
 * should reconnect at once. Returns -1 for no delay. */
static int retry_for_notification(struct change_listener *listener, const struct sse_event_id *id)
{
	const struct response *response = listener->response;

	if (id == NULL || response->names_session || mcp_supports_priming(response->version))
		return -1;
	return idle_stream_take_delay_ms(&listener->idle);
}

/* id may be NULL. Takes ownership of params, which may also be NULL. */
static void send_notification(struct change_listener *listener, const struct sse_event_id *id,
                              const char *method, json_t *params)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (listener->response->id != NULL) {
		if (params == NULL)
			params = json_object();
		(void)json_object_set_new(
		    params, "_meta",
		    json_pack("{s:O}", MCP_META("subscriptionId"), listener->response->id));
	}
	rpc_put_request(&text, NULL, method, params);
	if (buf_status(&text) == ST_OK)
		response_send_event(listener->response, id, retry_for_notification(listener, id),
		                    buf_view(&text));
}

/* Return whether the client may use an entry of an upstream, which is NULL for the node's own
 * providers. The rules or its tool set may have changed since it subscribed. */
static bool may_use(const struct change_listener *listener, const char *upstream,
                    enum catalog_kind kind, const char *name)
{
	const struct access_target target = {.kind = kind, .upstream = upstream, .name = name};
	const char *tool_set = request_tool_set(listener->response->request);

	return access_allows(listener->gateway, listener->response->request->caller, &target) &&
	       (tool_set == NULL || kind != CATALOG_RESOURCE ||
	        endpoint_selects_resource(listener->gateway, tool_set, upstream, name));
}

/* Like may_use(), for the result of subscriptions_put_target(). */
static bool may_use_target(const struct change_listener *listener, struct bytes_view target)
{
	const char *upstream;
	AUTO_BUF names = buf_with_limit(SIZE_MAX);

	buf_bytes(&names, target.at, target.len);
	buf_u16(&names, 0);
	upstream = (const char *)names.base;
	return buf_status(&names) == ST_OK &&
	       may_use(listener, upstream[0] == '\0' ? NULL : upstream, CATALOG_RESOURCE,
	               upstream + strlen(upstream) + 1);
}

static struct bytes_view view_of_target(const json_t *target)
{
	return (struct bytes_view){(const uint8_t *)json_string_value(target),
	                           json_string_length(target)};
}

/* --- Sending subscriptions to instances ------------------------------------------------------ */

static void flush_later(struct change_listener *listener)
{
	if (queue_empty(&listener->flush_link))
		queue_push(&listener->gateway->listeners->unflushed, &listener->flush_link);
}

static void schedule_restore(struct change_listener *listener, int64_t delay_us)
{
	listener->restore_us = frontend_now_us(listener->gateway->frontend) + delay_us;
	flush_later(listener);
}

static void on_subscriptions_sent(struct notice_group *notices, enum status st)
{
	if (st != ST_OK)
		schedule_restore(CONTAINER_OF(notices, struct change_listener, notices),
		                 RESTORE_RETRY_US);
}

/* targets supersedes whatever the listener has yet to send. */
static void send_subscriptions(struct change_listener *listener, enum notice_type type,
                               json_t *targets)
{
	const struct subscription_request request = {
	    .session = {.id = listener->cursor.session,
	                .version = listener->filter != NULL ? MCP_2026_07_28
	                                                    : listener->response->version},
	    .principal = listener->response->request->caller->principal,
	    .type = type,
	    .notices = &listener->notices};

	notice_group_cancel(&listener->notices);
	catalog_send_subscriptions(listener->gateway, &request, targets);
	notice_group_wait(&listener->notices, on_subscriptions_sent);
}

void change_listener_subscribe(struct change_listener *listener, json_t *targets)
{
	listener->targets = targets;
	send_subscriptions(listener, NOTICE_SUBSCRIBE, targets);
}

/* Takes ownership of targets. */
static void restore_targets(struct change_listener *listener, json_t *targets)
{
	const char *uri;
	json_t *target;
	void *next;

	json_object_foreach_safe(targets, next, uri, target)
	{
		if (!may_use_target(listener, view_of_target(target)))
			(void)json_object_del(targets, uri);
	}
	send_subscriptions(listener, NOTICE_RESTORE, targets);
	json_decref(targets);
}

void change_listener_restore(struct change_listener *listener, struct ipc_session session)
{
	const size_t skip = sizeof MCP_KEY_RESOURCE - 1;
	json_t *targets = json_object();
	struct ipc_key key;

	while (ipc_next_key(&session, &key)) {
		if (key.name.len > skip && memcmp(key.name.at, MCP_KEY_RESOURCE, skip) == 0)
			(void)json_object_setn_new_nocheck(
			    targets, (const char *)key.name.at + skip, key.name.len - skip,
			    json_stringn_nocheck((const char *)key.value.at, key.value.len));
	}
	restore_targets(listener, targets);
}

/* --- Resource updates ------------------------------------------------------------------------ */

/* The key in listener.changed_uris that matches every target. Other keys contain a NUL. */
#define ANY_TARGET "*"

/* Notify the client if the target of its subscription to uri is in listener->changed_uris. */
static void notify_subscription(struct change_listener *listener, struct bytes_view uri,
                                struct bytes_view target)
{
	if (json_object_getn(listener->changed_uris, (const char *)target.at, target.len) == NULL &&
	    json_object_get(listener->changed_uris, ANY_TARGET) == NULL)
		return;
	if (may_use_target(listener, target))
		send_notification(listener, NULL, "notifications/resources/updated",
		                  json_pack("{s:s%}", "uri", (const char *)uri.at, uri.len));
}

static void forget_changed_uris(struct change_listener *listener)
{
	json_decref(listener->changed_uris);
	listener->changed_uris = NULL;
}

static void notify_stored_subscriptions(struct change_listener *listener,
                                        struct ipc_session session)
{
	const size_t skip = sizeof MCP_KEY_RESOURCE - 1;
	struct ipc_key key;

	while (ipc_next_key(&session, &key)) {
		if (key.name.len > skip && memcmp(key.name.at, MCP_KEY_RESOURCE, skip) == 0)
			notify_subscription(
			    listener, (struct bytes_view){key.name.at + skip, key.name.len - skip},
			    key.value);
	}
}

/* Notify the client of the changed resources that it subscribes to. Subscriptions are read from the
 * session because the client may have subscribed through another node. */
static void on_subscriptions(struct replica_request *a, const struct ipc_reply *reply)
{
	struct change_listener *listener = CONTAINER_OF(a, struct change_listener, session_read);
	const bool restoring = listener->restoring;
	struct ipc_session from;

	listener->restoring = false;
	if (reply->outcome == IPC_REJECTED) {
		if (restoring)
			schedule_restore(listener, 0);
		flush_later(listener);
		return;
	}
	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &from) == ST_OK) {
		if (restoring)
			change_listener_restore(listener, from);
		notify_stored_subscriptions(listener, from);
	}
	forget_changed_uris(listener);
}

static void read_subscriptions(struct change_listener *listener)
{
	if (listener->session_read.id != 0)
		return;
	listener->session_read.on_reply = on_subscriptions;
	frontend_read_session(listener->gateway->frontend, &listener->session_read,
	                      &listener->cursor.session, MCP_KEY_RESOURCE, 0);
}

static void restore_if_due(struct change_listener *listener)
{
	if (listener->restore_us == 0)
		return;
	if (listener->restore_us > frontend_now_us(listener->gateway->frontend) ||
	    listener->session_read.id != 0) {
		flush_later(listener);
		return;
	}
	listener->restore_us = 0;
	listener->restoring = listener->filter == NULL;
	if (listener->restoring)
		read_subscriptions(listener);
	else
		restore_targets(listener, json_copy(listener->targets));
}

/* Restore subscriptions, and send the resource updates that the listeners have collected. */
static void flush_listeners(struct gateway *gw)
{
	struct change_listener *listener;
	struct queue due; /* a listener that must wait joins the other queue again */

	queue_init(&due);
	queue_move_all(&gw->listeners->unflushed, &due);
	while ((listener = QUEUE_FIRST(struct change_listener, &due, flush_link)) != NULL) {
		const char *uri;
		json_t *target;

		queue_remove(&listener->flush_link);
		restore_if_due(listener);
		if (listener->changed_uris == NULL)
			continue;
		if (listener->filter == NULL) {
			read_subscriptions(listener);
			continue;
		}
		json_object_foreach (listener->targets, uri, target)
			notify_subscription(listener, text_view(uri), view_of_target(target));
		forget_changed_uris(listener);
	}
}

/* Note an update of a resource, or of any if uri is NULL, for flush_listeners(). */
static void collect_changed_uri(struct change_listener *listener, const char *upstream,
                                const char *uri)
{
	AUTO_BUF target = buf_with_limit(SIZE_MAX);

	if (uri == NULL)
		buf_printf(&target, ANY_TARGET);
	else
		subscriptions_put_target(&target, upstream, uri);
	if (listener->changed_uris == NULL)
		listener->changed_uris = json_object();
	if (buf_status(&target) == ST_OK)
		(void)json_object_setn_new_nocheck(
		    listener->changed_uris, (const char *)target.base, target.len, json_true());
	flush_later(listener);
}

void change_listener_invalidate_resources(struct change_listener *listener,
                                          struct ipc_session session)
{
	collect_changed_uri(listener, NULL, NULL);
	notify_stored_subscriptions(listener, session);
	forget_changed_uris(listener);
}

/* --- List changes ---------------------------------------------------------------------------- */

static const struct {
	const char *list;
	const char *wanted;
	const char *method;
} lists[] = {
    {"tools", "toolsListChanged", "notifications/tools/list_changed"},
    {"prompts", "promptsListChanged", "notifications/prompts/list_changed"},
    {"resources", "resourcesListChanged", "notifications/resources/list_changed"},
};

enum { LISTS = ARRAY_LEN(lists), ALL_LISTS = (1U << LISTS) - 1 };

/* Return the bit for a change's "list", or 0 if it names none of the above. */
static unsigned list_bit(const char *list)
{
	for (size_t i = 0; list != NULL && i < LISTS; i++) {
		if (strcmp(lists[i].list, list) == 0)
			return 1U << i;
	}
	return 0;
}

static uint32_t current_digest(const struct change_listener *listener)
{
	const struct mcp_request *request = listener->response->request;

	return list_version_digest(listener->gateway, request->caller,
	                           request_endpoint_name(request));
}

struct sse_event_id change_listener_event_id(const struct change_listener *listener)
{
	struct sse_event_id id = {.number = listener->cursor.after, .progress = -1};

	if (listener->pending_lists == 0)
		id.progress = list_version_encode(listener->version);
	return id;
}

bool change_listener_is_current(const struct change_listener *listener,
                                const struct sse_event_id *last_event)
{
	const struct gateway *gw = listener->gateway;
	struct list_version seen;

	if (!list_version_decode(last_event->progress, catalog_changes_position(gw), &seen))
		return false;
	return seen.digest == listener->version.digest &&
	       list_version_covers_instances(gw, seen, &listener->cursor.session,
	                                     listener->response->principal);
}

/* Only the last notification has the new version, in case the connection breaks before it. */
static void send_list_changes(struct change_listener *listener, unsigned changed)
{
	const struct response *response = listener->response;
	const bool uses_ids =
	    listener->filter == NULL &&
	    (response->names_session || mcp_supports_resumption(response->version));
	struct sse_event_id id;

	listener->version.position = catalog_changes_position(listener->gateway);
	id = change_listener_event_id(listener);
	for (size_t i = 0; i < LISTS; i++) {
		const bool has_id = uses_ids && changed >> i == 1;

		if ((changed & 1U << i) == 0)
			continue;
		if (listener->filter == NULL || json_get_bool(listener->filter, lists[i].wanted))
			send_notification(listener, has_id ? &id : NULL, lists[i].method, NULL);
	}
}

/* A listener keeps its place in the queue, so that frequent changes starve no client. */
static void queue_notification(struct change_listener *listener, unsigned changed)
{
	if (listener->pending_lists == 0) {
		queue_remove(&listener->pending_link);
		queue_push(&listener->gateway->listeners->notification_queue,
		           &listener->pending_link);
	}
	listener->pending_lists |= listener->needs_review ? ALL_LISTS : changed;
	listener->needs_review = false;
}

void change_listener_invalidate_lists(struct change_listener *listener, unsigned kinds)
{
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const char *list = catalog_kind_name(catalog_notified_kind(kind));

		if ((kinds & 1U << kind) != 0)
			queue_notification(listener, list_bit(list));
	}
}

void listeners_send_pending(struct gateway *gw)
{
	struct listeners *listeners = gw->listeners;

	/* A digest must not cover new rules before the listener has been compared with them. */
	if (access_has_unreported_change(gw))
		return;
	for (; listeners->notifications_left > 0; listeners->notifications_left--) {
		struct change_listener *listener = QUEUE_FIRST(
		    struct change_listener, &listeners->notification_queue, pending_link);
		unsigned changed;

		if (listener == NULL)
			return;
		changed = listener->pending_lists;
		queue_remove(&listener->pending_link);
		listener->pending_lists = 0;
		listener->version.digest = current_digest(listener);
		send_list_changes(listener, changed);
	}
}

void listeners_review_lists(struct gateway *gw)
{
	QUEUE_EACH (struct change_listener, listener, &gw->listeners->all, link) {
		/* If these rules undo the previous ones, the client may have listed in between. */
		if (listener->needs_review || listener->pending_lists != 0) {
			queue_notification(listener, ALL_LISTS);
			continue;
		}
		listener->needs_review = true;
		queue_push(&gw->listeners->review_queue, &listener->pending_link);
	}
}

static void review_next_listeners(struct listeners *listeners)
{
	for (unsigned i = 0; i < REVIEWS_PER_TICK; i++) {
		struct change_listener *listener =
		    QUEUE_FIRST(struct change_listener, &listeners->review_queue, pending_link);

		if (listener == NULL)
			return;
		queue_remove(&listener->pending_link);
		listener->needs_review = false;
		if (current_digest(listener) != listener->version.digest)
			queue_notification(listener, ALL_LISTS);
	}
}

/* A node has no record of the changes before its start. With an old position, every client that
 * moves to it during a rolling restart would be notified and fetch its lists. */
static void advance_position(struct change_listener *listener)
{
	const uint64_t position = catalog_changes_position(listener->gateway);
	struct sse_event_id id;

	if (listener->filter != NULL || !mcp_supports_priming(listener->response->version))
		return;
	if (listener->response->names_session || listener->version.position == position)
		return;
	listener->version.position = position;
	id = change_listener_event_id(listener);
	response_send_event(listener->response, &id, -1, (struct bytes_view){NULL, 0});
}

/* --- Delivering changes ---------------------------------------------------------------------- */

static bool has_one_recipient(const json_t *change)
{
	return json_object_get(change, "session") != NULL ||
	       json_object_get(change, "principal") != NULL;
}

/* Return whether a change of an upstream, which may be NULL, can be visible in the tool set. */
static bool affects_tool_set(const struct gateway *gw, const char *tool_set, const char *upstream,
                             const char *list)
{
	const json_t *selection =
	    upstream == NULL
	        ? NULL
	        : json_object_get(upstream_set_find_tool_set(gw->config.upstreams, tool_set),
	                          upstream);

	for (enum catalog_kind kind = 0; selection != NULL && list != NULL && kind < CATALOG_KINDS;
	     kind++) {
		if (strcmp(list, catalog_kind_name(kind)) == 0)
			return selection_includes(selection, kind, "", NULL);
	}
	return selection != NULL;
}

static bool is_recipient(const struct change_listener *listener, const json_t *change)
{
	const char *upstream = json_opt_str(change, "upstream");
	const json_t *session = json_object_get(change, "session");
	const json_t *principal = json_object_get(change, "principal");
	const char *changed_set = json_opt_str(change, "tool_set");
	const char *tool_set = request_tool_set(listener->response->request);

	if (json_object_get(change, "all") != NULL)
		return true;
	if (principal != NULL &&
	    (uint64_t)json_integer_value(principal) != listener->response->principal)
		return false;
	if (changed_set != NULL)
		return tool_set != NULL && strcmp(tool_set, changed_set) == 0;
	if (tool_set != NULL &&
	    !affects_tool_set(listener->gateway, tool_set, upstream, json_opt_str(change, "list")))
		return false;
	if (listener->response->request->endpoint != NULL &&
	    (upstream == NULL || strcmp(upstream, listener->response->request->endpoint) != 0))
		return false;
	if (upstream != NULL &&
	    !access_allows_some(listener->gateway, listener->response->request->caller, upstream))
		return false;
	if (session != NULL)
		return listener->filter == NULL &&
		       json_integer_value(session) ==
		           catalog_change_recipient(listener->cursor.session.bytes);
	return true;
}

/* An unknown notification from a shared instance could be about anything that it serves. */
static bool may_receive_unknown(const struct change_listener *listener, const json_t *change)
{
	return has_one_recipient(change) ||
	       may_use(listener, json_opt_str(change, "upstream"), CATALOG_METHOD, NULL);
}

/* See catalog_change_send_task_message(). */
static void send_task_message(struct change_listener *listener, const json_t *change)
{
	const json_t *text = json_object_get(change, "task");

	if (listener->filter == NULL &&
	    json_get_int(change, "session") ==
	        catalog_change_recipient(listener->cursor.session.bytes) &&
	    may_use(listener, json_opt_str(change, "upstream"), CATALOG_TOOL,
	            json_opt_str(change, "tool")))
		response_send_event(listener->response, NULL, -1,
		                    (struct bytes_view){(const uint8_t *)json_string_value(text),
		                                        json_string_length(text)});
}

/* On /mcp, the client could not tell which upstream an unknown notification is from. */
static bool is_attributable(const struct change_listener *listener, const char *method)
{
	return listener->response->request->endpoint != NULL ||
	       strcmp(method, "notifications/elicitation/complete") == 0;
}

static void notify_client(struct change_listener *listener, const json_t *change)
{
	const char *list = json_opt_str(change, "list");
	const char *method = json_opt_str(change, "method");
	const char *uri = json_opt_str(change, "uri");

	if (json_is_string(json_object_get(change, "task"))) {
		send_task_message(listener, change);
		return;
	}
	if (!is_recipient(listener, change))
		return;
	if (list != NULL && strcmp(list, CHANGE_SUBSCRIPTIONS_LOST) == 0)
		schedule_restore(listener, 0);
	if (method != NULL && listener->filter == NULL && may_receive_unknown(listener, change) &&
	    is_attributable(listener, method))
		send_notification(listener, NULL, method,
		                  json_incref(json_object_get(change, "params")));
	if (uri != NULL || json_object_get(change, "resources") != NULL)
		collect_changed_uri(listener, json_opt_str(change, "upstream"), uri);
	if (list_bit(list) == 0)
		return;
	/* Skip the queue: the client's own call usually caused this change, so it is waiting. */
	if (has_one_recipient(change))
		send_list_changes(listener, list_bit(list));
	else
		queue_notification(listener, list_bit(list));
}

/* A session's stream is found by its ID, so that its changes cost other listeners nothing. */
static void notify_clients(struct gateway *gw, const json_t *change)
{
	const json_t *session = json_object_get(change, "session");
	struct queue *bucket =
	    &gw->listeners->by_session[(uint64_t)json_integer_value(session) % GATEWAY_BUCKETS];

	if (session != NULL) {
		QUEUE_EACH (struct change_listener, listener, bucket, session_link)
			notify_client(listener, change);
	} else {
		QUEUE_EACH (struct change_listener, listener, &gw->listeners->all, link)
			notify_client(listener, change);
	}
}

const struct change_observer listeners_observer = {notify_clients, flush_listeners};

/* --- Lifecycle ------------------------------------------------------------------------------- */

void listeners_new(struct gateway *gw)
{
	gw->listeners = xcalloc(1, sizeof *gw->listeners);
	queue_init(&gw->listeners->all);
	queue_init(&gw->listeners->unflushed);
	queue_init(&gw->listeners->review_queue);
	queue_init(&gw->listeners->notification_queue);
	for (size_t i = 0; i < GATEWAY_BUCKETS; i++)
		queue_init(&gw->listeners->by_session[i]);
}

static void on_trimmed(struct state_write *write, enum status st, const struct store_reply *reply)
{
	(void)st; /* on failure, the events expire */
	(void)reply;
	free(write);
}

/* HTTP+SSE responses are stored so that any node can deliver them, and would otherwise take the
 * room of new calls for minutes. They are removed once the connection has outlasted them by more
 * than it takes to detect a dead client. */
static void trim_delivered(struct change_listener *listener)
{
	enum { SCANS = ARRAY_LEN(listener->trim_through) };
	uint64_t *through = listener->trim_through;
	struct state_write *write = through[0] == 0 ? NULL : xcalloc(1, sizeof *write);

	static_assert(SCANS * (REFRESH_SCAN_US / 1000) > NET_CLIENT_USER_TIMEOUT_MS, "see above");
	if (write != NULL) {
		write->id = listener->cursor.session;
		write->done = on_trimmed;
		state_trim(frontend_state(listener->gateway->frontend), write, MCP_STREAM_SESSION,
		           through[0]);
	}
	memmove(through, through + 1, (SCANS - 1) * sizeof *through);
	through[SCANS - 1] = 0;
	if (listener->response->names_session && listener->delivered_bytes >= TRIM_BYTES_MIN) {
		through[SCANS - 1] = listener->cursor.after;
		listener->delivered_bytes = 0;
	}
}

static void scan_listener(struct change_listener *listener, int64_t now_us)
{
	trim_delivered(listener);
	advance_position(listener);
	if (listener->filter != NULL)
		return;
	idle_stream_advance(&listener->idle);
	if (now_us - listener->refreshed_us < SESSION_REFRESH_US)
		return;
	listener->refreshed_us = now_us;
	read_subscriptions(listener); /* reading a session renews its TTL */
}

static void scan_next_listeners(struct listeners *listeners, int64_t now_us)
{
	for (unsigned i = 0; i < SCANS_PER_TICK; i++) {
		struct change_listener *listener =
		    QUEUE_FIRST(struct change_listener, &listeners->all, link);

		if (listener == NULL || now_us - listener->scanned_us < REFRESH_SCAN_US)
			return;
		listener->scanned_us = now_us;
		queue_remove(&listener->link);
		queue_push(&listeners->all, &listener->link);
		scan_listener(listener, now_us);
	}
}

void listeners_tick(struct gateway *gw)
{
	struct listeners *listeners = gw->listeners;
	const bool is_crowded = listeners->recent_openings > OPENINGS_REMEMBERED_MAX / 2;
	const bool is_busy = frontend_is_busy(gw->frontend) || is_crowded;

	listeners->recent_openings -= MIN(listeners->recent_openings, USUAL_OPENINGS_PER_TICK);
	review_next_listeners(listeners);
	listeners->notifications_left = is_busy ? 1 : NOTIFICATIONS_PER_TICK;
	listeners_send_pending(gw);
	flush_listeners(gw);
	scan_next_listeners(listeners, frontend_now_us(gw->frontend));
}

static void free_listener(struct cleanup *cleanup)
{
	struct change_listener *listener = CONTAINER_OF(cleanup, struct change_listener, cleanup);

	queue_remove(&listener->link);
	queue_remove(&listener->session_link);
	queue_remove(&listener->pending_link);
	queue_remove(&listener->flush_link);
	idle_stream_close(&listener->idle);
	frontend_cancel_request(listener->gateway->frontend, &listener->follow);
	frontend_cancel_request(listener->gateway->frontend, &listener->session_read);
	notice_group_cancel(&listener->notices);
	json_decref(listener->filter);
	json_decref(listener->changed_uris);
	json_decref(listener->targets);
	free(listener);
}

static struct queue *session_bucket(const struct gateway *gw, const struct session_id *session)
{
	const uint64_t hash = (uint64_t)catalog_change_recipient(session->bytes);

	return &gw->listeners->by_session[hash % GATEWAY_BUCKETS];
}

struct change_listener *change_listener_open(struct response *response, json_t *filter)
{
	struct change_listener *listener = xcalloc(1, sizeof *listener);
	struct frontend *frontend = response->gateway->frontend;

	listener->response = response;
	listener->gateway = response->gateway;
	listener->filter = json_incref(filter);
	listener->cursor.session = response->request->session.id;
	/* Streams that arrive together after a failover should not renew their sessions together.
	 */
	listener->refreshed_us = frontend_now_us(frontend) -
	                         (int64_t)(frontend_random(frontend) % (SESSION_REFRESH_US / 2));
	listener->version.digest = current_digest(listener);
	listener->version.position = catalog_changes_position(response->gateway);
	listener->cleanup.run = free_listener;
	notice_group_init(&listener->notices);
	response->source = &listener->cleanup;
	response->request->client.listening = true;
	queue_push(&response->gateway->listeners->all, &listener->link);
	if (response->gateway->listeners->recent_openings < OPENINGS_REMEMBERED_MAX)
		response->gateway->listeners->recent_openings++;
	listener->scanned_us = frontend_now_us(frontend);
	queue_init(&listener->flush_link);
	queue_init(&listener->session_link);
	queue_init(&listener->pending_link);
	response_start_sse(response);
	if (filter == NULL) {
		queue_push(session_bucket(response->gateway, &listener->cursor.session),
		           &listener->session_link);
		idle_stream_open(&listener->idle, response->request);
	} else {
		send_notification(listener, NULL, "notifications/subscriptions/acknowledged",
		                  json_pack("{s:O}", "notifications", filter));
	}
	catalog_changes_tick(response->gateway);
	return listener;
}

struct change_listener *change_listener_of_session(const struct gateway *gw,
                                                   const struct session_id *session)
{
	struct queue *bucket = session_bucket(gw, session);

	QUEUE_EACH (struct change_listener, listener, bucket, session_link) {
		if (memcmp(&listener->cursor.session, session, sizeof *session) == 0)
			return listener;
	}
	return NULL;
}

size_t listeners_count_targets(const struct gateway *gw, uint64_t principal)
{
	size_t n = 0;

	QUEUE_EACH (const struct change_listener, listener, &gw->listeners->all, link) {
		if (listener->response->principal == principal)
			n += json_object_size(listener->targets);
	}
	return n;
}
