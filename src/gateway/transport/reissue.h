/* Recognizes a sessionless mutating tool call that its client sends again, under a new ID, because
 * a failed node broke its stream (MCP 2026-07-28, Streamable HTTP). HTTP thread only.
 *
 * A response that lasts for SSE_UPGRADE_MS gets a *stream record* in the replicated store, which
 * names the call's journal. Its node renews the record every second, and removes it when the
 * response ends or the client hangs up. A record that is neither renewed nor removed is *lost*. The
 * next identical call of the same principal, the *reissue*, claims it with a compare-and-set and
 * attaches to that journal instead of running.
 *
 * See doc/internals/protocol/call-journal.md. The functions accept any request. */
#ifndef GATEWAY_TRANSPORT_REISSUE_H
#define GATEWAY_TRANSPORT_REISSUE_H

#include "lib/base/status.h"

struct gateway;
struct ipc_session;
struct journal_position;
struct mcp_request;
struct resume_token;

/* PHASE_ROUTE: if the request must read the records of identical calls now, start that read with
 * request->lookup and return true. */
bool reissue_start_read(struct mcp_request *request);

/* If request->lookup was that read, look for a lost record in the borrowed session and return true.
 * stored is NULL if there is no such session. */
bool reissue_on_read(struct mcp_request *request, const struct ipc_session *stored);

/* Return ST_OK if the request may go on, ST_AGAIN if its search continues on the next tick, or the
 * error of a claim that has failed. The request must then be rejected. */
CHECKED enum status reissue_search_status(const struct mcp_request *request);

/* Return whether the request is a reissue, or may be one as far as this node knows. */
bool reissue_is_possible(const struct mcp_request *request);

/* Return the position at which a reissue continues the lost call, or NULL for any other request.
 * It is valid until the request ends. */
const struct resume_token *reissue_lost_call(const struct mcp_request *request);

/* Store a record for the request's response, which has followed its call up to `at`. Returns false
 * if none is needed. Otherwise calls on_stored later, unless the request ends first. It does so
 * even if the store has no room for the record. */
bool reissue_store_record(struct mcp_request *request, const struct journal_position *at,
                          void (*on_stored)(struct mcp_request *request));

/* Leave the request's record lost, because this node cannot complete its response. Returns whether
 * it had one, so that a reissue would be recognized. */
bool reissue_abandon(struct mcp_request *request);

/* Handle the disconnect of a client that was waiting for its call. Returns false if the request
 * never had a record. Otherwise the caller must not cancel the call, which a reissue may have
 * claimed. If cancels is set, the call is canceled once the record has been removed. */
bool reissue_on_disconnect(struct mcp_request *request, bool cancels);

/* PHASE_LOG: remove the record of a request that has been answered. It stays lost if the request
 * was rejected before it reached its call, or was answered just after a pause of this node. */
void reissue_on_request_end(struct mcp_request *request);

/* Renew records and repeat failed writes. Called on every gateway tick, and once more at shutdown
 * to free the records. */
void reissue_tick(struct gateway *gw);

#endif
