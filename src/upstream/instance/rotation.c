#include "upstream/instance/rotation.h"

#include "upstream/config/config.h"
#include "upstream/config/rotation.h"
#include "upstream/core/state.h"
#include "upstream/instance/schedule.h"
#include "upstream/instance/state.h"
#include "upstream/package/package.h"

static bool has_process(const struct instance *inst)
{
	return instance_is_running(inst) && inst->process != NULL;
}

static bool is_affected(const struct instance *inst, unsigned changes)
{
	if ((changes & ROTATED_VALUES) != 0)
		return true;
	return (changes & ROTATED_DISCOVERY) != 0 && inst->role != INSTANCE_ASSIGNED;
}

/* Return when the oldest call or outdated process started. It may quote earlier secrets. */
static int64_t find_oldest_use_ms(const struct upstream *up)
{
	int64_t oldest_ms = INT64_MAX;

	QUEUE_EACH (const struct instance, inst, &up->instances, link) {
		const bool is_outdated = has_process(inst) && inst->disposal != INSTANCE_KEEP;

		if (is_outdated && inst->started_ms < oldest_ms)
			oldest_ms = inst->started_ms;
		QUEUE_EACH (const struct upstream_call, call, &inst->calls, link) {
			if (call->started_us / 1000 < oldest_ms)
				oldest_ms = call->started_us / 1000;
		}
	}
	return oldest_ms;
}

void upstream_follow_rotation(struct upstream *up)
{
	const unsigned changes = up->config->rotation.changes;

	if (changes == 0)
		return;
	up->config->rotation.changes = 0;
	up->backoff.retry_at_ms = 0;
	package_retry(up->package);
	QUEUE_EACH (struct instance, inst, &up->instances, link) {
		inst->backoff.retry_at_ms = 0;
		inst->user_values_ms = 0;
		if (!has_process(inst) || !is_affected(inst, changes))
			continue;
		/* instance_tick() stops it once it is idle, and restarts it for subscribers. */
		if (inst->disposal == INSTANCE_KEEP)
			inst->disposal = INSTANCE_RESTART;
		inst->superseded = true;
		schedule_wake(inst);
	}
	rotation_forget_secrets(up->config, find_oldest_use_ms(up));
}
