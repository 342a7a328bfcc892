#include "store/sequence.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "store/limits.h"

enum { SEED_SEQUENCE = 9, SEED_NEWEST = 10, WORDS = 6 };

/* The cached result of one command. All fields are uint64_t, so the struct can be hashed and
 * encoded as an array. */
struct item {
	uint64_t number;
	uint64_t body;     /* hash of the command's content */
	uint64_t result;   /* enum store_result */
	uint64_t revision; /* revision, epoch and detail are as in struct store_reply */
	uint64_t epoch;
	uint64_t detail;
};
static_assert(sizeof(struct item) == WORDS * sizeof(uint64_t), "an item is its words");

struct sequence {
	struct item *items; /* in arrival order; owned */
	uint32_t n;
	uint32_t cap;
	uint64_t newest; /* highest sequence number seen */
	uint64_t digest; /* sum of the hashes of the items and of highest */
};

enum status sequence_new(void **ret)
{
	struct sequence *s = calloc(1, sizeof *s);

	if (s == NULL)
		return ST_NOMEM;
	*ret = s;
	return ST_OK;
}

static uint64_t item_hash(const struct item *item)
{
	return XXH64(item, sizeof *item, SEED_SEQUENCE);
}

static uint64_t newest_hash(uint64_t newest)
{
	return newest == 0 ? 0 : XXH64(&newest, sizeof newest, SEED_NEWEST);
}

static bool is_too_old(const struct sequence *s, uint64_t number)
{
	return s->newest >= SEQUENCE_WINDOW && number <= s->newest - SEQUENCE_WINDOW;
}

enum status sequence_find(const struct sequence *s, uint64_t number, uint64_t body,
                          struct store_answer *ret)
{
	uint32_t i;

	if (is_too_old(s, number))
		return ST_UNKNOWN;
	for (i = 0; i < s->n; i++) {
		const struct item *item = &s->items[i];

		if (item->number != number)
			continue;
		if (item->body != body)
			return ST_EXISTS;
		ret->result = (enum store_result)item->result;
		ret->revision = item->revision;
		ret->epoch = item->epoch;
		ret->detail = item->detail;
		return ST_OK;
	}
	return ST_NOT_FOUND;
}

static void forget_old(struct sequence *s)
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

static enum status push(struct sequence *s, const struct item *item)
{
	if (s->n == s->cap) {
		const uint32_t cap = s->cap == 0 ? 2 : 2 * s->cap;
		struct item *items = realloc(s->items, cap * sizeof *items);

		if (items == NULL)
			return ST_NOMEM;
		s->items = items;
		s->cap = cap;
	}
	s->items[s->n++] = *item;
	s->digest += item_hash(item);
	return ST_OK;
}

static void note_newest(struct sequence *s, uint64_t number)
{
	if (number <= s->newest)
		return;
	s->digest += newest_hash(number) - newest_hash(s->newest);
	s->newest = number;
}

enum status sequence_add(struct sequence *s, uint64_t number, uint64_t body,
                         const struct store_answer *answer)
{
	const struct item item = {.number = number,
	                          .body = body,
	                          .result = answer->result,
	                          .revision = answer->revision,
	                          .epoch = answer->epoch,
	                          .detail = answer->detail};

	assert(number != 0 && !is_too_old(s, number));
	note_newest(s, number);
	forget_old(s);
	assert(s->n < SEQUENCE_WINDOW);
	return push(s, &item);
}

/* --- Session part operations ----------------------------------------------------------------- */

static size_t part_bytes(const void *part)
{
	return SEQUENCE_OVERHEAD * (size_t)((const struct sequence *)part)->n;
}

static uint64_t part_digest(const void *part)
{
	return ((const struct sequence *)part)->digest;
}

static uint64_t part_recount(const void *part)
{
	const struct sequence *s = part;
	uint64_t digest = newest_hash(s->newest);
	uint32_t i;

	for (i = 0; i < s->n; i++)
		digest += item_hash(&s->items[i]);
	return digest;
}

void sequence_encode(const struct sequence *s, struct buf *b)
{
	uint64_t words[WORDS];
	uint32_t i;
	unsigned k;

	buf_u64(b, s->newest);
	buf_u8(b, (uint8_t)s->n);
	for (i = 0; i < s->n; i++) {
		memcpy(words, &s->items[i], sizeof words);
		for (k = 0; k < WORDS; k++)
			buf_u64(b, words[k]);
	}
}

static void part_encode(const void *part, struct draft *d)
{
	sequence_encode(part, &d->text);
}

static enum status decode_item(struct cursor *c, struct sequence *s)
{
	uint64_t words[WORDS];
	struct item item;
	unsigned k;

	for (k = 0; k < WORDS; k++) {
		if (cursor_u64(c, &words[k]) != ST_OK)
			return ST_MALFORMED;
	}
	memcpy(&item, words, sizeof item);
	if (item.number == 0 || item.number > s->newest || is_too_old(s, item.number) ||
	    item.result >= RESULT_COUNT)
		return ST_MALFORMED;
	return push(s, &item);
}

static void part_free(void *part)
{
	struct sequence *s = part;

	if (s == NULL)
		return;
	free(s->items);
	free(s);
}

static enum status part_decode(struct cursor *c, struct reading *r, void **ret)
{
	uint64_t newest;
	enum status st;
	void *part;
	uint8_t n;

	(void)r;
	if (cursor_u64(c, &newest) != ST_OK || cursor_u8(c, &n) != ST_OK || n == 0 ||
	    n > SEQUENCE_WINDOW)
		return ST_MALFORMED;
	st = sequence_new(&part);
	if (st != ST_OK)
		return st;
	note_newest(part, newest);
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
    .recount = part_recount,
    .encode = part_encode,
    .decode = part_decode,
    .free = part_free,
};
