/* HTTP transport for upstreams. It performs the network I/O for the sans-I/O state machine in
 * mcp/client/http.h. */
#ifndef UPSTREAM_TRANSPORT_HTTP_H
#define UPSTREAM_TRANSPORT_HTTP_H

#include "lib/base/json.h"
#include "lib/base/status.h"
#include "mcp/client/http.h"
#include "upstream/auth/secrets.h"
#include "upstream/core/state.h"
#include "upstream/transport/transport.h"

struct mcp_http;

/* Open a transport to the upstream's URL, using the shared connection pool. It continues session,
 * which is copied, if that has an ID. ops is copied, and no callback runs before this returns. On
 * failure, reason (UPSTREAM_REASON_MAX bytes) receives a message. */
CHECKED enum status transport_open_http(const struct upstream *up, struct instance_owner owner,
                                        struct mcp_http_session session,
                                        const struct transport_ops *ops, struct transport **ret,
                                        char *reason);

/* Return the protocol state of an HTTP transport, borrowed, or NULL for a stdio transport or NULL.
 */
struct mcp_http *transport_http_state(const struct transport *transport);
/* Let requests start again after transport_ops.on_token_rejected, by the next tick. transport may
 * be NULL. */
void transport_http_resume(struct transport *transport);
/* Call signed_headers_add_caller() for an HTTP transport, with the header lines of a call. */
void transport_http_add_caller(struct transport *transport, json_t *identity, struct buf *lines);

/* Return the upstream's common secrets, personal (instance_owner.secrets) and the session ID of
 * transport, which may be of any type or NULL. They are borrowed. */
struct secret_set transport_secrets(const struct upstream *up, json_t *personal,
                                    const struct transport *transport);

/* Return a new object with the request that deletes the session of an open HTTP transport, or NULL
 * if that is not possible. */
json_t *transport_http_prepare_delete(struct transport *transport);
/* Like transport_http_prepare_delete(), for a session that has no transport. */
json_t *transport_http_prepare_delete_recorded(const struct upstream *up,
                                               struct instance_owner owner,
                                               struct mcp_http_session session);
/* Send such a request, which is borrowed, and ignore its outcome. Accepts NULL. */
void transport_http_send_delete(struct upstream_set *set, const json_t *request);

#endif
