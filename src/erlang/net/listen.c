/* The listening sockets of the distribution port; see internal.h.
 *
 * A socket that is bound to one address receives nothing once the host has another. So unless the
 * node listens on all addresses or on loopback, it checks its address every second, and moves the
 * socket to the one that net/own_address.h chooses. It never falls back to all addresses. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "erlang/net/internal.h"
#include "net/resolver.h"
#include "net/socket.h"

enum { ADDRESS_CHECK_INTERVAL_MS = 1000 };

static const char *const loopbacks[] = {"127.0.0.1", "::1"};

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
static enum status start_listener(struct net *n, int fd, struct listener **ret)
{
	const struct listener_ops ops = {.arg = n,
	                                 .on_accept = conn_on_accept,
	                                 .evict = conn_on_evict,
	                                 .on_reject = conn_on_reject};
	const enum status st = listener_open(n->loop, fd, n->limiter, &ops, ret);

	if (st == ST_OK)
		n->handles++;
	else
		close(fd);
	return st;
}

/* Listen on the node's port at another address. */
static bool add_listener(struct net *n, const char *address, struct listener **ret)
{
	int fd;
	enum status st = net_socket_listen(address, n->port, &fd);

	if (st == ST_OK)
		st = start_listener(n, fd, ret);
	if (st != ST_OK)
		net_trace(n, "cannot listen on %s, port %u: %s", address, n->port,
		          net_socket_listen_error(st));
	return st == ST_OK;
}

static void close_listener(struct net *n, struct listener **listener)
{
	if (*listener != NULL)
		listener_close(*listener, net_component_closed, n);
	*listener = NULL;
}

static enum status create_limiter(struct net *n)
{
	const unsigned max_unauth =
	    listener_conn_limit(DIST_UNAUTHENTICATED_MAX, LISTENER_UNAUTH_DIVISOR);
	const struct conn_limits limits = {
	    .max_connections = DIST_UNAUTHENTICATED_MAX + NET_FOREIGN_MAX + NET_MEMBERS_MAX,
	    .max_evictable = max_unauth,
	    .max_per_address = max_unauth < DIST_UNAUTHENTICATED_PER_ADDRESS
	                           ? max_unauth
	                           : DIST_UNAUTHENTICATED_PER_ADDRESS,
	    .grace_ms = CONN_EVICTION_GRACE_MS};

	return conn_limiter_new(&limits, &n->limiter);
}

/* Choose the port by listening on the first address. */
static enum status open_first_listener(struct net *n, const char *address, struct listener **ret,
                                       const char **reason)
{
	int fd;
	enum status st = listen_in_range(&n->config, address, &fd, &n->port, reason);

	if (st != ST_OK)
		return st;
	*reason = "cannot listen on the distribution port: out of memory or file descriptors";
	st = create_limiter(n);
	if (st != ST_OK) {
		close(fd);
		return st;
	}
	st = start_listener(n, fd, ret);
	if (st != ST_OK)
		conn_limiter_free(n->limiter);
	(void)snprintf(n->listeners.address, sizeof n->listeners.address, "%.45s", address);
	return st;
}

enum status net_listen_open(struct net *n, const char **reason)
{
	struct net_listeners *listeners = &n->listeners;
	struct own_address_query *query = &listeners->query;
	union address configured;
	enum status st;

	listeners->check_at_ms = INT64_MAX;
	if (!address_parse(n->config.interface, 0, &configured) || address_is_any(&configured) ||
	    address_is_loopback(&configured))
		return open_first_listener(n, n->config.interface, &listeners->main, reason);
	query->configured = address_from_sockaddr(&configured.any);
	query->is_confined = own_address_exists(&query->configured);
	(void)snprintf(query->host, sizeof query->host, "%s", dist_name_host(n->config.name));
	if (query->is_confined) {
		query->current = query->configured;
		st = open_first_listener(n, n->config.interface, &listeners->main, reason);
	} else {
		st = open_first_listener(n, loopbacks[0], &listeners->loopback[0], reason);
	}
	if (st != ST_OK)
		return st;
	/* The manual check in runbook RB-008 connects to loopback. */
	for (size_t i = 0; i < 2; i++) {
		if (listeners->loopback[i] == NULL)
			(void)add_listener(n, loopbacks[i], &listeners->loopback[i]);
	}
	listeners->check_at_ms = net_now(n);
	return ST_OK;
}

/* Without a choice, the old socket stays: it works again if its address returns. */
static void on_address_chosen(void *arg, const struct address_list *chosen)
{
	struct net *n = arg;
	struct net_listeners *listeners = &n->listeners;
	struct own_address_query *query = &listeners->query;
	char address[ADDRESS_TEXT_MAX];
	struct listener *moved;

	listeners->lookup = NULL;
	if (chosen == NULL || address_is_same_host(&chosen->addrs[0], &query->current))
		return;
	address_text(&chosen->addrs[0], address);
	if (strcmp(address, loopbacks[0]) == 0 || strcmp(address, loopbacks[1]) == 0 ||
	    !add_listener(n, address, &moved))
		return;
	close_listener(n, &listeners->main);
	listeners->main = moved;
	memcpy(listeners->address, address, sizeof address);
	query->current = chosen->addrs[0];
	query->is_confined |= address_is_same_host(&query->current, &query->configured);
	if (n->ops.on_listener_moved != NULL)
		n->ops.on_listener_moved(n->ops.arg, address);
}

int64_t net_listen_tick(struct net *n, int64_t now_ms)
{
	struct net_listeners *listeners = &n->listeners;
	const struct own_address_query *query = &listeners->query;
	const struct net_lookup lookup = {own_address_choose, query, sizeof *query};

	if (now_ms < listeners->check_at_ms)
		return listeners->check_at_ms;
	listeners->check_at_ms = now_ms + ADDRESS_CHECK_INTERVAL_MS;
	if (address_is_same_host(&query->current, &query->configured) &&
	    own_address_is_bindable(&query->current))
		return listeners->check_at_ms;
	if (listeners->lookup == NULL &&
	    net_lookup_start(n->loop, &lookup, on_address_chosen, n, &listeners->lookup) != ST_OK)
		net_trace(n, "cannot look up the addresses of this host");
	return listeners->check_at_ms;
}

void net_listen_close(struct net *n)
{
	if (n->listeners.lookup != NULL)
		net_resolve_cancel(n->listeners.lookup);
	n->listeners.lookup = NULL;
	close_listener(n, &n->listeners.main);
	close_listener(n, &n->listeners.loopback[0]);
	close_listener(n, &n->listeners.loopback[1]);
}

const char *net_listen_address(const struct net *n)
{
	return n->listeners.address;
}
