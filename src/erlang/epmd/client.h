/* Asynchronous client for the Erlang Port Mapper Daemon (EPMD). Each query uses its own
 * connection. */
#ifndef ERLANG_EPMD_CLIENT_H
#define ERLANG_EPMD_CLIENT_H

#include <stddef.h>
#include <stdint.h>

#include "erlang/dist/epmd.h"
#include "lib/base/address.h"
#include "lib/base/status.h"

struct uv_loop_s;
struct epmd_query;

/* Completion callback of an EPMD query. On success, bytes holds the raw response, valid during the
 * callback, and error is NULL. On failure, bytes is NULL and error describes the cause. A PORT2
 * query completes as soon as the response is whole, a NAMES query when EPMD closes the
 * connection. */
typedef void (*epmd_query_cb)(void *arg, const uint8_t *bytes, size_t len, const char *error);

/* Connect to the EPMD at address and send request. Unless the query is canceled, cb is called once
 * on loop, after which the query frees itself. Returns ST_NOMEM or ST_IO, without calling cb, if
 * the query cannot be started. */
CHECKED enum status epmd_query_start(struct uv_loop_s *loop, const union address *address,
                                     const struct epmd_request *request, epmd_query_cb cb,
                                     void *arg, struct epmd_query **ret);
/* Return true if the query has established its TCP connection to EPMD. */
bool epmd_query_connected(const struct epmd_query *q);
/* Cancel and free a pending EPMD query without calling its callback. Queries have no timeout of
 * their own, so callers also use this to enforce deadlines. */
void epmd_query_cancel(struct epmd_query *q);

#endif
