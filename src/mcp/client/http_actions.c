#include "mcp/client/http_actions.h"

#include <stdlib.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"

struct queued_action {
	struct queue link;
	struct mcp_http_action action;
	struct buf text;
};

void http_actions_push(struct http_actions *actions, const struct mcp_http_action *action)
{
	struct queued_action *queued = xcalloc(1, sizeof *queued);

	queued->action = *action;
	buf_init(&queued->text, SIZE_MAX);
	buf_bytes(&queued->text, action->message.text.at, action->message.text.len);
	queued->action.message.text = buf_view(&queued->text);
	json_incref(action->message.value);
	queue_push(&actions->waiting, &queued->link);
}

void http_actions_abort(struct http_actions *actions, uint64_t http_id)
{
	if (http_id != 0)
		http_actions_push(actions, &(struct mcp_http_action){.type = MCP_HTTP_ABORT_REQUEST,
		                                                     .http_id = http_id});
}

bool http_actions_pop(struct http_actions *actions, struct mcp_http_action *ret)
{
	struct queued_action *front = QUEUE_FIRST(struct queued_action, &actions->waiting, link);

	http_actions_release(actions);
	if (front == NULL)
		return false;
	queue_remove(&front->link);
	actions->current = front;
	*ret = actions->current->action;
	return true;
}

void http_actions_release(struct http_actions *actions)
{
	if (actions->current == NULL)
		return;
	buf_close(&actions->current->text);
	json_decref(actions->current->action.message.value);
	free(actions->current);
	actions->current = NULL;
}

void http_actions_close(struct http_actions *actions)
{
	http_actions_release(actions);
	QUEUE_EACH (struct queued_action, action, &actions->waiting, link) {
		actions->current = action;
		http_actions_release(actions);
	}
}
