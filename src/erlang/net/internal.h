/* Private types and functions of the Erlang distribution transport.
 *
 *     net ── peers ── connection attempt: DNS → EPMD → TCP → handshake
 *      │       └───── link: the established connection
 *      └──── conns ── every socket, from accept or connect until it is closed */
#ifndef ERLANG_NET_INTERNAL_H
#define ERLANG_NET_INTERNAL_H

#include <uv.h>

#include "erlang/dist/backoff.h"
#include "erlang/dist/handshake.h"
#include "erlang/dist/link_in.h"
#include "erlang/dist/link_out.h"
#include "erlang/dist/send_window.h"
#include "erlang/dist/services.h"
#include "erlang/net/listen.h"
#include "erlang/net/net.h"
#include "lib/base/address.h"
#include "lib/base/prng.h"
#include "lib/base/queue.h"
#include "lib/net/handshake_pacer.h"
#include "lib/net/limits.h"
#include "lib/net/log_throttle.h"
#include "lib/net/tls.h"

struct arena;
struct epmd_query;
struct epmd_register;
struct net_resolve;

/* Lifecycle state of a TCP connection to another Erlang node. CONN_UP is an authenticated link that
 * carries messages. */
enum conn_state {
	CONN_CONNECTING,    /* outgoing TCP connect in progress */
	CONN_HANDSHAKE,     /* exchanging names and cookie challenges */
	CONN_NAME_CONFLICT, /* authenticated; checking whether the old link is still alive */
	CONN_UP,
	CONN_LIVENESS, /* idle liveness connection; see liveness.c */
	CONN_CLOSED,   /* waiting for libuv's close callback */
	CONN_STATE_COUNT,
};

/* Why secure_forbids_plaintext() rejects a peer. */
#define NET_REASON_PLAINTEXT \
	"the peer does not encrypt, but this cluster requires it. Upgrade erlmcp there"

/* The TLS state of a connection; see secure.c. */
struct secure_conn {
	struct tls_stream *stream; /* NULL until the TLS handshake starts, or without TLS */
	struct queue link;         /* in net.pacer while `deferred` waits to be processed */
	struct buf deferred;       /* received bytes of an incoming TLS handshake */
	struct buf output;         /* records that have not been passed to the socket */
	struct buf sending;        /* records of the asynchronous write in progress */
};

/* A TCP connection to another Erlang node. It is freed asynchronously after conn_close(). */
struct net_conn {
	struct queue queue; /* in net.conns */
	struct queue dirty; /* in net.dirty while output is waiting to be flushed */
	struct net *net;
	enum conn_state state; /* changed only by conn_set_state() */
	struct conn_slot slot; /* incoming only; protected from eviction once authenticated */
	bool outgoing;
	bool is_liveness;  /* outgoing only: opened as a liveness connection */
	bool writing;      /* an asynchronous write is in progress */
	bool idle_expired; /* idle timeout expired; poll once more before closing */
	bool stalled;      /* it has timed out although its host responds; see on_member_stalled */
	uv_tcp_t tcp;
	uv_connect_t connect;
	uv_write_t write;
	size_t writing_bytes;  /* size of the write in progress */
	struct net_peer *peer; /* remote node, or NULL until its name is known */
	union address local;
	union address remote;
	char address[ADDRESS_TEXT_MAX]; /* remote address as text */
	struct secure_conn secure;
	struct handshake handshake;
	struct buf packets; /* received handshake bytes not yet processed */
	struct link_in in;
	struct link_out out;
	struct link_window window; /* limits non-urgent data in flight */
	bool blackhole_reported;   /* on_mtu_blackhole has been called */
	bool window_blocked;       /* output is waiting for the send window */
	struct services services;
	struct buf member_header; /* encoded control message for sends to a member */
	uint64_t epoch;           /* epoch of the link; a liveness connection shares it */
	int64_t since_ms;    /* time of creation, or of entering CONN_NAME_CONFLICT or CONN_UP */
	int64_t deadline_ms; /* deadline of the current state */
	/* when a connection with the same name was first rejected in favor of this link, or 0 */
	int64_t contested_since_ms;
	int64_t last_read_ms;
	int64_t last_write_ms;
	uint64_t bytes_in;
	uint64_t bytes_out;
};

