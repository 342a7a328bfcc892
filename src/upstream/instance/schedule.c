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

static void leave_queue(struct instance *inst)
{
	struct upstream *up = inst->upstream;

	up->n_dozing -= inst->schedule.state == SCHEDULE_DOZING;
	up->n_sleeping -= inst->schedule.state == SCHEDULE_SLEEPING;
	up->n_sleeping_ready -= inst->schedule.sleeps_ready;
	inst->schedule.sleeps_ready = false;
	queue_remove(&inst->schedule.tick_link);
}

void schedule_remove(struct instance *inst)
{
	leave_queue(inst);
	stop_awaiting_turn(inst);
}

static void end_rest(struct instance *inst)
{
	leave_queue(inst);
	inst->schedule.state = SCHEDULE_AWAKE;
	queue_push(&inst->upstream->awake, &inst->schedule.tick_link);
	/* No call has waited for input meanwhile. */
	inst->input_watched_ms = inst->upstream->set->last_tick_ms;
}

void schedule_wake(struct instance *inst)
{
	if (inst->schedule.state == SCHEDULE_DOZING || inst->schedule.state == SCHEDULE_SLEEPING)
		end_rest(inst);
	if (inst->schedule.state == SCHEDULE_AWAKE)
		inst->schedule.awake_ticks = AWAKE_TICKS;
}

/* End the rest of those instances in a queue of length n whose last tick was at until_ms or before.
 */
static void end_rests(struct queue *resting, size_t n, int64_t until_ms)
{
	size_t left = DUE_MIN + n / DUE_DIVISOR;

	QUEUE_EACH (struct instance, inst, resting, schedule.tick_link) {
		if (inst->schedule.ticked_ms > until_ms || left-- == 0)
			break;
		end_rest(inst);
	}
}

/* A node without a quorum must soon release the streams of its sessions (remote_session.c). */
static bool lacks_quorum(const struct upstream_set *set, int64_t now_ms)
{
	return set->ops.is_serving != NULL && now_ms - set->serving_ms >= DOZE_MS;
}

void schedule_collect_due(struct upstream *up, int64_t now_ms, struct queue *ret_due)
{
	end_rests(&up->dozing, up->n_dozing, now_ms - DOZE_MS);
	end_rests(&up->sleeping, up->n_sleeping,
	          lacks_quorum(up->set, now_ms) ? now_ms : now_ms - SLEEP_MS);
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

void schedule_end_tick(struct instance *inst, int64_t now_ms, enum schedule_state rest)
{
	struct instance_schedule *schedule = &inst->schedule;
	struct upstream *up = inst->upstream;

	if (schedule->awake_ticks > 0) {
		schedule->awake_ticks--;
		schedule->woken_ms = now_ms;
		rest = SCHEDULE_AWAKE;
	}
	/* An event can also start timers of several seconds, such as those of retries. */
	if (rest == SCHEDULE_SLEEPING &&
	    (now_ms - schedule->woken_ms < SLEEP_MS || lacks_quorum(up->set, now_ms)))
		rest = SCHEDULE_DOZING;
	schedule->has_turn = false;
	schedule->ticked_ms = now_ms;
	schedule->state = rest;
	if (rest == SCHEDULE_SLEEPING) {
		schedule->sleeps_ready = instance_is_ready(inst);
		up->n_sleeping++;
		up->n_sleeping_ready += schedule->sleeps_ready;
		queue_push(&up->sleeping, &schedule->tick_link);
	} else if (rest == SCHEDULE_DOZING) {
		up->n_dozing++;
		queue_push(&up->dozing, &schedule->tick_link);
	} else {
		queue_push(&up->awake, &schedule->tick_link);
	}
}

/* --- Turns ------------------------------------------------------------------------------------ */

void schedule_grant_turns(struct upstream_set *set)
{
	const bool is_busy = set->ops.is_busy != NULL && set->ops.is_busy(set->ops.arg);

	/* A busy node has room for one refresh and one discovery. */
	set->chore_cost = is_busy ? CHORE_COST_PER_TICK - CHORE_REFRESH : 0;
	set->discoveries = set->rediscoveries = is_busy ? DISCOVERIES_PER_TICK - 1 : 0;
	set->stream_releases = 0;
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

bool schedule_take_release(struct instance *inst)
{
	if (!instance_is_idle(inst) || json_object_size(inst->subscriptions) > 0)
		return true;
	return inst->upstream->set->stream_releases++ < RELEASES_OF_STREAMS_PER_TICK;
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
