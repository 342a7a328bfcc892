#include "gateway/call/forwarded.h"

#include <string.h>

#include "mcp/protocol.h"

/* Set in the version byte if a revision follows the other fields. */
enum { HAS_REVISION = 0x80 };

void forwarded_header_encode(struct buf *b, const struct forwarded_message *f)
{
	buf_u8(b, (uint8_t)f->type);
	buf_u8(b, f->type == FORWARD_GONE ? f->stalled_s : f->flags);
	buf_u64(b, f->relay);
	buf_bytes(b, f->session, sizeof f->session);
	buf_u32(b, f->stream);
	if (f->type == FORWARD_RESPONSE || f->type == FORWARD_EARLY)
		buf_u64(b, f->event);
	if (f->type != FORWARD_REQUEST)
		return;
	buf_u64(b, f->epoch);
	buf_u32(b, f->claims);
	buf_bytes(b, f->begin_id, sizeof f->begin_id);
	buf_u64(b, f->begin_after);
	buf_u64(b, f->principal);
	buf_u8(b, (uint8_t)(f->version | (f->revision != 0 ? HAS_REVISION : 0)));
	buf_u8(b, f->capabilities);
	buf_u8(b, f->log_level);
	if (f->revision != 0)
		buf_u64(b, f->revision);
}

static bool read_id(struct cursor *c, uint8_t ret[FORWARD_ID_BYTES])
{
	const uint8_t *id;

	if (cursor_bytes(c, FORWARD_ID_BYTES, &id) != ST_OK)
		return false;
	memcpy(ret, id, FORWARD_ID_BYTES);
	return true;
}

static bool read_revision(struct cursor *c, struct forwarded_message *f)
{
	if (f->version < HAS_REVISION)
		return true;
	f->version -= HAS_REVISION;
	return cursor_u64(c, &f->revision) == ST_OK && f->revision != 0;
}

static bool read_request_fields(struct cursor *c, struct forwarded_message *f)
{
	return cursor_u64(c, &f->epoch) == ST_OK && cursor_u32(c, &f->claims) == ST_OK &&
	       read_id(c, f->begin_id) && cursor_u64(c, &f->begin_after) == ST_OK &&
	       cursor_u64(c, &f->principal) == ST_OK && cursor_u8(c, &f->version) == ST_OK &&
	       cursor_u8(c, &f->capabilities) == ST_OK && cursor_u8(c, &f->log_level) == ST_OK &&
	       read_revision(c, f) && f->version <= MCP_2026_07_28;
}

static bool read_type_fields(struct cursor *c, struct forwarded_message *f)
{
	switch (f->type) {
	case FORWARD_REQUEST:
		return read_request_fields(c, f);
	case FORWARD_RESPONSE:
	case FORWARD_EARLY:
		return cursor_u64(c, &f->event) == ST_OK;
	case FORWARD_GONE:
		f->stalled_s = f->flags;
		f->flags = 0;
		return true;
	default:
		return peer_message_handler(f->type) == PEER_HANDLER_CALL;
	}
}

enum status forwarded_message_decode(struct bytes_view bytes, struct forwarded_message *ret)
{
	struct cursor c = cursor_of(bytes.at, bytes.len);
	struct forwarded_message f = {.flags = 0};
	uint8_t type;

	if (cursor_u8(&c, &type) != ST_OK || cursor_u8(&c, &f.flags) != ST_OK ||
	    cursor_u64(&c, &f.relay) != ST_OK || !read_id(&c, f.session) ||
	    cursor_u32(&c, &f.stream) != ST_OK)
		return ST_MALFORMED;
	f.type = (enum peer_message_type)type;
	if (!read_type_fields(&c, &f))
		return ST_MALFORMED;
	f.payload = (struct bytes_view){c.at, c.left};
	*ret = f;
	return ST_OK;
}
