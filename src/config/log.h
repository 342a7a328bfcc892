/* The node's logger. Writes one event per line, as text or JSON:
 *
 *   2026-11-21T20:51:59.123Z [info] text
 *   {"time":"2026-11-21T20:51:59.123Z","level":"info","node":"erlmcp@a","text":"text"}
 *
 * In the foreground, each complete line goes to standard output, so that `docker logs` shows it
 * immediately. A detached node writes to log/erlmcp.log, which is rotated.
 *
 * Logging must not block the node. If a pipe or terminal is full, the line is dropped, and the
 * number of dropped lines is logged once writing succeeds again. Files are written by a background
 * thread in case the disk stalls.
 *
 * Nonprintable characters are escaped, so that a newline cannot split an event in two. */
#ifndef CONFIG_LOG_H
#define CONFIG_LOG_H

#include <stddef.h>
#include <stdint.h>
#include <time.h>

#include "lib/base/buf.h"
#include "lib/base/fnv.h"
#include "lib/base/status.h"

/* Severity of a log message, in increasing order. LOG_LEVELS is the number of levels. */
enum log_level { LOG_DEBUG, LOG_INFO, LOG_NOTICE, LOG_WARNING, LOG_ERROR, LOG_LEVELS };

/* What a message is about: one of these, or the log_subject_of_server() of one MCP server. */
enum : uint32_t { LOG_SUBJECT_NODE, LOG_SUBJECT_SERVERS };

/* The fields of a line, for a parent process that merges the logs of several nodes. */
struct log_label {
	enum log_level level;
	uint32_t subject;
	uint64_t digest; /* of the start of the message, without the time and the node */
};

struct log;

/* Level, format, destination and rotation options for log_open(). */
struct log_config {
	enum log_level level; /* minimum level that is written */
	bool json;
	bool labels;            /* start each line with a label; see log_read_label() */
	const char *node;       /* node name for JSON output; copied */
	const char *dir;        /* directory of erlmcp.log, or NULL for stdout; copied */
	int64_t max_file_bytes; /* rotate before the file exceeds this size */
	unsigned max_files;     /* rotated files kept: erlmcp.log.1 is the newest */
};

/* Create a logger, to be released with log_close(). Returns ST_IO if the log file cannot be opened,
 * or ST_NOMEM; in both cases a message is written to error. */
CHECKED enum status log_open(const struct log_config *config, struct log **ret, char *error,
                             size_t error_cap);

/* Close the log and free the logger. l may be NULL. */
void log_close(struct log *l);

/* Return the name of a level, as in the log_level setting. The string is static. */
const char *log_level_name(enum log_level level);
/* Return the level with this name, or LOG_LEVELS if there is none. */
enum log_level log_level_parse(const char *name);

/* Return the minimum level that is written. */
enum log_level log_get_level(const struct log *l);
/* Change the minimum level that is written. */
void log_set_level(struct log *l, enum log_level level);

/* Return the path of the log file, which l owns, or NULL if it logs to standard output. */
const char *log_file_path(const struct log *l);

/* Return true if messages of this level are written. */
bool log_enabled(const struct log *l, enum log_level level);

/* Log a printf-style message if its level is enabled. Long messages are truncated. If the output is
 * full, the message is dropped instead of blocking. */
void log_line(struct log *l, enum log_level level, const char *fmt, ...) PRINTF(3, 4);

/* Log a printf-style message with its arguments in a va_list, if its level is enabled. Long
 * messages are truncated. If the output is full, the message is dropped instead of blocking. */
void log_vline(struct log *l, enum log_level level, const char *fmt, va_list args) PRINTF(3, 0);

/* Log a message that is already formatted, if its level is enabled. Bug reports get public_text
 * instead (lib/os/public_log.h), or nothing if it is empty. */
void log_forms(struct log *l, enum log_level level, uint32_t subject, const char *text,
               const char *public_text);

/* Return the subject of the messages about the MCP server with this name. */
static inline uint32_t log_subject_of_server(const char *name)
{
	return fnv32_text(FNV32_BASIS, name) | UINT32_C(1) << 31;
}

/* If line starts with a label, store that in *ret and return the rest of the line. Otherwise
 * return NULL. */
const char *log_read_label(const char *line, struct log_label *ret);

/* Append the label of a message to b. */
void log_put_label(struct buf *b, enum log_level level, uint32_t subject, const char *text);

/* Append one log line to b, as text or JSON, including the trailing newline. Performs no I/O. */
void log_format(struct buf *b, bool json, const char *node, const struct timespec *timestamp,
                enum log_level level, const char *text);

#endif
