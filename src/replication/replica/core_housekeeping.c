/* Connects housekeeping.h to the replica core: proposes its background jobs and exchanges presence
 * announcements between members. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/cursor.h"
#include "replication/replica/core_internal.h"
#include "replication/store/limits.h"
#include "replication/store/objects.h"

enum { JOBS_PER_STEP_MAX = BACKGROUND_JOB_COUNT }; /* enough for all jobs from one sweep */
static_assert((int)HOUSEKEEPING_CLOCK_MAX_MS < (int)LOG_CLOCK_MAX_AHEAD_MS,
              "the log clock must be persisted before it reaches its limit");

static struct housekeeping_view make_housekeeping_view(struct core *c, int64_t now_us)
{
	const struct housekeeping_view v = {
	    .now_us = now_us,
	    .log_ms = core_log_ms(c),
	    .raft = &c->view,
	    .store = c->store,
	    .limits = c->config.limits,
	};

	return v;
}

/* Clear the job's in-flight flag. The result is ignored: if the command had no effect, a later
 * sweep finds the work again. */
static void background_job_done(void *arg, enum status st, const uint8_t *result, size_t len)
{
	bool *in_flight = arg;

	(void)st;
	(void)result;
	(void)len;
	*in_flight = false;
}

/* The session IDs of an in-flight touch command, kept for retry. */
struct touch_batch {
	struct core *core;
	size_t n;
	struct session_id ids[] __attribute__((counted_by(n)));
};

/* If the touch command may have failed, queue its IDs again. Fill at most half a batch, because a
 * full batch would be retried without delay. */
static void on_touch_done(void *arg, enum status st, const uint8_t *result, size_t len)
{
	struct touch_batch *batch = arg;
	struct housekeeping *h = &batch->core->housekeeping;

	background_job_done(&h->in_flight[BACKGROUND_JOB_TOUCH], st, result, len);
	for (size_t i = 0; st != ST_OK && i < batch->n && h->n_touched < TOUCH_BATCH_MAX / 2; i++)
		(void)housekeeping_touch(h, &batch->ids[i],
		                         batch->core->ops.now_us(batch->core->ops.arg));
	free(batch);
}

static struct touch_batch *touch_batch_new(struct core *c)
{
	const size_t bytes = c->housekeeping.n_touched * sizeof c->housekeeping.touched[0];
	struct touch_batch *batch = malloc(sizeof *batch + bytes);

	if (batch == NULL)
		return NULL;
	batch->core = c;
	batch->n = c->housekeeping.n_touched;
	memcpy(batch->ids, c->housekeeping.touched, bytes);
	return batch;
}

static void propose_job(struct core *c, enum background_job job)
{
	struct touch_batch *batch = job == BACKGROUND_JOB_TOUCH ? touch_batch_new(c) : NULL;
	void *arg = batch != NULL ? (void *)batch : &c->housekeeping.in_flight[job];
	core_done_cb done = batch != NULL ? on_touch_done : background_job_done;
	const struct command_header head = {0};
	enum status st;
	AUTO_BUF b = buf_with_limit(COMMAND_MAX);

	housekeeping_encode_job(&c->housekeeping, job, &head, &b);
	st = buf_status(&b);
	if (st == ST_OK)
		st = core_write(c, b.base, b.len, done, arg);
	if (st != ST_OK)
		done(arg, st, NULL, 0);
}

static void announce_presence(struct core *c)
{
	const char *leader = core_leader_name(c);
	struct forward_message f = {.type = FORWARD_PRESENCE, .request_id = c->origin};
	AUTO_BUF b = {0};

	if (leader == NULL)
		return;
	buf_init(&b, sizeof(uint32_t));
	buf_u32(&b, store_max_version(c->store));
	f.bytes = b.base;
	f.len = b.len;
	if (buf_status(&b) == ST_OK)
		core_forward(c, leader, &f, TRAFFIC_NORMAL);
}

/* Log that a member does not support the cluster's state version. That member shuts down when it
 * reaches the upgrade. */
static void log_outdated_member(struct core *c, uint64_t raft_id, uint32_t max_version)
{
	const char *name = core_member_name(c, raft_id);
	struct core_event ev = {.type = CORE_EV_TRACE, .level = 1};

	if (name == NULL || c->outdated_member_id == raft_id)
		return;
	c->outdated_member_id = raft_id;
	buf_reset(&c->event_text);
	buf_printf(
	    &c->event_text,
	    "%s supports state versions up to %u, but this cluster uses version %u: it is rejected "
	    "until it runs the cluster's release or ERLMCP_STATE_VERSION_MAX is unset",
	    name, max_version, store_version(c->store));
	ev.text = buf_text(&c->event_text);
	core_emit(c, &ev);
}

void core_handle_presence(struct core *c, uint64_t raft_id, const struct forward_message *f)
{
	struct cursor cursor = cursor_of(f->bytes, f->len);
	struct presence p = {0};

	/* Ignore any fields that a later release appends after the version. */
	if (f->request_id == 0 || cursor_u32(&cursor, &p.version) != ST_OK)
		return;
	housekeeping_on_presence(&c->housekeeping, &c->view, raft_id, &p,
	                         c->ops.now_us(c->ops.arg));
	if (p.version < store_version(c->store))
		log_outdated_member(c, raft_id, p.version);
}

void core_housekeeping_step(struct core *c, int64_t now_us)
{
	const struct housekeeping_view v = make_housekeeping_view(c, now_us);
	enum background_job job;
	unsigned i;

	if (housekeeping_poll_announce(&c->housekeeping, &v))
		announce_presence(c);
	for (i = 0; i < JOBS_PER_STEP_MAX && housekeeping_next_job(&c->housekeeping, &v, &job); i++)
		propose_job(c, job);
}

void core_touch(struct core *c, const struct session_id *id)
{
	const int64_t now_us = c->ops.now_us(c->ops.arg);

	if (!store_has_ttl(c->store, id) || housekeeping_touch(&c->housekeeping, id, now_us))
		return;
	propose_job(c, BACKGROUND_JOB_TOUCH);
	(void)housekeeping_touch(&c->housekeeping, id, now_us);
}

uint64_t core_origin(const struct core *c)
{
	return c->origin;
}
