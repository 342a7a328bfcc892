#include "replication/cluster/admission.h"

#include <inttypes.h>
#include <string.h>

#include "replication/cluster/alarm.h"
#include "replication/cluster/change_quorum.h"
#include "replication/cluster/heartbeats.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/lifecycle.h"
#include "replication/cluster/nonmembers.h"
#include "replication/cluster/view.h"

/* --- Rollback detection ---------------------------------------------------------------------- */

static struct identity_member *find_identity_member(struct cluster *c, struct member *m)
{
	struct identity *id = &c->identity;

	if (m->identity_index < id->n_members &&
	    strcmp(id->members[m->identity_index].name, m->name) == 0)
		return &id->members[m->identity_index];
	for (size_t i = 0; i < id->n_members; i++) {
		if (strcmp(id->members[i].name, m->name) != 0)
			continue;
		m->identity_index = i;
		return &id->members[i];
	}
	return NULL;
}

/* Return the highest boot counter recorded for the current incarnation of m, or 0 if there is
 * none. */
static uint64_t recorded_boot(struct cluster *c, struct member *m)
{
	const struct identity_member *entry = find_identity_member(c, m);

	return entry != NULL && entry->raft_id == m->header.raft_id ? entry->boot : 0;
}

static void report_rollback(struct cluster *c, struct member *m,
                            const struct wire_outdated *evidence)
{
	if (!m->untrusted || m->next_resend_us <= c->now_us) {
		cluster_message_begin(c, WIRE_OUTDATED);
		wire_put_outdated(&c->scratch, evidence);
		cluster_message_send(c, m);
		m->next_resend_us = c->now_us + RESEND_INTERVAL_US + m->path_rtt.us;
	}
	m->untrusted = true;
	alarm_raise(c, m, ALARM_ROLLED_BACK,
	            "the member reports boot counter %" PRIu64 ", but boot counter %" PRIu64
	            "%s and log entries up to %" PRIu64
	            " were seen earlier; it will restart with an empty data directory",
	            m->header.boot_count, evidence->boot_count,
	            evidence->run_id != 0 ? " of another process" : "", evidence->stored);
}

/* Return the index that the log of a peer in the given term must reach. Only a leader of a later
 * term can remove acknowledged entries, and only uncommitted ones. */
static uint64_t required_index(const struct peer_disk *disk, uint64_t term)
{
	return term <= disk->acked_term && disk->acked > disk->committed ? disk->acked
	                                                                 : disk->committed;
}

/* After a restart, a peer must still have every entry that it is known to have stored.
 *
 * A peer that already serves is exempt, because its log is that of a leader with a quorum. A reset
 * would not bring the entries back, and would discard those that it has acknowledged since. */
static void check_stored_entries(struct member *m, const struct wire_heartbeat *heartbeat)
{
	const uint64_t stored = heartbeat->last_stored;
	const uint64_t committed = stored < heartbeat->commit ? stored : heartbeat->commit;
	const bool serves =
	    heartbeat->state == CLUSTER_SERVING || heartbeat->state == CLUSTER_DEGRADED;
	struct peer_disk *disk = &m->disk;

	/* libraft reports no stored entries while it installs a snapshot. */
	if (!heartbeat->started || (stored == 0 && heartbeat->commit > 0))
		return;
	if (disk->checked_run != m->header.run_id) {
		disk->entries_lost = !serves && stored < required_index(disk, heartbeat->term);
		if (disk->entries_lost)
			return;
		disk->checked_run = m->header.run_id;
		if (stored < disk->committed)
			disk->committed = 0;
	}
	if (committed > disk->committed)
		disk->committed = committed;
}

/* On the leader, record what m has acknowledged, which is more recent than its last heartbeat. */
static void record_acknowledged(const struct cluster *c, struct member *m)
{
	const struct raft_view *raft = c->raft;
	const struct raft_member *member = raft_view_find_id(raft, m->header.raft_id);
	uint64_t committed;

	/* Before the first heartbeat on a link, the sender may be a process that is not checked
	 * yet. */
	if (raft->role != ROLE_LEADER || member == NULL || is_self(c, m) ||
	    m->disk.checked_run != m->header.run_id || (m->linked && m->sent_us == 0))
		return;
	m->disk.acked = member->match;
	m->disk.acked_term = raft->term;
	committed = member->match < raft->commit ? member->match : raft->commit;
	if (committed > m->disk.committed)
		m->disk.committed = committed;
}

