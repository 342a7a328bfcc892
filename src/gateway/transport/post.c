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

void retained_charge(struct retained *r, struct mcp *m, json_t *message)
{
	retained_release(r);
	*r = (struct retained){m, tree_bytes(message)};
	m->retained_bytes += r->bytes;
}

void retained_release(struct retained *r)
{
	if (r->mcp != NULL)
		r->mcp->retained_bytes -= r->bytes;
	*r = (struct retained){NULL, 0};
}

bool retained_fits(const struct retained *r)
{
	const size_t reserve = r->bytes <= SMALL_MESSAGE_BYTES ? RETAINED_RESERVE_BYTES : 0;

	return r->mcp == NULL || r->mcp->retained_bytes <= RETAINED_BYTES_MAX + reserve;
}

/* A POST request that is waiting for its session lookup. */
struct post {
	struct frontend_client client;
	struct frontend_ask ask;
	struct mcp *mcp;
	struct session_id session;
	char principal[MCP_PRINCIPAL_MAX];
	bool old;        /* MCP 2024-11-05: responses go to the session's SSE stream */
	bool named;      /* the key uniquely identifies the request */
	json_t *root;    /* a JSON-RPC message or batch; owned */
	json_t *message; /* the message in root that is being dispatched */
	struct retained retained;
	int64_t asked_us;
	struct speculation speculation;
};

static void post_free(struct post *p)
{
	speculation_drop(&p->speculation);
	retained_release(&p->retained);
	json_decref(p->root);
	free(p);
}

static void on_gone(struct frontend_client *c)
{
	struct post *p = CONTAINER_OF(c, struct post, client);

	frontend_forget(c->frontend, &p->ask);
	post_free(p);
}

/* --- Requests handled by providers ----------------------------------------------------------- */

/* Return the prompt or resource template that a completion request refers to, or NULL if there is
 * none. */
static const struct offer *find_completed(const struct mcp *m, const json_t *params)
{
	const json_t *ref = json_object_get(params, "ref");
	const char *name = json_string_value(json_object_get(ref, "name"));
	const char *uri = json_string_value(json_object_get(ref, "uri"));

	if (name != NULL)
		return catalog_find(m->config.catalog, OFFER_PROMPT, name);
	return uri == NULL ? NULL : catalog_find(m->config.catalog, OFFER_TEMPLATE, uri);
}

const struct offer *mcp_resource(const struct mcp *m, const char *uri)
{
	const struct offer *offer = catalog_find(m->config.catalog, OFFER_RESOURCE, uri);

	return offer != NULL ? offer : catalog_match(m->config.catalog, uri);
}

const struct offer *mcp_offer(const struct mcp *m, const json_t *root, int *ret_code,
                              const char **ret_why)
{
	static const struct {
		const char *method;
		const char *name;
		const char *unknown;
		enum offer_kind kind;
		int code;
	} asked[] = {
	    {"tools/call", "name", "Unknown tool", OFFER_TOOL, RPC_INVALID_PARAMS},
	    {"prompts/get", "name", "Unknown prompt", OFFER_PROMPT, RPC_INVALID_PARAMS},
	    {"resources/read", "uri", "Resource not found", OFFER_RESOURCE, RPC_NO_RESOURCE},
	    {"skills/get", "uri", "Unknown skill", OFFER_SKILL, RPC_INVALID_PARAMS},
	};
	const char *method = json_string_value(json_object_get(root, "method"));
	const json_t *params = json_object_get(root, "params");
	const json_t *meta = json_object_get(params, "_meta");
	const char *name;
	size_t i = 0;

	/* Some serializers write null for an absent field. */
	if (meta != NULL && !json_is_object(meta) && !json_is_null(meta)) {
		*ret_code = RPC_INVALID_PARAMS;
		*ret_why = "Invalid params: _meta must be an object";
		return NULL;
	}
	*ret_code = 0;
	while (i < sizeof asked / sizeof asked[0] && strcmp(asked[i].method, method) != 0)
		i++;
	if (strcmp(method, "completion/complete") == 0) {
		const struct offer *offer = find_completed(m, params);
		return offer != NULL && offer->minds_arguments ? offer : NULL;
	}
	if (i == sizeof asked / sizeof asked[0])
		return NULL;
	name = json_string_value(json_object_get(params, asked[i].name));
	*ret_code = name == NULL ? RPC_INVALID_PARAMS : asked[i].code;
	*ret_why = name == NULL ? "params must name what is wanted: name, or uri of a resource"
	                        : asked[i].unknown;
	if (name == NULL)
		return NULL;
	if (strlen(name) != json_string_length(json_object_get(params, asked[i].name)))
		return NULL; /* the name contains an embedded NUL */
	if (asked[i].kind == OFFER_RESOURCE && strlen(name) > CATALOG_URI_MAX) {
		*ret_code = RPC_INVALID_PARAMS;
		*ret_why = "uri exceeds the limit of 8192 bytes";
		return NULL;
	}
	if (asked[i].kind == OFFER_RESOURCE)
		return mcp_resource(m, name);
	return catalog_find(m->config.catalog, asked[i].kind, name);
}

