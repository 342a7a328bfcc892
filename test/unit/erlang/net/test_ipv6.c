/* Tests for hosts that use only IPv6. */
#include <sys/socket.h>

#include "lib/net/socket.h"
#include "net_fixture.h"

TEST_FIXTURE(fixture_open, fixture_close);

TEST(two_members_have_a_link_over_ipv6)
{
	struct fixture *w = *state;
	struct net_link_status link;

	w->host = "::1";
	w->interface = "::1";
	node_start(w, 0, 'a', "b", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	AWAIT(w, w->nodes[0].liveness_up == 1 && w->nodes[1].liveness_up == 1);
	assert_int_equal(net_list_links(w->nodes[0].net, &link, 1), 1);
	assert_string_equal(link.node, "b@::1");
	assert_string_equal(link.address, "::1");
	/* Matching endpoints show both nodes that the connection is direct. */
	assert_true(w->nodes[0].endpoints[0] == w->nodes[1].endpoints[1] &&
	            w->nodes[0].endpoints[0] != 0);
	assert_true(w->nodes[0].endpoints[1] == w->nodes[1].endpoints[0] &&
	            w->nodes[0].endpoints[1] != 0);
}

TEST(ipv6_only_epmd_is_contacted)
{
	struct fixture *w = *state;
	int accepted = -1;
	int epmd;

	assert_int_equal(net_socket_listen("::1", w->base_port, &epmd), ST_OK);
	node_start(w, 0, 'a', "", "cookie");
	AWAIT(w, accepted >= 0 || (accepted = accept(epmd, NULL, NULL)) >= 0);
	close(accepted);
	close(epmd);
}

BEFORE_ALL_TESTS()
{
	int fd;
	const enum status st = net_socket_listen("::1", 0, &fd);

	if (st == ST_INVALID || st == ST_UNSUPPORTED)
		skip_all_tests("this host has no IPv6 loopback address (::1)");
	if (st == ST_OK)
		close(fd);
}
