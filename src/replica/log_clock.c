#include "replica/log_clock.h"

int64_t log_clock_read(struct log_clock *k, bool leads, int64_t state_ms, int64_t now_us)
{
	int64_t passed_us = now_us - k->read_us;

	if (passed_us < 0)
		passed_us = 0;
	if (passed_us > LOG_CLOCK_STEP_US)
		passed_us = LOG_CLOCK_STEP_US;
	k->read_us = now_us;
	if (leads)
		k->time_us += passed_us;
	/* Catch up with time written by other leaders. Only the leader may run ahead of the
	 * store. */
	if (!leads || k->time_us < state_ms * 1000)
		k->time_us = state_ms * 1000;
	if (k->time_us > (state_ms + LOG_CLOCK_AHEAD_MS) * 1000)
		k->time_us = (state_ms + LOG_CLOCK_AHEAD_MS) * 1000;
	return k->time_us / 1000;
}
