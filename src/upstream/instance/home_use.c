#include "upstream/instance/home_use.h"

#include "upstream/config/config.h"
#include "upstream/instance/state.h"

bool instance_has_movable_home(const struct instance *inst)
{
	const struct upstream_config *config = inst->upstream->config;

	if (config->sandbox == NULL || upstream_set_is_trial(inst->upstream->set))
		return false;
	return config->scope == UPSTREAM_SCOPE_CLUSTER ||
	       (inst->role == INSTANCE_ASSIGNED && inst->principal != NULL);
}

void instance_report_home_use(const struct instance *inst)
{
	const struct upstream_set *set = inst->upstream->set;
	const bool is_shared = inst->upstream->config->scope == UPSTREAM_SCOPE_NODE;

	if (inst->home_id == NULL || inst->transport == NULL || set->ops.on_home_used == NULL)
		return;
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
