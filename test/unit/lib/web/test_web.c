/* Tests for the HTML writer, forms, cookies and CSRF tokens. */
#include <stdio.h>

#include "lib/web/cookie.h"
#include "lib/web/csrf.h"
#include "lib/web/form.h"
#include "lib/web/html.h"
#include "testing.h"

static struct http_text text_of(const char *string)
{
	return (struct http_text){string, strlen(string)};
}

static void add_header(struct http_head *head, const char *name, const char *value)
{
	head->headers[head->n_headers++] = (struct http_header){text_of(name), text_of(value)};
}

TEST(html_escapes_arguments_but_not_markup)
{
	struct buf html;

	buf_init(&html, SIZE_MAX);
	html_printf(&html, "<p>%s %u %zu %s</p>", "<a b=\"c\" d='&'>%s", 1U, (size_t)2,
	            "\xc3\xa9\xff\x1b");
	assert_string_equal(buf_text(&html), "<p>&#60;a b=&#34;c&#34; d=&#39;&#38;&#39;&#62;%s 1 2 "
	                                     "\xc3\xa9\xef\xbf\xbd\xef\xbf\xbd</p>");
	html_printf(&html, "%c", '<');
	assert_int_equal(buf_status(&html), ST_INVALID);
	buf_close(&html);
}

TEST(form_fields_are_decoded_strictly)
{
	static const struct {
		const char *form;
		enum status st;
		const char *value;
	} cases[] = {{"aa=1&a=x+%2B%26&b", ST_OK, "x +&"}, {"a=1234567", ST_OK, "1234567"},
	             {"a=12345678", ST_LIMIT, ""},         {"ba=1&a", ST_NOT_FOUND, ""},
	             {"a=&b=1", ST_NOT_FOUND, ""},         {"a=&a=1", ST_MALFORMED, ""},
	             {"a=x%00y", ST_MALFORMED, ""},        {"a=%ff", ST_MALFORMED, ""}};
	char value[8];

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		assert_int_equal(form_field(text_of(cases[i].form), "a", value, sizeof value),
		                 cases[i].st);
		assert_string_equal(value, cases[i].value);
	}
}

TEST(cookie_needs_its_prefix_and_must_be_unique)
{
	struct http_head head = {.n_headers = 0};
	char value[8];

	add_header(&head, "Cookie", "a=1; __Host-ab=2; x=__Host-a=3");
	assert_int_equal(cookie_value(&head, "a", value, sizeof value), ST_NOT_FOUND);
	add_header(&head, "cookie", "b=1; __Host-a=4");
	assert_int_equal(cookie_value(&head, "a", value, sizeof value), ST_OK);
	assert_string_equal(value, "4");
	assert_int_equal(cookie_value(&head, "a", value, 1), ST_LIMIT);
	add_header(&head, "Cookie", "__Host-a=5");
	assert_int_equal(cookie_value(&head, "a", value, sizeof value), ST_MALFORMED);
}

TEST(cookie_value_cannot_add_attributes)
{
	struct buf header;

	buf_init(&header, SIZE_MAX);
	cookie_format(&header, &(struct cookie){"a", "1", 60});
	assert_string_equal(buf_text(&header),
	                    "__Host-a=1; Max-Age=60; Path=/; Secure; HttpOnly; SameSite=Lax");
	cookie_format(&header, &(struct cookie){"a", "1; Domain=example.com", 60});
	assert_null(buf_text(&header));
	buf_close(&header);
}

TEST(csrf_token_belongs_to_one_browser_and_origin)
{
	struct http_request request = {.head.method = HTTP_METHOD_POST};
	char token[CSRF_TOKEN_SIZE];
	char other[CSRF_TOKEN_SIZE];
	char body[128];

	csrf_token("one", token);
	csrf_token("two", other);
	request.body = (const uint8_t *)body;
	request.body_len = (size_t)snprintf(body, sizeof body, "csrf=%s", token);
	assert_false(csrf_accepts(&request, token));
	add_header(&request.head, "Content-Type", "application/x-www-form-urlencoded");
	assert_true(csrf_accepts(&request, token));
	assert_false(csrf_accepts(&request, other));
	assert_false(csrf_accepts(&request, ""));
	add_header(&request.head, "Sec-Fetch-Site", "same-site");
	assert_false(csrf_accepts(&request, token));
}