static void answer(struct response *r, const json_t *id, const struct buf *result)
{
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_result(&text, id, (struct bytes_view){result->base, result->len});
	if (r->id != NULL)
		modern_final(r, (struct bytes_view){text.base, text.len});
	else
		response_final(r, NULL, (struct bytes_view){text.base, text.len});
	buf_close(&text);
}

/* Return the name of the first required prompt argument that is missing, or NULL if all are
 * present. */
static const char *find_missing(const struct offer *offer, const json_t *arguments)
{
	const json_t *known = json_object_get(offer->text, "arguments");
	const json_t *one;
	size_t i;

	json_array_foreach (known, i, one) {
		const char *name = json_string_value(json_object_get(one, "name"));

		if (offer->kind == OFFER_PROMPT && json_is_true(json_object_get(one, "required")) &&
		    json_object_get(arguments, name) == NULL)
			return name;
	}
	return NULL;
}

/* Invalid tool arguments are reported in a tool result, so that the model can correct them. */
bool mcp_has_good_arguments(struct response *r, const json_t *root, const struct offer *offer)
{
	json_t *arguments = json_object_get(json_object_get(root, "params"), "arguments");
	const char *missing = offer->minds_arguments ? NULL : find_missing(offer, arguments);
	char why[SCHEMA_WHY_MAX];
	struct buf result;
	json_t *none;
	json_t *told;
	bool good;

	if (missing != NULL) {
		(void)snprintf(why, sizeof why, "the prompt needs the argument %.256s", missing);
		response_refuse(r, 200, json_object_get(root, "id"), RPC_INVALID_PARAMS, why);
		return false;
	}
	none = json_object();
	good = offer->input == NULL ||
	       schema_check(offer->input, arguments == NULL ? none : arguments, why);
	json_decref(none);
	if (good)
		return true;
	told = json_pack("{s:[{s:s, s:o}], s:b}", "content", "type", "text", "text",
	                 json_sprintf("Invalid arguments: %s", why), "isError", true);
	buf_init(&result, SIZE_MAX);
	rpc_put_value(&result, told);
	json_decref(told);
	answer(r, json_object_get(root, "id"), &result);
	buf_close(&result);
	return false;
}

/* --- Requests handled by the gateway --------------------------------------------------------- */

static void answer_empty(struct response *r, const json_t *id)
{
	struct buf result;

	buf_init(&result, 16);
	buf_printf(&result, "{}");
	answer(r, id, &result);
	buf_close(&result);
}

static void answer_list(struct response *r, const struct rpc_message *m, enum offer_kind kind)
{
	const json_t *cursor = json_object_get(m->params, "cursor");
	struct buf result;

	buf_init(&result, SIZE_MAX);
	if (catalog_list(r->mcp->config.catalog, kind, json_string_value(cursor), &result) == ST_OK)
		answer(r, m->id, &result);
	else
		response_refuse(r, 200, m->id, RPC_INVALID_PARAMS, "Invalid cursor");
	buf_close(&result);
}

