#include "cmd/admin/timeline/downtime.h"

#include <string.h>
#include <sys/param.h>

#include "cmd/admin/timeline/incident.h"

#define NEVER INT64_MAX

/* The state of a pass over the events. All times are on the reference clock. */
struct downtime_scan {
	int64_t total_us;
	int64_t counted_until_us; /* earlier time is counted already or precedes the timeline */
	int64_t down_since_us;    /* NEVER while the node serves */
	int64_t lost_since_us; /* when a peer lost contact after the node's last event, or NEVER */
};

static bool is_serving(const char *state)
{
	return strcmp(state, "serving") == 0 || strcmp(state, "degraded") == 0;
}

static void count_period(struct downtime_scan *scan, int64_t from_us, int64_t to_us)
{
	if (from_us < scan->counted_until_us)
		from_us = scan->counted_until_us;
	if (from_us >= to_us)
		return;
	scan->total_us += to_us - from_us;
	scan->counted_until_us = to_us;
}

static void scan_own_event(struct downtime_scan *scan, const struct incident_event *e)
{
	const bool state = incident_event_is(e, "state");
	const char *from = incident_event_str(e, "from");

	/* The node was down before this event, perhaps since before its first one. */
	if (state && from[0] != '\0' && !is_serving(from) && scan->down_since_us == NEVER)
		scan->down_since_us = INT64_MIN;
	/* A process that is killed records nothing, so rely on its peers. */
	if (incident_event_is(e, "start"))
		scan->down_since_us = MIN(scan->down_since_us, scan->lost_since_us);
	scan->lost_since_us = NEVER;

	if (incident_event_is(e, "paused")) {
		const int64_t paused_us = e->at_us - incident_event_int(e, "span_us");

		count_period(scan, MIN(scan->down_since_us, paused_us), e->at_us);
	} else if (state && is_serving(incident_event_str(e, "to"))) {
		count_period(scan, scan->down_since_us, e->at_us);
		scan->down_since_us = NEVER;
	} else if (state || incident_event_is(e, "start") || incident_event_is(e, "stop") ||
	           incident_event_is(e, "crash")) {
		scan->down_since_us = MIN(scan->down_since_us, e->at_us);
	}
}

/* Return the time at which the nodes were queried, or that of the last event if none responded. */
static int64_t timeline_end_us(const struct incident *s)
{
	const int64_t last_us = s->events[s->n_events - 1].at_us;

	for (size_t i = s->n_events; i-- > 0;) {
		const struct incident_event *e = &s->events[i];
		const struct incident_node *node = &s->nodes[e->node];
		const int64_t queried_us = e->at_us + node->boot_us - e->boot_us;

		if (node->source == INCIDENT_LIVE && e->boot_index == node->boot_index)
			return queried_us > last_us ? queried_us : last_us;
	}
	return last_us;
}

struct downtime downtime_of_node(const struct incident *s, size_t node)
{
	struct downtime_scan scan = {.down_since_us = NEVER, .lost_since_us = NEVER};

	if (s->nodes[node].n_events == 0)
		return (struct downtime){0};
	scan.counted_until_us =
	    s->since_ms > 0 ? s->since_ms * 1000 - s->wall_base_us : s->events[0].at_us;
	for (const struct incident_event *e = s->events; e < s->events + s->n_events; e++) {
		if (e->node == node)
			scan_own_event(&scan, e);
		else if (incident_event_is(e, "member") &&
		         strcmp(incident_event_str(e, "peer"), s->nodes[node].name) == 0)
			scan.lost_since_us = incident_event_int(e, "up") != 0
			                         ? NEVER
			                         : MIN(scan.lost_since_us, e->at_us);
	}
	if (s->nodes[node].source != INCIDENT_LIVE)
		scan.down_since_us = MIN(scan.down_since_us, scan.lost_since_us);
	count_period(&scan, scan.down_since_us, timeline_end_us(s));
	return (struct downtime){scan.total_us, scan.down_since_us != NEVER};
}
