/* Test fixture that runs the distribution layer of several nodes on one event loop, using real
 * loopback sockets. Tests wait for conditions instead of relying on timing. */
#ifndef UNIT_ERLANG_NET_NET_FIXTURE_H
#define UNIT_ERLANG_NET_NET_FIXTURE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "erlang/net/net.h"
#include "testing.h"

enum { PATIENCE_MS = 10000, NODES_MAX = 4 };

/* The distribution layer of one test node, and the events that its callbacks have recorded. */
struct node {
	struct net *net;
	unsigned up; /* member links established */
	unsigned down;
	unsigned lives;  /* liveness connections established */
	unsigned dead;   /* peers reported dead */
	uint64_t own[2]; /* of the last liveness connection: local, remote */
	char why_down[128];
	char refused[512];         /* "name reason" of the last rejected connection */
	enum node_refusal refusal; /* last rejection between this node and a member */
	char waiting[512];         /* "name reason" of the last unreachable member */
	char heard[4096];          /* first byte of each member message, in order */
	size_t n_heard;
	size_t bytes;
};

/* Test nodes that share one event loop, EPMD port and listen port range. */
struct world {
	uv_loop_t loop;
	uv_timer_t late;
	const char *host;      /* host part of all node names */
	const char *interface; /* listen address */
	uint16_t base;         /* EPMD port; the listen ports follow it */
	struct node nodes[NODES_MAX];
	bool expired;
	unsigned closed;
};

static inline void on_up(void *arg, const char *node, uint64_t epoch)
{
	struct node *n = arg;

	(void)node;
	assert_true(epoch > 0);
	n->up++;
}

static inline void on_down(void *arg, const char *node, uint64_t epoch, const char *why)
{
	struct node *n = arg;

	(void)node;
	(void)epoch;
	n->down++;
	snprintf(n->why_down, sizeof n->why_down, "%s", why);
}

static inline void on_life(void *arg, const char *node, uint64_t epoch, uint64_t own,
                           uint64_t other)
{
	struct node *n = arg;

	(void)node;
	(void)epoch;
	n->lives++;
	n->own[0] = own;
	n->own[1] = other;
}

static inline void on_dead(void *arg, const char *node, uint64_t epoch)
{
	struct node *n = arg;

	(void)node;
	(void)epoch;
	n->dead++;
}

static inline void on_message(void *arg, const char *node, uint64_t epoch, const uint8_t *bytes,
                              size_t len)
{
	struct node *n = arg;

	(void)node;
	(void)epoch;
	n->bytes += len;
	if (n->n_heard + 1 < sizeof n->heard)
		n->heard[n->n_heard++] = (char)bytes[0];
}

static inline void on_member_refused(void *arg, const char *node, enum node_refusal why)
{
	struct node *n = arg;

	(void)node;
	n->refusal = why;
}

static inline void on_refused(void *arg, const char *node, const char *address, const char *why)
{
	struct node *n = arg;

	assert_non_null(address);
	snprintf(n->refused, sizeof n->refused, "%s %s", node, why);
}

static inline void on_waiting(void *arg, const char *node, const char *why)
{
	struct node *n = arg;

	snprintf(n->waiting, sizeof n->waiting, "%s %s", node, why);
}

static inline void config_for(const struct world *w, char letter, struct net_config *ret)
{
	memset(ret, 0, sizeof *ret);
	snprintf(ret->name, sizeof ret->name, "%c@%s", letter, w->host);
	snprintf(ret->cookie, sizeof ret->cookie, "cookie");
	snprintf(ret->interface, sizeof ret->interface, "%s", w->interface);
	ret->epmd_port = w->base;
	ret->listen_min = (uint16_t)(w->base + 1);
	ret->listen_max = (uint16_t)(w->base + NODES_MAX);
	ret->ticktime_s = 60;
	ret->member_silence_ms = 2000;
	ret->listen = true;
	ret->epmd = true;
}

static inline struct net_ops ops_for(struct node *n)
{
	struct net_ops ops = {.arg = n,
	                      .member_up = on_up,
	                      .member_down = on_down,
	                      .member_life = on_life,
	                      .member_dead = on_dead,
	                      .member_message = on_message,
	                      .refused = on_refused,
	                      .member_refused = on_member_refused,
	                      .waiting = on_waiting};

	return ops;
}

/* Start node i with the name letter@host. Each character of `members` names one of its peers in the
 * same way. */
static inline void node_start(struct world *w, size_t i, char letter, const char *members,
                              const char *cookie)
{
	struct net_ops ops = ops_for(&w->nodes[i]);
	struct net_config config;
	const char *why = "";

	config_for(w, letter, &config);
	snprintf(config.cookie, sizeof config.cookie, "%s", cookie);
	for (; *members != '\0'; members++)
		snprintf(config.members[config.n_members++], NET_NAME_MAX, "%c@%s", *members,
		         w->host);
	assert_int_equal(net_open(&w->loop, &config, &ops, &w->nodes[i].net, &why), ST_OK);
}

static inline void on_closed(void *arg)
{
	unsigned *closed = arg;

	(*closed)++;
}

static inline void node_stop(struct world *w, size_t i)
{
	unsigned closed = w->closed;

	net_close(w->nodes[i].net, on_closed, &w->closed);
	while (w->closed == closed)
		uv_run(&w->loop, UV_RUN_ONCE);
	net_free(w->nodes[i].net);
	w->nodes[i].net = NULL;
}

static inline void on_late(uv_timer_t *timer)
{
	struct world *w = timer->data;

	w->expired = true;
}

#define AWAIT(w, condition)                                                               \
	do {                                                                              \
		(w)->expired = false;                                                     \
		assert_int_equal(uv_timer_start(&(w)->late, on_late, PATIENCE_MS, 0), 0); \
		while (!(condition) && !(w)->expired)                                     \
			uv_run(&(w)->loop, UV_RUN_ONCE);                                  \
		assert_true(condition);                                                   \
	} while (0)

static inline int world_open(void **state)
{
	static unsigned round;
	struct world *w = calloc(1, sizeof *w);

	if (w == NULL || uv_loop_init(&w->loop) != 0 || uv_timer_init(&w->loop, &w->late) != 0)
		return -1;
	w->late.data = w;
	w->host = "127.0.0.1";
	w->interface = w->host;
	/* Use ports below the ephemeral range that differ between processes and consecutive
	 * tests. */
	w->base = (uint16_t)(10000 + (unsigned)getpid() % 2000 * 10 + round++ % 2 * 5);
	*state = w;
	return 0;
}

static inline int world_close(void **state)
{
	struct world *w = *state;

	for (size_t i = 0; i < NODES_MAX; i++) {
		if (w->nodes[i].net != NULL)
			node_stop(w, i);
	}
	uv_close((uv_handle_t *)&w->late, NULL);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	if (uv_loop_close(&w->loop) != 0)
		return -1;
	free(w);
	return 0;
}

#define WORLD_TEST(name) cmocka_unit_test_setup_teardown(name, world_open, world_close)

#endif