/* Handle completion/complete: return the values of a prompt or template argument that start with
 * the given prefix. */
void mcp_complete_argument(struct response *r, const struct rpc_message *m)
{
	enum { VALUES_MAX = 100 }; /* limit from the MCP specification, "Completion" */
	const json_t *argument = json_object_get(m->params, "argument");
	const char *begin = json_string_value(json_object_get(argument, "value"));
	const char *which = json_string_value(json_object_get(argument, "name"));
	const struct offer *offer = find_completed(r->mcp, m->params);
	json_t *values = json_array();
	struct buf result;
	size_t total = 0;
	json_t *value;
	size_t i;

	if (offer == NULL || begin == NULL || which == NULL) {
		json_decref(values);
		response_refuse(
		    r, 200, m->id, RPC_INVALID_PARAMS,
		    "ref must name a prompt or a template, argument its name and value");
		return;
	}
	json_array_foreach (json_object_get(offer->completes, which), i, value) {
		if (!json_is_string(value) ||
		    strncmp(json_string_value(value), begin, strlen(begin)) != 0)
			continue;
		if (total++ < VALUES_MAX)
			(void)json_array_append(values, value);
	}
	value = json_pack("{s:{s:o, s:I, s:b}}", "completion", "values", values, "total",
	                  (json_int_t)total, "hasMore", total > VALUES_MAX);
	buf_init(&result, SIZE_MAX);
	rpc_put_value(&result, value);
	json_decref(value);
	answer(r, m->id, &result);
	buf_close(&result);
}

/* --- Message dispatch ------------------------------------------------------------------------ */

/* Handle notifications/cancelled. The call may be running on any node. */
static void cancel(struct post *p, uint64_t connection, const struct mcp_session *s,
                   const struct port_session *session, const struct rpc_message *message)
{
	const json_t *id = json_object_get(message->params, "requestId");
	uint32_t stream;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	if (id != NULL)
		rpc_put_value(&text, id);
	if (id == NULL || exchange_cancel(p->mcp, &s->id, id) ||
	    !records_with_id(*session, buf_view(&text), &stream))
		/* unknown or finished calls are not errors */
		mcp_done(p->mcp, connection, 202);
	else
		mcp_append(p->mcp, connection, &s->id, stream,
		           &(struct record_event){.type = RECORD_CANCEL}, NULL);
	buf_close(&text);
}

/* Journal the client's response to an input request, which any node may have sent. Its ID has the
 * form "STREAM-NUMBER". */
static void take_response(struct post *p, uint64_t connection, const struct mcp_session *s,
                          const struct port_session *session, const struct rpc_message *message)
{
	const char *id = json_string_value(message->id);
	struct record_event e = {.type = RECORD_ANSWER};
	struct event_place place;
	struct buf text;

	if (id == NULL || !event_id_parse(id, strlen(id), &place) || place.number > UINT32_MAX ||
	    !records_has(*session, place.stream)) {
		mcp_done(p->mcp, connection, 202); /* ignore late responses and unknown IDs */
		return;
	}
	buf_init(&text, SIZE_MAX);
	rpc_put_value(&text, p->message);
	e.number = (uint32_t)place.number;
	e.text = (struct bytes_view){text.base, text.len};
	mcp_append(p->mcp, connection, &s->id, place.stream, &e, NULL);
	buf_close(&text);
}

static void take_call(struct response *r, struct post *p, const struct mcp_session *s,
                      const struct port_session *session, const struct offer *offer)
{
	struct event_place place = {.progress = -1};

	if (!mcp_has_good_arguments(r, p->message, offer))
		return;
	r->owner = mcp_principal_digest(p->mcp, p->principal);
	records_make_room(p->mcp, &s->id, *session);
	if (speculation_confirm(&p->speculation, r, s, session))
		return;
	if (!offer->read_only &&
	    records_place(*session, exchange_digest(p->mcp, p->message), p->named, &place.stream))
		exchange_resume(r, s, &place);
	else
		exchange_begin(r, s, p->message, offer, place.stream,
		               placement_known(*session, offer->provider));
}

