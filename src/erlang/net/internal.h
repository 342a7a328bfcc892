/* What the files of net share: the net, its peers, its connections. Not for other modules.
 *
 *     net ── peers ── attempt: name → EPMD → connection → handshake
 *      │       └───── up: the one connection in use
 *      └──── conns ── every socket, from accept or connect to its closing */
#ifndef ERLANG_NET_INTERNAL_H
#define ERLANG_NET_INTERNAL_H

#include <uv.h>

#include "base/address.h"
#include "base/prng.h"
#include "base/queue.h"
#include "erlang/dist/backoff.h"
#include "erlang/dist/handshake.h"
#include "erlang/dist/link_in.h"
#include "erlang/dist/link_out.h"
#include "erlang/dist/send_window.h"
#include "erlang/dist/services.h"
#include "erlang/net/net.h"
#include "net/limits.h"
#include "net/listener.h"
#include "net/log_throttle.h"

struct arena;
struct epmd_query;
struct epmd_register;
struct net_resolve;

enum conn_state {
	CONN_CONNECTING, /* outgoing: TCP is not there yet */
	CONN_HANDSHAKE,  /* names and cookies are exchanged */
	CONN_RIVAL,      /* authenticated, while the node's old link is asked for a sign of life */
	CONN_UP,
	CONN_LIFE,   /* silent beside a member's link: liveness.c */
	CONN_CLOSED, /* waits for libuv to let go */
	CONN_STATES,
};

struct net_conn {
	struct queue queue; /* in net.conns */
	struct queue dirty; /* in net.dirty while something is to be flushed */
	struct net *net;
	enum conn_state state; /* moved only by conn_move() */
	struct place place;    /* of an incoming one; kept once it has proved the cookie */
	bool outgoing;
	bool life;    /* outgoing: to be a life line */
	bool writing; /* an asynchronous write is under way */
	bool suspect; /* silent for too long: one more look before it is closed */
	uv_tcp_t tcp;
	uv_connect_t connect;
	uv_write_t write;
	size_t writing_bytes;  /* of the asynchronous write */
	struct net_peer *peer; /* who it is with, once its name is known */
	union address own;
	union address remote;
	char address[ADDRESS_TEXT_MAX]; /* the latter, in words */
	struct handshake handshake;
	struct buf packets; /* handshake bytes that are not a whole packet */
	struct link_in in;
	struct link_out out;
	struct link_room room; /* of what is not urgent */
	bool large_lost;       /* told once */
	bool held;             /* something waits for room */
	struct services services;
	struct buf member_head; /* control part of messages to a member */
	uint64_t epoch;   /* of an authenticated connection, or of the link that this is beside */
	int64_t since_ms; /* when it was made; when up: since it is up */
	int64_t deadline_ms; /* for what it is doing now */
	int64_t heard_ms;    /* last bytes read */
	int64_t said_ms;     /* last bytes written */
	uint64_t bytes_in;
	uint64_t bytes_out;
};

/* Where an attempt to reach a peer stands. */
enum attempt_stage { ATTEMPT_NONE, ATTEMPT_RESOLVE, ATTEMPT_EPMD, ATTEMPT_CONN };

struct net_peer {
	struct queue queue; /* in net.peers */
	struct net *net;
	char name[NET_NAME_MAX];
	bool member;
	struct net_conn *up; /* the link in use */
	enum attempt_stage stage;
	int64_t stage_deadline_ms;
	bool extended; /* the deadline was put off once, for an EPMD that is there */
	struct net_resolve *resolving; /* may outlive its attempt: one at a time */
	struct epmd_query *query;
	struct net_conn *conn;         /* of the attempt */
	struct address_list addresses; /* last known; the first one is who answered last */
	unsigned turn;                 /* of these the attempt is with */
	bool nameless;                 /* told that its host name has no address */
	int64_t connect_ms; /* how long the last connection took to be made; -1: none yet */
	struct dial dial;
	size_t waiting; /* calls of ours that want it connected */
	uint64_t reconnects;
	uint64_t past_in;  /* bytes of the connections that are closed */
	uint64_t past_out; /* ... */
};

/* A ping, call or process of ours. */
struct net_request {
	struct queue queue; /* in net.requests */
	uint64_t id;        /* in its reference */
	struct net_peer *peer;
	bool sent; /* over conn */
	struct net_conn *conn;
	int64_t deadline_ms;
	net_ping_cb ping_cb; /* one of the two, or a process */
	net_rpc_cb rpc_cb;
	void *arg;
	struct net_process_ops process; /* nothing in it: nobody wants to know any more */
	struct buf pid;                 /* of the process, encoded; empty: not known yet */
	/* Encoded {Module, Function, Args}, of a process {..., GroupLeader, Hears}; empty for a
	 * ping. */
	struct buf call;
};

/* net_adm:names */
struct net_names_query {
	struct queue queue; /* in net.names */
	struct net *net;
	struct net_resolve *resolving;
	struct epmd_query *query;
	struct address_list addresses;
	unsigned turn;       /* of these one is asked */
	int64_t deadline_ms; /* for this one */
	int64_t end_ms;
	const char *why; /* what to say when nobody answers */
	net_names_cb cb;
	void *arg;
};

