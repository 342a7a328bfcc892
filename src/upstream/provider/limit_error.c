#include "upstream/provider/limit_error.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/jsonrpc.h"
#include "telemetry/audit/call_record.h"

enum { RESPONSE_MAX = 4096, DELAY_MAX_MS = 3600000 };

static const struct {
	const char *name;
	uint32_t delay_ms;
	const char *cause;
} limits[PRINCIPAL_LIMITS] = {
    [PRINCIPAL_LIMIT_NONE] = {"none", 1000, ""},
    [PRINCIPAL_LIMIT_RATE] = {"principal_rate", 1000,
                              "too many requests per second from this principal "
                              "(principal_rate_max)"},
    [PRINCIPAL_LIMIT_UPLOAD_RATE] = {"principal_upload_rate", 1000,
                                     "too many bytes per second from this principal "
                                     "(derived from principal_rate_max)"},
    [PRINCIPAL_LIMIT_CALLS] = {"principal_calls", 1000,
                               "too many concurrent calls of this principal (principal_calls_max)"},
    [PRINCIPAL_LIMIT_CONNECTIONS] = {"principal_connections", 1000,
                                     "too many open requests and streams of this principal "
                                     "(principal_connections_max)"},
    [PRINCIPAL_LIMIT_REQUEST_BYTES] = {"principal_request_bytes", 1000,
                                       "the pending requests of this principal use its whole "
                                       "share of mcp_request_bytes_max"},
    [PRINCIPAL_LIMIT_PROCESSES] = {"principal_processes", 5000,
                                   "too many processes of this principal "
                                   "(upstream_principal_processes_max)"},
    [PRINCIPAL_LIMIT_SESSIONS] = {"principal_sessions", 30000,
                                  "too many sessions of this principal (principal_sessions_max): "
                                  "delete some"},
    [PRINCIPAL_LIMIT_STATE_BYTES] = {"principal_state_bytes", 30000,
                                     "too much stored data of this principal "
                                     "(principal_state_bytes_max): delete unused sessions"},
    [PRINCIPAL_LIMIT_SERVER_RATE] = {"principal_server_rate", 1000,
                                     "too many calls per minute to this server from this "
                                     "principal (callsPerMinute)"},
};

const char *principal_limit_name(enum principal_limit limit)
{
	return limits[limit].name;
}

const char *principal_limit_cause(enum principal_limit limit)
{
	return limits[limit].cause;
}

static uint32_t limit_rejection_delay_ms(struct limit_rejection rejection)
{
	return rejection.retry_ms != 0 ? rejection.retry_ms : limits[rejection.limit].delay_ms;
}

uint32_t limit_rejection_delay_s(struct limit_rejection rejection)
{
	return (limit_rejection_delay_ms(rejection) + 999) / 1000;
}

const char *limit_rejection_advice(struct limit_rejection rejection, char ret[LIMIT_ADVICE_SIZE])
{
	(void)snprintf(ret, LIMIT_ADVICE_SIZE, "retry in %" PRIu32 " ms",
	               limit_rejection_delay_ms(rejection));
	return ret;
}

json_t *limit_error_data(struct limit_rejection rejection)
{
	return json_pack("{s:s, s:I}", "limit", limits[rejection.limit].name, "retryAfterMs",
	                 (json_int_t)limit_rejection_delay_ms(rejection));
}

json_t *limit_error_new(struct limit_rejection rejection, enum call_effect effect,
                        const char *cause, const char *request_id)
{
	AUTO_BUF described = buf_with_limit(SIZE_MAX);
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);
	json_t *data = limit_error_data(rejection);
	char advice[LIMIT_ADVICE_SIZE];
	const char *message;

	(void)json_object_set_new(data, "effect", json_string(effect_name(effect)));
	if (cause == NULL)
		cause = limits[rejection.limit].cause;
	message =
	    effect_describe(&described, effect, cause, limit_rejection_advice(rejection, advice));
	return rpc_error_new(RPC_REJECTED, call_record_quote_id(&quoted, message, request_id),
	                     data);
}

json_t *limit_error_parse(struct bytes_view response, struct limit_rejection *ret)
{
	static const char marker[] = "\"retryAfterMs\"";
	const char *name = "";
	json_int_t delay_ms = 0;
	json_t *error = NULL;
	json_auto_t *root = NULL;
	int code = 0;

	if (response.len < sizeof marker || response.len > RESPONSE_MAX ||
	    memmem(response.at, response.len, marker, sizeof marker - 1) == NULL)
		return NULL;
	root = json_parse(response);
	if (json_unpack(root, "{s:{s:i, s:{s:s, s:I}}}", "error", "code", &code, "data", "limit",
	                &name, "retryAfterMs", &delay_ms) != 0 ||
	    code != RPC_REJECTED || delay_ms <= 0 || delay_ms > DELAY_MAX_MS)
		name = "";
	for (unsigned i = PRINCIPAL_LIMIT_NONE + 1; error == NULL && i < PRINCIPAL_LIMITS; i++) {
		if (strcmp(name, limits[i].name) != 0)
			continue;
		*ret = (struct limit_rejection){(enum principal_limit)i, (uint32_t)delay_ms};
		error = json_incref(json_object_get(root, "error"));
	}
	return error;
}
