/* Standard input and output of this process, whatever they are: pipes, files, terminals.
 *
 * Read and written by libuv's threads, since files cannot be waited for. One of them may still wait
 * for input when all else is done: then only _exit(2) ends the process. */
#ifndef OS_STDIO_STREAM_H
#define OS_STDIO_STREAM_H

#include <stdbool.h>
#include <stddef.h>

#include "base/status.h"

struct stdio;
struct uv_loop_s;

enum { STDIO_READ_MAX = 64 << 10 };

struct stdio_ops {
	void *arg;
	void (*input)(void *arg, const void *bytes, size_t len);
	void (*ended)(void *arg);  /* the input */
	void (*broken)(void *arg); /* nobody reads the output any more */
};

/* Copies ops. ST_NOMEM. */
CHECKED enum status stdio_open(struct uv_loop_s *loop, const struct stdio_ops *ops,
                               struct stdio **ret);
/* false: read no more than what is being read already. */
void stdio_listen(struct stdio *s, bool wanted);
/* Copies. What cannot be written is lost, and told by broken(). */
void stdio_say(struct stdio *s, const void *bytes, size_t len);
/* Bytes that were not taken yet. */
size_t stdio_unsaid(const struct stdio *s);
/* Does a thread still read or write? */
bool stdio_is_busy(const struct stdio *s);
/* Not while it is busy. NULL: none. */
void stdio_free(struct stdio *s);

#endif
