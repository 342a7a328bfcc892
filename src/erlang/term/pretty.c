/* Pretty-printer equivalent to Erlang's ~p: prints strings as text and wraps long terms.
 *
 * measure.c builds a tree with the width of every subterm, and this file lays it out. Line breaks
 * match io_lib_pretty exactly. An element stays on the current line if it fits together with the
 * closing brackets after it. A compound element starts a new line. The elements of a tagged tuple
 * are aligned after the tag, unless that would push them past the middle of the line. */
#include <assert.h>
#include <string.h>

#include "erlang/term/measure.h"

/* NOLINTBEGIN(misc-no-recursion): recursion is bounded by TERM_DEPTH_MAX */

struct printer {
	struct buf *out;
	long line_max;  /* line width in columns */
	long chars_max; /* maximum characters per line, excluding indentation */
	/* indentation of tagged tuple elements; <= 0 aligns them after the tag */
	long tag_indent;
};

static void write_unwrapped(struct printer *p, const struct layout_node *node)
{
	static const char *const open[] = {
	    [SHAPE_LIST] = "[", [SHAPE_TUPLE] = "{", [SHAPE_TAGGED] = "{", [SHAPE_MAP] = "#{"};
	const bool list = node->shape == SHAPE_LIST;

	if (node->shape == SHAPE_TEXT || node->shape == SHAPE_BYTES) {
		buf_bytes(p->out, node->text, node->len);
		return;
	}
	if (node->shape == SHAPE_PAIR) {
		write_unwrapped(p, &node->children[0]);
		buf_bytes(p->out, " => ", 4);
		write_unwrapped(p, &node->children[1]);
		return;
	}
	buf_bytes(p->out, open[node->shape], strlen(open[node->shape]));
	for (size_t i = 0; i < node->n; i++) {
		if (i > 0)
			buf_u8(p->out, list && node->improper && i + 1 == node->n ? '|' : ',');
		write_unwrapped(p, &node->children[i]);
	}
	buf_u8(p->out, list ? ']' : '}');
}

/* The output position at which the pretty-printer lays out a node. */
struct layout_pos {
	long col;       /* column of the node's first character, 1-based */
	long indent;    /* indentation of the container's continuation lines */
	long n_closing; /* number of closing brackets directly after the node */
	long width;     /* characters already on this line, excluding indentation */
};

static bool is_flat(const struct layout_node *node)
{
	if (node->shape == SHAPE_PAIR)
		return node->children[0].shape == SHAPE_TEXT &&
		       node->children[1].shape == SHAPE_TEXT;
	return node->shape == SHAPE_TEXT;
}

static bool fits_on_line(const struct printer *p, const struct layout_node *node,
                         const struct layout_pos *pos)
{
	return node->width < p->line_max - pos->col - pos->n_closing &&
	       node->width + pos->width + pos->n_closing <= p->chars_max;
}

/* Return whether another element and its leading comma fit on the current line. n_closing is the
 * number of closing brackets after it. */
static bool fits_after_comma(const struct printer *p, const struct layout_node *node,
                             const struct layout_pos *pos, long n_closing)
{
	long width = node->width + 1;

	if (!is_flat(node))
		return false;
	if (n_closing == 0)
		n_closing = 1; /* reserve a column for the trailing comma */
	return width < p->line_max - pos->col - n_closing &&
	       pos->width + width + n_closing <= p->chars_max;
}

/* Print a node with line breaks. If p->out is NULL, do a dry run instead, which returns false if
 * p->tag_indent leaves too little space. */
static bool lay_out_node(struct printer *p, const struct layout_node *node, struct layout_pos pos);

static void emit_text(struct printer *p, const char *text)
{
	if (p->out != NULL)
		buf_bytes(p->out, text, strlen(text));
}

static void emit_unwrapped(struct printer *p, const struct layout_node *node)
{
	if (p->out != NULL)
		write_unwrapped(p, node);
}

static void emit_newline(struct printer *p, long indent)
{
	uint8_t *pos;

	if (p->out == NULL)
		return;
	buf_u8(p->out, '\n');
	pos = buf_extend(p->out, (size_t)indent);
	if (pos != NULL)
		memset(pos, ' ', (size_t)indent);
}

/* Lay out key => value. *ret_used receives the columns used, or the full line width if the pair is
 * compound or was wrapped. */
