#include "mcp/upstream_lists.h"

#include "mcp/footprint.h"
#include "mcp/jsonrpc.h"
#include "mcp/payload.h"

#define SESSIONLESS_KEY "modern"

void list_value_replace(json_t **slot, json_t *value)
{
	json_incref(value);
	json_decref(*slot);
	*slot = value;
}

void list_replace(struct list *list, struct list from)
{
	list->state = from.state;
	list_value_replace(&list->items, from.items);
	list_value_replace(&list->home, from.home);
}

/* --- One generation --------------------------------------------------------------------------- */

/* Remove a member from the set's unknown ones, and return it. Returns NULL if there is none. */
static json_t *take_member(struct list_set *set, const char *key)
{
	json_t *value = json_incref(json_object_get(set->unknown, key));

	(void)json_object_del(set->unknown, key);
	return value;
}

static struct list_set decode_set(json_t *object, bool is_overrides)
{
	struct list_set set = {.unknown = json_is_object(object) ? json_copy(object) : NULL};

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		json_auto_t *value = take_member(&set, catalog_kinds[kind].list);
		struct list *list = &set.kinds[kind];

		if (json_is_array(value) || (is_overrides && json_is_object(value)))
			*list = (struct list){.state = LIST_PRESENT, .items = json_incref(value)};
		else if (value != NULL)
			list->state = LIST_UNCHANGED;
		list->home = take_member(&set, catalog_kinds[kind].home);
	}
	if (is_overrides)
		set.hints = take_member(&set, "readOnly");
	else
		set.handshake = take_member(&set, "handshake");
	json_decref(take_member(&set, SESSIONLESS_KEY));
	return set;
}

struct list_set list_set_decode(json_t *object)
{
	return decode_set(object, false);
}

/* Setting a member to NULL adds nothing. */
static json_t *encode_set(const struct list_set *set)
{
	json_t *object = set->unknown == NULL ? json_object() : json_copy(set->unknown);

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const struct list *list = &set->kinds[kind];

		(void)json_object_set(object, catalog_kinds[kind].list,
		                      list->state == LIST_UNCHANGED ? json_null() : list->items);
		(void)json_object_set(object, catalog_kinds[kind].home, list->home);
	}
	(void)json_object_set(object, "handshake", set->handshake);
	(void)json_object_set(object, "readOnly", set->hints);
	return object;
}

struct list_set list_set_copy(const struct list_set *set)
{
	struct list_set copy = {.handshake = json_incref(set->handshake),
	                        .hints = json_incref(set->hints),
	                        .unknown = json_copy(set->unknown)};

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		list_replace(&copy.kinds[kind], set->kinds[kind]);
	return copy;
}

void list_set_close(struct list_set *set)
{
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		list_replace(&set->kinds[kind], (struct list){.state = LIST_ABSENT});
	json_decrefp(&set->handshake);
	json_decrefp(&set->hints);
	json_decrefp(&set->unknown);
}

size_t list_set_footprint(const struct list_set *set)
{
	size_t bytes =
	    footprint_of(set->handshake) + footprint_of(set->hints) + footprint_of(set->unknown);

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++)
		bytes += footprint_of(set->kinds[kind].items) + footprint_of(set->kinds[kind].home);
	return bytes;
}

size_t list_set_count(const struct list_set *set)
{
	size_t n = json_object_size(set->unknown) + (set->handshake != NULL) + (set->hints != NULL);

	for (const struct list *list = set->kinds; list < set->kinds + CATALOG_KINDS; list++)
		n += (size_t)(list->state != LIST_ABSENT) + (list->home != NULL);
	return n;
}

/* --- An upstream's lists ---------------------------------------------------------------------- */

static enum fact take_fact(struct list_set *set, const char *key)
{
	if (!json_is_boolean(json_object_get(set->unknown, key)))
		return FACT_UNKNOWN;
	return fact_of(take_member(set, key) == json_true());
}

static void put_fact(json_t *object, const char *key, enum fact fact)
{
	if (fact != FACT_UNKNOWN)
		(void)json_object_set_new(object, key, json_boolean(fact == FACT_YES));
}

struct upstream_lists upstream_lists_decode(json_t *publication)
{
	json_t *second = json_object_get(publication, SESSIONLESS_KEY);
	struct upstream_lists lists = {
	    .generations = {list_set_decode(publication), list_set_decode(second)}};
	struct list_set *first = &lists.generations[MCP_GENERATION_SESSION];

	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		struct list *list = &lists.generations[MCP_GENERATION_SESSIONLESS].kinds[kind];
		const struct list *same = &first->kinds[kind];

