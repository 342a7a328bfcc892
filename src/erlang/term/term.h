/* Erlang terms: immutable values allocated in an arena.
 *
 * Atoms are UTF-8 and have at most 255 characters (ATOM_BYTES_MAX bytes). An integer that fits in
 * an int64_t is always a TERM_INT; larger ones are TERM_BIG. Lists are cons cells that end in
 * TERM_NIL or, if improper, in any other term.
 *
 * Constructors copy text and bytes into the arena. They return NULL and mark the arena as failed if
 * it is exhausted or the result would exceed TERM_DEPTH_MAX or TERM_WEIGHT_MAX. They also return
 * NULL if a child term is NULL, so a caller can build a whole tree and check only the root.
 *
 * Accessors assert that the term has the expected type, unless documented otherwise. */
#ifndef ERLANG_TERM_TERM_H
#define ERLANG_TERM_TERM_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/arena.h"
#include "lib/base/buf.h"
#include "lib/base/status.h"

/* Limits on terms. ATOM_BYTES_MAX is Erlang's limit of 255 characters, at up to four bytes each.
 * TERM_DEPTH_MAX bounds nesting (not list length), so that printing, comparison and encoding can
 * recurse safely. TERM_WEIGHT_MAX bounds the cost of traversing a term, even one that shared
 * subterms make small in memory. */
enum { ATOM_BYTES_MAX = 1020, TERM_DEPTH_MAX = 512, TERM_WEIGHT_MAX = 1 << 22 };

/* Type of an Erlang term. TERM_INT is an integer that fits in an int64_t, and TERM_BIG any other.
 * TERM_NIL is the empty list, and TERM_CONS a nonempty one. */
enum term_type {
	TERM_INT,
	TERM_BIG,
	TERM_FLOAT,
	TERM_ATOM,
	TERM_REF,
	TERM_FUN, /* see enum term_fun_kind */
	TERM_PORT,
	TERM_PID,
	TERM_TUPLE,
	TERM_MAP,
	TERM_NIL,
	TERM_CONS,
	TERM_BINARY, /* binary or bitstring */
};

struct term;

/* A borrowed view of the contents of a binary or bitstring. */
struct term_bytes {
	const uint8_t *base;
	size_t len;         /* length in bytes, including a partial last byte */
	unsigned tail_bits; /* bits used in the last byte, 1..8; 8 for a binary */
};

/* The fields of an Erlang pid, port or reference, as in the external term format. */
struct term_node_id {
	const char *node; /* name of the originating node, NUL-terminated */
	uint32_t creation;
	uint64_t id;       /* pid and port only */
	uint32_t serial;   /* pid only */
	uint32_t words[5]; /* reference only */
	unsigned n_words;
};

/* Representation of an Erlang fun (function value), which determines the valid fields of struct
 * term_fun. */
enum term_fun_kind {
	TERM_FUN_EXPORT, /* fun module:function/arity */
	TERM_FUN_LOCAL,  /* closure created by the local evaluator */
	TERM_FUN_OPAQUE, /* closure from another node, kept in encoded form */
};

/* An Erlang fun. kind determines which fields are valid. */
struct term_fun {
	enum term_fun_kind kind;
	unsigned arity;
	const char *module;   /* module name */
	const char *function; /* EXPORT: function name */
	uint32_t index;       /* LOCAL, OPAQUE: index of the fun in its module */
	uint32_t uniq;        /* LOCAL, OPAQUE: identifies the module version */
	const void *closure;  /* LOCAL: borrowed from the evaluator */
	const uint8_t *raw;   /* OPAQUE: encoded term, including the tag byte */
	size_t raw_len;       /* OPAQUE: length of raw in bytes */
};

/* Return the type of the Erlang term t, which must not be NULL. */
enum term_type term_type(const struct term *t);

/* Return the cost of traversing t, from 1 to TERM_WEIGHT_MAX. Each subterm counts as 1, as does
 * every 32 bytes of binary data. */
uint32_t term_weight(const struct term *t);

/* Create an integer term. Returns NULL if the arena is exhausted. */
const struct term *term_int(struct arena *a, int64_t v);

/* Create a float term; v must be finite. Returns NULL if the arena is exhausted. */
const struct term *term_float(struct arena *a, double v);

