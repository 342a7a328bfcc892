/* Keeps the store of a run full, as its plan's enum plan_budget says.
 *
 * Results are padded, and the limit follows the size of everything but the delivered results at a
 * fixed distance. Those are therefore cut all the time, but no write has to be rejected. */
#ifndef SIM_ENVIRONMENT_BUDGET_H
#define SIM_ENVIRONMENT_BUDGET_H

struct plan;
struct world;

/* Return the number of bytes by which a result that is replicated is padded. */
int sim_budget_result_bytes(const struct plan *plan);

/* Return the size in bytes above which the nodes do not replicate a result. */
int sim_budget_replay_bytes(const struct plan *plan);

/* Adjust the limits that the nodes are configured with. Call it on every tick. */
void sim_budget_tick(struct world *w);

#endif
