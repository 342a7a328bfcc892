/* Both sides of the Erlang distribution handshake, version 6 (OTP 23 and later).
 *
 *   initiator A                          acceptor B
 *   'N' flags creation name  ──────────►
 *                            ◄────────── 's' ok | ok_simultaneous | nok |
 *                            not_allowed | alive
 *   (after alive) 's' true   ──────────►
 *                            ◄────────── 'N' flags challenge creation name
 *   (after 'n': 'c' ...)     ──────────►
 *   'r' challenge digest     ──────────►
 *                            ◄────────── 'a' digest, or 's' wrong_cookie |
 *                            duplicate_name
 *
 * Packets have a 16-bit length prefix. The digest is the MD5 of the cookie followed by the other
 * side's challenge in decimal. B authenticates A before A authenticates B. On a wrong digest,
 * Erlang/OTP closes the connection silently. erlmcp first sends the reason, so that the rejected
 * node can report it; an Erlang node treats that packet as a failed handshake too.
 *
 * erlmcp can offer TLS in a few bytes after the name, which the protocol tells others to ignore. An
 * acceptor that agrees sends the status "tls". Both sides then stop in HANDSHAKE_WAIT_TLS, and the
 * caller begins a new handshake inside TLS.
 *
 * The caller decides which peers to accept. After reading the name, the handshake pauses in
 * HANDSHAKE_WAIT_DECISION until handshake_decide() is called. After verifying the digest, it pauses
 * in HANDSHAKE_VERIFIED until handshake_confirm() is called. */
#ifndef ERLANG_DIST_HANDSHAKE_H
#define ERLANG_DIST_HANDSHAKE_H

#include <stddef.h>
#include <stdint.h>

#include "erlang/dist/limits.h"
#include "lib/base/buf.h"
#include "lib/base/refusal.h"
#include "lib/base/status.h"

#define DFLAG_EXTENDED_REFERENCES ((uint64_t)0x4)
#define DFLAG_DIST_MONITOR        ((uint64_t)0x8)
#define DFLAG_FUN_TAGS            ((uint64_t)0x10)
#define DFLAG_DIST_MONITOR_NAME   ((uint64_t)0x20)
#define DFLAG_NEW_FUN_TAGS        ((uint64_t)0x80)
#define DFLAG_EXTENDED_PIDS_PORTS ((uint64_t)0x100)
#define DFLAG_EXPORT_PTR_TAG      ((uint64_t)0x200)
#define DFLAG_BIT_BINARIES        ((uint64_t)0x400)
#define DFLAG_NEW_FLOATS          ((uint64_t)0x800)
#define DFLAG_UNICODE_IO          ((uint64_t)0x1000)
#define DFLAG_DIST_HDR_ATOM_CACHE ((uint64_t)0x2000)
#define DFLAG_SMALL_ATOM_TAGS     ((uint64_t)0x4000)
#define DFLAG_UTF8_ATOMS          ((uint64_t)0x10000)
#define DFLAG_MAP_TAG             ((uint64_t)0x20000)
#define DFLAG_BIG_CREATION        ((uint64_t)0x40000)
#define DFLAG_EXIT_PAYLOAD        ((uint64_t)0x400000)
#define DFLAG_FRAGMENTS           ((uint64_t)0x800000)
#define DFLAG_HANDSHAKE_23        ((uint64_t)0x1000000)
#define DFLAG_UNLINK_ID           ((uint64_t)0x2000000)
#define DFLAG_MANDATORY_25_DIGEST ((uint64_t)0x4000000)
#define DFLAG_SPAWN               ((uint64_t)1 << 32)
#define DFLAG_NAME_ME             ((uint64_t)1 << 33)
#define DFLAG_V4_NC               ((uint64_t)1 << 34)
#define DFLAG_ALIAS               ((uint64_t)1 << 35)

