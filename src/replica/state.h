/* The replicated state, typed: what the Erlang functions, the client channel and MCP write and
 * read it with.
 *
 * A write names an object and says what to do; its answer comes once a majority has stored it.
 * A read sees the state as it is after everything that was acknowledged before it was asked. Who
 * watches an object hears of each change without asking.
 *
 * Appends to one stream take effect in the order in which they were asked for; all other writes may
 * overtake each other, so wait for the answer where their order matters. After ST_UNKNOWN an append
 * may still take effect behind later ones.
 *
 * Who asks embeds a struct state_call or state_look, and keeps it until done() comes: exactly once,
 * perhaps before the call returns. Texts and ids are copied. */
#ifndef REPLICA_STATE_H
#define REPLICA_STATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/queue.h"
#include "base/status.h"
#include "store/command.h"
#include "store/store.h"
#include "store/watch.h"

struct core;
struct state;

/* One write. Zeroed, then the first part filled in. */
struct state_call {
	struct session_id id; /* of the object; of a create: a new one, 128 random bits */
	/* What must hold (epoch, principal) and what a retry is known by (sequence or
	 * request_id); all other fields are set here. Its texts live until the call returns. */
	struct command_head head;
	/* ST_OK: answer says what it did. ST_INVALID: `why` says what is wrong with the command.
	 * ST_FENCED, ST_BEHIND, ST_NO_LEADER, ST_BUSY, ST_NO_SPACE, ST_CLOSED: nothing happened.
	 * ST_UNKNOWN: it may have. */
	void (*done)(struct state_call *c, enum status st, const struct store_answer *answer);
	const char *why;       /* during done() */
	const uint8_t *result; /* the same as `answer`, as it came: store_result_decode() */
	size_t result_len;

	/* private: */
	struct state *state;
	struct queue link;    /* among appends with the same hash of their stream, or alone */
	uint64_t stream;      /* hash of session and stream; 0: no append */
	struct parts *parts;  /* of a text that is too long for the command; NULL: none */
	struct buf held;      /* the command, while these or another append go first */
	size_t waiting_bytes; /* of this call */
	bool under_way;
};

/* One read. Zeroed, then the first part filled in. */
struct state_look {
	/* Take what is wanted. May come again: then what was taken before does not count. */
	void (*look)(struct state_look *l, const struct store *store);
	/* What look() took last may be told; not ST_OK: there was none, or it may not. */
	void (*done)(struct state_look *l, enum status st);

	bool confirmed; /* by a round even under reads = lease */

	struct state *state; /* private */
};

/* Memory for commands under way and their texts, also of clients who have left: beyond it there is
 * ST_BUSY. */
#define STATE_WAITING_MAX ((size_t)256 << 20)

/* On the core's own loop. Borrows it. secret: random, for ids that nobody else shall guess.
 * ST_NOMEM. */
CHECKED enum status state_new(struct core *core, uint64_t secret, struct state **ret);

/* On another thread: each command leaves through send(), which copies it, and whoever carries it to
 * that loop ends it with state_told(). There are no reads and no watches here: ipc.h. owner:
 * core_origin() of the node. ST_NOMEM. */
typedef void (*state_send_cb)(void *arg, struct state_call *c, const uint8_t *bytes, size_t len);
CHECKED enum status state_new_remote(uint64_t owner, uint64_t secret, state_send_cb send, void *arg,
                                     struct state **ret);
void state_told(struct state_call *c, enum status st, const uint8_t *result, size_t len);

/* Nothing may be under way, and nobody watch. */
void state_free(struct state *s);

/* Sessions. The answer's epoch fences owners, its revision is what `expected` compares with. */
void state_create(struct state *s, struct state_call *c, const struct session_attrs *attrs);
void state_put(struct state *s, struct state_call *c, const struct command_key *key,
               struct bytes_view value);
void state_unset(struct state *s, struct state_call *c, const struct command_key *key);
void state_delete(struct state *s, struct state_call *c);
/* This process becomes the owner, under a new epoch. */
void state_claim(struct state *s, struct state_call *c);

/* Event streams: the answer's detail is the event's number. keep: newest events that stay; 0: all.
 * last: events up to this number go. */
void state_append(struct state *s, struct state_call *c, uint64_t stream, uint64_t keep,
                  struct bytes_view event);
void state_trim(struct state *s, struct state_call *c, uint64_t stream, uint64_t last);
void state_close(struct state *s, struct state_call *c, uint64_t stream);

/* A part of a text of len bytes, for whoever sends large ones himself: all others may be up to
 * VALUE_BYTES_MAX long and go in parts by themselves. */
void state_upload(struct state *s, struct state_call *c, size_t len, uint64_t part,
                  struct bytes_view bytes);

/* A command that a client encoded itself: not trusted. c->id and c->head are ignored. */
void state_send(struct state *s, struct state_call *c, const uint8_t *bytes, size_t len);

void state_read(struct state *s, struct state_look *l);

/* Watch an object, there or not: w->tell comes after each turn in which it was made, changed or
 * deleted, and once more whenever the whole state was replaced, or this node began to refuse
 * requests. What it then finds in state_store() is stored by a majority, and may be told. */
void state_watch(struct state *s, struct watch *w);
/* The same, and w->tell comes in this turn in any case. */
void state_watch_now(struct state *s, struct watch *w);
void state_unwatch(struct state *s, struct watch *w);
const struct store *state_store(const struct state *s);
/* The object was used: if it has a time to live, that begins anew. */
void state_used(struct state *s, const struct session_id *id);
/* core_process(), and whether another one may still work: patient: unless it certainly does not. */
uint64_t state_process(const struct state *s);
bool state_may_work(const struct state *s, uint64_t process, bool patient);
/* Nothing new is to be expected here, for this reason: others may serve. */
bool state_refuses(const struct state *s, enum status *ret_why);

#endif
