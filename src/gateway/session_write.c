/* MCP requests that modify a session. The response is sent once a quorum has committed the
 * change. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"
#include "store/limits.h"

struct write {
	struct state_call call;
	struct frontend_client client;
	struct mcp *mcp;
	bool left;       /* the client disconnected; send no response */
	bool begins;     /* include Mcp-Session-Id in the response */
	bool ends;       /* send 200: the official clients treat 202 as a failure */
	json_t *id;      /* JSON-RPC request ID; owned; NULL if not a request */
	struct buf text; /* serialized JSON-RPC result */
};

static void on_gone(struct frontend_client *c)
{
	CONTAINER_OF(c, struct write, client)->left = true;
}

static void tell(struct write *w)
{
	struct http_field fields[5] = {{"Mcp-Session-Id", NULL}};
	char session[SESSION_ID_TEXT];
	struct http_answer a = {.code = 200, .type = "application/json", .fields = mcp_fields};
	struct buf text;

	if (w->id == NULL) {
		mcp_done(w->mcp, w->client.connection, w->ends ? 200 : 202);
		return;
	}
	if (w->begins) {
		session_id_text(&w->call.id, session);
		fields[0].value = session;
		memcpy(&fields[1], mcp_fields, 4 * sizeof fields[0]);
		a.fields = fields;
	}
	buf_init(&text, SIZE_MAX);
	rpc_put_result(&text, w->id, (struct bytes_view){w->text.base, w->text.len});
	a.body = text.base;
	a.len = text.len;
	mcp_answer(w->mcp, w->client.connection, &a);
	buf_close(&text);
}

static void on_written(struct state_call *c, enum status st, const struct store_answer *a)
{
	struct write *w = CONTAINER_OF(c, struct write, call);

	if (!w->left) {
		frontend_detach(&w->client);
		if (st != ST_OK)
			mcp_unable(w->mcp, w->client.connection, w->id, st);
		else if (a->result == RESULT_NOT_FOUND || a->result == RESULT_PRINCIPAL)
			mcp_refuse(w->mcp, w->client.connection, 404, w->id, RPC_NO_SESSION,
			           "Session not found");
		else if (a->result != RESULT_OK && a->result != RESULT_NO_KEY)
			mcp_refuse(w->mcp, w->client.connection,
			           a->result == RESULT_PRINCIPAL_SESSIONS_LIMIT ? 429 : 503, w->id,
			           RPC_REFUSED, store_result_text(a->result));
		else
			tell(w);
	}
	json_decref(w->id);
	buf_close(&w->text);
	free(w);
}

/* Allocate a session write for the request on connection. If out of memory, send 503 and return
 * NULL. */
static struct write *write_new(struct mcp *m, uint64_t connection, const struct session_id *session,
                               const json_t *id)
{
	struct write *w = calloc(1, sizeof *w);

	if (w == NULL) {
		mcp_unable(m, connection, id, ST_NOMEM);
		return NULL;
	}
	w->mcp = m;
	w->id = id == NULL ? NULL : json_deep_copy(id);
	w->call.id = *session;
	w->call.done = on_written;
	buf_init(&w->text, SIZE_MAX);
	buf_printf(&w->text, "{}");
	w->client.gone = on_gone;
	frontend_attach(m->frontend, &w->client, connection);
	return w;
}

/* --- Creating and deleting sessions ---------------------------------------------------------- */

/* Serialize clientInfo. If it exceeds SESSION_INFO_MAX, keep only its name and version. */
static void put_info(struct buf *b, json_t *info)
{
	json_t *few;

	rpc_put_value(b, info == NULL ? json_null() : info);
	if (b->len <= SESSION_INFO_MAX)
		return;
	buf_reset(b);
	few = json_pack("{s:o*, s:o*}", "name", json_incref(json_object_get(info, "name")),
	                "version", json_incref(json_object_get(info, "version")));
	rpc_put_value(b, few);
	json_decref(few);
}

static void create(struct write *w, const struct rpc_message *message, enum mcp_version version,
                   const char *principal)
{
	const struct mcp_config *config = &w->mcp->config;
	const char *protocol = mcp_version_name(version);
	json_t *hello = mcp_greet(w->mcp, version);
	struct buf abilities;
	struct buf info;

	buf_reset(&w->text);
	rpc_put_value(&w->text, hello);
	json_decref(hello);
	buf_init(&abilities, SIZE_MAX);
	buf_init(&info, SIZE_MAX);
	rpc_put_value(&abilities, json_object_get(message->params, "capabilities"));
	put_info(&info, json_object_get(message->params, "clientInfo"));
	state_create(frontend_state(w->mcp->frontend), &w->call,
	             &(struct session_attrs){
	                 .info = info.base,
	                 .info_len = info.len,
	                 .protocol = (const uint8_t *)protocol,
	                 .protocol_len = strlen(protocol),
	                 .capabilities = abilities.base,
	                 .capabilities_len = abilities.len,
	                 .principal = (const uint8_t *)principal,
	                 .principal_len = strlen(principal),
	                 .ttl_ms = config->session_ttl_ms,
	             });
	buf_close(&abilities);
	buf_close(&info);
}

void mcp_make_session(struct mcp *m, struct state_call *call, const char *protocol)
{
	state_create(
	    frontend_state(m->frontend), call,
	    &(struct session_attrs){.protocol = (const uint8_t *)protocol,
	                            .protocol_len = protocol == NULL ? 0 : strlen(protocol),
	                            .principal = (const uint8_t *)MCP_REQUESTS,
	                            .principal_len = sizeof MCP_REQUESTS - 1,
	                            .ttl_ms = MCP_HOME_MS});
}

/* Capabilities are replicated for the life of the session, so both transports limit their size.
 * Returns false after sending the error. */
