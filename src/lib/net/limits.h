/* Size limits and timeouts for peer, EPMD and HTTP client sockets. */
#ifndef LIB_NET_LIMITS_H
#define LIB_NET_LIMITS_H

enum {
	/* Maximum bytes per socket read: a few hundred small messages, or four fragments. */
	NET_READ_MAX = 64 * 1024,
	/* Minimum TCP retransmission timeout, shorter than one heartbeat interval. */
	NET_RTO_MIN_US = 30000,
	/* Maximum TCP retransmission timeout. This is the lowest value the kernel accepts. */
	NET_RTO_MAX_MS = 1000,
	/* Maximum TCP delayed-ACK time, kept short because peers are waiting for replies. */
	NET_DELACK_MAX_US = 5000,
	/* Limit on unsent bytes in the kernel, which bounds the data queued ahead of a
	 * heartbeat. */
	NET_NOTSENT_LOWAT = 16 * 1024,
	/* Interval at which a link blocked on its send window checks it again. */
	NET_SEND_WINDOW_POLL_MS = 5,
	/* A send queue of this size is flushed immediately instead of at the end of the loop
	 * iteration. */
	NET_FLUSH_BYTES = 256 * 1024,
	/* Maximum number of non-member Erlang nodes connected or connecting at once. It exceeds the
	 * number that unauthenticated peers can occupy. */
	NET_FOREIGN_MAX = 512,
	/* Handshake timeout for non-member Erlang nodes. Matches OTP's default of 7 s. */
	NET_FOREIGN_HANDSHAKE_MS = 7000,
	/* Two links to one peer that are established within this interval are treated as a
	 * simultaneous connect. */
	NET_SIMULTANEOUS_CONNECT_MS = 1000,
	/* TCP keepalive time for liveness connections. Firewalls drop idle connections after a few
	 * minutes. */
	NET_LIVENESS_KEEPALIVE_S = 60,
	/* How long a pending outbound connection attempt takes precedence over an inbound one from
	 * the same peer. */
	NET_OUTBOUND_PRIORITY_MS = 300,
	/* Timeout for net_adm:ping/1 to a node that is not yet connected. */
	NET_PING_TIMEOUT_MS = 5000,
	/* Timeout for an EPMD names request, and the maximum number of names read from the
	 * reply. */
	NET_NAMES_TIMEOUT_MS = 3000,
	NET_NAMES_MAX = 128,
	/* Stack size of a resolver thread in bytes. getaddrinfo() places 64 KiB responses on the
	 * stack. */
	NET_RESOLVE_STACK = 512 * 1024,
	/* TCP_USER_TIMEOUT for links to non-member nodes: the kernel drops the connection if data
	 * stays unacknowledged for this long. */
	NET_USER_TIMEOUT_MS = 60 * 1000,
	/* TCP keepalive for HTTP clients: idle time before the first probe, interval between
	 * probes, and time until the connection is dropped. A single lost packet does not drop the
	 * connection. */
	NET_CLIENT_KEEPIDLE_S = 30,
	NET_CLIENT_KEEPINTVL_S = 10,
	NET_CLIENT_USER_TIMEOUT_MS = 50 * 1000,
	/* EPMD registration: timeout per attempt, retry delay, and retry delay if the node name is
	 * already in use. */
	EPMD_ATTEMPT_MS = 1000,
	EPMD_RETRY_MS = 100,
	EPMD_NAME_IN_USE_RETRY_MS = 1000,
	/* Number of unanswered registration attempts before the failure is reported. An EPMD
	 * restart takes less time than this. */
	EPMD_WARN_AFTER_ATTEMPTS = 3,
	/* Connection limit and idle timeout of the embedded EPMD server. */
	EPMD_CONNS_MAX = 256,
	EPMD_IDLE_MS = 5000,
	/* Maximum number of outbound RPCs awaiting a reply. */
	NET_CALLS_MAX = 1024,
};

#endif
