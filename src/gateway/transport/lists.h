/* The methods that are answered from the catalog. Their request must be in PHASE_DISPATCH. */
#ifndef GATEWAY_TRANSPORT_LISTS_H
#define GATEWAY_TRANSPORT_LISTS_H

#include "mcp/catalog.h"

struct response;

/* Respond to a list method, such as tools/list, of any protocol version. */
void lists_send(struct response *response, enum catalog_kind kind);

/* Respond to a completion/complete request that no provider serves, with the values of a prompt or
 * template argument that start with the given prefix. */
void lists_send_completion(struct response *response);

#endif
