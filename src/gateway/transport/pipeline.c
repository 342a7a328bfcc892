#include "gateway/transport/pipeline.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "frontend/internal.h"
#include "gateway/access/access.h"
#include "gateway/audit/audit.h"
#include "gateway/audit/client.h"
#include "gateway/auth/auth.h"
#include "gateway/auth/digest_key.h"
#include "gateway/call/speculation.h"
#include "gateway/catalog/endpoint.h"
#include "gateway/catalog/resolve.h"
#include "gateway/catalog/upstream_config.h"
#include "gateway/core/digest.h"
#include "gateway/core/retained.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/limits/quota.h"
#include "gateway/telemetry/telemetry.h"
#include "gateway/transport/challenge.h"
#include "gateway/transport/legacy_sse.h"
#include "gateway/transport/limit.h"
#include "gateway/transport/methods.h"
#include "gateway/transport/modern.h"
#include "gateway/transport/post.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "os/timer_queue.h"
#include "upstream/catalog.h"
#include "upstream/core/state.h"
#include "upstream/forward_headers.h"

/* Each phase returns true to go on to the next one. It returns false if it has sent a response, or
 * if the request must wait for an event that calls run_phases() again. */

/* A request that is denied keeps its identity, if it has one, so that it can be logged. */
static bool authenticate(struct mcp_request *rq)
{
	const enum auth_result result = auth_check(&rq->auth, rq->head);
	const bool allowed = result < AUTH_PENDING && rq->http_method != HTTP_METHOD_OPTIONS;

	if (result == AUTH_PENDING)
		return false;
	if (!allowed)
		challenge_send_initial(rq, result);
	if (allowed && rq->http_method == HTTP_METHOD_POST && !digest_key_require(&rq->auth)) {
		if (rq->auth.read_error != ST_OK)
			request_send_unavailable(rq, NULL, rq->auth.read_error);
		return false;
	}
	if (result > AUTH_PENDING && result != AUTH_UNAVAILABLE)
		rq->denial = result == AUTH_BLOCKED || result == AUTH_INSUFFICIENT_SCOPE
		                 ? DENIAL_FORBIDDEN
		                 : DENIAL_UNAUTHENTICATED;
	if (allowed && upstream_config_is_unloaded(rq->gateway))
		return request_reject(rq, 503, RPC_REJECTED, UPSTREAMS_UNLOADED_MESSAGE);
	return allowed && (endpoint_from_path(rq->gateway, &rq->head->path, &rq->endpoint) ||
	                   request_reject(rq, 404, RPC_REJECTED, ENDPOINT_UNKNOWN_MESSAGE));
}

static void record_lapse(struct mcp_request *rq, enum auth_lapse lapse)
{
	if (lapse != LAPSE_UNVERIFIABLE)
		rq->denial = lapse == LAPSE_BLOCKED ? DENIAL_FORBIDDEN : DENIAL_UNAUTHENTICATED;
}

static bool reject_lapsed(struct mcp_request *rq, enum auth_lapse lapse)
{
	record_lapse(rq, lapse);
	if (rq->sink != NULL)
		return request_reject(rq, 403, RPC_REJECTED, rq->auth.reason);
	challenge_send(rq, auth_result_of_lapse(lapse));
	return false;
}

static bool read_body(struct mcp_request *rq)
{
	if (!limit_admit_transfer(rq) || rq->http == NULL)
		return false;
	rq->received_us = frontend_now_us(rq->gateway->frontend);
	return rq->lapse == LAPSE_NONE || reject_lapsed(rq, rq->lapse);
}

/* A POST of the HTTP+SSE transport only carries its message, which has a span of its own. */
static void start_span(struct mcp_request *rq)
{
	if (rq->span == NULL && (!rq->legacy_sse || rq->sink != NULL))
		rq->span = server_span_start(rq->gateway, rq->root, &rq->message, rq->traceparent);
}

static bool parse_subrequest(struct mcp_request *rq)
{
	const char *error;

	if (rpc_decode(rq->root, &rq->message, &error) != ST_OK)
		return request_reject(rq, 400, RPC_INVALID_REQUEST, error);
	rq->method = method_find(rq);
	start_span(rq);
	return true;
}

