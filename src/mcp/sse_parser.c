#include "mcp/sse_parser.h"

#include <string.h>

void event_reader_open(struct event_reader *r, size_t data_max)
{
	memset(r, 0, sizeof *r);
	r->retry_ms = -1;
	buf_init(&r->line, data_max);
	buf_init(&r->data, data_max);
}

void event_reader_close(struct event_reader *r)
{
	buf_close(&r->line);
	buf_close(&r->data);
}

void event_reader_restart(struct event_reader *r)
{
	buf_reset(&r->line);
	buf_reset(&r->data);
	memcpy(r->id, r->last, sizeof r->id);
	r->told = r->cut = false;
}

enum status event_reader_status(const struct event_reader *r)
{
	return buf_status(&r->line) != ST_OK ? buf_status(&r->line) : buf_status(&r->data);
}

static bool is_field(struct bytes_view line, const char *name, struct bytes_view *ret)
{
	const size_t len = strlen(name);

	if (line.len < len || memcmp(line.at, name, len) != 0 ||
	    (line.len > len && line.at[len] != ':'))
		return false;
	*ret = (struct bytes_view){line.at + line.len, 0};
	if (line.len > len)
		*ret = (struct bytes_view){line.at + len + 1, line.len - len - 1};
	if (ret->len > 0 && ret->at[0] == ' ') {
		ret->at++;
		ret->len--;
	}
	return true;
}

/* Parse a retry field. Values that are not all digits or exceed one day are ignored. */
static void take_retry(struct event_reader *r, struct bytes_view value)
{
	int64_t ms = 0;

	for (size_t i = 0; i < value.len; i++) {
		if (value.at[i] < '0' || value.at[i] > '9' || ms > EVENT_RETRY_MAX_MS)
			return;
		ms = ms * 10 + (value.at[i] - '0');
	}
	if (value.len > 0 && ms <= EVENT_RETRY_MAX_MS)
		r->retry_ms = ms;
}

static void take_field(struct event_reader *r, struct bytes_view line)
{
	struct bytes_view value;

	if (is_field(line, "data", &value)) {
		/* Join the data lines of an event with newlines, which are insignificant in
		 * JSON. */
		if (r->data.len > 0)
			buf_u8(&r->data, '\n');
		buf_bytes(&r->data, value.at, value.len);
	} else if (is_field(line, "id", &value) && memchr(value.at, 0, value.len) == NULL &&
	           value.len < sizeof r->id) {
		memcpy(r->id, value.at, value.len);
		r->id[value.len] = '\0';
	} else if (is_field(line, "retry", &value)) {
		take_retry(r, value);
	}
}

/* Read a line terminated by CR, LF or CRLF. If it is incomplete, buffer it and return false. */
static bool take_line(struct event_reader *r, struct cursor *from, struct bytes_view *ret)
{
	size_t n = 0;

	if (r->cut && from->left > 0 && from->at[0] == '\n') {
		from->at++;
		from->left--;
	}
	if (from->left > 0)
		r->cut = false;
	while (n < from->left && from->at[n] != '\n' && from->at[n] != '\r')
		n++;
	*ret = (struct bytes_view){from->at, n};
	if (n == from->left || r->line.len > 0) {
		buf_bytes(&r->line, from->at, n);
		*ret = buf_view(&r->line);
	}
	if (n == from->left) {
		from->left = 0;
		return false;
	}
	r->cut = from->at[n] == '\r';
	from->at += n + 1;
	from->left -= n + 1;
	return true;
}

bool event_reader_next(struct event_reader *r, struct cursor *from, struct bytes_view *ret)
{
	struct bytes_view line;

	if (r->told)
		buf_reset(&r->data);
	r->told = false;
	while (event_reader_status(r) == ST_OK && take_line(r, from, &line)) {
		const bool ends = line.len == 0;

		if (event_reader_status(r) != ST_OK)
			break;
		take_field(r, line);
		buf_reset(&r->line);
		if (!ends)
			continue;
		memcpy(r->last, r->id, sizeof r->last);
		if (r->data.len == 0)
			continue;
		r->told = true;
		*ret = buf_view(&r->data);
		return true;
	}
	return false;
}
