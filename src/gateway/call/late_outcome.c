#include "gateway/call/late_outcome.h"

#include "gateway/call/policy_hook.h"
#include "gateway/call/record.h"
#include "gateway/catalog/changes.h"
#include "upstream/provider.h"

/* Takes ownership of response. If this node has taken the call over in turn, call->response is in
 * use, and an unknown outcome has been recorded. */
static void record_late_response(struct gateway_call *call, struct buf response)
{
	const struct buf for_client = call->response;

	gateway_call_ref(call);
	call->response = response;
	call->audit.recorded = false;
	if (policy_hook_checks_result(call))
		gateway_call_record_unchecked_response(call);
	else
		gateway_call_record_response(call);
	buf_close(&call->response);
	call->response = for_client;
	call->awaits_late_outcome = false;
	gateway_call_unref(call);
}

static void on_late_result(struct call *c, struct bytes_view result)
{
	struct gateway_call *call = gateway_call_of(c);
	struct buf response = buf_with_limit(SIZE_MAX);

	rpc_put_result(&response, call->id, result);
	record_late_response(call, response);
}

static void on_late_error(struct call *c, json_t *error)
{
	struct gateway_call *call = gateway_call_of(c);
	struct buf response = buf_with_limit(SIZE_MAX);

	rpc_put_error_object(&response, call->id, error);
	json_decref(error);
	record_late_response(call, response);
}

static void drop_notification(struct call *c, json_t *params)
{
	(void)c;
	json_decref(params);
}

/* No client can answer, and the tool might take a missing answer for the user's decision. */
static void on_late_input_request(struct call *c, json_t *requests, call_input_cb on_input)
{
	struct gateway_call *call = gateway_call_of(c);

	(void)on_input;
	json_decref(requests);
	gateway_call_ref(call);
	gateway_call_abandon_late_outcome(call);
	gateway_call_unref(call);
}

static void on_late_change(struct call *c, const char *list, const char *uri)
{
	catalog_change_broadcast(gateway_call_of(c)->gateway, list, uri);
}

static void ignore_task_status(struct call *c, json_t *message)
{
	(void)c;
	(void)message;
}

static enum client_presence report_client_gone(struct call *c)
{
	(void)c;
	return CLIENT_DISCONNECTED;
}

static const struct call_ops late_ops = {.complete = on_late_result,
                                         .fail = on_late_error,
                                         .progress = drop_notification,
                                         .log = drop_notification,
                                         .request_input = on_late_input_request,
                                         .notify_changed = on_late_change,
                                         .promote_to_task = ignore_task_status,
                                         .presence = report_client_gone};

void gateway_call_await_late_outcome(struct gateway_call *call)
{
	const bool at_provider = gateway_call_is_at_provider(call);

	if (!at_provider || call->retryable || call->on_input != NULL)
		return;
	/* Its client may have checked for its effect by now, and repeated it. */
	if (provider_is_upstream(call->invocation.entry->provider) &&
	    !upstream_has_sent_call(&call->invocation))
		return;
	call->awaits_late_outcome = true;
	call->invocation.ops = &late_ops;
}

void gateway_call_abandon_late_outcome(struct gateway_call *call)
{
	struct provider *provider;

	if (!call->awaits_late_outcome)
		return;
	provider = call->invocation.entry->provider;
	gateway_call_record_interruption(call, CALL_FOLLOWING);
	call->awaits_late_outcome = false;
	provider->cancel(provider, &call->invocation);
}
