/* Replication progress: polls the members on demand, and logs the progress of this node's snapshot
 * transfers. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "replication/replica/core_internal.h"

enum {
	SYNC_POLL_TIMEOUT_US = 1000000, /* reachable members reply within one round trip */
	SYNC_LOG_INTERVAL_US = 1000000, /* interval between progress log lines */
	SYNC_MESSAGE_MAX = 256,         /* bytes; a progress message holds only a few integers */
	IN_SYNC_LAG_MAX = 256 /* a member at most this many entries behind counts as in sync */
};

void core_local_progress(const struct core *c, struct replica_progress *ret)
{
	struct consensus_sync_progress fetch = {0};

	if (c->consensus != NULL)
		consensus_get_sync_progress(c->consensus, &fetch);
	*ret = (struct replica_progress){
	    .applied = c->view.last_applied,
	    .state_version = store_version(c->store),
	    .newest_version = store_max_version(c->store),
	    .snapshots_fetched = c->consistency.snapshots_fetched,
	    .verified_index = c->consistency.stats.verified_index,
	    .digest = c->consistency.stats.verified_digest,
	};
	if (!fetch.fetching)
		return;
	ret->fetch_index = fetch.index;
	ret->bytes_total = fetch.bytes_total;
	ret->bytes_done = fetch.bytes_done;
	ret->elapsed_ms = (uint64_t)fetch.elapsed_ms;
}

/* Send b and free its contents. Urgent priority bypasses the large messages queued for a member
 * that is fetching a snapshot or catching up. */
static void send_urgent(struct core *c, const char *peer, struct buf *b)
{
	if (buf_status(b) == ST_OK)
		core_send(c, peer, CHANNEL_CONSISTENCY, TRAFFIC_URGENT, b->base, b->len);
	buf_close(b);
}

void core_send_progress(struct core *c, const char *peer, uint64_t round)
{
	struct replica_progress progress;
	struct buf b = buf_with_limit(SYNC_MESSAGE_MAX);

	core_local_progress(c, &progress);
	consistency_encode_progress(&b, round, &progress);
	send_urgent(c, peer, &b);
}

/* --- Polling members ------------------------------------------------------------------------- */

/* Estimate each member's lag and apply rate from this node's apply history. */
static void estimate_lag(struct core *c, struct sync_report *report)
{
	const struct apply_history *history = &c->consistency.history;
	const int64_t now_us = c->ops.now_us(c->ops.arg);

	for (size_t i = 0; i < report->n; i++) {
		struct sync_node *node = &report->nodes[i];

		if (!node->replied)
			continue;
		node->lag_bytes =
		    apply_history_bytes(history, node->progress.applied, report->commit);
		if (node->progress.applied < report->commit)
			node->lag_us =
			    apply_history_lag_us(history, node->progress.applied, now_us);
		node->rate = apply_history_rate(history, node->name);
		node->local_rate = apply_history_rate(history, c->config.cluster.self);
	}
}

static void finish_poll(struct core *c)
{
	struct core_consistency *a = &c->consistency;
	struct sync_waiter pollers[CONSISTENCY_WAITERS_MAX];
	struct sync_report *report = a->poll;
	const size_t n = a->n_pollers;

	memcpy(pollers, a->pollers, n * sizeof pollers[0]);
	a->n_pollers = 0;
	a->poll = NULL;
	estimate_lag(c, report);
	for (size_t i = 0; i < n; i++)
		pollers[i].cb(pollers[i].arg, report);
	free(report);
}

static void poll_member(struct core *c, const struct member_status *m, const struct raft_view *raft)
{
	struct sync_report *report = c->consistency.poll;
	struct sync_node *node = &report->nodes[report->n];
	struct buf b = buf_with_limit(SYNC_MESSAGE_MAX);

	if (!m->member)
		return;
	report->n++;
	memcpy(node->name, m->name, sizeof node->name);
	node->self = m->self;
	node->leader = m->raft_id != 0 && m->raft_id == raft->leader_id;
	node->not_storing = !m->writable;
	node->log_conflict = m->log_conflict;
	if (m->log_conflict)
		return; /* its indexes refer to another history */
	node->queried = m->self || (m->reachable && m->sees_local_node);
	if (m->self && c->started) {
		core_local_progress(c, &node->progress);
		node->replied = true;
	} else if (node->queried && !m->self) {
		consistency_encode_get_progress(&b, report->number);
		send_urgent(c, m->name, &b);
	}
}

static enum status start_poll(struct core *c)
{
	struct cluster_status *status = malloc(sizeof *status);
	struct raft_view *raft = malloc(sizeof *raft);
	struct sync_report *report = calloc(1, sizeof *report);

