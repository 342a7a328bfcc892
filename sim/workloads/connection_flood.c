#include "sim/workloads/connection_flood.h"

#include <assert.h>
#include <stdlib.h>

#include "erlang/dist/limits.h"
#include "lib/net/conn_limiter.h"
#include "sim/environment/process.h"

enum {
	ATTACKERS = 4000,                    /* fits in the kernel's backlog (LISTENER_BACKLOG) */
	ACCEPT_US = FLOOD_ITERATION_US / 32, /* loop time to admit or reject a connection */
	CONNECT_TIMEOUT_US = 1000000,        /* how long a member waits in the backlog */
	FIRST_ATTACKER_ADDRESS = 1000,       /* members use lower addresses */
};

/* A connection from an attacker or a member. It holds a limiter slot, waits in the backlog, or is
 * closed. */
struct flood_conn {
	struct queue link;
	struct conn_slot slot;
	uint32_t address;
	/* The remaining fields are used only for members. */
	enum flood_conn_status status;
	int64_t handshake_us;
	int64_t until_us; /* connect deadline or, once admitted, end of the handshake */
};

struct flood {
	struct conn_limiter *limiter;
	struct queue backlog;
	int64_t until_us;
	struct flood_conn attackers[ATTACKERS];
	struct flood_conn members[SIM_NODES_MAX];
};

static bool is_member(const struct flood_conn *conn)
{
	return conn->address < FIRST_ATTACKER_ADDRESS;
}

/* Close a rejected or evicted connection. An attacker reconnects immediately. */
static void drop_connection(struct flood *flood, struct flood_conn *conn)
{
	conn_limiter_remove(flood->limiter, &conn->slot);
	queue_remove(&conn->link);
	if (!is_member(conn))
		queue_push(&flood->backlog, &conn->link);
	else if (conn->status == FLOOD_CONN_PENDING)
		conn->status = FLOOD_CONN_REJECTED;
}

void flood_start(struct node *node, unsigned n_addresses, int64_t until_us)
{
	static const struct conn_limits limits = {
	    DIST_UNAUTHENTICATED_MAX, DIST_UNAUTHENTICATED_MAX, DIST_UNAUTHENTICATED_PER_ADDRESS,
	    CONN_EVICTION_GRACE_MS};
	struct flood *flood = node->flood;
	enum status st;

	if (flood != NULL) {
		flood->until_us = until_us > flood->until_us ? until_us : flood->until_us;
		return;
	}
	flood = calloc(1, sizeof *flood);
	assert(flood != NULL && n_addresses > 0);
	st = conn_limiter_new(&limits, &flood->limiter);
	assert(st == ST_OK);
	queue_init(&flood->backlog);
	flood->until_us = until_us;
	for (unsigned i = 0; i < SIM_NODES_MAX; i++) {
		queue_init(&flood->members[i].link);
		flood->members[i].address = i + 1;
	}
	for (unsigned i = 0; i < ATTACKERS; i++) {
		flood->attackers[i].address = FIRST_ATTACKER_ADDRESS + i % n_addresses;
		queue_push(&flood->backlog, &flood->attackers[i].link);
	}
	node->flood = flood;
	process_wake(node);
}

void flood_drop_connections(struct node *node)
{
	struct flood *flood = node->flood;

	for (unsigned i = 0; flood != NULL && i < ATTACKERS; i++)
		drop_connection(flood, &flood->attackers[i]);
	for (unsigned i = 0; flood != NULL && i < SIM_NODES_MAX; i++)
		drop_connection(flood, &flood->members[i]);
}

void flood_stop(struct node *node)
{
	if (node->flood == NULL)
		return;
	flood_drop_connections(node);
	conn_limiter_free(node->flood->limiter);
	free(node->flood);
	node->flood = NULL;
}

static void accept_connection(struct flood *flood, struct flood_conn *conn, int64_t now_us)
{
	struct conn_slot *evicted;

	queue_remove(&conn->link);
	if (!conn_limiter_admit(flood->limiter, conn->address, now_us / 1000, false, &evicted)) {
		drop_connection(flood, conn);
		return;
	}
	if (evicted != NULL)
		drop_connection(flood, CONTAINER_OF(evicted, struct flood_conn, slot));
	conn_limiter_add(flood->limiter, &conn->slot, conn->address, now_us / 1000);
	conn->until_us = now_us + conn->handshake_us;
}

int64_t flood_accept_batch(struct node *node)
{
	struct flood *flood = node->flood;
	int64_t now_us = node->world->now_us;
	struct queue *front;

	if (flood == NULL)
		return 0;
	if (now_us >= flood->until_us) {
		flood_stop(node);
		return 0;
	}
	for (unsigned i = 0; i < CONN_ACCEPT_BATCH_MAX && now_us < flood->until_us; i++) {
		front = queue_front(&flood->backlog);
		if (front == NULL)
			break;
		accept_connection(flood, CONTAINER_OF(front, struct flood_conn, link), now_us);
		now_us += ACCEPT_US;
	}
	return now_us - node->world->now_us;
}

void flood_connect(struct node *node, unsigned from, int64_t handshake_us)
{
	struct flood *flood = node->flood;
	struct flood_conn *conn;

	if (flood == NULL)
		return;
	conn = &flood->members[from];
	conn->status = FLOOD_CONN_PENDING;
	conn->handshake_us = handshake_us;
	conn->until_us = node->world->now_us + CONNECT_TIMEOUT_US;
	queue_push(&flood->backlog, &conn->link);
}

enum flood_conn_status flood_poll_connect(struct node *node, unsigned from)
{
	struct flood *flood = node->flood;
	struct flood_conn *conn;
	enum flood_conn_status status;

	if (flood == NULL)
		return FLOOD_CONN_ACCEPTED;
	conn = &flood->members[from];
	status = conn->status;
	if (status == FLOOD_CONN_PENDING) {
		if (node->world->now_us < conn->until_us)
			return FLOOD_CONN_PENDING;
		status = conn->slot.id != 0 ? FLOOD_CONN_ACCEPTED : FLOOD_CONN_REJECTED;
	}
	/* An authenticated member no longer occupies a slot for unauthenticated connections. */
	conn->status = FLOOD_CONN_ACCEPTED;
	drop_connection(flood, conn);
	return status;
}
