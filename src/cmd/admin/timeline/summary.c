/* Summarizes each disruption in a timeline in one sentence, suitable for a ticket.
 *
 * A disruption begins when a node becomes degraded or stops serving, or when writes stall. It ends
 * when all running nodes are healthy again. The cause is inferred from which node was unreachable
 * from most others, and from whether that node recorded a stop, a restart or a pause. If it did
 * not, the cause is assumed to be a partition. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/format.h"
#include "cmd/admin/timeline/incident.h"

enum { BEFORE_US = 2000000 }; /* how far before a disruption to search for its cause */

/* --- Finding disruptions --------------------------------------------------------------------- */

static bool is_whole(const struct incident_troubles *t, size_t n)
{
	bool any = false;

	for (size_t i = 0; i < n; i++) {
		if (t->nodes[i].runs && (!t->nodes[i].well || t->nodes[i].waits))
			return false;
		any |= t->nodes[i].runs;
	}
	return any;
}

static bool is_served(const struct incident_troubles *t, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (t->nodes[i].serves)
			return true;
	}
	return false;
}

static bool is_waiting(const struct incident_troubles *t, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (t->nodes[i].waits)
			return true;
	}
	return false;
}

static bool is_serving(const char *state)
{
	return strcmp(state, "serving") == 0 || strcmp(state, "degraded") == 0;
}

static int find(const struct incident *s, const char *name)
{
	for (size_t i = 0; i < s->n_nodes; i++) {
		if (strcmp(s->nodes[i].name, name) == 0)
			return (int)i;
	}
	return -1;
}

static void advance(const struct incident *s, struct incident_troubles *t,
                    const struct incident_event *e)
{
	struct incident_standing *node = &t->nodes[e->node];
	const char *to = incident_text_of(e, "to");
	const int peer = find(s, incident_text_of(e, "peer"));

	if (incident_is(e, "start") || incident_is(e, "stop"))
		*node = (struct incident_standing){.runs = incident_is(e, "start"),
		                                   .ending = incident_is(e, "stop")};
	if (incident_is(e, "member") && incident_int_of(e, "dead") != 0 && peer >= 0)
		t->nodes[peer] = (struct incident_standing){0};
	if (incident_is(e, "writes") && !node->ending)
		node->waits = incident_int_of(e, "up") == 0;
	if (!incident_is(e, "state") || node->ending)
		return;
	node->runs = strcmp(to, "stopped") != 0;
	node->well = strcmp(to, "serving") == 0;
	node->serves = is_serving(to);
}

/* Return the index of the earliest event that may have caused the disruption detected at index
 * at. */
static size_t first_of(const struct incident *s, size_t after, size_t at)
{
	const int64_t from_us = s->events[at].at_us - BEFORE_US;

	while (at > after && s->events[at - 1].at_us >= from_us)
		at--;
	return at;
}

/* Infer each node's initial state. If its recording does not begin with a start event, the node was
 * already running, and is assumed healthy unless its first state change shows otherwise. */
static void begin(const struct incident *s, struct incident_troubles *t)
{
	bool told[INCIDENT_NODES_MAX] = {false};

	for (size_t i = 0; i < s->n_events; i++) {
		const struct incident_event *e = &s->events[i];
		const char *from = incident_text_of(e, "from");
		const bool starts = incident_is(e, "start");
		const bool well = !starts && (from[0] == '\0' || strcmp(from, "serving") == 0);

		if (told[e->node])
			continue;
		told[e->node] = starts || from[0] != '\0';
		t->nodes[e->node] = (struct incident_standing){
		    .runs = !starts,
		    .well = well,
		    .serves = well || strcmp(from, "degraded") == 0,
		};
	}
}

/* Add the time up to event e to the outage and write stall totals. A stall is recorded only after
 * it has lasted span_us, so that time is added too. */
static void measure(const struct incident *s, const struct incident_troubles *t,
                    const struct incident_event *e, struct incident_trouble *one)
{
	const bool waiting = is_waiting(t, s->n_nodes);

	if (one->unserved)
		one->unserved_us += e->at_us - one->to_us;
	if (one->waiting)
		one->waited_us += e->at_us - one->to_us;
	else if (waiting)
		one->waited_us += incident_int_of(e, "span_us");
	one->unserved = !is_served(t, s->n_nodes);
	one->waiting = waiting;
	one->to_us = e->at_us;
}

