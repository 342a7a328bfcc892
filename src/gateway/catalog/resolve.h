/* Resolves requests to entries of the catalog as a client sees it (doc/concepts/catalog.md). HTTP
 * thread only. */
#ifndef GATEWAY_CATALOG_RESOLVE_H
#define GATEWAY_CATALOG_RESOLVE_H

#include <stdint.h>

#include "gateway/access/rules.h"
#include "lib/base/json.h"
#include "mcp/catalog_view.h"

struct caller;
struct catalog_entry;
struct gateway;
struct ipc_session;

/* Prefix of the session keys that hold a client's overrides (upstream/catalog.h). The upstream's
 * name follows it. For state "user", they are in the principal's internal session. */
#define MCP_KEY_LISTS "mcp/lists/"

/* What determines a client's view of the catalog. All pointers are borrowed and may be NULL. */
struct catalog_client {
	const char *endpoint;              /* the upstream of /mcp/NAME, or NULL */
	const struct ipc_session *session; /* the client's session */
	const struct ipc_session *user;    /* its principal's internal session */
	const struct caller *caller;       /* NULL only if no access rule is applied */
	bool sessionless;                  /* it uses 2026-07-28 */
	const char *tool_set;              /* the tool set of /mcp/NAME, or NULL */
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
	bool unknown;     /* there is no target of that name */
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

/* Return the catalog entry that the JSON-RPC request in root refers to, following the route in its
 * context if it has one. The entry is borrowed until the next resolution. On failure, return NULL
 * with a JSON-RPC error in *ret_code and *ret_reason. The code is RPC_REJECTED only if the access
 * rules deny the request, and 0 if providers do not handle it. */
const struct catalog_entry *catalog_resolve(const struct gateway *gw, const json_t *root,
                                            int *ret_code, const char **ret_reason);

/* Like catalog_resolve(), but without the costly check of the arguments, so the result must not be
 * used to run the call. */
const struct catalog_entry *catalog_resolve_name(const struct gateway *gw, const json_t *root);

/* Return the catalog as a client sees it, before access rules. The caller frees its sources. */
struct catalog_view catalog_open_view(const struct gateway *gw,
                                      const struct catalog_client *client);

/* Return whether the client's own list of tools is stored for any upstream of its endpoint. */
bool catalog_has_own_tools(const struct gateway *gw, const struct catalog_client *client);

/* Return whether this node is loading the client's own tools from an upstream that needs a login.
 * If start is true, first start that wherever its overrides lack them or may have expired. The
 * caller must be a user.
 */
bool catalog_load_own_tools(const struct gateway *gw, const struct catalog_client *client,
                            bool start);

/* Return the node's own prompt or template that the params of completion/complete refer to, or NULL
 * if there is none that the client may use. It is borrowed until the catalog changes. */
const struct catalog_entry *catalog_find_own_completion(const struct gateway *gw,
                                                        const struct catalog_client *client,
                                                        const json_t *params);

/* Return the names of the catalog entries that clients can list, as {"tools": {NAME: true, ...},
 * ...}. Returns a new reference. */
json_t *gateway_catalog_names(const struct gateway *gw);

/* Treat the upstream's tool that catalog_resolve_for() has just found for root as mutating. If
 * call_route_set() fails, *result becomes an error. */
void catalog_make_mutating(struct resolution *result, json_t *root);

#endif
