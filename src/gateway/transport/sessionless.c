/* Sessionless requests (MCP 2026-07-28). Each request carries its protocol version and client
 * capabilities.
 *
 * A call that needs client input is kept in the replicated store. The `requestState` token
 * identifies it, so the client can send its input responses to any node. The token is
 * authenticated: it is rejected if it was modified or is sent with a different request.
 *
 * While mcp_prefer_sessions is true, erlmcp declines server/discover with HTTP 400 and error
 * -32601, as an older server would. A client that negotiates then falls back to initialize.
 * erlmcp serves all other sessionless requests, so a client that is already connected keeps
 * working. */
#include "gateway/transport/sessionless.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/access/access.h"
#include "gateway/call/listeners.h"
#include "gateway/catalog/resolve.h"
#include "gateway/catalog/subscribe.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/transport/handshake.h"
#include "gateway/transport/listener.h"
#include "gateway/transport/reissue.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "gateway/transport/result.h"
#include "gateway/transport/subscriber.h"
#include "gateway/transport/tasks.h"
#include "lib/base/alloc.h"
#include "lib/base/base64.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "mcp/headers.h"
#include "mcp/note.h"
#include "upstream/catalog.h"

static const char missing_capability_message[] = "the client did not declare a required capability";

static json_t *get_meta(const struct rpc_message *m, const char *key)
{
	return json_object_get(json_object_get(m->params, "_meta"), key);
}

bool is_sessionless_request(const struct http_head *head, const struct rpc_message *message)
{
	const struct http_text *version = http_header(head, "mcp-protocol-version");

	return get_meta(message, MCP_META("protocolVersion")) != NULL ||
	       (version != NULL && mcp_version_parse(version->at, version->len) == MCP_2026_07_28);
}

/* --- requestState ---------------------------------------------------------------------------- */

/* Hash the request's method, target, arguments and principal. The digest binds a requestState token
 * to this request. */
static uint64_t request_binding(const struct mcp_request *request)
{
	const json_t *root = request->root;
	const json_t *params = json_object_get(root, "params");
	json_auto_t *identity = json_pack(
	    "{s:O*, s:O*, s:O*, s:O*, s:s, s:s*}", "method", json_object_get(root, "method"),
	    "name", json_object_get(params, "name"), "uri", json_object_get(params, "uri"),
	    "arguments", json_object_get(params, "arguments"), "principal",
	    request->caller->principal, "endpoint", request_endpoint_name(request));

	return gateway_json_digest(request->gateway, identity);
}

/* Derive the ID of the request's internal session from its Idempotency-Key header, if present
 * (draft-ietf-httpapi-idempotency-key-header). A proxy's retry after a node failure then finds the
 * same journal. Returns false if the key is not UTF-8. */
static bool derive_session_id(struct mcp_request *request, const struct http_head *head)
{
	const struct http_text *key = http_header(head, "idempotency-key");
	json_t *text = key == NULL ? NULL : json_stringn(key->at, key->len);
	const uint64_t session_id[2] = {
	    request->binding, text == NULL ? 0 : gateway_json_digest(request->gateway, text)};

	if (text != NULL)
		memcpy(request->session.id.bytes, session_id, sizeof session_id);
	json_decref(text);
	return key == NULL || text != NULL;
}

/* --- Request validation ---------------------------------------------------------------------- */

static void send_bad_request(struct mcp_request *request, int rpc_code, const char *reason,
                             json_t *data)
{
	const struct rejection rejection = {
	    .http_status = 400, .rpc_code = rpc_code, .cause = reason, .data = data};

	rejection_send(request, NULL, &rejection);
	json_decref(data);
}

static bool header_equals(const struct http_text *header, const char *text)
{
	return header != NULL && text != NULL && http_text_equals(header, text);
}

/* Return true if header is text encoded as "=?base64?...?=", the form used for values that are not
 * valid in a header. */
