/* Wire format of the client channel, version 1. The channel is internal: tests use it to reach the
 * store, and it may change in any release. Performs no I/O.
 *
 * A frame consists of a u32 length of the remaining bytes, a u8 type and a payload. Integers are
 * big-endian. The last field of write, read and done extends to the end of the frame. The server
 * sends the first frame.
 *
 *   Type        Payload                                         Sender
 *    1 hello    u8 version, 32-byte nonce, text16 node name     server
 *    2 proof    32-byte nonce, 32-byte cookie proof             client
 *    3 welcome  32-byte cookie proof                            server
 *    4 refused  text16 reason; the connection is then closed    server
 *   16 write    u64 tag, command (replication/store/command.h)              client
 *   17 read     u64 tag, 16-byte session ID, key                client
 *   32 done     u64 tag, u8 outcome, result or value            server
 *
 * A proof is an HMAC-SHA256, keyed with the cookie, of "erlmcp client 1" or "erlmcp server 1" with
 * its trailing zero byte, the nonce that the prover received, and the nonce that it sent. Requests
 * may be pipelined, and replies arrive in any order. */
#ifndef CHANNEL_WIRE_H
#define CHANNEL_WIRE_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"

enum {
	CLIENT_VERSION = 1,
	CLIENT_NONCE_SIZE = 32,
	CLIENT_PROOF_SIZE = 32,
	CLIENT_NAME_MAX = 256,
	CLIENT_FRAME_MAX = 128 * 1024, /* the largest command, plus headroom */
	CLIENT_PROVE_MAX = 1 + CLIENT_NONCE_SIZE + CLIENT_PROOF_SIZE,
};

/* Frame types of the client channel, the TCP protocol for direct access to the session store. Types
 * 1 to 4 form the authentication handshake; DONE is the response to a WRITE or READ. */
enum client_frame_type {
	CLIENT_HELLO = 1,
	CLIENT_PROVE = 2,
	CLIENT_WELCOME = 3,
	CLIENT_REFUSED = 4,
	CLIENT_WRITE = 16,
	CLIENT_READ = 17,
	CLIENT_DONE = 32,
};

/* Result codes of a DONE frame. The numeric values are part of the protocol. */
#define CLIENT_OUTCOME_MAP(X)                                                           \
	X(OK, 0, "success; the write result or read value follows")                     \
	X(NOT_FOUND, 1, "read: no such session or key")                                 \
	X(FENCED, 2, "this node cannot reach a majority; request not executed")         \
	X(UNKNOWN, 3, "write may have been applied; retry with the same request ID")    \
	X(UNCONFIRMED, 4, "quorum confirmation timed out; request had no known effect") \
	X(BUSY, 5, "too many requests in flight; request not executed")                 \
	X(INVALID, 6, "invalid request")

/* Result of a session store read or write, as sent to a TCP client in a CLIENT_DONE frame.
 * CLIENT_OUTCOME_MAP lists the values, which are part of the protocol. */
enum client_outcome {
#define CLIENT_OUTCOME_ENUM(name, value, text) CLIENT_##name = (value),
	CLIENT_OUTCOME_MAP(CLIENT_OUTCOME_ENUM)
#undef CLIENT_OUTCOME_ENUM
};

/* A decoded client channel frame. Its pointers refer to memory owned by the caller. */
struct client_frame {
	enum client_frame_type type;
	uint64_t tag;              /* WRITE, READ, DONE: request tag chosen by the client */
	const uint8_t *nonce;      /* HELLO, PROVE */
	const uint8_t *proof;      /* PROVE, WELCOME */
	uint8_t version;           /* HELLO */
	uint8_t outcome;           /* DONE */
	const uint8_t *session_id; /* READ: 16-byte session ID */
	const uint8_t *bytes;      /* payload: command, key, result, value, node name or reason */
	size_t len;                /* payload length */
};

/* Set *ret to the size, including the length prefix, of the first frame in the received data.
 * Returns ST_AGAIN if the frame is incomplete, or ST_LIMIT if its declared length exceeds max. Pass
 * CLIENT_PROVE_MAX before authentication and CLIENT_FRAME_MAX afterward. */
CHECKED enum status client_frame_length(const uint8_t *bytes, size_t len, size_t max, size_t *ret);
/* Decode exactly one complete frame. The pointers in *ret refer to the input. Returns ST_MALFORMED
 * if the frame is invalid, or ST_UNSUPPORTED if its type is unknown. */
CHECKED enum status client_frame_decode(const uint8_t *bytes, size_t len, struct client_frame *ret);

/* Append the encoded frame to b, including its length prefix. Errors are reported by
 * buf_status(). */
void client_frame_encode(struct buf *b, const struct client_frame *f);

/* Compute the handshake proof: HMAC-SHA256, keyed with the cookie, of the prover's role label
 * (server or client), peer_nonce and own_nonce. Returns ST_IO if OpenSSL fails. */
CHECKED enum status client_proof_compute(const char *cookie, bool is_server,
                                         const uint8_t *peer_nonce, const uint8_t *own_nonce,
                                         uint8_t ret[CLIENT_PROOF_SIZE]);

/* Return true if two authentication HMACs of CLIENT_PROOF_SIZE bytes are equal. Runs in constant
 * time. */
bool client_proof_equal(const uint8_t *a, const uint8_t *b);

/* Return a static description of an enum client_outcome value, or "unknown outcome" if it is out of
 * range. */
const char *client_outcome_text(unsigned outcome);

#endif
