/* The supervisor's access to a sandboxed thread that waits in a system call (seccomp_unotify(2)).
 *
 * The thread's memory and descriptors can change at any time, so a handler copies what it needs
 * once, and performs the call itself. Handlers return the call's result, a negative errno value, or
 * one of the CALL_ constants. */
#ifndef UPSTREAM_SANDBOX_CALLER_H
#define UPSTREAM_SANDBOX_CALLER_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "lib/base/buf.h"

enum {
	/* Let the kernel run the call. Only for a call that is harmless whatever the caller's
	 * memory and descriptors hold by then. */
	CALL_CONTINUE = -5000,
	CALL_PENDING = -5001, /* the handler calls caller_respond() later */
};

/* One waiting system call. */
struct caller {
	int listener; /* the descriptor that delivered it; borrowed */
	uint64_t id;
	pid_t thread;
	int call; /* system call number */
	uint64_t args[6];
};

/* Receive the next call. Returns false if its thread has stopped waiting. */
bool caller_receive(int listener, struct caller *ret);
/* End the call with a handler's result. May be called from any thread. */
void caller_respond(const struct caller *caller, long result);

/* Return an argument of type int, whose upper half the kernel ignores. */
int caller_int(const struct caller *caller, unsigned index);
/* Copy len bytes from the caller's memory. Returns false if they are not all readable. */
bool caller_read(const struct caller *caller, uint64_t address, void *ret, size_t len);
/* Copy a string of fewer than size bytes. Returns 0, -EFAULT or -ENAMETOOLONG. */
int caller_read_string(const struct caller *caller, uint64_t address, char *ret, size_t size);
/* Copy len bytes to the caller's memory. Returns false if they are not all writable. */
bool caller_write(const struct caller *caller, uint64_t address, void *bytes, size_t len);

/* Open path with O_PATH and flags, as the caller would from its descriptor dir or AT_FDCWD. An
 * empty path opens dir itself. Returns a descriptor or a negative errno value. */
int caller_open(const struct caller *caller, int dir, const char *path, int flags);
/* Give the caller a copy of fd, with the given number or, if that is -1, the lowest free one.
 * Returns the number or a negative errno value. */
int caller_add_descriptor(const struct caller *caller, int fd, int number, bool close_on_exec);

/* Return a number from /proc/PID/status, such as "PPid" or "Umask", or -1. */
long process_status(pid_t pid, const char *field);
/* Return the inode number of a process's descriptor if it is a socket, 0 if it is something else,
 * or -1 if it is not open. */
int64_t process_socket_inode(pid_t pid, int fd);

/* Write SANDBOX_DENIAL and a printf-style message to stderr, at a limited rate. */
void report_denial(const char *fmt, ...) PRINTF(1, 2);

#endif
