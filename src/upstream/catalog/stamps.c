#include "upstream/catalog/stamps.h"

#include <sys/param.h>

#include "lib/base/json_text.h"

#define STAMP_MAX ((json_int_t)1 << 52)

static json_t *open_stamps(struct upstream_lists *known, enum mcp_generation generation)
{
	if (known->stamps[generation] == NULL)
		known->stamps[generation] = json_object();
	return known->stamps[generation];
}

static void advance_stamp(json_t *stamps, const char *key, const json_t *known, const json_t *value,
                          int64_t wall_ms)
{
	const json_int_t next = json_get_int(stamps, key) + 1;

	if (value != NULL && json_equal(known, value) != 1)
		(void)json_object_set_new(stamps, key, json_integer(MAX(next, wall_ms)));
}

void list_stamps_advance(struct upstream_lists *known, const struct upstream_lists *update,
                         int64_t wall_ms)
{
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
		const struct list_set *own = &known->generations[gen];
		const struct list_set *set = &update->generations[gen];
		json_t *stamps = open_stamps(known, gen);

		for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
			advance_stamp(stamps, catalog_kind_name(kind), own->kinds[kind].items,
			              set->kinds[kind].items, wall_ms);
		advance_stamp(stamps, "handshake", own->handshake, set->handshake, wall_ms);
	}
}

/* Take over the stamp of a publication's member, unless that is older than a known one. */
static bool accept_stamp(json_t *stamps, const json_t *theirs, const char *key, bool is_known)
{
	const json_int_t stamp = json_get_int(theirs, key);

	if (theirs != NULL && is_known && stamp < json_get_int(stamps, key))
		return false;
	(void)json_object_set_new(stamps, key, json_integer(MIN(stamp, STAMP_MAX)));
	return true;
}

static bool filter_generation(json_t *stamps, const struct list_set *own, struct list_set *set,
                              const json_t *theirs)
{
	bool is_stale = false;
	const char *key;
	json_t *value;
	void *next;

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		struct list *list = &set->kinds[kind];
		const bool is_older = list->state == LIST_PRESENT &&
		                      !accept_stamp(stamps, theirs, catalog_kind_name(kind),
		                                    own->kinds[kind].state != LIST_ABSENT);

		if (is_older || list->state == LIST_ABSENT) /* its home goes with it */
			list_replace(list, (struct list){.state = LIST_ABSENT});
		is_stale |= is_older;
	}
	if (set->handshake != NULL &&
	    !accept_stamp(stamps, theirs, "handshake", own->handshake != NULL)) {
		json_decrefp(&set->handshake);
		is_stale = true;
	}
	/* An unknown array is a kind of list that a later release has added. */
	json_object_foreach_safe(set->unknown, next, key, value)
	{
		if (json_is_array(value) &&
		    !accept_stamp(stamps, theirs, key,
		                  json_object_get(own->unknown, key) != NULL)) {
			(void)json_object_del(set->unknown, key);
			is_stale = true;
		}
	}
	return is_stale;
}

bool list_stamps_filter(struct upstream_lists *known, struct upstream_lists *publication,
                        bool accepts_all)
{
	bool is_stale = false;

	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
		static const struct list_set nothing;

		is_stale |= filter_generation(
		    open_stamps(known, gen), accepts_all ? &nothing : &known->generations[gen],
		    &publication->generations[gen], publication->stamps[gen]);
	}
	return is_stale;
}
