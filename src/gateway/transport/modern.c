/* Sessionless requests (MCP 2026-07-28). Each request carries its protocol version and client
 * capabilities.
 *
 * A call that needs client input is kept in the replicated store. The `requestState` token
 * identifies it, so the client can send its input responses to any node. The token is
 * authenticated: it is rejected if it was modified or is sent with a different request. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "gateway/internal.h"
#include "mcp/headers.h"
#include "upstream/upstream.h"

/* cache lifetime of results; changes are also announced by notifications */
enum { TTL_MS = 5000 };

static json_t *meta_of(const struct rpc_message *m, const char *key)
{
	return json_object_get(json_object_get(m->params, "_meta"), key);
}

bool modern_is(const struct http_head *head, const struct rpc_message *message)
{
	const struct http_text *version = http_header(head, "mcp-protocol-version");

	return meta_of(message, MCP_META("protocolVersion")) != NULL ||
	       (version != NULL && mcp_version_of(version->at, version->len) == MCP_2026_07_28);
}

/* --- requestState ---------------------------------------------------------------------------- */

/* Hash the request's method, target, arguments and principal. The digest binds a requestState token
 * to this request. */
static uint64_t binding_of(struct mcp *m, const json_t *root, const char *principal)
{
	const json_t *params = json_object_get(root, "params");
	json_t *about = json_pack(
	    "{s:O*, s:O*, s:O*, s:O*, s:s}", "method", json_object_get(root, "method"), "name",
	    json_object_get(params, "name"), "uri", json_object_get(params, "uri"), "arguments",
	    json_object_get(params, "arguments"), "principal", principal);
	const uint64_t digest = exchange_digest(m, about);

	json_decref(about);
	return digest;
}

/* Derive the ID of the request's internal session from its Idempotency-Key header, if present
 * (draft-ietf-httpapi-idempotency-key-header). A proxy's retry after a node failure then finds the
 * same journal. Returns false if the key is not UTF-8. */
static bool find_home(struct response *r, const struct http_head *head)
{
	const struct http_text *key = http_header(head, "idempotency-key");
	json_t *text = key == NULL ? NULL : json_stringn(key->at, key->len);
	const uint64_t home[2] = {r->binding, text == NULL ? 0 : exchange_digest(r->mcp, text)};

	if (text != NULL)
		memcpy(r->home.bytes, home, sizeof home);
	json_decref(text);
	return key == NULL || text != NULL;
}

/* --- Responses ------------------------------------------------------------------------------- */

/* Mark a list or other rarely changing result as cacheable. Returns result. */
static json_t *keepable(json_t *result)
{
	(void)json_object_set_new(result, "ttlMs", json_integer(TTL_MS));
	(void)json_object_set_new(result, "cacheScope", json_string("public"));
	return result;
}

void modern_answer(struct response *r, json_t *result)
{
	struct buf text;
	struct buf all;

	buf_init(&text, SIZE_MAX);
	buf_init(&all, SIZE_MAX);
	rpc_put_value(&text, mcp_complete(result));
	json_decref(result);
	rpc_put_result(&all, r->id, (struct bytes_view){text.base, text.len});
	response_final(r, NULL, (struct bytes_view){all.base, all.len});
	buf_close(&text);
	buf_close(&all);
}

/* Fast path for tool results, which can be large: add the required fields and send the result
 * without parsing it. Returns false, having sent nothing, if the response must be parsed. */
static bool answer_text(struct response *r, struct bytes_view response)
{
	struct bytes_view result;
	struct buf text;
	struct buf all;
	bool good;

	if (r->keeps || !rpc_result_in(response, &result))
		return false;
	buf_init(&text, SIZE_MAX);
	buf_init(&all, SIZE_MAX);
	good = mcp_complete_text(&text, result);
	rpc_put_result(&all, r->id, buf_view(&text));
	good = good && buf_status(&text) == ST_OK && buf_status(&all) == ST_OK;
	if (good)
		response_final(r, NULL, buf_view(&all));
	buf_close(&text);
	buf_close(&all);
	return good;
}

