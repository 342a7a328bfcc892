/* First pass of the pretty-printer (~p): build a layout tree with the width of every subterm. */
#include "erlang/term/measure.h"

#include <string.h>

#include "erlang/term/limits.h"
#include "erlang/term/print.h"
#include "erlang/term/repr.h"
#include "lib/base/utf8.h"

/* NOLINTBEGIN(misc-no-recursion): recursion is bounded by TERM_DEPTH_MAX */

/* Characters of a printable binary that ~P shows per level of the depth limit. */
enum { STRING_CHARS_PER_DEPTH = 4 };

static bool measure_subterm(struct measurer *m, const struct term *t, unsigned depth,
                            struct layout_node *ret);

static long count_utf8_chars(const char *text, size_t len)
{
	long n = 0;

	for (size_t i = 0; i < len; i++)
		n += ((uint8_t)text[i] & 0xc0) != 0x80;
	return n;
}

/* Initialize a leaf node with a copy of m->text. Returns false if out of memory. */
static bool init_text_node(struct measurer *m, enum layout_shape shape, struct layout_node *ret)
{
	ret->shape = shape;
	ret->len = m->text.len;
	if (buf_status(&m->text) != ST_OK)
		return false;
	ret->text = arena_copy(&m->scratch, m->text.base, m->text.len);
	if (ret->text == NULL)
		return false;
	ret->width = count_utf8_chars(ret->text, ret->len);
	return true;
}

static bool init_literal_node(const char *text, struct layout_node *ret)
{
	ret->shape = SHAPE_TEXT;
	ret->text = text;
	ret->len = strlen(text);
	ret->width = (long)ret->len;
	return true;
}

static bool list_is_text(const struct term *t)
{
	if (term_length(t) < 1)
		return false;
	for (; t->type == TERM_CONS; t = t->cons.tail) {
		const struct term *c = t->cons.head;

		if (c->type != TERM_INT || c->integer < 0 || c->integer > 0xff ||
		    !print_is_printable((uint32_t)c->integer))
			return false;
	}
	return true;
}

static bool measure_string(struct measurer *m, const struct term *t, struct layout_node *ret)
{
	buf_u8(&m->text, '"');
	for (; t->type == TERM_CONS; t = t->cons.tail)
		print_char(&m->text, (uint32_t)t->cons.head->integer, '"', false);
	buf_u8(&m->text, '"');
	return init_text_node(m, SHAPE_TEXT, ret);
}

static bool alloc_children(struct measurer *m, size_t n, struct layout_node *ret,
                           struct layout_node **ret_children)
{
	struct layout_node *children = arena_alloc(&m->scratch, (n + 1) * sizeof *children);

	ret->children = children;
	ret->n = n;
	*ret_children = children;
	return children != NULL;
}

static unsigned reduce_depth(unsigned depth, size_t by)
{
	return depth == 0 ? 0 : (unsigned)(depth - by);
}

static void sum_width(struct layout_node *node, long brackets)
{
	node->width = brackets + (node->n > 0 ? (long)node->n - 1 : 0);
	for (size_t i = 0; i < node->n; i++)
		node->width += node->children[i].width;
}

static bool measure_list(struct measurer *m, const struct term *t, unsigned depth,
                         struct layout_node *ret)
{
	struct layout_node *children;
	size_t n = 0;

	for (const struct term *l = t;; l = l->cons.tail) {
		if (l->type == TERM_CONS) {
			n++;
			continue;
		}
		ret->improper = l->type != TERM_NIL;
		n += ret->improper;
		break;
	}
	if (depth > 0 && n >= depth) {
		n = depth;
		ret->truncated = true;
	}
	ret->shape = SHAPE_LIST;
	if (!alloc_children(m, n, ret, &children))
		return false;
	for (size_t i = 0; i < n; i++) {
		if (ret->truncated && i + 1 == n)
			(void)init_literal_node("...", &children[i]);
		else if (!measure_subterm(m, t->type == TERM_CONS ? t->cons.head : t,
		                          reduce_depth(depth, i + 1), &children[i]))
			return false;
		t = t->type == TERM_CONS ? t->cons.tail : t;
	}
	if (ret->truncated)
		ret->improper = true;
	sum_width(ret, 2);
	return true;
}

static bool measure_tuple(struct measurer *m, const struct term *t, unsigned depth,
                          struct layout_node *ret)
{
	struct layout_node *children;
	size_t shown = t->tuple.n;

	if (depth == 1)
		return init_literal_node("{...}", ret);
	if (depth > 0 && shown >= depth) {
		shown = depth;
		ret->truncated = true;
	}
	ret->shape =
	    t->tuple.n > 1 && t->tuple.items[0]->type == TERM_ATOM ? SHAPE_TAGGED : SHAPE_TUPLE;
	if (!alloc_children(m, shown, ret, &children))
		return false;
	for (size_t i = 0; i < shown; i++) {
		if (ret->truncated && i + 1 == shown)
			(void)init_literal_node("...", &children[i]);
		else if (!measure_subterm(m, t->tuple.items[i], reduce_depth(depth, i + 1),
		                          &children[i]))
			return false;
	}
	sum_width(ret, 2);
	return true;
}

