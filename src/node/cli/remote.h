/* RPC from the command line to other cluster nodes. The local node is reached over its control
 * socket; for the others, the program connects as a hidden Erlang node with the cluster's cookie,
 * which works even if the local node is down. */
#ifndef NODE_CLI_REMOTE_H
#define NODE_CLI_REMOTE_H

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

struct cli;
struct dist_client;
struct term;
struct node_config;

/* How long a node may send nothing at all. It leaves a command time to end within three seconds. */
enum { REMOTE_SILENCE_MS = 2200 };

/* Create an Erlang distribution client for calling cluster nodes with remote_call_text(). On
 * failure, prints the error to stderr and returns NULL. Release it with dist_client_close(). */
struct dist_client *remote_open(const struct cli *c);
/* Like remote_open(), for calls to one node, which may have any loopback address. */
struct dist_client *remote_open_for(const struct cli *c, const char *node);

/* An Erlang RPC: module:function(args) on the given node. */
struct remote_call {
	const char *node;
	const char *module;
	const char *function;
	const struct term *const *args;
	size_t n_args;
	int timeout_ms;
};

/* Perform an Erlang RPC that returns {ok, Text}, and append Text to ret. Returns ST_CLOSED if the
 * node does not respond, or ST_UNSUPPORTED if it returns any other term, as an older release
 * would. */
CHECKED enum status remote_call_text(struct dist_client *client, const struct remote_call *call,
                                     struct buf *ret);

/* Fetch the cluster status from the local node, to learn the members. The caller owns the result.
 * Returns NULL on failure; a failed request has already been reported to the user. */
json_t *remote_local_status(struct cli *c);

/* Expand name to a full node name in ret. A name such as "erlmcp@host" is copied unchanged; a bare
 * host name gets the part before the "@" from the local node's name. */
void remote_node_name(const struct cli *c, const char *name, char *ret, size_t cap);

/* Like dist_client_open(), with the node name `name` and the distribution settings in v, which must
 * outlive the client. Prints nothing. */
CHECKED enum status remote_open_named(const struct node_config *v, const char *name,
                                      struct dist_client **ret, char *error, size_t error_cap);

#endif
