/* Entry points of the cluster state machine. This file validates the configuration, dispatches
 * events and advances the submodules in a fixed order. The submodules make the decisions. */
#include "replication/cluster/cluster.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "replication/cluster/admission.h"
#include "replication/cluster/alarm.h"
#include "replication/cluster/bootstrap.h"
#include "replication/cluster/change.h"
#include "replication/cluster/clocks.h"
#include "replication/cluster/conflict.h"
#include "replication/cluster/crash_detector.h"
#include "replication/cluster/detectors.h"
#include "replication/cluster/disks.h"
#include "replication/cluster/growth.h"
#include "replication/cluster/heartbeats.h"
#include "replication/cluster/internal.h"
#include "replication/cluster/lease.h"
#include "replication/cluster/lifecycle.h"
#include "replication/cluster/links.h"
#include "replication/cluster/nonmembers.h"
#include "replication/cluster/refused.h"
#include "replication/cluster/restored.h"
#include "replication/cluster/rounds.h"
#include "replication/cluster/slow_disk.h"
#include "replication/cluster/stalled_disk.h"
#include "replication/cluster/start_rules.h"
#include "replication/cluster/view.h"
#include "replication/cluster/vote_delay.h"
#include "replication/cluster/wire.h"

/* --- Creation and destruction ---------------------------------------------------------------- */

static bool expected_names_valid(const struct cluster_config *config)
{
	bool self = false;

	for (size_t i = 0; i < config->n_expected; i++) {
		if (config->expected[i][0] == '\0')
			return false;
		self |= strcmp(config->expected[i], config->self) == 0;
		for (size_t j = 0; j < i; j++) {
			if (strcmp(config->expected[i], config->expected[j]) == 0)
				return false;
		}
	}
	return self;
}

/* Validate the configuration and identity. Returns an error message, or NULL if they are valid. */
static const char *validate_config(const struct cluster_config *config, const struct identity *id)
{
	if (config->n_expected == 0 || config->n_expected > MEMBERS_MAX)
		return "the number of expected members must be from 1 to 16";
	if (!expected_names_valid(config))
		return "expected members must be distinct and contain this node";
	if (config->quorum_size == 0 || config->quorum_size > QUORUM_SIZE_MAX)
		return "the quorum size must be from 1 to 1000";
	if (config->heartbeat_interval_us <= 0 ||
	    config->detection_us < 2 * config->heartbeat_interval_us)
		return "the detection timeout must be at least two heartbeat intervals";
	if (config->shutdown_delay_us < 0 || config->start_period_us < 0 ||
	    config->lease_guard_us < 0 || config->standby_after_us < 0)
		return "durations must not be negative";
	if (config->promise_max_us <= config->lease_guard_us)
		return "the maximum lease promise must exceed the lease guard";
	if (id->raft_id == 0 || (id->state == IDENTITY_EMPTY) != (id->cluster_id == 0))
		return "the stored node identity is inconsistent";
	if (!start_allows_promise(id, config->promise_max_us))
		return "election timeouts exceed the limit set when this cluster was bootstrapped: "
		       "lower election_ms and election_max_ms, or the setting that they are "
		       "derived from";
	return NULL;
}

static int compare_names(const void *a, const void *b)
{
	return strcmp(a, b);
}

static void init_members(struct cluster *c)
{
	qsort(c->config.expected, c->config.n_expected, sizeof c->config.expected[0],
	      compare_names);
	for (size_t i = 0; i < c->config.n_expected; i++)
		(void)view_add(c, c->config.expected[i], true);
	c->self = (size_t)(view_find(c, c->config.self) - c->members);
	cluster_self(c)->identified = true;
	cluster_self(c)->header.raft_id = c->identity.raft_id;
	c->rows[c->self].edges[c->self].up = true;
}

