/* Sorts the events of a timeline by time while preserving causal order. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/admin/timeline/incident.h"

/* A happens-before constraint between two event indexes: cause must precede event. */
struct dependency {
	size_t event;
	size_t cause;
};

struct sorter {
	struct incident *s;
	struct dependency *deps; /* owned; sorted by event */
	size_t n_deps;
	size_t cap;
	bool failed;                /* out of memory */
	struct incident_event *out; /* sorted events; owned until moved to the timeline */
	size_t n_out;
	size_t *position; /* each event's index in out plus one, or 0 if not yet emitted; owned */
	size_t next[INCIDENT_NODES_MAX];
	size_t end[INCIDENT_NODES_MAX];
};

static void add_dependency(struct sorter *o, size_t event, size_t cause)
{
	if (event == cause)
		return;
	if (o->n_deps == o->cap) {
		const size_t cap = o->cap == 0 ? 256 : o->cap * 2;
		struct dependency *bigger = realloc(o->deps, cap * sizeof *bigger);

		if (bigger == NULL) {
			o->failed = true;
			return;
		}
		o->deps = bigger;
		o->cap = cap;
	}
	o->deps[o->n_deps++] = (struct dependency){event, cause};
}

static const char *event_node_name(const struct sorter *o, size_t event)
{
	return o->s->nodes[o->s->events[event].node].name;
}

static bool event_matches(const struct sorter *o, size_t event, const char *type, const char *peer,
                          int64_t term)
{
	const struct incident_event *e = &o->s->events[event];

	return incident_event_is(e, type) && strcmp(incident_event_str(e, "peer"), peer) == 0 &&
	       incident_event_int(e, "term") == term;
}

/* --- Causal dependencies --------------------------------------------------------------------- */

/* Order an election win after the votes it required: the earliest ones that form a majority. */
static void add_vote_deps(struct sorter *o, size_t won, const char *winner, int64_t term)
{
	const struct incident *s = o->s;
	size_t votes[INCIDENT_NODES_MAX];
	size_t n = 0;
	size_t voters = 0;

	for (size_t i = 0; i < s->n_events; i++) {
		size_t at = n;

		if (s->events[i].node == s->events[won].node &&
		    incident_event_int(&s->events[i], "voters") > 0)
			voters = (size_t)incident_event_int(&s->events[i], "voters");
		if (!event_matches(o, i, "vote", winner, term) || n == INCIDENT_NODES_MAX ||
		    s->events[i].node == s->events[won].node)
			continue;
		for (; at > 0 && s->events[votes[at - 1]].at_us > s->events[i].at_us; at--)
			votes[at] = votes[at - 1];
		votes[at] = i;
		n++;
	}
	for (size_t i = 0; i < n && i < voters / 2; i++)
		add_dependency(o, won, votes[i]);
}

/* Add the constraints of one election: the winner's own vote precedes the other votes for it, and
 * its win precedes other nodes following it or being confirmed by it. */
static void add_election_deps(struct sorter *o, size_t won)
{
	const struct incident *s = o->s;
	const char *winner = event_node_name(o, won);
	const int64_t term = incident_event_int(&s->events[won], "term");
	size_t self_vote = won;

	add_vote_deps(o, won, winner, term);
	/* Use the first self-vote, because a restarted node records its vote for the term again. */
	for (size_t i = 0; i < s->n_events && self_vote == won; i++) {
		if (s->events[i].node == s->events[won].node &&
		    s->events[i].at_us <= s->events[won].at_us &&
		    event_matches(o, i, "vote", winner, term))
			self_vote = i;
	}
	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];

		if (e->node == s->events[won].node)
			continue;
		if (event_matches(o, i, "leader", winner, term) ||
		    (incident_event_is(e, "state") &&
		     strcmp(incident_event_str(e, "leader"), winner) == 0 &&
		     incident_event_int(e, "leader_term") == term))
			add_dependency(o, i, won);
		else if (self_vote != won && event_matches(o, i, "vote", winner, term))
			add_dependency(o, i, self_vote);
	}
}

/* Order a reachability change after the peer's start or stop, but only if the two timestamps are
 * within their uncertainty. */
static void add_reachability_deps(struct sorter *o, size_t event)
{
	const struct incident *s = o->s;
	const struct incident_event *e = &s->events[event];
	const char *type = incident_event_int(e, "up") ? "start" : "stop";

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *other = &s->events[i];

		if (incident_event_is(other, type) &&
		    strcmp(event_node_name(o, i), incident_event_str(e, "peer")) == 0 &&
		    other->error_us >= 0 && e->error_us >= 0 && other->at_us > e->at_us &&
		    other->at_us - e->at_us <= other->error_us + e->error_us)
			add_dependency(o, event, i);
	}
}

