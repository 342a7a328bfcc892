#include "node/cli/node_lines.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/cli.h"
#include "node/cli/remote.h"
#include "node/cli/since.h"

enum { REQUEST_TIMEOUT_MS = 3000 };

void node_lines_init(struct node_lines *list, const char *module, const char *function)
{
	*list = (struct node_lines){.module = module,
	                            .function = function,
	                            .timeout_ms = REQUEST_TIMEOUT_MS,
	                            .unreachable = json_array()};
	buf_init(&list->text, SIZE_MAX);
}

void node_lines_close(struct node_lines *list)
{
	json_decref(list->unreachable);
	free(list->lines);
	buf_close(&list->text);
}

json_t *node_lines_members(const struct cli *c, const json_t *status)
{
	const struct node_config *v = &c->config.values;
	const json_t *members = json_object_get(status, "members");
	json_t *names = json_array();
	const json_t *member;
	size_t i;

	json_array_foreach (members, i, member)
		(void)json_array_append_new(names, json_text(json_get_str(member, "name")));
	for (i = 0; json_array_size(members) == 0 && i < v->n_expected; i++)
		(void)json_array_append_new(names, json_text(v->expected[i]));
	return names;
}

void node_lines_query(struct node_lines *list, const struct cli *c, const char *node,
                      const json_t *filter)
{
	char *text = json_dumps(filter, JSON_COMPACT);
	const struct term *argument = NULL;
	const struct remote_call call = {.node = node,
	                                 .module = list->module,
	                                 .function = list->function,
	                                 .args = &argument,
	                                 .n_args = 1,
	                                 .timeout_ms = list->timeout_ms};
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);

	if (text != NULL)
		argument = term_binary(&arena, text, strlen(text));
	if (text != NULL && remote_call_once(c, &call, &list->text) == ST_OK)
		list->responded++;
	else
		(void)json_array_append_new(list->unreachable, json_text(node));
	free(text);
}

static int compare_lines(const void *a, const void *b)
{
	const struct bytes_view *x = a;
	const struct bytes_view *y = b;

	return memcmp(x->at, y->at, x->len < y->len ? x->len : y->len);
}

bool node_lines_sort(struct node_lines *list, size_t limit)
{
	size_t count = 0;
	size_t start = 0;

	for (size_t i = 0; i < list->text.len; i++)
		count += list->text.base[i] == '\n';
	list->lines = calloc(count + 1, sizeof *list->lines);
	if (list->lines == NULL)
		return false;
	for (size_t i = 0; i < list->text.len; i++) {
		if (list->text.base[i] != '\n')
			continue;
		list->lines[list->n++] = (struct bytes_view){list->text.base + start, i - start};
		start = i + 1;
	}
	qsort(list->lines, list->n, sizeof *list->lines, compare_lines);
	list->first = list->n > limit ? list->n - limit : 0;
	return true;
}

void node_lines_add_gap(json_t *gaps, const char *why)
{
	if (why != NULL && !json_has_str(gaps, why))
		(void)json_array_append_new(gaps, json_text(why));
}

void node_lines_report_gaps(const json_t *gaps, const char *records)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < json_array_size(gaps); i++) {
		buf_printf(&text, "erlmcp-admin: some %s may be missing: ", records);
		printable_text(&text, json_string_value(json_array_get(gaps, i)));
		buf_u8(&text, '\n');
	}
	if (text.len > 0 && buf_text(&text) != NULL)
		(void)fputs(buf_text(&text), stderr);
}

json_t *node_lines_parse_time(const char *flag, const char *value)
{
	char since[TIMESTAMP_SIZE];
	int64_t unix_ms;

	if (timestamp_parse(value, &unix_ms) || cli_parse_since(value, &unix_ms)) {
		timestamp_format(unix_ms, since);
		return json_string(since);
	}
	(void)fprintf(stderr,
	              "erlmcp-admin: %s %s: expected a time: 5m, 2h, 1d, 03:10, 2026-11-22 or "
	              "2026-11-22T03:10:00 (UTC)\n",
	              flag, value);
	return NULL;
}

json_t *node_lines_parse_number(const char *flag, const char *value, int min, int max)
{
	char *end;
	const long long number = strtoll(value, &end, 10);

	if (end != value && *end == '\0' && number >= min && number <= max)
		return json_integer(number);
	(void)fprintf(stderr, "erlmcp-admin: %s %s: expected a number from %d to %d\n", flag, value,
	              min, max);
	return NULL;
}