static bool lay_out_pair(struct printer *p, const struct layout_node *pair, struct layout_pos pos,
                         long *ret_used)
{
	const long indent = p->tag_indent > 0 ? p->tag_indent : 4;
	struct layout_pos value = {pos.col + indent, pos.indent + indent, pos.n_closing, 0};

	*ret_used = p->line_max;
	if (fits_on_line(p, pair, &pos)) {
		emit_unwrapped(p, pair);
		if (is_flat(pair))
			*ret_used = pair->width;
		return true;
	}
	if (!lay_out_node(p, &pair->children[0], pos))
		return false;
	emit_text(p, " =>");
	emit_newline(p, value.indent);
	return lay_out_node(p, &pair->children[1], value);
}

static bool lay_out_element(struct printer *p, const struct layout_node *node,
                            struct layout_pos pos, long *ret_used)
{
	if (node->shape == SHAPE_PAIR)
		return lay_out_pair(p, node, pos, ret_used);
	if (is_flat(node) && fits_on_line(p, node, &pos)) {
		emit_unwrapped(p, node);
		*ret_used = node->width;
		return true;
	}
	*ret_used = p->line_max;
	return lay_out_node(p, node, pos);
}

/* Return the number of closing brackets directly after child i. A child that precedes "|" or "..."
 * is also treated as the last one. */
static long count_closing_brackets(const struct layout_node *node, size_t i,
                                   const struct layout_pos *pos)
{
	const size_t tail = node->truncated || (node->shape == SHAPE_LIST && node->improper);

	return i + 1 + tail >= node->n ? pos->n_closing + 1 : 0;
}

/* Lay out the children from index i on; the earlier ones have already been printed. col0 is the
 * column of elements that start a new line. */
static bool lay_out_rest(struct printer *p, const struct layout_node *node, size_t i, long col0,
                         struct layout_pos pos)
{
	const bool list = node->shape == SHAPE_LIST;

	for (; i < node->n; i++) {
		const struct layout_node *child = &node->children[i];
		const bool end = i + 1 == node->n;
		const bool bar = list && node->improper && end;
		const long n_closing = count_closing_brackets(node, i, &pos);
		struct layout_pos start;
		long used;

		emit_text(p, bar ? "|" : ",");
		if (node->truncated && end) {
			emit_unwrapped(p, child);
			return true;
		}
		if (fits_after_comma(p, child, &pos, n_closing)) {
			emit_unwrapped(p, child);
			pos.col += child->width + 1;
			pos.width += child->width + 1;
			continue;
		}
		emit_newline(p, pos.indent);
		/* As in Erlang, the dry run measures an improper tail from the current column. */
		start = (struct layout_pos){bar && p->out == NULL ? pos.col : col0, pos.indent,
		                            n_closing, 0};
		if (!lay_out_element(p, child, start, &used))
			return false;
		pos.col = col0 + used;
		pos.width = used;
	}
	return true;
}

static bool lay_out_elements(struct printer *p, const struct layout_node *node, size_t i,
                             struct layout_pos pos)
{
	const long col0 = pos.col;
	struct layout_pos first = pos;
	const bool pairs = node->shape == SHAPE_MAP;
	long used;

	assert(i < node->n);
	first.n_closing = count_closing_brackets(node, i, &pos);
	if (node->truncated && i + 1 == node->n) {
		emit_unwrapped(p, &node->children[i]);
		return true;
	}
	if (!lay_out_element(p, &node->children[i], first, &used))
		return false;
	pos.col += used;
	pos.width = pairs && p->out != NULL ? used : pos.width + used;
	return lay_out_rest(p, node, i + 1, col0, pos);
}

static bool lay_out_tagged(struct printer *p, const struct layout_node *node, struct layout_pos pos)
{
	const struct layout_node *tag = &node->children[0];
	const long tag_width = tag->width + 2;
	const bool fixed_indent = p->tag_indent > 0 && tag_width > p->tag_indent;
	const long indent = fixed_indent ? p->tag_indent : tag_width;
	const long tag_col = pos.col + tag_width;
	const long col0 = pos.col + indent;
	bool has_space;

	if (fixed_indent)
		has_space = p->chars_max + col0 <= p->line_max || col0 <= p->line_max / 2;
	else
		has_space = p->chars_max + tag_col < p->line_max || tag_col < p->line_max / 2;
	if (p->out == NULL && !has_space)
		return false;
	emit_unwrapped(p, tag);
	pos.indent += indent;
	pos.col = tag_col;
	pos.width += tag->width;
	if (fixed_indent)
		return lay_out_rest(p, node, 1, col0, pos);
	emit_text(p, ",");
	pos.width++;
	return lay_out_elements(p, node, 1, pos);
}

