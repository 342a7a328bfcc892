/* Raises an alarm when an upstream cannot be started on this node, or fails most calls. The
 * cluster would otherwise appear healthy. */
#include "node/watch/upstream_watch.h"

#include <stdio.h>

#include "lib/base/principal.h"
#include "node/node_internal.h"

enum { ALARM_DELAY_MS = 10000 }; /* allows recovery from a crash or a slow network */

static void describe(enum alarm alarm, const struct upstream_stats *u, char ret[ALARM_TEXT_MAX])
{
	char counts[80] = "";
	const char *error = alarm == ALARM_UPSTREAM ? u->last_error : u->list_error;

	if (alarm == ALARM_UPSTREAM_FAILING && u->mostly_failing_ms >= ALARM_DELAY_MS) {
		error = u->health.last_error;
		(void)snprintf(counts, sizeof counts, "%llu of %llu recent calls failed, last: ",
		               (unsigned long long)u->recent_failures,
		               (unsigned long long)u->recent_calls);
	}
	(void)snprintf(ret, ALARM_TEXT_MAX,
	               "%s: %.64s: %s%.200s. Run `erlmcp-admin logs %.64s` and see RB-011",
	               alarm_title(alarm), u->name, counts, error, u->name);
}

/* Make the alarm name upstream u, or clear it if u is NULL. *subject is the one it names now. */
static void set_alarm(struct node *n, enum alarm alarm, const struct upstream_stats *u,
                      uint32_t *subject)
{
	const uint32_t wanted = u == NULL ? 0 : principal_name_hash(u->name) | 1;
	struct core_event ev = {
	    .type = CORE_EV_ALARM, .alarm = alarm, .peer = "", .text = alarm_title(alarm)};
	char text[ALARM_TEXT_MAX];

	if (*subject == wanted)
		return;
	if (*subject != 0)
		node_on_core_event(n, &ev);
	*subject = wanted;
	if (u == NULL)
		return;
	describe(alarm, u, text);
	ev.up = true;
	ev.text = text;
	node_on_core_event(n, &ev);
}

void upstream_watch_update(struct node *n)
{
	const struct upstream_stats *down = NULL;
	const struct upstream_stats *failing = NULL;

	for (size_t i = n->n_upstreams; i-- > 0;) {
		const struct upstream_stats *u = &n->upstream_stats[i];

		if (u->state == UPSTREAM_FAILED && u->state_age_ms >= ALARM_DELAY_MS)
			down = u;
		else if (u->mostly_failing_ms >= ALARM_DELAY_MS ||
		         (u->state != UPSTREAM_FAILED && u->list_failing_ms >= ALARM_DELAY_MS))
			failing = u;
	}
	set_alarm(n, ALARM_UPSTREAM, down, &n->upstream_down);
	set_alarm(n, ALARM_UPSTREAM_FAILING, failing, &n->upstream_failing);
}
