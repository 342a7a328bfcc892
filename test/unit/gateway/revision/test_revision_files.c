/* Tests for the adoption of configuration files. */
#include "testing.h"

#include <string.h>

#include "gateway/revision/agreement.h"

enum { SECOND = 1000000, GRACE = 120 * SECOND, PEER = 7, A = 101, B, C };

static bool compare(struct agreement *a, bool differs, int64_t from_us, int64_t until_us)
{
	for (int64_t now_us = from_us; now_us <= until_us; now_us += SECOND)
		agreement_compare(agreement_touch(a, PEER, now_us), REVISION_SERVERS, differs,
		                  now_us);
	return agreement_is_overdue(a, REVISION_SERVERS, until_us);
}

TEST(only_lasting_differences_are_reported)
{
	struct agreement a = {0};

	assert_false(compare(&a, true, SECOND, GRACE));
	assert_false(compare(&a, false, GRACE, GRACE));
	assert_false(compare(&a, true, GRACE, 2LL * GRACE - SECOND));
	assert_true(compare(&a, true, 2LL * GRACE, 2LL * GRACE));
	assert_false(agreement_is_overdue(&a, REVISION_RULES, 2LL * GRACE));
	assert_false(agreement_is_overdue(&a, REVISION_SERVERS, 3LL * GRACE)); /* it is silent */
	peer_table_close(&a.peers);
}

TEST(a_peer_that_returns_after_silence_starts_afresh)
{
	struct agreement a = {0};
	struct agreement_peer *peer = agreement_touch(&a, PEER, SECOND);

	peer->has_rules = true;
	agreement_compare(peer, REVISION_RULES, true, SECOND);
	(void)agreement_touch(&a, PEER, 2LL * SECOND);
	assert_true(agreement_rules_differ(&a, 2LL * SECOND));
	assert_false(agreement_rules_differ(&a, GRACE));
	(void)agreement_touch(&a, PEER, GRACE);
	assert_false(agreement_rules_differ(&a, GRACE));
	peer_table_close(&a.peers);
}

static void assert_obstacle(const struct agreement *a, int64_t now_us, const char *expected)
{
	static const struct member_names members = {.n = 2, .names = {"a", "b"}};
	static const struct files_report own = {.digests = {A, B}};
	struct buf b;

	buf_init(&b, SIZE_MAX);
	assert_int_equal(agreement_can_adopt(a, &members, &own, now_us, &b), expected[0] == '\0');
	buf_u8(&b, 0);
	assert_non_null(strstr((const char *)b.base, expected));
	buf_close(&b);
}

TEST(adoption_needs_the_same_usable_files_on_every_member)
{
	struct agreement a = {0};
	struct files_report *report = &agreement_touch(&a, PEER, 1)->report;

	*report = (struct files_report){.node = "other", .digests = {A, B}};
	assert_obstacle(&a, 1, "b has not reported");
	*report = (struct files_report){.node = "b", .digests = {A, B}};
	assert_obstacle(&a, 1, "");
	assert_obstacle(&a, GRACE, "b has not reported");

	report = &agreement_touch(&a, PEER + 1, 2)->report; /* after a restart */
	*report = (struct files_report){.node = "b", .digests = {A, C}};
	assert_obstacle(&a, 2, "rules file of b differs");
	report->digests[REVISION_RULES] = B;
	report->states[REVISION_SERVERS] = FILE_INVALID;
	assert_obstacle(&a, 2, "servers file of b is missing or invalid");
	report->states[REVISION_SERVERS] = FILE_HAS_LITERALS;
	assert_obstacle(&a, 2, "servers file of b has literal values");
	peer_table_close(&a.peers);
}
