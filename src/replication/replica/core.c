#include "replication/cluster/start_rules.h"
#include "replication/cluster/vote_delay.h"
#include "replication/replica/core_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "replication/store/watch.h"

enum {
	MEMBER_MESSAGE_MAX = 4 << 20, /* bytes; well above the largest log entry message */
	EVENT_TEXT_MAX = 4096,        /* bytes of text per event */
	RUN_ITERATIONS_MAX = 64,      /* before core_run() yields to the event loop */
	CONFLICT_RETRY_US = 1000000,  /* between attempts to persist a log conflict */
	WATCH_BUDGET_US = 2000,       /* per core_run(); a tenth of the heartbeat interval */
};

void core_emit(struct core *c, const struct core_event *ev)
{
	c->ops.on_event(c->ops.arg, ev);
}

void core_refresh_view(struct core *c)
{
	uint64_t generation;

	if (c->consensus == NULL || !c->started) {
		memset(&c->view, 0, sizeof c->view);
		return;
	}
	generation = consensus_generation(c->consensus);
	if (c->view.started && generation == c->view_generation)
		c->view.promise_us = consensus_promise_us(c->consensus);
	else
		consensus_get_view(c->consensus, &c->view);
	c->view.state_version = store_version(c->store);
	c->view.disk_hung = c->disk_stalled;
	c->view.disk_low = c->disk_lost || consensus_disk_low(c->consensus);
	c->view_generation = generation;
}

struct cluster_event core_cluster_event(struct core *c, enum cluster_event_type type)
{
	struct cluster_event ev = {
	    .type = type,
	    .now_us = c->ops.now_us(c->ops.arg),
	    .wall_us = c->ops.wall_ms(c->ops.arg) * 1000,
	    .raft = &c->view,
	    .random = c->ops.random(c->ops.arg),
	};

	return ev;
}

void core_begin_message(struct core *c, enum member_channel channel)
{
	buf_reset(&c->out);
	buf_u8(&c->out, (uint8_t)channel);
}

void core_send_message(struct core *c, const char *peer, enum traffic_class traffic)
{
	if (buf_status(&c->out) == ST_OK)
		buf_u32(&c->out, core_checksum(c->out.base, c->out.len));
	if (buf_status(&c->out) != ST_OK)
		return;
	c->sending = true;
	c->ops.send(c->ops.arg, peer, traffic, c->out.base, c->out.len);
	c->sending = false;
}

void core_send(struct core *c, const char *peer, enum member_channel channel,
               enum traffic_class traffic, const uint8_t *bytes, size_t len)
{
	core_begin_message(c, channel);
	buf_bytes(&c->out, bytes, len);
	core_send_message(c, peer, traffic);
}

void core_forward(struct core *c, const char *peer, const struct forward_message *f,
                  enum traffic_class traffic)
{
	core_begin_message(c, CHANNEL_FORWARD);
	forward_encode(f, &c->out);
	core_send_message(c, peer, traffic);
}

static int64_t get_now_us(void *arg)
{
	struct core *c = arg;

	return c->ops.now_us(c->ops.arg);
}

static bool is_voting_suspended(void *arg)
{
	struct core *c = arg;

	return cluster_must_abstain(c->cluster, c->ops.now_us(c->ops.arg));
}

static bool is_vote_delayed(void *arg, uint64_t last_term, uint64_t last_index)
{
	struct core *c = arg;

	return vote_delay_applies(c->cluster, &c->view, last_term, last_index,
	                          c->ops.now_us(c->ops.arg));
}

static void send_raft(void *arg, uint64_t raft_id, const char *name, const uint8_t *bytes,
                      size_t len, enum traffic_class traffic)
{
	struct core *c = arg;
	const uint64_t current_id = cluster_peer_id(c->cluster, name);

	/* Drop the message if the recipient lost its disk and a new incarnation has its name. */
	if (current_id != 0 && current_id != raft_id)
		return;
	if (current_id == 0 && cluster_peer_is_fenced_off(c->cluster, name))
		return;
	core_send(c, name, CHANNEL_RAFT, traffic, bytes, len);
}

static size_t get_backlog(void *arg, const char *name)
{
	const struct core *c = arg;

	return c->ops.backlog(c->ops.arg, name);
}

static void on_consensus_changed(void *arg)
{
	struct core *c = arg;

	c->dirty = true;
}

