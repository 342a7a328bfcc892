/* Schedules and runs consistency checks and scrubs of this node's memory.
 *
 *   idle -> checkpointing        on an operator or peer request, a timer or a healed partition
 *   checkpointing -> collecting  when the digest checkpoint is applied
 *   collecting -> inspecting     when all members have reported, or on timeout
 *   inspecting -> idle           when the divergent buckets have been compared
 *
 * core_divergence.c acts on the differences found. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/backoff.h"
#include "replication/replica/core_internal.h"
#include "replication/store/command.h"

enum {
	/* covers a scrub (2 s per million objects) and disk lag */
	REPORT_TIMEOUT_US = 30000000,
	INSPECT_TIMEOUT_US = 1000000,   /* one round trip for a bucket's objects */
	CHECK_RETRY_MIN_US = 3000000,   /* a corrupt node's first retry; longer than a check */
	CHECK_RETRY_MAX_US = 300000000, /* upper bound on the exponential backoff */
	HEAL_CHECK_DELAY_US = 3000000,  /* lets members catch up after a partition heals */
	SCRUB_STEP_US = 1000,           /* pause between scrub steps, to let other work run */
	SCRUB_STEP_OBJECTS = 1024,      /* objects per step; takes at most 1 ms */
	CHECK_REPORT_MAX = 16384,       /* fits all bucket digests and the corrupt objects */
	OBJECTS_REPLY_MAX = 512 * 1024  /* fits the object digests of one bucket */
};

void core_consistency_send(struct core *c, const char *peer, struct buf *b)
{
	if (buf_status(b) == ST_OK)
		core_send(c, peer, CHANNEL_CONSISTENCY, TRAFFIC_NORMAL, b->base, b->len);
	buf_close(b);
}

void core_checkpoint_to_state(const struct core *c, uint64_t index, uint64_t digest,
                              uint64_t *ret_index, uint64_t *ret_digest)
{
	const struct digest_checkpoint *mark = store_find_checkpoint(c->store, index);

	*ret_index = mark == NULL ? index : mark->state_index;
	*ret_digest = mark == NULL || mark->digest != digest ? digest : mark->state_digest;
}

/* --- Responder ------------------------------------------------------------------------------- */

static void handle_report_request(struct core *c, const char *peer,
                                  const struct consistency_message *m)
{
	struct core_consistency *state = &c->consistency;

	for (size_t i = 0; i < CONSISTENCY_REQUESTS_MAX; i++) {
		struct consistency_request *request = &state->requests[i];

		if (request->used && strcmp(request->peer, peer) != 0)
			continue;
		*request = (struct consistency_request){
		    .used = true, .round = m->round, .index = m->index};
		memcpy(request->peer, peer, strlen(peer) + 1);
		request->deadline_us = c->ops.now_us(c->ops.arg) + REPORT_TIMEOUT_US;
		scrub_begin(&state->fast_scrub);
		state->fast_scrub_us = 0;
		c->dirty = true;
		return;
	}
}

static void handle_report(struct core *c, const char *name, const struct consistency_message *m)
{
	struct consistency_check *check = c->consistency.check;

	if (check != NULL && c->consistency.stage == CONSISTENCY_COLLECTING &&
	    consistency_check_add_report(check, name, m) == ST_OK)
		c->dirty = true;
}

static void send_report(struct core *c, struct consistency_request *request)
{
	const struct scrub *s = &c->consistency.fast_scrub;
	struct consistency_message m = {.round = request->round,
	                                .index = request->index,
	                                .sessions = store_session_count(c->store),
	                                .n_corrupt_buckets = s->corrupt_buckets < STORE_BUCKETS
	                                                         ? s->corrupt_buckets
	                                                         : STORE_BUCKETS};
	struct buf b = buf_with_limit(CHECK_REPORT_MAX);

	request->used = false;
	consistency_encode_report(&b, &m, s->found, s->n_found,
	                          store_find_checkpoint(c->store, request->index));
	if (request->peer[0] != '\0') {
		core_consistency_send(c, request->peer, &b);
		return;
	}
	if (buf_status(&b) == ST_OK && consistency_decode(b.base, b.len, &m) == ST_OK)
		handle_report(c, c->config.cluster.self, &m);
	buf_close(&b);
}

