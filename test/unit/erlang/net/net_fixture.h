/* Test fixture that runs the distribution layer of several nodes on one event loop, using real
 * loopback sockets. Tests wait for conditions instead of relying on timing. */
#ifndef UNIT_ERLANG_NET_NET_FIXTURE_H
#define UNIT_ERLANG_NET_NET_FIXTURE_H

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include "erlang/net/net.h"
#include "lib/net/socket.h"
#include "testing.h"

enum { AWAIT_TIMEOUT_MS = 10000, NODES_MAX = 4 };
/* Each fixture takes a block of ports below the ephemeral range. */
enum { FIRST_PORT = 10000, BLOCK_PORTS = NODES_MAX + 1, PORT_BLOCKS = 4000 };

/* The distribution layer of one test node, and the events that its callbacks have recorded. */
struct node {
	struct net *net;
	unsigned up; /* member links established */
	unsigned down;
	unsigned liveness_up;  /* liveness connections established */
	unsigned dead;         /* peers reported dead */
	uint64_t endpoints[2]; /* of the last liveness connection: local, remote */
	char down_reason[128];
	char refused[512];         /* "name reason" of the last rejected connection */
	enum node_refusal refusal; /* last rejection between this node and a member */
	char waiting[512];         /* "name reason" of the last unreachable member */
	char received[4096];       /* first byte of each member message, in order */
	size_t n_received;
	size_t bytes;
};

