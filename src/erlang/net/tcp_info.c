/* Kernel TCP statistics for a connection. This is a separate file because libc's TCP header lacks
 * fields that the kernel's header has, and the two cannot be included together. */
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "erlang/dist/send_window.h"
#include "lib/net/socket.h"

/* Consecutive retransmissions that suggest a path MTU black hole; fewer can be random loss. A total
 * outage is distinguished by the absence of selective acknowledgments for later segments. */
enum { BLACKHOLE_RETRANSMITS = 4 };

/* Detect a path MTU black hole: large segments are lost repeatedly while later ones arrive. Returns
 * the path MTU in that case, otherwise 0. in_flight is the number of bytes sent but not
 * acknowledged. */
static unsigned detect_mtu_blackhole(const struct tcp_info *info, size_t in_flight)
{
	const bool large = 2 * in_flight > (size_t)info->tcpi_unacked * info->tcpi_snd_mss;

	return large && info->tcpi_retransmits >= BLACKHOLE_RETRANSMITS && info->tcpi_sacked > 0
	           ? info->tcpi_pmtu
	           : 0;
}

static bool is_acknowledging(const struct tcp_info *info)
{
	const uint32_t overdue_ms = 2 * info->tcpi_rto / 1000;

	/* Probes replace retransmissions if this host cannot send at all, as without a route. */
	if (info->tcpi_bytes_acked == 0 || info->tcpi_retransmits > 0 || info->tcpi_probes > 0)
		return false;
	/* Each new segment postpones the first retransmission until the congestion window is full,
	 * which can take seconds under BBR. */
	return info->tcpi_unacked == 0 || info->tcpi_last_ack_recv <= overdue_ms;
}

void net_socket_path_stats(int fd, struct link_tcp_stats *ret)
{
	struct tcp_info info;
	socklen_t len = sizeof info;
	int queued_bytes = 0;

	memset(&info, 0, sizeof info);
	memset(ret, 0, sizeof *ret);
	if (ioctl(fd, SIOCOUTQ, &queued_bytes) == 0 && queued_bytes > 0)
		ret->unacked_bytes = (size_t)queued_bytes;
	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) != 0)
		return;
	ret->acknowledging = is_acknowledging(&info);
	ret->has_seen_gap = info.tcpi_rcv_ooopack > 0;
	ret->blackhole_size =
	    detect_mtu_blackhole(&info, ret->unacked_bytes - info.tcpi_notsent_bytes);
	if (info.tcpi_min_rtt == UINT32_MAX)
		return;
	ret->rtt_us = info.tcpi_rtt;
	ret->min_rtt_us = info.tcpi_min_rtt;
}
