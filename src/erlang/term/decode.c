/* Decoder for the Erlang external term format. Supports every tag that OTP 25 to 27 send, and their
 * legacy variants.
 *
 * The input is untrusted. Every element takes at least one byte, so each count is checked against
 * the remaining input before memory is allocated for it.
 *
 * libei is not used, because its decoders take no input length. */
#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/term/etf.h"
#include "erlang/term/integer.h"
#include "erlang/term/limits.h"
#include "erlang/term/repr.h"
#include "erlang/term/term.h"
#include "lib/base/cursor.h"
#include "lib/base/utf8.h"

/* NOLINTBEGIN(misc-no-recursion,bugprone-sizeof-expression): recursion is bounded by ETF_DEPTH_MAX;
 * arrays of pointers */

struct decoder {
	struct cursor in;
	struct arena *arena;
	unsigned depth; /* current nesting depth, at most ETF_DEPTH_MAX */
};

static enum status decode_term(struct decoder *d, const struct term **ret);

static enum status set_result(const struct term *t, const struct term **ret)
{
	if (t == NULL)
		return ST_LIMIT;
	*ret = t;
	return ST_OK;
}

static enum status read_size(struct decoder *d, unsigned bytes, size_t *ret)
{
	uint8_t small;
	uint16_t medium;
	uint32_t large;
	enum status st;

	if (bytes == 1) {
		st = cursor_u8(&d->in, &small);
		if (st == ST_OK)
			*ret = small;
	} else if (bytes == 2) {
		st = cursor_u16(&d->in, &medium);
		if (st == ST_OK)
			*ret = medium;
	} else {
		st = cursor_u32(&d->in, &large);
		if (st == ST_OK)
			*ret = large;
	}
	return st;
}

/* Read a length-prefixed byte string whose length field is size_bytes wide. */
static enum status read_block(struct decoder *d, unsigned size_bytes, const uint8_t **ret,
                              size_t *ret_len)
{
	enum status st = read_size(d, size_bytes, ret_len);

	return st == ST_OK ? cursor_bytes(&d->in, *ret_len, ret) : st;
}

static enum status decode_small_int(struct decoder *d, uint8_t tag, const struct term **ret)
{
	uint8_t v;

	(void)tag;
	if (cursor_u8(&d->in, &v) != ST_OK)
		return ST_MALFORMED;
	return set_result(term_int(d->arena, v), ret);
}

static enum status decode_int(struct decoder *d, uint8_t tag, const struct term **ret)
{
	uint32_t v;

	(void)tag;
	if (cursor_u32(&d->in, &v) != ST_OK)
		return ST_MALFORMED;
	return set_result(term_int(d->arena, (int32_t)v), ret);
}

static enum status decode_big(struct decoder *d, uint8_t tag, const struct term **ret)
{
	const uint8_t *bytes;
	uint8_t sign;
	size_t len;

	if (read_size(d, tag == ETF_SMALL_BIG ? 1 : 4, &len) != ST_OK ||
	    cursor_u8(&d->in, &sign) != ST_OK || cursor_bytes(&d->in, len, &bytes) != ST_OK)
		return ST_MALFORMED;
	return set_result(integer_from_bytes(d->arena, bytes, len, sign != 0), ret);
}

static enum status decode_float(struct decoder *d, uint8_t tag, const struct term **ret)
{
	uint64_t bits;
	double v;

	(void)tag;
	if (cursor_u64(&d->in, &bits) != ST_OK)
		return ST_MALFORMED;
	memcpy(&v, &bits, sizeof v);
	if (!isfinite(v))
		return ST_MALFORMED;
	return set_result(term_float(d->arena, v), ret);
}

static enum status decode_legacy_float(struct decoder *d, uint8_t tag, const struct term **ret)
{
	enum { TEXT_LEN = 31 };
	const uint8_t *bytes;
	char text[TEXT_LEN + 1];
	char *end;
	double v;

	(void)tag;
	if (cursor_bytes(&d->in, TEXT_LEN, &bytes) != ST_OK)
		return ST_MALFORMED;
	memcpy(text, bytes, TEXT_LEN);
	text[TEXT_LEN] = '\0';
	v = strtod(text, &end);
	if (end == text || *end != '\0' || !isfinite(v))
		return ST_MALFORMED;
	return set_result(term_float(d->arena, v), ret);
}

static enum status atom_from_utf8(struct decoder *d, const uint8_t *bytes, size_t len,
                                  const struct term **ret)
{
	size_t count = 0;
	uint32_t code;

	if (len > ATOM_BYTES_MAX)
		return ST_MALFORMED;
	for (size_t at = 0; at < len; count++) {
		size_t width = utf8_read(bytes + at, len - at, &code);

		/* Reject NUL, which would truncate the atom wherever it is used as a C string. */
		if (width == 0 || code == 0)
			return ST_MALFORMED;
		at += width;
	}
	if (count > ATOM_BYTES_MAX / 4)
		return ST_MALFORMED;
	return set_result(term_atom_n(d->arena, (const char *)bytes, len), ret);
}

