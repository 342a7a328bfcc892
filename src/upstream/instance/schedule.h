/* When instances get their ticks, and when idle ones may do work that no call waits for. No I/O.
 *
 * A node has thousands of instances, and most of them wait for their next call. Those doze: they
 * get one tick per second, until an event wakes them. A client's instance that has no process and
 * nothing to do sleeps instead. It gets one tick per ten seconds, which checks its user's access.
 *
 * One event, such as a server's list_changed, can give all of them the same chore. A node does
 * only a few chores per tick. The other instances wait for their turn, in the order of their
 * arrival. Upstreams alternate, so that a popular one does not hold up the others. */
#ifndef UPSTREAM_INSTANCE_SCHEDULE_H
#define UPSTREAM_INSTANCE_SCHEDULE_H

#include <stdint.h>

#include "lib/base/queue.h"

struct instance;
struct upstream;
struct upstream_set;

/* Work that can wait for a turn. Each value is its relative cost. */
enum chore {
	CHORE_NONE = 0,
	CHORE_STOP = 2,        /* end an HTTP session that is outdated or unused */
	CHORE_RECONNECT = 4,   /* open the GET stream again, usually with a TLS handshake */
	CHORE_REFRESH = 4,     /* fetch lists again */
	CHORE_RESUBSCRIBE = 4, /* send lost subscriptions again */
	CHORE_RESUME = 4,      /* continue an inherited HTTP session, which fetches its lists */
};

enum {
	CHORE_COST_PER_TICK = 20,
	DISCOVERIES_PER_TICK = 5,
	RELEASES_OF_STREAMS_PER_TICK = 20,
	DOZE_MS = 1000,   /* between the ticks of a dozing instance */
	SLEEP_MS = 10000, /* and of a sleeping one */
};

enum schedule_state { SCHEDULE_AWAKE, SCHEDULE_TICKING, SCHEDULE_DOZING, SCHEDULE_SLEEPING };

/* The part of an instance that schedule.c manages. */
struct instance_schedule {
	struct queue tick_link; /* in upstream.awake, .dozing or .sleeping */
	struct queue turn_link; /* in upstream.awaiting_turn, or unlinked */
	enum schedule_state state;
	unsigned awake_ticks; /* that must pass before it may doze */
	int64_t ticked_ms;
	int64_t woken_ms;  /* its last tick before it began to doze */
	bool sleeps_ready; /* it is counted in upstream.n_sleeping_ready */
	enum chore chore;  /* for which it awaits a turn */
	bool skips_turns;  /* it had calls when its URL was last withdrawn */
	bool has_turn;     /* until the end of its next tick */
};

/* Add a new instance, which is awake. */
void schedule_add(struct instance *inst);
/* Remove an instance that is about to be freed. */
void schedule_remove(struct instance *inst);
/* Give the instance every tick for the next second. Has no effect during its own tick. */
void schedule_wake(struct instance *inst);

/* Start a tick of the set, by giving turns to the instances that are next. */
void schedule_grant_turns(struct upstream_set *set);
/* Return whether the instance may do a chore now. If not, it is woken for its turn, and must ask
 * again during that tick. Only a client's instance without calls ever waits. */
bool schedule_take_turn(struct instance *inst, enum chore chore);
/* Return whether a chore without urgency may be done now: the node is not busy, and has had no
 * other in this tick. If not, the caller asks again in a later tick. */
bool schedule_take_spare_turn(struct upstream_set *set, enum chore chore);

/* Return whether the upstream may start an instance for its catalog now, or must ask again in the
 * next tick. Hundreds of TLS handshakes at once would stall the HTTP thread of a starting node. */
bool schedule_take_discovery(struct upstream *up);

/* Return whether a node without a quorum may close the instance's GET stream now, or must ask again
 * in its next tick. Thousands of closing connections would hold up the servers' other clients. An
 * instance with calls or subscriptions is the likeliest to get a new owner, and never waits. */
bool schedule_take_release(struct instance *inst);

/* Initialize ret_due with the upstream's instances that need a tick at the monotonic now_ms. */
void schedule_collect_due(struct upstream *up, int64_t now_ms, struct queue *ret_due);
/* Remove the next instance from that queue and return it, or NULL. After its tick, either free it
 * or call schedule_end_tick(). */
struct instance *schedule_begin_tick(struct queue *due);
/* End the instance's tick. It rests as deeply as `rest` allows, unless it has been woken recently.
 */
void schedule_end_tick(struct instance *inst, int64_t now_ms, enum schedule_state rest);

#endif