static bool header_equals_base64(const struct http_text *header, const char *text)
{
	static const char prefix[] = "=?base64?";
	const size_t skip = sizeof prefix - 1;
	AUTO_BUF decoded = buf_with_limit(SIZE_MAX);
	struct bytes_view digits;

	if (header == NULL || text == NULL || header->len < skip + 2 ||
	    memcmp(header->at, prefix, skip) != 0 ||
	    memcmp(header->at + header->len - 2, "?=", 2) != 0)
		return false;
	digits = (struct bytes_view){(const uint8_t *)header->at + skip, header->len - skip - 2};
	return base64_decode(digits, &decoded) == ST_OK && buf_text(&decoded) != NULL &&
	       decoded.len == strlen(text) && strcmp(buf_text(&decoded), text) == 0;
}

/* Check that the MCP headers, which proxies use for routing, match the body. Returns an error
 * message, or NULL if they match. */
static const char *check_routing_headers(const struct http_head *head,
                                         const struct rpc_message *message)
{
	const struct http_text *name = http_header(head, "mcp-name");
	const char *version = json_string_value(get_meta(message, MCP_META("protocolVersion")));
	const char *expected;

	if (version != NULL && !header_equals(http_header(head, "mcp-protocol-version"), version))
		return "MCP-Protocol-Version header must match the version in _meta";
	if (!header_equals(http_header(head, "mcp-method"), message->method))
		return "Mcp-Method header must match the method in the body";
	/* The events extension is experimental, and not all of its clients send the header. */
	if (name == NULL && strncmp(message->method, "events/", sizeof "events/" - 1) == 0)
		return NULL;
	if (mcp_requires_name_header(message, &expected) && !header_equals(name, expected) &&
	    !header_equals_base64(name, expected))
		return "Mcp-Name header must match the name or uri in the body";
	return NULL;
}

static bool is_discovery(const struct mcp_request *request)
{
	return strcmp(request->method->name, "server/discover") == 0;
}

/* Discovery is declined as an older server would. A client need not fall back to `initialize` after
 * an error that 2026-07-28 defines (Streamable HTTP, "Backward Compatibility"). */
static bool require_session(struct mcp_request *request, const char *reason)
{
	if (is_discovery(request))
		send_bad_request(request, RPC_METHOD_NOT_FOUND, reason, NULL);
	else
		send_bad_request(request, RPC_UNSUPPORTED_VERSION, reason,
		                 mcp_session_version_error_data(mcp_version_name(MCP_2026_07_28)));
	return false;
}

/* Reject a request that is meant for the named upstream if that keeps state per session. */
static bool check_upstream_state(struct mcp_request *request, const char *upstream)
{
	char reason[UPSTREAM_REASON_MAX];
	const enum upstream_sessions sessions =
	    upstream_set_requires_sessions(request->gateway->config.upstreams, upstream, reason);

	request->provisional = request->provisional || sessions == UPSTREAM_SESSIONS_UNDECIDED;
	return sessions != UPSTREAM_SESSIONS_REQUIRED || require_session(request, reason);
}

/* A client that discovers a merged endpoint would list tools that it cannot call. An upstream that
 * the caller may not use does not matter, and must not be named. */
static bool check_merged_upstreams(struct mcp_request *request)
{
	struct gateway *gw = request->gateway;
	const struct catalog_view view =
	    upstream_set_view(gw->config.upstreams, gw->config.catalog, request_tool_set(request));
	bool accepted = true;

	for (size_t i = 1; accepted && i < view.n; i++) { /* the first is the node's own */
		if (access_allows_some(gw, request->caller, view.sources[i].name))
			accepted = check_upstream_state(request, view.sources[i].name);
	}
	free(view.sources);
	return accepted;
}

/* Only discovery is declined, so a client that is already sessionless keeps working. */
static bool check_discovery(struct mcp_request *request)
{
	if (!is_discovery(request))
		return true;
	if (request->gateway->config.prefer_sessions)
		return require_session(
		    request,
		    "Unsupported protocol version: use 2025-11-25 or earlier, whose calls "
		    "survive a node failure. To accept clients that support only 2026-07-28, "
		    "set mcp_prefer_sessions (ERLMCP_MCP_PREFER_SESSIONS) to false.");
	return request->endpoint != NULL || check_merged_upstreams(request);
}

