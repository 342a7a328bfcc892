#include "upstream/homes.h"

#include <string.h>

#include "upstream/catalog.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/state.h"
#include "upstream/instance/state_loss.h"
#include "upstream/process/confinement.h"
#include "upstream/process/disk_quota.h"
#include "upstream/process/homes.h"
#include "upstream/process/pool.h"

bool upstream_has_homes(const struct provider *provider)
{
	const struct upstream *up = (const struct upstream *)provider;

	return provider_is_upstream(provider) && up->config->sandbox != NULL &&
	       !upstream_config_is_shared(up->config);
}

const char *upstream_set_node_name(const struct upstream_set *set)
{
	return set->options.sandbox.node;
}

bool upstream_find_home_rank(const struct provider *provider, const char *principal, int64_t *ret)
{
	const struct upstream *up = (const struct upstream *)provider;

	return homes_find_rank(confinement_homes(up->set), up, principal, ret) == 0;
}

bool upstream_read_home_claim(const struct provider *provider, const char *principal,
                              struct home_claim *ret)
{
	const struct upstream *up = (const struct upstream *)provider;

	return homes_read_claim(confinement_homes(up->set), up, principal, ret) == 0;
}

void upstream_write_home_claim(const struct provider *provider, const char *principal,
                               const struct home_claim *claim)
{
	const struct upstream *up = (const struct upstream *)provider;

	(void)!homes_write_claim(confinement_homes(up->set), up, principal, claim);
}

void upstream_set_home_presence(struct provider *provider, const struct affinity_key *key,
                                enum home_presence presence)
{
	struct instance *inst = upstream_find_instance((struct upstream *)provider, key);

	if (inst == NULL || inst->role != INSTANCE_ASSIGNED)
		return;
	if (presence == HOME_ELSEWHERE)
		state_loss_record_absent_files(inst);
	else if (presence == HOME_HERE)
		state_loss_record_present_files(inst);
	else if (presence == HOME_UNKNOWN)
		state_loss_record_unknown_files(inst);
	else
		state_loss_record_no_files(inst);
}

void upstream_home_owner(const char *principal, char ret[HOME_OWNER_SIZE])
{
	disk_quota_principal_id(principal, ret);
}

static bool has_owner(const void *arg, const struct upstream *up, const char *principal)
{
	char owner[HOME_OWNER_SIZE];

	disk_quota_owner(up, principal, owner);
	return up->config->sandbox != NULL && strcmp(owner, arg) == 0;
}

/* The block stops these processes too, but a node that was cut off may never see it. */
void upstream_set_remove_homes(struct upstream_set *set, const char *owner, int64_t removal_ms)
{
	if (!homes_add_removal(confinement_homes(set), owner, removal_ms))
		return;
	process_pool_condemn(set->processes, has_owner, owner, "an operator has removed its user");
	if (set->options.sandbox.abi != 0)
		confinement_sweep_soon(set->confinement);
}
