#include "node/feature/revisions/display.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "node/cli/cli.h"
#include "node/cli/text_table.h"

enum { REPORT_WIDTH = 100, CONTINUATION_INDENT = 4 };

static void add_history_row(struct text_table *table, const json_t *entry)
{
	static const char *const changed[] = {"-", "servers", "rules", "servers,rules"};
	const long long number = json_get_int(entry, "number");
	const char *author = json_get_str(entry, "author");
	AUTO_BUF by = buf_with_limit(SIZE_MAX);
	char time[TIMESTAMP_SIZE];

	timestamp_format(json_get_int(entry, "time_ms"), time);
	buf_printf(&by, "%s%s%s", author, author[0] == '\0' ? "" : " via ",
	           json_get_str(entry, "via"));
	if (json_get_int(entry, "rollback_to") != 0)
		buf_printf(&by, ", rollback to %lld", json_get_int(entry, "rollback_to"));
	if (json_get_bool(entry, "forced"))
		buf_printf(&by, ", forced");
	text_table_add_row_of(table, NULL, 0);
	text_table_add_cellf(table, "%lld", number);
	text_table_add_cell(table, time);
	text_table_add_cell(table, changed[(json_get_int(entry, "servers") == number) +
	                                   2 * (json_get_int(entry, "rules") == number)]);
	text_table_add_cell(table, buf_text(&by));
	if (json_get_str(entry, "message")[0] != '\0')
		text_table_add_note(table, json_get_str(entry, "message"));
}

void revisions_print_history(const json_t *history, bool as_json)
{
	const size_t n = json_array_size(history);
	AUTO_TEXT_TABLE table = {.min_widths = {[2] = 13}};

	if (as_json) {
		(void)json_dumpf(history, stdout, JSON_COMPACT | JSON_ENSURE_ASCII);
		(void)printf("\n");
	} else if (n == 0) {
		(void)puts("There are no revisions: each node serves its own files.");
	} else {
		text_table_add_row(&table, "REVISION", "TIME", "CHANGED", "BY");
		for (size_t i = 0; i < n; i++)
			add_history_row(&table, json_array_get(history, i));
		text_table_print(&table);
	}
	/* The cluster has dropped the earlier revisions, so only the audit log knows of them. */
	if (n > 0 && json_get_int(json_array_get(history, n - 1), "number") > 1)
		list_cut_report(&(struct list_cut){
		    .items = "revisions", .shown = n, .option = "`erlmcp-admin calls --admin`"});
}

/* Returns false if the revision has no such part. */
static bool print_part(const json_t *shown, const char *name, FILE *heading)
{
	const json_t *document = json_object_get(shown, name);
	const long long number = json_get_int(shown, "number");

	if (number == 0)
		(void)fprintf(heading, "// %s of this node, which has no revision", name);
	else
		(void)fprintf(heading, "// %s of revision %lld", name, number);
	(void)fputs(json_is_null(document) ? ": none\n" : "\n", heading);
	return !json_is_null(document) &&
	       json_dumpf(document, stdout, JSON_INDENT(2) | JSON_ENSURE_ASCII) == 0 &&
	       putchar('\n') != EOF;
}

int revisions_print_parts(const json_t *shown)
{
	const bool has_servers = json_object_get(shown, "servers") != NULL;
	const char *first_part = has_servers ? "servers" : "rules";

	if (!has_servers || json_object_get(shown, "rules") == NULL)
		return print_part(shown, first_part, stderr) ? CLI_OK : CLI_FAILED;
	(void)print_part(shown, "servers", stdout);
	(void)print_part(shown, "rules", stdout);
	return CLI_OK;
}

/* Return the offset of the space at which to break a line of len bytes, or len. A space after a
 * comma is preferred, because it keeps the items of a list whole. */
static size_t find_break(const char *line, size_t len, size_t width)
{
	if (len <= width)
		return len;
	for (size_t i = width; i > width / 2; i--) {
		if (line[i] == ' ' && line[i - 1] == ',')
			return i;
	}
	for (size_t i = width; i > CONTINUATION_INDENT; i--) {
		if (line[i] == ' ')
			return i;
	}
	return width + strcspn(line + width, " \n");
}

static void print_wrapped_line(const char *line, size_t len, size_t width)
{
	size_t indent = 0;

	for (size_t start = 0; start <= len; indent = CONTINUATION_INDENT) {
		const size_t piece = find_break(line + start, len - start, width - indent);

		(void)printf("%*s", (int)indent, "");
		(void)fwrite(line + start, 1, piece, stdout);
		(void)putchar('\n');
		start += piece + 1;
	}
}

void revisions_print_report(const json_t *result)
{
	const bool is_terminal = isatty(STDOUT_FILENO) != 0;
	const json_int_t first = json_get_int(result, "description_line");
	const json_int_t count = json_get_int(result, "description_lines");
	const char *line = json_get_str(result, "report");

	for (json_int_t i = 0; *line != '\0'; i++) {
		const size_t len = strcspn(line, "\n");
		const bool wraps = is_terminal || (i >= first && i - first < count);

		if (len > 0)
			print_wrapped_line(line, len, wraps ? REPORT_WIDTH : len);
		line += len + (line[len] == '\n');
	}
}
