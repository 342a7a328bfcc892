#include "lib/net/outgoing.h"

#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/address.h"
#include "lib/base/hop_limit.h"

static _Atomic outgoing_port_cb port_watcher;

void outgoing_watch_local_ports(outgoing_port_cb on_port)
{
	port_watcher = on_port;
}

/* Ask for the route (rtnetlink(7)), which does not wait for a lock as getifaddrs() can. The kernel
 * has replied by the time that send() returns. */
static bool is_local(const union address *to)
{
	const bool is_v6 = to->any.sa_family == AF_INET6;
	const size_t len = is_v6 ? sizeof to->v6.sin6_addr : sizeof to->v4.sin_addr;
	struct {
		struct nlmsghdr header;
		struct rtmsg route;
		struct rtattr destination;
		uint8_t address[sizeof to->v6.sin6_addr];
	} message = {.header = {.nlmsg_len = (uint32_t)(NLMSG_LENGTH(sizeof(struct rtmsg)) +
	                                                RTA_LENGTH(len)),
	                        .nlmsg_type = RTM_GETROUTE,
	                        .nlmsg_flags = NLM_F_REQUEST},
	             .route = {.rtm_family = (uint8_t)to->any.sa_family},
	             .destination = {.rta_len = (uint16_t)RTA_LENGTH(len), .rta_type = RTA_DST}};
	bool found;
	int fd;

	if (address_is_loopback(to) || address_is_any(to))
		return true;
	memcpy(message.address,
	       is_v6 ? (const void *)&to->v6.sin6_addr : (const void *)&to->v4.sin_addr, len);
	fd = socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_ROUTE);
	if (fd < 0)
		return false;
	found = send(fd, &message, message.header.nlmsg_len, 0) > 0 &&
	        recv(fd, &message, sizeof message, 0) > 0 &&
	        message.header.nlmsg_type == RTM_NEWROUTE && message.route.rtm_type == RTN_LOCAL;
	(void)close(fd);
	return found;
}

void outgoing_report(const union address *to)
{
	const outgoing_port_cb on_port = port_watcher;

	if (on_port != NULL && is_local(to))
		on_port(address_port(to));
}

/* An IPv6 socket sends IPv4 packets to an IPv4-mapped address. */
bool outgoing_mark(int fd, int family)
{
	const int hops = NODE_HOP_LIMIT;

	return setsockopt(fd, IPPROTO_IP, IP_TTL, &hops, sizeof hops) == 0 &&
	       (family != AF_INET6 ||
	        setsockopt(fd, IPPROTO_IPV6, IPV6_UNICAST_HOPS, &hops, sizeof hops) == 0);
}

bool outgoing_connect(uv_connect_t *request, uv_tcp_t *tcp, const union address *to,
                      uv_connect_cb on_connect)
{
	const int fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return false;
	if (!outgoing_mark(fd, to->any.sa_family) || uv_tcp_open(tcp, fd) != 0) {
		(void)close(fd);
		return false;
	}
	outgoing_report(to);
	return uv_tcp_connect(request, tcp, &to->any, on_connect) == 0;
}
