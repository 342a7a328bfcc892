#include "upstream/instance/schedule.h"

#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/state.h"

enum { AWAKE_TICKS = 10 }; /* outlasts the short timers that an event can start */

/* A late tick finds more dozing instances due. If it took them all, they would be due together from
 * then on, and make that tick late as well. So it takes at most this many, plus this fraction. */
enum { DUE_MIN = 4, DUE_DIVISOR = 8 };

/* --- Ticks ------------------------------------------------------------------------------------ */

void schedule_add(struct instance *inst)
{
	inst->schedule = (struct instance_schedule){.awake_ticks = AWAKE_TICKS};
	queue_init(&inst->schedule.turn_link);
	queue_push(&inst->upstream->awake, &inst->schedule.tick_link);
}

static void stop_awaiting_turn(struct instance *inst)
{
	queue_remove(&inst->schedule.turn_link);
	if (queue_empty(&inst->upstream->awaiting_turn))
		queue_remove(&inst->upstream->turn_link);
}

void schedule_remove(struct instance *inst)
{
	if (inst->schedule.state == SCHEDULE_DOZING)
		inst->upstream->n_dozing--;
	queue_remove(&inst->schedule.tick_link);
	stop_awaiting_turn(inst);
}

static void end_doze(struct instance *inst)
{
	inst->upstream->n_dozing--;
	inst->schedule.state = SCHEDULE_AWAKE;
	queue_remove(&inst->schedule.tick_link);
	queue_push(&inst->upstream->awake, &inst->schedule.tick_link);
	/* No call has waited for input meanwhile. */
	inst->input_watched_ms = inst->upstream->set->last_tick_ms;
}

void schedule_wake(struct instance *inst)
{
	if (inst->schedule.state == SCHEDULE_DOZING)
		end_doze(inst);
	if (inst->schedule.state == SCHEDULE_AWAKE)
		inst->schedule.awake_ticks = AWAKE_TICKS;
}

void schedule_collect_due(struct upstream *up, int64_t now_ms, struct queue *ret_due)
{
	size_t left = DUE_MIN + up->n_dozing / DUE_DIVISOR;

	QUEUE_EACH (struct instance, inst, &up->dozing, schedule.tick_link) {
		if (now_ms - inst->schedule.ticked_ms < DOZE_MS || left-- == 0)
			break;
		end_doze(inst);
	}
	queue_init(ret_due);
	queue_move_all(&up->awake, ret_due);
}

struct instance *schedule_begin_tick(struct queue *due)
{
	struct instance *inst = QUEUE_FIRST(struct instance, due, schedule.tick_link);

	if (inst != NULL) {
		queue_remove(&inst->schedule.tick_link);
		inst->schedule.state = SCHEDULE_TICKING;
	}
	return inst;
}

void schedule_end_tick(struct instance *inst, int64_t now_ms, bool may_doze)
{
	struct instance_schedule *schedule = &inst->schedule;
	const bool dozes = may_doze && schedule->awake_ticks == 0;

	if (schedule->awake_ticks > 0)
		schedule->awake_ticks--;
	if (dozes)
		inst->upstream->n_dozing++;
	schedule->has_turn = false;
	schedule->ticked_ms = now_ms;
	schedule->state = dozes ? SCHEDULE_DOZING : SCHEDULE_AWAKE;
	queue_push(dozes ? &inst->upstream->dozing : &inst->upstream->awake, &schedule->tick_link);
}

/* --- Turns ------------------------------------------------------------------------------------ */

void schedule_grant_turns(struct upstream_set *set)
{
	const bool is_busy = set->ops.is_busy != NULL && set->ops.is_busy(set->ops.arg);

	/* A busy node has room for one refresh and one discovery. */
	set->chore_cost = is_busy ? CHORE_COST_PER_TICK - CHORE_REFRESH : 0;
	set->discoveries = set->rediscoveries = is_busy ? DISCOVERIES_PER_TICK - 1 : 0;
	while (set->chore_cost < CHORE_COST_PER_TICK && !queue_empty(&set->awaiting_turn)) {
		struct upstream *up =
		    CONTAINER_OF(set->awaiting_turn.next, struct upstream, turn_link);
		struct instance *inst =
		    CONTAINER_OF(up->awaiting_turn.next, struct instance, schedule.turn_link);

		queue_remove(&up->turn_link);
		queue_push(&set->awaiting_turn, &up->turn_link);
		stop_awaiting_turn(inst);
		set->chore_cost += inst->schedule.chore;
		inst->schedule.has_turn = true;
		schedule_wake(inst);
	}
}

bool schedule_take_discovery(struct upstream *up)
{
	unsigned *started = up->refreshed_ms == 0 ? &up->set->discoveries : &up->set->rediscoveries;

	return up->config->url == NULL || (*started)++ < DISCOVERIES_PER_TICK;
}

bool schedule_take_turn(struct instance *inst, enum chore chore)
{
	struct upstream *up = inst->upstream;
	const bool can_wait = inst->role == INSTANCE_ASSIGNED && instance_is_idle(inst) &&
	                      !inst->schedule.skips_turns;

	if (chore == CHORE_NONE || !can_wait || inst->schedule.has_turn) {
		stop_awaiting_turn(inst);
		return true;
	}
	if (up->set->chore_cost < CHORE_COST_PER_TICK) { /* so no instance is waiting */
		up->set->chore_cost += chore;
		return true;
	}
	inst->schedule.chore = chore;
	if (queue_empty(&up->turn_link))
		queue_push(&up->set->awaiting_turn, &up->turn_link);
	if (queue_empty(&inst->schedule.turn_link))
		queue_push(&up->awaiting_turn, &inst->schedule.turn_link);
	return false;
}

bool schedule_take_spare_turn(struct upstream_set *set, enum chore chore)
{
	if (set->chore_cost > 0)
		return false;
	set->chore_cost += chore;
	return true;
}
