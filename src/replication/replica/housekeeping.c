#include "replication/replica/housekeeping.h"

#include <assert.h>
#include <string.h>

#include "replication/store/command.h"

static_assert((size_t)HOUSEKEEPING_SLOTS >= 2 * (size_t)TOUCH_BATCH_MAX,
              "the hash table must stay at most half full");
static_assert((size_t)TOUCH_BATCH_MAX < UINT16_MAX, "a touch index must fit in a hash slot");

void housekeeping_init(struct housekeeping *h)
{
	memset(h, 0, sizeof *h);
}

/* --- Touch batching -------------------------------------------------------------------------- */

/* Return the hash slot that holds id, or the free slot where it belongs. The whole ID is hashed,
 * because IDs chosen by clients need not be random. */
static uint16_t *find_touch_slot(struct housekeeping *h, const struct session_id *id)
{
	size_t at = 0;
	unsigned i;

	for (i = 0; i < SESSION_ID_BYTES; i++)
		at = at * 31 + id->bytes[i];
	for (;; at++) {
		uint16_t *slot = &h->slots[at % HOUSEKEEPING_SLOTS];

		if (*slot == 0 || memcmp(&h->touched[*slot - 1], id, sizeof *id) == 0)
			return slot;
	}
}

bool housekeeping_touch(struct housekeeping *h, const struct session_id *id, int64_t now_us)
{
	uint16_t *slot = find_touch_slot(h, id);

	if (*slot != 0)
		return true;
	if (h->n_touched == TOUCH_BATCH_MAX)
		return false;
	if (h->n_touched == 0)
		h->next_touch_us = now_us + HOUSEKEEPING_TOUCH_US;
	h->touched[h->n_touched++] = *id;
	*slot = (uint16_t)h->n_touched;
	return true;
}

static void clear_touches(struct housekeeping *h)
{
	memset(h->slots, 0, sizeof h->slots);
	h->n_touched = 0;
}

/* --- Presence announcements ------------------------------------------------------------------ */

bool housekeeping_poll_announce(struct housekeeping *h, const struct housekeeping_view *v)
{
	const struct raft_view *raft = v->raft;

	if (!raft->started || raft->leader_id == 0 || raft->role == ROLE_LEADER)
		return false;
	if (raft->leader_id == h->announced_leader && raft->term == h->announced_term &&
	    v->now_us < h->next_announce_us)
		return false;
	h->announced_leader = raft->leader_id;
	h->announced_term = raft->term;
	h->next_announce_us = v->now_us + HOUSEKEEPING_ANNOUNCE_US;
	return true;
}

static struct housekeeping_process *find_process(struct housekeeping *h, uint64_t raft_id)
{
	size_t i;

	for (i = 0; i < h->n_processes; i++) {
		if (h->processes[i].raft_id == raft_id)
			return &h->processes[i];
	}
	return NULL;
}

/* Discard the leader state if it was collected in a different term. */
static void reset_on_term_change(struct housekeeping *h, uint64_t term, int64_t now_us)
{
	if (h->term == term)
		return;
	h->term = term;
	h->term_start_us = now_us;
	h->n_processes = 0;
	h->n_expired = 0;
	h->next_sweep_us = 0;
}

void housekeeping_on_presence(struct housekeeping *h, const struct raft_view *raft,
                              uint64_t raft_id, const struct presence *p, int64_t now_us)
{
	struct housekeeping_process *process;

	if (raft->role != ROLE_LEADER)
		return;
	/* Members announce themselves as soon as they know the leader, which can be before its term
	 * has a committed entry. */
	reset_on_term_change(h, raft->term, now_us);
	process = find_process(h, raft_id);

	if (process == NULL) {
		if (h->n_processes == MEMBERS_MAX)
			return; /* the next sweep frees the slots of former members */
		process = &h->processes[h->n_processes++];
		process->raft_id = raft_id;
	}
	process->presence = *p;
	process->received_us = now_us;
}

