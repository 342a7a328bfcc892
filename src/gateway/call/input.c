/* The last of a read-only call's three attempts waits until a pending elicitation is answered or
 * the call's timeout expires, so a call that is waiting for its user survives a rolling restart. */
#include "gateway/call/input.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "gateway/call/journal.h"
#include "gateway/call/journal_cache.h"
#include "gateway/call/journal_write.h"
#include "gateway/call/listeners.h"
#include "gateway/call/outcome.h"
#include "gateway/call/subscriber.h"
#include "gateway/call/task.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "mcp/sse.h"

static bool client_supports(const struct gateway_call *call, const char *method)
{
	static const struct {
		const char *method;
		enum client_capability capability;
	} needs[] = {{"sampling/createMessage", CLIENT_CAP_SAMPLING},
	             {"elicitation/create", CLIENT_CAP_ELICITATION},
	             {"roots/list", CLIENT_CAP_ROOTS}};

	for (size_t i = 0; i < ARRAY_LEN(needs); i++) {
		if (strcmp(needs[i].method, method) == 0)
			return (call->session.capabilities & needs[i].capability) != 0;
	}
	return false;
}

void gateway_call_deliver_input(struct gateway_call *call)
{
	const call_input_cb on_input = call->on_input;
	json_auto_t *responses = call->input_responses;
	json_auto_t *error = json_incref(call->input_error);
	const char *name;
	json_t *request;

	json_object_foreach (call->input_requests, name, request) {
		if (json_object_get(responses, name) == NULL)
			(void)json_object_set_new(responses, name, json_null());
	}
	call->input_responses = NULL;
	gateway_call_clear_input(call);
	call->invocation.input_error = error;
	on_input(&call->invocation, responses);
}

/* Decode the keys of the JSON object in a journal entry. Returns a new reference. */
static json_t *load_members(const struct journal_entry *entry)
{
	return payload_parse((struct bytes_view){entry->text, entry->len},
	                     &(struct payload_shape){.mode = PAYLOAD_EXACT, .levels = 1}, SIZE_MAX,
	                     NULL);
}

static void put_input_request(struct buf *b, const struct gateway_call *call, uint32_t number,
                              json_t *request)
{
	const char *method = json_opt_str(request, "method");
	char id[SSE_EVENT_ID_MAX];

	if (call->client.sessionless) {
		rpc_put_value(b, request);
		return;
	}
	(void)snprintf(id, sizeof id, "%08" PRIx32 "-%" PRIu32, call->cursor.stream, number);
	rpc_put_request(b, id, method, json_incref(json_object_get(request, "params")));
}

/* Return a new reference to the first response for name in the input request with the given number,
 * or NULL. Responses to a batch may arrive in separate events. */
static json_t *find_input_response(const struct gateway_call *call, uint32_t number,
                                   const char *name)
{
	QUEUE_EACH (const struct journal_entry, entry, &call->entries, link) {
		json_t *response;
		json_auto_t *all = NULL;

		if (entry->type != JOURNAL_INPUT_RESPONSE || entry->input_number != number)
			continue;
		all = load_members(entry);
		response = json_incref(json_object_get(all, name));
		if (response != NULL)
			return response;
	}
	return NULL;
}

static bool matches_journaled_request(const struct gateway_call *call, uint32_t number,
                                      json_t *request)
{
	const struct journal_entry *recorded =
	    gateway_call_find_event(call, JOURNAL_INPUT_REQUEST, number);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	put_input_request(&text, call, number, request);
	return recorded != NULL && recorded->len == text.len &&
	       memcmp(recorded->text, text.base, text.len) == 0;
}

static void fail_input_mismatch(struct gateway_call *call)
{
	gateway_call_fail(
	    call, RPC_INTERNAL_ERROR,
	    "Call failed after failover: the restarted call requested different input "
	    "than the first attempt. Send the request again.");
}

void gateway_call_collect_input(struct gateway_call *call)
{
	const bool batched = call->client.sessionless;
	uint32_t number = call->inputs_completed + batched;
	const char *name;
	json_t *request;

	if (call->on_input == NULL)
		return;
	json_object_foreach (call->input_requests, name, request) {
		json_t *response;

		number += !batched;
		response = find_input_response(call, number, batched ? name : "result");
		if (response == NULL &&
		    (batched ||
		     gateway_call_find_event(call, JOURNAL_INPUT_RESPONSE, number) == NULL))
			return;
		if (response != NULL)
			(void)json_object_set_new(call->input_responses, name, response);
		if (!batched && call->input_error == NULL && !payload_is_object(response))
			call->input_error = find_input_response(call, number, "error");
		/* A delayed write from the previous owner may have taken this input request's
		 * number. */
		if (!matches_journaled_request(call, number,
		                               batched ? call->input_requests : request)) {
			fail_input_mismatch(call);
			return;
		}
	}
	call->inputs_completed = number;
	gateway_call_deliver_input(call);
}

/* Journal an input request, unless an earlier attempt of the call already wrote one with this
 * number. Returns false if that request differs from this one. */
