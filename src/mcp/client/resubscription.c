#include "mcp/client/resubscription.h"

#include <sys/param.h>

#include "lib/base/backoff.h"

static int64_t next_delay(int64_t delay_ms)
{
	return backoff_next(delay_ms, RESUBSCRIPTION_DELAY_MIN_MS, RESUBSCRIPTION_DELAY_MAX_MS);
}

static int64_t delay_end_ms(const struct resubscription *state)
{
	return state->lost_ms + (state->has_responded ? state->short_delay_ms : state->delay_ms);
}

void resubscription_on_sent(struct resubscription *state, const char *uri)
{
	state->in_flight++;
	resubscription_withdraw(state, uri);
}

void resubscription_on_answered(struct resubscription *state)
{
	state->in_flight--;
	state->delay_ms = state->short_delay_ms = 0;
}

void resubscription_on_lost(struct resubscription *state, const char *uri, int64_t now_ms,
                            int64_t not_before_ms)
{
	state->in_flight--;
	state->not_before_ms = MAX(state->not_before_ms, not_before_ms);
	if (uri == NULL)
		return;
	if (state->lost == NULL)
		state->lost = json_object();
	(void)json_object_set_new(state->lost, uri, json_true());
	if (now_ms < delay_end_ms(state)) /* requests that are lost together count once */
		return;
	state->lost_ms = now_ms;
	state->delay_ms = next_delay(state->delay_ms);
	if (state->has_responded || state->short_delay_ms == 0)
		state->short_delay_ms = next_delay(state->short_delay_ms);
	state->has_responded = false;
}

void resubscription_on_response(struct resubscription *state)
{
	state->has_responded = true;
}

void resubscription_withdraw(struct resubscription *state, const char *uri)
{
	(void)json_object_del(state->lost, uri);
}

int64_t resubscription_due_ms(const struct resubscription *state)
{
	const size_t in_flight_max = state->delay_ms == 0 ? RESUBSCRIPTION_BATCH_MAX : 1;

	if (json_object_size(state->lost) == 0 || state->in_flight >= in_flight_max)
		return INT64_MAX;
	return MAX(delay_end_ms(state), state->not_before_ms);
}

const char *resubscription_next(const struct resubscription *state, int64_t now_ms)
{
	if (now_ms < resubscription_due_ms(state))
		return NULL;
	return json_object_iter_key(json_object_iter(state->lost));
}

void resubscription_close(struct resubscription *state)
{
	json_decref(state->lost);
}
