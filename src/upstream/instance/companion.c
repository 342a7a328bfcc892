#include "upstream/instance/companion.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/client/client.h"
#include "upstream/auth/secrets.h"
#include "upstream/catalog/catalog.h"
#include "upstream/core/state.h"
#include "upstream/instance/pinning.h"
#include "upstream/instance/state.h"

static bool is_recorded(const struct upstream *up)
{
	return upstream_lists(up)->has_companion == FACT_YES;
}

static void record(struct upstream *up, enum companion_state state)
{
	const struct upstream_lists update = {.has_companion = fact_of(state == COMPANION_FOUND)};

	up->companion = state;
	if (is_recorded(up) != (state == COMPANION_FOUND))
		(void)upstream_update_lists(up, &update);
}

/* Every SDK that has 2026-07-28 also has the version before it, and rejects unknown methods. */
static bool may_be_dual(const struct instance *inst, const json_t *result)
{
	const char *version = json_opt_str(result, "protocolVersion");

	return upstream_allows_companion(inst->upstream) && !inst->upstream->discover_is_fatal &&
	       json_is_false(mcp_client_discovery(inst->client)) && version != NULL &&
	       strcmp(version, mcp_version_name(MCP_2025_11_25)) == 0;
}

void companion_on_ready(struct instance *inst, const json_t *result)
{
	struct upstream *up = inst->upstream;
	json_auto_t *discovery = NULL;

	if (inst->role != INSTANCE_COMPANION && may_be_dual(inst, result)) {
		if (up->companion == COMPANION_UNDECIDED)
			up->companion = COMPANION_POSSIBLE;
		return;
	}
	record(up, inst->role == INSTANCE_COMPANION ? COMPANION_FOUND : COMPANION_NONE);
	discovery = secrets_redact_definitions(inst->secrets, mcp_client_discovery(inst->client));
	upstream_record_discovery(up, discovery, pinning_mentioned_home(inst, discovery),
	                          instance_is_private(inst));
}

void companion_on_failed_start(struct upstream *up)
{
	record(up, COMPANION_NONE);
	upstream_record_discovery(up, json_false(), NULL, false);
}

bool companion_is_due(const struct upstream *up)
{
	return up->companion == COMPANION_POSSIBLE && up->sessionless_wanted_ms != 0;
}

bool companion_serves_calls(const struct upstream *up)
{
	return upstream_allows_companion(up) && is_recorded(up) &&
	       upstream_serves_sessionless_calls(up);
}
