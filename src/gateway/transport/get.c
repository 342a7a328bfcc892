/* GET requests to the MCP endpoint. A client opens an SSE stream either to receive server-initiated
 * messages or to resume an interrupted response, which may have started on any node. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"

enum { USE_US = 300000000 }; /* how often an open stream renews its session's TTL */

/* A GET request that is waiting for its session lookup. */
struct get {
	struct frontend_client client;
	struct frontend_ask ask;
	struct mcp *mcp;
	char principal[MCP_PRINCIPAL_MAX];
	struct stream_wish wish;
};

static void on_gone(struct frontend_client *c)
{
	struct get *g = CONTAINER_OF(c, struct get, client);

	frontend_forget(c->frontend, &g->ask);
	free(g);
}

/* --- Standalone session stream --------------------------------------------------------------- */

static bool has_ids(const struct response *r)
{
	return r->old || mcp_resumes(r->version);
}

/* Close a session's standalone SSE stream. If reconnect is set, first send the current event ID and
 * a retry delay, so that the client resumes on another node. */
static void end_feed(struct response *r, bool away)
{
	const struct event_place last = {0, r->place.after, -1};

	if (away && mcp_resumes(r->version))
		response_event(r, &last, MCP_AWAY_MIN_MS, (struct bytes_view){NULL, 0});
	r->open = false;
	response_close(r);
}

static void follow(struct response *r)
{
	frontend_follow(r->mcp->frontend, &r->news, &r->place);
}

static void on_news(struct frontend_ask *a, const struct port_reply *reply)
{
	struct response *r = CONTAINER_OF(a, struct response, news);
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;

	if (reply->outcome == PORT_EVENTS) {
		while (port_next_event(&c, &r->place.after, &event)) {
			const struct event_place place = {0, r->place.after, -1};

			response_event(r, has_ids(r) ? &place : NULL, -1, event);
		}
		follow(r);
	} else if (reply->outcome == PORT_GONE) {
		r->place.after = reply->first - 1;
		follow(r);
	} else {
		end_feed(r, reply->outcome == PORT_REFUSED);
	}
}

static void on_used(struct frontend_ask *a, const struct port_reply *reply)
{
	(void)a; /* the stream's own read detects a deleted session */
	(void)reply;
}

void mcp_use_sessions(struct mcp *m, struct response *r)
{
	const int64_t now_us = frontend_now_us(m->frontend);

	if (!r->open || r->use.ticket != 0 || now_us - r->used_us < USE_US)
		return;
	r->used_us = now_us;
	r->use.told = on_used;
	frontend_session(m->frontend, &r->use, &r->place.session, MCP_KEYS, 0);
}

/* Register r as its session's only standalone stream on this node. Any previous stream is closed,
 * since the client has disconnected from it or no longer needs it. */
static void replace(struct mcp *m, struct response *r)
{
	struct queue *bucket;
	struct queue *after;
	struct queue *pos;
	uint64_t hash;

	memcpy(&hash, r->place.session.bytes, sizeof hash);
	bucket = &m->feeds[hash % MCP_BUCKETS];
	QUEUE_EACH (pos, after, bucket) {
		struct response *old = CONTAINER_OF(pos, struct response, feed);

		if (memcmp(&old->place.session, &r->place.session, sizeof r->place.session) == 0)
			end_feed(old, false);
	}
	queue_push(bucket, &r->feed);
}

static void open_feed(struct response *r, const struct stream_wish *wish)
{
	const struct event_place place = {0, wish->last.number, -1};

	r->open = true;
	r->old = wish->old;
	r->used_us = frontend_now_us(r->mcp->frontend);
	r->place = (struct frontend_place){
	    .session = wish->session, .stream = MCP_FEED, .after = wish->last.number};
	r->news.told = on_news;
	replace(r->mcp, r);
	response_begin(r);
	if (r->old)
		old_tell_endpoint(r);
	else if (mcp_resumes(r->version))
		response_event(r, &place, MCP_RETRY_MS, (struct bytes_view){NULL, 0});
	follow(r);
	mcp_listen(r, NULL);
}

