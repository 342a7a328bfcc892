#include "node/feature/homes/handover.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "node/cli/format.h"
#include "node/cli/text_table.h"

enum handover_state handover_state(const json_t *progress)
{
	const char *state = json_get_str(progress, "state");

	if (strcmp(state, "waiting") == 0)
		return HANDOVER_WAITING;
	if (strcmp(state, "impossible") == 0)
		return HANDOVER_IMPOSSIBLE;
	return strcmp(state, "done") == 0 ? HANDOVER_DONE : HANDOVER_UNKNOWN;
}

static void describe_wait(const json_t *progress, struct buf *b)
{
	static const struct {
		const char *field;
		const char *phrase;
	} parts[] = {{"instances", "instance(s) to stop"},
	             {"homes", "home(s) to move"},
	             {"copies", "of its copies to be made elsewhere"}};
	size_t n = 0;

	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		const long long count = json_get_int(progress, parts[i].field);

		if (count > 0)
			buf_printf(b, "%s%lld %s", n++ == 0 ? "" : ", ", count, parts[i].phrase);
	}
	if (n == 0)
		buf_printf(b, "it to list its homes");
}

static void describe_obstacles(const json_t *progress, struct buf *b)
{
	const json_t *obstacles = json_object_get(progress, "obstacles");
	const long long unnamed =
	    json_get_int(progress, "blocked") - (long long)json_array_size(obstacles);
	AUTO_TEXT_TABLE table = {.indent = 2};
	const json_t *obstacle;
	size_t i;

	text_table_add_row(&table, "USER", "SERVER", "CAUSE");
	json_array_foreach (obstacles, i, obstacle)
		text_table_add_row(&table, json_get_str(obstacle, "user"),
		                   json_get_str(obstacle, "server"),
		                   json_get_str(obstacle, "cause"));
	text_table_format(&table, b);
	if (unnamed > 0)
		buf_printf(b, "  and %lld more, which `erlmcp-admin home list` shows\n", unnamed);
}

void handover_describe(const char *node, const json_t *progress, struct buf *b)
{
	const enum handover_state state = handover_state(progress);

	if (state == HANDOVER_WAITING) {
		buf_printf(b, "%s hands over its users' files: waiting for ", node);
		describe_wait(progress, b);
	} else if (state == HANDOVER_IMPOSSIBLE) {
		buf_printf(b, "%s has users' files that it cannot hand over:\n", node);
		describe_obstacles(progress, b);
	} else {
		buf_printf(b, "%s has handed over its users' files", node);
	}
}

const char *handover_key(const json_t *home, char ret[HOME_KEY_SIZE])
{
	(void)snprintf(ret, HOME_KEY_SIZE, "%s/%s", json_get_str(home, "owner"),
	               json_get_str(home, "server"));
	return ret;
}

const json_t *handover_find_copy(const json_t *newest, const json_t *home)
{
	char key[HOME_KEY_SIZE];

	return json_object_get(newest, handover_key(home, key));
}

void handover_add_copies(json_t *newest, const char *node, const json_t *reply)
{
	char key[HOME_KEY_SIZE];
	const json_t *copy;
	size_t i;

	json_array_foreach (json_object_get(reply, "copies"), i, copy) {
		const json_int_t time_ms = json_get_int(copy, "time_ms");

		if (time_ms > json_get_int(handover_find_copy(newest, copy), "time_ms"))
			(void)json_object_set_new(
			    newest, handover_key(copy, key),
			    json_pack("{s:s, s:I}", "node", node, "time_ms", time_ms));
	}
}

static int compare_rows(const void *a, const void *b)
{
	const json_t *first = *(const json_t *const *)a;
	const json_t *second = *(const json_t *const *)b;
	const int order = strcmp(json_get_str(first, "user"), json_get_str(second, "user"));

	return order != 0 ? order
	                  : strcmp(json_get_str(first, "server"), json_get_str(second, "server"));
}

void handover_describe_loss(const json_t *rows, const json_t *newest, struct buf *b)
{
	AUTO_TEXT_TABLE table = {.indent = 2};
	const size_t n = json_array_size(rows);
	const json_t **sorted = (const json_t **)xcalloc(n + 1, sizeof *sorted);
	char minute[32];

	for (size_t i = 0; i < n; i++)
		sorted[i] = json_array_get(rows, i);
	qsort((void *)sorted, n, sizeof *sorted, compare_rows);
	text_table_add_row(&table, "USER", "SERVER", "FILES");
	for (size_t i = 0; i < n; i++) {
		const json_t *row = sorted[i];
		const json_t *copy = handover_find_copy(newest, row);
		const char *copy_node = json_get_str(row, "copy_node");

		text_table_add_row(&table, json_get_str(row, "user"), json_get_str(row, "server"));
		if (copy != NULL)
			text_table_add_cellf(
			    &table, "go back to %s",
			    format_minute(json_get_int(copy, "time_ms"), minute, sizeof minute));
		else if (copy_node[0] != '\0')
			text_table_add_cellf(&table, "are lost, unless %s still has a copy",
			                     copy_node);
		else
			text_table_add_cell(&table, "are lost");
	}
	free((void *)sorted);
	text_table_format(&table, b);
}
