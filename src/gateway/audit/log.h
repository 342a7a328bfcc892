/* The audit log's state. Private to src/gateway/audit. HTTP thread only, except where noted. */
#ifndef GATEWAY_AUDIT_LOG_H
#define GATEWAY_AUDIT_LOG_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/audit/audit.h"
#include "gateway/frontend/frontend.h"
#include "telemetry/audit/allowance.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/audit/gap.h"
#include "telemetry/audit/recent_calls.h"

struct gateway;
struct line_writer;

enum { AUDIT_SUSPECTS_MAX = 16, AUDIT_PROBLEM_MAX = 400 };

/* A process that has write-ahead records but does not serve. */
struct audit_suspect {
	uint64_t process;
	int64_t since_us;
};

/* This node's part in the replicated write-ahead records (write_ahead.c). */
struct write_ahead {
	struct queue entries; /* all struct audit_entry */
	struct queue retries; /* those whose store command is sent again on the next tick */
	struct queue syncing; /* those whose line is not durable yet, in log order */
	uint64_t last_number;
	int64_t begun_us;          /* when the latest entry of this process was created */
	struct state_write create; /* of the session that holds the records */
	bool creating;
	int64_t refused_us; /* when the store last refused a record, or 0 */

	/* Recovery of other processes' records. */
	struct replica_request scan;
	int64_t scanned_us;
	bool sharded;      /* the records do not fit in one reply, so each scan reads one shard */
	unsigned shard;    /* the next one */
	size_t recovering; /* entries that belong to other processes */
	struct audit_suspect suspects[AUDIT_SUSPECTS_MAX];
	size_t n_suspects;
};

/* The destinations of records. Those beyond a user's share go to an overflow file. */
enum audit_file_index { AUDIT_MAIN, AUDIT_OVERFLOW, AUDIT_MUTATING, AUDIT_FILES };

/* One of those destinations. */
struct audit_file {
	struct line_writer *writer; /* NULL if it is not used */
	uint64_t durable;           /* position of the writer on the previous tick */
	unsigned stalled_ticks;     /* consecutive ticks with a backlog and no progress */
};

/* The audit log of a node. */
struct audit_log {
	struct gateway *gateway;
	struct audit_config config;
	struct buf line;                      /* the record that is being formatted */
	struct audit_file files[AUDIT_FILES]; /* other threads may append to the main one */
	bool failing;                         /* a writer has an error or is stalled */
	struct allowance unexecuted; /* bytes of records of requests that did not run, by outcome */
	struct allowance shares;     /* bytes in the main file, by class */
	struct allowance mutating;   /* bytes in AUDIT_MUTATING */
	struct allowance logins;     /* records, by access token */
	struct write_ahead write_ahead;

	/* Unix times, which are constant after startup. */
	int64_t started_ms;
	int64_t failures_since_ms; /* from when the recent calls have received every failure */

	/* Also used by the replica's thread. */
	pthread_mutex_t recent_lock;
	struct recent_calls recent;
	struct record_history history;
	struct dropped_period dropped_period; /* of this process */
	atomic_uint_fast64_t dropped;
};

/* Return the Unix time in milliseconds. May be called from any thread. */
int64_t audit_log_wall_ms(void);

/* Format a record as a line in log->line, with its arguments if they are logged. The view is empty
 * if out of memory. */
struct bytes_view audit_log_format(struct audit_log *log, const struct call_record *record);
/* Add a line to the recent calls, and to a file if it is used. Returns false, and counts the line
 * as dropped, if the file's backlog has no room for its class. May be called from any thread. */
bool audit_log_add(struct audit_log *log, enum audit_file_index file, enum record_class class,
                   struct bytes_view line);
/* Return whether the file can be expected to take further records of mutating calls. */
bool audit_log_is_writable(const struct audit_log *log);

/* Initialize the state of write_ahead.c. */
void write_ahead_init(struct write_ahead *wa);
/* Delete the write-ahead records whose lines are durable, retry failed store commands, and look for
 * the records of failed processes. */
void write_ahead_tick(struct audit_log *log);
/* Free all entries, leaving their records in the store for other processes to recover. */
void write_ahead_close(struct write_ahead *wa);

#endif
