#include "lib/net/conn_limiter.h"

#include <assert.h>
#include <stdlib.h>

#include "lib/base/alloc.h"

enum {
	HASH_BITS = 10,
	SLOT_BITS = 16,    /* low bits of an ID hold the table index; the rest, the generation */
	SIZE_CLASSES = 17, /* hosts are grouped by log2 of their connection count */
	EXCESS_SHARE_DIVISOR =
	    8, /* one address's share is excessive above max_evictable divided by this */
};

/* A source address that has evictable connections. */
struct conn_host {
	struct queue hash_link; /* link in a hash chain or the free list */
	uint64_t address;
	unsigned n;
	struct {
		/* link in the host list for this priority and size class */
		struct queue size_link;
		struct queue slots; /* oldest first */
		unsigned n;
	} by_priority[CONN_PRIORITY_PROTECTED];
};

struct slot_entry {
	struct conn_slot *slot;
	uint64_t generation; /* incremented each time the entry is used */
	size_t next_free;    /* next free index plus 1; 0 means the entry after this one */
};

struct conn_limiter {
	struct conn_limits limits;
	struct queue host_table[1U << HASH_BITS]; /* hash table of hosts, by address */
	struct queue free_hosts;
	struct {
		struct queue by_age;
		struct queue hosts[SIZE_CLASSES];
		size_t n;
	} by_priority[CONN_PRIORITY_COUNT];
	size_t count;
	/* `slots` and `hosts` each have max_connections entries, because every connection can have
	 * a different address. Entries are not touched until first used, so they take no resident
	 * memory. */
	size_t first_free; /* index of the first free entry in `slots` */
	struct slot_entry *slots;
	size_t n_hosts; /* entries of `hosts` used so far */
	struct conn_host *hosts;
};

enum status conn_limiter_new(const struct conn_limits *limits, struct conn_limiter **ret)
{
	struct conn_limiter *limiter = xcalloc(1, sizeof *limiter);

	assert(limits->max_connections > 0 && limits->max_connections <= 1U << SLOT_BITS);
	limiter->limits = *limits;
	limiter->slots = calloc(limits->max_connections, sizeof *limiter->slots);
	limiter->hosts = calloc(limits->max_connections, sizeof *limiter->hosts);
	if (limiter->slots == NULL || limiter->hosts == NULL) {
		conn_limiter_free(limiter);
		return ST_NOMEM;
	}
	for (size_t i = 0; i < 1U << HASH_BITS; i++)
		queue_init(&limiter->host_table[i]);
	for (enum conn_priority r = 0; r < CONN_PRIORITY_COUNT; r++) {
		queue_init(&limiter->by_priority[r].by_age);
		for (unsigned i = 0; i < SIZE_CLASSES; i++)
			queue_init(&limiter->by_priority[r].hosts[i]);
	}
	queue_init(&limiter->free_hosts);
	*ret = limiter;
	return ST_OK;
}

void conn_limiter_free(struct conn_limiter *limiter)
{
	if (limiter == NULL)
		return;
	assert(limiter->count == 0);
	free(limiter->slots);
	free(limiter->hosts);
	free(limiter);
}

static unsigned size_class(unsigned n)
{
	return n == 0 ? 0 : 31 - (unsigned)__builtin_clz(n);
}

static size_t hash_address(uint64_t address)
{
	return address * 0x9e3779b97f4a7c15U >> (64 - HASH_BITS);
}

static struct conn_host *host_find(const struct conn_limiter *limiter, uint64_t address)
{
	const struct queue *chain = &limiter->host_table[hash_address(address)];

	QUEUE_EACH (struct conn_host, h, chain, hash_link) {
		if (h->address == address)
			return h;
	}
	return NULL;
}

static struct conn_host *host_get(struct conn_limiter *limiter, uint64_t address)
{
	struct conn_host *h = host_find(limiter, address);

	if (h != NULL)
		return h;
	if (queue_empty(&limiter->free_hosts)) {
		assert(limiter->n_hosts < limiter->limits.max_connections);
		h = &limiter->hosts[limiter->n_hosts++];
		queue_init(&h->hash_link);
	} else {
		h = CONTAINER_OF(queue_front(&limiter->free_hosts), struct conn_host, hash_link);
		queue_remove(&h->hash_link);
	}
	h->address = address;
	for (enum conn_priority r = 0; r < CONN_PRIORITY_PROTECTED; r++) {
		queue_init(&h->by_priority[r].size_link);
		queue_init(&h->by_priority[r].slots);
	}
	queue_push(&limiter->host_table[hash_address(address)], &h->hash_link);
	return h;
}