static bool parse_envelope(struct mcp_request *rq)
{
	if (rq->sink != NULL)
		return parse_subrequest(rq);
	rq->legacy_sse = legacy_sse_matches_path(rq->head);
	if (rq->http_method == HTTP_METHOD_POST && !post_parse(rq))
		return false;
	if (!rq->legacy_sse && !rq->restart.active && json_is_object(rq->root) &&
	    is_modern_request(rq->head, &rq->message))
		rq->protocol = &sessionless_ops;
	rq->method = method_find(rq);
	start_span(rq);
	return rq->protocol->check_envelope(rq, rq->head);
}

static void set_entry(struct mcp_request *rq, const struct catalog_entry *entry)
{
	const struct catalog_entry *previous = rq->entry;

	rq->entry = entry == NULL ? NULL : catalog_entry_ref(entry);
	catalog_entry_unref(previous);
}

static bool resolve(struct mcp_request *rq)
{
	const struct catalog_client client = request_catalog_client(rq);
	const bool served = (rq->method->flags & METHOD_RESOLVES) != 0;
	struct resolution result = {.entry = NULL};

	if (rq->message.kind == RPC_REQUEST && rq->message.method != NULL &&
	    (!rq->legacy_sse || rq->sink != NULL))
		result = catalog_resolve_for(rq->gateway, &client, rq->root);
	set_entry(rq, served ? result.entry : NULL);
	rq->unresolved_code = served ? result.code : 0;
	rq->unresolved_reason = result.reason;
	rq->target_denied = result.denied;
	rq->uses_lists = result.uses_lists;
	rq->provisional = result.provisional;
	if (rq->entry != rq->speculated)
		speculation_discard(&rq->speculation);
	return true;
}

/* Make what the access rules deny look as if it did not exist. Clients take 401 and 403 as a reason
 * to log in again and 404 as the end of their session, so a request in a session continues to the
 * JSON-RPC error for an unknown target. */
static bool apply_access_rules(struct mcp_request *rq)
{
	rq->denial = rq->target_denied ? DENIAL_FORBIDDEN : DENIAL_NONE;
	if (rq->target_denied) {
		set_entry(rq, NULL);
		speculation_discard(&rq->speculation);
	}
	if (rq->endpoint == NULL || rq->has_session_id ||
	    access_allows_some(rq->gateway, rq->caller, rq->endpoint))
		return true;
	rq->denial = DENIAL_FORBIDDEN;
	request_send_error(rq, 404, NULL, RPC_REJECTED, ENDPOINT_UNKNOWN_MESSAGE);
	return false;
}

static bool check_forwarded_headers(struct mcp_request *rq)
{
	char reason[UPSTREAM_REASON_MAX];

	return rq->entry == NULL || !provider_is_upstream(rq->entry->provider) ||
	       forward_headers_check_values(rq->entry->provider, call_context_get(rq->root).headers,
	                                    reason) == ST_OK ||
	       request_reject(rq, 400, RPC_REJECTED, reason);
}

static bool authorize(struct mcp_request *rq)
{
	return apply_access_rules(rq) && rq->protocol->authorize(rq) && check_forwarded_headers(rq);
}

/* The overrides of a user's instance are not in the client's session. A call of a listed tool or
 * prompt does not need them if it goes to another upstream, or if it is sessionless and therefore
 * reads the principal's session anyway. */
static bool needs_user_overrides(const struct mcp_request *rq)
{
	const struct upstream_set *upstreams = rq->gateway->config.upstreams;
	const struct catalog_entry *entry = rq->entry;

	if (!rq->uses_lists || rq->user_state != USER_UNREAD || upstreams == NULL)
		return false;
	if (entry != NULL && (entry->kind == CATALOG_TOOL || entry->kind == CATALOG_PROMPT) &&
	    (rq->protocol == &sessionless_ops || entry->provider->affinity == NULL ||
	     !entry->provider->affinity->per_user))
		return false;
	return upstream_set_has_user_state(upstreams, rq->endpoint);
}

static void read_user_overrides(struct mcp_request *rq)
{
	const uint64_t principal = gateway_principal_digest(rq->gateway, rq->caller->principal);
	struct session_id id = {{0}};

	memcpy(id.bytes, &principal, sizeof principal); /* as in gateway_affinity_key() */
	rq->user_state = USER_READING;
	frontend_read_session(rq->gateway->frontend, &rq->lookup, &id, MCP_KEY_LISTS, 0);
}

