#include "replication/cluster/view.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/duration.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/quorum.h"
#include "replication/cluster/restored.h"

const struct raft_member *raft_view_find_name(const struct raft_view *raft, const char *name)
{
	const struct raft_member *found = NULL;

	for (size_t i = 0; i < raft->n_members; i++) {
		if (strcmp(raft->members[i].name, name) != 0)
			continue;
		if (found == NULL || raft->members[i].voter)
			found = &raft->members[i];
	}
	return found;
}

const struct raft_member *raft_view_find_id(const struct raft_view *raft, uint64_t raft_id)
{
	for (size_t i = 0; i < raft->n_members; i++) {
		if (raft->members[i].id == raft_id)
			return &raft->members[i];
	}
	return NULL;
}

const struct member *view_find(const struct cluster *c, const char *name)
{
	for (size_t i = 0; i < c->n_members; i++) {
		if (strcmp(c->members[i].name, name) == 0)
			return &c->members[i];
	}
	return NULL;
}

const struct member *view_find_incarnation(const struct cluster *c, const struct raft_member *entry)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->header.raft_id == entry->id && strcmp(m->name, entry->name) == 0)
			return m;
	}
	return NULL;
}

struct member *view_find_mutable(struct cluster *c, const char *name)
{
	const struct member *m = view_find(c, name);

	return m == NULL ? NULL : &c->members[m - c->members];
}

struct member *view_add(struct cluster *c, const char *name, bool expected)
{
	struct member *m = view_find_mutable(c, name);

	assert(strlen(name) < NODE_NAME_MAX);
	if (m != NULL)
		return m;
	if (c->n_members == MEMBERS_MAX)
		return NULL;
	c->rows[c->n_members].reported_us = -1;
	m = &c->members[c->n_members++];
	m->nonmember_us = c->now_us;
	m->down_since_us = -1;
	(void)snprintf(m->name, sizeof m->name, "%s", name);
	m->hash = wire_name_hash(name);
	m->expected = expected;
	m->last_contact_us = -1;
	m->rtt_us = -1;
	m->clock.error_us = -1;
	m->disagree_since_us = m->partition_since_us = -1;
	return m;
}

bool view_is_configured(const struct raft_view *raft, const struct member *m)
{
	return raft->n_members == 0 ? m->expected : raft_view_find_name(raft, m->name) != NULL;
}

bool view_is_member(const struct raft_view *raft, const struct member *m)
{
	const struct raft_member *entry;

	if (raft->n_members == 0)
		return m->expected;
	entry = m->identified ? raft_view_find_id(raft, m->header.raft_id) : NULL;
	return entry != NULL && strcmp(entry->name, m->name) == 0;
}

/* Return true if no pending action points into the member table. */
static bool has_no_member_refs(const struct outbox *o)
{
	for (size_t i = 0; i < o->n; i++) {
		const enum cluster_action_type type = o->items[i].type;

		if (type != CLUSTER_DISCONNECT && type != CLUSTER_CONNECT &&
		    type != CLUSTER_ALARM && type != CLUSTER_PAUSED)
			return false;
	}
	return true;
}

void view_remove(struct cluster *c, struct member *m)
{
	size_t index = (size_t)(m - c->members);
	size_t n_after = c->n_members - index - 1;

	assert(!is_self(c, m) && has_no_member_refs(&c->out));
	memmove(m, m + 1, n_after * sizeof *m);
	memmove(&c->rows[index], &c->rows[index + 1], n_after * sizeof c->rows[0]);
	c->n_members--;
	memset(&c->members[c->n_members], 0, sizeof *m);
	memset(&c->rows[c->n_members], 0, sizeof c->rows[0]);
	for (size_t i = 0; i < c->n_members; i++) {
		struct reach_edge *edges = c->rows[i].edges;

		memmove(&edges[index], &edges[index + 1], n_after * sizeof *edges);
		memset(&edges[c->n_members], 0, sizeof *edges);
	}
	if (c->self > index)
		c->self--;
	c->disks_lost = 0; /* indexed by table position; recomputed immediately */
}

/* --- Links and heartbeats -------------------------------------------------------------------- */

void view_link_up(struct cluster *c, struct member *m, uint64_t epoch)
{
	if (m->linked && epoch <= m->epoch)
		return;
	m->linked = true;
	m->epoch = epoch;
	m->linked_us = c->now_us;
	m->endpoints = (struct link_endpoints){0};
	m->peer_endpoints = (struct link_endpoints){0};
	m->sent_us = 0;
	m->next_heartbeat_us = c->now_us;
	m->next_hello_us = c->now_us;
	m->hello = HELLO_NONE;
	m->seed_match = SEEDS_UNKNOWN;
}

