/* The state for those who live on another thread: requests come and answers leave as copied
 * messages. Pure: whoever drives it carries them, between two loops or, in the simulator, between
 * a client and its node.
 *
 * WRITE carries a command, as replica/state.h makes them there (state_new_remote()). FOLLOW asks
 * for the events of a stream behind a number: it is answered as soon as there are some, so a reader
 * asks again from where it is, as fast as it can take them, and nobody polls. */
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
	PORT_WRITE,   /* bytes: the command */
	PORT_FOLLOW,  /* events of `stream` behind `after`, up to some `max` bytes, at least one */
	PORT_FORGET,  /* the answer to FOLLOW is not wanted any more; is itself not answered */
	PORT_PAGE,    /* what the node tells of itself: port_ops.page(stream, bytes) */
	PORT_SESSION, /* what a session is, by a confirmed read, which counts as its use; bytes:
	                 what the keys begin with that are wanted; max: bytes of the first event of
	                 each of its streams; 0: none of these */
};

struct port_request {
	struct letter letter;
	enum port_ask ask;
	uint64_t ticket; /* the asker's own, unique among what is under way */
	struct session_id id;
	uint32_t stream;
	uint64_t after;
	size_t max;
	/* FOLLOW: the first one of a reader, who may know more than this node does: "there is no
	 * such session" and "there is nothing new" are only believed after a confirmed read. */
	bool confirm;
	/* FOLLOW: the process (core_process()) whose events these are to be; 0: anybody's. If it
	 * is lost the reader hears of it, later when he is patient: state_may_work(). */
	uint64_t owner;
	bool patient;
	bool awaits; /* FOLLOW: the session may come later */
	size_t len;
	uint8_t bytes[];
};

enum port_outcome {
	PORT_DONE,       /* WRITE: st and bytes are those of core_done_cb. PAGE: its text. SESSION:
	                    bytes for port_session(); `first` is core_process() */
	PORT_EVENTS,     /* FOLLOW: bytes for port_next_event() */
	PORT_LOST,       /* ... there are none, and their owner is lost */
	PORT_NO_SESSION, /* ... there is none with this id */
	PORT_CLOSED,     /* ... the stream is over, and all its events are behind `after` or gone */
	PORT_GONE,    /* ... events behind `after` are gone; `first` is the oldest that is left */
	PORT_LATER,   /* ... there may be some; ask again in a while, and without `confirm` */
	PORT_REFUSED, /* ... this node cannot say, for the reason `st` */
};

struct port_reply {
	struct letter letter;
	uint64_t ticket;
	enum port_outcome outcome;
	enum status st;
	uint64_t first;
	size_t len;
	uint8_t bytes[]; /* and a NUL behind them */
};

/* Read one event after the other; false: that was the last. */
bool port_next_event(struct cursor *c, uint64_t *ret_number, struct bytes_view *ret_event);

/* What PORT_SESSION tells. Texts are the reply's. */
struct port_session {
	struct bytes_view protocol;
	struct bytes_view capabilities;
	struct bytes_view principal;
	uint64_t bytes; /* of all that it has, and how many it may have */
	uint64_t bytes_max;
	struct cursor keys;    /* for port_next_key() */
	struct cursor streams; /* for port_next_stream() */
};
CHECKED enum status port_session(const struct port_reply *r, struct port_session *ret);
struct port_key {
	struct bytes_view name;
	struct bytes_view value;
	uint64_t revision; /* what a compare-and-set expects */
};
bool port_next_key(struct port_session *s, struct port_key *ret);
struct port_stream {
	uint32_t id;
	uint64_t next;           /* number that its next event gets */
	uint64_t bytes;          /* of its events */
	struct bytes_view first; /* of its oldest event, as many bytes as were asked for */
	uint8_t last;            /* first byte of its newest event */
};
bool port_next_stream(struct port_session *s, struct port_stream *ret);

/* Requests are allocated with this, and freed by whoever takes them. NULL: no memory. Copies. */
struct port_request *port_request_new(enum port_ask ask, uint64_t ticket, const uint8_t *bytes,
                                      size_t len);

struct port;

struct port_ops {
	void *arg;
	void (*reply)(void *arg, struct port_reply *reply); /* takes it */
	/* May events leave now? Else there are too many on their way. NULL: always. */
	bool (*room)(void *arg);
	/* Append the page with this number; bytes are the asker's. Returns what comes as
	 * reply->first. NULL: there are none. */
	uint64_t (*page)(void *arg, uint32_t page, const uint8_t *bytes, size_t len,
	                 struct buf *ret);
};

/* Borrows the state, copies ops. ST_NOMEM. */
CHECKED enum status port_new(struct state *state, const struct port_ops *ops, struct port **ret);
/* No write may be under way; who follows is forgotten. */
void port_free(struct port *p);

/* Takes the request. */
void port_take(struct port *p, struct port_request *r);

/* Time passed: who follows a process that is lost is told, a little later. */
enum { PORT_LOOK_US = 20000 };
void port_turn(struct port *p, int64_t now_us);

#endif
