#include "sim/workloads/op.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/prng.h"
#include "store/limits.h"

/* Field index for commands that do not carry the operation's value. */
enum { NO_TEXT = COMMAND_TEXTS };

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
    [OP_TRIM] = {"trim", false, COMMAND_TRIM, NO_TEXT},
    [OP_REPLAY] = {.name = "replay", .reads = true},
    [OP_MINT] = {.name = "mint"},
    [OP_SET] = {.name = "set"},
    [OP_SHOW] = {.name = "show", .reads = true},
    [OP_DROP] = {.name = "drop"},
};

const char *op_name(enum op_kind kind)
{
	return kinds[kind].name;
}

bool op_reads(enum op_kind kind)
{
	return kinds[kind].reads;
}

static bool makes(const struct op *op)
{
	return op->kind == OP_CREATE || op->kind == OP_OPEN || op->kind == OP_MINT;
}

void op_identify(const struct op *op, struct command_head *head, uint8_t request[OP_REQUEST_MAX])
{
	struct prng bits = {.state = op->id};
	const uint64_t words[2] = {prng_next(&bits), prng_next(&bits)};
	char text[OP_REQUEST_MAX];

	head->request_id = request;
	if (makes(op)) {
		memcpy(request, words, sizeof words);
		head->request_id_len = CREATE_ID_BYTES;
	} else if ((op->thing + op->session) % 2 == 0) {
		head->sequence = op->nth;
	} else {
		head->request_id_len = (size_t)snprintf(text, sizeof text, "%" PRIu64, op->nth);
		memcpy(request, text, sizeof text);
	}
}

bool op_sent(const struct op *op, const struct session_id *id, const struct command *cmd)
{
	uint8_t request[OP_REQUEST_MAX];
	struct command_head head = {0};

	op_identify(op, &head, request);
	return cmd->head.sequence == head.sequence &&
	       cmd->head.request_id_len == head.request_id_len &&
	       (head.request_id_len == 0 ||
	        memcmp(cmd->head.request_id, request, head.request_id_len) == 0) &&
	       memcmp(&cmd->id, id, sizeof *id) == 0;
}

/* --- Blobs ----------------------------------------------------------------------------------- */

bool op_may_be_large(enum op_kind kind)
{
	return kind == OP_PUT || kind == OP_SET || kind == OP_APPEND;
}

static const uint8_t *large_text(const struct op *op)
{
	static uint64_t words[OP_LARGE_BYTES / sizeof(uint64_t)];

	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
		words[i] = op->id;
	return (const uint8_t *)words;
}

uint64_t op_text_sum(const struct op *op)
{
	return command_text_sum(large_text(op), OP_LARGE_BYTES);
}

uint64_t op_text(const uint8_t *bytes, size_t len)
{
	uint64_t id = OP_TORN;

	if (len != sizeof id && len != OP_LARGE_BYTES)
		return OP_TORN;
	memcpy(&id, bytes, sizeof id);
	/* The overlapping comparison checks that all words are equal. */
	return memcmp(bytes, bytes + sizeof id, len - sizeof id) == 0 ? id : OP_TORN;
}

void op_encode_part(struct buf *b, const struct command_head *head, const struct op *op,
                    const struct session_id *upload, unsigned part)
{
	const size_t at = (size_t)part * UPLOAD_PART_BYTES;
	const size_t left = OP_LARGE_BYTES - at;
	struct command_fields f = {.numbers = {OP_LARGE_BYTES, part}};

	f.texts[0].at = large_text(op) + at;
	f.texts[0].len = left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
	command_fields(b, head, COMMAND_UPLOAD, upload, &f);
}

/* --- Encoding -------------------------------------------------------------------------------- */

static void encode_fields(struct buf *b, const struct command_head *head, const struct op *op,
                          const struct session_id *id)
{
	struct command_fields f = {.numbers = {op->numbers[0], op->numbers[1], op->numbers[2]}};

	if (kinds[op->kind].text < COMMAND_TEXTS && !op->large)
		f.texts[kinds[op->kind].text] =
		    (struct bytes_view){(const uint8_t *)&op->id, sizeof op->id};
	command_fields(b, head, kinds[op->kind].type, id, &f);
}

void op_encode(struct buf *b, const struct command_head *head, const struct op *op,
               const struct session_id *id)
{
	const struct session_attrs attrs = {.info = (const uint8_t *)"{}",
	                                    .info_len = 2,
	                                    .owner = op->numbers[0],
	                                    .ttl_ms = op->numbers[1]};
	const struct command_key key = {.bytes = (const uint8_t *)"v",
	                                .len = 1,
	                                .checked = op->kind == OP_SET && op->numbers[0] != 0,
	                                .expected = op->numbers[0]};

	assert(!op_reads(op->kind));
	switch (op->kind) {
	case OP_PUT:
	case OP_SET:
		command_put(b, head, id, &key, (const uint8_t *)&op->id,
		            op->large ? 0 : sizeof op->id);
		break;
	case OP_CREATE:
	case OP_OPEN:
	case OP_MINT:
		command_create(b, head, id, &attrs);
		break;
	case OP_CLAIM:
		command_claim(b, head, id, op->numbers[0]);
		break;
	case OP_DELETE:
	case OP_END:
	case OP_DROP:
		command_delete(b, head, id);
		break;
	default:
		encode_fields(b, head, op, id);
		break;
	}
}
