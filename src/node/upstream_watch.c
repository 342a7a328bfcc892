/* Raises an alarm when an upstream cannot be started on this node. Calls to it fail, but the
 * cluster would otherwise appear healthy. */
#include "node/upstream_watch.h"

#include <stdio.h>

#include "node/node_internal.h"

enum { PATIENCE_MS = 10000 }; /* allows recovery from a crash or a slow network */

void upstream_watch(struct node *n)
{
	const struct upstream_figures *first = NULL;
	struct core_event ev = {.type = CORE_ALARM, .alarm = ALARM_UPSTREAM, .peer = ""};
	char text[ALARM_TEXT_MAX];

	for (size_t i = 0; first == NULL && i < n->n_upstreams; i++) {
		if (n->upstreams[i].state == UPSTREAM_FAILED &&
		    n->upstreams[i].since_ms >= PATIENCE_MS)
			first = &n->upstreams[i];
	}
	if (n->upstream_fails == (first != NULL))
		return;
	n->upstream_fails = first != NULL;
	ev.up = n->upstream_fails;
	ev.text = text;
	if (first == NULL)
		(void)snprintf(text, sizeof text, "%s", alarm_subject(ALARM_UPSTREAM));
	else
		(void)snprintf(text, sizeof text,
		               "%s: %.64s: %.150s. `erlmcp-admin upstreams` tells of all",
		               alarm_subject(ALARM_UPSTREAM), first->name, first->why);
	node_on_core_event(n, &ev);
}