void view_link_down(struct cluster *c, struct member *m, uint64_t epoch)
{
	(void)c;
	/* Ignore the close of a link that has already been replaced. */
	if (epoch != m->epoch)
		return;
	m->linked = false;
	m->foreign = false;
}

/* Return a lower bound, on the local clock, for when this heartbeat was sent: the echoed timestamp
 * plus the peer's delay or, without an echo, the time the link came up. This serves as the contact
 * time. The arrival time cannot, because a heartbeat may be buffered for seconds. */
static int64_t earliest_send_us(const struct cluster *c, const struct member *m,
                                const struct wire_heartbeat *heartbeat)
{
	int64_t sent_us = heartbeat->echo_us + heartbeat->echo_delay_us;

	if (heartbeat->echo_us < m->linked_us)
		return m->linked_us;
	return sent_us < c->now_us ? sent_us : c->now_us;
}

static void update_rtt(struct cluster *c, struct member *m, int64_t sent_us)
{
	int64_t rtt = c->now_us - sent_us;

	m->rtt_us = m->rtt_us < 0 ? rtt : (m->rtt_us * 7 + rtt) / 8;
	path_rtt_add(&m->path_rtt, rtt, c->now_us);
}

int64_t cluster_longest_rtt_us(const struct cluster *c)
{
	int64_t longest_us = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->linked && m->path_rtt.us > longest_us)
			longest_us = m->path_rtt.us;
	}
	return longest_us;
}

int64_t view_transfer_interval_us(const struct cluster *c)
{
	return TRANSFER_INTERVAL_US + TRANSFER_ROUND_TRIPS * cluster_longest_rtt_us(c);
}

/* The contact time is a round trip old when a heartbeat arrives; see earliest_send_us(). */
bool view_is_late(const struct cluster *c, const struct member *m, int64_t now_us)
{
	return now_us - m->last_contact_us >
	       m->path_rtt.us + LATE_HEARTBEATS * c->config.heartbeat_interval_us;
}

/* Return the error bound of m's clock offset, including drift since it was measured. */
static int64_t clock_error_us(const struct member *m, int64_t now_us)
{
	return m->clock.error_us + (now_us - m->clock_us) / CLOCK_DRIFT_DIVISOR;
}

/* Estimate m's clock offset from one round trip, as NTP does. Our heartbeat was sent at echo_us
 * (local clock); the peer replied echo_delay_us after receiving it, at sent_us (its clock). */
static void update_clock_offset(struct cluster *c, struct member *m,
                                const struct wire_heartbeat *heartbeat)
{
	const int64_t remote_us = heartbeat->sent_us - heartbeat->echo_delay_us / 2;
	const int64_t local_us = heartbeat->echo_us + (c->now_us - heartbeat->echo_us) / 2;
	const int64_t error = (c->now_us - heartbeat->echo_us - heartbeat->echo_delay_us) / 2 + 1;
	const int64_t delta = remote_us - local_us - m->clock.us;
	const int64_t old_error = clock_error_us(m, c->now_us);
	const bool conflicts = (delta < 0 ? -delta : delta) > error + old_error;

	if (error < 0 || (m->clock.error_us >= 0 && !conflicts && error > old_error))
		return; /* the current estimate is more precise and agrees with this sample */
	m->clock = (struct clock_offset){remote_us - local_us, error};
	m->clock_us = c->now_us;
}

struct clock_offset cluster_clock_offset(const struct cluster *c, const char *name, int64_t now_us)
{
	const struct member *m = view_find(c, name);
	struct clock_offset clock = {0, -1};

	if (m != NULL && is_self(c, m))
		clock.error_us = 0;
	if (m == NULL || is_self(c, m) || m->clock.error_us < 0)
		return clock;
	clock.us = m->clock.us;
	clock.error_us = clock_error_us(m, now_us);
	return clock;
}

static size_t index_by_hash(const struct cluster *c, uint64_t hash)
{
	size_t i = 0;

	while (i < c->n_members && c->members[i].hash != hash)
		i++;
	return i;
}

