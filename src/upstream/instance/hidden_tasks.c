#include "upstream/instance/hidden_tasks.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/state.h"

enum { REFUSAL_BYTES_MAX = 1024 }; /* a longer result is the output of a tool that has run */

bool hidden_tasks_are_expected(const struct instance *inst)
{
	const enum hidden_tasks state = inst->upstream->hidden_tasks;

	return inst->role != INSTANCE_COMPANION &&
	       (state == HIDDEN_TASKS_LIKELY || state == HIDDEN_TASKS_FOUND);
}

/* Every SDK that has the extension also has the last version with sessions. */
static bool may_hide_tasks(const struct instance *inst, const json_t *result)
{
	return inst->upstream->config->url == NULL && !inst->upstream->discover_is_fatal &&
	       strcmp(json_get_str(result, "protocolVersion"), mcp_version_name(MCP_2025_11_25)) ==
	           0 &&
	       json_object_get(json_object_get(result, "capabilities"), "tasks") == NULL;
}

void hidden_tasks_on_ready(struct instance *inst, const json_t *result)
{
	struct upstream *up = inst->upstream;
	const bool has_session = json_object_get(result, "protocolVersion") != NULL;

	if (inst->seeks_tasks)
		up->hidden_tasks = has_session ? HIDDEN_TASKS_NONE : HIDDEN_TASKS_FOUND;
	inst->may_hide_tasks = may_hide_tasks(inst, result);
	if (up->hidden_tasks != HIDDEN_TASKS_UNSEEN || upstream_set_is_trial(up->set))
		return;
	if (inst->may_hide_tasks && inst->role == INSTANCE_UNASSIGNED)
		mcp_client_probe_tasks(inst->client, upstream_set_now_ms(up->set));
}

void hidden_tasks_suspect(struct instance *inst)
{
	struct upstream *up = inst->upstream;

	if (up->hidden_tasks == HIDDEN_TASKS_NONE)
		return;
	if (up->hidden_tasks == HIDDEN_TASKS_UNSEEN)
		up->hidden_tasks = HIDDEN_TASKS_LIKELY;
	upstream_log(up->config, UPSTREAM_LOG_INFO,
	             "the upstream seems to have tasks only in MCP 2026-07-28; restarting it");
	if (inst->disposal == INSTANCE_KEEP)
		inst->disposal = INSTANCE_RESTART;
}

static bool mentions(struct bytes_view text, const char *word)
{
	return memmem(text.at, text.len, word, strlen(word)) != NULL;
}

/* In a session, the SDK reduces "Missing required client capability" to the text of a tool error.
 */
static bool refuses_task(struct bytes_view result)
{
	if (result.len > REFUSAL_BYTES_MAX || !mentions(result, "task"))
		return false;
	return mcp_result_is_error(result) && (mentions(result, mcp_version_name(MCP_2025_11_25)) ||
	                                       mentions(result, mcp_version_name(MCP_2026_07_28)));
}

void hidden_tasks_on_response(struct instance *inst, const json_t *response, bool is_result)
{
	bool is_evidence;

	if (!inst->may_hide_tasks)
		return;
	is_evidence = is_result ? refuses_task(payload_bytes(response))
	                        : json_get_int(response, "code") == RPC_MISSING_CAPABILITY;
	if (is_evidence)
		hidden_tasks_suspect(inst);
}

bool hidden_tasks_explain_failure(struct instance *inst)
{
	struct upstream *up = inst->upstream;

	if (!inst->seeks_tasks || up->hidden_tasks == HIDDEN_TASKS_UNSEEN)
		return false;
	/* The program may have been replaced, so the next start finds out again. */
	if (up->hidden_tasks == HIDDEN_TASKS_FOUND) {
		up->hidden_tasks = HIDDEN_TASKS_UNSEEN;
		return false;
	}
	up->hidden_tasks = HIDDEN_TASKS_NONE;
	return true;
}
