#include "gateway/call/call.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

const struct abort_error abort_canceled = {200, RPC_REJECTED, "the request was cancelled"};
const struct abort_error abort_session_not_found = {404, RPC_SESSION_NOT_FOUND,
                                                    "Session not found"};

/* --- Lifecycle ------------------------------------------------------------------------------- */

/* Switch all subscribers to SSE so that they receive keep-alive comments. */
static void upgrade_to_sse(struct gateway_call *gc)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &gc->subscribers)
		response_start_sse(CONTAINER_OF(pos, struct subscriber, call_link)->response);
}

void gateway_call_arm_keepalive(struct gateway_call *gc)
{
	if (!mcp_supports_resumption(gc->session.version) && !queue_empty(&gc->subscribers))
		timer_queue_add(gc->gateway->upgrade_timers, &gc->timer);
}

void gateway_call_defer_journal(struct gateway_call *gc)
{
	if (mcp_supports_resumption(gc->session.version))
		timer_queue_add(gc->gateway->journal_timers, &gc->timer);
	gateway_call_arm_keepalive(gc);
}

static void on_timer(struct timer_queue_entry *timer)
{
	struct gateway_call *gc = CONTAINER_OF(timer, struct gateway_call, timer);

	gateway_call_ref(gc);
	if (mcp_supports_resumption(gc->session.version))
		gateway_call_start_journal(gc);
	else if (!gc->lingering)
		upgrade_to_sse(gc);
	else
		gateway_call_arm_keepalive(gc);
	gc->lingering = false;
	gateway_call_unref(gc);
}

struct gateway_call *gateway_call_new(struct gateway *gw, const struct mcp_session *s)
{
	struct gateway_call *gc = calloc(1, sizeof *gc);

	if (gc == NULL)
		return NULL;
	gc->gateway = gw;
	gc->session = *s;
	gc->progress = -1;
	gc->timer.on_expire = on_timer;
	queue_init(&gc->timer.link);
	queue_init(&gc->subscribers);
	queue_init(&gc->status_waiters);
	queue_init(&gc->link);
	queue_init(&gc->retry_link);
	queue_init(&gc->entries);
	queue_init(&gc->flush_link);
	queue_init(&gc->lookup.link);
	buf_init(&gc->response, SIZE_MAX);
	buf_init(&gc->notifications, NOTIFICATION_BUFFER_MAX);
	return gc;
}

static void clear_input_state(struct gateway_call *gc)
{
	gc->on_input = NULL;
	json_decref(gc->input_requests);
	json_decref(gc->input_responses);
	gc->input_requests = gc->input_responses = NULL;
}

static void gateway_call_free(struct gateway_call *gc)
{
	clear_input_state(gc);
	frontend_cancel_request(gc->gateway->frontend, &gc->follow);
	timer_queue_cancel(&gc->timer);
	queue_remove(&gc->link);
	queue_remove(&gc->retry_link);
	queue_remove(&gc->flush_link);
	placement_lookup_cancel(&gc->lookup);
	gateway_call_clear_cache(gc);
	buf_close(&gc->response);
	buf_close(&gc->notifications);
	if (gc->request == NULL)
		json_decref(gc->id);
	json_decref(gc->request);
	retained_release(&gc->retained);
	catalog_entry_unref(gc->call.entry);
	free(gc);
}

/* Return whether this node wrote a BEGIN event and has yet to learn whether it was the first, which
 * decides whether it executes the call. */
static bool begin_is_pending(const struct gateway_call *gc)
{
	return gc->begin_event != 0 && !gc->journal.started && !gc->finished;
}

/* Return whether this node has an unresolved claim. If the claim wins, this node must continue the
 * call, because other nodes will see a live owner and wait. */
static bool claim_is_pending(const struct gateway_call *gc)
{
	return gc->claiming && !gc->journal.ended && !gc->finished;
}

/* A journaled call keeps running without subscribers, because its client may resume it. A call
 * without a journal cannot be resumed, so it is canceled. */
void gateway_call_unref(struct gateway_call *gc)
{
	assert(gc->refs > 0);
	if (gc->refs == 1 && gc->executing && queue_empty(&gc->subscribers) &&
	    gc->state == CALL_LOCAL)
		gateway_call_cancel_provider(gc);
	if (--gc->refs == 0 && !gc->executing && gc->pending_writes == 0 && !gc->lingering &&
	    !begin_is_pending(gc) && !claim_is_pending(gc) && !gateway_call_is_routing(gc) &&
	    queue_empty(&gc->subscribers) && queue_empty(&gc->status_waiters))
		gateway_call_free(gc);
}

/* --- Subscribers ----------------------------------------------------------------------------- */

