/* Limits and times of the sockets between nodes, each with its reason. */
#ifndef NET_LIMITS_H
#define NET_LIMITS_H

enum {
	/* One read of a socket: a few hundred small messages or four fragments. */
	NET_READ_MAX = 64 * 1024,
	NET_RTO_MIN_US = 30000,   /* shortest wait for a lost segment: one heartbeat and a bit */
	NET_RTO_MAX_MS = 1000,    /* longest one: the least that the kernel accepts */
	NET_DELACK_MAX_US = 5000, /* answers are waited for: no delayed acknowledgements */
	/* Kernel buffer of unsent bytes: what a heartbeat may have to wait behind. */
	NET_NOTSENT_LOWAT = 16 * 1024,
	/* What waits for room in the network looks for it again after this. */
	NET_ROOM_MS = 5,
	/* A queue this long is flushed without waiting for the end of the loop's turn. */
	NET_FLUSH_BYTES = 256 * 1024,
	/* Foreign nodes connected or being connected at once: more than strangers can feign. */
	NET_FOREIGN_MAX = 512,
	/* A foreign node may be slow with its handshake: OTP's own default is 7 s. */
	NET_FOREIGN_HANDSHAKE_MS = 7000,
	/* Two links that became ready this close together came from a simultaneous connect. */
	NET_GLARE_MS = 1000,
	/* A silent connection is probed this often: firewalls forget it after minutes. */
	NET_LIFE_PROBE_S = 60,
	/* Our own attempt keeps a rival waiting for no longer than this. */
	NET_ATTEMPT_PATIENCE_MS = 300,
	/* net_adm:ping/1 to a node that is not connected. */
	NET_PING_MS = 5000,
	/* One question to an EPMD, for names. */
	NET_NAMES_MS = 3000,
	NET_NAMES_MAX = 128,
	/* Stack of a thread that asks the resolver, which puts answers of 64 KiB there. */
	NET_RESOLVE_STACK = 512 * 1024,
	/* Unacknowledged bytes on a foreign link are given up by the kernel after this. */
	NET_USER_TIMEOUT_MS = 60 * 1000,
	/* Clients of HTTP: a silent one is asked after so long whether it is there, and again; one
	 * of whom nothing is heard for the third time is lost, which one lost packet does not
	 * prove. */
	NET_CLIENT_ASKED_S = 30,
	NET_CLIENT_ASKED_AGAIN_S = 10,
	NET_CLIENT_LOST_MS = 50 * 1000,
	/* Registering with EPMD: one attempt, a retry, a retry when the name is taken, and when
	 * to tell that nobody answers. */
	EPMD_ATTEMPT_MS = 1000,
	EPMD_RETRY_MS = 100,
	EPMD_TAKEN_RETRY_MS = 1000,
	EPMD_UNANSWERED_TOLD = 3, /* attempts without an answer: no restart takes so long */
	/* Connections to an EPMD that we serve, and how long one may stay silent. */
	EPMD_CONNS_MAX = 256,
	EPMD_IDLE_MS = 5000,
	/* Calls of ours that wait for an answer. */
	NET_CALLS_MAX = 1024,
};

#endif
