#include "sim/environment/budget.h"

#include "replication/replica/core_internal.h"
#include "sim/checkers/internal.h"
#include "sim/checkers/retention.h"

enum {
	RESULT_BYTES = 6 * 1024,
	SESSION_RESULT_BYTES = 56 * 1024, /* ten of them fill half of the smallest session */
	HEADROOM_BYTES = 160 * 1024,      /* for the results of all concurrent calls */
	STEP_BYTES = 8 * 1024,            /* each change of a limit is a command */
};

int sim_budget_result_bytes(const struct plan *plan)
{
	if (plan->budget == PLAN_BUDGET_AMPLE)
		return 0;
	return plan->budget == PLAN_BUDGET_SESSION ? SESSION_RESULT_BYTES : RESULT_BYTES;
}

int sim_budget_replay_bytes(const struct plan *plan)
{
	return sim_budget_result_bytes(plan) + 1024;
}

static struct store_limits current_limits(const struct world *w)
{
	const uint64_t needed =
	    retention_needed_bytes(w->checks->retention) / STEP_BYTES * STEP_BYTES;

	if (w->plan.budget == PLAN_BUDGET_STORE)
		return (struct store_limits){.bytes = needed + HEADROOM_BYTES,
		                             .principal_bytes = STORE_BYTES_MAX};
	/* A new session may fill only half of its principal's limit. */
	if (w->plan.budget == PLAN_BUDGET_PRINCIPAL)
		return (struct store_limits){.principal_bytes = 2 * needed + HEADROOM_BYTES};
	return (struct store_limits){.session_bytes = SESSION_BYTES_MIN};
}

void sim_budget_tick(struct world *w)
{
	struct store_limits limits;

	if (w->plan.budget == PLAN_BUDGET_AMPLE || w->checks->retention == NULL)
		return;
	limits = current_limits(w);
	for (unsigned i = 0; i < w->n; i++) {
		struct node *node = &w->nodes[i];

		node->config.limits = limits;
		if (node->core != NULL)
			node->core->config.limits = limits;
	}
}
