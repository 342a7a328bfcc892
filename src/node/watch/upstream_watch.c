/* Raises an alarm when an upstream cannot be started on this node, or is failing. The
 * cluster would otherwise appear healthy. */
#include "node/watch/upstream_watch.h"

#include <stdio.h>

#include "node/node_internal.h"

enum { ALARM_DELAY_MS = 10000 }; /* allows recovery from a crash or a slow network */

/* The upstreams to which one alarm applies. */
struct affected {
	const struct upstream_stats *first; /* the one that has been so for longest, or NULL */
	int64_t age_ms;                     /* of its problem */
	size_t n;
};

static void describe(enum alarm alarm, struct affected affected, char ret[ALARM_TEXT_MAX])
{
	const struct upstream_stats *u = affected.first;
	char others[80] = "";

	if (affected.n > 1)
		(void)snprintf(others, sizeof others, ". `erlmcp-admin upstreams` shows %zu more",
		               affected.n - 1);
	(void)snprintf(ret, ALARM_TEXT_MAX,
	               "%.64s: %.*s. Run `erlmcp-admin logs %.64s` and see RB-011%s", u->name,
	               alarm == ALARM_UPSTREAM ? 200 : 260,
	               alarm == ALARM_UPSTREAM ? u->last_error : u->failing_cause, u->name, others);
}

static void add_affected(struct affected *affected, const struct upstream_stats *u, int64_t age_ms)
{
	if (affected->n++ > 0 && age_ms <= affected->age_ms)
		return;
	affected->first = u;
	affected->age_ms = age_ms;
}

/* The alarm lasts while any upstream is affected; only its text follows the changes. */
static void set_alarm(struct node *n, enum alarm alarm, struct affected affected)
{
	char detail[ALARM_TEXT_MAX];

	if (affected.n > 0)
		describe(alarm, affected, detail);
	node_set_alarm(n, alarm, affected.n > 0 ? detail : NULL);
}

void upstream_watch_update(struct node *n)
{
	struct affected down = {0};
	struct affected failing = {0};

	for (size_t i = 0; i < n->n_upstreams; i++) {
		const struct upstream_stats *u = &n->upstream_stats[i];

		if (u->state == UPSTREAM_FAILED && u->state_age_ms >= ALARM_DELAY_MS)
			add_affected(&down, u, u->state_age_ms);
		else if (u->failing_ms >= ALARM_DELAY_MS)
			add_affected(&failing, u, u->failing_ms);
	}
	set_alarm(n, ALARM_UPSTREAM, down);
	set_alarm(n, ALARM_UPSTREAM_FAILING, failing);
}