static bool is_member(const struct raft_view *raft, uint64_t raft_id)
{
	size_t i;

	for (i = 0; i < raft->n_members; i++) {
		if (raft->members[i].id == raft_id)
			return true;
	}
	return false;
}

static void drop_former_members(struct housekeeping *h, const struct raft_view *raft)
{
	size_t i = 0;

	while (i < h->n_processes) {
		if (is_member(raft, h->processes[i].raft_id))
			i++;
		else
			h->processes[i] = h->processes[--h->n_processes];
	}
}

/* Return true if every other member has announced itself at or after since_us. */
static bool all_announced_since(struct housekeeping *h, const struct raft_view *raft,
                                int64_t since_us)
{
	size_t i;

	for (i = 0; i < raft->n_members; i++) {
		const struct housekeeping_process *p;

		if (raft->members[i].id == raft->self_id)
			continue;
		p = find_process(h, raft->members[i].id);
		if (p == NULL || p->received_us < since_us)
			return false;
	}
	return true;
}

/* --- Leader sweep ---------------------------------------------------------------------------- */

/* Return how much log clock time may remain unpersisted, and thus be lost in a failover. Limiting
 * it to half the leader's tenure lets sessions expire even when leadership changes frequently. */
static int64_t clock_update_interval_ms(const struct housekeeping *h,
                                        const struct housekeeping_view *v)
{
	const int64_t half_ms = (v->now_us - h->term_start_us) / 2000;

	if (half_ms < HOUSEKEEPING_CLOCK_MIN_MS)
		return HOUSEKEEPING_CLOCK_MIN_MS;
	return half_ms < HOUSEKEEPING_CLOCK_MAX_MS ? half_ms : HOUSEKEEPING_CLOCK_MAX_MS;
}

static void sweep_store(struct housekeeping *h, const struct housekeeping_view *v)
{
	drop_former_members(h, v->raft);
	if (!h->in_flight[BACKGROUND_JOB_EXPIRE])
		h->n_expired =
		    store_scan_expired(v->store, &h->expiry_scan, v->log_ms - HOUSEKEEPING_GRACE_MS,
		                       HOUSEKEEPING_SCAN_BUDGET, h->expired, EXPIRE_BATCH_MAX);
	h->clock_update_due =
	    v->log_ms - store_time_ms(v->store) >= clock_update_interval_ms(h, v) &&
	    store_next_expiry(v->store) < INT64_MAX;
}

/* Return the newest state version that all members support, or STATE_VERSION_NONE if it is not yet
 * known. */
static uint32_t common_state_version(struct housekeeping *h, const struct housekeeping_view *v)
{
	uint32_t newest = store_max_version(v->store);
	size_t i;

	if (!all_announced_since(h, v->raft, v->now_us - HOUSEKEEPING_PRESENCE_TTL_US))
		return STATE_VERSION_NONE;
	for (i = 0; i < h->n_processes; i++) {
		if (h->processes[i].presence.version < newest)
			newest = h->processes[i].presence.version;
	}
	return newest;
}

static bool prepare_upgrade(struct housekeeping *h, const struct housekeeping_view *v)
{
	const uint32_t current = store_version(v->store);

	if (h->in_flight[BACKGROUND_JOB_UPGRADE] || current >= store_max_version(v->store) ||
	    !v->raft->config_committed)
		return false;
	h->target_version = common_state_version(h, v);
	/* No writes are accepted until there is a state version, so do not wait indefinitely for an
	 * unreachable member. */
	if (h->target_version == STATE_VERSION_NONE && current == STATE_VERSION_NONE &&
	    v->now_us - h->term_start_us >= HOUSEKEEPING_SETTLE_US)
		h->target_version = STATE_VERSION_OLDEST;
	/* A new cluster rejects an outdated member instead of adopting its version. */
	if (current == STATE_VERSION_NONE && state_version_is_too_old(h->target_version))
		h->target_version = STATE_VERSION_OLDEST;
	return h->target_version > current;
}

static bool limit_differs(uint64_t wanted, uint64_t current)
{
	return wanted != 0 && wanted != current;
}

