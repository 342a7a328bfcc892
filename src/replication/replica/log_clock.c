#include "replication/replica/log_clock.h"

int64_t log_clock_read(struct log_clock *clk, bool is_leader, int64_t state_ms, int64_t now_us)
{
	int64_t elapsed_us = now_us - clk->last_read_us;

	if (elapsed_us < 0)
		elapsed_us = 0;
	if (elapsed_us > LOG_CLOCK_MAX_STEP_US)
		elapsed_us = LOG_CLOCK_MAX_STEP_US;
	clk->last_read_us = now_us;
	if (is_leader)
		clk->time_us += elapsed_us;
	/* Catch up with time written by other leaders. Only the leader may run ahead of the
	 * store. */
	if (!is_leader || clk->time_us < state_ms * 1000)
		clk->time_us = state_ms * 1000;
	if (clk->time_us > (state_ms + LOG_CLOCK_MAX_AHEAD_MS) * 1000)
		clk->time_us = (state_ms + LOG_CLOCK_MAX_AHEAD_MS) * 1000;
	return clk->time_us / 1000;
}
