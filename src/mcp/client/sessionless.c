/* Client support for sessionless servers (MCP 2026-07-28). Each request carries the client's
 * identity and capabilities. Input requests arrive in a result, and the original request is resent
 * with the responses. Change notifications arrive on a long-lived subscriptions/listen request. */
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_scan.h"
#include "lib/base/json_text.h"
#include "mcp/client/internal.h"
#include "mcp/footprint.h"
#include "mcp/protocol.h"

enum {
	INPUT_ROUNDS_MAX = 64, /* input_required results allowed per request */
	LISTEN_RETRY_MS = 5000 /* delay before reopening subscriptions/listen */
};

bool client_sessionless_try_discover(struct mcp_client *c, int64_t now_ms, const json_t *error)
{
	const json_int_t code = json_get_int(error, "code");
	const bool suggests_sessionless =
	    code == RPC_METHOD_NOT_FOUND || code == RPC_INVALID_PARAMS ||
	    code == RPC_HEADER_MISMATCH || code == RPC_MISSING_CAPABILITY ||
	    code == RPC_UNSUPPORTED_VERSION;

	if (c->sessionless || !suggests_sessionless)
		return false;
	c->sessionless = true;
	(void)client_start_request(c, REQUEST_HANDSHAKE, "server/discover", json_object(),
	                           now_ms + c->config.timeout_ms);
	return true;
}

bool client_sessionless_is_supported(const json_t *result)
{
	const json_t *version;
	size_t i;

	json_array_foreach (json_object_get(result, "supportedVersions"), i, version) {
		const char *name = json_string_value(version);

		if (name != NULL && strcmp(name, mcp_version_name(MCP_2026_07_28)) == 0)
			return true;
	}
	return false;
}

void mcp_client_set_stateless_http(struct mcp_client *c)
{
	c->stateless_http = true;
}

void mcp_client_set_probe(struct mcp_client *c, enum mcp_probe probe)
{
	c->probe = probe;
}

bool mcp_client_is_probing(const struct mcp_client *c)
{
	return c->probe_handle != 0 && !c->survived_probe;
}

json_t *mcp_client_discovery(const struct mcp_client *c)
{
	return c->discovery;
}

bool client_sessionless_applies(const struct mcp_client *c, enum mcp_generation generation)
{
	const bool prefers_sessionless = generation == MCP_GENERATION_SESSIONLESS ||
	                                 (generation == MCP_GENERATION_ANY && c->stateless_http);

	return c->sessionless || (json_is_object(c->discovery) && prefers_sessionless);
}

bool client_sessionless_probe(struct mcp_client *c, int64_t now_ms, json_t *initialize_result)
{
	const int64_t timeout_ms =
	    c->stateless_http ? c->config.timeout_ms : MCP_CLIENT_PROBE_TIMEOUT_MS;

	if (c->sessionless || (!c->stateless_http && c->probe == MCP_PROBE_NEVER)) {
		c->discovery = json_false();
		return false;
	}
	if (c->initialize_result == NULL) { /* otherwise the session was resumed */
		c->initialize_result = json_incref(initialize_result);
		client_notify(c, "notifications/initialized", NULL);
	}
	c->probe_handle = client_start_request(c, REQUEST_PROBE, "server/discover", json_object(),
	                                       now_ms + timeout_ms);
	if (c->probe == MCP_PROBE_STDIO)
		(void)client_start_request(c, REQUEST_PROBE_PING, "ping", json_object(),
		                           now_ms + timeout_ms);
	return true;
}

void client_sessionless_note_response(struct mcp_client *c, int64_t now_ms, uint64_t id)
{
	struct request *probe;

	if (!mcp_client_is_probing(c) || id <= c->probe_handle)
		return;
	c->survived_probe = true;
	probe = client_find_request(c, c->probe_handle);
	if (probe != NULL) /* the server probably ignores the method */
		probe->deadline_ms = now_ms + MCP_CLIENT_PROBE_GRACE_MS;
}