struct subscriber *gateway_call_subscribe(struct gateway_call *gc, struct response *r)
{
	struct subscriber *s = calloc(1, sizeof *s);

	if (s == NULL)
		return NULL;
	s->call = gc;
	s->response = r;
	s->last.progress = -1;
	queue_push(&gc->subscribers, &s->call_link);
	queue_push(&r->subscribers, &s->response_link);
	return s;
}

struct response *gateway_call_unsubscribe(struct subscriber *s)
{
	struct response *r = s->response;

	queue_remove(&s->call_link);
	queue_remove(&s->response_link);
	free(s);
	return r;
}

void gateway_call_on_disconnect(struct subscriber *s)
{
	struct gateway_call *gc = s->call;
	const bool streaming = s->response->streaming;

	gateway_call_ref(gc);
	(void)gateway_call_unsubscribe(s);
	/* In MCP 2026-07-28, closing the stream cancels the call. A client that was waiting for a
	 * plain JSON response may still retry with the same input responses. */
	if (gc->session.version == MCP_2026_07_28 && gc->state == CALL_JOURNALED && streaming &&
	    queue_empty(&gc->subscribers) && !gc->is_task && !gc->journal.ended)
		gateway_call_append(gc, &(struct journal_event){.type = JOURNAL_CANCEL});
	gateway_call_unref(gc);
}

void gateway_call_send_response(struct gateway_call *gc, uint64_t event, struct bytes_view text)
{
	struct queue *front;

	while ((front = queue_front(&gc->subscribers)) != NULL) {
		struct subscriber *s = CONTAINER_OF(front, struct subscriber, call_link);
		const struct sse_event_id id = {gc->cursor.stream, event, -1};
		struct response *r = gateway_call_unsubscribe(s);

		if (r->id != NULL)
			modern_send_response(r, text);
		else
			response_send_final(
			    r,
			    event != 0 && mcp_supports_resumption(gc->session.version) ? &id : NULL,
			    text);
	}
}

void gateway_call_send_task(struct gateway_call *gc)
{
	struct resume_token token = {.stream = gc->cursor.stream};
	struct queue *front;

	memcpy(token.session, gc->session.id.bytes, sizeof token.session);
	while ((front = queue_front(&gc->subscribers)) != NULL)
		tasks_send_created(
		    gateway_call_unsubscribe(CONTAINER_OF(front, struct subscriber, call_link)),
		    &token, frontend_wall_ms(gc->gateway->frontend));
}

void gateway_call_abort_subscribers(struct gateway_call *gc, const struct abort_error *error)
{
	struct queue *front;

	while ((front = queue_front(&gc->subscribers)) != NULL) {
		struct response *r =
		    gateway_call_unsubscribe(CONTAINER_OF(front, struct subscriber, call_link));

		if (r->streaming)
			response_close(r);
		else
			response_send_error(r, error->http_status, r->id != NULL ? r->id : gc->id,
			                    error->rpc_code, error->message);
	}
}

/* --- Input requests -------------------------------------------------------------------------- */

static bool client_supports(const struct gateway_call *gc, const char *method)
{
	static const struct {
		const char *method;
		enum client_capability capability;
	} needs[] = {{"sampling/createMessage", CLIENT_CAP_SAMPLING},
	             {"elicitation/create", CLIENT_CAP_ELICITATION},
	             {"roots/list", CLIENT_CAP_ROOTS}};

	for (size_t i = 0; i < sizeof needs / sizeof needs[0]; i++) {
		if (strcmp(needs[i].method, method) == 0)
			return (gc->session.capabilities & needs[i].capability) != 0;
	}
	return false;
}

void gateway_call_deliver_input(struct gateway_call *gc)
{
	const call_input_cb on_input = gc->on_input;
	json_t *responses = gc->input_responses;
	const char *name;
	json_t *request;

	json_object_foreach (gc->input_requests, name, request) {
		if (json_object_get(responses, name) == NULL)
			(void)json_object_set_new(responses, name, json_null());
	}
	gc->input_responses = NULL;
	clear_input_state(gc);
	on_input(&gc->call, responses);
	json_decref(responses);
}

/* Return the input responses that the client included in the request after an earlier input
 * request, or NULL. */
static const json_t *supplied_input_responses(const struct gateway_call *gc)
{
	struct queue *front = gc->state == CALL_LOCAL ? queue_front(&gc->subscribers) : NULL;

	return front == NULL
	           ? NULL
	           : CONTAINER_OF(front, struct subscriber, call_link)->response->input_responses;
}

