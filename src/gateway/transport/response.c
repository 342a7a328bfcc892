/* Responses to MCP clients: either a single JSON body or an SSE stream that stays open while it has
 * subscribers. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"

static const char text_type[] = "application/json";

void mcp_done(struct mcp *m, uint64_t connection, unsigned code)
{
	struct http_answer a = {.code = code, .fields = mcp_fields};

	mcp_answer(m, connection, &a);
}

void mcp_refuse(struct mcp *m, uint64_t connection, unsigned code, const json_t *id, int error,
                const char *why)
{
	struct http_answer a = {.code = code, .type = text_type, .fields = mcp_fields};
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, id, error, why, NULL);
	a.body = text.base;
	a.len = buf_status(&text) == ST_OK ? text.len : 0;
	mcp_answer(m, connection, &a);
	buf_close(&text);
}

void mcp_unable(struct mcp *m, uint64_t connection, const json_t *id, enum status st)
{
	char why[160];

	(void)snprintf(why, sizeof why, "%s; this attempt was not executed: try another node",
	               status_text(st));
	mcp_refuse(m, connection, 503, id, RPC_REFUSED, why);
}

static void response_free(struct response *r)
{
	if (r->asked_us > 0)
		frontend_note_call(r->mcp->frontend,
		                   frontend_now_us(r->mcp->frontend) - r->asked_us);
	queue_remove(&r->age);
	queue_remove(&r->feed);
	queue_remove(&r->hears);
	frontend_forget(r->mcp->frontend, &r->news);
	frontend_forget(r->mcp->frontend, &r->use);
	modern_forget(r);
	json_decref(r->id);
	json_decref(r->token);
	json_decref(r->answers);
	json_decref(r->wanted);
	json_decref(r->changed);
	free(r);
}

static void on_gone(struct frontend_client *c)
{
	struct response *r = CONTAINER_OF(c, struct response, client);
	struct queue *front;

	while ((front = queue_front(&r->waiting)) != NULL)
		exchange_leave(CONTAINER_OF(front, struct subscriber, in_response));
	response_free(r);
}

struct response *response_new(struct mcp *m, uint64_t connection, enum mcp_version version)
{
	struct response *r = calloc(1, sizeof *r);

	if (r == NULL) {
		mcp_unable(m, connection, NULL, ST_NOMEM);
		return NULL;
	}
	r->mcp = m;
	r->version = version;
	r->client.gone = on_gone;
	queue_init(&r->age);
	queue_init(&r->feed);
	queue_init(&r->hears);
	queue_init(&r->waiting);
	frontend_attach(m->frontend, &r->client, connection);
	return r;
}

void response_begin(struct response *r)
{
	struct http_answer head = {.code = 200, .fields = mcp_fields};

	if (r->streams)
		return;
	r->streams = true;
	mcp_begin(r->mcp, r->client.connection, &head);
	r->spoke_us = frontend_now_us(r->mcp->frontend);
	queue_push(&r->mcp->responses, &r->age);
}

void response_event(struct response *r, const struct event_place *place, int retry_ms,
                    struct bytes_view data)
{
	const bool again = data.len == 0; /* needs a unique ID for a position already sent */
	struct frontend *f = r->mcp->frontend;
	char salt[SESSION_ID_TEXT] = "";
	char id[EVENT_ID_MAX];
	struct buf event;

	if (r->old)
		session_id_text(&r->place.session, salt);
	else if (again)
		(void)snprintf(salt, sizeof salt, "%" PRIx32, (uint32_t)frontend_random(f));
	if (place != NULL)
		event_id(place, salt, id);
	buf_init(&event, SIZE_MAX);
	event_put(&event, place == NULL ? NULL : id, retry_ms, data);
	if (buf_status(&event) == ST_OK)
		mcp_event(r->mcp, r->client.connection, buf_view(&event), data);
	buf_close(&event);
	queue_remove(&r->age);
	queue_push(&r->mcp->responses, &r->age);
	r->spoke_us = frontend_now_us(f);
}

void response_close(struct response *r)
{
	if (r->open || !queue_empty(&r->waiting))
		return;
	frontend_detach(&r->client);
	/* Without a stream, the client is waiting for a JSON response that will never be produced,
	 * so send 202. */
	if (r->streams)
		mcp_end(r->mcp, r->client.connection);
	else
		mcp_done(r->mcp, r->client.connection, 202);
	response_free(r);
}

void response_final(struct response *r, const struct event_place *place, struct bytes_view text)
{
	struct http_answer a = {
	    .code = 200, .type = text_type, .fields = mcp_fields, .body = text.at, .len = text.len};

	if (r->streams) {
		response_event(r, place, -1, text);
		response_close(r);
		return;
	}
	frontend_detach(&r->client);
	mcp_answer(r->mcp, r->client.connection, &a);
	response_free(r);
}

uint64_t response_release(struct response *r)
{
	const uint64_t connection = r->client.connection;

	frontend_detach(&r->client);
	response_free(r);
	return connection;
}

static void refuse(struct response *r, unsigned code, const struct buf *text)
{
	struct http_answer a = {.code = code,
	                        .type = text_type,
	                        .fields = mcp_fields,
	                        .body = text->base,
	                        .len = text->len};

	if (r->streams) {
		response_final(r, NULL, (struct bytes_view){text->base, text->len});
		return;
	}
	frontend_detach(&r->client);
	mcp_answer(r->mcp, r->client.connection, &a);
	response_free(r);
}

void response_refuse_with(struct response *r, unsigned code, int error, const char *why,
                          json_t *data)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, r->id, error, why, data);
	refuse(r, code, &text);
	buf_close(&text);
}

void response_refuse(struct response *r, unsigned code, const json_t *id, int error,
                     const char *why)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, id, error, why, NULL);
	refuse(r, code, &text);
	buf_close(&text);
}
