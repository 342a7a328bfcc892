#include "lib/base/json_text.h"
#include "node/cli/text_table.h"
#include "testing.h"

#define TEN   "0123456789"
#define FIFTY TEN TEN TEN TEN TEN

static void assert_table(const struct text_table *table, const char *expected)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	text_table_format(table, &text);
	assert_string_equal(buf_text(&text), expected);
}

TEST(empty_table_has_no_lines)
{
	AUTO_TEXT_TABLE table = {0};

	assert_table(&table, "");
}

TEST(columns_fit_their_cells_and_lines_end_without_padding)
{
	AUTO_TEXT_TABLE table = {0};

	text_table_add_row(&table, "USER", "GROUPS", "NOTE");
	text_table_add_row(&table, "mallory", NULL, "");
	text_table_add_row(&table, "bob", "dev");
	assert_table(&table, "USER     GROUPS  NOTE\n"
	                     "mallory  -       -\n"
	                     "bob      dev\n");
}

TEST(layout_is_chosen_by_fields)
{
	AUTO_TEXT_TABLE table = {.indent = 1,
	                         .is_compact = true,
	                         .min_widths = {6, 2},
	                         .is_right_aligned = {[1] = true}};

	text_table_add_row(&table, "A", "N", "B");
	text_table_add_row_of(&table, NULL, 0);
	text_table_add_cell(&table, "x");
	text_table_add_cellf(&table, "%d", 1234);
	text_table_add_cell(&table, "y");
	assert_table(&table, " A         N B\n"
	                     " x      1234 y\n");
}

TEST(width_is_what_a_terminal_shows)
{
	AUTO_TEXT_TABLE table = {0};

	text_table_add_row(&table, "\u5c71\u7530", "wide");
	text_table_add_row(&table, "Zo\u00eb", "two bytes");
	text_table_add_row(&table, "Zoe\u0308", "combining");
	assert_table(&table, "\u5c71\u7530  wide\n"
	                     "Zo\u00eb   two bytes\n"
	                     "Zoe\u0308   combining\n");
}

TEST(cells_are_escaped)
{
	AUTO_TEXT_TABLE table = {0};

	text_table_add_row(&table, "a\n\x1b\xff", "1");
	text_table_add_row(&table, "b", "2");
	assert_table(&table, "a\\n\\x1b\\xff  1\n"
	                     "b            2\n");
}

TEST(color_has_no_width_and_is_optional)
{
	AUTO_TEXT_TABLE table = {0};

	text_table_add_row(&table, "STATE", "N");
	text_table_add_row_of(&table, NULL, 0);
	text_table_add_colored(&table, "32", "up");
	text_table_add_cell(&table, "1");
	assert_table(&table, "STATE  N\nup     1\n");
	table.has_color = true;
	assert_table(&table, "STATE  N\n\x1b[32mup\x1b[0m     1\n");
}

TEST(long_cell_and_note_widen_no_column)
{
	AUTO_TEXT_TABLE table = {0};

	text_table_add_row(&table, "ID", "N");
	text_table_add_note(&table, "a\tnote");
	text_table_add_row(&table, FIFTY, "1");
	assert_table(&table, "ID  N\n    a\\tnote\n" FIFTY "  1\n");
	table.width_max = 50;
	assert_table(&table, "ID                                                  N\n"
	                     "                                                    a\\tnote\n" FIFTY
	                     "  1\n");
}

TEST(cut_names_the_option_that_continues)
{
	json_auto_t *cut = list_cut_encode(&(struct list_cut){"calls", 50, "--until", "03:10"});
	json_auto_t *last = list_cut_encode(&(struct list_cut){.items = "calls", .shown = 1});
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	json_write(&text, json_pack("[OO]", cut, last));
	assert_string_equal(buf_text(&text),
	                    "[{\"shown\":50,\"continue_with\":[\"--until\",\"03:10\"]},"
	                    "{\"shown\":1,\"continue_with\":[]}]");
}
