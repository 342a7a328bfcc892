/* Lets tests write an upstream's lists in their stored form. All JSON values are borrowed. */
#ifndef TEST_UPSTREAM_LIST_HELPERS_H
#define TEST_UPSTREAM_LIST_HELPERS_H

#include "upstream/catalog/catalog.h"
#include "upstream/instance/pinning.h"

static inline bool sync_publication(struct upstream *up, json_t *publication)
{
	struct upstream_lists lists = upstream_lists_decode(publication);
	const bool changed = upstream_sync_lists(up, publication == NULL ? NULL : &lists);

	upstream_lists_close(&lists);
	return changed;
}

static inline void update_lists(struct upstream *up, json_t *members)
{
	struct upstream_lists update = upstream_lists_decode(members);

	(void)upstream_update_lists(up, &update);
	upstream_lists_close(&update);
}

static inline void record_digests(struct instance *inst, json_t *members)
{
	struct list_set lists = list_set_decode(members);

	pinning_record_lists(inst, &lists, MCP_GENERATION_SESSION);
	list_set_close(&lists);
}

#endif