static void on_input_request(struct call *c, json_t *requests, call_input_cb on_input)
{
	struct gateway_call *gc = gateway_call_of(c);
	const json_t *supplied = supplied_input_responses(gc);
	const char *name;
	json_t *request;

	assert(gc->on_input == NULL);
	gc->on_input = on_input;
	/* A speculative call does not know its client's capabilities yet. At shutdown, canceling
	 * one call passes its elicitation to another, which is about to be canceled too. */
	if (gc->speculative || gc->gateway->closing) {
		gc->input_requests = requests;
		return;
	}
	gateway_call_ref(gc);
	gc->input_requests = json_object();
	gc->input_responses = json_object();
	json_object_foreach (requests, name, request) {
		const char *method = json_string_value(json_object_get(request, "method"));

		if (supplied != NULL && payload_is_object(json_object_get(supplied, name)))
			(void)json_object_set(gc->input_responses, name,
			                      json_object_get(supplied, name));
		else if (method != NULL && client_supports(gc, method))
			(void)json_object_set(gc->input_requests, name, request);
		else
			(void)json_object_set_new(gc->input_responses, name, json_null());
	}
	json_decref(requests);
	if (json_object_size(gc->input_requests) == 0)
		gateway_call_deliver_input(gc);
	else if (gc->state == CALL_JOURNALED)
		gateway_call_journal_input_requests(gc);
	else
		gateway_call_start_journal(gc);
	gateway_call_unref(gc);
}

static void on_promote_to_task(struct call *c)
{
	struct gateway_call *gc = gateway_call_of(c);

	if (!gc->may_be_task || gc->is_task)
		return;
	gateway_call_ref(gc);
	gc->is_task = true;
	if (gc->state == CALL_JOURNALED)
		gateway_call_journal_task(gc);
	else
		gateway_call_start_journal(gc);
	gateway_call_unref(gc);
}

static void on_changed(struct call *c, const char *list, const char *uri)
{
	subscriptions_broadcast(gateway_call_of(c)->gateway, list, uri);
}

/* --- Completion ------------------------------------------------------------------------------ */

static void finish_call(struct gateway_call *gc)
{
	/* A provider that did not end the call itself still points to it. */
	gateway_call_cancel_provider(gc);
	gc->has_response = true;
	clear_input_state(gc);
	if (gc->state == CALL_JOURNALED)
		gateway_call_journal_response(gc);
	else if (gc->state == CALL_LOCAL)
		gateway_call_send_response(
		    gc, 0, (struct bytes_view){gc->response.base, gc->response.len});
}

static void on_result(struct call *c, struct bytes_view result)
{
	struct gateway_call *gc = gateway_call_of(c);

	gateway_call_ref(gc);
	gc->executing = false;
	rpc_put_result(&gc->response, gc->id, result);
	finish_call(gc);
	gateway_call_unref(gc);
}

void gateway_call_fail(struct gateway_call *gc, int code, const char *message)
{
	buf_reset(&gc->response);
	rpc_put_error(&gc->response, gc->id, code, message, NULL);
	finish_call(gc);
}

void gateway_call_finish_tool_error(struct gateway_call *gc, const char *text)
{
	json_t *result = json_pack("{s:[{s:s, s:s}], s:b}", "content", "type", "text", "text", text,
	                           "isError", true);
	struct buf b;

	buf_init(&b, SIZE_MAX);
	rpc_put_value(&b, result);
	buf_reset(&gc->response);
	rpc_put_result(&gc->response, gc->id, buf_view(&b));
	buf_close(&b);
	json_decref(result);
	finish_call(gc);
}

static void on_fail(struct call *c, json_t *error)
{
	struct gateway_call *gc = gateway_call_of(c);

	gateway_call_ref(gc);
	gc->executing = false;
	buf_reset(&gc->response);
	rpc_put_error_object(&gc->response, gc->id, error);
	json_decref(error);
	finish_call(gc);
	gateway_call_unref(gc);
}

static const struct call_ops call_ops = {on_result,         on_fail,          gateway_call_progress,
                                         gateway_call_log,  on_input_request, on_changed,
                                         on_promote_to_task};

/* The reference keeps the entry valid if it is removed from the catalog during the call. */
void gateway_call_set_entry(struct gateway_call *gc, const struct catalog_entry *entry)
{
	const struct catalog_entry *old = gc->call.entry;

	gc->call.entry = catalog_entry_ref(entry);
	catalog_entry_unref(old);
}

uint64_t gateway_principal_digest(const struct gateway *gw, const char *principal)
{
	json_t *value = json_pack("{s:s}", "principal", principal);
	const uint64_t digest = gateway_json_digest(gw, value);

	json_decref(value);
	return digest;
}

struct affinity_key gateway_affinity_key(const struct provider *p, const struct mcp_session *s,
                                         uint64_t principal)
{
	struct affinity_key key = {.is_principal = s->version == MCP_2026_07_28 ||
	                                           (p->affinity != NULL && p->affinity->per_user)};

	_Static_assert(sizeof key.id == sizeof s->id, "an owner ID holds a session ID");
	if (key.is_principal)
		memcpy(key.id, &principal, sizeof principal);
	else
		memcpy(key.id, s->id.bytes, sizeof key.id);
	return key;
}

