#include "gateway/transport/session_write.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/journal.h"
#include "gateway/call/journal_payload.h"
#include "gateway/catalog/endpoint.h"
#include "gateway/catalog/resolve.h"
#include "gateway/catalog/subscribe.h"
#include "gateway/core/append.h"
#include "gateway/core/config.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/placement/instance_record.h"
#include "gateway/placement/outbox.h"
#include "gateway/placement/placement.h"
#include "gateway/transport/handshake.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/request.h"
#include "gateway/transport/seen_lists.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"

struct session_write {
	struct state_write call;
	struct cleanup cleanup;
	struct mcp_request *request; /* NULL once it has ended */
	struct gateway *gateway;
	bool is_create;    /* include Mcp-Session-Id in the response */
	bool is_delete;    /* send 200: the official clients treat 202 as a failure */
	json_t *id;        /* JSON-RPC request ID; owned; NULL if not a request */
	struct buf result; /* serialized JSON-RPC result */

	enum mcp_version version; /* of a new session */

	/* A deletion first reads the session. */
	struct replica_request read;
	char principal[MCP_PRINCIPAL_MAX];
	json_t *orphans; /* from instance_record_find_orphans(); owned */

	/* A change of subscriptions is then passed on to the instance. */
	json_t *targets; /* from catalog_route_subscriptions(); owned; may be NULL */
	struct notice_group notices;
};

static void session_write_free(struct session_write *w)
{
	notice_group_cancel(&w->notices);
	json_decref(w->targets);
	json_decref(w->orphans);
	json_decref(w->id);
	buf_close(&w->result);
	free(w);
}

static void on_abandoned(struct cleanup *cleanup)
{
	CONTAINER_OF(cleanup, struct session_write, cleanup)->request = NULL;
}

static void send_success(struct session_write *w)
{
	char session[SESSION_ID_STR_SIZE];
	const struct http_field fields[] = {{"Mcp-Session-Id", session}, {NULL, NULL}};
	struct buf text = buf_with_limit(SIZE_MAX);

	if (w->id == NULL) {
		request_send_status(w->request, w->is_delete ? 200 : 202);
		return;
	}
	if (w->is_create) {
		const struct session_id visible = endpoint_map_session_id(
		    w->gateway, request_endpoint_name(w->request), &w->call.id);

		session_id_format(&visible, session);
		seen_lists_on_initialize(w->request, &w->call.id, w->version);
	}
	rpc_put_result(&text, w->id, buf_view(&w->result));
	request_send_buf(w->request, 200, w->is_create ? fields : NULL, &text);
}

static void on_abandoned_while_notifying(struct cleanup *cleanup)
{
	session_write_free(CONTAINER_OF(cleanup, struct session_write, cleanup));
}

static void on_notified(struct notice_group *notices, enum status st)
{
	struct session_write *w = CONTAINER_OF(notices, struct session_write, notices);

	w->request->cleanup = NULL;
	if (st == ST_OK)
		send_success(w);
	else
		request_send_unavailable(w->request, w->id, st);
	session_write_free(w);
}

/* Respond when the owners of the instances are sure to learn of the change. */
static void await_notices(struct session_write *w)
{
	w->cleanup.run = on_abandoned_while_notifying;
	notice_group_wait(&w->notices, on_notified);
}

static void send_subscription(struct session_write *w)
{
	const struct mcp_request *request = w->request;
	const struct subscription_request change = {
	    .session = request->session,
	    .principal = request->caller->principal,
	    .type = request->method->variant != 0 ? NOTICE_SUBSCRIBE : NOTICE_UNSUBSCRIBE,
	    .notices = &w->notices};

	catalog_send_subscriptions(w->gateway, &change, w->targets);
	await_notices(w);
}

static void on_written(struct state_write *c, enum status st, const struct store_reply *a)
{
	struct session_write *w = CONTAINER_OF(c, struct session_write, call);
	const bool succeeded =
	    st == ST_OK && (a->result == RESULT_OK || a->result == RESULT_NO_KEY);
	INPUT_SCOPE(request_source(w->request));

	if (w->request != NULL && w->targets != NULL && succeeded) {
		send_subscription(w);
		return;
	}
	if (w->request != NULL) {
		w->request->cleanup = NULL;
		if (st != ST_OK)
			request_send_unavailable(w->request, w->id, st);
		else if (a->result == RESULT_NOT_FOUND || a->result == RESULT_WRONG_PRINCIPAL)
			request_send_error(w->request, 404, w->id, RPC_SESSION_NOT_FOUND,
			                   "Session not found");
		else if (!succeeded)
			request_send_store_error(w->request, w->id, a->result);
		else
			send_success(w);
	}
	if (st == ST_OK && a->result == RESULT_OK)
		instance_record_end_orphans(w->gateway, w->orphans);
	session_write_free(w);
}

