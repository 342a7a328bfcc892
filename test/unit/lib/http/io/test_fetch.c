/* Tests for the guard against internal addresses. They run in a network namespace of their own, so
 * a faulty guard cannot reach anything. */
#include "lib/http/io/fetch.h"

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>

#include <uv.h>

#include "testing.h"

static void on_done(struct http_fetch *fetch)
{
	http_fetch_close(fetch);
}

/* The namespace has no network, so every fetch fails. Returns whether the error has text. */
static bool fails_with(const char *text, const char *url, const char *allowed, const char *proxy)
{
	struct http_guard guard = {.proxy = proxy};
	const struct http_client_request request = {
	    .method = "GET", .url = url, .headers = "", .guard = &guard};
	struct http_fetch fetch = {0};
	struct http_pool *pool;
	uv_loop_t loop;

	assert_true(address_ranges_parse(allowed, &guard.allowed));
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(http_pool_open(&loop, &pool), ST_OK);
	assert_int_equal(http_fetch_start(&fetch, pool, &request, 100, on_done), ST_OK);
	while (fetch.failure[0] == '\0')
		(void)uv_run(&loop, UV_RUN_ONCE);
	http_pool_close(pool);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_false(fetch.sent);
	return strstr(fetch.failure, text) != NULL;
}

static bool is_refused(const char *url, const char *allowed, const char *proxy)
{
	return fails_with("fetch_allowed_networks", url, allowed, proxy);
}

TEST(internal_addresses_are_refused_however_they_are_spelled)
{
	static const char *const urls[] = {
	    "http://127.0.0.1/",       "http://localhost/",       "http://a.localhost/",
	    "http://2130706433/",      "http://0x7f.1/",          "http://0177.0.0.1/",
	    "http://0.0.0.0/",         "https://10.1.2.3/",       "http://172.31.255.255/",
	    "http://192.168.0.1/",     "http://169.254.169.254/", "http://100.100.100.200/",
	    "http://168.63.129.16/",   "http://224.0.0.1/",       "http://255.255.255.255/",
	    "http://8.8.8.8@10.0.0.1/"};
	/* A kernel without IPv6 would fail these before the guard sees them. */
	static const char *const addresses[] = {
	    "::",           "::1",          "::10.0.0.1", "::ffff:10.0.0.1", "64:ff9b::10.0.0.1",
	    "64:ff9b:1::1", "2002:a00:1::", "2001::1",    "fd00:ec2::254",   "fe80::1",
	    "fec0::1",      "ff02::1"};
	union address address;

	for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++) {
		if (!is_refused(urls[i], "", NULL))
			fail_msg("%s", urls[i]);
	}
	for (size_t i = 0; i < sizeof addresses / sizeof addresses[0]; i++) {
		if (!address_parse(addresses[i], 0, &address) || address_is_public(&address))
			fail_msg("%s", addresses[i]);
	}
	assert_true(is_refused("http://[::ffff:a9fe:a9fe]/", "", NULL));
	assert_true(is_refused("http://[::1]/", "127.0.0.0/8", NULL));
}

TEST(public_and_allowed_addresses_are_not_refused)
{
	assert_false(is_refused("http://172.32.0.1/", "", NULL));
	assert_false(is_refused("http://[2606:4700::1]/", "", NULL));
	assert_false(is_refused("http://[64:ff9b::8.8.8.8]/", "", NULL));
	assert_false(is_refused("http://10.1.2.3/", "10.1.0.0/16", NULL));
	assert_true(is_refused("http://10.2.2.3/", "10.1.0.0/16", NULL));
}

TEST(only_a_configured_proxy_replaces_the_guard)
{
	assert_int_equal(setenv("http_proxy", "http://8.8.8.8:3128", 1), 0);
	assert_true(is_refused("http://10.0.0.1/", "", NULL));
	assert_false(is_refused("http://10.0.0.1/", "", "http://10.0.0.2:3128"));
	assert_true(is_refused("http://127.0.0.1/", "", "http://10.0.0.2:3128"));
}

TEST(hosts_in_no_proxy_are_reached_directly_under_the_guard)
{
	static const char proxy[] = "http://10.0.0.2:3128";

	assert_int_equal(setenv("no_proxy", "10.1.0.0/16, .corp.localhost,,0.1,fd00::/8", 1), 0);
	assert_true(is_refused("http://10.1.2.3/", "", proxy));
	assert_true(is_refused("http://[fd00::1]/", "", proxy));
	assert_true(is_refused("http://a.CORP.localhost/", "", proxy));
	assert_false(is_refused("http://10.1.2.3/", "10.1.0.0/16", proxy));
	assert_false(is_refused("http://notcorp.localhost/", "", proxy));
	assert_false(is_refused("http://10.2.0.1/", "", proxy));
	assert_int_equal(setenv("no_proxy", "*", 1), 0);
	assert_true(is_refused("http://169.254.169.254/", "", proxy));
	assert_int_equal(unsetenv("no_proxy"), 0);
}

TEST(failure_names_the_missing_proxy_setting)
{
	assert_int_equal(setenv("https_proxy", "http://10.0.0.2:3128", 1), 0);
	assert_true(fails_with("fetch_proxy", "https://172.32.0.1/", "", NULL));
	assert_false(fails_with("fetch_proxy", "https://172.32.0.1/", "", "http://10.0.0.2:3128"));
	assert_false(fails_with("fetch_proxy", "https://127.0.0.1/", "127.0.0.1", NULL));
}

BEFORE_ALL_TESTS()
{
	(void)unsetenv("no_proxy");
	(void)unsetenv("NO_PROXY");
	if (unshare(CLONE_NEWNET) != 0 && unshare(CLONE_NEWUSER | CLONE_NEWNET) != 0)
		skip_all_tests("needs a network namespace: run as root (sudo), or in a "
		               "container with --privileged");
}