static bool journal_input_request(struct gateway_call *call, uint32_t number, json_t *request)
{
	const struct journal_entry *existing =
	    gateway_call_find_event(call, JOURNAL_INPUT_REQUEST, number);
	struct journal_event e = {.type = JOURNAL_INPUT_REQUEST, .number = number};
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (existing != NULL)
		return matches_journaled_request(call, number, request);
	put_input_request(&text, call, number, request);
	e.payload = buf_view(&text);
	gateway_call_append(call, &e);
	return true;
}

void gateway_call_journal_input_requests(struct gateway_call *call)
{
	uint32_t number = call->inputs_completed;
	const char *name;
	json_t *request;
	bool same = true;

	if (call->client.sessionless) {
		same = journal_input_request(call, number + 1, call->input_requests);
	} else {
		json_object_foreach (call->input_requests, name, request)
			same = same && journal_input_request(call, ++number, request);
	}
	if (same)
		gateway_call_collect_input(call);
	else
		fail_input_mismatch(call);
}

/* Return the input responses that the client included in the request after an earlier input
 * request, or NULL. */
static const json_t *supplied_input_responses(const struct gateway_call *call)
{
	if (call->replication != CALL_LOCAL || !call->client.sessionless)
		return NULL;
	return json_object_get(call->invocation.params, "inputResponses");
}

void gateway_call_request_input(struct call *c, json_t *requests, call_input_cb on_input)
{
	struct gateway_call *call = gateway_call_of(c);
	const json_t *supplied = supplied_input_responses(call);
	const char *name;
	json_t *request;

	assert(call->on_input == NULL);
	call->on_input = on_input;
	/* At shutdown, canceling one call passes its elicitation to another, which is about to be
	 * canceled too. */
	if (call->gateway->closing) {
		call->input_requests = requests;
		return;
	}
	gateway_call_ref(call);
	call->input_requests = json_object();
	call->input_responses = json_object();
	json_object_foreach (requests, name, request) {
		const char *method = json_opt_str(request, "method");

		if (supplied != NULL && payload_is_object(json_object_get(supplied, name)))
			(void)json_object_set(call->input_responses, name,
			                      json_object_get(supplied, name));
		else if (method != NULL && client_supports(call, method))
			(void)json_object_set(call->input_requests, name, request);
		else
			(void)json_object_set_new(call->input_responses, name, json_null());
	}
	json_decref(requests);
	if (json_object_size(call->input_requests) == 0)
		gateway_call_deliver_input(call);
	else if (!gateway_call_can_store(call) || call->undecryptable)
		gateway_call_fail(call, RPC_INTERNAL_ERROR,
		                  "cannot ask the client for input: this node lacks a key of "
		                  "secrets_key_file. Send the request again");
	else if (call->replication == CALL_JOURNALED)
		gateway_call_journal_input_requests(call);
	else
		gateway_call_start_journal(call);
	gateway_call_unref(call);
}

/* --- Sending input requests to subscribers --------------------------------------------------- */

/* Return whether responses, which may be NULL, has a member for each input request in entry. */
static bool has_all_responses(const struct journal_entry *entry, const json_t *responses)
{
	json_auto_t *requests = load_members(entry);
	bool covers = responses != NULL;
	const char *name;
	json_t *request;

	json_object_foreach (requests, name, request)
		covers = covers && payload_is_object(json_object_get(responses, name));
	return covers;
}

/* Give a sessionless client the input requests in entry, and detach it, unless its request has
 * responses to all of them. In that case, journal those and return true. */
static bool resolve_input(struct subscriber *s, const struct journal_entry *entry)
{
	struct gateway_call *call = s->call;
	const struct journal_position at = gateway_call_position(call, entry->event);
	struct journal_event e = {.type = JOURNAL_INPUT_RESPONSE, .number = entry->input_number};
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (s->input_number != entry->input_number ||
	    !has_all_responses(entry, s->input_responses)) {
		gateway_call_unsubscribe(s);
		s->ops->require_input(s, &at, entry->input_number,
		                      (struct bytes_view){entry->text, entry->len});
		return false;
	}
	rpc_put_value(&text, s->input_responses);
	e.payload = buf_view(&text);
	gateway_call_append(call, &e);
	return true;
}

static bool is_open_request(const struct gateway_call *call, const struct journal_entry *entry)
{
	return entry->type == JOURNAL_INPUT_REQUEST && !call->journal.ended &&
	       gateway_call_find_event(call, JOURNAL_INPUT_RESPONSE, entry->input_number) == NULL;
}

bool gateway_call_awaits_input(const struct gateway_call *call)
{
	if (call->state == CALL_RUNNING)
		return call->on_input != NULL &&
		       call->journal.input_requests > call->inputs_completed;
	QUEUE_EACH (const struct journal_entry, entry, &call->entries, link) {
		if (is_open_request(call, entry))
			return true;
	}
	return false;
}

/* Send an input request to a subscriber that has not received it yet. Returns false if this
 * ended s. */
