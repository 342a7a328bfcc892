#include "replication/store/sequence.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "replication/store/limits.h"

enum { SEED_SEQUENCE = 9, SEED_HIGHEST = 10, ITEM_WORDS = 6 };

/* The cached result of one command. All fields are uint64_t, so the struct can be hashed and
 * encoded as an array. */
struct window_item {
	uint64_t number;
	uint64_t fingerprint; /* hash of the command's content */
	uint64_t result;      /* enum store_result */
	uint64_t revision;    /* revision, epoch and detail are as in struct store_reply */
	uint64_t epoch;
	uint64_t detail;
};
static_assert(sizeof(struct window_item) == ITEM_WORDS * sizeof(uint64_t),
              "struct window_item must have no padding");

struct sequence_window {
	struct window_item *items; /* in arrival order; owned */
	uint32_t n;
	uint32_t cap;
	uint64_t highest; /* highest sequence number seen */
	uint64_t digest;  /* sum of the hashes of the items and of highest */
};

enum status sequence_new(void **ret)
{
	struct sequence_window *s = calloc(1, sizeof *s);

	if (s == NULL)
		return ST_NOMEM;
	*ret = s;
	return ST_OK;
}

static uint64_t item_hash(const struct window_item *item)
{
	return XXH64(item, sizeof *item, SEED_SEQUENCE);
}

static uint64_t highest_hash(uint64_t highest)
{
	return highest == 0 ? 0 : XXH64(&highest, sizeof highest, SEED_HIGHEST);
}

static bool is_too_old(const struct sequence_window *s, uint64_t number)
{
	return s->highest >= SEQUENCE_WINDOW && number <= s->highest - SEQUENCE_WINDOW;
}

enum status sequence_find(const struct sequence_window *s, uint64_t number, uint64_t fingerprint,
                          struct store_reply *ret)
{
	uint32_t i;

	if (is_too_old(s, number))
		return ST_UNKNOWN;
	for (i = 0; i < s->n; i++) {
		const struct window_item *item = &s->items[i];

		if (item->number != number)
			continue;
		if (item->fingerprint != fingerprint)
			return ST_EXISTS;
		ret->result = (enum store_result)item->result;
		ret->revision = item->revision;
		ret->epoch = item->epoch;
		ret->detail = item->detail;
		return ST_OK;
	}
	return ST_NOT_FOUND;
}

static void evict_old_items(struct sequence_window *s)
{
	uint32_t kept = 0;
	uint32_t i;

	for (i = 0; i < s->n; i++) {
		if (is_too_old(s, s->items[i].number))
			s->digest -= item_hash(&s->items[i]);
		else
			s->items[kept++] = s->items[i];
	}
	s->n = kept;
}

static enum status append_item(struct sequence_window *s, const struct window_item *item)
{
	if (s->n == s->cap) {
		const uint32_t cap = s->cap == 0 ? 2 : 2 * s->cap;
		struct window_item *items = realloc(s->items, cap * sizeof *items);

		if (items == NULL)
			return ST_NOMEM;
		s->items = items;
		s->cap = cap;
	}
	s->items[s->n++] = *item;
	s->digest += item_hash(item);
	return ST_OK;
}

static void advance_window(struct sequence_window *s, uint64_t number)
{
	if (number <= s->highest)
		return;
	s->digest += highest_hash(number) - highest_hash(s->highest);
	s->highest = number;
}

enum status sequence_add(struct sequence_window *s, uint64_t number, uint64_t fingerprint,
                         const struct store_reply *reply)
{
	const struct window_item item = {.number = number,
	                                 .fingerprint = fingerprint,
	                                 .result = reply->result,
	                                 .revision = reply->revision,
	                                 .epoch = reply->epoch,
	                                 .detail = reply->detail};

	assert(number != 0 && !is_too_old(s, number));
	advance_window(s, number);
	evict_old_items(s);
	assert(s->n < SEQUENCE_WINDOW);
	return append_item(s, &item);
}

/* --- Session part operations ----------------------------------------------------------------- */

static size_t part_bytes(const void *part)
{
	return SEQUENCE_OVERHEAD * (size_t)((const struct sequence_window *)part)->n;
}

static uint64_t part_digest(const void *part)
{
	return ((const struct sequence_window *)part)->digest;
}

static uint64_t part_recompute_digest(const void *part)
{
	const struct sequence_window *s = part;
	uint64_t digest = highest_hash(s->highest);
	uint32_t i;

	for (i = 0; i < s->n; i++)
		digest += item_hash(&s->items[i]);
	return digest;
}

/* Append the deduplication window to b: the highest sequence number (u64), the entry count (u8),
 * then six u64 fields per entry. */
static void sequence_encode(const struct sequence_window *s, struct buf *b)
{
	uint64_t words[ITEM_WORDS];
	uint32_t i;
	unsigned k;

	buf_u64(b, s->highest);
	buf_u8(b, (uint8_t)s->n);
	for (i = 0; i < s->n; i++) {
		memcpy(words, &s->items[i], sizeof words);
		for (k = 0; k < ITEM_WORDS; k++)
			buf_u64(b, words[k]);
	}
}

static void part_encode(const void *part, struct gather_buf *d)
{
	sequence_encode(part, &d->buf);
}

static enum status decode_item(struct cursor *c, struct sequence_window *s)
{
	uint64_t words[ITEM_WORDS];
	struct window_item item;
	unsigned k;

	for (k = 0; k < ITEM_WORDS; k++) {
		if (cursor_u64(c, &words[k]) != ST_OK)
			return ST_MALFORMED;
	}
	memcpy(&item, words, sizeof item);
	if (item.number == 0 || item.number > s->highest || is_too_old(s, item.number) ||
	    item.result >= RESULT_COUNT)
		return ST_MALFORMED;
	return append_item(s, &item);
}

static void part_free(void *part)
{
	struct sequence_window *s = part;

	if (s == NULL)
		return;
	free(s->items);
	free(s);
}

static enum status part_decode(struct cursor *c, struct chunk_reader *r, void **ret)
{
	uint64_t highest;
	enum status st;
	void *part;
	uint8_t n;

	(void)r;
	if (cursor_u64(c, &highest) != ST_OK || cursor_u8(c, &n) != ST_OK || n == 0 ||
	    n > SEQUENCE_WINDOW)
		return ST_MALFORMED;
	st = sequence_new(&part);
	if (st != ST_OK)
		return st;
	advance_window(part, highest);
	for (; n > 0 && st == ST_OK; n--)
		st = decode_item(c, part);
	if (st == ST_OK && c->left != 0)
		st = ST_MALFORMED;
	if (st != ST_OK) {
		part_free(part);
		return st;
	}
	*ret = part;
	return ST_OK;
}

const struct part_ops sequence_ops = {
    .bytes = part_bytes,
    .digest = part_digest,
    .recompute_digest = part_recompute_digest,
    .encode = part_encode,
    .decode = part_decode,
    .free = part_free,
};
