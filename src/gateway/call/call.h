/* One request of a client at this node, from its begin to its end; for the files of that name
 * alone.
 *
 *   HELD --slow, or it says something--> RECORDING --stored--> RECORDED --its end is read--> over
 *     ^  \--its end--> over                  |
 *     +--------- it cannot be stored --------+
 *
 * What changes something begins with RECORDING, and the work with RECORDED. A request that another
 * node had is RECORDED from the start. */
#ifndef GATEWAY_CALL_CALL_H
#define GATEWAY_CALL_CALL_H

#include "gateway/internal.h"

enum exchange_state { EXCHANGE_HELD, EXCHANGE_RECORDING, EXCHANGE_RECORDED };

struct exchange {
	struct mcp *mcp;
	enum exchange_state state;
	struct mcp_session session;
	uint64_t owner;           /* mcp_principal_digest() of the caller */
	struct call call;         /* for the provider */
	struct queue subscribers; /* who waits for its end here, */
	struct queue looks;       /* ... and who wants to know how far it is */
	bool may_be_task;         /* its client knows them */
	bool task;                /* nobody has to wait for it */
	bool lingers;             /* a moment longer than it is needed: is its owner lost? */
	struct queue link;        /* in the mcp's: held, or by the record's stream */
	struct later_call hold;   /* HELD: then it is recorded */
	json_t *request;          /* the message; owned; NULL: not known here, or not any more */
	json_t *id;               /* in it, or owned with `request` NULL */
	struct retained retained; /* the memory of `request` */
	unsigned busy;            /* calls within this file that use it */
	bool working;             /* the provider has it */
	bool speculative;         /* ... though its session is not confirmed yet */
	bool ended;               /* response is there */
	struct buf response;      /* the whole message */
	struct buf said;          /* events that wait for their stream */
	double progress;          /* the last one told; < 0: none */

	uint64_t begin;              /* number of our BEGIN in the record; 0: we wrote none */
	struct frontend_ask follow;  /* of its record, */
	struct frontend_place place; /* ... behind here */
	struct queue adrift;         /* in the mcp's, while it cannot be read; or alone */
	struct record record;        /* as it was read so far */
	struct queue told;           /* events of it, oldest first: struct told */
	struct placing placing;      /* where its provider remembers something is asked for */
	uint64_t known;              /* placement_known() */
	uint64_t there;              /* the process that is to do it; 0: this one */
	uint64_t lost;               /* one that was, and is lost */
	bool fresh;                  /* nobody has begun it yet, and here is all that it needs */
	uint32_t wanted;             /* number of our newest claim */
	bool remote;                 /* its client is at another node: that reads what it says */
	struct queue talks;          /* ... soon: in the mcp's, or alone */
	int64_t begun_us, talked_us; /* ... when the work began, and when it was told last */
	unsigned writes;             /* events on their way into it */
	bool claiming;               /* one of them is a claim */
	bool marking;                /* dispatch waits for exchange_mark_dispatch() */
	bool over;                   /* nothing of it matters any more */

	call_answered_cb answered; /* the provider waits for answers; NULL: it does not */
	json_t *asking;            /* ... to these questions; owned */
	json_t *answers;           /* ... and has these already; owned */
	uint32_t asked;            /* questions in the record that it asked before */
};

/* An event of the record that may have to be told to who comes later. */
struct told {
	struct queue link;
	enum record_type type;
	uint64_t event;    /* its number in the stream */
	uint32_t question; /* QUESTION, ANSWER: which, from 1 */
	size_t len;
	uint8_t text[];
};

static inline struct exchange *exchange_of(struct call *c)
{
	return CONTAINER_OF(c, struct exchange, call);
}

/* All use of an exchange is between these: it goes when nobody needs it. */
static inline void exchange_enter(struct exchange *x)
{
	x->busy++;
}
void exchange_exit(struct exchange *x);

struct exchange *exchange_new(struct mcp *m, const struct mcp_session *s);
struct subscriber *exchange_subscribe(struct exchange *x, struct response *r);
/* Frees it. */
struct response *exchange_unsubscribe(struct subscriber *s);
/* Who cannot come back for the rest of an answer waits for all of it, but not for long in silence.
 */