/* Create an atom from a UTF-8 string of at most ATOM_BYTES_MAX bytes. Returns NULL on failure. */
const struct term *term_atom(struct arena *a, const char *text);

/* Create an atom from a copy of len bytes of UTF-8, which need not be NUL-terminated. len must not
 * exceed ATOM_BYTES_MAX. Returns NULL if the arena is exhausted. */
const struct term *term_atom_n(struct arena *a, const char *text, size_t len);

/* Return the atom true or false. Never fails. */
const struct term *term_bool(struct arena *a, bool v);

/* Create a binary from a copy of len bytes. Returns NULL on failure. */
const struct term *term_binary(struct arena *a, const void *bytes, size_t len);

/* Create an Erlang string (a list of code points) from UTF-8. Returns NULL on failure. */
const struct term *term_string(struct arena *a, const char *utf8);

/* Return the empty list. Never fails. */
const struct term *term_nil(struct arena *a);

/* Create the list cell [head | tail]. Returns NULL on failure or if either term is NULL. */
const struct term *term_cons(struct arena *a, const struct term *head, const struct term *tail);

/* Create a proper list of n items. Returns NULL on failure or if an item is NULL. */
const struct term *term_list(struct arena *a, const struct term *const items[], size_t n);

/* Create a tuple of n items. Returns NULL on failure or if an item is NULL. */
const struct term *term_tuple(struct arena *a, const struct term *const items[], size_t n);
/* Create a map of the n pairs keys[i] => values[i]. For duplicate keys, the last value wins.
 * Returns NULL on failure. */
const struct term *term_map(struct arena *a, const struct term *const keys[],
                            const struct term *const values[], size_t n);

/* Create a pid term from a copy of id. Returns NULL on failure. */
const struct term *term_pid(struct arena *a, const struct term_node_id *id);

/* Create a port term from a copy of id. Returns NULL on failure. */
const struct term *term_port(struct arena *a, const struct term_node_id *id);

/* Create a reference from a copy of id, which must have 1 to 5 words. Returns NULL on failure. */
const struct term *term_ref(struct arena *a, const struct term_node_id *id);
/* Create a bitstring from a copy of n_bits bits, clearing the unused bits of the last byte. Returns
 * NULL on failure. */
const struct term *term_bitstring(struct arena *a, const void *bytes, size_t n_bits);
/* Allocate a binary of len bytes, which the caller must fill through *ret_bytes before using the
 * term. Returns NULL on failure. */
const struct term *term_binary_new(struct arena *a, size_t len, uint8_t **ret_bytes);

/* Create a fun term from a copy of fun; the closure stays borrowed. Returns NULL on failure. */
const struct term *term_fun(struct arena *a, const struct term_fun *fun);
/* Create the list [items... | tail], which is improper unless tail is a proper list. Returns NULL
 * on failure. */
const struct term *term_list_tail(struct arena *a, const struct term *const items[], size_t n,
                                  const struct term *tail);
/* Deep-copy t into the arena. Returns NULL if the arena is exhausted. */
const struct term *term_copy(struct arena *a, const struct term *t);

/* Create the tuple {x, y}. Returns NULL on failure or if an element is NULL. */
const struct term *term_tuple2(struct arena *a, const struct term *x, const struct term *y);

/* Create the tuple {x, y, z}. Returns NULL on failure or if an element is NULL. */
const struct term *term_tuple3(struct arena *a, const struct term *x, const struct term *y,
                               const struct term *z);

/* Return the value of t, which must be a TERM_INT. */
int64_t term_int_value(const struct term *t);

/* Return the value of t, which must be a TERM_FLOAT. */
double term_float_value(const struct term *t);

/* Return the name of an atom as NUL-terminated UTF-8, valid as long as the term. */
const char *term_atom_text(const struct term *t);

/* Return whether t, which may have any type, is the atom named text. */
bool term_is_atom(const struct term *t, const char *text);

/* Return whether t, which may have any type, is the empty list or a cons cell. */
bool term_is_list(const struct term *t);

/* Return the contents of a binary or bitstring without copying them. */
struct term_bytes term_binary_bytes(const struct term *t);

/* Return the number of elements in a tuple. */
size_t term_tuple_size(const struct term *t);

/* Return the element at 0-based index i of a tuple. The index must be in range. */
const struct term *term_element(const struct term *t, size_t i);

