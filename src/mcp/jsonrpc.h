/* JSON-RPC 2.0 (jsonrpc.org/specification) with the restrictions of MCP: an ID is a string or an
 * integer, never null, and params is an object.
 *
 * IDs are kept as Jansson values so that they are echoed exactly, including integers above 2^53.
 * Duplicate keys and invalid UTF-8 are rejected, because two parsers could interpret them as
 * different requests. */
#ifndef MCP_JSONRPC_H
#define MCP_JSONRPC_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "base/buf.h"
#include "base/cursor.h"
#include "base/status.h"

/* Limits on JSON-RPC messages. */
enum {
	RPC_DEPTH_MAX = 64,   /* nesting limit; real schemas and arguments need about 12 */
	RPC_BATCH_MAX = 50,   /* messages per batch */
	RPC_ID_MAX = 256,     /* bytes in a string ID */
	RPC_METHOD_MAX = 128, /* bytes in a method name */
	RPC_REASON_MAX = 256, /* size of an error message buffer, including the NUL */
	/* Memory for the parsed form of one message, not counting the contents of strings. */
	RPC_TREE_BYTES_MAX = 128 << 20,
};

/* Error message for JSON that rpc_too_complex() rejects. */
#define RPC_TOO_COMPLEX "too many JSON values: parsing would exceed the limit of 128 MiB"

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

/* Type of a JSON-RPC message. RPC_RESPONSE covers both results and errors. */
enum rpc_kind { RPC_REQUEST, RPC_NOTIFICATION, RPC_RESPONSE };

/* A validated JSON-RPC message. All pointers are borrowed from the JSON value passed to
 * rpc_decode(). */
struct rpc_message {
	enum rpc_kind kind;
	const char *method; /* requests and notifications only */
	json_t *id;         /* NULL for a notification, or if the ID is invalid */
	json_t *params;     /* an object, or NULL */
	json_t *result;     /* set in a successful response */
	json_t *error;      /* set in an error response */
};

/* Estimate whether parsing text would need more than RPC_TREE_BYTES_MAX. Makes one pass and
 * allocates nothing; text need not be valid JSON. */
bool rpc_too_complex(const void *text, size_t len);
/* Parse a JSON object or array. An integer beyond 64 bits becomes the nearest real number. Returns
 * a new reference, or NULL if text is invalid or rpc_too_complex(). */
json_t *rpc_load(const void *text, size_t len);
/* Parse an untrusted JSON object or array. Returns a new reference, or NULL with a message in
 * reason if text is invalid, has duplicate keys, or would need more than RPC_TREE_BYTES_MAX of
 * memory. */
json_t *rpc_parse(const void *text, size_t len, char reason[RPC_REASON_MAX]);
/* Parse a JSON object or array without a memory limit. Use it only for messages that a node
 * generated, and in the stdio bridge, which leaves the limit to the node. Returns a new reference,
 * or NULL with a message in reason if text is invalid or has duplicate keys. */
json_t *rpc_parse_trusted(const void *text, size_t len, char reason[RPC_REASON_MAX]);
/* Parse only the top level of a rejected message, to learn its ID. Nested objects and arrays come
 * back empty, so the result must never be dispatched. Returns a new reference, or NULL if the top
 * level is invalid or longer than 4 KiB. */
json_t *rpc_parse_envelope(const void *text, size_t len);

/* Validate value as a JSON-RPC message and fill in *ret with pointers into it. Returns ST_INVALID,
 * or ST_LIMIT if it is nested deeper than RPC_DEPTH_MAX. On failure, *ret_reason is a static error
 * message, and ret->id is still set if the ID is valid. */
CHECKED enum status rpc_decode(json_t *value, struct rpc_message *ret, const char **ret_reason);

/* Append value to b as compact, single-line JSON. Errors are recorded in the status of b. */
void rpc_put_value(struct buf *b, const json_t *value);
/* Append a JSON-RPC success response to b. result must be single-line JSON. A NULL id is written as
 * null. */
void rpc_put_result(struct buf *b, const json_t *id, struct bytes_view result);
/* Point *ret at the "result" value of a response serialized by this module, without parsing it.
 * Returns false for an error response. */
bool rpc_extract_result(struct bytes_view response, struct bytes_view *ret);
/* Append a JSON-RPC error response to b. A NULL id is written as null. Steals the reference to
 * data, which may be NULL. */
void rpc_put_error(struct buf *b, const json_t *id, int code, const char *message, json_t *data);
/* Append a JSON-RPC request to b, or a notification if id is NULL. id and method are not escaped.
 * Steals the reference to params, which may be NULL. */
void rpc_put_request(struct buf *b, const char *id, const char *method, json_t *params);

#endif