/* Return the time from the last event until the nodes were queried, during which nothing
 * changed. */
static int64_t quiet_us(const struct incident *s)
{
	for (size_t i = s->n_events; i-- > 0;) {
		const struct incident_event *e = &s->events[i];
		const struct incident_node *n = &s->nodes[e->node];
		int64_t us;

		if (n->source != INCIDENT_LIVE || e->epoch != n->epoch)
			continue;
		us = n->boot_us - e->boot_us - (s->events[s->n_events - 1].at_us - e->at_us);
		return us > 0 ? us : 0;
	}
	return 0;
}

bool incident_trouble(const struct incident *s, struct incident_troubles *t,
                      struct incident_trouble *ret)
{
	struct incident_trouble one = {0};
	bool open;
	const size_t after = t->at;

	if (t->at == s->n_events)
		return false;
	if (t->at == 0)
		begin(s, t);
	open = !is_whole(t, s->n_nodes);
	one.founding = t->at == 0 && open && !is_served(t, s->n_nodes);
	for (; t->at < s->n_events && !(open && one.over); t->at++) {
		const struct incident_event *e = &s->events[t->at];
		bool whole;

		advance(s, t, e);
		whole = is_whole(t, s->n_nodes);
		if (!open && !whole)
			one.first = first_of(s, after, t->at);
		open |= !whole;
		one.over = open && whole;
		measure(s, t, e, &one);
	}
	one.end = t->at;
	if (!open)
		return false;
	if (one.unserved && !one.over)
		one.unserved_us += quiet_us(s);
	one.from_us = s->events[one.first].at_us;
	*ret = one;
	return true;
}

/* --- Describing disruptions ------------------------------------------------------------------ */

/* What happened to one node during a disruption. */
struct part {
	unsigned missed_by; /* bitmask of the peers that could not reach it */
	bool dead;          /* its operating system reported that the process exited */
	bool cookie;        /* its cookie differed from its peers' */
	bool told;          /* it recorded events during the disruption */
	bool empty;         /* it started without data */
	bool admitted;      /* a leader admitted it after it started without data */
	bool fetched;       /* it began serving after being admitted */
	bool hung;
	bool stops;
	bool starts;
	int64_t paused_us;
	const char *why;
};

struct account {
	struct part parts[INCIDENT_NODES_MAX];
	int64_t from_us; /* first symptom; unreachability counts from the last contact */
	size_t leader;   /* last elected leader, or n_nodes if there was no election */
	int64_t led_us;
	bool waited;
	bool lost;   /* a disk or its contents were lost */
};

static void take_member(const struct incident *s, struct account *a, const struct incident_event *e)
{
	const int peer = find(s, incident_text_of(e, "peer"));
	const int64_t since_us = e->at_us - incident_int_of(e, "silent_us");

	if (peer < 0 || incident_int_of(e, "up") != 0)
		return;
	a->parts[peer].missed_by |= 1U << e->node;
	a->parts[peer].dead |= incident_int_of(e, "dead") != 0;
	if (a->from_us == 0 || since_us < a->from_us)
		a->from_us = since_us;
}

static bool is_raised(const struct incident_event *e, const char *subject)
{
	return incident_int_of(e, "up") != 0 &&
	       strncmp(incident_text_of(e, "why"), subject, strlen(subject)) == 0;
}

/* Update the analysis with an alarm, which may concern the recording node or one of its peers. */
static void take_alarm(const struct incident *s, struct account *a, const struct incident_event *e)
{
	const int peer = find(s, incident_text_of(e, "peer"));

	if (peer >= 0 && is_raised(e, "wrong cookie"))
		a->parts[peer].cookie = true;
	a->parts[e->node].hung |= is_raised(e, "disk hangs");
	a->lost |= is_raised(e, "recovered") || is_raised(e, "majority of disks lost");
}

/* Track disk stalls that began before the disruption. A disk can be stalled for a long time before
 * an election exposes it. */
