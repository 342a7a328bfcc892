#include "lib/net/handshake_pacer.h"

#include <stddef.h>

enum {
	BURST_US = 2000, /* debt up to which steps run without a pause */
	/* A longer step was probably preempted, and should not be repaid in full. */
	DEBT_MAX_US = 20000,
};

void handshake_pacer_init(struct handshake_pacer *p, unsigned divisor)
{
	*p = (struct handshake_pacer){.divisor = divisor};
	for (size_t i = 0; i < HANDSHAKE_PACER_QUEUES; i++)
		queue_init(&p->queues[i]);
}

void handshake_pacer_push(struct handshake_pacer *p, struct queue *link, uint64_t network,
                          bool urgent)
{
	const uint64_t hash = (network ^ network >> 32) * UINT64_C(0x9e3779b97f4a7c15) >> 32;
	struct queue *q = &p->queues[hash % HANDSHAKE_PACER_QUEUES];

	queue_push(urgent ? q->next : q, link);
}

struct queue *handshake_pacer_pop(struct handshake_pacer *p, int64_t now_us)
{
	if (p->repaid_us - now_us > BURST_US)
		return NULL;
	for (size_t i = 0; i < HANDSHAKE_PACER_QUEUES; i++) {
		struct queue *link = queue_front(&p->queues[p->next]);

		p->next = (p->next + 1) % HANDSHAKE_PACER_QUEUES;
		if (link != NULL) {
			queue_remove(link);
			return link;
		}
	}
	return NULL;
}

void handshake_pacer_charge(struct handshake_pacer *p, int64_t start_us, int64_t end_us)
{
	if (p->repaid_us < start_us)
		p->repaid_us = start_us;
	p->repaid_us += (end_us - start_us) * p->divisor;
	if (p->repaid_us > end_us + DEBT_MAX_US)
		p->repaid_us = end_us + DEBT_MAX_US;
}

int64_t handshake_pacer_delay_ms(const struct handshake_pacer *p, int64_t now_us)
{
	const int64_t delay_ms = (p->repaid_us - now_us) / 1000;

	for (size_t i = 0; i < HANDSHAKE_PACER_QUEUES; i++) {
		if (!queue_empty(&p->queues[i]))
			return delay_ms > 1 ? delay_ms : 1;
	}
	return -1;
}
