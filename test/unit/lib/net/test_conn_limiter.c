/* Tests for the connection limiter under connection floods, in virtual time and with randomized
 * clients. */
#include <stdlib.h>
#include <string.h>

#include "lib/base/prng.h"
#include "lib/net/conn_limiter.h"
#include "testing.h"

enum {
	SLOTS = 256,
	EVICTABLE = 200,
	PER_ADDRESS = 80,
	GRACE_MS = 1000,
	LEGIT_ADDR = 1, /* client addresses */
	FLOOD_ADDR = 100,
	SEEDS = 60,
	STEPS = 4000,
	HANDSHAKE_MS = 1800, /* high-latency handshake, longer than the grace period */
};

static const struct conn_limits limits = {SLOTS, EVICTABLE, PER_ADDRESS, GRACE_MS};

struct fixture {
	struct conn_limiter *limiter;
	struct conn_slot conns[SLOTS + 1];
	int64_t now_ms;
	unsigned evicted;
	unsigned rejected;
};

static void fixture_open(struct fixture *p)
{
	memset(p, 0, sizeof *p);
	p->now_ms = 1000000;
	assert_int_equal(conn_limiter_new(&limits, &p->limiter), ST_OK);
}

static void fixture_close(struct fixture *p)
{
	struct conn_slot *slot;
	size_t at = 0;

	while ((slot = conn_limiter_next(p->limiter, &at)) != NULL)
		conn_limiter_remove(p->limiter, slot);
	conn_limiter_free(p->limiter);
}

/* Simulate a new connection from address, evicting another if the limiter selects one. Returns its
 * slot, or NULL if it is rejected. */
static struct conn_slot *connect_from(struct fixture *p, uint32_t address)
{
	struct conn_slot *victim;
	size_t i = 0;

	if (!conn_limiter_admit(p->limiter, address, p->now_ms, false, &victim)) {
		p->rejected++;
		return NULL;
	}
	if (victim != NULL) {
		assert_int_not_equal(victim->priority, CONN_PRIORITY_PROTECTED);
		conn_limiter_remove(p->limiter, victim);
		p->evicted++;
	}
	while (p->conns[i].id != 0)
		i++;
	conn_limiter_add(p->limiter, &p->conns[i], address, p->now_ms);
	assert_in_range(conn_limiter_count(p->limiter), 1, SLOTS);
	assert_in_range(conn_limiter_count(p->limiter) - conn_limiter_protected_count(p->limiter),
	                1, EVICTABLE);
	return &p->conns[i];
}

static void connect_many(struct fixture *p, uint32_t address, unsigned n)
{
	while (n-- > 0)
		(void)connect_from(p, address);
}

TEST(per_address_limit_is_enforced)
{
	struct fixture p;

	fixture_open(&p);
	connect_many(&p, FLOOD_ADDR, 1000);
	assert_int_equal(conn_limiter_count(p.limiter), PER_ADDRESS);
	assert_int_equal(p.rejected, 1000 - PER_ADDRESS);
	/* Later connections from that address evict only those whose grace period has expired. */
	p.now_ms += GRACE_MS;
	connect_many(&p, FLOOD_ADDR, 1000);
	assert_int_equal(p.evicted, PER_ADDRESS);
	assert_int_equal(conn_limiter_count(p.limiter), PER_ADDRESS);
	fixture_close(&p);
}

TEST(old_connections_are_evicted_before_new_ones)
{
	struct conn_slot *fresh[16];
	struct fixture p;

	fixture_open(&p);
	for (uint32_t i = 0; i < EVICTABLE; i++)
		assert_non_null(connect_from(&p, 1000 + i));
	p.now_ms += GRACE_MS;
	for (uint32_t i = 0; i < 16; i++)
		fresh[i] = connect_from(&p, 2000 + i / 4);
	for (uint32_t i = 0; i < 16; i++)
		assert_int_equal(fresh[i]->address, 2000 + i / 4);
	assert_int_equal(p.evicted, 16);
	fixture_close(&p);
}

TEST(new_host_is_admitted_when_other_hosts_fill_all_slots)
{
	const struct conn_limits all = {EVICTABLE, EVICTABLE, EVICTABLE, GRACE_MS};
	struct conn_slot *victim;
	struct fixture p = {.now_ms = 1};

	assert_int_equal(conn_limiter_new(&all, &p.limiter), ST_OK);
	for (size_t i = 0; i < EVICTABLE; i++)
		conn_limiter_add(p.limiter, &p.conns[i], FLOOD_ADDR + (uint32_t)i / 10, p.now_ms++);
	assert_true(conn_limiter_admit(p.limiter, LEGIT_ADDR, p.now_ms, false, &victim));
	assert_ptr_equal(victim, &p.conns[0]);
	fixture_close(&p);
}

