#include "lib/base/address_range.h"

#include <stdlib.h>
#include <string.h>

enum { ELEMENT_MAX = ADDRESS_TEXT_MAX + sizeof "[]:65535" };

/* Copy text to ret without surrounding blanks. Returns false if it does not fit. */
static bool copy_element(const char *text, size_t len, char ret[ELEMENT_MAX])
{
	for (; len > 0 && (text[0] == ' ' || text[0] == '\t'); len--)
		text++;
	while (len > 0 && (text[len - 1] == ' ' || text[len - 1] == '\t'))
		len--;
	if (len >= ELEMENT_MAX)
		return false;
	memcpy(ret, text, len);
	ret[len] = '\0';
	return true;
}

static bool parse_normalized(const char *text, union address *ret)
{
	union address parsed;

	if (!address_parse(text, 0, &parsed))
		return false;
	*ret = address_from_sockaddr(&parsed.any);
	return true;
}

static bool parse_range(char *text, union address *ret_base, unsigned *ret_bits)
{
	char *slash = strchr(text, '/');
	unsigned long bits;

	if (slash != NULL)
		*slash++ = '\0';
	if (!parse_normalized(text, ret_base))
		return false;
	*ret_bits = ret_base->any.sa_family == AF_INET ? 32 : 128;
	if (slash == NULL)
		return true;
	bits = strtoul(slash, NULL, 10);
	if (slash[0] == '\0' || slash[strspn(slash, "0123456789")] != '\0' || bits > *ret_bits)
		return false;
	*ret_bits = (unsigned)bits;
	return true;
}

bool address_ranges_parse(const char *text, struct address_ranges *ret)
{
	char element[ELEMENT_MAX];

	for (ret->n = 0; *text != '\0'; ret->n++) {
		const size_t len = strcspn(text, ",");

		if (ret->n == ADDRESS_RANGES_MAX || !copy_element(text, len, element) ||
		    !parse_range(element, &ret->items[ret->n].base, &ret->items[ret->n].bits))
			return false;
		text += len + (text[len] == ',');
	}
	return true;
}

static const uint8_t *address_bytes(const union address *a)
{
	return a->any.sa_family == AF_INET ? (const uint8_t *)&a->v4.sin_addr
	                                   : a->v6.sin6_addr.s6_addr;
}

bool address_ranges_contain(const struct address_ranges *ranges, const union address *a)
{
	const uint8_t *bytes = address_bytes(a);

	for (size_t i = 0; i < ranges->n; i++) {
		const uint8_t *base = address_bytes(&ranges->items[i].base);
		const unsigned whole = ranges->items[i].bits / 8;
		const unsigned rest = ranges->items[i].bits % 8;

		if (ranges->items[i].base.any.sa_family == a->any.sa_family &&
		    memcmp(base, bytes, whole) == 0 &&
		    (rest == 0 || (base[whole] ^ bytes[whole]) >> (8 - rest) == 0))
			return true;
	}
	return false;
}

/* The IANA special-purpose registries (RFC 6890), and Azure's host service. Of IPv6, only 2000::/3
 * is public, without the tunnels that can lead to any IPv4 address. */
static const char internal_ranges[] =
    "0.0.0.0/8,10.0.0.0/8,100.64.0.0/10,127.0.0.0/8,168.63.129.16,169.254.0.0/16,172.16.0.0/12,"
    "192.0.0.0/24,192.0.2.0/24,192.88.99.0/24,192.168.0.0/16,198.18.0.0/15,198.51.100.0/24,"
    "203.0.113.0/24,224.0.0.0/3,::/3,4000::/2,8000::/1,2001::/23,2001:db8::/32,2002::/16,3fff::/20";

bool address_is_public(const union address *a)
{
	static const uint8_t nat64[12] = {0, 0x64, 0xff, 0x9b}; /* RFC 6052, 2.1 */
	union address target = address_from_sockaddr(&a->any);
	struct address_ranges internal;

	if (target.any.sa_family == AF_INET6 &&
	    memcmp(address_bytes(a), nat64, sizeof nat64) == 0) {
		target = (union address){.v4 = {.sin_family = AF_INET}};
		memcpy(&target.v4.sin_addr, address_bytes(a) + sizeof nat64,
		       sizeof target.v4.sin_addr);
	}
	return target.any.sa_family != AF_UNSPEC &&
	       address_ranges_parse(internal_ranges, &internal) &&
	       !address_ranges_contain(&internal, &target);
}

bool address_parse_forwarded(const char *element, size_t len, union address *ret)
{
	char text[ELEMENT_MAX];

	if (!copy_element(element, len, text))
		return false;
	if (text[0] == '[') {
		text[strcspn(text, "]")] = '\0';
		return parse_normalized(text + 1, ret);
	}
	if (strchr(text, ':') == strrchr(text, ':'))
		text[strcspn(text, ":")] = '\0';
	return parse_normalized(text, ret);
}

bool address_follow_forwarded(const struct address_ranges *trusted, const char *header, size_t len,
                              char client[ADDRESS_TEXT_MAX])
{
	union address current;

	if (!parse_normalized(client, &current))
		return false;
	while (address_ranges_contain(trusted, &current)) {
		const char *comma = memrchr(header, ',', len);
		const char *last = comma == NULL ? header : comma + 1;

		if (!address_parse_forwarded(last, (size_t)(header + len - last), &current))
			return false;
		address_text(&current, client);
		if (comma == NULL)
			break;
		len = (size_t)(comma - header);
	}
	return true;
}
