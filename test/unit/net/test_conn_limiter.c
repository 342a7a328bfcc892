/* Tests for the connection limiter under connection floods, in virtual time and with randomized
 * clients. */
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "net/conn_limiter.h"
#include "testing.h"

enum {
	MOST = 256,
	LOANS = 200,
	PER_ADDRESS = 80,
	GRACE_MS = 1000,
	HONEST = 1, /* client addresses */
	FLOOD = 100,
	SEEDS = 60,
	STEPS = 4000,
	HANDSHAKE_MS = 1800, /* high-latency handshake, longer than the grace period */
};

static const struct places_limits limits = {MOST, LOANS, PER_ADDRESS, GRACE_MS};

struct port {
	struct places *places;
	struct place conns[MOST + 1];
	int64_t now_ms;
	unsigned displaced;
	unsigned refused;
};

static void port_open(struct port *p)
{
	memset(p, 0, sizeof *p);
	p->now_ms = 1000000;
	assert_int_equal(places_new(&limits, &p->places), ST_OK);
}

static void port_close(struct port *p)
{
	struct place *place;
	size_t at = 0;

	while ((place = places_next(p->places, &at)) != NULL)
		places_leave(p->places, place);
	places_free(p->places);
}

/* Simulate a new connection from address, evicting another if the limiter selects one. Returns its
 * slot, or NULL if it is rejected. */
static struct place *come(struct port *p, uint32_t address)
{
	struct place *leaves;
	size_t i = 0;

	if (!places_ask(p->places, address, p->now_ms, false, &leaves)) {
		p->refused++;
		return NULL;
	}
	if (leaves != NULL) {
		assert_int_not_equal(leaves->rank, PLACE_KEPT);
		places_leave(p->places, leaves);
		p->displaced++;
	}
	while (p->conns[i].number != 0)
		i++;
	places_enter(p->places, &p->conns[i], address, p->now_ms);
	assert_in_range(places_taken(p->places), 1, MOST);
	assert_in_range(places_taken(p->places) - places_kept(p->places), 1, LOANS);
	return &p->conns[i];
}

static void crowd_in(struct port *p, uint32_t address, unsigned n)
{
	while (n-- > 0)
		(void)come(p, address);
}

TEST(an_address_gets_its_share_and_no_more)
{
	struct port p;

	port_open(&p);
	crowd_in(&p, FLOOD, 1000);
	assert_int_equal(places_taken(p.places), PER_ADDRESS);
	assert_int_equal(p.refused, 1000 - PER_ADDRESS);
	/* Later connections from that address evict only those whose grace period has expired. */
	p.now_ms += GRACE_MS;
	crowd_in(&p, FLOOD, 1000);
	assert_int_equal(p.displaced, PER_ADDRESS);
	assert_int_equal(places_taken(p.places), PER_ADDRESS);
	port_close(&p);
}

TEST(newcomers_do_not_displace_each_other_while_old_ones_stand)
{
	struct place *fresh[16];
	struct port p;

	port_open(&p);
	for (uint32_t i = 0; i < LOANS; i++)
		assert_non_null(come(&p, 1000 + i));
	p.now_ms += GRACE_MS;
	for (uint32_t i = 0; i < 16; i++)
		fresh[i] = come(&p, 2000 + i / 4);
	for (uint32_t i = 0; i < 16; i++)
		assert_int_equal(fresh[i]->address, 2000 + i / 4);
	assert_int_equal(p.displaced, 16);
	port_close(&p);
}

TEST(one_more_of_a_crowd_of_hosts_gets_a_place)
{
	const struct places_limits all = {LOANS, LOANS, LOANS, GRACE_MS};
	struct place *leaves;
	struct port p = {.now_ms = 1};

	assert_int_equal(places_new(&all, &p.places), ST_OK);
	for (size_t i = 0; i < LOANS; i++)
		places_enter(p.places, &p.conns[i], FLOOD + (uint32_t)i / 10, p.now_ms++);
	assert_true(places_ask(p.places, HONEST, p.now_ms, false, &leaves));
	assert_ptr_equal(leaves, &p.conns[0]);
	port_close(&p);
}