static bool validate_request(struct mcp_request *request, const struct http_head *head)
{
	const struct rpc_message *message = &request->message;
	const char *version = json_string_value(get_meta(message, MCP_META("protocolVersion")));
	const char *header_error = check_routing_headers(head, message);

	if (version == NULL || !json_is_object(get_meta(message, MCP_META("clientCapabilities"))))
		send_bad_request(request, RPC_INVALID_PARAMS,
		                 "Invalid params: _meta needs " MCP_META(
		                     "protocolVersion") " and " MCP_META("clientCapabilities"),
		                 NULL);
	else if (header_error != NULL)
		send_bad_request(request, RPC_HEADER_MISMATCH, header_error, NULL);
	else if (mcp_version_parse(version, strlen(version)) != MCP_2026_07_28)
		send_bad_request(request, RPC_UNSUPPORTED_VERSION, "Unsupported protocol version",
		                 mcp_version_error_data(version));
	else
		return true;
	return false;
}

static bool header_equals_json(const struct http_text *header, const json_t *value)
{
	char text[64] = "";
	double number;

	if (payload_type(value) == JSON_STRING)
		return header_equals(header, payload_text(value)) ||
		       header_equals_base64(header, payload_text(value));
	if (!payload_number(value, &number))
		return header_equals(header, json_is_true(value) ? "true" : "false");
	if (header->len >= sizeof text)
		return false;
	memcpy(text, header->at, header->len);
	return json_is_integer(value) && strpbrk(text, ".eE") == NULL
	           ? strtoll(text, NULL, 10) == json_integer_value(value)
	           : strtod(text, NULL) == number;
}

/* Check that each argument marked x-mcp-header in the tool's schema matches its Mcp-Param header.
 * Returns an error message, or NULL if all match. */
static const char *check_param_headers(const json_t *headers, const struct rpc_message *message,
                                       const struct catalog_entry *entry)
{
	json_auto_t *params = NULL;
	const json_t *param;
	size_t i;

	if (!mcp_header_params(entry->definition, json_object_get(message->params, "arguments"),
	                       &params))
		return "Mcp-Param headers cannot be checked: arguments has a duplicate key "
		       "or too many members";
	json_array_foreach (params, i, param) {
		char *field = xasprintf("mcp-param-%s", json_get_str(param, "name"));
		const json_t *header;

		text_lowercase(field);
		header = json_object_get(headers, field);
		free(field);
		if (header == NULL ||
		    !header_equals_json(
		        &(struct http_text){json_string_value(header), json_string_length(header)},
		        json_object_get(param, "value")))
			return "Mcp-Param header is missing or does not match its argument";
	}
	return NULL;
}

/* --- Clients and resumption ------------------------------------------------------------------ */

/* Return the capabilities that entry requires but the client did not declare, or NULL if there are
 * none. The caller owns the reference. */
static json_t *missing_capabilities(const struct catalog_entry *entry,
                                    const struct rpc_message *message)
{
	const json_t *capabilities = get_meta(message, MCP_META("clientCapabilities"));
	json_t *required = json_object();
	const char *name;
	json_t *value;

	json_object_foreach (entry->required_capabilities, name, value) {
		if (json_object_get(capabilities, name) == NULL)
			(void)json_object_set(required, name, value);
	}
	if (entry->task_required && !provider_is_upstream(entry->provider) &&
	    !tasks_supported(entry, message))
		(void)json_object_set_new(required, "extensions",
		                          json_pack("{s:{}}", MCP_META("tasks")));
	if (json_object_size(required) > 0)
		return required;
	json_decref(required);
	return NULL;
}

/* A sessionless request that is waiting for a linearizable session read, in order to resume a call
 * with input responses or query a task. */
struct pending_session_read {
	struct replica_request lookup;
	struct cleanup cleanup;
	struct response *response;
	struct mcp_session session;
	struct resume_token token;
};

