#include "sandbox/ports.h"

#include <errno.h>
#include <unistd.h>

enum { ATTEMPTS_MAX = 64 };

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
		if (destinations_find_reservation(destinations, (uint16_t)port) != NULL)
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
	return bind(held->fd, &at->ip.any, at->len) == 0 ? 0 : -errno;
}

bool ports_assign(const struct held_socket *held, const struct destinations *destinations)
{
	struct endpoint at = socket_local_endpoint(held->fd);

	return address_port(&at.ip) != 0 || bind_free_port(held, destinations, &at) == 0;
}
