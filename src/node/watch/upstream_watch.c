/* Raises an alarm when an upstream cannot be started on this node, or is failing. The
 * cluster would otherwise appear healthy. */
#include "node/watch/upstream_watch.h"

#include <stdio.h>

#include "lib/base/principal.h"
#include "node/node_internal.h"

enum { ALARM_DELAY_MS = 10000 }; /* allows recovery from a crash or a slow network */

/* The upstreams to which one alarm applies. */
struct affected {
	const struct upstream_stats *first; /* NULL if there is none */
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

/* Make the alarm name the first affected upstream, or clear it. *subject is the one it names now.
 */
static void set_alarm(struct node *n, enum alarm alarm, struct affected affected, uint32_t *subject)
{
	const uint32_t wanted =
	    affected.first == NULL ? 0 : principal_name_hash(affected.first->name) | 1;
	char detail[ALARM_TEXT_MAX];

	if (*subject != wanted)
		node_set_alarm(n, alarm, NULL);
	*subject = wanted;
	if (affected.first == NULL)
		return;
	describe(alarm, affected, detail);
	node_set_alarm(n, alarm, detail);
}

void upstream_watch_update(struct node *n)
{
	struct affected down = {0};
	struct affected failing = {0};

	for (size_t i = n->n_upstreams; i-- > 0;) {
		const struct upstream_stats *u = &n->upstream_stats[i];

		if (u->state == UPSTREAM_FAILED && u->state_age_ms >= ALARM_DELAY_MS)
			down = (struct affected){u, down.n + 1};
		else if (u->failing_ms >= ALARM_DELAY_MS)
			failing = (struct affected){u, failing.n + 1};
	}
	set_alarm(n, ALARM_UPSTREAM, down, &n->upstream_down);
	set_alarm(n, ALARM_UPSTREAM_FAILING, failing, &n->upstream_failing);
}
