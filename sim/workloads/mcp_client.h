/* MCP clients that behave as the official ones do, and call tools without a pause.
 *
 * What those do when a connection ends was measured: a stream whose events have ids is asked for
 * again after the time that the server said, by clients of 2025-11-25 alone; two refusals in a row,
 * or a stream without ids, and they wait until their request's time is over. Nobody repeats a POST.
 * Some come back late, some use an old session with ids that begin anew. */
#ifndef SIM_WORKLOADS_MCP_CLIENT_H
#define SIM_WORKLOADS_MCP_CLIENT_H

#include "mcp/protocol.h"
#include "mcp/sse.h"
#include "replica/state.h"
#include "sim/environment/http.h"
#include "sim/workloads/tool.h"

enum {
	CALLERS_MAX = 8,
	CALLER_CALLS = 2,       /* at a time */
	CALLER_STATE_MAX = 192, /* bytes of a requestState or task id */
	CALLER_PATIENCE_US =
	    15000000, /* a request's time: shorter than theirs, longer than any work */
};

enum tool_call_state {
	CALL_RESTS,   /* until the next one */
	CALL_ASKS,    /* a request is under way, or its stream open */
	CALL_RETURNS, /* in a while it asks for the rest of the answer, or after its task */
};

struct caller;

/* What a client does at a time, each with a timer. */
enum caller_part {
	CALLER_SELF = CALLER_CALLS, /* its session; before it: its calls */
	CALLER_READS,               /* the session's own stream */
	CALLER_WRITES,              /* ... who appends to that */
	CALLER_PARTS
};

/* The session's own stream. */
struct feed {
	struct caller *caller;
	struct wire wire;
	struct state_call call; /* that appends the next event, ... */
	uint64_t number;        /* ... this one */
	bool writes;            /* ... and is under way, */
	bool stale;             /* ... in a session that is over */
	uint64_t written;       /* events that are there */
	int64_t written_us;     /* ... the last one since then */
	uint64_t heard;         /* events that the client was told */
	bool over;              /* nobody reads or writes */
	bool streams;
	unsigned refused;
	int64_t retry_us;
	char last[EVENT_ID_MAX]; /* Last-Event-ID; empty: none */
};

/* One tools/call, from the first request to its end. */
struct tool_call {
	struct caller *caller;
	enum tool_call_state state;
	struct wire wire; /* of the call */
	struct wire side; /* ... of what its client says meanwhile */
	uint64_t number;  /* in the ledger of tools */
	uint64_t id;      /* of its last request */
	int64_t begun_us;
	int64_t patient_us; /* ... as its client counts, which was away for a while perhaps */
	int64_t ended_us;   /* its client had the end */
	uint64_t memory;    /* ... and had met this memory of the tools before */
	bool returns;       /* this is a GET for the rest */
	bool streams;       /* the answer comes as events */
	bool ended;         /* its client has the end */
	bool silenced;      /* what its client said did not arrive */
	bool cancelled;     /* ... and does not want it any more */
	bool answers;       /* modern: it has an answer for its task */
	const char *failed; /* why there will be no end; NULL: there may */
	unsigned refused;   /* GETs in a row */
	unsigned asked;     /* questions that its client was told */
	unsigned variant;   /* of the last question: see tools_answer() */
	double progress;    /* the last one told */
	int64_t retry_us;
	char last[EVENT_ID_MAX];      /* Last-Event-ID; empty: none */
	char place[CALLER_STATE_MAX]; /* modern: requestState or task id; empty: none */
	bool is_task;                 /* ... a task's */
};

struct caller {
	struct world *world;
	unsigned at; /* place among the callers */
	enum mcp_version version;
	enum balancer balancer;
	struct wire wire; /* of what concerns the session */
	struct feed feed;
	char session[64];              /* empty: none */
	bool ending;                   /* it is to be deleted, or was */
	unsigned looks;                /* whether it is gone everywhere: so many more */
	uint64_t timers[CALLER_PARTS]; /* the newest; older ones are void */
	uint64_t next_id;              /* of JSON-RPC */
	uint64_t memory;               /* of the tools: the newest that it met */
	unsigned calls_left;           /* in this session */
	struct tool_call calls[CALLER_CALLS];
};

struct callers {
	struct prng random;
	struct caller list[CALLERS_MAX];
	unsigned n;
	int64_t outage_us; /* then there was no majority that had been in order for a while */
	int64_t apart_us[SIM_NODES_MAX]; /* then this node was not with the majority */
	int64_t unserved_us;             /* then a node did not serve */
};

struct callers *callers_new(struct world *w);
void callers_free(struct callers *all);
void callers_start(struct world *w);
/* EVENT_CALLER: who: its place, and which part of it. */
void callers_act(struct world *w, uint64_t who, uint64_t timer);
/* Now and whenever a fault begins, which may end before the next tick: is there a majority? */
void callers_watch(struct world *w);
void callers_tick(struct world *w);
/* Nobody waits for what will not come. */
void callers_check(struct world *w);

/* That part of it acts in so long, and not at the time that was planned before. */
void caller_wait(struct caller *c, unsigned part, int64_t us);
/* One event of a stream, in the lines that event_put() writes. */
struct event_words {
	char id[EVENT_ID_MAX]; /* empty: none */
	int64_t retry_ms;      /* < 0: not said */
	const char *data;      /* ended with a NUL, the part's; NULL: none */
};
void caller_read_event(const struct wire_part *p, struct event_words *ret);

/* --- session_stream.c
 * ---------------------------------------------------------------------------------- */

void feed_init(struct feed *f, struct caller *c);
void feed_begin(struct feed *f);
void feed_read(struct feed *f);
void feed_write(struct feed *f);
void feed_end(struct feed *f);
/* Nobody who is connected waits for what is there. */
void feed_check(const struct feed *f);

/* --- tool_call.c ----------------------------------------------------------------------------- */

void tool_call_init(struct tool_call *t, struct caller *c);
void tool_call_act(struct tool_call *t);
void tool_call_tick(struct tool_call *t);
void tool_call_close(struct tool_call *t);
/* In so long it acts. */
void tool_call_wait(struct tool_call *t, int64_t us);
/* It has its end: the JSON-RPC response to the call. */
void tool_call_take_end(struct tool_call *t, const json_t *message);
/* There will be none. why: static. */
void tool_call_fail(struct tool_call *t, const char *why);
/* What its client answers, as JSON. */
uint64_t tool_call_answer(struct tool_call *t, const json_t *question);

/* --- tool_call_modern.c: 2026-07-28 ---------------------------------------------------------- */

void modern_call(struct tool_call *t);
/* A response to it, or to a question after its task. */
void modern_take(struct tool_call *t, const json_t *message);
/* There is none: the connection ended (code 0), or it was refused. */
void modern_stop(struct tool_call *t, unsigned code);
/* Ask again, with answers, or after the task. */
void modern_return(struct tool_call *t);

/* --- checkers/call.c ----------------------------------------------------------------------------
 */

void check_call_ended(const struct tool_call *t, const char *text, bool is_error);
void check_call_failed(const struct tool_call *t, const char *why);
/* Who is connected does not wait in vain. */
void check_call_waits(const struct tool_call *t);

#endif
