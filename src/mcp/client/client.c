#include "mcp/client/client.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/client/internal.h"
#include "mcp/protocol.h"

/* --- Events ---------------------------------------------------------------------------------- */

struct mcp_client_event *client_tell(struct mcp_client *c, enum mcp_client_event_type type,
                                     json_t *value)
{
	struct event *e = calloc(1, sizeof *e);

	if (e == NULL) {
		json_decref(value);
		return &c->lost;
	}
	e->e.type = type;
	e->e.origin = c->origin;
	e->e.value = value;
	queue_push(&c->events, &e->link);
	return &e->e;
}

static void event_free(struct event *e)
{
	if (e == NULL)
		return;
	json_decref(e->e.value);
	free(e);
}

void client_fail(struct mcp_client *c, const char *what, const char *why)
{
	if (c->state == FAILED)
		return;
	c->state = FAILED;
	(void)snprintf(client_tell(c, MCP_SERVER_FAILED, NULL)->why, MCP_CLIENT_WHY_MAX, "%s%s",
	               what, why);
}

void mcp_client_fail(struct mcp_client *c, const char *why)
{
	client_fail(c, "", why);
}

bool mcp_client_next(struct mcp_client *c, struct mcp_client_event *ret)
{
	struct queue *front = queue_front(&c->events);

	event_free(c->told);
	c->told = NULL;
	buf_close(&c->said);
	if (c->out.len > 0) {
		c->said = c->out;
		buf_init(&c->out, SIZE_MAX);
		*ret = (struct mcp_client_event){.type = MCP_SERVER_IS_TOLD,
		                                 .text = buf_view(&c->said)};
		return true;
	}
	if (front == NULL)
		return false;
	queue_remove(front);
	c->told = CONTAINER_OF(front, struct event, link);
	*ret = c->told->e;
	return true;
}

/* --- Outgoing requests ----------------------------------------------------------------------- */

void client_send(struct mcp_client *c, struct request *r, const json_t *params)
{
	buf_printf(&c->out,
	           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"%s\",\"params\":", r->id,
	           r->method);
	rpc_put_value(&c->out, params);
	buf_printf(&c->out, "}\n");
}

/* The request's pending input requests are discarded with it. */
void client_drop(struct mcp_client *c, struct request *r)
{
	for (size_t i = 0; i < MCP_CLIENT_QUESTIONS_MAX; i++) {
		struct question *q = &c->questions[i];

		if (q->number == 0 || q->request != r)
			continue;
		free(q->name);
		*q = (struct question){0};
	}
	queue_remove(&r->link);
	free(r->method);
	json_decref(r->params);
	json_decref(r->answers);
	json_decref(r->state);
	free(r);
}

static void send_first(struct mcp_client *c, struct request *r)
{
	if (c->modern)
		client_modern_describe(c, r->params);
	client_send(c, r, r->params);
	if (c->modern)
		return; /* keep params, as the request may be resent with input responses */
	json_decref(r->params);
	r->params = NULL;
}

uint64_t client_ask(struct mcp_client *c, enum request_kind kind, const char *method,
                    json_t *params, int64_t deadline_ms)
{
	struct request *r = calloc(1, sizeof *r);

	if (r == NULL) {
		json_decref(params);
		return 0;
	}
	*r = (struct request){.number = ++c->number, .kind = kind, .deadline_ms = deadline_ms};
	r->id = r->number;
	r->method = strdup(method);
	r->params = params;
	queue_push(&c->requests, &r->link);
	if (r->method == NULL) {
		client_drop(c, r);
		return 0;
	}
	if (c->state == BEGINNING && kind != REQUEST_HELLO && kind != REQUEST_PROBE)
		return r->number; /* sent once the handshake completes */
	send_first(c, r);
	return r->number;
}

void client_notify(struct mcp_client *c, const char *method, json_t *params)
{
	rpc_put_call(&c->out, NULL, method, params);
	buf_u8(&c->out, '\n');
}

struct request *client_find(struct mcp_client *c, uint64_t number)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &c->requests) {
		struct request *r = CONTAINER_OF(pos, struct request, link);

		if (r->number == number)
			return r;
	}
	return NULL;
}

/* Find a pending request by its JSON-RPC ID, which may differ from its handle. */
static struct request *find_id(struct mcp_client *c, uint64_t id)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &c->requests) {
		struct request *r = CONTAINER_OF(pos, struct request, link);

		if (r->id == id)
			return r;
	}
	return NULL;
}

