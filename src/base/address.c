#include "base/address.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <string.h>

bool address_parse(const char *text, uint16_t port, union address *ret)
{
	union address four = {.four = {.sin_family = AF_INET, .sin_port = htons(port)}};
	union address six = {.six = {.sin6_family = AF_INET6, .sin6_port = htons(port)}};

	if (inet_pton(AF_INET, text, &four.four.sin_addr) == 1)
		*ret = four;
	else if (inet_pton(AF_INET6, text, &six.six.sin6_addr) == 1)
		*ret = address_from(&six.any);
	else
		return false;
	return true;
}

union address address_from(const struct sockaddr *from)
{
	union address a = {.six = {0}};
	union address four = {.four = {.sin_family = AF_INET}};

	if (from->sa_family == AF_INET)
		memcpy(&a.four, from, sizeof a.four);
	if (from->sa_family != AF_INET6)
		return a;
	memcpy(&a.six, from, sizeof a.six);
	if (!IN6_IS_ADDR_V4MAPPED(&a.six.sin6_addr))
		return a;
	four.four.sin_port = a.six.sin6_port;
	memcpy(&four.four.sin_addr, a.six.sin6_addr.s6_addr + 12, sizeof four.four.sin_addr);
	return four;
}

/* Return the first entry, starting at ai, whose family equals family (or differs from it, if same
 * is false). Returns NULL if there is none. */
static const struct addrinfo *next_of(const struct addrinfo *at, int family, bool same)
{
	while (at != NULL && (at->ai_family == family) != same)
		at = at->ai_next;
	return at;
}

void address_list_from(const struct addrinfo *found, struct address_list *ret)
{
	const struct addrinfo *next[2] = {found, next_of(found, found->ai_family, false)};
	unsigned turn = 0;

	memset(ret, 0, sizeof *ret);
	while (ret->n < ADDRESS_LIST_MAX && (next[0] != NULL || next[1] != NULL)) {
		if (next[turn] != NULL) {
			ret->at[ret->n++] = address_from(next[turn]->ai_addr);
			next[turn] = next_of(next[turn]->ai_next, found->ai_family, turn == 0);
		}
		turn = !turn;
	}
}

union address address_loopback(unsigned number, uint16_t port)
{
	return (union address){.four = {.sin_family = AF_INET,
	                                .sin_port = htons(port),
	                                .sin_addr.s_addr = htonl(INADDR_LOOPBACK + number - 1)}};
}

socklen_t address_len(const union address *a)
{
	return a->any.sa_family == AF_INET6 ? sizeof a->six : sizeof a->four;
}

uint16_t address_port(const union address *a)
{
	return ntohs(a->any.sa_family == AF_INET6 ? a->six.sin6_port : a->four.sin_port);
}

void address_set_port(union address *a, uint16_t port)
{
	if (a->any.sa_family == AF_INET6)
		a->six.sin6_port = htons(port);
	else
		a->four.sin_port = htons(port);
}

/* Return the raw IP address bytes and store their length in *ret_len. */
static const uint8_t *bytes_of(const union address *a, size_t *ret_len)
{
	*ret_len = a->any.sa_family == AF_INET6 ? sizeof a->six.sin6_addr : sizeof a->four.sin_addr;
	return a->any.sa_family == AF_INET6 ? a->six.sin6_addr.s6_addr
	                                    : (const uint8_t *)&a->four.sin_addr;
}

void address_text(const union address *a, char ret[ADDRESS_TEXT_MAX])
{
	size_t len;

	if (inet_ntop(a->any.sa_family, bytes_of(a, &len), ret, ADDRESS_TEXT_MAX) == NULL)
		ret[0] = '\0';
}

bool address_is_loopback(const union address *a)
{
	if (a->any.sa_family == AF_INET6)
		return IN6_IS_ADDR_LOOPBACK(&a->six.sin6_addr);
	return a->any.sa_family == AF_INET &&
	       ntohl(a->four.sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

bool address_is_any(const union address *a)
{
	if (a->any.sa_family == AF_INET6)
		return IN6_IS_ADDR_UNSPECIFIED(&a->six.sin6_addr);
	return a->any.sa_family == AF_INET && a->four.sin_addr.s_addr == htonl(INADDR_ANY);
}

bool address_is_same_host(const union address *a, const union address *b)
{
	size_t len;
	const uint8_t *bytes = bytes_of(a, &len);

	return a->any.sa_family == b->any.sa_family && a->any.sa_family != AF_UNSPEC &&
	       memcmp(bytes, bytes_of(b, &len), len) == 0;
}

uint64_t address_network(const union address *a)
{
	uint64_t network;

	if (a->any.sa_family != AF_INET6)
		return a->four.sin_addr.s_addr;
	memcpy(&network, a->six.sin6_addr.s6_addr, sizeof network);
	return network;
}

const char *address_network_text(uint64_t network, char ret[ADDRESS_NETWORK_TEXT_MAX])
{
	union address a = {.six = {.sin6_family = AF_INET6}};

	memcpy(a.six.sin6_addr.s6_addr, &network, sizeof network);
	if (network > 0 && network <= UINT32_MAX)
		a = (union address){
		    .four = {.sin_family = AF_INET, .sin_addr.s_addr = (uint32_t)network}};
	address_text(&a, ret);
	if (a.any.sa_family == AF_INET6)
		memcpy(ret + strlen(ret), "/64", 4);
	return ret;
}

uint64_t address_end(const union address *a)
{
	uint64_t hash = 0xcbf29ce484222325U; /* FNV-1a */

	if (a->any.sa_family != AF_INET6)
		return (uint64_t)ntohl(a->four.sin_addr.s_addr) << 16 | address_port(a);
	for (size_t i = 0; i < sizeof a->six.sin6_addr; i++)
		hash = (hash ^ a->six.sin6_addr.s6_addr[i]) * 0x100000001b3U;
	return hash >> 32 << 16 | address_port(a);
}