/* All clients connect at once from a single address, as they do behind a proxy. */
TEST(oldest_is_evicted_when_there_is_no_per_address_limit)
{
	const struct conn_limits all = {EVICTABLE, EVICTABLE, EVICTABLE, GRACE_MS};
	struct conn_slot *victim;
	struct fixture p = {.now_ms = 1};

	assert_int_equal(conn_limiter_new(&all, &p.limiter), ST_OK);
	for (size_t i = 0; i < EVICTABLE; i++) {
		conn_limiter_add(p.limiter, &p.conns[i], LEGIT_ADDR, p.now_ms);
		conn_limiter_set_priority(p.limiter, &p.conns[i], CONN_PRIORITY_BUSY, p.now_ms++);
	}
	assert_true(conn_limiter_admit(p.limiter, LEGIT_ADDR, p.now_ms, false, &victim));
	assert_ptr_equal(victim, &p.conns[0]);
	conn_limiter_remove(p.limiter, victim);
	conn_limiter_add(p.limiter, &p.conns[0], LEGIT_ADDR, p.now_ms);
	/* The new connection is idle, but is not the one evicted. */
	assert_true(conn_limiter_admit(p.limiter, LEGIT_ADDR, p.now_ms, false, &victim));
	assert_ptr_equal(victim, &p.conns[1]);
	fixture_close(&p);
}

TEST(protected_connections_are_never_evicted)
{
	struct fixture p;

	fixture_open(&p);
	for (uint32_t i = 0; i < SLOTS; i++)
		conn_limiter_set_priority(p.limiter, connect_from(&p, i), CONN_PRIORITY_PROTECTED,
		                          p.now_ms);
	p.now_ms += GRACE_MS;
	assert_null(connect_from(&p, FLOOD_ADDR));
	assert_int_equal(conn_limiter_protected_count(p.limiter), SLOTS);
	fixture_close(&p);
}

TEST(busiest_address_is_reported)
{
	uint64_t address = 0;
	struct fixture p;

	fixture_open(&p);
	assert_int_equal(conn_limiter_busiest_address(p.limiter, &address), 0);
	for (int i = 0; i < 20; i++)
		assert_non_null(connect_from(&p, FLOOD_ADDR));
	assert_non_null(connect_from(&p, LEGIT_ADDR));
	assert_int_equal(conn_limiter_busiest_address(p.limiter, &address), 20);
	assert_int_equal(address, FLOOD_ADDR);
	fixture_close(&p);
}

TEST(connection_ids_are_not_reused)
{
	struct fixture p;
	uint64_t id;
	struct conn_slot *slot;

	fixture_open(&p);
	slot = connect_from(&p, LEGIT_ADDR);
	id = slot->id;
	assert_ptr_equal(conn_limiter_find(p.limiter, id), slot);
	conn_limiter_remove(p.limiter, slot);
	conn_limiter_remove(p.limiter, slot);
	assert_null(conn_limiter_find(p.limiter, id));
	slot = connect_from(&p, LEGIT_ADDR);
	assert_int_not_equal(slot->id, id);
	assert_null(conn_limiter_find(p.limiter, id));
	assert_null(conn_limiter_find(p.limiter, UINT64_MAX));
	fixture_close(&p);
}

/* Simulate a flood from a few addresses that connect and disconnect at random. Meanwhile, a
 * legitimate host repeatedly performs a handshake that outlasts the grace period, and must be
 * neither rejected nor evicted. */
static void run_flood(struct fixture *p, struct prng *rng)
{
	const uint32_t addresses = (uint32_t)prng_range(rng, 1, 4);
	const int64_t max_rate = prng_range(rng, 1, 40); /* maximum new connections per step */
	struct conn_slot *legit = NULL;
	uint64_t id = 0;
	int64_t until_ms = 0;

	for (unsigned step = 0; step < STEPS; step++) {
		p->now_ms += prng_range(rng, 0, 19);
		for (int64_t i = prng_range(rng, 0, max_rate); i > 0; i--)
			(void)connect_from(p, FLOOD_ADDR + (uint32_t)prng_range(rng, 1, addresses));
		for (int64_t i = prng_range(rng, 0, max_rate); i > 0; i--) {
			struct conn_slot *any = &p->conns[prng_range(rng, 0, SLOTS - 1)];

			if (any->id != 0 && any->address >= FLOOD_ADDR)
				conn_limiter_remove(p->limiter, any);
		}
		if (legit == NULL) {
			legit = connect_from(p, LEGIT_ADDR);
			assert_non_null(legit);
			id = legit->id;
			until_ms = p->now_ms + HANDSHAKE_MS;
		}
		assert_ptr_equal(conn_limiter_find(p->limiter, id), legit);
		if (p->now_ms >= until_ms) {
			conn_limiter_remove(p->limiter, legit);
			legit = NULL;
		}
	}
}

TEST(flood_neither_blocks_nor_evicts_a_legitimate_host)
{
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct prng rng = {seed};
		struct fixture p;

		fixture_open(&p);
		run_flood(&p, &rng);
		fixture_close(&p);
	}
}