static void send_ready_reports(struct core *c, int64_t now_us)
{
	struct core_consistency *state = &c->consistency;

	for (size_t i = 0; i < CONSISTENCY_REQUESTS_MAX; i++) {
		struct consistency_request *request = &state->requests[i];

		if (request->used && now_us >= request->deadline_us)
			request->used = false;
		if (request->used && state->fast_scrub.remaining == 0 &&
		    store_index(c->store) >= request->index)
			send_report(c, request);
	}
}

/* The object digests of one bucket, collected for a reply. */
struct object_list {
	struct object_digests *items;
	size_t n;
};

static void collect_object(void *arg, const struct object_digests *o)
{
	struct object_list *list = arg;

	if (list->n < CONSISTENCY_OBJECTS_MAX)
		list->items[list->n++] = *o;
}

static void send_objects(struct core *c, const char *peer,
                         const struct consistency_message *request)
{
	struct consistency_message m = {.round = request->round,
	                                .bucket = request->bucket,
	                                .index = store_index(c->store),
	                                .digest = store_bucket_digest(c->store, request->bucket)};
	struct object_list list = {0};
	enum status st = ST_NOT_FOUND;
	struct buf b = buf_with_limit(OBJECTS_REPLY_MAX);

	list.items = malloc(CONSISTENCY_OBJECTS_MAX * sizeof *list.items);
	if (list.items == NULL)
		return;
	store_bucket_visit(c->store, request->bucket, collect_object, &list);
	consistency_encode_objects(&b, &m, list.items, list.n);
	free(list.items);
	if (peer[0] != '\0') {
		core_consistency_send(c, peer, &b);
		return;
	}
	if (buf_status(&b) == ST_OK && consistency_decode(b.base, b.len, &m) == ST_OK)
		st =
		    consistency_check_add_objects(c->consistency.check, c->config.cluster.self, &m);
	(void)st; /* if out of memory, the bucket is reported without its objects */
	buf_close(&b);
}

/* --- Initiator ------------------------------------------------------------------------------- */

static void raise_divergence_alarm(struct core *c, const struct consistency_check *check)
{
	buf_reset(&c->event_text);
	buf_printf(&c->event_text,
	           "%s: at index %" PRIu64 ", %u buckets:", alarm_title(ALARM_DIVERGENCE),
	           check->index, check->differing);
	for (size_t i = 0; i < check->n; i++) {
		if (check->nodes[i].outcome > CONSISTENCY_EQUAL)
			buf_printf(&c->event_text, " %s %s%s;", check->nodes[i].name,
			           consistency_outcome_name(check->nodes[i].outcome),
			           check->nodes[i].resync_requested ? " and will resync" : "");
	}
	if (check->majority)
		buf_printf(&c->event_text, " %zu voters agree", check->agreeing);
	else
		buf_printf(&c->event_text, " no majority agrees, so no member will be resynced");
	core_set_alarm(c, ALARM_DIVERGENCE, true, buf_text(&c->event_text));
}

static void record_check_result(struct core *c, struct consistency_check *check)
{
	struct core_consistency *state = &c->consistency;
	size_t n_divergent = 0;

	for (size_t i = 0; i < check->n; i++)
		n_divergent += check->nodes[i].outcome > CONSISTENCY_EQUAL;
	state->stats.checks++;
	core_checkpoint_to_state(
	    c, check->index,
	    check->reference == SIZE_MAX ? 0 : check->nodes[check->reference].digest,
	    &state->stats.index, &state->stats.digest);
	state->stats.equal = check->equal;
	state->stats.mismatches += !check->equal;
	if (!check->equal && (n_divergent != state->n_divergent || check->majority))
		raise_divergence_alarm(c, check);
	if (n_divergent == 0 && state->n_divergent > 0)
		core_set_alarm(c, ALARM_DIVERGENCE, false, alarm_title(ALARM_DIVERGENCE));
	state->n_divergent = n_divergent;
}

/* Invoke the callbacks waiting for the check. The list is copied first because a callback may start
 * another check. */
static void notify_waiters(struct core *c, enum status st, const struct consistency_check *check)
{
	struct consistency_waiter waiters[CONSISTENCY_WAITERS_MAX];
	const size_t n = c->consistency.n_waiters;

	memcpy(waiters, c->consistency.waiters, n * sizeof waiters[0]);
	c->consistency.n_waiters = 0;
	for (size_t i = 0; i < n; i++)
		waiters[i].cb(waiters[i].arg, st, check);
}

