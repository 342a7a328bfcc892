#include "node/feature/audit/usage_format.h"

#include <ctype.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/text_table.h"
#include "node/feature/audit/usage_sums.h"

/* The columns that follow those of enum usage_key. */
enum { USERS = USAGE_KEYS, CALLS, ERRORS, DENIED, LAST_USE, COLUMNS };

static const struct {
	const char *name;
	const char *title;
} columns[COLUMNS] = {{"user", "USER"},     {"upstream", "UPSTREAM"}, {"tool", "TOOL"},
                      {"users", "USERS"},   {"calls", "CALLS"},       {"errors", "ERRORS"},
                      {"denied", "DENIED"}, {"last_use", "LAST USE"}};

static bool has_column(const struct usage_sums *sums, size_t column)
{
	if (column < USAGE_KEYS)
		return sums->by[column];
	return column != USERS || !sums->by[USAGE_USER];
}

static json_t *encode_time(int64_t unix_ms)
{
	char time[TIMESTAMP_SIZE];

	if (unix_ms == 0)
		return json_null();
	timestamp_format(unix_ms, time);
	return json_string(time);
}

/* Return a new string, integer or null. */
static json_t *encode_cell(const struct usage_sum *sum, size_t column)
{
	const json_int_t counts[COLUMNS] = {[USERS] = sum->users,
	                                    [CALLS] = sum->calls,
	                                    [ERRORS] = sum->errors,
	                                    [DENIED] = sum->denied};

	if (column < USAGE_KEYS)
		return json_text_or_null(sum->names[column]);
	if (column == LAST_USE)
		return encode_time(sum->last_use_ms);
	return json_integer(counts[column]);
}

json_t *usage_format_json(const struct usage_sums *sums)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < sums->n; i++) {
		json_t *row = json_object();

		for (size_t column = 0; column < COLUMNS; column++) {
			if (has_column(sums, column))
				(void)json_object_set_new(row, columns[column].name,
				                          encode_cell(&sums->rows[i], column));
		}
		(void)json_array_append_new(rows, row);
	}
	return rows;
}

/* --- Table ----------------------------------------------------------------------------------- */

static void add_table_cell(struct text_table *table, const struct usage_sum *sum, size_t column)
{
	json_auto_t *cell = encode_cell(sum, column);

	if (json_is_integer(cell))
		text_table_add_cellf(table, "%lld", json_integer_value(cell));
	else if (json_is_null(cell) && column == USAGE_USER)
		text_table_add_cell(table, "(anonymous or mcp_token)");
	else
		text_table_add_cell(table, json_string_value(cell));
}

void usage_format_table(const struct usage_sums *sums, struct buf *b)
{
	AUTO_TEXT_TABLE table = {0};

	for (size_t i = 0; i <= sums->n; i++) {
		text_table_add_row_of(&table, NULL, 0);
		for (size_t column = 0; column < COLUMNS; column++) {
			if (!has_column(sums, column))
				continue;
			if (i == 0)
				text_table_add_cell(&table, columns[column].title);
			else
				add_table_cell(&table, &sums->rows[i - 1], column);
		}
	}
	text_table_format(&table, b);
}

/* --- CSV ------------------------------------------------------------------------------------- */

/* Clients choose the names of tools, and a spreadsheet evaluates even a quoted cell that starts
 * like a formula (CWE-1236). An apostrophe prevents that. Spreadsheets in some locales split at
 * semicolons and then misread the quotes, so a cell can also start after one of those. */
static void put_csv_text(struct buf *b, const char *text)
{
	AUTO_BUF printable = buf_with_limit(SIZE_MAX);
	bool may_start_cell = true;

	printable_text(&printable, text);
	buf_u8(b, '"');
	for (size_t i = 0; i < printable.len; i++) {
		const uint8_t c = printable.base[i];

		if (may_start_cell && !isalnum(c))
			buf_u8(b, '\'');
		if (c == '"')
			buf_u8(b, '"');
		buf_u8(b, c);
		may_start_cell = c == ';';
	}
	buf_u8(b, '"');
}

static void put_csv_cell(struct buf *b, const struct usage_sum *sum, size_t column)
{
	json_auto_t *cell = encode_cell(sum, column);

	if (json_is_integer(cell))
		buf_printf(b, "%lld", json_integer_value(cell));
	else if (json_is_string(cell))
		put_csv_text(b, json_string_value(cell));
}

/* Append the cells of a sum, or the header if sum is NULL. */
static void put_csv_line(struct buf *b, const struct usage_sums *sums, const struct usage_sum *sum)
{
	for (size_t column = 0; column < COLUMNS; column++) {
		if (!has_column(sums, column))
			continue;
		if (sum == NULL)
			buf_printf(b, "%s", columns[column].name);
		else
			put_csv_cell(b, sum, column);
		buf_u8(b, column + 1 == COLUMNS ? '\n' : ',');
	}
}

void usage_format_csv(const struct usage_sums *sums, struct buf *b)
{
	put_csv_line(b, sums, NULL);
	for (size_t i = 0; i < sums->n; i++)
		put_csv_line(b, sums, &sums->rows[i]);
}
