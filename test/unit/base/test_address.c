/* Tests for IPv4, IPv6 and IPv4-mapped socket addresses. */
#include "base/address.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <string.h>

#include "testing.h"

static union address of(const char *text)
{
	union address a;

	assert_true(address_parse(text, 4369, &a));
	return a;
}

static void assert_text(const union address *a, const char *wanted)
{
	char text[ADDRESS_TEXT_MAX];

	address_text(a, text);
	assert_string_equal(text, wanted);
}

TEST(both_kinds_are_read_and_written)
{
	union address a = of("10.0.0.1");

	assert_int_equal(a.any.sa_family, AF_INET);
	assert_int_equal(address_port(&a), 4369);
	assert_text(&a, "10.0.0.1");
	a = of("FD00:0::1");
	assert_int_equal(a.any.sa_family, AF_INET6);
	assert_int_equal(address_port(&a), 4369);
	assert_text(&a, "fd00::1");
	address_set_port(&a, 80);
	assert_int_equal(address_port(&a), 80);
}

/* A peer's last resolved address is cached in the output argument, for use when DNS is also
 * unreachable. */
TEST(a_name_leaves_the_address_as_it_was)
{
	const union address before = of("10.0.0.1");
	union address a = before;

	assert_false(address_parse("erlmcp_node2", 1, &a));
	assert_false(address_parse("", 1, &a));
	assert_false(address_parse("[::1]", 1, &a));
	assert_memory_equal(&a, &before, sizeof a);
}

/* Dual-stack sockets report IPv4 peers as IPv4-mapped IPv6 addresses. */
TEST(an_ipv4_host_has_one_form)
{
	struct sockaddr_in6 mapped = {.sin6_family = AF_INET6, .sin6_port = htons(4369)};
	const union address plain = of("127.0.0.1");
	union address a;

	assert_int_equal(inet_pton(AF_INET6, "::ffff:127.0.0.1", &mapped.sin6_addr), 1);
	a = address_from((const struct sockaddr *)&mapped);
	assert_int_equal(a.any.sa_family, AF_INET);
	assert_true(address_is_same_host(&a, &plain));
	assert_true(address_is_loopback(&a));
	assert_int_equal(address_end(&a), address_end(&plain));
	assert_int_equal(address_end(&a), 0x7f0000011111);
}

TEST(loopback_is_what_no_other_host_can_be)
{
	static const char *const here[] = {"127.0.0.1", "127.255.0.9", "::1", "::ffff:127.0.0.1"};
	static const char *const there[] = {"128.0.0.1",   "10.0.0.127",     "::", "::2", "fe80::1",
	                                    "::127.0.0.1", "::ffff:10.0.0.1"};
	const struct sockaddr_in6 local = {.sin6_family = AF_UNIX};
	union address a;

	for (size_t i = 0; i < sizeof here / sizeof here[0]; i++) {
		a = of(here[i]);
		assert_true(address_is_loopback(&a));
	}
	for (size_t i = 0; i < sizeof there / sizeof there[0]; i++) {
		a = of(there[i]);
		assert_false(address_is_loopback(&a));
	}
	a = address_from((const struct sockaddr *)&local);
	assert_false(address_is_loopback(&a) || address_is_any(&a) || address_is_same_host(&a, &a));
}

TEST(a_host_is_an_address_of_ipv4_or_a_network_of_ipv6)
{
	const union address hosts[] = {of("10.0.0.1"),
	                               of("10.0.0.2"),
	                               of("::ffff:10.0.0.1"),
	                               of("2001:db8:0:1::1"),
	                               of("2001:db8:0:1:a:b:c:d"),
	                               of("2001:db8:0:2::1")};

	assert_int_not_equal(address_network(&hosts[0]), address_network(&hosts[1]));
	assert_int_equal(address_network(&hosts[0]), address_network(&hosts[2]));
	assert_int_equal(address_network(&hosts[3]), address_network(&hosts[4]));
	assert_int_not_equal(address_network(&hosts[3]), address_network(&hosts[5]));
	assert_false(address_is_same_host(&hosts[3], &hosts[4]));
	assert_int_not_equal(address_end(&hosts[3]), address_end(&hosts[4]));
}

static void assert_network(const char *address, const char *wanted)
{
	const union address a = of(address);
	char text[ADDRESS_NETWORK_TEXT_MAX];

	assert_string_equal(address_network_text(address_network(&a), text), wanted);
}

TEST(people_read_what_a_host_has)
{
	assert_network("10.0.0.1", "10.0.0.1");
	assert_network("::ffff:10.0.0.1", "10.0.0.1");
	assert_network("2001:db8:0:1::1", "2001:db8:0:1::/64");
	assert_network("::1", "::/64");
}

TEST(the_kinds_take_turns)
{
	static const char *const found[] = {"fd00::1", "fd00::2", "fd00::3", "10.0.0.1",
	                                    "10.0.0.2"};
	static const char *const wanted[] = {"fd00::1", "10.0.0.1", "fd00::2", "10.0.0.2",
	                                     "fd00::3"};
	struct addrinfo info[5] = {0};
	union address addresses[5];
	struct address_list list;

	for (size_t i = 0; i < 5; i++) {
		addresses[i] = of(found[i]);
		info[i].ai_family = addresses[i].any.sa_family;
		info[i].ai_addr = &addresses[i].any;
		info[i].ai_next = i < 4 ? &info[i + 1] : NULL;
	}
	address_list_from(info, &list);
	assert_int_equal(list.n, 5);
	for (size_t i = 0; i < 5; i++)
		assert_text(&list.at[i], wanted[i]);
	address_list_from(&info[3], &list);
	assert_int_equal(list.n, 2);
	assert_text(&list.at[1], "10.0.0.2");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(both_kinds_are_read_and_written),
	    cmocka_unit_test(a_name_leaves_the_address_as_it_was),
	    cmocka_unit_test(an_ipv4_host_has_one_form),
	    cmocka_unit_test(loopback_is_what_no_other_host_can_be),
	    cmocka_unit_test(a_host_is_an_address_of_ipv4_or_a_network_of_ipv6),
	    cmocka_unit_test(people_read_what_a_host_has),
	    cmocka_unit_test(the_kinds_take_turns),
	};

	return RUN_TESTS(tests);
}