void modern_final(struct response *r, struct bytes_view text)
{
	json_t *message;
	json_t *result;
	const json_t *error;

	if (answer_text(r, text))
		return;
	message = json_loadb((const char *)text.at, text.len, JSON_ALLOW_NUL, NULL);
	result = json_object_get(message, "result");
	error = json_object_get(message, "error");
	if (result != NULL)
		modern_answer(r, json_incref(r->keeps ? keepable(result) : result));
	else
		response_refuse(r, 200, r->id,
		                (int)json_integer_value(json_object_get(error, "code")),
		                json_string_value(json_object_get(error, "message")));
	json_decref(message);
}

void modern_ask(struct response *r, const struct session_id *home, uint32_t stream, uint64_t event,
                uint32_t question, struct bytes_view questions)
{
	struct place place = {.stream = stream, .event = event, .question = question};
	json_t *asked = json_loadb((const char *)questions.at, questions.len, JSON_ALLOW_NUL, NULL);
	char state[PLACE_TEXT_MAX];

	memcpy(place.home, home->bytes, sizeof place.home);
	place_text(&place, r->binding, r->mcp->key, state);
	modern_answer(r, json_pack("{s:s, s:o, s:s}", "resultType", "input_required",
	                           "inputRequests", asked, "requestState", state));
}

bool modern_covers(struct bytes_view questions, const json_t *answers)
{
	json_t *asked = json_loadb((const char *)questions.at, questions.len, JSON_ALLOW_NUL, NULL);
	bool covers = answers != NULL;
	const char *name;
	json_t *question;

	json_object_foreach (asked, name, question)
		covers = covers && json_is_object(json_object_get(answers, name));
	json_decref(asked);
	return covers;
}

/* --- Request validation ---------------------------------------------------------------------- */

static void refuse(struct mcp *m, uint64_t connection, const json_t *id, int error, const char *why,
                   json_t *data)
{
	struct http_answer a = {.code = 400, .type = "application/json", .fields = mcp_fields};
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error(&text, id, error, why, data);
	a.body = text.base;
	a.len = buf_status(&text) == ST_OK ? text.len : 0;
	frontend_answer(m->frontend, connection, &a);
	buf_close(&text);
}

static bool is_same(const struct http_text *header, const char *text)
{
	return header != NULL && text != NULL && http_text_is(header, text);
}

/* Return true if header is text encoded as "=?base64?...?=", the form used for values that are not
 * valid in a header. */
static bool is_encoded(const struct http_text *header, const char *text)
{
	static const char begin[] = "=?base64?";
	const size_t skip = sizeof begin - 1;
	uint8_t plain[OFFER_NAME_MAX + 3];
	size_t len;
	int n;

	if (header == NULL || text == NULL || header->len < skip + 2 ||
	    memcmp(header->at, begin, skip) != 0 ||
	    memcmp(header->at + header->len - 2, "?=", 2) != 0)
		return false;
	len = header->len - skip - 2;
	if (len % 4 != 0 || len / 4 * 3 > sizeof plain)
		return false;
	n = EVP_DecodeBlock(plain, (const uint8_t *)header->at + skip, (int)len);
	/* EVP_DecodeBlock() includes padding in the length it returns. */
	for (size_t i = len; n > 0 && i > 0 && header->at[skip + i - 1] == '='; i--)
		n--;
	return n >= 0 && (size_t)n == strlen(text) && memcmp(plain, text, (size_t)n) == 0;
}

/* Check that the MCP headers, which proxies use for routing, match the body. Returns an error
 * message, or NULL if they match. */