/* Stage of an outgoing connection attempt to an Erlang node: none, DNS lookup, port lookup in EPMD,
 * or TCP connect and handshake. */
enum attempt_stage { ATTEMPT_NONE, ATTEMPT_RESOLVE, ATTEMPT_EPMD, ATTEMPT_CONN };

/* A remote Erlang node, with its established link or the connection attempt in progress. */
struct net_peer {
	struct queue queue; /* in net.peers */
	struct net *net;
	char name[NET_NAME_MAX];
	bool member;
	struct net_conn *link; /* established link, or NULL */
	enum attempt_stage stage;
	int64_t stage_deadline_ms;
	bool deadline_extended;        /* extended once because EPMD accepted the connection */
	struct net_resolve *resolving; /* at most one lookup; may outlive its attempt */
	struct epmd_query *query;
	struct net_conn *conn;         /* connection of the current attempt */
	struct address_list addresses; /* last DNS result, most recently reached first */
	unsigned address_index;        /* index of the address being tried */
	bool uses_previous_cookie;     /* the peer rejected the current one in this attempt */
	bool dns_error_reported;       /* NET_OBSTACLE_HOST_NOT_FOUND has been reported */
	bool dns_failed;               /* the last lookup failed, so `addresses` may be outdated */
	char error[NET_ERROR_MAX];     /* why the last link or attempt failed, or "" */
	int64_t connect_ms;            /* duration of the last TCP connect, or -1 if unknown */
	struct dial_backoff backoff;
	struct net_duplicate duplicate;
	int64_t duplicate_until_ms; /* `duplicate` is reported until then */
	size_t n_requests;          /* pending outgoing requests that need this peer */
	uint64_t n_connects;
	uint64_t prior_bytes_in;  /* bytes received on earlier links */
	uint64_t prior_bytes_out; /* bytes sent on earlier links */
};

/* A pending outgoing request to an Erlang node: a ping or an RPC. */
struct net_request {
	struct queue queue; /* in net.requests */
	uint64_t id;        /* embedded in the request's Erlang reference */
	struct net_peer *peer;
	bool sent; /* the request has been sent on conn */
	struct net_conn *conn;
	int64_t deadline_ms;
	net_ping_cb ping_cb; /* exactly one of ping_cb and rpc_cb is set */
	net_rpc_cb rpc_cb;
	void *arg;
	struct buf call; /* the encoded {Module, Function, Args} of an RPC; empty for a ping */
};

/* A pending EPMD names query (net_adm:names/1). The host's addresses are tried in order. */
struct net_names_query {
	struct queue queue; /* in net.names */
	struct net *net;
	struct net_resolve *resolving;
	struct epmd_query *query;
	struct address_list addresses;
	unsigned address_index; /* index of the address being queried */
	int64_t deadline_ms;    /* deadline for the current address */
	int64_t final_deadline_ms;
	const char *reason; /* error to report if no address responds */
	net_names_cb cb;
	void *arg;
};

/* The Erlang distribution transport of a node: its listeners, peers, connections and requests, all
 * on one libuv loop. */
struct net {
	struct uv_loop_s *loop;
	struct net_config config;
	struct net_ops ops;
	char alive_name[NET_NAME_MAX]; /* the part of the local node name before the @ */
	uint32_t creation;
	uint16_t port;
	struct dist_listener *listener; /* NULL unless it is open */
	struct conn_limiter *limiter;   /* limits incoming connections */
	struct handshake_pacer pacer;   /* incoming TLS handshakes that can continue */
	uv_timer_t timer;
	int64_t timer_at_ms; /* next timer expiry, or INT64_MAX if not armed */
	uv_prepare_t prepare;
	uv_check_t check;
	struct queue peers;
	struct queue conns;
	struct queue dirty;
	struct queue requests;
	struct queue names;
	size_t n_peers;
	size_t n_requests;
	uint64_t last_epoch;
	uint64_t last_call_id;    /* last ID assigned to an incoming call */
	uint64_t last_request_id; /* last ID assigned to an outgoing request */
	struct epmd_register *registration;
	struct prng jitter; /* used only for reconnect backoff */
	struct log_throttle log_throttle;
	uint64_t n_rejected;
	char *read_buffer; /* NET_READ_MAX bytes, shared by all connections */
	bool closing;
	size_t handles; /* open handles that net_close() must wait for */
	void (*closed_cb)(void *arg);
	void *closed_arg;
	bool closed;
};