/* --- GET ------------------------------------------------------------------------------------- */

static bool has_stream(struct port_session session, uint32_t id)
{
	struct port_stream s;

	while (port_next_stream(&session, &s)) {
		if (s.id == id)
			return true;
	}
	return false;
}

static void refuse_get(struct mcp *m, uint64_t connection)
{
	static const struct http_field allow[] = {{"Allow", "POST, DELETE"}, {NULL, NULL}};
	struct http_answer a = {.code = 405, .fields = allow};

	frontend_answer(m->frontend, connection, &a);
}

/* Send a retry delay and close the stream, so that the client reconnects, possibly to another node.
 * An HTTP error would make it give up. */
static void put_off(struct get *g, uint64_t connection)
{
	struct response *r = response_new(g->mcp, connection, MCP_2025_11_25);

	if (r == NULL)
		return;
	r->old = g->wish.old;
	r->place.session = g->wish.session;
	response_begin(r);
	response_event(r, &g->wish.last, MCP_AWAY_MIN_MS, (struct bytes_view){NULL, 0});
	response_close(r);
}

static void on_session(struct frontend_ask *a, const struct port_reply *reply)
{
	struct get *g = CONTAINER_OF(a, struct get, ask);
	const uint64_t connection = g->client.connection;
	const struct stream_wish *wish = &g->wish;
	struct port_session session;
	struct mcp_session s;
	struct response *r;

	frontend_detach(&g->client);
	if (reply->outcome == PORT_REFUSED) {
		put_off(g, connection);
	} else if (reply->outcome != PORT_DONE || port_session(reply, &session) != ST_OK ||
	           !mcp_read_session(&wish->session, session, g->principal, &s)) {
		mcp_refuse(g->mcp, connection, 404, NULL, RPC_NO_SESSION, "Session not found");
	} else if (wish->last.stream != 0 && !has_stream(session, wish->last.stream)) {
		refuse_get(g->mcp, connection); /* already delivered, or expired */
	} else {
		g->mcp->process = reply->first;
		r = response_new(g->mcp, connection, s.version);
		if (r != NULL)
			r->owner = mcp_principal_digest(g->mcp, g->principal);
		if (r != NULL && wish->last.stream != 0)
			exchange_resume(r, &s, &wish->last);
		else if (r != NULL)
			open_feed(r, wish);
	}
	free(g);
}

void mcp_open_stream(struct mcp *m, uint64_t connection, const char *principal,
                     const struct stream_wish *wish)
{
	struct get *g = calloc(1, sizeof *g);

	if (g == NULL) {
		mcp_unable(m, connection, NULL, ST_NOMEM);
		return;
	}
	g->mcp = m;
	g->wish = *wish;
	(void)snprintf(g->principal, sizeof g->principal, "%s", principal);
	g->client.gone = on_gone;
	g->ask.told = on_session;
	frontend_attach(m->frontend, &g->client, connection);
	frontend_session(m->frontend, &g->ask, &g->wish.session, MCP_KEYS, 1);
}

void mcp_get(struct mcp *m, uint64_t connection, const struct http_head *head,
             const char *principal)
{
	const struct http_text *last = http_header(head, "last-event-id");
	const struct http_text *accept = http_header(head, "accept");
	struct stream_wish wish = {.last.progress = -1};

	if (accept == NULL || memmem(accept->at, accept->len, "text/event-stream", 17) == NULL)
		mcp_refuse(m, connection, 406, NULL, RPC_REFUSED,
		           "Not Acceptable: Accept must have text/event-stream");
	else if (!mcp_session_header(m, connection, head, &wish.session))
		return;
	else if (last != NULL && !event_id_parse(last->at, last->len, &wish.last))
		mcp_refuse(m, connection, 400, NULL, RPC_REFUSED, "Last-Event-ID is none of ours");
	else
		mcp_open_stream(m, connection, principal, &wish);
}
