/* Collects the alarms in a timeline and the periods in which they were active. Identical alarms,
 * repeated or from several nodes, are merged. */
#include <string.h>

#include "cmd/admin/timeline/incident.h"

/* Return true if e clears the raised alarm. A clear event carries only a prefix of the alarm's
 * message. */
static bool clears_alarm(const struct incident_event *e, const struct incident_event *raised)
{
	const char *subject = incident_event_str(e, "why");

	return incident_event_is(e, "alarm") && incident_event_int(e, "up") == 0 &&
	       strcmp(incident_event_str(e, "peer"), incident_event_str(raised, "peer")) == 0 &&
	       strncmp(incident_event_str(raised, "why"), subject, strlen(subject)) == 0;
}

/* Determine how long an alarm was active from the later events of the process that raised it. */
static struct incident_alarm trace_alarm(const struct incident *s,
                                         const struct incident_event *raised)
{
	struct incident_alarm a = {
	    .message = incident_event_str(raised, "why"),
	    .nodes = 1U << raised->node,
	    .count = 1,
	    .from_us = raised->at_us,
	};

	for (const struct incident_event *e = raised; e < s->events + s->n_events; e++) {
		if (e->node != raised->node)
			continue;
		if (incident_event_is(e, "start"))
			return a;
		a.to_us = e->at_us;
		a.cleared = clears_alarm(e, raised);
		if (a.cleared)
			return a;
	}
	if (s->nodes[raised->node].source == INCIDENT_LIVE)
		a.to_us = INCIDENT_STILL_ACTIVE;
	return a;
}

static void merge_alarm(struct incident_alarm *known, const struct incident_alarm *later)
{
	known->nodes |= later->nodes;
	known->count += later->from_us > known->to_us;
	if (later->to_us < known->to_us)
		return;
	known->to_us = later->to_us;
	known->cleared = later->cleared;
}

/* Drop the alarm that ended earliest. */
static void evict_oldest(struct incident_alarms *all)
{
	size_t first = 0;

	for (size_t i = 1; i < all->n; i++) {
		if (all->list[i].to_us < all->list[first].to_us)
			first = i;
	}
	all->n--;
	memmove(&all->list[first], &all->list[first + 1], (all->n - first) * sizeof all->list[0]);
	all->truncated = true;
}

static void add_alarm(struct incident_alarms *all, const struct incident_alarm *a)
{
	for (size_t i = 0; i < all->n; i++) {
		if (strcmp(all->list[i].message, a->message) == 0) {
			merge_alarm(&all->list[i], a);
			return;
		}
	}
	if (all->n == INCIDENT_ALARMS_MAX)
		evict_oldest(all);
	all->list[all->n++] = *a;
}

void incident_collect_alarms(const struct incident *s, struct incident_alarms *ret)
{
	*ret = (struct incident_alarms){0};
	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];
		struct incident_alarm a;

		if (!incident_event_is(e, "alarm") || incident_event_int(e, "up") == 0)
			continue;
		a = trace_alarm(s, e);
		if (a.to_us == INCIDENT_STILL_ACTIVE || incident_wall_ms(s, a.to_us) >= s->since_ms)
			add_alarm(ret, &a);
	}
}
