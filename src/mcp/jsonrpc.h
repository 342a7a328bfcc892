/* JSON-RPC 2.0 (jsonrpc.org/specification) as MCP narrows it down: an id is a string or an integer
 * and never null, parameters are an object.
 *
 * Ids come back exactly as they were sent: integers beyond 2^53 too, which is why they stay values
 * of jansson and never become numbers of C. Duplicate keys and broken UTF-8 are refused: two
 * readers of such a text could see different requests. */
#ifndef MCP_JSONRPC_H
#define MCP_JSONRPC_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "base/buf.h"
#include "base/cursor.h"
#include "base/status.h"

enum {
	RPC_DEPTH_MAX = 64,   /* of a message: schemas and arguments have a dozen levels */
	RPC_BATCH_MAX = 50,   /* messages in an array */
	RPC_ID_MAX = 256,     /* bytes of an id that is a string */
	RPC_METHOD_MAX = 128, /* bytes of a method's name */
	RPC_WHY_MAX = 256,    /* bytes of a reason, its NUL included */
	/* Memory for the parsed form of one message, not counting the contents of strings. */
	RPC_TREE_BYTES_MAX = 128 << 20,
};

#define RPC_TOO_COMPLEX "too many JSON values: parsing would exceed the limit of 128 MiB"

enum rpc_code {
	RPC_PARSE_ERROR = -32700,
	RPC_INVALID_REQUEST = -32600,
	RPC_NO_METHOD = -32601,
	RPC_INVALID_PARAMS = -32602,
	RPC_INTERNAL_ERROR = -32603,
	RPC_REFUSED = -32000,     /* by the transport: headers, rights, a node that cannot serve */
	RPC_NO_SESSION = -32001,  /* as the official servers say it */
	RPC_NO_RESOURCE = -32002, /* MCP until 2025-11-25 */
	/* From 2026-07-28 on: */
	RPC_HEADERS = -32020,    /* a header does not say what the body does */
	RPC_NOT_ABLE = -32021,   /* the client did not declare what this needs of it */
	RPC_NO_VERSION = -32022, /* of the protocol */
};

enum rpc_kind { RPC_REQUEST, RPC_NOTIFICATION, RPC_RESPONSE };

/* One message; all of it belongs to the value that it was read from. */
struct rpc_message {
	enum rpc_kind kind;
	const char *method; /* REQUEST, NOTIFICATION */
	json_t *id;         /* REQUEST, RESPONSE; of a response to what could not be read: null */
	json_t *params;     /* an object, or NULL */
	json_t *result;     /* RESPONSE: this, or ... */
	json_t *error;      /* ... this */
};

/* Estimate whether parsing text would need more than RPC_TREE_BYTES_MAX. Makes one pass and
 * allocates nothing; text need not be valid JSON. */
bool rpc_too_complex(const void *text, size_t len);
/* Parse a JSON object or array. An integer beyond 64 bits becomes the nearest real number. Returns
 * a new reference, or NULL if text is invalid or rpc_too_complex(). */
json_t *rpc_load(const void *text, size_t len);
/* Like rpc_load(), but also rejects duplicate keys, and writes the reason for a failure to why. */
json_t *rpc_parse(const void *text, size_t len, char why[RPC_WHY_MAX]);
/* rpc_parse() without the memory limit, for messages that a node generated and for the stdio
 * bridge, which leaves the limit to the node. */
json_t *rpc_parse_trusted(const void *text, size_t len, char why[RPC_WHY_MAX]);
/* Parse only the top level of a rejected message, to learn its ID. Nested objects and arrays come
 * back empty, so the result must never be dispatched. Returns a new reference, or NULL if the top
 * level is invalid or longer than 4 KiB. */
json_t *rpc_parse_envelope(const void *text, size_t len);

/* What a parsed value says. ST_INVALID, ST_LIMIT (more than RPC_DEPTH_MAX levels): *ret_why,
 * static, names the rule that it breaks; ret->id is set if it has a good one. */
CHECKED enum status rpc_read(json_t *value, struct rpc_message *ret, const char **ret_why);

/* Append a value, in one line. */
void rpc_put_value(struct buf *b, const json_t *value);
/* Append a response. result: JSON in one line. id: NULL: none was understood. */
void rpc_put_result(struct buf *b, const json_t *id, struct bytes_view result);
/* The result in a response that was written here. False: it is an error. */
bool rpc_result_in(struct bytes_view response, struct bytes_view *ret);
/* Takes data; NULL: none. */
void rpc_put_error(struct buf *b, const json_t *id, int code, const char *message, json_t *data);
/* Append a notification, or with an id a request. Takes params; NULL: none. */
void rpc_put_call(struct buf *b, const char *id, const char *method, json_t *params);

#endif
