#include "replication/cluster/expected.h"

#include <stdio.h>
#include <string.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/view.h"

enum {
	SHOWN_MAX = 3, /* names shown per list; enough to identify the cluster */
	LIST_MAX = 336,
};

/* Format names as "a, b, c and 2 more", omitting the name exclude. */
static const char *format_names(const struct wire_roster *names, const char *exclude,
                                char ret[LIST_MAX])
{
	size_t len = 0;
	size_t shown = 0;
	size_t more = 0;

	(void)snprintf(ret, LIST_MAX, "only itself");
	for (size_t i = 0; i < names->n; i++) {
		if (strcmp(names->names[i], exclude) == 0)
			continue;
		if (shown == SHOWN_MAX) {
			more++;
			continue;
		}
		len += (size_t)snprintf(ret + len, LIST_MAX - len, "%s%.100s",
		                        shown++ == 0 ? "" : ", ", names->names[i]);
	}
	if (more > 0)
		(void)snprintf(ret + len, LIST_MAX - len, " and %zu more", more);
	return ret;
}

static bool rosters_overlap(const struct wire_roster *a, const struct wire_roster *b,
                            const char *exclude)
{
	for (size_t i = 0; i < a->n; i++) {
		for (size_t j = 0; j < b->n; j++) {
			if (strcmp(a->names[i], b->names[j]) == 0 &&
			    strcmp(a->names[i], exclude) != 0)
				return true;
		}
	}
	return false;
}

/* Check that the newcomer's seed list overlaps the member list, and record the result for peer m,
 * which is either the newcomer or a member. */
static void check_seed_match(struct cluster *c, struct member *m, const char *newcomer,
                             const struct wire_roster *expected, const struct wire_roster *members)
{
	char seeds[LIST_MAX];
	char member_names[LIST_MAX];

	if (rosters_overlap(expected, members, newcomer)) {
		m->seed_match = SEEDS_MATCH;
		alarm_clear(c, m, ALARM_EXPECTED);
		return;
	}
	m->seed_match = SEEDS_MISMATCH;
	alarm_raise(c, m, ALARM_EXPECTED,
	            "%.100s is not admitted: its seeds (%s) include no member of the cluster (%s). "
	            "To admit it, add members to its ERLMCP_SEED_NODES; otherwise remove its name "
	            "from the cluster with `erlmcp-admin cluster leave`",
	            newcomer, format_names(expected, newcomer, seeds),
	            format_names(members, newcomer, member_names));
}

static bool is_reachable_member(const struct cluster *c, const struct raft_member *entry)
{
	const struct member *m = view_find_incarnation(c, entry);

	return entry->id == c->raft->self_id ||
	       (m != NULL && m->alive && m->header.identity != IDENTITY_EMPTY);
}

void expected_build_roster(const struct cluster *c, struct wire_roster *ret)
{
	ret->n = 0;
	for (size_t i = 0; i < c->raft->n_members; i++) {
		const struct raft_member *entry = &c->raft->members[i];

		if (is_reachable_member(c, entry))
			memcpy(ret->names[ret->n++], entry->name, NODE_NAME_MAX);
	}
}

static struct wire_roster make_roster(const void *names, size_t n)
{
	struct wire_roster roster = {.n = n};

	memcpy(roster.names, names, n * sizeof roster.names[0]);
	return roster;
}

void expected_check_hello(struct cluster *c, struct member *m, const struct wire_hello *hello)
{
	const struct wire_roster seeds = make_roster(hello->names, hello->n);
	struct wire_roster members;

	expected_build_roster(c, &members);
	/* This node was just admitted, and its log contains no configuration yet. */
	if (members.n == 0)
		return;
	/* Without a leader a mismatch is inconclusive: some members may not have connected yet. */
	if (c->raft->leader_id != 0 || rosters_overlap(&seeds, &members, m->name))
		check_seed_match(c, m, m->name, &seeds, &members);
}

void expected_check_roster(struct cluster *c, struct member *m, const struct wire_roster *roster)
{
	const struct wire_roster seeds = make_roster(c->config.expected, c->config.n_expected);

	check_seed_match(c, m, c->config.self, &seeds, roster);
}
