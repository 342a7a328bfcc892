#include "upstream/core/backoff.h"

#include <stdio.h>

void upstream_backoff_record_failure(struct upstream_backoff *backoff, int64_t now_ms,
                                     const char *reason)
{
	const unsigned doublings = backoff->failures == 0 ? 0 : backoff->failures - 1;
	int64_t delay_ms = backoff->failures == 0 ? 0 : UPSTREAM_BACKOFF_MAX_MS;

	if (backoff->failures > 0 && doublings < 6)
		delay_ms = (int64_t)1000 << doublings;
	backoff->failures++;
	backoff->failed_at_ms = now_ms;
	backoff->retry_at_ms = now_ms + delay_ms;
	(void)snprintf(backoff->reason, sizeof backoff->reason, "%s", reason);
}

void upstream_backoff_reset(struct upstream_backoff *backoff)
{
	backoff->failures = 0;
	backoff->retry_at_ms = 0;
}
