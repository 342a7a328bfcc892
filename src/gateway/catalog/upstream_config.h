/* Reports the state of the upstream configuration to the node, and raises ALARM_UPSTREAMS_INVALID.
 * See "Reloading" in doc/reference/servers.md. HTTP thread only. */
#ifndef GATEWAY_CATALOG_UPSTREAM_CONFIG_H
#define GATEWAY_CATALOG_UPSTREAM_CONFIG_H

#include <stdint.h>

#include "lib/base/cursor.h"

struct gateway;
struct upstream_config_watch;

/* Error message for the MCP clients of a node that has not been able to load its upstreams. */
#define UPSTREAMS_UNLOADED_MESSAGE                                                       \
	"this node cannot serve MCP because its upstream configuration is invalid: use " \
	"another node, and ask the operator to run `erlmcp validate`"

/* The state of a node's upstream configuration. It can be copied between threads. */
struct upstream_config_report {
	bool unloaded;   /* the file has been unusable since startup, so no requests are served */
	char digest[16]; /* of the definitions in force: hexadecimal, "none", or "" if unknown */
	char error[400]; /* why the file or a part of it could not be loaded, or "" */
};

/* Set gw->upstream_config. */
void upstream_config_open(struct gateway *gw);
/* Free the result of upstream_config_open(). Accepts NULL. */
void upstream_config_free_watch(struct upstream_config_watch *watch);
/* Update the report and the alarm. Call on every gateway tick. */
void upstream_config_tick(struct gateway *gw);
/* Return the borrowed 32-byte digest of the definitions in force, which is all zeros if there are
 * none, or NULL if it is unknown. */
const uint8_t *upstream_config_digest(const struct gateway *gw);
/* Return true if MCP requests must be rejected with UPSTREAMS_UNLOADED_MESSAGE. */
bool upstream_config_is_unloaded(const struct gateway *gw);

#endif
