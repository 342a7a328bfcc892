#include "net/own_address.h"

#include <errno.h>
#include <ifaddrs.h>
#include <stddef.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/resolver.h"

/* How well an address suits a listener, from worst to best; see own_address_choose(). */
enum rank {
	RANK_UNSUITABLE,
	RANK_CONFIGURED_NETWORK,
	RANK_CURRENT_NETWORK,
	RANK_CURRENT,
	RANK_NAMED_OTHER_FAMILY,
	RANK_NAMED,
	RANK_CONFIGURED,
};

static union address interface_address(const struct ifaddrs *interface)
{
	return interface->ifa_addr == NULL ? (union address){0}
	                                   : address_from_sockaddr(interface->ifa_addr);
}

bool own_address_exists(const union address *address)
{
	bool found = address_is_loopback(address) || address_is_any(address);
	struct ifaddrs *interfaces;

	if (found || getifaddrs(&interfaces) != 0)
		return found;
	for (const struct ifaddrs *at = interfaces; at != NULL && !found; at = at->ifa_next) {
		const union address own = interface_address(at);

		found = address_is_same_host(&own, address);
	}
	freeifaddrs(interfaces);
	return found;
}

bool own_address_is_bindable(const union address *address)
{
	const int fd = socket(address->any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	union address any_port = *address;
	bool is_missing;

	address_set_port(&any_port, 0);
	is_missing = fd >= 0 && bind(fd, &any_port.any, address_len(&any_port)) != 0 &&
	             errno == EADDRNOTAVAIL;
	if (fd >= 0)
		(void)close(fd);
	return !is_missing;
}

static union address apply_netmask(union address address, const struct sockaddr *netmask)
{
	const union address mask = address_from_sockaddr(netmask);

	if (address.any.sa_family == AF_INET)
		address.v4.sin_addr.s_addr &= mask.v4.sin_addr.s_addr;
	for (size_t i = 0; address.any.sa_family == AF_INET6 && i < sizeof mask.v6.sin6_addr; i++)
		address.v6.sin6_addr.s6_addr[i] &= mask.v6.sin6_addr.s6_addr[i];
	return address;
}

static bool is_on_network(const struct ifaddrs *interface, const union address *address)
{
	union address network;
	union address masked;

	if (interface->ifa_netmask == NULL ||
	    interface->ifa_addr->sa_family != address->any.sa_family)
		return false;
	network = apply_netmask(interface_address(interface), interface->ifa_netmask);
	masked = apply_netmask(*address, interface->ifa_netmask);
	return address_is_same_host(&network, &masked);
}

static enum rank rank_interface(const struct ifaddrs *interface,
                                const struct own_address_query *query,
                                const struct address_list *named)
{
	const union address own = interface_address(interface);

	if (own.any.sa_family == AF_UNSPEC || address_is_loopback(&own))
		return RANK_UNSUITABLE;
	if (address_is_same_host(&own, &query->configured))
		return RANK_CONFIGURED;
	if (query->is_confined && !is_on_network(interface, &query->configured))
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
	if (ret->n == 0 && !listener->is_confined && named.n > 0 &&
	    address_is_loopback(&named.addrs[0]))
		*ret = (struct address_list){.n = 1, .addrs = {named.addrs[0]}};
}
