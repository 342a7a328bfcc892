#include "replication/store/command.h"

#include <string.h>

#include "replication/store/blob.h"

static enum status decode_origin_and_time(struct cursor *c, struct command_header *h)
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

static enum status decode_guards(struct cursor *c, struct command_header *h)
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
static enum status decode_retry(struct cursor *c, unsigned flags, struct command_header *h)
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
static enum status decode_upload(struct cursor *c, unsigned flags, struct command_header *h)
{
	if ((flags & FLAG_UPLOAD) == 0)
		return ST_OK;
	if (cursor_bytes(c, SESSION_ID_BYTES, &h->upload_id) != ST_OK)
		return ST_MALFORMED;
	return cursor_u64(c, &h->upload_checksum);
}

static enum status decode_lifetime(struct cursor *c, unsigned flags, struct lifetime *ret)
{
	uint8_t kind;

	if ((flags & FLAG_LIFETIME) == 0)
		return ST_OK;
	if (cursor_u8(c, &kind) != ST_OK || kind == LIFETIME_NONE || kind >= LIFETIME_KINDS ||
	    cursor_u64(c, &ret->value) != ST_OK || ret->value == 0)
		return ST_MALFORMED;
	if (kind != LIFETIME_EXPENDABLE && kind != LIFETIME_DISPOSABLE &&
	    ret->value > LIFETIME_MAX_MS)
		return ST_MALFORMED;
	ret->kind = (enum lifetime_kind)kind;
	return ST_OK;
}

static enum status decode_header(struct cursor *c, struct command_header *h)
{
	const unsigned both = FLAG_SEQUENCE | FLAG_REQUEST_ID;
	enum status st = decode_origin_and_time(c, h);
	uint8_t flags;

	if (st != ST_OK || cursor_u8(c, &flags) != ST_OK)
		return ST_MALFORMED;
	if ((flags & both) == both)
		return ST_MALFORMED;
	h->guards = flags & (GUARD_EPOCH | GUARD_PRINCIPAL | GUARD_LAST_EVENT);
	h->is_quiet = (flags & FLAG_QUIET) != 0;
	st = decode_guards(c, h);
	if (st == ST_OK)
		st = decode_retry(c, flags, h);
	if (st == ST_OK)
		st = decode_upload(c, flags, h);
	if (st == ST_OK)
		st = decode_lifetime(c, flags, &h->lifetime);
	if (st == ST_OK && (h->guards & GUARD_LAST_EVENT) != 0)
		st = cursor_u64(c, &h->last_event);
	return st;
}

static enum status decode_string(struct cursor *c, const uint8_t **ret, size_t *ret_len)
{
	uint32_t len;

	if (cursor_u32(c, &len) != ST_OK || cursor_bytes(c, len, ret) != ST_OK)
		return ST_MALFORMED;
	*ret_len = len;
	return ST_OK;
}

static enum status decode_create(struct cursor *c, struct command *cmd)
{
	struct session_attrs *a = &cmd->attrs;

	if (cursor_u64(c, &a->owner) != ST_OK || cursor_u64(c, &a->ttl_ms) != ST_OK ||
	    decode_string(c, &a->info, &a->info_len) != ST_OK ||
	    decode_string(c, &a->protocol, &a->protocol_len) != ST_OK ||
	    decode_string(c, &a->capabilities, &a->capabilities_len) != ST_OK)
		return ST_MALFORMED;
	return decode_string(c, &a->principal, &a->principal_len);
}

static enum status decode_key(struct cursor *c, struct command *cmd)
{
	struct command_key *key = &cmd->key;
	uint8_t conditional;
	uint16_t len;

	if (cursor_u8(c, &conditional) != ST_OK || conditional > 1)
		return ST_MALFORMED;
	key->conditional = conditional == 1;
	if (key->conditional && cursor_u64(c, &key->expected) != ST_OK)
		return ST_MALFORMED;
	if (cursor_u16(c, &len) != ST_OK || cursor_bytes(c, len, &key->bytes) != ST_OK)
		return ST_MALFORMED;
	key->len = len;
	return ST_OK;
}

