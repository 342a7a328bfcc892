/* Tests for state watches and for event stream subscriptions over IPC. */
#include "replica/ipc.h"

#include <stdlib.h>

#include "core_fixture.h"
#include "store/watch.h"
#include "testing.h"

struct heard {
	struct one *one; /* if not NULL, each reply advances this node's clock by 10 ms */
	unsigned n;
	enum port_outcome outcome; /* outcome of the last reply */
	enum status st;
};

static void on_reply(void *arg, struct port_reply *reply)
{
	struct heard *h = arg;

	h->n++;
	h->outcome = reply->outcome;
	h->st = reply->st;
	if (h->one != NULL)
		h->one->now_us += (int64_t)10 * MS;
	free(reply);
}

TEST(nobody_waits_for_events_at_a_node_that_cannot_serve)
{
	struct heard heard = {.n = 0};
	const struct port_ops ops = {.arg = &heard, .reply = on_reply};
	struct port_request *r = port_request_new(PORT_FOLLOW, 1, NULL, 0);
	struct state *s;
	struct port *p;
	struct one o;

	(void)open_one(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	assert_int_equal(port_new(s, &ops, &p), ST_OK);
	assert_non_null(r);
	r->id = id_of(1);
	r->stream = 1;
	port_take(p, r);
	assert_int_equal(heard.n, 1);
	assert_int_equal(heard.outcome, PORT_REFUSED);
	assert_int_equal(heard.st, ST_NO_LEADER);
	port_free(p);
	close_one(&o);
	state_free(s);
}

TEST(readers_who_come_together_are_told_a_slice_of_time_at_a_time)
{
	struct heard heard = {.n = 0};
	const struct port_ops ops = {.arg = &heard, .reply = on_reply};
	struct queue *pos;
	struct queue *after;
	struct state *s;
	struct port *p;
	struct one o;

	(void)open_one(&o);
	heard.one = &o;
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	assert_int_equal(port_new(s, &ops, &p), ST_OK);
	for (unsigned i = 1; i <= 4; i++) {
		struct port_request *r = port_request_new(PORT_FOLLOW, i, NULL, 0);

		assert_non_null(r);
		r->id = id_of(1);
		r->stream = 1;
		r->confirm = true;
		port_take(p, r);
	}
	/* Simulate a quorum confirming all four reads at once. */
	QUEUE_EACH (pos, after, &o.core->requests.done)
		CONTAINER_OF(pos, struct request, link)->st = ST_OK;
	for (unsigned i = 1; i <= 4; i++) {
		o.n_sent = 0;
		(void)core_run(o.core);
		assert_int_equal(heard.n, i);
	}
	port_free(p);
	close_one(&o);
	state_free(s);
}

/* --- Watches --------------------------------------------------------------------------------- */

struct slow {
	struct watch watch;
	struct one *one;
	unsigned told;
};

static void on_slow(struct watch *w)
{
	struct slow *slow = CONTAINER_OF(w, struct slow, watch);

	slow->told++;
	slow->one->now_us += (int64_t)10 * MS;
}

static unsigned told_of(const struct slow *slow, unsigned n)
{
	unsigned sum = 0;

	while (n-- > 0)
		sum += slow[n].told;
	return sum;
}

TEST(who_watches_takes_a_slice_of_time_however_slow_he_is)
{
	struct slow slow[4] = {{.told = 0}};
	struct state *s;
	struct one o;

	(void)open_one(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	for (unsigned i = 0; i < 4; i++) {
		slow[i].watch = (struct watch){.id = id_of(1), .tell = on_slow};
		slow[i].one = &o;
		state_watch(s, &slow[i].watch);
	}
	watches_note(o.core->watches, NULL);
	for (unsigned i = 1; i <= 4; i++) {
		o.n_sent = 0;
		(void)core_run(o.core);
		assert_int_equal(told_of(slow, 4), i);
	}
	for (unsigned i = 0; i < 4; i++)
		state_unwatch(s, &slow[i].watch);
	close_one(&o);
	state_free(s);
}

TEST(who_watches_hears_once_that_the_node_serves_no_more)
{
	struct slow slow = {.watch = {.id = id_of(1), .tell = on_slow}};
	struct state *s;
	struct one o;

	(void)open_one(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	slow.one = &o;
	state_watch(s, &slow.watch);
	for (unsigned i = 0; i < 3; i++) {
		o.n_sent = 0;
		(void)core_run(o.core);
		assert_int_equal(slow.told, 1);
	}
	state_unwatch(s, &slow.watch);
	close_one(&o);
	state_free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(nobody_waits_for_events_at_a_node_that_cannot_serve),
	    cmocka_unit_test(readers_who_come_together_are_told_a_slice_of_time_at_a_time),
	    cmocka_unit_test(who_watches_takes_a_slice_of_time_however_slow_he_is),
	    cmocka_unit_test(who_watches_hears_once_that_the_node_serves_no_more),
	};

	return RUN_TESTS(tests);
}
