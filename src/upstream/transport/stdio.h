/* Stdio transport for upstreams: newline-delimited messages on a subprocess's stdin and stdout. */
#ifndef UPSTREAM_TRANSPORT_STDIO_H
#define UPSTREAM_TRANSPORT_STDIO_H

#include <sys/types.h>

#include "lib/base/status.h"
#include "upstream/core/state.h"
#include "upstream/transport/transport.h"

/* Spawn the upstream's command for owner and open a transport on its stdin and stdout. ops is
 * copied, and no callback runs before this returns. On failure, reason (UPSTREAM_REASON_MAX bytes)
 * receives a message. */
CHECKED enum status transport_open_stdio(const struct upstream *up, struct instance_owner owner,
                                         const struct transport_ops *ops, struct transport **ret,
                                         char *reason);

/* Return the process ID of a transport from transport_open_stdio(). */
pid_t transport_stdio_pid(const struct transport *transport);

#endif
