#include "node/cli/text_table.h"

#include <uniwidth.h>

#include "lib/base/alloc.h"
#include "lib/base/printable.h"
#include "node/cli/format.h"

/* The cells are in reading order, so one in column 0, or a note, starts a line. */
struct text_table_cell {
	char *text;        /* escaped; owned */
	const char *color; /* or NULL */
	int width;         /* on a terminal */
	int column;
	bool is_note;
};

void text_table_close(struct text_table *table)
{
	for (size_t i = 0; i < table->n_cells; i++)
		free(table->cells[i].text);
	free(table->cells);
}

static struct text_table_cell *add_cell(struct text_table *table, const char *text)
{
	AUTO_BUF escaped = buf_with_limit(SIZE_MAX);
	struct text_table_cell *cell;

	if (table->n_cells == table->capacity) {
		table->capacity = 2 * table->capacity + TEXT_TABLE_COLUMNS_MAX;
		table->cells = xreallocarray(table->cells, table->capacity, sizeof *cell);
	}
	printable_text(&escaped, text == NULL || text[0] == '\0' ? "-" : text);
	cell = &table->cells[table->n_cells++];
	*cell = (struct text_table_cell){
	    .text = xstrdup(buf_text(&escaped) == NULL ? "?" : buf_text(&escaped))};
	cell->width = u8_strwidth((const uint8_t *)cell->text, "UTF-8");
	return cell;
}

void text_table_add_colored(struct text_table *table, const char *color, const char *text)
{
	struct text_table_cell *cell = add_cell(table, text);

	assert(table->next_column < TEXT_TABLE_COLUMNS_MAX);
	cell->column = table->next_column++;
	cell->color = color;
}

void text_table_add_cell(struct text_table *table, const char *text)
{
	text_table_add_colored(table, NULL, text);
}

void text_table_add_cellf(struct text_table *table, const char *fmt, ...)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	va_list args;

	va_start(args, fmt);
	buf_vprintf(&text, fmt, args);
	va_end(args);
	text_table_add_cell(table, buf_text(&text));
}

void text_table_add_row_of(struct text_table *table, const char *const *texts, size_t n)
{
	table->next_column = 0;
	for (size_t i = 0; i < n; i++)
		text_table_add_cell(table, texts[i]);
}

void text_table_add_note(struct text_table *table, const char *text)
{
	add_cell(table, text)->is_note = true;
}

static void measure_columns(const struct text_table *table, int ret[TEXT_TABLE_COLUMNS_MAX])
{
	const int width_max = table->width_max != 0 ? table->width_max : TEXT_TABLE_WIDTH_MAX;

	memcpy(ret, table->min_widths, sizeof table->min_widths);
	for (size_t i = 0; i < table->n_cells; i++) {
		const struct text_table_cell *cell = &table->cells[i];

		if (!cell->is_note && cell->width > ret[cell->column] && cell->width <= width_max)
			ret[cell->column] = cell->width;
	}
}

void text_table_format(const struct text_table *table, struct buf *b)
{
	const int gap = table->is_compact ? 1 : 2;
	int widths[TEXT_TABLE_COLUMNS_MAX];
	int spaces = 0; /* due before the next cell of the line */

	measure_columns(table, widths);
	for (size_t i = 0; i < table->n_cells; i++) {
		const struct text_table_cell *cell = &table->cells[i];
		const struct formatter out = {.out = b,
		                              .color = table->has_color && cell->color != NULL};
		const int width = widths[cell->column];
		const int padding = width > cell->width ? width - cell->width : 0;
		const bool is_right_aligned = table->is_right_aligned[cell->column];

		if (cell->column == 0)
			spaces = table->indent;
		if (cell->is_note)
			spaces += width + gap;
		else if (is_right_aligned)
			spaces += padding;
		buf_printf(b, "%*s", spaces, "");
		format_colored(&out, cell->color, cell->text);
		spaces = is_right_aligned ? gap : padding + gap;
		if (i + 1 == table->n_cells || table->cells[i + 1].column == 0)
			buf_u8(b, '\n');
	}
}

void text_table_print(const struct text_table *table)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	text_table_format(table, &text);
	if (buf_text(&text) == NULL)
		abort_for_lack_of_memory();
	(void)fputs(buf_text(&text), stdout);
}

void list_cut_describe(const struct list_cut *cut, struct buf *b)
{
	buf_printf(b, "there are more %s than the %zu listed", cut->items, cut->shown);
	if (cut->option != NULL)
		buf_printf(b, "; continue with %s", cut->option);
	if (cut->value != NULL)
		buf_printf(b, " %s", cut->value);
}

void list_cut_report(const struct list_cut *cut)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	list_cut_describe(cut, &text);
	if (buf_text(&text) == NULL)
		abort_for_lack_of_memory();
	(void)fflush(stdout);
	(void)fprintf(stderr, "erlmcp-admin: %s\n", buf_text(&text));
}

json_t *list_cut_encode(const struct list_cut *cut)
{
	return json_pack("{s:I, s:[s*, s*]}", "shown", (json_int_t)cut->shown, "continue_with",
	                 cut->option, cut->value);
}
