#include "node/node_metrics.h"

#include <string.h>

#include "node/node_internal.h"

enum { SYNC_LOOK_US = 10000 }; /* catch-up polling after a partition heals */

/* Refresh the node's cached status sample and return the cluster status. */
static const struct cluster_status *sample(struct node *n)
{
	core_status(n->core, &n->seen.cluster, &n->seen.raft);
	return &n->seen.cluster;
}

static const struct member_status *find_member(const struct cluster_status *c, const char *name)
{
	for (size_t i = 0; i < c->n_members; i++) {
		if (strcmp(c->members[i].name, name) == 0)
			return &c->members[i];
	}
	return NULL;
}

/* Return the time since the last message from the named member, or 0 if that is unknown or the
 * member is this node. */
static int64_t silence_us(const struct cluster_status *c, const char *name)
{
	const struct member_status *m = find_member(c, name);

	return m == NULL || m->self || m->silent_us < 0 ? 0 : m->silent_us;
}

/* Return the time since this node last had contact with a quorum: the longest idle time among the
 * most recently active voters that form a quorum with it. */
static int64_t majority_silence_us(const struct cluster_status *c)
{
	int64_t silent_us[MEMBERS_MAX];
	const unsigned others = c->needed > 0 ? c->needed - 1 : 0;
	size_t n = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member_status *m = &c->members[i];
		size_t at = n;

		if (m->self || !m->voter || m->silent_us < 0)
			continue;
		for (; at > 0 && silent_us[at - 1] > m->silent_us; at--)
			silent_us[at] = silent_us[at - 1];
		silent_us[at] = m->silent_us;
		n++;
	}
	if (n == 0 || others == 0)
		return 0;
	return silent_us[others <= n ? others - 1 : n - 1];
}

static void on_state(struct node *n, const struct core_event *ev)
{
	int64_t silent_us = 0;

	if (ev->to == CLUSTER_FENCED) {
		const struct cluster_status *c = sample(n);
		const struct metrics *m = &n->metrics;
		const int64_t leader_us =
		    silence_us(c, m->leader[0] != '\0' ? m->leader : m->before);

		silent_us = majority_silence_us(c);
		silent_us = silent_us > leader_us ? silent_us : leader_us;
	}
	metrics_state(&n->metrics, ev->to, silent_us);
}

static void on_member(struct node *n, const struct core_event *ev)
{
	const struct cluster_status *c = sample(n);
	const struct member_status *m = find_member(c, ev->peer);

	/* Non-members and removed members do not count as unreachable. */
	if (m != NULL && m->member)
		metrics_member(&n->metrics, node_now_us(NULL), ev->peer, ev->up,
		               m->silent_us < 0 ? 0 : m->silent_us, n->seen.raft.commit);
}

void node_metrics_event(struct node *n, const struct core_event *ev)
{
	struct metrics *m = &n->metrics;

	switch (ev->type) {
	case CORE_STATE:
		on_state(n, ev);
		break;
	case CORE_MEMBER:
		on_member(n, ev);
		break;
	case CORE_LEADER:
		metrics_leader(m, ev->peer);
		break;
	case CORE_ORPHANED:
		m->leader_deaths++;
		break;
	case CORE_COUNTDOWN:
		metrics_countdown(m, ev->up ? COUNTDOWN_BEGUN : COUNTDOWN_ABORTED);
		break;
	case CORE_SHUTDOWN:
		metrics_countdown(m, COUNTDOWN_OVER);
		break;
	case CORE_ALARM:
		if (ev->up)
			metrics_alarm(m, ev->alarm);
		break;
	default:
		break;
	}
}

static void note_election(struct node *n, int64_t now_us)
{
	const char *before = metrics_leader_before(&n->metrics, n->config->node_name);
	const struct raft_view *raft = core_view(n->core);
	int64_t silent_us = -1;

	if (!metrics_wants_elected(&n->metrics, raft))
		return;
	if (before[0] != '\0')
		silent_us = silence_us(sample(n), before);
	metrics_elected(&n->metrics, now_us, raft, silent_us);
}

/* After a partition heals, track catch-up by the lowest applied index of any member. */
static void note_sync(struct node *n, int64_t now_us)
{
	uint64_t applied = UINT64_MAX;
	const struct cluster_status *c;

	if (!metrics_wants_sync(&n->metrics) || now_us - n->sync_look_us < SYNC_LOOK_US)
		return;
	n->sync_look_us = now_us;
	c = sample(n);
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member_status *m = &c->members[i];
		const uint64_t one = m->self    ? n->seen.raft.last_applied
		                     : m->heard ? m->applied
		                                : 0;

		if ((m->member || m->self) && one < applied)
			applied = one;
	}
	metrics_synced(&n->metrics, now_us, applied);
}

void node_metrics_turn(struct node *n, int64_t began_us)
{
	const int64_t due_us = core_deadline_us(n->core);
	const struct metrics_turn turn = {
	    .now_us = began_us,
	    .wall_us = node_wall_ms(NULL) * 1000,
	    .state = core_state(n->core),
	    .may_serve = core_may_serve(n->core),
	    .raft = core_view(n->core),
	    .guard_us = (int64_t)n->config->lease_guard_ms * 1000,
	};

	note_election(n, began_us);
	metrics_turn(&n->metrics, &turn);
	note_sync(n, began_us);
	n->metrics.due_us = due_us > began_us ? due_us : began_us;
}

void node_metrics_written(void *arg, int64_t us)
{
	struct node *n = arg;

	histogram_add(&n->metrics.disk_write, us);
}