static void keep_user_overrides(struct mcp_request *rq, const struct ipc_session *stored)
{
	buf_init(&rq->user_keys, SIZE_MAX);
	if (stored != NULL)
		buf_bytes(&rq->user_keys, stored->keys.at, stored->keys.left);
	rq->user.keys = cursor_of(rq->user_keys.base, rq->user_keys.len);
	rq->user_state = USER_READ;
}

/* A user's request that needs no other read makes one to confirm the credential (auth.h). A GET
 * reads its session after dispatch, before it sends any data. */
static bool start_confirming_read(struct mcp_request *rq)
{
	const struct session_id nonexistent = {{0}};

	if (!caller_is_user(rq->caller) || rq->auth.confirmed || rq->http_method == HTTP_METHOD_GET)
		return false;
	rq->confirming = true;
	frontend_read_session(rq->gateway->frontend, &rq->lookup, &nonexistent, MCP_KEY_PREFIX, 0);
	return true;
}

static bool park(struct mcp_request *rq)
{
	queue_push(&rq->gateway->transport->parked, &rq->park_link);
	return false;
}

static bool route(struct mcp_request *rq)
{
	if (needs_user_overrides(rq)) {
		read_user_overrides(rq);
		return false;
	}
	if (!rq->read && rq->protocol->start_read(rq)) {
		if (rq->entry != NULL && rq->has_session_id && rq->speculation.call == NULL &&
		    !rq->provisional) {
			rq->speculation = speculation_begin(rq->gateway, &rq->session.id,
			                                    rq->caller->principal, rq->root);
			rq->speculated = rq->entry;
		}
		return false;
	}
	if (start_confirming_read(rq))
		return false;
	if (rq->provisional && !rq->gateway->catalog_unavailable)
		return park(rq);
	/* A node that has just rejoined confirms reads before it has loaded the catalogs. A waiting
	 * request repeats its read, so it fails if the quorum is lost again. */
	if (rq->read && !gateway_catalog_ready(rq->gateway))
		return park(rq);
	return true;
}

/* Tools and prompts are logged with their prefix. A requested URI may hold a secret, so only what
 * the provider lists is logged. */
static const char *requested_name(const struct mcp_request *rq)
{
	const char *name = json_string_value(json_object_get(rq->message.params, "name"));

	if (rq->entry->text.json.len == 0)
		return "(unlisted)";
	return name != NULL && strcmp(rq->method->name, "completion/complete") != 0 &&
	               (rq->entry->kind == CATALOG_TOOL || rq->entry->kind == CATALOG_PROMPT)
	           ? name
	           : rq->entry->name;
}

static bool dispatch(struct mcp_request *rq)
{
	if (rq->entry != NULL && rq->gateway->config.log_requests)
		rq->target = strdup(requested_name(rq));
	server_span_set_target(rq->span, rq->entry, rq->session.version);
	retained_release(&rq->retained); /* a call charges the request itself */
	method_dispatch(rq);
	return true;
}

static void release_message(struct mcp_request *rq)
{
	speculation_discard(&rq->speculation);
	retained_release(&rq->retained);
	set_entry(rq, NULL);
	buf_close(&rq->user_keys);
	json_decref(rq->root);
	json_decref(rq->param_headers);
	rq->root = rq->param_headers = NULL;
	rq->message = (struct rpc_message){.id = NULL};
}

/* The handler or the call now has what it needs, and a stream can stay open for days. */
static bool await_response(struct mcp_request *rq)
{
	release_message(rq);
	return false;
}

static void log_request(const struct mcp_request *rq, int64_t duration_us)
{
	char line[FRONTEND_LOG_MAX];

	(void)snprintf(line, sizeof line,
	               "MCP request id=%s traceparent=%s principal=%s method=%s status=%u "
	               "duration_us=%" PRId64 " target=%.512s",
	               rq->id, rq->traceparent[0] == '\0' ? "-" : rq->traceparent,
	               rq->caller->principal[0] == '\0' ? "-" : rq->caller->principal,
	               rq->method == NULL ? "-" : rq->method->name, rq->http_status, duration_us,
	               rq->target == NULL ? "-" : rq->target);
	frontend_notify_node(rq->gateway->frontend, FRONTEND_PAGE_REQUEST_LOG, line,
	                     strlen(line) + 1);
}

