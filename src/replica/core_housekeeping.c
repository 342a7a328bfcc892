/* Connects housekeeping.h to the replica core: proposes its background jobs and exchanges presence
 * announcements between members. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/cursor.h"
#include "replica/core_internal.h"
#include "store/limits.h"
#include "store/objects.h"

enum { BACKGROUND_JOBS_A_TURN = BACKGROUND_JOBS }; /* enough for all jobs from one sweep */
static_assert((int)HOUSEKEEPING_TIME_MS < (int)LOG_CLOCK_AHEAD_MS,
              "the time is written before it waits");

static struct housekeeping_view housekeeping_view(struct core *c, int64_t now_us)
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
	bool *under_way = arg;

	(void)st;
	(void)result;
	(void)len;
	*under_way = false;
}

/* The session IDs of an in-flight touch command, kept for retry. */
struct uses {
	struct core *core;
	size_t n;
	struct session_id ids[];
};

/* If the touch command may have failed, queue its IDs again. Fill at most half a batch, because a
 * full batch would be retried without delay. */
static void uses_told(void *arg, enum status st, const uint8_t *result, size_t len)
{
	struct uses *u = arg;
	struct housekeeping *h = &u->core->housekeeping;

	background_job_done(&h->under_way[BACKGROUND_JOB_TOUCH], st, result, len);
	for (size_t i = 0; st != ST_OK && i < u->n && h->n_used < TOUCH_MAX / 2; i++)
		(void)housekeeping_use(h, &u->ids[i], u->core->ops.now_us(u->core->ops.arg));
	free(u);
}

static struct uses *uses_of(struct core *c)
{
	const size_t bytes = c->housekeeping.n_used * sizeof c->housekeeping.used[0];
	struct uses *u = malloc(sizeof *u + bytes);

	if (u == NULL)
		return NULL;
	u->core = c;
	u->n = c->housekeeping.n_used;
	memcpy(u->ids, c->housekeeping.used, bytes);
	return u;
}

static void propose(struct core *c, enum background_job background_job)
{
	struct uses *uses = background_job == BACKGROUND_JOB_TOUCH ? uses_of(c) : NULL;
	void *arg = uses != NULL ? (void *)uses : &c->housekeeping.under_way[background_job];
	core_done_cb done = uses != NULL ? uses_told : background_job_done;
	const struct command_head head = {0};
	enum status st;
	struct buf b;

	buf_init(&b, COMMAND_MAX);
	housekeeping_command(&c->housekeeping, background_job, &head, &b);
	st = buf_status(&b);
	if (st == ST_OK)
		st = core_write(c, b.base, b.len, done, arg);
	if (st != ST_OK)
		done(arg, st, NULL, 0);
	buf_close(&b);
}

static void tell_leader(struct core *c)
{
	const char *leader = core_leader_name(c);
	struct forward f = {.type = FORWARD_PRESENT, .request = c->origin};
	struct buf b;

	if (leader == NULL)
		return;
	buf_init(&b, sizeof(uint32_t));
	buf_u32(&b, store_newest(c->store));
	f.bytes = b.base;
	f.len = b.len;
	if (buf_status(&b) == ST_OK)
		core_forward(c, leader, &f, TRAFFIC_NORMAL);
	buf_close(&b);
}

/* Log that a member does not support the cluster's state version. That member shuts down when it
 * reaches the upgrade. */
static void tell_too_old(struct core *c, uint64_t raft_id, uint32_t takes)
{
	const char *name = core_member_name(c, raft_id);
	struct core_event ev = {.type = CORE_TRACE, .level = 1};

	if (name == NULL || c->too_old == raft_id)
		return;
	c->too_old = raft_id;
	buf_reset(&c->note);
	buf_printf(&c->note,
	           "%s takes the state up to version %u, this cluster's has version %u: it is "
	           "refused until the members' release is installed there, or "
	           "ERLMCP_STATE_VERSION_MAX removed",
	           name, takes, store_version(c->store));
	ev.text = buf_text(&c->note);
	core_emit(c, &ev);
}

void core_take_present(struct core *c, uint64_t raft_id, const struct forward *f)
{
	struct cursor cursor = cursor_of(f->bytes, f->len);
	struct presence p = {0};

	/* Ignore any fields that a later release appends after the version. */
	if (f->request == 0 || cursor_u32(&cursor, &p.version) != ST_OK)
		return;
	housekeeping_heard(&c->housekeeping, &c->view, raft_id, &p, c->ops.now_us(c->ops.arg));
	if (p.version < store_version(c->store))
		tell_too_old(c, raft_id, p.version);
}

void core_housekeeping(struct core *c, int64_t now_us)
{
	const struct housekeeping_view v = housekeeping_view(c, now_us);
	enum background_job background_job;
	unsigned i;

	if (housekeeping_tells(&c->housekeeping, &v))
		tell_leader(c);
	for (i = 0;
	     i < BACKGROUND_JOBS_A_TURN && housekeeping_next(&c->housekeeping, &v, &background_job);
	     i++)
		propose(c, background_job);
}

void core_used(struct core *c, const struct session_id *id)
{
	const int64_t now_us = c->ops.now_us(c->ops.arg);

	if (!store_is_mortal(c->store, id) || housekeeping_use(&c->housekeeping, id, now_us))
		return;
	propose(c, BACKGROUND_JOB_TOUCH);
	(void)housekeeping_use(&c->housekeeping, id, now_us);
}

uint64_t core_origin(const struct core *c)
{
	return c->origin;
}
