/* Frame parsing, atom cache and fragment reassembly. See link_in.h. */
#include "erlang/dist/link_in.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/dist/etf.h"
#include "erlang/term/term.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"

enum {
	VERSION = 131,
	PASS_THROUGH = 112,
	HEADER = 68,
	FRAGMENT_FIRST = 69,
	FRAGMENT_NEXT = 70,
	FRAME_HEADER_SIZE = 4,
};

/* A fragmented message that is being reassembled. */
struct link_partial {
	struct link_partial *next;
	uint64_t sequence; /* sequence ID, shared by all its fragments */
	uint64_t fragment; /* latest fragment ID received; counts down to 1 */
	struct buf bytes;  /* data received so far */
	size_t n_atoms;    /* atom references in the first fragment's header */
	const char *atoms[];
};

void link_in_init(struct link_in *in, bool headers)
{
	memset(in, 0, sizeof *in);
	in->headers = headers;
	buf_init(&in->pending, FRAME_HEADER_SIZE + (size_t)LINK_FRAME_MAX);
}

static void partial_free(struct link_partial *p)
{
	if (p == NULL)
		return;
	buf_close(&p->bytes);
	free(p);
}

void link_in_close(struct link_in *in)
{
	struct link_partial *next;

	for (struct link_partial *p = in->partials; p != NULL; p = next) {
		next = p->next;
		partial_free(p);
	}
	partial_free(in->reassembled);
	for (size_t i = 0; in->atom_cache != NULL && i < LINK_CACHE_ENTRIES; i++)
		free(in->atom_cache[i]);
	free(in->atom_cache);
	buf_close(&in->pending);
	memset(in, 0, sizeof *in);
}

enum status link_in_feed(struct link_in *in, const uint8_t *bytes, size_t len)
{
	assert(in->unread.left == 0);
	if (in->pending.len == 0) {
		in->unread = cursor_of(bytes, len);
		in->reading_pending = false;
		return ST_OK;
	}
	buf_bytes(&in->pending, bytes, len);
	in->unread = cursor_of(in->pending.base, in->pending.len);
	in->reading_pending = true;
	return buf_status(&in->pending);
}

enum status link_in_feed_end(struct link_in *in)
{
	if (in->reading_pending)
		buf_consume(&in->pending, in->pending.len - in->unread.left);
	else
		buf_bytes(&in->pending, in->unread.at, in->unread.left);
	in->unread = cursor_of(NULL, 0);
	return buf_status(&in->pending);
}

static enum status atom_cache_store(struct link_in *in, size_t slot, const uint8_t *text,
                                    size_t len)
{
	char *copy;

	if (memchr(text, 0, len) != NULL)
		return ST_MALFORMED;
	if (in->atom_cache == NULL)
		in->atom_cache = xcalloc(LINK_CACHE_ENTRIES, sizeof *in->atom_cache);
	copy = xmalloc(len + 1);
	memcpy(copy, text, len);
	copy[len] = '\0';
	free(in->atom_cache[slot]);
	in->atom_cache[slot] = copy;
	return ST_OK;
}

/* Return the i-th 4-bit field of the distribution header flags. Each atom reference has a new-entry
 * bit and a 3-bit segment index. The field after the last reference indicates whether atom lengths
 * are two bytes wide. */
static uint8_t header_nibble(const uint8_t *flags, size_t i)
{
	return i % 2 == 0 ? flags[i / 2] & 0xf : flags[i / 2] >> 4;
}

/* Return true if the header being parsed already references this cached atom. */
static bool header_references_atom(const struct link_in *in, const char *atom)
{
	for (size_t i = 0; i < in->body.n_atoms; i++) {
		if (in->body.atoms[i] == atom)
			return true;
	}
	return false;
}

static enum status read_atom_ref(struct link_in *in, struct cursor *c, uint8_t nibble,
                                 bool long_atoms)
{
	const uint8_t *text;
	uint16_t len;
	uint8_t low;
	uint8_t len8;
	size_t slot;
	enum status st;

	if (cursor_u8(c, &low) != ST_OK)
		return ST_MALFORMED;
	slot = (size_t)(nibble & 7) << 8 | low;
	if (nibble & 8) {
		if (long_atoms) {
			st = cursor_u16(c, &len);
		} else {
			st = cursor_u8(c, &len8);
			len = st == ST_OK ? len8 : 0;
		}
		if (st != ST_OK || cursor_bytes(c, len, &text) != ST_OK)
			return ST_MALFORMED;
		/* Replacing this cache entry would free an atom that the message references. */
		if (in->atom_cache != NULL && in->atom_cache[slot] != NULL &&
		    header_references_atom(in, in->atom_cache[slot]))
			return ST_MALFORMED;
		st = atom_cache_store(in, slot, text, len);
		if (st != ST_OK)
			return st;
	}
	if (in->atom_cache == NULL || in->atom_cache[slot] == NULL)
		return ST_MALFORMED;
	in->body.atoms[in->body.n_atoms++] = in->atom_cache[slot];
	return ST_OK;
}

