/* Control messages of the Erlang distribution protocol, and the pids and references that this node
 * uses in them. See "Control Messages" in erl_dist_protocol. */
#ifndef ERLANG_DIST_CONTROL_H
#define ERLANG_DIST_CONTROL_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"

struct arena;
struct term;
struct link_body;

/* Operation code of an Erlang distribution control message: the first element of its tuple. */
enum dist_control_op {
	CONTROL_LINK = 1,
	CONTROL_SEND = 2,
	CONTROL_EXIT = 3,
	CONTROL_REG_SEND = 6,
	CONTROL_EXIT2 = 8,
	CONTROL_SEND_TT = 12,
	CONTROL_REG_SEND_TT = 16,
	CONTROL_EXIT2_TT = 18,
	CONTROL_MONITOR_P = 19,
	CONTROL_DEMONITOR_P = 20,
	CONTROL_MONITOR_P_EXIT = 21,
	CONTROL_SEND_SENDER = 22,
	CONTROL_SEND_SENDER_TT = 23,
	CONTROL_PAYLOAD_EXIT = 24,
	CONTROL_PAYLOAD_EXIT2 = 26,
	CONTROL_PAYLOAD_MONITOR_P_EXIT = 28,
	CONTROL_SPAWN_REQUEST = 29,
	CONTROL_SPAWN_REQUEST_TT = 30,
	CONTROL_SPAWN_REPLY = 31,
	CONTROL_ALIAS_SEND = 33,
	CONTROL_ALIAS_SEND_TT = 34,
	CONTROL_UNLINK_ID = 35,
	CONTROL_UNLINK_ID_ACK = 36,
};

enum {
	/* Number of the pid that represents the node itself. */
	DIST_PID_SELF = 1,
	/* First pid number used for calls in progress. */
	DIST_PID_CALL_BASE = 1000,
};

/* This node's Erlang identity as seen by one peer: the node name by which that peer knows it (which
 * may be a loopback alias), and the creation number, which distinguishes restarts of a node. */
struct dist_identity {
	const char *node;
	uint32_t creation;
};

/* Build the local Erlang pid with the given number, allocated in arena a. Returns NULL if the arena
 * is exhausted. */
const struct term *dist_make_pid(struct arena *a, const struct dist_identity *self,
                                 uint64_t number);

/* Build the local Erlang reference with the given number, allocated in arena a. Returns NULL if the
 * arena is exhausted. */
const struct term *dist_make_ref(struct arena *a, const struct dist_identity *self,
                                 uint64_t number);
/* If t is a pid of the node self, store its number in *ret and return true. Inverse of
 * dist_make_pid(). */
bool dist_pid_number(const struct term *t, const struct dist_identity *self, uint64_t *ret);

/* If t is a reference of the node self, store its number in *ret and return true. Inverse of
 * dist_make_ref(). */
bool dist_ref_number(const struct term *t, const struct dist_identity *self, uint64_t *ret);

/* Append to b the control tuple {REG_SEND, Pid, '', erlmcp} that starts every message between
 * cluster members. It is the same for all messages on a link, and is followed by the payload as an
 * Erlang binary; see dist_encode_binary_header(). */
void dist_encode_member_header(struct buf *b, const struct dist_identity *self);
/* Size in bytes of a binary's header in the external term format: the tag and a 32-bit length. */
enum { DIST_BINARY_HEADER_SIZE = 5 };

/* Write the external term format header (BINARY_EXT tag and length) for a binary of len bytes. */
void dist_encode_binary_header(uint8_t ret[DIST_BINARY_HEADER_SIZE], size_t len);
/* Extract the binary payload of a message between cluster members. *ret points into body. Returns
 * false if body is any other kind of distribution message. */
bool dist_decode_member_payload(const struct link_body *body, const uint8_t **ret, size_t *ret_len);

#endif
