/* Checks event streams in every response and every new state. Event numbers never change and follow
 * log order, and an appended event remains until it is trimmed or evicted. */
#include <inttypes.h>

#include "sim/checkers/objects.h"

/* --- Events ---------------------------------------------------------------------------------- */

/* Check that the event comes from a client's append to this stream. If not, fail the run and return
 * false. */
static bool check_event_origin(struct world *w, uint64_t number, uint64_t stream,
                               const struct sim_object_event *e)
{
	const struct op *op = clients_find_op(w, e->op);

	if (e->number >= 1 && e->number < SIM_OBJECT_EVENTS && op != NULL &&
	    op->kind == OP_APPEND && op->object == number && op->args[0] == stream)
		return true;
	object_fail(w, CHECK_STREAM, number,
	            "event %" PRIu64 " of stream %" PRIu64
	            " comes from unexpected operation %" PRIu64,
	            e->number, stream, e->op);
	return false;
}

/* Check that an event and its neighbors are numbered in log order. */
static void check_order(struct world *w, uint64_t number, const struct stream_tracker *s,
                        uint64_t event)
{
	uint64_t before = s->events[event - 1].revision;
	uint64_t after = event + 1 < SIM_OBJECT_EVENTS ? s->events[event + 1].revision : 0;
	uint64_t own = s->events[event].revision;

	if (own < before || (after != 0 && after < own))
		object_fail(w, CHECK_STREAM, number,
		            "events around number %" PRIu64
		            " are out of log order: indexes %" PRIu64 ", %" PRIu64 ", %" PRIu64,
		            event, before, own, after);
}

static void observe_event(struct world *w, uint64_t number, uint64_t stream,
                          const struct sim_object_event *e)
{
	struct stream_tracker *s = &object_tracker_get(w, number)->streams[stream - 1];
	struct observed_event *known;

	if (!check_event_origin(w, number, stream, e))
		return;
	known = &s->events[e->number];
	if (known->op != 0 && (known->op != e->op || known->revision != e->revision))
		object_fail(w, CHECK_STREAM, number,
		            "event %" PRIu64 " of stream %" PRIu64
		            " changed from operation %" PRIu64 " at index %" PRIu64
		            " to operation %" PRIu64 " at index %" PRIu64,
		            e->number, stream, known->op, known->revision, e->op, e->revision);
	if (known->op != 0)
		return;
	*known = (struct observed_event){e->op, e->revision};
	if (e->number > s->max_seen)
		s->max_seen = e->number;
	object_record_effect(w, number, e->op, e->revision);
	check_order(w, number, s, e->number);
}

void check_delivered_event(struct world *w, uint64_t number, uint32_t stream, uint64_t event,
                           uint64_t op)
{
	const struct stream_tracker *s = &object_tracker_get(w, number)->streams[stream - 1];
	const struct sim_object_event e = {event, 0, op};

	if (check_event_origin(w, number, stream, &e) && s->events[event].op != 0 &&
	    s->events[event].op != op)
		object_fail(w, CHECK_STREAM, number,
		            "reader received operation %" PRIu64 " as event %" PRIu64
		            " of stream %u, expected operation %" PRIu64,
		            op, event, stream, s->events[event].op);
}

void stream_on_append(struct world *w, const struct op *op)
{
	const struct sim_object_event e = {op->detail, op->revision, op->id};

	observe_event(w, op->object, op->args[0], &e);
}

/* Check that a read returned the retained events after query[1] without gaps. */
static void check_contiguous(struct world *w, uint64_t number, const uint64_t query[2],
                             const struct sim_object_view *seen)
{
	uint64_t from = query[1] + 1 > seen->first ? query[1] + 1 : seen->first;
	uint64_t n = from < seen->next ? seen->next - from : 0;

	for (size_t i = 0; i < seen->n_events; i++) {
		if (seen->events[i].number != from + i)
			object_fail(w, CHECK_STREAM, number,
			            "stream %" PRIu64 " returned event %" PRIu64
			            ", expected %" PRIu64,
			            query[0], seen->events[i].number, from + i);
		observe_event(w, number, query[0], &seen->events[i]);
	}
	if (seen->n_events != (n < SIM_OBJECT_RETAINED ? n : SIM_OBJECT_RETAINED))
		object_fail(w, CHECK_STREAM, number,
		            "stream %" PRIu64 " returned %zu events for the range %" PRIu64
		            " to %" PRIu64,
		            query[0], seen->n_events, from, seen->next - 1);
}

/* Check that every appended event is still present, unless it was evicted or trimmed. */
static void check_retained(struct world *w, uint64_t number, uint64_t stream, uint64_t index,
                           const struct sim_object_view *seen)
{
	const struct stream_tracker *s = &object_tracker_get(w, number)->streams[stream - 1];
	uint64_t retain_from =
	    seen->next > SIM_OBJECT_RETAINED ? seen->next - SIM_OBJECT_RETAINED : 1;

	for (uint64_t at = seen->next > 0 ? seen->next : 1; at <= s->max_seen; at++) {
		if (s->events[at].op != 0 && s->events[at].revision <= index)
			object_fail(w, CHECK_STREAM, number,
			            "event %" PRIu64 " of stream %" PRIu64
			            ", appended at index %" PRIu64 ", is missing at index %" PRIu64,
			            at, stream, s->events[at].revision, index);
	}
	if (seen->first > retain_from && seen->first > s->trimmed + 1)
		object_fail(w, CHECK_STREAM, number,
		            "stream %" PRIu64 " starts at event %" PRIu64
		            ", but earlier events were not trimmed",
		            stream, seen->first);
}

void stream_check_observed(struct world *w, uint64_t number, const uint64_t query[2],
                           uint64_t index, const struct sim_object_view *seen)
{
	check_retained(w, number, query[0], index, seen);
	check_contiguous(w, number, query, seen);
}
