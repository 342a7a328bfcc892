/* Call records and the audit log. See audit.h. */
#include "gateway/audit/audit.h"

#include <string.h>

#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/telemetry/telemetry.h"
#include "lib/base/json_text.h"
#include "upstream/catalog.h"

/* A requested URI may hold a secret, so only what the provider lists is recorded. */
static const char *target_name(const json_t *request, const struct catalog_entry *entry,
                               bool listed)
{
	const char *method = json_opt_str(request, "method");
	const char *routed = call_route_get(request).target;

	if (listed)
		return entry->name;
	if (method == NULL ||
	    (strcmp(method, "tools/call") != 0 && strcmp(method, "prompts/get") != 0))
		return NULL;
	return routed != NULL ? routed : json_opt_str(json_object_get(request, "params"), "name");
}

struct call_record gateway_describe_call(const struct gateway *gw, const json_t *request,
                                         const struct catalog_entry *entry, int64_t received_us)
{
	const struct call_context context = call_context_get(request);
	const int64_t duration_us = frontend_now_us(gw->frontend) - received_us;
	const bool listed = entry != NULL && entry->text.json.len > 0;

	return (struct call_record){.time_ms = frontend_wall_ms(gw->frontend) - duration_us / 1000,
	                            .duration_us = duration_us,
	                            .request_id = context.request_id,
	                            .user = context.caller.identity.user,
	                            .key_id = context.caller.identity.key_id,
	                            .groups = context.caller.identity.groups,
	                            .address = context.address,
	                            .method = json_opt_str(request, "method"),
	                            .upstream =
	                                entry != NULL && provider_is_upstream(entry->provider)
	                                    ? upstream_name(entry->provider)
	                                    : call_route_get(request).upstream,
	                            .tool = target_name(request, entry, listed),
	                            .node = gw->config.node,
	                            .traceparent = context.traceparent,
	                            .tracestate = context.tracestate,
	                            .request = request,
	                            .listed = listed,
	                            .mutating = entry != NULL && !entry->read_only};
}

bool gateway_record_call(struct gateway *gw, const struct call_record *record)
{
	telemetry_count_call(gw, record);
	return audit_log_record(gw->audit, record);
}
