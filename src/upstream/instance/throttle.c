#include "upstream/instance/throttle.h"

#include <sys/param.h>

#include "mcp/client/client.h"
#include "upstream/core/state.h"
#include "upstream/instance/state.h"
#include "upstream/provider/provider.h"
#include "upstream/transport/transport.h"

enum {
	MESSAGE_BYTES = 4096, /* what handling any message costs, in bytes of the budget */
	/* Log and progress output that may follow each response without counting as a flood. */
	RESPONSE_ALLOWANCE = 16 * MESSAGE_BYTES,
	/* The credit is measured in the time that it takes to return. It covers 50,000 messages or
	 * 20 MB, which a connection can buffer, and half of that returns each second. */
	CREDIT_US = 2000000,
	CREDIT_US_PER_MESSAGE = 40,
	CREDIT_BYTES_PER_US = 10,
};

void throttle_reset(struct throttle *throttle)
{
	*throttle = (struct throttle){.budget = THROTTLE_BUDGET_MAX};
}

static void update_pause(struct instance *inst)
{
	struct throttle *throttle = &inst->throttle;
	const bool must_pause = throttle->bytes > throttle->budget || throttle->has_congested;

	if (inst->transport == NULL || must_pause == throttle->is_paused)
		return;
	throttle->is_paused = must_pause;
	transport_pause(inst->transport, must_pause);
}

/* Returns false if the credit does not apply or is used up. */
static bool charge_credit(struct instance *inst, size_t len)
{
	const int64_t now_us = upstream_set_now_ms(inst->upstream->set) * 1000;
	struct throttle *throttle = &inst->throttle;

	if (!instance_is_ready(inst) || queue_empty(&inst->calls))
		return false;
	if (throttle->repaid_us - now_us >= CREDIT_US)
		return false;
	throttle->repaid_us = MAX(throttle->repaid_us, now_us) + CREDIT_US_PER_MESSAGE +
	                      (int64_t)(len / CREDIT_BYTES_PER_US);
	return true;
}

void throttle_begin_message(struct throttle *throttle, size_t len)
{
	throttle->message = (struct throttle_message){.bytes = len};
}

void throttle_note_event(struct throttle *throttle, const struct mcp_client_event *event)
{
	switch (event->type) {
	case CLIENT_EV_RESULT:
	case CLIENT_EV_ERROR:
		throttle->message = (struct throttle_message){.is_response = true};
		break;
	case CLIENT_EV_PROGRESS:
	case CLIENT_EV_LOG:
	case CLIENT_EV_INVALID_LINE:
		throttle->message.has_notification = true;
		break;
	default:
		throttle->message.has_other_event = true;
	}
}

/* memory.c relies on the budget to limit what an instance can be made to keep. */
void throttle_end_message(struct instance *inst)
{
	struct throttle *throttle = &inst->throttle;
	const struct throttle_message message = throttle->message;
	const bool leaves_nothing = message.has_notification && !message.has_other_event;

	throttle->message = (struct throttle_message){0};
	if (message.is_response)
		throttle->bytes -= MIN(throttle->bytes, (size_t)RESPONSE_ALLOWANCE);
	else if (!leaves_nothing || !charge_credit(inst, message.bytes))
		throttle->bytes += message.bytes + MESSAGE_BYTES;
	update_pause(inst);
}

void throttle_note_notification(struct instance *inst, struct call *call)
{
	if (call_is_congested(call))
		inst->throttle.has_congested = true;
}

static bool has_congested_call(const struct instance *inst)
{
	QUEUE_EACH (const struct upstream_call, pending, &inst->calls, link) {
		if (call_is_congested(pending->call))
			return true;
	}
	return false;
}

void throttle_review(struct instance *inst)
{
	if (inst->throttle.has_congested)
		inst->throttle.has_congested = has_congested_call(inst);
	update_pause(inst);
}

void throttle_tick(struct instance *inst)
{
	struct throttle *throttle = &inst->throttle;

	if (throttle->bytes > throttle->budget)
		throttle->budget = MAX(throttle->budget / 2, (size_t)THROTTLE_BUDGET_MIN);
	else
		throttle->budget = MIN(throttle->budget * 2, (size_t)THROTTLE_BUDGET_MAX);
	throttle->bytes = 0;
	throttle_review(inst);
}
