/* Tests for matching URIs against RFC 6570 templates. */
#include "mcp/uri_template.h"

#include <regex.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "testing.h"

static bool matches(const char *pattern, const char *uri)
{
	size_t budget = SIZE_MAX;

	return uri_template_match(pattern, uri, strlen(uri), &budget);
}

/* From RFC 6570, 1.2 and 3.2, except for the last three. */
TEST(expansions_match)
{
	static const char *const cases[][2] = {
	    {"{hello}", "Hello%20World%21"},
	    {"O{empty}X", "OX"},
	    {"map?{x,y}", "map?1024,768"},
	    {"{keys*}", "semi=%3B,dot=.,comma=%2C"},
	    {"{+path}/here", "/foo/bar/here"},
	    {"here?ref={+path}", "here?ref=/foo/bar"},
	    {"{#path,x}/here", "#/foo/bar,1024/here"},
	    {"foo{#undef}", "foo"},
	    {"X{.list*}", "X.red.green.blue"},
	    {"{/var,x}/here", "/value/1024/here"},
	    {"{/var,empty}", "/value/"},
	    {"{/list*,path:4}", "/red/green/blue/%2Ffoo"},
	    {"{;x,y,empty}", ";x=1024;y=768;empty"},
	    {"{?list*}", "?list=red&list=green&list=blue"},
	    {"?fixed=yes{&x}", "?fixed=yes&x=1024"},
	    {"shop://items{?page,limit}", "shop://items"},
	    {"docs://{path*}", "docs://a/b.md"},
	    {"a://{open", "a://{open"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		if (!matches(cases[i][0], cases[i][1]))
			fail_msg("%s does not match %s", cases[i][0], cases[i][1]);
	}
}

/* Write the nth string over an alphabet, shortest first, and return its end. */
static char *nth_string(unsigned n, const char *const *alphabet, unsigned letters, char *ret)
{
	ret[0] = '\0';
	for (; n > 0; n = (n - 1) / letters)
		ret = stpcpy(ret, alphabet[(n - 1) % letters]);
	return ret;
}

TEST(matching_agrees_with_regular_expressions)
{
	enum { PATTERNS = 400, URIS = 341 }; /* up to three parts and four bytes */
	static const char *const parts[] = {"a", "/", "{v}", "{+v}", "{/v,w}", "{?v}", "{.v}"};
	static const char *const regexes[] = {
	    "a", "/", "[^/?]*", ".*", "(/[^/?]*){0,2}", "([?].*)?", "([.][^/?]*)?"};
	static const char *const bytes[] = {"a", "/", "?", "."};
	char pattern[32];
	char text[64] = "^";
	char uri[8];
	regex_t regex;

	for (unsigned i = 1; i < PATTERNS; i++) {
		(void)nth_string(i, parts, 7, pattern);
		(void)stpcpy(nth_string(i, regexes, 7, text + 1), "$");
		assert_int_equal(regcomp(&regex, text, REG_EXTENDED | REG_NOSUB), 0);
		for (unsigned j = 0; j < URIS; j++) {
			(void)nth_string(j, bytes, 4, uri);
			if (matches(pattern, uri) != (regexec(&regex, uri, 0, NULL, 0) == 0))
				fail_msg("pattern %s, URI %s", pattern, uri);
		}
		regfree(&regex);
	}
}

TEST(work_is_linear_and_bounded)
{
	static char uri[URI_TEMPLATE_URI_MAX + 1];
	const char *pattern = "{year}-{month}-{day}{a}{b}{c}";
	size_t budget = (size_t)12 * URI_TEMPLATE_URI_MAX;

	memset(uri, '-', sizeof uri);
	assert_true(uri_template_match(pattern, uri, URI_TEMPLATE_URI_MAX, &budget));
	budget = URI_TEMPLATE_URI_MAX;
	assert_false(uri_template_match(pattern, uri, URI_TEMPLATE_URI_MAX, &budget));
	assert_int_equal(budget, 0);
	budget = SIZE_MAX;
	assert_false(uri_template_match(pattern, uri, sizeof uri, &budget));
}