/* Print a binary as <<1,2,3>>, wrapping lines only between bytes. */
static void lay_out_bytes(struct printer *p, const struct layout_node *node, struct layout_pos pos)
{
	long columns = p->line_max - (pos.col + 2);
	const char *text = node->text + 2;
	const char *end = node->text + node->len - 2;
	long left;

	if (p->out == NULL)
		return;
	if (columns > p->chars_max - 4 - pos.width)
		columns = p->chars_max - 4 - pos.width;
	columns = columns - pos.n_closing < 8 ? 8 : columns - pos.n_closing;
	left = columns;
	emit_text(p, "<<");
	while (text < end) {
		const char *comma = memchr(text, ',', (size_t)(end - text));
		const long len = (long)((comma == NULL ? end : comma + 1) - text);

		if (len > left) {
			emit_newline(p, pos.indent + 2);
			left = columns;
		}
		buf_bytes(p->out, text, (size_t)len);
		left -= len;
		text += len;
	}
	emit_text(p, ">>");
}

/* Recursion is bounded by TERM_DEPTH_MAX. */
static bool lay_out_node(struct printer *p, const struct layout_node *node, struct layout_pos pos)
{
	const long open = node->shape == SHAPE_MAP ? 2 : 1;
	const bool list = node->shape == SHAPE_LIST;
	const char *brace = node->shape == SHAPE_MAP ? "#{" : "{";
	bool ok;

	if (node->shape == SHAPE_TEXT || fits_on_line(p, node, &pos)) {
		emit_unwrapped(p, node);
		return true;
	}
	if (node->shape == SHAPE_BYTES) {
		lay_out_bytes(p, node, pos);
		return true;
	}
	emit_text(p, list ? "[" : brace);
	pos.width += 1;
	if (node->shape == SHAPE_TAGGED) {
		ok = lay_out_tagged(p, node, pos);
	} else {
		pos.col += open;
		pos.indent += open;
		pos.width += p->out == NULL && node->shape == SHAPE_MAP;
		ok = lay_out_elements(p, node, 0, pos);
	}
	emit_text(p, list ? "]" : "}");
	return ok;
}

/* Choose the indentation for tagged tuples: aligned after the tag (-1) if the whole term fits that
 * way, otherwise 4 columns, or 1 as a last resort. */
static long choose_indent(struct printer *p, const struct layout_node *root, struct layout_pos pos)
{
	struct buf *out = p->out;
	long chosen = 1;

	p->out = NULL;
	p->tag_indent = -1;
	if (lay_out_node(p, root, pos)) {
		chosen = -1;
	} else {
		p->tag_indent = 4;
		if (lay_out_node(p, root, pos))
			chosen = 4;
	}
	p->out = out;
	return chosen;
}

static void print_nodes(struct printer *p, const struct layout_node *root, long column)
{
	struct layout_pos pos = {column, column - 1, 0, 0};

	p->chars_max = root->width;
	if (p->line_max == 0 || root->width < p->line_max - column || root->shape == SHAPE_TEXT) {
		write_unwrapped(p, root);
		return;
	}
	p->tag_indent = choose_indent(p, root, pos);
	(void)lay_out_node(p, root, pos);
}

void term_print_with(struct buf *b, const struct term *t, const struct term_print_options *o)
{
	struct printer p = {.out = b, .line_max = (long)o->width};
	struct measurer m;
	struct layout_node root;

	measure_init(&m, o);
	if (measure_term(&m, t, &root))
		print_nodes(&p, &root, o->column > 0 ? (long)o->column : 1);
	else if (b->st == ST_OK)
		b->st = ST_LIMIT;
	measure_close(&m);
}

void term_print_pretty(struct buf *b, const struct term *t, unsigned column_max)
{
	const struct term_print_options o = {.column = 1, .width = column_max};

	term_print_with(b, t, &o);
}
/* NOLINTEND(misc-no-recursion) */