/* Return the first element of a nonempty list. */
const struct term *term_head(const struct term *t);

/* Return the tail of a nonempty list. */
const struct term *term_tail(const struct term *t);
/* Return the length of t if it is a proper list, or -1 for any other term. */
int64_t term_length(const struct term *t);

/* Return the number of key-value pairs in a map. */
size_t term_map_size(const struct term *t);
/* Return the key at 0-based index i of a map. Keys are sorted in Erlang term order. */
const struct term *term_map_key(const struct term *t, size_t i);

/* Return the value at 0-based index i of a map, in key order. */
const struct term *term_map_value(const struct term *t, size_t i);
/* Look up key in a map, using exact equality (=:=). Returns the value, or NULL if the key is
 * absent. */
const struct term *term_map_get(const struct term *t, const struct term *key);

/* Return the fields of t, which must be a pid, port or reference. */
const struct term_node_id *term_node_id(const struct term *t);

/* Return the fields of t, which must be a TERM_FUN. */
const struct term_fun *term_fun_value(const struct term *t);

/* Return whether t or any of its subterms is an integer that does not fit in an int64_t. */
bool term_contains_big(const struct term *t);

/* Return the size in bits of a binary or bitstring. */
size_t term_bit_size(const struct term *t);

/* Copy an atom, binary or string (list of code points) to ret as NUL-terminated UTF-8. Returns
 * ST_INVALID for any other term, or ST_LIMIT if the text does not fit in cap bytes. */
CHECKED enum status term_text(const struct term *t, char *ret, size_t cap, size_t *ret_len);

/* Compare x and y in Erlang term order, returning a negative, zero or positive value. If exact is
 * set, 1 and 1.0 differ, as they do for =:= and as map keys. */
int term_compare(const struct term *x, const struct term *y, bool exact);

/* Append t to b on a single line, like Erlang's io:format("~w"). */
void term_print(struct buf *b, const struct term *t);

/* Append t to b as UTF-8, like Erlang's io:format("~p"). Lines wrap at column_max (80 in Erlang); 0
 * disables wrapping. Lists of printable Latin-1 characters appear as strings, as with the shell's
 * default of +pc latin1. */
void term_print_pretty(struct buf *b, const struct term *t, unsigned column_max);

/* Formatting options for term_print_with(), corresponding to the control sequences of Erlang's
 * io:format. */
struct term_print_options {
	bool unicode;    /* do not escape Unicode characters (~tp) */
	unsigned column; /* column at which the output starts, 1-based */
	unsigned width;  /* line width; 0 disables wrapping */
	unsigned depth;  /* elide with "..." beyond this depth (~P); 0 means no limit */
};

/* Like term_print_pretty(), with options. Errors are recorded in the buffer's status. */
void term_print_with(struct buf *b, const struct term *t, const struct term_print_options *o);

/* Append t to b in the Erlang external term format, including the version byte (131). Returns
 * ST_UNSUPPORTED if t contains a TERM_FUN_LOCAL fun, otherwise the buffer's status. */
CHECKED enum status term_encode(const struct term *t, struct buf *b);

/* Decode one term in the Erlang external term format, starting at the version byte, and copy it
 * into the arena. *ret_used receives the number of bytes consumed. Sizes, depth and counts are
 * checked before allocation. Returns ST_MALFORMED for invalid input, ST_LIMIT or ST_NOMEM if the
 * term is too large, or ST_UNSUPPORTED if it is compressed. */
CHECKED enum status term_decode(struct arena *a, const uint8_t *bytes, size_t len, size_t *ret_used,
                                const struct term **ret);

/* Append t to b in the Erlang external term format without the leading version byte, for embedding
 * in other formats. Returns ST_UNSUPPORTED if t contains a TERM_FUN_LOCAL fun, otherwise the
 * buffer's status. */
CHECKED enum status term_encode_bare(const struct term *t, struct buf *b);

/* Decode one term in the Erlang external term format, without a leading version byte, and copy it
 * into the arena. *ret_used receives the number of bytes consumed. Errors include ST_MALFORMED for
 * invalid input, and ST_LIMIT or ST_NOMEM if the term is too large. */
CHECKED enum status term_decode_bare(struct arena *a, const uint8_t *bytes, size_t len,
                                     size_t *ret_used, const struct term **ret);

#endif
