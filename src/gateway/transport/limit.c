#include "gateway/transport/limit.h"

#include <string.h>

#include "gateway/core/retained.h"
#include "gateway/frontend/frontend.h"
#include "gateway/limits/quota.h"
#include "gateway/transport/attempt.h"
#include "gateway/transport/methods.h"
#include "gateway/transport/post.h"
#include "gateway/transport/rejection.h"
#include "gateway/transport/request.h"
#include "mcp/jsonrpc.h"
#include "upstream/provider.h"

static bool reject(struct mcp_request *request, enum principal_limit limit, uint32_t retry_ms)
{
	request_send_limited(request, NULL, (struct limit_rejection){limit, retry_ms});
	return false;
}

/* --- Before the body is parsed --------------------------------------------------------------- */

/* The request may turn out to be a cancellation, so it may use the reserve until it is parsed. */
static bool admit_connection(struct mcp_request *request)
{
	request->limit.account = quota_open(request->gateway->quotas, request->caller->principal);
	request->limit.holds_connection = true;
	quota_add(request->limit.account, QUOTA_CONNECTIONS, 1);
	frontend_set_buffer_group(request->gateway->frontend, request->client.connection,
	                          principal_group(request->caller->principal));
	return quota_within_connection_reserve(request->limit.account) ||
	       reject(request, PRINCIPAL_LIMIT_CONNECTIONS, 0);
}

bool limit_admit_transfer(struct mcp_request *request)
{
	const size_t units =
	    request->http == NULL ? 0 : request->http->body_len / QUOTA_UPLOAD_UNIT;
	uint32_t retry_ms;

	if (!request->limit.holds_connection && !admit_connection(request))
		return false;
	if (units == 0)
		return true;
	retry_ms = quota_take(request->limit.account, QUOTA_BUCKET_UPLOAD, (uint32_t)units,
	                      frontend_now_us(request->gateway->frontend));
	return retry_ms == 0 || reject(request, PRINCIPAL_LIMIT_UPLOAD_RATE, retry_ms);
}

/* --- PHASE_LIMIT ----------------------------------------------------------------------------- */

/* Return whether the request may still turn out to join an earlier attempt. */
static bool may_join_journal(const struct mcp_request *request)
{
	if (!attempt_may_repeat_call(request) || request->marker_state == MARKER_ABSENT)
		return false;
	/* Its subrequests cannot respond with the status that an unmarked request keeps. */
	return request->content != CONTENT_ENCLOSED_CALL || request->attempt == ATTEMPT_RESEND;
}

/* Looking for a journal costs as much as resuming a stream, and is allowed at the same rate. */
static bool reject_unless_resent(struct mcp_request *request, enum principal_limit limit,
                                 uint32_t retry_ms)
{
	const int64_t now_us = frontend_now_us(request->gateway->frontend);

	if (limit == PRINCIPAL_LIMIT_REQUEST_BYTES && request->body_len > REJECTED_BODY_MAX)
		return reject(request, limit, retry_ms);
	if (!may_join_journal(request) ||
	    quota_take(request->limit.account, QUOTA_BUCKET_RESEND, 1, now_us) != 0)
		return reject(request, limit, retry_ms);
	request->limit.exceeded = (struct limit_rejection){limit, retry_ms};
	retained_assign(&request->retained, request->limit.account, false);
	return true;
}

static bool has_exceeded_limit(const struct mcp_request *request)
{
	return request->limit.exceeded.limit != PRINCIPAL_LIMIT_NONE;
}

/* Return whether a message continues or ends earlier work, and cannot start a call. */
static bool is_control_message(const struct mcp_request *request, const struct rpc_message *m)
{
	if (m->kind == RPC_RESPONSE)
		return true;
	if (m->kind == RPC_NOTIFICATION)
		return strcmp(m->method, "notifications/roots/list_changed") != 0;
	if (request->protocol != &sessionless_ops)
		return strcmp(m->method, "tasks/cancel") == 0;
	return (json_is_string(json_object_get(m->params, "requestState"))
	            ? request->entry != NULL
	            : strcmp(m->method, "tasks/cancel") == 0 ||
	                  strcmp(m->method, "tasks/update") == 0);
}

static bool has_control_message(const struct mcp_request *request)
{
	struct rpc_message message;
	const char *error;
	json_t *element;
	size_t i;

	if (request->root == NULL)
		return request->http_method == HTTP_METHOD_DELETE;
	if (!json_is_array(request->root))
		return is_control_message(request, &request->message);
	json_array_foreach (request->root, i, element) {
		if (rpc_decode(element, &message, &error) == ST_OK &&
		    is_control_message(request, &message))
			return true;
	}
	return false;
}