static enum status decode_atom_utf8(struct decoder *d, uint8_t tag, const struct term **ret)
{
	const uint8_t *bytes;
	size_t len;

	if (read_block(d, tag == ETF_SMALL_ATOM_UTF8 ? 1 : 2, &bytes, &len) != ST_OK)
		return ST_MALFORMED;
	return atom_from_utf8(d, bytes, len, ret);
}

static enum status decode_atom_latin1(struct decoder *d, uint8_t tag, const struct term **ret)
{
	uint8_t text[ATOM_BYTES_MAX];
	const uint8_t *bytes;
	size_t out = 0;
	size_t len;

	if (read_block(d, tag == ETF_SMALL_ATOM ? 1 : 2, &bytes, &len) != ST_OK ||
	    len > ATOM_BYTES_MAX / 4)
		return ST_MALFORMED;
	for (size_t i = 0; i < len; i++)
		out += utf8_write(text + out, bytes[i]);
	return atom_from_utf8(d, text, out, ret);
}

static enum status decode_atom(struct decoder *d, const char **ret)
{
	const struct term *t;
	enum status st = decode_term(d, &t);

	if (st != ST_OK)
		return st;
	if (t->type != TERM_ATOM)
		return ST_MALFORMED;
	*ret = t->atom.text;
	return ST_OK;
}

static enum status read_creation(struct decoder *d, bool wide, uint32_t *ret)
{
	size_t v;

	if (read_size(d, wide ? 4 : 1, &v) != ST_OK)
		return ST_MALFORMED;
	*ret = (uint32_t)v;
	return ST_OK;
}

static enum status decode_pid(struct decoder *d, uint8_t tag, const struct term **ret)
{
	struct term_node_id id = {0};
	enum status st = decode_atom(d, &id.node);
	uint32_t number;

	if (st != ST_OK)
		return st;
	if (cursor_u32(&d->in, &number) != ST_OK || cursor_u32(&d->in, &id.serial) != ST_OK ||
	    read_creation(d, tag == ETF_NEW_PID, &id.creation) != ST_OK)
		return ST_MALFORMED;
	id.id = number;
	return set_result(term_pid(d->arena, &id), ret);
}

static enum status decode_port(struct decoder *d, uint8_t tag, const struct term **ret)
{
	struct term_node_id id = {0};
	enum status st = decode_atom(d, &id.node);
	uint32_t number;

	if (st != ST_OK)
		return st;
	if (tag == ETF_V4_PORT) {
		if (cursor_u64(&d->in, &id.id) != ST_OK)
			return ST_MALFORMED;
	} else {
		if (cursor_u32(&d->in, &number) != ST_OK)
			return ST_MALFORMED;
		id.id = number;
	}
	if (read_creation(d, tag != ETF_PORT, &id.creation) != ST_OK)
		return ST_MALFORMED;
	return set_result(term_port(d->arena, &id), ret);
}

static enum status decode_ref(struct decoder *d, uint8_t tag, const struct term **ret)
{
	struct term_node_id id = {.n_words = 1};
	enum status st;
	size_t n = 1;

	if (tag != ETF_REFERENCE && read_size(d, 2, &n) != ST_OK)
		return ST_MALFORMED;
	if (n < 1 || n > 5)
		return ST_MALFORMED;
	st = decode_atom(d, &id.node);
	if (st != ST_OK)
		return st;
	id.n_words = (unsigned)n;
	/* In the legacy REFERENCE_EXT format, the ID precedes the creation. */
	if (tag == ETF_REFERENCE && cursor_u32(&d->in, &id.words[0]) != ST_OK)
		return ST_MALFORMED;
	if (read_creation(d, tag == ETF_NEWER_REFERENCE, &id.creation) != ST_OK)
		return ST_MALFORMED;
	for (size_t i = 0; tag != ETF_REFERENCE && i < n; i++) {
		if (cursor_u32(&d->in, &id.words[i]) != ST_OK)
			return ST_MALFORMED;
	}
	return set_result(term_ref(d->arena, &id), ret);
}

/* Decode n terms into an arena-allocated array. Each term takes at least one byte, which bounds
 * n. */
static enum status decode_items(struct decoder *d, size_t n, const struct term ***ret)
{
	const struct term **items;
	enum status st = ST_OK;

