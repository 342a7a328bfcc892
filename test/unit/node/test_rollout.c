/* Tests for deciding whether a node that has started must stay unready. */
#include "node/health/rollout.h"

#include "testing.h"

#define WORKS "[{\"name\":\"a\",\"state\":\"up\",\"working\":true}]"
#define FAILS "[{\"name\":\"a\",\"state\":\"up\",\"working\":false}]"

static struct upstream_stats upstreams[] = {{.name = "a"}, {.name = "ab"}};

/* Check upstream a against a peer that lacks it and one that reports `list`, or nothing yet. */
static enum rollout_state check(json_t *unverified, enum upstream_check local, const char *list,
                                bool reachable)
{
	json_t *parsed = list == NULL ? NULL : json_loads(list, 0, NULL);
	const struct rollout_peer peers[] = {
	    {"x", true, false, NULL, false, 0},
	    {"y", reachable, reachable && list == NULL, parsed, false, 0}};
	struct rollout_verdict verdict;

	upstreams[0].check = local;
	verdict = rollout_check(unverified, upstreams, 1, peers, 2);
	if (verdict.state != ROLLOUT_PASSED) {
		assert_ptr_equal(verdict.upstream, &upstreams[0]);
		assert_string_equal(verdict.peer, "y");
	}
	json_decref(parsed);
	return verdict.state;
}

TEST(node_is_held_only_if_upstream_works_elsewhere)
{
	static const struct {
		const char *peer;
		enum upstream_check local;
		enum rollout_state expected;
	} cases[] = {
	    {WORKS, UPSTREAM_CHECK_FAILED, ROLLOUT_HELD},
	    {WORKS, UPSTREAM_CHECK_PENDING, ROLLOUT_STARTING},
	    {WORKS, UPSTREAM_CHECK_PASSED, ROLLOUT_PASSED},
	    {WORKS, UPSTREAM_CHECK_SKIPPED, ROLLOUT_PASSED},
	    {FAILS, UPSTREAM_CHECK_FAILED, ROLLOUT_PASSED},
	    {FAILS, UPSTREAM_CHECK_PENDING, ROLLOUT_PASSED},
	    {"[]", UPSTREAM_CHECK_FAILED, ROLLOUT_PASSED},
	    {"[1,{\"name\":2}]", UPSTREAM_CHECK_FAILED, ROLLOUT_PASSED},
	    {NULL, UPSTREAM_CHECK_FAILED, ROLLOUT_ASKING},
	    {NULL, UPSTREAM_CHECK_PASSED, ROLLOUT_PASSED},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		json_t *unverified = rollout_select(upstreams, 1, "");

		assert_int_equal(check(unverified, cases[i].local, cases[i].peer, true),
		                 cases[i].expected);
		/* A node that has passed is never held again. */
		assert_int_equal(check(unverified, UPSTREAM_CHECK_FAILED, WORKS, true),
		                 cases[i].expected == ROLLOUT_PASSED ? ROLLOUT_PASSED
		                                                     : ROLLOUT_HELD);
		json_decref(unverified);
	}
}

TEST(hold_is_suspended_while_the_peer_is_unreachable)
{
	json_t *unverified = rollout_select(upstreams, 1, "");

	assert_int_equal(check(unverified, UPSTREAM_CHECK_FAILED, WORKS, false), ROLLOUT_RELEASED);
	assert_int_equal(check(unverified, UPSTREAM_CHECK_FAILED, WORKS, true), ROLLOUT_HELD);
	json_decref(unverified);
}

TEST(added_and_removed_upstreams_hold_nothing)
{
	json_t *unverified = rollout_select(&upstreams[1], 1, "");

	assert_int_equal(check(unverified, UPSTREAM_CHECK_FAILED, WORKS, true), ROLLOUT_PASSED);
	assert_int_equal(json_object_size(unverified), 0);
	json_decref(unverified);
}

static size_t count_selected(const char *optional)
{
	json_t *unverified = rollout_select(upstreams, 2, optional);
	const size_t n = json_object_size(unverified);

	json_decref(unverified);
	return n;
}

TEST(optional_upstreams_are_not_checked)
{
	assert_int_equal(count_selected("abc,b,"), 2);
	assert_int_equal(count_selected("ab"), 1);
	assert_int_equal(count_selected(",ab, a"), 0);
	assert_int_equal(count_selected("*"), 0);
}

TEST(test_prerequisites_hold_nobody_in_a_cycle)
{
	const uint32_t checked = 1U << PREREQUISITE_CHECKED;
	const uint32_t rules = 1U << PREREQUISITE_RULES;
	const uint32_t key = 1U << PREREQUISITE_KEY_FILE;
	const struct prerequisites own = {
	    .met = checked | key, .unmet = rules, .problems = {[PREREQUISITE_RULES] = "invalid"}};
	const struct {
		struct rollout_peer peer;
		enum rollout_state state;
	} cases[] = {
	    {{.reachable = true}, ROLLOUT_ASKING},
	    {{.reachable = true, .met = checked | key}, ROLLOUT_PASSED},
	    {{.reachable = true, .met = checked | rules}, ROLLOUT_HELD},
	    {{.reachable = true, .held = true, .met = checked | rules}, ROLLOUT_PASSED},
	    {{.reachable = true, .held = true, .met = checked | rules | key}, ROLLOUT_HELD},
	    {{.met = checked | rules | key}, ROLLOUT_PASSED},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
		assert_int_equal(
		    rollout_check_prerequisites(&own, "*", &cases[i].peer, 1, true).state,
		    cases[i].state);
}

TEST(test_upstream_of_held_peer_does_not_count)
{
	const struct upstream_stats own = {.name = "notes", .check = UPSTREAM_CHECK_FAILED};
	json_t *working = json_pack("[{s:s, s:b}]", "name", "notes", "working", true);
	struct rollout_peer peer = {.reachable = true, .upstreams = working};
	json_t *names = rollout_select(&own, 1, "");

	assert_int_equal(rollout_check(names, &own, 1, &peer, 1).state, ROLLOUT_HELD);
	peer.held = true;
	assert_int_equal(rollout_check(names, &own, 1, &peer, 1).state, ROLLOUT_PASSED);
	json_decref(names);
	json_decref(working);
}