/* Distribution flags that OTP 25 requires. */
#define DIST_FLAGS_MANDATORY_25                                                          \
	(DFLAG_EXTENDED_REFERENCES | DFLAG_FUN_TAGS | DFLAG_EXTENDED_PIDS_PORTS |        \
	 DFLAG_UTF8_ATOMS | DFLAG_NEW_FUN_TAGS | DFLAG_BIG_CREATION | DFLAG_NEW_FLOATS | \
	 DFLAG_MAP_TAG | DFLAG_EXPORT_PTR_TAG | DFLAG_BIT_BINARIES | DFLAG_HANDSHAKE_23)
/* Additional distribution flags that OTP 26 and 27 require. */
#define DIST_FLAGS_MANDATORY_26 (DFLAG_V4_NC | DFLAG_UNLINK_ID)
/* Distribution flags that this node advertises. DFLAG_PUBLISHED is omitted because visible nodes
 * take part in OTP's `global`, which may disconnect nodes to prevent overlapping partitions. */
#define DIST_FLAGS_SELF                                                                  \
	(DIST_FLAGS_MANDATORY_25 | DIST_FLAGS_MANDATORY_26 | DFLAG_MANDATORY_25_DIGEST | \
	 DFLAG_DIST_MONITOR | DFLAG_DIST_MONITOR_NAME | DFLAG_UNICODE_IO |               \
	 DFLAG_DIST_HDR_ATOM_CACHE | DFLAG_SMALL_ATOM_TAGS | DFLAG_EXIT_PAYLOAD |        \
	 DFLAG_FRAGMENTS | DFLAG_SPAWN | DFLAG_ALIAS)

/* Progress of an Erlang distribution handshake. The initiator is the node that opened the
 * connection; the acceptor is the node that received it. */
enum handshake_state {
	HANDSHAKE_WAIT_NAME,        /* acceptor: waiting for the peer's name */
	HANDSHAKE_WAIT_DECISION,    /* acceptor: waiting for handshake_decide() */
	HANDSHAKE_WAIT_ALIVE_REPLY, /* acceptor: sent "alive"; waiting for "true" or "false" */
	HANDSHAKE_WAIT_COMPLEMENT,  /* acceptor: waiting for the rest of a version 5 name */
	HANDSHAKE_WAIT_REPLY,       /* acceptor: waiting for the peer's digest */
	HANDSHAKE_VERIFIED,         /* acceptor: cookie verified; waiting for handshake_confirm() */
	HANDSHAKE_WAIT_STATUS,      /* initiator: waiting for the peer's status */
	HANDSHAKE_WAIT_CHALLENGE,   /* initiator: waiting for the peer's challenge */
	HANDSHAKE_WAIT_ACK,         /* initiator: waiting for the peer's digest */
	HANDSHAKE_WAIT_TLS,         /* both sides have agreed to start again inside TLS */
	HANDSHAKE_DONE,             /* both sides are authenticated */
	HANDSHAKE_FAILED,
	HANDSHAKE_STATE_COUNT,
};

/* The acceptor's decision on an incoming distribution connection, sent as the handshake status. */
enum handshake_decision {
	HANDSHAKE_OK,
	HANDSHAKE_OK_SIMULTANEOUS, /* accept, and abandon our own outgoing attempt */
	HANDSHAKE_NOK,             /* reject, because our own outgoing attempt continues */
	HANDSHAKE_NOT_ALLOWED,
	HANDSHAKE_ALREADY_CONNECTED, /* a connection to that node already exists */
	HANDSHAKE_START_TLS,         /* accept the peer's offer */
};

/* Parameters for starting an Erlang distribution handshake. */
struct handshake_params {
	const char *self;   /* local node name */
	const char *cookie; /* borrowed; must outlive the handshake */
	const char *peer;   /* expected peer name when connecting; NULL when accepting */
	uint32_t creation;  /* creation number of the local node */
	uint32_t challenge; /* a secret random number */
	/* When accepting: a cookie that the peer may prove instead. Borrowed; NULL or "" for none.
	 */
	const char *previous_cookie;
	bool offers_tls; /* when connecting */
};

