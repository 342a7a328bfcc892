/* IPv4 and IPv6 socket addresses.
 *
 * A dual-stack socket reports IPv4 peers as IPv4-mapped addresses (::ffff:a.b.c.d). This module
 * always normalizes them to a.b.c.d, so that callers can compare addresses regardless of their
 * origin. */
#ifndef LIB_BASE_ADDRESS_H
#define LIB_BASE_ADDRESS_H

#include <netinet/in.h>
#include <stdint.h>

struct addrinfo;

enum {
	ADDRESS_TEXT_MAX = INET6_ADDRSTRLEN,
	ADDRESS_LIST_MAX = 8, /* maximum number of addresses tried per host */
};

/* An IPv4 or IPv6 address with a port. */
union address {
	struct sockaddr any; /* generic form, for the address family and socket calls */
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

/* The resolved addresses of one host, in order of preference. */
struct address_list {
	unsigned n;
	union address addrs[ADDRESS_LIST_MAX];
};

/* Parse a numeric IP address such as "10.0.0.1" or "fd00::1" and combine it with port. Returns
 * false and leaves *ret unchanged if text is not a valid address. */
bool address_parse(const char *text, uint16_t port, union address *ret);
/* Convert a sockaddr, normalizing IPv4-mapped addresses to IPv4. Returns a zeroed address, which
 * matches no host, if the family is neither IPv4 nor IPv6. */
union address address_from_sockaddr(const struct sockaddr *sa);
/* Convert a non-empty getaddrinfo() result to an address list. IPv4 and IPv6 addresses are
 * interleaved, so that a broken family costs only one connection attempt (RFC 8305). */
void address_list_from_addrinfo(const struct addrinfo *results, struct address_list *ret);
/* Return the loopback address 127.0.0.<number> with the given port. */
union address address_loopback(unsigned number, uint16_t port);

/* Return the size of the underlying sockaddr, as bind() and connect() expect it. */
socklen_t address_len(const union address *a);

/* Return the port in host byte order. */
uint16_t address_port(const union address *a);

/* Set the port, given in host byte order. */
void address_set_port(union address *a, uint16_t port);

/* Format the IP address as a string, without the port. */
void address_text(const union address *a, char ret[ADDRESS_TEXT_MAX]);

/* Return true if the address is in 127.0.0.0/8 or is ::1. */
bool address_is_loopback(const union address *a);
/* Return true for the wildcard addresses 0.0.0.0 (all IPv4 interfaces) and :: (all interfaces). */
bool address_is_any(const union address *a);
/* Return true if a and b have the same IP address, ignoring their ports. */
bool address_is_same_host(const union address *a, const union address *b);
/* Return a key for the address range that a single host controls: the full address for IPv4, or the
 * /64 prefix for IPv6. */
uint64_t address_network(const union address *a);
/* Buffer size for address_network_text(), including the "/64" suffix. */
enum { ADDRESS_NETWORK_TEXT_MAX = ADDRESS_TEXT_MAX + 3 };

/* Format a key from address_network() as "10.0.0.1" or "2001:db8::/64". Returns ret. */
const char *address_network_text(uint64_t network, char ret[ADDRESS_NETWORK_TEXT_MAX]);
/* Pack the IP address and port into a 48-bit ID that two hosts can compare. IPv6 addresses are
 * hashed to 32 bits. */
uint64_t address_endpoint_id(const union address *a);

#endif
