/* The catalog as the gateway's clients see it (doc/concepts/catalog.md): endpoints, resolution of
 * requests, list and completion methods, and the lists of a client's own upstream instances.
 * HTTP thread only. */
#ifndef GATEWAY_CATALOG_RESOLVE_H
#define GATEWAY_CATALOG_RESOLVE_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "gateway/access/rules.h"
#include "mcp/protocol.h"
#include "store/store.h"

struct buf;
struct caller;
struct gateway;
struct http_text;
struct ipc_session;
struct mcp_session;
struct response;
struct rpc_message;

/* Prefix of the session keys that hold a client's overrides (upstream/catalog.h). The upstream's
 * name follows it. For state "user", they are in the principal's internal session. */
#define MCP_KEY_LISTS "mcp/lists/"

/* What determines a client's view of the catalog. All pointers are borrowed and may be NULL. */
struct catalog_client {
	const char *endpoint;              /* NAME of /mcp/NAME, or NULL for /mcp */
	const struct ipc_session *session; /* the client's session */
	const struct ipc_session *user;    /* its principal's internal session */
	const struct caller *caller;       /* NULL only if no access rule is applied */
};

/* The target of a request. */
struct resolution {
	/* Borrowed until the next resolution or catalog change. NULL if there is an error, or if
	 * the gateway serves the request itself. */
	const struct catalog_entry *entry;
	int code;           /* JSON-RPC error, or 0 */
	const char *reason; /* static message for code */
	/* The access rules deny the target. entry must not be used, and code is that of an unknown
	 * target. */
	bool denied;
	bool uses_lists;  /* the client's overrides could change the response */
	bool provisional; /* an upstream that is still starting could change the response */
};

/* Find the target of the JSON-RPC request in root, which may have any method. If the target is an
 * upstream, record it in the request's context, so that catalog_resolve() has the same result on
 * every node. */
struct resolution catalog_resolve_for(const struct gateway *gw, const struct catalog_client *client,
                                      json_t *root);

/* Return what the JSON-RPC request in root uses, according to its last resolution. The result
 * points into root. */
struct access_target catalog_access_target(const json_t *root);

/* Handle a list method, such as tools/list, of any protocol version and send the result to r. */
void gateway_handle_list(struct response *r, const struct catalog_client *client,
                         const struct rpc_message *message, enum catalog_kind kind);

/* Handle a completion/complete request that no provider serves, and send the result to r. */
void gateway_handle_completion(struct response *r, const struct rpc_message *message);

/* A client's request to start or stop receiving the updates of a resource. */
struct subscription_request {
	const struct mcp_session *session;
	uint64_t principal; /* from gateway_principal_digest() */
	const char *uri;    /* as the client sent it */
	bool subscribe;
};

/* Pass a subscription on to the upstream that serves its URI, if any. Appends the target of the
 * subscription to ret_target, in the format of subscriptions_put_target(). */
void catalog_set_subscription(struct gateway *gw, const struct catalog_client *client,
                              const struct subscription_request *request, struct buf *ret_target);

/* Handle resources/subscribe or resources/unsubscribe. Updates the session and the upstream, and
 * responds to request id once the session change is committed. request->uri is NULL if missing. */
void gateway_handle_subscribe(struct gateway *gw, uint64_t connection, const json_t *id,
                              const struct catalog_client *client,
                              const struct subscription_request *request);

/* Like catalog_set_subscription() for the strings in the array uris, which come from the
 * subscriptions/listen request of r. Sets r->targets. Denied URIs are recorded in the audit log,
 * once per upstream. */
void catalog_listen(struct response *r, const struct mcp_session *client, const json_t *uris);

/* Return whether the array of URIs of one subscriptions/listen request is small enough to route. */
bool catalog_subscriptions_within_limits(const struct gateway *gw, const char *endpoint,
                                         const json_t *uris);

/* Store in *ret the NAME of a request for /mcp/NAME, or NULL for any other path. The string stays
 * valid as long as the gateway. Returns false if there is no such upstream. */
bool endpoint_from_path(const struct gateway *gw, const struct http_text *path, const char **ret);

/* Error message for a path that endpoint_from_path() rejects, or that the caller may not use. */
#define ENDPOINT_UNKNOWN_MESSAGE                                                                   \
	"no upstream is served under this name: it is misspelled or disabled, its entry was "      \
	"skipped, or no access rule grants it. `erlmcp-admin upstreams` shows the names, and the " \
	"reason for a skipped entry"

/* Convert between the Mcp-Session-Id that a client of the endpoint sees and the ID of its stored
 * session, in either direction. They differ by a keyed hash of the endpoint's name, so an ID names
 * no session on any other endpoint. For /mcp, they are equal. */
struct session_id endpoint_map_session_id(const struct gateway *gw, const char *endpoint,
                                          const struct session_id *id);

/* Build the result of `initialize` or server/discover for protocol version v. /mcp has the
 * instructions of the gateway and the upstreams that the caller on connection may use, and
 * /mcp/NAME describes its upstream. Returns a new reference. */
json_t *endpoint_handshake_result(const struct gateway *gw, uint64_t connection,
                                  const char *endpoint, enum mcp_version v);

/* Send the serialized result of request id to r, adapted to its protocol version, and release r. */
void gateway_send_result(struct response *r, const json_t *id, const struct buf *result);

/* Return the catalog entry that the JSON-RPC request in root refers to, following the route in its
 * context if it has one. The entry is borrowed until the next resolution. On failure, return NULL
 * with a JSON-RPC error in *ret_code and *ret_reason. NULL with *ret_code set to 0 means that
 * providers do not handle this request. */
const struct catalog_entry *catalog_resolve(const struct gateway *gw, const json_t *root,
                                            int *ret_code, const char **ret_reason);

#endif