static enum status decode_put(struct cursor *c, struct command *cmd)
{
	enum status st = decode_key(c, cmd);

	return st != ST_OK
	           ? st
	           : decode_string(c, &cmd->fields.strings[0].at, &cmd->fields.strings[0].len);
}

static enum status decode_list(struct cursor *c, struct command *cmd, size_t item_size)
{
	const uint8_t *items;
	uint32_t n;

	if (cursor_u32(c, &n) != ST_OK || n > c->left / item_size ||
	    cursor_bytes(c, n * item_size, &items) != ST_OK)
		return ST_MALFORMED;
	cmd->list = cursor_of(items, n * item_size);
	cmd->n = n;
	return ST_OK;
}

static enum status decode_touch(struct cursor *c, struct command *cmd)
{
	return decode_list(c, cmd, SESSION_ID_BYTES);
}

static enum status decode_expire(struct cursor *c, struct command *cmd)
{
	return decode_list(c, cmd, SESSION_ID_BYTES + 8 + 8);
}

/* Layout of the body of each command type, in wire order. */
static const struct {
	bool known;         /* the type is defined */
	bool has_id;        /* the body starts with an object ID */
	uint8_t numbers;    /* number of integer arguments */
	uint8_t strings;    /* number of string arguments */
	uint8_t blob_field; /* 1-based index of the string that may be uploaded; 0 if none */
	/* decodes the rest; optional */
	enum status (*body)(struct cursor *c, struct command *cmd);
} layouts[COMMAND_TYPES] = {
    [COMMAND_CREATE] = {true, true, 0, 0, 0, decode_create},
    [COMMAND_PUT] = {true, true, 0, 0, 1, decode_put},
    [COMMAND_DELETE] = {true, true, 0, 0, 0, NULL},
    [COMMAND_UNSET] = {true, true, 0, 0, 0, decode_key},
    [COMMAND_CLAIM] = {true, true, 1, 0, 0, NULL},
    [COMMAND_TOUCH] = {true, false, 0, 0, 0, decode_touch},
    [COMMAND_EXPIRE] = {true, false, 0, 0, 0, decode_expire},
    [COMMAND_CHECKPOINT] = {true, false, 0, 0, 0, NULL},
    [COMMAND_UPGRADE] = {true, false, 1, 0, 0, NULL},
    [COMMAND_LIMITS] = {true, false, 6, 0, 0, NULL},
    [COMMAND_APPEND] = {true, true, 2, 1, 1, NULL},
    [COMMAND_TRIM] = {true, true, 2, 0, 0, NULL},
    [COMMAND_CLOSE] = {true, true, 1, 0, 0, NULL},
    [COMMAND_UPLOAD] = {true, true, 2, 1, 0, NULL},
    [COMMAND_UPLOAD_DELETE] = {true, true, 0, 0, 0, NULL},
};

bool command_has_id(enum command_type type)
{
	return layouts[type].has_id;
}

void command_field_counts(enum command_type type, unsigned *ret_numbers, unsigned *ret_strings)
{
	*ret_numbers = layouts[type].numbers;
	*ret_strings = layouts[type].strings;
}

struct bytes_view *command_blob_field(struct command *cmd)
{
	const unsigned field = layouts[cmd->type].blob_field;

	return field == 0 ? NULL : &cmd->fields.strings[field - 1];
}

uint64_t command_value_checksum(const uint8_t *value, size_t len)
{
	return blob_compute_hash(value, len);
}

/* A command may refer to an upload only if its type allows one and it has no inline value. */
static bool upload_ref_is_valid(struct command *cmd)
{
	const struct bytes_view *value = command_blob_field(cmd);

	return cmd->head.upload_id == NULL || (value != NULL && value->len == 0);
}

static bool lifetime_is_valid(const struct command *cmd)
{
	const enum lifetime_kind kind = cmd->head.lifetime.kind;

	return kind == LIFETIME_NONE || cmd->type == COMMAND_APPEND ||
	       (cmd->type == COMMAND_PUT &&
	        (kind == LIFETIME_RENEWABLE || kind == LIFETIME_AT_LEAST));
}