void gateway_call_dispatch(struct gateway_call *gc, const struct catalog_entry *entry)
{
	json_t *params = json_object_get(gc->request, "params");

	gateway_call_set_entry(gc, entry);
	gc->undispatched = false;
	gc->dispatched_us = frontend_now_us(gc->gateway->frontend);
	gc->executing = true;
	gc->progress = -1;
	gc->inputs_completed = 0;
	gc->call = (struct call){
	    .entry = entry,
	    .method = json_string_value(json_object_get(gc->request, "method")),
	    .affinity_key = gateway_affinity_key(entry->provider, &gc->session, gc->principal),
	    .params = params,
	    .context = call_context_get(gc->request),
	    .ops = &call_ops};
	if (gc->session.version != MCP_2026_07_28)
		memcpy(&gc->call.session, gc->session.id.bytes, sizeof gc->call.session);
	entry->provider->start(entry->provider, &gc->call);
}

void gateway_call_cancel_provider(struct gateway_call *gc)
{
	gateway_call_cancel_routing(gc);
	if (!gc->executing)
		return;
	gc->executing = false;
	clear_input_state(gc);
	gc->call.entry->provider->cancel(gc->call.entry->provider, &gc->call);
}

/* --- Starting and canceling ------------------------------------------------------------------ */

uint64_t gateway_json_digest(const struct gateway *gw, json_t *root)
{
	uint8_t hash[EVP_MAX_MD_SIZE] = {0};
	json_t *identity =
	    json_object_get(root, GATEWAY_CONTEXT_KEY) == NULL ? NULL : call_context_identity(root);
	uint64_t digest;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, identity != NULL ? identity : root);
	json_decref(identity);
	if (buf_status(&text) == ST_OK)
		(void)HMAC(EVP_sha256(), gw->digest_key, sizeof gw->digest_key, text.base, text.len,
		           hash, NULL);
	buf_close(&text);
	memcpy(&digest, hash, sizeof digest);
	return digest;
}

void gateway_call_start(struct response *r, const struct mcp_session *s, json_t *root,
                        const struct catalog_entry *entry, uint32_t stream, uint64_t stored_owner)
{
	struct gateway_call *gc = gateway_call_new(r->gateway, s);

	if (gc == NULL || gateway_call_subscribe(gc, r) == NULL) {
		free(gc);
		response_send_error(r, 503, json_object_get(root, "id"), RPC_REJECTED,
		                    status_text(ST_NOMEM));
		return;
	}
	gateway_call_ref(gc);
	gc->principal = r->principal;
	gc->request = json_incref(root);
	retained_charge(&gc->retained, gc->gateway, root);
	gc->id = json_object_get(root, "id");
	gc->cursor.stream = stream;
	queue_push(&r->gateway->local_calls, &gc->link);
	gc->may_be_task = r->task == TASKS_CREATE;
	gc->is_task = gc->may_be_task && !entry->task_deferred;
	gc->stored_owner = stored_owner;
	if (!entry->read_only || gc->is_task) {
		gateway_call_set_entry(gc, entry);
		gateway_call_start_journal(gc);
	} else {
		gateway_call_defer_journal(gc);
		gateway_call_route(gc, entry);
	}
	gateway_call_unref(gc);
}

bool gateway_call_cancel(struct gateway *gw, const struct session_id *session, const json_t *id)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &gw->local_calls) {
		struct gateway_call *gc = CONTAINER_OF(pos, struct gateway_call, link);

		if (memcmp(&gc->session.id, session, sizeof *session) != 0 ||
		    json_equal(gc->id, id) != 1)
			continue;
		gateway_call_ref(gc);
		gc->finished = true;
		gateway_call_cancel_provider(gc);
		gateway_call_abort_subscribers(gc, &abort_canceled);
		gateway_call_unref(gc);
		return true;
	}
	return false;
}

static size_t count_in_flight(const struct queue *calls)
{
	size_t n = 0;

	for (struct queue *pos = calls->next; pos != calls; pos = pos->next) {
		const struct gateway_call *gc = CONTAINER_OF(pos, struct gateway_call, link);

		if (!gc->finished && !gc->journal.ended)
			n++;
	}
	return n;
}

size_t gateway_calls_in_flight(const struct gateway *gw)
{
	size_t n = count_in_flight(&gw->local_calls);

	for (size_t i = 0; i < GATEWAY_BUCKETS; i++)
		n += count_in_flight(&gw->journaled_calls[i]);
	return n;
}
