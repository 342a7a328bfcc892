#include "upstream/provider/erlang_result.h"

#include <stdio.h>
#include <string.h>

#include "erlang/term/term.h"
#include "erlang/term/term_json.h"
#include "lib/base/json_text.h"
#include "lib/base/utf8.h"
#include "mcp/jsonrpc.h"
#include "upstream/provider/result.h"

enum { PRINTED_DEPTH = 30, PRINTED_MAX = 64 << 10 }; /* limits that keep terms readable */

/* Append t as UTF-8, like unicode:characters_to_binary/1. Returns false if t is not chardata. */
/* NOLINTNEXTLINE(misc-no-recursion): recursion is bounded by TERM_DEPTH_MAX */
static bool append_chardata(struct buf *b, const struct term *t)
{
	uint8_t bytes[4];

	for (; term_type(t) == TERM_CONS; t = term_tail(t)) {
		const struct term *item = term_head(t);

		if (term_type(item) == TERM_INT && utf8_is_code_point(term_int_value(item)))
			buf_bytes(b, bytes, utf8_write(bytes, (uint32_t)term_int_value(item)));
		else if (!append_chardata(b, item))
			return false;
	}
	if (term_type(t) != TERM_BINARY || term_bit_size(t) % 8 != 0)
		return term_type(t) == TERM_NIL;
	buf_bytes(b, term_binary_bytes(t).base, term_binary_bytes(t).len);
	return true;
}

/* Append t as text if it is chardata, otherwise as the Erlang shell prints it. */
static void append_term(struct buf *b, const struct term *t)
{
	const struct term_print_options options = {
	    .unicode = true, .column = 1, .depth = PRINTED_DEPTH};
	const size_t saved_len = b->len;

	if (append_chardata(b, t))
		return;
	b->len = saved_len;
	term_print_with(b, t, &options);
}

void erlang_format_reason(const struct term *reason, char out[ERLANG_ERROR_MAX])
{
	struct buf b = buf_with_limit(PRINTED_MAX);

	append_term(&b, reason);
	(void)snprintf(out, ERLANG_ERROR_MAX, "%s",
	               buf_text(&b) == NULL ? "error reason is too long to display" : buf_text(&b));
	buf_close(&b);
	for (char *at = out; (at = strpbrk(at, "\r\n")) != NULL;)
		*at = ' ';
}

static bool contains_only_objects(const json_t *list)
{
	const json_t *item;
	size_t i;

	json_array_foreach (list, i, item) {
		if (!json_is_object(item))
			return false;
	}
	return true;
}

static bool append_json(const struct term *value, enum catalog_kind kind, struct buf *output)
{
	json_auto_t *j = term_to_json(value);

	if (json_is_array(j) && contains_only_objects(j))
		j = json_pack("{s:o}", provider_result_keys[kind], j);
	if (j == NULL)
		return false;
	rpc_put_value(output, j);
	return true;
}

bool erlang_format_result(const struct term *value, enum catalog_kind kind, struct buf *output,
                          char error[ERLANG_ERROR_MAX])
{
	const enum term_type type = term_type(value);

	if (type == TERM_TUPLE && term_tuple_size(value) == 2 &&
	    term_is_atom(term_element(value, 0), "error")) {
		erlang_format_reason(term_element(value, 1), error);
		return false;
	}
	if (term_contains_big(value)) {
		(void)snprintf(error, ERLANG_ERROR_MAX,
		               "the result has an integer that does not fit in 64 bits, with a "
		               "sign: return it as a binary");
		return false;
	}
	if (type != TERM_MAP && type != TERM_CONS) {
		append_term(output, value);
		return true;
	}
	if (type == TERM_CONS && append_chardata(output, value))
		return true;
	buf_reset(output);
	if (append_json(value, kind, output))
		return true;
	(void)snprintf(error, ERLANG_ERROR_MAX,
	               "cannot convert the result to JSON: use maps, lists, numbers, atoms and "
	               "UTF-8 binaries");
	return false;
}

json_t *erlang_log_to_json(const struct term *message)
{
	json_t *j = term_type(message) == TERM_CONS ? NULL : term_to_json(message);
	AUTO_BUF b = buf_with_limit(PRINTED_MAX);

	if (j != NULL)
		return j;
	append_term(&b, message);
	if (buf_text(&b) != NULL)
		j = json_text(buf_text(&b));
	return j;
}
