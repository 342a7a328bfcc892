/* Applies the per-principal limits to requests (doc/guides/limits.md). */
#ifndef GATEWAY_TRANSPORT_LIMIT_H
#define GATEWAY_TRANSPORT_LIMIT_H

#include <stdint.h>

#include <jansson.h>

#include "provider/limit_error.h"
#include "store/store.h"

struct gateway;

/* Count a rejection, and mark the request on connection as denied. Sends nothing. */
void gateway_note_limited(struct gateway *gw, uint64_t connection, enum principal_limit limit);

/* Call gateway_note_limited(), and send 429 with Retry-After (RFC 6585, 4) and the JSON-RPC error
 * object `error`. id is the request's ID, or NULL. */
void gateway_send_limit_error(struct gateway *gw, uint64_t connection, const json_t *id,
                              struct limit_rejection rejection, const json_t *error);

/* Like gateway_send_limit_error(), with the usual error object for the rejection. */
void gateway_send_limited(struct gateway *gw, uint64_t connection, const json_t *id,
                          struct limit_rejection rejection);

/* Respond to a request whose write the store rejected: 429 for a principal's limit, else 503. */
void gateway_send_store_error(struct gateway *gw, uint64_t connection, const json_t *id,
                              enum store_result result);

#endif
