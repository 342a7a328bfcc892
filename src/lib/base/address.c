#include "lib/base/address.h"

#include <arpa/inet.h>
#include <endian.h>
#include <netdb.h>
#include <string.h>

#include "lib/base/fnv.h"

bool address_parse(const char *text, uint16_t port, union address *ret)
{
	union address v4 = {.v4 = {.sin_family = AF_INET, .sin_port = htons(port)}};
	union address v6 = {.v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)}};

	if (inet_pton(AF_INET, text, &v4.v4.sin_addr) == 1)
		*ret = v4;
	else if (inet_pton(AF_INET6, text, &v6.v6.sin6_addr) == 1)
		*ret = address_from_sockaddr(&v6.any);
	else
		return false;
	return true;
}

union address address_from_sockaddr(const struct sockaddr *sa)
{
	union address a = {.v6 = {0}};
	union address v4 = {.v4 = {.sin_family = AF_INET}};

	if (sa->sa_family == AF_INET)
		memcpy(&a.v4, sa, sizeof a.v4);
	if (sa->sa_family != AF_INET6)
		return a;
	memcpy(&a.v6, sa, sizeof a.v6);
	if (!IN6_IS_ADDR_V4MAPPED(&a.v6.sin6_addr))
		return a;
	v4.v4.sin_port = a.v6.sin6_port;
	memcpy(&v4.v4.sin_addr, a.v6.sin6_addr.s6_addr + 12, sizeof v4.v4.sin_addr);
	return v4;
}

/* Return the first entry, starting at ai, whose family equals family (or differs from it, if same
 * is false). Returns NULL if there is none. */
static const struct addrinfo *find_by_family(const struct addrinfo *ai, int family, bool same)
{
	while (ai != NULL && (ai->ai_family == family) != same)
		ai = ai->ai_next;
	return ai;
}

void address_list_from_addrinfo(const struct addrinfo *results, struct address_list *ret)
{
	const struct addrinfo *next[2] = {results,
	                                  find_by_family(results, results->ai_family, false)};
	unsigned which = 0;

	memset(ret, 0, sizeof *ret);
	while (ret->n < ADDRESS_LIST_MAX && (next[0] != NULL || next[1] != NULL)) {
		if (next[which] != NULL) {
			ret->addrs[ret->n++] = address_from_sockaddr(next[which]->ai_addr);
			next[which] =
			    find_by_family(next[which]->ai_next, results->ai_family, which == 0);
		}
		which = !which;
	}
}

union address address_loopback(unsigned number, uint16_t port)
{
	return (union address){.v4 = {.sin_family = AF_INET,
	                              .sin_port = htons(port),
	                              .sin_addr.s_addr = htonl(INADDR_LOOPBACK + number - 1)}};
}

socklen_t address_len(const union address *a)
{
	return a->any.sa_family == AF_INET6 ? sizeof a->v6 : sizeof a->v4;
}

uint16_t address_port(const union address *a)
{
	return ntohs(a->any.sa_family == AF_INET6 ? a->v6.sin6_port : a->v4.sin_port);
}

void address_set_port(union address *a, uint16_t port)
{
	if (a->any.sa_family == AF_INET6)
		a->v6.sin6_port = htons(port);
	else
		a->v4.sin_port = htons(port);
}

/* Return the raw IP address bytes and store their length in *ret_len. */
static const uint8_t *address_bytes(const union address *a, size_t *ret_len)
{
	*ret_len = a->any.sa_family == AF_INET6 ? sizeof a->v6.sin6_addr : sizeof a->v4.sin_addr;
	return a->any.sa_family == AF_INET6 ? a->v6.sin6_addr.s6_addr
	                                    : (const uint8_t *)&a->v4.sin_addr;
}

void address_text(const union address *a, char ret[ADDRESS_TEXT_MAX])
{
	size_t len;

	if (inet_ntop(a->any.sa_family, address_bytes(a, &len), ret, ADDRESS_TEXT_MAX) == NULL)
		ret[0] = '\0';
}

bool address_is_loopback(const union address *a)
{
	if (a->any.sa_family == AF_INET6)
		return IN6_IS_ADDR_LOOPBACK(&a->v6.sin6_addr);
	return a->any.sa_family == AF_INET &&
	       ntohl(a->v4.sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

bool address_is_any(const union address *a)
{
	if (a->any.sa_family == AF_INET6)
		return IN6_IS_ADDR_UNSPECIFIED(&a->v6.sin6_addr);
	return a->any.sa_family == AF_INET && a->v4.sin_addr.s_addr == htonl(INADDR_ANY);
}

bool address_is_same_host(const union address *a, const union address *b)
{
	size_t len;
	const uint8_t *bytes = address_bytes(a, &len);

	return a->any.sa_family == b->any.sa_family && a->any.sa_family != AF_UNSPEC &&
	       memcmp(bytes, address_bytes(b, &len), len) == 0;
}

uint64_t address_network(const union address *a)
{
	uint64_t network;

	if (a->any.sa_family != AF_INET6)
		return a->v4.sin_addr.s_addr;
	memcpy(&network, a->v6.sin6_addr.s6_addr, sizeof network);
	/* In host byte order, only the reserved range ::/32 overlaps the IPv4 keys. */
	return be64toh(network);
}

const char *address_network_text(uint64_t network, char ret[ADDRESS_NETWORK_TEXT_MAX])
{
	union address a = {.v6 = {.sin6_family = AF_INET6}};
	const uint64_t prefix = htobe64(network);

	memcpy(a.v6.sin6_addr.s6_addr, &prefix, sizeof prefix);
	if (network > 0 && network <= UINT32_MAX)
		a = (union address){
		    .v4 = {.sin_family = AF_INET, .sin_addr.s_addr = (uint32_t)network}};
	address_text(&a, ret);
	if (a.any.sa_family == AF_INET6)
		memcpy(ret + strlen(ret), "/64", 4);
	return ret;
}

uint64_t address_endpoint_id(const union address *a)
{
	if (a->any.sa_family != AF_INET6)
		return (uint64_t)ntohl(a->v4.sin_addr.s_addr) << 16 | address_port(a);
	return fnv64(FNV64_BASIS, &a->v6.sin6_addr, sizeof a->v6.sin6_addr) >> 32 << 16 |
	       address_port(a);
}
