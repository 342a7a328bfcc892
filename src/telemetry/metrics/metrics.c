#include "telemetry/metrics/metrics.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum {
	CLOCK_JUMP_US = 500000, /* more than clock slewing can cause between two ticks */
	STALL_US = 10000,       /* shorter delays are normal scheduling jitter */
};

const unsigned metric_http_codes[METRIC_HTTP_CODES] = {200, 202, 400, 401, 403, 404, 405, 408, 413,
                                                       414, 417, 429, 431, 501, 503, 505, 0};

void metrics_init(struct metrics *m)
{
	memset(m, 0, sizeof *m);
	m->disk_write.scale = SCALE_REQUEST;
	for (unsigned o = 0; o < METRIC_OPERATIONS; o++)
		m->operations[o].scale = SCALE_REQUEST;
}

/* Return the counters for `peer`, adding them if needed. Returns NULL if the table is full or the
 * name is too long. */
static struct metric_member *find_or_add_member(struct metrics *m, const char *peer)
{
	struct metric_member *member;

	for (size_t i = 0; i < m->n_members; i++) {
		if (strcmp(m->members[i].name, peer) == 0)
			return &m->members[i];
	}
	if (m->n_members == MEMBERS_MAX || strlen(peer) >= NODE_NAME_MAX)
		return NULL;
	member = &m->members[m->n_members++];
	memcpy(member->name, peer, strlen(peer) + 1);
	return member;
}

static void record_member_down(struct metrics *m, int64_t now_us, int64_t idle_us)
{
	struct metrics_incident *i = &m->incident;

	if (!i->active) {
		*i = (struct metrics_incident){.active = true, .start_us = now_us - idle_us};
		m->partitions++;
		histogram_add(&m->detection, idle_us);
	}
	i->heal_us = 0;
	i->syncing = false;
}

void metrics_record_reachability(struct metrics *m, int64_t now_us, const char *peer, bool up,
                                 int64_t idle_us, uint64_t commit)
{
	struct metric_member *member = find_or_add_member(m, peer);

	if (member != NULL && up)
		member->up_count++;
	else if (member != NULL)
		member->down_count++;
	if (!m->startup_complete)
		return;
	if (!up) {
		record_member_down(m, now_us, idle_us);
	} else if (m->incident.active && m->incident.heal_us == 0) {
		m->incident.heal_us = now_us;
		m->incident.syncing = true;
		m->incident.sync_index = commit;
	}
}

static void finish_incident(struct metrics *m, int64_t now_us)
{
	struct metrics_incident *i = &m->incident;

	histogram_add(&m->duration, now_us - i->start_us);
	if (i->heal_us != 0)
		histogram_add(&m->heal, now_us - i->heal_us);
	if (i->intervention_us != 0) {
		m->manual_recoveries++;
		histogram_add(&m->manual_recovery_time, now_us - i->intervention_us);
	} else {
		m->auto_recoveries++;
	}
	i->active = false;
}

void metrics_record_intervention(struct metrics *m, int64_t now_us)
{
	if (m->incident.active && m->incident.intervention_us == 0)
		m->incident.intervention_us = now_us;
}

void metrics_discard_intervention(struct metrics *m, int64_t issued_us)
{
	if (m->incident.intervention_us == issued_us)
		m->incident.intervention_us = 0;
}

bool metrics_is_awaiting_sync(const struct metrics *m)
{
	return m->incident.syncing;
}

void metrics_record_applied(struct metrics *m, int64_t now_us, uint64_t applied)
{
	struct metrics_incident *i = &m->incident;

	if (!i->syncing || applied < i->sync_index)
		return;
	i->syncing = false;
	histogram_add(&m->in_sync, now_us - i->heal_us);
}

void metrics_record_state(struct metrics *m, enum cluster_state to, int64_t idle_us)
{
	assert(to < CLUSTER_STATE_COUNT);
	m->state_changes[to]++;
	if (to == CLUSTER_FENCED)
		histogram_add(&m->fence, idle_us);
}

void metrics_record_leader(struct metrics *m, const char *name)
{
	if (strcmp(name, m->leader) == 0)
		return;
	if (m->leader[0] != '\0')
		memcpy(m->previous_leader, m->leader, sizeof m->previous_leader);
	if (name[0] != '\0' && m->previous_leader[0] != '\0' &&
	    strcmp(name, m->previous_leader) != 0)
		m->leader_changes++;
	(void)snprintf(m->leader, sizeof m->leader, "%s", name);
}

