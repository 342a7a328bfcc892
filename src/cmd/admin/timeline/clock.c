/* Converts the timestamps of all events to the clock of one reference node. */
#include <stdlib.h>
#include <string.h>

#include "cmd/admin/timeline/incident.h"

enum {
	RANGE_SLACK_US = 60000000
}; /* how far a sample may lie outside a node's recorded time range */

/* One measurement of the offset between the clocks of nodes a and b. */
struct offset_sample {
	size_t a;
	size_t b;
	unsigned boot_index_a;
	int64_t at_us;     /* time of the measurement, on node a's clock */
	int64_t offset_us; /* node b's clock minus node a's */
	int64_t error_us;
};

struct offset_table {
	const struct incident *s;
	struct offset_sample *samples; /* owned */
	size_t n;
};

/* Range of CLOCK_BOOTTIME values observed on a node since its host last booted. */
struct time_range {
	int64_t first_us;
	int64_t last_us;
};

static struct time_range observed_range(const struct incident *s, size_t node)
{
	struct time_range range = {s->nodes[node].boot_us, s->nodes[node].boot_us};

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];

		if (e->node != node || e->boot_index != s->nodes[node].boot_index)
			continue;
		if (range.first_us == 0 || e->boot_us < range.first_us)
			range.first_us = e->boot_us;
		if (e->boot_us > range.last_us)
			range.last_us = e->boot_us;
	}
	return range;
}

static bool is_from_latest_boot(const struct offset_table *c, const struct offset_sample *m,
                                const struct time_range *range_b)
{
	const int64_t b_us = m->at_us + m->offset_us;

	return m->boot_index_a == c->s->nodes[m->a].boot_index &&
	       b_us >= range_b->first_us - RANGE_SLACK_US &&
	       b_us <= range_b->last_us + RANGE_SLACK_US;
}

static void add_recorded_samples(struct offset_table *c, const struct time_range ranges[])
{
	const struct incident *s = c->s;

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];
		struct offset_sample m = {
		    .a = e->node, .boot_index_a = e->boot_index, .at_us = e->boot_us};
		const char *peer = incident_event_str(e, "peer");

		if (json_object_get(e->record, "error_us") == NULL)
			continue;
		while (m.b < s->n_nodes && strcmp(s->nodes[m.b].name, peer) != 0)
			m.b++;
		m.offset_us = incident_event_int(e, "offset_us");
		m.error_us = incident_event_int(e, "error_us");
		if (m.b < s->n_nodes && is_from_latest_boot(c, &m, &ranges[m.b]))
			c->samples[c->n++] = m;
	}
}

/* Add a sample for each pair of queried nodes, derived from their offsets to our own clock. */
static void add_live_samples(struct offset_table *c)
{
	const struct incident *s = c->s;

	for (size_t a = 0; a < s->n_nodes; a++) {
		for (size_t b = 0; b < s->n_nodes; b++) {
			const struct incident_node *x = &s->nodes[a];
			const struct incident_node *y = &s->nodes[b];

			if (a != b && x->error_us >= 0 && y->error_us >= 0)
				c->samples[c->n++] =
				    (struct offset_sample){a,
				                           b,
				                           x->boot_index,
				                           x->boot_us,
				                           y->offset_us - x->offset_us,
				                           x->error_us + y->error_us};
		}
	}
}

static int64_t abs_diff(int64_t x, int64_t y)
{
	return x > y ? x - y : y - x;
}

/* Convert at_us from node a's clock to node b's in *ret, using the most accurate sample. Returns
 * the uncertainty in microseconds, or -1 if there is no sample. */
static int64_t convert_direct(const struct offset_table *c, size_t a, size_t b, int64_t at_us,
                              int64_t *ret)
{
	int64_t best = -1;

	for (size_t i = 0; i < c->n; i++) {
		const struct offset_sample *m = &c->samples[i];
		const bool forward = m->a == a && m->b == b;
		const int64_t sampled_us = forward ? m->at_us : m->at_us + m->offset_us;
		int64_t error;

		if (!forward && !(m->a == b && m->b == a))
			continue;
		error = m->error_us + abs_diff(at_us, sampled_us) / CLOCK_DRIFT_DIVISOR;
		if (best >= 0 && error >= best)
			continue;
		best = error;
		*ret = forward ? at_us + m->offset_us : at_us - m->offset_us;
	}
	return best;
}

/* Like convert_direct(), but go through a third node if there is no direct sample. */
static int64_t convert_time(const struct offset_table *c, size_t a, size_t b, int64_t at_us,
                            int64_t *ret)
{
	int64_t best = convert_direct(c, a, b, at_us, ret);

	for (size_t via = 0; best < 0 && via < c->s->n_nodes; via++) {
		int64_t via_us = 0;
		int64_t b_us = 0;
		const int64_t first =
		    via == a || via == b ? -1 : convert_direct(c, a, via, at_us, &via_us);
		const int64_t second = first < 0 ? -1 : convert_direct(c, via, b, via_us, &b_us);

		if (second < 0)
			continue;
		best = first + second;
		*ret = b_us;
	}
	return best;
}

static void align_event(const struct offset_table *c, struct incident *s, struct incident_event *e)
{
	const bool earlier_boot = e->boot_index != s->nodes[e->node].boot_index;

	e->error_us = -1;
	if (!earlier_boot && e->node == s->reference) {
		e->at_us = e->boot_us;
		e->error_us = 0;
	} else if (!earlier_boot) {
		e->error_us = convert_time(c, e->node, s->reference, e->boot_us, &e->at_us);
	}
	if (e->error_us < 0)
		e->at_us = e->wall_ms * 1000 - s->wall_base_us;
	if (s->nodes[e->node].max_error_us >= 0)
		s->nodes[e->node].max_error_us =
		    e->error_us < 0 || e->error_us > s->nodes[e->node].max_error_us
		        ? e->error_us
		        : s->nodes[e->node].max_error_us;
}

/* Choose the reference node: the first node or, if it has no events, the one with the most. */
static size_t choose_reference(const struct incident *s)
{
	size_t best = 0;

	for (size_t i = 1; i < s->n_nodes && s->nodes[0].n_events == 0; i++) {
		if (s->nodes[i].n_events > s->nodes[best].n_events)
			best = i;
	}
	return best;
}

enum status incident_align_clocks(struct incident *s)
{
	struct time_range ranges[INCIDENT_NODES_MAX];
	struct offset_table c = {.s = s};

	s->reference = choose_reference(s);
	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];

		if (e->node == s->reference && e->boot_index == s->nodes[e->node].boot_index)
			s->wall_base_us = e->wall_ms * 1000 - e->boot_us;
	}
	c.samples = calloc(s->n_events + (size_t)INCIDENT_NODES_MAX * INCIDENT_NODES_MAX,
	                   sizeof *c.samples);
	if (c.samples == NULL)
		return ST_NOMEM;
	for (size_t i = 0; i < s->n_nodes; i++)
		ranges[i] = observed_range(s, i);
	add_recorded_samples(&c, ranges);
	add_live_samples(&c);
	for (size_t i = 0; i < s->n_nodes; i++)
		s->nodes[i].max_error_us = 0;
	for (size_t i = 0; i < s->n_events; i++)
		align_event(&c, s, &s->events[i]);
	free(c.samples);
	return ST_OK;
}
