/* The tables that commands print, and the notice that a list is incomplete.
 *
 *     AUTO_TEXT_TABLE table = {.is_right_aligned = {[1] = true}};
 *
 *     text_table_add_row(&table, "USER", "CALLS");
 *     text_table_add_row(&table, name);
 *     text_table_add_cellf(&table, "%lld", calls);
 *     text_table_print(&table);
 *
 * Headings are an ordinary row, and rows may differ in length. Each column is as wide as its widest
 * cell appears on a terminal. A cell that is wider than TEXT_TABLE_WIDTH_MAX is printed whole, but
 * only shifts the rest of its own row. */
#ifndef NODE_CLI_TEXT_TABLE_H
#define NODE_CLI_TEXT_TABLE_H

#include "lib/base/array.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"

enum { TEXT_TABLE_COLUMNS_MAX = 20, TEXT_TABLE_WIDTH_MAX = 48 };

/* A table starts as zeros, apart from any of the fields that choose its layout. */
struct text_table {
	int indent;      /* spaces before each line */
	bool is_compact; /* one space between columns instead of two */
	bool has_color;  /* otherwise, the colors of cells are ignored */
	int width_max;   /* if not 0, replaces TEXT_TABLE_WIDTH_MAX, as for the names of nodes */
	int min_widths[TEXT_TABLE_COLUMNS_MAX];
	bool is_right_aligned[TEXT_TABLE_COLUMNS_MAX];

	size_t n_cells; /* read-only; the rest is private */
	struct text_table_cell *cells;
	size_t capacity;
	int next_column;
};

/* Free the cells. */
void text_table_close(struct text_table *table);

/* Declare a table that is closed when it goes out of scope. */
#define AUTO_TEXT_TABLE __attribute__((cleanup(text_table_close))) struct text_table

/* Start a row, and add the n texts, of which there may be none, as text_table_add_cell() does. */
void text_table_add_row_of(struct text_table *table, const char *const *texts, size_t n);
/* Start a row with one or more cells.
 * NOLINTNEXTLINE(readability-identifier-naming): it is used like a function */
#define text_table_add_row(table, ...)                                   \
	text_table_add_row_of(table, (const char *const[]){__VA_ARGS__}, \
	                      ARRAY_LEN(((const char *const[]){__VA_ARGS__})))

/* Add a copy of text to the last row, escaped by printable_text(). NULL and "" are shown as "-". A
 * row has at most TEXT_TABLE_COLUMNS_MAX cells. */
void text_table_add_cell(struct text_table *table, const char *text);
/* Like text_table_add_cell(), with the format of printf(). */
void text_table_add_cellf(struct text_table *table, const char *fmt, ...) PRINTF(2, 3);
/* Like text_table_add_cell(), in a color as for format_colored(). The color is borrowed. */
void text_table_add_colored(struct text_table *table, const char *color, const char *text);
/* Add a line below the last row. It starts at the second column, and widens no column. */
void text_table_add_note(struct text_table *table, const char *text);

/* Append the table's lines to b. None of them ends with padding. */
void text_table_format(const struct text_table *table, struct buf *b);
/* Write the table's lines to stdout. */
void text_table_print(const struct text_table *table);

/* Describes a list that a limit has cut. All strings are borrowed. */
struct list_cut {
	const char *items;  /* what the list has, in the plural, such as "calls" */
	size_t shown;       /* how many of them it has */
	const char *option; /* what lists the others: an option, a command, or NULL */
	const char *value;  /* of that option, or NULL */
};

/* Append a sentence to b, without a line break, that says that the list is cut and how to continue
 * it. For a list within a page. */
void list_cut_describe(const struct list_cut *cut, struct buf *b);
/* Print that sentence on stderr, after flushing stdout. Call it for every form of output, including
 * JSON and CSV. A cut does not change the exit code. */
void list_cut_report(const struct list_cut *cut);
/* Return the new value of the field "cut", which a JSON object has if its list is cut:
 * {"shown": 50, "continue_with": ["--until", "..."]}. Without an option, the array is empty. */
json_t *list_cut_encode(const struct list_cut *cut);

#endif