/* Return the event loop's cached monotonic time in milliseconds. */
int64_t net_now(const struct net *n);

/* Complete net_close() if the last handle has closed: free the peers and invoke the close
 * callback. */
void net_maybe_finish_close(struct net *n);
/* Arm the transport's timer to fire no later than at_ms, on the net_now() clock. Does nothing
 * during shutdown. */
void net_wake_at(struct net *n, int64_t at_ms);

/* Format a diagnostic message and pass it to net_ops.on_trace, if set. */
void net_trace(struct net *n, const char *fmt, ...) PRINTF(2, 3);
/* Count a rejected connection and report it to net_ops.on_rejected, subject to rate limiting
 * (lib/net/log_throttle.h). */
void net_report_rejection(struct net *n, const char *node, const char *address, const char *reason);

/* Return the peer with the given node name, or NULL if there is none. */
struct net_peer *peer_find(struct net *n, const char *name);

/* Find or create the peer with the given node name. Returns ST_LIMIT if there are too many
 * peers. */
CHECKED enum status peer_find_or_create(struct net *n, const char *name, struct net_peer **ret);

/* Cancel the peer's connection attempt and DNS lookup, remove it from the peer list and free it. */
void peer_free(struct net_peer *p);
/* Look up p's host without connecting. An incoming link reveals only one of its addresses, and
 * net_each_member_address() must list them all. */
void peer_refresh_addresses(struct net_peer *p);
/* Pass p to net_ops.on_member_stalled if it is a member, and return whether to keep its link. The
 * callback may close any connection. */
bool peer_report_stall(struct net_peer *p);
/* Cancel the outgoing connection attempt to p, if there is one. */
void peer_attempt_cancel(struct net_peer *p);
/* End a failed connection attempt and schedule a retry with backoff. If the peer has no link, its
 * unsent requests fail with the given reason. */
void peer_attempt_failed(struct net_peer *p, enum net_obstacle obstacle, const char *reason);
/* Try the peer's next address after the current one proved unreachable. If none is left, fail the
 * connection attempt with the given reason. */
void peer_try_next_address(struct net_peer *p, enum net_obstacle obstacle, const char *reason);
/* Return true if c is an outgoing connection whose peer has not accepted the current cookie, and
 * there is a previous one. Closing c then starts a second try, so its failure is not an error. */
bool conn_can_try_previous_cookie(const struct net_conn *c);
/* Repeat the current attempt with the previous cookie, without backing off or failing requests. */
void peer_try_previous_cookie(struct net_peer *p);
/* Record that a TCP connect to p succeeded after elapsed_ms, and prefer that address in future
 * attempts. */
void peer_attempt_connected(struct net_peer *p, int64_t elapsed_ms);
/* Return the connect timeout in milliseconds for the peer address currently being tried. */
int64_t peer_connect_timeout_ms(const struct net_peer *p);
/* Start or time out a connection attempt to p if one is due. Returns the next deadline in
 * milliseconds, or INT64_MAX if there is none. */
int64_t peer_tick(struct net_peer *p, int64_t now_ms);
/* Free a non-member peer that has no connections, requests or connection attempt. Only the timer
 * callback may call this, so that a peer is never freed while a caller still uses it. */
void peer_free_if_unused(struct net_peer *p);

/* Allocate a connection and add it to n->conns. Release it with conn_close(). Returns ST_IO on
 * failure. */
