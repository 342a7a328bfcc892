#include "erlang/net/listen.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "erlang/dist/handshake.h"
#include "lib/base/alloc.h"
#include "lib/net/own_address.h"
#include "lib/net/resolver.h"
#include "lib/net/socket.h"

enum { ADDRESS_CHECK_INTERVAL_MS = 1000 };

static const char *const loopbacks[] = {"127.0.0.1", "::1"};

struct dist_listener {
	struct uv_loop_s *loop;
	struct conn_limiter *limiter;
	struct dist_listener_ops ops;
	/* Any of the sockets may be NULL. */
	struct listener *main;
	struct listener *loopback[2]; /* for local clients, unless main serves them */
	unsigned n_sockets;           /* including those that are still closing */
	uint16_t port;
	char address[ADDRESS_TEXT_MAX];
	struct own_address_query query;
	struct net_resolve *lookup; /* the query, while it runs */
	int64_t check_at_ms;        /* next check of the address, or INT64_MAX if it is fixed */
	void (*closed_cb)(void *arg);
	void *closed_arg;
};

/* Listen on the first free port between listen_min and listen_max. */
static enum status listen_in_range(const struct net_config *config, const char *address,
                                   int *ret_fd, uint16_t *ret_port, const char **reason)
{
	enum status st = ST_INVALID;

	*reason = "inet_dist_listen_min is greater than inet_dist_listen_max: swap the values";
	for (unsigned port = config->listen_min; port <= config->listen_max; port++) {
		st = net_socket_listen(address, (uint16_t)port, ret_fd);
		if (st == ST_OK)
			*ret_port = (uint16_t)port;
		if (st != ST_EXISTS)
			break;
	}
	if (st == ST_EXISTS)
		*reason = "every port from inet_dist_listen_min to inet_dist_listen_max is in use: "
		          "free one of these ports or widen the range";
	else if (st == ST_INVALID && config->listen_min <= config->listen_max)
		*reason = "inet_dist_use_interface is not an address of this host: use a local "
		          "address, or omit it to listen on all interfaces";
	else if (st == ST_REFUSED)
		*reason =
		    "cannot listen between inet_dist_listen_min and inet_dist_listen_max: ports "
		    "below 1024 need privileges";
	else if (st != ST_OK && st != ST_INVALID)
		*reason = "cannot open the distribution socket: check the limit on open files, and "
		          "that the kernel supports the address family";
	return st;
}

/* Start accepting connections on the listening socket fd, or close it on failure. */
static enum status start_accepting(struct dist_listener *listener, int fd, struct listener **ret)
{
	const enum status st =
	    listener_open(listener->loop, fd, listener->limiter, &listener->ops.accept, ret);

	if (st == ST_OK)
		listener->n_sockets++;
	else
		close(fd);
	return st;
}

/* Choose the port by listening on the first address. */
static enum status open_first_socket(struct dist_listener *listener,
                                     const struct net_config *config, const char *address,
                                     struct listener **ret, const char **reason)
{
	int fd;
	const enum status st = listen_in_range(config, address, &fd, &listener->port, reason);

	if (st != ST_OK)
		return st;
	(void)snprintf(listener->address, sizeof listener->address, "%.45s", address);
	*reason = "cannot listen on the distribution port: out of memory or file descriptors";
	return start_accepting(listener, fd, ret);
}

/* Listen on the same port at another address. */
static bool add_socket(struct dist_listener *listener, const char *address, struct listener **ret)
{
	int fd;
	enum status st = net_socket_listen(address, listener->port, &fd);

	if (st == ST_OK)
		st = start_accepting(listener, fd, ret);
	if (st != ST_OK)
		listener->ops.on_failed(listener->ops.accept.arg, address, st);
	return st == ST_OK;
}

/* A socket is replaced only after its successor is open, so the last one closes at shutdown. */
static void on_socket_closed(void *arg)
{
	struct dist_listener *listener = arg;

	if (--listener->n_sockets > 0)
		return;
	listener->closed_cb(listener->closed_arg);
	free(listener);
}

static void close_socket(struct dist_listener *listener, struct listener *socket)
{
	if (socket != NULL)
		listener_close(socket, on_socket_closed, listener);
}

