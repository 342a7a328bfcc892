/* The HTTP+SSE transport of MCP 2024-11-05. GET /sse creates a session and opens an SSE stream,
 * whose first event gives the URL to POST messages to. Responses arrive on the stream.
 *
 * A load balancer may send each POST to any node. Responses are therefore appended to a replicated
 * event stream of the session, which the node holding the SSE connection follows. After a
 * disconnect, the client sends Last-Event-ID (HTML Living Standard, "Server-sent events"). That ID
 * includes the session ID, so the client can resume on any node. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"

enum {
	/* reconnect delay: short because other nodes are available, but nonzero to avoid a busy
	 * loop */
	RETRY_MS = 100,
	AWAY_MS = 1000, /* reconnect delay while the cluster is unavailable */
	KEPT = 128,     /* most recent messages kept for resumption */
	WRITE_TRIES = 50 /* 100 ms apart, enough to outlast an election */
};
static const char messages[] = "/sse/"; /* POST endpoint; the session ID is appended */

/* --- Responses ------------------------------------------------------------------------------- */

struct answers {
	struct outlet outlet;
	struct session_id session;
};

/* Retry transient append failures. A rejection by the store means that the session is deleted or
 * full, which cannot be reported to the client. */
static void on_appended(struct append *a, enum status st, const struct store_answer *answer)
{
	(void)answer;
	if (st != ST_OK && st != ST_CLOSED && st != ST_INVALID && a->tries < WRITE_TRIES)
		append_again(a);
	else
		append_free(a);
}

static void on_tell(struct outlet *o, struct bytes_view message)
{
	const struct answers *answers = CONTAINER_OF(o, struct answers, outlet);
	struct append *a;

	if (message.len == 0)
		return;
	a = calloc(1, sizeof *a);
	if (a == NULL)
		return; /* the message is lost, as on a broken connection */
	a->mcp = o->mcp;
	a->place.session = answers->session;
	a->place.stream = MCP_FEED;
	a->keep = KEPT;
	a->done = on_appended;
	buf_init(&a->event, SIZE_MAX);
	buf_bytes(&a->event, message.at, message.len);
	append_begin(a);
}

static void on_end(struct outlet *o)
{
	free(CONTAINER_OF(o, struct answers, outlet));
}

uint64_t old_answers(struct mcp *m, const struct session_id *session)
{
	static const struct outlet_ops ops = {NULL, on_tell, on_end};
	struct answers *a = calloc(1, sizeof *a);

	if (a == NULL)
		return 0;
	a->session = *session;
	return outlet_open(m, &a->outlet, &ops);
}

/* --- SSE stream ------------------------------------------------------------------------------ */

void old_tell_endpoint(struct response *r)
{
	const struct event_place place = {0, r->place.after, -1};
	char session[SESSION_ID_TEXT];
	char address[sizeof messages + SESSION_ID_TEXT];
	struct buf event;
	char id[EVENT_ID_MAX];

	session_id_text(&r->place.session, session);
	event_id(&place, session, id);
	(void)snprintf(address, sizeof address, "%s%s", messages, session);
	buf_init(&event, 512);
	buf_printf(&event, "event: endpoint\n");
	event_put(&event, id, RETRY_MS,
	          (struct bytes_view){(const uint8_t *)address, strlen(address)});
	mcp_event(r->mcp, r->client.connection, buf_view(&event), (struct bytes_view){NULL, 0});
	buf_close(&event);
}

/* A GET /sse request that is waiting for its session to be created. */
struct opening {
	struct state_call call;
	struct frontend_client client;
	struct mcp *mcp;
	bool left;
	char principal[MCP_PRINCIPAL_MAX];
};

static void on_gone(struct frontend_client *c)
{
	CONTAINER_OF(c, struct opening, client)->left = true;
}

/* Send a retry delay and close the stream. An SSE client reconnects after a stream ends, but never
 * after an HTTP error ("Server-sent events", "fail the connection"). */
static void put_off(struct mcp *m, uint64_t connection)
{
	struct response *r = response_new(m, connection, MCP_2024_11_05);
	struct buf event;

	if (r == NULL)
		return;
	buf_init(&event, 64);
	buf_printf(&event, "retry: %d\n\n", AWAY_MS);
	response_begin(r);
	mcp_event(m, connection, buf_view(&event), (struct bytes_view){NULL, 0});
	response_close(r);
	buf_close(&event);
}

static void on_created(struct state_call *call, enum status st, const struct store_answer *answer)
{
	static const struct event_place beginning = {.progress = -1};
	struct opening *o = CONTAINER_OF(call, struct opening, call);
	const uint64_t connection = o->client.connection;

	if (!o->left) {
		frontend_detach(&o->client);
		if (st != ST_OK)
			put_off(o->mcp, connection);
		else if (answer->result != RESULT_OK)
			mcp_refuse(o->mcp, connection, 503, NULL, RPC_REFUSED,
			           store_result_text(answer->result));
		else
			mcp_open_stream(o->mcp, connection, o->principal,
			                &(struct stream_wish){
			                    .session = call->id, .last = beginning, .old = true});
	}
	free(o);
}

static void begin_session(struct mcp *m, uint64_t connection, const char *principal)
{
	const char *protocol = mcp_version_name(MCP_2024_11_05);
	const uint64_t random[2] = {frontend_random(m->frontend), frontend_random(m->frontend)};
	struct opening *o = calloc(1, sizeof *o);

	if (o == NULL) {
		mcp_unable(m, connection, NULL, ST_NOMEM);
		return;
	}
	o->mcp = m;
	(void)snprintf(o->principal, sizeof o->principal, "%s", principal);
	o->client.gone = on_gone;
	frontend_attach(m->frontend, &o->client, connection);
	memcpy(o->call.id.bytes, random, sizeof random);
	o->call.done = on_created;
	state_create(frontend_state(m->frontend), &o->call,
	             &(struct session_attrs){.protocol = (const uint8_t *)protocol,
	                                     .protocol_len = strlen(protocol),
	                                     .principal = (const uint8_t *)principal,
	                                     .principal_len = strlen(principal),
	                                     .ttl_ms = m->config.session_ttl_ms});
}

void old_get(struct mcp *m, uint64_t connection, const struct http_head *head,
             const char *principal)
{
	const struct http_text *last = http_header(head, "last-event-id");
	const char *session = last == NULL ? NULL : memchr(last->at, '_', last->len);
	struct stream_wish wish = {.old = true};

	if (session != NULL && event_id_parse(last->at, last->len, &wish.last) &&
	    session_id_parse(session + 1, (size_t)(last->at + last->len - session - 1),
	                     &wish.session) == ST_OK)
		mcp_open_stream(m, connection, principal, &wish);
	else
		begin_session(m, connection, principal);
}

bool old_session(const struct http_head *head, struct session_id *ret)
{
	const size_t skip = sizeof messages - 1;

	return head->path.len > skip &&
	       session_id_parse(head->path.at + skip, head->path.len - skip, ret) == ST_OK;
}
