/* Authorization of clients that attach to an existing call, with Last-Event-ID or a task ID. Their
 * request does not name the call's target, so it is taken from the journal and checked against the
 * current rules and the credential of the new request. */
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/call/call.h"
#include "gateway/call/calls.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/session.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"

#define RESUME_DENIED_MESSAGE                                                                    \
	"Access denied: the access rules no longer allow this call, so its result is withheld. " \
	"It may have taken effect."

/* Neither a journal nor a session stream, so that a client that resumes from it stops trying. */
enum { NO_SUCH_STREAM = MCP_STREAM_JOURNAL_BIT - 1 };

/* Store the call's target in *ret, which may point into *ret_record. The journal of a mutating call
 * has only its record, in which a long name is cut off. Returns false if the target is unknown. */
static bool find_target(const struct gateway_call *call, struct access_target *ret,
                        json_t **ret_record)
{
	const struct buf *text = &call->audit.begin_record;
	struct call_record record;

	if (call->request != NULL) {
		*ret = catalog_access_target(call->request);
		return true;
	}
	if (text->len > 0)
		*ret_record = json_loadb((const char *)text->base, text->len, 0, NULL);
	if (!call_record_decode(*ret_record, &record) || record.method == NULL)
		return false;
	*ret = (struct access_target){
	    .kind = strcmp(record.method, "tools/call") == 0 ? CATALOG_TOOL : CATALOG_METHOD,
	    .upstream = record.upstream};
	if (record.tool != NULL && strlen(record.tool) < CALL_RECORD_TEXT_MAX - 8)
		ret->name = record.tool;
	return true;
}

/* A tool's client gets a result, because some clients keep resuming after a JSON-RPC error. */
void gateway_put_withheld_result(struct buf *text, const struct response *r, const json_t *id,
                                 bool is_tool)
{
	struct buf quoted;
	const char *message = gateway_quote_request_id(r->gateway, r->client.connection, &quoted,
	                                               RESUME_DENIED_MESSAGE);
	json_t *result;

	if (is_tool) {
		result = json_pack("{s:s, s:O?, s:{s:[{s:s, s:s}], s:b}}", "jsonrpc", "2.0", "id",
		                   id, "result", "content", "type", "text", "text", message,
		                   "isError", true);
		rpc_put_value(text, result);
		json_decref(result);
	} else {
		rpc_put_error(text, id, RPC_REJECTED, message, NULL);
	}
	buf_close(&quoted);
}

static void send_denial(struct response *r, const struct gateway_call *call, bool is_tool)
{
	const struct sse_event_id end = {NO_SUCH_STREAM, 1, -1};
	struct buf text;

	if (r->id != NULL) {
		response_send_error(r, 200, r->id, RPC_INVALID_PARAMS,
		                    r->task != TASKS_NONE ? "task not found"
		                                          : RESUME_DENIED_MESSAGE);
		return;
	}
	buf_init(&text, SIZE_MAX);
	gateway_put_withheld_result(&text, r, call->id, is_tool);
	response_send_final(r, mcp_supports_resumption(r->version) ? &end : NULL, buf_view(&text));
	buf_close(&text);
}

bool gateway_call_authorize(struct subscriber *s)
{
	const struct gateway_call *call = s->call;
	const uint64_t connection = s->response->client.connection;
	struct access_target target = {.kind = CATALOG_METHOD};
	struct mcp_request *rq;
	json_t *record = NULL;
	bool allowed;

	s->unauthorized = call->request == NULL && !call->journal.started;
	/* Stopping one's own task reveals nothing, and is most useful once access is lost. */
	if (s->unauthorized || s->response->task == TASKS_CANCEL)
		return true;
	allowed =
	    find_target(call, &target, &record)
	        ? access_allows(call->gateway, access_caller_of(call->gateway, connection), &target)
	        : !access_has_rules(call->gateway);
	json_decref(record);
	if (allowed)
		return true;
	rq = request_of_connection(call->gateway, connection);
	if (rq != NULL)
		rq->denial = DENIAL_FORBIDDEN;
	send_denial(gateway_call_unsubscribe(s), call, target.kind == CATALOG_TOOL);
	return false;
}

static void authorize_queue(struct queue *subscribers)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, subscribers) {
		struct subscriber *s = CONTAINER_OF(pos, struct subscriber, call_link);

		if (s->unauthorized)
			(void)gateway_call_authorize(s);
	}
}

void gateway_call_authorize_waiting(struct gateway_call *call)
{
	authorize_queue(&call->subscribers);
	authorize_queue(&call->status_waiters);
}
