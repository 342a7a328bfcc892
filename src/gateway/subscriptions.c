/* List and resource change notifications. The node that detects a change publishes it to subscribed
 * clients on all nodes (replica/changes.h). Changes that predate a client's stream are not
 * replayed; the client sees them when it requests the lists. */
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"
#include "replica/changes.h"

void mcp_announce(struct mcp *m, const char *what, const char *uri)
{
	json_t *text =
	    uri == NULL ? json_pack("{s:s}", "list", what) : json_pack("{s:s}", "uri", uri);
	struct buf b;

	buf_init(&b, SIZE_MAX);
	rpc_put_value(&b, text);
	json_decref(text);
	if (buf_status(&b) == ST_OK)
		changes_tell(frontend_state(m->frontend), buf_view(&b));
	buf_close(&b);
}

/* --- Notifying clients ----------------------------------------------------------------------- */

static void notify(struct response *r, const char *method, json_t *params)
{
	struct buf text;

	if (r->id != NULL) {
		if (params == NULL)
			params = json_object();
		(void)json_object_set_new(params, "_meta",
		                          json_pack("{s:O}", MCP_META("subscriptionId"), r->id));
	}
	buf_init(&text, SIZE_MAX);
	rpc_put_call(&text, NULL, method, params);
	if (buf_status(&text) == ST_OK)
		response_event(r, NULL, -1, (struct bytes_view){text.base, text.len});
	buf_close(&text);
}

static void tell_resource(struct response *r, const char *uri)
{
	notify(r, "notifications/resources/updated", json_pack("{s:s}", "uri", uri));
}

/* Notify the client of the changed resources that it subscribes to. Subscriptions are read from the
 * session because the client may have subscribed through another node. */
static void on_subscriptions(struct frontend_ask *a, const struct port_reply *reply)
{
	struct response *r = CONTAINER_OF(a, struct response, use);
	struct port_session from;
	struct port_key key;
	const json_t *uri;
	size_t i;

	if (reply->outcome == PORT_DONE && port_session(reply, &from) == ST_OK) {
		while (port_next_key(&from, &key)) {
			json_array_foreach (r->changed, i, uri) {
				const size_t skip = sizeof MCP_KEY_RESOURCE - 1;

				if (key.name.len - skip == json_string_length(uri) &&
				    memcmp(key.name.at + skip, json_string_value(uri),
				           key.name.len - skip) == 0)
					tell_resource(r, json_string_value(uri));
			}
		}
	}
	json_decref(r->changed);
	r->changed = NULL;
}

static void ask_for_subscriptions(struct response *r, json_t *uri)
{
	if (r->changed == NULL)
		r->changed = json_array();
	(void)json_array_append(r->changed, uri);
	if (r->use.ticket != 0)
		return;
	r->use.told = on_subscriptions;
	frontend_session(r->mcp->frontend, &r->use, &r->place.session, MCP_KEY_RESOURCE, 0);
}

static bool wants_resource(const struct response *r, json_t *uri)
{
	const json_t *wanted;
	size_t i;

	json_array_foreach (json_object_get(r->wanted, "resourceSubscriptions"), i, wanted) {
		if (json_equal(wanted, uri) == 1)
			return true;
	}
	return false;
}

static void tell_client(struct response *r, const json_t *change)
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

	if (uri != NULL && r->wanted == NULL)
		ask_for_subscriptions(r, uri);
	else if (uri != NULL && wants_resource(r, uri))
		tell_resource(r, json_string_value(uri));
	for (size_t i = 0; list != NULL && i < sizeof lists / sizeof lists[0]; i++) {
		if (strcmp(lists[i].list, list) == 0 &&
		    (r->wanted == NULL ||
		     json_is_true(json_object_get(r->wanted, lists[i].wanted))))
			notify(r, lists[i].method, NULL);
	}
}

void mcp_tell_clients(struct mcp *m, const json_t *change)
{
	struct queue *after;
	struct queue *pos;

	QUEUE_EACH (pos, after, &m->hears)
		tell_client(CONTAINER_OF(pos, struct response, hears), change);
}

static void on_change(struct frontend_ask *a, const struct port_reply *reply)
{
	struct mcp *m = CONTAINER_OF(a, struct mcp, changes);
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;

	if (reply->outcome == PORT_GONE)
		m->changes_place.after = reply->first - 1;
	else if (reply->outcome != PORT_EVENTS)
		return; /* subscriptions_tick() restarts the read */
	while (reply->outcome == PORT_EVENTS &&
	       port_next_event(&c, &m->changes_place.after, &event)) {
		json_t *change = json_loadb((const char *)event.at, event.len, 0, NULL);

		if (json_object_get(change, "erlang") != NULL)
			beams_changed(m);
		mcp_tell_clients(m, change);
		json_decref(change);
	}
	frontend_follow(m->frontend, &m->changes, &m->changes_place);
}

/* --- Following the change stream ------------------------------------------------------------- */

/* Start following the change stream at its end, since listeners already have the current lists. */
static void on_place(struct frontend_ask *a, const struct port_reply *reply)
{
	struct mcp *m = CONTAINER_OF(a, struct mcp, changes);
	struct port_session from;
	struct port_stream s;

	if (reply->outcome == PORT_NO_SESSION) /* no change has been published yet */
		m->changes_place.after = 0;
	else if (reply->outcome != PORT_DONE || port_session(reply, &from) != ST_OK)
		return;
	else if (port_next_stream(&from, &s))
		m->changes_place.after = s.next - 1;
	m->changes_place.session = changes_session;
	m->changes_place.stream = CHANGES_STREAM;
	m->changes_place.awaits = true;
	m->changes.told = on_change;
	frontend_follow(m->frontend, &m->changes, &m->changes_place);
	beams_changed(m);
}

void changes_tick(struct mcp *m)
{
	if (m->changes.ticket != 0)
		return;
	m->changes.told = on_place;
	frontend_session(m->frontend, &m->changes, &changes_session, MCP_KEYS, 1);
}

void mcp_listen(struct response *r, json_t *wanted)
{
	r->wanted = json_incref(wanted);
	queue_push(&r->mcp->hears, &r->hears);
	if (wanted != NULL)
		notify(r, "notifications/subscriptions/acknowledged",
		       json_pack("{s:O}", "notifications", wanted));
	changes_tick(r->mcp);
}