static bool check_capabilities(struct mcp *m, uint64_t connection,
                               const struct rpc_message *message)
{
	const json_t *capabilities = json_object_get(message->params, "capabilities");

	if (json_dumpb(capabilities, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY) <=
	    SESSION_CAPABILITIES_MAX)
		return true;
	mcp_refuse(m, connection, 400, message->id, RPC_INVALID_PARAMS,
	           "initialize: capabilities exceed the limit of 4096 bytes");
	return false;
}

void mcp_initialize(struct mcp *m, uint64_t connection, const struct rpc_message *message,
                    const char *principal)
{
	const char *asked = json_string_value(json_object_get(message->params, "protocolVersion"));
	const uint64_t random[2] = {frontend_random(m->frontend), frontend_random(m->frontend)};
	struct session_id session;
	struct write *w;

	if (asked == NULL || !json_is_object(json_object_get(message->params, "capabilities"))) {
		mcp_refuse(m, connection, 400, message->id, RPC_INVALID_PARAMS,
		           "initialize needs protocolVersion and capabilities");
		return;
	}
	if (!check_capabilities(m, connection, message))
		return;
	memcpy(session.bytes, random, sizeof session.bytes);
	w = write_new(m, connection, &session, message->id);
	if (w == NULL)
		return;
	w->begins = true;
	create(w, message, mcp_agree(asked), principal);
}

void mcp_delete(struct mcp *m, uint64_t connection, const struct http_head *head,
                const char *principal)
{
	struct session_id session;
	struct write *w;

	if (!mcp_session_header(m, connection, head, &session))
		return;
	w = write_new(m, connection, &session, NULL);
	if (w == NULL)
		return;
	w->ends = true;
	w->call.head.guards = GUARD_PRINCIPAL;
	w->call.head.principal = (const uint8_t *)principal;
	w->call.head.principal_len = strlen(principal);
	state_delete(frontend_state(m->frontend), &w->call);
}

/* --- Updating sessions ----------------------------------------------------------------------- */

void mcp_set_level(struct mcp *m, uint64_t connection, const struct mcp_session *s,
                   const struct rpc_message *message)
{
	const char *name = json_string_value(json_object_get(message->params, "level"));
	const uint8_t level = name == NULL ? 8 : (uint8_t)mcp_level(name);
	const struct command_key key = {.bytes = (const uint8_t *)MCP_KEY_LEVEL,
	                                .len = sizeof MCP_KEY_LEVEL - 1};
	struct write *w;

	if (level > 7) {
		mcp_refuse(m, connection, 200, message->id, RPC_INVALID_PARAMS,
		           "level must be one of debug, info, notice, warning, error, critical, "
		           "alert, emergency");
		return;
	}
	w = write_new(m, connection, &s->id, message->id);
	if (w != NULL)
		state_put(frontend_state(m->frontend), &w->call, &key,
		          (struct bytes_view){&level, 1});
}

void mcp_introduce(struct mcp *m, uint64_t connection, const struct mcp_session *s,
                   const struct rpc_message *message)
{
	const struct command_key key = {.bytes = (const uint8_t *)MCP_KEY_CLIENT,
	                                .len = sizeof MCP_KEY_CLIENT - 1};
	struct buf abilities;
	struct write *w;
	json_t *hello;

	if (!check_capabilities(m, connection, message))
		return;
	w = write_new(m, connection, &s->id, message->id);
	hello = mcp_greet(m, s->version);
	if (w != NULL) {
		buf_reset(&w->text);
		rpc_put_value(&w->text, hello);
		buf_init(&abilities, SIZE_MAX);
		rpc_put_value(&abilities, json_object_get(message->params, "capabilities"));
		state_put(frontend_state(m->frontend), &w->call, &key, buf_view(&abilities));
		buf_close(&abilities);
	}
	json_decref(hello);
}

void mcp_subscribe(struct mcp *m, uint64_t connection, const struct mcp_session *s,
                   const char *principal, const struct rpc_message *message, bool wanted)
{
	const char *uri = json_string_value(json_object_get(message->params, "uri"));
	char name[SESSION_KEY_MAX];
	struct command_key key = {.bytes = (const uint8_t *)name};
	struct write *w;

	if (uri == NULL || strlen(uri) > sizeof name - sizeof MCP_KEY_RESOURCE) {
		mcp_refuse(m, connection, 200, message->id, RPC_INVALID_PARAMS,
		           "uri must be a text of at most 240 bytes");
		return;
	}
	key.len = (size_t)snprintf(name, sizeof name, "%s%s", MCP_KEY_RESOURCE, uri);
	w = write_new(m, connection, &s->id, message->id);
	if (w == NULL)
		return;
	placement_watch(m, s, mcp_principal_digest(m, principal), uri, wanted);
	if (wanted)
		state_put(frontend_state(m->frontend), &w->call, &key,
		          (struct bytes_view){(const uint8_t *)"", 0});
	else
		state_unset(frontend_state(m->frontend), &w->call, &key);
}

void mcp_append(struct mcp *m, uint64_t connection, const struct session_id *session,
                uint32_t stream, const struct record_event *e, const json_t *id)
{
	struct write *w = write_new(m, connection, session, id);
	json_t *done = mcp_complete(json_object());
	struct record_event now = *e;
	struct buf event;

	if (w == NULL) {
		json_decref(done);
		return;
	}
	buf_reset(&w->text);
	rpc_put_value(&w->text, done);
	json_decref(done);
	now.wall_ms = frontend_wall_ms(m->frontend);
	buf_init(&event, SIZE_MAX);
	record_put(&event, &now);
	state_append(frontend_state(m->frontend), &w->call, stream, 0,
	             (struct bytes_view){event.base, event.len});
	buf_close(&event);
}
