/* Layout tree for the pretty-printer (~p), which records the single-line width of every subterm. */
#ifndef ERLANG_TERM_MEASURE_H
#define ERLANG_TERM_MEASURE_H

#include "erlang/term/term.h"

/* Kind of a subterm in the Erlang pretty-printer's layout tree, which determines how it may be
 * split across lines. */
enum layout_shape {
	SHAPE_TEXT,  /* never split across lines */
	SHAPE_BYTES, /* <<1,2,3>>; may wrap after a comma */
	SHAPE_LIST,
	SHAPE_TUPLE,  /* {1,a} */
	SHAPE_TAGGED, /* tuple that starts with an atom: {a,1} */
	SHAPE_MAP,
	SHAPE_PAIR, /* key => value; has two children */
};

/* One subterm in the pretty-printer's layout tree. */
struct layout_node {
	enum layout_shape shape;
	bool improper;  /* SHAPE_LIST: the last child follows a "|" */
	bool truncated; /* the last child is "..." */
	size_t n;       /* number of children */
	long width;     /* width in characters if printed on one line */
	const struct layout_node *children;
	const char *text; /* UTF-8 text of SHAPE_TEXT and SHAPE_BYTES */
	size_t len;       /* length of text in bytes */
};

/* State for building the pretty-printer's layout tree, which records the single-line width of each
 * subterm of an Erlang term. */
struct measurer {
	const struct term_print_options *options;
	struct arena scratch; /* owns the layout nodes */
	struct buf text;      /* text of the current leaf */
};

/* Initialize the state with which the pretty-printer measures the printed width of Erlang terms.
 * The options are borrowed and must outlive m. Release it with measure_close(). */
void measure_init(struct measurer *m, const struct term_print_options *o);

/* Free the pretty-printer's scratch memory in m, which invalidates all layout trees that
 * measure_term() built with it. */
void measure_close(struct measurer *m);

/* Build the pretty-printer's layout tree for t, with its root in *ret. The tree is valid until
 * measure_close(). Returns false if scratch memory is exhausted. */
bool measure_term(struct measurer *m, const struct term *t, struct layout_node *ret);

#endif
