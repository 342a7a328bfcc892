#include "upstream/homes.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/json_text.h"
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

bool upstream_set_has_homes(const struct upstream_set *set)
{
	return confinement_is_used(set);
}

bool upstream_has_home(const struct provider *provider)
{
	const struct upstream *up = (const struct upstream *)provider;

	return provider_is_upstream(provider) && up->config->sandbox != NULL &&
	       up->config->scope != UPSTREAM_SCOPE_NODE;
}

bool upstream_has_user_homes(const struct provider *provider)
{
	const struct upstream *up = (const struct upstream *)provider;

	return provider_is_upstream(provider) && up->config->sandbox != NULL &&
	       !upstream_config_is_shared(up->config);
}

const struct provider *upstream_set_next_user_homes(const struct upstream_set *set,
                                                    const struct provider *previous)
{
	bool is_past = previous == NULL;

	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (is_past && upstream_has_user_homes(&up->provider))
			return &up->provider;
		is_past = is_past || &up->provider == previous;
	}
	return NULL;
}

const char *upstream_set_node_name(const struct upstream_set *set)
{
	return set->options.sandbox.node;
}

void upstream_home_name(const struct provider *provider, const char *principal,
                        struct home_name *ret)
{
	const struct upstream *up = (const struct upstream *)provider;

	disk_quota_owner(up, principal, ret->owner);
	(void)snprintf(ret->server, sizeof ret->server, "%s", up->config->name);
}

void upstream_home_user(const struct provider *provider, const char *principal,
                        char ret[HOME_USER_SIZE])
{
	const struct upstream *up = (const struct upstream *)provider;
	const char *user = json_opt_str(up->set->user_names, principal);

	(void)snprintf(ret, HOME_USER_SIZE, "%s", user != NULL ? user : homes_name_of(principal));
}

void upstream_set_home_status(struct provider *provider, const struct affinity_key *key,
                              const struct home_status *status)
{
	struct upstream *up = (struct upstream *)provider;

	state_loss_record_home(up, upstream_find_instance(up, key), status);
}

bool upstream_has_told_history(struct provider *provider, const struct affinity_key *key,
                               const struct home_status *status)
{
	struct upstream *up = (struct upstream *)provider;

	return state_loss_has_told_history(up, upstream_find_instance(up, key), status);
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

int64_t upstream_set_find_removal(const struct upstream_set *set, const char *owner)
{
	return homes_find_owner_removal(confinement_homes(set), owner);
}