static struct session_write *session_write_new(struct mcp_request *request,
                                               const struct session_id *session, const json_t *id)
{
	struct session_write *w = xcalloc(1, sizeof *w);

	w->request = request;
	w->gateway = request->gateway;
	w->id = id == NULL ? NULL : json_deep_copy(id);
	w->call.id = *session;
	w->call.done = on_written;
	buf_init(&w->result, SIZE_MAX);
	buf_printf(&w->result, "{}");
	notice_group_init(&w->notices);
	w->cleanup.run = on_abandoned;
	request->cleanup = &w->cleanup;
	return w;
}

/* --- Creating and deleting sessions ---------------------------------------------------------- */

/* Serialize clientInfo. If it exceeds SESSION_INFO_MAX, keep only its name and version. */
static void put_client_info(struct buf *b, json_t *info)
{
	json_auto_t *minimal = NULL;

	rpc_put_value(b, info == NULL ? json_null() : info);
	if (b->len <= SESSION_INFO_MAX)
		return;
	buf_reset(b);
	minimal = json_pack("{s:o*, s:o*}", "name", json_incref(json_object_get(info, "name")),
	                    "version", json_incref(json_object_get(info, "version")));
	rpc_put_value(b, minimal);
}

static void create_session(struct session_write *w, const struct rpc_message *message,
                           enum mcp_version version, const char *principal)
{
	const struct gateway_config *config = &w->gateway->config;
	const char *protocol = mcp_version_name(version);
	json_t *result = handshake_result(w->request, version);
	AUTO_BUF capabilities = buf_with_limit(SIZE_MAX);
	AUTO_BUF info = buf_with_limit(SIZE_MAX);

	w->version = version;
	buf_reset(&w->result);
	rpc_put_value(&w->result, result);
	json_decref(result);
	rpc_put_value(&capabilities, json_object_get(w->request->message.params, "capabilities"));
	put_client_info(&info, json_object_get(message->params, "clientInfo"));
	state_create(frontend_state(w->gateway->frontend), &w->call,
	             &(struct session_attrs){
	                 .info = info.base,
	                 .info_len = info.len,
	                 .protocol = (const uint8_t *)protocol,
	                 .protocol_len = strlen(protocol),
	                 .capabilities = capabilities.base,
	                 .capabilities_len = capabilities.len,
	                 .principal = (const uint8_t *)principal,
	                 .principal_len = strlen(principal),
	                 .ttl_ms = config->session_ttl_ms,
	             });
}

/* Capabilities are replicated for the life of the session, so both transports limit their size.
 * Returns false after sending the error. */
static bool check_capabilities(struct mcp_request *request)
{
	const json_t *capabilities = json_object_get(request->message.params, "capabilities");

	if (json_dumpb(capabilities, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY) <=
	    SESSION_CAPABILITIES_MAX)
		return true;
	request_send_error(request, 400, request->message.id, RPC_INVALID_PARAMS,
	                   "initialize: capabilities exceed the limit of 4096 bytes");
	return false;
}

static void initialize_session(struct mcp_request *request)
{
	const char *requested = json_opt_str(request->message.params, "protocolVersion");
	const uint64_t random[2] = {frontend_random(request->gateway->frontend),
	                            frontend_random(request->gateway->frontend)};
	struct session_id session;
	struct session_write *w;

	if (requested == NULL ||
	    !json_is_object(json_object_get(request->message.params, "capabilities"))) {
		request_send_error(request, 400, request->message.id, RPC_INVALID_PARAMS,
		                   "initialize needs protocolVersion and capabilities");
		return;
	}
	if (!check_capabilities(request))
		return;
	memcpy(session.bytes, random, sizeof session.bytes);
	w = session_write_new(request, &session, request->message.id);
	w->is_create = true;
	create_session(w, &request->message, mcp_negotiate_version(requested),
	               request->caller->principal);
}

static void delete_session(struct session_write *w)
{
	w->call.head.guards = GUARD_PRINCIPAL;
	w->call.head.principal = (const uint8_t *)w->principal;
	w->call.head.principal_len = strlen(w->principal);
	state_delete(frontend_state(w->gateway->frontend), &w->call);
}

static void on_read_for_delete(struct replica_request *read, const struct ipc_reply *reply)
{
	struct session_write *w = CONTAINER_OF(read, struct session_write, read);
	struct ipc_session session;
	INPUT_SCOPE(request_source(w->request));

	if (reply->outcome == IPC_REJECTED) {
		on_written(&w->call, reply->st, &(struct store_reply){.result = RESULT_OK});
		return;
	}
	if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &session) == ST_OK)
		w->orphans = instance_record_find_orphans(w->gateway, session);
	delete_session(w);
}

void handle_delete(struct mcp_request *request)
{
	struct session_write *w = session_write_new(request, &request->session.id, NULL);

	w->is_delete = true;
	(void)snprintf(w->principal, sizeof w->principal, "%s", request->caller->principal);
	w->read.on_reply = on_read_for_delete;
	if (request->gateway->config.upstreams == NULL)
		delete_session(w);
	else
		frontend_read_session(request->gateway->frontend, &w->read, &w->call.id,
		                      MCP_KEY_PREFIX, 0);
}

