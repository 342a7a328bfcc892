/* Configuration of stdio upstreams: command, environment and working directory. */
#ifndef UPSTREAM_CONFIG_STDIO_H
#define UPSTREAM_CONFIG_STDIO_H

#include "lib/base/status.h"

struct upstream_config;

/* Read the command, environment and working directory from config->entry, substituting variables.
 * Returns ST_OK, ST_NOMEM, or ST_INVALID or ST_NOT_FOUND (see variables_expand()) with a message in
 * reason (UPSTREAM_REASON_MAX bytes). */
CHECKED enum status upstream_read_stdio_config(struct upstream_config *config, char *reason);

#endif
