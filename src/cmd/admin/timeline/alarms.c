/* Collects the alarms in a timeline and the periods in which they were active. Identical alarms,
 * repeated or from several nodes, are merged. */
#include <string.h>

#include "cmd/admin/timeline/incident.h"

/* Return true if e clears the raised alarm. A clear event carries only a prefix of the alarm's
 * message. */
static bool is_end_of(const struct incident_event *e, const struct incident_event *raised)
{
	const char *subject = incident_text_of(e, "why");

	return incident_is(e, "alarm") && incident_int_of(e, "up") == 0 &&
	       strcmp(incident_text_of(e, "peer"), incident_text_of(raised, "peer")) == 0 &&
	       strncmp(incident_text_of(raised, "why"), subject, strlen(subject)) == 0;
}

/* Determine how long an alarm was active from the later events of the process that raised it. */
static struct incident_alarm follow(const struct incident *s, const struct incident_event *raised)
{
	struct incident_alarm a = {
	    .why = incident_text_of(raised, "why"),
	    .nodes = 1U << raised->node,
	    .times = 1,
	    .from_us = raised->at_us,
	};

	for (const struct incident_event *e = raised; e < s->events + s->n_events; e++) {
		if (e->node != raised->node)
			continue;
		if (incident_is(e, "start"))
			return a;
		a.to_us = e->at_us;
		a.over = is_end_of(e, raised);
		if (a.over)
			return a;
	}
	if (s->nodes[raised->node].source == INCIDENT_LIVE)
		a.to_us = INCIDENT_STANDS;
	return a;
}

static void merge(struct incident_alarm *known, const struct incident_alarm *later)
{
	known->nodes |= later->nodes;
	known->times += later->from_us > known->to_us;
	if (later->to_us < known->to_us)
		return;
	known->to_us = later->to_us;
	known->over = later->over;
}

/* Drop the alarm that ended earliest. */
static void make_room(struct incident_alarms *all)
{
	size_t first = 0;

	for (size_t i = 1; i < all->n; i++) {
		if (all->list[i].to_us < all->list[first].to_us)
			first = i;
	}
	all->n--;
	memmove(&all->list[first], &all->list[first + 1], (all->n - first) * sizeof all->list[0]);
	all->more = true;
}

static void add(struct incident_alarms *all, const struct incident_alarm *a)
{
	for (size_t i = 0; i < all->n; i++) {
		if (strcmp(all->list[i].why, a->why) == 0) {
			merge(&all->list[i], a);
			return;
		}
	}
	if (all->n == INCIDENT_ALARMS_MAX)
		make_room(all);
	all->list[all->n++] = *a;
}

void incident_alarms(const struct incident *s, struct incident_alarms *ret)
{
	*ret = (struct incident_alarms){0};
	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];
		struct incident_alarm a;

		if (!incident_is(e, "alarm") || incident_int_of(e, "up") == 0)
			continue;
		a = follow(s, e);
		if (a.to_us == INCIDENT_STANDS || incident_wall_ms(s, a.to_us) >= s->since_ms)
			add(ret, &a);
	}
}
