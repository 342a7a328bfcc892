#include "sim/workloads/op.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/prng.h"
#include "replication/store/limits.h"

/* Field index for commands that do not carry the operation's value. */
enum { NO_VALUE_FIELD = COMMAND_STRINGS };

static const struct {
	const char *name;
	bool reads;
	enum command_type type; /* set for commands built by encode_fields() */
	unsigned text;          /* index of the string field that carries the value */
} kinds[OP_KINDS] = {
    [OP_CREATE] = {.name = "create"},
    [OP_PUT] = {.name = "put"},
    [OP_READ] = {.name = "get", .reads = true},
    [OP_DELETE] = {.name = "delete"},
    [OP_COUNT] = {.name = "count", .reads = true},
    [OP_OPEN] = {.name = "open"},
    [OP_USE] = {.name = "use", .reads = true},
    [OP_CLAIM] = {.name = "claim"},
    [OP_END] = {.name = "end"},
    [OP_APPEND] = {"append", false, COMMAND_APPEND, 0},
    [OP_TRIM] = {"trim", false, COMMAND_TRIM, NO_VALUE_FIELD},
    [OP_REPLAY] = {.name = "replay", .reads = true},
    [OP_CAS_CREATE] = {.name = "mint"},
    [OP_CAS_SET] = {.name = "set"},
    [OP_CAS_GET] = {.name = "show", .reads = true},
    [OP_CAS_DELETE] = {.name = "drop"},
};

const char *op_name(enum op_kind kind)
{
	return kinds[kind].name;
}

bool op_is_read(enum op_kind kind)
{
	return kinds[kind].reads;
}

static bool is_create(const struct op *op)
{
	return op->kind == OP_CREATE || op->kind == OP_OPEN || op->kind == OP_CAS_CREATE;
}

void op_set_request_id(const struct op *op, struct command_header *header,
                       uint8_t request[OP_REQUEST_MAX])
{
	struct prng bits = {.state = op->id};
	const uint64_t words[2] = {prng_next(&bits), prng_next(&bits)};
	char text[OP_REQUEST_MAX];

	header->request_id = request;
	if (is_create(op)) {
		memcpy(request, words, sizeof words);
		header->request_id_len = CREATE_REQUEST_ID_BYTES;
	} else if ((op->object + op->session) % 2 == 0) {
		header->sequence = op->sequence;
	} else {
		header->request_id_len =
		    (size_t)snprintf(text, sizeof text, "%" PRIu64, op->sequence);
		memcpy(request, text, sizeof text);
	}
}

bool op_matches_command(const struct op *op, const struct session_id *id, const struct command *cmd)
{
	uint8_t request[OP_REQUEST_MAX];
	struct command_header header = {0};

	op_set_request_id(op, &header, request);
	return cmd->head.sequence == header.sequence &&
	       cmd->head.request_id_len == header.request_id_len &&
	       (header.request_id_len == 0 ||
	        memcmp(cmd->head.request_id, request, header.request_id_len) == 0) &&
	       memcmp(&cmd->id, id, sizeof *id) == 0;
}

/* --- Blobs ----------------------------------------------------------------------------------- */

bool op_supports_blob(enum op_kind kind)
{
	return kind == OP_PUT || kind == OP_CAS_SET || kind == OP_APPEND;
}

static const uint8_t *blob_value(const struct op *op)
{
	static uint64_t words[OP_BLOB_BYTES / sizeof(uint64_t)];

	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
		words[i] = op->id;
	return (const uint8_t *)words;
}

uint64_t op_blob_checksum(const struct op *op)
{
	return command_value_checksum(blob_value(op), OP_BLOB_BYTES);
}

uint64_t op_decode_value(const uint8_t *bytes, size_t len)
{
	uint64_t id = OP_TORN;

	if (len != sizeof id && len != OP_BLOB_BYTES)
		return OP_TORN;
	memcpy(&id, bytes, sizeof id);
	/* The overlapping comparison checks that all words are equal. */
	return memcmp(bytes, bytes + sizeof id, len - sizeof id) == 0 ? id : OP_TORN;
}

void op_encode_part(struct buf *b, const struct command_header *header, const struct op *op,
                    const struct session_id *upload, unsigned part)
{
	const size_t offset = (size_t)part * UPLOAD_PART_BYTES;
	const size_t left = OP_BLOB_BYTES - offset;
	struct command_fields f = {.numbers = {OP_BLOB_BYTES, part}};

	f.strings[0].at = blob_value(op) + offset;
	f.strings[0].len = left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
	command_fields(b, header, COMMAND_UPLOAD, upload, &f);
}

/* --- Encoding -------------------------------------------------------------------------------- */

static void encode_fields(struct buf *b, const struct command_header *header, const struct op *op,
                          const struct session_id *id)
{
	struct command_fields f = {.numbers = {op->args[0], op->args[1], op->args[2]}};

	if (kinds[op->kind].text < COMMAND_STRINGS && !op->is_blob)
		f.strings[kinds[op->kind].text] =
		    (struct bytes_view){(const uint8_t *)&op->id, sizeof op->id};
	command_fields(b, header, kinds[op->kind].type, id, &f);
}

void op_encode(struct buf *b, const struct command_header *header, const struct op *op,
               const struct session_id *id)
{
	const struct session_attrs attrs = {.info = (const uint8_t *)"{}",
	                                    .info_len = 2,
	                                    .owner = op->args[0],
	                                    .ttl_ms = op->args[1]};
	const struct command_key key = {.bytes = (const uint8_t *)"v",
	                                .len = 1,
	                                .conditional = op->kind == OP_CAS_SET && op->args[0] != 0,
	                                .expected = op->args[0]};

	assert(!op_is_read(op->kind));
	switch (op->kind) {
	case OP_PUT:
	case OP_CAS_SET:
		command_put(b, header, id, &key, (const uint8_t *)&op->id,
		            op->is_blob ? 0 : sizeof op->id);
		break;
	case OP_CREATE:
	case OP_OPEN:
	case OP_CAS_CREATE:
		command_create(b, header, id, &attrs);
		break;
	case OP_CLAIM:
		command_claim(b, header, id, op->args[0]);
		break;
	case OP_DELETE:
	case OP_END:
	case OP_CAS_DELETE:
		command_delete(b, header, id);
		break;
	default:
		encode_fields(b, header, op, id);
		break;
	}
}