/* Test nodes that share one event loop, EPMD port and listen port range. */
struct fixture {
	uv_loop_t loop;
	uv_timer_t timeout;
	const char *host;            /* host part of all node names */
	const char *interface;       /* listen address */
	const char *previous_cookie; /* of the nodes that start next, or NULL */
	uint16_t base_port;          /* EPMD port; the listen ports follow it */
	int port_lock;               /* a socket that keeps other fixtures from these ports */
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

static inline void on_down(void *arg, const char *node, uint64_t epoch, const char *reason)
{
	struct node *n = arg;

	(void)node;
	(void)epoch;
	n->down++;
	snprintf(n->down_reason, sizeof n->down_reason, "%s", reason);
}

static inline void on_liveness_up(void *arg, const char *node, uint64_t epoch, uint64_t local,
                                  uint64_t remote)
{
	struct node *n = arg;

	(void)node;
	(void)epoch;
	n->liveness_up++;
	n->endpoints[0] = local;
	n->endpoints[1] = remote;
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
	if (n->n_received + 1 < sizeof n->received)
		n->received[n->n_received++] = (char)bytes[0];
}

static inline void on_member_refused(void *arg, const char *node, enum node_refusal reason)
{
	struct node *n = arg;

	(void)node;
	n->refusal = reason;
}

static inline void on_refused(void *arg, const char *node, const char *address, const char *reason)
{
	struct node *n = arg;

	assert_non_null(address);
	snprintf(n->refused, sizeof n->refused, "%s %s", node, reason);
}

static inline void on_waiting(void *arg, const char *node, enum net_obstacle obstacle,
                              const char *reason)
{
	struct node *n = arg;

	(void)obstacle;
	snprintf(n->waiting, sizeof n->waiting, "%s %s", node, reason);
}

static inline void config_for(const struct fixture *w, char letter, struct net_config *ret)
{
	memset(ret, 0, sizeof *ret);
	snprintf(ret->name, sizeof ret->name, "%c@%s", letter, w->host);
	snprintf(ret->cookie, sizeof ret->cookie, "cookie");
	snprintf(ret->interface, sizeof ret->interface, "%s", w->interface);
	ret->epmd_port = w->base_port;
	ret->listen_min = (uint16_t)(w->base_port + 1);
	ret->listen_max = (uint16_t)(w->base_port + NODES_MAX);
	ret->ticktime_s = 60;
	ret->peer_idle_timeout_ms = 2000;
	ret->listen = true;
	ret->epmd = true;
}

static inline struct net_ops ops_for(struct node *n)
{
	struct net_ops ops = {.arg = n,
	                      .on_member_up = on_up,
	                      .on_member_down = on_down,
	                      .on_liveness_up = on_liveness_up,
	                      .on_member_dead = on_dead,
	                      .on_member_message = on_message,
	                      .on_rejected = on_refused,
	                      .on_member_rejected = on_member_refused,
	                      .on_connect_status = on_waiting};

	return ops;
}

/* Start node i with the name letter@host. Each character of `members` names one of its peers in the
 * same way. */
static inline void node_start(struct fixture *w, size_t i, char letter, const char *members,
                              const char *cookie)
{
	struct net_ops ops = ops_for(&w->nodes[i]);
	struct net_config config;
	const char *reason = "";

	config_for(w, letter, &config);
	snprintf(config.cookie, sizeof config.cookie, "%s", cookie);
	if (w->previous_cookie != NULL)
		snprintf(config.previous_cookie, sizeof config.previous_cookie, "%s",
		         w->previous_cookie);
	for (; *members != '\0'; members++)
		snprintf(config.members[config.n_members++], NET_NAME_MAX, "%c@%s", *members,
		         w->host);
	assert_int_equal(net_open(&w->loop, &config, &ops, &w->nodes[i].net, &reason), ST_OK);
}

static inline void on_closed(void *arg)
{
	unsigned *closed = arg;

	(*closed)++;
}

static inline void node_stop(struct fixture *w, size_t i)
{
	unsigned closed = w->closed;

	net_close(w->nodes[i].net, on_closed, &w->closed);
	while (w->closed == closed)
		uv_run(&w->loop, UV_RUN_ONCE);
	net_free(w->nodes[i].net);
	w->nodes[i].net = NULL;
}

static inline void on_timeout(uv_timer_t *timer)
{
	struct fixture *w = timer->data;

	w->expired = true;
}

#define AWAIT(w, condition)                                                                      \
	do {                                                                                     \
		(w)->expired = false;                                                            \
		assert_int_equal(uv_timer_start(&(w)->timeout, on_timeout, AWAIT_TIMEOUT_MS, 0), \
		                 0);                                                             \
		while (!(condition) && !(w)->expired)                                            \
			uv_run(&(w)->loop, UV_RUN_ONCE);                                         \
		assert_true(condition);                                                          \
	} while (0)

/* Take the block that starts at w->base_port, unless a fixture or another program uses it. */
static inline bool try_ports(struct fixture *w)
{
	struct sockaddr_un name = {.sun_family = AF_UNIX};
	bool is_free;
	int fd;

	/* An abstract name disappears with its socket. */
	(void)snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "erlmcp-test-ports-%u",
	               w->base_port);
	w->port_lock = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	is_free = bind(w->port_lock, (const struct sockaddr *)&name, sizeof name) == 0;
	for (unsigned i = 0; is_free && i < BLOCK_PORTS; i++) {
		is_free = net_socket_listen("", (uint16_t)(w->base_port + i), &fd) == ST_OK;
		if (is_free)
			close(fd);
	}
	if (!is_free)
		close(w->port_lock);
	return is_free;
}

static inline int fixture_open(void **state)
{
	static unsigned next_block;
	struct fixture *w = calloc(1, sizeof *w);

	if (w == NULL || uv_loop_init(&w->loop) != 0 || uv_timer_init(&w->loop, &w->timeout) != 0)
		return -1;
	w->timeout.data = w;
	w->host = "127.0.0.1";
	w->interface = w->host;
	*state = w;
	for (unsigned tries = 0; tries < PORT_BLOCKS; tries++) {
		w->base_port = (uint16_t)(FIRST_PORT + next_block++ % PORT_BLOCKS * BLOCK_PORTS);
		if (try_ports(w))
			return 0;
	}
	return -1;
}

static inline int fixture_close(void **state)
{
	struct fixture *w = *state;

	for (size_t i = 0; i < NODES_MAX; i++) {
		if (w->nodes[i].net != NULL)
			node_stop(w, i);
	}
	uv_close((uv_handle_t *)&w->timeout, NULL);
	uv_run(&w->loop, UV_RUN_DEFAULT);
	if (uv_loop_close(&w->loop) != 0)
		return -1;
	close(w->port_lock);
	free(w);
	return 0;
}

#endif
