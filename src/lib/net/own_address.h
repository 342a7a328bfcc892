/* Chooses the address of this host on which to listen in place of a configured one that the host
 * does not have, or no longer has. A container, for example, may get a new address each time it is
 * connected to its network. */
#ifndef LIB_NET_OWN_ADDRESS_H
#define LIB_NET_OWN_ADDRESS_H

#include "lib/base/address.h"

enum { OWN_ADDRESS_HOST_MAX = 256 };

/* What is known about a listener. Ports are ignored. */
struct own_address_query {
	union address configured;
	union address current; /* where it listens now; zeroed if nowhere */
	/* The configured address's netmask, or zeroed if the host has never had that address. If it
	 * has, the address is a deliberate restriction, and only one on that network can replace
	 * it. */
	union address netmask;
	char host[OWN_ADDRESS_HOST_MAX]; /* the name that peers resolve to reach this host */
};

/* Return whether an interface has this address and, if so, store its netmask. Blocks while the
 * kernel changes its network configuration. */
bool own_address_netmask(const union address *address, union address *ret);

/* A net_lookup_fn (lib/net/resolver.h) for a struct own_address_query. Stores the first of these
 * that the host has, or nothing:
 *
 * 1. the configured address;
 * 2. an address of the host's name, preferably of the configured address's family;
 * 3. the current address;
 * 4. an address on the network of the current one, or else of the configured one, because the name
 *    may still resolve to an old address;
 * 5. a loopback address of the host's name. */
void own_address_choose(const void *query, struct address_list *ret);

#endif
