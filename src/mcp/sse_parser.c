#include "mcp/sse_parser.h"

#include <string.h>
#include <sys/param.h>

void sse_parser_init(struct sse_parser *parser, size_t data_max)
{
	memset(parser, 0, sizeof *parser);
	parser->retry_ms = -1;
	buf_init(&parser->last_id, SSE_PARSER_ID_MAX);
	buf_init(&parser->id, SSE_PARSER_ID_MAX);
	buf_init(&parser->line, data_max);
	buf_init(&parser->data, data_max);
}

void sse_parser_close(struct sse_parser *parser)
{
	buf_close(&parser->last_id);
	buf_close(&parser->id);
	buf_close(&parser->line);
	buf_close(&parser->data);
}

/* Empty a buffer, and free it if it is large, because a stream can stay open for days. */
static void clear_buffer(struct buf *b)
{
	enum { KEEP_MAX = 4096 };
	const size_t max = b->max;

	buf_reset(b);
	if (b->cap <= KEEP_MAX)
		return;
	buf_close(b);
	buf_init(b, max);
}

void sse_parser_restart(struct sse_parser *parser)
{
	clear_buffer(&parser->line);
	clear_buffer(&parser->data);
	parser->has_id = parser->has_data = parser->has_line = false;
	parser->dispatched = parser->after_cr = false;
}

const char *sse_parser_last_id(const struct sse_parser *parser)
{
	if (buf_status(&parser->last_id) != ST_OK)
		return NULL;
	return parser->last_id.len == 0 ? "" : (const char *)parser->last_id.base;
}

void sse_parser_forget_id(struct sse_parser *parser)
{
	clear_buffer(&parser->last_id);
}

enum status sse_parser_status(const struct sse_parser *parser)
{
	return buf_status(&parser->line) != ST_OK ? buf_status(&parser->line)
	                                          : buf_status(&parser->data);
}

static bool match_field(struct bytes_view line, const char *name, struct bytes_view *ret)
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

/* Parse a retry field. A value that is not all digits is ignored. */
static void parse_retry(struct sse_parser *parser, struct bytes_view value)
{
	int64_t ms = 0;

	for (size_t i = 0; i < value.len; i++) {
		if (value.at[i] < '0' || value.at[i] > '9')
			return;
		ms = MIN(ms * 10 + (value.at[i] - '0'), SSE_RETRY_MAX_MS);
	}
	if (value.len > 0)
		parser->retry_ms = ms;
}

static void parse_field(struct sse_parser *parser, struct bytes_view line)
{
	struct bytes_view value;

	if (match_field(line, "data", &value)) {
		if (parser->has_data)
			buf_u8(&parser->data, '\n');
		buf_bytes(&parser->data, value.at, value.len);
		parser->has_data = true;
	} else if (match_field(line, "id", &value) && memchr(value.at, 0, value.len) == NULL) {
		clear_buffer(&parser->id);
		buf_bytes(&parser->id, value.at, value.len);
		(void)buf_text(&parser->id); /* terminates it */
		parser->has_id = true;
	} else if (match_field(line, "retry", &value)) {
		parse_retry(parser, value);
	}
}

/* Read a line terminated by CR, LF or CRLF. If it is incomplete, buffer it and return false. */
static bool read_line(struct sse_parser *parser, struct cursor *input, struct bytes_view *ret)
{
	size_t n = 0;

	if (input->left == 0)
		return false;
	if (parser->after_cr && input->at[0] == '\n') {
		input->at++;
		input->left--;
	}
	parser->after_cr = false;
	while (n < input->left && input->at[n] != '\n' && input->at[n] != '\r')
		n++;
	*ret = (struct bytes_view){input->at, n};
	if (n == input->left || parser->line.len > 0) {
		buf_bytes(&parser->line, input->at, n);
		*ret = buf_view(&parser->line);
	}
	if (n == input->left) {
		input->left = 0;
		return false;
	}
	parser->after_cr = input->at[n] == '\r';
	input->at += n + 1;
	input->left -= n + 1;
	return true;
}

static struct bytes_view skip_byte_order_mark(struct bytes_view line)
{
	enum { MARK_LEN = 3 };

	if (line.len < MARK_LEN || memcmp(line.at, "\xef\xbb\xbf", MARK_LEN) != 0)
		return line;
	return (struct bytes_view){line.at + MARK_LEN, line.len - MARK_LEN};
}

static void end_event(struct sse_parser *parser)
{
	if (parser->has_id) {
		const struct buf earlier = parser->last_id;

		parser->last_id = parser->id;
		parser->id = earlier;
	}
	parser->has_id = parser->has_data = false;
}

bool sse_parser_next(struct sse_parser *parser, struct cursor *input, struct bytes_view *ret)
{
	struct bytes_view line;

	if (parser->dispatched)
		clear_buffer(&parser->data);
	parser->dispatched = false;
	while (sse_parser_status(parser) == ST_OK && read_line(parser, input, &line)) {
		if (sse_parser_status(parser) != ST_OK)
			break;
		if (!parser->has_line)
			line = skip_byte_order_mark(line);
		parser->has_line = true;
		parse_field(parser, line);
		clear_buffer(&parser->line);
		if (line.len > 0)
			continue;
		end_event(parser);
		if (parser->data.len == 0)
			continue;
		parser->dispatched = true;
		*ret = buf_view(&parser->data);
		return true;
	}
	return false;
}