static void take_earlier(struct account *a, const struct incident_event *e)
{
	const bool alarm = incident_is(e, "alarm");

	if (alarm && is_raised(e, "disk hangs"))
		a->parts[e->node].hung = true;
	else if (incident_is(e, "start") ||
	         (alarm && strcmp(incident_text_of(e, "why"), "disk hangs") == 0))
		a->parts[e->node].hung = false;
}

static void take_change(const struct incident *s, struct account *a, const struct incident_event *e)
{
	const int peer = find(s, incident_text_of(e, "peer"));

	if (peer >= 0)
		a->parts[peer].admitted = a->parts[peer].empty;
}

static void take(const struct incident *s, struct account *a, const struct incident_event *e)
{
	struct part *p = &a->parts[e->node];

	p->told = true;
	if (incident_is(e, "member")) {
		take_member(s, a, e);
	} else if (incident_is(e, "stop")) {
		p->stops = true;
		p->why = incident_text_of(e, "why");
		if (a->from_us == 0)
			a->from_us = e->at_us;
	} else if (incident_is(e, "start")) {
		p->starts = true;
		p->empty |= incident_int_of(e, "empty") != 0;
	} else if (incident_is(e, "writes")) {
		a->waited = true;
		if (a->from_us == 0)
			a->from_us = e->at_us - incident_int_of(e, "span_us");
	} else if (incident_is(e, "change")) {
		take_change(s, a, e);
	} else if (incident_is(e, "state")) {
		p->fetched |= p->admitted && is_serving(incident_text_of(e, "to"));
	} else if (incident_is(e, "paused") && incident_int_of(e, "span_us") > p->paused_us) {
		p->paused_us = incident_int_of(e, "span_us");
	} else if (incident_is(e, "leader") &&
	           strcmp(incident_text_of(e, "peer"), s->nodes[e->node].name) == 0) {
		a->leader = e->node;
		a->led_us = e->at_us;
	} else if (incident_is(e, "alarm")) {
		take_alarm(s, a, e);
	} else if (incident_is(e, "set_aside") || incident_is(e, "fatal")) {
		a->lost = true;
	}
}

static unsigned count(unsigned bits)
{
	unsigned n = 0;

	for (; bits != 0; bits &= bits - 1)
		n++;
	return n;
}

static size_t lowest(unsigned bits)
{
	return count((bits & -bits) - 1);
}

/* Return true if most other nodes could not reach this one. A failure between just two nodes cannot
 * be attributed to either. */
static bool is_missed(const struct incident *s, const struct part *p)
{
	return count(p->missed_by) > (s->n_nodes - 1) / 2;
}

/* Append what happened to one node. Returns false if it had no fault of its own. */
static bool tell_part(const struct incident *s, size_t at, const struct part *p, struct buf *b)
{
	const char *name = s->nodes[at].name;
	const bool missed = is_missed(s, p);
	char span[32];

	if (p->stops)
		buf_printf(b, "%s stopped (%s)%s", name, p->why, p->starts ? " and came back" : "");
	else if (p->dead || (p->starts && missed))
		buf_printf(b, "the process of %s ended%s", name,
		           p->starts ? " and was started again" : "");
	else if (p->empty)
		buf_printf(b, "%s started", name);
	else if (p->paused_us > 0)
		buf_printf(b, "%s was paused for %s", name,
		           page_span_of((double)p->paused_us / 1000, span, sizeof span));
	else if (missed)
		buf_printf(b, "%s was %s", name, p->told ? "cut off" : "not heard");
	else if (p->cookie)
		buf_printf(b, "%s was refused", name);
	else
		return false;
	if (p->empty)
		buf_printf(b, " with an empty disk%s", p->fetched ? ", and fetched the state" : "");
	if (p->cookie)
		buf_printf(b, ", with another cookie than the others");
	return true;
}

/* Return true if every node was unreachable and none recorded a stop, restart or pause. */
static bool is_scattered(const struct incident *s, const struct account *a)
{
	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct part *p = &a->parts[i];

		if (p->stops || p->starts || p->dead || p->paused_us > 0 || !is_missed(s, p))
			return false;
	}
	return true;
}

/* Name one node that lost contact with peers, and list those peers. Returns false if there is
 * none. */
