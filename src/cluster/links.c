#include "cluster/links.h"

#include <string.h>

#include "cluster/alarm.h"
#include "cluster/detectors.h"
#include "cluster/internal.h"
#include "cluster/view.h"

bool links_heard_elsewhere(const struct cluster *c, const struct member *m)
{
	const size_t at = (size_t)(m - c->members);

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *by = &c->members[i];

		if (by != m && !is_self(c, by) && view_in_sight(c, by) && c->rows[i].edges[at].up)
			return !m->foreign;
	}
	return false;
}

static bool is_up(const struct cluster *c, const struct raft_view *raft, const struct member *m)
{
	return view_wanted(raft, m) && (is_self(c, m) || m->heard || links_heard_elsewhere(c, m));
}

static bool hears(const struct cluster *c, const struct member *to, const struct member *from)
{
	return !detectors_row_is_fresh(c, to) ||
	       c->rows[to - c->members].edges[from - c->members].up;
}

/* Return the first running member, in name order, that sorts before m and is partitioned from it in
 * either direction, or NULL. The ordering makes all nodes report the same pair, once. */
static const struct member *find_cut(const struct cluster *c, const struct member *m)
{
	const struct member *first = NULL;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *other = &c->members[i];

		if (strcmp(other->name, m->name) < 0 && is_up(c, c->raft, other) &&
		    (!hears(c, m, other) || !hears(c, other, m)) &&
		    (first == NULL || strcmp(other->name, first->name) < 0))
			first = other;
	}
	return first;
}

void links_compare(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];
		const struct member *other =
		    c->raft->started && is_up(c, c->raft, m) ? find_cut(c, m) : NULL;

		if (other == NULL) {
			m->cut_since_us = -1;
			alarm_clear(c, m, ALARM_LINK_CUT);
		} else if (m->cut_since_us < 0) {
			m->cut_since_us = c->now_us;
		} else if (c->now_us - m->cut_since_us > detectors_patience_us(c)) {
			alarm_raise(c, m, ALARM_LINK_CUT,
			            "%.60s and %.60s are up, and do not hear each other. Mend the "
			            "network between them; restart nobody",
			            other->name, m->name);
		}
	}
}

bool links_all_up(const struct cluster *c, const struct raft_view *raft)
{
	bool cut = false;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (view_wanted(raft, m) && !is_up(c, raft, m))
			return false;
		cut = cut || (m->alarms & 1U << ALARM_LINK_CUT) != 0;
	}
	return cut;
}
