/* Tests for the validation of operator commands: each reason for rejection and the quorum
 * calculation reported with it. */
#include <stdio.h>
#include <string.h>

#include "node_fixture.h"
#include "testing.h"

static struct node_fixture r;
static struct membership_decision result;

/* Set up node a as the leader of n voters, with the first n_up peers reachable. */
static void setup_leader(size_t n, size_t n_up, unsigned quorum_size)
{
	fixture_open(&r, n, quorum_size, true);
	r.view.config_committed = true;
	for (int pass = 0; pass < 2; pass++) {
		for (size_t i = 0; i < n_up; i++) {
			struct wire_heartbeat heartbeat =
			    fixture_make_heartbeat(&r, (char)('b' + i));

			heartbeat.promise_us = 200000;
			fixture_recv_heartbeat(&r, (char)('b' + i), 1, &heartbeat);
		}
	}
}

static enum status validate_command(enum membership_command_type type, enum plan_kind kind,
                                    const char *subject, const char *other)
{
	struct membership_command command = {.type = type, .kind = kind};

	(void)snprintf(command.subject, sizeof command.subject, "%s", subject);
	(void)snprintf(command.other, sizeof command.other, "%s", other);
	cluster_validate_command(r.c, &r.view, r.now_us, &command, &result);
	return result.st;
}

static enum status validate_plan(enum plan_kind kind, const char *subject)
{
	return validate_command(MEMBERSHIP_CMD_PLAN, kind, subject, "");
}

TEST(removal_that_loses_quorum_is_rejected_with_counts)
{
	setup_leader(3, 1, 3); /* c is dead */
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@b"), ST_REFUSED);
	assert_string_equal(result.text,
	                    "2 of 3 voters are up, quorum is 2; after the removal of erlmcp@b: 1 "
	                    "of 2 up, quorum is 2; the cluster would stop serving");
	assert_int_equal(validate_plan(PLAN_DEMOTE, "erlmcp@b"), ST_REFUSED);
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@c"), ST_OK);
	assert_string_equal(
	    result.text,
	    "2 of 3 voters are up, quorum is 2; after the removal of erlmcp@c: 2 of 2 up, quorum "
	    "is 2. WARNING: a cluster with two voters cannot tolerate any failure; add a third");
	assert_true(result.plan.subject == 3 && result.plan.other == 0);
	fixture_close(&r);
}

TEST(quorum_size_restricts_removal)
{
	setup_leader(5, 4, 9);
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@b"), ST_REFUSED);
	assert_non_null(strstr(result.text, "4 of 4 up, quorum is 5; ERLMCP_QUORUM_SIZE=9 requires "
	                                    "more voters than the cluster would have"));
	fixture_close(&r);
}

TEST(sole_voter_cannot_be_removed)
{
	setup_leader(1, 0, 1);
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@a"), ST_REFUSED);
	assert_string_equal(result.text,
	                    "erlmcp@a is the only voter and cannot be removed or demoted");
	fixture_close(&r);
}

TEST(redundant_command_returns_exists)
{
	setup_leader(3, 2, 3);
	assert_int_equal(validate_plan(PLAN_JOIN, "erlmcp@b"), ST_EXISTS);
	assert_int_equal(validate_plan(PLAN_STANDBY, "erlmcp@b"), ST_EXISTS);
	assert_int_equal(validate_plan(PLAN_PROMOTE, "erlmcp@b"), ST_EXISTS);
	assert_int_equal(validate_command(MEMBERSHIP_CMD_TRANSFER, PLAN_NONE, "erlmcp@a", ""),
	                 ST_EXISTS);
	r.view.plan = (struct raft_plan){PLAN_LEAVE, 99, 3, 0};
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@c"), ST_EXISTS);
	assert_string_equal(result.text, "already in progress: erlmcp@c leaves; removing erlmcp@c");
	fixture_close(&r);
}

TEST(concurrent_change_is_rejected)
{
	setup_leader(3, 2, 3);
	r.view.config_committed = false;
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@b"), ST_AGAIN);
	r.view.config_committed = true;
	r.view.plan = (struct raft_plan){PLAN_LEAVE, 99, 3, 0};
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@b"), ST_BUSY);
	assert_string_equal(result.text,
	                    "another membership change is in progress: erlmcp@c leaves (removing "
	                    "erlmcp@c); wait for it to finish or run `cluster cancel`");
	assert_int_equal(validate_command(MEMBERSHIP_CMD_CANCEL, PLAN_NONE, "", ""), ST_OK);
	assert_true(result.plan.id == 99);
	r.view.plan.subject = 77; /* already removed */
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@b"), ST_BUSY);
	assert_non_null(strstr(result.text, "a member leaves (the member was removed)"));
	r.view.plan.id = 0;
	assert_int_equal(validate_command(MEMBERSHIP_CMD_CANCEL, PLAN_NONE, "", ""), ST_NOT_FOUND);
	fixture_close(&r);
}

