/* Lifecycle of calls to an upstream instance, and relaying of its input requests to clients. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"
#include "mcp/protocol.h"
#include "provider/result.h"
#include "upstream/internal.h"
#include "upstream/transport.h"

enum { HOLD_MS = 2000 }; /* clients respond to roots/list immediately or not at all */

/* --- Call completion ------------------------------------------------------------------------- */

static int64_t now_us(const struct instance *r)
{
	const struct servers_ops *ops = &r->server->all->ops;

	return ops->now_us(ops->arg);
}

/* Release the unanswered input request of a finished call. Another call may have caused the
 * request, so requeue it if the upstream is still waiting; otherwise reject it. */
static void leave_question(struct work *w)
{
	struct instance *r = w->instance;

	if (w->question == 0 || r->client == NULL)
		return;
	if (!w->roots && !queue_empty(&r->works) && mcp_client_wonders(r->client, w->question))
		(void)json_array_insert(r->questions, 0, w->asks);
	else
		mcp_client_answer(r->client, w->question, NULL);
}

static void work_free(struct work *w)
{
	histogram_add(&w->instance->server->times, now_us(w->instance) - w->begun_us);
	queue_remove(&w->link);
	leave_question(w);
	json_decref(w->asks);
	json_decref(w->result);
	free(w);
}

void work_lose(struct work *w, const char *why)
{
	struct call *c = w->call;
	char text[SERVERS_WHY_MAX + 256];

	(void)snprintf(text, sizeof text, "%.64s: %s%s", w->instance->server->name, why,
	               c->offer->read_only || w->undone
	                   ? ""
	                   : ". Outcome unknown: it may have happened. Look before "
	                     "you do it again");
	work_free(w);
	output_tell(c, (struct bytes_view){NULL, 0}, text);
}

/* If a stateful upstream was restarted, append a one-time notice to the tool result. */
static void add_note(struct instance *r, const struct call *c, json_t *result)
{
	json_t *content = json_object_get(result, "content");

	if (!r->forgot || c->offer->kind != OFFER_TOOL || !json_is_array(content))
		return;
	r->forgot = false;
	(void)json_array_append_new(
	    content, json_pack("{s:s, s:o}", "type", "text", "text",
	                       json_sprintf("Note: the server \"%s\" began anew since your last "
	                                    "call. What it had in memory is gone.",
	                                    r->server->name)));
}

void work_end(struct work *w)
{
	struct call *c = w->call;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, w->result);
	work_free(w);
	if (buf_status(&text) == ST_OK)
		call_end(c, buf_view(&text));
	else
		call_fail(c, RPC_INTERNAL_ERROR, status_text(buf_status(&text)));
	buf_close(&text);
}

/* Servers often send roots/list at startup, and we relay it on the stream of an active call. A fast
 * call would close that stream before the client could respond, so delay its result until the
 * response arrives or ROOTS_WAIT_MS elapses. */
void work_take_result(struct work *w, json_t *result)
{
	struct instance *r = w->instance;

	r->remembers = transport_remembers(r->transport);
	r->retry.failures = 0;
	if (!r->server->shared)
		server_hide(r->server, json_object_get(result, "content"));
	add_note(r, w->call, result);
	w->result = json_incref(result);
	w->held_ms = servers_now_ms(r->server->all);
	if (w->question == 0 || !w->roots)
		work_end(w);
}

void instance_end_held(struct instance *r, int64_t now_ms)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &r->works) {
		struct work *w = CONTAINER_OF(pos, struct work, link);

		if (w->result != NULL && now_ms - w->held_ms >= HOLD_MS)
			work_end(w);
	}
}

void work_refuse(struct work *w, const json_t *error)
{
	struct call *c = w->call;
	char late[64];

	if (error == NULL) {
		(void)snprintf(late, sizeof late, "no answer within %" PRId64 " s",
		               w->instance->server->time_ms / 1000);
		work_mark_abandoned(w);
		work_lose(w, late);
		return;
	}
	work_free(w);
	call_fail(c, (int)json_integer_value(json_object_get(error, "code")),
	          json_string_value(json_object_get(error, "message")));
}

/* --- Call dispatch --------------------------------------------------------------------------- */

/* Copy the call's _meta without the keys reserved by MCP, which apply only to the hop between the
 * client and the gateway. */
static json_t *meta_of(const struct call *c)
{
	static const char ours[] = MCP_META("");
	json_t *original = json_object_get(c->params, "_meta");
	json_t *meta = json_is_object(original) ? json_copy(original) : json_object();
	const char *key;
	json_t *value;
	void *next;

	json_object_foreach_safe(meta, next, key, value)
	{
		if (strncmp(key, ours, sizeof ours - 1) == 0)
			(void)json_object_del(meta, key);
	}
	return meta;
}

/* Build the params of the upstream request. Names lose their catalog prefix, and fields specific to
 * the client's protocol version are dropped. */