static void on_resume_lookup(struct replica_request *a, const struct ipc_reply *reply)
{
	struct pending_session_read *pending = CONTAINER_OF(a, struct pending_session_read, lookup);
	struct response *response = pending->response;
	struct ipc_stream s = {.next = 0};
	struct ipc_session session;
	INPUT_SCOPE(request_source(response->request));

	response->source = NULL;
	/* The token does not prove ownership, because every backup has the key that signs it. */
	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &session) == ST_OK &&
	    internal_session_belongs_to(session, response->request->caller->principal))
		while (ipc_next_stream(&session, &s) && s.id != pending->token.stream)
			s.next = 0;
	response->gateway->process =
	    reply->outcome == IPC_DONE ? reply->process : response->gateway->process;
	if (reply->outcome == IPC_REJECTED)
		response_send_error(response, 503, response->id, RPC_REJECTED,
		                    status_text(reply->st));
	else if (s.next == 0)
		response_send_error(response, 400, response->id, RPC_INVALID_PARAMS,
		                    "the task or requestState has expired");
	else if (response->task != TASKS_NONE)
		response_query_task(
		    response, &pending->session,
		    &(struct sse_event_id){(uint32_t)pending->token.stream, s.next - 1, -1});
	else /* replay the input request, unless the client has responded to it */
		response_resume_call(response, &pending->session,
		                     &(struct sse_event_id){(uint32_t)pending->token.stream,
		                                            pending->token.event - 1, -1},
		                     NULL);
	free(pending);
}

static void cancel_resume(struct cleanup *cleanup)
{
	struct pending_session_read *pending =
	    CONTAINER_OF(cleanup, struct pending_session_read, cleanup);

	frontend_cancel_request(pending->response->gateway->frontend, &pending->lookup);
	free(pending);
}

void sessionless_resume(struct response *response, const struct mcp_session *client,
                        const struct resume_token *token)
{
	struct pending_session_read *pending = xcalloc(1, sizeof *pending);

	pending->session = *client;
	pending->session.id = sessionless_token_session(token);
	pending->token = *token;
	pending->response = response;
	pending->lookup.on_reply = on_resume_lookup;
	pending->cleanup.run = cancel_resume;
	response->source = &pending->cleanup;
	frontend_read_session(response->gateway->frontend, &pending->lookup, &pending->session.id,
	                      MCP_KEY_PREFIX, 1);
}

void sessionless_send_capability_error(struct response *response, json_t *required)
{
	response_send_error_data(response, 400, RPC_MISSING_CAPABILITY, missing_capability_message,
	                         json_pack("{s:o}", "requiredCapabilities", required));
}

/* --- Methods --------------------------------------------------------------------------------- */

void sessionless_discover(struct response *response)
{
	sessionless_send_result(
	    response,
	    sessionless_mark_cacheable(handshake_result(response->request, MCP_2026_07_28),
	                               access_has_rules(response->gateway) ? "private" : "public"));
}

/* Reject a request whose subscriptions would displace those of the same user's other streams.
 * Returns false after sending the error. */
static bool admit_subscriptions(struct response *response, size_t n)
{
	struct mcp_request *request = response->request;
	char reason[160];

	if (n == 0 ||
	    !principal_is_user(request->caller->principal, strlen(request->caller->principal)) ||
	    listeners_count_targets(response->gateway, response->principal) + n <=
	        UPSTREAM_USER_SUBSCRIPTIONS_MAX)
		return true;
	(void)snprintf(reason, sizeof reason,
	               "a user may subscribe to at most %d resources: close other "
	               "subscriptions/listen streams, or send fewer URIs",
	               UPSTREAM_USER_SUBSCRIPTIONS_MAX);
	request->denial = DENIAL_LIMITED;
	response_send_error(response, 429, response->id, RPC_REJECTED, reason);
	return false;
}

static void start_listening(struct response *response, json_t *filter, const json_t *uris)
{
	const struct mcp_request *request = response->request;
	const struct catalog_client client = request_catalog_client(request);
	struct change_listener *listener = change_listener_open(response, filter);
	json_auto_t *denied = json_object();
	const char *upstream;
	json_t *value;

	change_listener_subscribe(
	    listener, catalog_route_subscriptions(response->gateway, &client, uris, denied));
	json_object_foreach (denied, upstream, value)
		request_record_denial(request, upstream[0] == '\0' ? NULL : upstream, NULL);
}