void admission_check_rollback(struct cluster *c, struct member *m,
                              const struct wire_heartbeat *heartbeat)
{
	struct wire_outdated evidence = {
	    .raft_id = m->header.raft_id,
	    .boot_count = recorded_boot(c, m),
	};
	bool rolled_back = evidence.boot_count > m->header.boot_count ||
	                   (evidence.boot_count > 0 && m->header.identity == IDENTITY_EMPTY);

	if (c->identity.state == IDENTITY_EMPTY)
		return;
	/* Each start increments the boot counter, so a second process with the same value must have
	 * started from an old copy of the disk. */
	if (evidence.boot_count > 0 && evidence.boot_count == m->header.boot_count &&
	    m->boot_id == m->header.raft_id && m->boot == m->header.boot_count &&
	    m->boot_run != m->header.run_id) {
		evidence.run_id = m->boot_run;
		rolled_back = true;
	}
	m->disk.boot_regressed |= rolled_back;
	check_stored_entries(m, heartbeat);
	evidence.stored = required_index(&m->disk, heartbeat->term);
	if (rolled_back || m->disk.entries_lost) {
		report_rollback(c, m, &evidence);
	} else if (m->untrusted && !m->disk.boot_regressed) {
		m->untrusted =
		    false; /* it has the entries again, so it would ignore the evidence */
		alarm_clear(c, m, ALARM_ROLLED_BACK);
	}
}

void admission_handle_outdated(struct cluster *c, struct member *m,
                               const struct wire_outdated *outdated)
{
	const struct identity *id = &c->identity;
	bool boot_regressed = outdated->boot_count > id->boot ||
	                      (outdated->boot_count > 0 && id->state == IDENTITY_EMPTY);
	bool boot_reused =
	    outdated->boot_count == id->boot && outdated->run_id != 0 && outdated->run_id != c->run;
	bool entries_lost =
	    c->has_initial_stored && !c->served && outdated->stored > c->initial_stored;

	if (outdated->raft_id != id->raft_id || m->header.identity == IDENTITY_EMPTY)
		return;
	if (!boot_regressed && !boot_reused && !entries_lost)
		return;
	lifecycle_reset(c, m, outdated->boot_count, outdated->stored);
}

/* --- Joining a cluster ----------------------------------------------------------------------- */

void admission_handle_join(struct cluster *c, struct member *m, const struct wire_join *join)
{
	struct identity *id = &c->identity;

	if (id->state != IDENTITY_EMPTY || join->raft_id != id->raft_id ||
	    m->header.identity == IDENTITY_EMPTY || m->seed_match != SEEDS_MATCH)
		return;
	if (c->config.promise_max_us > (int64_t)join->promise_max_ms * 1000) {
		alarm_raise(c, m, ALARM_PROMISE,
		            "cannot join: the cluster limits lease promises to %u ms, but this "
		            "node is configured for %" PRId64
		            " ms; use the same election timeouts on all nodes",
		            join->promise_max_ms, c->config.promise_max_us / 1000);
		return;
	}
	id->state = IDENTITY_ADMITTED;
	id->cluster_id = m->header.cluster_id;
	id->promise_max_ms = join->promise_max_ms;
	id->recovering = m->recovering;
	(void)outbox_add(&c->out, CLUSTER_PERSIST);
	(void)outbox_add(&c->out, CLUSTER_START);
	heartbeats_schedule_all(c);
}

/* --- Recording peer state -------------------------------------------------------------------- */

/* Allocate a member entry in the identity. If the table is full, reuse the entry of a node that has
 * left the Raft configuration. Returns NULL if there is none. */
static struct identity_member *alloc_identity_member(struct cluster *c)
{
	struct identity *id = &c->identity;

	if (id->n_members < MEMBERS_MAX)
		return &id->members[id->n_members++];
	for (size_t i = 0; i < id->n_members; i++) {
		if (raft_view_find_name(c->raft, id->members[i].name) == NULL)
			return &id->members[i];
	}
	return NULL;
}

