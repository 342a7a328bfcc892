/* Tests for the URL parser. They must pass with every supported version of libcurl. */
#include "lib/base/url.h"

#include <string.h>

#include "testing.h"

static void assert_span(struct url_span span, const char *expected)
{
	assert_int_equal(span.len, strlen(expected));
	assert_memory_equal(span.at, expected, span.len);
}

TEST(valid_urls_are_normalized)
{
	static const struct {
		const char *text;
		const char *host;
		unsigned port;
		const char *path;
	} cases[] = {
	    {"HTTPS://A.example", "a.example", 443, "/"},
	    {"http://u:p%40@my_host:81/a/../b?c=/d@e#f", "my_host", 81, "/b"},
	    {"http://a:?@b", "a", 80, "/"},
	    {"http://0x7f.1/%2ex", "127.0.0.1", 80, "/%2ex"},
	    {"https://0Xproject.com/", "0xproject.com", 443, "/"},
	    {"http://a.0Xab.de", "a.0xab.de", 80, "/"},
	    {"http://[0:0::1]:1", "[::1]", 1, "/"},
	    {"http://[fe80::1%25eth0]/", "[fe80::1]", 80, "/"},
	};
	struct url url;

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		assert_true(url_parse(cases[i].text, &url));
		assert_string_equal(url.host, cases[i].host);
		assert_int_equal(url.port, cases[i].port);
		assert_string_equal(url.path, cases[i].path);
	}
}

TEST(invalid_and_ambiguous_urls_are_rejected)
{
	static const char *const texts[] = {"",
	                                    "a/b",
	                                    "ftp://a",
	                                    "http:/a",
	                                    "http:///a",
	                                    "http:a/http://b",
	                                    "http://",
	                                    "http://u@",
	                                    "http://:1",
	                                    "http://a:65536",
	                                    "http://a:+1",
	                                    "http://a:b",
	                                    "http://a@b@c",
	                                    "http://a\\b",
	                                    "http://%61",
	                                    "http://${HOST}",
	                                    "http://[::1",
	                                    "http://[::1]a",
	                                    "http://[a]",
	                                    "http://0X7f.1",
	                                    "http://127.0X1",
	                                    "http://a/b/%2E./c",
	                                    "http://a/ ",
	                                    "http://\xc3\xa4"};
	struct url url;

	assert_false(url_parse(NULL, &url));
	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		if (url_parse(texts[i], &url))
			fail_msg("%s is accepted", texts[i]);
	}
}

TEST(any_text_can_be_split)
{
	static const char text[] = "pg://a@b:${P}@[::1]:${PORT}/db?x=@";
	const struct url_parts parts = url_split(text, strlen(text));

	assert_span(parts.scheme, "pg");
	assert_span(parts.userinfo, "a@b:${P}");
	assert_span(parts.host, "[::1]");
	assert_span(parts.host_and_port, "[::1]:${PORT}");
	assert_span(parts.path, "/db");
	assert_span(url_split("proxy:3128 u@other", 10).host_and_port, "proxy:3128");
	assert_span(url_find_credentials("x=a://u:p#?@h/@", 15), "u:p#?");
	assert_null(url_find_credentials("a://h/@", 7).at);
}
