/* Compares a command's settings with those that the node started with.
 *
 * A node records the source and a short digest of each setting in its data directory. Unlike a
 * request to the node, that also works after a crash. No value is stored or printed. All functions
 * need c->config to be loaded. */
#ifndef NODE_CLI_START_SETTINGS_H
#define NODE_CLI_START_SETTINGS_H

#include "lib/base/json.h"

/* The settings with which a command connects to other nodes, as alternatives for fnmatch(). */
#define CONNECTION_SETTINGS "node_name|cookie|dist_tls_*|epmd_port"

struct cli;

/* Record the settings of the node that this process is about to run, unless another process holds
 * the data directory. A failure is ignored here, and reported by `erlmcp restart`. */
void start_settings_record(const struct cli *c);

/* Name the settings that differ from the running node's on stderr, once per process. Nobody repeats
 * the node's options for each command, so those count only if they are CONNECTION_SETTINGS. Waits
 * for at most a second. */
void start_settings_warn(const struct cli *c);

/* Like start_settings_warn(), but includes all options, and lists of hosts that were edited in the
 * node's files. Returns an array of the names other than those lists, which the caller owns, or
 * NULL if they are unknown. */
json_t *start_settings_diagnose(const struct cli *c);

/* Return whether the running node is known to have another value of a setting. Blocks. */
bool start_settings_is_changed(const struct cli *c, const char *name);

/* Name the settings that a restart would change on stderr. Returns false after printing an error if
 * it would lose one that the caller has neither replaced nor deleted from the node's files, or if
 * there is no node to restart, or no record of a running one. */
bool start_settings_allow_restart(const struct cli *c);

#endif
