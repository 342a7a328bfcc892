#include <string.h>

#include "erlang/dist/limits.h"
#include "erlang/dist/services.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "testing.h"

/* The services of one connection to the peer node p@h. Messages in both directions are Erlang
 * terms. */
struct fixture {
	struct services services;
	struct arena arena;
	struct service_result result;
	const struct term *pid;   /* <p@h.5.0> */
	const struct term *ref;   /* a reference created by p@h */
	const struct term *alias; /* [alias | ref] */
	const struct term *self;  /* pid of the local node */
};

static const struct dist_identity self = {"self@host", 7};

static int fixture_open_with(struct fixture *t, bool payload_exit)
{
	struct term_node_id id = {.node = "p@h", .creation = 9, .id = 5, .n_words = 3};
	struct arena *a = &t->arena;

	memset(t, 0, sizeof *t);
	arena_init(a, 1 << 24);
	services_init(&t->services, &self, payload_exit);
	t->pid = term_pid(a, &id);
	t->ref = term_ref(a, &id);
	t->alias = term_cons(a, term_atom(a, "alias"), t->ref);
	t->self = dist_make_pid(a, &self, DIST_PID_SELF);
	return 0;
}

static void fixture_open(struct fixture *t)
{
	fixture_open_with(t, true);
}

static void fixture_close(struct fixture *t)
{
	services_close(&t->services);
	arena_close(&t->arena);
}

static const struct term *atom(struct fixture *t, const char *text)
{
	return term_atom(&t->arena, text);
}

static const struct term *tuple(struct fixture *t, size_t n, const struct term *const items[])
{
	return term_tuple(&t->arena, items, n);
}

#define TUPLE(t, ...)                                                                        \
	tuple(t, sizeof((const struct term *[]){__VA_ARGS__}) / sizeof(const struct term *), \
	      (const struct term *[]){__VA_ARGS__})
#define INT(t, v) term_int(&(t)->arena, v)
#define LIST(t, ...)                                                 \
	term_list(&(t)->arena, (const struct term *[]){__VA_ARGS__}, \
	          sizeof((const struct term *[]){__VA_ARGS__}) / sizeof(const struct term *))

static enum status deliver(struct fixture *t, const struct term *control,
                           const struct term *payload, uint64_t id)
{
	struct dist_message m = {control, payload};

	assert_non_null(control);
	return services_receive(&t->services, &t->arena, &m, id, &t->result);
}

static void assert_sent(struct fixture *t, size_t i, const struct term *control,
                        const struct term *payload)
{
	assert_true(i < t->result.n_out);
	assert_int_equal(term_compare(t->result.out[i].control, control, true), 0);
	if (payload == NULL)
		assert_null(t->result.out[i].payload);
	else
		assert_int_equal(term_compare(t->result.out[i].payload, payload, true), 0);
}

static void finish_call(struct fixture *t, uint64_t id, const char *klass, const struct term *value)
{
	struct service_outcome outcome = {klass, value};

	assert_int_equal(services_complete_call(&t->services, &t->arena, id, &outcome, &t->result),
	                 ST_OK);
}

static const struct term *reg_send(struct fixture *t, const char *name)
{
	return TUPLE(t, INT(t, CONTROL_REG_SEND), t->pid, atom(t, ""), atom(t, name));
}

/* Deliver the spawn request that erpc:call/4 sends for m:f(1). */
static void erpc_call(struct fixture *t, uint64_t id)
{
	const struct term *mfa = TUPLE(t, atom(t, "erpc"), atom(t, "execute_call"), INT(t, 4));
	const struct term *control = TUPLE(t, INT(t, CONTROL_SPAWN_REQUEST), t->ref, t->pid, t->pid,
	                                   mfa, LIST(t, atom(t, "monitor")));

	assert_int_equal(
	    deliver(t, control,
	            LIST(t, atom(t, "res"), atom(t, "m"), atom(t, "f"), LIST(t, INT(t, 1))), id),
	    ST_OK);
}

static const struct term *call_pid(struct fixture *t, uint64_t id)
{
	return dist_make_pid(&t->arena, &self, DIST_PID_CALL_BASE + id);
}

static const struct term *mfa(struct fixture *t)
{
	return TUPLE(t, atom(t, "m"), atom(t, "f"), LIST(t, INT(t, 1)), term_nil(&t->arena));
}