/* All clients connect at once from a single address, as they do behind a proxy. */
TEST(a_port_without_shares_refuses_nobody_and_displaces_the_oldest)
{
	const struct places_limits all = {LOANS, LOANS, LOANS, GRACE_MS};
	struct place *leaves;
	struct port p = {.now_ms = 1};

	assert_int_equal(places_new(&all, &p.places), ST_OK);
	for (size_t i = 0; i < LOANS; i++) {
		places_enter(p.places, &p.conns[i], HONEST, p.now_ms);
		places_move(p.places, &p.conns[i], PLACE_BUSY, p.now_ms++);
	}
	assert_true(places_ask(p.places, HONEST, p.now_ms, false, &leaves));
	assert_ptr_equal(leaves, &p.conns[0]);
	places_leave(p.places, leaves);
	places_enter(p.places, &p.conns[0], HONEST, p.now_ms);
	/* The new connection is idle, but is not the one evicted. */
	assert_true(places_ask(p.places, HONEST, p.now_ms, false, &leaves));
	assert_ptr_equal(leaves, &p.conns[1]);
	port_close(&p);
}

TEST(who_keeps_a_place_is_displaced_by_nobody)
{
	struct port p;

	port_open(&p);
	for (uint32_t i = 0; i < MOST; i++)
		places_move(p.places, come(&p, i), PLACE_KEPT, p.now_ms);
	p.now_ms += GRACE_MS;
	assert_null(come(&p, FLOOD));
	assert_int_equal(places_kept(p.places), MOST);
	port_close(&p);
}

TEST(the_busiest_address_is_known)
{
	uint64_t address = 0;
	struct port p;

	port_open(&p);
	assert_int_equal(places_busiest(p.places, &address), 0);
	for (int i = 0; i < 20; i++)
		assert_non_null(come(&p, FLOOD));
	assert_non_null(come(&p, HONEST));
	assert_int_equal(places_busiest(p.places, &address), 20);
	assert_int_equal(address, FLOOD);
	port_close(&p);
}

TEST(a_number_is_never_used_again)
{
	struct port p;
	uint64_t number;
	struct place *place;

	port_open(&p);
	place = come(&p, HONEST);
	number = place->number;
	assert_ptr_equal(places_find(p.places, number), place);
	places_leave(p.places, place);
	places_leave(p.places, place);
	assert_null(places_find(p.places, number));
	place = come(&p, HONEST);
	assert_int_not_equal(place->number, number);
	assert_null(places_find(p.places, number));
	assert_null(places_find(p.places, UINT64_MAX));
	port_close(&p);
}

/* Simulate a flood from a few addresses that connect and disconnect at random. Meanwhile, a
 * legitimate host repeatedly performs a handshake that outlasts the grace period, and must be
 * neither rejected nor evicted. */
static void flood(struct port *p, struct prng *rng)
{
	const uint32_t addresses = (uint32_t)prng_range(rng, 1, 4);
	const int64_t hurry = prng_range(rng, 1, 40); /* maximum new connections per step */
	struct place *nonmember = NULL;
	uint64_t number = 0;
	int64_t until_ms = 0;

	for (unsigned step = 0; step < STEPS; step++) {
		p->now_ms += prng_range(rng, 0, 19);
		for (int64_t i = prng_range(rng, 0, hurry); i > 0; i--)
			(void)come(p, FLOOD + (uint32_t)prng_range(rng, 1, addresses));
		for (int64_t i = prng_range(rng, 0, hurry); i > 0; i--) {
			struct place *any = &p->conns[prng_range(rng, 0, MOST - 1)];

			if (any->number != 0 && any->address >= FLOOD)
				places_leave(p->places, any);
		}
		if (nonmember == NULL) {
			nonmember = come(p, HONEST);
			assert_non_null(nonmember);
			number = nonmember->number;
			until_ms = p->now_ms + HANDSHAKE_MS;
		}
		assert_ptr_equal(places_find(p->places, number), nonmember);
		if (p->now_ms >= until_ms) {
			places_leave(p->places, nonmember);
			nonmember = NULL;
		}
	}
}

TEST(a_flood_neither_keeps_out_nor_displaces_an_honest_host)
{
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct prng rng = {seed};
		struct port p;

		port_open(&p);
		flood(&p, &rng);
		port_close(&p);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(an_address_gets_its_share_and_no_more),
	    cmocka_unit_test(newcomers_do_not_displace_each_other_while_old_ones_stand),
	    cmocka_unit_test(one_more_of_a_crowd_of_hosts_gets_a_place),
	    cmocka_unit_test(a_port_without_shares_refuses_nobody_and_displaces_the_oldest),
	    cmocka_unit_test(who_keeps_a_place_is_displaced_by_nobody),
	    cmocka_unit_test(the_busiest_address_is_known),
	    cmocka_unit_test(a_number_is_never_used_again),
	    cmocka_unit_test(a_flood_neither_keeps_out_nor_displaces_an_honest_host),
	};

	return RUN_TESTS(tests);
}
