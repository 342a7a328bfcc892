/* Per-upstream statistics. */
#include <stdio.h>
#include <string.h>

#include "upstream/internal.h"

/* Derive the reported state. any_ready is true if an instance has completed its handshake. An
 * upstream that fails repeatedly is reported as failed even during a new start attempt. */
static enum upstream_state state_of(const struct server *s, const struct upstream_figures *f,
                                    bool works)
{
	if (f->processes > 0 && (works || s->retry.failures == 0))
		return s->told == NULL ? UPSTREAM_STARTING : UPSTREAM_UP;
	if (s->common && !s->here)
		return UPSTREAM_ELSEWHERE;
	if (s->retry.failures > 0)
		return UPSTREAM_FAILED;
	return s->told == NULL ? UPSTREAM_STARTING : UPSTREAM_RESTING;
}

static bool count(const struct server *s, struct upstream_figures *f)
{
	bool works = false;
	struct queue *pos;
	struct queue *after;
	struct queue *work;
	struct queue *next;

	QUEUE_EACH (pos, after, &s->instances) {
		const struct instance *r = CONTAINER_OF(pos, struct instance, link);

		works = works || r->ready;
		f->processes += instance_runs(r);
		f->clients += r->taken && instance_runs(r);
		QUEUE_EACH (work, next, &r->works)
			f->calls++;
	}
	return works;
}

static void put(struct server *s, struct upstream_figures *f)
{
	const int64_t now_ms = servers_now_ms(s->all);

	memset(f, 0, sizeof *f);
	(void)snprintf(f->name, sizeof f->name, "%s", s->name);
	(void)snprintf(f->version, sizeof f->version, "%s", s->version);
	(void)snprintf(f->why, sizeof f->why, "%s", s->why);
	(void)snprintf(f->said, sizeof f->said, "%s", s->said);
	f->tools = (uint32_t)s->found[OFFER_TOOL];
	f->resources = (uint32_t)(s->found[OFFER_RESOURCE] + s->found[OFFER_TEMPLATE]);
	f->prompts = (uint32_t)s->found[OFFER_PROMPT];
	f->restarts = s->restarts;
	f->times = s->times;
	f->state = state_of(s, f, count(s, f));
	if (f->state != s->state || s->since_ms == 0)
		s->since_ms = now_ms;
	s->state = f->state;
	f->since_ms = now_ms - s->since_ms;
}

size_t servers_figures(struct servers *all, struct upstream_figures ret[UPSTREAMS_MAX])
{
	struct queue *pos;
	struct queue *after;
	size_t n = 0;

	QUEUE_EACH (pos, after, &all->servers) {
		struct server *s = CONTAINER_OF(pos, struct server, link);

		if (n < UPSTREAMS_MAX && !s->gone)
			put(s, &ret[n++]);
	}
	return n;
}