/* Record the boot counter of m. Returns true if the identity changed and must be persisted. */
static bool record_boot(struct cluster *c, struct member *m)
{
	struct identity_member *entry = find_identity_member(c, m);

	if (entry == NULL) {
		entry = alloc_identity_member(c);
		if (entry == NULL)
			return false;
		memset(entry, 0, sizeof *entry);
		memcpy(entry->name, m->name, sizeof entry->name);
	}
	if (entry->raft_id == m->header.raft_id && entry->boot >= m->header.boot_count)
		return false;
	if (entry->raft_id != m->header.raft_id && entry->raft_id != 0 && !c->bootstrap_committed)
		return false; /* no member can be replaced before the first commit */
	entry->raft_id = m->header.raft_id;
	entry->boot = m->header.boot_count;
	return true;
}

static void record_peer_state(struct cluster *c)
{
	const struct raft_view *raft = c->raft;
	bool changed = false;

	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];
		const struct raft_member *voter;

		record_acknowledged(c, m);
		if (is_self(c, m) || !m->alive || m->untrusted ||
		    m->header.identity == IDENTITY_EMPTY)
			continue;
		voter = raft_view_find_id(raft, m->header.raft_id);
		if (voter == NULL)
			continue;
		changed |= record_boot(c, m);
		m->boot_id = m->header.raft_id;
		m->boot = m->header.boot_count;
		m->boot_run = m->header.run_id;
	}
	if (changed)
		(void)outbox_add(&c->out, CLUSTER_PERSIST);
}

/* --- Membership reconciliation on the leader ------------------------------------------------- */

static void emit_config_change(struct cluster *c, const struct member *m,
                               enum cluster_action_type type, uint64_t raft_id)
{
	struct cluster_action *action = outbox_add(&c->out, type);

	action->peer = m->name;
	action->raft_id = raft_id;
	c->next_change_us = c->now_us + CHANGE_INTERVAL_US;
}

/* Remove the lost incarnation of m, or raise an alarm if that would lose the quorum. */
static void remove_lost_incarnation(struct cluster *c, struct member *m,
                                    const struct raft_member *lost)
{
	const struct change_quorum remaining = change_quorum_after(c, c->raft, lost->id, 0);

	if (lost->voter && !change_quorum_is_met(&remaining)) {
		alarm_raise(c, m, ALARM_LOST_INCARNATION,
		            "the member restarted with an empty disk, and removing its old "
		            "incarnation would leave %u voters, %u reachable, with a quorum of %u; "
		            "bring another member back online",
		            remaining.voters, remaining.available, remaining.quorum);
		return;
	}
	alarm_clear(c, m, ALARM_LOST_INCARNATION);
	emit_config_change(c, m, CLUSTER_REMOVE, lost->id);
}

static void send_invitation(struct cluster *c, struct member *m)
{
	const struct wire_join join = {
	    .raft_id = m->header.raft_id,
	    .promise_max_ms = c->identity.promise_max_ms,
	};

	if (m->next_resend_us > c->now_us)
		return;
	nonmembers_send_roster(c, m); /* m ignores the invitation until it has the roster */
	cluster_message_begin(c, WIRE_JOIN);
	wire_put_join(&c->scratch, &join);
	cluster_message_send(c, m);
	m->next_resend_us = c->now_us + RESEND_INTERVAL_US + m->path_rtt.us;
}

/* Return the other configuration entry with the same node name, which is the incarnation whose disk
 * was lost, or NULL if there is none. */
static const struct raft_member *find_lost_incarnation(const struct raft_view *raft,
                                                       const struct raft_member *current)
{
	for (size_t i = 0; i < raft->n_members; i++) {
		const struct raft_member *v = &raft->members[i];

		if (v->id != current->id && strcmp(v->name, current->name) == 0)
			return v;
	}
	return NULL;
}

/* Perform the next step in replacing a lost incarnation. It is removed only after the new one has
 * taken on its role, so the node name stays in the configuration even if the leader changes. */
static void replace_incarnation(struct cluster *c, struct member *m, const struct raft_member *new,
                                const struct raft_member *lost)
{
	const struct change_quorum both = change_quorum_after(c, c->raft, 0, new->id);

	if (new->spare)
		emit_config_change(c, m, CLUSTER_ADMIT, new->id);
	else if (new->voter || !lost->voter)
		remove_lost_incarnation(c, m, lost);
	else if (change_quorum_is_met(&both))
		emit_config_change(c, m, CLUSTER_PROMOTE, new->id);
}

