/* POST requests to the MCP endpoint. The session is looked up with a linearizable read, and then
 * each JSON-RPC message is dispatched by type and method. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"

enum {
	RETAINED_BYTES_MAX = 256 << 20,
	RETAINED_RESERVE_BYTES = 64 << 20, /* in addition, for small messages */
	SMALL_MESSAGE_BYTES = 64 << 10,
};

/* Estimated heap bytes of a Jansson value.
 * NOLINTNEXTLINE(misc-no-recursion): Jansson parses at most 2048 levels */
static size_t tree_bytes(json_t *value)
{
	enum { OBJECT = 240, ARRAY = 144, STRING = 96, SCALAR = 48, MEMBER = 80 };
	size_t bytes = json_is_object(value) ? OBJECT : json_is_array(value) ? ARRAY : SCALAR;
	const char *key;
	json_t *part;
	size_t i;

	if (json_is_string(value))
		return STRING + json_string_length(value);
	json_array_foreach (value, i, part)
		bytes += tree_bytes(part);
	json_object_foreach (value, key, part)
		bytes += MEMBER + strlen(key) + tree_bytes(part);
	return bytes;
}

void retained_charge(struct retained *r, struct gateway *gw, json_t *message)
{
	retained_release(r);
	*r = (struct retained){gw, tree_bytes(message)};
	gw->retained_bytes += r->bytes;
}

void retained_release(struct retained *r)
{
	if (r->gateway != NULL)
		r->gateway->retained_bytes -= r->bytes;
	*r = (struct retained){NULL, 0};
}

bool retained_fits(const struct retained *r)
{
	const size_t reserve = r->bytes <= SMALL_MESSAGE_BYTES ? RETAINED_RESERVE_BYTES : 0;

	return r->gateway == NULL || r->gateway->retained_bytes <= RETAINED_BYTES_MAX + reserve;
}

/* A POST request that is waiting for its session lookup. */
struct pending_post {
	struct frontend_client client;
	struct replica_request lookup;
	struct gateway *gateway;
	struct session_id session;
	char principal[MCP_PRINCIPAL_MAX];
	bool legacy_sse;          /* MCP 2024-11-05: responses go to the session's SSE stream */
	bool has_idempotency_key; /* the key uniquely identifies the request */
	json_t *root;             /* a JSON-RPC message or batch; owned */
	json_t *message;          /* the message in root that is being dispatched */
	struct retained retained;
	int64_t received_us;
	struct speculation speculation;
};

static void post_free(struct pending_post *p)
{
	speculation_discard(&p->speculation);
	retained_release(&p->retained);
	json_decref(p->root);
	free(p);
}

static void on_disconnect(struct frontend_client *c)
{
	struct pending_post *p = CONTAINER_OF(c, struct pending_post, client);

	frontend_cancel_request(c->frontend, &p->lookup);
	post_free(p);
}

/* --- Requests handled by providers ----------------------------------------------------------- */

/* Return the name of the first required prompt argument that is missing, or NULL if all are
 * present. */
static const char *find_missing_argument(const struct catalog_entry *entry, const json_t *arguments)
{
	const json_t *declared = json_object_get(entry->definition, "arguments");
	const json_t *argument;
	size_t i;

	json_array_foreach (declared, i, argument) {
		const char *name = json_string_value(json_object_get(argument, "name"));

		if (entry->kind == CATALOG_PROMPT &&
		    json_is_true(json_object_get(argument, "required")) &&
		    json_object_get(arguments, name) == NULL)
			return name;
	}
	return NULL;
}

/* Decode the arguments of a request and check them against the entry's definition. */
static bool arguments_are_valid(const struct catalog_entry *entry, const json_t *opaque,
                                char reason[SCHEMA_REASON_MAX])
{
	char decode_error[PAYLOAD_REASON_MAX];
	json_t *arguments = payload_decode(opaque, decode_error);
	const char *missing = find_missing_argument(entry, arguments);
	bool valid = false;

	if (arguments == NULL)
		(void)snprintf(reason, SCHEMA_REASON_MAX, "%.200s", decode_error);
	else if (missing != NULL)
		(void)snprintf(reason, SCHEMA_REASON_MAX, "missing required prompt argument %.200s",
		               missing);
	else
		valid = entry->input_schema == NULL ||
		        schema_validate(entry->input_schema, arguments, reason);
	json_decref(arguments);
	return valid;
}

