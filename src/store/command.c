#include "store/command.h"

#include <string.h>

#include "store/blob.h"

static enum status decode_stamps(struct cursor *c, struct command_head *h)
{
	uint64_t now_ms;
	uint64_t wall_ms;

	if (cursor_u64(c, &h->origin.id) != ST_OK || cursor_u64(c, &h->origin.seq) != ST_OK ||
	    cursor_u64(c, &now_ms) != ST_OK || cursor_u64(c, &wall_ms) != ST_OK ||
	    now_ms > INT64_MAX || wall_ms > INT64_MAX)
		return ST_MALFORMED;
	h->now_ms = (int64_t)now_ms;
	h->wall_ms = (int64_t)wall_ms;
	return ST_OK;
}

static enum status decode_guards(struct cursor *c, struct command_head *h)
{
	uint16_t len;

	if ((h->guards & GUARD_EPOCH) != 0 && cursor_u64(c, &h->epoch) != ST_OK)
		return ST_MALFORMED;
	if ((h->guards & GUARD_PRINCIPAL) == 0)
		return ST_OK;
	if (cursor_u16(c, &len) != ST_OK || cursor_bytes(c, len, &h->principal) != ST_OK)
		return ST_MALFORMED;
	h->principal_len = len;
	return ST_OK;
}

/* Decode the sequence number or request ID that identifies a client retry. */
static enum status decode_retry(struct cursor *c, unsigned flags, struct command_head *h)
{
	uint8_t len;

	if ((flags & FLAG_SEQUENCE) != 0)
		return cursor_u64(c, &h->sequence) == ST_OK && h->sequence != 0 ? ST_OK
		                                                                : ST_MALFORMED;
	if ((flags & FLAG_REQUEST_ID) == 0)
		return ST_OK;
	if (cursor_u8(c, &len) != ST_OK || len == 0 || len > REQUEST_ID_MAX ||
	    cursor_bytes(c, len, &h->request_id) != ST_OK)
		return ST_MALFORMED;
	h->request_id_len = len;
	return ST_OK;
}

/* Decode the ID and checksum of the upload that holds the command's value, if any. */
static enum status decode_upload(struct cursor *c, unsigned flags, struct command_head *h)
{
	if ((flags & FLAG_UPLOAD) == 0)
		return ST_OK;
	if (cursor_bytes(c, SESSION_ID_BYTES, &h->upload) != ST_OK)
		return ST_MALFORMED;
	return cursor_u64(c, &h->upload_sum);
}

static enum status decode_head(struct cursor *c, struct command_head *h)
{
	const unsigned both = FLAG_SEQUENCE | FLAG_REQUEST_ID;
	enum status st = decode_stamps(c, h);
	uint8_t flags;

	if (st != ST_OK || cursor_u8(c, &flags) != ST_OK)
		return ST_MALFORMED;
	if ((flags & ~(GUARD_EPOCH | GUARD_PRINCIPAL | both | FLAG_UPLOAD)) != 0)
		return ST_UNSUPPORTED;
	if ((flags & both) == both)
		return ST_MALFORMED;
	h->guards = flags & (GUARD_EPOCH | GUARD_PRINCIPAL);
	st = decode_guards(c, h);
	if (st == ST_OK)
		st = decode_retry(c, flags, h);
	return st != ST_OK ? st : decode_upload(c, flags, h);
}

static enum status decode_text(struct cursor *c, const uint8_t **ret, size_t *ret_len)
{
	uint32_t len;

	if (cursor_u32(c, &len) != ST_OK || cursor_bytes(c, len, ret) != ST_OK)
		return ST_MALFORMED;
	*ret_len = len;
	return ST_OK;
}

static enum status body_create(struct cursor *c, struct command *cmd)
{
	struct session_attrs *a = &cmd->attrs;

