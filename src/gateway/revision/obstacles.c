#include "gateway/revision/obstacles.h"

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "upstream/config/needs.h"

static void record(json_t **by_text, const json_t *value, const char *node)
{
	const char *text = json_string_value(value);

	if (text == NULL)
		return;
	if (*by_text == NULL)
		*by_text = json_object();
	if (json_object_get(*by_text, text) == NULL)
		(void)json_object_set_new(*by_text, text, json_object());
	(void)json_object_set_new(json_object_get(*by_text, text), node, json_true());
}

void obstacles_record(struct obstacles *all, const char *node, const json_t *errors, json_t *grants)
{
	const char *name;
	json_t *unused;

	for (size_t i = 0; i < json_array_size(errors); i++)
		record(&all->errors, json_array_get(errors, i), node);
	json_object_foreach (grants, name, unused) {
		json_auto_t *text =
		    json_sprintf("upstream \"%s\": %s", name, json_get_str(grants, name));

		record(&all->unusable_grants, text, node);
	}
}

void obstacles_record_warnings(struct obstacles *all, const char *node, const json_t *warnings)
{
	for (size_t i = 0; i < json_array_size(warnings); i++)
		record(&all->warnings, json_array_get(warnings, i), node);
}

/* Append the keys of nodes from the position `from` on, in parentheses, if there are any. */
static void list_nodes(json_t *nodes, void *from, const char *opening, struct buf *ret)
{
	for (void *at = from; at != NULL; at = json_object_iter_next(nodes, at))
		buf_printf(ret, "%s%s", at == from ? opening : ", ", json_object_iter_key(at));
	if (from != NULL)
		buf_printf(ret, ")");
}

void obstacles_describe_errors(const struct obstacles *all, struct buf *first, struct buf *rest)
{
	const char *text;
	json_t *nodes;

	json_object_foreach (all->errors, text, nodes) {
		void *reporter = json_object_iter(nodes);
		AUTO_BUF line = buf_with_limit(SIZE_MAX);

		buf_printf(&line, "%s: %s", json_object_iter_key(reporter), text);
		list_nodes(nodes, json_object_iter_next(nodes, reporter), " (also on ", &line);
		if (first->len == 0) {
			buf_bytes(first, line.base, line.len);
		} else if (buf_text(&line) != NULL) {
			printable_text(rest, buf_text(&line));
			buf_printf(rest, "\n");
		}
	}
}

void obstacles_describe_warnings(const struct obstacles *all, struct buf *ret)
{
	const char *text;
	json_t *nodes;

	json_object_foreach (all->unusable_grants, text, nodes) {
		buf_printf(ret, "warning: %s", text);
		list_nodes(nodes, json_object_iter(nodes), " (on ", ret);
		buf_printf(ret, "; " NEEDS_GRANT_FIX "\n");
	}
	json_object_foreach (all->warnings, text, nodes) {
		buf_printf(ret, "warning: ");
		printable_text(ret, text);
		list_nodes(nodes, json_object_iter(nodes), " (on ", ret);
		buf_u8(ret, '\n');
	}
}

void obstacles_close(struct obstacles *all)
{
	json_decref(all->errors);
	json_decref(all->unusable_grants);
	json_decref(all->warnings);
}
