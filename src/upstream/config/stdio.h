/* Configuration of stdio upstreams: command, environment and working directory. */
#ifndef UPSTREAM_CONFIG_STDIO_H
#define UPSTREAM_CONFIG_STDIO_H

#include "lib/base/error_list.h"

struct upstream_config;

/* Read the command, environment and working directory from config->entry, substituting variables.
 * Errors are added as config/findings.h describes. */
void upstream_read_stdio_config(struct upstream_config *config, struct error_list *errors);

#endif
