#include "sandbox/ports.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

enum { ATTEMPTS_MAX = 64, NODE_SHARE_DIVISOR = 16, NAMED_NODE_PORTS_MAX = 8 };

/* connect() cannot use a port that another socket has bound, even for the minute after that is
 * closed, and no quota sees closed sockets. So the end of the ephemeral range stays free. */
static bool is_kept_for_node(unsigned port)
{
	static unsigned long first;
	static unsigned long last;

	if (last == 0) {
		const int fd = open("/proc/sys/net/ipv4/ip_local_port_range", O_RDONLY | O_CLOEXEC);
		char text[32] = "";
		char *rest;

		if (fd < 0)
			return false;
		(void)!read(fd, text, sizeof text - 1);
		(void)close(fd);
		first = strtoul(text, &rest, 10);
		last = strtoul(rest, NULL, 10);
	}
	return port <= last && port > last - (last - first) / NODE_SHARE_DIVISOR;
}

/* A server may be configured to listen on such a port, so a sandbox can name a few. */
static bool may_name_port(uint16_t port)
{
	static uint16_t named[NAMED_NODE_PORTS_MAX];

	if (!is_kept_for_node(port))
		return true;
	for (size_t i = 0; i < NAMED_NODE_PORTS_MAX; i++) {
		if (named[i] == 0)
			named[i] = port;
		if (named[i] == port)
			return true;
	}
	report_denial("binding port %u, which is kept for the node's connections; choose a lower "
	              "port",
	              port);
	return false;
}

/* Return a port that the kernel finds free at the address `at`, or a negative errno value. The
 * sandbox's own socket cannot be used for this, because a TCP socket never gives its port up. */
static int find_free_port(const struct held_socket *held, struct endpoint at)
{
	const int fd =
	    socket(held->family, (held->is_udp ? SOCK_DGRAM : SOCK_STREAM) | SOCK_CLOEXEC, 0);
	int result;

	if (fd < 0)
		return -errno;
	address_set_port(&at.ip, 0);
	result = bind(fd, &at.ip.any, at.len) == 0 ? 0 : -errno;
	at = socket_local_endpoint(fd);
	(void)close(fd);
	return result == 0 ? address_port(&at.ip) : result;
}

static int bind_free_port(const struct held_socket *held, const struct destinations *destinations,
                          struct endpoint *at)
{
	for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
		const int port = find_free_port(held, *at);

		if (port < 0)
			return port;
		if (is_kept_for_node((unsigned)port) ||
		    destinations_find_reservation(destinations, (uint16_t)port) != NULL)
			continue;
		address_set_port(&at->ip, (uint16_t)port);
		if (bind(held->fd, &at->ip.any, at->len) == 0)
			return 0;
		if (errno != EADDRINUSE)
			return -errno;
	}
	return -EADDRINUSE;
}

int ports_bind(const struct held_socket *held, const struct destinations *destinations,
               struct endpoint *at)
{
	const int error = destinations_check_bind(destinations, at);

	if (error != 0)
		return error;
	if (address_port(&at->ip) == 0)
		return bind_free_port(held, destinations, at);
	if (!may_name_port(address_port(&at->ip)))
		return -EADDRINUSE;
	return bind(held->fd, &at->ip.any, at->len) == 0 ? 0 : -errno;
}

bool ports_assign(const struct held_socket *held, const struct destinations *destinations)
{
	struct endpoint at = socket_local_endpoint(held->fd);

	return address_port(&at.ip) != 0 || bind_free_port(held, destinations, &at) == 0;
}
