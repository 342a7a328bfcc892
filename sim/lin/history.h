/* History of client operations: the input of the linearizability checker.
 *
 * A history is a chronological list of events. A client process invokes an operation, which later
 * completes as ok, fail (it definitely had no effect) or info (it may have taken effect, or still
 * may). The checker uses only the order of events; timestamps are for display. Histories are built
 * in memory by the simulator or read from JSON Lines (see history_json.c).
 *
 * Keys, values and process IDs are interned as symbols: integers that stand for JSON texts. Symbol
 * 0 is null, the value of an absent key. */
#ifndef LIN_HISTORY_H
#define LIN_HISTORY_H

#include <stdint.h>
#include <stdio.h>

#include "lib/base/status.h"

/* Event position that stands for an event that never occurred, such as a missing response. */
#define HISTORY_NEVER UINT32_MAX

#define HISTORY_NULL 0

enum history_op_type {
	HISTORY_READ,   /* returned `value` */
	HISTORY_WRITE,  /* sets the key to `value` */
	HISTORY_CAS,    /* compare-and-set: writes only if the key holds `expected` */
	HISTORY_CREATE, /* writes only if the key is absent */
	HISTORY_DELETE, /* removes the key unconditionally */
	HISTORY_OP_TYPES,
};

enum history_outcome {
	HISTORY_INFO, /* the outcome is unknown, or there was no response */
	HISTORY_OK,
	HISTORY_FAIL,
};

/* One client operation in a history, with its invocation and its response. Symbols are interned
 * JSON values; see history_intern(). */
struct history_op {
	enum history_op_type type;
	enum history_outcome outcome;
	uint32_t process;    /* symbol of the client process */
	uint32_t key;        /* symbol of the key */
	uint32_t value;      /* symbol of the value read or written; null for a delete */
	uint32_t expected;   /* symbol of the value that a CAS expects */
	uint32_t invoked;    /* position of the invocation event */
	uint32_t returned;   /* position of the response event, or HISTORY_NEVER */
	int64_t invoke_time; /* unit and origin are chosen by the history's producer */
	int64_t return_time; /* 0 if there was no response */
};

/* An interned JSON value that a history uses as a key, a value or a process ID. */
struct history_symbol {
	char *text;          /* JSON encoding; owned */
	uint32_t next;       /* next symbol in the hash bucket, or 0 */
	uint32_t pending_op; /* index + 1 of this process's pending operation, or 0 */
};

/* The client operations to be checked for linearizability, and the table of interned values
 * (symbols) they refer to. */
struct history {
	struct history_op *ops;         /* owned, in order of invocation */
	size_t n_ops;                   /* number of operations invoked */
	size_t cap_ops;                 /* capacity of ops */
	struct history_symbol *symbols; /* owned; symbol 0 is JSON null */
	size_t n_symbols;               /* number of symbols, including null */
	size_t cap_symbols;             /* capacity of symbols */
	uint32_t *buckets;              /* hash table from JSON text to symbol; owned */
	size_t n_buckets;               /* a power of two */
	uint32_t position;              /* position of the next event */
	int64_t time;                   /* timestamp of the latest event */
};

/* Return the name of an operation type as it appears in a history file ("read", "cas", ...). The
 * string is static. */
const char *history_op_type_name(enum history_op_type type);

/* Initialize an empty history, to be released with history_close(). Returns ST_NOMEM if allocation
 * fails. */
CHECKED enum status history_init(struct history *h);

/* Free the history's memory. Safe to call on a zeroed or already closed history. */
void history_close(struct history *h);

/* Intern a copy of a JSON text and store its symbol in *ret. Texts are compared bytewise, so equal
 * values must be encoded identically. Returns ST_OK, ST_NOMEM, or ST_LIMIT if the symbol table is
 * full. */
CHECKED enum status history_intern(struct history *h, const char *json, uint32_t *ret);

/* Intern an integer and store its symbol in *ret. Fails like history_intern(). */
CHECKED enum status history_intern_integer(struct history *h, int64_t value, uint32_t *ret);

/* Return the JSON text of an interned symbol. The string is valid until the history is closed. */
const char *history_symbol_text(const struct history *h, uint32_t symbol);

/* Record the invocation of an operation, using the type, process, key, value and expected fields of
 * op.
 *
 * Returns ST_BUSY if the process already has a pending operation, ST_INVALID if `time` precedes the
 * latest event or a write or create has a null value, and ST_LIMIT beyond HISTORY_OPS_MAX
 * operations. */
CHECKED enum status history_invoke(struct history *h, const struct history_op *op, int64_t time);

/* Record the response to the pending operation of `process`. `value` is used only for a successful
 * read. Returns ST_NOT_FOUND if no operation is pending, and ST_INVALID if `time` precedes the
 * latest event. */
CHECKED enum status history_return(struct history *h, uint32_t process,
                                   enum history_outcome outcome, uint32_t value, int64_t time);

/* Parse one JSON event and append it to the history. `line` need not be NUL-terminated. On failure,
 * *fault describes the error and no event is added. */
CHECKED enum status history_parse_line(struct history *h, const char *line, size_t len,
                                       struct parse_error *fault);

/* Append all events from a JSON Lines file to the history. *ret_line receives the number of lines
 * read. On failure, that is the number of the offending line, and *fault describes the error. */
CHECKED enum status history_load(struct history *h, FILE *file, struct parse_error *fault,
                                 size_t *ret_line);

/* Write the history to `file` as JSON Lines. Returns ST_OK, ST_NOMEM, or ST_IO on a write error. */
CHECKED enum status history_save(const struct history *h, FILE *file);

#endif
