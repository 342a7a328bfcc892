/* What clients ask: a table of all kinds, and the record of one operation.
 *
 * Registers are sessions of which each holds one value; what clients are told of them is judged
 * for linearizability. Everything else is about things (object.h). */
#ifndef SIM_WORKLOADS_OP_H
#define SIM_WORKLOADS_OP_H

#include <stdbool.h>
#include <stdint.h>

#include "store/command.h"
#include "store/limits.h"

enum op_kind {
	OP_CREATE, /* a register */
	OP_PUT,
	OP_READ,
	OP_DELETE,
	OP_COUNT, /* how many sessions there are */

	OP_OPEN, /* a session with a time to live */
	OP_USE,  /* it is read, which lets it live on */
	OP_CLAIM,
	OP_END,
	OP_APPEND,
	OP_TRIM,
	OP_REPLAY,

	OP_MINT, /* create a session that serves as a compare-and-set register */
	OP_SET,
	OP_SHOW,
	OP_DROP,

	OP_KINDS
};

/* What a client knows of an operation. */
enum op_outcome { OUTCOME_NONE, OUTCOME_OK, OUTCOME_FAIL, OUTCOME_UNKNOWN };

struct op {
	uint64_t id; /* place in the list, from 1; also the value that it writes */
	enum op_kind kind;
	unsigned client;
	uint64_t process; /* of the history: a new one after each unknown outcome */
	unsigned session; /* of a register */
	uint64_t thing;   /* what it is about instead, from 1; 0: nothing */
	uint64_t nth;     /* among the writes to what it is about, from 1: others count alike */
	uint64_t numbers[COMMAND_NUMBERS]; /* that the command carries; of a read: what it wants */
	unsigned node;                     /* asked last */
	unsigned attempts;
	int64_t invoked_us;
	int64_t ended_us;
	uint64_t floor; /* newest log index that any client had seen when this was invoked */
	enum op_outcome outcome;
	enum store_result result; /* OK: of a write */
	uint64_t revision;        /* log index where a write took effect; 0: unknown */
	uint64_t index;           /* read: what had been applied when the store was read */
	bool present;             /* read: what it is about exists */
	uint64_t value;           /* read: the id of the put that wrote it; 0: no value */
	uint64_t change;          /* read: the session's revision */
	uint64_t epoch;           /* write or read: the session's */
	uint64_t detail;          /* write: as the store answered */
	uint64_t count;           /* count */
	bool confirm;             /* read: by a round */
	bool large;               /* write: its text is too long for one command */
	uint64_t before;          /* the change of the same register before this; 0: none */
};

const char *op_name(enum op_kind kind);
bool op_reads(enum op_kind kind);

/* What a retry of it is known by: 1, 2, 3, ... for each session and object, so that strangers use
 * the same; as sequences or as request ids. A create has random bits. */
enum { OP_REQUEST_MAX = 24 };
void op_identify(const struct op *op, struct command_head *head, uint8_t request[OP_REQUEST_MAX]);
/* The command is one of this operation, on what has this id. */
bool op_sent(const struct op *op, const struct session_id *id, const struct command *cmd);

/* What an operation writes is its id; a large text has it over and over again. */
enum { OP_LARGE_BYTES = TEXT_BYTES_MAX + 1024 };
bool op_may_be_large(enum op_kind kind);
/* The id that a text is made of; OP_TORN: of several, or of none. */
#define OP_TORN UINT64_MAX
uint64_t op_text(const uint8_t *bytes, size_t len);

/* Append the command that sends a part of the operation's large text before it. */
void op_encode_part(struct buf *b, const struct command_head *head, const struct op *op,
                    const struct session_id *upload, unsigned part);
/* Of the whole text: what the operation's own command says. */
uint64_t op_text_sum(const struct op *op);

/* Append the command of an operation on what has this id. */
void op_encode(struct buf *b, const struct command_head *head, const struct op *op,
               const struct session_id *id);

#endif
