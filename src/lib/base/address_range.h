/* Sets of IP addresses in CIDR notation, and the client address behind trusted proxies. */
#ifndef LIB_BASE_ADDRESS_RANGE_H
#define LIB_BASE_ADDRESS_RANGE_H

#include <stddef.h>

#include "lib/base/address.h"

enum { ADDRESS_RANGES_MAX = 64 };

/* A set of address ranges. A zeroed one is empty. */
struct address_ranges {
	size_t n;
	struct {
		union address base;
		unsigned bits; /* length of the prefix */
	} items[ADDRESS_RANGES_MAX];
};

/* Parse a list such as "10.0.0.0/8, 192.0.2.7, fd00::/8", which may be empty. Returns false if an
 * element is invalid or there are more than ADDRESS_RANGES_MAX. */
bool address_ranges_parse(const char *text, struct address_ranges *ret);

/* Return whether one of the ranges contains a. */
bool address_ranges_contain(const struct address_ranges *ranges, const union address *a);

/* Return whether a is a unicast address on the public internet, as opposed to a loopback, private,
 * link-local or reserved one. An IPv4-mapped or NAT64 address counts as the IPv4 address in it. */
bool address_is_public(const union address *a);

/* Parse the len bytes of one address in a forwarding header. Blanks around it are ignored, and so
 * is a port, as in "192.0.2.7:4711" and "[2001:db8::1]:4711". Returns false if it is invalid. */
bool address_parse_forwarded(const char *element, size_t len, union address *ret);

/* Apply the len bytes of one X-Forwarded-For header to `client`, which starts out as the address of
 * the connection: as long as it is a trusted proxy, replace it with the last unused element. Pass
 * the headers of a request from last to first. Returns false if an invalid element was reached, so
 * that earlier headers must not be used. */
bool address_follow_forwarded(const struct address_ranges *trusted, const char *header, size_t len,
                              char client[ADDRESS_TEXT_MAX]);

#endif