/* Add `delta` (1 or -1) to the host's connection count for this priority and update its size class.
 * Releases the host when it has no connections left. */
static void host_adjust_count(struct conn_limiter *limiter, struct conn_host *h,
                              enum conn_priority priority, int delta)
{
	const unsigned before = size_class(h->by_priority[priority].n);

	h->n += (unsigned)delta;
	h->by_priority[priority].n += (unsigned)delta;
	if (h->by_priority[priority].n == 0 || queue_empty(&h->by_priority[priority].size_link) ||
	    size_class(h->by_priority[priority].n) != before) {
		queue_remove(&h->by_priority[priority].size_link);
		if (h->by_priority[priority].n > 0)
			queue_push(&limiter->by_priority[priority]
			                .hosts[size_class(h->by_priority[priority].n)],
			           &h->by_priority[priority].size_link);
	}
	if (h->n > 0)
		return;
	queue_remove(&h->hash_link);
	queue_push(&limiter->free_hosts, &h->hash_link);
}

static void link_slot(struct conn_limiter *limiter, struct conn_slot *slot,
                      enum conn_priority priority, int64_t since_ms)
{
	slot->priority = priority;
	slot->since_ms = since_ms;
	queue_push(&limiter->by_priority[priority].by_age, &slot->by_age);
	limiter->by_priority[priority].n++;
	queue_init(&slot->by_host);
	slot->host = NULL;
	if (priority == CONN_PRIORITY_PROTECTED)
		return;
	slot->host = host_get(limiter, slot->address);
	queue_push(&slot->host->by_priority[priority].slots, &slot->by_host);
	host_adjust_count(limiter, slot->host, priority, 1);
}

static void unlink_slot(struct conn_limiter *limiter, struct conn_slot *slot)
{
	queue_remove(&slot->by_age);
	queue_remove(&slot->by_host);
	limiter->by_priority[slot->priority].n--;
	if (slot->host != NULL)
		host_adjust_count(limiter, slot->host, slot->priority, -1);
}

void conn_limiter_add(struct conn_limiter *limiter, struct conn_slot *slot, uint64_t address,
                      int64_t now_ms)
{
	const size_t at = limiter->first_free;

	assert(slot->id == 0 && at < limiter->limits.max_connections);
	limiter->first_free =
	    limiter->slots[at].next_free == 0 ? at + 1 : limiter->slots[at].next_free - 1;
	limiter->slots[at].slot = slot;
	slot->id = ++limiter->slots[at].generation << SLOT_BITS | at;
	slot->address = address;
	limiter->count++;
	link_slot(limiter, slot, CONN_PRIORITY_IDLE, now_ms);
}

void conn_limiter_set_priority(struct conn_limiter *limiter, struct conn_slot *slot,
                               enum conn_priority priority, int64_t since_ms)
{
	assert(slot->id != 0);
	if (slot->priority == priority && slot->since_ms == since_ms)
		return;
	unlink_slot(limiter, slot);
	link_slot(limiter, slot, priority, since_ms);
}

void conn_limiter_remove(struct conn_limiter *limiter, struct conn_slot *slot)
{
	const size_t at = slot->id & ((1U << SLOT_BITS) - 1);

	if (slot->id == 0)
		return;
	assert(limiter->slots[at].slot == slot);
	unlink_slot(limiter, slot);
	limiter->slots[at].slot = NULL;
	limiter->slots[at].next_free = limiter->first_free + 1;
	limiter->first_free = at;
	limiter->count--;
	slot->id = 0;
}

static struct conn_slot *first_host_slot(const struct queue *slots)
{
	return QUEUE_FIRST(struct conn_slot, slots, by_host);
}

/* Return the host with the most connections of this priority, to within a factor of two, or
 * NULL. */
static const struct conn_host *busiest_host(const struct conn_limiter *limiter,
                                            enum conn_priority priority)
{
	for (unsigned size = SIZE_CLASSES; size-- > 0;) {
		struct queue *front = queue_front(&limiter->by_priority[priority].hosts[size]);

		if (front != NULL)
			return CONTAINER_OF(front, struct conn_host,
			                    by_priority[priority].size_link);
	}
	return NULL;
}

/* Whether `n` connections are an excessive share for one address. */
static bool is_excessive_share(const struct conn_limiter *limiter, unsigned n)
{
	return n > limiter->limits.max_evictable / EXCESS_SHARE_DIVISOR;
}

/* Select a connection of this priority to evict, or return NULL. own_count is the number that the
 * new connection's address already has. Connections that date from cutoff_ms or earlier are past
 * the grace period. */
