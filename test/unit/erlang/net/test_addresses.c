/* Tests for hosts with several addresses of which some are unreachable.
 *
 * This file overrides libc's getaddrinfo() with a stub. */
#include <netdb.h>
#include <sys/socket.h>

#include "lib/base/address.h"
#include "net_fixture.h"

/* Addresses of the host "both". 192.0.2.1 is reserved for documentation (RFC 5737) and is
 * unreachable. */
static const char *const host_addresses[] = {"::1", "192.0.2.1", "127.0.0.1"};

enum { N = sizeof host_addresses / sizeof host_addresses[0] };

struct lookup_result {
	struct addrinfo info[N];
	union address address[N];
};

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret)
{
	struct lookup_result *f = calloc(1, sizeof *f);

	(void)service;
	(void)hints;
	if (f == NULL || strcmp(name, "both") != 0)
		abort();
	for (size_t i = 0; i < N; i++) {
		if (!address_parse(host_addresses[i], 0, &f->address[i]))
			abort();
		f->info[i].ai_family = f->address[i].any.sa_family;
		f->info[i].ai_addr = &f->address[i].any;
		f->info[i].ai_next = i + 1 < N ? &f->info[i + 1] : NULL;
	}
	*ret = f->info;
	return 0;
}

void freeaddrinfo(struct addrinfo *found)
{
	free(found);
}

TEST_FIXTURE(fixture_open, fixture_close);

TEST(dual_stack_socket_detects_direct_connection)
{
	struct fixture *w = *state;

	w->interface = "";
	node_start(w, 0, 'a', "b", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	AWAIT(w, w->nodes[0].liveness_up == 1 && w->nodes[1].liveness_up == 1);
	assert_true(w->nodes[0].endpoints[0] == w->nodes[1].endpoints[1]);
	assert_true(w->nodes[0].endpoints[1] == w->nodes[1].endpoints[0]);
}

static void on_names(void *arg, const struct net_epmd_entry *names, size_t n, const char *reason)
{
	int *result = arg;

	(void)reason;
	*result = names == NULL ? 0 : (int)n;
}

/* EPMD listens on IPv4 and IPv6, but the nodes listen only on 127.0.0.1. */
TEST(a_member_is_found_at_the_last_of_its_addresses)
{
	struct fixture *w = *state;
	struct net_link_status link;
	int result = -1;

	w->host = "both";
	node_start(w, 0, 'a', "b", "cookie");
	node_start(w, 1, 'b', "a", "cookie");
	AWAIT(w, w->nodes[0].up == 1 && w->nodes[1].up == 1);
	assert_int_equal(net_list_links(w->nodes[0].net, &link, 1), 1);
	assert_string_equal(link.address, "127.0.0.1");
	net_epmd_names(w->nodes[0].net, "both", on_names, &result);
	AWAIT(w, result > 0);
}

static void on_pong(void *arg, bool pong)
{
	int *result = arg;

	*result = pong;
}

TEST(ping_tries_all_addresses)
{
	struct fixture *w = *state;
	int result = -1;

	w->host = "both";
	node_start(w, 0, 'a', "", "cookie");
	node_start(w, 1, 'b', "", "cookie");
	while (result != 1) { /* EPMD registration is asynchronous */
		result = -1;
		net_ping(w->nodes[0].net, "b@both", on_pong, &result);
		AWAIT(w, result >= 0);
	}
}