/* Invalid tool arguments are reported in a tool result, so that the model can correct them. */
bool gateway_validate_arguments(struct response *r, const json_t *root,
                                const struct catalog_entry *entry)
{
	const json_t *arguments = json_object_get(json_object_get(root, "params"), "arguments");
	char reason[SCHEMA_REASON_MAX];
	struct buf result;
	json_t *tool_error;

	if (entry->provider_validates || arguments_are_valid(entry, arguments, reason))
		return true;
	if (entry->kind != CATALOG_TOOL) {
		response_send_error(r, 200, json_object_get(root, "id"), RPC_INVALID_PARAMS,
		                    reason);
		return false;
	}
	tool_error = json_pack("{s:[{s:s, s:o}], s:b}", "content", "type", "text", "text",
	                       json_sprintf("Invalid arguments: %s", reason), "isError", true);
	buf_init(&result, SIZE_MAX);
	rpc_put_value(&result, tool_error);
	json_decref(tool_error);
	gateway_send_result(r, json_object_get(root, "id"), &result);
	buf_close(&result);
	return false;
}

/* --- Requests handled by the gateway --------------------------------------------------------- */

static void send_empty_result(struct response *r, const json_t *id)
{
	struct buf result;

	buf_init(&result, 16);
	buf_printf(&result, "{}");
	gateway_send_result(r, id, &result);
	buf_close(&result);
}

/* --- Message dispatch ------------------------------------------------------------------------ */

/* Handle notifications/cancelled. The call may be running on any node. */
static void handle_cancellation(struct pending_post *p, uint64_t connection,
                                const struct mcp_session *s, const struct ipc_session *session,
                                const struct rpc_message *message)
{
	const json_t *id = json_object_get(message->params, "requestId");
	uint32_t stream;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	if (id != NULL)
		rpc_put_value(&text, id);
	if (id == NULL || gateway_call_cancel(p->gateway, &s->id, id) ||
	    !journal_find_by_request_id(*session, buf_view(&text), &stream))
		/* unknown or finished calls are not errors */
		gateway_send_status(p->gateway, connection, 202);
	else
		gateway_append_client_event(p->gateway, connection, &s->id, stream,
		                            &(struct journal_event){.type = JOURNAL_CANCEL}, NULL);
	buf_close(&text);
}

/* Journal the client's response to an input request, which any node may have sent. Its ID has the
 * form "STREAM-NUMBER". */
static void handle_input_response(struct pending_post *p, uint64_t connection,
                                  const struct mcp_session *s, const struct ipc_session *session,
                                  const struct rpc_message *message)
{
	const char *id = json_string_value(message->id);
	struct journal_event e = {.type = JOURNAL_INPUT_RESPONSE};
	struct sse_event_id position;
	struct buf text;

	if (id == NULL || !sse_event_id_parse(id, strlen(id), &position) ||
	    position.number > UINT32_MAX || !journal_stream_is_active(*session, position.stream)) {
		gateway_send_status(p->gateway, connection,
		                    202); /* ignore late responses and unknown IDs */
		return;
	}
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, p->message);
	e.number = (uint32_t)position.number;
	e.payload = (struct bytes_view){text.base, text.len};
	gateway_append_client_event(p->gateway, connection, &s->id, position.stream, &e, NULL);
	buf_close(&text);
}

static void handle_call(struct response *r, struct pending_post *p, const struct mcp_session *s,
                        const struct ipc_session *session, const struct catalog_entry *entry)
{
	struct sse_event_id position = {.progress = -1};

	if (!gateway_validate_arguments(r, p->message, entry))
		return;
	r->principal = gateway_principal_digest(p->gateway, p->principal);
	journal_evict_completed(p->gateway, &s->id, *session);
	if (speculation_confirm(&p->speculation, r, s, session))
		return;
	if (!entry->read_only &&
	    journal_select_stream(*session, gateway_json_digest(p->gateway, p->message),
	                          p->has_idempotency_key, &position.stream))
		gateway_call_resume(r, s, &position);
	else
		gateway_call_start(r, s, p->message, entry, position.stream,
		                   placement_stored_owner(*session, entry->provider));
}

