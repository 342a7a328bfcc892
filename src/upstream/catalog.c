#include "upstream/catalog.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/keys.h"
#include "upstream/config/tool_sets.h"
#include "upstream/core/state.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/calls.h"
#include "upstream/instance/instance.h"
#include "upstream/instance/lists.h"
#include "upstream/instance/login.h"
#include "upstream/instance/state.h"
#include "upstream/reload.h"

struct provider *upstream_set_find(const struct upstream_set *set, const char *name, size_t len)
{
	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (!up->removed && strlen(up->config->name) == len &&
		    memcmp(up->config->name, name, len) == 0)
			return &up->provider;
	}
	return NULL;
}

json_t *upstream_set_wanted_secrets(const struct upstream_set *set)
{
	json_t *wanted = json_object();

	if (set == NULL)
		return wanted;
	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (!up->removed && up->config->needs_secret)
			(void)json_object_set(wanted, up->config->name, up->config->wanted_secrets);
	}
	return wanted;
}

static const struct upstream_config *find_config(const struct upstream_set *set, const char *name)
{
	const struct provider *found =
	    set == NULL || name == NULL ? NULL : upstream_set_find(set, name, strlen(name));

	return found == NULL ? NULL : ((const struct upstream *)found)->config;
}

const char *upstream_set_title(const struct upstream_set *set, const char *name,
                               const char *fallback)
{
	const struct upstream_config *config = find_config(set, name);

	return config == NULL || config->title == NULL ? fallback : config->title;
}

const char *upstream_set_description(const struct upstream_set *set, const char *name)
{
	const struct upstream_config *config = find_config(set, name);

	return config == NULL || config->description == NULL ? "" : config->description;
}

const char *upstream_name(const struct provider *provider)
{
	return ((const struct upstream *)provider)->config->name;
}

const char *upstream_prefix(const struct provider *provider)
{
	return ((const struct upstream *)provider)->config->prefix;
}

bool upstream_has_filter(const struct provider *provider, enum catalog_kind kind)
{
	/* Like a filter, a policy could be evaded by a name that only the upstream recognizes. */
	if (((const struct upstream *)provider)->config->policy != NULL)
		return true;
	return upstream_config_has_filter(((const struct upstream *)provider)->config, kind);
}

json_t *upstream_set_find_tool_set(const struct upstream_set *set, const char *name)
{
	return set == NULL ? NULL : tool_set_selections(set->file, name);
}

json_t *upstream_set_tool_sets(const struct upstream_set *set)
{
	return set == NULL ? NULL : set->file->tool_sets;
}

static bool any_upstream(const struct upstream_set *set, const char *endpoint,
                         bool (*predicate)(const struct upstream *up))
{
	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (upstream_serves_endpoint(up, endpoint) && predicate(up))
			return true;
	}
	return false;
}

static bool awaits_cluster(const struct upstream *up)
{
	return !up->added_later && !upstream_lists_are_synced(up) &&
	       upstream_lists_count(upstream_lists(up)) == 0;
}

static bool awaits_handshake(const struct upstream *up)
{
	return upstream_handshake(&up->provider) == NULL &&
	       (upstream_is_starting(up) || awaits_cluster(up));
}

bool upstream_set_awaits_handshake(const struct upstream_set *set, const char *endpoint)
{
	return any_upstream(set, endpoint, awaits_handshake);
}

static bool has_user_state(const struct upstream *up)
{
	return up->config->scope == UPSTREAM_SCOPE_USER || up->config->needs_login;
}

bool upstream_set_has_user_state(const struct upstream_set *set, const char *endpoint)
{
	return any_upstream(set, endpoint, has_user_state);
}

bool upstream_set_catalog_ready(const struct upstream_set *set)
{
	return !upstream_set_is_unloaded(set) && !any_upstream(set, NULL, awaits_cluster);
}

void upstream_import_lists(struct provider *provider, json_t *lists)
{
	struct upstream *up = (struct upstream *)provider;
	struct upstream_lists decoded = upstream_lists_decode(lists);

	login_import(up, decoded.login);
	up->is_catalog_outlined = false;
	if (upstream_sync_lists(up, json_is_object(lists) ? &decoded : NULL))
		upstream_recompute_overrides(up);
	upstream_lists_close(&decoded);
	/* These lists make the node ready. Until the next tick, it would call their tools without
	 * the user's token. */
	if (lists != NULL)
		upstream_apply_login(up);
}

void upstream_drop_shared_descriptions(struct provider *provider)
{
	login_drop_descriptions((struct upstream *)provider);
}

void upstream_overrides_stored(struct provider *provider, const struct affinity_key *key,
                               bool is_lister, bool retry)
{
	struct upstream *up = (struct upstream *)provider;
	struct instance *inst =
	    is_lister ? upstream_find_lister(up, key) : upstream_find_instance(up, key);
	const int64_t now_ms = upstream_set_now_ms(up->set);

	if (inst == NULL || !(inst->role == INSTANCE_ASSIGNED || is_lister))
		return;
	instance_overrides_stored(inst, retry, now_ms);
	instance_flush_held_results(inst, now_ms);
	instance_process_events(inst);
}
