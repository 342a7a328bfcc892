#include "gateway/frontend/queue_watch.h"

#include <sys/param.h>

enum {
	SAMPLE_GAP_MAX_US = 200000, /* a longer gap means that the thread did not run */
	BUSY_DELAY_US = 25000,
	BUSY_MEMORY_US = 1000000,

	IDLE_INTERVAL_US = 450000,
	SATURATED_IDLE_DIVISOR = 4, /* less than a quarter of one processor was idle */
	/* This leaves out one tick of each interval, so that other programs cannot starve any work.
	 */
	SATURATED_MEMORY_US = 350000,
	SERVED_MEMORY_US = 2000000, /* without requests, there is nothing to yield to */
};

bool queue_watch_sample(struct queue_watch *watch, int64_t now_us, int64_t delay_us)
{
	const int64_t elapsed_us = MIN(now_us - watch->sampled_us, SAMPLE_GAP_MAX_US);
	const bool is_late = watch->sampled_us != 0 && elapsed_us == SAMPLE_GAP_MAX_US;

	if (delay_us >= BUSY_DELAY_US || is_late)
		watch->busy_until_us = now_us + BUSY_MEMORY_US;
	watch->sampled_us = now_us;
	watch->level_us += delay_us >= QUEUE_WATCH_DELAY_US ? elapsed_us : -elapsed_us;
	if (watch->level_us >= QUEUE_WATCH_SUSTAIN_US) {
		watch->level_us = QUEUE_WATCH_SUSTAIN_US;
		watch->raised = true;
	} else if (watch->level_us <= 0) {
		watch->level_us = 0;
		watch->raised = false;
	}
	return watch->raised;
}

bool queue_watch_needs_idle_time(const struct queue_watch *watch)
{
	return watch->served_us != 0 && watch->sampled_us - watch->served_us < SERVED_MEMORY_US &&
	       watch->sampled_us - watch->idle_sampled_us >= IDLE_INTERVAL_US;
}

void queue_watch_sample_idle(struct queue_watch *watch, int64_t idle_us)
{
	const int64_t now_us = watch->sampled_us;
	const int64_t spare_us = (now_us - watch->idle_sampled_us) / SATURATED_IDLE_DIVISOR;
	const bool is_known = idle_us != 0 && watch->idle_us != 0;

	if (is_known && idle_us - watch->idle_us < spare_us)
		watch->busy_until_us = MAX(watch->busy_until_us, now_us + SATURATED_MEMORY_US);
	watch->idle_us = idle_us;
	watch->idle_sampled_us = now_us;
}
