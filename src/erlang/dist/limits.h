/* Limits for Erlang distribution and EPMD, with their rationale. Sizes are in bytes. */
#ifndef ERLANG_DIST_LIMITS_H
#define ERLANG_DIST_LIMITS_H

enum {
	/* Maximum size of a node name, including the NUL. OTP allows 255 characters. */
	DIST_NAME_MAX = 256,
	/* Maximum size of a handshake packet: a node name plus fewer than 40 bytes. */
	HANDSHAKE_PACKET_MAX = 512,
	/* Maximum number of unauthenticated connections, per source address and in total. This is
	 * several times the number accepted per loop iteration: connections that a peer abandoned
	 * in the backlog while this process was stalled are seen to be closed by the next
	 * iteration. */
	DIST_UNAUTHENTICATED_PER_ADDRESS = 80,
	DIST_UNAUTHENTICATED_MAX = 256,

	/* Maximum size of an EPMD request: two strings of up to EPMD_NAME_MAX plus fewer than 20
	 * bytes. */
	EPMD_REQUEST_MAX = 2048,
	EPMD_NAME_MAX = 256,
	/* Maximum size of the Extra field of a registration. Unused in practice; stored and
	 * returned unchanged. */
	EPMD_EXTRA_MAX = 64,
	/* Maximum number of registered names. A host typically runs only a few nodes. */
	EPMD_ENTRIES_MAX = 128,
	/* Maximum size of an EPMD response. The largest lists all names, at under 320 bytes
	 * each. */
	EPMD_RESPONSE_MAX = 64 * 1024,

	/* Maximum size of a frame on an established link. Peers that support fragmentation send 64
	 * KiB frames; others (libei) send whole messages. */
	LINK_FRAME_MAX = 16 * 1024 * 1024,
	/* Maximum size of a message reassembled from fragments. */
	LINK_MESSAGE_MAX = 64 * 1024 * 1024,
	/* Maximum number and total size of partially reassembled messages per peer. */
	LINK_PARTIALS_MAX = 64,
	LINK_PARTIAL_BYTES_MAX = 128 * 1024 * 1024,
	/* Atom cache size and maximum atom references per distribution header, both fixed by the
	 * protocol. */
	LINK_CACHE_ENTRIES = 2048,
	LINK_HEADER_REFS_MAX = 255,
	/* Fragment size for outgoing messages. At 100 Mbit/s, one fragment delays a heartbeat by
	 * just over a millisecond. */
	LINK_FRAGMENT_SIZE = 16 * 1024,
	/* Maximum size of an outgoing control message: two node names and three numbers. */
	LINK_CONTROL_MAX = 4 * 1024,
	/* Maximum queued bytes per priority class. Further sends fail with ST_BUSY. */
	LINK_URGENT_MAX = 4 * 1024 * 1024,
	LINK_NORMAL_MAX = 64 * 1024 * 1024,
	LINK_BULK_MAX = 64 * 1024 * 1024,
	/* Maximum number of buffers per write: half of the system's IOV_MAX. */
	LINK_CHUNKS_MAX = 512,
	/* Maximum bytes per write, which bounds the delay of an urgent message queued afterward. */
	LINK_WRITE_MAX = 64 * 1024,

	/* Bounds of the send window (bytes in flight). The minimum is what 8 Mbit/s carries in a
	 * quarter of the shortest election timeout; the maximum is what a fast network carries
	 * between two window checks. */
	LINK_WINDOW_MIN = 64 * 1024,
	LINK_WINDOW_MAX = 16 * 1024 * 1024,
	/* Acceptable queuing delay for a packet; shorter than the heartbeat interval. The send
	 * window shrinks when this is exceeded. */
	LINK_TARGET_DELAY_US = 20000,

	/* Maximum nesting depth of funs in a message. */
	ETF_FUN_DEPTH_MAX = 16,

	/* Maximum number of pending calls per peer. */
	SERVICE_CALLS_MAX = 1024,
	/* Maximum memory for decoding one message from a node outside the cluster. */
	SERVICE_ARENA_MAX = 256 * 1024 * 1024,
};

#endif
