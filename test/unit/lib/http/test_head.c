#include "testing.h"

#include <stdio.h>
#include <string.h>

#include "lib/http/forwarding.h"
#include "lib/http/head.h"

/* Parse a request line and headers, and summarize the result in ret: "METHOD PATH|QUERY CONNECTION
 * LENGTH" on success, "more" if the input is incomplete, or the HTTP status code if it is
 * rejected. */
static void parse_and_summarize(const char *text, char *ret, size_t cap)
{
	static const char *const methods[] = {"get", "head", "post", "delete", "options", "other"};
	const uint8_t *bytes = (const uint8_t *)text;
	struct http_error error = {0, ""};
	struct http_head h;
	char body[32];
	size_t len = 0;
	enum status st = http_head_length(bytes, strlen(text), 0, &len, &error);

	if (st == ST_OK)
		st = http_head_parse(bytes, len, &h, &error);
	if (st == ST_AGAIN) {
		(void)snprintf(ret, cap, "more");
		return;
	}
	if (st != ST_OK) {
		(void)snprintf(ret, cap, "%u", error.code);
		return;
	}
	(void)snprintf(body, sizeof body, "%llu", (unsigned long long)h.content_length);
	(void)snprintf(ret, cap, "%s %.*s|%.*s %s %s", methods[h.method], (int)h.path.len,
	               h.path.at, (int)h.query.len, h.query.len > 0 ? h.query.at : "",
	               h.keep_alive ? "keep" : "close", h.chunked ? "chunked" : body);
}

