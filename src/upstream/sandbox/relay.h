/* Copies the standard streams between the node and a sandboxed command.
 *
 * The node must not share a pipe with the command. The kernel holds a pipe's lock while it copies
 * from a writer's memory, the writer can make that take arbitrarily long, and the other side then
 * waits regardless of O_NONBLOCK and signals. The ends of a socket pair have no such lock, but
 * cannot be opened as /dev/stderr. So the node passes sockets, the command gets pipes, and only its
 * own supervisor can be made to wait. A standard stream that is not a socket is passed on as it
 * is. */
#ifndef UPSTREAM_SANDBOX_RELAY_H
#define UPSTREAM_SANDBOX_RELAY_H

#include <poll.h>

enum { RELAY_POLL_COUNT = 6 };

/* Create the pipes, before fork(). Ends the launcher on failure. */
void relay_open(void);
/* In the child, replace the standard streams with the pipes. */
void relay_attach_command(void);
/* In the parent, close the child's ends. Its own stderr still leads to the node. */
void relay_attach_supervisor(void);

/* Copy what the revents in fds allow without waiting, and fill in fds for the next poll(). The
 * revents must be zero for the first call. */
void relay_transfer(struct pollfd fds[RELAY_POLL_COUNT]);
/* Pass on the output that has been written so far, waiting for the node if necessary. */
void relay_flush(void);

#endif