static bool prepare_limits_update(struct housekeeping *h, const struct housekeeping_view *v)
{
	struct store_usage usage;

	if (h->in_flight[BACKGROUND_JOB_LIMITS] || store_version(v->store) == STATE_VERSION_NONE)
		return false;
	store_usage(v->store, &usage);
	h->limits = v->limits;
	return limit_differs(v->limits.sessions, usage.limits.sessions) ||
	       limit_differs(v->limits.bytes, usage.limits.bytes) ||
	       limit_differs(v->limits.session_bytes, usage.limits.session_bytes) ||
	       limit_differs(v->limits.value_bytes, usage.limits.value_bytes) ||
	       limit_differs(v->limits.principal_sessions, usage.limits.principal_sessions) ||
	       limit_differs(v->limits.principal_bytes, usage.limits.principal_bytes);
}

static bool is_active_leader(const struct raft_view *raft)
{
	return raft->started && raft->role == ROLE_LEADER && raft->term_committed &&
	       !raft->transferring;
}

static bool next_leader_job(struct housekeeping *h, const struct housekeeping_view *v,
                            enum background_job *ret)
{
	reset_on_term_change(h, v->raft->term, v->now_us);
	if (v->now_us >= h->next_sweep_us) {
		h->next_sweep_us = v->now_us + HOUSEKEEPING_SWEEP_US;
		sweep_store(h, v);
	}
	if (prepare_upgrade(h, v))
		*ret = BACKGROUND_JOB_UPGRADE;
	else if (prepare_limits_update(h, v))
		*ret = BACKGROUND_JOB_LIMITS;
	else if (h->n_expired > 0 && !h->in_flight[BACKGROUND_JOB_EXPIRE])
		*ret = BACKGROUND_JOB_EXPIRE;
	else if (h->clock_update_due && !h->in_flight[BACKGROUND_JOB_CLOCK])
		*ret = BACKGROUND_JOB_CLOCK;
	else
		return false;
	return true;
}

bool housekeeping_next_job(struct housekeeping *h, const struct housekeeping_view *v,
                           enum background_job *ret)
{
	if (h->n_touched > 0 &&
	    (v->now_us >= h->next_touch_us || h->n_touched == TOUCH_BATCH_MAX)) {
		*ret = BACKGROUND_JOB_TOUCH;
		return true;
	}
	if (is_active_leader(v->raft))
		return next_leader_job(h, v, ret);
	if (v->raft->role != ROLE_LEADER)
		h->term = 0;
	return false;
}

/* --- Commands -------------------------------------------------------------------------- */

void housekeeping_encode_job(struct housekeeping *h, enum background_job job,
                             const struct command_header *head, struct buf *b)
{
	h->in_flight[job] = true;
	h->clock_update_due = false; /* every command carries the log clock */
	switch (job) {
	case BACKGROUND_JOB_COUNT:
		break;
	case BACKGROUND_JOB_TOUCH:
		command_touch(b, head, h->touched, h->n_touched);
		clear_touches(h);
		break;
	case BACKGROUND_JOB_EXPIRE:
		command_expire(b, head, h->expired, h->n_expired);
		h->n_expired = 0;
		break;
	case BACKGROUND_JOB_CLOCK:
		command_touch(b, head, NULL, 0);
		break;
	case BACKGROUND_JOB_UPGRADE:
		command_upgrade(b, head, h->target_version);
		break;
	case BACKGROUND_JOB_LIMITS:
		command_limits(b, head, &h->limits);
		break;
	}
}

int64_t housekeeping_deadline_us(const struct housekeeping *h, const struct raft_view *raft)
{
	int64_t at = INT64_MAX;

	if (h->n_touched > 0)
		at = h->next_touch_us;
	if (!raft->started)
		return at;
	if (is_active_leader(raft))
		return h->next_sweep_us < at ? h->next_sweep_us : at;
	if (raft->leader_id != 0 && raft->role != ROLE_LEADER && h->next_announce_us < at)
		at = h->next_announce_us;
	return at;
}
