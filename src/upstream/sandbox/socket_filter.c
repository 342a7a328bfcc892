#include "upstream/sandbox/socket_filter.h"

#include <linux/filter.h>
#include <net/if_arp.h>
#include <netinet/udp.h>
#include <stddef.h>
#include <sys/socket.h>

#include "lib/base/hop_limit.h"
#include "upstream/sandbox/host_network.h"

#define ACCEPT  BPF_STMT(BPF_RET | BPF_K, UINT32_MAX)
#define DISCARD BPF_STMT(BPF_RET | BPF_K, 0)

static bool attach(int fd, struct sock_filter *code, size_t n)
{
	const struct sock_fprog program = {(unsigned short)n, code};
	const int locked = 1;

	return setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program) == 0 &&
	       setsockopt(fd, SOL_SOCKET, SO_LOCK_FILTER, &locked, sizeof locked) == 0;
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
	struct sock_filter only_loopback[] = {
	    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, (uint32_t)(SKF_AD_OFF + SKF_AD_HATYPE)),
	    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ARPHRD_LOOPBACK, 0, 1), ACCEPT, DISCARD};
	struct sock_filter code[2 * NETWORK_RULES_MAX + 2] = {
	    BPF_STMT(BPF_LD | BPF_H | BPF_ABS, offsetof(struct udphdr, dest))};
	size_t n = 1;

	if (policy->offline)
		return attach(fd, only_loopback, sizeof only_loopback / sizeof only_loopback[0]);
	for (size_t i = 0; i < policy->n_rules; i++) {
		const struct network_rule *rule = &policy->rules[i];

		if (!host_network_is_local_service(rule))
			continue;
		code[n++] =
		    (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, rule->first_port, 0, 1);
		code[n++] = (struct sock_filter)DISCARD;
	}
	code[n] = (struct sock_filter)ACCEPT;
	return n == 1 || attach(fd, code, n + 1);
}
