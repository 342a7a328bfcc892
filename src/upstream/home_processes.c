#include "upstream/home_processes.h"

#include <string.h>

#include "upstream/catalog.h"
#include "upstream/config/config.h"
#include "upstream/homes.h"
#include "upstream/instance/home_use.h"
#include "upstream/instance/instance.h"
#include "upstream/instance/state.h"
#include "upstream/process/confinement.h"
#include "upstream/transport/stdio.h"

bool upstream_set_has_home_directory(const struct upstream_set *set)
{
	return set->options.sandbox.homes != NULL && set->options.sandbox.homes[0] != '\0' &&
	       set->options.sandbox.abi != 0;
}

const struct provider *upstream_set_find_shared_home(const struct upstream_set *set,
                                                     const char *name)
{
	const struct upstream *up =
	    (const struct upstream *)upstream_set_find(set, name, strlen(name));

	if (up == NULL || up->config->sandbox == NULL || up->config->scope != UPSTREAM_SCOPE_NODE)
		return NULL;
	return &up->provider;
}

const struct provider *upstream_set_next_home(const struct upstream_set *set,
                                              const struct provider *previous)
{
	bool is_past_previous = previous == NULL;

	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (is_past_previous && upstream_has_home(&up->provider))
			return &up->provider;
		is_past_previous = is_past_previous || &up->provider == previous;
	}
	return NULL;
}

/* Return the ID of the entry in which an instance runs or is about to, as a new reference, or NULL.
 */
static json_t *find_entry(const struct instance *inst)
{
	if (instance_is_queued(inst))
		return confinement_home_id(inst->upstream, instance_get_owner(inst));
	return instance_is_running(inst) ? json_incref(inst->home_id) : NULL;
}

enum home_activity upstream_set_find_home_activity(const struct upstream_set *set,
                                                   const char *entry)
{
	enum home_activity activity = HOME_STOPPED;

	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		QUEUE_EACH (const struct instance, inst, &up->instances, link) {
			json_auto_t *id = find_entry(inst);

			if (id == NULL || strcmp(json_string_value(id), entry) != 0)
				continue;
			if (!queue_empty(&inst->calls))
				return HOME_BUSY;
			activity = HOME_IDLE;
		}
	}
	return activity;
}

/* A cluster-wide instance must not start elsewhere until this process has exited. */
static void vacate(struct instance *inst)
{
	if (inst->upstream->config->scope == UPSTREAM_SCOPE_CLUSTER && inst->transport != NULL)
		inst->upstream->exiting_pid = transport_stdio_pid(inst->transport);
	instance_retire(inst);
}

size_t upstream_set_vacate_homes(struct upstream_set *set)
{
	size_t n = 0;

	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		QUEUE_EACH (struct instance, inst, &up->instances, link) {
			if (inst->state == INSTANCE_STOPPED || !instance_has_movable_home(inst))
				continue;
			if (instance_home_is_closed(inst))
				vacate(inst);
			n += inst->state != INSTANCE_STOPPED;
		}
	}
	return n;
}