static json_t *params_of(const struct call *c)
{
	static const char *const passed[] = {"arguments", "uri", "argument", "context"};
	const bool named = c->offer->kind == OFFER_TOOL || c->offer->kind == OFFER_PROMPT;
	json_t *ref = json_copy(json_object_get(c->params, "ref"));
	json_t *params = json_pack("{s:o, s:o*}", "_meta", meta_of(c), "ref", ref);

	for (size_t i = 0; i < sizeof passed / sizeof passed[0]; i++)
		(void)json_object_set(params, passed[i], json_object_get(c->params, passed[i]));
	if (named)
		(void)json_object_set(ref == NULL ? params : ref, "name", c->offer->target);
	return params;
}

bool work_send(struct work *w)
{
	const struct call *c = w->call;
	const struct server *s = w->instance->server;
	const int64_t deadline_ms = servers_now_ms(s->all) + s->time_ms;

	w->request = mcp_client_request(w->instance->client, c->method, params_of(c), deadline_ms);
	return w->request != 0;
}

void instance_work(struct instance *r, struct call *c)
{
	struct work *w = calloc(1, sizeof *w);

	if (w == NULL) {
		call_fail(c, RPC_INTERNAL_ERROR, status_text(ST_NOMEM));
		return;
	}
	w->instance = r;
	w->begun_us = now_us(r);
	w->call = c;
	w->client = instance_identify_client(r, c);
	c->work = w;
	r->used_ms = servers_now_ms(r->server->all);
	queue_push(&r->works, &w->link);
	if (work_send(w))
		instance_turn(r);
	else
		work_lose(w, status_text(ST_NOMEM));
}

void instance_cancel(struct call *c)
{
	struct work *w = c->work;
	struct instance *r = w->instance;

	if (r->ready && w->result == NULL)
		work_mark_abandoned(w);
	if (r->client != NULL)
		mcp_client_cancel(r->client, w->request);
	work_free(w);
	instance_turn(r);
}

/* --- Input requests -------------------------------------------------------------------------- */

/* Forward the client's response to the upstream. If there is none, roots/list gets an empty
 * list. */
static void answer(struct instance *r, uint64_t question, bool roots, json_t *said)
{
	json_t *none = roots ? json_pack("{s:[]}", "roots") : NULL;

	mcp_client_answer(r->client, question, json_is_object(said) ? said : none);
	json_decref(none);
}

static void on_answered(struct call *c, json_t *answers)
{
	struct work *w = c->work;
	struct instance *r = w->instance;
	const uint64_t question = w->question;

	w->question = 0;
	answer(r, question, w->roots, json_object_iter_value(json_object_iter(answers)));
	if (w->result != NULL)
		work_end(w);
	instance_turn(r);
}

/* Return the client's newest call that can carry an input request, or NULL. Older calls are more
 * likely to have lost their connection. *ret_active is set if the client has any call in flight. */
static struct work *find_listener(struct instance *r, uint64_t client, bool *ret_active)
{
	struct work *found = NULL;
	struct queue *pos;
	struct queue *after;

	*ret_active = false;
	QUEUE_EACH (pos, after, &r->works) {
		struct work *w = CONTAINER_OF(pos, struct work, link);

		if (w->client != client)
			continue;
		*ret_active = true;
		if (w->question == 0 && w->result == NULL)
			found = w;
	}
	return found;
}

/* Deliver or reject a queued input request. Returns false if it has to wait: all calls of its
 * client carry other input requests, or it is a roots/list for a session with no call in flight. */
static bool dispatch_question(struct instance *r, size_t index)
{
	json_t *next = json_incref(json_array_get(r->questions, index));
	const uint64_t client = (uint64_t)json_integer_value(json_object_get(next, "client"));
	bool active;
	struct work *w = find_listener(r, client, &active);
	const uint64_t number = (uint64_t)json_integer_value(json_object_get(next, "number"));
	json_t *asked = json_object_get(next, "asked");
	const char *method = json_string_value(json_object_get(asked, "method"));
	const bool roots = method != NULL && strcmp(method, "roots/list") == 0;
	char name[32];

	if (w == NULL && (active || (roots && client == CLIENT_OWNER))) {
		json_decref(next);
		return false;
	}
	(void)json_array_remove(r->questions, index);
	if (w == NULL) {
		answer(r, number, roots, NULL);
	} else {
		w->question = number;
		json_decref(w->asks);
		w->asks = json_incref(next);
		w->roots = roots;
		(void)snprintf(name, sizeof name, "question%u", ++w->asked);
		call_ask(w->call, json_pack("{s:O}", name, asked), on_answered);
	}
	json_decref(next);
	return true;
}

bool instance_ask_next(struct instance *r)
{
	for (size_t i = 0; i < json_array_size(r->questions); i++) {
		if (dispatch_question(r, i))
			return true;
	}
	return false;
}

struct work *instance_find_work(struct instance *r, uint64_t request)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &r->works) {
		struct work *w = CONTAINER_OF(pos, struct work, link);

		if (w->request == request)
			return w;
	}
	return NULL;
}
