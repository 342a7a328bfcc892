#include "replication/consensus/consensus.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "replication/cluster/plan_name.h"
#include "replication/consensus/internal.h"
#include "replication/consensus/snapshot_record.h"

static void trace_cb(struct raft_tracer *tracer, int type, const void *data)
{
	struct consensus *c = CONTAINER_OF(tracer, struct consensus, tracer);
	const struct raft_tracer_info *info = data;

	if (type == RAFT_TRACER_DIAGNOSTIC)
		c->ops.trace(c->ops.arg, info->diagnostic.level, info->diagnostic.message);
}

static bool config_is_valid(const struct consensus_config *config)
{
	return config->raft_id != 0 && config->name != NULL &&
	       strlen(config->name) < NODE_NAME_MAX && config->election_ms >= ELECTION_MIN_MS &&
	       config->election_max_ms / 2 >= config->election_ms && config->heartbeat_ms > 0 &&
	       config->heartbeat_ms <= config->election_ms / 2 && config->snapshot_threshold > 0 &&
	       config->snapshot_trailing > 0;
}

static void configure_raft(struct consensus *c)
{
	struct raft *r = &c->raft;

	/* Install the tracer only if it is needed, to avoid the cost of formatting. */
	c->tracer.version = 2;
	c->tracer.emit = trace_cb;
	r->tracer = c->ops.trace != NULL ? &c->tracer : NULL;
	raft_seed(r, (unsigned)prng_next(&c->prng));
	/* Set this before the heartbeat timeout: libraft treats one pair of values as a test
	 * configuration and triples them. */
	raft_set_election_timeout(r, c->config.election_ms);
	raft_set_heartbeat_timeout(r, c->config.heartbeat_ms);
	raft_set_pre_vote(r, true);
	raft_set_max_inflight_entries(r, INFLIGHT_ENTRIES_MAX);
	raft_set_snapshot_threshold(r, c->config.snapshot_threshold);
	raft_set_snapshot_trailing(r, c->config.snapshot_trailing);
	/* A snapshot lost in a member's crash is resent after this timeout. Until then, libraft
	 * treats the member's rejections as stale once a newer snapshot exists. */
	raft_set_install_snapshot_timeout(r, SNAPSHOT_RESEND_MS);
	/* consensus_disk_full() checks disk space instead. libraft's check also affects calls that
	 * must not fail, such as a new leader's first entry, and then aborts. */
	raft_set_capacity_threshold(r, 0);
}

enum status consensus_new(const struct consensus_config *config, const struct consensus_ops *ops,
                          const struct consensus_disks *disks, struct store *store,
                          struct consensus **ret)
{
	struct consensus *c;
	int rv;

	assert(disks->log != NULL && disks->chunks != NULL && store != NULL);
	assert(ops->now_us != NULL && ops->voting_suppressed != NULL && ops->send != NULL);
	assert(ops->on_proposal_done != NULL && ops->on_fatal != NULL);
	if (!config_is_valid(config))
		return ST_INVALID;
	c = calloc(1, sizeof *c);
	if (c == NULL)
		return ST_NOMEM;
	c->config = *config;
	c->ops = *ops;
	c->disk = disks->log;
	c->chunks = disks->chunks;
	c->store = store;
	c->prng.state = config->seed;
	snprintf(c->name, sizeof c->name, "%s", config->name);
	c->config.name = c->name;
	member_address_format(c->name, config->raft_id, c->address);
	buf_init(&c->out, WIRE_MESSAGE_MAX);
	io_shim_init(c);
	fsm_init(c);
	rv = raft_init(&c->raft, &c->io, &c->fsm, config->raft_id, c->address);
	c->init_status = status_from_libraft(rv);
	c->initialized = rv == 0;
	if (c->initialized)
		configure_raft(c);
	else
		snprintf(c->start_error, sizeof c->start_error, "%s", c->io.errmsg);
	*ret = c;
	return ST_OK;
}

