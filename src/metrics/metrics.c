#include "metrics/metrics.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

enum {
	CLOCK_JUMP_US = 500000, /* more than clock slewing can cause between two ticks */
	STALL_US = 10000,       /* shorter delays are normal scheduling jitter */
};

const unsigned metric_http_codes[METRIC_HTTP_CODES] = {200, 400, 404, 405, 408, 413, 414,
                                                       417, 431, 501, 503, 505, 0};

void metrics_init(struct metrics *m)
{
	memset(m, 0, sizeof *m);
	m->disk_write.scale = SCALE_REQUEST;
	for (unsigned d = 0; d < METRIC_ENDPOINTS; d++) {
		for (unsigned o = 0; o < METRIC_OPERATIONS; o++)
			m->operations[d][o].scale = SCALE_REQUEST;
	}
}

/* Return the counters for `peer`, adding them if needed. Returns NULL if the table is full or the
 * name is too long. */
static struct metric_member *member_of(struct metrics *m, const char *peer)
{
	struct metric_member *one;

	for (size_t i = 0; i < m->n_members; i++) {
		if (strcmp(m->members[i].name, peer) == 0)
			return &m->members[i];
	}
	if (m->n_members == MEMBERS_MAX || strlen(peer) >= NODE_NAME_MAX)
		return NULL;
	one = &m->members[m->n_members++];
	memcpy(one->name, peer, strlen(peer) + 1);
	return one;
}

static void member_lost(struct metrics *m, int64_t now_us, int64_t silent_us)
{
	struct incident *i = &m->incident;

	if (!i->open) {
		*i = (struct incident){.open = true, .began_us = now_us - silent_us};
		m->partitions++;
		histogram_add(&m->detection, silent_us);
	}
	i->heal_us = 0;
	i->syncing = false;
}

void metrics_member(struct metrics *m, int64_t now_us, const char *peer, bool up, int64_t silent_us,
                    uint64_t commit)
{
	struct metric_member *one = member_of(m, peer);

	if (one != NULL && up)
		one->returns++;
	else if (one != NULL)
		one->losses++;
	if (!m->whole)
		return;
	if (!up) {
		member_lost(m, now_us, silent_us);
	} else if (m->incident.open && m->incident.heal_us == 0) {
		m->incident.heal_us = now_us;
		m->incident.syncing = true;
		m->incident.sync_index = commit;
	}
}

static void incident_over(struct metrics *m, int64_t now_us)
{
	struct incident *i = &m->incident;

	histogram_add(&m->duration, now_us - i->began_us);
	if (i->heal_us != 0)
		histogram_add(&m->heal, now_us - i->heal_us);
	if (i->order_us != 0) {
		m->by_hand++;
		histogram_add(&m->manual, now_us - i->order_us);
	} else {
		m->automatic++;
	}
	i->open = false;
}

void metrics_order(struct metrics *m, int64_t now_us)
{
	if (m->incident.open && m->incident.order_us == 0)
		m->incident.order_us = now_us;
}

void metrics_order_refused(struct metrics *m, int64_t given_us)
{
	if (m->incident.order_us == given_us)
		m->incident.order_us = 0;
}

bool metrics_wants_sync(const struct metrics *m)
{
	return m->incident.syncing;
}

void metrics_synced(struct metrics *m, int64_t now_us, uint64_t applied)
{
	struct incident *i = &m->incident;

	if (!i->syncing || applied < i->sync_index)
		return;
	i->syncing = false;
	histogram_add(&m->in_sync, now_us - i->heal_us);
}

void metrics_state(struct metrics *m, enum cluster_state to, int64_t silent_us)
{
	assert(to < CLUSTER_STATES);
	m->state_changes[to]++;
	if (to == CLUSTER_FENCED)
		histogram_add(&m->fence, silent_us);
}

void metrics_leader(struct metrics *m, const char *name)
{
	if (strcmp(name, m->leader) == 0)
		return;
	if (m->leader[0] != '\0')
		memcpy(m->before, m->leader, sizeof m->before);
	if (name[0] != '\0' && m->before[0] != '\0' && strcmp(name, m->before) != 0)
		m->leader_changes++;
	(void)snprintf(m->leader, sizeof m->leader, "%s", name);
}

const char *metrics_leader_before(const struct metrics *m, const char *self)
{
	const char *last =
	    m->leader[0] != '\0' && strcmp(m->leader, self) != 0 ? m->leader : m->before;

	return strcmp(last, self) == 0 ? "" : last;
}

void metrics_alarm(struct metrics *m, enum alarm alarm)
{
	m->alarms[alarm]++;
}

void metrics_countdown(struct metrics *m, enum metric_countdown what)
{
	assert(what < METRIC_COUNTDOWNS);
	m->countdowns[what]++;
}

bool metrics_wants_elected(const struct metrics *m, const struct raft_view *raft)
{
	return raft->started && raft->role == ROLE_LEADER &&
	       (!m->reign.leads || m->reign.term != raft->term);
}

void metrics_elected(struct metrics *m, int64_t now_us, const struct raft_view *raft,
                     int64_t silent_us)
{
	struct reign *r = &m->reign;

	r->leads = true;
	r->served = false;
	r->elected_us = now_us;
	r->empty_us = silent_us < 0 ? 0 : now_us - silent_us;
	if (r->term != raft->term)
		m->term_changes += r->term != 0;
	r->term = raft->term;
}

/* Record the failover time and a lower bound on how long ago the old leader's lease expired. Every
 * quorum shares a member with the one that elected this node. That member's promise to the old
 * leader had expired when it voted, and the lease expired lease_guard_ms earlier. */
static void note_takeover(struct metrics *m, const struct metrics_turn *t)
{
	struct reign *r = &m->reign;

	r->served = true;
	if (r->empty_us == 0)
		return;
	histogram_add(&m->takeover, t->now_us - r->empty_us);
	histogram_add(&m->margin, t->now_us - r->elected_us + t->guard_us);
}

static void note_raft(struct metrics *m, const struct metrics_turn *t)
{
	struct reign *r = &m->reign;

	if (t->raft->role != ROLE_LEADER)
		r->leads = false;
	if (t->raft->started && t->raft->term != r->term) {
		m->term_changes += r->term != 0;
		r->term = t->raft->term;
	}
	if (r->leads && !r->served && t->raft->term_committed && t->may_serve)
		note_takeover(m, t);
}

static void note_clock(struct metrics *m, const struct metrics_turn *t)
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

void metrics_turn(struct metrics *m, const struct metrics_turn *t)
{
	note_clock(m, t);
	note_raft(m, t);
	m->whole |= t->state == CLUSTER_SERVING;
	if (m->incident.open && t->state == CLUSTER_SERVING)
		incident_over(m, t->now_us);
}

void metrics_operation(struct metrics *m, enum metric_endpoint endpoint,
                       enum metric_operation operation, enum metric_outcome outcome, int64_t us)
{
	assert(endpoint < METRIC_ENDPOINTS && operation < METRIC_OPERATIONS &&
	       outcome < METRIC_OUTCOMES);
	histogram_add(&m->operations[endpoint][operation], us);
	m->outcomes[endpoint][outcome]++;
}

void metrics_too_large(struct metrics *m, unsigned how)
{
	assert(how < METRIC_RESULTS);
	m->too_large[how]++;
}

void metrics_http(uint64_t counts[METRIC_HTTP_CODES], unsigned code)
{
	unsigned i = 0;

	while (i + 1 < METRIC_HTTP_CODES && metric_http_codes[i] != code)
		i++;
	counts[i]++;
}
