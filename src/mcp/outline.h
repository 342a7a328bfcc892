/* Finds out which request a rejected JSON-RPC message belongs to.
 *
 * The message may be malformed, truncated or too large to store, so this examines only its
 * top-level keys, incrementally and in constant memory. The result must never be used to dispatch
 * anything. */
#ifndef MCP_OUTLINE_H
#define MCP_OUTLINE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

enum { RPC_OUTLINE_MEMBER_MAX = 512 }; /* bytes kept of one top-level member, such as "id":7 */

/* What is known about a message so far. Initialize it to zero. */
struct rpc_outline {
	bool has_prefix;  /* other text precedes the first opening brace */
	bool has_version; /* "jsonrpc" */
	bool has_method;
	bool has_outcome; /* "result" or "error" */
	bool closed;      /* the first object has ended */

	/* The remaining fields are private. */
	bool in_string, escaped;
	size_t depth;
	size_t member_len, id_len;
	uint8_t member[RPC_OUTLINE_MEMBER_MAX];
	uint8_t id[RPC_OUTLINE_MEMBER_MAX];
};

/* Examine the next part of the message. Text after the end of the first object is ignored. */
void rpc_outline_feed(struct rpc_outline *o, struct bytes_view text);
/* Note the end of the message, which completes the flags. Returns a new reference to the value of
 * its first "id" member, or NULL if there is no readable one. */
json_t *rpc_outline_finish(struct rpc_outline *o);

#endif
