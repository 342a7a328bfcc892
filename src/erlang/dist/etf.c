/* Expansion of atom cache references in external term format; see etf.h. */
#include "erlang/dist/etf.h"

#include <assert.h>
#include <string.h>

#include "erlang/dist/limits.h"

enum {
	TAG_NEW_FLOAT = 70,
	TAG_BIT_BINARY = 77,
	TAG_ATOM_CACHE_REF = 82,
	TAG_NEW_PID = 88,
	TAG_NEW_PORT = 89,
	TAG_NEWER_REF = 90,
	TAG_SMALL_INT = 97,
	TAG_INT = 98,
	TAG_FLOAT = 99,
	TAG_ATOM = 100,
	TAG_REF = 101,
	TAG_PORT = 102,
	TAG_PID = 103,
	TAG_SMALL_TUPLE = 104,
	TAG_LARGE_TUPLE = 105,
	TAG_NIL = 106,
	TAG_STRING = 107,
	TAG_LIST = 108,
	TAG_BINARY = 109,
	TAG_SMALL_BIG = 110,
	TAG_LARGE_BIG = 111,
	TAG_NEW_FUN = 112,
	TAG_EXPORT = 113,
	TAG_NEW_REF = 114,
	TAG_SMALL_ATOM = 115,
	TAG_MAP = 116,
	TAG_ATOM_UTF8 = 118,
	TAG_SMALL_ATOM_UTF8 = 119,
	TAG_V4_PORT = 120,
	VERSION = 131,
};

/* An Erlang fun (NEW_FUN_EXT) that is being copied. Expanding atoms changes its encoded size, so
 * the size field is patched after its last subterm has been copied. */
struct open_fun {
	size_t size_offset;      /* offset of the size field in the output */
	uint64_t pending_at_end; /* value of copier.pending at which the fun is complete */
};

struct copier {
	struct cursor *c;
	const struct etf_atom_refs *refs;
	struct buf *out;
	uint64_t pending; /* terms still to be copied */
	struct open_fun funs[ETF_FUN_DEPTH_MAX];
	size_t n_funs;
};

static enum status copy_bytes(struct copier *k, size_t len)
{
	const uint8_t *bytes;
	enum status st = cursor_bytes(k->c, len, &bytes);

	if (st == ST_OK)
		buf_bytes(k->out, bytes, len);
	return st;
}

/* Copy a big-endian length prefix of width bytes, followed by length + extra bytes of data. */
static enum status copy_length_prefixed(struct copier *k, unsigned width, size_t extra)
{
	struct cursor probe = *k->c;
	uint64_t len = 0;
	uint8_t byte;

	for (unsigned i = 0; i < width; i++) {
		if (cursor_u8(&probe, &byte) != ST_OK)
			return ST_MALFORMED;
		len = len << 8 | byte;
	}
	return copy_bytes(k, (size_t)(width + len + extra));
}

static enum status expand_atom_ref(struct copier *k)
{
	const char *text;
	size_t len;
	uint8_t i;

	if (cursor_u8(k->c, &i) != ST_OK || i >= k->refs->n)
		return ST_MALFORMED;
	text = k->refs->atoms[i];
	len = strlen(text);
	if (len <= UINT8_MAX) {
		buf_u8(k->out, TAG_SMALL_ATOM_UTF8);
		buf_u8(k->out, (uint8_t)len);
	} else {
		buf_u8(k->out, TAG_ATOM_UTF8);
		buf_u16(k->out, (uint16_t)len);
	}
	buf_bytes(k->out, text, len);
	return ST_OK;
}

/* Copy an atom, including its tag, and expand it if it is a cache reference. */
static enum status copy_atom(struct copier *k)
{
	uint8_t tag;

	if (cursor_u8(k->c, &tag) != ST_OK)
		return ST_MALFORMED;
	if (tag == TAG_ATOM_CACHE_REF)
		return expand_atom_ref(k);
	buf_u8(k->out, tag);
	switch (tag) {
	case TAG_ATOM:
	case TAG_ATOM_UTF8:
		return copy_length_prefixed(k, 2, 0);
	case TAG_SMALL_ATOM:
	case TAG_SMALL_ATOM_UTF8:
		return copy_length_prefixed(k, 1, 0);
	default:
		return ST_MALFORMED;
	}
}

/* Copy the node name atom of a pid, port or reference, and the len bytes that follow it. */
static enum status copy_node_and_id(struct copier *k, size_t len)
{
	enum status st = copy_atom(k);

	return st == ST_OK ? copy_bytes(k, len) : st;
}

static enum status copy_reference(struct copier *k, uint8_t tag)
{
	struct cursor probe = *k->c;
	uint16_t words;
	enum status st;

	if (cursor_u16(&probe, &words) != ST_OK || words > 5)
		return ST_MALFORMED;
	st = copy_bytes(k, 2);
	if (st != ST_OK)
		return st;
	return copy_node_and_id(k, (tag == TAG_NEWER_REF ? 4U : 1U) + 4U * words);
}

/* Copy the width-byte element count of a tuple, list or map, and add count * terms_per_item +
 * extra_terms to the pending terms. Every term occupies at least one byte, so a total above the
 * remaining input size is malformed. */