TEST(ping_reply_is_sent_to_alias)
{
	struct fixture t;

	fixture_open(&t);
	assert_int_equal(deliver(&t, reg_send(&t, "net_kernel"),
	                         TUPLE(&t, atom(&t, "$gen_call"), TUPLE(&t, t.pid, t.alias),
	                               TUPLE(&t, atom(&t, "is_auth"), atom(&t, "p@h"))),
	                         1),
	                 ST_OK);
	assert_sent(&t, 0, TUPLE(&t, INT(&t, CONTROL_ALIAS_SEND), t.self, t.ref),
	            TUPLE(&t, t.alias, atom(&t, "yes")));
	fixture_close(&t);
}

TEST(ping_reply_is_sent_to_pid_without_alias)
{
	struct fixture t;

	fixture_open(&t);
	assert_int_equal(deliver(&t, reg_send(&t, "net_kernel"),
	                         TUPLE(&t, atom(&t, "$gen_call"), TUPLE(&t, t.pid, t.ref),
	                               TUPLE(&t, atom(&t, "is_auth"), atom(&t, "p@h"))),
	                         1),
	                 ST_OK);
	assert_sent(&t, 0, TUPLE(&t, INT(&t, CONTROL_SEND), atom(&t, ""), t.pid),
	            TUPLE(&t, t.ref, atom(&t, "yes")));
	fixture_close(&t);
}

TEST(erpc_gets_its_result_as_an_exit_reason)
{
	struct fixture t;

	fixture_open(&t);
	erpc_call(&t, 3);
	assert_int_equal(t.result.event, SERVICE_CALL);
	assert_string_equal(t.result.module, "m");
	assert_string_equal(t.result.function, "f");
	assert_int_equal(term_length(t.result.args), 1);
	assert_sent(
	    &t, 0,
	    TUPLE(&t, INT(&t, CONTROL_SPAWN_REPLY), t.ref, t.pid, INT(&t, 2), call_pid(&t, 3)),
	    NULL);
	finish_call(&t, 3, NULL, atom(&t, "value"));
	assert_sent(
	    &t, 0,
	    TUPLE(&t, INT(&t, CONTROL_PAYLOAD_MONITOR_P_EXIT), call_pid(&t, 3), t.pid, t.ref),
	    TUPLE(&t, atom(&t, "res"), atom(&t, "return"), atom(&t, "value")));
	assert_int_equal(t.services.n_calls, 0);
	fixture_close(&t);
}

TEST(erpc_exceptions_are_encoded_by_class)
{
	struct fixture t;

	fixture_open(&t);
	erpc_call(&t, 1);
	finish_call(&t, 1, "error", atom(&t, "undef"));
	assert_int_equal(term_compare(t.result.out[0].payload,
	                              TUPLE(&t, atom(&t, "res"), atom(&t, "error"),
	                                    atom(&t, "undef"), LIST(&t, mfa(&t))),
	                              true),
	                 0);
	erpc_call(&t, 2);
	finish_call(&t, 2, "exit", atom(&t, "out"));
	assert_int_equal(term_compare(t.result.out[0].payload,
	                              TUPLE(&t, atom(&t, "res"), atom(&t, "exit"), atom(&t, "out")),
	                              true),
	                 0);
	erpc_call(&t, 3);
	finish_call(&t, 3, "throw", atom(&t, "ball"));
	assert_int_equal(
	    term_compare(t.result.out[0].payload,
	                 TUPLE(&t, atom(&t, "res"), atom(&t, "throw"), atom(&t, "ball")), true),
	    0);
	fixture_close(&t);
}

TEST(a_peer_without_payloads_gets_the_reason_in_the_control_message)
{
	struct fixture t;

	fixture_open_with(&t, false);
	erpc_call(&t, 1);
	finish_call(&t, 1, NULL, INT(&t, 42));
	assert_sent(&t, 0,
	            TUPLE(&t, INT(&t, CONTROL_MONITOR_P_EXIT), call_pid(&t, 1), t.pid, t.ref,
	                  TUPLE(&t, atom(&t, "res"), atom(&t, "return"), INT(&t, 42))),
	            NULL);
	fixture_close(&t);
}