uint64_t mcp_client_request(struct mcp_client *c, const char *method, json_t *params,
                            int64_t deadline_ms)
{
	json_t *meta = json_object_get(params, "_meta");

	if (meta == NULL) {
		meta = json_object();
		(void)json_object_set_new(params, "_meta", meta);
	}
	/* Use the handle that the request is about to be assigned as its progress token. */
	(void)json_object_set_new(meta, "progressToken", json_integer((json_int_t)c->number + 1));
	return client_ask(c, REQUEST_CALL, method, params, deadline_ms);
}

static void stop(struct mcp_client *c, struct request *r)
{
	if (c->state == READY)
		client_notify(c, "notifications/cancelled",
		              json_pack("{s:I}", "requestId", (json_int_t)r->id));
	client_drop(c, r);
}

void mcp_client_cancel(struct mcp_client *c, uint64_t request)
{
	struct request *r = client_find(c, request);

	if (r != NULL)
		stop(c, r);
}

void mcp_client_watch(struct mcp_client *c, const char *uri, bool wanted, int64_t deadline_ms)
{
	if (wanted)
		(void)json_object_set_new(c->watched, uri, json_true());
	else
		(void)json_object_del(c->watched, uri);
	if (!c->modern) {
		/* Ignore the response: a server without subscriptions simply sends no updates. */
		(void)mcp_client_request(c,
		                         wanted ? "resources/subscribe" : "resources/unsubscribe",
		                         json_pack("{s:s}", "uri", uri), deadline_ms);
		return;
	}
	/* One stream carries all subscriptions, so reopen it with the new set. */
	mcp_client_cancel(c, c->listens);
	c->listens = 0;
	c->listen_ms = 0;
}

void mcp_client_look(struct mcp_client *c)
{
	c->again = true;
}

void mcp_client_roots_changed(struct mcp_client *c)
{
	/* An uninitialized server has not listed roots yet, and a 2026-07-28 server requests them
	 * each time. */
	if (c->state == READY && !c->modern && c->config.asks && c->config.roots)
		client_notify(c, "notifications/roots/list_changed", NULL);
}

/* --- Responses ------------------------------------------------------------------------------- */

void client_ready(struct mcp_client *c, int64_t now_ms, json_t *hello)
{
	const json_t *meta = json_object_get(hello, "_meta");
	struct queue *pos;
	struct queue *after;

	if (c->modern) /* 2026-07-28 puts serverInfo in _meta */
		(void)json_object_set(hello, "serverInfo",
		                      json_object_get(meta, MCP_META("serverInfo")));
	c->state = READY;
	c->abilities = json_incref(json_object_get(hello, "capabilities"));
	if (!c->modern && c->hello == NULL)
		client_notify(c, "notifications/initialized", NULL);
	QUEUE_EACH (pos, after, &c->requests)
		send_first(c, CONTAINER_OF(pos, struct request, link));
	(void)client_tell(c, MCP_SERVER_READY, json_incref(hello));
	client_list(c, now_ms);
}

static void take_hello(struct mcp_client *c, int64_t now_ms, json_t *result, const json_t *error)
{
	const char *version = json_string_value(json_object_get(result, "protocolVersion"));
	const char *why = json_string_value(json_object_get(error, "message"));
	const enum mcp_version v =
	    version == NULL ? MCP_NONE : mcp_version_of(version, strlen(version));

	if (result == NULL && client_modern_begin(c, now_ms, error))
		return;
	if (result == NULL)
		client_fail(c, "it refuses to begin: ", why == NULL ? "it does not say why" : why);
	else if (c->modern ? !client_modern_is_hello(result) : v == MCP_NONE || v > MCP_2025_11_25)
		client_fail(c, "it wants to speak a version of MCP that is not known here: ",
		            version == NULL ? "none" : version);
	else if (!client_modern_probe(c, now_ms, result))
		client_ready(c, now_ms, result);
}

/* Build a well-formed JSON-RPC error object, using defaults for missing or invalid fields. */
static json_t *refusal(const json_t *error)
{
	const json_t *code = json_object_get(error, "code");
	const char *message = json_string_value(json_object_get(error, "message"));

	return json_pack("{s:I, s:s}", "code",
	                 json_is_integer(code) ? json_integer_value(code)
	                                       : (json_int_t)RPC_INTERNAL_ERROR,
	                 "message", message == NULL ? "it does not say why" : message);
}