static enum status read_dist_header(struct link_in *in, struct cursor *c)
{
	const uint8_t *flags;
	uint8_t n;
	bool long_atoms;
	enum status st;

	in->body.n_atoms = 0;
	if (cursor_u8(c, &n) != ST_OK)
		return ST_MALFORMED;
	if (n == 0)
		return ST_OK;
	if (cursor_bytes(c, n / 2U + 1, &flags) != ST_OK)
		return ST_MALFORMED;
	long_atoms = header_nibble(flags, n) & 1;
	for (size_t i = 0; i < n; i++) {
		st = read_atom_ref(in, c, header_nibble(flags, i), long_atoms);
		if (st != ST_OK)
			return st;
	}
	return ST_OK;
}

static struct link_partial **partial_find(struct link_in *in, uint64_t sequence)
{
	struct link_partial **at = &in->partials;

	while (*at != NULL && (*at)->sequence != sequence)
		at = &(*at)->next;
	return at;
}

/* Allocate the reassembly state for a message. Its atoms are copied into the same allocation
 * because the atom cache may change before the last fragment arrives. */
static struct link_partial *partial_new(const struct link_body *body)
{
	size_t atom_bytes = 0;
	struct link_partial *p;
	char *text;

	for (size_t i = 0; i < body->n_atoms; i++)
		atom_bytes += strlen(body->atoms[i]) + 1;
	p = calloc(1, sizeof *p + body->n_atoms * sizeof p->atoms[0] + atom_bytes);
	if (p == NULL)
		return NULL;
	text = (char *)(p->atoms + body->n_atoms);
	for (size_t i = 0; i < body->n_atoms; i++) {
		size_t len = strlen(body->atoms[i]) + 1;

		memcpy(text, body->atoms[i], len);
		p->atoms[i] = text;
		text += len;
	}
	p->n_atoms = body->n_atoms;
	buf_init(&p->bytes, LINK_MESSAGE_MAX);
	return p;
}

static enum status partial_append(struct link_in *in, struct link_partial *p, struct cursor *c)
{
	if (c->left > LINK_PARTIAL_BYTES_MAX - in->partial_bytes)
		return ST_LIMIT;
	buf_bytes(&p->bytes, c->at, c->left);
	in->partial_bytes += c->left;
	return buf_status(&p->bytes);
}

/* Unlink a fully reassembled message and expose it as in->body. */
static void partial_finish(struct link_in *in, struct link_partial **at)
{
	struct link_partial *p = *at;

	*at = p->next;
	in->n_partials--;
	in->partial_bytes -= p->bytes.len;
	in->reassembled = p;
	in->body.base = p->bytes.base;
	in->body.len = p->bytes.len;
	in->body.n_atoms = p->n_atoms;
	for (size_t i = 0; i < p->n_atoms; i++)
		in->body.atoms[i] = p->atoms[i];
}

static enum status read_first_fragment(struct link_in *in, struct cursor *c)
{
	uint64_t sequence;
	uint64_t fragment;
	struct link_partial *p;
	enum status st;

	if (cursor_u64(c, &sequence) != ST_OK || cursor_u64(c, &fragment) != ST_OK ||
	    fragment == 0 || *partial_find(in, sequence) != NULL)
		return ST_MALFORMED;
	st = read_dist_header(in, c);
	if (st != ST_OK)
		return st;
	if (fragment == 1) {
		in->body.base = c->at;
		in->body.len = c->left;
		return ST_OK;
	}
	if (in->n_partials == LINK_PARTIALS_MAX)
		return ST_LIMIT;
	p = partial_new(&in->body);
	if (p == NULL)
		return ST_NOMEM;
	p->sequence = sequence;
	p->fragment = fragment;
	p->next = in->partials;
	in->partials = p;
	in->n_partials++;
	st = partial_append(in, p, c);
	return st == ST_OK ? ST_AGAIN : st;
}

