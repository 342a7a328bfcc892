/* Messages between nodes about a stateful upstream instance, which runs on one node at a time
 * (gateway/placement.c). They are sent as events in a stream of the session that the instance
 * serves.
 *
 * Requests are forwarded to the owner of the instance. The entry node creates the call's journal
 * and the owner claims it (mcp/journal.h), so the Raft log decides which node executes the call
 * even if one of them fails.
 *
 * Messages are encrypted with a key shared by the members, to keep call arguments out of logs and
 * backups.
 *
 * Performs no I/O. The encoding is specified in doc/internals/protocol/call-journal.md. */
#ifndef MCP_FORWARDED_H
#define MCP_FORWARDED_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/cursor.h"
#include "base/status.h"

/* Type of a message between nodes about a stateful upstream instance. */
enum forward_type {
	FORWARD_REQUEST = 1,     /* execute the JSON-RPC request in payload */
	FORWARD_SUBSCRIBE = 2,   /* subscribe to the resource whose URI is in payload */
	FORWARD_UNSUBSCRIBE = 3, /* unsubscribe from the resource in payload */
	FORWARD_MOVED = 4,       /* the sender now owns the instance; other nodes stop theirs */
};

/* Sizes of the AES-256-GCM key and nonce, session ID and upstream name of a forwarded message. */
enum {
	FORWARD_KEY_BYTES = 32,
	FORWARD_NONCE_BYTES = 12,
	FORWARD_ID_BYTES = 16,
	FORWARD_NAME_MAX = 128, /* bytes in an upstream name */
};

/* Message between nodes that forwards a request or subscription to the owner of an upstream
 * instance, or announces a new owner. */
struct forwarded_message {
	enum forward_type type;
	uint64_t from;              /* ID of the sending node process */
	uint64_t to;                /* ID of the receiving node process; 0 to broadcast */
	struct bytes_view upstream; /* name of the upstream */
	/* For FORWARD_REQUEST: the location and claim count of the call's journal, followed by the
	 * client's properties. */
	uint8_t session[FORWARD_ID_BYTES];
	uint32_t stream;
	uint32_t claims;
	uint8_t version;           /* enum mcp_version */
	uint8_t capabilities;      /* bitmask of enum client_capability */
	uint8_t log_level;         /* as returned by mcp_log_level_parse() */
	uint64_t principal;        /* gateway_principal_digest() of the caller */
	uint64_t revision;         /* FORWARD_MOVED: placement revision; the highest wins */
	struct bytes_view payload; /* JSON-RPC message or resource URI */
};

/* Serialize f, encrypt it with AES-256-GCM and append it to b. A nonce must never be reused with
 * the same key. Errors are recorded in the status of b. */
void forwarded_message_encode(struct buf *b, const struct forwarded_message *f,
                              const uint8_t key[FORWARD_KEY_BYTES],
                              const uint8_t nonce[FORWARD_NONCE_BYTES]);
/* Decrypt bytes into plaintext and parse the message into *ret, which points into that buffer.
 * Returns ST_MALFORMED if authentication or parsing fails, or ST_NOMEM. */
CHECKED enum status forwarded_message_decode(struct bytes_view bytes,
                                             const uint8_t key[FORWARD_KEY_BYTES],
                                             struct buf *plaintext, struct forwarded_message *ret);

#endif