/* Complete a request with its result or error. Both are NULL if no usable response arrived. */
static void take_end(struct mcp_client *c, int64_t now_ms, struct request *r, json_t *result,
                     const json_t *error)
{
	const uint64_t number = r->number;
	const enum request_kind kind = r->kind;

	if (c->modern && kind == REQUEST_CALL && client_modern_take_questions(c, r, result))
		return;
	client_drop(c, r);
	if (c->modern)
		(void)json_object_del(result, "resultType"); /* set per downstream client */
	if (kind == REQUEST_HELLO)
		take_hello(c, now_ms, result, error);
	else if (kind == REQUEST_LIST)
		client_take_list(c, now_ms, result, error);
	else if (kind == REQUEST_PROBE)
		client_modern_take_probe(c, now_ms, result);
	else if (kind == REQUEST_LISTEN)
		client_modern_deaf(c, now_ms, error);
	else if (kind == REQUEST_PING)
		c->pinged = false;
	else if (result != NULL)
		client_tell(c, MCP_SERVER_ANSWERS, json_incref(result))->request = number;
	else
		client_tell(c, MCP_SERVER_REFUSES, refusal(error))->request = number;
}

/* Complete the matching request. Unsolicited and duplicate responses are ignored. */
static void take_response(struct mcp_client *c, int64_t now_ms, const struct rpc_message *m)
{
	struct request *r =
	    json_is_integer(m->id) ? find_id(c, (uint64_t)json_integer_value(m->id)) : NULL;
	json_t *result = json_is_object(m->result) ? m->result : NULL;

	if (r != NULL)
		take_end(c, now_ms, r, result, m->error);
}

void mcp_client_lose(struct mcp_client *c, int64_t now_ms, uint64_t request, const char *why,
                     bool undone)
{
	struct request *r = find_id(c, request);
	struct mcp_client_event *e;

	if (r == NULL || c->state == FAILED)
		return;
	if (r->kind == REQUEST_HELLO) {
		client_fail(c, "", why);
	} else if (r->kind != REQUEST_CALL) {
		c->deaf = c->deaf || (undone && r->kind == REQUEST_LISTEN);
		take_end(c, now_ms, r, NULL, NULL);
	} else {
		e = client_tell(c, MCP_SERVER_LOSES, NULL);
		e->request = r->number;
		e->undone = undone;
		(void)snprintf(e->why, sizeof e->why, "%s", why);
		client_drop(c, r);
	}
}

/* --- Server-to-client requests --------------------------------------------------------------- */

static void refuse(struct mcp_client *c, const json_t *id, int code, const char *why)
{
	rpc_put_error(&c->out, id, code, why, NULL);
	buf_u8(&c->out, '\n');
}

static bool is_forwarded_to_client(const struct mcp_client *c, const char *method)
{
	if (!c->config.asks)
		return false;
	if (strcmp(method, "roots/list") == 0)
		return c->config.roots;
	return strcmp(method, "sampling/createMessage") == 0 ||
	       strcmp(method, "elicitation/create") == 0;
}

static void take_request(struct mcp_client *c, const struct rpc_message *m)
{
	static const struct bytes_view empty = {(const uint8_t *)"{}", 2};
	struct question *q = c->questions;

	if (strcmp(m->method, "ping") == 0) {
		rpc_put_result(&c->out, m->id, empty);
		buf_u8(&c->out, '\n');
		return;
	}
	if (!is_forwarded_to_client(c, m->method)) {
		refuse(c, m->id, RPC_NO_METHOD, "Method not found");
		return;
	}
	while (q < c->questions + MCP_CLIENT_QUESTIONS_MAX && q->number != 0)
		q++;
	if (q == c->questions + MCP_CLIENT_QUESTIONS_MAX) {
		refuse(c, m->id, RPC_REFUSED, "too many questions wait for their answers");
		return;
	}
	*q = (struct question){.number = ++c->number, .id = json_incref(m->id)};
	client_tell(c, MCP_SERVER_ASKS,
	            json_pack("{s:s, s:o}", "method", m->method, "params",
	                      m->params == NULL ? json_object() : json_incref(m->params)))
	    ->request = q->number;
}

bool mcp_client_wonders(const struct mcp_client *c, uint64_t question)
{
	for (size_t i = 0; i < MCP_CLIENT_QUESTIONS_MAX; i++) {
		if (question != 0 && c->questions[i].number == question)
			return true;
	}
	return false;
}