void client_sessionless_finish_probe(struct mcp_client *c, int64_t now_ms, json_t *result,
                                     const json_t *error)
{
	const bool answered = result != NULL || error != NULL;

	if (!answered && c->probe == MCP_PROBE_STDIO && !c->survived_probe) {
		client_fail(c, "server stopped responding after server/discover", "");
		return;
	}
	if (client_sessionless_is_supported(result))
		c->discovery = json_incref(result);
	else if (answered || c->probe == MCP_PROBE_STDIO)
		c->discovery = answered ? json_false() : json_null();
	client_finish_handshake(c, now_ms, c->initialize_result);
}

void client_sessionless_add_meta(const struct mcp_client *c, json_t *params)
{
	json_t *meta = json_object_get(params, "_meta");
	json_t *capabilities = json_incref(json_object_get(meta, MCP_META("clientCapabilities")));

	if (capabilities == NULL) {
		struct mcp_client_config config = c->config;

		config.accepts_input_requests = true;
		capabilities = mcp_client_capabilities(&config, NULL);
	}
	/* This version has no such notification. */
	(void)json_object_del(json_object_get(capabilities, "roots"), "listChanged");
	if (meta == NULL) {
		meta = json_object();
		(void)json_object_set_new(params, "_meta", meta);
	}
	(void)json_object_set_new(meta, MCP_META("protocolVersion"),
	                          json_string(mcp_version_name(MCP_2026_07_28)));
	(void)json_object_set_new(
	    meta, MCP_META("clientInfo"),
	    json_pack("{s:s, s:s}", "name", "erlmcp", "version", ERLMCP_VERSION));
	(void)json_object_set_new(meta, MCP_META("clientCapabilities"), capabilities);
	/* Request all log levels, as for any upstream. Messages are filtered per downstream
	 * client. */
	(void)json_object_set_new(meta, MCP_META("logLevel"), json_string("debug"));
}

/* --- Input requests -------------------------------------------------------------------------- */

void client_sessionless_fail_request(struct mcp_client *c, struct request *r, const char *reason)
{
	client_emit_event(c, CLIENT_EV_ERROR,
	                  json_pack("{s:i, s:s}", "code", RPC_INTERNAL_ERROR, "message", reason))
	    ->request = r->handle;
	client_free_request(c, r);
}

/* Resend the request under a new ID, with the collected input responses and requestState. */
static void resend_with_inputs(struct mcp_client *c, struct request *r)
{
	json_auto_t *params = json_copy(r->params);

	(void)json_object_del(params, "inputResponses");
	if (json_object_size(r->input_responses) > 0)
		(void)json_object_set(params, "inputResponses", r->input_responses);
	if (r->state != NULL)
		(void)json_object_set(params, "requestState", r->state);
	r->id = ++c->last_id;
	client_write_request(c, r, params);
}

/* Register an input request and emit its event. Returns false if no slot is free or the
 * request has no method. */
static bool add_input_request(struct mcp_client *c, struct request *r, const char *name,
                              json_t *input)
{
	struct client_input_request *q =
	    json_is_string(json_object_get(input, "method")) ? client_claim_input_slot(c, r) : NULL;
	struct mcp_client_event *event;

	if (q == NULL)
		return false;
	q->name = xstrdup(name);
	r->pending_inputs++;
	if (json_object_get(input, "params") == NULL)
		(void)json_object_set_new(input, "params", json_object());
	event = client_emit_event(c, CLIENT_EV_INPUT_REQUEST, json_incref(input));
	event->request = q->handle;
	event->origin = r->handle;
	event->generation = MCP_GENERATION_SESSIONLESS;
	return true;
}

bool client_sessionless_request_input(struct mcp_client *c, struct request *r, const char *name,
                                      json_t *input)
{
	const char *method = json_opt_str(input, "method");

	if (!c->config.roots && method != NULL && strcmp(method, "roots/list") == 0)
		client_sessionless_fail_request(
		    c, r, "the upstream requested the client's roots, but \"forwardRoots\" is off");
	else if (!add_input_request(c, r, name, input))
		client_sessionless_fail_request(
		    c, r,
		    "the upstream sent an input request that cannot be forwarded to a client");
	else
		return true;
	return false;
}

