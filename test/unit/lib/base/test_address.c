/* Tests for IPv4, IPv6 and IPv4-mapped socket addresses. */
#include "lib/base/address.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <string.h>

#include "testing.h"

static union address must_parse(const char *text)
{
	union address a;

	assert_true(address_parse(text, 4369, &a));
	return a;
}

static void assert_text(const union address *a, const char *expected)
{
	char text[ADDRESS_TEXT_MAX];

	address_text(a, text);
	assert_string_equal(text, expected);
}

TEST(ipv4_and_ipv6_are_parsed_and_formatted)
{
	union address a = must_parse("10.0.0.1");

	assert_int_equal(a.any.sa_family, AF_INET);
	assert_int_equal(address_port(&a), 4369);
	assert_text(&a, "10.0.0.1");
	a = must_parse("FD00:0::1");
	assert_int_equal(a.any.sa_family, AF_INET6);
	assert_int_equal(address_port(&a), 4369);
	assert_text(&a, "fd00::1");
	address_set_port(&a, 80);
	assert_int_equal(address_port(&a), 80);
}

/* A peer's last resolved address is cached in the output argument, for use when DNS is also
 * unreachable. */
TEST(failed_parse_leaves_address_unchanged)
{
	const union address before = must_parse("10.0.0.1");
	union address a = before;

	assert_false(address_parse("erlmcp_node2", 1, &a));
	assert_false(address_parse("", 1, &a));
	assert_false(address_parse("[::1]", 1, &a));
	assert_memory_equal(&a, &before, sizeof a);
}

/* Dual-stack sockets report IPv4 peers as IPv4-mapped IPv6 addresses. */
TEST(ipv4_mapped_address_is_normalized)
{
	struct sockaddr_in6 mapped = {.sin6_family = AF_INET6, .sin6_port = htons(4369)};
	const union address plain = must_parse("127.0.0.1");
	union address a;

	assert_int_equal(inet_pton(AF_INET6, "::ffff:127.0.0.1", &mapped.sin6_addr), 1);
	a = address_from_sockaddr((const struct sockaddr *)&mapped);
	assert_int_equal(a.any.sa_family, AF_INET);
	assert_true(address_is_same_host(&a, &plain));
	assert_true(address_is_loopback(&a));
	assert_int_equal(address_endpoint_id(&a), address_endpoint_id(&plain));
	assert_int_equal(address_endpoint_id(&a), 0x7f0000011111);
}

TEST(loopback_addresses_are_detected)
{
	static const char *const loopback[] = {"127.0.0.1", "127.255.0.9", "::1",
	                                       "::ffff:127.0.0.1"};
	static const char *const non_loopback[] = {
	    "128.0.0.1", "10.0.0.127", "::", "::2", "fe80::1", "::127.0.0.1", "::ffff:10.0.0.1"};
	const struct sockaddr_in6 local = {.sin6_family = AF_UNIX};
	union address a;

	for (size_t i = 0; i < sizeof loopback / sizeof loopback[0]; i++) {
		a = must_parse(loopback[i]);
		assert_true(address_is_loopback(&a));
	}
	for (size_t i = 0; i < sizeof non_loopback / sizeof non_loopback[0]; i++) {
		a = must_parse(non_loopback[i]);
		assert_false(address_is_loopback(&a));
	}
	a = address_from_sockaddr((const struct sockaddr *)&local);
	assert_false(address_is_loopback(&a) || address_is_any(&a) || address_is_same_host(&a, &a));
}

TEST(network_key_is_ipv4_address_or_ipv6_prefix)
{
	const union address hosts[] = {must_parse("10.0.0.1"),
	                               must_parse("10.0.0.2"),
	                               must_parse("::ffff:10.0.0.1"),
	                               must_parse("2001:db8:0:1::1"),
	                               must_parse("2001:db8:0:1:a:b:c:d"),
	                               must_parse("2001:db8:0:2::1")};

	assert_int_not_equal(address_network(&hosts[0]), address_network(&hosts[1]));
	assert_int_equal(address_network(&hosts[0]), address_network(&hosts[2]));
	assert_int_equal(address_network(&hosts[3]), address_network(&hosts[4]));
	assert_int_not_equal(address_network(&hosts[3]), address_network(&hosts[5]));
	assert_false(address_is_same_host(&hosts[3], &hosts[4]));
	assert_int_not_equal(address_endpoint_id(&hosts[3]), address_endpoint_id(&hosts[4]));
}

static void assert_network(const char *address, const char *expected)
{
	const union address a = must_parse(address);
	char text[ADDRESS_NETWORK_TEXT_MAX];

	assert_string_equal(address_network_text(address_network(&a), text), expected);
}

TEST(network_key_is_formatted)
{
	assert_network("10.0.0.1", "10.0.0.1");
	assert_network("::ffff:10.0.0.1", "10.0.0.1");
	assert_network("2001:db8:0:1::1", "2001:db8:0:1::/64");
	assert_network("2001:db8::1", "2001:db8::/64");
	assert_network("::1", "::/64");
}

TEST(address_list_interleaves_families)
{
	static const char *const resolved[] = {"fd00::1", "fd00::2", "fd00::3", "10.0.0.1",
	                                       "10.0.0.2"};
	static const char *const expected[] = {"fd00::1", "10.0.0.1", "fd00::2", "10.0.0.2",
	                                       "fd00::3"};
	struct addrinfo info[5] = {0};
	union address addresses[5];
	struct address_list list;

	for (size_t i = 0; i < 5; i++) {
		addresses[i] = must_parse(resolved[i]);
		info[i].ai_family = addresses[i].any.sa_family;
		info[i].ai_addr = &addresses[i].any;
		info[i].ai_next = i < 4 ? &info[i + 1] : NULL;
	}
	address_list_from_addrinfo(info, &list);
	assert_int_equal(list.n, 5);
	for (size_t i = 0; i < 5; i++)
		assert_text(&list.addrs[i], expected[i]);
	address_list_from_addrinfo(&info[3], &list);
	assert_int_equal(list.n, 2);
	assert_text(&list.addrs[1], "10.0.0.2");
}
