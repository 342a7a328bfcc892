#include "os/timer_queue.h"

#include <stdlib.h>
#include <uv.h>

struct later {
	uv_timer_t timer;
	uint64_t wait_ms;
	struct queue calls; /* ordered by deadline, earliest first */
};

static void on_due(uv_timer_t *timer);

static void wait_for_next(struct later *l)
{
	struct queue *front = queue_front(&l->calls);
	uint64_t now_ms;
	uint64_t at_ms;

	if (front == NULL)
		return;
	now_ms = uv_now(l->timer.loop);
	at_ms = CONTAINER_OF(front, struct later_call, link)->at_ms;
	(void)uv_timer_start(&l->timer, on_due, at_ms > now_ms ? at_ms - now_ms : 0, 0);
}

static void on_due(uv_timer_t *timer)
{
	struct later *l = timer->data;
	const uint64_t now_ms = uv_now(timer->loop);
	struct queue *front;

	while ((front = queue_front(&l->calls)) != NULL) {
		struct later_call *c = CONTAINER_OF(front, struct later_call, link);

		if (c->at_ms > now_ms)
			break;
		queue_remove(front);
		c->due(c);
	}
	wait_for_next(l);
}

enum status later_open(struct uv_loop_s *loop, uint64_t wait_ms, struct later **ret)
{
	struct later *l = malloc(sizeof *l);

	if (l == NULL)
		return ST_NOMEM;
	l->wait_ms = wait_ms;
	queue_init(&l->calls);
	(void)uv_timer_init(loop, &l->timer);
	l->timer.data = l;
	*ret = l;
	return ST_OK;
}

void later_put(struct later *l, struct later_call *c)
{
	queue_remove(&c->link);
	c->at_ms = uv_now(l->timer.loop) + l->wait_ms;
	queue_push(&l->calls, &c->link);
	if (!uv_is_active((uv_handle_t *)&l->timer))
		wait_for_next(l);
}

void later_drop(struct later_call *c)
{
	queue_remove(&c->link);
}

static void on_closed(uv_handle_t *timer)
{
	free(timer->data);
}

void later_close(struct later *l)
{
	if (l != NULL)
		uv_close((uv_handle_t *)&l->timer, on_closed);
}
