#include "replica/housekeeping.h"

#include <assert.h>
#include <string.h>

#include "store/command.h"
#include "store/objects.h"

static_assert((size_t)HOUSEKEEPING_SLOTS >= 2 * (size_t)TOUCH_MAX, "the hash is at most half full");
static_assert((size_t)TOUCH_MAX < UINT16_MAX, "a slot holds a place");

void housekeeping_init(struct housekeeping *h)
{
	memset(h, 0, sizeof *h);
}

/* --- Touch batching -------------------------------------------------------------------------- */

/* Return the hash slot that holds id, or the free slot where it belongs. The whole ID is hashed,
 * because IDs chosen by clients need not be random. */
static uint16_t *slot_of(struct housekeeping *h, const struct session_id *id)
{
	size_t at = 0;
	unsigned i;

	for (i = 0; i < SESSION_ID_BYTES; i++)
		at = at * 31 + id->bytes[i];
	for (;; at++) {
		uint16_t *slot = &h->slots[at % HOUSEKEEPING_SLOTS];

		if (*slot == 0 || memcmp(&h->used[*slot - 1], id, sizeof *id) == 0)
			return slot;
	}
}

bool housekeeping_use(struct housekeeping *h, const struct session_id *id, int64_t now_us)
{
	uint16_t *slot = slot_of(h, id);

	if (*slot != 0)
		return true;
	if (h->n_used == TOUCH_MAX)
		return false;
	if (h->n_used == 0)
		h->touch_us = now_us + HOUSEKEEPING_TOUCH_US;
	h->used[h->n_used++] = *id;
	*slot = (uint16_t)h->n_used;
	return true;
}

static void forget_uses(struct housekeeping *h)
{
	memset(h->slots, 0, sizeof h->slots);
	h->n_used = 0;
}

/* --- Presence announcements ------------------------------------------------------------------ */

bool housekeeping_tells(struct housekeeping *h, const struct housekeeping_view *v)
{
	const struct raft_view *raft = v->raft;

	if (!raft->started || raft->leader_id == 0 || raft->role == ROLE_LEADER)
		return false;
	if (raft->leader_id == h->told_leader && raft->term == h->told_term &&
	    v->now_us < h->present_us)
		return false;
	h->told_leader = raft->leader_id;
	h->told_term = raft->term;
	h->present_us = v->now_us + HOUSEKEEPING_PRESENT_US;
	return true;
}

static struct housekeeping_process *process_of(struct housekeeping *h, uint64_t raft_id)
{
	size_t i;

	for (i = 0; i < h->n_processes; i++) {
		if (h->processes[i].raft_id == raft_id)
			return &h->processes[i];
	}
	return NULL;
}

/* Discard the leader state if it was collected in a different term. */
static void follow_term(struct housekeeping *h, uint64_t term, int64_t now_us)
{
	if (h->term == term)
		return;
	h->term = term;
	h->term_us = now_us;
	h->n_processes = 0;
	h->n_due = 0;
	h->sweep_us = 0;
}

