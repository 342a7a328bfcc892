/* Standalone Erlang Port Mapper Daemon (EPMD). */
#ifndef ERLANG_EPMD_DAEMON_H
#define ERLANG_EPMD_DAEMON_H

#include "erlang/epmd/server.h"
#include "lib/base/status.h"

/* Run a standalone Erlang port mapper (EPMD). Blocks until SIGTERM, SIGINT or an accepted
 * KILL request. Returns ST_EXISTS if the port is already in use. */
CHECKED enum status epmd_daemon_run(const struct epmd_endpoint *at);

#endif
