/* Addresses of hosts with their ports, IPv4 and IPv6 alike.
 *
 * A socket for both kinds calls an IPv4 host ::ffff:a.b.c.d. Who compares addresses would have to
 * know that each time; here it is always a.b.c.d, wherever the address came from. */
#ifndef BASE_ADDRESS_H
#define BASE_ADDRESS_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stdint.h>

struct addrinfo;

enum {
	ADDRESS_TEXT_MAX = INET6_ADDRSTRLEN,
	ADDRESS_LIST_MAX = 8, /* of one host: more are not tried */
};

union address {
	struct sockaddr any; /* its family, and what the system's functions take */
	struct sockaddr_in four;
	struct sockaddr_in6 six;
};

/* Those of one host, the best first. */
struct address_list {
	unsigned n;
	union address at[ADDRESS_LIST_MAX];
};

/* Read "10.0.0.1" or "fd00::1". False: it is neither, and *ret is untouched. */
bool address_parse(const char *text, uint16_t port, union address *ret);
/* As the system told it. Of neither kind: zeros, which are no address of anybody. */
union address address_from(const struct sockaddr *from);
/* What the resolver found. The kinds take turns, so that a dead one costs one attempt (RFC 8305).
 */
void address_list_from(const struct addrinfo *found, struct address_list *ret);
/* 127.0.0.NUMBER */
union address address_loopback(unsigned number, uint16_t port);

socklen_t address_len(const union address *a);
uint16_t address_port(const union address *a);
void address_set_port(union address *a, uint16_t port);

/* Without the port. */
void address_text(const union address *a, char ret[ADDRESS_TEXT_MAX]);

/* 127.0.0.0/8 or ::1 */
bool address_is_loopback(const union address *a);
/* 0.0.0.0 or ::, which mean all of their kind, or all. */
bool address_is_any(const union address *a);
/* Whatever their ports are. */
bool address_is_same_host(const union address *a, const union address *b);
/* What a host has for itself: one address of IPv4, 2^64 of IPv6. */
uint64_t address_network(const union address *a);
/* The same for people: "10.0.0.1", or "2001:db8::/64". Returns ret. */
enum { ADDRESS_NETWORK_TEXT_MAX = ADDRESS_TEXT_MAX + 3 };
const char *address_network_text(uint64_t network, char ret[ADDRESS_NETWORK_TEXT_MAX]);
/* Address and port in one number of 48 bits, for two hosts to compare. Of IPv6 it is a digest. */
uint64_t address_end(const union address *a);

#endif