	if (cursor_u64(c, &a->owner) != ST_OK || cursor_u64(c, &a->ttl_ms) != ST_OK ||
	    decode_text(c, &a->info, &a->info_len) != ST_OK ||
	    decode_text(c, &a->protocol, &a->protocol_len) != ST_OK ||
	    decode_text(c, &a->capabilities, &a->capabilities_len) != ST_OK)
		return ST_MALFORMED;
	return decode_text(c, &a->principal, &a->principal_len);
}

static enum status decode_key(struct cursor *c, struct command *cmd)
{
	struct command_key *key = &cmd->key;
	uint8_t checked;
	uint16_t len;

	if (cursor_u8(c, &checked) != ST_OK || checked > 1)
		return ST_MALFORMED;
	key->checked = checked == 1;
	if (key->checked && cursor_u64(c, &key->expected) != ST_OK)
		return ST_MALFORMED;
	if (cursor_u16(c, &len) != ST_OK || cursor_bytes(c, len, &key->bytes) != ST_OK)
		return ST_MALFORMED;
	key->len = len;
	return ST_OK;
}

static enum status body_put(struct cursor *c, struct command *cmd)
{
	enum status st = decode_key(c, cmd);

	return st != ST_OK ? st
	                   : decode_text(c, &cmd->fields.texts[0].at, &cmd->fields.texts[0].len);
}

static enum status decode_list(struct cursor *c, struct command *cmd, size_t item)
{
	const uint8_t *items;
	uint32_t n;

	if (cursor_u32(c, &n) != ST_OK || n > c->left / item ||
	    cursor_bytes(c, n * item, &items) != ST_OK)
		return ST_MALFORMED;
	cmd->list = cursor_of(items, n * item);
	cmd->n = n;
	return ST_OK;
}

static enum status body_touch(struct cursor *c, struct command *cmd)
{
	return decode_list(c, cmd, SESSION_ID_BYTES);
}

static enum status body_expire(struct cursor *c, struct command *cmd)
{
	return decode_list(c, cmd, SESSION_ID_BYTES + 8 + 8);
}

/* Layout of the body of each command type, in wire order. */
static const struct {
	bool known;      /* the type is defined */
	bool has_id;     /* the body starts with an object ID */
	uint8_t numbers; /* number of integer arguments */
	uint8_t texts;   /* number of string arguments */
	uint8_t large;   /* 1-based index of the string that may be uploaded; 0 if none */
	/* decodes the rest; optional */
	enum status (*body)(struct cursor *c, struct command *cmd);
} shapes[COMMAND_TYPES] = {
    [COMMAND_CREATE] = {true, true, 0, 0, 0, body_create},
    [COMMAND_PUT] = {true, true, 0, 0, 1, body_put},
    [COMMAND_DELETE] = {true, true, 0, 0, 0, NULL},
    [COMMAND_UNSET] = {true, true, 0, 0, 0, decode_key},
    [COMMAND_CLAIM] = {true, true, 1, 0, 0, NULL},
    [COMMAND_TOUCH] = {true, false, 0, 0, 0, body_touch},
    [COMMAND_EXPIRE] = {true, false, 0, 0, 0, body_expire},
    [COMMAND_MARK] = {true, false, 0, 0, 0, NULL},
    [COMMAND_UPGRADE] = {true, false, 1, 0, 0, NULL},
    [COMMAND_LIMITS] = {true, false, 5, 0, 0, NULL},
    [COMMAND_APPEND] = {true, true, 2, 1, 1, NULL},
    [COMMAND_TRIM] = {true, true, 2, 0, 0, NULL},
    [COMMAND_CLOSE] = {true, true, 1, 0, 0, NULL},
    [COMMAND_UPLOAD] = {true, true, 2, 1, 0, NULL},
    [COMMAND_UPLOAD_DELETE] = {true, true, 0, 0, 0, NULL},
};

bool command_has_id(enum command_type type)
{
	return shapes[type].has_id;
}

void command_shape(enum command_type type, unsigned *ret_numbers, unsigned *ret_texts)
{
	*ret_numbers = shapes[type].numbers;
	*ret_texts = shapes[type].texts;
}