/* --- Updating sessions ----------------------------------------------------------------------- */

void handle_set_level(struct mcp_request *request)
{
	const char *name = json_opt_str(request->message.params, "level");
	const uint8_t level = name == NULL ? 8 : (uint8_t)mcp_log_level_parse(name);
	const struct command_key key = {.bytes = (const uint8_t *)MCP_KEY_LEVEL,
	                                .len = sizeof MCP_KEY_LEVEL - 1};
	struct session_write *w;

	if (level > 7) {
		request_send_error(
		    request, 200, request->message.id, RPC_INVALID_PARAMS,
		    "level must be one of debug, info, notice, warning, error, critical, "
		    "alert, emergency");
		return;
	}
	w = session_write_new(request, &request->session.id, request->message.id);
	state_put(frontend_state(request->gateway->frontend), &w->call, &key,
	          (struct bytes_view){&level, 1});
}

static void initialize_legacy_session(struct mcp_request *request)
{
	const struct command_key key = {.bytes = (const uint8_t *)MCP_KEY_CLIENT,
	                                .len = sizeof MCP_KEY_CLIENT - 1};
	AUTO_BUF capabilities = buf_with_limit(SIZE_MAX);
	struct session_write *w;
	json_auto_t *result = NULL;

	if (!check_capabilities(request))
		return;
	w = session_write_new(request, &request->session.id, request->message.id);
	result = handshake_result(request, request->session.version);
	buf_reset(&w->result);
	rpc_put_value(&w->result, result);
	rpc_put_value(&capabilities, json_object_get(request->message.params, "capabilities"));
	state_put(frontend_state(request->gateway->frontend), &w->call, &key,
	          buf_view(&capabilities));
}

void handle_initialize(struct mcp_request *request)
{
	if (request->legacy_sse)
		initialize_legacy_session(request);
	else if (!request->has_session_id)
		initialize_session(request);
	else
		(void)request_reject(request, 400, RPC_INVALID_REQUEST,
		                     "this session is already initialized");
}

void handle_subscribe(struct mcp_request *request)
{
	const struct catalog_client client = request_catalog_client(request);
	const char *uri = json_opt_str(request->message.params, "uri");
	struct state *state = frontend_state(request->gateway->frontend);
	char name[SESSION_KEY_MAX];
	struct command_key key = {.bytes = (const uint8_t *)name};
	struct session_write *w;
	const json_t *target;
	json_auto_t *uris = NULL;

	if (uri == NULL || strlen(uri) > sizeof name - sizeof MCP_KEY_RESOURCE) {
		(void)request_reject(request, 200, RPC_INVALID_PARAMS,
		                     "uri must be a string of at most 240 bytes");
		return;
	}
	key.len = (size_t)snprintf(name, sizeof name, "%s%s", MCP_KEY_RESOURCE, uri);
	w = session_write_new(request, &request->session.id, request->message.id);
	uris = json_pack("[s]", uri);
	w->targets = catalog_route_subscriptions(request->gateway, &client, uris, NULL);
	target = json_object_get(w->targets, uri);
	if (target == NULL)
		on_notified(&w->notices, ST_NOMEM);
	else if (request->method->variant != 0)
		state_put(state, &w->call, &key,
		          (struct bytes_view){(const uint8_t *)json_string_value(target),
		                              json_string_length(target)});
	else
		state_unset(state, &w->call, &key);
}

void handle_roots_changed(struct mcp_request *request)
{
	struct session_write *w = session_write_new(request, &request->session.id, NULL);

	if ((request->session.capabilities & CLIENT_CAP_ROOTS) != 0)
		outbox_send_roots_changed(w->gateway, &w->notices, &request->session.id);
	await_notices(w);
}

void append_client_event(struct mcp_request *request, const struct session_id *session,
                         uint32_t stream, const struct journal_event *e, const json_t *id)
{
	struct journal_event stamped = *e;
	struct session_write *w;
	AUTO_BUF event = buf_with_limit(SIZE_MAX);
	json_auto_t *result = NULL;

	/* A write outlives its request, so a client that disconnects is not charged for it. */
	if (append_backlog(request->gateway, session, stream) >= APPEND_BACKLOG_MAX) {
		request_send_unavailable(request, id, ST_BUSY);
		return;
	}
	stamped.wall_ms = frontend_wall_ms(request->gateway->frontend);
	if (!journal_event_store(request->gateway, session, &stamped, e->sealed, &event)) {
		request_send_keyless(request, id);
		return;
	}
	w = session_write_new(request, session, id);
	result = mcp_add_result_meta(json_object());
	buf_reset(&w->result);
	rpc_put_value(&w->result, result);
	w->call.head.lifetime = journal_lifetime(e, 0);
	state_append(frontend_state(request->gateway->frontend), &w->call, stream, 0,
	             (struct bytes_view){event.base, event.len});
}
