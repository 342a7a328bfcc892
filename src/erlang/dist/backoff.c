/* Backoff for connection attempts; see backoff.h. */
#include "erlang/dist/backoff.h"

#include <assert.h>

#include "lib/base/backoff.h"

void dial_backoff_init(struct dial_backoff *d, int64_t now_ms)
{
	d->failures = 0;
	d->next_attempt_ms = now_ms;
}

void dial_backoff_on_failure(struct dial_backoff *d, int64_t now_ms, uint64_t random)
{
	int64_t step = backoff_delay(DIAL_BACKOFF_INITIAL_MS, d->failures, DIAL_BACKOFF_MAX_MS);
	int64_t wait = step / 2 + (int64_t)(random % (uint64_t)(step / 2 + 1));

	assert(wait > 0 && wait <= DIAL_BACKOFF_MAX_MS);
	if (d->failures < UINT32_MAX)
		d->failures++;
	d->next_attempt_ms = now_ms + wait;
}

void dial_backoff_reset(struct dial_backoff *d, int64_t now_ms)
{
	d->failures = 0;
	d->next_attempt_ms = now_ms;
}

int64_t dial_timeout_ms(int64_t connect_ms, unsigned failures)
{
	int64_t timeout_ms = DIAL_TIMEOUT_MIN_MS / 2 + 8 * connect_ms;

	if (2 * connect_ms > DIAL_TIMEOUT_MAX_MS ||
	    failures % DIAL_DISTANT_PERIOD == DIAL_DISTANT_PERIOD - 1)
		return DIAL_TIMEOUT_DISTANT_MS;
	if (connect_ms < 0 || timeout_ms > DIAL_TIMEOUT_MAX_MS)
		return DIAL_TIMEOUT_MAX_MS;
	return timeout_ms < DIAL_TIMEOUT_MIN_MS ? DIAL_TIMEOUT_MIN_MS : timeout_ms;
}