struct bytes_view *command_large_text(struct command *cmd)
{
	const unsigned large = shapes[cmd->type].large;

	return large == 0 ? NULL : &cmd->fields.texts[large - 1];
}

uint64_t command_text_sum(const uint8_t *text, size_t len)
{
	return large_sum(text, len);
}

/* A command may refer to an upload only if its type allows one and it has no inline value. */
static bool names_its_text(struct command *cmd)
{
	const struct bytes_view *text = command_large_text(cmd);

	return cmd->head.upload == NULL || (text != NULL && text->len == 0);
}

static enum status decode_body(struct cursor *c, struct command *cmd)
{
	struct command_fields *f = &cmd->fields;
	unsigned i;

	for (i = 0; i < shapes[cmd->type].numbers; i++) {
		if (cursor_u64(c, &f->numbers[i]) != ST_OK)
			return ST_MALFORMED;
	}
	for (i = 0; i < shapes[cmd->type].texts; i++) {
		if (decode_text(c, &f->texts[i].at, &f->texts[i].len) != ST_OK)
			return ST_MALFORMED;
	}
	if (shapes[cmd->type].body != NULL && shapes[cmd->type].body(c, cmd) != ST_OK)
		return ST_MALFORMED;
	return names_its_text(cmd) ? ST_OK : ST_MALFORMED;
}

static enum status decode_id(struct cursor *c, struct command *cmd)
{
	const uint8_t *id;

	if (!shapes[cmd->type].has_id)
		return ST_OK;
	if (cursor_bytes(c, SESSION_ID_BYTES, &id) != ST_OK)
		return ST_MALFORMED;
	memcpy(cmd->id.bytes, id, SESSION_ID_BYTES);
	return ST_OK;
}

static enum status command_fault(struct fault *fault, enum status st, size_t at, const char *what)
{
	fault->st = st;
	fault->at = at;
	fault->what = what;
	return st;
}

enum status command_decode(const uint8_t *bytes, size_t len, struct command *ret,
                           struct fault *fault)
{
	struct cursor c = cursor_of(bytes, len);
	struct command cmd;
	uint8_t version;
	uint8_t type;
	enum status st;

	memset(&cmd, 0, sizeof cmd);
	if (len > COMMAND_MAX)
		return command_fault(fault, ST_MALFORMED, COMMAND_MAX, "longer than any command");
	if (cursor_u8(&c, &version) != ST_OK || cursor_u8(&c, &type) != ST_OK)
		return command_fault(fault, ST_MALFORMED, 0, "no version and type");
	if (version != COMMAND_VERSION)
		return command_fault(fault, ST_UNSUPPORTED, 0, "unknown command version");
	if (type >= COMMAND_TYPES || !shapes[type].known)
		return command_fault(fault, ST_UNSUPPORTED, 1, "unknown command type");
	cmd.type = (enum command_type)type;
	st = decode_head(&c, &cmd.head);
	cmd.body = c;
	if (st == ST_OK)
		st = decode_id(&c, &cmd);
	if (st != ST_OK)
		return command_fault(fault, st, len - c.left, "bad command head");
	st = decode_body(&c, &cmd);
	if (st != ST_OK)
		return command_fault(fault, st, len - c.left, "bad command body");
	if (c.left != 0)
		return command_fault(fault, ST_MALFORMED, len - c.left, "bytes after the command");
	*ret = cmd;
	return ST_OK;
}

enum status command_check(const uint8_t *bytes, size_t len, struct fault *fault)
{
	struct command cmd;

	return command_decode(bytes, len, &cmd, fault);
}

uint64_t command_upgrades_to(const uint8_t *bytes, size_t len)
{
	struct command cmd;
	struct fault fault;

	/* Check the type byte first to avoid decoding other commands. */
	if (len < 2 || bytes[0] != COMMAND_VERSION || bytes[1] != COMMAND_UPGRADE ||
	    command_decode(bytes, len, &cmd, &fault) != ST_OK)
		return 0;
	return cmd.fields.numbers[0];
}
