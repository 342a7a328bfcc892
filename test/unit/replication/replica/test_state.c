/* Tests for the typed state API: the ordering of appends, and how calls fail when the node is
 * unavailable. */
#include "replication/replica/state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core_fixture.h"
#include "testing.h"

/* The one-letter names of the completed calls, in completion order. */
static char completed[64];

struct named_call {
	struct state_write call;
	char name;
	enum status st;
};

static void on_done(struct state_write *c, enum status st, const struct store_reply *reply)
{
	struct named_call *n = CONTAINER_OF(c, struct named_call, call);

	(void)reply;
	n->st = st;
	assert_true(strlen(completed) + 1 < sizeof completed);
	strncat(completed, &n->name, 1);
}

static void append(struct state *s, struct named_call *n, char name, uint64_t stream)
{
	static const uint8_t event[] = "event";

	memset(n, 0, sizeof *n);
	n->name = name;
	n->call.done = on_done;
	n->call.id = make_id(1);
	state_append(s, &n->call, stream, 0, (struct bytes_view){event, sizeof event});
}

TEST(appends_are_serialized_per_stream)
{
	struct named_call calls[5];
	struct state *s;
	struct core_fixture o;

	completed[0] = '\0';
	(void)core_fixture_open(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	append(s, &calls[0], 'a', 1);
	append(s, &calls[1], 'b', 1);
	append(s, &calls[2], 'c', 1);
	append(s, &calls[3], 'x', 2);
	assert_int_equal(core_pending_count(o.core), 2);
	assert_string_equal(completed, "");
	/* This node has not joined a cluster yet, so every call must complete with an error. */
	requests_run_callbacks(&o.core->requests);
	assert_string_equal(completed, "axbc");
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(calls[i].st, ST_NO_LEADER);
	append(s, &calls[4], 'd', 1);
	assert_int_equal(core_pending_count(o.core), 1);
	core_fixture_close(&o);
	assert_string_equal(completed, "axbcd");
	state_free(s);
}

TEST(malformed_command_is_rejected_with_reason)
{
	struct named_call n = {.name = 'm', .call = {.done = on_done}};
	struct state *s;
	struct core_fixture o;

	completed[0] = '\0';
	(void)core_fixture_open(&o);
	assert_int_equal(state_new(o.core, 1, &s), ST_OK);
	state_submit(s, &n.call, (const uint8_t *)"nonsense", 8);
	assert_int_equal(n.st, ST_INVALID);
	assert_non_null(n.call.error);
	assert_string_equal(completed, "m");
	core_fixture_close(&o);
	state_free(s);
}

/* --- Calls from another thread --------------------------------------------------------------- */

enum { PAYLOAD_BYTES = 16 << 20, MAX_CALLS = 64 };

/* Calls that have been sent and are awaiting a reply. */
struct sent_calls {
	struct state_write *calls[MAX_CALLS];
	unsigned n;
};

static void on_send(void *arg, struct state_write *c, const uint8_t *bytes, size_t len)
{
	struct sent_calls *sent = arg;

	(void)bytes;
	(void)len;
	assert_in_range(sent->n, 0, MAX_CALLS - 1);
	sent->calls[sent->n++] = c;
}

TEST(command_rejected_by_leader_has_reason)
{
	struct sent_calls sent = {.n = 0};
	struct named_call n;
	struct state *s;

	completed[0] = '\0';
	assert_int_equal(state_new_remote(1, 1, on_send, &sent, &s), ST_OK);
	append(s, &n, 'a', 1);
	assert_int_equal(sent.n, 1);
	state_write_complete(sent.calls[0], ST_INVALID, NULL, 0);
	assert_int_equal(n.st, ST_INVALID);
	assert_non_null(n.call.error);
	state_free(s);
}

TEST(queued_payloads_use_bounded_memory)
{
	static struct named_call calls[MAX_CALLS];
	const struct bytes_view payload = {calloc(1, PAYLOAD_BYTES), PAYLOAD_BYTES};
	struct sent_calls sent = {.n = 0};
	struct state *s;
	unsigned accepted = 0;

	assert_non_null(payload.at);
	assert_int_equal(state_new_remote(1, 1, on_send, &sent, &s), ST_OK);
	for (unsigned i = 0; i < MAX_CALLS; i++) {
		calls[i] = (struct named_call){.name = 'x', .st = ST_AGAIN, .call.done = on_done};
		completed[0] = '\0';
		state_append(s, &calls[i].call, 1, 0, payload);
		accepted += calls[i].st == ST_AGAIN;
		assert_true(calls[i].st == ST_AGAIN || calls[i].st == ST_BUSY);
	}
	assert_in_range(accepted, 2, MAX_CALLS / 2);
	/* Each failed call releases the next one. Once all have completed, new calls are accepted
	 * again. */
	while (sent.n > 0) {
		completed[0] = '\0';
		state_write_complete(sent.calls[--sent.n], ST_NO_LEADER, NULL, 0);
	}
	append(s, &calls[0], 'a', 1);
	assert_int_equal(sent.n, 1);
	state_write_complete(sent.calls[0], ST_NO_LEADER, NULL, 0);
	state_free(s);
	free((void *)(uintptr_t)payload.at);
}