static void take_request(struct post *p, uint64_t connection, const struct mcp_session *s,
                         const struct port_session *session, const struct rpc_message *message)
{
	const char *method = message->method;
	const struct offer *offer;
	enum offer_kind kind;
	struct response *r;
	const char *why;
	int code;

	if (strcmp(method, "logging/setLevel") == 0) {
		mcp_set_level(p->mcp, connection, s, message);
		return;
	}
	if (strcmp(method, "resources/subscribe") == 0 ||
	    strcmp(method, "resources/unsubscribe") == 0) {
		mcp_subscribe(p->mcp, connection, s, p->principal, message, method[10] == 's');
		return;
	}
	if (strcmp(method, "initialize") == 0 && p->old) {
		mcp_introduce(p->mcp, connection, s, message);
		return;
	}
	r = response_new(p->mcp, connection, s->version);
	if (r == NULL)
		return;
	r->asked_us = p->asked_us;
	if (catalog_lists(method, &kind)) {
		answer_list(r, message, kind);
		return;
	}
	offer = mcp_offer(p->mcp, p->message, &code, &why);
	if (offer != NULL)
		take_call(r, p, s, session, offer);
	else if (code != 0)
		response_refuse(r, 200, message->id, code, why);
	else if (strcmp(method, "ping") == 0)
		answer_empty(r, message->id);
	else if (strcmp(method, "completion/complete") == 0)
		mcp_complete_argument(r, message);
	else if (strcmp(method, "initialize") == 0)
		response_refuse(r, 400, message->id, RPC_INVALID_REQUEST,
		                "this session is initialized already");
	else
		response_refuse(r, 200, message->id, RPC_NO_METHOD, "Method not found");
}

static void take_message(struct post *p, uint64_t connection, const struct mcp_session *s,
                         const struct port_session *session, json_t *text)
{
	struct rpc_message message;
	const char *rule;

	p->message = text;
	if (rpc_read(text, &message, &rule) != ST_OK)
		mcp_refuse(p->mcp, connection, 400, message.id, RPC_INVALID_REQUEST, rule);
	else if (message.kind == RPC_REQUEST)
		take_request(p, connection, s, session, &message);
	else if (message.kind == RPC_RESPONSE)
		take_response(p, connection, s, session, &message);
	else if (strcmp(message.method, "notifications/cancelled") == 0)
		cancel(p, connection, s, session, &message);
	else
		mcp_done(p->mcp, connection, 202);
}

static void take_batch(struct post *p, uint64_t connection, const struct mcp_session *s,
                       const struct port_session *session)
{
	uint64_t connections[RPC_BATCH_MAX];
	json_t *text;
	size_t i;

	if (!mcp_has_batches(s->version))
		mcp_refuse(p->mcp, connection, 400, NULL, RPC_INVALID_REQUEST,
		           "several messages in one array are a part of MCP 2025-03-26 alone");
	else if (!batch_new(p->mcp, connection, json_array_size(p->root), connections))
		mcp_unable(p->mcp, connection, NULL, ST_NOMEM);
	else
		json_array_foreach (p->root, i, text)
			take_message(p, connections[i], s, session, text);
}

static void take_old(struct post *p, uint64_t connection, const struct mcp_session *s,
                     const struct port_session *session)
{
	const uint64_t answers = old_answers(p->mcp, &p->session);

	if (answers == 0) {
		mcp_unable(p->mcp, connection, NULL, ST_NOMEM);
		return;
	}
	mcp_done(p->mcp, connection, 202);
	take_message(p, answers, s, session, p->root);
}