	if (status == NULL || raft == NULL || report == NULL) {
		free(report);
	} else {
		core_status(c, status, raft);
		report->number = ++c->consistency.last_round;
		report->commit = raft->commit;
		report->unconfirmed_us =
		    cluster_unconfirmed_us(c->cluster, raft, c->ops.now_us(c->ops.arg));
		c->consistency.poll = report;
		c->consistency.poll_deadline_us = c->ops.now_us(c->ops.arg) + SYNC_POLL_TIMEOUT_US;
		for (size_t i = 0; i < status->n_members; i++)
			poll_member(c, &status->members[i], raft);
	}
	free(status);
	free(raft);
	return c->consistency.poll == NULL ? ST_NOMEM : ST_OK;
}

void core_query_progress(struct core *c, core_sync_cb cb, void *arg)
{
	struct core_consistency *a = &c->consistency;
	enum status st = c->closing ? ST_CLOSED : ST_OK;

	if (st == ST_OK && a->n_pollers == CONSISTENCY_WAITERS_MAX)
		st = ST_BUSY;
	if (st == ST_OK && a->poll == NULL)
		st = start_poll(c);
	if (st != ST_OK) {
		cb(arg, NULL);
		return;
	}
	a->pollers[a->n_pollers++] = (struct sync_waiter){cb, arg};
	c->dirty = true;
}

void core_handle_progress(struct core *c, const char *peer, const struct consistency_message *m)
{
	struct sync_report *report = c->consistency.poll;

	for (size_t i = 0; report != NULL && i < report->n; i++) {
		struct sync_node *node = &report->nodes[i];

		if (strcmp(node->name, peer) != 0 || !node->queried || m->round != report->number)
			continue;
		node->progress = m->progress;
		node->replied = true;
		c->dirty = true;
	}
}

static bool all_replied(const struct sync_report *report)
{
	for (size_t i = 0; i < report->n; i++) {
		if (report->nodes[i].queried && !report->nodes[i].replied)
			return false;
	}
	return true;
}

void sync_summarize(const struct sync_report *r, const struct sync_node *node,
                    struct sync_summary *ret)
{
	const struct replica_progress *s = &node->progress;
	const double seconds = (double)s->elapsed_ms / 1000.0;

	*ret = (struct sync_summary){.state = node->queried ? "silent" : "unreachable",
	                             .result = s->snapshots_fetched > 0 ? "complete" : "none",
	                             .eta_s = -1};
	if (node->log_conflict)
		ret->state = "conflict";
	if (!node->replied)
		return;
	ret->lag = r->commit > s->applied ? r->commit - s->applied : 0;
	ret->percent =
	    r->commit == 0 ? 100 : 100.0 * (double)(r->commit - ret->lag) / (double)r->commit;
	ret->known = r->unconfirmed_us == 0;
	if (!ret->known)
		ret->state = "unknown"; /* other members may have committed more */
	else if (node->not_storing)
		/* applied entries are not durable and could be lost */
		ret->state = "not_storing";
	else if (node->leader)
		ret->state = "leader";
	else
		ret->state = ret->lag <= IN_SYNC_LAG_MAX ? "in_sync" : "catching_up";
	ret->lag_bytes = node->lag_bytes;
	ret->lag_s = (double)node->lag_us / 1000000.0;
	ret->rate = node->rate;
	if (ret->lag == 0)
		ret->eta_s = 0;
	else if (node->rate > node->local_rate)
		ret->eta_s = (double)node->lag_bytes / (node->rate - node->local_rate);
	if (s->fetch_index == 0)
		return;
	ret->known = true;
	ret->state = "fetching";
	ret->result = "running";
	ret->lag_bytes = s->bytes_total - s->bytes_done;
	ret->percent =
	    s->bytes_total == 0 ? 100 : 100.0 * (double)s->bytes_done / (double)s->bytes_total;
	ret->rate = seconds > 0 ? (double)s->bytes_done / seconds : 0;
	ret->eta_s = ret->rate > 0 ? (double)ret->lag_bytes / ret->rate : -1;
}

/* --- Progress logging ------------------------------------------------------------------------ */

static void emit_sync_event(struct core *c, bool finished)
{
	struct core_event ev = {.type = CORE_EV_SYNC, .up = !finished, .peer = ""};

	ev.text = buf_text(&c->event_text);
	if (ev.text != NULL)
		core_emit(c, &ev);
}

static void finish_fetch(struct core *c)
{
	struct core_consistency *a = &c->consistency;
	const bool succeeded = store_index(c->store) >= a->fetch_index;

	a->fetching = false;
	a->snapshots_fetched += succeeded;
	buf_reset(&c->event_text);
	buf_printf(&c->event_text, "snapshot at index %" PRIu64 " %s", a->fetch_index,
	           succeeded ? "was received and verified" : "was not received completely");
	emit_sync_event(c, true);
}