const char *metrics_previous_leader(const struct metrics *m, const char *self)
{
	const char *last =
	    m->leader[0] != '\0' && strcmp(m->leader, self) != 0 ? m->leader : m->previous_leader;

	return strcmp(last, self) == 0 ? "" : last;
}

void metrics_record_alarm(struct metrics *m, enum alarm alarm)
{
	m->alarms[alarm]++;
}

void metrics_record_countdown(struct metrics *m, enum metric_countdown event)
{
	assert(event < METRIC_COUNTDOWNS);
	m->countdowns[event]++;
}

bool metrics_is_newly_elected(const struct metrics *m, const struct raft_view *raft)
{
	return raft->started && raft->role == ROLE_LEADER &&
	       (!m->leadership.is_leader || m->leadership.term != raft->term);
}

void metrics_record_election(struct metrics *m, int64_t now_us, const struct raft_view *raft,
                             int64_t idle_us)
{
	struct metrics_leadership *r = &m->leadership;

	r->is_leader = true;
	r->served = false;
	r->elected_us = now_us;
	r->prev_contact_us = idle_us < 0 ? 0 : now_us - idle_us;
	if (r->term != raft->term)
		m->term_changes += r->term != 0;
	r->term = raft->term;
}

/* Record the failover time and a lower bound on how long ago the old leader's lease expired. Every
 * quorum shares a member with the one that elected this node. That member's promise to the old
 * leader had expired when it voted, and the lease expired lease_guard_ms earlier. */
static void record_failover(struct metrics *m, const struct metrics_tick_input *t)
{
	struct metrics_leadership *r = &m->leadership;

	r->served = true;
	if (r->prev_contact_us == 0)
		return;
	histogram_add(&m->takeover, t->now_us - r->prev_contact_us);
	histogram_add(&m->fence_margin, t->now_us - r->elected_us + t->guard_us);
}

static void track_leadership(struct metrics *m, const struct metrics_tick_input *t)
{
	struct metrics_leadership *r = &m->leadership;

	if (t->raft->role != ROLE_LEADER)
		r->is_leader = false;
	if (t->raft->started && t->raft->term != r->term) {
		m->term_changes += r->term != 0;
		r->term = t->raft->term;
	}
	if (r->is_leader && !r->served && t->raft->term_committed && t->may_serve)
		record_failover(m, t);
}

static void track_clock(struct metrics *m, const struct metrics_tick_input *t)
{
	const int64_t offset_us = t->wall_us - t->now_us;
	const int64_t jump_us = offset_us - m->wall_offset_us;

	if (m->wall_offset_us != 0 && (jump_us > CLOCK_JUMP_US || jump_us < -CLOCK_JUMP_US)) {
		m->clock_jumps++;
		m->clock_jump_us = jump_us;
	}
	m->wall_offset_us = offset_us;
	if (m->due_us != 0 && t->now_us - m->due_us > STALL_US)
		histogram_add(&m->stall, t->now_us - m->due_us);
	m->due_us = 0;
}

void metrics_tick(struct metrics *m, const struct metrics_tick_input *t)
{
	track_clock(m, t);
	track_leadership(m, t);
	m->startup_complete |= t->state == CLUSTER_SERVING;
	if (m->incident.active && t->state == CLUSTER_SERVING)
		finish_incident(m, t->now_us);
}

void metrics_record_operation(struct metrics *m, enum metric_operation operation,
                              enum metric_outcome outcome, int64_t latency_us)
{
	assert(operation < METRIC_OPERATIONS && outcome < METRIC_OUTCOMES);
	histogram_add(&m->operations[operation], latency_us);
	m->outcomes[outcome]++;
}

void metrics_record_too_large(struct metrics *m, unsigned result)
{
	assert(result < METRIC_RESULTS);
	m->too_large[result]++;
}

void metrics_record_http_status(uint64_t counts[METRIC_HTTP_CODES], unsigned code)
{
	unsigned i = 0;

	while (i + 1 < METRIC_HTTP_CODES && metric_http_codes[i] != code)
		i++;
	counts[i]++;
}