enum status cluster_new(const struct cluster_config *config, const struct identity *identity,
                        int64_t now_us, struct parse_error *fault, struct cluster **ret)
{
	const char *error = validate_config(config, identity);
	struct cluster *c;

	if (error != NULL) {
		*fault = (struct parse_error){.st = ST_INVALID, .reason = error};
		return ST_INVALID;
	}
	c = calloc(1, sizeof *c);
	if (c == NULL)
		goto err_fault;
	buf_init(&c->scratch, CLUSTER_MESSAGE_MAX);
	/* preallocate so that steps never allocate */
	(void)buf_extend(&c->scratch, CLUSTER_MESSAGE_MAX);
	if (buf_status(&c->scratch) != ST_OK)
		goto err_cluster;
	c->config = *config;
	c->identity = *identity;
	c->started_us = now_us;
	c->now_us = now_us;
	c->state_since_us = now_us;
	c->restarted = identity->state != IDENTITY_EMPTY;
	c->countdown_since_us = -1;
	c->majority_report_us = -1;
	c->better_since_us = -1;
	slow_disk_init(&c->slow_disk);
	init_members(c);
	*ret = c;
	return ST_OK;

err_cluster:
	free(c);
err_fault:
	*fault = (struct parse_error){.st = ST_NOMEM, .reason = "out of memory"};
	return ST_NOMEM;
}

void cluster_free(struct cluster *c)
{
	if (c == NULL)
		return;
	buf_close(&c->scratch);
	free(c);
}

/* --- Messages -------------------------------------------------------------------------------- */

static void clear_foreign_alarms(struct cluster *c, struct member *m)
{
	alarm_clear(c, m, ALARM_FOREIGN);
	alarm_clear(c, m, ALARM_UNRELATED);
}

static void report_foreign_cluster(struct cluster *c, struct member *m)
{
	const uint64_t theirs = m->header.cluster_id;
	const uint64_t ours = c->identity.cluster_id;

	if (identity_same_lineage(theirs, ours))
		alarm_raise(c, m, ALARM_FOREIGN,
		            "%.100s is in cluster %016" PRIx64 ", this node in %016" PRIx64
		            "; `erlmcp-admin cluster resolve %.100s --keep THIS` shows what "
		            "differs, and changes nothing",
		            m->name, theirs, ours, m->name);
	else if (view_is_configured(c->raft, m))
		alarm_raise(c, m, ALARM_UNRELATED,
		            "%.100s is in cluster %016" PRIx64
		            ", which is unrelated to this node's cluster %016" PRIx64
		            ": the member with that name no longer exists. Run `erlmcp-admin "
		            "cluster leave %.100s` and remove it from ERLMCP_SEED_NODES",
		            m->name, theirs, ours, m->name);
	else if (m->expected)
		alarm_raise(c, m, ALARM_UNRELATED,
		            "%.100s is in cluster %016" PRIx64
		            ", which is unrelated to this node's cluster %016" PRIx64
		            ": remove it from this node's ERLMCP_SEED_NODES or, to join that "
		            "cluster, restart this node with an empty data directory",
		            m->name, theirs, ours);
	else
		clear_foreign_alarms(c, m); /* neither a member nor a seed node */
}

/* Record the header of a message from m. Returns false if m belongs to another cluster, in which
 * case the message must be ignored. */
static bool handle_header(struct cluster *c, struct member *m, const struct wire_header *header)
{
	bool foreign = header->cluster_id != 0 && c->identity.cluster_id != 0 &&
	               header->cluster_id != c->identity.cluster_id;

	if (header->raft_id != m->header.raft_id) {
		m->untrusted = false;
		m->disk = (struct peer_disk){0};
		conflict_record(c, m, (struct wire_conflict){0});
		alarm_clear(c, m, ALARM_ROLLED_BACK);
	}
	m->identified = true;
	m->header = *header;
	m->foreign = foreign;
	if (c->identity.state != IDENTITY_EMPTY && header->identity != IDENTITY_EMPTY)
		alarm_clear(c, m, ALARM_EXPECTED); /* both nodes are past bootstrap */
	if (foreign) {
		report_foreign_cluster(c, m);
		return false;
	}
	clear_foreign_alarms(c, m);
	return true;
}

static enum status handle_heartbeat(struct cluster *c, struct member *m, struct cursor *body)
{
	struct wire_heartbeat heartbeat;
	enum status st = wire_get_heartbeat(body, &heartbeat);

	if (st != ST_OK)
		return st;
	/* An echoed timestamp cannot be in the future. */
	if (heartbeat.echo_us > c->now_us)
		return ST_MALFORMED;
	crash_detector_on_heartbeat(c, m, &heartbeat);
	view_on_heartbeat(c, m, &heartbeat);
	conflict_on_heartbeat(c, m, &heartbeat);
	if (conflict_is_fenced(c) || m->conflict.fenced)
		return ST_OK; /* their terms and indexes belong to different histories */
	admission_check_rollback(c, m, &heartbeat);
	lease_handle_heartbeat(c, m, &heartbeat);
	rounds_handle_heartbeat(c, m, &heartbeat);
	return ST_OK;
}

