#include "gateway/call/authorize.h"

#include <string.h>

#include "gateway/access/rules.h"
#include "gateway/call/listeners.h"
#include "gateway/call/subscriber.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/digest.h"
#include "lib/base/json_text.h"
#include "mcp/payload.h"

enum { REMEMBERED_BYTES_MIN = 1024 }; /* smaller arguments are simply checked again */

/* A poll is a small request, so it must not cause another check of large arguments. */
static uint64_t digest_large_arguments(struct gateway_call *call)
{
	json_t *arguments = json_object_get(json_object_get(call->request, "params"), "arguments");

	if (call->arguments_digest == 0 && payload_bytes(arguments).len >= REMEMBERED_BYTES_MIN)
		call->arguments_digest = gateway_name_digest(call->gateway, arguments);
	return call->arguments_digest;
}

/* Store the call's target in *ret, which may point into *ret_record. The journal of a mutating call
 * has only its record, in which a long name is cut off. Returns false if the target is unknown. */
static bool find_target(struct gateway_call *call, struct access_target *ret, json_t **ret_record)
{
	const struct buf *text = &call->audit.begin_record;
	struct call_record record;

	if (call->request != NULL) {
		*ret = catalog_access_target(call->request);
		ret->arguments_digest = digest_large_arguments(call);
		return true;
	}
	if (text->len > 0)
		*ret_record = json_parse(buf_view(text));
	if (!call_record_decode(*ret_record, &record) || record.method == NULL)
		return false;
	*ret = (struct access_target){
	    .kind = strcmp(record.method, "tools/call") == 0 ? CATALOG_TOOL : CATALOG_METHOD,
	    .upstream = record.upstream};
	if (record.tool != NULL && strlen(record.tool) < CALL_RECORD_TEXT_MAX - 8)
		ret->name = record.tool;
	return true;
}

bool gateway_call_authorize(struct subscriber *s)
{
	struct gateway_call *call = s->call;
	struct access_target target = {.kind = CATALOG_METHOD};
	json_auto_t *record = NULL;
	bool allowed;

	s->unauthorized = call->request == NULL && !call->journal.started;
	if (s->unauthorized)
		return true;
	allowed = s->ops->is_allowed(s, find_target(call, &target, &record) ? &target : NULL);
	if (allowed)
		return true;
	gateway_call_unsubscribe(s);
	s->ops->deny(s, call->id, target.kind == CATALOG_TOOL);
	return false;
}

/* A denial can start other status queries, which can end any of the remaining subscribers. */
static void authorize_queue(struct queue *subscribers)
{
	struct queue *pos = subscribers->next;

	while (pos != subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, link);

		pos = pos->next;
		if (s->unauthorized && !gateway_call_authorize(s))
			pos = subscribers->next;
	}
}

void gateway_call_authorize_waiting(struct gateway_call *call)
{
	authorize_queue(&call->subscribers);
	authorize_queue(&call->status_waiters);
}