static const char *mismatch(const struct http_head *head, const struct rpc_message *message)
{
	const struct http_text *name = http_header(head, "mcp-name");
	const char *version = json_string_value(meta_of(message, MCP_META("protocolVersion")));
	const char *wanted;

	if (version != NULL && !is_same(http_header(head, "mcp-protocol-version"), version))
		return "MCP-Protocol-Version must be what _meta says";
	if (!is_same(http_header(head, "mcp-method"), message->method))
		return "Mcp-Method must be the method of the body";
	if (head_is_named(message, &wanted) && !is_same(name, wanted) && !is_encoded(name, wanted))
		return "Mcp-Name must be the name or uri of the body";
	return NULL;
}

static bool is_sound(struct mcp *m, uint64_t connection, const struct http_head *head,
                     const struct rpc_message *message)
{
	const char *version = json_string_value(meta_of(message, MCP_META("protocolVersion")));
	const char *wrong = mismatch(head, message);
	char why[SERVERS_WHY_MAX];

	if (version == NULL || !json_is_object(meta_of(message, MCP_META("clientCapabilities"))))
		refuse(m, connection, message->id, RPC_INVALID_PARAMS,
		       "Invalid params: _meta needs " MCP_META("protocolVersion") " and " MCP_META(
		           "clientCapabilities"),
		       NULL);
	else if (wrong != NULL)
		refuse(m, connection, message->id, RPC_HEADERS, wrong, NULL);
	else if (m->config.servers != NULL && servers_require_sessions(m->config.servers, why))
		/* Clients fall back to `initialize` on this error, but not on a 403 or 503. */
		refuse(m, connection, message->id, RPC_NO_VERSION, why, mcp_sessions_only(version));
	else if (mcp_version_of(version, strlen(version)) != MCP_2026_07_28)
		refuse(m, connection, message->id, RPC_NO_VERSION, "Unsupported protocol version",
		       mcp_unsupported(version));
	else
		return true;
	return false;
}

static bool is_value(const struct http_text *header, const json_t *value)
{
	char text[64] = "";

	if (json_is_string(value))
		return is_same(header, json_string_value(value)) ||
		       is_encoded(header, json_string_value(value));
	if (!json_is_number(value))
		return is_same(header, json_is_true(value)    ? "true"
		                       : json_is_false(value) ? "false"
		                                              : "null");
	if (header->len >= sizeof text)
		return false;
	memcpy(text, header->at, header->len);
	return json_is_integer(value) && strpbrk(text, ".eE") == NULL
	           ? strtoll(text, NULL, 10) == json_integer_value(value)
	           : strtod(text, NULL) == json_number_value(value);
}

/* Check that each argument marked x-mcp-header in the tool's schema matches its Mcp-Param header.
 * Returns an error message, or NULL if all match. */
static const char *wrong_parameter(const struct http_head *head, const struct rpc_message *message,
                                   const struct offer *offer)
{
	json_t *properties =
	    json_object_get(json_object_get(offer->text, "inputSchema"), "properties");
	const json_t *arguments = json_object_get(message->params, "arguments");
	const char *name;
	json_t *property;

	json_object_foreach (properties, name, property) {
		const char *label = json_string_value(json_object_get(property, "x-mcp-header"));
		const json_t *value = json_object_get(arguments, name);
		const struct http_text *header;
		char field[128];

		if (label == NULL || value == NULL || json_is_object(value) || json_is_array(value))
			continue;
		(void)snprintf(field, sizeof field, "mcp-param-%s", label);
		header = http_header(head, field);
		if (header == NULL || !is_value(header, value))
			return "an Mcp-Param header must be the argument of the body";
	}
	return NULL;
}

/* --- Method dispatch ------------------------------------------------------------------------- */

static void answer_list(struct response *r, const struct rpc_message *message, enum offer_kind kind)
{
	const char *cursor = json_string_value(json_object_get(message->params, "cursor"));
	struct buf text;

	buf_init(&text, SIZE_MAX);
	if (catalog_list(r->mcp->config.catalog, kind, cursor, &text) == ST_OK)
		modern_answer(r, keepable(json_loadb((const char *)text.base, text.len, 0, NULL)));
	else
		response_refuse(r, 200, message->id, RPC_INVALID_PARAMS, "Invalid cursor");
	buf_close(&text);
}

