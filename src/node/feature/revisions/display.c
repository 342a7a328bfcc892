#include "node/feature/revisions/display.h"

#include <stdio.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/cli.h"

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