/* State of the Erlang distribution handshake on one connection. */
struct handshake {
	enum handshake_state state; /* changed only by handshake_transition() */
	char self[DIST_NAME_MAX];   /* local node name presented to the peer */
	char peer[DIST_NAME_MAX];   /* peer's node name; empty until known */
	const char *cookie; /* the shared secret; once verified, the one that the peer has */
	const char *previous_cookie; /* acceptor: from handshake_params */
	uint32_t creation;           /* creation number of the local node */
	uint32_t challenge;          /* challenge sent to the peer */
	uint32_t peer_challenge;     /* challenge received from the peer */
	uint64_t peer_flags;         /* all DFLAG_* bits that the peer advertised */
	uint32_t peer_creation;      /* creation number of the peer */
	bool v5_name;                /* peer sent the version 5 name message */
	bool name_requested;         /* peer requested a dynamic name (DFLAG_NAME_ME) */
	bool is_tls_offered;         /* by the initiator, which may be this side */
	bool simultaneous;           /* initiator: peer abandoned its own attempt for this one */
	const char *error;           /* static error message, set on failure */
	bool is_declined; /* it failed because another connection wins, or by the caller's decision
	                   */
	enum node_refusal refusal; /* cause of a failure that retrying will not fix */
};

/* Initialize h for an incoming distribution connection. It then waits for the peer's name. */
void handshake_accept(struct handshake *h, const struct handshake_params *params);
/* Initialize h for an outgoing distribution connection, and append the initial name packet to
 * out. */
void handshake_connect(struct handshake *h, const struct handshake_params *params, struct buf *out);

/* Process one handshake packet, without its length prefix, and append any response to out. On
 * failure, h->error gives the reason; the caller should send any final packet in out and must close
 * the connection. */
CHECKED enum status handshake_process_packet(struct handshake *h, const uint8_t *bytes, size_t len,
                                             struct buf *out);

/* Accept or reject the connecting node h->peer, and append the resulting packets to out. Requires
 * state HANDSHAKE_WAIT_DECISION.
 *
 * self is the name by which the peer knows this node. assigned_name is the name for a peer that
 * requested a dynamic one, or NULL. Returns ST_EXISTS for HANDSHAKE_NOK, ST_REFUSED for
 * HANDSHAKE_NOT_ALLOWED, and ST_OK otherwise. */
CHECKED enum status handshake_decide(struct handshake *h, enum handshake_decision decision,
                                     const char *self, const char *assigned_name, struct buf *out);

/* Complete an incoming handshake by appending the challenge acknowledgment, which the peer is
 * waiting for, to out. Requires state HANDSHAKE_VERIFIED. Fails if the MD5 digest cannot be
 * computed. */
CHECKED enum status handshake_confirm(struct handshake *h, struct buf *out);

/* Fail an incoming handshake because a running node already has the peer's name, and append the
 * duplicate_name status to out. Requires state HANDSHAKE_VERIFIED. */
void handshake_reject_duplicate_name(struct handshake *h, struct buf *out);

/* Fail a handshake in HANDSHAKE_WAIT_TLS, because TLS has found that the cookies differ. */
void handshake_reject_cookie(struct handshake *h, bool is_initiator);

/* Compute the handshake digest: the MD5 of the cookie followed by the challenge in decimal. Fails
 * with ST_NOMEM, or ST_UNSUPPORTED if MD5 is unavailable. */
CHECKED enum status handshake_digest(const char *cookie, uint32_t challenge, uint8_t ret[16]);

/* Return true if name is a valid Erlang node name: of the form name@host, shorter than
 * DIST_NAME_MAX, and free of spaces and control characters. */
bool dist_name_valid(const char *name);
/* Return a pointer to the host part of a name@host node name, or "" if it contains no @. */
const char *dist_name_host(const char *name);

#endif
