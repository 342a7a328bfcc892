#include "net/conn_limiter.h"

#include <assert.h>
#include <stdlib.h>

enum {
	HASH_BITS = 10,
	SLOT_BITS = 16, /* low bits of an ID hold the table index; the rest, the generation */
	SIZES = 17,     /* hosts are grouped by log2 of their connection count */
	HOARD = 8,      /* one address's share is excessive above max_evictable divided by this */
};

/* A source address that has evictable connections. */
struct places_host {
	struct queue same_hash; /* link in a hash chain or the free list */
	uint64_t address;
	unsigned n;
	struct {
		/* link in the host list for this priority and size class */
		struct queue same_size;
		struct queue places;    /* oldest first */
		unsigned n;
	} of[PLACE_KEPT];
};

struct slot {
	struct place *place;
	uint64_t used; /* incremented each time the entry is used */
	size_t next;   /* next free index plus 1; 0 means the entry after this one */
};

struct places {
	struct places_limits limits;
	struct queue hashed[1U << HASH_BITS]; /* hash table of hosts, by address */
	struct queue free_hosts;
	struct {
		struct queue by_age;
		struct queue hosts[SIZES];
		size_t n;
	} of[PLACE_RANKS];
	size_t taken;
	/* `slots` and `hosts` each have max_connections entries, because every connection can have
	 * a different address. Entries are not touched until first used, so they take no resident
	 * memory. */
	size_t first_free; /* index of the first free entry in `slots` */
	struct slot *slots;
	size_t n_hosts; /* entries of `hosts` used so far */
	struct places_host *hosts;
};

enum status places_new(const struct places_limits *limits, struct places **ret)
{
	struct places *p = calloc(1, sizeof *p);

	assert(limits->most > 0 && limits->most <= 1U << SLOT_BITS);
	if (p == NULL)
		return ST_NOMEM;
	p->limits = *limits;
	p->slots = calloc(limits->most, sizeof *p->slots);
	p->hosts = calloc(limits->most, sizeof *p->hosts);
	if (p->slots == NULL || p->hosts == NULL) {
		places_free(p);
		return ST_NOMEM;
	}
	for (size_t i = 0; i < 1U << HASH_BITS; i++)
		queue_init(&p->hashed[i]);
	for (enum place_rank r = 0; r < PLACE_RANKS; r++) {
		queue_init(&p->of[r].by_age);
		for (unsigned i = 0; i < SIZES; i++)
			queue_init(&p->of[r].hosts[i]);
	}
	queue_init(&p->free_hosts);
	*ret = p;
	return ST_OK;
}

void places_free(struct places *p)
{
	if (p == NULL)
		return;
	assert(p->taken == 0);
	free(p->slots);
	free(p->hosts);
	free(p);
}

static unsigned size_of(unsigned n)
{
	return n == 0 ? 0 : 31 - (unsigned)__builtin_clz(n);
}

static size_t hash_of(uint64_t address)
{
	return address * 0x9e3779b97f4a7c15U >> (64 - HASH_BITS);
}

static struct places_host *host_find(const struct places *p, uint64_t address)
{
	const struct queue *chain = &p->hashed[hash_of(address)];
	struct queue *pos;

	for (pos = chain->next; pos != chain; pos = pos->next) {
		struct places_host *h = CONTAINER_OF(pos, struct places_host, same_hash);

		if (h->address == address)
			return h;
	}
	return NULL;
}

static struct places_host *host_get(struct places *p, uint64_t address)
{
	struct places_host *h = host_find(p, address);

	if (h != NULL)
		return h;
	if (queue_empty(&p->free_hosts)) {
		assert(p->n_hosts < p->limits.most);
		h = &p->hosts[p->n_hosts++];
		queue_init(&h->same_hash);
	} else {
		h = CONTAINER_OF(queue_front(&p->free_hosts), struct places_host, same_hash);
		queue_remove(&h->same_hash);
	}
	h->address = address;
	for (enum place_rank r = 0; r < PLACE_KEPT; r++) {
		queue_init(&h->of[r].same_size);
		queue_init(&h->of[r].places);
	}
	queue_push(&p->hashed[hash_of(address)], &h->same_hash);
	return h;
}