static struct conn_slot *select_victim(const struct conn_limiter *limiter,
                                       enum conn_priority priority, unsigned own_count,
                                       int64_t cutoff_ms)
{
	const struct conn_host *busiest = busiest_host(limiter, priority);
	struct conn_slot *oldest = conn_limiter_oldest(limiter, priority);
	struct conn_slot *candidate;

	if (busiest == NULL)
		return NULL;
	candidate = first_host_slot(&busiest->by_priority[priority].slots);
	if (is_excessive_share(limiter, busiest->by_priority[priority].n) &&
	    size_class(busiest->by_priority[priority].n) > size_class(own_count + 1))
		return candidate;
	if (candidate->since_ms <= cutoff_ms)
		return candidate;
	return oldest->since_ms <= cutoff_ms && !is_excessive_share(limiter, own_count) ? oldest
	                                                                                : NULL;
}

/* Select the oldest evictable connection regardless of priority and grace period. If the new
 * connection's host, `own`, has an excessive share, consider only its connections. */
static struct conn_slot *select_fallback_victim(const struct conn_limiter *limiter,
                                                const struct conn_host *own)
{
	const bool own_only = own != NULL && is_excessive_share(limiter, own->n);
	struct conn_slot *found = NULL;

	for (enum conn_priority r = 0; r < CONN_PRIORITY_PROTECTED; r++) {
		struct conn_slot *first = own_only ? first_host_slot(&own->by_priority[r].slots)
		                                   : conn_limiter_oldest(limiter, r);

		if (first != NULL && (found == NULL || first->since_ms < found->since_ms))
			found = first;
	}
	return found;
}

bool conn_limiter_admit(const struct conn_limiter *limiter, uint64_t address, int64_t now_ms,
                        bool exhausted, struct conn_slot **ret_victim)
{
	const struct conn_host *own = host_find(limiter, address);
	const bool at_address_limit = own != NULL && own->n >= limiter->limits.max_per_address;
	const int64_t cutoff_ms = now_ms - limiter->limits.grace_ms;
	struct conn_slot *victim = NULL;

	*ret_victim = NULL;
	if (!at_address_limit && !exhausted && limiter->count < limiter->limits.max_connections &&
	    limiter->count - limiter->by_priority[CONN_PRIORITY_PROTECTED].n <
	        limiter->limits.max_evictable)
		return true;
	for (enum conn_priority r = 0; r < CONN_PRIORITY_PROTECTED && victim == NULL; r++) {
		if (!at_address_limit)
			victim = select_victim(limiter, r, own == NULL ? 0 : own->by_priority[r].n,
			                       cutoff_ms);
		else if (own->by_priority[r].n > 0 &&
		         first_host_slot(&own->by_priority[r].slots)->since_ms <= cutoff_ms)
			victim = first_host_slot(&own->by_priority[r].slots);
	}
	if (victim == NULL &&
	    (!at_address_limit || limiter->limits.max_per_address >= limiter->limits.max_evictable))
		victim = select_fallback_victim(limiter, own);
	*ret_victim = victim;
	return victim != NULL;
}

struct conn_slot *conn_limiter_find(const struct conn_limiter *limiter, uint64_t id)
{
	const size_t at = id & ((1U << SLOT_BITS) - 1);
	struct conn_slot *slot =
	    at < limiter->limits.max_connections ? limiter->slots[at].slot : NULL;

	return slot != NULL && slot->id == id ? slot : NULL;
}

struct conn_slot *conn_limiter_next(const struct conn_limiter *limiter, size_t *cursor)
{
	while (*cursor < limiter->limits.max_connections) {
		struct conn_slot *slot = limiter->slots[(*cursor)++].slot;

		if (slot != NULL)
			return slot;
	}
	return NULL;
}

struct conn_slot *conn_limiter_oldest(const struct conn_limiter *limiter,
                                      enum conn_priority priority)
{
	return QUEUE_FIRST(struct conn_slot, &limiter->by_priority[priority].by_age, by_age);
}

size_t conn_limiter_busiest_address(const struct conn_limiter *limiter, uint64_t *ret_address)
{
	size_t max_count = 0;

	for (enum conn_priority r = 0; r < CONN_PRIORITY_PROTECTED; r++) {
		const struct conn_host *h = busiest_host(limiter, r);

		if (h == NULL || h->n <= max_count)
			continue;
		max_count = h->n;
		*ret_address = h->address;
	}
	return max_count;
}

size_t conn_limiter_count(const struct conn_limiter *limiter)
{
	return limiter->count;
}

size_t conn_limiter_protected_count(const struct conn_limiter *limiter)
{
	return limiter->by_priority[CONN_PRIORITY_PROTECTED].n;
}