struct mcp_session modern_client(const struct rpc_message *message)
{
	const char *level = json_string_value(meta_of(message, MCP_META("logLevel")));

	return (struct mcp_session){
	    .version = MCP_2026_07_28,
	    .abilities = mcp_abilities(meta_of(message, MCP_META("clientCapabilities"))),
	    .level = level == NULL ? 8 : mcp_level(level),
	};
}

/* Return the capabilities that entry requires but the client did not declare, or NULL if there are
 * none. The caller owns the reference. */
static json_t *missing(const struct offer *offer, const struct rpc_message *message)
{
	const json_t *can = meta_of(message, MCP_META("clientCapabilities"));
	json_t *lacks = json_object();
	const char *name;
	json_t *value;

	json_object_foreach (offer->needs, name, value) {
		if (json_object_get(can, name) == NULL)
			(void)json_object_set(lacks, name, value);
	}
	if (offer->must_be_task && !tasks_wanted(offer, message))
		(void)json_object_set_new(lacks, "extensions",
		                          json_pack("{s:{}}", MCP_META("tasks")));
	if (json_object_size(lacks) > 0)
		return lacks;
	json_decref(lacks);
	return NULL;
}

/* A sessionless request that is waiting for a linearizable session read, in order to start a call,
 * resume one with input responses or query a task. */
struct back {
	struct frontend_ask ask;
	struct retained retained;
	struct response *response;
	struct mcp_session session;
	struct place place;
	json_t *root;              /* request of a new call, otherwise NULL; owned */
	const struct offer *offer; /* target of a new call; holds a reference */
};

static void back_free(struct back *b)
{
	retained_release(&b->retained);
	json_decref(b->root);
	offer_release(b->offer);
	free(b);
}

static void on_home(struct frontend_ask *a, const struct port_reply *reply)
{
	struct back *b = CONTAINER_OF(a, struct back, ask);
	struct response *r = b->response;
	struct port_stream s = {.next = 0};
	struct port_session from;

	r->back = NULL;
	if (reply->outcome == PORT_DONE && port_session(reply, &from) == ST_OK)
		while (port_next_stream(&from, &s) && s.id != b->place.stream)
			s.next = 0;
	r->mcp->process = reply->outcome == PORT_DONE ? reply->first : r->mcp->process;
	if (reply->outcome == PORT_REFUSED)
		response_refuse(r, 503, r->id, RPC_REFUSED, status_text(reply->st));
	else if (s.next == 0)
		response_refuse(r, 400, r->id, RPC_INVALID_PARAMS,
		                "what was asked for is gone: its time is over");
	else if (r->task != TASKS_NONE)
		exchange_look(r, &b->session, (uint32_t)b->place.stream, s.next - 1);
	else /* replay the input request, unless the client has responded to it */
		exchange_resume(
		    r, &b->session,
		    &(struct event_place){(uint32_t)b->place.stream, b->place.event - 1, -1});
	free(b);
}

void modern_go_on(struct response *r, const struct mcp_session *client, const struct place *p)
{
	struct back *b = calloc(1, sizeof *b);

	if (b == NULL) {
		response_refuse(r, 503, r->id, RPC_REFUSED, status_text(ST_NOMEM));
		return;
	}
	b->session = *client;
	b->session.id = modern_home(p);
	b->place = *p;
	b->response = r;
	b->ask.told = on_home;
	r->back = &b->ask;
	frontend_session(r->mcp->frontend, &b->ask, &b->session.id, MCP_KEYS, 1);
}

void modern_forget(struct response *r)
{
	if (r->back == NULL)
		return;
	frontend_forget(r->mcp->frontend, r->back);
	back_free(CONTAINER_OF(r->back, struct back, ask));
}