static bool measure_pair(struct measurer *m, const struct term *key, const struct term *value,
                         unsigned depth, struct layout_node *ret)
{
	struct layout_node *children;

	ret->shape = SHAPE_PAIR;
	if (!alloc_children(m, 2, ret, &children) ||
	    !measure_subterm(m, key, depth, &children[0]) ||
	    !measure_subterm(m, value, depth, &children[1]))
		return false;
	ret->width = children[0].width + 4 + children[1].width;
	return true;
}

static bool measure_map(struct measurer *m, const struct term *t, unsigned depth,
                        struct layout_node *ret)
{
	struct layout_node *children;
	size_t shown = t->map.n;

	if (depth == 1)
		return init_literal_node("#{...}", ret);
	if (depth > 0 && shown >= depth) {
		shown = depth;
		ret->truncated = true;
	}
	ret->shape = SHAPE_MAP;
	if (!alloc_children(m, shown, ret, &children))
		return false;
	for (size_t i = 0; i < shown; i++) {
		if (ret->truncated && i + 1 == shown)
			(void)init_literal_node("...", &children[i]);
		else if (!measure_pair(m, t->map.keys[i], t->map.values[i], reduce_depth(depth, 1),
		                       &children[i]))
			return false;
	}
	sum_width(ret, 3);
	return true;
}

/* Return whether ~p prints the first len bytes of a binary as a string, which requires all of them
 * to be printable Latin-1. */
static bool bytes_are_text(const struct term_bytes *bytes, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		if (!print_is_printable(bytes->base[i]))
			return false;
	}
	return len > 0 && bytes->tail_bits == 8;
}

/* Return whether a binary is printed as <<"..."/utf8>>: valid UTF-8, all printable and not all
 * ASCII. */
static bool bytes_are_utf8(const struct term_bytes *bytes)
{
	bool multibyte = false;
	uint32_t code;

	for (size_t at = 0; at < bytes->len;) {
		size_t width = utf8_read(bytes->base + at, bytes->len - at, &code);

		if (width == 0 || !print_is_printable(code))
			return false;
		multibyte = multibyte || width > 1;
		at += width;
	}
	return multibyte && bytes->tail_bits == 8;
}

static bool measure_bytes(struct measurer *m, const struct term *t, unsigned depth,
                          struct layout_node *ret)
{
	const struct term_bytes *bytes = &t->bytes;
	size_t shown = bytes->len;
	const bool utf8 = m->options->unicode && bytes_are_utf8(bytes);
	uint32_t code;

	if (bytes->len == 0)
		return init_literal_node("<<>>", ret);
	if (depth == 1)
		return init_literal_node("<<...>>", ret);
	if (depth > 0 && shown > (size_t)STRING_CHARS_PER_DEPTH * (depth - 1))
		shown = (size_t)STRING_CHARS_PER_DEPTH * (depth - 1);
	if (!utf8 && !bytes_are_text(bytes, shown)) {
		print_bytes(&m->text, t, depth);
		return init_text_node(m, SHAPE_BYTES, ret);
	}
	buf_bytes(&m->text, "<<\"", 3);
	for (size_t at = 0; at < shown;) {
		size_t width = 1;

		code = bytes->base[at];
		if (utf8)
			width = utf8_read(bytes->base + at, bytes->len - at, &code);
		print_char(&m->text, code, '"', m->options->unicode);
		at += width;
	}
	buf_printf(&m->text, "\"%s%s>>", utf8 ? "/utf8" : "", shown < bytes->len ? "..." : "");
	return init_text_node(m, SHAPE_TEXT, ret);
}

/* Build the layout subtree for t. Recursion is bounded by TERM_DEPTH_MAX. */
static bool measure_subterm(struct measurer *m, const struct term *t, unsigned depth,
                            struct layout_node *ret)
{
	memset(ret, 0, sizeof *ret);
	buf_reset(&m->text);
	switch ((enum term_type)t->type) {
	case TERM_NIL:
		return init_literal_node("[]", ret);
	case TERM_CONS:
		if (depth != 1 && list_is_text(t))
			return measure_string(m, t, ret);
		return measure_list(m, t, depth, ret);
	case TERM_TUPLE:
		return t->tuple.n == 0 ? init_literal_node("{}", ret)
		                       : measure_tuple(m, t, depth, ret);
	case TERM_MAP:
		return t->map.n == 0 ? init_literal_node("#{}", ret)
		                     : measure_map(m, t, depth, ret);
	case TERM_BINARY:
		return measure_bytes(m, t, depth, ret);
	case TERM_INT:
	case TERM_BIG:
	case TERM_FLOAT:
	case TERM_ATOM:
	case TERM_REF:
	case TERM_FUN:
	case TERM_PORT:
	case TERM_PID:
		print_leaf(&m->text, t, m->options->unicode);
		return init_text_node(m, SHAPE_TEXT, ret);
	}
	return false;
}

void measure_init(struct measurer *m, const struct term_print_options *o)
{
	memset(m, 0, sizeof *m);
	m->options = o;
	arena_init(&m->scratch, PRINT_SCRATCH_MAX);
	buf_init(&m->text, PRINT_SCRATCH_MAX);
}

void measure_close(struct measurer *m)
{
	buf_close(&m->text);
	arena_close(&m->scratch);
}

bool measure_term(struct measurer *m, const struct term *t, struct layout_node *ret)
{
	return measure_subterm(m, t, m->options->depth, ret);
}
/* NOLINTEND(misc-no-recursion) */