static void on_consensus_fatal(void *arg, const char *reason)
{
	const struct core *c = arg;
	const struct core_event ev = {
	    .type = store_unsupported_version(c->store) != 0 ? CORE_EV_INCOMPATIBLE : CORE_EV_FATAL,
	    .text = reason};

	core_emit(arg, &ev);
}

static void on_load_progress(void *arg, uint64_t done, uint64_t total)
{
	const struct core *c = arg;

	c->ops.on_load_progress(c->ops.arg, done, total);
}

static void on_consensus_trace(void *arg, int level, const char *text)
{
	const struct core_event ev = {.type = CORE_EV_TRACE, .level = level, .text = text};

	core_emit(arg, &ev);
}

static void on_consensus_anomaly(void *arg, const char *text)
{
	on_consensus_trace(arg, 2, text);
}

static enum status check_node_name(struct core *c, const char **reason)
{
	size_t i;

	core_refresh_view(c);
	for (i = 0; i < c->view.n_members; i++) {
		if (c->view.members[i].id != c->view.self_id)
			continue;
		buf_reset(&c->event_text);
		if (start_allows_name(c->view.members[i].name, c->config.cluster.self,
		                      &c->event_text))
			continue;
		*reason = buf_text(&c->event_text);
		return ST_INVALID;
	}
	return ST_OK;
}

enum status core_start_consensus(struct core *c, bool bootstrap, const char **reason)
{
	const struct identity *id = cluster_identity(c->cluster);
	const struct consensus_config config = {
	    .raft_id = id->raft_id,
	    .name = c->config.cluster.self,
	    .election_ms = c->config.election_ms,
	    .election_max_ms = c->config.election_max_ms,
	    .heartbeat_ms = c->config.heartbeat_ms,
	    .snapshot_threshold = c->config.snapshot_threshold,
	    .snapshot_trailing = c->config.snapshot_trailing,
	    .snapshot_bytes = c->config.snapshot_bytes,
	    .log_budget = c->config.log_budget,
	    .checkpoint_bytes = c->config.checkpoint_bytes,
	    .block_bytes = c->config.block_bytes,
	    .min_state_version = STATE_VERSION_OLDEST,
	    .seed = c->ops.random(c->ops.arg),
	};
	const struct consensus_ops ops = {
	    .arg = c,
	    .now_us = get_now_us,
	    .voting_suppressed = is_voting_suspended,
	    .vote_delayed = is_vote_delayed,
	    .send = send_raft,
	    .backlog_bytes = c->ops.backlog != NULL ? get_backlog : NULL,
	    .on_state_change = on_consensus_changed,
	    .on_proposal_done = core_on_proposal_done,
	    .on_fatal = on_consensus_fatal,
	    .on_anomaly = on_consensus_anomaly,
	    .on_load_progress = c->ops.on_load_progress != NULL ? on_load_progress : NULL,
	    .trace = c->config.trace ? on_consensus_trace : NULL,
	};
	enum status st;

	assert(!c->started);
	*reason = "the consensus log cannot be opened";
	if (c->consensus == NULL) {
		st = consensus_new(&config, &ops, &c->disks, c->store, &c->consensus);
		if (st != ST_OK)
			return st;
	}
	if (bootstrap) {
		st = consensus_bootstrap(c->consensus, id);
		if (st != ST_OK && st != ST_EXISTS) {
			*reason = "cannot write the bootstrap configuration";
			return st;
		}
	}
	st = consensus_start(c->consensus, reason);
	if (st != ST_OK)
		return st;
	c->started = true;
	c->dirty = true;
	if (id->conflict_index != 0)
		consensus_freeze(c->consensus);
	c->reported_vote = consensus_loaded_vote(c->consensus, &c->reported_vote_term);
	return check_node_name(c, reason);
}

enum status core_new(const struct core_config *config, const struct core_ops *ops,
                     const struct identity *identity, const struct consensus_disks *disks,
                     struct parse_error *fault, struct core **ret)
{
	struct core *c = calloc(1, sizeof *c);
	enum status st;

