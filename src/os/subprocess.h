/* Programs that are run: for one piece of work (a text in, a text out, an end), or to talk with,
 * line by line.
 *
 * No shell is between; nothing of this process is passed on but the three standard files and what
 * the caller gives as environment. A program gets a process group of its own, which is killed when
 * it ends, takes too long, says too much, or is not wanted any more: nothing of it stays behind.
 * Starting one copies no memory of this process (posix_spawn(3)), however much it has.
 *
 * Programs run at a lower CPU priority and have no controlling terminal. To that end, starting one
 * detaches this process from its own, unless it is a session leader. */
#ifndef OS_SUBPROCESS_H
#define OS_SUBPROCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/cursor.h"
#include "base/status.h"

struct uv_loop_s;
struct child;
struct child_guard; /* subprocess_watchdog.h */

enum {
	CHILD_WHY_MAX = 128,        /* bytes of an error message from child_start() */
	CHILD_LINE_MAX = 64 * 1024, /* of standard error; longer ones come in parts */
	CHILD_LINGER_MS = 1000,     /* for its last words, when others hold its files open */
	CHILD_INPUT_MAX = 64 << 20, /* bytes that wait to be read by it */
	CHILD_LEAVE_MS = 500,       /* for its end after its input's; then as long after SIGTERM */
	CHILD_NICE = 10,            /* added to the nice value of this process, as by nice(1) */
};

struct child_config {
	char *const *argv;         /* ends with NULL; the program is looked for in PATH */
	char *const *env;          /* the same: all of its environment */
	const char *dir;           /* it works there; NULL: where this process does */
	uint64_t memory;           /* bytes that each of its processes may have; 0: any */
	int64_t time_ms;           /* that it may take; 0: any */
	size_t output_max;         /* bytes that it may say; with `lines` in each of them */
	bool talks;                /* more input may come: child_say() */
	bool lines;                /* what it says is told line by line, at once */
	struct child_guard *guard; /* ends it when this process is killed; NULL: nobody does, ... */
	bool only_with_us;         /* ... or stands still */
};

enum child_why { CHILD_EXITED, CHILD_SIGNALLED, CHILD_LATE, CHILD_TALKATIVE };

struct child_end {
	enum child_why why;
	int code; /* EXITED: its exit code; SIGNALLED: the signal */
	const uint8_t *output;
	size_t len;
};

struct child_ops {
	void *arg;
	/* A line of its standard error, with a zero in place of its end. May be NULL. The callback
	 * may call child_drop(). */
	void (*line)(void *arg, const char *line, size_t len);
	/* With `lines`: the same of its standard output. It may drop the child, or let it leave. */
	void (*said)(void *arg, const char *line, size_t len);
	/* It is gone, and all that it said is here. Comes once, unless child_drop() did. */
	void (*ended)(void *arg, const struct child_end *end);
};

/* Start it, and have it read input. ST_NOT_FOUND: there is no such program; ST_REFUSED: it may not
 * be run; ST_NOMEM, ST_IO. On failure, why names the operation and the cause. Copies config, ops
 * and input. */
CHECKED enum status child_start(struct uv_loop_s *loop, const struct child_config *config,
                                const struct child_ops *ops, struct bytes_view input,
                                struct child **ret, char why[CHILD_WHY_MAX]);
/* More input, for one that talks. */
void child_say(struct child *c, const void *input, size_t len);
/* Hear nothing of it for a while: it has to wait when it says more than fits into its pipes. */
void child_pause(struct child *c, bool pause);
/* Kill it, unless it has ended; its functions are not called any more. */
void child_drop(struct child *c);
/* The same, but it may tidy up first: its input ends, then it is asked to end, then it is killed.
 */
void child_leave(struct child *c);

#endif
