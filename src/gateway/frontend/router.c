#include "gateway/frontend/router.h"

#include <stdio.h>
#include <string.h>

#include "gateway/frontend/browser.h"
#include "gateway/frontend/internal.h"
#include "lib/base/array.h"
#include "lib/base/buf.h"

static const char no_page[] = "There is no page at this address.";

static bool route_matches(const struct route *r, const struct http_text *path)
{
	const size_t len = strlen(r->path);

	if (len == 1)
		return http_text_equals(path, r->path);
	if (r->path[len - 1] != '/')
		return (path->len == len || (path->len == len + 1 && path->at[len] == '/')) &&
		       memcmp(path->at, r->path, len) == 0;
	return path->len > len && memcmp(path->at, r->path, len) == 0;
}

const struct route *route_find(const struct frontend *f, const struct http_head *head)
{
	const struct route *r = f->config.routes;

	while (r->path != NULL && !route_matches(r, &head->path))
		r++;
	return r->path == NULL ? NULL : r;
}

static void send_text_error(struct frontend *f, uint64_t connection, unsigned code,
                            struct buf *text, const struct http_field *fields)
{
	struct http_response a = {.code = code,
	                          .content_type = "text/plain; charset=utf-8",
	                          .headers = fields,
	                          .body = text->base,
	                          .len = text->len};

	frontend_respond(f, connection, &a);
	buf_close(text);
}

static void send_not_found(struct frontend *f, uint64_t connection)
{
	const struct route *r;
	struct buf text = buf_with_limit(4096);

	buf_printf(&text, "Not found. Available paths:\n");
	for (r = f->config.routes; r->path != NULL; r++) {
		if (r->help != NULL)
			buf_printf(&text, "  %-9s %s\n", r->path, r->help);
	}
	send_text_error(f, connection, 404, &text, NULL);
}

static void send_method_not_allowed(struct frontend *f, uint64_t connection,
                                    const struct http_head *head, const struct route *r)
{
	static const char *const names[] = {"GET", "HEAD", "POST", "DELETE", "OPTIONS"};
	struct http_field allow[] = {{"Allow", ""}, {NULL, NULL}};
	char list[40] = "";
	struct buf text = buf_with_limit(128);
	size_t len = 0;

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		if (r->methods & 1U << i)
			len += (size_t)snprintf(list + len, sizeof list - len, "%s%s",
			                        len == 0 ? "" : ", ", names[i]);
	}
	allow[0].value = list;
	if (frontend_wants_page(head)) {
		frontend_send_http_error(f, connection, 405, allow, no_page);
		return;
	}
	buf_printf(&text, "Method not allowed. Allowed methods: %s.\n", list);
	send_text_error(f, connection, 405, &text, allow);
}

void route_reject(struct frontend *f, uint64_t connection, const struct http_head *head,
                  const struct route *r)
{
	if (r != NULL)
		send_method_not_allowed(f, connection, head, r);
	else if (frontend_wants_page(head))
		frontend_send_http_error(f, connection, 404, NULL, no_page);
	else
		send_not_found(f, connection);
}

bool route_is_hidden(const struct frontend *f, uint64_t connection, const struct http_head *head,
                     const struct route *r)
{
	/* The status page and MCP reject other hosts themselves, and record that in the audit log.
	 */
	static const char *const reachable[] = {"/livez", "/readyz", "/health", "/",
	                                        "/mcp",   "/mcp/",   "/sse",    "/sse/"};

	if (!f->config.shows_only_health || !frontend_is_remote(f, connection, head))
		return false;
	for (size_t i = 0; r != NULL && i < ARRAY_LEN(reachable); i++) {
		if (strcmp(r->path, reachable[i]) == 0)
			return false;
	}
	return true;
}

void route_reject_hidden(struct frontend *f, uint64_t connection)
{
	struct buf text = buf_with_limit(256);

	buf_printf(&text,
	           "Remote access denied: other hosts can use only /livez, /readyz and /health, "
	           "unless mcp_token is set, or mcp_api_keys or mcp_allow_anonymous is true.\n");
	send_text_error(f, connection, 403, &text, NULL);
}

bool route_is_oversized_form(const struct route *r, const struct http_head *head)
{
	return head->method == HTTP_METHOD_POST && !head->chunked &&
	       head->content_length > r->limits.body_max && frontend_wants_page(head);
}

void route_reject_oversized_form(struct frontend *f, uint64_t connection)
{
	frontend_send_error_page(f, connection, 413, "Too long",
	                         "What you entered is too long, and was not saved. Go back, and "
	                         "paste only the token or key itself.");
}
