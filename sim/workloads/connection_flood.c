#include "sim/workloads/connection_flood.h"

#include <assert.h>
#include <stdlib.h>

#include "erlang/dist/limits.h"
#include "net/conn_limiter.h"
#include "sim/environment/process.h"

enum {
	STRANGERS = 4000,               /* fits in the kernel's backlog (LISTENER_BACKLOG) */
	ACCEPT_US = CROWD_TURN_US / 32, /* loop time to admit or reject a connection */
	PATIENCE_US = 1000000,          /* how long a member waits in the backlog */
	FIRST_ADDRESS = 1000,           /* members use lower addresses */
};

/* A connection from an attacker or a member. It holds a limiter slot, waits in the backlog, or is
 * closed. */
struct caller {
	struct queue link;
	struct place place;
	uint32_t address;
	/* The remaining fields are used only for members. */
	enum door door;
	int64_t handshake_us;
	int64_t until_us; /* connect deadline or, once admitted, end of the handshake */
};

struct crowd {
	struct places *places;
	struct queue waiting;
	int64_t until_us;
	struct caller strangers[STRANGERS];
	struct caller members[SIM_NODES_MAX];
};

static bool is_member(const struct caller *caller)
{
	return caller->address < FIRST_ADDRESS;
}

/* Close a rejected or evicted connection. An attacker reconnects immediately. */
static void turned_away(struct crowd *c, struct caller *caller)
{
	places_leave(c->places, &caller->place);
	queue_remove(&caller->link);
	if (!is_member(caller))
		queue_push(&c->waiting, &caller->link);
	else if (caller->door == DOOR_WAIT)
		caller->door = DOOR_SHUT;
}

void crowd_come(struct node *node, unsigned addresses, int64_t until_us)
{
	static const struct places_limits limits = {DIST_STRANGERS_MAX, DIST_STRANGERS_MAX,
	                                            DIST_STRANGERS_PER_ADDRESS, PLACES_GRACE_MS};
	struct crowd *c = node->crowd;
	enum status st;

	if (c != NULL) {
		c->until_us = until_us > c->until_us ? until_us : c->until_us;
		return;
	}
	c = calloc(1, sizeof *c);
	assert(c != NULL && addresses > 0);
	st = places_new(&limits, &c->places);
	assert(st == ST_OK);
	queue_init(&c->waiting);
	c->until_us = until_us;
	for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
		queue_init(&c->members[i].link);
		c->members[i].address = i + 1;
	}
	for (unsigned i = 0; i < STRANGERS; i++) {
		c->strangers[i].address = FIRST_ADDRESS + i % addresses;
		queue_push(&c->waiting, &c->strangers[i].link);
	}
	node->crowd = c;
	process_wake(node);
}

void crowd_drop(struct node *node)
{
	struct crowd *c = node->crowd;

	for (unsigned i = 0; c != NULL && i < STRANGERS; i++)
		turned_away(c, &c->strangers[i]);
	for (unsigned i = 0; c != NULL && i < SIM_NODES_MAX; i++)
		turned_away(c, &c->members[i]);
}

void crowd_go(struct node *node)
{
	if (node->crowd == NULL)
		return;
	crowd_drop(node);
	places_free(node->crowd->places);
	free(node->crowd);
	node->crowd = NULL;
}

static void receive(struct crowd *c, struct caller *caller, int64_t now_us)
{
	struct place *leaves;

	queue_remove(&caller->link);
	if (!places_ask(c->places, caller->address, now_us / 1000, false, &leaves)) {
		turned_away(c, caller);
		return;
	}
	if (leaves != NULL)
		turned_away(c, CONTAINER_OF(leaves, struct caller, place));
	places_enter(c->places, &caller->place, caller->address, now_us / 1000);
	caller->until_us = now_us + caller->handshake_us;
}

int64_t crowd_turn(struct node *node)
{
	struct crowd *c = node->crowd;
	int64_t now_us = node->world->now_us;
	struct queue *front;

	if (c == NULL)
		return 0;
	if (now_us >= c->until_us) {
		crowd_go(node);
		return 0;
	}
	for (unsigned i = 0; i < PLACES_TURN_MAX && now_us < c->until_us; i++) {
		front = queue_front(&c->waiting);
		if (front == NULL)
			break;
		receive(c, CONTAINER_OF(front, struct caller, link), now_us);
		now_us += ACCEPT_US;
	}
	return now_us - node->world->now_us;
}

void crowd_call(struct node *node, unsigned from, int64_t handshake_us)
{
	struct crowd *c = node->crowd;
	struct caller *caller;

	if (c == NULL)
		return;
	caller = &c->members[from];
	caller->door = DOOR_WAIT;
	caller->handshake_us = handshake_us;
	caller->until_us = node->world->now_us + PATIENCE_US;
	queue_push(&c->waiting, &caller->link);
}

enum door crowd_answer(struct node *node, unsigned from)
{
	struct crowd *c = node->crowd;
	struct caller *caller;
	enum door door;

	if (c == NULL)
		return DOOR_OPEN;
	caller = &c->members[from];
	door = caller->door;
	if (door == DOOR_WAIT) {
		if (node->world->now_us < caller->until_us)
			return DOOR_WAIT;
		door = caller->place.number != 0 ? DOOR_OPEN : DOOR_SHUT;
	}
	/* An authenticated member no longer occupies a slot for unauthenticated connections. */
	caller->door = DOOR_OPEN;
	turned_away(c, caller);
	return door;
}