static const struct {
	const char *head;
	const char *want;
} cases[] = {
    {"GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n", "get /metrics| keep 0"},
    {"GET /m?a=1&b HTTP/1.1\r\nHost: a\r\n\r\n", "get /m|a=1&b keep 0"},
    {"HEAD /%2e HTTP/1.1\r\nHOST:a\r\nConnection: x , CLOSE\r\n\r\n", "head /%2e| close 0"},
    {"GET / HTTP/1.0\r\n\r\n", "get /| close 0"},
    {"GET http://h:1/p HTTP/1.1\r\nHost: a\r\n\r\n", "get /p| keep 0"},
    {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 12\r\n\r\n", "post /| keep 12"},
    {"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: Chunked\r\n\r\n", "post /| keep chunked"},
    {"PURGE / HTTP/1.1\r\nHost: a\r\n\r\n", "other /| keep 0"},
    {"GET / HTTP/1.1\r\nHost: a\r\n", "more"},
    {"GET / HTTP/1.1\r", "more"},
    {"", "more"},
    /* Line syntax */
    {"GET / HTTP/1.1\nHost: a\n\n", "400"},
    {"GET / HTTP/1.1\r\nHost: a\r\nX: a\rb\r\n\r\n", "400"},
    {"GET / HTTP/1.1\r\nHost: a\r\nX: a\r\n b\r\n\r\n", "400"},
    {"GET / HTTP/1.1\r\nHost: a\r\nX: \x01\r\n\r\n", "400"},
    {" GET / HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    /* Request line */
    {"GET  HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET nonsense HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"NOSUCH / HTTP/1.1\r\nHost: a\r\n\r\n", "501"},
    {"CONNECT a:1 HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET / HTTP/2.0\r\nHost: a\r\n\r\n", "505"},
    {"GET / HTTP/1.2\r\nHost: a\r\n\r\n", "505"},
    {"GET / HTCPCP/1.0\r\nHost: a\r\n\r\n", "400"},
    {"GET /\r\n\r\n", "505"},
    /* Other protocols and methods that llhttp knows */
    {"GET / RTSP/1.0\r\nHost: a\r\n\r\n", "400"},
    {"OPTIONS / RTSP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET /HTTP/ RTSP/1.0\r\nHost: a\r\n\r\n", "400"},
    {"SOURCE / ICE/1.0\r\nHost: a\r\n\r\n", "400"},
    {"GET / HTTP/0.9\r\nHost: a\r\n\r\n", "505"},
    {"DESCRIBE / RTSP/1.0\r\nHost: a\r\n\r\n", "501"},
    {"FLUSH / HTTP/1.1\r\nHost: a\r\n\r\n", "501"},
    {"QUERY / HTTP/1.1\r\nHost: a\r\n\r\n", "501"},
    {"PRI / HTTP/1.1\r\nHost: a\r\n\r\n", "501"},
    {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "501"},
    /* Request target */
    {"GET /a??b#c HTTP/1.1\r\nHost: a\r\n\r\n", "get /a|?b keep 0"},
    {"GET /a#b?c HTTP/1.1\r\nHost: a\r\n\r\n", "get /a| keep 0"},
    {"GET HTTPS://[::1]:65535/p?q HTTP/1.1\r\nHost: a\r\n\r\n", "get /p|q keep 0"},
    {"GET /a\tb HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET /a?b\tc HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET /\xc3\xa9 HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET */a HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http://h HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http://h?/ HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http:///p HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http://h:/p HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http://h:65536/p HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http://h:1:2/p HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http://[]/p HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http://[::1/p HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http://h]/p HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET http://u@h/p HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    {"GET ftp://h/p HTTP/1.1\r\nHost: a\r\n\r\n", "400"},
    /* Header fields */
    {"GET / HTTP/1.1\r\nConnection: keep-alive\r\nConnection: close\r\nHost: a\r\n\r\n",
     "get /| close 0"},
    {"GET / HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: h2c\r\nHost: a\r\n\r\n", "get /| keep 0"},
    {"GET / HTTP/1.1\r\nExpect: 100-continue\r\nExpect: miracles\r\nHost: a\r\n\r\n", "417"},
    {"GET / HTTP/1.1\r\nX:\r\nContent-Length: 5\r\nHost: a\r\n\r\n", "get /| keep 5"},
    {"GET / HTTP/1.1\r\nX:\rxContent-Length: 5\r\nHost: a\r\n\r\n", "400"},
    {"GET / HTTP/1.1\r\n\r\n", "400"},
    {"GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n", "400"},
    {"GET / HTTP/1.1\r\nHost: a\r\nX y: 1\r\n\r\n", "400"},
    {"GET / HTTP/1.1\r\nHost: a\r\nX : 1\r\n\r\n", "400"},
    {"GET / HTTP/1.1\r\nHost: a\r\n: 1\r\n\r\n", "400"},
    {"GET / HTTP/1.1\r\nHost: a\r\nExpect: miracles\r\n\r\n", "417"},
    /* Message framing */
    {"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encodings: a\r\nContent-Length: 5\r\n\r\n", "400"},
    {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\nContent-Length: 5\r\n\r\n", "400"},
    {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5, 5\r\n\r\n", "400"},
    {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: +5\r\n\r\n", "400"},
    {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0x5\r\n\r\n", "400"},
    {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: \r\n\r\n", "400"},
    {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999\r\n\r\n", "post /| keep 99999999"},
    {"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999999999999999\r\n\r\n", "400"},
    {"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n",
     "400"},
    {"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n"
     "\r\n",
     "400"},
    {"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n", "501"},
    {"POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked, gzip\r\n\r\n", "400"},
    {"POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n", "400"},
};

TEST(valid_requests_are_parsed_and_invalid_ones_rejected)
{
	char got[256];

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		parse_and_summarize(cases[i].head, got, sizeof got);
		if (strcmp(got, cases[i].want) != 0)
			fail_msg("%s: %s, wanted %s", cases[i].head, got, cases[i].want);
	}
}

TEST(long_target_gets_414_and_long_header_gets_431)
{
	static char text[HTTP_HEAD_MAX + 100];
	char got[256];
	int n;

	n = snprintf(text, sizeof text, "GET /");
	memset(text + n, 'a', sizeof text - 1 - (size_t)n);
	parse_and_summarize(text, got, sizeof got);
	assert_string_equal(got, "414");
	n = snprintf(text, sizeof text, "GET / HTTP/1.1\r\nX: ");
	memset(text + n, 'a', sizeof text - 1 - (size_t)n);
	parse_and_summarize(text, got, sizeof got);
	assert_string_equal(got, "431");
	n = snprintf(text, sizeof text, "GET /%0*d HTTP/1.1\r\nHost: a\r\n\r\n", HTTP_TARGET_MAX,
	             0);
	assert_true(n > HTTP_TARGET_MAX);
	parse_and_summarize(text, got, sizeof got);
	assert_string_equal(got, "414");
}

TEST(too_many_headers_are_rejected)
{
	char text[8192] = "GET / HTTP/1.1\r\nHost: a\r\n";
	char got[256];
	size_t len = strlen(text);

	for (unsigned i = 1; i < HTTP_HEADERS_MAX; i++)
		len += (size_t)snprintf(text + len, sizeof text - len, "X%u: 1\r\n", i);
	memcpy(text + len, "\r\n", 3);
	parse_and_summarize(text, got, sizeof got);
	assert_string_equal(got, "get /| keep 0");
	memcpy(text + len, "Y: 1\r\n\r\n", 9);
	parse_and_summarize(text, got, sizeof got);
	assert_string_equal(got, "431");
}

TEST(header_names_and_list_tokens_match_case_insensitively)
{
	const char *text = "GET / HTTP/1.1\r\nHost: a\r\nAccept:  one , Two\t\r\nX:\r\n\r\n";
	struct http_error error;
	struct http_head h;

	assert_int_equal(http_head_parse((const uint8_t *)text, strlen(text), &h, &error), ST_OK);
	assert_true(http_text_equals(http_header(&h, "ACCEPT"), "one , Two"));
	assert_true(http_list_contains(http_header(&h, "accept"), "two"));
	assert_false(http_list_contains(http_header(&h, "accept"), "tw"));
	assert_int_equal(http_header(&h, "x")->len, 0);
	assert_null(http_header(&h, "y"));
}

static struct http_head head_with(const char *name, const char *value)
{
	struct http_head h = {.n_headers = 1};

	h.headers[0] = (struct http_header){{name, strlen(name)}, {value, strlen(value)}};
	return h;
}

TEST(accept_uses_the_most_specific_range)
{
	static const struct {
		const char *accept;
		bool want;
	} ranges[] = {{"application/json", true},
	              {"text/*, Application/*;q=0.5", true},
	              {"*/*", true},
	              {"*/*;q=0, application/json", true},
	              {"application/json ; q=0.0, */*", false},
	              {"application/json;q=0.001", true},
	              {"application/json-seq", false},
	              {"app/*", false},
	              {"", false},
	              {",;,", false},
	              {"text/plain;x=\"a,application/json,b\"", false}};
	struct http_head h = head_with("X", "");

	assert_true(http_accepts(&h, "application/json"));
	for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
		h = head_with("Accept", ranges[i].accept);
		assert_int_equal(http_accepts(&h, "application/json"), ranges[i].want);
	}
}

TEST(content_type_ignores_only_case_and_parameters)
{
	struct http_head h = head_with("Content-Type", "Application/JSON ; charset=utf-8");

	assert_true(http_content_type_is(&h, "application/json"));
	h = head_with("Content-Type", "text/plain; x=application/json");
	assert_false(http_content_type_is(&h, "application/json"));
	h = head_with("X", "");
	assert_false(http_content_type_is(&h, "application/json"));
}

TEST(only_forwarded_addresses_off_loopback_are_remote)
{
	static const char *const local[][2] = {
	    {"X-Forwarded-For", "127.0.0.1, 127.8.9.1:4711,::1, [::1]:80, ::ffff:127.0.0.1"},
	    {"X-Forwarded-For", ""},
	    {"X-Real-IP", "localhost"},
	    {"X-Forwarded-Host", "192.0.2.7"},
	    {"Forwarded", "by=192.0.2.7;for=\"[::1]:80\";host=example.com, For=127.0.0.1"},
	    {"Forwarded", "proto=https"}};
	static const char *const remote[][2] = {
	    {"x-forwarded-for", "127.0.0.1, 192.0.2.7"},
	    {"X-Forwarded-For", "10.0.0.1,127.0.0.1"},
	    {"X_Forwarded_For", "127.0.0.1:80 2001:db8::1"},
	    {"X-Forwarded-For", "unknown"},
	    {"X-Forwarded-For", "127.0.0.1.example"},
	    {"X-Real-IP", "::ffff:192.0.2.7"},
	    {"CF-Connecting-IP", "192.0.2.7"},
	    {"True-Client-IP", "192.0.2.7"},
	    {"X-Envoy-External-Address", "192.0.2.7"},
	    {"Forwarded", "proto=http;FOR=\"[2001:db8::1]:80\""},
	    {"Forwarded", "for=127.0.0.1;x=\", for=192.0.2.7"},
	    {"Forwarded", "for=_hidden"}};
	struct http_head head;

	for (size_t i = 0; i < sizeof local / sizeof local[0]; i++) {
		head = head_with(local[i][0], local[i][1]);
		assert_false(http_is_forwarded_from_remote(&head));
	}
	for (size_t i = 0; i < sizeof remote / sizeof remote[0]; i++) {
		head = head_with("X-Forwarded-For", "127.0.0.1");
		head.headers[head.n_headers++] = head_with(remote[i][0], remote[i][1]).headers[0];
		assert_true(http_is_forwarded_from_remote(&head));
	}
}