static enum call_outcome outcome_without_call(const struct mcp_request *rq)
{
	static const enum call_outcome denials[] = {[DENIAL_UNAUTHENTICATED] =
	                                                CALL_OUTCOME_UNAUTHENTICATED,
	                                            [DENIAL_FORBIDDEN] = CALL_OUTCOME_FORBIDDEN,
	                                            [DENIAL_LIMITED] = CALL_OUTCOME_LIMITED};

	if (rq->denial != DENIAL_NONE)
		return denials[rq->denial];
	if (rq->http_status == 0)
		return CALL_OUTCOME_CANCELED;
	return rq->overloaded || rq->http_status >= 500 ? CALL_OUTCOME_UNAVAILABLE
	                                                : CALL_OUTCOME_INVALID;
}

/* Record a denial, or a call that ended before it started. */
static void record_request(const struct mcp_request *rq, int64_t duration_us)
{
	struct call_record record = request_describe(rq, duration_us);

	record.outcome = outcome_without_call(rq);
	(void)gateway_record_call(rq->gateway, &record);
}

static void end_span(const struct mcp_request *rq, int64_t duration_us)
{
	static const char *const denials[] = {[DENIAL_UNAUTHENTICATED] = "unauthenticated",
	                                      [DENIAL_FORBIDDEN] = "forbidden",
	                                      [DENIAL_LIMITED] = "limited"};
	const struct request_summary summary = {
	    .method = rq->method->name[0] == '(' ? "_OTHER" : rq->method->name,
	    .id = rq->id,
	    .address = rq->address,
	    .denial = denials[rq->denial],
	    .http_status = rq->http_status,
	    .duration_us = duration_us};

	server_span_end(rq->gateway, rq->span, &summary);
}

/* Every request ends here, exactly once. */
static void finalize(struct mcp_request *rq)
{
	struct frontend *f = rq->gateway->frontend;
	const int64_t duration_us = rq->received_us == 0 ? 0 : frontend_now_us(f) - rq->received_us;

	if (rq->method != NULL && (rq->method->flags & METHOD_TIMED) != 0)
		frontend_record_latency(f, duration_us);
	if (rq->gateway->config.log_requests)
		log_request(rq, duration_us);
	if (rq->denial != DENIAL_NONE ||
	    (!rq->has_call && rq->method != NULL && (rq->method->flags & METHOD_RECORDED) != 0))
		record_request(rq, duration_us);
	if (rq->span != NULL)
		end_span(rq, duration_us);
	frontend_cancel_request(f, &rq->lookup);
	queue_remove(&rq->park_link);
	release_message(rq);
	auth_release(&rq->auth);
	limit_release(rq);
	free(rq->target);
	buf_close(&rq->restart.body);
	free(rq);
}

/* Run phases until the request waits or ends. Returns false if it has ended and rq is freed. */
static bool run_phases(struct mcp_request *rq)
{
	static bool (*const phases[PHASE_LOG])(struct mcp_request * rq) = {
	    [PHASE_AUTHENTICATE] = authenticate,
	    [PHASE_READ_BODY] = read_body,
	    [PHASE_PARSE] = parse_envelope,
	    [PHASE_RESOLVE] = resolve,
	    [PHASE_AUTHORIZE] = authorize,
	    [PHASE_LIMIT] = limit_admit_request,
	    [PHASE_ROUTE] = route,
	    [PHASE_DISPATCH] = dispatch,
	    [PHASE_RESPOND] = await_response,
	};

	rq->running = true;
	while (phases[rq->phase](rq) && rq->phase != PHASE_LOG)
		rq->phase++;
	rq->running = false;
	if (rq->phase == PHASE_LOG) {
		finalize(rq);
		return false;
	}
	rq->head = NULL;
	rq->http = NULL;
	set_entry(rq, NULL);
	rq->stored = NULL;
	rq->read = false;
	return true;
}

/* --- Events ---------------------------------------------------------------------------------- */

static void on_complete(struct frontend_client *c, unsigned http_status)
{
	struct mcp_request *rq = CONTAINER_OF(c, struct mcp_request, client);

	request_abandon(rq);
	rq->http_status = http_status;
	rq->phase = PHASE_LOG;
	if (!rq->running)
		finalize(rq);
}