static bool send_input_request(struct subscriber *s, const struct journal_entry *t)
{
	if (s->awaits_result && !is_open_request(s->call, t))
		return true;
	if (t->event <= s->event)
		return true;
	s->event = t->event;
	if (s->call->client.sessionless)
		return resolve_input(s, t);
	s->ops->send(s, (struct bytes_view){t->text, t->len}, false);
	return true;
}

void gateway_call_replay(struct gateway_call *call, struct subscriber *s)
{
	QUEUE_EACH (const struct journal_entry, t, &call->entries, link) {
		if (t->type == JOURNAL_INPUT_REQUEST && !send_input_request(s, t))
			return;
	}
}

void gateway_call_send_input_request(struct gateway_call *call)
{
	const struct journal_entry *entry =
	    CONTAINER_OF(call->entries.prev, struct journal_entry, link);

	QUEUE_EACH (struct subscriber, s, &call->subscribers, link) {
		if (!s->awaits_result)
			(void)send_input_request(s, entry);
	}
}

void gateway_call_send_open_inputs(struct gateway_call *call)
{
	QUEUE_EACH (struct subscriber, s, &call->subscribers, link) {
		if (s->awaits_result)
			gateway_call_replay(call, s);
	}
}

void gateway_call_push_input(const struct gateway_call *call)
{
	const struct journal_position journal = gateway_call_position(call, 0);
	json_auto_t *patch = json_pack("{s:o}", "params", task_relation(call->gateway, &journal));

	for (struct queue *pos = call->entries.next; pos != &call->entries; pos = pos->next) {
		const struct journal_entry *entry = CONTAINER_OF(pos, struct journal_entry, link);
		AUTO_BUF text = buf_with_limit(SIZE_MAX);

		if (!is_open_request(call, entry))
			continue;
		payload_patch(&text, (struct bytes_view){entry->text, entry->len}, patch);
		if (buf_status(&text) == ST_OK)
			task_send(call, buf_view(&text));
	}
}

/* --- Task status ----------------------------------------------------------------------------- */

/* Return a new JSON object of the call's input requests that have no response yet, by name. */
static json_t *pending_inputs(const struct gateway_call *call)
{
	const struct journal_entry *entry =
	    gateway_call_find_event(call, JOURNAL_INPUT_REQUEST, call->journal.input_requests);
	json_t *pending = json_object();
	const char *name;
	json_t *request;
	json_auto_t *requests = entry == NULL ? NULL : load_members(entry);

	json_object_foreach (requests, name, request) {
		json_auto_t *response =
		    find_input_response(call, call->journal.input_requests, name);

		if (response == NULL)
			(void)json_object_set(pending, name, request);
	}
	return pending;
}

/* Return the task's latest status message as a new reference, or NULL. */
static json_t *status_message(const struct gateway_call *call)
{
	for (struct queue *pos = call->entries.prev; pos != &call->entries; pos = pos->prev) {
		const struct journal_entry *entry = CONTAINER_OF(pos, struct journal_entry, link);

		if (entry->type == JOURNAL_TASK)
			return entry->len == 0 ? NULL : rpc_load(entry->text, entry->len);
	}
	return NULL;
}

/* Release the result with status_close(). */
static struct task_status status_of(const struct gateway_call *call)
{
	const uint32_t inputs = call->journal.input_requests;
	const struct journal_entry *end = gateway_call_find_event(call, JOURNAL_END, inputs);
	struct task_status status = {.journal = gateway_call_position(call, 0),
	                             .started_ms = call->journal.started_ms,
	                             .updated_ms = call->journal.updated_ms,
	                             .ended = call->journal.ended,
	                             .discarded = call->result_discarded,
	                             .sealed = call->journal.sealed,
	                             .response = end == NULL ? NULL : load_members(end),
	                             .message = status_message(call),
	                             .input_number = inputs};

	if (call->client.sessionless)
		status.pending_inputs = pending_inputs(call);
	for (uint32_t number = 1; !call->client.sessionless && number <= inputs; number++)
		status.awaits_input =
		    status.awaits_input ||
		    gateway_call_find_event(call, JOURNAL_INPUT_RESPONSE, number) == NULL;
	return status;
}

static void status_close(const struct task_status *status)
{
	json_decref(status->response);
	json_decref(status->message);
	json_decref(status->pending_inputs);
}

void gateway_call_notify_status(const struct gateway_call *call)
{
	const struct task_status status = status_of(call);

	task_notify(call, "notifications/tasks/status", task_describe(call->gateway, &status));
	status_close(&status);
}

void gateway_call_send_status(struct gateway_call *call, struct subscriber *s)
{
	const struct task_status status = status_of(call);

	if (s->collects_result && status.response != NULL && s->event <= call->outcome_event &&
	    !call->journal_deleted)
		gateway_call_append(call, &(struct journal_event){.type = JOURNAL_DELIVERED,
		                                                  .outcome = call->outcome_event});
	gateway_call_unsubscribe(s);
	s->ops->send_status(s, &status);
	status_close(&status);
}
