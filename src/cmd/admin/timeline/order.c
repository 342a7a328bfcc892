/* Sorts the events of a timeline by time. */
#include <stdlib.h>
#include <string.h>

#include "cmd/admin/timeline/incident.h"

/* qsort() comparator that groups events by node, in each node's own order. */
static int compare_by_node(const void *a, const void *b)
{
	const struct incident_event *x = a;
	const struct incident_event *y = b;

	if (x->node != y->node)
		return x->node < y->node ? -1 : 1;
	if (x->boot_index != y->boot_index)
		return x->boot_index < y->boot_index ? -1 : 1;
	if (x->boot_us != y->boot_us)
		return x->boot_us < y->boot_us ? -1 : 1;
	return x->seq < y->seq ? -1 : x->seq > y->seq;
}

static int compare_by_time(const void *a, const void *b)
{
	const struct incident_event *x = a;
	const struct incident_event *y = b;

	if (x->at_us != y->at_us)
		return x->at_us < y->at_us ? -1 : 1;
	return compare_by_node(a, b);
}

/* Renumber the nodes by name, to match the numbering in `cluster status`. */
static void number_by_name(struct incident *s)
{
	size_t position[INCIDENT_NODES_MAX] = {0};
	struct incident_node nodes[INCIDENT_NODES_MAX];

	for (size_t i = 0; i < s->n_nodes; i++) {
		for (size_t j = 0; j < s->n_nodes; j++)
			position[i] += strcmp(s->nodes[j].name, s->nodes[i].name) < 0;
		nodes[position[i]] = s->nodes[i];
	}
	memcpy(s->nodes, nodes, s->n_nodes * sizeof nodes[0]);
	for (size_t i = 0; i < s->n_events; i++)
		s->events[i].node = position[s->events[i].node];
	s->reference = position[s->reference];
	if (s->node_filter >= 0)
		s->node_filter = (int)position[s->node_filter];
}

enum status incident_sort(struct incident *s)
{
	const enum status st = incident_align_clocks(s);

	if (st != ST_OK)
		return st;
	number_by_name(s);
	if (s->n_events == 0)
		return st;
	qsort(s->events, s->n_events, sizeof s->events[0], compare_by_node);
	/* Converted times are estimates, which must not reorder a node's own events. */
	for (struct incident_event *e = s->events + 1; e < s->events + s->n_events; e++) {
		if (e->node == e[-1].node && e->at_us < e[-1].at_us)
			e->at_us = e[-1].at_us;
	}
	qsort(s->events, s->n_events, sizeof s->events[0], compare_by_time);
	return ST_OK;
}
