/* The model of event streams. */
#include <string.h>

#include "model.h"
#include "replication/store/objects.h"
#include "testing.h"

/* --- Values ---------------------------------------------------------------------------------- */

static struct model_value random_value(struct model *m)
{
	struct model_value t = {.len = model_random(m, MODEL_VALUE_BYTES + 1)};

	memset(t.bytes, (int)model_random(m, 256), t.len);
	return t;
}

static struct bytes_view value_bytes(const struct model_value *t)
{
	const struct bytes_view v = {t->bytes, t->len};

	return v;
}

/* --- Streams ------------------------------------------------------------------------- */

static void drop_events(struct model_stream *s, size_t n)
{
	memmove(s->events, s->events + n, (s->n - n) * sizeof s->events[0]);
	s->n -= n;
}

static void step_append(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	struct model_session *x = &m->sessions[i];
	struct command_header h = model_next_header(m);
	const struct session_id id = model_id(i);
	unsigned number = (unsigned)model_random(m, MODEL_STREAMS);
	struct model_stream *s = &x->streams[number];
	struct model_event e = {.revision = m->index, .data = random_value(m)};
	struct command_fields f = {.numbers = {number, 1 + model_random(m, MODEL_EVENTS - 1)}};

	f.strings[0] = value_bytes(&e.data);
	model_add_guards(m, x, &h);
	command_fields(b, &h, COMMAND_APPEND, &id, &f);
	if (!model_check_guards(x, &h, ret))
		return;
	if (!s->exists)
		*s = (struct model_stream){.exists = true, .next = x->last_closed_event + 1};
	e.number = s->next++;
	s->events[s->n++] = e;
	if (s->n > f.numbers[1])
		drop_events(s, s->n - f.numbers[1]);
	model_mark_changed(m, x, ret);
	ret->detail = e.number;
}

static void step_trim(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	struct model_session *x = &m->sessions[i];
	struct command_header h = model_next_header(m);
	const struct session_id id = model_id(i);
	unsigned number = (unsigned)model_random(m, MODEL_STREAMS);
	struct model_stream *s = &x->streams[number];
	uint64_t last = s->next + 2 - model_random(m, s->next + 2 < 8 ? s->next + 3 : 8);
	struct command_fields f = {.numbers = {number, last}};

	model_add_guards(m, x, &h);
	command_fields(b, &h, COMMAND_TRIM, &id, &f);
	if (!model_check_guards(x, &h, ret))
		return;
	if (!s->exists) {
		ret->result = RESULT_NO_STREAM;
		return;
	}
	while (s->n > 0 && s->events[0].number <= last)
		drop_events(s, 1);
	model_mark_changed(m, x, ret);
}

static void step_close(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	struct model_session *x = &m->sessions[i];
	struct command_header h = model_next_header(m);
	const struct session_id id = model_id(i);
	unsigned number = (unsigned)model_random(m, MODEL_STREAMS);
	struct command_fields f = {.numbers = {number}};

	model_add_guards(m, x, &h);
	command_fields(b, &h, COMMAND_CLOSE, &id, &f);
	if (!model_check_guards(x, &h, ret))
		return;
	if (!x->streams[number].exists) {
		ret->result = RESULT_NO_STREAM;
		return;
	}
	if (x->streams[number].next - 1 > x->last_closed_event)
		x->last_closed_event = x->streams[number].next - 1;
	x->streams[number] = (struct model_stream){.exists = false};
	model_mark_changed(m, x, ret);
}

typedef void (*step_fn)(struct model *m, struct buf *b, unsigned i, struct store_reply *ret);

void model_streams_step(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	static const step_fn steps[] = {step_append, step_append, step_append, step_trim,
	                                step_close};

	/* Concentrate events in a few sessions. */
	if (model_random(m, 2) == 0)
		i %= 3;
	steps[model_random(m, sizeof steps / sizeof steps[0])](m, b, i, ret);
}

/* --- Comparison with the store --------------------------------------------------------------- */

struct replay {
	const struct model_stream *stream;
	size_t at;
};

static bool compare_event(void *arg, const struct event_view *event)
{
	struct replay *r = arg;
	const struct model_event *want = &r->stream->events[r->at++];

	assert_true(r->at <= r->stream->n);
	assert_true(event->number == want->number && event->revision == want->revision);
	model_assert_value(&want->data, event->bytes, event->len);
	return true;
}

static void compare_stream(const struct model_stream *want, unsigned number,
                           const struct streams *streams)
{
	struct replay r = {.stream = want};
	struct stream_view view;
	uint64_t first;

	if (!want->exists) {
		assert_true(streams == NULL || streams_get(streams, number, &view) == ST_NOT_FOUND);
		return;
	}
	assert_non_null(streams);
	assert_int_equal(streams_get(streams, number, &view), ST_OK);
	assert_true(view.next == want->next && view.first == want->next - want->n);
	assert_int_equal(streams_replay(streams, number, view.first - 1, compare_event, &r, &first),
	                 ST_OK);
	assert_int_equal(r.at, want->n);
	if (view.first < 2)
		return;
	/* Replaying from a trimmed event fails and reports the first retained event. */
	assert_int_equal(streams_replay(streams, number, view.first - 2, compare_event, &r, &first),
	                 ST_NOT_FOUND);
	assert_true(first == view.first);
}

void model_streams_compare(const struct model *m, const struct store *s)
{
	for (unsigned i = 0; i < MODEL_SESSIONS; i++) {
		const struct session_id id = model_id(i);

		if (!m->sessions[i].exists)
			continue;
		for (unsigned k = 0; k < MODEL_STREAMS; k++)
			compare_stream(&m->sessions[i].streams[k], k, store_streams(s, &id));
	}
}
