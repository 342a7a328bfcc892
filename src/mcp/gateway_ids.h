/* How a gateway recognizes an upstream that leads back to itself.
 *
 * Such an upstream would add the gateway's catalog to itself without end. Addresses cannot reveal
 * that, because the route may pass through another member, a proxy, a bridge or another gateway.
 * Each cluster therefore has a random ID. The result of its handshake lists that ID, followed by
 * those that the endpoint's upstreams have listed in theirs. */
#ifndef MCP_GATEWAY_IDS_H
#define MCP_GATEWAY_IDS_H

#include "lib/base/json.h"

/* The member of the result's _meta that has the array of IDs. */
#define GATEWAY_IDS_KEY "erlmcp/gateways"

enum {
	GATEWAY_ID_LENGTH = 16, /* hexadecimal digits */
	GATEWAY_IDS_MAX = 256,  /* in one result */
};

/* Return the borrowed array of IDs in the result of a handshake, or NULL. Its items come from the
 * server, and can have any type. */
static inline json_t *gateway_ids_of(const json_t *result)
{
	json_t *ids = json_object_get(json_object_get(result, "_meta"), GATEWAY_IDS_KEY);

	return json_is_array(ids) && json_array_size(ids) <= GATEWAY_IDS_MAX ? ids : NULL;
}

#endif