TEST(rex_supports_gen_call_and_plain_requests)
{
	const struct term *call;
	struct fixture t;

	fixture_open(&t);
	call = TUPLE(&t, atom(&t, "call"), atom(&t, "m"), atom(&t, "f"), LIST(&t, INT(&t, 1)),
	             atom(&t, "user"));
	assert_int_equal(deliver(&t, reg_send(&t, "rex"),
	                         TUPLE(&t, atom(&t, "$gen_call"), TUPLE(&t, t.pid, t.ref), call),
	                         1),
	                 ST_OK);
	assert_int_equal(t.result.event, SERVICE_CALL);
	assert_int_equal(deliver(&t, reg_send(&t, "rex"), TUPLE(&t, t.pid, call), 2), ST_OK);
	assert_int_equal(t.result.event, SERVICE_CALL);
	finish_call(&t, 1, NULL, INT(&t, 1));
	assert_sent(&t, 0, TUPLE(&t, INT(&t, CONTROL_SEND), atom(&t, ""), t.pid),
	            TUPLE(&t, t.ref, INT(&t, 1)));
	finish_call(&t, 2, "error", atom(&t, "boom"));
	assert_sent(&t, 0, TUPLE(&t, INT(&t, CONTROL_SEND), atom(&t, ""), t.pid),
	            TUPLE(&t, atom(&t, "rex"),
	                  TUPLE(&t, atom(&t, "badrpc"),
	                        TUPLE(&t, atom(&t, "EXIT"),
	                              TUPLE(&t, atom(&t, "boom"), LIST(&t, mfa(&t)))))));
	fixture_close(&t);
}

TEST(cast_runs_without_reply)
{
	struct fixture t;

	fixture_open(&t);
	assert_int_equal(deliver(&t, reg_send(&t, "rex"),
	                         TUPLE(&t, atom(&t, "$gen_cast"),
	                               TUPLE(&t, atom(&t, "cast"), atom(&t, "m"), atom(&t, "f"),
	                                     term_nil(&t.arena), atom(&t, "user"))),
	                         1),
	                 ST_OK);
	assert_int_equal(t.result.event, SERVICE_CALL);
	finish_call(&t, 1, NULL, INT(&t, 1));
	assert_int_equal(t.result.n_out, 0);
	fixture_close(&t);
}

/* A caller removes its monitor when it is killed or times out. */
TEST(demonitor_releases_pending_call)
{
	struct service_outcome outcome = {NULL, NULL};
	struct fixture t;

	fixture_open(&t);
	erpc_call(&t, 1);
	assert_int_equal(t.services.n_calls, 1);
	assert_int_equal(
	    deliver(&t, TUPLE(&t, INT(&t, CONTROL_DEMONITOR_P), t.pid, call_pid(&t, 1), t.ref),
	            NULL, 2),
	    ST_OK);
	assert_int_equal(t.services.n_calls, 0);
	outcome.value = INT(&t, 1);
	assert_int_equal(services_complete_call(&t.services, &t.arena, 1, &outcome, &t.result),
	                 ST_NOT_FOUND);
	fixture_close(&t);
}

TEST(excess_calls_fail_with_system_limit)
{
	struct fixture t;

	fixture_open(&t);
	for (uint64_t i = 0; i < SERVICE_CALLS_MAX; i++)
		erpc_call(&t, i);
	erpc_call(&t, SERVICE_CALLS_MAX);
	assert_int_equal(t.result.event, SERVICE_NONE);
	assert_sent(&t, 0,
	            TUPLE(&t, INT(&t, CONTROL_SPAWN_REPLY), t.ref, t.pid, INT(&t, 0),
	                  atom(&t, "system_limit")),
	            NULL);
	assert_int_equal(t.services.n_calls, SERVICE_CALLS_MAX);
	fixture_close(&t);
}

TEST(monitoring_unknown_name_returns_noproc)
{
	struct fixture t;

	fixture_open(&t);
	assert_int_equal(
	    deliver(&t, TUPLE(&t, INT(&t, CONTROL_MONITOR_P), t.pid, atom(&t, "nobody"), t.ref),
	            NULL, 1),
	    ST_OK);
	assert_sent(
	    &t, 0,
	    TUPLE(&t, INT(&t, CONTROL_PAYLOAD_MONITOR_P_EXIT), atom(&t, "nobody"), t.pid, t.ref),
	    atom(&t, "noproc"));
	assert_int_equal(
	    deliver(&t, TUPLE(&t, INT(&t, CONTROL_MONITOR_P), t.pid, atom(&t, "rex"), t.ref), NULL,
	            1),
	    ST_OK);
	assert_int_equal(t.result.n_out, 0);
	fixture_close(&t);
}

