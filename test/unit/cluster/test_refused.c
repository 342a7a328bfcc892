/* Tests for rejected handshakes between running members: which node is reported as misconfigured,
 * and why. */
#include <stdio.h>
#include <string.h>

#include "cluster/explain.h"
#include "node_fixture.h"
#include "testing.h"

static const int64_t ATTEMPT_US = 200000;
static const int64_t SECOND_US = 1000000;

static char alarm_text[ALARM_TEXT_MAX + 8]; /* most recent alarm */

static void note_alarm(const struct one_room *r)
{
	const struct cluster_action *a = room_action(r, CLUSTER_ALARM, 0);

	if (a == NULL)
		return;
	(void)snprintf(alarm_text, sizeof alarm_text, "%s%s", a->up ? "" : "over: ", a->text);
}

/* Simulate repeated connection attempts for duration_us, which each of the disconnected peers
 * rejects with the given reason. */
static void refuse(struct one_room *r, const char *peers, enum node_refusal why, int64_t for_us)
{
	const int64_t until_us = r->now_us + for_us;

	for (; r->now_us <= until_us; r->now_us += ATTEMPT_US) {
		for (const char *peer = peers; *peer != '\0'; peer++) {
			char name[] = "erlmcp@?";
			const struct cluster_event ev = {.type = CLUSTER_REFUSED,
			                                 .now_us = r->now_us,
			                                 .raft = &r->view,
			                                 .peer = name,
			                                 .refusal = why,
			                                 .random = 1};

			name[7] = *peer;
			cluster_step(r->c, &ev, &r->actions);
			note_alarm(r);
		}
	}
}

static void open_room(struct one_room *r, size_t n, const char *gone)
{
	room_open(r, n, (unsigned)n, false);
	for (; *gone != '\0'; gone++)
		room_link(r, CLUSTER_LINK_DOWN, *gone, 1);
	alarm_text[0] = '\0';
}

static enum cause cause_of(const struct one_room *r)
{
	static struct cluster_explanation e;

	cluster_explain(r->c, &r->view, r->now_us, &e);
	return e.cause;
}

TEST(one_among_many_has_the_wrong_cookie)
{
	struct cluster_status s;
	struct one_room r;

	open_room(&r, 3, "c");
	refuse(&r, "c", REFUSAL_COOKIE, SECOND_US / 2);
	assert_string_equal(alarm_text, ""); /* may be transient during the peer's startup */
	refuse(&r, "c", REFUSAL_COOKIE, SECOND_US);
	assert_non_null(strstr(alarm_text, "wrong cookie: erlmcp@c runs, but has another one"));
	cluster_status(r.c, &r.view, r.now_us, &s);
	assert_int_equal(s.members[2].refusal, REFUSAL_COOKIE);
	r.now_us += 4 * SECOND_US; /* no further attempt reaches the peer */
	room_tick(&r);
	note_alarm(&r);
	assert_string_equal(alarm_text, "over: wrong cookie");
	room_close(&r);
}

TEST(who_is_refused_by_the_others_is_told_that_and_not_of_a_cut)
{
	struct cluster_status s;
	struct one_room r;

	open_room(&r, 3, "bc");
	refuse(&r, "bc", REFUSAL_COOKIE, 2 * SECOND_US);
	assert_non_null(strstr(alarm_text, "wrong cookie: erlmcp@a runs, but has another one"));
	assert_int_equal(cause_of(&r), CAUSE_WRONG_COOKIE);
	cluster_status(r.c, &r.view, r.now_us, &s);
	assert_int_equal(s.refusal, REFUSAL_COOKIE);
	assert_non_null(strstr(s.why, "erlmcp@b refuses this node: wrong cookie"));
	room_link(&r, CLUSTER_LINK_UP, 'b', 2);
	room_link(&r, CLUSTER_LINK_UP, 'c', 2);
	note_alarm(&r);
	assert_int_not_equal(cause_of(&r), CAUSE_WRONG_COOKIE);
	cluster_status(r.c, &r.view, r.now_us, &s);
	assert_int_equal(s.refusal, REFUSAL_NONE);
	room_close(&r);
}

TEST(of_two_nobody_knows_whose_cookie_is_right)
{
	struct one_room r;

	open_room(&r, 2, "b");
	refuse(&r, "b", REFUSAL_COOKIE, 2 * SECOND_US);
	assert_non_null(strstr(alarm_text, "wrong cookie: erlmcp@a and erlmcp@b run"));
	room_close(&r);
}

TEST(a_node_whose_name_is_taken_is_told_so)
{
	struct one_room r;

	open_room(&r, 3, "bc");
	refuse(&r, "bc", REFUSAL_NAME, 2 * SECOND_US);
	assert_non_null(strstr(alarm_text, "duplicate node name: "));
	assert_non_null(strstr(alarm_text, "calls itself erlmcp@a"));
	assert_int_equal(cause_of(&r), CAUSE_DUPLICATE_NAME);
	room_close(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(one_among_many_has_the_wrong_cookie),
	    cmocka_unit_test(who_is_refused_by_the_others_is_told_that_and_not_of_a_cut),
	    cmocka_unit_test(of_two_nobody_knows_whose_cookie_is_right),
	    cmocka_unit_test(a_node_whose_name_is_taken_is_told_so),
	};

	return RUN_TESTS(tests);
}
