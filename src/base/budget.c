#include "base/budget.h"

enum { SMALL_MAX = 16 << 10, MEDIUM_MAX = 256 << 10 };

void budget_init(struct budget *b, size_t limit)
{
	*b = (struct budget){.stats.limit = limit};
	queue_init(&b->holders);
}

bool budget_admits(struct budget *b, size_t size, size_t added)
{
	const unsigned eighths = size <= SMALL_MAX ? 8 : size <= MEDIUM_MAX ? 6 : 5;

	if (b == NULL || b->stats.used + added <= b->stats.limit / 8 * eighths)
		return true;
	b->stats.rejections++;
	return false;
}

static void resize(struct budget_holder *h, size_t bytes)
{
	struct budget *b = h->budget;

	if (h->bytes == 0 && bytes > 0) {
		queue_push(&b->holders, &h->link);
		b->n_holders++;
	} else if (h->bytes > 0 && bytes == 0) {
		queue_remove(&h->link);
		b->n_holders--;
	}
	b->held = b->held - h->bytes + bytes;
	b->stats.used = b->stats.used - h->bytes + bytes;
	h->bytes = bytes;
}

/* Age singles out stalled peers, whatever size they choose. The size condition spares a slow peer
 * whose eviction would free little. */
static struct budget_holder *choose_victim(const struct budget *b)
{
	struct queue *pos = b->holders.next;

	while (CONTAINER_OF(pos, struct budget_holder, link)->bytes < b->held / b->n_holders)
		pos = pos->next;
	return CONTAINER_OF(pos, struct budget_holder, link);
}

void budget_hold(struct budget_holder *h, size_t bytes)
{
	struct budget *b = h->budget;
	const size_t counted = bytes > BUDGET_EXEMPT_BYTES ? bytes : 0;
	const bool grown = counted > h->bytes;

	if (b == NULL)
		return;
	resize(h, counted);
	while (grown && b->stats.used > b->stats.limit && b->n_holders > 0) {
		struct budget_holder *victim = choose_victim(b);

		resize(victim, 0);
		b->stats.rejections++;
		victim->evict(victim);
	}
}
