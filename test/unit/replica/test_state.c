/* Tests for the typed state API: the ordering of appends, and how calls fail when the node is
 * unavailable. */
#include "replica/state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core_fixture.h"
#include "testing.h"

/* The one-letter names of the completed calls, in completion order. */
static char told[64];

struct named {
	struct state_call call;
	char name;
	enum status st;
};

static void on_done(struct state_call *c, enum status st, const struct store_answer *answer)
{
	struct named *n = CONTAINER_OF(c, struct named, call);

	(void)answer;
	n->st = st;
	assert_true(strlen(told) + 1 < sizeof told);
	strncat(told, &n->name, 1);
}

static void append(struct state *s, struct named *n, char name, uint64_t stream)
{
	static const uint8_t event[] = "event";

	memset(n, 0, sizeof *n);
	n->name = name;
	n->call.done = on_done;
	n->call.id = id_of(1);
	state_append(s, &n->call, stream, 0, (struct bytes_view){event, sizeof event});
}

TEST(an_append_waits_for_those_before_it_to_the_same_stream_only)
{
	struct named calls[5];
	struct state *s;
	struct one o;

	told[0] = '\0';
	(void)open_one(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	append(s, &calls[0], 'a', 1);
	append(s, &calls[1], 'b', 1);
	append(s, &calls[2], 'c', 1);
	append(s, &calls[3], 'x', 2);
	assert_int_equal(core_pending(o.core), 2);
	assert_string_equal(told, "");
	/* This node has not joined a cluster yet, so every call must complete with an error. */
	requests_deliver(&o.core->requests);
	assert_string_equal(told, "axbc");
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(calls[i].st, ST_NO_LEADER);
	append(s, &calls[4], 'd', 1);
	assert_int_equal(core_pending(o.core), 1);
	close_one(&o);
	assert_string_equal(told, "axbcd");
	state_free(s);
}

TEST(a_malformed_command_is_refused_with_the_reason)
{
	struct named n = {.name = 'm', .call = {.done = on_done}};
	struct state *s;
	struct one o;

	told[0] = '\0';
	(void)open_one(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	state_send(s, &n.call, (const uint8_t *)"nonsense", 8);
	assert_int_equal(n.st, ST_INVALID);
	assert_non_null(n.call.why);
	assert_string_equal(told, "m");
	close_one(&o);
	state_free(s);
}

/* --- Calls from another thread --------------------------------------------------------------- */

enum { TEXT = 16 << 20, MANY = 64 };

/* Calls that have been sent and are awaiting a reply. */
struct sent {
	struct state_call *calls[MANY];
	unsigned n;
};

static void on_send(void *arg, struct state_call *c, const uint8_t *bytes, size_t len)
{
	struct sent *sent = arg;

	(void)bytes;
	(void)len;
	assert_in_range(sent->n, 0, MANY - 1);
	sent->calls[sent->n++] = c;
}

TEST(a_command_that_the_leader_cannot_read_is_refused_with_a_reason)
{
	struct sent sent = {.n = 0};
	struct named n;
	struct state *s;

	told[0] = '\0';
	assert_int_equal(state_new_remote(1, 1, on_send, &sent, &s), ST_OK);
	append(s, &n, 'a', 1);
	assert_int_equal(sent.n, 1);
	state_told(sent.calls[0], ST_INVALID, NULL, 0);
	assert_int_equal(n.st, ST_INVALID);
	assert_non_null(n.call.why);
	state_free(s);
}

TEST(texts_that_wait_take_bounded_memory)
{
	static struct named calls[MANY];
	const struct bytes_view text = {calloc(1, TEXT), TEXT};
	struct sent sent = {.n = 0};
	struct state *s;
	unsigned taken = 0;

	assert_non_null(text.at);
	assert_int_equal(state_new_remote(1, 1, on_send, &sent, &s), ST_OK);
	for (unsigned i = 0; i < MANY; i++) {
		calls[i] = (struct named){.name = 'x', .st = ST_AGAIN, .call.done = on_done};
		told[0] = '\0';
		state_append(s, &calls[i].call, 1, 0, text);
		taken += calls[i].st == ST_AGAIN;
		assert_true(calls[i].st == ST_AGAIN || calls[i].st == ST_BUSY);
	}
	assert_in_range(taken, 2, MANY / 2);
	/* Each failed call releases the next one. Once all have completed, new calls are accepted
	 * again. */
	while (sent.n > 0) {
		told[0] = '\0';
		state_told(sent.calls[--sent.n], ST_NO_LEADER, NULL, 0);
	}
	append(s, &calls[0], 'a', 1);
	assert_int_equal(sent.n, 1);
	state_told(sent.calls[0], ST_NO_LEADER, NULL, 0);
	state_free(s);
	free((void *)(uintptr_t)text.at);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(an_append_waits_for_those_before_it_to_the_same_stream_only),
	    cmocka_unit_test(a_malformed_command_is_refused_with_the_reason),
	    cmocka_unit_test(a_command_that_the_leader_cannot_read_is_refused_with_a_reason),
	    cmocka_unit_test(texts_that_wait_take_bounded_memory),
	};

	return RUN_TESTS(tests);
}
