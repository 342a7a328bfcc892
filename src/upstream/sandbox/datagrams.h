/* Sends the UDP datagrams of a sandbox.
 *
 * The destination of sendmsg() is in memory, and the supervisor cannot perform every sendmsg(),
 * because it lacks the descriptors that programs pass with it. So the sandbox's UDP sockets are
 * shut down for writing, which is permanent, and can only receive. They get descriptor numbers in a
 * range for which the filter notifies the supervisor of writes, and the supervisor sends the data
 * from a second socket on the same port. Sending fails with EPIPE under any other number. */
#ifndef UPSTREAM_SANDBOX_DATAGRAMS_H
#define UPSTREAM_SANDBOX_DATAGRAMS_H

#include "upstream/sandbox/caller.h"
#include "upstream/sandbox/destinations.h"

/* The range is aligned to its size, which is a power of two, and within reach of select(). */
enum { DATAGRAM_FD_FIRST = 768, DATAGRAM_FD_COUNT = 256 };

/* Handle write(), writev(), sendto(), sendmsg() or sendmmsg() as described in caller.h. */
long datagrams_send(const struct caller *caller, const struct destinations *destinations);

#endif