enum status consensus_bootstrap(struct consensus *c, const struct identity *identity)
{
	struct raft_configuration conf;
	char address[ADDRESS_MAX];
	enum status st;
	size_t i;
	int rv = 0;

	assert(!c->started);
	if (!c->initialized)
		return c->init_status;
	raft_configuration_init(&conf);
	for (i = 0; i < identity->n_members && rv == 0; i++) {
		member_address_format(identity->members[i].name, identity->members[i].raft_id,
		                      address);
		rv = raft_configuration_add(&conf, identity->members[i].raft_id, address,
		                            RAFT_VOTER);
	}
	st = rv == 0 && conf.n > 0 ? ST_OK : ST_INVALID;
	if (st == ST_OK)
		st = status_from_libraft(raft_bootstrap(&c->raft, &conf));
	raft_configuration_close(&conf);
	return st;
}

enum status consensus_start(struct consensus *c, const char **error)
{
	int rv;

	assert(!c->started && !c->closing);
	*error = c->start_error;
	if (!c->initialized)
		return c->init_status;
	libraft_enter(c);
	rv = raft_start(&c->raft);
	if (rv == 0)
		commit_checkpoint_restore(c);
	c->depth--;
	if (rv != 0) {
		if (c->start_error[0] == '\0')
			snprintf(c->start_error, sizeof c->start_error, "%s", c->io.errmsg);
		/* libraft reports a truncated file as an I/O error. */
		if (rv == RAFT_IOERR && (strstr(c->start_error, "short read") != NULL ||
		                         strstr(c->start_error, "file has only") != NULL))
			return ST_CORRUPT;
		return status_from_libraft(rv);
	}
	if (c->failed)
		return ST_IO;
	c->started = true;
	chunks_register_callbacks(c);
	snapshotter_prune_chunks(c);
	libraft_enter(c);
	libraft_leave(c);
	return ST_OK;
}

static void on_raft_closed(struct raft *r)
{
	struct consensus *c = CONTAINER_OF(r, struct consensus, raft);

	c->initialized = false;
	c->closed_cb(c->closed_arg);
}

void consensus_close(struct consensus *c, void (*closed_cb)(void *arg), void *arg)
{
	size_t i;

	assert(!c->closing && c->depth == 0);
	c->closing = true;
	c->generation++;
	c->closed_cb = closed_cb;
	c->closed_arg = arg;
	for (i = 0; i < c->batch.n; i++) {
		const struct proposal_outcome o = {.tag = c->batch.tags[i], .st = ST_NOT_LEADER};

		outcome_queue_add(c, &o, NULL);
	}
	c->batch.n = 0;
	inflight_fail_all(c, ST_UNKNOWN);
	outcome_queue_deliver(c);
	change_fail_pending(c, ST_UNKNOWN);
	if (c->initialized)
		raft_close(&c->raft, on_raft_closed);
	else
		closed_cb(arg);
}

void consensus_free(struct consensus *c)
{
	if (c == NULL)
		return;
	assert(!c->initialized);
	snapshot_record_free(c->snapshotter.record);
	fsm_close(c);
	buf_close(&c->out);
	free(c);
}

void consensus_ensure_term_entry(struct consensus *c)
{
	assert(c->depth == 0);
	if (!c->started || c->closing)
		return;
	libraft_enter(c);
	libraft_leave(c);
}

void consensus_on_link_reset(struct consensus *c, const char *name)
{
	for (unsigned i = 0; i < MEMBERS_MAX; i++) {
		if (strcmp(c->peers[i].window.name, name) != 0)
			continue;
		c->peers[i].snapshot_index = 0;
		send_window_reset(&c->peers[i].window, 0);
	}
	if (c->fetch.active && strcmp(c->fetch.name, name) == 0)
		c->fetch.retry_timeout_ms = FETCH_RETRY_MS;
}