static enum status open_sockets(struct dist_listener *listener, const struct net_config *config,
                                const char **reason)
{
	struct own_address_query *query = &listener->query;
	union address configured;
	enum status st;

	listener->check_at_ms = INT64_MAX;
	if (!address_parse(config->interface, 0, &configured) || address_is_any(&configured) ||
	    address_is_loopback(&configured))
		return open_first_socket(listener, config, config->interface, &listener->main,
		                         reason);
	query->configured = address_from_sockaddr(&configured.any);
	(void)snprintf(query->host, sizeof query->host, "%s", dist_name_host(config->name));
	if (own_address_netmask(&query->configured, &query->netmask)) {
		query->current = query->configured;
		st =
		    open_first_socket(listener, config, config->interface, &listener->main, reason);
	} else {
		st = open_first_socket(listener, config, loopbacks[0], &listener->loopback[0],
		                       reason);
	}
	if (st != ST_OK)
		return st;
	/* The manual check in runbook RB-008 connects to loopback. */
	for (size_t i = 0; i < 2; i++) {
		if (listener->loopback[i] == NULL)
			(void)add_socket(listener, loopbacks[i], &listener->loopback[i]);
	}
	listener->check_at_ms = 0;
	return ST_OK;
}

enum status dist_listener_open(struct uv_loop_s *loop, const struct net_config *config,
                               struct conn_limiter *limiter, const struct dist_listener_ops *ops,
                               struct dist_listener **ret, const char **reason)
{
	struct dist_listener *listener = xmalloc(sizeof *listener);
	enum status st;

	*reason = "out of memory";
	*listener = (struct dist_listener){.loop = loop, .limiter = limiter, .ops = *ops};
	st = open_sockets(listener, config, reason);
	if (st == ST_OK)
		*ret = listener;
	else
		free(listener);
	return st;
}

/* Without a choice, the old socket stays: it works again if its address returns. */
static void on_address_chosen(void *arg, const struct address_list *chosen)
{
	struct dist_listener *listener = arg;
	struct own_address_query *query = &listener->query;
	char address[ADDRESS_TEXT_MAX];
	struct listener *moved;

	listener->lookup = NULL;
	if (chosen == NULL || address_is_same_host(&chosen->addrs[0], &query->current))
		return;
	address_text(&chosen->addrs[0], address);
	if (strcmp(address, loopbacks[0]) == 0 || strcmp(address, loopbacks[1]) == 0 ||
	    !add_socket(listener, address, &moved))
		return;
	close_socket(listener, listener->main);
	listener->main = moved;
	memcpy(listener->address, address, sizeof address);
	query->current = chosen->addrs[0];
	if (address_is_same_host(&query->current, &query->configured))
		(void)own_address_netmask(&query->configured, &query->netmask);
	listener->ops.on_moved(listener->ops.accept.arg, address);
}

int64_t dist_listener_tick(struct dist_listener *listener, int64_t now_ms)
{
	const struct net_lookup lookup = {own_address_choose, &listener->query,
	                                  sizeof listener->query};

	if (now_ms < listener->check_at_ms)
		return listener->check_at_ms;
	listener->check_at_ms = now_ms + ADDRESS_CHECK_INTERVAL_MS;
	/* A lookup that cannot start is tried again at the next check. */
	if (listener->lookup == NULL && net_lookup_start(listener->loop, &lookup, on_address_chosen,
	                                                 listener, &listener->lookup) != ST_OK)
		listener->lookup = NULL;
	return listener->check_at_ms;
}

uint16_t dist_listener_port(const struct dist_listener *listener)
{
	return listener->port;
}

const char *dist_listener_address(const struct dist_listener *listener)
{
	return listener->address;
}

void dist_listener_close(struct dist_listener *listener, void (*closed_cb)(void *arg), void *arg)
{
	listener->closed_cb = closed_cb;
	listener->closed_arg = arg;
	if (listener->lookup != NULL)
		net_resolve_cancel(listener->lookup);
	close_socket(listener, listener->main);
	close_socket(listener, listener->loopback[0]);
	close_socket(listener, listener->loopback[1]);
}