void mcp_client_answer(struct mcp_client *c, uint64_t question, json_t *result)
{
	struct question *q = c->questions;
	struct buf text;

	while (q < c->questions + MCP_CLIENT_QUESTIONS_MAX && q->number != question)
		q++;
	if (question == 0 || q == c->questions + MCP_CLIENT_QUESTIONS_MAX)
		return;
	if (q->request != NULL) {
		client_modern_answer(c, q, result);
		return;
	}
	if (result == NULL) {
		refuse(c, q->id, RPC_NO_METHOD, "there is no client that could answer this");
	} else {
		buf_init(&text, SIZE_MAX);
		rpc_put_value(&text, result);
		rpc_put_result(&c->out, q->id, buf_view(&text));
		buf_u8(&c->out, '\n');
		buf_close(&text);
	}
	json_decref(q->id);
	*q = (struct question){0};
}

/* --- Notifications, input and timeouts ------------------------------------------------------- */

static void take_progress(struct mcp_client *c, const struct rpc_message *m)
{
	const json_t *token = json_object_get(m->params, "progressToken");
	const struct request *r =
	    json_is_integer(token) ? client_find(c, (uint64_t)json_integer_value(token)) : NULL;

	if (r != NULL && r->kind == REQUEST_CALL &&
	    json_is_number(json_object_get(m->params, "progress")))
		client_tell(c, MCP_SERVER_PROGRESS, json_incref(m->params))->request = r->number;
}

static void take_notification(struct mcp_client *c, const struct rpc_message *m)
{
	static const char changed[] = "/list_changed";
	const size_t len = strlen(m->method);
	const char *uri = json_string_value(json_object_get(m->params, "uri"));

	if (strcmp(m->method, "notifications/progress") == 0)
		take_progress(c, m);
	else if (strcmp(m->method, "notifications/message") == 0 && m->params != NULL)
		(void)client_tell(c, MCP_SERVER_LOGS, json_incref(m->params));
	else if (strcmp(m->method, "notifications/resources/updated") == 0 && uri != NULL)
		(void)client_tell(c, MCP_SERVER_UPDATES, json_string(uri));
	else if (len >= sizeof changed &&
	         strcmp(m->method + len - sizeof changed + 1, changed) == 0)
		c->again = true;
}

/* Many servers print a banner to stdout, so fail only after many consecutive invalid lines. */
static void take_noise(struct mcp_client *c, const char *line, size_t len)
{
	const int n = (int)(len < 100 ? len : 100);

	if (++c->noise > MCP_CLIENT_NOISE_MAX)
		client_fail(c, "it does not speak MCP on its standard output", "");
	else if (len > 0)
		(void)snprintf(client_tell(c, MCP_SERVER_NOISE, NULL)->why, MCP_CLIENT_WHY_MAX,
		               "%.*s", n, line);
}

/* Fail the request that an unreadable message belongs to, so that neither side waits for a timeout.
 */
static void reject_message(struct mcp_client *c, int64_t now_ms, const char *line, size_t len,
                           const char *reason)
{
	json_t *envelope = rpc_parse_envelope(line, len);
	char why[MCP_CLIENT_WHY_MAX];
	struct rpc_message m;
	const char *rule;
	const bool valid = rpc_read(envelope, &m, &rule) == ST_OK;

	(void)snprintf(why, sizeof why, "upstream response rejected: %.200s", reason);
	if (valid && m.kind == RPC_REQUEST)
		refuse(c, m.id, RPC_INVALID_REQUEST, reason);
	else if (valid && m.kind == RPC_RESPONSE && json_is_integer(m.id))
		mcp_client_lose(c, now_ms, (uint64_t)json_integer_value(m.id), why, false);
	json_decref(envelope);
	if (c->state != FAILED)
		take_noise(c, line, len);
}

void mcp_client_line(struct mcp_client *c, int64_t now_ms, const char *line, size_t len)
{
	struct rpc_message m;
	char why[RPC_WHY_MAX];
	const char *rule;
	json_t *root;

	if (c->state == FAILED)
		return;
	c->pinged = false;
	root = rpc_parse(line, len, why);
	if (root == NULL || rpc_read(root, &m, &rule) != ST_OK) {
		reject_message(c, now_ms, line, len, root == NULL ? why : rule);
	} else {
		c->noise = 0;
		if (m.kind == RPC_RESPONSE)
			take_response(c, now_ms, &m);
		else if (m.kind == RPC_REQUEST)
			take_request(c, &m);
		else
			take_notification(c, &m);
	}
	json_decref(root);
}

