/* The operations that simulated store clients issue, and their encoding as commands.
 *
 * A register is a session that holds a single value; operations on registers are checked for
 * linearizability. All other operations apply to short-lived objects (object.h). */
#ifndef SIM_WORKLOADS_OP_H
#define SIM_WORKLOADS_OP_H

#include <stdint.h>

#include "replication/store/command.h"
#include "replication/store/limits.h"

enum op_kind {
	OP_CREATE, /* create a register */
	OP_PUT,
	OP_READ,
	OP_DELETE,
	OP_COUNT, /* count the sessions */

	OP_OPEN, /* create a session with a TTL */
	OP_USE,  /* read a session, which refreshes its TTL */
	OP_CLAIM,
	OP_END,
	OP_APPEND,
	OP_TRIM,
	OP_REPLAY,

	OP_CAS_CREATE, /* create a session that serves as a compare-and-set register */
	OP_CAS_SET,
	OP_CAS_GET,
	OP_CAS_DELETE,

	OP_KINDS
};

/* The outcome of an operation as seen by its client. OUTCOME_NONE means that it is still
 * pending. */
enum op_outcome { OUTCOME_NONE, OUTCOME_OK, OUTCOME_FAIL, OUTCOME_UNKNOWN };

/* One store operation of a simulated client, covering all its attempts, and its result. */
struct op {
	uint64_t id; /* 1-based; also the value that the operation writes */
	enum op_kind kind;
	unsigned client;
	uint64_t process;  /* process ID in the history; changes after each unknown outcome */
	unsigned session;  /* index of the target register */
	uint64_t object;   /* 1-based number of the target object, or 0 for a register */
	uint64_t sequence; /* 1-based write number, unique only within the target */
	uint64_t args[COMMAND_NUMBERS]; /* numeric arguments of the command or read */
	unsigned node;                  /* node that received the latest attempt */
	unsigned attempts;
	int64_t invoked_us;
	int64_t ended_us;
	uint64_t min_index; /* highest log index any client had seen at invocation */
	enum op_outcome outcome;
	enum store_result result; /* write: the store's result, if OUTCOME_OK */
	uint64_t revision;        /* write: log index at which it took effect, or 0 if unknown */
	uint64_t index;           /* read: the node's applied index */
	bool present;             /* read: the target exists */
	uint64_t value;           /* read: ID of the put that wrote the value, or 0 if unset */
	uint64_t read_revision;   /* read: the session's revision */
	uint64_t epoch;           /* the session's epoch */
	uint64_t detail;          /* write: command-specific result from the store */
	uint64_t count;           /* OP_COUNT: number of sessions */
	bool is_blob;             /* write: the value is too large for one command */
	uint64_t prev_write;      /* ID of the previous write to the same register, or 0 */
};

/* Return the name of an operation kind for the trace. The string is static. */
const char *op_name(enum op_kind kind);

/* Return true if operations of this kind only read the store. */
bool op_is_read(enum op_kind kind);

/* Buffer size for the request ID of an operation. */
enum { OP_REQUEST_MAX = 24 };

/* Set the fields of *header by which the store deduplicates retries of op. header->request_id
 * points into `request`.
 *
 * Creates get a pseudorandom request ID. Other writes are numbered 1, 2, 3, ... per target, as a
 * sequence number or a request ID, so that unrelated sessions deliberately use the same values. */
void op_set_request_id(const struct op *op, struct command_header *header,
                       uint8_t request[OP_REQUEST_MAX]);
/* Return true if cmd is an attempt at op: it targets session `id` and has op's request ID and
 * sequence number. */
bool op_matches_command(const struct op *op, const struct session_id *id,
                        const struct command *cmd);

/* Size of a blob value. An operation normally writes its own ID; a blob repeats the ID to fill this
 * size. */
enum { OP_BLOB_BYTES = INLINE_VALUE_MAX + 1024 };

/* Return true if operations of this kind write a value that can be uploaded as a blob. */
bool op_supports_blob(enum op_kind kind);
/* Returned by op_decode_value() for a value that no single operation wrote. */
#define OP_TORN UINT64_MAX

/* Return the ID of the operation that wrote a stored value, or OP_TORN if the value has an invalid
 * length or mixes several IDs. */
uint64_t op_decode_value(const uint8_t *bytes, size_t len);

/* Append to b the command that uploads one part (numbered from 0) of op's blob. The parts are sent
 * before op's own command. */
void op_encode_part(struct buf *b, const struct command_header *header, const struct op *op,
                    const struct session_id *upload, unsigned part);
/* Return the checksum of op's complete blob, for the header of the command that refers to it. */
uint64_t op_blob_checksum(const struct op *op);

/* Append to b the store command that performs the write operation op on session `id`. */
void op_encode(struct buf *b, const struct command_header *header, const struct op *op,
               const struct session_id *id);

#endif
