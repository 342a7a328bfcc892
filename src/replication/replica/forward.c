#include "replication/replica/forward.h"

#include "lib/base/cursor.h"
#include "replication/cluster/cluster.h"

enum { FORWARD_VERSION = 1 };

void forward_encode(const struct forward_message *f, struct buf *b)
{
	buf_u8(b, FORWARD_VERSION);
	buf_u8(b, (uint8_t)f->type);
	buf_u64(b, f->request_id);
	switch (f->type) {
	case FORWARD_WRITE:
	case FORWARD_MEMBERSHIP:
	case FORWARD_PRESENCE:
		buf_bytes(b, f->bytes, f->len);
		break;
	case FORWARD_READ:
		break;
	case FORWARD_WRITE_REPLY:
	case FORWARD_MEMBERSHIP_REPLY:
		buf_u8(b, (uint8_t)f->st);
		buf_u64(b, f->index);
		buf_bytes(b, f->bytes, f->len);
		break;
	case FORWARD_READ_REPLY:
		buf_u8(b, (uint8_t)f->st);
		buf_u64(b, f->index);
		break;
	}
}

static enum status decode_reply_header(struct cursor *c, struct forward_message *f)
{
	uint8_t st;

	if (cursor_u8(c, &st) != ST_OK || st >= ST_COUNT || cursor_u64(c, &f->index) != ST_OK)
		return ST_MALFORMED;
	f->st = (enum status)st;
	return ST_OK;
}

enum status forward_decode(const uint8_t *bytes, size_t len, struct forward_message *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct forward_message f = {0};
	uint8_t version;
	uint8_t type;
	enum status st = ST_OK;

	if (cursor_u8(&c, &version) != ST_OK)
		return ST_MALFORMED;
	if (version != FORWARD_VERSION)
		return ST_UNSUPPORTED;
	if (cursor_u8(&c, &type) != ST_OK || cursor_u64(&c, &f.request_id) != ST_OK)
		return ST_MALFORMED;
	if (type < FORWARD_WRITE || type > FORWARD_PRESENCE)
		return ST_MALFORMED;
	f.type = (enum forward_type)type;
	if (f.type == FORWARD_WRITE_REPLY || f.type == FORWARD_READ_REPLY ||
	    f.type == FORWARD_MEMBERSHIP_REPLY)
		st = decode_reply_header(&c, &f);
	if (st != ST_OK)
		return st;
	if ((f.type == FORWARD_READ || f.type == FORWARD_READ_REPLY) && c.left != 0)
		return ST_MALFORMED;
	f.bytes = c.at;
	f.len = c.left;
	*ret = f;
	return ST_OK;
}

void forward_encode_membership(struct buf *b, const struct membership_command *command)
{
	buf_u8(b, (uint8_t)command->type);
	buf_u8(b, (uint8_t)command->kind);
	buf_text16(b, command->subject);
	buf_text16(b, command->other);
}

enum status forward_decode_membership(const uint8_t *bytes, size_t len,
                                      struct membership_command *ret)
{
	struct cursor c = cursor_of(bytes, len);
	struct membership_command command;
	uint8_t type;
	uint8_t kind;

	if (cursor_u8(&c, &type) != ST_OK || type > MEMBERSHIP_CMD_TRANSFER ||
	    cursor_u8(&c, &kind) != ST_OK || kind >= PLAN_KIND_COUNT ||
	    cursor_text16(&c, command.subject, sizeof command.subject) != ST_OK ||
	    cursor_text16(&c, command.other, sizeof command.other) != ST_OK || c.left != 0)
		return ST_MALFORMED;
	command.type = (enum membership_command_type)type;
	command.kind = (enum plan_kind)kind;
	*ret = command;
	return ST_OK;
}
