/* Socket creation and TCP options; see socket.h. */
#include "lib/net/socket.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/address.h"
#include "lib/net/limits.h"
#include "lib/net/listener.h"

/* TCP options added in Linux 6.15 and 6.16, missing from older system headers (tcp(7)). */
#ifndef TCP_RTO_MAX_MS
#define TCP_RTO_MAX_MS 44
#endif
#ifndef TCP_RTO_MIN_US
#define TCP_RTO_MIN_US 45
#endif
#ifndef TCP_DELACK_MAX_US
#define TCP_DELACK_MAX_US 46
#endif

static void set_int_option(int fd, int level, int option, int value)
{
	/* Ignore errors: an unsupported option affects latency, not correctness. */
	(void)setsockopt(fd, level, option, &value, sizeof value);
}

static enum status status_of_listen_error(int error)
{
	switch (error) {
	case EADDRINUSE:
		return ST_EXISTS;
	case EADDRNOTAVAIL:
		return ST_INVALID;
	case EACCES:
		return ST_REFUSED;
	default:
		return ST_IO;
	}
}

static enum status listen_on(const union address *address, int *ret_fd)
{
	int fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	enum status st;

	if (fd < 0)
		return errno == EAFNOSUPPORT ? ST_UNSUPPORTED : ST_IO;
	set_int_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
	if (address->any.sa_family == AF_INET6)
		set_int_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0); /* force dual-stack */
	if (bind(fd, &address->any, address_len(address)) == 0 &&
	    listen(fd, LISTENER_BACKLOG) == 0) {
		*ret_fd = fd;
		return ST_OK;
	}
	st = status_of_listen_error(errno);
	close(fd);
	return st;
}

enum status net_socket_listen(const char *address, uint16_t port, int *ret_fd)
{
	const char *const wildcards[] = {"::", "0.0.0.0"};
	enum status st = ST_INVALID;
	union address addr;

	if (address[0] != '\0')
		return address_parse(address, port, &addr) ? listen_on(&addr, ret_fd) : ST_INVALID;
	for (size_t i = 0; i < 2 && st != ST_OK && st != ST_EXISTS; i++)
		st = address_parse(wildcards[i], port, &addr) ? listen_on(&addr, ret_fd)
		                                              : ST_INVALID;
	return st;
}

const char *net_socket_listen_error(enum status st)
{
	if (st == ST_EXISTS)
		return "address already in use";
	if (st == ST_INVALID)
		return "not an address of this host";
	if (st == ST_REFUSED)
		return "permission denied (ports below 1024 need CAP_NET_BIND_SERVICE)";
	return status_text(st);
}

void net_socket_tune(int fd, unsigned user_timeout_ms)
{
	set_int_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	set_int_option(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, NET_NOTSENT_LOWAT);
	set_int_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, (int)user_timeout_ms);
	/* Heartbeats form a thin stream. Without this option, each loss doubles the retransmission
	 * timeout. */
	set_int_option(fd, IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, 1);
	/* Retransmit after tens of milliseconds instead of the default 200 ms, so that several
	 * retransmissions fit in the minimum election timeout. */
	set_int_option(fd, IPPROTO_TCP, TCP_RTO_MIN_US, NET_RTO_MIN_US);
	set_int_option(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, NET_RTO_MAX_MS);
	set_int_option(fd, IPPROTO_TCP, TCP_DELACK_MAX_US, NET_DELACK_MAX_US);
	set_int_option(fd, SOL_SOCKET, SO_KEEPALIVE, 0);
}

void net_socket_tune_clients(int fd)
{
	set_int_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	set_int_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
	/* The kernel would otherwise buffer megabytes for each client that does not read, and
	 * charge them to our control group. */
	set_int_option(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, 128 * 1024);
	set_int_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, NET_CLIENT_KEEPIDLE_S);
	set_int_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, NET_CLIENT_KEEPINTVL_S);
	set_int_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, NET_CLIENT_USER_TIMEOUT_MS);
}

bool net_socket_is_silent(int fd, int64_t silence_ms)
{
	/* These take over six seconds. One lost packet on an idle connection is no evidence. */
	enum { RETRANSMISSIONS_MIN = 5 };
	struct tcp_info info = {0};
	socklen_t len = sizeof info;

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
		return false;
	return info.tcpi_state == TCP_ESTABLISHED && info.tcpi_retransmits >= RETRANSMISSIONS_MIN &&
	       info.tcpi_last_ack_recv >= silence_ms;
}

/* CLOSE_WAIT means that a FIN was received. If a later write triggered a reset, the pending error
 * is EPIPE, whereas a reset without a FIN gives ECONNRESET (see tcp_reset() in Linux). */
bool net_socket_received_fin(int fd)
{
	struct tcp_info info = {0};
	socklen_t len = sizeof info;
	int error = 0;

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
	    info.tcpi_state == TCP_CLOSE_WAIT)
		return true;
	len = sizeof error;
	return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 && error == EPIPE;
}

bool net_socket_addresses(int fd, union address *ret_local, union address *ret_remote)
{
	union address local;
	union address remote;
	socklen_t local_len = sizeof local;
	socklen_t remote_len = sizeof remote;

	if (getsockname(fd, &local.any, &local_len) != 0 ||
	    getpeername(fd, &remote.any, &remote_len) != 0)
		return false;
	*ret_local = address_from_sockaddr(&local.any);
	*ret_remote = address_from_sockaddr(&remote.any);
	return true;
}

void net_socket_ignore_sigpipe(void)
{
	(void)signal(SIGPIPE, SIG_IGN);
}

void net_socket_random(void *ret, size_t len)
{
	char *pos = ret;

	while (len > 0) {
		ssize_t n = getrandom(pos, len, 0);

		if (n < 0 && errno != EINTR)
			abort(); /* handshake challenges would be predictable */
		if (n > 0) {
			pos += n;
			len -= (size_t)n;
		}
	}
}