/* Return true if the node with the name of m was about to become a voter when it lost its disk. */
static bool was_joining(const struct raft_view *raft, const struct member *m)
{
	const struct raft_member *subject = raft_view_find_id(raft, raft->plan.subject);

	return raft->plan.kind == PLAN_JOIN && subject != NULL && !subject->voter &&
	       strcmp(subject->name, m->name) == 0;
}

/* Perform one step toward making the Raft configuration match the current incarnation of m. */
static void reconcile_member(struct cluster *c, struct member *m)
{
	const struct raft_view *raft = c->raft;
	const struct raft_member *by_id = raft_view_find_id(raft, m->header.raft_id);
	const struct raft_member *lost = by_id == NULL ? NULL : find_lost_incarnation(raft, by_id);

	if (lost == NULL)
		alarm_clear(c, m, ALARM_LOST_INCARNATION);
	/* A matching name does not prove that the node is meant for this cluster; see
	 * expected.h. */
	if (m->header.identity == IDENTITY_EMPTY && m->seed_match != SEEDS_MATCH)
		return;
	/* Invite only after the configuration has committed, since joining is irreversible. */
	if (by_id != NULL && m->header.identity == IDENTITY_EMPTY && raft->config_committed)
		send_invitation(c, m);
	if (by_id == NULL && !view_is_configured(raft, m)) {
		if (m->header.identity != IDENTITY_EMPTY && raft->config_committed)
			nonmembers_send_removed(c, m);
		return;
	}
	if (c->next_change_us > c->now_us || growth_needs_seeds(c))
		return;
	if (by_id == NULL && m->max_state_version != 0 &&
	    m->max_state_version < raft->state_version)
		return; /* already reported by ALARM_VERSION */
	/* Readmitted in the role that it had reached, it would stay a standby. So it starts over.
	 */
	if (by_id == NULL && was_joining(raft, m))
		emit_config_change(c, m, CLUSTER_REMOVE, raft->plan.subject);
	else if (by_id == NULL)
		emit_config_change(c, m, CLUSTER_ADMIT, m->header.raft_id);
	else if (lost != NULL)
		replace_incarnation(c, m, by_id, lost);
	else if (by_id->spare && raft->plan.kind == PLAN_NONE) /* its join was canceled halfway */
		emit_config_change(c, m, CLUSTER_ADMIT, by_id->id);
}

/* Remove the leader's own lost incarnation. One exists if this node restarted with an empty disk
 * and was elected before its replacement was complete. */
static void replace_own_incarnation(struct cluster *c, struct member *self)
{
	const struct raft_member *new = raft_view_find_id(c->raft, c->raft->self_id);
	const struct raft_member *lost = new == NULL ? NULL : find_lost_incarnation(c->raft, new);

	if (lost != NULL && c->next_change_us <= c->now_us)
		replace_incarnation(c, self, new, lost);
}

/* Clear ALARM_LOST_INCARNATION on a non-leader. Only the leader removes members, and only it can
 * determine whether a removal is possible. */
static void clear_removal_alarms(struct cluster *c)
{
	for (size_t i = 0; i < c->n_members; i++)
		alarm_clear(c, &c->members[i], ALARM_LOST_INCARNATION);
}

void admission_advance(struct cluster *c)
{
	const struct raft_view *raft = c->raft;

	if (c->identity.state == IDENTITY_EMPTY || !raft->started)
		return;
	record_peer_state(c);
	if (raft->role != ROLE_LEADER)
		clear_removal_alarms(c);
	if (raft->role != ROLE_LEADER || !raft->term_committed || !c->bootstrap_committed ||
	    !growth_may_change_members(c, raft, c->now_us))
		return;
	for (size_t i = 0; i < c->n_members; i++) {
		struct member *m = &c->members[i];

		if (is_self(c, m))
			replace_own_incarnation(c, m);
		else if (m->linked && view_mutually_reachable(c, m) && !m->untrusted)
			reconcile_member(c, m);
	}
}
