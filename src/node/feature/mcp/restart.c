#include "node/feature/mcp/restart.h"

#include "gateway/core/state.h"
#include "node/feature/list.h"
#include "upstream/reload.h"

void restart_on_request(struct frontend_request *request)
{
	struct upstream_set *set = gateway_of(request->frontend)->config.upstreams;
	AUTO_BUF problem = buf_with_limit(SIZE_MAX);
	const enum status st =
	    set == NULL ? ST_NOT_FOUND : upstream_set_restart(set, request->payload, &problem);

	frontend_reply(request, st, &problem);
}

static void api_restart(struct api_host *host, struct api_call *call)
{
	struct term_bytes name;

	(void)host;
	if (term_type(call->args[0]) != TERM_BINARY) {
		api_badarg(call);
		return;
	}
	name = term_binary_bytes(call->args[0]);
	feature_forward_call(feature_context(&mcp_feature), call, TO_FRONTEND_RESTART_SERVER,
	                     (struct bytes_view){name.base, name.len});
}

/* clang-format off */
const struct api_entry restart_functions[] = {
    {"erlmcp_upstreams", "restart", 1, "Name", .handler = api_restart, .is_audited = true,
     .doc = "Replaces an upstream's processes and sessions on this node. Returns {ok, Text}, which is empty unless the node skips that entry.",
     .details = "Used by `erlmcp-admin upstreams restart`.",
     .example = "erlmcp_upstreams:restart(<<\"files\">>)."},
    {0},
};
/* clang-format on */