static void on_disconnect(struct frontend_client *c)
{
	on_complete(c, 0);
}

/* Return whether a client can continue a response with a new request. Closing any other response
 * would lose the result of a call that was authorized. */
static bool can_reconnect(const struct mcp_request *rq)
{
	return rq->client.streaming &&
	       (rq->http_method == HTTP_METHOD_GET ||
	        (rq->protocol == &sessionless_ops ? (rq->method->flags & METHOD_TIMED) == 0
	                                          : mcp_supports_priming(rq->session.version)));
}

/* A dispatched POST does not get 401 or 503, because its client would send it again. With an
 * Idempotency-Key that is safe, and another node may be able to check the credential. */
static void end_response(struct mcp_request *rq, enum auth_lapse lapse)
{
	const bool resend = lapse == LAPSE_UNVERIFIABLE && rq->has_idempotency_key;
	char reason[256];

	request_abandon(rq);
	if (rq->client.streaming) {
		request_end_stream(rq);
	} else if (rq->http_method == HTTP_METHOD_GET) {
		(void)reject_lapsed(rq, lapse);
	} else {
		(void)snprintf(
		    reason, sizeof reason,
		    "the response is withheld because %s; the request may have been executed",
		    rq->auth.reason);
		(void)request_reject(rq, resend ? 503 : 403, RPC_REJECTED, reason);
	}
}

/* A dispatched subrequest responds through a stream or batch, which is ended instead. */
static void on_lapse(struct authentication *a, enum auth_lapse lapse)
{
	struct mcp_request *rq = CONTAINER_OF(a, struct mcp_request, auth);

	if (rq->phase == PHASE_READ_BODY)
		rq->lapse = lapse;
	else if (rq->phase < PHASE_DISPATCH)
		(void)reject_lapsed(rq, lapse);
	else if (rq->sink == NULL && (lapse != LAPSE_EXPIRED || can_reconnect(rq)))
		end_response(rq, lapse);
}

static void on_read(struct replica_request *lookup, const struct ipc_reply *reply)
{
	struct mcp_request *rq = CONTAINER_OF(lookup, struct mcp_request, lookup);
	struct ipc_session stored;

	if (reply->outcome == IPC_REJECTED) {
		request_send_unavailable(rq, rq->message.id, reply->st);
		return;
	}
	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &stored) == ST_OK)
		rq->stored = &stored;
	if (rq->stored != NULL || !rq->has_session_id)
		rq->gateway->process = reply->first;
	rq->auth.confirmed = true;
	rq->read = rq->user_state != USER_READING && !rq->confirming;
	rq->confirming = false;
	if (rq->user_state == USER_READING) {
		keep_user_overrides(rq, rq->stored);
		rq->stored = NULL;
	}
	rq->phase = PHASE_RESOLVE;
	(void)run_phases(rq);
}

static struct mcp_request *request_of_connection(const struct gateway *gw, uint64_t connection)
{
	struct frontend_client *c = frontend_find_observer(gw->frontend, connection);

	return c != NULL && c->on_complete == on_complete
	           ? CONTAINER_OF(c, struct mcp_request, client)
	           : NULL;
}

void pipeline_resume_parked(struct gateway *gw)
{
	struct queue *queue = &gw->transport->parked;
	struct queue resuming;
	struct queue *front;

	queue_init(&resuming);
	while ((front = queue_front(queue)) != NULL) {
		queue_remove(front);
		queue_push(&resuming, front);
	}
	while ((front = queue_front(&resuming)) != NULL) {
		struct mcp_request *rq = CONTAINER_OF(front, struct mcp_request, park_link);

		queue_remove(front);
		rq->phase = PHASE_RESOLVE;
		(void)run_phases(rq);
	}
}

static struct mcp_request *request_new(struct gateway *gw, uint64_t connection)
{
	struct mcp_request *rq = calloc(1, sizeof *rq);