void exchange_be_patient(struct exchange *x);
/* What only reads has no record, unless it takes a while. */
void exchange_hold(struct exchange *x);
void exchange_keep_offer(struct exchange *x, const struct offer *offer);
/* Give it to its provider at this node. */
void exchange_work(struct exchange *x, const struct offer *offer);
void exchange_stop_work(struct exchange *x);
/* End the call with a JSON-RPC error. A provider that is still running it is canceled. */
void exchange_fail(struct exchange *x, int code, const char *message);
/* A tool's result that says this instead: behind an error clients would go on asking for more. */
void exchange_excuse(struct exchange *x, const char *text);
/* The provider gets the answers that there are, and null for the others. */
void exchange_answer(struct exchange *x);
/* Everybody who waits gets the response as this event of the record; 0: it has none. */
void exchange_tell_end(struct exchange *x, uint64_t event, struct bytes_view text);
/* ... gets none: streams end, others are refused with this. */
struct refusal {
	unsigned code; /* of HTTP */
	int error;     /* enum rpc_code */
	const char *why;
};
extern const struct refusal exchange_cancelled;
extern const struct refusal exchange_gone;
void exchange_tell_none(struct exchange *x, const struct refusal *refusal);
/* Everybody who waits need not any more. */
void exchange_tell_task(struct exchange *x);

/* journal_write.c */

/* Write an event; its time is added. */
void exchange_append(struct exchange *x, const struct record_event *e);
/* Begin its record. */
void exchange_record(struct exchange *x);
/* Create the call's dispatch marker, then dispatch the call unless the marker already existed.
 * Markers are stored outside the session, so they still deduplicate a call whose record was
 * evicted. */
void exchange_mark_dispatch(struct exchange *x);
/* Write its response down. */
void exchange_record_end(struct exchange *x);
/* Write down that it became a task. */
void exchange_record_later(struct exchange *x);
/* Write the questions down that it has, unless they were asked before. */
void exchange_record_questions(struct exchange *x);

/* forward.c */

/* Give it to its provider, at the node where that remembers something for this client. */
void exchange_give(struct exchange *x, const struct offer *offer);
/* Its record has begun, and this node is the first. */
void exchange_begun(struct exchange *x);
/* Another process does it, or nobody any more. */
void exchange_stay(struct exchange *x);
/* It is on its way to its provider. */
bool exchange_is_on_way(const struct exchange *x);

/* notify.c */

/* As struct call_ops has them. */
void exchange_progress(struct call *c, double done, double total, const char *message);
void exchange_log(struct call *c, const char *level, json_t *data);
/* What was said before there was a stream, or at another node: then in this event of the record. */
void exchange_tell_said(struct exchange *x, struct bytes_view said, uint64_t event);
/* What it said while it was speculative, as if that was now. */
void exchange_say_kept(struct exchange *x);
/* What it said goes into its record, for who hears it at another node. */
void exchange_record_said(struct exchange *x);
/* ... of all that have said something, now and then. */
void exchange_talk(struct mcp *m);

/* input.c */

/* The first event of this type about this question; NULL: there is none. */
const struct told *exchange_told(const struct exchange *x, enum record_type type,
                                 uint32_t question);
/* When all answers are there the provider goes on. */
void exchange_take_answers(struct exchange *x);

/* journal_read.c */

/* Read the record from where it is known. */
void exchange_follow(struct exchange *x);
/* Its record cannot be read now: again with the next tick. */
void exchange_drift(struct exchange *x);
/* What is known of the record already, to somebody who came later. */
void exchange_tell_known(struct exchange *x, struct subscriber *s);
void exchange_forget_told(struct exchange *x);
/* The exchange of this record at this node, perhaps a new one. owner: as a response has it. */
struct exchange *exchange_open(struct mcp *m, const struct mcp_session *s, uint32_t stream,
                               uint64_t owner);
/* Questions that wait for an answer, by their names; the response, or NULL. To be released. */
json_t *exchange_pending(const struct exchange *x);
json_t *exchange_end(const struct exchange *x);

/* tasks.c: answer who looked. r is gone. */
void tasks_told(struct response *r, const struct exchange *x);

#endif
