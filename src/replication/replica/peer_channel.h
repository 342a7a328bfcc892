/* Carries messages between the HTTP threads of different nodes, outside the Raft log. Runs on the
 * replica's thread and performs no I/O.
 *
 * Messages are split into frames and sent under an end-to-end flow control window. They arrive in
 * order and at most once. Nothing is retransmitted: when either end detects a missing frame, both
 * discard what they have queued, start a new epoch and report a reset, and the application resends
 * what it still needs.
 *
 * A frame is a u8 type and, as big-endian u64, the process IDs of the sender and the receiver, the
 * epoch, the sender's stream position and the acknowledged position. DATA continues with the u32
 * size of the whole message and some of its bytes. The higher epoch wins. Each end starts an epoch
 * with an empty message, whose arrival proves that both are in the same one. */
#ifndef REPLICATION_REPLICA_PEER_CHANNEL_H
#define REPLICATION_REPLICA_PEER_CHANNEL_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"
#include "replication/replica/ipc.h"
#include "replication/replica/peer_routes.h"

enum {
	PEER_MESSAGE_MAX = 17 << 20, /* bytes; the largest MCP message plus its envelope */
	/* Message bytes per frame. With all headers, this stays below the link's fragment size,
	 * which saves the link a reassembly copy. */
	PEER_CHUNK_MAX = 15 << 10,
	PEER_FRAME_COST = 64,        /* bytes that each data frame adds to the stream position */
	PEER_WINDOW_BYTES = 1 << 20, /* unacknowledged bytes per destination */
	PEER_PROBE_US = 50000,       /* wait for an acknowledgment before requesting one */
};

/* Frame types. The values are part of the protocol. */
enum peer_frame_type {
	PEER_FRAME_DATA = 1,  /* part of a message; an empty message signals a reset */
	PEER_FRAME_ACK = 2,   /* only the header fields */
	PEER_FRAME_PROBE = 3, /* like PEER_FRAME_ACK, and requests one in reply */
};

/* A decoded frame. Stream positions count message bytes plus PEER_FRAME_COST per data frame, from
 * the start of the epoch. */
struct peer_frame {
	enum peer_frame_type type;
	uint64_t from; /* process IDs of the two ends, also if the frame is relayed */
	uint64_t to;
	uint64_t epoch;
	uint64_t position;       /* sender's stream position before this frame */
	uint64_t acknowledged;   /* position up to which it has consumed the opposite stream */
	uint32_t message_len;    /* PEER_FRAME_DATA: size of the whole message */
	struct bytes_view chunk; /* PEER_FRAME_DATA: the next bytes of that message */
};

/* Append the encoding of a frame to b. Check buf_status() for errors. */
void peer_frame_encode(const struct peer_frame *frame, struct buf *b);

/* Decode a frame. ret->chunk points into bytes. Returns ST_OK or ST_MALFORMED. */
CHECKED enum status peer_frame_decode(struct bytes_view bytes, struct peer_frame *ret);

/* The network below a channel. */
struct peer_transport {
	void *arg;
	/* Send a frame to the member with Raft ID next_hop. It may be lost or duplicated. Must not
	 * call back into the channel. */
	void (*send)(void *arg, uint64_t next_hop, const struct peer_frame *frame);
};

/* The application above a channel. The callbacks must not call back into the channel. */
struct peer_listener {
	void *arg;
	/* Take ownership of an IPC_PEER_MESSAGE, IPC_PEER_RESET or IPC_PEER_ROUTES notification. */
	void (*deliver)(void *arg, struct ipc_reply *reply);
	/* Return false while too many notifications are unprocessed, which pauses the senders. */
	bool (*has_capacity)(void *arg);
	/* A nonempty message of len bytes has left the send queue, sent or discarded. */
	void (*on_dequeued)(void *arg, size_t len);
};

/* The payload of IPC_PEER_ROUTES. */
struct peer_route_list {
	uint64_t self; /* this node's process ID */
	size_t n;
	struct peer_route routes[MEMBERS_MAX];
};

struct peer_channel;

/* Create a channel without routes. Copies transport. Returns ST_OK or ST_NOMEM. */
CHECKED enum status peer_channel_new(const struct peer_transport *transport,
                                     struct peer_channel **ret);

/* Free a channel and its queued messages, without calling the listener. ch may be NULL. */
void peer_channel_free(struct peer_channel *ch);

/* Set the listener, which is copied, or remove it if listener is NULL. Without one, incoming
 * messages are discarded. */
void peer_channel_listen(struct peer_channel *ch, const struct peer_listener *listener);

/* Apply the current routes and probe the peers whose acknowledgments are overdue. Messages queued
 * for a process that no longer has a route are discarded. self is this node's process ID and now_us
 * is monotonic time. Call this in every loop iteration. */
void peer_channel_step(struct peer_channel *ch, uint64_t self, const struct peer_routes *routes,
                       int64_t now_us);

/* Queue an IPC_PEER_SEND request, taking ownership of it, and send what the window allows. It is
 * discarded if its process has no route. An empty message reports a reset at both ends without
 * discarding anything. */
void peer_channel_send(struct peer_channel *ch, struct ipc_request *message);

/* Report a reset at both ends of every route, without discarding anything. */
void peer_channel_signal_all(struct peer_channel *ch);

/* Process a frame that arrived on the link to the member process `sender`. A frame for another
 * process is relayed if it originates from sender and this node has a direct route for it. */
void peer_channel_receive(struct peer_channel *ch, uint64_t sender, const struct peer_frame *frame);

#endif
