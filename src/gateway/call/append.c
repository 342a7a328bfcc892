/* Appends events to session streams. An append is retried with the same request ID until its
 * outcome is known, so the event is written only once. */
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"

/* A dispatch marker is an empty session. No client has this principal, so markers are inaccessible
 * to clients and count against a session quota of their own. */
static const uint8_t marker_principal[] = "markers";
static const struct session_attrs marker_attrs = {.principal = marker_principal,
                                                  .principal_len = sizeof marker_principal - 1,
                                                  .ttl_ms = MCP_KEPT_US / 1000};

static void on_appended(struct state_call *call, enum status st, const struct store_answer *answer)
{
	struct append *a = CONTAINER_OF(call, struct append, call);

	a->done(a, st, answer);
}

static void send(struct append *a)
{
	a->tries++;
	memset(&a->call, 0, sizeof a->call);
	a->call.id = a->place.session;
	a->call.head.request_id = (const uint8_t *)a->id;
	a->call.head.request_id_len = sizeof a->id;
	a->call.done = on_appended;
	if (a->marker)
		state_create(frontend_state(a->mcp->frontend), &a->call, &marker_attrs);
	else
		state_append(frontend_state(a->mcp->frontend), &a->call, a->place.stream, a->keep,
		             buf_view(&a->event));
}

void append_begin(struct append *a)
{
	a->id[0] = frontend_random(a->mcp->frontend);
	a->id[1] = frontend_random(a->mcp->frontend);
	queue_init(&a->again);
	send(a);
}

void append_again(struct append *a)
{
	queue_push(&a->mcp->unwritten, &a->again);
}

void append_free(struct append *a)
{
	queue_remove(&a->again);
	buf_close(&a->event);
	free(a);
}

void append_tick(struct mcp *m)
{
	struct queue unwritten;
	struct queue *front;

	/* Use a temporary queue, because appends that fail again rejoin the retry queue. */
	queue_init(&unwritten);
	while ((front = queue_front(&m->unwritten)) != NULL) {
		queue_remove(front);
		queue_push(&unwritten, front);
	}
	while ((front = queue_front(&unwritten)) != NULL) {
		queue_remove(front);
		send(CONTAINER_OF(front, struct append, again));
	}
}

void append_close_all(struct mcp *m)
{
	struct queue *front;

	while ((front = queue_front(&m->unwritten)) != NULL)
		append_free(CONTAINER_OF(front, struct append, again));
}
