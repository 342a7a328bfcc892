#include "mcp/outline.h"

#include <string.h>

#include "lib/base/json_scan.h"
#include "mcp/payload.h"

static void finish_member(struct rpc_outline *o)
{
	struct json_scanner s = json_scanner_of((struct bytes_view){o->member, o->member_len});
	struct bytes_view key;

	o->member_len = 0;
	s.opened = true;
	if (!json_scan_next_member(&s, &key))
		return;
	o->has_version |= json_string_equals(key, "jsonrpc");
	o->has_method |= json_string_equals(key, "method");
	o->has_outcome |= json_string_equals(key, "result") || json_string_equals(key, "error");
	if (o->id_len == 0 && json_string_equals(key, "id")) {
		o->id_len = (size_t)(s.end - s.at);
		memcpy(o->id, s.at, o->id_len);
	}
}

static void keep_byte(struct rpc_outline *o, uint8_t c)
{
	if (o->depth == 1 && o->member_len < sizeof o->member)
		o->member[o->member_len++] = c;
}

static void feed_structural_byte(struct rpc_outline *o, uint8_t c)
{
	if (o->depth == 0 && c != '{') {
		o->has_prefix = true;
	} else if (c == '{' || c == '[') {
		o->depth++;
	} else if (c == '}' || c == ']') {
		o->closed = --o->depth == 0;
	} else if (c == ',' && o->depth == 1) {
		finish_member(o);
	} else {
		o->in_string = c == '"';
		keep_byte(o, c);
	}
}

void rpc_outline_feed(struct rpc_outline *o, struct bytes_view text)
{
	for (size_t i = 0; i < text.len && !o->closed; i++) {
		const uint8_t c = text.at[i];

		if (o->in_string) {
			o->in_string = o->escaped || c != '"';
			o->escaped = !o->escaped && c == '\\';
			keep_byte(o, c);
		} else if (c > ' ') {
			feed_structural_byte(o, c);
		}
	}
}

json_t *rpc_outline_finish(struct rpc_outline *o)
{
	finish_member(o);
	return payload_parse((struct bytes_view){o->id, o->id_len},
	                     &(struct payload_shape){.mode = PAYLOAD_EXACT}, SIZE_MAX, NULL);
}