void sessionless_listen(struct response *response, const struct rpc_message *message)
{
	json_t *filter = json_object_get(message->params, "notifications");
	const json_t *uris = json_object_get(filter, "resourceSubscriptions");
	const struct catalog_client client = request_catalog_client(response->request);

	if (!json_is_object(filter)) {
		response_send_error(response, 200, response->id, RPC_INVALID_PARAMS,
		                    "params.notifications must be an object");
		return;
	}
	if (!catalog_subscriptions_within_limits(response->gateway, &client, uris)) {
		response_send_error(
		    response, 200, response->id, RPC_INVALID_PARAMS,
		    "resourceSubscriptions is too large: send fewer or shorter URIs "
		    "(at most 1024, of at most 255 bytes each)");
		return;
	}
	if (admit_subscriptions(response, json_array_size(uris)))
		start_listening(response, filter, uris);
}

/* --- Pipeline operations --------------------------------------------------------------------- */

/* Keep the Mcp-Param-* headers under their lowercase names. Which of them are required is known
 * only once the tool has been resolved, and the HTTP headers are gone by then. */
static json_t *copy_param_headers(const struct http_head *head)
{
	static const char prefix[] = "mcp-param-";
	json_t *headers = NULL;

	for (size_t i = 0; i < head->n_headers; i++) {
		const struct http_header *h = &head->headers[i];
		char *name;

		if (h->name.len < sizeof prefix ||
		    strncasecmp(h->name.at, prefix, sizeof prefix - 1) != 0)
			continue;
		name = xstrndup(h->name.at, h->name.len);
		text_lowercase(name);
		headers = headers == NULL ? json_object() : headers;
		if (json_object_get(headers, name) == NULL)
			(void)json_object_set_new(headers, name,
			                          json_stringn_nocheck(h->value.at, h->value.len));
		free(name);
	}
	return headers;
}

static bool check_envelope(struct mcp_request *request, const struct http_head *head)
{
	if (request->message.kind != RPC_REQUEST)
		return true;
	if (!validate_request(request, head))
		return false;
	request->session = mcp_session_from_meta(&request->message);
	request->binding = request_binding(request);
	request->param_headers = copy_param_headers(head);
	return derive_session_id(request, head) ||
	       request_reject(request, 400, RPC_HEADER_MISMATCH,
	                      "Idempotency-Key must be valid UTF-8");
}

/* A proxy may have applied its policy to the Mcp-Param headers, so they must be truthful. */
static bool authorize(struct mcp_request *request)
{
	const char *header_error;
	json_t *required;

	/* These errors describe the configuration, so it must be confirmed first. */
	if (request->message.kind != RPC_REQUEST || request_needs_confirmation(request))
		return true;
	if ((request->endpoint != NULL && !check_upstream_state(request, request->endpoint)) ||
	    !check_discovery(request))
		return false;
	if (request->entry == NULL)
		return true;
	if (provider_is_upstream(request->entry->provider) &&
	    !check_upstream_state(request, upstream_name(request->entry->provider)))
		return false;
	header_error =
	    check_param_headers(request->param_headers, &request->message, request->entry);
	if (header_error != NULL)
		return request_reject(request, 400, RPC_HEADER_MISMATCH, header_error);
	required = missing_capabilities(request->entry, &request->message);
	if (required == NULL)
		return true;
	send_bad_request(request, RPC_MISSING_CAPABILITY, missing_capability_message,
	                 json_pack("{s:o}", "requiredCapabilities", required));
	return false;
}

/* Every call needs a read, so that a node without a quorum executes nothing. For a stateful
 * provider, read the session that holds the placement of the client's instance. */
static bool start_read(struct mcp_request *request)
{
	struct session_id id = {{0}};

	if (request->entry == NULL && gateway_catalog_ready(request->gateway) &&
	    !request_lists_shared_catalog(request))
		return false;
	if (request->entry != NULL && request->entry->provider->affinity != NULL) {
		const struct affinity_key owner = gateway_affinity_key(
		    request->entry->provider, &request->session,
		    gateway_principal_digest(request->gateway, request->caller->principal));

		memcpy(id.bytes, owner.id, sizeof id.bytes);
		frontend_read_session(request->gateway->frontend, &request->lookup, &id,
		                      MCP_KEY_PREFIX, 0);
	} else {
		frontend_confirm(request->gateway->frontend, &request->lookup);
	}
	return true;
}