static enum status handle_hello(struct cluster *c, struct member *m, struct cursor *body)
{
	struct wire_hello hello;
	const enum status st = wire_get_hello(body, &hello);

	if (st != ST_OK)
		return st;
	bootstrap_handle_hello(c, m, &hello);
	conflict_record(c, m, hello.conflict);
	return ST_OK;
}

static enum status dispatch_message(struct cluster *c, struct member *m, struct cursor *body)
{
	union {
		struct wire_bootstrap bootstrap;
		struct wire_join join;
		struct wire_outdated outdated;
		struct wire_roster roster;
		struct wire_removed removed;
		struct wire_membership_request request;
	} in;
	enum status st = ST_MALFORMED;

	switch (m->header.type) {
	case WIRE_HEARTBEAT:
		return handle_heartbeat(c, m, body);
	case WIRE_HELLO:
		return handle_hello(c, m, body);
	case WIRE_BOOTSTRAP:
		st = wire_get_bootstrap(body, &in.bootstrap);
		if (st == ST_OK)
			bootstrap_handle_record(c, m, &in.bootstrap);
		break;
	case WIRE_JOIN:
		st = wire_get_join(body, &in.join);
		if (st == ST_OK)
			admission_handle_join(c, m, &in.join);
		break;
	case WIRE_OUTDATED:
		st = wire_get_outdated(body, &in.outdated);
		if (st == ST_OK && !conflict_is_fenced(c))
			admission_handle_outdated(c, m, &in.outdated);
		break;
	case WIRE_ROSTER:
		st = wire_get_roster(body, &in.roster);
		if (st == ST_OK)
			nonmembers_handle_roster(c, m, &in.roster);
		break;
	case WIRE_REMOVED:
		st = wire_get_removed(body, &in.removed);
		if (st == ST_OK && !conflict_is_fenced(c))
			nonmembers_handle_removed(c, m, &in.removed);
		break;
	case WIRE_MEMBERSHIP_REQUEST:
		st = wire_get_membership_request(body, &in.request);
		if (st == ST_OK)
			change_handle_membership_request(c, m, &in.request);
		break;
	case WIRE_ENDPOINTS:
	case WIRE_PROCESS_EXIT:
		return crash_detector_on_message(c, m, body);
	}
	return st;
}

static void handle_message(struct cluster *c, struct member *m, const struct cluster_event *ev)
{
	struct cursor in = cursor_of(ev->bytes, ev->len);
	struct wire_header header;
	enum status st;

	if (!m->linked || ev->epoch != m->epoch)
		return;
	st = wire_get_header(&in, &header);
	if (st == ST_OK && handle_header(c, m, &header))
		st = dispatch_message(c, m, &in);
	if (st == ST_UNSUPPORTED)
		alarm_raise(c, m, ALARM_MALFORMED,
		            "ignoring %.100s: it uses cluster protocol version %u, but this node "
		            "requires version %d; run the same release on all nodes",
		            m->name, (unsigned)ev->bytes[0], WIRE_VERSION);
	else if (st != ST_OK)
		alarm_raise(c, m, ALARM_MALFORMED,
		            "%.100s sent a message of %zu bytes that cannot be decoded", m->name,
		            ev->len);
}

/* --- Event processing ------------------------------------------------------------------------ */

/* Detect that this process was stopped, suspended or starved of CPU time. It received no heartbeats
 * during the pause, even from healthy peers. */
static void detect_pause(struct cluster *c, int64_t now_us)
{
	struct cluster_action *action;

	if (c->run == 0 || now_us - c->now_us < PAUSE_THRESHOLD_US)
		return;
	c->paused_us = now_us - c->now_us;
	c->resumed_us = now_us;
	c->countdown_paused_us += c->paused_us - PAUSE_THRESHOLD_US;
	action = outbox_add(&c->out, CLUSTER_PAUSED);
	action->span_us = c->paused_us;
}