CHECKED enum status conn_new(struct net *n, bool outgoing, struct net_conn **ret);

/* Start an asynchronous TCP connect to peer at address, and arm its timeout. On ST_IO, the caller
 * must close c. */
CHECKED enum status conn_connect(struct net_conn *c, struct net_peer *peer,
                                 const union address *address);
/* Listener callback: start the handshake on an accepted socket. arg is the struct net. Takes
 * ownership of fd if it returns ST_OK. */
CHECKED enum status conn_on_accept(void *arg, int fd, const union address *from);

/* Listener callback: close the connection whose slot the connection limiter has selected for
 * eviction. */
void conn_on_evict(void *arg, struct conn_slot *slot);

/* Listener callback: report a connection that the connection limiter rejected. arg is the struct
 * net. */
void conn_on_reject(void *arg, const union address *from);

/* Close a connection and report the lost link or failed attempt with the given reason. c is freed
 * in libuv's close callback; until then, further calls do nothing. */
void conn_close(struct net_conn *c, const char *reason);

/* Change the state of c, asserting that the transition is valid, and update its connection limiter
 * slot. */
void conn_set_state(struct net_conn *c, enum conn_state next);

/* Return true if the remote host acknowledges what is sent on the open connection c. */
bool conn_is_acknowledged(const struct net_conn *c);

/* Process the timeouts and keepalives of c, which may close it. Returns the next deadline in
 * milliseconds, or INT64_MAX if there is none. */
int64_t conn_tick(struct net_conn *c, int64_t now_ms);

/* Start reading from the socket of c, at first or after uv_read_stop(). Returns ST_IO on failure.
 */
CHECKED enum status conn_resume_reading(struct net_conn *c);
/* Pass received plaintext to the handshake or the link, according to the state of c. */
void conn_deliver(struct net_conn *c, const uint8_t *bytes, size_t len);
/* Close c after a failed read. error is a libuv error code, such as UV_EOF. */
void conn_on_read_error(struct net_conn *c, int error);

/* Start the TLS handshake on an outgoing connection, and arm its timeout. The
 * distribution handshake follows it. May close c. */
void secure_connect(struct net_conn *c);
/* Return true if c is in plain text and leaves this host. */
bool secure_is_exposed(const struct net_conn *c);
/* Return true, and report it, if c is exposed although it must not be with this peer. The caller
 * must then close c. */
bool secure_forbids_plaintext(struct net_conn *c, const struct net_peer *peer);
/* Process bytes from the socket of any connection but a liveness one. len is not 0. May close c. */
void secure_read(struct net_conn *c, const uint8_t *bytes, size_t len);
/* Send the encrypted output. If the socket is full, c->writing stays set until it has been sent,
 * and link_flush() is then called. Returns false if an error closed c. */
bool secure_flush(struct net_conn *c);
/* Return true if the TLS handshake of c has started but not finished. */
bool secure_is_handshaking(const struct net_conn *c);
/* Report that c has failed because of TLS, without closing it. */
void secure_report_failure(struct net_conn *c, const char *reason);
/* On a node with certificates, report that the peer has none and close c. */
void secure_reject_plaintext(struct net_conn *c);
/* Continue the incoming TLS handshakes that the pacer admits. Returns the next deadline in
 * milliseconds, or INT64_MAX if there is none. */
int64_t secure_tick(struct net *n);
/* Free the TLS state of a closed connection. */
void secure_close(struct net_conn *c);

/* Arm the timeout for one handshake (TLS or distribution) of an outgoing connection. */
void conn_arm_handshake_timeout(struct net_conn *c);

/* Buffer bytes received during the distribution handshake and process all complete packets. May
 * establish the link or close c. */
void conn_handshake_read(struct net_conn *c, const uint8_t *bytes, size_t len);

/* Report that TLS has found the peer's cookie to differ, and close c. */
void conn_reject_cookie(struct net_conn *c);

/* Start the distribution handshake on a new connection, or again once it has TLS, and arm its
 * timeout. May close an outgoing connection. */
