#include "replication/cluster/path_rtt.h"

void path_rtt_add(struct path_rtt *rtt, int64_t sample_us, int64_t now_us)
{
	if (now_us >= rtt->window_end_us) {
		rtt->us = rtt->window_min_us;
		rtt->window_min_us = sample_us;
		rtt->window_end_us = now_us + PATH_RTT_WINDOW_US;
	}
	if (sample_us < rtt->window_min_us)
		rtt->window_min_us = sample_us;
	if (sample_us < rtt->us)
		rtt->us = sample_us;
}
