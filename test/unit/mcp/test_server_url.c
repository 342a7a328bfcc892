/* Tests for URLs supplied by an upstream: only same-origin URLs are followed. */
#include "mcp/server_url.h"

#include <string.h>

#include "testing.h"

TEST(an_origin_is_scheme_and_host)
{
	static const struct {
		const char *url;
		size_t len;
	} urls[] = {
	    {"http://a:1/mcp?x", 10},
	    {"HTTPS://a", 9},
	    {"https://a#b", 9},
	    {"ftp://a/", 0},
	    {"http:///mcp", 0},
	    {"a/mcp", 0},
	    {"", 0},
	    {"http://a/b c", 0},
	    {"http://a/\n", 0},
	    {"http://a/\xc3", 0},
	};

	for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++)
		assert_int_equal(url_origin_length(urls[i].url), urls[i].len);
}

TEST(only_same_origin_urls_are_resolved)
{
	static const struct {
		const char *base;
		const char *reference;
		const char *url; /* expected result, or NULL if rejected */
	} cases[] = {
	    {"http://a/x/mcp?k=1", "/messages?id=2", "http://a/messages?id=2"},
	    {"http://a/x/mcp?k=1", "messages", "http://a/x/messages"},
	    {"http://a/x/mcp?k=1", "?id=2", "http://a/x/mcp?id=2"},
	    {"http://a", "messages", "http://a/messages"},
	    {"http://a", "?id=2", "http://a/?id=2"},
	    {"http://a/mcp", "http://A/b", "http://A/b"},
	    {"http://a/mcp", "/to?url=http://b/", "http://a/to?url=http://b/"},
	    {"http://a/mcp", "http://b/mcp", NULL},
	    {"http://a/mcp", "https://a/mcp", NULL},
	    {"http://a/mcp", "http://a@b/mcp", NULL},
	    {"http://a/mcp", "http://ab/mcp", NULL},
	    {"http://a/mcp", "//b/mcp", NULL},
	    {"http://a/mcp", "file:///etc/passwd", NULL},
	    {"http://a/mcp", "/a\r\nb", NULL},
	    {"http://a/mcp", "", NULL},
	    {"http://a/mcp", "/%2e/mcp", NULL},
	    {"http://a/mcp", "%2e%2e", NULL},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		char url[SERVER_URL_MAX] = "";

		assert_int_equal(url_resolve_same_origin(cases[i].base, cases[i].reference, url),
		                 cases[i].url != NULL);
		assert_string_equal(url, cases[i].url == NULL ? "" : cases[i].url);
	}
}

TEST(overlong_url_is_rejected)
{
	char reference[SERVER_URL_MAX] = "/";
	char url[SERVER_URL_MAX];

	memset(reference + 1, 'x', sizeof reference - 11);
	assert_true(url_resolve_same_origin("http://a", reference, url)); /* just below the limit */
	assert_int_equal(strlen(url), SERVER_URL_MAX - 2);
	strcat(reference, "xx");
	assert_false(url_resolve_same_origin("http://a", reference, url));
}