static void begin_step(struct cluster *c, const struct cluster_event *ev)
{
	assert(ev->raft != NULL && ev->now_us > 0);
	outbox_reset(&c->out);
	detect_pause(c, ev->now_us);
	c->raft = ev->raft;
	c->now_us = ev->now_us > c->now_us ? ev->now_us : c->now_us;
	c->wall_us = ev->wall_us > 0 ? ev->wall_us : 0;
	c->random = ev->random;
	if (c->run == 0)
		c->run = ev->random | 1;
	nonmembers_expire(c);
	if (!ev->raft->started)
		return;
	c->term = ev->raft->term;
	if (!c->has_initial_stored) {
		c->initial_stored = ev->raft->last_stored;
		c->raft_started_us = c->now_us;
	}
	c->has_initial_stored = true;
	c->sole_voter = ev->raft->n_voters == 1 && view_is_voter(c, ev->raft, cluster_self(c));
	restored_count_seeds(c);
	/* Once a leadership transfer starts, the lease must not be renewed in this term. */
	if (ev->raft->role == ROLE_LEADER && ev->raft->transferring)
		cluster_release_lease(c);
	nonmembers_sync_config(c);
}

static void handle_link_event(struct cluster *c, struct member *m, const struct cluster_event *ev)
{
	switch (ev->type) {
	case CLUSTER_LINK_UP:
		view_link_up(c, m, ev->epoch);
		refused_record(c, m, REFUSAL_NONE);
		break;
	case CLUSTER_LIVENESS_UP:
		crash_detector_on_connect(c, m, ev->epoch, &ev->ends);
		return;
	case CLUSTER_PEER_STALLED:
		/* A proxy responds during a partition too. */
		if (!crash_detector_is_proxied(m))
			m->connected_us = c->now_us;
		return;
	case CLUSTER_PEER_EXITED:
		crash_detector_on_close(c, m, ev->epoch);
		return;
	default:
		view_link_down(c, m, ev->epoch);
	}
	if (!m->linked)
		alarm_clear(c, m, ALARM_EXPECTED);
	if (!m->foreign)
		clear_foreign_alarms(c, m);
	alarm_clear(c, m, ALARM_MALFORMED);
}

static void handle_event(struct cluster *c, const struct cluster_event *ev)
{
	struct member *m;

	if (ev->type == CLUSTER_TICK)
		return;
	m = view_find_mutable(c, ev->peer);
	if (ev->type == CLUSTER_UNKNOWN_PEER) {
		if (m == NULL)
			nonmembers_add(c, ev->peer);
		return;
	}
	if (m == NULL || is_self(c, m))
		return; /* ignore nodes that are neither expected nor configured */
	if (ev->type == CLUSTER_REFUSED) {
		refused_record(c, m, ev->refusal);
		return;
	}
	if (ev->type == CLUSTER_MESSAGE) {
		handle_message(c, m, ev);
		return;
	}
	handle_link_event(c, m, ev);
}

static void finish_step(struct cluster *c, struct cluster_actions *ret)
{
	c->raft = NULL;
	ret->items = c->out.items;
	ret->n = c->out.n;
}

void cluster_step(struct cluster *c, const struct cluster_event *ev, struct cluster_actions *ret)
{
	begin_step(c, ev);
	if (c->state != CLUSTER_STOPPED)
		handle_event(c, ev);
	if (c->state != CLUSTER_STOPPED) {
		view_update_reachability(c);
		growth_advance(c);
		crash_detector_advance(c);
		conflict_advance(c);
		nonmembers_advance(c);
		bootstrap_advance(c);
		rounds_confirm(c);
		rounds_hedge(c);
		lifecycle_advance(c);
	}
	if (c->state != CLUSTER_STOPPED) {
		admission_advance(c);
		vote_delay_advance(c);
		change_advance(c);
		detectors_compare(c);
		links_update_alarms(c);
		detectors_maybe_transfer(c);
		disks_advance(c);
		stalled_disk_check(c);
		clocks_advance(c);
		refused_update_alarms(c);
		heartbeats_send(c);
	}
	finish_step(c, ret);
}

enum status cluster_start_round(struct cluster *c, const struct cluster_event *ev, uint64_t *round,
                                struct cluster_actions *ret)
{
	const struct raft_view *raft = ev->raft;

	if (!raft->started || raft->role != ROLE_LEADER)
		return ST_NOT_LEADER;
	if (c->state == CLUSTER_STOPPED || lease_end_us(c, raft) <= ev->now_us)
		return ST_FENCED;
	begin_step(c, ev);
	rounds_hedge(c);
	rounds_start(c);
	rounds_confirm(c);
	heartbeats_send(c);
	*round = c->round;
	finish_step(c, ret);
	return ST_OK;
}

