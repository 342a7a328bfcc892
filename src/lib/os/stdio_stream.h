/* Asynchronous I/O on this process's stdin and stdout, which may be pipes, files or terminals.
 *
 * Regular files cannot be polled, so I/O runs on libuv's thread pool. A worker may still be blocked
 * on stdin when everything else has finished; only _exit(2) can end the process then. */
#ifndef LIB_OS_STDIO_STREAM_H
#define LIB_OS_STDIO_STREAM_H

#include <stddef.h>

#include "lib/base/status.h"

struct stdio_stream;
struct uv_loop_s;

/* Maximum number of bytes in one read from stdin. */
enum { STDIO_READ_MAX = 64 << 10 };

/* Callbacks for events on stdin and stdout. Each runs on the loop thread and receives arg. */
struct stdio_ops {
	void *arg;
	void (*on_data)(void *arg, const void *bytes, size_t len);
	void (*on_eof)(void *arg);         /* end of file or a read error on stdin */
	void (*on_write_error)(void *arg); /* writing to stdout failed, e.g. broken pipe */
};

/* Create a stream for stdin and stdout, and put both in blocking mode. ops is copied. Reading
 * begins with stdio_set_reading(). */
struct stdio_stream *stdio_open(struct uv_loop_s *loop, const struct stdio_ops *ops);
/* Start or pause reading from stdin. A read that is already in progress still delivers its data. */
void stdio_set_reading(struct stdio_stream *s, bool enabled);
/* Queue a copy of bytes for stdout. If a write fails, the data is lost and on_write_error() is
 * called. */
void stdio_write(struct stdio_stream *s, const void *bytes, size_t len);
/* Return the number of bytes queued for stdout but not yet written, or 0 after a write error. */
size_t stdio_pending_bytes(const struct stdio_stream *s);
/* Return true if a worker thread is still reading stdin or writing stdout. */
bool stdio_is_busy(const struct stdio_stream *s);
/* Free the stream. Must not be called while stdio_is_busy() is true. s may be NULL. */
void stdio_free(struct stdio_stream *s);

#endif
