/* Project-wide status codes and their messages.
 *
 * Functions that can fail return enum status and are marked CHECKED, so that the result cannot be
 * ignored. Output parameters are unchanged unless ST_OK is returned. */
#ifndef LIB_BASE_STATUS_H
#define LIB_BASE_STATUS_H

#include <stddef.h>

#define CHECKED           __attribute__((warn_unused_result))
#define PRINTF(fmt, args) __attribute__((format(printf, fmt, args)))

#define STATUS_MAP(X)                                                  \
	X(OK, "success")                                               \
	X(NOMEM, "out of memory")                                      \
	X(AGAIN, "more input or more time is needed")                  \
	X(MALFORMED, "malformed data")                                 \
	X(LIMIT, "a limit was reached")                                \
	X(INVALID, "invalid argument")                                 \
	X(NOT_FOUND, "not found")                                      \
	X(EXISTS, "already exists")                                    \
	X(NOT_LEADER, "this node is not the leader")                   \
	X(NO_LEADER, "no leader is known")                             \
	X(FENCED, "this node is fenced: it cannot reach a majority")   \
	X(REFUSED, "refused")                                          \
	X(TIMEOUT, "timed out")                                        \
	X(UNKNOWN, "outcome unknown: the operation may have happened") \
	X(CLOSED, "closed")                                            \
	X(BUSY, "busy")                                                \
	X(CORRUPT, "corrupt data on disk")                             \
	X(NO_SPACE, "no space left on the disk")                       \
	X(IO, "input/output error")                                    \
	X(UNSUPPORTED, "not supported")                                \
	X(DISK_STALLED, "disk not accepting writes on this node")      \
	X(NO_FILES, "too many open files")

/* Result of an operation that can fail: ST_OK (0) or an error. STATUS_MAP lists the codes and their
 * messages. */
enum status {
#define STATUS_ENUM(name, text) ST_##name,
	STATUS_MAP(STATUS_ENUM)
#undef STATUS_ENUM
	    ST_COUNT
};

/* The location and cause of a parse error. */
struct parse_error {
	enum status st;     /* ST_MALFORMED, ST_LIMIT or ST_NOMEM */
	size_t offset;      /* offset of the first invalid byte */
	const char *reason; /* static string describing the violated rule */
};

/* Fill in *error, and return st. */
static inline enum status parse_error_set(struct parse_error *error, enum status st, size_t offset,
                                          const char *reason)
{
	*error = (struct parse_error){st, offset, reason};
	return st;
}

/* Return the human-readable message for a status code. The string is static and never NULL. */
const char *status_text(enum status st);

/* Return the uppercase name of a status code, such as "NOMEM", for logs and JSON. The string is
 * static and never NULL. */
const char *status_name(enum status st);

#endif