static enum status read_next_fragment(struct link_in *in, struct cursor *c)
{
	struct link_partial **at;
	uint64_t sequence;
	uint64_t fragment;
	enum status st;

	if (cursor_u64(c, &sequence) != ST_OK || cursor_u64(c, &fragment) != ST_OK)
		return ST_MALFORMED;
	at = partial_find(in, sequence);
	if (*at == NULL || fragment == 0 || fragment != (*at)->fragment - 1)
		return ST_MALFORMED;
	(*at)->fragment = fragment;
	st = partial_append(in, *at, c);
	if (st != ST_OK)
		return st;
	if (fragment > 1)
		return ST_AGAIN;
	partial_finish(in, at);
	return ST_OK;
}

/* Parse one frame. Returns ST_OK if in->body now holds a complete message, or ST_AGAIN if a
 * fragment was buffered and more are expected. */
static enum status read_frame(struct link_in *in, struct cursor *c)
{
	uint8_t magic;
	uint8_t kind;

	if (cursor_u8(c, &magic) != ST_OK)
		return ST_MALFORMED;
	in->body.n_atoms = 0;
	in->body.versioned = !in->headers;
	if (!in->headers) {
		if (magic != PASS_THROUGH)
			return ST_MALFORMED;
		in->body.base = c->at;
		in->body.len = c->left;
		return ST_OK;
	}
	if (magic != VERSION || cursor_u8(c, &kind) != ST_OK)
		return ST_MALFORMED;
	switch (kind) {
	case HEADER:
		if (read_dist_header(in, c) != ST_OK)
			return ST_MALFORMED;
		in->body.base = c->at;
		in->body.len = c->left;
		return ST_OK;
	case FRAGMENT_FIRST:
		return read_first_fragment(in, c);
	case FRAGMENT_NEXT:
		return read_next_fragment(in, c);
	default:
		return ST_MALFORMED;
	}
}

enum status link_in_next(struct link_in *in, enum link_item *ret, const struct link_body **ret_body)
{
	const uint8_t *content;
	struct cursor frame;
	struct cursor probe;
	uint32_t len;
	enum status st;

	partial_free(in->reassembled);
	in->reassembled = NULL;
	for (;;) {
		probe = in->unread;
		if (cursor_u32(&probe, &len) != ST_OK)
			return ST_AGAIN;
		if (len > LINK_FRAME_MAX)
			return ST_LIMIT;
		if (cursor_bytes(&probe, len, &content) != ST_OK)
			return ST_AGAIN;
		in->unread = probe;
		if (len == 0) {
			*ret = LINK_TICK;
			return ST_OK;
		}
		frame = cursor_of(content, len);
		st = read_frame(in, &frame);
		if (st == ST_AGAIN)
			continue;
		if (st != ST_OK)
			return st;
		*ret = LINK_MESSAGE;
		*ret_body = &in->body;
		return ST_OK;
	}
}

/* Decode the term at cursor c of a message body, resolving atom cache references. */
static enum status decode_next_term(const struct link_body *body, struct cursor *c, struct arena *a,
                                    const struct term **ret)
{
	const struct etf_atom_refs refs = {body->atoms, body->n_atoms};
	const uint8_t *skipped;
	AUTO_BUF copy = buf_with_limit(SERVICE_ARENA_MAX);
	enum status st;
	size_t used;

	if (body->versioned) {
		st = term_decode(a, c->at, c->left, &used, ret);
		return st == ST_OK ? cursor_bytes(c, used, &skipped) : st;
	}
	st = etf_copy_term(c, &refs, &copy);
	if (st == ST_OK)
		st = term_decode(a, copy.base, copy.len, &used, ret);
	return st;
}

enum status link_decode(const struct link_body *body, struct arena *a, struct dist_message *ret)
{
	struct cursor c = cursor_of(body->base, body->len);
	const struct term *limit_atom = term_atom(a, "system_limit");
	struct dist_message m = {NULL, NULL};
	enum status st = decode_next_term(body, &c, a, &m.control);

	if (st != ST_OK)
		return st;
	if (c.left > 0)
		st = decode_next_term(body, &c, a, &m.payload);
	if (st == ST_LIMIT && limit_atom != NULL) {
		m.payload = limit_atom;
		st = ST_OK;
	}
	if (st == ST_OK)
		*ret = m;
	return st;
}
