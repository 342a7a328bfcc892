#include "lib/os/timer_queue.h"

#include <stdlib.h>
#include <uv.h>

#include "lib/base/alloc.h"

struct timer_queue {
	uv_timer_t timer;
	uint64_t delay_ms;
	struct queue entries; /* ordered by deadline, earliest first */
};

static void on_timer(uv_timer_t *timer);

static void arm_timer(struct timer_queue *timers)
{
	struct timer_queue_entry *front =
	    QUEUE_FIRST(struct timer_queue_entry, &timers->entries, link);
	uint64_t now_ms;
	uint64_t deadline_ms;

	if (front == NULL)
		return;
	now_ms = uv_now(timers->timer.loop);
	deadline_ms = front->deadline_ms;
	(void)uv_timer_start(&timers->timer, on_timer,
	                     deadline_ms > now_ms ? deadline_ms - now_ms : 0, 0);
}

static void on_timer(uv_timer_t *timer)
{
	struct timer_queue *timers = timer->data;
	const uint64_t now_ms = uv_now(timer->loop);
	struct timer_queue_entry *entry;

	while ((entry = QUEUE_FIRST(struct timer_queue_entry, &timers->entries, link)) != NULL) {
		if (entry->deadline_ms > now_ms)
			break;
		queue_remove(&entry->link);
		entry->on_expire(entry);
	}
	arm_timer(timers);
}

struct timer_queue *timer_queue_open(struct uv_loop_s *loop, uint64_t delay_ms)
{
	struct timer_queue *timers = xmalloc(sizeof *timers);

	timers->delay_ms = delay_ms;
	queue_init(&timers->entries);
	(void)uv_timer_init(loop, &timers->timer);
	timers->timer.data = timers;
	return timers;
}

void timer_queue_add(struct timer_queue *timers, struct timer_queue_entry *entry)
{
	queue_remove(&entry->link);
	entry->deadline_ms = uv_now(timers->timer.loop) + timers->delay_ms;
	queue_push(&timers->entries, &entry->link);
	if (!uv_is_active((uv_handle_t *)&timers->timer))
		arm_timer(timers);
}

void timer_queue_cancel(struct timer_queue_entry *entry)
{
	queue_remove(&entry->link);
}

static void on_closed(uv_handle_t *timer)
{
	free(timer->data);
}

void timer_queue_close(struct timer_queue *timers)
{
	if (timers != NULL)
		uv_close((uv_handle_t *)&timers->timer, on_closed);
}