TEST(unknown_nodes_and_invalid_plans_are_rejected)
{
	setup_leader(3, 2, 3);
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@x"), ST_NOT_FOUND);
	assert_int_equal(validate_plan(PLAN_JOIN, "erlmcp@x"), ST_NOT_FOUND);
	assert_non_null(strstr(result.text, "erlmcp@x is not connected to leader erlmcp@a"));
	assert_int_equal(
	    validate_command(MEMBERSHIP_CMD_PLAN, PLAN_REPLACE, "erlmcp@x", "erlmcp@y"),
	    ST_NOT_FOUND);
	assert_int_equal(
	    validate_command(MEMBERSHIP_CMD_PLAN, PLAN_REPLACE, "erlmcp@b", "erlmcp@b"),
	    ST_INVALID);
	assert_int_equal(
	    validate_command(MEMBERSHIP_CMD_PLAN, PLAN_REPLACE, "erlmcp@b", "erlmcp@c"),
	    ST_INVALID);
	assert_int_equal(validate_plan(PLAN_TAKEOVER, "erlmcp@b"), ST_INVALID);
	assert_int_equal(validate_plan(PLAN_NONE, "erlmcp@b"), ST_INVALID);
	fixture_close(&r);
}

TEST(only_confirmed_leader_accepts_commands)
{
	setup_leader(3, 2, 3);
	r.view.role = ROLE_FOLLOWER;
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@b"), ST_NOT_LEADER);
	r.view.role = ROLE_LEADER;
	/* the lease has expired, but a quorum was last seen reachable */
	r.now_us += 3600000000;
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@b"), ST_AGAIN);
	fixture_close(&r);
	setup_leader(3, 0, 3);
	assert_int_equal(validate_plan(PLAN_LEAVE, "erlmcp@b"), ST_FENCED);
	assert_string_equal(
	    result.text,
	    "leader erlmcp@a is not confirmed by a majority: 1 of 3 voters reachable, quorum is 2");
	fixture_close(&r);
}

TEST(leadership_transfer_to_standby_is_rejected)
{
	setup_leader(3, 2, 3);
	r.view.members[2].voter = false;
	r.view.n_voters = 2;
	assert_int_equal(validate_command(MEMBERSHIP_CMD_TRANSFER, PLAN_NONE, "erlmcp@c", ""),
	                 ST_REFUSED);
	assert_string_equal(result.text, "erlmcp@c is a standby and cannot become leader");
	assert_int_equal(validate_command(MEMBERSHIP_CMD_TRANSFER, PLAN_NONE, "erlmcp@b", ""),
	                 ST_OK);
	assert_true(result.raft_id == 2);
	fixture_close(&r);
}

TEST(leadership_transfer_to_lagging_voter_is_rejected)
{
	struct wire_heartbeat heartbeat;

	setup_leader(3, 2, 3);
	r.view.commit = 1000;
	r.view.members[1].match = r.view.commit - 1;
	r.view.members[2].match = r.view.commit - 300;
	assert_int_equal(validate_command(MEMBERSHIP_CMD_TRANSFER, PLAN_NONE, "erlmcp@c", ""),
	                 ST_REFUSED);
	assert_string_equal(result.text,
	                    "erlmcp@c is 300 entries behind; try again when it has caught up");
	assert_int_equal(validate_command(MEMBERSHIP_CMD_TRANSFER, PLAN_NONE, "erlmcp@b", ""),
	                 ST_OK);
	heartbeat = fixture_make_heartbeat(&r, 'b');
	heartbeat.promise_us = 200000;
	heartbeat.state = CLUSTER_SYNCING;
	fixture_recv_heartbeat(&r, 'b', 1, &heartbeat);
	assert_int_equal(validate_command(MEMBERSHIP_CMD_TRANSFER, PLAN_NONE, "erlmcp@b", ""),
	                 ST_REFUSED);
	fixture_close(&r);
}
