/* Encoder for the Erlang external term format, compatible with OTP 25 and later. Pids, ports and
 * references use their newest encodings, which those releases require. */
#include <assert.h>
#include <string.h>

#include "erlang/term/etf.h"
#include "erlang/term/repr.h"
#include "erlang/term/term.h"

/* NOLINTBEGIN(misc-no-recursion): recursion is bounded by TERM_DEPTH_MAX */

static enum status encode_term(struct buf *b, const struct term *t);

static void encode_atom(struct buf *b, const char *text, size_t len)
{
	if (len < 256) {
		buf_u8(b, ETF_SMALL_ATOM_UTF8);
		buf_u8(b, (uint8_t)len);
	} else {
		buf_u8(b, ETF_ATOM_UTF8);
		buf_u16(b, (uint16_t)len);
	}
	buf_bytes(b, text, len);
}

static void encode_big(struct buf *b, const struct term_big *big)
{
	if (big->len < 256) {
		buf_u8(b, ETF_SMALL_BIG);
		buf_u8(b, (uint8_t)big->len);
	} else {
		buf_u8(b, ETF_LARGE_BIG);
		buf_u32(b, (uint32_t)big->len);
	}
	buf_u8(b, big->negative);
	buf_bytes(b, big->magnitude, big->len);
}

static void encode_integer(struct buf *b, int64_t v)
{
	uint8_t bytes[sizeof v];
	struct term_big big = {bytes, 0, v < 0};

	if (v >= 0 && v < 256) {
		buf_u8(b, ETF_SMALL_INTEGER);
		buf_u8(b, (uint8_t)v);
	} else if (v >= INT32_MIN && v <= INT32_MAX) {
		buf_u8(b, ETF_INTEGER);
		buf_u32(b, (uint32_t)v);
	} else {
		for (uint64_t rest = v < 0 ? 0 - (uint64_t)v : (uint64_t)v; rest != 0; rest >>= 8)
			bytes[big.len++] = (uint8_t)rest;
		encode_big(b, &big);
	}
}

static void encode_float(struct buf *b, double v)
{
	uint64_t bits;

	memcpy(&bits, &v, sizeof bits);
	buf_u8(b, ETF_NEW_FLOAT);
	buf_u64(b, bits);
}

static void encode_identifier(struct buf *b, const struct term *t)
{
	const struct term_node_id *id = t->id;

	switch ((enum term_type)t->type) {
	case TERM_PID:
		buf_u8(b, ETF_NEW_PID);
		encode_atom(b, id->node, strlen(id->node));
		buf_u32(b, (uint32_t)id->id);
		buf_u32(b, id->serial);
		break;
	case TERM_PORT:
		buf_u8(b, ETF_V4_PORT);
		encode_atom(b, id->node, strlen(id->node));
		buf_u64(b, id->id);
		break;
	default:
		assert(t->type == TERM_REF);
		buf_u8(b, ETF_NEWER_REFERENCE);
		buf_u16(b, (uint16_t)id->n_words);
		encode_atom(b, id->node, strlen(id->node));
		break;
	}
	buf_u32(b, id->creation);
	for (unsigned i = 0; t->type == TERM_REF && i < id->n_words; i++)
		buf_u32(b, id->words[i]);
}

static enum status encode_fun(struct buf *b, const struct term_fun *fun)
{
	if (fun->kind == TERM_FUN_LOCAL)
		return ST_UNSUPPORTED;
	if (fun->kind == TERM_FUN_OPAQUE) {
		buf_bytes(b, fun->raw, fun->raw_len);
		return ST_OK;
	}
	buf_u8(b, ETF_EXPORT);
	encode_atom(b, fun->module, strlen(fun->module));
	encode_atom(b, fun->function, strlen(fun->function));
	buf_u8(b, ETF_SMALL_INTEGER);
	buf_u8(b, (uint8_t)fun->arity);
	return ST_OK;
}

static void encode_bytes(struct buf *b, const struct term_bytes *bytes)
{
	const bool byte_aligned = bytes->tail_bits == 8;

	buf_u8(b, byte_aligned ? ETF_BINARY : ETF_BIT_BINARY);
	buf_u32(b, (uint32_t)bytes->len);
	if (!byte_aligned)
		buf_u8(b, (uint8_t)bytes->tail_bits);
	buf_bytes(b, bytes->base, bytes->len);
}

