/* The capabilities that MCP clients declare, and what a server may send to a client that has them.
 * Performs no I/O.
 *
 * A session-based upstream is initialized once, but a user, shared or cluster instance has
 * different clients. It is therefore told a fixed set of capabilities, and the owner rejects an
 * input request that the call's own client does not cover. Restarting the instance for a new
 * capability would lose its state, and a second process could corrupt its files. An upstream that
 * reads only initialize thus misses unknown extensions, and may try URL elicitation where a form
 * would have worked.
 *
 * The catalog is listed as for a host of MCP Apps, because listing it both ways would need two
 * processes. _meta.ui is not removed for clients that do not declare Apps, as some of them display
 * apps anyway. */
#ifndef MCP_CAPABILITIES_H
#define MCP_CAPABILITIES_H

#include "lib/base/json.h"

enum { CAPABILITIES_LINKS_MAX = 16 /* elicitations of one error that are examined */ };

/* The clients for which the gateway declares capabilities before it knows any of them. */
enum capability_scope {
	CAPABILITIES_PASSIVE, /* those that cannot be sent requests: only Apps and skills */
	CAPABILITIES_TYPICAL, /* also sampling, form elicitation and roots */
	CAPABILITIES_ALL,     /* also URL elicitation, and sampling with tools or context */
};

/* Return a new "capabilities" object for the scope. */
json_t *capabilities_default(enum capability_scope scope);

/* Return whether a client declares the MCP Apps extension. Accepts NULL. */
bool capabilities_has_apps(const json_t *declared);

/* Return the static name of the capability that an input request, {"method", "params"}, needs and
 * that the client has not declared, such as "elicitation.url". Returns NULL if there is none. */
const char *capabilities_missing(const json_t *declared, const json_t *request);

/* Return a new reference to an input request for a client of MCP 2025-11-25, which requires an
 * elicitationId in URL mode. A missing one is derived from the params. */
json_t *capabilities_add_elicitation_id(json_t *request);

/* Return a new JSON-RPC error -32042 with one URL elicitation. Takes ownership of prompt, the
 * string that the user sees. */
json_t *capabilities_require_link(const char *message, const char *id, json_t *prompt,
                                  const char *url);

/* Return a new array of the elicitations, which stay opaque, in the JSON-RPC error -32042, "URL
 * elicitation required". Returns NULL for any other error, or if it has none. */
json_t *capabilities_required_links(const json_t *error);

/* Return a new reference to a JSON-RPC error for a client that cannot act on those elicitations. If
 * it has any, it gets another code and its message gains the links. */
json_t *capabilities_spell_out_links(json_t *error);

/* Return whether a tool's _meta.ui.visibility hides it from the model. Only a host of MCP Apps
 * would honor that. */
bool capabilities_tool_is_app_only(const json_t *tool);

/* Return a new reference to an opaque tool result for a client that displays no apps. If it has
 * structuredContent but no content, it gets the former as text. Returns NULL if that is not
 * UTF-8. */
json_t *capabilities_add_text_content(json_t *result);

#endif
