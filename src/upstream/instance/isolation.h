/* Client isolation: which clients may use an upstream, and which client receives a request or log
 * message from an instance that serves several. See "Instances and client isolation" in
 * doc/concepts/isolation.md. */
#ifndef UPSTREAM_INSTANCE_ISOLATION_H
#define UPSTREAM_INSTANCE_ISOLATION_H

#include <stdint.h>

#include "mcp/client/client.h"

struct affinity_key;
struct call;
struct instance;
struct upstream;
struct upstream_call;

/* Error message for a sessionless client that calls an upstream with per-session state. */
#define UPSTREAM_SESSION_REQUIRED \
	"the upstream requires a session: reconnect with protocol version 2025-11-25 or earlier"

/* Special values of the client IDs that tell apart the callers of one upstream instance. */
enum {
	CLIENT_UNKNOWN = 0, /* matches no call */
	CLIENT_OWNER = 1,   /* the only client of an instance that belongs to a session */
};

/* Return whether the upstream can serve only clients that have a session. */
bool upstream_requires_session(const struct upstream *up);
/* Return whether the instance serves the sessionless clients of a dual HTTP upstream with state
 * "session". They must not share a session, so it uses only 2026-07-28. */
bool instance_must_skip_initialize(const struct instance *inst);
/* Return how a starting instance checks whether its upstream is dual, once initialize has been
 * answered. An instance that no sessionless client can use does not check. */
enum mcp_probe instance_choose_probe(const struct instance *inst);
/* Return whether using this instance could leak state between clients: the upstream is configured
 * for per-session state and the running instance may hold some, but owner stands for all
 * sessionless clients of a principal. Nothing may be sent to such an instance. */
bool instance_would_share_session(const struct instance *inst, const struct affinity_key *owner);
/* Return an ID for the client that made the call, used to route the upstream's requests and log
 * messages. Two calls on inst get the same ID only if they are known to come from the same client,
 * so each sessionless call gets a new one. */
uint64_t instance_identify_client(struct instance *inst, const struct call *call);
/* Count the client of a call that has ended as active for one more timeout, because the upstream
 * may still be working on that call. */
void upstream_call_mark_still_running(const struct upstream_call *pending);
/* Return whether the upstream has got as far as the call's input request, and no answer. */
bool upstream_call_stands_at_input(const struct upstream_call *pending);
/* Return the ID (from instance_identify_client()) of the client that should receive a request or
 * log message from the upstream, or CLIENT_UNKNOWN if that cannot be determined. origin is the
 * request that caused the message, or 0 if the transport cannot tell. */
uint64_t instance_find_recipient(struct instance *inst, uint64_t origin);
/* The same for an input request, which is_roots if it is roots/list. Calls that already wait for
 * input are not taken for its cause. A shared instance accepts only those that are part of a call's
 * result (MCP 2026-07-28), so they have a client too. */
uint64_t instance_find_respondent(struct instance *inst, uint64_t origin, bool is_roots);
/* Record that the call's client receives an elicitation with these params, which may be opaque.
 * Only the most recent ones that have an elicitationId are kept. */
void upstream_call_note_elicitation(const struct upstream_call *pending, const json_t *params);
/* Store in *ret the session that should receive a notification, {"method", "params"}, that is not
 * part of a call. Only the first 64 bits of its ID may be set. Returns false if there is none. */
bool instance_find_notified_session(struct instance *inst, const json_t *notification,
                                    struct affinity_key *ret);

#endif
