/* Lookups of settings by their command-line spelling, and their values as text. */
#ifndef CONFIG_OPTIONS_H
#define CONFIG_OPTIONS_H

#include <stddef.h>

struct buf;
struct config;
struct config_key;
struct node_config;

/* Return the setting that option, given as "--name" or "--name=value", refers to, or NULL if there
 * is none. Accepts the short forms --config and --port. */
const struct config_key *config_option_key(const char *option);

/* Return whether --name is a configuration option. */
bool config_option_is_known(const char *name);

/* Store the configuration option that the misspelled --name probably means in ret, without its
 * leading dashes. Returns false if none is similar. */
bool config_nearest_option(const char *name, char *ret, size_t cap);

/* Return true if a file, the environment or the command line sets the named setting, which must
 * exist. */
bool config_is_set(const struct config *c, const char *name);

/* Return true if the node must not run without its HTTP port, because the port, HTTPS or anything
 * about MCP is configured. Nodes without such settings may share a host and its default port. */
bool config_requires_http(const struct config *c);

/* Append the key's value to b in configuration syntax. Secrets are not redacted. */
void config_format(const struct config_key *key, const struct node_config *values, struct buf *b);

#endif
