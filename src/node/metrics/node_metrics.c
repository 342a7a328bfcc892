#include "node/metrics/node_metrics.h"

#include <string.h>

#include "node/node_internal.h"

enum { SYNC_POLL_US = 10000 }; /* catch-up polling after a partition heals */

/* Refresh the node's cached status sample and return the cluster status. */
static const struct cluster_status *sample_status(struct node *n)
{
	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	return &n->sample.cluster;
}

/* Return the time since the last message from the named member, or 0 if that is unknown or the
 * member is this node. */
static int64_t member_idle_us(const struct cluster_status *c, const char *name)
{
	const struct member_status *m = cluster_status_find(c, name);

	return m == NULL || m->self || m->since_contact_us < 0 ? 0 : m->since_contact_us;
}

/* Return the time since this node last had contact with a quorum: the longest idle time among the
 * most recently active voters that form a quorum with it. */
static int64_t quorum_idle_us(const struct cluster_status *c)
{
	int64_t idle_us[MEMBERS_MAX];
	const unsigned others = c->needed > 0 ? c->needed - 1 : 0;
	size_t n = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member_status *m = &c->members[i];
		size_t at = n;

		if (m->self || !m->voter || m->since_contact_us < 0)
			continue;
		for (; at > 0 && idle_us[at - 1] > m->since_contact_us; at--)
			idle_us[at] = idle_us[at - 1];
		idle_us[at] = m->since_contact_us;
		n++;
	}
	if (n == 0 || others == 0)
		return 0;
	return idle_us[others <= n ? others - 1 : n - 1];
}

static void on_state_change(struct node *n, const struct core_event *ev)
{
	int64_t idle_us = 0;

	if (ev->to == CLUSTER_FENCED) {
		const struct cluster_status *c = sample_status(n);
		const struct metrics *m = &n->metrics;
		const int64_t leader_us =
		    member_idle_us(c, m->leader[0] != '\0' ? m->leader : m->previous_leader);

		idle_us = quorum_idle_us(c);
		idle_us = idle_us > leader_us ? idle_us : leader_us;
	}
	metrics_record_state(&n->metrics, ev->to, idle_us);
}

static void on_member_change(struct node *n, const struct core_event *ev)
{
	const struct cluster_status *c = sample_status(n);
	const struct member_status *m = cluster_status_find(c, ev->peer);

	/* Non-members and removed members do not count as unreachable. */
	if (m != NULL && m->member)
		metrics_record_reachability(&n->metrics, node_now_us(NULL), ev->peer, ev->up,
		                            m->since_contact_us < 0 ? 0 : m->since_contact_us,
		                            n->sample.raft.commit);
}

void node_metrics_on_event(struct node *n, const struct core_event *ev)
{
	struct metrics *m = &n->metrics;

	switch (ev->type) {
	case CORE_EV_STATE:
		on_state_change(n, ev);
		break;
	case CORE_EV_MEMBER:
		on_member_change(n, ev);
		break;
	case CORE_EV_LEADER:
		metrics_record_leader(m, ev->peer);
		break;
	case CORE_EV_LEADER_DEAD:
		m->leader_deaths++;
		break;
	case CORE_EV_COUNTDOWN:
		metrics_record_countdown(m, ev->up ? COUNTDOWN_STARTED : COUNTDOWN_ABORTED);
		break;
	case CORE_EV_SHUTDOWN:
		metrics_record_countdown(m, COUNTDOWN_EXPIRED);
		break;
	case CORE_EV_ALARM:
		if (ev->up)
			metrics_record_alarm(m, ev->alarm);
		break;
	default:
		break;
	}
}

static void track_election(struct node *n, int64_t now_us)
{
	const char *prev_leader = metrics_previous_leader(&n->metrics, n->config->node_name);
	const struct raft_view *raft = core_raft_view(n->core);
	int64_t idle_us = -1;

	if (!metrics_is_newly_elected(&n->metrics, raft))
		return;
	if (prev_leader[0] != '\0')
		idle_us = member_idle_us(sample_status(n), prev_leader);
	metrics_record_election(&n->metrics, now_us, raft, idle_us);
}

/* After a partition heals, track catch-up by the lowest applied index of any member. */
static void track_catch_up(struct node *n, int64_t now_us)
{
	uint64_t min_applied = UINT64_MAX;
	const struct cluster_status *c;

	if (!metrics_is_awaiting_sync(&n->metrics) || now_us - n->sync_checked_us < SYNC_POLL_US)
		return;
	n->sync_checked_us = now_us;
	c = sample_status(n);
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member_status *m = &c->members[i];
		const uint64_t reported = m->reachable ? m->applied : 0;
		const uint64_t member_applied = m->self ? n->sample.raft.last_applied : reported;

		if ((m->member || m->self) && member_applied < min_applied)
			min_applied = member_applied;
	}
	metrics_record_applied(&n->metrics, now_us, min_applied);
}

void node_metrics_on_iteration(struct node *n, int64_t start_us)
{
	const int64_t due_us = core_deadline_us(n->core);
	const struct metrics_tick_input iteration = {
	    .now_us = start_us,
	    .wall_us = node_wall_ms(NULL) * 1000,
	    .state = core_state(n->core),
	    .may_serve = core_may_serve(n->core),
	    .raft = core_raft_view(n->core),
	    .guard_us = (int64_t)n->config->lease_guard_ms * 1000,
	};

	track_election(n, start_us);
	metrics_tick(&n->metrics, &iteration);
	track_catch_up(n, start_us);
	n->metrics.due_us = due_us > start_us ? due_us : start_us;
}

void node_metrics_on_disk_write(void *arg, int64_t latency_us)
{
	struct node *n = arg;

	histogram_add(&n->metrics.disk_write, latency_us);
}