static void init_response(const struct mcp_request *request, struct response *response)
{
	response->id = json_incref(request->message.id);
	response->progress_token = json_incref(get_meta(&request->message, "progressToken"));
	response->binding = request->binding;
}

static void send_unresolved(const struct mcp_request *request, struct response *response)
{
	if (request->unresolved_code == RPC_RESOURCE_NOT_FOUND)
		response_send_error_data(
		    response, 200, RPC_INVALID_PARAMS, request->unresolved_reason,
		    json_pack("{s:O}", "uri", json_object_get(request->message.params, "uri")));
	else
		response_send_error(response, 200, response->id, request->unresolved_code,
		                    request->unresolved_reason);
}

/* Other resends find the journal when their BEGIN event loses, but one that is over a limit must
 * not write anything. */
static bool join_earlier_attempt(struct mcp_request *request, struct response *response,
                                 uint32_t stream)
{
	if (request->limit.exceeded.limit == PRINCIPAL_LIMIT_NONE)
		return false;
	if (!request->marker_has_journal || request->entry->read_only)
		return false;
	response_resume_call(response, &request->session, &(struct sse_event_id){stream, 0, -1},
	                     request->message.id);
	return true;
}

/* The response starts at once: its record protects it, and the search has used up part of the time
 * for which a proxy waits. */
static bool join_lost_call(struct mcp_request *request, struct response *response)
{
	const struct resume_token *lost = reissue_lost_call(request);
	struct mcp_session session = request->session;

	if (lost == NULL)
		return false;
	session.id = sessionless_token_session(lost);
	response->note = note_is_allowed(request->entry->definition) ? REISSUE_NOTE_STRUCTURED
	                                                             : REISSUE_NOTE_TEXT;
	response_start_sse(response);
	response_resume_call(response, &session,
	                     &(struct sse_event_id){(uint32_t)lost->stream, lost->event, -1},
	                     request->message.id);
	return true;
}

/* A request with a requestState resumes the call that issued it. */
static bool prepare_call(struct mcp_request *request, struct response *response,
                         uint32_t *ret_stream)
{
	const char *state = json_opt_str(request->message.params, "requestState");
	json_t *responses = json_object_get(request->message.params, "inputResponses");
	const struct catalog_entry *entry = request->entry;
	struct resume_token token;

	response->cacheable = entry->kind == CATALOG_RESOURCE || entry->kind == CATALOG_TEMPLATE ||
	                      entry->kind == CATALOG_SKILL;
	response->input_responses = json_is_object(responses) ? json_incref(responses) : NULL;
	if (state == NULL) {
		response->task =
		    tasks_supported(entry, &request->message) ? TASKS_CREATE : TASKS_NONE;
		if (entry->read_only) /* a retry may simply run again */
			request->session.id = (struct session_id){{0}};
		*ret_stream = (uint32_t)response->binding | MCP_STREAM_JOURNAL_BIT;
		return !join_lost_call(request, response) &&
		       !join_earlier_attempt(request, response, *ret_stream);
	}
	if (resume_token_parse(state, response->binding, response->gateway->digest_key, &token)) {
		response->input_number = (uint32_t)token.input_request;
		sessionless_resume(response, &request->session, &token);
	} else {
		response_send_error(response, 400, response->id, RPC_INVALID_PARAMS,
		                    "requestState was changed, or belongs to another request");
	}
	return false;
}

const struct protocol_ops sessionless_ops = {
    .versions = METHOD_SESSIONLESS,
    .unknown_method_status = 404,
    .check_envelope = check_envelope,
    .authorize = authorize,
    .start_read = start_read,
    .init_response = init_response,
    .send_unresolved = send_unresolved,
    .prepare_call = prepare_call,
};
