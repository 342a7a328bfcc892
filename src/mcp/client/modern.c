/* Client support for sessionless servers (MCP 2026-07-28). Each request carries the client's
 * identity and capabilities. Input requests arrive in a result, and the original request is resent
 * with the responses. Change notifications arrive on a long-lived subscriptions/listen request. */
#include <stdlib.h>
#include <string.h>

#include "mcp/client/internal.h"
#include "mcp/protocol.h"

enum {
	ROUNDS_MAX = 64,       /* input_required results allowed per request */
	LISTEN_AGAIN_MS = 5000 /* delay before reopening subscriptions/listen */
};

bool client_modern_begin(struct mcp_client *c, int64_t now_ms, const json_t *error)
{
	const json_int_t code = json_integer_value(json_object_get(error, "code"));

	if (c->modern || (code != RPC_NO_METHOD && code != RPC_INVALID_PARAMS &&
	                  code != RPC_HEADERS && code != RPC_NOT_ABLE && code != RPC_NO_VERSION))
		return false;
	c->modern = true;
	return client_ask(c, REQUEST_HELLO, "server/discover", json_object(),
	                  now_ms + c->config.patience_ms) != 0;
}

bool client_modern_is_hello(const json_t *result)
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

void mcp_client_has_no_session(struct mcp_client *c)
{
	c->sessionless = true;
}

bool client_modern_probe(struct mcp_client *c, int64_t now_ms, json_t *hello)
{
	json_t *params;

	if (!c->sessionless || c->modern)
		return false;
	params = json_object();
	client_modern_describe(c, params);
	c->hello = json_incref(hello);
	client_notify(c, "notifications/initialized", NULL);
	return client_ask(c, REQUEST_PROBE, "server/discover", params,
	                  now_ms + c->config.patience_ms) != 0;
}

void client_modern_take_probe(struct mcp_client *c, int64_t now_ms, json_t *result)
{
	c->modern = client_modern_is_hello(result);
	client_ready(c, now_ms, c->modern ? result : c->hello);
}

void client_modern_describe(const struct mcp_client *c, json_t *params)
{
	json_t *meta = json_object_get(params, "_meta");
	json_t *able = c->config.asks
	                   ? json_pack("{s:{}, s:{}, s:{}}", "sampling", "elicitation", "roots")
	                   : json_object();

	if (!c->config.roots)
		(void)json_object_del(able, "roots");
	if (meta == NULL) {
		meta = json_object();
		(void)json_object_set_new(params, "_meta", meta);
	}
	(void)json_object_set_new(meta, MCP_META("protocolVersion"),
	                          json_string(mcp_version_name(MCP_2026_07_28)));
	(void)json_object_set_new(
	    meta, MCP_META("clientInfo"),
	    json_pack("{s:s, s:s}", "name", "erlmcp", "version", ERLMCP_VERSION));
	(void)json_object_set_new(meta, MCP_META("clientCapabilities"), able);
	/* Request all log levels, as for any upstream. Messages are filtered per downstream
	 * client. */
	(void)json_object_set_new(meta, MCP_META("logLevel"), json_string("debug"));
}

/* --- Input requests -------------------------------------------------------------------------- */

static void refuse(struct mcp_client *c, struct request *r, const char *why)
{
	client_tell(c, MCP_SERVER_REFUSES,
	            json_pack("{s:i, s:s}", "code", RPC_INTERNAL_ERROR, "message", why))
	    ->request = r->number;
	client_drop(c, r);
}

/* Resend the request under a new ID, with the collected input responses and requestState. */
static void ask_again(struct mcp_client *c, struct request *r)
{
	json_t *params = json_copy(r->params);

	if (json_object_size(r->answers) > 0)
		(void)json_object_set(params, "inputResponses", r->answers);
	if (r->state != NULL)
		(void)json_object_set(params, "requestState", r->state);
	r->id = ++c->number;
	client_send(c, r, params);
	json_decref(params);
}

/* Register an input request and emit its event. Returns false if input requests are disabled, no
 * slot is free, or the request has no method. */
static bool take_question(struct mcp_client *c, struct request *r, const char *name, json_t *asked)
{
	struct question *q = c->questions;
	struct mcp_client_event *event;

	while (q < c->questions + MCP_CLIENT_QUESTIONS_MAX && q->number != 0)
		q++;
	if (!c->config.asks || q == c->questions + MCP_CLIENT_QUESTIONS_MAX ||
	    !json_is_string(json_object_get(asked, "method")))
		return false;
	*q = (struct question){.number = ++c->number, .request = r, .name = strdup(name)};
	r->open++;
	if (json_object_get(asked, "params") == NULL)
		(void)json_object_set_new(asked, "params", json_object());
	event = client_tell(c, MCP_SERVER_ASKS, json_incref(asked));
	event->request = q->number;
	event->origin = r->number;
	return true;
}

bool client_modern_take_questions(struct mcp_client *c, struct request *r, const json_t *result)
{
	json_t *type = json_object_get(result, "resultType");
	const char *name;
	json_t *asked;

	if (r->params == NULL || !json_is_string(type) ||
	    strcmp(json_string_value(type), "input_required") != 0)
		return false;
	json_decref(r->answers);
	json_decref(r->state);
	r->answers = json_object();
	r->state = json_incref(json_object_get(result, "requestState"));
	if (++r->rounds > ROUNDS_MAX) {
		refuse(c, r, "it asks without end");
		return true;
	}
	json_object_foreach (json_object_get(result, "inputRequests"), name, asked) {
		const char *method = json_string_value(json_object_get(asked, "method"));
		const bool denied =
		    !c->config.roots && method != NULL && strcmp(method, "roots/list") == 0;

		if (!denied && take_question(c, r, name, asked))
			continue;
		if (denied)
			refuse(c, r,
			       "the upstream requested the client's roots, but \"forwardRoots\" is "
			       "off");
		else
			refuse(c, r, "it asks for what no client of it can answer");
		return true;
	}
	if (r->open == 0)
		ask_again(c, r);
	return true;
}

void client_modern_answer(struct mcp_client *c, struct question *q, json_t *result)
{
	struct request *r = q->request;
	char *name = q->name;

	*q = (struct question){0};
	if (result == NULL || name == NULL) {
		refuse(c, r, "it asks, and there is no client that could answer");
	} else {
		(void)json_object_set(r->answers, name, result);
		if (--r->open == 0)
			ask_again(c, r);
	}
	free(name);
}

/* --- Change notifications -------------------------------------------------------------------- */

void client_modern_tick(struct mcp_client *c, int64_t now_ms)
{
	json_t *uris;
	const char *uri;
	json_t *value;

	if (c->state != READY || c->deaf || c->listens != 0 || now_ms < c->listen_ms)
		return;
	uris = json_array();
	json_object_foreach (c->watched, uri, value)
		(void)json_array_append_new(uris, json_string(uri));
	c->listens =
	    client_ask(c, REQUEST_LISTEN, "subscriptions/listen",
	               json_pack("{s:{s:b, s:b, s:b, s:o}}", "notifications", "toolsListChanged",
	                         true, "promptsListChanged", true, "resourcesListChanged", true,
	                         "resourceSubscriptions", uris),
	               INT64_MAX);
}

void client_modern_deaf(struct mcp_client *c, int64_t now_ms, const json_t *error)
{
	c->deaf = c->deaf || error != NULL;
	c->listens = 0;
	c->listen_ms = now_ms + LISTEN_AGAIN_MS;
	c->again = true; /* change notifications may have been missed */
}
