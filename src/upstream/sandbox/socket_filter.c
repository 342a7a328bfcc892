#include "upstream/sandbox/socket_filter.h"

#include <linux/filter.h>
#include <net/ethernet.h>
#include <net/if_arp.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <netinet/udp.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/array.h"
#include "lib/base/hop_limit.h"
#include "upstream/sandbox/host_network.h"

#define ACCEPT  BPF_STMT(BPF_RET | BPF_K, UINT32_MAX)
#define DISCARD BPF_STMT(BPF_RET | BPF_K, 0)

#define LOAD_IP_BYTE(offset) \
	BPF_STMT(BPF_LD | BPF_B | BPF_ABS, (uint32_t)(SKF_NET_OFF + (int)(offset)))

static bool attach(int fd, struct sock_filter *code, size_t n)
{
	const struct sock_fprog program = {(unsigned short)n, code};
	const int locked = 1;

	return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0 &&
	       setsockopt(fd, SOL_SOCKET, SO_LOCK_FILTER, &locked, sizeof locked) == 0;
}

bool socket_filter_mark(int fd, int family, bool is_marked)
{
	const int hops = is_marked ? NODE_HOP_LIMIT : -1; /* the host's default */

	return setsockopt(fd, IPPROTO_IP, IP_TTL, &hops, sizeof hops) == 0 &&
	       (family != AF_INET6 ||
	        setsockopt(fd, IPPROTO_IPV6, IPV6_UNICAST_HOPS, &hops, sizeof hops) == 0);
}

/* An IPv6 socket can receive both versions. Recent kernels let only privileged processes attach a
 * program to a TCP socket. */
bool socket_filter_tcp(int fd, int family)
{
	const int hops = NODE_HOP_LIMIT + 1;

	return setsockopt(fd, IPPROTO_IP, IP_MINTTL, &hops, sizeof hops) == 0 &&
	       (family != AF_INET6 ||
	        setsockopt(fd, IPPROTO_IPV6, IPV6_MINHOPCOUNT, &hops, sizeof hops) == 0);
}

/* Checking bind() is not enough: a send that fails, on a descriptor that is not supervised, binds a
 * UDP socket to all addresses and a port of the kernel's choice. */
bool socket_filter_udp(int fd, const struct network_policy *policy)
{
	const struct sock_filter start[] = {
	    /* A packet from another host can have any hop limit, so it skips to the port. */
	    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_HATYPE)),
	    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ARPHRD_LOOPBACK, 0, policy->offline ? 6 : 7),
	    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_PROTOCOL)),
	    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ETHERTYPE_IP, 0, 2),
	    LOAD_IP_BYTE(offsetof(struct iphdr, ttl)),
	    BPF_STMT(BPF_JMP | BPF_JA, 1),
	    LOAD_IP_BYTE(offsetof(struct ip6_hdr, ip6_hlim)),
	    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, NODE_HOP_LIMIT, 0, 1),
	    DISCARD,
	    BPF_STMT(BPF_LD | BPF_H | BPF_ABS, offsetof(struct udphdr, dest)),
	};
	struct sock_filter code[ARRAY_LEN(start) + (size_t)2 * NETWORK_RULES_MAX + 1];
	size_t n = ARRAY_LEN(start);

	memcpy(code, start, sizeof start);
	for (size_t i = 0; i < policy->n_rules; i++) {
		const struct network_rule *rule = &policy->rules[i];

		if (!host_network_is_local_service(rule))
			continue;
		code[n++] =
		    (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, rule->first_port, 0, 1);
		code[n++] = (struct sock_filter)DISCARD;
	}
	code[n] = (struct sock_filter)ACCEPT;
	return attach(fd, code, n + 1);
}