void modern_not_able(struct response *r, json_t *lacks)
{
	response_refuse_with(r, 400, RPC_NOT_ABLE,
	                     "the client did not declare what this needs of it",
	                     json_pack("{s:o}", "requiredCapabilities", lacks));
}

/* Validate a call, then start it or resume it from its requestState. stored_owner is the node that
 * runs this client's upstream instance, or 0 if unknown. */
static void take_offer(struct response *r, json_t *root, const struct rpc_message *message,
                       const struct offer *offer, uint64_t known)
{
	const char *state = json_string_value(json_object_get(message->params, "requestState"));
	json_t *answers = json_object_get(message->params, "inputResponses");
	json_t *lacks = missing(offer, message);
	struct mcp_session client = modern_client(message);
	struct place place;

	r->keeps = offer->kind == OFFER_RESOURCE || offer->kind == OFFER_TEMPLATE ||
	           offer->kind == OFFER_SKILL;
	r->answers = json_is_object(answers) ? json_incref(answers) : NULL;
	if (lacks != NULL) {
		modern_not_able(r, lacks);
	} else if (!mcp_has_good_arguments(r, root, offer)) {
		/* the error has already been sent */
	} else if (state == NULL) {
		r->task = tasks_wanted(offer, message) ? TASKS_CREATE : TASKS_NONE;
		if (!offer->read_only)
			client.id = r->home;
		exchange_begin(r, &client, root, offer, (uint32_t)r->binding | MCP_RECORD, known);
	} else if (place_parse(state, r->binding, r->mcp->key, &place)) {
		r->answering = (uint32_t)place.question;
		modern_go_on(r, &client, &place);
	} else {
		response_refuse(r, 400, r->id, RPC_INVALID_PARAMS,
		                "requestState was changed, or belongs to another request");
	}
}

static void on_confirmed(struct frontend_ask *a, const struct port_reply *reply)
{
	struct back *b = CONTAINER_OF(a, struct back, ask);
	struct response *r = b->response;
	struct port_session session;
	struct rpc_message message;
	uint64_t known = 0;
	const char *why;

	r->back = NULL;
	if (reply->outcome == PORT_REFUSED || rpc_read(b->root, &message, &why) != ST_OK) {
		response_refuse(r, 503, r->id, RPC_REFUSED, status_text(reply->st));
	} else {
		if (reply->outcome == PORT_DONE && port_session(reply, &session) == ST_OK)
			known = placement_known(session, b->offer->provider);
		r->mcp->process = reply->first;
		take_offer(r, b->root, &message, b->offer, known);
	}
	back_free(b);
}

/* Issue a linearizable read before starting a call, so that a node without a quorum executes
 * nothing. For a stateful provider, read the session that holds the placement of the client's
 * instance; otherwise read a nonexistent session. */
static void confirm(struct response *r, json_t *root, const struct offer *offer)
{
	const struct mcp_session client = {.version = MCP_2026_07_28};
	const struct call_owner owner = mcp_owner(offer->provider, &client, r->owner);
	struct back *b = calloc(1, sizeof *b);
	struct session_id home = {{0}};

	if (b == NULL) {
		response_refuse(r, 503, r->id, RPC_REFUSED, status_text(ST_NOMEM));
		return;
	}
	b->response = r;
	b->root = json_incref(root);
	retained_charge(&b->retained, r->mcp, root);
	b->offer = offer_hold(offer);
	b->ask.told = on_confirmed;
	b->ask.waits = true;
	r->back = &b->ask;
	if (offer->provider->memory != NULL)
		memcpy(home.bytes, owner.id, sizeof home.bytes);
	frontend_session(r->mcp->frontend, &b->ask, &home, MCP_KEYS, 0);
}