static void on_session(struct frontend_ask *a, const struct port_reply *reply)
{
	struct post *p = CONTAINER_OF(a, struct post, ask);
	const uint64_t connection = p->client.connection;
	const json_t *id =
	    json_object_get(p->root, "id"); /* already validated; NULL for a batch */
	struct port_session session;
	struct mcp_session s;

	frontend_detach(&p->client);
	if (reply->outcome == PORT_REFUSED) {
		mcp_unable(p->mcp, connection, id, reply->st);
	} else if (reply->outcome != PORT_DONE || port_session(reply, &session) != ST_OK ||
	           !mcp_read_session(&p->session, session, p->principal, &s)) {
		mcp_refuse(p->mcp, connection, 404, id, RPC_NO_SESSION, "Session not found");
	} else if (!mcp_knows_tools(p->mcp)) {
		mcp_refuse(p->mcp, connection, 503, id, RPC_REFUSED, MCP_READS_TOOLS);
	} else {
		p->mcp->process = reply->first;
		if (p->old)
			take_old(p, connection, &s, &session);
		else if (json_is_array(p->root))
			take_batch(p, connection, &s, &session);
		else
			take_message(p, connection, &s, &session, p->root);
	}
	post_free(p);
}

/* --- HTTP ------------------------------------------------------------------------------------ */

static bool holds(const struct http_head *head, const char *name, const char *type)
{
	const struct http_text *value = http_header(head, name);

	return value != NULL && (memmem(value->at, value->len, type, strlen(type)) != NULL ||
	                         memmem(value->at, value->len, "*/*", 3) != NULL);
}

static bool is_sound(struct mcp *m, uint64_t connection, const struct http_head *head)
{
	if (!holds(head, "accept", "application/json") ||
	    !holds(head, "accept", "text/event-stream"))
		mcp_refuse(m, connection, 406, NULL, RPC_REFUSED,
		           "Not Acceptable: Accept must have application/json and "
		           "text/event-stream");
	else if (!holds(head, "content-type", "application/json"))
		mcp_refuse(m, connection, 415, NULL, RPC_REFUSED,
		           "Unsupported Media Type: Content-Type must be application/json");
	else
		return true;
	return false;
}

/* Send 400 and return false if MCP-Protocol-Version names an unsupported version. The header is
 * optional, because the session stores the negotiated version. */
static bool has_version(struct mcp *m, uint64_t connection, const struct http_head *head)
{
	const struct http_text *version = http_header(head, "mcp-protocol-version");

	if (version == NULL || mcp_version_of(version->at, version->len) != MCP_NONE)
		return true;
	mcp_refuse(m, connection, 400, NULL, RPC_REFUSED,
	           "Bad Request: MCP-Protocol-Version must be one of 2026-07-28, 2025-11-25, "
	           "2025-06-18, 2025-03-26, 2024-11-05");
	return false;
}

static const char name_header[] = MCP_IDEMPOTENCY_KEY;

/* Copy the Idempotency-Key header into the message, so that it is part of the message's digest. A
 * client that retries with the same key gets the original response
 * (draft-ietf-httpapi-idempotency-key-header). Each message of a batch gets the key; their IDs keep
 * the digests distinct. Returns false if the key is not UTF-8. */
static bool take_name(const struct http_head *head, json_t *root)
{
	const struct http_text *name = http_header(head, name_header);
	json_t *key = name == NULL ? NULL : json_stringn(name->at, name->len);
	const size_t count = json_is_array(root) ? json_array_size(root) : 1;
	bool ok = name == NULL || key != NULL;

	for (size_t i = 0; ok && i < count; i++) {
		json_t *message = json_is_array(root) ? json_array_get(root, i) : root;

		(void)json_object_del(message, name_header);
		if (key != NULL && json_is_object(message))
			ok = json_object_set(message, name_header, key) == 0;
	}
	json_decref(key);
	return ok;
}

