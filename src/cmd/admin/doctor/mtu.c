#include "cmd/admin/doctor/mtu.h"

#include <ifaddrs.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/address.h"
#include "lib/base/array.h"

/* Common MTUs, largest first. They include those of PPPoE, VXLAN, WireGuard and nested tunnels over
 * Ethernet, and the IPv6 minimum. */
static const unsigned probe_sizes[] = {9000, 1500, 1492, 1480, 1450, 1440, 1420,
                                       1400, 1380, 1350, 1300, 1280, 1200, 576};

enum {
	N_PROBES = ARRAY_LEN(probe_sizes),
	PACKET_MAX = 9000,
	CONNECT_TIMEOUT_MS = 400, /* enough for the longest supported round-trip time */
	ACK_TIMEOUT_MS = 300,     /* allows for a few retransmissions */
	POLL_INTERVAL_MS = 20,
	TCP_HEADER_LEN = 20,
	TCP_TIMESTAMPS_LEN = 12,
};

static unsigned header_len(int fd, int family)
{
	struct tcp_info info = {0};
	socklen_t len = sizeof info;
	const unsigned ip = family == AF_INET6 ? 40 : 20;

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
		return ip + TCP_HEADER_LEN;
	return ip + TCP_HEADER_LEN +
	       ((info.tcpi_options & TCPI_OPT_TIMESTAMPS) != 0 ? TCP_TIMESTAMPS_LEN : 0);
}

static int connect_nonblocking(const struct addrinfo *addr)
{
	const int fd = socket(addr->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	const int yes = 1;

	if (fd < 0)
		return -1;
	(void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
	(void)connect(fd, addr->ai_addr, addr->ai_addrlen);
	return fd;
}

/* Send a probe: zeros after a length prefix so large that the receiver never sees a complete
 * message. */
static void send_probe(int fd, unsigned bytes)
{
	static const char content[PACKET_MAX] = {'\xff', '\xff'};

	(void)send(fd, content, bytes, MSG_NOSIGNAL);
}

/* Return true if the probe was acknowledged or the peer responded in any way. */
static bool probe_arrived(int fd)
{
	struct pollfd p = {.fd = fd, .events = POLLIN};
	int unacked = 0;

	return poll(&p, 1, 0) == 1 || (ioctl(fd, SIOCOUTQ, &unacked) == 0 && unacked == 0);
}

static void pause_ms(long ms)
{
	const struct timespec pause = {.tv_nsec = ms * 1000000};

	(void)nanosleep(&pause, NULL);
}

/* Find the name of the interface that has the socket's local address. */
static void find_interface(int fd, char ret[64])
{
	union address local = {0};
	socklen_t len = sizeof local;
	struct ifaddrs *all = NULL;

	ret[0] = '\0';
	if (getsockname(fd, &local.any, &len) != 0 || getifaddrs(&all) != 0)
		return;
	for (const struct ifaddrs *i = all; i != NULL; i = i->ifa_next) {
		union address own;

		if (i->ifa_addr == NULL)
			continue;
		own = address_from_sockaddr(i->ifa_addr);
		if (address_is_same_host(&own, &local))
			(void)snprintf(ret, 64, "%s", i->ifa_name);
	}
	freeifaddrs(all);
}

/* Return the kernel's path MTU estimate for the socket, or 0 if it is unknown. */
static unsigned socket_mtu(int fd, int family)
{
	int mtu = 0;
	socklen_t len = sizeof mtu;

	if (family == AF_INET6)
		(void)getsockopt(fd, IPPROTO_IPV6, IPV6_MTU, &mtu, &len);
	else
		(void)getsockopt(fd, IPPROTO_IP, IP_MTU, &mtu, &len);
	return mtu > 0 ? (unsigned)mtu : 0;
}

static bool await_all(const struct pollfd *fds, bool (*predicate)(int fd), long ms)
{
	size_t n = 0;

	for (long waited = 0; n < N_PROBES && waited < ms; waited += POLL_INTERVAL_MS) {
		pause_ms(POLL_INTERVAL_MS);
		for (n = 0; n < N_PROBES && predicate(fds[n].fd); n++)
			;
	}
	return n == N_PROBES;
}

static bool is_connected(int fd)
{
	struct pollfd p = {.fd = fd, .events = POLLOUT};

	return poll(&p, 1, 0) == 1;
}

void mtu_probe(const struct addrinfo *addr, struct mtu_probe_result *ret)
{
	struct pollfd fds[N_PROBES];

	memset(ret, 0, sizeof *ret);
	for (size_t i = 0; i < N_PROBES; i++)
		fds[i].fd = connect_nonblocking(addr);
	if (await_all(fds, is_connected, CONNECT_TIMEOUT_MS)) {
		ret->local_mtu = socket_mtu(fds[0].fd, addr->ai_family);
		find_interface(fds[0].fd, ret->device);
		for (size_t i = 0; i < N_PROBES; i++) {
			if (probe_sizes[i] <= ret->local_mtu)
				send_probe(fds[i].fd,
				           probe_sizes[i] - header_len(fds[i].fd, addr->ai_family));
		}
		(void)await_all(fds, probe_arrived, ACK_TIMEOUT_MS);
		for (size_t i = 0; i < N_PROBES && ret->path_mtu == 0; i++) {
			if (probe_sizes[i] <= ret->local_mtu && probe_arrived(fds[i].fd))
				ret->path_mtu = probe_sizes[i];
		}
	}
	for (size_t i = 0; i < N_PROBES; i++) {
		if (fds[i].fd >= 0)
			(void)close(fds[i].fd);
	}
}
