#include "lib/net/own_address.h"

#include <ifaddrs.h>
#include <stddef.h>
#include <sys/socket.h>

#include "lib/net/resolver.h"

/* How well an address suits a listener, from worst to best; see own_address_choose(). */
enum rank {
	RANK_UNSUITABLE,
	RANK_CONFIGURED_NETWORK,
	RANK_CURRENT_NETWORK,
	RANK_CURRENT,
	RANK_NAMED_OTHER_FAMILY,
	RANK_NAMED,
};

static union address interface_address(const struct ifaddrs *interface)
{
	return interface->ifa_addr == NULL ? (union address){0}
	                                   : address_from_sockaddr(interface->ifa_addr);
}

bool own_address_netmask(const union address *address, union address *ret)
{
	struct ifaddrs *interfaces;
	bool found = false;

	if (getifaddrs(&interfaces) != 0)
		return false;
	for (const struct ifaddrs *at = interfaces; at != NULL && !found; at = at->ifa_next) {
		const union address own = interface_address(at);

		found = address_is_same_host(&own, address) && at->ifa_netmask != NULL;
		if (found)
			*ret = address_from_sockaddr(at->ifa_netmask);
	}
	freeifaddrs(interfaces);
	return found;
}

static union address apply_netmask(union address address, const union address *mask)
{
	if (address.any.sa_family == AF_INET)
		address.v4.sin_addr.s_addr &= mask->v4.sin_addr.s_addr;
	for (size_t i = 0; address.any.sa_family == AF_INET6 && i < sizeof mask->v6.sin6_addr; i++)
		address.v6.sin6_addr.s6_addr[i] &= mask->v6.sin6_addr.s6_addr[i];
	return address;
}

static bool share_network(const union address *a, const union address *b, const union address *mask)
{
	const union address network_a = apply_netmask(*a, mask);
	const union address network_b = apply_netmask(*b, mask);

	return a->any.sa_family == b->any.sa_family && address_is_same_host(&network_a, &network_b);
}

static bool is_on_network(const struct ifaddrs *interface, const union address *address)
{
	const union address own = interface_address(interface);
	union address mask;

	if (interface->ifa_netmask == NULL)
		return false;
	mask = address_from_sockaddr(interface->ifa_netmask);
	return share_network(&own, address, &mask);
}

static bool is_confined(const struct own_address_query *query)
{
	return query->netmask.any.sa_family != AF_UNSPEC;
}

static enum rank rank_interface(const struct ifaddrs *interface,
                                const struct own_address_query *query,
                                const struct address_list *named)
{
	const union address own = interface_address(interface);

	if (own.any.sa_family == AF_UNSPEC || address_is_loopback(&own))
		return RANK_UNSUITABLE;
	if (is_confined(query) && !share_network(&own, &query->configured, &query->netmask))
		return RANK_UNSUITABLE;
	for (unsigned i = 0; i < named->n; i++) {
		if (address_is_same_host(&own, &named->addrs[i]))
			return own.any.sa_family == query->configured.any.sa_family
			           ? RANK_NAMED
			           : RANK_NAMED_OTHER_FAMILY;
	}
	if (address_is_same_host(&own, &query->current))
		return RANK_CURRENT;
	if (is_on_network(interface, &query->current))
		return RANK_CURRENT_NETWORK;
	return is_on_network(interface, &query->configured) ? RANK_CONFIGURED_NETWORK
	                                                    : RANK_UNSUITABLE;
}

void own_address_choose(const void *query, struct address_list *ret)
{
	const struct own_address_query *listener = query;
	enum rank best = RANK_UNSUITABLE;
	struct ifaddrs *interfaces;
	struct address_list named;
	union address netmask;

	if (own_address_netmask(&listener->configured, &netmask)) {
		*ret = (struct address_list){.n = 1, .addrs = {listener->configured}};
		return;
	}
	ret->n = 0;
	net_lookup_host(listener->host, &named);
	if (getifaddrs(&interfaces) != 0)
		return;
	for (const struct ifaddrs *at = interfaces; at != NULL; at = at->ifa_next) {
		const enum rank rank = rank_interface(at, listener, &named);

		if (rank > best) {
			best = rank;
			*ret = (struct address_list){.n = 1, .addrs = {interface_address(at)}};
		}
	}
	freeifaddrs(interfaces);
	if (ret->n == 0 && !is_confined(listener) && named.n > 0 &&
	    address_is_loopback(&named.addrs[0]))
		*ret = (struct address_list){.n = 1, .addrs = {named.addrs[0]}};
}