/* Every subscription costs a template lookup and a request to its upstream. */
static bool subscriptions_within_limits(const struct mcp *m, const json_t *uris)
{
	enum { SUBSCRIPTIONS_MAX = 1024 };
	size_t budget = CATALOG_MATCH_BUDGET;
	const json_t *uri;
	size_t i;

	if (json_array_size(uris) > SUBSCRIPTIONS_MAX)
		return false;
	json_array_foreach (uris, i, uri) {
		if (json_string_length(uri) > CATALOG_URI_MAX)
			return false;
		if (json_is_string(uri))
			(void)catalog_match_within(m->config.catalog, json_string_value(uri),
			                           &budget);
	}
	return budget > 0;
}

static void listen(struct response *r, const struct rpc_message *message)
{
	json_t *wanted = json_object_get(message->params, "notifications");
	const struct mcp_session client = modern_client(message);
	const json_t *uri;
	size_t i;

	if (!json_is_object(wanted)) {
		response_refuse(r, 200, r->id, RPC_INVALID_PARAMS,
		                "notifications must say what is wanted");
		return;
	}
	if (!subscriptions_within_limits(r->mcp,
	                                 json_object_get(wanted, "resourceSubscriptions"))) {
		response_refuse(r, 200, r->id, RPC_INVALID_PARAMS,
		                "resourceSubscriptions is too large: send fewer or shorter URIs");
		return;
	}
	r->open = true;
	r->asked_us = 0;
	response_begin(r);
	json_array_foreach (json_object_get(wanted, "resourceSubscriptions"), i, uri) {
		if (json_is_string(uri))
			placement_watch(r->mcp, &client, r->owner, json_string_value(uri), true);
	}
	mcp_listen(r, wanted);
}

static void take_other(struct response *r, const struct rpc_message *message)
{
	enum offer_kind kind;

	if (catalog_lists(message->method, &kind))
		answer_list(r, message, kind);
	else if (strcmp(message->method, "server/discover") == 0)
		modern_answer(r, keepable(mcp_greet(r->mcp, MCP_2026_07_28)));
	else if (strcmp(message->method, "completion/complete") == 0)
		mcp_complete_argument(r, message);
	else if (strcmp(message->method, "subscriptions/listen") == 0)
		listen(r, message);
	else
		response_refuse(r, 404, message->id, RPC_NO_METHOD, "Method not found");
}

void modern_post(struct mcp *m, uint64_t connection, const struct http_request *q, json_t *root,
                 const char *principal)
{
	struct rpc_message message;
	const struct offer *offer;
	struct response *r;
	const char *wrong;
	const char *why;
	int code;

	if (rpc_read(root, &message, &why) != ST_OK || message.kind != RPC_REQUEST) {
		mcp_done(m, connection, 202);
		return;
	}
	if (!is_sound(m, connection, &q->head, &message))
		return;
	r = response_new(m, connection, MCP_2026_07_28);
	if (r == NULL)
		return;
	r->asked_us = frontend_now_us(m->frontend);
	r->id = json_incref(message.id);
	if (!mcp_knows_tools(m)) {
		/* Return 503 rather than "unknown tool", so that a load balancer retries on another
		 * node. */
		response_refuse(r, 503, r->id, RPC_REFUSED, MCP_READS_TOOLS);
		return;
	}
	r->token = json_incref(meta_of(&message, "progressToken"));
	r->binding = binding_of(m, root, principal);
	r->owner = mcp_principal_digest(m, principal);
	offer = mcp_offer(m, root, &code, &why);
	wrong = offer == NULL ? NULL : wrong_parameter(&q->head, &message, offer);
	if (!find_home(r, &q->head))
		wrong = "Idempotency-Key must be text in UTF-8";
	if (wrong != NULL)
		response_refuse(r, 400, r->id, RPC_HEADERS, wrong);
	else if (offer != NULL)
		confirm(r, root, offer);
	else if (code == RPC_NO_RESOURCE)
		response_refuse_with(
		    r, 200, RPC_INVALID_PARAMS, why,
		    json_pack("{s:O}", "uri", json_object_get(message.params, "uri")));
	else if (code != 0)
		response_refuse(r, 200, r->id, code, why);
	else if (!tasks_take(r, &message))
		take_other(r, &message);
}