static enum status decode_body(struct cursor *c, struct command *cmd)
{
	struct command_fields *f = &cmd->fields;
	unsigned i;

	for (i = 0; i < layouts[cmd->type].numbers; i++) {
		if (cursor_u64(c, &f->numbers[i]) != ST_OK)
			return ST_MALFORMED;
	}
	for (i = 0; i < layouts[cmd->type].strings; i++) {
		if (decode_string(c, &f->strings[i].at, &f->strings[i].len) != ST_OK)
			return ST_MALFORMED;
	}
	if (layouts[cmd->type].body != NULL && layouts[cmd->type].body(c, cmd) != ST_OK)
		return ST_MALFORMED;
	if ((cmd->head.guards & GUARD_LAST_EVENT) != 0 && cmd->type != COMMAND_APPEND)
		return ST_MALFORMED;
	return upload_ref_is_valid(cmd) && lifetime_is_valid(cmd) ? ST_OK : ST_MALFORMED;
}

static enum status decode_id(struct cursor *c, struct command *cmd)
{
	const uint8_t *id;

	if (!layouts[cmd->type].has_id)
		return ST_OK;
	if (cursor_bytes(c, SESSION_ID_BYTES, &id) != ST_OK)
		return ST_MALFORMED;
	memcpy(cmd->id.bytes, id, SESSION_ID_BYTES);
	return ST_OK;
}

enum status command_decode(const uint8_t *bytes, size_t len, struct command *ret,
                           struct parse_error *fault)
{
	struct cursor c = cursor_of(bytes, len);
	struct command cmd;
	uint8_t version;
	uint8_t type;
	enum status st;

	memset(&cmd, 0, sizeof cmd);
	if (len > COMMAND_MAX)
		return parse_error_set(fault, ST_MALFORMED, COMMAND_MAX, "command is too long");
	if (cursor_u8(&c, &version) != ST_OK || cursor_u8(&c, &type) != ST_OK)
		return parse_error_set(fault, ST_MALFORMED, 0, "missing command version or type");
	if (version != COMMAND_VERSION)
		return parse_error_set(fault, ST_UNSUPPORTED, 0, "unknown command version");
	if (type >= COMMAND_TYPES || !layouts[type].known)
		return parse_error_set(fault, ST_UNSUPPORTED, 1, "unknown command type");
	cmd.type = (enum command_type)type;
	st = decode_header(&c, &cmd.head);
	cmd.body = c;
	if (st == ST_OK)
		st = decode_id(&c, &cmd);
	if (st != ST_OK)
		return parse_error_set(fault, st, len - c.left, "bad command header");
	st = decode_body(&c, &cmd);
	if (st != ST_OK)
		return parse_error_set(fault, st, len - c.left, "bad command body");
	if (c.left != 0)
		return parse_error_set(fault, ST_MALFORMED, len - c.left,
		                       "trailing bytes after the command");
	*ret = cmd;
	return ST_OK;
}

enum status command_check(const uint8_t *bytes, size_t len, struct parse_error *fault)
{
	struct command cmd;

	return command_decode(bytes, len, &cmd, fault);
}

bool command_is_deferrable(const uint8_t *bytes, size_t len)
{
	struct parse_error fault;
	struct command cmd;

	return command_decode(bytes, len, &cmd, &fault) == ST_OK &&
	       cmd.head.lifetime.kind >= LIFETIME_EXPENDABLE;
}

bool command_is_quiet(const uint8_t *bytes, size_t len)
{
	struct parse_error fault;
	struct command cmd;

	return command_decode(bytes, len, &cmd, &fault) == ST_OK && cmd.head.is_quiet;
}

uint64_t command_upgrade_version(const uint8_t *bytes, size_t len)
{
	struct command cmd;
	struct parse_error fault;

	/* Check the type byte first to avoid decoding other commands. */
	if (len < 2 || bytes[0] != COMMAND_VERSION || bytes[1] != COMMAND_UPGRADE ||
	    command_decode(bytes, len, &cmd, &fault) != ST_OK)
		return 0;
	return cmd.fields.numbers[0];
}
