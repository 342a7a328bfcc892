#include "node/cli/node_lines.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/since.h"
#include "node/cli/survey.h"

enum { DAY_MS = 86400000 };

void node_lines_init(struct node_lines *list)
{
	*list = (struct node_lines){.unreachable = json_array()};
	buf_init(&list->text, SIZE_MAX);
}

void node_lines_close(struct node_lines *list)
{
	json_decref(list->unreachable);
	free(list->lines);
	buf_close(&list->text);
}

void node_lines_add(struct node_lines *list, const struct survey *survey)
{
	SURVEY_EACH (member, survey) {
		if (member->is_skipped)
			continue;
		buf_bytes(&list->text, member->reply.base, member->reply.len);
		if (member->outcome == SURVEY_REPLIED)
			list->responded++;
		else if (!json_has_str(list->unreachable, member->name))
			(void)json_array_append_new(list->unreachable, json_text(member->name));
	}
}

static int compare_lines(const void *a, const void *b)
{
	const struct bytes_view *x = a;
	const struct bytes_view *y = b;

	return memcmp(x->at, y->at, x->len < y->len ? x->len : y->len);
}

void node_lines_sort(struct node_lines *list)
{
	size_t count = 0;
	size_t start = 0;

	for (size_t i = 0; i < list->text.len; i++)
		count += list->text.base[i] == '\n';
	free(list->lines);
	list->n = list->first = 0;
	list->lines = xcalloc(count + 1, sizeof *list->lines);
	for (size_t i = 0; i < list->text.len; i++) {
		if (list->text.base[i] != '\n')
			continue;
		list->lines[list->n++] = (struct bytes_view){list->text.base + start, i - start};
		start = i + 1;
	}
	qsort(list->lines, list->n, sizeof *list->lines, compare_lines);
	list->end = list->n;
}

void node_lines_select(struct node_lines *list, size_t skip, size_t limit)
{
	list->end = list->n > skip ? list->n - skip : 0;
	list->first = list->end > limit ? list->end - limit : 0;
}

int64_t node_lines_time(const struct node_lines *list, size_t i)
{
	const size_t offset = strlen("{\"time\":\"");
	char time[TIMESTAMP_SIZE] = "";
	int64_t unix_ms;

	if (list->lines[i].len >= offset + sizeof time)
		memcpy(time, list->lines[i].at + offset, sizeof time - 1);
	return timestamp_parse(time, &unix_ms) ? unix_ms : 0;
}

struct list_cut node_lines_cut(struct node_lines *list, const char *items)
{
	const int64_t oldest_ms = node_lines_time(list, list->first);
	char time[TIMESTAMP_SIZE];
	size_t skip = 0;

	if (list->first > 0 && node_lines_time(list, list->first - 1) == oldest_ms) {
		while (list->first + skip < list->n &&
		       node_lines_time(list, list->first + skip) == oldest_ms)
			skip++;
		timestamp_format(oldest_ms + 1, time);
		(void)snprintf(list->continuation, sizeof list->continuation, "%s~%zu", time, skip);
	} else {
		timestamp_format(oldest_ms, list->continuation);
	}
	return (struct list_cut){items, list->end - list->first, "--until", list->continuation};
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

json_t *node_lines_parse_until(const char *value, size_t *ret_skip)
{
	const char *tilde = ret_skip == NULL ? NULL : strchr(value, '~');
	char time[TIMESTAMP_SIZE];
	int64_t unix_ms;

	if (ret_skip != NULL)
		*ret_skip = 0;
	if (tilde != NULL && tilde - value == TIMESTAMP_SIZE - 1) {
		json_auto_t *skip =
		    node_lines_parse_number("--until TIME~", tilde + 1, 1, NODE_LINES_LIMIT_MAX);

		*ret_skip = (size_t)json_integer_value(skip);
		(void)snprintf(time, sizeof time, "%.*s", TIMESTAMP_SIZE - 1, value);
		return skip == NULL ? NULL : node_lines_parse_time("--until", time);
	}
	if (!cli_parse_date(value, &unix_ms))
		return node_lines_parse_time("--until", value);
	timestamp_format(unix_ms + DAY_MS, time);
	return json_string(time);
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
