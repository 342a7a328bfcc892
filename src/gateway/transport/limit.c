#include "gateway/transport/limit.h"

#include <string.h>

#include "frontend/frontend.h"
#include "gateway/core/retained.h"
#include "gateway/core/state.h"
#include "gateway/limits/quota.h"
#include "gateway/transport/post.h"
#include "gateway/transport/request.h"
#include "mcp/jsonrpc.h"

static bool reject(struct mcp_request *rq, enum principal_limit limit, uint32_t retry_ms)
{
	request_send_limited(rq, rq->message.kind == RPC_REQUEST ? rq->message.id : NULL,
	                     (struct limit_rejection){limit, retry_ms}, NULL);
	return false;
}

/* --- Before the body is parsed --------------------------------------------------------------- */

/* The request may turn out to be a cancellation, so it may use the reserve until it is parsed. */
static bool admit_connection(struct mcp_request *rq)
{
	if (!quota_open(rq->gateway->quotas, rq->caller->principal, &rq->limit.account)) {
		request_send_unavailable(rq, NULL, ST_NOMEM);
		return false;
	}
	rq->limit.holds_connection = true;
	quota_add(rq->limit.account, QUOTA_CONNECTIONS, 1);
	frontend_set_buffer_group(rq->gateway->frontend, rq->client.connection,
	                          principal_group(rq->caller->principal));
	return quota_within_connection_reserve(rq->limit.account) ||
	       reject(rq, PRINCIPAL_LIMIT_CONNECTIONS, 0);
}

bool limit_admit_transfer(struct mcp_request *rq)
{
	const size_t units = rq->http == NULL ? 0 : rq->http->body_len / QUOTA_UPLOAD_UNIT;
	uint32_t retry_ms;

	if (!rq->limit.holds_connection && !admit_connection(rq))
		return false;
	if (units == 0)
		return true;
	retry_ms = quota_take(rq->limit.account, QUOTA_BUCKET_UPLOAD, (uint32_t)units,
	                      frontend_now_us(rq->gateway->frontend));
	return retry_ms == 0 || reject(rq, PRINCIPAL_LIMIT_UPLOAD_RATE, retry_ms);
}

/* --- PHASE_LIMIT ----------------------------------------------------------------------------- */

/* Return whether a message continues or ends earlier work, and cannot start a call. */
static bool is_control_message(const struct mcp_request *rq, const struct rpc_message *m)
{
	if (m->kind == RPC_RESPONSE)
		return true;
	if (m->kind == RPC_NOTIFICATION)
		return strcmp(m->method, "notifications/roots/list_changed") != 0;
	return rq->protocol == &sessionless_ops &&
	       (json_is_string(json_object_get(m->params, "requestState"))
	            ? rq->entry != NULL
	            : strcmp(m->method, "tasks/cancel") == 0 ||
	                  strcmp(m->method, "tasks/update") == 0);
}

static bool has_control_message(const struct mcp_request *rq)
{
	struct rpc_message message;
	const char *error;
	json_t *element;
	size_t i;

	if (rq->root == NULL)
		return rq->http_method == HTTP_METHOD_DELETE;
	if (!json_is_array(rq->root))
		return is_control_message(rq, &rq->message);
	json_array_foreach (rq->root, i, element) {
		if (rpc_decode(element, &message, &error) == ST_OK &&
		    is_control_message(rq, &message))
			return true;
	}
	return false;
}

/* A GET in a session resumes calls or waits for notifications. A message of the HTTP+SSE transport
 * was counted with its POST. */
static bool admit_rate(struct mcp_request *rq, bool control)
{
	uint32_t retry_ms;

	if (rq->legacy_sse && rq->sink != NULL)
		return true;
	rq->limit.bucket = control || (rq->http_method == HTTP_METHOD_GET && rq->has_session_id)
	                       ? QUOTA_BUCKET_CONTROL
	                       : QUOTA_BUCKET_WORK;
	retry_ms = quota_take(rq->limit.account, rq->limit.bucket, 1,
	                      frontend_now_us(rq->gateway->frontend));
	return retry_ms == 0 || reject(rq, PRINCIPAL_LIMIT_RATE, retry_ms);
}

/* A subrequest's memory was admitted as part of its parent. Control messages are held only while
 * their session is read, and the upload rate bounds their size. */
static bool admit_message(struct mcp_request *rq, bool control)
{
	enum principal_limit limit;

	if (rq->root == NULL)
		return true;
	retained_charge(&rq->retained, rq->gateway, rq->root);
	retained_assign(&rq->retained, rq->limit.account, rq->entry != NULL && !control);
	limit = retained_exceeded_limit(&rq->retained);
	if (limit == PRINCIPAL_LIMIT_REQUEST_BYTES &&
	    (rq->sink != NULL || (control && !json_is_array(rq->root))))
		limit = PRINCIPAL_LIMIT_NONE;
	if (limit != PRINCIPAL_LIMIT_NONE)
		return reject(rq, limit, 0);
	return rq->sink != NULL || post_check_memory(rq);
}

/* The target may be known only once the session has been read or an upstream has started. */
static bool admit_late_call(struct mcp_request *rq)
{
	if (rq->entry == NULL || rq->retained.is_call || rq->limit.account == NULL ||
	    is_control_message(rq, &rq->message))
		return true;
	retained_assign(&rq->retained, rq->limit.account, true);
	return quota_within(rq->limit.account, QUOTA_CALLS, 1) ||
	       reject(rq, PRINCIPAL_LIMIT_CALLS, 0);
}

bool limit_admit_request(struct mcp_request *rq)
{
	bool control;

	if (rq->limit.admitted)
		return admit_late_call(rq);
	rq->limit.admitted = true;
	control = has_control_message(rq);
	if (!control && rq->sink == NULL && !quota_within(rq->limit.account, QUOTA_CONNECTIONS, 1))
		return reject(rq, PRINCIPAL_LIMIT_CONNECTIONS, 0);
	return admit_rate(rq, control) && admit_message(rq, control);
}

void limit_split_batch(struct mcp_request *rq)
{
	quota_refund(rq->limit.account, rq->limit.bucket);
}

void limit_release(struct mcp_request *rq)
{
	if (rq->limit.holds_connection)
		quota_add(rq->limit.account, QUOTA_CONNECTIONS, -1);
	quota_unref(rq->limit.account);
}