void mcp_client_response_line(struct mcp_client *c, int64_t now_ms, const char *line, size_t len,
                              uint64_t id)
{
	const struct request *r = id == 0 ? NULL : find_id(c, id);

	/* Handles are not reused, so the ID of a finished request matches no other call. */
	c->origin = r == NULL ? id : r->number;
	mcp_client_line(c, now_ms, line, len);
	c->origin = 0;
}

static bool is_at_work(const struct mcp_client *c)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &c->requests) {
		if (CONTAINER_OF(pos, struct request, link)->kind == REQUEST_CALL)
			return true;
	}
	return false;
}

/* Check whether the server is hung, in which case every call would wait for its full timeout. */
static void ping(struct mcp_client *c, int64_t now_ms)
{
	if (c->pinged || c->sessionless)
		return;
	c->pinged = client_ask(c, REQUEST_PING, c->modern ? "server/discover" : "ping",
	                       json_object(), now_ms + MCP_CLIENT_PING_MS) != 0;
}

/* Handle the timeout of a request that the client made itself. Many servers process requests
 * serially, so a list request is retried if a call is in progress. */
static void take_silence(struct mcp_client *c, int64_t now_ms, struct request *r)
{
	if (r->kind == REQUEST_PROBE) {
		take_end(c, now_ms, r, NULL, NULL);
	} else if (r->kind == REQUEST_PING) {
		client_drop(c, r);
		if (c->pinged)
			client_fail(c, "it hangs", "");
	} else if (r->kind == REQUEST_LIST && is_at_work(c)) {
		client_drop(c, r);
		json_decref(c->found);
		c->found = NULL;
		c->again = true;
	} else {
		client_fail(c, "it does not answer",
		            r->kind == REQUEST_HELLO ? "" : " what it offers");
	}
}

void mcp_client_tick(struct mcp_client *c, int64_t now_ms)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &c->requests) {
		struct request *r = CONTAINER_OF(pos, struct request, link);

		if (now_ms < r->deadline_ms || c->state == FAILED)
			continue;
		if (r->kind != REQUEST_CALL) {
			take_silence(c, now_ms, r);
			continue;
		}
		client_tell(c, MCP_SERVER_REFUSES, NULL)->request = r->number;
		stop(c, r);
		ping(c, now_ms);
	}
	if (c->again && c->found == NULL && c->state == READY &&
	    now_ms - c->listed_ms >= MCP_CLIENT_LIST_MS)
		client_list(c, now_ms);
	if (c->modern)
		client_modern_tick(c, now_ms);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

enum status mcp_client_new(const struct mcp_client_config *config, int64_t now_ms,
                           struct mcp_client **ret)
{
	struct mcp_client *c = calloc(1, sizeof *c);
	json_t *able;

	if (c == NULL)
		return ST_NOMEM;
	c->config = *config;
	queue_init(&c->requests);
	queue_init(&c->events);
	buf_init(&c->out, SIZE_MAX);
	c->watched = json_object();
	able = config->asks ? json_pack("{s:{}, s:{}, s:{s:b}}", "sampling", "elicitation", "roots",
	                                "listChanged", true)
	                    : json_object();
	if (!config->roots)
		(void)json_object_del(able, "roots");
	if (client_ask(c, REQUEST_HELLO, "initialize",
	               json_pack("{s:s, s:o, s:{s:s, s:s}}", "protocolVersion",
	                         mcp_version_name(MCP_2025_11_25), "capabilities", able,
	                         "clientInfo", "name", "erlmcp", "version", ERLMCP_VERSION),
	               now_ms + config->patience_ms) == 0) {
		mcp_client_free(c);
		return ST_NOMEM;
	}
	*ret = c;
	return ST_OK;
}

void mcp_client_free(struct mcp_client *c)
{
	struct queue *front;

	if (c == NULL)
		return;
	while ((front = queue_front(&c->requests)) != NULL)
		client_drop(c, CONTAINER_OF(front, struct request, link));
	while ((front = queue_front(&c->events)) != NULL) {
		queue_remove(front);
		event_free(CONTAINER_OF(front, struct event, link));
	}
	event_free(c->told);
	for (size_t i = 0; i < MCP_CLIENT_QUESTIONS_MAX; i++)
		json_decref(c->questions[i].id);
	json_decref(c->abilities);
	json_decref(c->hello);
	json_decref(c->watched);
	json_decref(c->found);
	buf_close(&c->out);
	buf_close(&c->said);
	free(c);
}
