/* Warnings about text that looks like a reference, but reaches a server as it is. They concern the
 * current member (config/findings.h), and never quote the text, which may be a password. */
#ifndef UPSTREAM_CONFIG_UNEXPANDED_H
#define UPSTREAM_CONFIG_UNEXPANDED_H

#include "lib/base/reference.h"

struct upstream_config;

/* Check a value of the entry as it was written. what names it in the warning. */
void unexpanded_check_value(const struct upstream_config *config, const char *text,
                            const char *what);

/* Check the value of a variable in the entry's "envFile". */
void unexpanded_check_env_file(const struct upstream_config *config, const char *name,
                               const char *value);

/* Check a reference in "args" to the entry's own "env", which its program has to replace. */
void unexpanded_check_argument(const struct upstream_config *config,
                               const struct reference *reference);

/* Warn that an argument takes a variable from the node, although the entry's "env" defines it. */
void unexpanded_check_shadowed(const struct upstream_config *config, const char *name);

/* Return whether this element of "args" is a header in which mcp-remote replaces ${NAME}. */
bool unexpanded_is_remote_header(const struct upstream_config *config, const json_t *argument);

#endif