void conn_handshake_start(struct net_conn *c);
/* Resolve a connection that claims the name of an already connected member. It is rejected as a
 * duplicate if the old link has received data since the conflict arose, and accepted if that link
 * closes or stays idle until the deadline. Returns the deadline while undecided, otherwise
 * INT64_MAX. */
int64_t conn_name_conflict_tick(struct net_conn *c, int64_t now_ms);

/* Initialize framing, flow control and the Erlang node services (ping, RPC and monitors) on c from
 * the flags negotiated in the handshake. Fails only if memory runs out. */
CHECKED enum status link_init(struct net_conn *c);

/* Free the send and receive buffers of the distribution connection c, and discard its pending
 * incoming RPCs. Does not close the socket. */
void link_close(struct net_conn *c);

/* Decode bytes received on an established link and dispatch each complete message. Closes c on a
 * protocol error. */
void link_read(struct net_conn *c, const uint8_t *bytes, size_t len);

/* Write as much queued output as the socket and the send window allow. Closes c on a write
 * error. */
void link_flush(struct net_conn *c);

/* Schedule the queued output of c to be written in this loop iteration, or write it now if it has
 * reached NET_FLUSH_BYTES. */
void link_schedule_flush(struct net_conn *c);

/* Send a keep-alive if one is due, retry blocked output and enforce the idle timeout. Returns the
 * next deadline in milliseconds, or INT64_MAX if the link was closed. */
int64_t link_tick(struct net_conn *c, int64_t now_ms);

/* Encode a distribution message and queue it on c at normal priority. Fails if the message is too
 * large, the queue is full or memory runs out. */
CHECKED enum status link_send_message(struct net_conn *c, const struct dist_message *m);

/* Open the liveness connection for a newly established link: a second, idle TCP connection that the
 * peer's kernel closes when its process exits. Does nothing unless this node initiated the link and
 * the peer is a member. */
void liveness_conn_open(struct net_conn *link);
/* Close all liveness connections (idle TCP connections that detect process exit) to p, including
 * those that are still connecting. */
void liveness_conn_close_all(struct net_peer *p);

/* Send the authentication packet on a newly connected liveness connection (an idle TCP connection
 * that detects the peer's exit). Closes c if the write fails or its link is no longer current. */
void liveness_conn_on_connect(struct net_conn *c);
/* Check whether the first packet of an incoming connection identifies it as a liveness connection
 * (an idle TCP connection that detects the peer's exit). If so, attach it to its link, or close it
 * if it is invalid, and return true. */
bool liveness_conn_accept(struct net_conn *c, const uint8_t *packet, size_t len);
/* Close a liveness connection (an idle TCP connection that detects the peer's exit) after any read
 * event. If the peer sent a FIN, its process has exited, which is reported to
 * net_ops.on_member_dead. */
void liveness_conn_on_read(struct net_conn *c);
/* Close the socket of a liveness connection (an idle TCP connection that detects the peer's exit)
 * with a TCP reset, because the peer interprets a FIN as process exit. During net_close(), send a
 * FIN instead. */
void liveness_conn_close_socket(struct net_conn *c, uv_close_cb closed_cb);

/* Send the ping and RPC requests that were waiting for the link to p to be established. */
void net_requests_send_pending(struct net_peer *p);
/* Fail the requests to p that were sent on conn, after that link is lost. If conn is NULL, fail the
 * unsent requests instead, after a failed connection attempt. */
void net_requests_fail(struct net_peer *p, const struct net_conn *conn, const char *reason);

/* Complete the ping or RPC with the given ID by passing result to its callback. IDs of requests
 * that were not sent on c are ignored. */
void net_requests_on_reply(const struct net_conn *c, uint64_t id, const struct term *result);

/* Time out expired requests and EPMD queries. Returns the next deadline in milliseconds, or
 * INT64_MAX if there is none. */
int64_t net_requests_tick(struct net *n, int64_t now_ms);

/* Fail all pending requests and EPMD queries at shutdown. */
void net_requests_close(struct net *n);

#endif