static void log_fetch_progress(struct core *c, const struct consensus_sync_progress *s)
{
	const double mib = 1024.0 * 1024.0;
	const double seconds = (double)s->elapsed_ms / 1000.0;
	const double rate = seconds > 0 ? (double)s->bytes_done / seconds : 0;

	buf_reset(&c->event_text);
	buf_printf(&c->event_text,
	           "fetching snapshot at index %" PRIu64 " from %s: %.1f of %.1f MiB (%.0f %%)",
	           s->index, s->from, (double)s->bytes_done / mib, (double)s->bytes_total / mib,
	           s->bytes_total == 0 ? 100.0
	                               : 100.0 * (double)s->bytes_done / (double)s->bytes_total);
	if (rate > 0)
		buf_printf(&c->event_text, ", %.1f MiB/s, %.1f s left", rate / mib,
		           (double)(s->bytes_total - s->bytes_done) / rate);
	emit_sync_event(c, false);
}

void core_snapshot_info(const struct core *c, struct consensus_snapshot_stats *ret)
{
	if (c->consensus != NULL)
		*ret = *consensus_get_snapshot_stats(c->consensus);
	else
		memset(ret, 0, sizeof *ret);
}

static void log_snapshot_stats(struct core *c, const struct consensus_snapshot_stats *p)
{
	struct core_event ev = {.type = CORE_EV_SNAPSHOT, .peer = ""};
	const double mib = 1024.0 * 1024.0;

	c->consistency.snapshots = p->count;
	buf_reset(&c->event_text);
	buf_printf(&c->event_text,
	           "the state at index %" PRIu64
	           " in %.3f s: %u of %u chunks new, %.1f of %.1f MiB; longest step %.1f ms, at "
	           "most %.1f MiB kept for concurrent changes",
	           p->index, (double)p->elapsed_ms / 1000.0, p->chunks_written, p->chunks,
	           (double)p->bytes_written / mib, (double)p->bytes / mib,
	           (double)p->step_max_us / 1000.0, (double)p->retained_bytes_max / mib);
	ev.text = buf_text(&c->event_text);
	if (ev.text != NULL)
		core_emit(c, &ev);
}

uint64_t core_damaged_snapshots(const struct core *c)
{
	return c->consistency.damaged_snapshots;
}

static void report_snapshot_damage(struct core *c)
{
	const struct consensus_snapshot_damage *damage =
	    consensus_get_snapshot_damage(c->consensus);
	struct core_event ev = {.type = CORE_EV_TRACE, .level = 2 /* a warning */, .peer = ""};

	if (damage->count == c->consistency.damaged_snapshots)
		return;
	c->consistency.damaged_snapshots = damage->count;
	buf_reset(&c->event_text);
	buf_printf(&c->event_text,
	           "Snapshot damaged: raft/state/%s; writing a new snapshot from memory. Check "
	           "this node's disk",
	           damage->text);
	ev.text = buf_text(&c->event_text);
	if (ev.text != NULL)
		core_emit(c, &ev);
}

static void sample_member_progress(struct core *c, int64_t now_us)
{
	struct cluster_status *status = malloc(sizeof *status);
	struct raft_view *raft = malloc(sizeof *raft);

	c->consistency.next_sample_us = now_us + APPLY_HISTORY_POLL_US;
	if (status != NULL && raft != NULL) {
		core_status(c, status, raft);
		for (size_t i = 0; i < status->n_members; i++) {
			const struct member_status *m = &status->members[i];

			if (m->member && (m->self || m->reachable))
				apply_history_record_member(&c->consistency.history, m->name,
				                            m->applied, now_us);
		}
	}
	free(status);
	free(raft);
}

void core_sync_step(struct core *c, int64_t now_us)
{
	struct core_consistency *a = &c->consistency;
	struct consensus_sync_progress s = {0};

	if (a->poll != NULL && (all_replied(a->poll) || now_us >= a->poll_deadline_us))
		finish_poll(c);
	report_snapshot_damage(c);
	if (consensus_get_snapshot_stats(c->consensus)->count != a->snapshots)
		log_snapshot_stats(c, consensus_get_snapshot_stats(c->consensus));
	consensus_get_sync_progress(c->consensus, &s);
	apply_history_record(&a->history, c->view.last_applied, s.applied_bytes, now_us);
	if (now_us >= a->next_sample_us)
		sample_member_progress(c, now_us);
	if (a->fetching && (!s.fetching || s.index != a->fetch_index))
		finish_fetch(c);
	if (!s.fetching || (a->fetching && now_us < a->progress_us))
		return;
	a->fetching = true;
	a->fetch_index = s.index;
	a->progress_us = now_us + SYNC_LOG_INTERVAL_US;
	log_fetch_progress(c, &s);
}

int64_t core_sync_deadline_us(const struct core *c)
{
	const struct core_consistency *a = &c->consistency;
	int64_t at = a->poll != NULL ? a->poll_deadline_us : INT64_MAX;

	return a->fetching && a->progress_us < at ? a->progress_us : at;
}

void core_sync_close(struct core *c)
{
	if (c->consistency.poll != NULL)
		finish_poll(c);
}