TEST(link_requires_live_process_and_unlink_is_acknowledged)
{
	struct fixture t;

	fixture_open(&t);
	assert_int_equal(deliver(&t, TUPLE(&t, INT(&t, CONTROL_LINK), t.pid, t.self), NULL, 1),
	                 ST_OK);
	assert_int_equal(t.result.n_out, 0);
	assert_int_equal(
	    deliver(&t, TUPLE(&t, INT(&t, CONTROL_LINK), t.pid, call_pid(&t, 99)), NULL, 1), ST_OK);
	assert_sent(&t, 0, TUPLE(&t, INT(&t, CONTROL_PAYLOAD_EXIT), call_pid(&t, 99), t.pid),
	            atom(&t, "noproc"));
	assert_int_equal(
	    deliver(&t, TUPLE(&t, INT(&t, CONTROL_UNLINK_ID), INT(&t, 4), t.pid, t.self), NULL, 1),
	    ST_OK);
	assert_sent(&t, 0, TUPLE(&t, INT(&t, CONTROL_UNLINK_ID_ACK), INT(&t, 4), t.self, t.pid),
	            NULL);
	fixture_close(&t);
}

TEST(replies_are_matched_to_outgoing_calls)
{
	struct dist_message m;
	struct fixture t;

	fixture_open(&t);
	m = services_build_rpc(&t.services, &t.arena, 12345, "m", "f", LIST(&t, INT(&t, 1)));
	assert_non_null(m.control);
	assert_int_equal(deliver(&t, TUPLE(&t, INT(&t, CONTROL_SEND), atom(&t, ""), t.self),
	                         TUPLE(&t, dist_make_ref(&t.arena, &self, 12345), INT(&t, 8)), 1),
	                 ST_OK);
	assert_int_equal(t.result.event, SERVICE_REPLY);
	assert_int_equal(t.result.id, 12345);
	assert_int_equal(term_int_value(t.result.result), 8);
	/* A reference from another node matches no outgoing call. */
	assert_int_equal(deliver(&t, TUPLE(&t, INT(&t, CONTROL_SEND), atom(&t, ""), t.self),
	                         TUPLE(&t, t.ref, INT(&t, 8)), 1),
	                 ST_OK);
	assert_int_equal(t.result.event, SERVICE_NONE);
	fixture_close(&t);
}

TEST(invalid_messages_are_ignored_or_rejected)
{
	struct fixture t;

	fixture_open(&t);
	assert_int_equal(deliver(&t, atom(&t, "hello"), NULL, 1), ST_MALFORMED);
	assert_int_equal(deliver(&t, TUPLE(&t, atom(&t, "hello")), NULL, 1), ST_MALFORMED);
	assert_int_equal(deliver(&t, reg_send(&t, "rex"), NULL, 1), ST_MALFORMED);
	assert_int_equal(deliver(&t, reg_send(&t, "rex"), atom(&t, "what"), 1), ST_OK);
	assert_int_equal(deliver(&t, reg_send(&t, "nobody"), atom(&t, "what"), 1), ST_OK);
	assert_int_equal(deliver(&t, TUPLE(&t, INT(&t, 60)), NULL, 1), ST_OK);
	assert_int_equal(deliver(&t, TUPLE(&t, INT(&t, CONTROL_MONITOR_P)), NULL, 1), ST_OK);
	assert_int_equal(t.services.n_calls, 0);
	fixture_close(&t);
}

TEST(request_fails_atomically_when_out_of_memory)
{
	struct fixture t;

	for (size_t max = 100; max < 6000; max += 100) {
		struct arena small;
		struct dist_message m;
		enum status st;

		fixture_open(&t);
		m.control =
		    TUPLE(&t, INT(&t, CONTROL_SPAWN_REQUEST), t.ref, t.pid, t.pid,
		          TUPLE(&t, atom(&t, "m"), atom(&t, "f"), INT(&t, 0)), term_nil(&t.arena));
		m.payload = term_nil(&t.arena);
		arena_init(&small, max);
		st = services_receive(&t.services, &small, &m, 1, &t.result);
		assert_true(st == ST_OK || st == ST_NOMEM);
		assert_int_equal(t.services.n_calls, st == ST_OK);
		arena_close(&small);
		fixture_close(&t);
	}
}
