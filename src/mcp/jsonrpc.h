/* JSON-RPC 2.0 (jsonrpc.org/specification) with the restrictions of MCP: an ID is a string or an
 * integer, never null, and params is an object.
 *
 * A message is a Jansson tree in which only the envelope is decoded: the top level, the keys of
 * params and of params._meta, and the fields that the gateway reads, such as name and uri.
 * Everything else, including arguments and result, is opaque (mcp/payload.h). Duplicate keys in the
 * envelope are rejected, because two parsers could interpret them as different requests. */
#ifndef MCP_JSONRPC_H
#define MCP_JSONRPC_H

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "lib/base/status.h"
#include "mcp/payload.h"

/* Limits on JSON-RPC messages. */
enum {
	RPC_BATCH_MAX = 50,                  /* messages per batch */
	RPC_ID_MAX = 256,                    /* bytes in a string ID */
	RPC_METHOD_MAX = 128,                /* bytes in a method name */
	RPC_REASON_MAX = PAYLOAD_REASON_MAX, /* size of an error message buffer */
	/* Memory for the decoded top level of a message, and again for its params. The contents of
	 * strings and opaque values do not count. */
	RPC_ENVELOPE_BYTES_MAX = 512 << 10,
	RPC_REPAIRED_BYTES_MAX = 12 << 20, /* size of a message after replacing invalid UTF-8 */
};

/* The reason that rpc_parse() gives for a message that exceeds RPC_ENVELOPE_BYTES_MAX. */
#define RPC_TOO_COMPLEX PAYLOAD_TOO_COMPLEX

/* Values of "code" in a JSON-RPC error: the standard codes, then the server-defined ones. */
enum rpc_code {
	RPC_PARSE_ERROR = -32700,
	RPC_INVALID_REQUEST = -32600,
	RPC_METHOD_NOT_FOUND = -32601,
	RPC_INVALID_PARAMS = -32602,
	RPC_INTERNAL_ERROR = -32603,
	RPC_REJECTED = -32000,           /* bad headers, access denied or node unavailable */
	RPC_SESSION_NOT_FOUND = -32001,  /* same code as the official MCP servers */
	RPC_RESOURCE_NOT_FOUND = -32002, /* up to MCP 2025-11-25 */
	/* Added in MCP 2026-07-28. */
	RPC_HEADER_MISMATCH = -32020,     /* an HTTP header disagrees with the body */
	RPC_MISSING_CAPABILITY = -32021,  /* the client did not declare a required capability */
	RPC_UNSUPPORTED_VERSION = -32022, /* unsupported MCP protocol version */
};

/* Return whether an error code indicates an invalid request, rather than that its receiver
 * failed. */
static inline bool rpc_code_blames_request(long long code)
{
	return code == RPC_PARSE_ERROR || code == RPC_INVALID_REQUEST ||
	       code == RPC_METHOD_NOT_FOUND || code == RPC_INVALID_PARAMS ||
	       code == RPC_RESOURCE_NOT_FOUND;
}

/* Type of a JSON-RPC message. RPC_RESPONSE covers both results and errors. */
enum rpc_kind { RPC_REQUEST, RPC_NOTIFICATION, RPC_RESPONSE };

/* A validated JSON-RPC message. All pointers are borrowed from the JSON value passed to
 * rpc_decode(). */
struct rpc_message {
	enum rpc_kind kind;
	const char *method; /* requests and notifications only */
	json_t *id;         /* NULL for a notification, or if the ID is invalid */
	json_t *params;     /* an object, or NULL; opaque in a server's input request */
	json_t *result;     /* set in a successful response; opaque */
	json_t *error;      /* set in an error response; decoded one level deep */
};

/* Parse an untrusted message or batch in linear time. Returns a new reference, or NULL with *error
 * set: to ST_LIMIT if an envelope exceeds RPC_ENVELOPE_BYTES_MAX, or to ST_MALFORMED if it has
 * duplicate keys or text is not a JSON object or array. */
json_t *rpc_parse(const void *text, size_t len, struct error *error);
/* Like rpc_parse(), but replace invalid UTF-8 with U+FFFD, as the official clients do when they
 * read from a server. The envelope may need 4 MiB. */
json_t *rpc_parse_from_server(const void *text, size_t len, char reason[RPC_REASON_MAX]);
/* Like rpc_parse(), but without a memory limit, and reason may be NULL. Use it only for messages
 * that a node generated, and in the stdio bridge, which leaves the limit to the node. */
json_t *rpc_parse_trusted(const void *text, size_t len, char reason[RPC_REASON_MAX]);
/* Return a new stand-in for a rejected message, with only its kind and, if readable, its ID (see
 * mcp/outline.h). It must never be dispatched. */
json_t *rpc_parse_envelope(const void *text, size_t len);
/* Parse any JSON value as PAYLOAD_EXACT, as deep as possible. Returns a new reference, or NULL if
 * text is invalid or needs more than payload_tree_limit(). */
json_t *rpc_load(const void *text, size_t len);

/* Validate value as a JSON-RPC message and fill in *ret with pointers into it. An ID may be a
 * string or an integer of any size and spelling, such as 1e3, so it may be opaque. On ST_INVALID,
 * *ret_reason is a static error message, and ret->id is still set if the ID is valid. */
CHECKED enum status rpc_decode(json_t *value, struct rpc_message *ret, const char **ret_reason);

/* Append value to b as single-line JSON, with opaque values as they were received. Errors are
 * recorded in the status of b. */
void rpc_put_value(struct buf *b, const json_t *value);
/* Append a JSON-RPC success response to b. result must be single-line JSON. A NULL id is written as
 * null. */
void rpc_put_result(struct buf *b, const json_t *id, struct bytes_view result);
/* Append the start of a success response to b. The caller appends the result and a closing brace.
 */
void rpc_begin_result(struct buf *b, const json_t *id);
/* Point *ret at the "result" value of a response serialized by this module, without parsing it.
 * Returns false for an error response. */
bool rpc_extract_result(struct bytes_view response, struct bytes_view *ret);
/* Return a new JSON-RPC error object. Steals the reference to data, which may be NULL. */
json_t *rpc_error_new(int code, const char *message, json_t *data);
/* Append a JSON-RPC error response with a borrowed error object to b. */
void rpc_put_error_object(struct buf *b, const json_t *id, const json_t *error);
/* Append a JSON-RPC error response to b. A NULL id is written as null. Steals the reference to
 * data, which may be NULL. */
void rpc_put_error(struct buf *b, const json_t *id, int code, const char *message, json_t *data);
/* Append a JSON-RPC request to b, or a notification if id is NULL. id and method are not escaped.
 * Steals the reference to params, which may be NULL. */
void rpc_put_request(struct buf *b, const char *id, const char *method, json_t *params);

#endif
