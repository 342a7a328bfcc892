#include "upstream/sandbox/ports.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

enum { ATTEMPTS_MAX = 64, NODE_SHARE_DIVISOR = 16, NAMED_NODE_PORTS_MAX = 8 };

static bool kernel_limits_ports; /* PORTS_RANGE_OPTION has worked */

/* The ephemeral ports: those up to sandbox_last are for sandboxes, and the rest for the node. */
struct port_range {
	uint16_t first;
	uint16_t sandbox_last;
	uint16_t last;
};

/* A closed socket keeps its port for a minute, where no quota sees it. So the end of the range
 * stays free. Returns zeros if the range is unknown. */
static struct port_range ephemeral_ports(void)
{
	static struct port_range range;
	const int fd = range.last != 0
	                   ? -1
	                   : open("/proc/sys/net/ipv4/ip_local_port_range", O_RDONLY | O_CLOEXEC);
	char text[32] = "";
	char *rest;

	if (fd < 0)
		return range;
	(void)!read(fd, text, sizeof text - 1);
	(void)close(fd);
	range.first = (uint16_t)strtoul(text, &rest, 10);
	range.last = (uint16_t)strtoul(rest, NULL, 10);
	range.sandbox_last =
	    (uint16_t)(range.last - (range.last - range.first) / NODE_SHARE_DIVISOR);
	return range;
}

static bool is_kept_for_node(unsigned port)
{
	const struct port_range range = ephemeral_ports();

	return port > range.sandbox_last && port <= range.last;
}

void ports_limit(int fd)
{
	const struct port_range range = ephemeral_ports();
	const uint32_t bounds = (uint32_t)range.sandbox_last << 16 | range.first;

	kernel_limits_ports =
	    setsockopt(fd, IPPROTO_IP, PORTS_RANGE_OPTION, &bounds, sizeof bounds) == 0;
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

/* Return wanted, or for 0 any port, if it is free at `at`; otherwise a negative errno value. The
 * sandbox's own socket cannot be used for this, because a TCP socket never gives its port up. */
static int find_free_port(const struct held_socket *held, struct endpoint at, uint16_t wanted)
{
	const int fd =
	    socket(held->family, (held->is_udp ? SOCK_DGRAM : SOCK_STREAM) | SOCK_CLOEXEC, 0);
	int result;

	if (fd < 0)
		return -errno;
	address_set_port(&at.ip, wanted);
	result = bind(fd, &at.ip.any, at.len) == 0 ? 0 : -errno;
	at = socket_local_endpoint(fd);
	(void)close(fd);
	return result == 0 ? address_port(&at.ip) : result;
}

static uint16_t random_sandbox_port(void)
{
	const struct port_range range = ephemeral_ports();
	uint32_t number = 0;

	(void)!getrandom(&number, sizeof number, 0);
	return (uint16_t)(range.first + number % (range.sandbox_last - range.first + 1U));
}

static int bind_free_port(const struct held_socket *held, const struct destinations *destinations,
                          struct endpoint *at)
{
	uint16_t wanted = 0;

	for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
		const int port = find_free_port(held, *at, wanted);

		if (port < 0 && (wanted == 0 || port != -EADDRINUSE))
			return port;
		/* The kernel prefers odd ports, even if only the node's are left of those. */
		if (wanted != 0 || (port > 0 && is_kept_for_node((unsigned)port)))
			wanted = random_sandbox_port();
		if (port < 0 || is_kept_for_node((unsigned)port) ||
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

bool ports_prepare_connect(const struct held_socket *held, const struct destinations *destinations)
{
	return kernel_limits_ports || ports_assign(held, destinations);
}
