#include "gateway/frontend/queue_watch.h"

#include <sys/param.h>

enum {
	SAMPLE_GAP_MAX_US = 200000, /* a longer gap means that the thread did not run */
	BUSY_DELAY_US = 25000,
	BUSY_MEMORY_US = 1000000,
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