	if (n > d->in.left)
		return ST_MALFORMED;
	items = arena_alloc(d->arena, (n + 1) * sizeof *items);
	if (items == NULL)
		return ST_LIMIT;
	for (size_t i = 0; st == ST_OK && i < n; i++)
		st = decode_term(d, &items[i]);
	if (st == ST_OK)
		*ret = items;
	return st;
}

static enum status decode_tuple(struct decoder *d, uint8_t tag, const struct term **ret)
{
	const struct term **items;
	enum status st;
	size_t n;

	if (read_size(d, tag == ETF_SMALL_TUPLE ? 1 : 4, &n) != ST_OK || n > ETF_ARITY_MAX)
		return ST_MALFORMED;
	st = decode_items(d, n, &items);
	return st == ST_OK ? set_result(term_tuple(d->arena, items, n), ret) : st;
}

static enum status decode_nil(struct decoder *d, uint8_t tag, const struct term **ret)
{
	(void)tag;
	return set_result(term_nil(d->arena), ret);
}

static enum status decode_string(struct decoder *d, uint8_t tag, const struct term **ret)
{
	const struct term *list = term_nil(d->arena);
	const uint8_t *bytes;
	size_t len;

	(void)tag;
	if (read_block(d, 2, &bytes, &len) != ST_OK)
		return ST_MALFORMED;
	while (len > 0)
		list = term_cons(d->arena, term_int(d->arena, bytes[--len]), list);
	return set_result(list, ret);
}

static enum status decode_list(struct decoder *d, uint8_t tag, const struct term **ret)
{
	const struct term **items;
	const struct term *tail;
	enum status st;
	size_t n;

	(void)tag;
	if (read_size(d, 4, &n) != ST_OK)
		return ST_MALFORMED;
	st = decode_items(d, n, &items);
	if (st == ST_OK)
		st = decode_term(d, &tail);
	return st == ST_OK ? set_result(term_list_tail(d->arena, items, n, tail), ret) : st;
}

static enum status decode_map(struct decoder *d, uint8_t tag, const struct term **ret)
{
	const struct term **items;
	const struct term **keys;
	enum status st;
	size_t n;

	(void)tag;
	if (read_size(d, 4, &n) != ST_OK || n > ETF_ARITY_MAX)
		return ST_MALFORMED;
	st = decode_items(d, 2 * n, &items);
	if (st != ST_OK)
		return st;
	keys = arena_alloc(d->arena, (2 * n + 1) * sizeof *keys);
	if (keys == NULL)
		return ST_LIMIT;
	for (size_t i = 0; i < n; i++) {
		keys[i] = items[2 * i];
		keys[n + i] = items[2 * i + 1];
	}
	st = set_result(term_map(d->arena, keys, keys + n, n), ret);
	if (st == ST_OK && term_map_size(*ret) != n)
		return ST_MALFORMED; /* duplicate key */
	return st;
}

static enum status decode_binary(struct decoder *d, uint8_t tag, const struct term **ret)
{
	const uint8_t *bytes;
	size_t len;

	(void)tag;
	if (read_block(d, 4, &bytes, &len) != ST_OK)
		return ST_MALFORMED;
	return set_result(term_binary(d->arena, bytes, len), ret);
}

static enum status decode_bits(struct decoder *d, uint8_t tag, const struct term **ret)
{
	const uint8_t *bytes;
	uint8_t tail;
	size_t len;

	(void)tag;
	if (read_size(d, 4, &len) != ST_OK || cursor_u8(&d->in, &tail) != ST_OK ||
	    cursor_bytes(&d->in, len, &bytes) != ST_OK)
		return ST_MALFORMED;
	if (tail > 8 || (len == 0) != (tail == 0))
		return ST_MALFORMED;
	return set_result(term_bitstring(d->arena, bytes, len == 0 ? 0 : len * 8 - 8 + tail), ret);
}

static enum status decode_export(struct decoder *d, uint8_t tag, const struct term **ret)
{
	struct term_fun fun = {.kind = TERM_FUN_EXPORT};
	const struct term *arity;
	enum status st;

	(void)tag;
	st = decode_atom(d, &fun.module);
	if (st == ST_OK)
		st = decode_atom(d, &fun.function);
	if (st == ST_OK)
		st = decode_term(d, &arity);
	if (st != ST_OK)
		return st;
	if (arity->type != TERM_INT || arity->integer < 0 || arity->integer > 255)
		return ST_MALFORMED;
	fun.arity = (unsigned)arity->integer;
	return set_result(term_fun(d->arena, &fun), ret);
}

/* Decode and discard n terms. Used to find the end of a closure's free variables. */
static enum status skip_terms(struct decoder *d, size_t n)
{
	const struct term **items;

	return decode_items(d, n, &items);
}

