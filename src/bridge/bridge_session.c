/* The MCP session that the bridge holds for its client (MCP 2025-11-25 and earlier). The stdio
 * transport has no sessions, so the client cannot detect that one has expired, for example while a
 * laptop was asleep. The bridge recreates it transparently. */
#include <stdio.h>
#include <string.h>

#include "bridge/bridge_operation.h"

static const char initialized[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}";

static struct operation *find_feed(const struct bridge *b)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->operations) {
		struct operation *op = CONTAINER_OF(pos, struct operation, link);

		if (op->kind == OPERATION_FEED)
			return op;
	}
	return NULL;
}

/* Send notifications/initialized, then replay the log level and subscriptions of the expired
 * session. */
static void restore(struct bridge *b)
{
	const char *name;
	json_t *text;

	(void)operation_new(b, OPERATION_NOTE, initialized, sizeof initialized - 1);
	json_object_foreach (b->session.settings, name, text)
		operation_new(b, OPERATION_REQUEST, json_string_value(text),
		              json_string_length(text))
		    ->ours = true;
}

void session_opened(struct bridge *b, const struct operation *op, const json_t *result)
{
	struct bridge_session *s = &b->session;
	const char *version = json_string_value(json_object_get(result, "protocolVersion"));
	struct operation *feed = find_feed(b);

	s->state = result == NULL ? SESSION_NONE : SESSION_OPEN;
	if (feed != NULL)
		operation_free(b, feed);
	if (result == NULL)
		return;
	s->number++;
	(void)snprintf(s->version, sizeof s->version, "%s",
	               version == NULL || !head_is_plain(version) ? "" : version);
	if (op->ours) {
		restore(b);
	} else {
		buf_reset(&s->hello);
		buf_bytes(&s->hello, op->text.base, op->text.len);
		json_object_clear(s->settings);
	}
	if (s->id[0] != '\0')
		(void)operation_new(b, OPERATION_FEED, NULL, 0);
}

void session_lost(struct bridge *b, const struct operation *op)
{
	struct bridge_session *s = &b->session;
	struct operation *hello;

	if (s->state != SESSION_OPEN || op->session != s->number)
		return; /* the session has been or is being replaced */
	bridge_warn(b, "the session is over: another one begins");
	s->state = SESSION_OPENING;
	hello = operation_new(b, OPERATION_REQUEST, s->hello.base, s->hello.len);
	hello->begins = hello->ours = true;
}

void session_remember(struct bridge *b, const struct rpc_message *message, const void *text,
                      size_t len)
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