static void dispatch_request(struct pending_post *p, uint64_t connection,
                             const struct mcp_session *s, const struct ipc_session *session,
                             const struct rpc_message *message)
{
	const char *method = message->method;
	const struct catalog_entry *entry;
	enum catalog_kind kind;
	struct response *r;
	const char *reason;
	int code;

	if (strcmp(method, "logging/setLevel") == 0) {
		gateway_handle_set_level(p->gateway, connection, s, message);
		return;
	}
	if (strcmp(method, "resources/subscribe") == 0 ||
	    strcmp(method, "resources/unsubscribe") == 0) {
		gateway_handle_subscribe(p->gateway, connection, s, p->principal, message,
		                         method[10] == 's');
		return;
	}
	if (strcmp(method, "initialize") == 0 && p->legacy_sse) {
		gateway_handle_legacy_initialize(p->gateway, connection, s, message);
		return;
	}
	r = response_new(p->gateway, connection, s->version);
	if (r == NULL)
		return;
	r->received_us = p->received_us;
	if (catalog_kind_from_method(method, &kind)) {
		gateway_handle_list(r, message, kind);
		return;
	}
	entry = catalog_resolve(p->gateway, p->message, &code, &reason);
	if (entry != NULL)
		handle_call(r, p, s, session, entry);
	else if (code != 0)
		response_send_error(r, 200, message->id, code, reason);
	else if (strcmp(method, "ping") == 0)
		send_empty_result(r, message->id);
	else if (strcmp(method, "completion/complete") == 0)
		gateway_handle_completion(r, message);
	else if (strcmp(method, "initialize") == 0)
		response_send_error(r, 400, message->id, RPC_INVALID_REQUEST,
		                    "this session is already initialized");
	else
		response_send_error(r, 200, message->id, RPC_METHOD_NOT_FOUND, "Method not found");
}

static void dispatch_message(struct pending_post *p, uint64_t connection,
                             const struct mcp_session *s, const struct ipc_session *session,
                             json_t *json)
{
	struct rpc_message message;
	const char *error;

	p->message = json;
	if (rpc_decode(json, &message, &error) != ST_OK)
		gateway_send_error(p->gateway, connection, 400, message.id, RPC_INVALID_REQUEST,
		                   error);
	else if (message.kind == RPC_REQUEST)
		dispatch_request(p, connection, s, session, &message);
	else if (message.kind == RPC_RESPONSE)
		handle_input_response(p, connection, s, session, &message);
	else if (strcmp(message.method, "notifications/cancelled") == 0)
		handle_cancellation(p, connection, s, session, &message);
	else
		gateway_send_status(p->gateway, connection, 202);
}

static void dispatch_batch(struct pending_post *p, uint64_t connection, const struct mcp_session *s,
                           const struct ipc_session *session)
{
	uint64_t connections[RPC_BATCH_MAX];
	json_t *json;
	size_t i;

	if (!mcp_supports_batching(s->version))
		gateway_send_error(p->gateway, connection, 400, NULL, RPC_INVALID_REQUEST,
		                   "JSON-RPC batches are supported in MCP 2025-03-26 alone");
	else if (!response_batch_new(p->gateway, connection, json_array_size(p->root), connections))
		gateway_send_unavailable(p->gateway, connection, NULL, ST_NOMEM);
	else
		json_array_foreach (p->root, i, json)
			dispatch_message(p, connections[i], s, session, json);
}

static void dispatch_legacy_message(struct pending_post *p, uint64_t connection,
                                    const struct mcp_session *s, const struct ipc_session *session)
{
	const uint64_t sink = legacy_sse_open_sink(p->gateway, &p->session);

	if (sink == 0) {
		gateway_send_unavailable(p->gateway, connection, NULL, ST_NOMEM);
		return;
	}
	gateway_send_status(p->gateway, connection, 202);
	dispatch_message(p, sink, s, session, p->root);
}

static void on_session_lookup(struct replica_request *a, const struct ipc_reply *reply)
{
	struct pending_post *p = CONTAINER_OF(a, struct pending_post, lookup);
	const uint64_t connection = p->client.connection;
	const json_t *id = json_object_get(p->root, "id"); /* already validated; NULL for a batch */
	struct ipc_session session;
	struct mcp_session s;

	frontend_detach(&p->client);
	if (reply->outcome == IPC_REJECTED) {
		gateway_send_unavailable(p->gateway, connection, id, reply->st);
	} else if (reply->outcome != IPC_DONE || ipc_decode_session(reply, &session) != ST_OK ||
	           !mcp_session_decode(&p->session, session, p->principal, &s)) {
		gateway_send_error(p->gateway, connection, 404, id, RPC_SESSION_NOT_FOUND,
		                   "Session not found");
	} else if (!gateway_catalog_ready(p->gateway)) {
		gateway_send_error(p->gateway, connection, 503, id, RPC_REJECTED,
		                   CATALOG_LOADING_MESSAGE);
	} else {
		p->gateway->process = reply->first;
		if (p->legacy_sse)
			dispatch_legacy_message(p, connection, &s, &session);
		else if (json_is_array(p->root))
			dispatch_batch(p, connection, &s, &session);
		else
			dispatch_message(p, connection, &s, &session, p->root);
	}
	post_free(p);
}

