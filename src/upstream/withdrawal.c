#include "upstream/withdrawal.h"

#include <string.h>

#include "upstream/catalog/entries.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/keys.h"
#include "upstream/core/state.h"

static bool is_filtered_out(const struct upstream_config *config, enum catalog_kind kind,
                            const char *name)
{
	if (name == NULL)
		return kind == CATALOG_TOOL && upstream_config_has_filter(config, kind);
	if (kind == CATALOG_TOOL && config->needs_login && strcmp(name, UPSTREAM_CONNECT_TOOL) == 0)
		return false;
	return !upstream_allows(config, kind, name);
}

bool upstream_set_has_withdrawn(const struct upstream_set *set, const char *upstream,
                                enum catalog_kind kind, const char *name)
{
	bool was_served = false;

	if (set == NULL || upstream == NULL || set->file->json == NULL)
		return false;
	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (strcmp(up->config->name, upstream) != 0)
			continue;
		if (!up->removed)
			return is_filtered_out(up->config, kind, name);
		was_served = true;
	}
	/* Without a revision, other nodes may have upstreams that this one has never had. */
	return (set->committed || was_served) &&
	       json_object_get(set->file->skipped, upstream) == NULL;
}
