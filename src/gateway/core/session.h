/* Decoding of MCP session IDs and session attributes. */
#ifndef GATEWAY_CORE_SESSION_H
#define GATEWAY_CORE_SESSION_H

#include <stdint.h>

#include "lib/base/json.h"
#include "mcp/jsonrpc.h"
#include "mcp/protocol.h"
#include "replication/replica/ipc.h"
#include "replication/store/limits.h"
#include "upstream/provider/limit_error.h"

struct buf;
struct gateway;
struct state_write;

/* Buffer size for the name of a principal (an authenticated caller), including the NUL. */
enum { MCP_PRINCIPAL_MAX = 64 };

/* The principal shared by all unauthenticated clients. It differs from the empty principal, whose
 * sessions no client can access. */
#define MCP_PRINCIPAL_ANONYMOUS "anonymous"

/* The principal of the internal sessions that no call is charged for: one per upstream, and one per
 * principal that has instances. It is empty, so no client can access them and no limit applies. */
#define MCP_PRINCIPAL_INTERNAL ""

/* Prefix of the keys that the gateway stores in a session. */
#define MCP_KEY_PREFIX "mcp/"

/* Session key for the log level that the client set with logging/setLevel. */
#define MCP_KEY_LEVEL "mcp/level"

/* Session key for the capabilities of a legacy SSE client, whose session is created before it sends
 * `initialize`. */
#define MCP_KEY_CLIENT "mcp/client"

/* Prefix of the session keys that record resource subscriptions. The URI that the client used
 * follows it, and the value is from subscriptions_put_target(). */
#define MCP_KEY_RESOURCE "mcp/resource/"

/* IDs of a session's event streams. MCP_STREAM_SESSION carries messages to the client that belong
 * to no call. */
enum {
	MCP_STREAM_SESSION = 1,
	MCP_STREAM_PLACEMENT = 2, /* notices to the owners of instances (placement.c) */
	MCP_STREAM_CATALOG = 3,   /* an upstream's catalog (catalog_sync.c) */
	MCP_STREAM_JOURNAL_BIT = STREAM_JOURNAL_BIT, /* set in the ID of every journal stream */
};

/* Prefix of the session keys that record which process owns a stateful upstream instance. The
 * upstream's name follows it. */
#define MCP_KEY_PLACEMENT "mcp/place/"

/* Bit flags for the server-to-client requests and extensions that an MCP client declares. */
enum client_capability {
	CLIENT_CAP_SAMPLING = 1,
	CLIENT_CAP_ELICITATION = 2,
	CLIENT_CAP_ROOTS = 4,
	CLIENT_CAP_APPS = 8
};

/* The attributes of a client's session that are needed to process its requests. */
struct mcp_session {
	struct session_id id;
	enum mcp_version version;
	unsigned capabilities; /* bitmask of enum client_capability */
	unsigned log_level;    /* minimum level sent to the client; see mcp_log_level_parse() */
};

/* What a call needs to know about its client, on whichever node it runs. */
struct client_traits {
	/* It has no session. The journal of each call gets a session of its own, and a set of input
	 * requests ends the response, after which the client repeats its request. */
	bool sessionless;
	bool can_resume; /* it can continue an interrupted response from the call's journal */
	bool is_primed;  /* it learns the journal's location even before the call's first message */
};

/* Return the traits of a session's client. */
struct client_traits mcp_session_traits(const struct mcp_session *session);

/* Return the client capabilities and log level that a sessionless (MCP 2026-07-28) request declares
 * in its _meta. The session ID in the result is zero. */
struct mcp_session mcp_session_from_meta(const struct rpc_message *message);

/* Convert the name of an RFC 5424 severity to a number from 0 ("debug") to 7 ("emergency"). Returns
 * 8 for an unknown name. */
unsigned mcp_log_level_parse(const char *name);

/* Return the capabilities that the client of a stored session declared, as a new reference, or NULL
 * if it declared none. */
json_t *mcp_session_capabilities(struct ipc_session stored);

/* Store the name of a session key that consists of a prefix and an upstream's name in ret. Returns
 * its length. */
size_t upstream_key_name(const char *prefix, const char *upstream, char ret[SESSION_KEY_MAX]);

/* Return that key of a stored session, pointing into it. It is zeroed if it does not exist. */
struct ipc_key upstream_key_find(struct ipc_session stored, const char *prefix,
                                 const char *upstream);

/* Decode a session read from the replica into *ret. Returns false if it belongs to another
 * principal or is not an MCP client session. */
bool mcp_session_decode(const struct session_id *id, struct ipc_session stored,
                        const char *principal, struct mcp_session *ret);

/* Name of the Idempotency-Key HTTP header. For requests in a session, the header's value is copied
 * to a JSON member of this name, so that it becomes part of the request digest. */
#define MCP_IDEMPOTENCY_KEY "idempotency-key"

/* Create the session call->id for the gateway's own data; clients cannot access it. It is charged
 * to principal, or to no client if that is NULL. protocol is the MCP version to record, or NULL.
 * The session expires after ttl_ms without use. call->done receives the result. */
void gateway_create_internal_session(struct gateway *gw, struct state_write *call,
                                     const char *principal, const char *protocol, uint64_t ttl_ms);

/* Return whether gateway_create_internal_session() created a stored session for this principal. */
bool internal_session_belongs_to(struct ipc_session stored, const char *principal);

/* Append the target of a subscription to b: the name of the upstream, which is NULL for the node's
 * own providers, a NUL, and the URI that the upstream uses. */
void subscriptions_put_target(struct buf *b, const char *upstream, const char *uri);

/* Return whether a subscription's target is on this upstream. If so, point *ret_uri at its URI. */
bool subscriptions_parse_target(struct bytes_view target, const char *upstream,
                                struct bytes_view *ret_uri);

/* Return the per-principal limit that a store result reports, or PRINCIPAL_LIMIT_NONE. */
enum principal_limit principal_limit_of_result(enum store_result result);

#endif