/* Add `delta` (1 or -1) to the host's connection count for this priority and update its size class.
 * Releases the host when it has no connections left. */
static void host_count(struct places *p, struct places_host *h, enum place_rank rank, int more)
{
	const unsigned before = size_of(h->of[rank].n);

	h->n += (unsigned)more;
	h->of[rank].n += (unsigned)more;
	if (h->of[rank].n == 0 || queue_empty(&h->of[rank].same_size) ||
	    size_of(h->of[rank].n) != before) {
		queue_remove(&h->of[rank].same_size);
		if (h->of[rank].n > 0)
			queue_push(&p->of[rank].hosts[size_of(h->of[rank].n)],
			           &h->of[rank].same_size);
	}
	if (h->n > 0)
		return;
	queue_remove(&h->same_hash);
	queue_push(&p->free_hosts, &h->same_hash);
}

static void rank_enter(struct places *p, struct place *place, enum place_rank rank,
                       int64_t since_ms)
{
	place->rank = rank;
	place->since_ms = since_ms;
	queue_push(&p->of[rank].by_age, &place->by_age);
	p->of[rank].n++;
	queue_init(&place->at_host);
	place->host = NULL;
	if (rank == PLACE_KEPT)
		return;
	place->host = host_get(p, place->address);
	queue_push(&place->host->of[rank].places, &place->at_host);
	host_count(p, place->host, rank, 1);
}

static void rank_leave(struct places *p, struct place *place)
{
	queue_remove(&place->by_age);
	queue_remove(&place->at_host);
	p->of[place->rank].n--;
	if (place->host != NULL)
		host_count(p, place->host, place->rank, -1);
}

void places_enter(struct places *p, struct place *place, uint64_t address, int64_t now_ms)
{
	const size_t at = p->first_free;

	assert(place->number == 0 && at < p->limits.most);
	p->first_free = p->slots[at].next == 0 ? at + 1 : p->slots[at].next - 1;
	p->slots[at].place = place;
	place->number = ++p->slots[at].used << SLOT_BITS | at;
	place->address = address;
	p->taken++;
	rank_enter(p, place, PLACE_IDLE, now_ms);
}

void places_move(struct places *p, struct place *place, enum place_rank rank, int64_t since_ms)
{
	assert(place->number != 0);
	if (place->rank == rank && place->since_ms == since_ms)
		return;
	rank_leave(p, place);
	rank_enter(p, place, rank, since_ms);
}

void places_leave(struct places *p, struct place *place)
{
	const size_t at = place->number & ((1U << SLOT_BITS) - 1);

	if (place->number == 0)
		return;
	assert(p->slots[at].place == place);
	rank_leave(p, place);
	p->slots[at].place = NULL;
	p->slots[at].next = p->first_free + 1;
	p->first_free = at;
	p->taken--;
	place->number = 0;
}

static struct place *first_of(const struct queue *places)
{
	struct queue *front = queue_front(places);

	return front == NULL ? NULL : CONTAINER_OF(front, struct place, at_host);
}

/* Return the host with the most connections of this priority, to within a factor of two, or
 * NULL. */
static const struct places_host *greediest(const struct places *p, enum place_rank rank)
{
	for (unsigned size = SIZES; size-- > 0;) {
		struct queue *front = queue_front(&p->of[rank].hosts[size]);

		if (front != NULL)
			return CONTAINER_OF(front, struct places_host, of[rank].same_size);
	}
	return NULL;
}

/* Whether `n` connections are an excessive share for one address. */
static bool is_hoard(const struct places *p, unsigned n)
{
	return n > p->limits.loans / HOARD;
}