	if (c == NULL)
		return ST_NOMEM;
	c->config = *config;
	c->ops = *ops;
	c->disks = *disks;
	c->persisted = *identity;
	st = store_new(&c->store);
	if (st != ST_OK)
		goto err_core;
	st = watch_table_new(&c->watches);
	if (st != ST_OK)
		goto err_store;
	store_set_watches(c->store, c->watches);
	if (config->cluster.max_state_version != 0)
		store_set_max_version(c->store, config->cluster.max_state_version);
	c->config.cluster.min_state_version = STATE_VERSION_OLDEST;
	c->config.cluster.max_state_version = store_max_version(c->store);
	st = core_peers_open(c);
	if (st != ST_OK)
		goto err_watches;
	st = cluster_new(&c->config.cluster, identity, ops->now_us(ops->arg), fault, &c->cluster);
	if (st != ST_OK)
		goto err_peers;
	c->origin = ops->random(ops->arg) | 1;
	c->absent_us = ops->now_us(ops->arg);
	requests_init(&c->requests);
	/* Start at a random ID so that late replies to the previous process match no new
	 * request. */
	c->requests.next_id = c->origin;
	leader_pending_init(&c->pending);
	housekeeping_init(&c->housekeeping);
	buf_init(&c->out, MEMBER_MESSAGE_MAX);
	buf_init(&c->event_text, EVENT_TEXT_MAX);
	*ret = c;
	return ST_OK;
err_peers:
	core_peers_free(c);
err_watches:
	watch_table_free(c->watches);
err_store:
	store_free(c->store);
err_core:
	free(c);
	return st;
}

enum status core_start(struct core *c, const char **reason)
{
	const struct identity *id = cluster_identity(c->cluster);
	enum status st;

	if (id->state == IDENTITY_EMPTY)
		return ST_OK;
	/* A bootstrap member that crashed between persisting its identity and writing its first log
	 * entry bootstraps again. The same identity record produces the same entry. */
	st =
	    core_start_consensus(c, id->state == IDENTITY_BOOTSTRAPPED && !id->log_written, reason);
	/* A node that has lost acknowledged entries must not vote under its old identity. */
	if (st == ST_OK && id->log_written && c->view.last_stored == 0) {
		*reason = "the log is empty, but this node previously stored entries in it";
		st = ST_CORRUPT;
	}
	return st;
}

void core_close(struct core *c, void (*closed_cb)(void *arg), void *arg)
{
	c->closing = true;
	core_poll_membership(c, true);
	requests_fail_all(&c->requests, ST_CLOSED);
	requests_run_callbacks(&c->requests);
	core_consistency_close(c);
	if (c->consensus == NULL)
		closed_cb(arg);
	else
		consensus_close(c->consensus, closed_cb, arg);
}

void core_free(struct core *c)
{
	if (c == NULL)
		return;
	core_consistency_free(c);
	core_peers_free(c);
	leader_pending_close(&c->pending);
	requests_close(&c->requests);
	if (c->consensus != NULL)
		consensus_free(c->consensus);
	cluster_free(c->cluster);
	store_free(c->store);
	watch_table_free(c->watches);
	buf_close(&c->out);
	buf_close(&c->event_text);
	free(c->reports.items);
	free(c);
}

/* Leave Raft after a log conflict, and record that for the next start. Unlike other changes to the
 * identity, this one is retried if the disk fails, because the node must keep reporting it. */
static void enforce_conflict_fence(struct core *c, int64_t now_us)
{
	const struct identity *id = cluster_identity(c->cluster);

	if (id->conflict_index == 0 || !c->started || c->closing || now_us < c->conflict_write_us)
		return;
	consensus_freeze(c->consensus);
	c->dirty = true;
	c->conflict_write_us = now_us + CONFLICT_RETRY_US;
	if (!c->disk_stalled && c->ops.persist(c->ops.arg, id) == ST_OK)
		c->conflict_write_us = INT64_MAX;
}

void core_step(struct core *c, const struct cluster_event *ev)
{
	struct cluster_actions actions;

	/* A slow shutdown would otherwise be reported as a partition when the links close. */
	if (c->closing)
		return;
	cluster_step(c->cluster, ev, &actions);
	enforce_conflict_fence(c, ev->now_us);
	core_run_actions(c, &actions);
}

/* Emit CORE_EV_LEADER if a new leader was elected or the leader was lost. */
static void report_leader_change(struct core *c)
{
	struct core_event ev = {.type = CORE_EV_LEADER, .term = c->view.term, .text = ""};

	if (c->view.leader_id == c->reported_leader && c->view.term == c->reported_term)
		return;
	/* Do not report term changes while an election is still in progress. */
	if (c->view.leader_id == 0 && c->reported_leader == 0)
		return;
	c->reported_leader = c->view.leader_id;
	c->reported_term = c->view.term;
	ev.peer = core_leader_name(c);
	if (ev.peer == NULL)
		ev.peer = "";
	core_emit(c, &ev);
}

