#include "upstream/sandbox/relay.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "upstream/sandbox/internal.h"

enum { STREAMS = RELAY_POLL_COUNT / 2, BUFFER_BYTES = 64 << 10 };

/* One direction. Its index is the number of the standard stream, and so of the node's socket. */
struct stream {
	int pipe;        /* the supervisor's end; -1 if the stream is not relayed or has ended */
	int command_end; /* -1 if the stream is not relayed */
	size_t start;    /* the bytes from here to end remain to be written */
	size_t end;
};

static struct stream streams[STREAMS];
static char buffers[STREAMS][BUFFER_BYTES];

void relay_open(void)
{
	for (int i = 0; i < STREAMS; i++) {
		const bool is_input = i == STDIN_FILENO;
		int ends[2] = {-1, -1};
		struct stat st;

		if (fstat(i, &st) == 0 && S_ISSOCK(st.st_mode) &&
		    (pipe2(ends, O_CLOEXEC) != 0 ||
		     fcntl(ends[is_input], F_SETFL, O_NONBLOCK) != 0))
			launcher_fail("cannot create pipes: %s", strerror(errno));
		streams[i] =
		    (struct stream){.pipe = ends[is_input], .command_end = ends[!is_input]};
	}
}

void relay_attach_command(void)
{
	for (int i = 0; i < STREAMS; i++) {
		if (streams[i].command_end >= 0 && dup2(streams[i].command_end, i) != i)
			launcher_fail("cannot redirect stream %d: %s", i, strerror(errno));
	}
}

void relay_attach_supervisor(void)
{
	for (int i = 0; i < STREAMS; i++) {
		if (streams[i].command_end >= 0)
			(void)close(streams[i].command_end);
	}
}

/* Let each side see that the other has closed the stream. The supervisor still needs stderr. */
static void end_stream(int number)
{
	(void)close(streams[number].pipe);
	streams[number].pipe = -1;
	if (number != STDERR_FILENO)
		(void)shutdown(number, SHUT_RDWR);
}

/* Returns the number of bytes read into the stream's empty buffer. */
static size_t fill(int number)
{
	struct stream *stream = &streams[number];
	const ssize_t n = number == STDIN_FILENO
	                      ? recv(number, buffers[number], BUFFER_BYTES, MSG_DONTWAIT)
	                      : read(stream->pipe, buffers[number], BUFFER_BYTES);

	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
		end_stream(number);
	stream->start = 0;
	stream->end = n > 0 ? (size_t)n : 0;
	return stream->end;
}

static void drain(int number, int send_flags)
{
	struct stream *stream = &streams[number];

	while (stream->pipe >= 0 && stream->start < stream->end) {
		const char *bytes = buffers[number] + stream->start;
		const size_t len = stream->end - stream->start;
		const ssize_t n = number == STDIN_FILENO ? write(stream->pipe, bytes, len)
		                                         : send(number, bytes, len, send_flags);

		if (n >= 0)
			stream->start += (size_t)n;
		else if (errno == EAGAIN)
			return;
		else if (errno != EINTR)
			end_stream(number);
	}
}

void relay_transfer(struct pollfd fds[RELAY_POLL_COUNT])
{
	for (int i = 0; i < STREAMS; i++) {
		const struct stream *stream = &streams[i];
		const int source = i == STDIN_FILENO ? i : stream->pipe;
		const int sink = i == STDIN_FILENO ? stream->pipe : i;
		struct pollfd *reading = &fds[i];
		struct pollfd *writing = &fds[STREAMS + i];
		bool is_empty;

		if ((writing->revents & (POLLERR | POLLHUP)) != 0)
			end_stream(i);
		else if (writing->revents != 0 || (reading->revents != 0 && fill(i) > 0))
			drain(i, MSG_DONTWAIT);
		is_empty = stream->start == stream->end;
		*reading = (struct pollfd){stream->pipe >= 0 && is_empty ? source : -1, POLLIN, 0};
		*writing =
		    (struct pollfd){stream->pipe >= 0 ? sink : -1, is_empty ? 0 : POLLOUT, 0};
	}
}

/* Processes that the command left behind may write forever, so the end is determined first. */
void relay_flush(void)
{
	for (int i = STDERR_FILENO; i > STDIN_FILENO; i--) {
		int remaining = 0;
		size_t n;

		(void)ioctl(streams[i].pipe, FIONREAD, &remaining);
		drain(i, 0);
		for (; remaining > 0 && streams[i].pipe >= 0 && (n = fill(i)) > 0;
		     remaining -= (int)n)
			drain(i, 0);
	}
}