/* Maps the indices of a received reachability matrix to the local member table. */
struct matrix_map {
	size_t n;
	size_t local_index[MEMBERS_MAX]; /* per column; n_members if unknown */
	int64_t sent_us;                 /* earliest possible send time, local clock */
};

/* Return a lower bound, on the local clock, for when the row's owner reported it. */
static int64_t row_reported_us(const struct wire_row *row, const struct matrix_map *map)
{
	return map->sent_us - (int64_t)row->age_ms * 1000;
}

static void store_row(struct cluster *c, size_t row_index, const struct wire_row *row,
                      const struct matrix_map *map)
{
	struct reach_row *stored = &c->rows[row_index];

	stored->reported_us = row_reported_us(row, map);
	stored->version = row->version;
	for (size_t i = 0; i < map->n; i++) {
		if (map->local_index[i] == c->n_members)
			continue;
		stored->edges[map->local_index[i]].up = row->edges[i].up;
		stored->edges[map->local_index[i]].since_us =
		    map->sent_us - (int64_t)row->edges[i].age_ms * 1000;
	}
}

/* Return true if a relayed row should replace the stored one. It must have a higher version and a
 * report time that is no earlier, since a peer behind a slow link may have sent it long ago. A
 * stale row is replaced by any different version. The sender's own row is accepted without this
 * check. */
static bool should_accept_row(const struct cluster *c, size_t row_index, const struct wire_row *row,
                              const struct matrix_map *map)
{
	const struct reach_row *stored = &c->rows[row_index];

	if (row->age_ms == WIRE_AGE_UNKNOWN || row_index == c->self)
		return false;
	if (stored->reported_us < 0)
		return true;
	if (row->version > stored->version && row_reported_us(row, map) >= stored->reported_us)
		return true;
	return row->version != stored->version &&
	       stored->reported_us + c->config.detection_us <= c->now_us;
}

static void merge_matrix(struct cluster *c, const struct member *m,
                         const struct wire_heartbeat *heartbeat, int64_t sent_us)
{
	struct matrix_map map = {.n = heartbeat->n, .sent_us = sent_us};
	size_t sender = (size_t)(m - c->members);

	for (size_t i = 0; i < heartbeat->n; i++)
		map.local_index[i] = index_by_hash(c, heartbeat->name_hashes[i]);
	for (size_t i = 0; i < heartbeat->n; i++) {
		const struct wire_row *row = &heartbeat->rows[i];
		bool is_sender_row = map.local_index[i] == sender && row->age_ms == 0;

		if (map.local_index[i] < c->n_members &&
		    (is_sender_row || should_accept_row(c, map.local_index[i], row, &map)))
			store_row(c, map.local_index[i], row, &map);
	}
}

void view_on_heartbeat(struct cluster *c, struct member *m, const struct wire_heartbeat *heartbeat)
{
	int64_t sent_us = earliest_send_us(c, m, heartbeat);

	assert(!is_self(c, m));
	if (sent_us > m->last_contact_us)
		m->last_contact_us = sent_us;
	if (heartbeat->echo_us > m->connected_us)
		m->connected_us = heartbeat->echo_us;
	m->arrived_us = c->now_us;
	m->sent_us = heartbeat->sent_us;
	m->reply_due |= heartbeat->reply_requested;
	if (heartbeat->state == CLUSTER_SERVING || heartbeat->state == CLUSTER_DEGRADED) {
		m->served_us = c->now_us;
		m->served_term = heartbeat->term;
	} else if (m->reported_run != m->header.run_id) {
		m->served_term = 0;
	}
	m->reported_run = m->header.run_id;
	m->reported = (struct peer_report){
	    .state = heartbeat->state,
	    .started = heartbeat->started,
	    .role = heartbeat->role,
	    .term = heartbeat->term,
	    .leader_id = heartbeat->leader_id,
	    .commit = heartbeat->commit,
	    .applied = heartbeat->applied,
	    .stored = heartbeat->last_stored,
	    .disk_low = heartbeat->disk_unwritable,
	    .wall_offset_us = heartbeat->wall_us == 0 ? 0 : heartbeat->wall_us - heartbeat->sent_us,
	    .view_hash = heartbeat->view_hash,
	};
	if (heartbeat->echo_us >= m->linked_us) {
		update_rtt(c, m, sent_us);
		update_clock_offset(c, m, heartbeat);
	}
	merge_matrix(c, m, heartbeat, sent_us);
}

bool view_is_dead(const struct cluster *c, const struct member *m)
{
	return !c->crash_detection_off && m->dead_run != 0 && m->dead_run == m->header.run_id;
}