/* --- HTTP ------------------------------------------------------------------------------------ */

static bool header_has_media_type(const struct http_head *head, const char *name, const char *type)
{
	const struct http_text *value = http_header(head, name);

	return value != NULL && (memmem(value->at, value->len, type, strlen(type)) != NULL ||
	                         memmem(value->at, value->len, "*/*", 3) != NULL);
}

static bool validate_media_types(struct gateway *m, uint64_t connection,
                                 const struct http_head *head)
{
	if (!header_has_media_type(head, "accept", "application/json") ||
	    !header_has_media_type(head, "accept", "text/event-stream"))
		gateway_send_error(
		    m, connection, 406, NULL, RPC_REJECTED,
		    "Not Acceptable: Accept must include application/json and text/event-stream");
	else if (!header_has_media_type(head, "content-type", "application/json"))
		gateway_send_error(m, connection, 415, NULL, RPC_REJECTED,
		                   "Unsupported Media Type: Content-Type must be application/json");
	else
		return true;
	return false;
}

/* Send 400 and return false if MCP-Protocol-Version names an unsupported version. The header is
 * optional, because the session stores the negotiated version. */
static bool validate_version_header(struct gateway *m, uint64_t connection,
                                    const struct http_head *head)
{
	const struct http_text *version = http_header(head, "mcp-protocol-version");

	if (version == NULL || mcp_version_parse(version->at, version->len) != MCP_VERSION_NONE)
		return true;
	gateway_send_error(
	    m, connection, 400, NULL, RPC_REJECTED,
	    "Bad Request: MCP-Protocol-Version must be one of 2026-07-28, 2025-11-25, "
	    "2025-06-18, 2025-03-26, 2024-11-05");
	return false;
}

static const char idempotency_header[] = MCP_IDEMPOTENCY_KEY;

/* Copy the Idempotency-Key header into the message, so that it is part of the message's digest. A
 * client that retries with the same key gets the original response
 * (draft-ietf-httpapi-idempotency-key-header). Each message of a batch gets the key; their IDs keep
 * the digests distinct. Returns false if the key is not UTF-8. */
static bool attach_idempotency_key(const struct http_head *head, json_t *root)
{
	const struct http_text *header = http_header(head, idempotency_header);
	json_t *key = header == NULL ? NULL : json_stringn(header->at, header->len);
	const size_t count = json_is_array(root) ? json_array_size(root) : 1;
	bool ok = header == NULL || key != NULL;

	for (size_t i = 0; ok && i < count; i++) {
		json_t *message = json_is_array(root) ? json_array_get(root, i) : root;

		(void)json_object_del(message, idempotency_header);
		if (key != NULL && json_is_object(message))
			ok = json_object_set(message, idempotency_header, key) == 0;
	}
	json_decref(key);
	return ok;
}

/* Start the session lookup for a POST request. Processing continues in on_session_lookup(). */
static void start_session_lookup(struct gateway *m, uint64_t connection,
                                 const struct http_head *head, json_t *root, const char *principal,
                                 const struct session_id *session)
{
	struct pending_post *p;

	if (!attach_idempotency_key(head, root)) {
		gateway_send_error(m, connection, 400, json_object_get(root, "id"), RPC_REJECTED,
		                   "Bad Request: Idempotency-Key must be UTF-8");
		return;
	}
	p = calloc(1, sizeof *p);
	if (p == NULL) {
		gateway_send_unavailable(m, connection, json_object_get(root, "id"), ST_NOMEM);
		return;
	}
	p->gateway = m;
	p->root = json_incref(root);
	retained_charge(&p->retained, m, root);
	p->session = *session;
	p->received_us = frontend_now_us(m->frontend);
	p->legacy_sse = legacy_sse_parse_session(head, &p->session);
	p->has_idempotency_key = http_header(head, idempotency_header) != NULL;
	(void)snprintf(p->principal, sizeof p->principal, "%s", principal);
	p->client.on_disconnect = on_disconnect;
	p->lookup.on_reply = on_session_lookup;
	p->lookup.deferrable = true;
	frontend_attach(m->frontend, &p->client, connection);
	frontend_read_session(m->frontend, &p->lookup, session, MCP_KEY_PREFIX,
	                      JOURNAL_HEADER_BYTES);
	p->speculation = speculation_begin(m, session, principal, root);
}

