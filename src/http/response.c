#include "http/response.h"

#include <assert.h>
#include <string.h>

#include "http/head.h"

const char *http_reason(unsigned code)
{
	static const struct {
		unsigned code;
		const char *phrase;
	} reasons[] = {
	    {200, "OK"},
	    {201, "Created"},
	    {202, "Accepted"},
	    {204, "No Content"},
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

	for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
		if (reasons[i].code == code)
			return reasons[i].phrase;
	}
	return "Unknown";
}

/* Convert days since 1970-01-01 to a Gregorian date. The calculation uses 400-year eras and starts
 * years in March, so that the leap day comes last. */
static void date_of(int64_t days, int64_t *year, unsigned *month, unsigned *day)
{
	const int64_t shifted = days + 719468; /* days since 0000-03-01 */
	const unsigned of_era = (unsigned)(shifted % 146097);
	const unsigned year_of_era =
	    (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
	const unsigned of_year = of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
	const unsigned from_march = (5 * of_year + 2) / 153;

	*day = of_year - (153 * from_march + 2) / 5 + 1;
	*month = from_march < 10 ? from_march + 3 : from_march - 9;
	*year = year_of_era + shifted / 146097 * 400 + (*month <= 2);
}

/* Append the Date header (RFC 9110, section 5.6.7) if wall_s is set. */
static void put_date(struct buf *b, int64_t wall_s)
{
	static const char *const weekdays[] = {"Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"};
	static const char *const months[] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
	                                     "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
	const int64_t days = wall_s / 86400;
	const unsigned second = (unsigned)(wall_s % 86400);
	int64_t year;
	unsigned month;
	unsigned day;

	if (wall_s <= 0)
		return;
	date_of(days, &year, &month, &day);
	buf_printf(b, "Date: %s, %02u %s %lld %02u:%02u:%02u GMT\r\n", weekdays[days % 7], day,
	           months[month - 1], (long long)year, second / 3600, second / 60 % 60,
	           second % 60);
}

bool http_is_bodiless(unsigned code)
{
	return code == 204 || code == 304;
}

/* Return true if text is a valid header value (RFC 9110, section 5.5). A CR or LF would allow
 * response splitting. */
static bool is_value(const char *text)
{
	for (; *text != '\0'; text++) {
		const unsigned char c = (unsigned char)*text;

		if ((c < 0x20 && c != '\t') || c == 0x7f)
			return false;
	}
	return true;
}

bool http_answer_is_sound(const struct http_answer *a)
{
	for (const struct http_field *f = a->fields; f != NULL && f->name != NULL; f++) {
		const struct http_text name = {f->name, strlen(f->name)};

		if (!http_text_is_token(&name) || !is_value(f->value))
			return false;
	}
	return a->type == NULL || is_value(a->type);
}

/* Append the headers that follow the framing header, and the empty line that ends them. */
static void put_fields(struct buf *b, const struct http_answer *a, bool keep_alive)
{
	/* Health results and statistics are only valid momentarily, so proxies must not cache
	 * them. */
	buf_printf(b, "Cache-Control: no-store\r\n");
	for (const struct http_field *f = a->fields; f != NULL && f->name != NULL; f++)
		buf_printf(b, "%s: %s\r\n", f->name, f->value);
	buf_printf(b, "%s\r\n", keep_alive ? "" : "Connection: close\r\n");
}

static void put_status(struct buf *b, const struct http_answer *a, const char *type)
{
	assert(a->code >= 200 && a->code <= 599);
	buf_printf(b, "HTTP/1.1 %u %s\r\n", a->code, http_reason(a->code));
	put_date(b, a->wall_s);
	if (type != NULL)
		buf_printf(b, "Content-Type: %s\r\n", type);
}

void http_answer_put(struct buf *b, const struct http_answer *a, bool bare, bool keep_alive)
{
	const bool bodiless = http_is_bodiless(a->code);

	put_status(b, a, a->type);
	if (!bodiless)
		buf_printf(b, "Content-Length: %zu\r\n", a->len);
	put_fields(b, a, keep_alive);
	if (!bare && !bodiless)
		buf_bytes(b, a->body, a->len);
}

void http_stream_put(struct buf *b, const struct http_answer *a, bool chunked, bool keep_alive)
{
	put_status(b, a, a->type != NULL ? a->type : "text/event-stream");
	if (chunked)
		buf_printf(b, "Transfer-Encoding: chunked\r\n");
	put_fields(b, a, keep_alive);
}

void http_chunk_put(struct buf *b, const void *bytes, size_t len)
{
	buf_printf(b, "%zx\r\n", len);
	buf_bytes(b, bytes, len);
	buf_printf(b, "\r\n");
}
