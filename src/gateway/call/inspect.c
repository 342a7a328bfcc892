#include "gateway/call/inspect.h"

#include <inttypes.h>
#include <stdio.h>

#include "gateway/call/record.h"

static const char *const state_names[CALL_STATES] = {
    [CALL_NEW] = "new",
    [CALL_ROUTING] = "routing",
    [CALL_FORWARDED] = "forwarded",
    [CALL_BEGINNING] = "beginning",
    [CALL_CLAIMING] = "claiming",
    [CALL_RUNNING] = "running",
    [CALL_COMPLETING] = "completing",
    [CALL_SENT] = "sent",
    [CALL_FOLLOWING] = "following",
    [CALL_DONE] = "done",
};

static int64_t call_age_us(const struct gateway_call *call)
{
	return frontend_now_us(call->gateway->frontend) - call->received_us;
}

void gateway_call_log_transition(const struct gateway_call *call, enum call_state next)
{
	json_auto_t *stored = NULL;
	char line[FRONTEND_LOG_MAX];
	const char *request_id;

	if (!call->gateway->config.log_requests || next == call->state)
		return;
	request_id = gateway_call_describe(call, &stored).request_id;
	(void)snprintf(line, sizeof line, "MCP call id=%.256s from=%s to=%s age_us=%" PRId64,
	               request_id == NULL ? "-" : request_id, state_names[call->state],
	               state_names[next], call_age_us(call));
	frontend_log_forms(call->gateway->frontend, LOG_DEBUG, line, line);
}

static void put_string_member(struct buf *b, const char *name, const char *value)
{
	buf_printf(b, "\"%s\":", name);
	if (value == NULL)
		buf_printf(b, "null");
	else
		call_record_put_string(b, value);
	buf_u8(b, ',');
}

static enum call_state listed_state(const struct gateway_call *call)
{
	if (call->state == CALL_SENT) /* no client waits for it */
		return CALL_DONE;
	return call->awaits_late_outcome ? CALL_RUNNING : call->state;
}

static void put_call(struct buf *b, const struct gateway_call *call)
{
	json_auto_t *stored = NULL;
	const struct call_record record = gateway_call_describe(call, &stored);

	buf_u8(b, '{');
	put_string_member(b, "request_id", record.request_id);
	put_string_member(b, "user", record.user);
	put_string_member(b, "method", record.method);
	put_string_member(b, "upstream", record.upstream);
	put_string_member(b, "tool", record.tool);
	put_string_member(b, "node", call->gateway->config.node);
	put_string_member(b, "state", state_names[listed_state(call)]);
	buf_printf(b, "\"awaits_input\":%s,\"age_ms\":%" PRId64 "}",
	           call->on_input != NULL ? "true" : "false", call_age_us(call) / 1000);
}

void gateway_call_list(const struct gateway *gw, struct buf *b)
{
	size_t n = 0;

	buf_printf(b, "{\"calls\":[");
	QUEUE_EACH (struct gateway_call, call, &gw->calls->all, link) {
		if (listed_state(call) == CALL_DONE || ++n > CALLS_LISTED_MAX)
			continue;
		if (n > 1)
			buf_u8(b, ',');
		put_call(b, call);
	}
	buf_printf(b, "],\"omitted\":%zu}", n > CALLS_LISTED_MAX ? n - CALLS_LISTED_MAX : 0);
}

static void log_awaited_call(const struct gateway_call *call)
{
	json_auto_t *stored = NULL;
	const struct call_record record = gateway_call_describe(call, &stored);
	const char *name = record.tool != NULL ? record.tool : record.method;
	AUTO_BUF quoted = buf_with_limit(SIZE_MAX);

	call_record_put_string(&quoted, name == NULL ? "-" : name);
	if (buf_text(&quoted) != NULL)
		frontend_log(call->gateway->frontend, LOG_INFO,
		             "Draining: call %.64s has been running for %" PRId64 " s: %s",
		             record.request_id == NULL ? "-" : record.request_id,
		             call_age_us(call) / 1000000, buf_text(&quoted));
}

void gateway_call_log_awaited(struct gateway *gw)
{
	enum { INTERVAL_US = 30000000, CALLS_LOGGED_MAX = 5 };
	const int64_t elapsed_us = frontend_drain_elapsed_us(gw->frontend);
	size_t n = 0;

	if (elapsed_us < DRAIN_NOTICE_US)
		gw->calls->drain_log_us = DRAIN_NOTICE_US;
	if (elapsed_us < gw->calls->drain_log_us)
		return;
	gw->calls->drain_log_us = elapsed_us + INTERVAL_US;
	QUEUE_EACH (const struct gateway_call, call, &gw->calls->all, link) {
		if (listed_state(call) != CALL_DONE && ++n <= CALLS_LOGGED_MAX)
			log_awaited_call(call);
	}
}
