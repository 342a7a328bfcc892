/* Tests for deriving a membership plan's next step from the Raft configuration, and for encoding a
 * plan as a name in that configuration. */
#include <stdio.h>
#include <string.h>

#include "node_fixture.h"
#include "replication/cluster/plan.h"
#include "replication/cluster/plan_name.h"
#include "testing.h"

static struct node_fixture r;
static struct plan_step step;

/* Set up voters a, b and c (IDs 1, 2 and 3), with a as the leader and the first n_up peers
 * reachable. */
static void setup_leader(size_t n_up)
{
	fixture_open(&r, 3, 3, true);
	r.view.config_committed = true;
	r.view.commit = 10;
	for (size_t i = 0; i < n_up; i++) {
		struct wire_heartbeat heartbeat = fixture_make_heartbeat(&r, (char)('b' + i));

		heartbeat.applied = 10;
		fixture_recv_heartbeat(&r, (char)('b' + i), 1, &heartbeat);
	}
}

static void set_plan(enum plan_kind kind, uint64_t subject, uint64_t other)
{
	r.view.plan = (struct raft_plan){kind, 99, subject, other};
}

static void add_member(uint64_t id, const char *name, bool voter)
{
	struct raft_member *v = &r.view.members[r.view.n_members++];

	memset(v, 0, sizeof *v);
	v->id = id;
	(void)snprintf(v->name, sizeof v->name, "%s", name);
	v->voter = voter;
	r.view.n_voters += voter;
}

static void expect_step(enum plan_step_type type, uint64_t raft_id)
{
	plan_next_step(r.c, &r.view, &step);
	if (step.type != type || step.raft_id != raft_id)
		fail_msg("step %d of %llu: %s", step.type, (unsigned long long)step.raft_id,
		         step.text);
}

TEST(plan_name_round_trips_and_is_not_a_node_name)
{
	const struct raft_plan written = {PLAN_REPLACE, 0, 0x1f2e, UINT64_MAX};
	struct raft_plan read = {.id = 7};
	char name[PLAN_NAME_MAX];

	plan_name_format(&written, name);
	assert_string_equal(name, "=replace.1f2e.ffffffffffffffff");
	assert_null(strchr(name, '@'));
	assert_true(plan_name_parse(name, &read));
	assert_int_equal(read.kind, PLAN_REPLACE);
	assert_true(read.subject == 0x1f2e && read.other == UINT64_MAX);
	assert_true(plan_name_parse("=conquer.1.2", &read));
	assert_int_equal(read.kind, PLAN_NONE);
}

TEST(malformed_plan_names_are_rejected)
{
	static const char *const names[] = {
	    "",           "erlmcp@a",   "=",
	    "=leave",     "=leave.",    "=leave.1",
	    "=leave.1.",  "=leave..1",  "=leave.1.2.3",
	    "=leave.1.x", "=leave.1.F", "=leave.11111111111111111.1"};
	struct raft_plan read = {.id = 7, .subject = 5};

	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
		assert_false(plan_name_parse(names[i], &read));
	assert_true(read.id == 7 && read.subject == 5);
}

TEST(leave_removes_member_unless_quorum_would_be_lost)
{
	setup_leader(2);
	set_plan(PLAN_LEAVE, 3, 0);
	expect_step(STEP_REMOVE, 3);
	fixture_close(&r);
	setup_leader(1); /* c is dead, so c can be removed but b cannot */
	set_plan(PLAN_LEAVE, 3, 0);
	expect_step(STEP_REMOVE, 3);
	set_plan(PLAN_LEAVE, 2, 0);
	expect_step(STEP_WAIT, 0);
	assert_string_equal(step.text,
	                    "waiting: the change would leave 1 of 2 voters up, 2 needed");
	fixture_close(&r);
}

TEST(leader_transfers_leadership_before_removal_or_demotion)
{
	setup_leader(2);
	set_plan(PLAN_LEAVE, 1, 0);
	expect_step(STEP_TRANSFER, 1);
	set_plan(PLAN_DEMOTE, 1, 0);
	expect_step(STEP_TRANSFER, 1);
	/* The same plan as seen by the next leader. */
	r.view.leader_id = 2;
	expect_step(STEP_DEMOTE, 1);
	fixture_close(&r);
}

TEST(joining_node_catches_up_before_promotion)
{
	setup_leader(2);
	set_plan(PLAN_JOIN, 4, 0);
	expect_step(STEP_END, 0);
	assert_string_equal(step.text, "the new node has gone or lost its disk, and was not added");
	/* Drop c from the configuration to reuse it as the joining node. */
	r.view.n_members = 2;
	r.view.n_voters = 2;
	set_plan(PLAN_JOIN, 3, 0);
	expect_step(STEP_ADMIT, 3);
	add_member(3, "erlmcp@c", false);
	r.view.members[2].spare = true;
	expect_step(STEP_ADMIT, 3);
	r.view.members[2].spare = false;
	r.view.commit = 100000;
	expect_step(STEP_WAIT, 0);
	assert_string_equal(step.text, "waiting for erlmcp@c, which is 99990 entries behind");
	r.view.commit = 20;
	expect_step(STEP_PROMOTE, 3);
	set_plan(PLAN_STANDBY, 3, 0);
	expect_step(STEP_END, 0);
	set_plan(PLAN_JOIN, 3, 0);
	r.view.members[2].voter = true;
	r.view.n_voters = 3;
	expect_step(STEP_END, 0);
	fixture_close(&r);
}

TEST(replacement_ends_after_old_member_is_removed)
{
	setup_leader(2);
	r.view.members[2].voter = false;
	r.view.n_voters = 2;
	set_plan(PLAN_REPLACE, 3, 2);
	expect_step(STEP_PROMOTE, 3);
	r.view.members[2].voter = true;
	r.view.n_voters = 3;
	expect_step(STEP_REMOVE, 2);
	r.view.members[1] = r.view.members[2];
	r.view.n_members = r.view.n_voters = 2;
	expect_step(STEP_END, 0);
	assert_string_equal(step.text, "erlmcp@c has joined as a voter");
	fixture_close(&r);
}

TEST(standby_takeover_is_abandoned_when_voter_returns)
{
	setup_leader(2);
	add_member(4, "erlmcp@d", true); /* unreachable */
	r.view.members[2].voter = false;
	r.view.n_voters = 3;
	set_plan(PLAN_TAKEOVER, 3, 4);
	expect_step(STEP_PROMOTE, 3);
	r.view.members[2].voter = true;
	r.view.n_voters = 4;
	expect_step(STEP_DEMOTE, 4);
	r.view.members[3].voter = false;
	r.view.n_voters = 3;
	expect_step(STEP_END, 0);
	set_plan(PLAN_TAKEOVER, 4, 2); /* b is reachable and d is not */
	expect_step(STEP_END, 0);
	assert_string_equal(step.text, "erlmcp@b is reachable again; no change was made");
	fixture_close(&r);
}

TEST(unknown_plan_kind_waits)
{
	char text[STATUS_REASON_MAX];

	setup_leader(2);
	set_plan(PLAN_NONE, 3, 0);
	expect_step(STEP_WAIT, 0);
	plan_describe(r.c, &r.view, &r.view.plan, text);
	assert_string_equal(text, "unknown change of erlmcp@c");
	set_plan(PLAN_REPLACE, 3, 2);
	plan_describe(r.c, &r.view, &r.view.plan, text);
	assert_string_equal(text, "erlmcp@c replaces erlmcp@b");
	fixture_close(&r);
}
