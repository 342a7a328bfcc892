#include "node/feature/revisions/display.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "node/cli/cli.h"

enum { REPORT_WIDTH = 100, CONTINUATION_INDENT = 4 };

static void print_history_entry(const json_t *entry)
{
	static const char *const changed[] = {"-", "servers", "rules", "servers,rules"};
	const long long number = json_get_int(entry, "number");
	AUTO_BUF by = buf_with_limit(SIZE_MAX);
	char time[TIMESTAMP_SIZE];

	timestamp_format(json_get_int(entry, "time_ms"), time);
	printable_text(&by, json_get_str(entry, "author"));
	buf_printf(&by, "%s", by.len == 0 ? "" : " via ");
	printable_text(&by, json_get_str(entry, "via"));
	if (json_get_int(entry, "rollback_to") != 0)
		buf_printf(&by, ", rollback to %lld", json_get_int(entry, "rollback_to"));
	if (json_get_bool(entry, "forced"))
		buf_printf(&by, ", forced");
	if (json_opt_str(entry, "message") != NULL) {
		buf_printf(&by, "\n%10s", "");
		printable_text(&by, json_get_str(entry, "message"));
	}
	(void)printf("%-8lld  %s  %-13s  %s\n", number, time,
	             changed[(json_get_int(entry, "servers") == number) +
	                     2 * (json_get_int(entry, "rules") == number)],
	             buf_text(&by) == NULL ? "?" : buf_text(&by));
}

void revisions_print_history(const json_t *history, bool as_json)
{
	if (as_json) {
		(void)json_dumpf(history, stdout, JSON_COMPACT | JSON_ENSURE_ASCII);
		(void)printf("\n");
		return;
	}
	(void)puts(json_array_size(history) == 0
	               ? "There are no revisions: each node serves its own files."
	               : "REVISION  TIME                      CHANGED        BY");
	for (size_t i = 0; i < json_array_size(history); i++)
		print_history_entry(json_array_get(history, i));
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

void revisions_print_report(const char *report)
{
	const bool is_terminal = isatty(STDOUT_FILENO) != 0;

	while (*report != '\0') {
		const size_t len = strcspn(report, "\n");
		const bool wraps = is_terminal || !text_starts_with(report, "warning: ");

		print_wrapped_line(report, len, wraps ? REPORT_WIDTH : len);
		report += len + strspn(report + len, "\n");
	}
}
