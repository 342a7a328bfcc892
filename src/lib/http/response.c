#include "lib/http/response.h"

#include <assert.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/calendar.h"
#include "lib/http/head.h"

const char *http_reason_phrase(unsigned code)
{
	static const struct {
		unsigned code;
		const char *phrase;
	} reasons[] = {
	    {200, "OK"},
	    {201, "Created"},
	    {202, "Accepted"},
	    {204, "No Content"},
	    {303, "See Other"},
	    {304, "Not Modified"},
	    {400, "Bad Request"},
	    {401, "Unauthorized"},
	    {403, "Forbidden"},
	    {404, "Not Found"},
	    {405, "Method Not Allowed"},
	    {406, "Not Acceptable"},
	    {408, "Request Timeout"},
	    {409, "Conflict"},
	    {410, "Gone"},
	    {413, "Content Too Large"},
	    {414, "URI Too Long"},
	    {415, "Unsupported Media Type"},
	    {417, "Expectation Failed"},
	    {421, "Misdirected Request"},
	    {422, "Unprocessable Content"},
	    {429, "Too Many Requests"},
	    {431, "Request Header Fields Too Large"},
	    {500, "Internal Server Error"},
	    {501, "Not Implemented"},
	    {502, "Bad Gateway"},
	    {503, "Service Unavailable"},
	    {504, "Gateway Timeout"},
	    {505, "HTTP Version Not Supported"},
	};

	for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
		if (reasons[i].code == code)
			return reasons[i].phrase;
	}
	return "Unknown";
}

/* Append the Date header (RFC 9110, section 5.6.7) if wall_s is set. */
static void append_date(struct buf *b, int64_t wall_s)
{
	if (wall_s <= 0)
		return;
	buf_printf(b, "Date: ");
	http_date_append(b, wall_s);
	buf_printf(b, "\r\n");
}

bool http_status_forbids_body(unsigned code)
{
	return code == 204 || code == 304;
}

/* Return true if text is a valid header value (RFC 9110, section 5.5). A CR or LF would allow
 * response splitting. */
static bool is_valid_header_value(const char *text)
{
	for (; *text != '\0'; text++) {
		const unsigned char c = (unsigned char)*text;

		if ((c < 0x20 && c != '\t') || c == 0x7f)
			return false;
	}
	return true;
}

bool http_response_is_valid(const struct http_response *response)
{
	for (const struct http_field *f = response->headers; f != NULL && f->name != NULL; f++) {
		const struct http_text name = {f->name, strlen(f->name)};

		if (!http_text_is_token(&name) || !is_valid_header_value(f->value))
			return false;
	}
	return response->content_type == NULL || is_valid_header_value(response->content_type);
}

/* Append the headers that follow the framing header, and the empty line that ends them. */
static void append_headers(struct buf *b, const struct http_response *response, bool is_stream,
                           bool keep_alive)
{
	/* Health results and statistics are only valid momentarily, so proxies must not cache
	 * them. A proxy that compresses a stream delays its events (RFC 9111, 5.2.2.6). */
	buf_printf(b, "Cache-Control: no-store%s\r\n", is_stream ? ", no-transform" : "");
	if (response->request_id != NULL)
		buf_printf(b, "X-Request-Id: %s\r\n", response->request_id);
	for (const struct http_field *f = response->headers; f != NULL && f->name != NULL; f++)
		buf_printf(b, "%s: %s\r\n", f->name, f->value);
	buf_printf(b, "%s\r\n", keep_alive ? "" : "Connection: close\r\n");
}

static void append_status(struct buf *b, const struct http_response *response, const char *type)
{
	assert(response->code >= 200 && response->code <= 599);
	buf_printf(b, "HTTP/1.1 %u %s\r\n", response->code, http_reason_phrase(response->code));
	append_date(b, response->wall_s);
	if (type != NULL)
		buf_printf(b, "Content-Type: %s\r\n", type);
}

void http_encode_response(struct buf *b, const struct http_response *response, bool omit_body,
                          bool keep_alive)
{
	const bool bodiless = http_status_forbids_body(response->code);

	append_status(b, response, response->content_type);
	if (!bodiless)
		buf_printf(b, "Content-Length: %zu\r\n", response->len);
	append_headers(b, response, false, keep_alive);
	if (!omit_body && !bodiless)
		buf_bytes(b, response->body, response->len);
}

void http_encode_stream_head(struct buf *b, const struct http_response *response, bool chunked,
                             bool keep_alive)
{
	append_status(b, response,
	              response->content_type != NULL ? response->content_type
	                                             : "text/event-stream");
	if (chunked)
		buf_printf(b, "Transfer-Encoding: chunked\r\n");
	append_headers(b, response, true, keep_alive);
}

void http_encode_chunk(struct buf *b, const void *bytes, size_t len)
{
	buf_printf(b, "%zx\r\n", len);
	buf_bytes(b, bytes, len);
	buf_printf(b, "\r\n");
}
