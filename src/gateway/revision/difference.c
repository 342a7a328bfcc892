#include "gateway/revision/difference.h"

#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/printable.h"
#include "upstream/config/layout.h"
#include "upstream/config/secret_mask.h"

/* One version of a value. Both members are NULL if it is absent. */
struct version {
	json_t *actual; /* is compared, and never printed */
	json_t *shown;
};

struct comparison {
	bool is_masked;  /* otherwise, arrays are compared element by element, in any order */
	struct buf path; /* printable */
	struct buf *out;
	size_t json_flags; /* for printed values */
};

static void print_line(struct comparison *comparison, char sign, const char *text)
{
	const char *path = buf_text(&comparison->path);

	if (text == NULL || path == NULL) {
		comparison->out->st = ST_NOMEM;
		return;
	}
	buf_printf(comparison->out, "%c %s%s", sign, path, path[0] == '\0' ? "" : ": ");
	printable_text(comparison->out, text);
	buf_u8(comparison->out, '\n');
}

static void print_value(struct comparison *comparison, char sign, const json_t *value)
{
	char *text = json_dumps(value, JSON_ENCODE_ANY | comparison->json_flags);

	if (value != NULL)
		print_line(comparison, sign, text);
	free(text);
}

static void print_elements(struct comparison *comparison, char sign, const json_t *array,
                           const json_t *except)
{
	json_auto_t *excepted = json_object();
	const json_t *element;
	size_t i;

	json_array_foreach (except, i, element) {
		char *key = json_dumps(element, JSON_ENCODE_ANY | JSON_SORT_KEYS);

		(void)json_object_set_new(excepted, key, json_true());
		free(key);
	}
	json_array_foreach (array, i, element) {
		char *key = json_dumps(element, JSON_ENCODE_ANY | JSON_SORT_KEYS);

		if (json_object_get(excepted, key) == NULL)
			print_value(comparison, sign, element);
		free(key);
	}
}

static struct version get_member(struct version object, const char *key)
{
	return (struct version){json_object_get(object.actual, key),
	                        json_object_get(object.shown, key)};
}

static void compare_values(struct comparison *comparison, struct version before,
                           struct version after);

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static void compare_members(struct comparison *comparison, struct version before,
                            struct version after)
{
	const size_t path_len = comparison->path.len;
	json_auto_t *keys = json_copy(before.shown);
	const char *key;
	json_t *unused;

	(void)json_object_update(keys, after.shown);
	json_object_foreach (keys, key, unused) {
		if (path_len > 0)
			buf_u8(&comparison->path, '.');
		printable_ascii(&comparison->path, key);
		compare_values(comparison, get_member(before, key), get_member(after, key));
		comparison->path.len = path_len;
	}
}

/* One argument may change visibly, and another behind its mask. */
static bool has_hidden_change(struct version before, struct version after)
{
	for (size_t i = 0; i < json_array_size(before.shown); i++) {
		const bool looks_same = json_equal(json_array_get(before.shown, i),
		                                   json_array_get(after.shown, i)) == 1;
		const bool is_same = json_equal(json_array_get(before.actual, i),
		                                json_array_get(after.actual, i)) == 1;

		if (looks_same && !is_same)
			return true;
	}
	return false;
}

/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static void compare_values(struct comparison *comparison, struct version before,
                           struct version after)
{
	const bool are_arrays = json_is_array(before.shown) && json_is_array(after.shown);
	const size_t start = comparison->out->len;

	if (before.actual == after.actual || json_equal(before.actual, after.actual) == 1)
		return;
	if (json_is_object(before.shown) && json_is_object(after.shown)) {
		compare_members(comparison, before, after);
	} else if (are_arrays && !comparison->is_masked) {
		print_elements(comparison, '-', before.shown, after.shown);
		print_elements(comparison, '+', after.shown, before.shown);
	} else if (json_equal(before.shown, after.shown) != 1) {
		print_value(comparison, '-', before.shown);
		print_value(comparison, '+', after.shown);
	}
	if (comparison->out->len == start || has_hidden_change(before, after))
		print_line(comparison, '~',
		           comparison->is_masked ? "a masked value changes"
		                                 : "entries are reordered or repeated");
}

/* The order of the servers resolves conflicts between their names. */
static bool are_reordered(json_t *before, json_t *after)
{
	void *at = json_object_iter(after);
	const char *name;
	json_t *unused;

	json_object_foreach (before, name, unused) {
		if (json_object_get(after, name) == NULL)
			continue;
		while (at != NULL && strcmp(json_object_iter_key(at), name) != 0)
			at = json_object_iter_next(after, at);
		if (at == NULL)
			return true;
	}
	return false;
}

static void compare_servers(struct comparison *comparison, json_t *before, json_t *after)
{
	json_auto_t *shown_before = secret_mask_document(before);
	json_auto_t *shown_after = secret_mask_document(after);
	json_auto_t *restored = secret_mask_restore(after, before);

	if (shown_before == NULL || shown_after == NULL || restored == NULL) {
		comparison->out->st = ST_NOMEM;
		return;
	}
	compare_values(comparison, (struct version){before, shown_before},
	               (struct version){restored, shown_after});
	if (are_reordered(upstream_config_entries(before), upstream_config_entries(after)))
		print_line(comparison, '~', "the order of the servers changes");
}

void revision_difference(enum revision_part part, json_t *before, json_t *after, struct buf *ret)
{
	/* A servers file that was given as the rules by mistake has secrets too. */
	const bool has_servers = part == REVISION_SERVERS || upstream_config_entries(after) != NULL;
	struct comparison comparison = {
	    .is_masked = has_servers, .path = buf_with_limit(SIZE_MAX), .out = ret};

	if (has_servers)
		compare_servers(&comparison, before, after);
	else
		compare_values(&comparison, (struct version){before, before},
		               (struct version){after, after});
	buf_close(&comparison.path);
}

void revision_value_difference(json_t *before, json_t *after, struct buf *ret)
{
	struct comparison comparison = {
	    .path = buf_with_limit(SIZE_MAX), .out = ret, .json_flags = JSON_ENSURE_ASCII};

	compare_values(&comparison, (struct version){before, before},
	               (struct version){after, after});
	buf_close(&comparison.path);
}