static enum status decode_fun(struct decoder *d, uint8_t tag, const struct term **ret)
{
	struct term_fun fun = {.kind = TERM_FUN_OPAQUE};
	const uint8_t *start = d->in.at - 1;
	const uint8_t *checksum;
	enum status st;
	uint32_t n_free;
	uint32_t size;
	uint8_t arity;

	(void)tag;
	/* Size (including this field), arity, 16-byte checksum, index, number of free variables. */
	if (cursor_u32(&d->in, &size) != ST_OK || cursor_u8(&d->in, &arity) != ST_OK ||
	    cursor_bytes(&d->in, 16, &checksum) != ST_OK ||
	    cursor_u32(&d->in, &fun.index) != ST_OK || cursor_u32(&d->in, &n_free) != ST_OK)
		return ST_MALFORMED;
	st = decode_atom(d, &fun.module);
	if (st == ST_OK)
		/* OldIndex, OldUniq, Pid, free variables */
		st = skip_terms(d, (size_t)3 + n_free);
	if (st != ST_OK)
		return st;
	fun.arity = arity;
	fun.uniq = (uint32_t)checksum[0] << 24 | (uint32_t)checksum[1] << 16 |
	           (uint32_t)checksum[2] << 8 | checksum[3];
	fun.raw = start;
	fun.raw_len = (size_t)(d->in.at - start);
	if (fun.raw_len != (size_t)size + 1)
		return ST_MALFORMED;
	return set_result(term_fun(d->arena, &fun), ret);
}

typedef enum status decode_fn(struct decoder *d, uint8_t tag, const struct term **ret);

static decode_fn *const decoders[256] = {
    [ETF_SMALL_INTEGER] = decode_small_int,
    [ETF_INTEGER] = decode_int,
    [ETF_SMALL_BIG] = decode_big,
    [ETF_LARGE_BIG] = decode_big,
    [ETF_NEW_FLOAT] = decode_float,
    [ETF_FLOAT] = decode_legacy_float,
    [ETF_ATOM_UTF8] = decode_atom_utf8,
    [ETF_SMALL_ATOM_UTF8] = decode_atom_utf8,
    [ETF_ATOM] = decode_atom_latin1,
    [ETF_SMALL_ATOM] = decode_atom_latin1,
    [ETF_PID] = decode_pid,
    [ETF_NEW_PID] = decode_pid,
    [ETF_PORT] = decode_port,
    [ETF_NEW_PORT] = decode_port,
    [ETF_V4_PORT] = decode_port,
    [ETF_REFERENCE] = decode_ref,
    [ETF_NEW_REFERENCE] = decode_ref,
    [ETF_NEWER_REFERENCE] = decode_ref,
    [ETF_SMALL_TUPLE] = decode_tuple,
    [ETF_LARGE_TUPLE] = decode_tuple,
    [ETF_NIL] = decode_nil,
    [ETF_STRING] = decode_string,
    [ETF_LIST] = decode_list,
    [ETF_MAP] = decode_map,
    [ETF_BINARY] = decode_binary,
    [ETF_BIT_BINARY] = decode_bits,
    [ETF_EXPORT] = decode_export,
    [ETF_NEW_FUN] = decode_fun,
};

/* Decode one term. Recursion is bounded by ETF_DEPTH_MAX. */
static enum status decode_term(struct decoder *d, const struct term **ret)
{
	enum status st;
	uint8_t tag;

	if (cursor_u8(&d->in, &tag) != ST_OK)
		return ST_MALFORMED;
	if (tag == ETF_COMPRESSED)
		return ST_UNSUPPORTED;
	if (decoders[tag] == NULL)
		return ST_MALFORMED;
	if (d->depth == ETF_DEPTH_MAX)
		return ST_LIMIT;
	d->depth++;
	st = decoders[tag](d, tag, ret);
	d->depth--;
	return st;
}

enum status term_decode_bare(struct arena *a, const uint8_t *bytes, size_t len, size_t *ret_used,
                             const struct term **ret)
{
	struct decoder d = {.in = cursor_of(bytes, len), .arena = a};
	const struct term *t;
	enum status st = decode_term(&d, &t);

	if (st != ST_OK)
		return st;
	assert(d.depth == 0);
	*ret_used = len - d.in.left;
	*ret = t;
	return ST_OK;
}

enum status term_decode(struct arena *a, const uint8_t *bytes, size_t len, size_t *ret_used,
                        const struct term **ret)
{
	enum status st;
	size_t used;

	if (len < 1 || bytes[0] != ETF_VERSION)
		return ST_MALFORMED;
	st = term_decode_bare(a, bytes + 1, len - 1, &used, ret);
	if (st == ST_OK)
		*ret_used = used + 1;
	return st;
}
/* NOLINTEND(misc-no-recursion,bugprone-sizeof-expression) */