static void fill_view_members(const struct consensus *c, struct raft_view *view)
{
	const struct raft_configuration *conf = &c->raft.configuration;
	unsigned i;

	for (i = 0; i < conf->n && i < MEMBERS_MAX; i++) {
		const struct raft_server *server = &conf->servers[i];
		struct raft_member *member = &view->members[view->n_members];
		raft_index match;

		/* An incarnation never changes its name. */
		if (member->id != server->id)
			member_address_name(server->address, member->name);
		member->id = server->id;
		member->match = 0;
		if (plan_name_parse(member->name, &view->plan)) {
			view->plan.id = server->id;
			member->id = 0; /* reuse this slot for the next member */
			continue;
		}
		member->voter = server->role == RAFT_VOTER;
		member->spare = server->role == RAFT_SPARE;
		if (c->raft.state == RAFT_LEADER &&
		    raft_match_index(&c->raft, server->id, &match) == 0)
			member->match = match;
		view->n_voters += member->voter;
		view->n_members++;
	}
	view->config_committed = c->raft.configuration_uncommitted_index == 0;
}

/* libraft rejects vote requests until its election timer expires. Subtract one millisecond, the
 * resolution of its clock. */
int64_t consensus_promise_us(const struct consensus *c)
{
	const struct raft *r = &c->raft;
	int64_t end_us;
	int64_t left_us;

	if (r->state != RAFT_FOLLOWER || consensus_leader_id(c) == 0 || c->failed)
		return 0;
	/* The leader has released its lease, so its transfer target may get our vote at any
	 * time. */
	if (c->transfer_grant.term == r->current_term)
		return 0;
	end_us =
	    (int64_t)(r->election_timer_start + r->follower_state.randomized_election_timeout) *
	    1000;
	left_us = end_us - c->ops.now_us(c->ops.arg) - 1000;
	return left_us > 0 ? left_us : 0;
}

uint64_t consensus_generation(const struct consensus *c)
{
	return c->generation;
}

static enum raft_role current_role(const struct raft *r)
{
	switch (r->state) {
	case RAFT_LEADER:
		return ROLE_LEADER;
	case RAFT_CANDIDATE:
		return ROLE_CANDIDATE;
	default:
		return ROLE_FOLLOWER;
	}
}

uint64_t consensus_loaded_vote(const struct consensus *c, uint64_t *ret_term)
{
	*ret_term = c->loaded_vote_term;
	return c->loaded_vote;
}

void consensus_set_disk_stalled(struct consensus *c, bool stalled)
{
	c->disk_stalled = stalled;
}

void consensus_freeze(struct consensus *c)
{
	assert(c->depth == 0);
	c->frozen = true;
	c->failed = true;
	c->generation++;
	if (!c->fetch.installing)
		fetch_end(c);
}

void consensus_get_view(const struct consensus *c, struct raft_view *ret)
{
	const struct raft *r = &c->raft;

	if (!c->started || c->closing) {
		memset(ret, 0, sizeof *ret);
		return;
	}
	memset(ret, 0, offsetof(struct raft_view, members));
	ret->started = true;
	ret->role = current_role(r);
	ret->self_id = r->id;
	ret->leader_id = consensus_leader_id(c);
	ret->term = r->current_term;
	ret->voted_for = r->voted_for;
	ret->commit = r->commit_index;
	ret->last_stored = r->last_stored;
	ret->last_applied = r->last_applied;
	ret->disk_low = consensus_disk_low(c);
	ret->term_committed =
	    r->state == RAFT_LEADER && trail_term(&r->trail, r->commit_index) == r->current_term;
	ret->transferring = raft_transferee(r) != 0;
	ret->promise_us = consensus_promise_us(c);
	ret->election_us = (int64_t)r->election_timeout * 1000;
	fill_view_members(c, ret);
	ret->dispute = c->dispute;
	ret->commit_term = trail_term(&r->trail, r->commit_index);
	if (c->frozen) {
		ret->role = ROLE_FOLLOWER;
		ret->leader_id = 0;
	}
}