static void finish_check(struct core *c, enum status st)
{
	struct core_consistency *state = &c->consistency;
	struct consistency_check *check = state->check;

	state->stage = CONSISTENCY_IDLE;
	state->check = NULL;
	state->next_check_us = c->ops.now_us(c->ops.arg) + c->config.consistency_interval_us;
	state->heal_check_us = INT64_MAX;
	if (st == ST_OK) {
		core_send_check_result(c, check);
		record_check_result(c, check);
	} else {
		state->stats.failed++;
	}
	notify_waiters(c, st, st == ST_OK ? check : NULL);
	consistency_check_free(check);
}

static void request_objects(struct core *c, unsigned bucket)
{
	struct consistency_check *check = c->consistency.check;
	struct consistency_message m = {.round = check->number, .bucket = bucket};

	for (size_t i = 0; i < check->n; i++) {
		struct buf b = buf_with_limit(CHECK_REPORT_MAX);

		if (check->nodes[i].buckets == NULL)
			continue;
		if (check->nodes[i].self) {
			send_objects(c, "", &m);
			continue;
		}
		consistency_encode_get_objects(&b, check->number, bucket);
		core_consistency_send(c, check->nodes[i].name, &b);
	}
	c->consistency.deadline_us = c->ops.now_us(c->ops.arg) + INSPECT_TIMEOUT_US;
}

static bool all_objects_received(const struct consistency_check *check)
{
	for (size_t i = 0; i < check->n; i++) {
		if (check->nodes[i].buckets != NULL && check->nodes[i].objects == NULL)
			return false;
	}
	return true;
}

/* Stop waiting for members that have disconnected or have a new incarnation, since they will not
 * reply. */
static void skip_disconnected_members(struct core *c, struct consistency_check *check)
{
	for (size_t i = 0; i < check->n; i++) {
		struct consistency_node *node = &check->nodes[i];

		if (node->outcome == CONSISTENCY_WAITING && !node->self &&
		    cluster_peer_id(c->cluster, node->name) != node->raft_id)
			node->outcome = CONSISTENCY_NO_REPLY;
	}
}

static void advance_check(struct core *c, int64_t now_us)
{
	struct core_consistency *state = &c->consistency;
	struct consistency_check *check = state->check;

	skip_disconnected_members(c, check);
	if (state->stage == CONSISTENCY_COLLECTING &&
	    (!consistency_check_is_waiting(check) || now_us >= state->deadline_us)) {
		consistency_check_evaluate(check);
		state->bucket_cursor = 0;
		state->stage = CONSISTENCY_INSPECTING;
		if (check->n_buckets > 0)
			request_objects(c, check->buckets[0]);
	} else if (state->stage == CONSISTENCY_INSPECTING &&
	           state->bucket_cursor < check->n_buckets &&
	           (all_objects_received(check) || now_us >= state->deadline_us)) {
		consistency_check_compare_bucket(check, check->buckets[state->bucket_cursor++]);
		if (state->bucket_cursor < check->n_buckets)
			request_objects(c, check->buckets[state->bucket_cursor]);
	}
	if (state->stage == CONSISTENCY_INSPECTING && state->bucket_cursor == check->n_buckets)
		finish_check(c, ST_OK);
}

static void request_report(struct core *c, const struct raft_member *member,
                           const struct cluster_status *status)
{
	struct consistency_check *check = c->consistency.check;
	const struct member_status *m = cluster_status_find(status, member->name);
	const bool self = member->id == c->view.self_id;
	const struct consistency_message request = {.round = check->number, .index = check->index};
	struct consistency_node *node;
	struct buf b = buf_with_limit(CHECK_REPORT_MAX);

	if (member->spare || consistency_check_find_node(check, member->name) != NULL)
		return;
	node = consistency_check_add_node(
	    check, member->name,
	    self || (m != NULL && m->reachable && m->sees_local_node && m->raft_id == member->id));
	node->raft_id = member->id;
	node->self = self;
	node->voter = member->voter;
	if (self) {
		handle_report_request(c, "", &request);
	} else if (node->outcome == CONSISTENCY_WAITING) {
		consistency_encode_get_report(&b, check->number, check->index);
		core_consistency_send(c, node->name, &b);
	}
}