/* Give each request its context, and remove any that the client supplied. */
static bool attach_context(json_t *root, const char *principal)
{
	const struct call_context context = {.principal = principal};
	const size_t count = json_is_array(root) ? json_array_size(root) : 1;
	bool ok = true;

	for (size_t i = 0; ok && i < count; i++) {
		json_t *message = json_is_array(root) ? json_array_get(root, i) : root;

		(void)json_object_del(message, GATEWAY_CONTEXT_KEY);
		if (json_object_get(message, "method") != NULL)
			ok = call_context_attach(message, &context);
	}
	return ok;
}

/* Decode a single JSON-RPC message, or check the size of a batch. */
static enum status read_message(json_t *root, struct rpc_message *ret, const char **ret_error)
{
	const size_t n = json_array_size(root);

	if (!json_is_array(root))
		return rpc_decode(root, ret, ret_error);
	memset(ret, 0, sizeof *ret);
	*ret_error = "a JSON-RPC batch must contain 1 to 50 messages";
	return n > 0 && n <= RPC_BATCH_MAX ? ST_OK : ST_INVALID;
}

/* Fail only the request if its ID is known. HTTP+SSE clients ignore the body of a successful POST,
 * so they need an error status. */
static void reject_too_complex(struct gateway *m, uint64_t connection, const struct http_request *q,
                               bool sse)
{
	json_t *envelope = rpc_parse_envelope(q->body, q->body_len);
	struct rpc_message message;
	const char *error;
	const bool request =
	    rpc_decode(envelope, &message, &error) == ST_OK && message.kind == RPC_REQUEST;

	gateway_send_error(m, connection, request && !sse ? 200 : 413, request ? message.id : NULL,
	                   RPC_INVALID_REQUEST, RPC_TOO_COMPLEX);
	json_decref(envelope);
}

/* Small notifications and responses are always admitted, because they let pending calls end.
 * Returns false after sending the error. */
static bool check_memory(struct gateway *m, uint64_t connection, json_t *root,
                         const struct rpc_message *message, bool sse)
{
	const bool request = json_is_object(root) && message->kind == RPC_REQUEST;
	struct retained trial = {NULL, 0};
	bool admitted;

	retained_charge(&trial, m, root);
	admitted = retained_fits(&trial) ||
	           (json_is_object(root) && !request && trial.bytes <= SMALL_MESSAGE_BYTES);
	retained_release(&trial);
	if (!admitted)
		gateway_send_error(m, connection, request && !sse ? 200 : 429,
		                   request ? message->id : NULL, RPC_REJECTED, MCP_OVERLOADED);
	return admitted;
}

void gateway_handle_post(struct gateway *gw, uint64_t connection, const struct http_request *req,
                         const char *principal)
{
	struct rpc_message message;
	struct session_id session;
	char reason[RPC_REASON_MAX];
	const char *error;
	enum status st;
	json_t *root;
	const bool legacy = legacy_sse_parse_session(&req->head, &session);

	if (!legacy && !validate_media_types(gw, connection, &req->head))
		return;
	root = rpc_parse(req->body, req->body_len, reason);
	if (root == NULL) {
		if (strcmp(reason, RPC_TOO_COMPLEX) == 0)
			reject_too_complex(gw, connection, req, legacy);
		else
			gateway_send_error(gw, connection, 400, NULL, RPC_PARSE_ERROR, reason);
		return;
	}
	st = read_message(root, &message, &error);
	if (st == ST_OK && !check_memory(gw, connection, root, &message, legacy)) {
		json_decref(root);
		return;
	}
	if (st != ST_OK)
		gateway_send_error(gw, connection, 400, message.id, RPC_INVALID_REQUEST, error);
	else if (!attach_context(root, principal))
		gateway_send_unavailable(gw, connection, message.id, ST_NOMEM);
	else if (!legacy && json_is_object(root) && is_modern_request(&req->head, &message))
		modern_post(gw, connection, req, root, principal);
	else if (!legacy && !validate_version_header(gw, connection, &req->head))
		; /* the error has already been sent */
	else if (!legacy && message.kind == RPC_REQUEST && json_is_object(root) &&
	         strcmp(message.method, "initialize") == 0 &&
	         http_header(&req->head, "mcp-session-id") == NULL)
		gateway_handle_initialize(gw, connection, &message, principal);
	else if (legacy || gateway_require_session_id(gw, connection, &req->head, &session))
		start_session_lookup(gw, connection, &req->head, root, principal, &session);
	json_decref(root);
}
