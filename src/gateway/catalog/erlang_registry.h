/* Tools, resources and prompts provided by Erlang nodes.
 *
 * Each Erlang node's registrations are replicated (node/api/erlang_registry.h) in a session that
 * expires when idle. Every cluster node reads them from there, keeps its own link to each Erlang
 * node, and refreshes the session while the Erlang node responds. The tools are therefore the same
 * on all nodes, survive the failure of the node that they were registered with, and expire when no
 * node can reach the Erlang node. A node that has seen it alive and then learns from its host that
 * it has exited deletes the session immediately. */
#ifndef GATEWAY_CATALOG_ERLANG_REGISTRY_H
#define GATEWAY_CATALOG_ERLANG_REGISTRY_H

#include "lib/base/status.h"

struct gateway;
struct uv_loop_s;

/* Start tracking the tools, resources and prompts that Erlang nodes register. If the gateway has no
 * node name, this and the other erlang_registry functions do nothing. Returns ST_OK or ST_NOMEM. */
CHECKED enum status erlang_registry_open(struct gateway *gw, struct uv_loop_s *loop);

/* Reload the registrations of Erlang nodes from the replica, asynchronously. Call this when they
 * may have changed. */
void erlang_registry_reload(struct gateway *gw);

/* Probe the registered Erlang nodes and reload their registrations when due. */
void erlang_registry_tick(struct gateway *gw);

/* Close the links to Erlang nodes and stop probing them. Call erlang_registry_free() after the
 * event loop has stopped. */
void erlang_registry_close(struct gateway *gw);

/* Free the closed Erlang registry. The event loop must have stopped. */
void erlang_registry_free(struct gateway *gw);

#endif