/* Run one iteration: pass Raft's progress to the cluster state machine, then send and complete
 * pending requests. */
static void run_iteration(struct core *c)
{
	int64_t now_us = c->ops.now_us(c->ops.arg);
	struct cluster_event ev;

	core_flush_link_failures(c);
	core_flush_nonmember(c);
	if (c->started && now_us >= consensus_deadline_us(c->consensus))
		consensus_tick(c->consensus);
	core_refresh_view(c);
	if (c->dirty || now_us >= cluster_deadline_us(c->cluster)) {
		c->dirty = false;
		ev = core_cluster_event(c, CLUSTER_TICK);
		core_step(c, &ev);
		core_refresh_view(c);
	}
	if (c->view.last_stored > 0 && cluster_mark_log_nonempty(c->cluster))
		core_persist_identity(c);
	core_emit_vote(c);
	report_leader_change(c);
	core_fail_stale_replies(c);
	core_poll_membership(c, false);
	core_poll_requests(c, now_us);
	if (c->started) {
		core_housekeeping_step(c, now_us);
		core_consistency_step(c, now_us);
		core_sync_step(c, now_us);
		core_send_writes(c, now_us);
		core_send_reads(c, now_us);
		consensus_flush_if_due(c->consensus);
		consensus_announce_commit(c->consensus);
		core_update_disk_alarm(
		    c, c->view.role == ROLE_LEADER && consensus_disk_full(c->consensus),
		    consensus_disk_low(c->consensus));
		core_start_round(c);
		core_refresh_view(c);
		/* A read index refers to the leader's log. This node's log is known to match it
		 * only once an entry of that leader's term is committed here. */
		if (c->view.commit_term == c->view.term &&
		    !state_version_is_too_old(store_version(c->store)))
			requests_finish_reads(&c->requests, c->view.last_applied);
	}
	core_reports_step(c, now_us);
	core_peers_step(c, now_us);
	requests_run_callbacks(&c->requests);
}

/* Deliver watch notifications for up to WATCH_BUDGET_US. An object may have thousands of watchers,
 * and one watcher may copy 16 MiB, so an unbounded loop would starve the peer links. */
static void notify_watchers(struct core *c)
{
	const int64_t until_us = c->ops.now_us(c->ops.arg) + WATCH_BUDGET_US;

	do
		watch_table_dispatch(c->watches, 1);
	while (watch_table_has_pending(c->watches) && c->ops.now_us(c->ops.arg) < until_us);
}

static int64_t next_iteration_us(const struct core *c);

int64_t core_run(struct core *c)
{
	unsigned i;

	for (i = 0; i < RUN_ITERATIONS_MAX && !c->closing; i++) {
		run_iteration(c);
		if (next_iteration_us(c) > c->ops.now_us(c->ops.arg))
			break;
	}
	notify_watchers(c);
	return core_deadline_us(c);
}

int64_t core_deadline_us(const struct core *c)
{
	return watch_table_has_pending(c->watches) ? 0 : next_iteration_us(c);
}

static int64_t next_iteration_us(const struct core *c)
{
	int64_t deadline = cluster_deadline_us(c->cluster);
	int64_t other;

	if (c->dirty || !queue_empty(&c->requests.done))
		return 0;
	if (c->started) {
		other = consensus_deadline_us(c->consensus);
		deadline = other < deadline ? other : deadline;
		other = core_consistency_deadline_us(c);
		deadline = other < deadline ? other : deadline;
		other = housekeeping_deadline_us(&c->housekeeping, &c->view);
		deadline = other < deadline ? other : deadline;
	}
	if (c->requests.n > 0 && c->next_poll_us < deadline)
		deadline = c->next_poll_us;
	other = core_membership_deadline_us(c);
	deadline = other < deadline ? other : deadline;
	other = core_reports_deadline_us(c);
	return other < deadline ? other : deadline;
}

int64_t core_log_ms(struct core *c)
{
	return log_clock_read(&c->log_clock, c->view.role == ROLE_LEADER, store_time_ms(c->store),
	                      c->ops.now_us(c->ops.arg));
}

struct watch_table *core_watches(struct core *c)
{
	return c->watches;
}

struct store *core_store(struct core *c)
{
	return c->store;
}

const struct identity *core_identity(const struct core *c)
{
	return cluster_identity(c->cluster);
}

size_t core_pending_count(const struct core *c)
{
	return c->requests.n;
}