enum status cluster_bootstrap(struct cluster *c, const struct cluster_event *ev,
                              const char names[][NODE_NAME_MAX], size_t n,
                              char text[CHANGE_TEXT_MAX], struct cluster_actions *ret)
{
	enum status st;

	begin_step(c, ev);
	st = bootstrap_with_members(c, names, n, text);
	finish_step(c, ret);
	return st;
}

void cluster_reset_view(struct cluster *c, const struct cluster_event *ev,
                        struct cluster_actions *ret)
{
	begin_step(c, ev);
	if (c->state != CLUSTER_STOPPED) {
		nonmembers_drop_disconnected(c);
		view_reset(c);
		heartbeats_schedule_all(c);
		heartbeats_send(c);
	}
	finish_step(c, ret);
}

int64_t cluster_deadline_us(const struct cluster *c)
{
	int64_t deadline = lifecycle_deadline_us(c);
	int64_t heartbeats = heartbeats_deadline_us(c);
	int64_t detection = view_deadline_us(c);

	deadline = heartbeats < deadline ? heartbeats : deadline;
	return detection < deadline ? detection : deadline;
}

bool cluster_may_serve(const struct cluster *c, const struct raft_view *raft, int64_t now_us)
{
	return (c->state == CLUSTER_SERVING || c->state == CLUSTER_DEGRADED) &&
	       lease_confirmed_until_us(c, raft) > now_us;
}

bool cluster_may_change_members(const struct cluster *c, const struct raft_view *raft,
                                int64_t now_us)
{
	return c->state != CLUSTER_STOPPED && !conflict_is_fenced(c) &&
	       growth_may_change_members(c, raft, now_us);
}

bool cluster_must_abstain(const struct cluster *c, int64_t now_us)
{
	int64_t promise_us = (int64_t)c->identity.promise_max_ms * 1000;

	return c->restarted && !c->sole_voter && now_us < c->started_us + promise_us;
}

uint64_t cluster_run_id(const struct cluster *c)
{
	return c->run;
}

static const struct member *find_run(const struct cluster *c, uint64_t run_id)
{
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (m->identified && m->header.run_id == run_id)
			return m;
	}
	return NULL;
}

enum run_liveness cluster_run_liveness(const struct cluster *c, uint64_t run_id, int64_t now_us,
                                       int64_t grace_us)
{
	const struct member *m = find_run(c, run_id);

	if (run_id == c->run)
		return RUN_ALIVE;
	if (m == NULL)
		return RUN_DEAD;
	if (m->alive && m->conflict.fenced)
		return now_us - m->conflict_us >= grace_us ? RUN_DEAD : RUN_SUSPECT;
	if (m->alive && stalled_disk_blocks_apply(m, now_us - PROCESS_TIMEOUT_US))
		return RUN_DEAD;
	if (m->alive)
		return stalled_disk_blocks_apply(m, now_us) ? RUN_SUSPECT : RUN_ALIVE;
	return view_is_dead(c, m) || now_us - m->last_contact_us >= grace_us ? RUN_DEAD
	                                                                     : RUN_SUSPECT;
}

bool cluster_run_may_be_unheard(const struct cluster *c, const struct raft_view *raft,
                                uint64_t run_id)
{
	if (run_id == 0 || run_id == c->run || find_run(c, run_id) != NULL)
		return false;
	return !view_all_reachable(c, raft);
}

const struct identity *cluster_identity(const struct cluster *c)
{
	return &c->identity;
}

bool cluster_mark_log_nonempty(struct cluster *c)
{
	if (c->identity.log_written || c->identity.state == IDENTITY_EMPTY)
		return false;
	c->identity.log_written = true;
	return true;
}

enum cluster_state cluster_state(const struct cluster *c)
{
	return c->state;
}

int64_t cluster_election_possible_us(const struct cluster *c, const struct raft_view *raft)
{
	const int64_t abstention_us = (int64_t)c->identity.promise_max_ms * 1000;
	const int64_t limit_us = c->state_since_us + abstention_us;
	int64_t possible_us = c->state_since_us;

	/* Both ends of a link started before the link was established. */
	for (size_t i = 0; i < c->n_members; i++) {
		const struct member *m = &c->members[i];

		if (!is_self(c, m) && view_mutually_reachable(c, m) && view_is_voter(c, raft, m) &&
		    m->linked_us + abstention_us > possible_us)
			possible_us = m->linked_us + abstention_us;
	}
	return possible_us < limit_us ? possible_us : limit_us;
}

int64_t cluster_state_since_us(const struct cluster *c)
{
	return c->state_since_us;
}