/* `inputs` is the decoded inputRequests of an input_required result. */
static void request_inputs(struct mcp_client *c, struct request *r, const json_t *result,
                           json_t *inputs)
{
	const char *name;
	json_t *input;

	json_decref(r->input_responses);
	json_decref(r->state);
	r->input_responses = json_object();
	r->state = payload_member(result, "requestState");
	if (++r->input_rounds > INPUT_ROUNDS_MAX) {
		client_sessionless_fail_request(
		    c, r, "the upstream requested input too many times in one call");
		return;
	}
	json_object_foreach (inputs, name, input) {
		if (!client_sessionless_request_input(c, r, name, input))
			return;
	}
	if (r->pending_inputs == 0)
		resend_with_inputs(c, r);
}

bool client_sessionless_handle_input_required(struct mcp_client *c, struct request *r,
                                              const json_t *result)
{
	struct bytes_view type;
	json_auto_t *opaque = NULL;
	json_auto_t *inputs = NULL;

	if (r->params == NULL || !payload_find(payload_bytes(result), "resultType", &type) ||
	    type.at[0] != '"' || !json_string_equals(type, "input_required"))
		return false;
	opaque = payload_member(result, "inputRequests");
	inputs = footprint_expand_small(opaque, 2); /* the params of each request stay opaque */
	if (payload_type(opaque) != JSON_NULL && !json_is_object(inputs))
		client_sessionless_fail_request(
		    c, r, "the upstream's inputRequests is not an object with unique keys");
	else
		request_inputs(c, r, result, inputs);
	return true;
}

json_t *mcp_client_input_round(const struct mcp_client *c, uint64_t input_request)
{
	const struct client_input_request *all = c->input_requests;
	const struct request *r = NULL;
	json_t *round;

	for (size_t i = 0; i < c->input_slots; i++)
		r = all[i].handle == input_request ? all[i].request : r;
	round = r == NULL ? NULL : json_object();
	for (size_t i = 0; round != NULL && i < c->input_slots; i++) {
		if (all[i].request == r)
			(void)json_object_set_new_nocheck(round, all[i].name,
			                                  json_integer((json_int_t)all[i].handle));
	}
	return round;
}

void client_sessionless_provide_input(struct mcp_client *c, struct client_input_request *q,
                                      json_t *result)
{
	struct request *r = q->request;
	char *name = q->name;

	*q = (struct client_input_request){0};
	if (result == NULL || name == NULL) {
		client_sessionless_fail_request(
		    c, r, "the upstream requested input, but no client is available to respond");
	} else if (r->task.id != NULL) {
		client_task_provide_input(r, name, result);
	} else {
		(void)json_object_set(r->input_responses, name, result);
		if (--r->pending_inputs == 0)
			resend_with_inputs(c, r);
	}
	free(name);
}

/* --- Change notifications -------------------------------------------------------------------- */

void client_sessionless_tick(struct mcp_client *c, int64_t now_ms)
{
	json_t *uris;
	const char *uri;
	json_t *value;

	if (c->state != CLIENT_READY || c->listen_unsupported || c->listen_handle != 0 ||
	    now_ms < c->listen_due_ms)
		return;
	uris = json_array();
	json_object_foreach (c->subscriptions, uri, value) {
		if (client_sessionless_applies(c,
		                               MCP_GENERATION_ANY)) /* or else the session has it */
			(void)json_array_append_new(uris, json_string(uri));
	}
	c->listen_handle = client_start_request(
	    c, REQUEST_LISTEN, "subscriptions/listen",
	    json_pack("{s:{s:b, s:b, s:b, s:o}}", "notifications", "toolsListChanged", true,
	              "promptsListChanged", true, "resourcesListChanged", true,
	              "resourceSubscriptions", uris),
	    INT64_MAX);
}

void client_sessionless_handle_listen_end(struct mcp_client *c, int64_t now_ms, const json_t *error)
{
	c->listen_unsupported = c->listen_unsupported || error != NULL;
	c->listen_handle = 0;
	c->listen_due_ms = now_ms + LISTEN_RETRY_MS;
	mcp_client_refresh_lists(c); /* change notifications may have been missed */
}
