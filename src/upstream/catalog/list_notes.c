#include "upstream/catalog/list_notes.h"

#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>

#include "lib/base/json_text.h"

enum {
	NOTES_MAX = 32,      /* distinct notes about one list */
	NAMES_MAX = 5,       /* entries that one note names */
	DIFFERENCES_MAX = 4, /* members that one note names */
	NOTE_BYTES_MAX = 640,
	PATH_BYTES_MAX = 128,
};

void list_notes_add(json_t *notes, const char *name, bool is_defect, const char *format, ...)
{
	char text[NOTE_BYTES_MAX];
	va_list args;
	json_t *note;

	if (notes == NULL)
		return;
	va_start(args, format);
	(void)vsnprintf(text, sizeof text, format, args);
	va_end(args);
	if (json_object_get(notes, text) == NULL && json_object_size(notes) >= NOTES_MAX)
		(void)snprintf(text, sizeof text, "further changes or defects, too many to list");
	if (json_object_get(notes, text) == NULL)
		(void)json_object_set_new_nocheck(
		    notes, text, json_pack("{s:b, s:[]}", "is_defect", is_defect, "names"));
	note = json_object_get(notes, text);
	(void)json_object_set_new(note, "count", json_integer(json_get_int(note, "count") + 1));
	if (json_get_int(note, "count") <= NAMES_MAX)
		(void)json_array_append_new(json_object_get(note, "names"), json_text(name));
}

struct differences {
	struct buf *text;
	size_t count;
};

/* Each component of path starts with a period. */
static void add_difference(struct differences *found, const char *verb, const char *path)
{
	if (++found->count <= DIFFERENCES_MAX)
		buf_printf(found->text, "%s%s %s", found->count > 1 ? ", " : "", verb,
		           path + (path[0] == '.'));
}

static void find_added_members(struct differences *found, const json_t *before, json_t *after,
                               const char *path)
{
	char child_path[PATH_BYTES_MAX];
	const char *key;
	json_t *child;

	json_object_foreach (after, key, child) {
		if (json_object_get(before, key) == NULL &&
		    snprintf(child_path, sizeof child_path, "%s.%s", path, key) > 0)
			add_difference(found, "added", child_path);
	}
}

/* NOLINTNEXTLINE(misc-no-recursion): the depth of every decoded tree is limited */
static void find_differences(struct differences *found, json_t *before, json_t *after,
                             const char *path)
{
	char child_path[PATH_BYTES_MAX];
	const char *key;
	json_t *child;
	size_t i;

	if (json_is_object(before) && json_is_object(after)) {
		json_object_foreach (before, key, child) {
			if (snprintf(child_path, sizeof child_path, "%s.%s", path, key) > 0)
				find_differences(found, child, json_object_get(after, key),
				                 child_path);
		}
		find_added_members(found, before, after, path);
	} else if (json_array_size(before) > 0 &&
	           json_array_size(before) == json_array_size(after)) {
		json_array_foreach (before, i, child) {
			if (snprintf(child_path, sizeof child_path, "%s.%zu", path, i) > 0)
				find_differences(found, child, json_array_get(after, i),
				                 child_path);
		}
	} else if (json_equal(before, after) != 1) {
		add_difference(found, after == NULL ? "removed" : "changed", path);
	}
}

bool list_notes_describe_difference(json_t *before, json_t *after, struct buf *ret)
{
	struct differences found = {.text = ret};

	if (after != NULL && json_equal(before, after) != 1)
		find_differences(&found, before, after, "");
	if (found.count > DIFFERENCES_MAX)
		buf_printf(ret, " and %zu more", found.count - DIFFERENCES_MAX);
	return found.count > 0 && buf_text(ret) != NULL;
}

void list_notes_format(json_t *notes, const char *list, json_t *lines)
{
	const char *text;
	json_t *note;

	json_object_foreach (notes, text, note) {
		const long long count = json_get_int(note, "count");
		AUTO_BUF line = buf_with_limit(SIZE_MAX);
		const json_t *name;
		size_t i;

		buf_printf(&line, "%s %s", list, count == 1 ? "entry" : "entries");
		json_array_foreach (json_object_get(note, "names"), i, name)
			buf_printf(&line, "%s %.128s", i == 0 ? "" : ",", json_string_value(name));
		if (count > NAMES_MAX)
			buf_printf(&line, " and %lld more", count - NAMES_MAX);
		buf_printf(&line, ": %s", text);
		if (buf_text(&line) != NULL)
			(void)json_object_set_nocheck(lines, buf_text(&line),
			                              json_object_get(note, "is_defect"));
	}
}