static bool is_reachable(const struct cluster *c, const struct member *m)
{
	return m->last_contact_us >= 0 && !m->foreign && !view_is_dead(c, m) &&
	       c->now_us - m->last_contact_us < c->config.detection_us;
}

static void emit_reachability_change(struct cluster *c, const struct member *m)
{
	struct cluster_action *action = outbox_add(&c->out, CLUSTER_MEMBER);
	char text[STATUS_REASON_MAX];
	char span[CLUSTER_DURATION_MAX];

	if (m->alive)
		(void)snprintf(text, sizeof text, "heartbeat received on link %" PRIu64, m->epoch);
	else if (m->foreign)
		(void)snprintf(text, sizeof text, "it belongs to another cluster");
	else if (view_is_dead(c, m))
		(void)snprintf(text, sizeof text, "its host reports that the process exited");
	else if (view_missed_while_paused(c, m, c->now_us))
		(void)snprintf(text, sizeof text,
		               "this node was paused for %s and received no heartbeats",
		               cluster_format_duration(c->paused_us, span));
	else
		(void)snprintf(text, sizeof text, "no heartbeat for %s, %s",
		               cluster_format_duration(c->now_us - m->last_contact_us, span),
		               m->linked ? "though its link is open" : "and its link is closed");
	action->up = m->alive;
	action->peer = m->name;
	action->raft_id = m->header.raft_id;
	action->span_us = m->alive || m->last_contact_us < 0 ? 0 : c->now_us - m->last_contact_us;
	action->force = !m->alive && view_is_dead(c, m);
	action->text = outbox_strdup(&c->out, text);
}

void view_update_reachability(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];
		struct reach_edge *edge = &c->rows[c->self].edges[i];

		if (is_self(c, m))
			continue;
		/* Date the outage from the last heartbeat, not from its detection. */
		if (!m->alive && m->last_contact_us >= 0)
			edge->since_us = m->last_contact_us;
		if (is_reachable(c, m) == m->alive)
			continue;
		m->alive = !m->alive;
		edge->up = m->alive;
		edge->since_us = m->alive ? c->now_us : m->last_contact_us;
		emit_reachability_change(c, m);
	}
}

/* The rows of reachable peers are kept: they are recent, and the next heartbeat refreshes them. */
void view_reset(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];
		struct reach_row *row = &c->rows[i];

		if (is_self(c, m))
			continue;
		m->rtt_us = -1;
		m->disagree_since_us = m->partition_since_us = -1;
		m->down_since_us = -1;
		m->join_request = JOIN_NONE;
		alarm_clear(c, m, ALARM_DETECTORS);
		alarm_clear(c, m, ALARM_PARTITION);
		alarm_clear(c, m, ALARM_MALFORMED);
		if (m->alive)
			continue;
		row->reported_us = -1;
		memset(row->edges, 0, sizeof row->edges);
	}
}

int64_t view_deadline_us(const struct cluster *c)
{
	int64_t deadline = c->now_us + IDLE_TICK_US;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->alive && m->last_contact_us + c->config.detection_us < deadline)
			deadline = m->last_contact_us + c->config.detection_us;
	}
	return deadline;
}

/* --- Queries --------------------------------------------------------------------------------- */

bool view_missed_while_paused(const struct cluster *c, const struct member *m, int64_t now_us)
{
	return c->resumed_us > m->last_contact_us && m->last_contact_us >= 0 &&
	       now_us - m->last_contact_us - c->paused_us < c->config.detection_us;
}

bool view_mutually_reachable(const struct cluster *c, const struct member *m)
{
	const struct reach_row *row = &c->rows[m - c->members];

	return m->alive && row->edges[c->self].up && row->reported_us >= 0 &&
	       c->now_us - row->reported_us < c->config.detection_us;
}

bool view_is_voter(const struct cluster *c, const struct raft_view *raft, const struct member *m)
{
	const struct raft_member *voter;

	(void)c;
	if (raft->n_members == 0)
		return m->expected;
	voter = m->identified ? raft_view_find_id(raft, m->header.raft_id) : NULL;
	return voter != NULL && voter->voter && strcmp(voter->name, m->name) == 0;
}

unsigned view_reachable_voters(const struct cluster *c, const struct raft_view *raft)
{
	unsigned n = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if ((is_self(c, m) || view_mutually_reachable(c, m)) && view_is_voter(c, raft, m))
			n++;
	}
	return n;
}

