#include "upstream/catalog/stamps.h"

#include <string.h>
#include <sys/param.h>

#include "lib/base/json_text.h"
#include "mcp/catalog.h"
#include "upstream/catalog/entries.h"

#define STAMP_MAX ((json_int_t)1 << 52)

static bool is_stamped(const char *key, const json_t *value)
{
	return json_is_array(value) || strcmp(key, "handshake") == 0;
}

static json_t *sessionless_stamps(json_t *stamps)
{
	if (json_object_get(stamps, "modern") == NULL)
		(void)json_object_set_new(stamps, "modern", json_object());
	return json_object_get(stamps, "modern");
}

static void advance_generation(json_t *stamps, const json_t *known, json_t *update, int64_t wall_ms)
{
	const char *key;
	json_t *value;

	json_object_foreach (update, key, value) {
		const json_int_t next = json_get_int(stamps, key) + 1;

		if (is_stamped(key, value) && json_equal(json_object_get(known, key), value) != 1)
			(void)json_object_set_new(stamps, key, json_integer(MAX(next, wall_ms)));
	}
}

void list_stamps_advance(json_t *stamps, const json_t *known, json_t *update, int64_t wall_ms)
{
	advance_generation(stamps, known, update, wall_ms);
	advance_generation(sessionless_stamps(stamps), json_object_get(known, "modern"),
	                   json_object_get(update, "modern"), wall_ms);
}

/* Returns true if it has removed a member of update that is older than the known one. */
static bool filter_generation(json_t *stamps, const json_t *known, json_t *update,
                              const json_t *update_stamps)
{
	bool is_stale = false;
	const char *key;
	json_t *value;
	void *next;

	json_object_foreach_safe(update, next, key, value)
	{
		const json_int_t stamp = json_get_int(update_stamps, key);
		const json_t *own = json_object_get(known, key);

		if (!is_stamped(key, value))
			continue;
		if (update_stamps == NULL || own == NULL || stamp >= json_get_int(stamps, key)) {
			(void)json_object_set_new(stamps, key, json_integer(MIN(stamp, STAMP_MAX)));
		} else {
			is_stale = true;
			(void)json_object_del(update, key);
		}
	}
	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++) {
		if (json_object_get(update, catalog_kind_name(kind)) == NULL)
			(void)json_object_del(update, upstream_list_home_key(kind));
	}
	return is_stale;
}

json_t *list_stamps_filter(json_t *stamps, const json_t *known, json_t *publication,
                           bool *ret_is_stale)
{
	const json_t *theirs = json_object_get(publication, LIST_STAMPS_KEY);
	json_auto_t *sessionless = json_copy(json_object_get(publication, "modern"));
	json_t *update = json_copy(publication);

	/* True stands for the sender's list of the other generation, which may be removed next. */
	for (enum catalog_kind kind = 0; kind < UPSTREAM_LIST_KINDS; kind++) {
		const char *key = catalog_kind_name(kind);

		if (json_is_true(json_object_get(sessionless, key)))
			(void)json_object_set(sessionless, key, json_object_get(publication, key));
	}
	(void)json_object_set(update, "modern", sessionless);
	(void)json_object_del(update, LIST_STAMPS_KEY);
	*ret_is_stale = filter_generation(stamps, known, update, theirs);
	*ret_is_stale |=
	    filter_generation(sessionless_stamps(stamps), json_object_get(known, "modern"),
	                      sessionless, json_object_get(theirs, "modern"));
	return update;
}