static int compare_by_event(const void *a, const void *b)
{
	const struct dependency *x = a;
	const struct dependency *y = b;

	return x->event < y->event ? -1 : x->event > y->event;
}

static void find_dependencies(struct sorter *o)
{
	const struct incident *s = o->s;

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];

		if (incident_event_is(e, "leader") &&
		    strcmp(incident_event_str(e, "peer"), event_node_name(o, i)) == 0)
			add_election_deps(o, i);
		else if (incident_event_is(e, "member"))
			add_reachability_deps(o, i);
	}
	if (o->n_deps > 0)
		qsort(o->deps, o->n_deps, sizeof o->deps[0], compare_by_event);
}

/* --- Merging ------------------------------------------------------------------------- */

static size_t first_dependency(const struct sorter *o, size_t event)
{
	size_t low = 0;
	size_t high = o->n_deps;

	while (low < high) {
		const size_t mid = low + (high - low) / 2;

		if (o->deps[mid].event < event)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}

static bool is_ready(const struct sorter *o, size_t event)
{
	for (size_t i = first_dependency(o, event); i < o->n_deps && o->deps[i].event == event;
	     i++) {
		if (o->position[o->deps[i].cause] == 0)
			return false;
	}
	return true;
}

/* Advance an event's time so that it does not precede its causes. Flag the event if the correction
 * exceeds the clock uncertainty. */
static void clamp_to_causes(struct sorter *o, size_t event, struct incident_event *e)
{
	for (size_t i = first_dependency(o, event); i < o->n_deps && o->deps[i].event == event;
	     i++) {
		const size_t position = o->position[o->deps[i].cause];
		const struct incident_event *cause = position == 0 ? NULL : &o->out[position - 1];

		if (cause == NULL || cause->at_us <= e->at_us)
			continue;
		e->precedes_cause |= cause->error_us >= 0 && e->error_us >= 0 &&
		                     cause->at_us - e->at_us >
		                         cause->error_us + e->error_us + INCIDENT_RECORD_DELAY_US;
		e->at_us = cause->at_us;
	}
}

/* Return the node with the earliest next event whose causes have all been emitted. If broken clocks
 * or corrupt files have created a cycle, ignore the causes. */
static size_t pick_next_node(const struct sorter *o)
{
	const struct incident *s = o->s;
	size_t best = INCIDENT_NODES_MAX;
	bool best_ready = false;

	for (size_t n = 0; n < s->n_nodes; n++) {
		bool ready;

		if (o->next[n] == o->end[n])
			continue;
		ready = is_ready(o, o->next[n]);
		if (best == INCIDENT_NODES_MAX || (ready && !best_ready) ||
		    (ready == best_ready &&
		     s->events[o->next[n]].at_us < s->events[o->next[best]].at_us)) {
			best = n;
			best_ready = ready;
		}
	}
	return best;
}

static void merge_events(struct sorter *o)
{
	struct incident *s = o->s;
	int64_t last[INCIDENT_NODES_MAX];

	for (size_t n = 0; n < INCIDENT_NODES_MAX; n++)
		last[n] = INT64_MIN;
	while (o->n_out < s->n_events) {
		const size_t n = pick_next_node(o);
		struct incident_event *e = &o->out[o->n_out];
		size_t event;

		assert(n < INCIDENT_NODES_MAX); /* some node must have an event left */
		event = o->next[n]++;
		*e = s->events[event];
		if (e->at_us < last[n])
			e->at_us = last[n]; /* preserve the node's own event order */
		clamp_to_causes(o, event, e);
		last[n] = e->at_us;
		o->position[event] = ++o->n_out;
	}
}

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
	struct sorter o = {.s = s};
	enum status st = incident_align_clocks(s);

	if (st != ST_OK)
		return st;
	number_by_name(s);
	if (s->n_events == 0)
		return st;
	qsort(s->events, s->n_events, sizeof s->events[0], compare_by_node);
	for (size_t i = s->n_events; i > 0; i--)
		o.next[s->events[i - 1].node] = i - 1;
	for (size_t i = 0; i < s->n_events; i++)
		o.end[s->events[i].node] = i + 1;
	find_dependencies(&o);
	o.out = calloc(s->cap, sizeof *o.out);
	o.position = calloc(s->n_events, sizeof *o.position);
	if (o.failed || o.out == NULL || o.position == NULL) {
		free(o.out);
		st = ST_NOMEM;
	} else {
		merge_events(&o);
		free(s->events);
		s->events = o.out;
	}
	free(o.deps);
	free(o.position);
	return st;
}
