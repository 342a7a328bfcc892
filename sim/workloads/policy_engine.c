#include "sim/workloads/policy_engine.h"

#include <inttypes.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "sim/checkers/check.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/tool.h"

static const char permit[] = "{\"decision\":true}";
static const char deny[] = "{\"decision\":false}";

static bool blocks_result(uint64_t call)
{
	return call % 5 == 0;
}

/* Return whether a mutating call has run for each time that its client meant it to. */
static bool has_run_as_requested(const struct ledger_entry *entry)
{
	return !entry->tool->read_only && entry->runs >= entry->requested;
}

const char *policy_engine_evaluate(struct world *w, const char *body)
{
	json_auto_t *request = json_loads(body, 0, NULL);
	const json_t *properties =
	    json_object_get(json_object_get(request, "resource"), "properties");
	const uint64_t call =
	    (uint64_t)json_get_int(json_object_get(properties, "arguments"), "call");
	const char *action = json_get_str(json_object_get(request, "action"), "name");
	const uint64_t choice = prng_next(&w->upstreams->random) % 10;

	if (call == 0)
		return permit;
	world_trace(w, NULL, "server", "policy evaluates %s of call %" PRIu64, action, call);
	if (strcmp(action, "tools/call:result") == 0) {
		w->stats.calls[SIM_CALL_POLICY_BLOCKED] += blocks_result(call);
		return blocks_result(call) ? deny : permit;
	}
	if (has_run_as_requested(tools_ledger_entry(w, call)))
		world_fail(w, CHECK_CALL_POLICY,
		           "a permit was requested for mutating call %" PRIu64
		           " after it had started",
		           call);
	tools_report_decision(w, call, choice >= 2);
	w->stats.calls[SIM_CALL_POLICY_DENIED] += choice < 2;
	if (choice < 2)
		return choice == 0 ? NULL : deny;
	return permit;
}

bool policy_engine_check_response(struct world *w, uint64_t call, const char *text)
{
	const struct ledger_entry *entry = tools_ledger_entry(w, call);
	const bool denied = strstr(text, "Denied by policy") == text;
	const bool blocked = strstr(text, "The call ran, but") == text;
	const char *violation = NULL;

	if (!w->plan.policy || !entry->tool->upstream)
		return false;
	if (denied && has_run_as_requested(entry))
		violation = "ran, but was reported as denied";
	else if (blocked && entry->runs == 0)
		violation = "was reported to have run, but did not";
	else if (blocks_result(call) &&
	         (tools_returned(w, call, text) || strstr(text, TOOL_FAILURE) != NULL))
		violation = "received a result that the policy blocks";
	if (violation != NULL)
		world_fail(w, CHECK_CALL_POLICY, "call %" PRIu64 " %s", call, violation);
	return denied || blocked;
}
