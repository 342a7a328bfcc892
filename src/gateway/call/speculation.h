/* Speculative execution: a read-only call starts while a quorum is still confirming its session, so
 * the latency is the longer of the two rather than their sum
 * (doc/internals/decisions/0017-gateway.md).
 *
 * Until then, the call has no subscriber and no journal. Its notifications, input requests and
 * response are buffered. */
#ifndef GATEWAY_CALL_SPECULATION_H
#define GATEWAY_CALL_SPECULATION_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

struct gateway;
struct gateway_call;
struct ipc_session;
struct mcp_session;
struct subscriber;
struct session_id;

/* A read-only call that was dispatched while its session lookup was still in flight. Its output is
 * withheld until speculation_confirm(). */
struct speculation {
	struct gateway_call *call; /* NULL if no call was started */
	uint64_t epoch;            /* placement epoch of the instance that executes it */
};

/* Start the request in root without waiting for the session lookup, if it is read-only and the
 * session's upstream instance runs on this node. The call adds its own reference to root. If the
 * request is not eligible, the result's call is NULL. */
struct speculation speculation_begin(struct gateway *gw, const struct session_id *session,
                                     const char *principal, json_t *root);

/* Validate a read-only call that was started before its session lookup finished, against the
 * session that has now been read. Returns true if the call takes the subscriber, which may have
 * ended on return. Returns false if no call was started or the upstream instance has moved. */
bool speculation_confirm(struct speculation *s, struct subscriber *subscriber,
                         const struct mcp_session *session, const struct ipc_session *read);

/* Cancel a read-only call that was started before its session lookup finished, and discard its
 * output. Does nothing if no call was started or speculation_confirm() accepted it. */
void speculation_discard(struct speculation *s);

#endif