/* Select a connection of this priority to evict, or return NULL. own_count is the number that the
 * new connection's address already has. Connections that date from cutoff_ms or earlier are past
 * the grace period. */
static struct place *who_leaves(const struct places *p, enum place_rank rank, unsigned own,
                                int64_t aged_ms)
{
	const struct places_host *most = greediest(p, rank);
	struct place *oldest = places_oldest(p, rank);
	struct place *of_most;

	if (most == NULL)
		return NULL;
	of_most = first_of(&most->of[rank].places);
	if (is_hoard(p, most->of[rank].n) && size_of(most->of[rank].n) > size_of(own + 1))
		return of_most;
	if (of_most->since_ms <= aged_ms)
		return of_most;
	return oldest->since_ms <= aged_ms && !is_hoard(p, own) ? oldest : NULL;
}

/* Select the oldest evictable connection regardless of priority and grace period. If the new
 * connection's host, `own`, has an excessive share, consider only its connections. */
static struct place *last_resort(const struct places *p, const struct places_host *own)
{
	const bool its_own = own != NULL && is_hoard(p, own->n);
	struct place *found = NULL;

	for (enum place_rank r = 0; r < PLACE_KEPT; r++) {
		struct place *first = its_own ? first_of(&own->of[r].places) : places_oldest(p, r);

		if (first != NULL && (found == NULL || first->since_ms < found->since_ms))
			found = first;
	}
	return found;
}

bool places_ask(const struct places *p, uint64_t address, int64_t now_ms, bool scarce,
                struct place **ret_leaves)
{
	const struct places_host *own = host_find(p, address);
	const bool greedy = own != NULL && own->n >= p->limits.per_address;
	const int64_t aged_ms = now_ms - p->limits.grace_ms;
	struct place *leaves = NULL;

	*ret_leaves = NULL;
	if (!greedy && !scarce && p->taken < p->limits.most &&
	    p->taken - p->of[PLACE_KEPT].n < p->limits.loans)
		return true;
	for (enum place_rank r = 0; r < PLACE_KEPT && leaves == NULL; r++) {
		if (!greedy)
			leaves = who_leaves(p, r, own == NULL ? 0 : own->of[r].n, aged_ms);
		else if (own->of[r].n > 0 && first_of(&own->of[r].places)->since_ms <= aged_ms)
			leaves = first_of(&own->of[r].places);
	}
	if (leaves == NULL && (!greedy || p->limits.per_address >= p->limits.loans))
		leaves = last_resort(p, own);
	*ret_leaves = leaves;
	return leaves != NULL;
}

struct place *places_find(const struct places *p, uint64_t number)
{
	const size_t at = number & ((1U << SLOT_BITS) - 1);
	struct place *place = at < p->limits.most ? p->slots[at].place : NULL;

	return place != NULL && place->number == number ? place : NULL;
}

struct place *places_next(const struct places *p, size_t *at)
{
	while (*at < p->limits.most) {
		struct place *place = p->slots[(*at)++].place;

		if (place != NULL)
			return place;
	}
	return NULL;
}

struct place *places_oldest(const struct places *p, enum place_rank rank)
{
	struct queue *front = queue_front(&p->of[rank].by_age);

	return front == NULL ? NULL : CONTAINER_OF(front, struct place, by_age);
}

size_t places_busiest(const struct places *p, uint64_t *ret_address)
{
	size_t most = 0;

	for (enum place_rank r = 0; r < PLACE_KEPT; r++) {
		const struct places_host *h = greediest(p, r);

		if (h == NULL || h->n <= most)
			continue;
		most = h->n;
		*ret_address = h->address;
	}
	return most;
}

size_t places_taken(const struct places *p)
{
	return p->taken;
}

size_t places_kept(const struct places *p)
{
	return p->of[PLACE_KEPT].n;
}
