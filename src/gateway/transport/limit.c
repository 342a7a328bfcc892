/* Applies the per-principal limits to requests (doc/guides/limits.md). */
#include "gateway/transport/limit.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "gateway/auth/auth.h"
#include "gateway/core/retained.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/limits/quota.h"
#include "gateway/transport/request.h"
#include "gateway/transport/response.h"
#include "gateway/transport/sink.h"

/* --- Rejections ------------------------------------------------------------------------------ */

void gateway_note_limited(struct gateway *gw, uint64_t connection, enum principal_limit limit)
{
	struct mcp_request *rq = request_of_connection(gw, connection);

	frontend_count_limited(gw->frontend, limit);
	if (rq != NULL && !rq->has_call) /* a call is recorded by the node that rejected it */
		rq->denial = DENIAL_LIMITED;
}

void gateway_send_limit_error(struct gateway *gw, uint64_t connection, const json_t *id,
                              struct limit_rejection rejection, const json_t *error)
{
	enum { FIELDS_MAX = 12 };
	char seconds[16];
	struct http_field fields[FIELDS_MAX] = {{"Retry-After", seconds}};
	struct http_response response = {
	    .code = 429, .content_type = "application/json", .headers = fields};
	struct buf text;

	(void)snprintf(seconds, sizeof seconds, "%" PRIu32,
	               (limit_rejection_delay_ms(rejection) + 999) / 1000);
	for (size_t i = 0; i + 2 < FIELDS_MAX && gateway_headers[i].name != NULL; i++)
		fields[i + 1] = gateway_headers[i];
	buf_init(&text, SIZE_MAX);
	rpc_put_error_object(&text, id, error);
	response.body = text.base;
	response.len = buf_status(&text) == ST_OK ? text.len : 0;
	gateway_note_limited(gw, connection, rejection.limit);
	gateway_send_response(gw, connection, &response);
	buf_close(&text);
}

void gateway_send_limited(struct gateway *gw, uint64_t connection, const json_t *id,
                          struct limit_rejection rejection)
{
	const struct mcp_request *rq = request_of_connection(gw, connection);
	json_t *error = limit_error_new(rejection, NULL, rq == NULL ? NULL : rq->id);

	if (error == NULL)
		gateway_send_unavailable(gw, connection, id, ST_NOMEM);
	else
		gateway_send_limit_error(gw, connection, id, rejection, error);
	json_decref(error);
}

void gateway_send_store_error(struct gateway *gw, uint64_t connection, const json_t *id,
                              enum store_result result)
{
	const struct limit_rejection rejection = {principal_limit_of_result(result), 0};

	if (rejection.limit != PRINCIPAL_LIMIT_NONE)
		gateway_send_limited(gw, connection, id, rejection);
	else
		gateway_send_error(gw, connection, 503, id, RPC_REJECTED,
		                   store_result_text(result));
}

static bool reject(struct mcp_request *rq, enum principal_limit limit, uint32_t retry_ms)
{
	gateway_send_limited(rq->gateway, request_connection(rq),
	                     rq->message.kind == RPC_REQUEST ? rq->message.id : NULL,
	                     (struct limit_rejection){limit, retry_ms});
	return false;
}

/* --- Before the body is parsed --------------------------------------------------------------- */

/* The request may turn out to be a cancellation, so it may use the reserve until it is parsed. */
static bool admit_connection(struct mcp_request *rq)
{
	if (!quota_open(rq->gateway->quotas, rq->caller->principal, &rq->limit.account)) {
		gateway_send_unavailable(rq->gateway, request_connection(rq), NULL, ST_NOMEM);
		return false;
	}
	rq->limit.holds_connection = true;
	quota_add(rq->limit.account, QUOTA_CONNECTIONS, 1);
	frontend_set_buffer_group(rq->gateway->frontend, request_connection(rq),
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

	if (rq->legacy_sse && rq->is_subrequest)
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
	    (rq->is_subrequest || (control && !json_is_array(rq->root))))
		limit = PRINCIPAL_LIMIT_NONE;
	if (limit != PRINCIPAL_LIMIT_NONE)
		return reject(rq, limit, 0);
	return rq->is_subrequest || post_check_memory(rq);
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
	if (!control && !rq->is_subrequest &&
	    !quota_within(rq->limit.account, QUOTA_CONNECTIONS, 1))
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
