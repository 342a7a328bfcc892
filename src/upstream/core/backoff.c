#include "upstream/core/backoff.h"

#include <stdio.h>
#include <sys/param.h>

#include "lib/base/backoff.h"

void upstream_backoff_record_failure(struct upstream_backoff *backoff, int64_t now_ms,
                                     const char *reason)
{
	int64_t delay_ms = 0;

	if (backoff->failures > 0)
		delay_ms = backoff_delay(1000, backoff->failures - 1, UPSTREAM_BACKOFF_MAX_MS);
	backoff->failures++;
	backoff->failed_at_ms = now_ms;
	backoff->retry_at_ms = MAX(now_ms + delay_ms, backoff->requested_ms);
	(void)snprintf(backoff->reason, sizeof backoff->reason, "%s", reason);
}

void upstream_backoff_reset(struct upstream_backoff *backoff)
{
	backoff->failures = 0;
	backoff->retry_at_ms = backoff->requested_ms = 0;
}