	if (rq == NULL)
		return NULL;
	rq->gateway = gw;
	rq->protocol = &session_based_ops;
	queue_init(&rq->park_link);
	queue_init(&rq->sink_link);
	auth_init(&rq->auth, gw, connection, on_lapse);
	rq->caller = &rq->auth.caller;
	rq->lookup.on_reply = on_read;
	rq->lookup.deferrable = true;
	rq->client.on_disconnect = on_disconnect;
	rq->client.on_complete = on_complete;
	rq->client.request_id = rq->id;
	return rq;
}

bool gateway_admit(struct frontend *f, uint64_t connection, const struct http_head *head)
{
	struct gateway *gw = gateway_of(f);
	const struct http_text *traceparent = http_header(head, "traceparent");
	struct mcp_request *rq;

	if (gw == NULL) {
		frontend_respond(f, connection, &(struct http_response){.code = 404});
		return false;
	}
	rq = request_of_connection(gw, connection);
	if (rq != NULL) { /* authentication had to wait */
		rq->head = head;
		return run_phases(rq) && rq->phase != PHASE_AUTHENTICATE;
	}
	rq = request_new(gw, connection);
	if (rq == NULL) {
		frontend_respond(f, connection, &(struct http_response){.code = 503});
		return false;
	}
	frontend_attach(f, &rq->client, connection);
	gateway_next_request_id(gw, rq->id);
	if (traceparent != NULL)
		(void)traceparent_parse(traceparent->at, traceparent->len, rq->traceparent);
	gateway_client_address(gw, connection, head, rq->address);
	rq->http_method = head->method;
	if (head->method == HTTP_METHOD_GET && !legacy_sse_matches_path(head) &&
	    restart_parse(head, &rq->restart))
		rq->http_method = HTTP_METHOD_POST;
	rq->has_idempotency_key = http_header(head, MCP_IDEMPOTENCY_KEY) != NULL;
	rq->head = head;
	return run_phases(rq) && rq->phase != PHASE_AUTHENTICATE;
}

void gateway_handle_request(struct frontend *f, uint64_t connection, const struct http_request *req)
{
	struct mcp_request *rq = request_of_connection(gateway_of(f), connection);

	assert(rq != NULL && rq->phase == PHASE_READ_BODY);
	rq->head = &req->head;
	rq->http = req;
	(void)run_phases(rq);
}

void request_start_subrequest(const struct mcp_request *parent, struct response_sink *sink,
                              json_t *message)
{
	const char *id = call_context_get(message).request_id;
	struct mcp_request *rq = request_new(parent->gateway, 0);

	if (rq == NULL) {
		sink->end(sink);
		return;
	}
	rq->sink = sink;
	queue_push(&rq->gateway->transport->subrequests, &rq->sink_link);
	rq->phase = PHASE_PARSE;
	rq->received_us = parent->received_us;
	rq->http_method = parent->http_method;
	auth_inherit(&rq->auth, &parent->auth);
	memcpy(rq->address, parent->address, sizeof rq->address);
	(void)snprintf(rq->id, sizeof rq->id, "%s", id != NULL ? id : parent->id);
	memcpy(rq->traceparent, parent->traceparent, sizeof rq->traceparent);
	rq->root = json_incref(message);
	rq->limit.account = quota_ref(parent->limit.account);
	rq->endpoint = parent->endpoint;
	rq->legacy_sse = parent->legacy_sse;
	rq->has_session_id = true;
	rq->session = parent->session;
	rq->read = true;
	rq->stored = parent->stored;
	(void)run_phases(rq);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

enum status pipeline_open(struct gateway *gw, struct uv_loop_s *loop)
{
	struct transport *transport = calloc(1, sizeof *transport);

	if (transport == NULL)
		return ST_NOMEM;
	queue_init(&transport->subrequests);
	queue_init(&transport->parked);
	queue_init(&transport->sse_responses);
	gw->transport = transport;
	return timer_queue_open(loop, SSE_UPGRADE_MS, &transport->sse_timers);
}

bool pipeline_has_subrequests(const struct gateway *gw)
{
	return !queue_empty(&gw->transport->subrequests);
}

void pipeline_close(struct gateway *gw)
{
	struct queue *front;

	if (gw->transport == NULL || gw->transport->sse_timers == NULL)
		return;
	while ((front = queue_front(&gw->transport->subrequests)) != NULL)
		request_close_sink(CONTAINER_OF(front, struct mcp_request, sink_link), 0);
	timer_queue_close(gw->transport->sse_timers);
}
