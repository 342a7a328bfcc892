/* Interpretation of the HTTP error responses of an MCP server. */
#ifndef MCP_CLIENT_HTTP_ERRORS_H
#define MCP_CLIENT_HTTP_ERRORS_H

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "mcp/client/http.h"

/* The function of struct mcp_http_config that removes secrets, and its argument. */
struct http_error_redactor {
	redact_cb redact;
	const void *arg;
};

/* An upstream's error response, and what is known about the request's credentials. */
struct http_error {
	unsigned code;
	struct bytes_view body;
	bool anonymous;   /* no credentials are configured */
	bool names_login; /* see struct mcp_http_headers */
	bool is_optional; /* see http_message_is_optional() */
};

/* Describe an upstream's HTTP status, with its likely cause if there is one, and a redacted excerpt
 * of the body unless that is markup. */
void http_error_describe(const struct http_error_redactor *redactor, const struct http_error *error,
                         char ret[MCP_HTTP_REASON_MAX]);

/* Like http_error_describe(), for the response that showed a session to be lost. */
void http_error_describe_expiry(const struct http_error_redactor *redactor, unsigned code,
                                struct bytes_view body, char ret[MCP_HTTP_REASON_MAX]);

/* Describe an HTTP status with a redacted excerpt of the server's message. */
void http_error_quote(const struct http_error_redactor *redactor, unsigned code,
                      const char *message, char ret[MCP_HTTP_REASON_MAX]);

/* Describe the status with which a server has rejected the first request of the configured
 * transport `kind`, and suggest the other transport. `message` is the server's, or NULL. */
void http_error_suggest_transport(const struct http_error_redactor *redactor, unsigned code,
                                  const char *message, enum mcp_http_kind kind,
                                  char ret[MCP_HTTP_REASON_MAX]);

/* Append the error for a legacy SSE endpoint whose origin is not that of the server's url. */
void http_error_describe_endpoint(const char *endpoint, const char *url, struct buf *ret);

/* Whether a response body, which may be malformed, carries the JSON-RPC ID `id`. Such a response
 * may come from the tool, whatever its status and text. Returns false if `id` is NULL. */
bool http_error_has_id(struct bytes_view body, const json_t *id);

/* Whether the status and the JSON-RPC error message, which may be NULL, are those of a transport
 * that rejects an unknown session before dispatching the request. Only the 404 of the specification
 * and the exact wording of the SDKs show that. */
bool http_error_is_unknown_session(unsigned code, const char *message);

/* Whether an error text, which may be NULL, is about a session or its initialization. */
bool http_error_names_session(const char *text);

/* Whether the status and the JSON-RPC error message, which may be NULL, suggest that the request's
 * session has expired. Many servers return 400 instead of the specified 404. */
bool http_error_suggests_expiry(unsigned code, const char *message);

/* Whether the status says that the server is overloaded or that a proxy could not reach it. */
bool http_error_is_outage(unsigned code);

/* Whether the status and the JSON-RPC error code of a failed initialize call for legacy SSE. After
 * 400, 404 or 405, the client issues a GET request and expects an SSE stream (MCP 2025-11-25,
 * "Backwards Compatibility"). */
bool http_error_suggests_legacy_sse(unsigned code, json_int_t error);

/* Whether the status asks for the same POST at another URL, which only 307 and 308 do. 301, 302 and
 * 303 are also sent after a POST was processed (RFC 9110, 15.4). */
bool http_error_redirects_request(unsigned code);

/* Whether a mutating call may have run although its status is not 2xx. This includes 503, which
 * proxies such as Envoy return when the backend connection drops in mid-request. `body` is the
 * parsed response or NULL, has_id is from http_error_has_id(), and `started` is true if an earlier
 * attempt may have been executed. */
bool http_error_leaves_outcome_unknown(unsigned code, const json_t *body, bool has_id,
                                       bool started);

#endif
