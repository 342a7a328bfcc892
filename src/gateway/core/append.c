/* Appends events to session streams. An append is retried with the same request ID until its
 * outcome is known, so the event is written only once. */
#include "gateway/core/append.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/core/state.h"

static void on_appended(struct state_write *call, enum status st, const struct store_reply *reply)
{
	struct append *a = CONTAINER_OF(call, struct append, call);

	a->done(a, st, reply);
}

static void submit_append(struct append *a)
{
	a->attempts++;
	memset(&a->call, 0, sizeof a->call);
	a->call.id = a->target.session;
	a->call.head.request_id = (const uint8_t *)a->request_id;
	a->call.head.request_id_len = sizeof a->request_id;
	a->call.head.lifetime = a->lifetime;
	a->call.head.guards = a->is_conditional ? GUARD_LAST_EVENT : 0;
	a->call.head.last_event = a->target.after;
	a->call.head.is_quiet = a->is_quiet;
	a->call.done = on_appended;
	if (a->marker_principal[0] != '\0')
		gateway_create_internal_session(a->gateway, &a->call, a->marker_principal, NULL,
		                                JOURNAL_RETENTION_MS);
	else
		state_append(frontend_state(a->gateway->frontend), &a->call, a->target.stream,
		             a->keep, buf_view(&a->event));
}

void append_begin(struct append *a)
{
	if (a->request_id[0] == 0 && a->request_id[1] == 0) {
		a->request_id[0] = frontend_random(a->gateway->frontend);
		a->request_id[1] = frontend_random(a->gateway->frontend);
	}
	queue_init(&a->retry_link);
	submit_append(a);
}

void append_retry(struct append *a)
{
	queue_push(&a->gateway->append_retry_queue, &a->retry_link);
}

size_t append_backlog(const struct gateway *gw, const struct session_id *session, uint32_t stream)
{
	return state_count_appends(frontend_state(gw->frontend), session, stream);
}

void append_free(struct append *a)
{
	queue_remove(&a->retry_link);
	retained_release(&a->retained);
	buf_close(&a->event);
	free(a);
}

void append_tick(struct gateway *gw)
{
	struct queue pending;
	struct append *front;

	/* Use a temporary queue, because appends that fail again rejoin the retry queue. */
	queue_init(&pending);
	queue_move_all(&gw->append_retry_queue, &pending);
	while ((front = QUEUE_FIRST(struct append, &pending, retry_link)) != NULL) {
		queue_remove(&front->retry_link);
		submit_append(front);
	}
}

void append_close_all(struct gateway *gw)
{
	struct append *front;

	while ((front = QUEUE_FIRST(struct append, &gw->append_retry_queue, retry_link)) != NULL)
		append_free(front);
}