/* A GET in a session resumes calls or waits for notifications. A message of the HTTP+SSE transport
 * was counted with its POST. */
static bool admit_rate(struct mcp_request *request, bool control)
{
	uint32_t retry_ms;

	if (request->legacy_sse && request->sink != NULL)
		return true;
	if (has_exceeded_limit(request))
		return true;
	request->limit.bucket =
	    control || (request->http_method == HTTP_METHOD_GET && request->has_session_id)
	        ? QUOTA_BUCKET_CONTROL
	        : QUOTA_BUCKET_WORK;
	retry_ms = quota_take(request->limit.account, request->limit.bucket, 1,
	                      frontend_now_us(request->gateway->frontend));
	return retry_ms == 0 || reject_unless_resent(request, PRINCIPAL_LIMIT_RATE, retry_ms);
}

/* A subrequest's memory was admitted as part of its parent. Control messages are held only while
 * their session is read, and the upload rate bounds their size. */
static bool admit_message(struct mcp_request *request, bool control)
{
	enum principal_limit limit;

	if (request->root == NULL)
		return true;
	retained_charge(&request->retained, request->gateway, request->root);
	retained_assign(&request->retained, request->limit.account,
	                request->entry != NULL && !control && !has_exceeded_limit(request));
	limit = retained_exceeded_limit(&request->retained);
	if (limit == PRINCIPAL_LIMIT_REQUEST_BYTES &&
	    (request->sink != NULL || (control && !json_is_array(request->root))))
		limit = PRINCIPAL_LIMIT_NONE;
	if (limit != PRINCIPAL_LIMIT_NONE && !reject_unless_resent(request, limit, 0))
		return false;
	return request->sink != NULL || post_check_memory(request);
}

/* The target may be known only once the session has been read or an upstream has started. */
static bool admit_late_call(struct mcp_request *request)
{
	if (request->entry == NULL || request->retained.is_call || request->limit.account == NULL ||
	    is_control_message(request, &request->message))
		return true;
	retained_assign(&request->retained, request->limit.account, true);
	return quota_within(request->limit.account, QUOTA_CALLS, 1) ||
	       reject_unless_resent(request, PRINCIPAL_LIMIT_CALLS, 0);
}

/* This comes last, so that a call that another limit rejects costs nothing here. */
static bool admit_server_rate(struct mcp_request *request)
{
	const char *server = NULL;
	const uint32_t per_minute =
	    request->entry == NULL ? 0
	                           : provider_calls_per_minute(request->entry->provider, &server);
	uint32_t retry_ms;

	if (per_minute == 0 || request->limit.has_charged_server || has_exceeded_limit(request))
		return true;
	if ((request->method->flags & METHOD_RECORDED) == 0 ||
	    is_control_message(request, &request->message))
		return true;
	request->limit.has_charged_server = true;
	retry_ms =
	    quota_take_for_server(request->gateway->quotas, request->caller->principal, server,
	                          per_minute, frontend_now_us(request->gateway->frontend));
	return retry_ms == 0 ||
	       reject_unless_resent(request, PRINCIPAL_LIMIT_SERVER_RATE, retry_ms);
}

static bool admit_open_request(struct mcp_request *request, bool control)
{
	if (control || request->sink != NULL)
		return true;
	return quota_within(request->limit.account, QUOTA_CONNECTIONS, 1) ||
	       reject_unless_resent(request, PRINCIPAL_LIMIT_CONNECTIONS, 0);
}

bool limit_admit_request(struct mcp_request *request)
{
	const struct limit_rejection exceeded = request->limit.exceeded;
	bool control;

	if (has_exceeded_limit(request) && !may_join_journal(request))
		return reject(request, exceeded.limit, exceeded.retry_ms);
	if (request->limit.admitted)
		return has_exceeded_limit(request) ||
		       (admit_late_call(request) && admit_server_rate(request));
	request->limit.admitted = true;
	/* A subrequest inherits the limit that its parent exceeds, but pays for its own lookup. */
	if (has_exceeded_limit(request) &&
	    !reject_unless_resent(request, exceeded.limit, exceeded.retry_ms))
		return false;
	control = has_control_message(request);
	return admit_open_request(request, control) && admit_rate(request, control) &&
	       admit_message(request, control) && admit_server_rate(request);
}

void limit_split_batch(struct mcp_request *request)
{
	if (!has_exceeded_limit(request))
		quota_refund(request->limit.account, request->limit.bucket);
}

void limit_release(struct mcp_request *request)
{
	if (request->limit.holds_connection)
		quota_add(request->limit.account, QUOTA_CONNECTIONS, -1);
	quota_unref(request->limit.account);
}
