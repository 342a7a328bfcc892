/* The reasons why a node refuses to start, other than its settings and their files, which
 * config_check.h covers. The start calls each of these functions when it has learned the fact in
 * question. next_start.h learns the same facts in advance.
 *
 * Only the start itself finds a damaged log, a removal from the cluster, a lack of memory or
 * threads, or a range of distribution ports that it cannot use. */
#ifndef NODE_START_CHECK_H
#define NODE_START_CHECK_H

#include <stdint.h>

#include "lib/base/error.h"

struct identity;
struct node_config;

/* Return whether a directory contains Raft metadata, segment or snapshot files. Blocks. */
bool start_check_has_log(const char *raft_dir);

/* Load the identity of a data directory into *ret, which is zero if no node has run there. Returns
 * an error if it cannot be read, or if the directory has a log without an identity. Blocks. */
CHECKED enum status start_check_identity(const char *data_dir, struct identity *ret,
                                         struct error *error);

/* Return ST_UNSUPPORTED unless a node with these settings can serve a state of that version. */
CHECKED enum status start_check_state_version(const struct node_config *config, uint32_t version,
                                              struct error *error);

/* Return ST_LIMIT if a node cannot run with that limit on open files. */
CHECKED enum status start_check_fd_limit(unsigned limit, struct error *error);

/* Explain the failure st of net_socket_listen() on the HTTP port. Returns whether the node runs
 * without that port; http_required is the result of config_requires_http(). */
bool start_check_tolerates_port(const struct node_config *config, bool http_required,
                                enum status st, struct error *error);

#endif