static unsigned quorum_of_voters(const struct cluster *c, size_t n_voters)
{
	const bool undersized = n_voters > 0 && n_voters < c->config.quorum_size;
	const unsigned size =
	    c->identity.recovering && undersized ? (unsigned)n_voters : c->config.quorum_size;
	const unsigned needed = quorum_needed(size, n_voters);

	return needed == 1 && growth_is_distrusted(c) ? 2 : needed;
}

unsigned view_quorum_for(const struct cluster *c, size_t n_voters)
{
	if (restored_lacks_seeds(c, n_voters))
		return MAX(restored_seeds_needed(c), (unsigned)n_voters + 1);
	return quorum_of_voters(c, n_voters);
}

unsigned view_quorum_for_change(const struct cluster *c, size_t n_voters)
{
	if (restored_awaits_seeds(c))
		return quorum_of_voters(c, n_voters);
	return view_quorum_for(c, n_voters);
}

unsigned view_current_quorum(const struct cluster *c, const struct raft_view *raft)
{
	if (raft->n_members == 0)
		return quorum_needed(c->config.quorum_size, c->config.n_expected);
	return view_quorum_for(c, raft->n_voters);
}

bool cluster_in_minority(const struct cluster *c, const struct raft_view *raft)
{
	return view_reachable_voters(c, raft) < view_current_quorum(c, raft);
}

bool view_meets_local_quorum(const struct cluster *c, const struct raft_view *raft)
{
	unsigned needed = view_current_quorum(c, raft);

	return needed <= raft->n_voters / 2 + 1 || view_reachable_voters(c, raft) >= needed;
}

bool view_all_reachable(const struct cluster *c, const struct raft_view *raft)
{
	for (size_t i = 0; i < raft->n_members; i++) {
		const struct raft_member *entry = &raft->members[i];
		const struct member *m;

		if (entry->id == raft->self_id)
			continue;
		m = view_find_incarnation(c, entry);
		if (m == NULL || !view_mutually_reachable(c, m) || m->conflict.fenced ||
		    m->header.identity == IDENTITY_EMPTY)
			return false;
	}
	return true;
}

uint64_t cluster_peer_id(const struct cluster *c, const char *peer)
{
	const struct member *m = view_find(c, peer);

	if (m == NULL || !m->identified || !m->linked || m->untrusted ||
	    c->identity.state == IDENTITY_EMPTY || m->header.cluster_id != c->identity.cluster_id)
		return 0;
	/* An old copy of a sole voter must neither vote nor append to its diverged log. */
	if (m->unlisted || growth_is_distrusted(c))
		return 0;
	return m->header.raft_id;
}

uint64_t view_hash(const struct cluster *c)
{
	uint64_t hash = 0;

	for (size_t i = 0; i < c->n_members; i++) {
		if (is_self(c, &c->members[i]) || c->members[i].alive)
			hash ^= c->members[i].hash;
	}
	return hash;
}

/* --- Outgoing reachability matrix ------------------------------------------------------------ */

static uint32_t age_ms(const struct cluster *c, int64_t since_us)
{
	int64_t age = (c->now_us - since_us) / 1000;

	if (age < 0)
		return 0;
	return age > ROW_AGE_MAX_MS ? ROW_AGE_MAX_MS : (uint32_t)age;
}

void view_fill_heartbeat(const struct cluster *c, struct wire_heartbeat *heartbeat)
{
	heartbeat->view_hash = view_hash(c);
	heartbeat->n = c->n_members;
	for (size_t i = 0; i < c->n_members; i++) {
		const struct reach_row *row = &c->rows[i];
		bool is_local = i == c->self;

		heartbeat->name_hashes[i] = c->members[i].hash;
		heartbeat->rows[i].age_ms = is_local ? 0 : age_ms(c, row->reported_us);
		heartbeat->rows[i].version = is_local ? (uint64_t)c->now_us : row->version;
		if (!is_local &&
		    (row->reported_us < 0 || heartbeat->rows[i].age_ms == ROW_AGE_MAX_MS))
			heartbeat->rows[i].age_ms = WIRE_AGE_UNKNOWN;
		for (size_t j = 0; j < c->n_members; j++) {
			heartbeat->rows[i].edges[j].up = row->edges[j].up;
			heartbeat->rows[i].edges[j].age_ms = age_ms(c, row->edges[j].since_us);
		}
	}
}
