#include "lib/base/budget.h"

enum { SMALL_MAX = 16 << 10, MEDIUM_MAX = 256 << 10 };

void budget_init(struct budget *b, size_t limit)
{
	*b = (struct budget){.stats.limit = limit};
	queue_init(&b->holders);
}

static unsigned usable_eighths(size_t size)
{
	if (size <= SMALL_MAX)
		return 8;
	return size <= MEDIUM_MAX ? 6 : 5;
}

bool budget_admits(struct budget *b, size_t size, size_t added)
{
	if (b == NULL || b->stats.used + added <= b->stats.limit / 8 * usable_eighths(size))
		return true;
	b->stats.rejections++;
	return false;
}

static void resize(struct budget_holder *h, size_t bytes)
{
	struct budget *b = h->budget;
	struct budget_group *g = &b->groups[h->group];

	if (h->bytes == 0 && bytes > 0) {
		queue_push(&b->holders, &h->link);
		g->n_holders++;
	} else if (h->bytes > 0 && bytes == 0) {
		queue_remove(&h->link);
		g->n_holders--;
	}
	g->held = g->held - h->bytes + bytes;
	b->stats.used = b->stats.used - h->bytes + bytes;
	h->bytes = bytes;
}

/* Age singles out stalled peers, whatever size they choose. The size condition spares a slow peer
 * whose eviction would free little. */
static struct budget_holder *choose_victim(const struct budget *b)
{
	const struct budget_group *largest = b->groups;

	for (size_t i = 1; i < PRINCIPAL_GROUPS; i++) {
		if (b->groups[i].held > largest->held)
			largest = &b->groups[i];
	}
	for (struct queue *pos = b->holders.next;; pos = pos->next) {
		struct budget_holder *h = CONTAINER_OF(pos, struct budget_holder, link);

		if (&b->groups[h->group] == largest &&
		    h->bytes >= largest->held / largest->n_holders)
			return h;
	}
}

void budget_set_group(struct budget_holder *h, uint8_t group)
{
	if (h->bytes > 0) {
		h->budget->groups[h->group].held -= h->bytes;
		h->budget->groups[h->group].n_holders--;
		h->budget->groups[group].held += h->bytes;
		h->budget->groups[group].n_holders++;
	}
	h->group = group;
}

void budget_hold(struct budget_holder *h, size_t bytes)
{
	struct budget *b = h->budget;
	const size_t counted = bytes > BUDGET_EXEMPT_BYTES ? bytes : 0;
	const bool grown = counted > h->bytes;

	if (b == NULL)
		return;
	resize(h, counted);
	while (grown && b->stats.used > b->stats.limit && !queue_empty(&b->holders)) {
		struct budget_holder *victim = choose_victim(b);

		resize(victim, 0);
		b->stats.rejections++;
		victim->evict(victim);
	}
}