/* Return whether t is a list of 1 to 65535 bytes, which Erlang encodes as STRING_EXT. */
static bool is_byte_list(const struct term *t)
{
	if (term_length(t) < 1 || term_length(t) > UINT16_MAX)
		return false;
	for (; t->type == TERM_CONS; t = t->cons.tail) {
		const struct term *c = t->cons.head;

		if (c->type != TERM_INT || c->integer < 0 || c->integer > 255)
			return false;
	}
	return true;
}

static enum status encode_list(struct buf *b, const struct term *t)
{
	enum status st = ST_OK;
	uint32_t n = 0;

	if (is_byte_list(t)) {
		buf_u8(b, ETF_STRING);
		buf_u16(b, (uint16_t)term_length(t));
		for (; t->type == TERM_CONS; t = t->cons.tail)
			buf_u8(b, (uint8_t)t->cons.head->integer);
		return ST_OK;
	}
	for (const struct term *l = t; l->type == TERM_CONS; l = l->cons.tail)
		n++;
	buf_u8(b, ETF_LIST);
	buf_u32(b, n);
	for (; st == ST_OK && t->type == TERM_CONS; t = t->cons.tail)
		st = encode_term(b, t->cons.head);
	return st == ST_OK ? encode_term(b, t) : st;
}

static enum status encode_tuple(struct buf *b, const struct term *t)
{
	enum status st = ST_OK;

	if (t->tuple.n < 256) {
		buf_u8(b, ETF_SMALL_TUPLE);
		buf_u8(b, (uint8_t)t->tuple.n);
	} else {
		buf_u8(b, ETF_LARGE_TUPLE);
		buf_u32(b, (uint32_t)t->tuple.n);
	}
	for (size_t i = 0; st == ST_OK && i < t->tuple.n; i++)
		st = encode_term(b, t->tuple.items[i]);
	return st;
}

static enum status encode_map(struct buf *b, const struct term *t)
{
	enum status st = ST_OK;

	buf_u8(b, ETF_MAP);
	buf_u32(b, (uint32_t)t->map.n);
	for (size_t i = 0; st == ST_OK && i < t->map.n; i++) {
		st = encode_term(b, t->map.keys[i]);
		if (st == ST_OK)
			st = encode_term(b, t->map.values[i]);
	}
	return st;
}

/* Encode one term, stopping early on a buffer error. Recursion is bounded by TERM_DEPTH_MAX. */
static enum status encode_term(struct buf *b, const struct term *t)
{
	if (buf_status(b) != ST_OK)
		return buf_status(b);
	switch ((enum term_type)t->type) {
	case TERM_INT:
		encode_integer(b, t->integer);
		return ST_OK;
	case TERM_BIG:
		encode_big(b, &t->big);
		return ST_OK;
	case TERM_FLOAT:
		encode_float(b, t->real);
		return ST_OK;
	case TERM_ATOM:
		encode_atom(b, t->atom.text, t->atom.len);
		return ST_OK;
	case TERM_REF:
	case TERM_PORT:
	case TERM_PID:
		encode_identifier(b, t);
		return ST_OK;
	case TERM_FUN:
		return encode_fun(b, t->fun);
	case TERM_TUPLE:
		return encode_tuple(b, t);
	case TERM_MAP:
		return encode_map(b, t);
	case TERM_NIL:
		buf_u8(b, ETF_NIL);
		return ST_OK;
	case TERM_CONS:
		return encode_list(b, t);
	case TERM_BINARY:
		encode_bytes(b, &t->bytes);
		return ST_OK;
	}
	return ST_INVALID;
}

enum status term_encode_bare(const struct term *t, struct buf *b)
{
	enum status st = encode_term(b, t);

	return st == ST_OK ? buf_status(b) : st;
}

enum status term_encode(const struct term *t, struct buf *b)
{
	buf_u8(b, ETF_VERSION);
	return term_encode_bare(t, b);
}
/* NOLINTEND(misc-no-recursion) */
