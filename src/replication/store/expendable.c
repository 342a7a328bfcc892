#include "replication/store/expendable.h"

#include <stdlib.h>
#include <string.h>

#include "replication/store/internal.h"
#include "replication/store/stream.h"

static enum status enqueue(struct store *s, struct expendable *mark)
{
	struct session_attrs attrs;
	struct queue *of_principal;
	enum status st;

	session_get_attrs(mark->session, &attrs);
	st = principals_expendable(&s->principals, &attrs, &of_principal);
	if (st == ST_NOMEM)
		return st;
	if (st == ST_OK)
		queue_push(of_principal, &mark->principal_link);
	queue_push(&s->expendable, &mark->store_link);
	return ST_OK;
}

enum status expendable_add(struct store *s, struct session *session, uint32_t stream,
                           struct lifetime lifetime)
{
	struct streams *streams = session_part(session, PART_STREAMS);
	const uint64_t order = store_new_epoch(s);
	enum status st = ST_INVALID;
	struct stream_view view;
	struct expendable *mark;

	/* A late command may be about an earlier stream with this ID. */
	if (streams_get(streams, stream, &view) != ST_OK || lifetime.value <= view.first)
		return ST_OK;
	if (lifetime.kind == LIFETIME_DISPOSABLE)
		st = streams_mark_expendable(streams, stream, view.first, order, &mark);
	if (st == ST_INVALID)
		st = streams_mark_expendable(streams, stream, lifetime.value, order, &mark);
	if (st != ST_OK)
		return st == ST_NOMEM ? st : ST_OK;
	mark->session = session;
	return enqueue(s, mark);
}

/* --- Making room ----------------------------------------------------------------------------- */

static struct expendable *oldest_of_session(const struct session *session)
{
	const struct streams *streams = session_part(session, PART_STREAMS);
	struct expendable *oldest = NULL;

	for (size_t i = 0; streams != NULL && i < streams_count(streams); i++) {
		struct expendable *mark = streams_expendable_at(streams, i);

		if (mark != NULL && (oldest == NULL || mark->order < oldest->order))
			oldest = mark;
	}
	return oldest;
}

static enum status find_oldest(struct store *s, const struct command *cmd, enum store_result result,
                               struct expendable **ret)
{
	const struct session *session = store_find_session(s, &cmd->id);
	struct session_attrs attrs = cmd->attrs;
	struct queue *queue;
	enum status st;

	*ret = NULL;
	if (result == RESULT_STORE_LIMIT && !queue_empty(&s->expendable)) {
		*ret = CONTAINER_OF(s->expendable.next, struct expendable, store_link);
	} else if (result == RESULT_SESSION_LIMIT) {
		*ret = oldest_of_session(session);
	} else if (result == RESULT_PRINCIPAL_BYTES_LIMIT) {
		if (session != NULL)
			session_get_attrs(session, &attrs);
		st = principals_expendable(&s->principals, &attrs, &queue);
		if (st != ST_OK)
			return st;
		if (!queue_empty(queue))
			*ret = CONTAINER_OF(queue->next, struct expendable, principal_link);
	}
	return *ret == NULL ? ST_NOT_FOUND : ST_OK;
}

enum status expendable_cut_one(struct store *s, const struct command *cmd, enum store_result result)
{
	struct expendable *mark;
	struct session *session;
	enum status st;

	if (result == RESULT_OK)
		return ST_NOT_FOUND;
	st = find_oldest(s, cmd, result, &mark);
	if (st != ST_OK)
		return st;
	session = mark->session;
	store_begin_change(s, &session->object);
	st = streams_cut_expendable(session_part(session, PART_STREAMS), mark->stream);
	session_free_empty_parts(session);
	session->revision = s->index;
	store_end_change(s, &session->object);
	s->events_cut++;
	return st;
}

/* --- Loading --------------------------------------------------------------------------------- */

struct collection {
	struct expendable **marks; /* NULL while they are only being counted */
	size_t n;
};

static void collect_marks(struct store *s, struct session *session, void *arg)
{
	const struct streams *streams = session_part(session, PART_STREAMS);
	struct collection *collection = arg;

	(void)s;
	for (size_t i = 0; streams != NULL && i < streams_count(streams); i++) {
		struct expendable *mark = streams_expendable_at(streams, i);

		if (mark == NULL)
			continue;
		mark->session = session;
		if (collection->marks != NULL)
			collection->marks[collection->n] = mark;
		collection->n++;
	}
}

/* The marks that an upgrade has made share their order. */
static int compare_marks(const void *left, const void *right)
{
	const struct expendable *a = *(struct expendable *const *)left;
	const struct expendable *b = *(struct expendable *const *)right;

	if (a->order != b->order)
		return a->order < b->order ? -1 : 1;
	if (a->session != b->session)
		return memcmp(&a->session->object.id, &b->session->object.id, SESSION_ID_BYTES);
	return (a->stream > b->stream) - (a->stream < b->stream);
}

enum status expendable_rebuild(struct store *s)
{
	struct collection collection = {NULL, 0};
	enum status st = ST_OK;

	if (s->expendable_bytes > 0)
		store_foreach_session(s, collect_marks, &collection);
	if (collection.n == 0)
		return ST_OK;
	collection = (struct collection){calloc(collection.n, sizeof(struct expendable *)), 0};
	if (collection.marks == NULL)
		return ST_NOMEM;
	store_foreach_session(s, collect_marks, &collection);
	qsort(collection.marks, collection.n, sizeof(struct expendable *), compare_marks);
	for (size_t i = 0; i < collection.n && st == ST_OK; i++)
		st = enqueue(s, collection.marks[i]);
	free(collection.marks);
	return st;
}