struct net {
	struct uv_loop_s *loop;
	struct net_config config;
	struct net_ops ops;
	char alive[NET_NAME_MAX]; /* our name before the @ */
	uint32_t creation;
	uint16_t port;
	size_t n_listeners;
	struct listener *listeners[3]; /* the interface's; and loopback's, for tools on this host */
	struct places *places;         /* of incoming connections */
	uv_timer_t timer;
	int64_t timer_at_ms; /* when it fires; INT64_MAX: never */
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
	uint64_t last_call;    /* of theirs */
	uint64_t last_request; /* of ours */
	struct epmd_register *registration;
	struct prng jitter; /* for backoff only */
	struct refusals refusals;
	uint64_t n_refused;
	char *read_buffer; /* NET_READ_MAX bytes for whoever reads now */
	bool closing;
	size_t handles; /* not closed: connections, timers, registration */
	void (*closed_cb)(void *arg);
	void *closed_arg;
	bool closed;
};

/* net.c */
int64_t net_now(const struct net *n);
void net_maybe_closed(struct net *n);
/* Make sure that the timer fires at at_ms or before. */
void net_wake_at(struct net *n, int64_t at_ms);
void net_trace(struct net *n, const char *fmt, ...) PRINTF(2, 3);
/* Report a refusal, if it is to be told: net/log_throttle.h. */
void net_refused(struct net *n, const char *node, const char *address, const char *why);

/* peer.c */
struct net_peer *peer_find(struct net *n, const char *name);
CHECKED enum status peer_get(struct net *n, const char *name, struct net_peer **ret);
void peer_free(struct net_peer *p);
/* Give the attempt up, if there is one. */
void peer_attempt_drop(struct net_peer *p);
/* The attempt's connection did not lead to a link. */
void peer_attempt_failed(struct net_peer *p, const char *why);
/* Nobody was there: perhaps somebody is at the next address of its host. */
void peer_attempt_missed(struct net_peer *p, const char *why);
/* Somebody was, after so long. */
void peer_attempt_reached(struct net_peer *p, int64_t took_ms);
/* How long to wait for somebody at the address that the attempt is with. */
int64_t peer_patience(const struct net_peer *p);
/* Do what is due; returns when to come again. */
int64_t peer_tick(struct net_peer *p, int64_t now_ms);
/* Forget a foreign node that nobody has to do with any more. Only the net's timer calls this,
 * so that no peer vanishes under somebody who still uses it. */
void peer_maybe_forget(struct net_peer *p);

/* conn.c */
CHECKED enum status conn_new(struct net *n, bool outgoing, struct net_conn **ret);
CHECKED enum status conn_connect(struct net_conn *c, struct net_peer *peer,
                                 const union address *address);
/* What the listeners tell. */
CHECKED enum status conn_came(void *arg, int fd, const union address *from);
void conn_leave(void *arg, struct place *place);
void conn_refused(void *arg, const union address *from);
void conn_close(struct net_conn *c, const char *why);
void conn_move(struct net_conn *c, enum conn_state next);
int64_t conn_tick(struct net_conn *c, int64_t now_ms);

/* handshake.c */
/* Bytes while the handshake goes on. */
void hello_read(struct net_conn *c, const uint8_t *bytes, size_t len);
void hello_connected(struct net_conn *c);
/* A rival's old link did, or did not, give a sign of life. */
int64_t hello_rival_tick(struct net_conn *c, int64_t now_ms);

/* link.c */
CHECKED enum status link_begin(struct net_conn *c);
void link_close(struct net_conn *c);
void link_read(struct net_conn *c, const uint8_t *bytes, size_t len);
void link_flush(struct net_conn *c);
void link_dirty(struct net_conn *c);
int64_t link_tick(struct net_conn *c, int64_t now_ms);
CHECKED enum status link_send_message(struct net_conn *c, const struct message *m);

/* liveness.c */
/* This link is up: a new life line belongs to it, older ones to nobody. */
void life_open(struct net_conn *link);
/* Of this member: no longer wanted. */
void life_drop(struct net_peer *p);
void life_connected(struct net_conn *c);
/* True: a caller's first packet says that it is a life line, and was dealt with. */
bool life_accept(struct net_conn *c, const uint8_t *packet, size_t len);
/* It ended: tell it when no process holds its other end. */
void life_over(struct net_conn *c);
/* Close the socket as a living process does, unless this one ends. */
void life_close(struct net_conn *c, uv_close_cb closed_cb);

/* rpc.c */
/* The link is up: send what waits for it. */
void net_requests_up(struct net_peer *p);
/* The link is gone, or could not be made: they fail. conn NULL: those not sent yet. */
void net_requests_down(struct net_peer *p, const struct net_conn *conn, const char *why);
void net_requests_answer(struct net *n, uint64_t id, const struct term *result);
int64_t net_requests_tick(struct net *n, int64_t now_ms);
void net_requests_close(struct net *n);
/* NULL: no memory. To be freed, unless it was started. */
struct net_request *request_new(struct net *n, void *arg);
void request_free(struct net_request *q);
/* Queue it; the caller has set its callback and call. Takes it on success. */
CHECKED enum status request_start(struct net *n, const char *node, int64_t timeout_ms,
                                  struct net_request *q);
/* NULL: there is none that was sent. */
struct net_request *request_find(struct net *n, uint64_t id);
/* Tell it, and free it; a process that still runs is killed. */
void request_end(struct net *n, struct net_request *q, const struct term *result, const char *why);

/* process.c */
struct message process_message(const struct net_request *q, const struct net_conn *c,
                               struct arena *a, const struct term *call);
/* Kill it where its pid is known. */
void process_kill(const struct net_request *q);
/* What it tells. */
void net_process_heard(struct net *n, const struct service_result *r);

#endif
