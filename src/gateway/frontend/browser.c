#include "gateway/frontend/browser.h"

#include <assert.h>

#include "lib/web/html.h"
#include "lib/web/page.h"

enum { FIXED_HEADERS = 4 };

/* Add the security headers, the cookies and extra, which may be NULL, and send the response. */
static void respond(struct frontend *f, uint64_t connection, struct http_response response,
                    const struct http_field *extra, const struct cookie *cookies)
{
	static const char failure[] = "The response is invalid or too large. Report this to the "
	                              "operator of this server.\n";
	struct http_field headers[FIXED_HEADERS + BROWSER_COOKIES_MAX + 3] = {
	    {"Content-Security-Policy", NULL},
	    {"X-Frame-Options", "DENY"},
	    {"X-Content-Type-Options", "nosniff"},
	    {"Referrer-Policy", "same-origin"}};
	struct buf values[1 + BROWSER_COOKIES_MAX] = {0};
	size_t n_headers = FIXED_HEADERS;
	bool complete = response.body != NULL;

	buf_init(&values[0], HTTP_HEAD_MAX);
	page_security_policy(&values[0]);
	headers[0].value = buf_text(&values[0]);
	for (size_t i = 0; cookies != NULL && cookies[i].name != NULL; i++) {
		assert(i < BROWSER_COOKIES_MAX);
		buf_init(&values[1 + i], HTTP_HEAD_MAX);
		cookie_format(&values[1 + i], &cookies[i]);
		headers[n_headers++] = (struct http_field){"Set-Cookie", buf_text(&values[1 + i])};
	}
	if (extra != NULL)
		headers[n_headers++] = *extra;
	if (response.code == 503)
		headers[n_headers++] = (struct http_field){"Erlmcp-Dispatched", "no"};
	for (size_t i = 0; i < n_headers; i++)
		complete = complete && headers[i].value != NULL;
	response.headers = headers;
	if (!complete || !http_response_is_valid(&response))
		response = (struct http_response){.code = 500,
		                                  .content_type = "text/plain",
		                                  .body = failure,
		                                  .len = sizeof failure - 1};
	frontend_respond(f, connection, &response);
	for (size_t i = 0; i < 1 + BROWSER_COOKIES_MAX; i++)
		buf_close(&values[i]);
}

static void send_html(struct frontend *f, uint64_t connection, unsigned code, struct buf *html,
                      const struct http_field *extra, const struct cookie *cookies)
{
	struct http_response response = {.code = code, .content_type = "text/html; charset=utf-8"};

	page_end(html);
	response.body = buf_text(html);
	response.len = html->len;
	respond(f, connection, response, extra, cookies);
	buf_close(html);
}

void frontend_send_page(struct frontend *f, uint64_t connection, unsigned code, struct buf *html,
                        const struct cookie *cookies)
{
	send_html(f, connection, code, html, NULL, cookies);
}

static void send_error(struct frontend *f, uint64_t connection, unsigned code,
                       const struct http_field *extra, const char *title, const char *message)
{
	struct buf html;

	page_begin(&html, title);
	html_printf(&html, "<p class=\"error\" role=\"alert\">%s</p>", message);
	page_put_account_link(&html);
	send_html(f, connection, code, &html, extra, NULL);
}

void frontend_send_error_page(struct frontend *f, uint64_t connection, unsigned code,
                              const char *title, const char *message)
{
	send_error(f, connection, code, NULL, title, message);
}

bool frontend_wants_page(const struct http_head *head)
{
	const struct http_text *accept = http_header(head, "accept");

	return accept != NULL && http_list_contains(accept, "text/html");
}

bool frontend_is_resend(const struct http_head *head)
{
	const struct http_text *mark = http_header(head, "erlmcp-attempt");

	return mark != NULL && !http_text_equals(mark, "first") &&
	       !http_text_equals(mark, "unknown") && !http_text_equals(mark, "direct");
}

static const char *error_title(unsigned code)
{
	if (code >= 500)
		return "Temporarily unavailable";
	return code >= 404 ? "Page not found" : "Access denied";
}

void frontend_send_http_error(struct frontend *f, uint64_t connection, unsigned code,
                              const struct http_field *header, const char *message)
{
	send_error(f, connection, code, header, error_title(code), message);
}

void frontend_redirect(struct frontend *f, uint64_t connection, const char *location,
                       const struct cookie *cookies)
{
	respond(f, connection, (struct http_response){.code = 303, .body = ""},
	        &(struct http_field){"Location", location}, cookies);
}