		if (json_is_true(json_object_get(second, catalog_kinds[kind].list)) &&
		    same->state == LIST_PRESENT)
			list_replace(list, (struct list){LIST_PRESENT, same->items, list->home});
	}
	if (json_is_object(second) || json_is_false(second))
		lists.is_dual = fact_of(json_is_object(second));
	lists.stateless_http = take_fact(first, "sessionless");
	lists.has_companion = take_fact(first, "companion");
	lists.login = take_member(first, "login");
	lists.stamps[MCP_GENERATION_SESSION] = take_member(first, "changedMs");
	lists.stamps[MCP_GENERATION_SESSIONLESS] =
	    json_incref(json_object_get(lists.stamps[MCP_GENERATION_SESSION], SESSIONLESS_KEY));
	return lists;
}

json_t *upstream_lists_encode(const struct upstream_lists *lists)
{
	json_t *publication = encode_set(&lists->generations[MCP_GENERATION_SESSION]);
	json_auto_t *second = encode_set(&lists->generations[MCP_GENERATION_SESSIONLESS]);
	json_t *stamps = json_copy(lists->stamps[MCP_GENERATION_SESSION]);

	/* True stands for a list that both generations share, because the size is limited. */
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		const char *key = catalog_kinds[kind].list;

		if (json_equal(json_object_get(publication, key), json_object_get(second, key)) ==
		    1)
			(void)json_object_set_new(second, key, json_true());
	}
	if (lists->is_dual != FACT_UNKNOWN)
		(void)json_object_set(publication, SESSIONLESS_KEY,
		                      lists->is_dual == FACT_YES ? second : json_false());
	put_fact(publication, "sessionless", lists->stateless_http);
	put_fact(publication, "companion", lists->has_companion);
	(void)json_object_set(publication, "login", lists->login);
	(void)json_object_set_new(stamps, SESSIONLESS_KEY,
	                          json_copy(lists->stamps[MCP_GENERATION_SESSIONLESS]));
	(void)json_object_set_new(publication, "changedMs", stamps);
	return publication;
}

void upstream_lists_replace(struct upstream_lists *lists, const struct upstream_lists *from)
{
	struct upstream_lists copy = *from;

	json_incref(copy.login);
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
		copy.generations[gen] = list_set_copy(&from->generations[gen]);
		copy.stamps[gen] = json_incref(lists->stamps[gen]);
	}
	upstream_lists_close(lists);
	*lists = copy;
}

size_t upstream_lists_count(const struct upstream_lists *lists)
{
	return list_set_count(&lists->generations[MCP_GENERATION_SESSION]) +
	       list_set_count(&lists->generations[MCP_GENERATION_SESSIONLESS]) +
	       (lists->is_dual != FACT_UNKNOWN) + (lists->stateless_http != FACT_UNKNOWN) +
	       (lists->has_companion != FACT_UNKNOWN) + (lists->login != NULL);
}

void upstream_lists_close(struct upstream_lists *lists)
{
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
		list_set_close(&lists->generations[gen]);
		json_decref(lists->stamps[gen]);
	}
	json_decref(lists->login);
	*lists = (struct upstream_lists){.login = NULL};
}

/* --- A client's overrides --------------------------------------------------------------------- */

bool overrides_decode(struct bytes_view text, struct overrides *ret)
{
	static const struct payload_shape members[] = {
	    {.key = SESSIONLESS_KEY, .mode = PAYLOAD_EXACT, .levels = 2},
	    {.mode = PAYLOAD_EXACT, .levels = 1},
	};
	static const struct payload_shape shape = {.mode = PAYLOAD_EXACT, .members = members};
	json_auto_t *stored =
	    text.len == 0 ? NULL : payload_parse(text, &shape, payload_tree_limit(), NULL);

	*ret = (struct overrides){
	    {decode_set(stored, true), decode_set(json_object_get(stored, SESSIONLESS_KEY), true)}};
	return stored != NULL;
}

void overrides_encode(struct buf *b, const struct overrides *overrides)
{
	const struct list_set *second = &overrides->generations[MCP_GENERATION_SESSIONLESS];
	json_auto_t *stored = encode_set(&overrides->generations[MCP_GENERATION_SESSION]);

	if (list_set_count(second) > 0)
		(void)json_object_set_new(stored, SESSIONLESS_KEY, encode_set(second));
	rpc_put_value(b, stored);
}

bool overrides_are_empty(const struct overrides *overrides)
{
	return list_set_count(&overrides->generations[MCP_GENERATION_SESSION]) == 0 &&
	       list_set_count(&overrides->generations[MCP_GENERATION_SESSIONLESS]) == 0;
}

void overrides_close(struct overrides *overrides)
{
	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++)
		list_set_close(&overrides->generations[gen]);
}
