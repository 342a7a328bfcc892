/* Message-based access to the replicated store from other threads. Requests and replies are
 * self-contained copies. Performs no I/O: the caller transports the messages, between two event
 * loops or, in the simulator, between a client and its node.
 *
 * IPC_WRITE carries a command built by replica/state.h (see state_new_remote()). IPC_FOLLOW is a
 * long poll for the events of a stream after a given number. It completes as soon as there are any,
 * and the reader then sends the next request at its own pace. */
#ifndef REPLICA_IPC_H
#define REPLICA_IPC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/cursor.h"
#include "base/mailbox.h"
#include "base/status.h"
#include "replica/state.h"

enum port_ask {
	PORT_WRITE,   /* execute the store command in `bytes` */
	/* wait for events of `stream` after `after`; returns about `max` bytes at most, but at
	 * least one event */
	PORT_FOLLOW,
	PORT_FORGET,  /* cancel the IPC_FOLLOW with the same ticket; has no reply */
	PORT_PAGE,    /* query node status through ipc_ops.query; `stream` is the query type */
	/* read a session (linearizable) and refresh its TTL; `bytes` is the prefix of the keys to
	 * return, `max` the bytes to return of each stream's first event (0 omits streams) */
	PORT_SESSION,
};

/* A request from another thread to the replica. Create it with ipc_request_new(). */
struct port_request {
	struct letter letter;
	enum port_ask ask;
	uint64_t ticket; /* request ID chosen by the sender; unique among pending requests */
	struct session_id id;
	uint32_t stream;
	uint64_t after;
	size_t max;
	/* IPC_FOLLOW: perform a linearizable read first. Set on a reader's first request, because
	 * the reader may be ahead of this node, which could wrongly report a missing session or no
	 * new events. */
	bool confirm;
	/* IPC_FOLLOW: the process (see core_process()) expected to produce the events, or 0 for
	 * any. If it is lost, the reply is IPC_OWNER_LOST. owner_grace allows an unreachable owner
	 * more time; see state_may_work(). */
	uint64_t owner;
	bool patient;
	bool awaits; /* IPC_FOLLOW: keep waiting if the session does not exist yet */
	size_t len;
	uint8_t bytes[];
};

/* Result of an IPC request. Determines which fields of struct ipc_reply are meaningful. */
enum port_outcome {
	/* IPC_WRITE: st and bytes as for core_done_cb. IPC_QUERY: bytes is the output. IPC_SESSION:
	 * decode with ipc_decode_session(); `first` is core_process(). */
	PORT_DONE,
	PORT_EVENTS,     /* IPC_FOLLOW: decode bytes with ipc_next_event() */
	PORT_LOST,       /* there are no new events, and the process producing them is lost */
	PORT_NO_SESSION, /* the session does not exist */
	PORT_CLOSED,     /* the stream has ended and has no more events to return */
	PORT_GONE,    /* requested events were discarded; `first` is the oldest one retained */
	PORT_LATER,   /* backpressure: retry after a delay, without `confirm` */
	PORT_REFUSED, /* this node cannot serve the request; `st` is the reason */
};

/* The replica's reply to the ipc_request with the same ticket. The receiver frees it with
 * free(). */
struct port_reply {
	struct letter letter;
	uint64_t ticket;
	enum port_outcome outcome;
	enum status st;
	uint64_t first;
	size_t len;
	uint8_t bytes[]; /* len bytes followed by a NUL */
};

/* Decode the next event of an IPC_EVENTS reply. *ret_event points into the reply. Returns false if
 * there are no more events. */
bool port_next_event(struct cursor *c, uint64_t *ret_number, struct bytes_view *ret_event);

/* A decoded IPC_SESSION reply. All views and cursors point into the reply. */
struct port_session {
	struct bytes_view protocol;
	struct bytes_view capabilities;
	struct bytes_view principal;
	uint64_t bytes; /* current size of the session; bytes_max is its limit */
	uint64_t bytes_max;
	struct cursor keys;    /* iterate with ipc_next_key() */
	struct cursor streams; /* iterate with ipc_next_stream() */
};

/* Decode a successful IPC_SESSION reply. *ret points into r. Returns ST_MALFORMED if it is
 * truncated. */
CHECKED enum status port_session(const struct port_reply *r, struct port_session *ret);

/* One key-value pair of a session, pointing into an IPC_SESSION reply. */
struct port_key {
	struct bytes_view name;
	struct bytes_view value;
	uint64_t revision; /* current revision, for compare-and-set */
};

/* Decode the next key-value pair of a session. Returns false if there are no more. */
bool port_next_key(struct port_session *s, struct port_key *ret);

/* Summary of one non-empty event stream in an IPC_SESSION reply. */
struct port_stream {
	uint32_t id;
	uint64_t next;           /* sequence number of the next event to be appended */
	uint64_t bytes;          /* total size of the events */
	struct bytes_view first; /* oldest event, truncated to the request's `max` bytes */
	uint8_t last;            /* first byte of the newest event */
};

/* Decode the next stream summary of a session. Returns false if there are no more. */
bool port_next_stream(struct port_session *s, struct port_stream *ret);

/* Allocate a request with a copy of bytes. The receiver frees it. Returns NULL if out of memory. */
struct port_request *port_request_new(enum port_ask ask, uint64_t ticket, const uint8_t *bytes,
                                      size_t len);

struct port;

/* Callbacks of the IPC server, invoked on the replica's thread. */
struct port_ops {
	void *arg;
	/* delivers a reply and takes ownership of it */
	void (*reply)(void *arg, struct port_reply *reply);
	/* Return false to apply backpressure when too many events are in transit. If NULL, there is
	 * no limit. */
	bool (*room)(void *arg);
	/* Append the output of a status query to ret; bytes is the request payload. The return
	 * value becomes reply->first. May be NULL if IPC_QUERY is never sent. */
	uint64_t (*page)(void *arg, uint32_t page, const uint8_t *bytes, size_t len,
	                 struct buf *ret);
};

/* Create the server that executes other threads' requests against state, which must outlive it. ops
 * is copied. Returns ST_OK or ST_NOMEM. */
CHECKED enum status port_new(struct state *state, const struct port_ops *ops, struct port **ret);
/* Free the server, which may be NULL. No write or confirmed read may be in flight. Pending
 * IPC_FOLLOW requests are dropped without a reply. */
void port_free(struct port *p);

/* Execute a request and take ownership of it. The reply is delivered through ipc_ops.reply,
 * possibly before this returns. */
void port_take(struct port *p, struct port_request *r);

/* Minimum interval between the owner liveness checks of ipc_server_poll(). */
enum { PORT_LOOK_US = 20000 };

/* Complete the pending IPC_FOLLOW requests whose owner process has been lost. Call periodically
 * with the monotonic time. */
void port_turn(struct port *p, int64_t now_us);

#endif