static void on_checkpoint_applied(void *arg, enum status st, const uint8_t *result, size_t len)
{
	struct core *c = arg;
	struct core_consistency *state = &c->consistency;
	struct cluster_status *status = NULL;
	struct raft_view *raft = NULL;
	struct store_reply reply;

	if (st == ST_OK)
		st = store_result_decode(result, len, &reply);
	if (st == ST_OK)
		st = store_result_status(reply.result);
	if (st == ST_OK) {
		status = malloc(sizeof *status);
		raft = malloc(sizeof *raft);
		st = status == NULL || raft == NULL ? ST_NOMEM : ST_OK;
	}
	if (st == ST_OK) {
		core_status(c, status, raft);
		state->stage = CONSISTENCY_COLLECTING;
		state->check->index = reply.revision;
		state->deadline_us = c->ops.now_us(c->ops.arg) + REPORT_TIMEOUT_US;
		for (size_t i = 0; i < c->view.n_members; i++)
			request_report(c, &c->view.members[i], status);
	}
	free(status);
	free(raft);
	if (st != ST_OK)
		finish_check(c, st);
}

static void start_check(struct core *c)
{
	const struct command_header header = {0};
	enum status st;
	AUTO_BUF b = buf_with_limit(COMMAND_MAX);

	c->consistency.stage = CONSISTENCY_CHECKPOINTING;
	command_checkpoint(&b, &header);
	st = buf_status(&b);
	if (st == ST_OK)
		st = core_write(c, b.base, b.len, on_checkpoint_applied, c);
	if (st != ST_OK)
		finish_check(c, st);
}

void core_check_consistency(struct core *c, core_consistency_cb cb, void *arg)
{
	struct core_consistency *state = &c->consistency;
	struct consistency_check *new_check = NULL;
	enum status st = ST_OK;

	if (state->stage == CONSISTENCY_IDLE)
		new_check = consistency_check_new(++state->last_round);
	if (c->closing)
		st = ST_CLOSED;
	else if (state->n_waiters == CONSISTENCY_WAITERS_MAX)
		st = ST_BUSY;
	else if (state->stage == CONSISTENCY_IDLE && new_check == NULL)
		st = ST_NOMEM;
	if (st != ST_OK) {
		consistency_check_free(new_check);
		if (cb != NULL)
			cb(arg, st, NULL);
		return;
	}
	if (cb != NULL)
		state->waiters[state->n_waiters++] = (struct consistency_waiter){cb, arg};
	if (new_check == NULL)
		return; /* share the result of the check in progress */
	state->check = new_check;
	start_check(c);
}

/* --- Messages ------------------------------------------------------------------------ */

void core_consistency_receive(struct core *c, const char *peer, const uint8_t *bytes, size_t len)
{
	struct consistency_message m;
	enum status st = ST_OK;

	if (!c->started || consistency_decode(bytes, len, &m) != ST_OK)
		return; /* ignore unsupported or malformed messages */
	switch (m.type) {
	case CONSISTENCY_MSG_GET_REPORT:
		handle_report_request(c, peer, &m);
		break;
	case CONSISTENCY_MSG_REPORT:
		handle_report(c, peer, &m);
		break;
	case CONSISTENCY_MSG_GET_OBJECTS:
		send_objects(c, peer, &m);
		break;
	case CONSISTENCY_MSG_OBJECTS:
		if (c->consistency.stage == CONSISTENCY_INSPECTING &&
		    c->consistency.bucket_cursor < c->consistency.check->n_buckets &&
		    c->consistency.check->buckets[c->consistency.bucket_cursor] == m.bucket)
			st = consistency_check_add_objects(c->consistency.check, peer, &m);
		c->dirty = st == ST_OK || c->dirty;
		break;
	case CONSISTENCY_MSG_RESULT:
		core_handle_check_result(c, &m);
		break;
	case CONSISTENCY_MSG_START_CHECK:
		if (c->consistency.stage == CONSISTENCY_IDLE)
			core_check_consistency(c, NULL, NULL);
		break;
	case CONSISTENCY_MSG_GET_PROGRESS:
		core_send_progress(c, peer, m.round);
		break;
	default:
		core_handle_progress(c, peer, &m);
		break;
	}
}

/* --- Timers ---------------------------------------------------------------------------------- */

static void request_check_from_peer(struct core *c, int64_t now_us)
{
	struct core_consistency *state = &c->consistency;
	const size_t n = c->view.n_members;
	struct buf b;

	state->backoff_us = backoff_next(state->backoff_us, CHECK_RETRY_MIN_US, CHECK_RETRY_MAX_US);
	state->next_request_us = now_us + state->backoff_us;
	for (size_t i = 0; i < n; i++) {
		const struct raft_member *member = &c->view.members[state->next_peer++ % n];

		if (member->id == c->view.self_id || cluster_peer_id(c->cluster, member->name) == 0)
			continue;
		buf_init(&b, CHECK_REPORT_MAX);
		consistency_encode_start_check(&b, ++state->last_round);
		core_consistency_send(c, member->name, &b);
		return;
	}
}

