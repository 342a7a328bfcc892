/* Tests the time share and fairness of TLS handshakes. They run in virtual time. */
#include "lib/net/handshake_pacer.h"
#include "testing.h"

enum { FLOOD = 5000, STEP_US = 500 };

static struct queue flood[FLOOD];

static void queue_flood(struct handshake_pacer *p, unsigned divisor)
{
	handshake_pacer_init(p, divisor);
	for (size_t i = 0; i < FLOOD; i++)
		handshake_pacer_push(p, &flood[i], 1, false);
}

TEST(a_flood_gets_its_share_in_short_bursts)
{
	struct handshake_pacer p;
	int64_t delay_ms = 0;
	int64_t now_us = 0;
	size_t served = 0;

	queue_flood(&p, 5);
	while (delay_ms >= 0) {
		const int64_t start_us = now_us;

		now_us += delay_ms * 1000;
		while (handshake_pacer_pop(&p, now_us) != NULL) {
			handshake_pacer_charge(&p, now_us, now_us + STEP_US);
			now_us += STEP_US;
			served++;
		}
		assert_in_range(now_us - start_us - delay_ms * 1000, 0, 2000);
		delay_ms = handshake_pacer_delay_ms(&p, now_us);
	}
	assert_int_equal(served, FLOOD);
	assert_in_range(now_us / FLOOD, 4 * STEP_US + STEP_US / 2, 6 * STEP_US);
}

TEST(other_addresses_and_started_handshakes_overtake_a_flood)
{
	struct handshake_pacer p;
	struct queue started;
	struct queue probe;

	queue_flood(&p, 2);
	handshake_pacer_push(&p, &probe, 2, false);
	handshake_pacer_push(&p, &started, 1, true);
	assert_non_null(handshake_pacer_pop(&p, 0));
	assert_non_null(handshake_pacer_pop(&p, 0));
	assert_true(queue_empty(&probe) && queue_empty(&started));
}
