#include "upstream/instance/home_use.h"

#include "upstream/config/config.h"
#include "upstream/instance/state.h"
#include "upstream/process/confinement.h"
#include "upstream/process/homes.h"

bool instance_has_movable_home(const struct instance *inst)
{
	const struct upstream_config *config = inst->upstream->config;

	if (config->sandbox == NULL || upstream_set_is_trial(inst->upstream->set))
		return false;
	return config->scope == UPSTREAM_SCOPE_CLUSTER ||
	       (inst->role == INSTANCE_ASSIGNED && inst->principal != NULL);
}

/* The home of a "shared" server has no row, so only its own facts tell of a restore. */
static void update_shared_history(struct upstream *up)
{
	const struct upstream_set_ops *ops = &up->set->ops;
	struct home_notes *notes = &up->home_notes;
	int64_t packed_ms;
	int64_t restored_ms;

	if (notes->until_ms == 0 &&
	    homes_find_restore(confinement_homes(up->set), up, &packed_ms, &restored_ms) == 0) {
		notes->status =
		    (struct home_status){.loss = HOME_LOSS_RESTORED, .loss_ms = packed_ms};
		notes->until_ms = restored_ms + HOME_HISTORY_MS;
	}
	if (ops->wall_ms == NULL || ops->wall_ms(ops->arg) >= notes->until_ms)
		notes->status = (struct home_status){0};
}

void instance_report_home_use(const struct instance *inst)
{
	const struct upstream_set *set = inst->upstream->set;
	const bool is_shared = inst->upstream->config->scope == UPSTREAM_SCOPE_NODE;

	if (inst->home_id == NULL || inst->transport == NULL || set->ops.on_home_used == NULL)
		return;
	if (is_shared && !upstream_set_is_trial(set))
		update_shared_history(inst->upstream);
	if (instance_has_movable_home(inst) || (is_shared && !upstream_set_is_trial(set)))
		set->ops.on_home_used(set->ops.arg, json_string_value(inst->home_id),
		                      is_shared ? inst->upstream->config->name : NULL);
}

bool instance_home_is_closed(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;
	const bool is_cluster_wide = up->config->scope == UPSTREAM_SCOPE_CLUSTER;

	return up->set->ops.is_home_closed != NULL && instance_has_movable_home(inst) &&
	       up->set->ops.is_home_closed(up->set->ops.arg, &up->provider,
	                                   is_cluster_wide ? "" : inst->principal);
}
