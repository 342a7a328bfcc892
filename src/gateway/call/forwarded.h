/* Messages between the entry node of a call, which holds the client's connection, and its owner,
 * which executes it. They travel over the peer link and may be lost, so they decide nothing: the
 * call's journal (gateway/call/journal.h) determines who executes a call and what its outcome is.
 *
 * The entry node sends:
 *
 *   FORWARD_REQUEST   execute the JSON-RPC request in the payload
 *   FORWARD_ATTACH    relay a call that the receiver is executing or has completed
 *   FORWARD_DETACH    the entry node has no more clients for the call
 *   FORWARD_CANCEL    the client canceled the call whose JSON-RPC ID is the payload
 *
 * The owner sends:
 *
 *   FORWARD_SLOW      the call is slow, and its journal is delayed as requested; from
 *                     STATE_VERSION_0_12, the entry node assumes so after JOURNAL_DELAY_MS
 *   FORWARD_STARTED   the call has a journal
 *   FORWARD_NOTIFY    the payload is a batch of progress and log notifications; it does not imply
 *                     that the call has a journal
 *   FORWARD_RESPONSE  the payload is the final JSON-RPC response
 *   FORWARD_EARLY     likewise, but it is not committed yet (gateway/call/brief.h)
 *   FORWARD_GONE      the sender will not respond; consult the journal or route again
 *   FORWARD_CANCELED  the client canceled the call through another node
 *
 * A relay is an entry node's subscription to one call of an owner. REQUEST and ATTACH open it;
 * RESPONSE, EARLY, GONE, CANCELED and DETACH close it. FORWARD_INQUIRY and its answers,
 * FORWARD_RECORDED and FORWARD_RUNNING, open none (gateway/call/delivery.h).
 *
 * Performs no I/O. Numbers are big-endian. A message starts with a u8 type, u8 flags, a u64 relay
 * ID, the 16-byte session ID and the u32 journal stream:
 *
 *   r request   u64 epoch, u32 claims, 16-byte store request ID, u64 log index, u64 principal,
 *               u8 version, u8 capabilities, u8 log level, JSON-RPC request
 *   c cancel    JSON-RPC ID
 *   n notify    repeated: double progress (negative for a log message), u32 length, notification
 *   e response  u64 number of the outcome's event or 0, JSON-RPC response
 *   b early     u64 number of the journal's last event, JSON-RPC response
 *   a attach, d detach, s started, g gone, x canceled, i inquiry, o recorded and u running have no
 *   payload.
 *
 * In a GONE message, stalled_s takes the place of the flags. */
#ifndef GATEWAY_CALL_FORWARDED_H
#define GATEWAY_CALL_FORWARDED_H

#include <stdint.h>

#include "gateway/frontend/peer_message.h"
#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/status.h"

/* Bits of forwarded_message.flags. */
enum forward_flag {
	FORWARD_RETRYABLE = 1,   /* REQUEST: the entry node may run the call again */
	FORWARD_MAY_BE_TASK = 2, /* REQUEST: the client supports tasks */
	FORWARD_IS_TASK = 4,     /* REQUEST: the call starts as a task */
	/* REQUEST: the sender owns the call's journal but is not executing it. The receiver claims
	 * the journal instead of creating it. */
	FORWARD_HANDOFF = 8,
	/* ATTACH: the journal shows that the receiver completed the call; send the cached result.
	 */
	FORWARD_FETCH = 16,
	/* REQUEST: the entry node lacks the secrets key, so it cannot store a response. */
	FORWARD_LACKS_KEY = 16,
	/* REQUEST: see the fields of struct gateway_call. */
	FORWARD_LATE_JOURNAL = 32,
	FORWARD_SECOND_ATTEMPT = 64,
	/* REQUEST: sealing_is_required() at the sender, which has read the state with a quorum. A
	 * receiver whose replica does not show that yet declines. */
	FORWARD_SEALED = 128,
};

enum { FORWARD_ID_BYTES = 16 }; /* size of a session ID and of an attempt ID */

/* A message between an entry node and an owner. Fields that its type does not use are zero. */
struct forwarded_message {
	enum peer_message_type type;
	uint8_t flags;  /* bitmask of enum forward_flag */
	uint64_t relay; /* chosen by the entry node and echoed by the owner */
	/* The location of the call's journal, which need not exist. It identifies the call. */
	uint8_t session[FORWARD_ID_BYTES];
	uint32_t stream;
	/* RESPONSE: journal event that committed the outcome, or 0 if none did. EARLY: the event
	 * that the outcome must follow. */
	uint64_t event;
	/* GONE: for how many whole seconds the sender has been waiting for a commit of the call. */
	uint8_t stalled_s;

	/* REQUEST only: */
	uint64_t epoch;  /* placement epoch under which the receiver owns the instance */
	uint32_t claims; /* with FORWARD_HANDOFF: number of claims accepted so far */
	/* Store request ID for the BEGIN event. All attempts to start the call share it. */
	uint8_t begin_id[FORWARD_ID_BYTES];
	uint64_t begin_after; /* log index that precedes all of those attempts */
	uint64_t principal;   /* gateway_principal_digest() of the caller */
	uint8_t version;      /* enum mcp_version */
	uint8_t capabilities; /* bitmask of enum client_capability */
	uint8_t log_level;    /* as returned by mcp_log_level_parse() */
	uint64_t revision; /* of the configuration at the sender; a receiver that lags declines */

	struct bytes_view payload;
};

/* Append the encoding of f to b, except for f->payload, which follows it on the wire. Errors are
 * recorded in the status of b. */
void forwarded_header_encode(struct buf *b, const struct forwarded_message *f);
/* Decode a message into *ret, whose payload points into bytes. Returns ST_MALFORMED if it is
 * truncated or has an unknown type, flag or protocol version. */
CHECKED enum status forwarded_message_decode(struct bytes_view bytes,
                                             struct forwarded_message *ret);

#endif
