#include "gateway/call/policy_hook.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/call/authzen.h"
#include "gateway/call/policy_query.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "upstream/catalog.h"
#include "upstream/config/config.h"
#include "upstream/config/policy.h"
#include "upstream/core/state.h"

enum {
	RESPONSE_BYTES_MAX = 64 << 10,
	ALARM_US = 120000000, /* how long the alarm outlasts the latest failure */
};

/* The member of a request's context that says why its arguments are ambiguous. */
#define AMBIGUITY_KEY "ambiguity"

/* The cause may name internal hosts, so only the alarm has it. */
#define NO_DECISION_MESSAGE                                                                        \
	"the policy engine returned no decision. An operator must check the policy_hook alarm in " \
	"`erlmcp-admin status`"

static const struct upstream_config *upstream_config_of(const struct gateway_call *call)
{
	return ((const struct upstream *)call->invocation.entry->provider)->config;
}

static bool has_policy(const struct provider *provider)
{
	return provider_is_upstream(provider) &&
	       ((const struct upstream *)provider)->config->policy != NULL;
}

bool policy_hook_prepare_request(json_t *request, const struct catalog_entry *entry)
{
	char reason[AUTHZEN_REASON_SIZE];
	json_auto_t *arguments = NULL;

	if (!has_policy(entry->provider))
		return true;
	(void)snprintf(reason, sizeof reason, "%s", status_text(ST_NOMEM));
	arguments =
	    authzen_decode_arguments(&(struct call){.entry = entry,
	                                            .method = json_get_str(request, "method"),
	                                            .params = json_object_get(request, "params")},
	                             reason);
	return arguments != NULL ||
	       json_object_set_new(json_object_get(request, GATEWAY_CONTEXT_KEY), AMBIGUITY_KEY,
	                           json_text(reason)) == 0;
}

bool policy_hook_checks_call(const struct gateway_call *call)
{
	return has_policy(call->invocation.entry->provider);
}

/* The gateway's own errors say whether the call ran. Blocking one would claim that it did. */
bool policy_hook_checks_result(const struct gateway_call *call)
{
	return policy_hook_checks_call(call) && upstream_config_of(call)->policy->checks_results &&
	       !call->invocation.failed && !call->invocation.limited;
}

static void raise_alarm(const struct gateway_call *call, const char *cause)
{
	struct gateway *gw = call->gateway;
	char detail[FRONTEND_LOG_MAX];

	(void)snprintf(
	    detail, sizeof detail,
	    "calls to %.64s are denied: %.256s. Check the engine at the \"url\" in its \"policy\"",
	    upstream_config_of(call)->name, cause);
	upstream_redact(upstream_config_of(call), detail, sizeof detail);
	gw->calls->policy_failed_us = frontend_now_us(gw->frontend);
	frontend_set_alarm(gw->frontend, ALARM_POLICY_HOOK, detail);
}

void policy_hook_tick(struct gateway *gw, int64_t now_us)
{
	if (gw->calls->policy_failed_us == 0 || now_us - gw->calls->policy_failed_us < ALARM_US)
		return;
	gw->calls->policy_failed_us = 0;
	frontend_set_alarm(gw->frontend, ALARM_POLICY_HOOK, NULL);
}

static void report_decision(struct gateway_call *call, policy_decision_cb on_decision,
                            const char *denial)
{
	INPUT_SCOPE(gateway_call_source(call));

	gateway_call_ref(call);
	policy_query_cancel(&call->policy_query);
	on_decision(call, denial);
	gateway_call_unref(call);
}

static void on_engine_response(struct http_fetch *fetch)
{
	const struct policy_query *query = CONTAINER_OF(fetch, struct policy_query, fetch);
	enum authzen_decision decision = AUTHZEN_MALFORMED;
	char reason[AUTHZEN_REASON_SIZE];

	if (fetch->failure[0] == '\0' && fetch->code == 200)
		decision = authzen_parse_response(buf_view(&fetch->body), reason);
	if (decision != AUTHZEN_MALFORMED) {
		report_decision(query->call, query->on_decision,
		                decision == AUTHZEN_PERMIT ? NULL : reason);
		return;
	}
	(void)snprintf(reason, sizeof reason, "the engine returned HTTP status %u%s", fetch->code,
	               fetch->code == 200 ? " without a boolean \"decision\"" : "");
	raise_alarm(query->call, fetch->failure[0] != '\0' ? fetch->failure : reason);
	report_decision(query->call, query->on_decision, NO_DECISION_MESSAGE);
}

static enum status send_query(struct policy_query *query, struct bytes_view body)
{
	const struct upstream_policy *policy = upstream_config_of(query->call)->policy;
	const char *request_id = query->call->invocation.context.request_id;
	struct call_table *calls = query->call->gateway->calls;
	struct http_client_request request = {
	    .method = "POST", .url = policy->url, .body = body, .timeout_ms = policy->timeout_ms};
	AUTO_BUF headers = buf_with_limit(SIZE_MAX);

	buf_printf(&headers, "%sContent-Type: application/json\n", policy->headers);
	if (request_id != NULL)
		buf_printf(&headers, "X-Request-ID: %s\n", request_id);
	request.headers = buf_text(&headers);
	if (request.headers == NULL || (calls->policy_pool == NULL &&
	                                http_pool_open(calls->loop, &calls->policy_pool) != ST_OK))
		return ST_NOMEM;
	return http_fetch_start(&query->fetch, calls->policy_pool, &request, RESPONSE_BYTES_MAX,
	                        on_engine_response);
}

void policy_hook_ask(struct gateway_call *call, struct bytes_view response,
                     policy_decision_cb on_decision)
{
	const char *ambiguity =
	    json_opt_str(json_object_get(call->request, GATEWAY_CONTEXT_KEY), AMBIGUITY_KEY);
	const char *routed = call_route_get(call->request).target;
	AUTO_BUF body = buf_with_limit(SIZE_MAX);
	char reason[AUTHZEN_REASON_SIZE];
	struct policy_query *query;

	if (ambiguity != NULL) {
		call->audit.is_ambiguous = true;
		report_decision(call, on_decision, ambiguity);
		return;
	}
	if (!authzen_put_request(&body, &call->invocation,
	                         routed != NULL ? routed : call->invocation.entry->name, response,
	                         reason)) {
		call->audit.is_ambiguous = true;
		report_decision(call, on_decision, reason);
		return;
	}
	query = call->policy_query = xmalloc(sizeof *query);
	*query = (struct policy_query){.call = call, .on_decision = on_decision};
	retained_charge_bytes(&query->retained, call->gateway, body.len + response.len);
	retained_assign(&query->retained, call->retained.account, false);
	if (send_query(query, buf_view(&body)) != ST_OK) {
		raise_alarm(call, status_text(ST_NOMEM));
		report_decision(call, on_decision, NO_DECISION_MESSAGE);
	}
}