static enum status copy_container_header(struct copier *k, unsigned width, unsigned terms_per_item,
                                         unsigned extra_terms)
{
	struct cursor probe = *k->c;
	uint64_t n = 0;
	uint8_t byte;
	enum status st;

	for (unsigned i = 0; i < width; i++) {
		if (cursor_u8(&probe, &byte) != ST_OK)
			return ST_MALFORMED;
		n = n << 8 | byte;
	}
	st = copy_bytes(k, width);
	if (st != ST_OK)
		return st;
	if (n * terms_per_item + extra_terms > k->c->left)
		return ST_MALFORMED;
	k->pending += n * terms_per_item + extra_terms;
	return ST_OK;
}

/* Copy the fixed fields of a NEW_FUN_EXT (Size, Arity, Uniq, Index, NumFree), and add Module,
 * OldIndex, OldUniq, Pid and the free variables to the pending terms. */
static enum status copy_fun_header(struct copier *k)
{
	struct cursor probe;
	uint32_t n_free;
	enum status st;

	if (k->n_funs == ETF_FUN_DEPTH_MAX)
		return ST_LIMIT;
	k->funs[k->n_funs].size_offset = k->out->len;
	k->funs[k->n_funs].pending_at_end = k->pending;
	st = copy_bytes(k, 4 + 1 + 16 + 4);
	if (st != ST_OK)
		return st;
	probe = *k->c;
	if (cursor_u32(&probe, &n_free) != ST_OK || n_free > probe.left)
		return ST_MALFORMED;
	k->n_funs++;
	k->pending += 4U + (uint64_t)n_free;
	return copy_bytes(k, 4);
}

static void patch_fun_size(struct copier *k)
{
	const struct open_fun *f = &k->funs[--k->n_funs];
	size_t size = k->out->len - f->size_offset;

	if (buf_status(k->out) != ST_OK)
		return;
	for (unsigned i = 0; i < 4; i++)
		k->out->base[f->size_offset + i] = (uint8_t)(size >> (24 - 8 * i));
}

static enum status copy_composite(struct copier *k, uint8_t tag)
{
	switch (tag) {
	case TAG_SMALL_TUPLE:
		return copy_container_header(k, 1, 1, 0);
	case TAG_LARGE_TUPLE:
		return copy_container_header(k, 4, 1, 0);
	case TAG_LIST:
		return copy_container_header(k, 4, 1, 1);
	case TAG_MAP:
		return copy_container_header(k, 4, 2, 0);
	case TAG_EXPORT:
		k->pending += 3;
		return ST_OK;
	case TAG_NEW_FUN:
		return copy_fun_header(k);
	case TAG_PID:
		return copy_node_and_id(k, 9);
	case TAG_NEW_PID:
	case TAG_V4_PORT:
		return copy_node_and_id(k, 12);
	case TAG_NEW_PORT:
		return copy_node_and_id(k, 8);
	case TAG_PORT:
	case TAG_REF:
		return copy_node_and_id(k, 5);
	case TAG_NEW_REF:
	case TAG_NEWER_REF:
		return copy_reference(k, tag);
	default:
		return ST_MALFORMED;
	}
}

static enum status copy_term_body(struct copier *k, uint8_t tag)
{
	switch (tag) {
	case TAG_NIL:
		return ST_OK;
	case TAG_SMALL_INT:
		return copy_bytes(k, 1);
	case TAG_INT:
		return copy_bytes(k, 4);
	case TAG_NEW_FLOAT:
		return copy_bytes(k, 8);
	case TAG_FLOAT:
		return copy_bytes(k, 31);
	case TAG_STRING:
	case TAG_ATOM:
	case TAG_ATOM_UTF8:
		return copy_length_prefixed(k, 2, 0);
	case TAG_SMALL_ATOM:
	case TAG_SMALL_ATOM_UTF8:
		return copy_length_prefixed(k, 1, 0);
	case TAG_SMALL_BIG:
		return copy_length_prefixed(k, 1, 1);
	case TAG_LARGE_BIG:
	case TAG_BIT_BINARY:
		return copy_length_prefixed(k, 4, 1);
	case TAG_BINARY:
		return copy_length_prefixed(k, 4, 0);
	default:
		return copy_composite(k, tag);
	}
}

enum status etf_copy_term(struct cursor *c, const struct etf_atom_refs *refs, struct buf *out)
{
	struct copier k = {.c = c, .refs = refs, .out = out, .pending = 1};
	enum status st;
	uint8_t tag;

	buf_u8(out, VERSION);
	while (k.pending > 0) {
		k.pending--;
		if (cursor_u8(c, &tag) != ST_OK)
			return ST_MALFORMED;
		if (tag == TAG_ATOM_CACHE_REF) {
			st = expand_atom_ref(&k);
		} else {
			buf_u8(out, tag);
			st = copy_term_body(&k, tag);
		}
		if (st != ST_OK)
			return st;
		while (k.n_funs > 0 && k.pending == k.funs[k.n_funs - 1].pending_at_end)
			patch_fun_size(&k);
	}
	assert(k.n_funs == 0);
	return buf_status(out);
}
