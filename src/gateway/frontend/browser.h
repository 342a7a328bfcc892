/* Responses for browsers: pages, error pages and redirects, with headers that forbid scripts,
 * framing, caching and cross-origin referrers. HTTP thread only.
 *
 * cookies is NULL, or an array of at most BROWSER_COOKIES_MAX cookies to set, followed by {0}. If a
 * page, cookie or location is invalid or too large, the response is a 500 without any of them.
 *
 * A page with the status 503 tells load balancers that its request may be resent as it is. */
#ifndef GATEWAY_FRONTEND_BROWSER_H
#define GATEWAY_FRONTEND_BROWSER_H

#include "gateway/frontend/frontend.h"
#include "lib/web/cookie.h"

enum { BROWSER_COOKIES_MAX = 8 };

/* End a page that was started with page_begin(), send it and close html. */
void frontend_send_page(struct frontend *f, uint64_t connection, unsigned code, struct buf *html,
                        const struct cookie *cookies);

/* Send an error page. Both texts are escaped. message should name the problem and the fix. */
void frontend_send_error_page(struct frontend *f, uint64_t connection, unsigned code,
                              const char *title, const char *message);

/* Return whether a request names HTML in its Accept header, as a browser's navigation does. */
bool frontend_wants_page(const struct http_head *head);

/* Return whether a load balancer says that another node may have acted on this request. */
bool frontend_is_resend(const struct http_head *head);

/* Like frontend_send_error_page(), with a title that follows from code. header is one more header,
 * such as Allow, or NULL. */
void frontend_send_http_error(struct frontend *f, uint64_t connection, unsigned code,
                              const struct http_field *header, const char *message);

/* Send 303 See Other. The caller must have validated location. NULL, as returned by buf_text()
 * after an error, results in a 500. */
void frontend_redirect(struct frontend *f, uint64_t connection, const char *location,
                       const struct cookie *cookies);

#endif