static void advance_scrubs(struct core *c, int64_t now_us)
{
	struct core_consistency *state = &c->consistency;

	if (state->fast_scrub.remaining > 0 && now_us >= state->fast_scrub_us) {
		state->fast_scrub_us = now_us + SCRUB_STEP_US;
		(void)scrub_step(&state->fast_scrub, c->store, SCRUB_STEP_OBJECTS);
		if (state->fast_scrub.corrupt_buckets > 0)
			core_handle_corruption(c, &state->fast_scrub);
	}
	if (c->config.scrub_period_us == 0 || now_us < state->slow_scrub_us)
		return;
	state->slow_scrub_us = now_us + c->config.scrub_period_us / STORE_BUCKETS;
	if (state->slow_scrub.remaining == 0)
		scrub_begin(&state->slow_scrub);
	(void)scrub_step(&state->slow_scrub, c->store, 1);
	if (state->slow_scrub.corrupt_buckets > 0)
		core_handle_corruption(c, &state->slow_scrub);
}

/* Return true if this node is the leader and an automatic consistency check is due. */
static bool is_check_due(const struct core *c, int64_t now_us)
{
	const struct core_consistency *state = &c->consistency;

	return c->config.consistency_interval_us > 0 && state->stage == CONSISTENCY_IDLE &&
	       c->view.role == ROLE_LEADER && c->view.term_committed &&
	       (now_us >= state->next_check_us || now_us >= state->heal_check_us);
}

void core_consistency_step(struct core *c, int64_t now_us)
{
	struct core_consistency *state = &c->consistency;

	if (state->next_check_us == 0) {
		state->next_check_us = now_us + c->config.consistency_interval_us;
		state->heal_check_us = INT64_MAX;
	}
	advance_scrubs(c, now_us);
	send_ready_reports(c, now_us);
	if (is_check_due(c, now_us)) {
		state->next_check_us = now_us + c->config.consistency_interval_us;
		state->heal_check_us = INT64_MAX;
		core_check_consistency(c, NULL, NULL);
	}
	if (state->stage >= CONSISTENCY_COLLECTING)
		advance_check(c, now_us);
	if (state->stats.corrupt && !state->resetting && now_us >= state->next_request_us)
		request_check_from_peer(c, now_us);
	core_resync_step(c, now_us);
}

int64_t core_consistency_deadline_us(const struct core *c)
{
	const struct core_consistency *state = &c->consistency;
	const int64_t resync_deadline = core_resync_deadline_us(c);
	int64_t deadline = core_sync_deadline_us(c);

	if (resync_deadline < deadline)
		deadline = resync_deadline;
	if (state->fast_scrub.remaining > 0 && state->fast_scrub_us < deadline)
		deadline = state->fast_scrub_us;
	if (c->config.scrub_period_us > 0 && state->slow_scrub_us < deadline)
		deadline = state->slow_scrub_us;
	if (state->stage >= CONSISTENCY_COLLECTING && state->deadline_us < deadline)
		deadline = state->deadline_us;
	if (state->stats.corrupt && !state->resetting && state->next_request_us < deadline)
		deadline = state->next_request_us;
	if (is_check_due(c, INT64_MAX)) {
		deadline = state->next_check_us < deadline ? state->next_check_us : deadline;
		deadline = state->heal_check_us < deadline ? state->heal_check_us : deadline;
	}
	return deadline;
}

void core_consistency_on_peer_up(struct core *c)
{
	c->consistency.heal_check_us = c->ops.now_us(c->ops.arg) + HEAL_CHECK_DELAY_US;
}

void core_consistency_stats(const struct core *c, struct consistency_stats *ret)
{
	*ret = c->consistency.stats;
	ret->scrub_passes = c->consistency.slow_scrub.sweeps + c->consistency.fast_scrub.sweeps;
	ret->objects_scrubbed =
	    c->consistency.slow_scrub.objects_checked + c->consistency.fast_scrub.objects_checked;
}

void core_consistency_close(struct core *c)
{
	notify_waiters(c, ST_CLOSED, NULL);
	core_resync_close(c);
	core_sync_close(c);
}

void core_consistency_free(struct core *c)
{
	consistency_check_free(c->consistency.check);
	free(c->consistency.poll);
	c->consistency.check = NULL;
	c->consistency.poll = NULL;
}