static bool tell_unheard(const struct incident *s, const struct account *a, struct buf *b)
{
	unsigned teller = 0; /* bit of the reporting node */

	for (size_t i = 0; i < s->n_nodes; i++) {
		const unsigned by = a->parts[i].missed_by;

		if (teller == 0 && by != 0) {
			teller = 1U << lowest(by);
			buf_printf(b, "%s did not hear %s", s->nodes[lowest(by)].name,
			           s->nodes[i].name);
		} else if ((by & teller) != 0) {
			buf_printf(b, " or %s", s->nodes[i].name);
		}
	}
	return teller != 0;
}

static void tell_parts(const struct incident *s, const struct account *a, struct buf *b)
{
	const char *between = "";
	bool any = is_scattered(s, a);

	if (any) {
		buf_printf(b, "no node heard another one");
		return;
	}

	for (size_t i = 0; i < s->n_nodes; i++) {
		const size_t len = b->len;

		buf_printf(b, "%s", between);
		if (tell_part(s, i, &a->parts[i], b)) {
			between = ", ";
			any = true;
		} else {
			b->len = len;
		}
	}
	any = any || tell_unheard(s, a, b);
	for (size_t i = 0; i < s->n_nodes; i++) {
		if (a->parts[i].hung)
			buf_printf(b, "%sthe disk of %s hung", any ? ", " : "", s->nodes[i].name);
		any |= a->parts[i].hung;
	}
	if (!any)
		buf_printf(b, a->waited ? "too few members stored" : "a node did not serve");
}

static void tell_service(const struct incident *s, const struct incident_trouble *t,
                         const struct account *a, struct buf *b)
{
	size_t silent = 0; /* nodes without events, which together may form a majority */
	char span[32];

	for (size_t i = 0; i < s->n_nodes; i++)
		silent += s->nodes[i].n_events == 0;
	if (a->leader < s->n_nodes)
		buf_printf(
		    b, "; %s led %s later", s->nodes[a->leader].name,
		    page_span_of((double)(a->led_us - a->from_us) / 1000, span, sizeof span));
	if (t->unserved_us > 0)
		buf_printf(b,
		           silent * 2 > s->n_nodes
		               ? "; not served here for %s%s, the others did not "
		                 "answer and may have served"
		               : "; nobody served for %s%s",
		           t->unserved ? "at least " : "",
		           page_span_of((double)t->unserved_us / 1000, span, sizeof span));
	if (t->waiting)
		buf_printf(b, "; writes still wait");
	else if (t->waited_us > 0)
		buf_printf(b, "; writes waited for %s",
		           page_span_of((double)t->waited_us / 1000, span, sizeof span));
}

/* Return true if it is certain that no data was lost. The disk state is unknown for an unreachable
 * node that recorded nothing during the disruption. */
static bool is_all_kept(const struct incident *s, const struct account *a)
{
	for (size_t i = 0; i < s->n_nodes; i++) {
		const struct part *p = &a->parts[i];

		if (s->nodes[i].n_events == 0 || p->empty || (p->missed_by != 0 && !p->told))
			return false;
	}
	return !a->lost;
}

void incident_tell_trouble(const struct incident *s, struct incident_trouble *t, struct buf *b)
{
	struct account a = {.leader = s->n_nodes};
	char span[32];

	for (size_t i = 0; i < t->first; i++)
		take_earlier(&a, &s->events[i]);
	for (size_t i = t->first; i < t->end; i++)
		take(s, &a, &s->events[i]);
	if (t->founding) {
		buf_printf(b, "started");
		if (t->over)
			buf_printf(b, "; all served %s later",
			           page_span_of((double)(t->to_us - t->from_us) / 1000, span,
			                        sizeof span));
		return;
	}
	if (a.from_us == 0)
		a.from_us = t->from_us;
	/* A leader that steps down transfers leadership before it becomes unreachable. */
	if (a.leader < s->n_nodes && a.led_us < a.from_us)
		a.from_us = a.led_us;
	t->from_us = a.from_us;
	tell_parts(s, &a, b);
	tell_service(s, t, &a, b);
	if (!t->over) {
		buf_printf(b, "; not over yet");
		return;
	}
	buf_printf(b, "; all served again after %s",
	           page_span_of((double)(t->to_us - a.from_us) / 1000, span, sizeof span));
	if (is_all_kept(s, &a))
		buf_printf(b, "; nothing lost");
}