void housekeeping_heard(struct housekeeping *h, const struct raft_view *raft, uint64_t raft_id,
                        const struct presence *p, int64_t now_us)
{
	struct housekeeping_process *process;

	if (raft->role != ROLE_LEADER)
		return;
	/* Members announce themselves as soon as they know the leader, which can be before its term
	 * has a committed entry. */
	follow_term(h, raft->term, now_us);
	process = process_of(h, raft_id);

	if (process == NULL) {
		if (h->n_processes == MEMBERS_MAX)
			return; /* the next sweep frees the slots of former members */
		process = &h->processes[h->n_processes++];
		process->raft_id = raft_id;
	}
	process->presence = *p;
	process->heard_us = now_us;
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

static void drop_strangers(struct housekeeping *h, const struct raft_view *raft)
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
static bool all_told_since(struct housekeeping *h, const struct raft_view *raft, int64_t since_us)
{
	size_t i;

	for (i = 0; i < raft->n_members; i++) {
		const struct housekeeping_process *p;

		if (raft->members[i].id == raft->self_id)
			continue;
		p = process_of(h, raft->members[i].id);
		if (p == NULL || p->heard_us < since_us)
			return false;
	}
	return true;
}

/* --- Leader sweep ---------------------------------------------------------------------------- */

/* Return how much log clock time may remain unpersisted, and thus be lost in a failover. Limiting
 * it to half the leader's tenure lets sessions expire even when leadership changes frequently. */
static int64_t unwritten_max_ms(const struct housekeeping *h, const struct housekeeping_view *v)
{
	const int64_t half_ms = (v->now_us - h->term_us) / 2000;

	if (half_ms < HOUSEKEEPING_TIME_MIN_MS)
		return HOUSEKEEPING_TIME_MIN_MS;
	return half_ms < HOUSEKEEPING_TIME_MS ? half_ms : HOUSEKEEPING_TIME_MS;
}

static void sweep(struct housekeeping *h, const struct housekeeping_view *v)
{
	drop_strangers(h, v->raft);
	if (!h->under_way[BACKGROUND_JOB_EXPIRE])
		h->n_due =
		    store_expired(v->store, &h->expiry_scan, v->log_ms - HOUSEKEEPING_GRACE_MS,
		                  HOUSEKEEPING_STEPS, h->due, EXPIRE_MAX);
	h->late = v->log_ms - store_time_ms(v->store) >= unwritten_max_ms(h, v) &&
	          store_next_expiry(v->store) < INT64_MAX;
}

/* Return the newest state version that all members support, or STATE_VERSION_NONE if it is not yet
 * known. */
static uint32_t version_of_all(struct housekeeping *h, const struct housekeeping_view *v)
{
	uint32_t newest = store_newest(v->store);
	size_t i;

	if (!all_told_since(h, v->raft, v->now_us - HOUSEKEEPING_FRESH_US))
		return STATE_VERSION_NONE;
	for (i = 0; i < h->n_processes; i++) {
		if (h->processes[i].presence.version < newest)
			newest = h->processes[i].presence.version;
	}
	return newest;
}

static bool may_upgrade(struct housekeeping *h, const struct housekeeping_view *v)
{
	const uint32_t present = store_version(v->store);

	if (h->under_way[BACKGROUND_JOB_UPGRADE] || present >= store_newest(v->store) ||
	    !v->raft->config_committed)
		return false;
	h->upgrade = version_of_all(h, v);
	/* No writes are accepted until there is a state version, so do not wait indefinitely for an
	 * unreachable member. */
	if (h->upgrade == STATE_VERSION_NONE && present == STATE_VERSION_NONE &&
	    v->now_us - h->term_us >= HOUSEKEEPING_SETTLE_US)
		h->upgrade = STATE_VERSION_FIRST;
	return h->upgrade > present;
}

static bool differs(uint64_t wanted, uint64_t present)
{
	return wanted != 0 && wanted != present;
}

static bool may_limit(struct housekeeping *h, const struct housekeeping_view *v)
{
	struct store_usage usage;

	if (h->under_way[BACKGROUND_JOB_LIMITS] || store_version(v->store) == STATE_VERSION_NONE)
		return false;
	store_usage(v->store, &usage);
	h->limits = v->limits;
	return differs(v->limits.sessions, usage.limits.sessions) ||
	       differs(v->limits.bytes, usage.limits.bytes) ||
	       differs(v->limits.session_bytes, usage.limits.session_bytes) ||
	       differs(v->limits.value_bytes, usage.limits.value_bytes) ||
	       differs(v->limits.principal_sessions, usage.limits.principal_sessions);
}

static bool leads(const struct raft_view *raft)
{
	return raft->started && raft->role == ROLE_LEADER && raft->term_committed &&
	       !raft->transferring;
}

static bool next_of_leader(struct housekeeping *h, const struct housekeeping_view *v,
                           enum background_job *ret)
{
	follow_term(h, v->raft->term, v->now_us);
	if (v->now_us >= h->sweep_us) {
		h->sweep_us = v->now_us + HOUSEKEEPING_SWEEP_US;
		sweep(h, v);
	}
	if (may_upgrade(h, v))
		*ret = BACKGROUND_JOB_UPGRADE;
	else if (may_limit(h, v))
		*ret = BACKGROUND_JOB_LIMITS;
	else if (h->n_due > 0 && !h->under_way[BACKGROUND_JOB_EXPIRE])
		*ret = BACKGROUND_JOB_EXPIRE;
	else if (h->late && !h->under_way[BACKGROUND_JOB_TIME])
		*ret = BACKGROUND_JOB_TIME;
	else
		return false;
	return true;
}

bool housekeeping_next(struct housekeeping *h, const struct housekeeping_view *v,
                       enum background_job *ret)
{
	if (h->n_used > 0 && (v->now_us >= h->touch_us || h->n_used == TOUCH_MAX)) {
		*ret = BACKGROUND_JOB_TOUCH;
		return true;
	}
	if (leads(v->raft))
		return next_of_leader(h, v, ret);
	if (v->raft->role != ROLE_LEADER)
		h->term = 0;
	return false;
}

/* --- Commands -------------------------------------------------------------------------- */

void housekeeping_command(struct housekeeping *h, enum background_job background_job,
                          const struct command_head *head, struct buf *b)
{
	h->under_way[background_job] = true;
	h->late = false; /* every command carries the log clock */
	switch (background_job) {
	case BACKGROUND_JOBS:
		break;
	case BACKGROUND_JOB_TOUCH:
		command_touch(b, head, h->used, h->n_used);
		forget_uses(h);
		break;
	case BACKGROUND_JOB_EXPIRE:
		command_expire(b, head, h->due, h->n_due);
		h->n_due = 0;
		break;
	case BACKGROUND_JOB_TIME:
		command_touch(b, head, NULL, 0);
		break;
	case BACKGROUND_JOB_UPGRADE:
		command_upgrade(b, head, h->upgrade);
		break;
	case BACKGROUND_JOB_LIMITS:
		command_limits(b, head, &h->limits);
		break;
	}
}

int64_t housekeeping_deadline_us(const struct housekeeping *h, const struct raft_view *raft)
{
	int64_t at = INT64_MAX;

	if (h->n_used > 0)
		at = h->touch_us;
	if (!raft->started)
		return at;
	if (leads(raft))
		return h->sweep_us < at ? h->sweep_us : at;
	if (raft->leader_id != 0 && raft->role != ROLE_LEADER && h->present_us < at)
		at = h->present_us;
	return at;
}
