/* The MCP session that the bridge holds for its client (MCP 2025-11-25 and earlier). The stdio
 * transport has no sessions, so the client cannot detect that one has expired, for example while a
 * laptop was asleep. The bridge recreates it transparently. */
#include <stdio.h>
#include <string.h>

#include "bridge/bridge_operation.h"

static const char initialized[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}";

static struct operation *find_session_stream(const struct bridge *b)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->kind == OPERATION_STREAM)
			return op;
	}
	return NULL;
}

/* Send notifications/initialized, then replay the log level and subscriptions of the expired
 * session. */
static void replay_settings(struct bridge *b)
{
	const char *name;
	json_t *text;

	(void)operation_new(b, OPERATION_ONE_WAY, initialized, sizeof initialized - 1);
	json_object_foreach (b->session.settings, name, text)
		operation_new(b, OPERATION_REQUEST, json_string_value(text),
		              json_string_length(text))
		    ->internal = true;
}

void bridge_session_on_initialize(struct bridge *b, const struct operation *op,
                                  const json_t *result)
{
	struct bridge_session *s = &b->session;
	const char *version = json_string_value(json_object_get(result, "protocolVersion"));
	struct operation *stream = find_session_stream(b);

	s->state = result == NULL ? SESSION_NONE : SESSION_OPEN;
	if (stream != NULL)
		operation_free(b, stream);
	if (result == NULL)
		return;
	s->generation++;
	(void)snprintf(s->version, sizeof s->version, "%s",
	               version == NULL || !mcp_header_value_is_safe(version) ? "" : version);
	if (op->internal) {
		replay_settings(b);
	} else {
		buf_reset(&s->initialize);
		buf_bytes(&s->initialize, op->text.base, op->text.len);
		json_object_clear(s->settings);
	}
	if (s->id[0] != '\0')
		(void)operation_new(b, OPERATION_STREAM, NULL, 0);
}

void bridge_session_reopen(struct bridge *b, const struct operation *op)
{
	struct bridge_session *s = &b->session;
	struct operation *init;

	if (s->state != SESSION_OPEN || op->session_generation != s->generation)
		return; /* the session has been or is being replaced */
	bridge_warn(b, "session expired; starting a new session");
	s->state = SESSION_OPENING;
	init = operation_new(b, OPERATION_REQUEST, s->initialize.base, s->initialize.len);
	init->is_initialize = init->internal = true;
}

void bridge_session_save_setting(struct bridge *b, const struct rpc_message *message,
                                 const void *text, size_t len)
{
	const char *uri = json_string_value(json_object_get(message->params, "uri"));
	json_t *settings = b->session.settings;

	if (strcmp(message->method, "logging/setLevel") == 0)
		(void)json_object_set_new(settings, "", json_stringn(text, len));
	else if (uri != NULL && strcmp(message->method, "resources/subscribe") == 0)
		(void)json_object_set_new(settings, uri, json_stringn(text, len));
	else if (uri != NULL && strcmp(message->method, "resources/unsubscribe") == 0)
		(void)json_object_del(settings, uri);
}
