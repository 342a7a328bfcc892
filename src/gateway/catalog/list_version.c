#include "gateway/catalog/list_version.h"

#include <float.h>
#include <stdlib.h>

#include "gateway/access/access.h"
#include "gateway/catalog/changes.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "lib/base/text.h"
#include "mcp/list_hash.h"
#include "upstream/catalog.h"

enum { POSITION_BITS = DBL_MANT_DIG - 32, POSITION_MASK = (1 << POSITION_BITS) - 1 };

static uint64_t hash_source(const struct gateway *gw, const struct caller *caller,
                            const struct catalog_source *source)
{
	uint64_t hash = access_hash_grants(gw, caller, source->name);

	hash = list_hash_number(hash, catalog_hash(source->catalog));
	hash = list_hash_json(hash, source->selection);
	if (source->name == NULL)
		return list_hash_number(hash, access_is_operator(gw, caller));
	hash = list_hash_bytes(hash, text_view(source->name));
	return list_hash_number(hash, upstream_hash_entry(source->provider));
}

uint32_t list_version_digest(const struct gateway *gw, const struct caller *caller,
                             const char *endpoint)
{
	const struct catalog_view view =
	    upstream_set_view(gw->config.upstreams, gw->config.catalog, endpoint);
	json_auto_t *value = NULL;
	uint64_t sum = 0;

	for (const struct catalog_source *s = view.sources; s < view.sources + view.n; s++) {
		if (s->name == NULL || access_allows_some(gw, caller, s->name))
			sum += hash_source(gw, caller, s);
	}
	free(view.sources);
	value = json_pack("{s:I}", "lists", (json_int_t)sum);
	return (uint32_t)gateway_json_digest(gw, value);
}

bool list_version_covers_instances(const struct gateway *gw, struct list_version version,
                                   const struct session_id *session, uint64_t principal)
{
	return version.position <= catalog_changes_position(gw) &&
	       !catalog_changes_may_affect(gw, version.position,
	                                   catalog_change_recipient(session->bytes)) &&
	       !catalog_changes_may_affect(gw, version.position, (json_int_t)principal);
}

double list_version_encode(struct list_version version)
{
	return (double)((uint64_t)version.digest << POSITION_BITS |
	                (version.position & POSITION_MASK));
}

bool list_version_decode(double progress, uint64_t current_position, struct list_version *ret)
{
	uint64_t bits;
	uint64_t age;

	if (progress < 0 || progress >= (double)(UINT64_C(1) << DBL_MANT_DIG))
		return false;
	bits = (uint64_t)progress;
	age = (current_position - bits) & POSITION_MASK;
	if (age > current_position)
		return false;
	*ret = (struct list_version){(uint32_t)(bits >> POSITION_BITS), current_position - age};
	return true;
}