/* Start the session lookup for a POST request. Processing continues in on_session_lookup(). */
static void take(struct mcp *m, uint64_t connection, const struct http_head *head, json_t *root,
                 const char *principal, const struct session_id *session)
{
	struct post *p;

	if (!take_name(head, root)) {
		mcp_refuse(m, connection, 400, json_object_get(root, "id"), RPC_REFUSED,
		           "Bad Request: Idempotency-Key must be UTF-8");
		return;
	}
	p = calloc(1, sizeof *p);
	if (p == NULL) {
		mcp_unable(m, connection, json_object_get(root, "id"), ST_NOMEM);
		return;
	}
	p->mcp = m;
	p->root = json_incref(root);
	retained_charge(&p->retained, m, root);
	p->session = *session;
	p->asked_us = frontend_now_us(m->frontend);
	p->old = old_session(head, &p->session);
	p->named = http_header(head, name_header) != NULL;
	(void)snprintf(p->principal, sizeof p->principal, "%s", principal);
	p->client.gone = on_gone;
	p->ask.told = on_session;
	p->ask.waits = true;
	frontend_attach(m->frontend, &p->client, connection);
	frontend_session(m->frontend, &p->ask, session, MCP_KEYS, RECORD_HEAD_BYTES);
	p->speculation = speculation_begin(m, session, principal, root);
}

/* Decode a single JSON-RPC message, or check the size of a batch. */
static enum status read_message(json_t *root, struct rpc_message *ret, const char **ret_rule)
{
	const size_t n = json_array_size(root);

	if (!json_is_array(root))
		return rpc_read(root, ret, ret_rule);
	memset(ret, 0, sizeof *ret);
	*ret_rule = "an array has 1 to 50 messages";
	return n > 0 && n <= RPC_BATCH_MAX ? ST_OK : ST_INVALID;
}

/* Fail only the request if its ID is known. HTTP+SSE clients ignore the body of a successful POST,
 * so they need an error status. */
static void refuse_too_complex(struct mcp *m, uint64_t connection, const struct http_request *q,
                               bool sse)
{
	json_t *envelope = rpc_parse_envelope(q->body, q->body_len);
	struct rpc_message message;
	const char *rule;
	const bool request =
	    rpc_read(envelope, &message, &rule) == ST_OK && message.kind == RPC_REQUEST;

	mcp_refuse(m, connection, request && !sse ? 200 : 413, request ? message.id : NULL,
	           RPC_INVALID_REQUEST, RPC_TOO_COMPLEX);
	json_decref(envelope);
}

/* Small notifications and responses are always admitted, because they let pending calls end.
 * Returns false after sending the error. */
static bool check_memory(struct mcp *m, uint64_t connection, json_t *root,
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
		mcp_refuse(m, connection, request && !sse ? 200 : 429, request ? message->id : NULL,
		           RPC_REFUSED, MCP_OVERLOADED);
	return admitted;
}

void mcp_post(struct mcp *m, uint64_t connection, const struct http_request *q,
              const char *principal)
{
	struct rpc_message message;
	struct session_id session;
	char why[RPC_WHY_MAX];
	const char *rule;
	enum status st;
	json_t *root;
	const bool old = old_session(&q->head, &session);

	if (!old && !is_sound(m, connection, &q->head))
		return;
	root = rpc_parse(q->body, q->body_len, why);
	if (root == NULL) {
		if (rpc_too_complex(q->body, q->body_len))
			refuse_too_complex(m, connection, q, old);
		else
			mcp_refuse(m, connection, 400, NULL, RPC_PARSE_ERROR, why);
		return;
	}
	st = read_message(root, &message, &rule);
	if (st == ST_OK && !check_memory(m, connection, root, &message, old)) {
		json_decref(root);
		return;
	}
	if (st != ST_OK)
		/* The official SDK clients treat a 400 as the end of their session. */
		mcp_refuse(m, connection, st == ST_LIMIT && message.id != NULL && !old ? 200 : 400,
		           message.id, RPC_INVALID_REQUEST, rule);
	else if (!old && json_is_object(root) && modern_is(&q->head, &message))
		modern_post(m, connection, q, root, principal);
	else if (!old && !has_version(m, connection, &q->head))
		; /* the error has already been sent */
	else if (!old && message.kind == RPC_REQUEST && json_is_object(root) &&
	         strcmp(message.method, "initialize") == 0 &&
	         http_header(&q->head, "mcp-session-id") == NULL)
		mcp_initialize(m, connection, &message, principal);
	else if (old || mcp_session_header(m, connection, &q->head, &session))
		take(m, connection, &q->head, root, principal, &session);
	json_decref(root);
}
