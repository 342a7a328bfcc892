/* Simulated MCP clients ("callers") that call tools continuously and behave like the official SDKs.
 *
 * Their handling of disconnects follows measurements of those SDKs. Only 2025-11-25 clients resume
 * an SSE stream, after the server's retry delay and only if its events have IDs. After two
 * consecutive rejections, or without event IDs, they wait until the request times out. A POST is
 * never retried. Some clients reconnect late, and some restart their JSON-RPC IDs within an
 * existing session. From `mcp` level 4 on, some resend a mutating call with its Idempotency-Key. */
#ifndef SIM_WORKLOADS_MCP_CLIENT_H
#define SIM_WORKLOADS_MCP_CLIENT_H

#include "mcp/protocol.h"
#include "mcp/sse.h"
#include "replication/replica/state.h"
#include "sim/environment/http.h"
#include "sim/workloads/tool.h"

enum {
	CALLERS_MAX = 8,
	CALLER_CONCURRENCY = 2,     /* concurrent tool calls per client */
	CALLER_TOKEN_MAX = 192,     /* buffer size for a requestState or task ID */
	CALLER_EVENT_ID_MAX = 2048, /* an event ID can contain its request */
	CALLER_TIMEOUT_US =
	    15000000, /* shorter than the SDKs' timeout, longer than any fast tool */
};

enum tool_call_state {
	TOOL_CALL_IDLE,    /* waiting to start the next call */
	TOOL_CALL_ACTIVE,  /* a request is in flight or its stream is open */
	TOOL_CALL_WAITING, /* waiting to resume the stream, send input or poll the task */
};

struct mcp_caller;

/* The timers of a simulated MCP client, one per concurrent activity. Values below
 * CALLER_CONCURRENCY belong to its tool calls. */
enum caller_timer {
	CALLER_TIMER_SESSION = CALLER_CONCURRENCY, /* creates and deletes the session */
	CALLER_TIMER_READ,                         /* reconnects to the session's GET stream */
	CALLER_TIMER_WRITE,                        /* appends an event to that stream */
	CALLER_TIMERS
};

/* Workload for the standalone GET stream of an MCP session: a writer appends numbered events, and
 * the client verifies that it receives them in order. */
struct caller_stream {
	struct mcp_caller *caller;
	struct sim_http_conn conn;
	struct state_write call; /* store request that appends the next event */
	uint64_t number;         /* number of the event being appended */
	bool write_pending;      /* an append is in flight */
	bool stale;              /* that append belongs to a session that has ended */
	uint64_t written;        /* number of events appended */
	int64_t written_us;      /* time of the latest append */
	uint64_t received;       /* number of events the client has received */
	bool stopped;            /* reading and writing are disabled */
	bool streaming;
	unsigned rejections;
	int64_t retry_us;
	char last_event_id[CALLER_EVENT_ID_MAX]; /* empty if none was received */
};

/* Client-side state of one simulated tools/call, from the first request to the final response. */
struct tool_call {
	struct mcp_caller *caller;
	enum tool_call_state state;
	struct sim_http_conn conn;      /* carries the request and its response */
	struct sim_http_conn side_conn; /* carries elicitation responses and cancellations */
	uint64_t number;                /* call number from tools_new_call() */
	uint64_t id;                    /* JSON-RPC ID of the latest request */
	int64_t started_us;
	bool started_healthy;       /* result of check_all_nodes_healthy() at that time */
	int64_t timeout_base_us;    /* start time plus any time the client spent offline */
	int64_t last_input_us;      /* time of the latest elicitation, or else the start time */
	int64_t ended_us;           /* when the final response arrived */
	uint64_t previous_server;   /* caller.servers for its upstream at the start */
	char key[24];               /* Idempotency-Key, or empty if the client sends none */
	bool resent;                /* the request has been sent again with that key */
	bool succeeded;             /* the final response was the tool's result */
	bool replayed;              /* the request has been sent again after that */
	bool wants_task;            /* 2025-11-25: the request has the `task` parameter */
	bool fetching;              /* 2025-11-25: the current request is tasks/result */
	bool must_be_stored;        /* see check_call_window() */
	uint64_t watched_attempt;   /* sim_http_live_attempt() at the last tick */
	int64_t watched_us;         /* since when it has had that value */
	bool resuming;              /* the current request is a GET that resumes the stream */
	bool streaming;             /* the response is an SSE stream */
	bool ended;                 /* the final response has arrived */
	bool side_post_failed;      /* a POST on side_conn was not accepted */
	bool cancelled;             /* the client canceled the call */
	bool input_ready;           /* 2026-07-28: an input response is ready for the task */
	char input_name[32];        /* 2026-07-28: name of the last input request */
	const char *failure_reason; /* NULL unless the client gave up */
	unsigned rejections;        /* consecutive failed attempts to resume */
	unsigned elicitations;      /* number of elicitations received */
	uint64_t elicited_by;       /* number of the call that sent the last one */
	unsigned variant; /* variant of the last elicitation; see tools_expected_input() */
	double progress;  /* latest progress value received */
	int64_t retry_us;
	char last_event_id[CALLER_EVENT_ID_MAX]; /* empty if none was received */
	char resume_token[CALLER_TOKEN_MAX];     /* requestState, task ID or empty */
	bool is_task;                            /* resume_token is a task ID */
};

/* One simulated MCP client, with its session and its concurrent tool calls. */
struct mcp_caller {
	struct world *world;
	unsigned index; /* index into callers.list */
	enum mcp_version version;
	enum balancer balancer;
	struct sim_http_conn conn; /* carries initialize, ping and DELETE requests */
	struct caller_stream stream;
	char session[64];               /* session ID, or empty */
	bool deleting;                  /* deletion of the session has been requested */
	unsigned probes_left;           /* pings still to send to verify the deletion */
	uint64_t timers[CALLER_TIMERS]; /* current generation; older timer events are ignored */
	uint64_t next_id;               /* next JSON-RPC request ID */
	const char *authorization;      /* of its user; NULL if it has none */
	uint64_t session_number;        /* identifies the session in the run */
	uint64_t servers[SIM_UPSTREAMS_MAX]; /* the servers of the session's last results, or 0 */
	unsigned calls_left;                 /* calls still to make in this session */
	struct tool_call calls[CALLER_CONCURRENCY];
};

/* All simulated MCP clients of a run, and the cluster availability data used to decide whether a
 * call was allowed to fail. */
struct callers {
	struct prng random;
	struct mcp_caller list[CALLERS_MAX];
	unsigned n;
	uint64_t sessions;                  /* number of sessions created */
	int64_t outage_us;                  /* last time there was no stable, reachable quorum */
	int64_t isolated_us[SIM_NODES_MAX]; /* last time each node was outside the majority */
	int64_t drain_expired_us; /* last time a draining node gave up waiting for its calls */
	int64_t not_serving_us;   /* last time any node was not serving */
};

/* Create a random number of simulated MCP clients, or none if the plan disables MCP. Release them
 * with callers_free(). */
struct callers *callers_new(struct world *w);

/* Close the connections of all simulated MCP clients and free them. */
void callers_free(struct callers *all);

/* Schedule the first request of each simulated MCP client. */
void callers_start(struct world *w);
/* Handle a timer of a simulated MCP client (EVENT_MCP_CLIENT). timer_id is the client's index *
 * CALLER_TIMERS plus an enum caller_timer. The event is ignored if the timer has been rearmed since
 * `generation`. */
void callers_on_timer(struct world *w, uint64_t timer_id, uint64_t generation);
/* Record whether the cluster has a stable quorum and whether all nodes are serving. Called on every
 * tick and also when a fault begins, because it may end before the next tick. */
void callers_sample_availability(struct world *w);
/* Record that a node has lost links in an instant, through a reset or because its clock jumped
 * forward. It does not count toward a stable quorum until it has reconnected. */
void callers_on_link_loss(struct node *node);

/* Sample the cluster's availability and check all tool calls for timeouts. Called periodically. */
void callers_tick(struct world *w);
/* Return whether a client still waits for the response to a call from the fault phase. */
bool callers_are_waiting(const struct world *w);
/* Fail the run if a connected MCP client is missing an overdue event on its session's GET
 * stream. */
void callers_check(struct world *w);

/* Arm one of the client's timers (enum caller_timer, or a tool call index) to fire after delay_us,
 * replacing its previous deadline. */
void caller_set_timer(struct mcp_caller *c, unsigned timer, int64_t delay_us);
/* The parsed fields of one server-sent event, as written by sse_append_event(). */
struct caller_sse_event {
	char id[CALLER_EVENT_ID_MAX]; /* empty if absent */
	int64_t retry_ms;             /* negative if absent */
	const char *data; /* NUL-terminated, points into the parsed input; NULL if absent */
};

/* Parse the server-sent event in p into *ret. ret->data points into p. */
void caller_parse_event(const struct sim_http_part *p, struct caller_sse_event *ret);

/* Session GET stream (session_stream.c) */

/* Initialize the GET stream workload of client c in the stopped state. */
void caller_stream_init(struct caller_stream *stream, struct mcp_caller *c);

/* Start appending to and reading from the GET stream of the client's new session. */
void caller_stream_start(struct caller_stream *stream);

/* Open the session's GET stream, resuming from the last event ID if there is one. Does nothing if
 * already connected or stopped. */
void caller_stream_connect(struct caller_stream *stream);

/* Append the next numbered event to the session's GET stream through a random node. */
void caller_stream_append(struct caller_stream *stream);

/* Stop appending events and close the client's GET stream. */
void caller_stream_stop(struct caller_stream *stream);
/* Fail the run if the client is connected to its GET stream but has not received a committed event
 * in time. */
void caller_stream_check(const struct caller_stream *stream);

/* --- Tool calls (tool_call.c) ---------------------------------------------------------------- */

/* Initialize a zeroed tool call slot of client c. */
void tool_call_init(struct tool_call *t, struct mcp_caller *c);

/* Handle the call's timer: start a new call if idle, interrupt an active call, or continue a
 * waiting one. */
void tool_call_on_timer(struct tool_call *t);

/* Fail the call if it has timed out; otherwise check that it is not stuck. Called periodically. */
void tool_call_tick(struct tool_call *t);

/* Close the call's simulated HTTP connections. */
void tool_call_close(struct tool_call *t);
/* Schedule tool_call_on_timer() after delay_us, replacing the previous deadline. */
void tool_call_set_timer(struct tool_call *t, int64_t delay_us);
/* Send notifications/cancelled for the call's latest request. */
void tool_call_send_cancel(struct tool_call *t);
/* Record the call's final JSON-RPC response and, unless the call was canceled, validate it. */
void tool_call_complete(struct tool_call *t, const json_t *message);
/* Abandon the call without a response and schedule the next one. Unless it was canceled, check that
 * the failure was permitted. `reason` must be a static string. */
void tool_call_fail(struct tool_call *t, const char *reason);
/* Validate and record an elicitation request for the call. Returns the value that the simulated
 * user enters. */
uint64_t tool_call_on_elicitation(struct tool_call *t, const json_t *request);

/* --- Sessionless tool calls, MCP 2026-07-28 (tool_call_sessionless.c)
 * ----------------------------- */

/* Send a sessionless tools/call request. If the server has requested input, include the
 * requestState and the input response. */
void sessionless_call_send(struct tool_call *t);
/* Handle the JSON-RPC response to a sessionless tools/call or task request: an input request, a
 * task status or the final result. */
void sessionless_call_on_response(struct tool_call *t, const json_t *message);
/* Handle a sessionless request that ended without a result, by scheduling a retry or failing the
 * call. `code` is the HTTP status, or 0 if the connection closed. */
void sessionless_call_on_error(struct tool_call *t, unsigned code);
/* Continue a sessionless call: resend it with the requested input, or poll, update or occasionally
 * cancel its task. */
void sessionless_call_continue(struct tool_call *t);

/* --- Tasks in a session, MCP 2025-11-25 (session_task.c) ------------------------------------- */

/* Handle the JSON-RPC response to a tools/call with the `task` parameter, or to a request about its
 * task. */
void session_task_on_response(struct tool_call *t, const json_t *message);
/* Handle a request about a task that ended without a response, by scheduling the next poll. */
void session_task_on_error(struct tool_call *t);
/* Poll the call's task, fetch its result, or occasionally cancel it. */
void session_task_continue(struct tool_call *t);

/* Checkers (checkers/call.c) */

/* Fail the run if a call's final response is inconsistent with what the tool actually did. `text`
 * is the text of `result` or, if that is NULL, the JSON-RPC error message. */
void check_call_ended(const struct tool_call *t, const char *text, const json_t *result);
/* Fail the run if a node's response with a status other than 200 denies a call that runs. */
void check_call_rejected(const struct tool_call *t, const struct sim_http_part *response);
/* Fail the run if a node has kept the call's request open for too long. Call on every tick. */
void check_call_deadline(struct tool_call *t);

/* Note when the window has passed in which a crash may lose the result of a mutating call. Call it
 * on every tick while the call is in progress. */
void check_call_window(struct tool_call *t);
/* Fail the run if an upstream's result comes from stale state or misreports lost state. */
void check_upstream_result(const struct tool_call *t, const json_t *result);
/* Mark the notes about lost state that coincide with a fault, and may therefore be repeated. Call
 * on every tick. */
void check_upstream_notes_tick(struct world *w);
/* Fail the run if the client had to give up on a call that should have been answered. */
void check_call_failed(const struct tool_call *t, const char *reason);
/* Fail the run if a read-only call has received nothing for too long, although its client is
 * connected, the cluster is healthy and no packet loss explains the delay. */
void check_call_not_stuck(const struct tool_call *t);
/* Fail the run if a task that reports the status "working" should have finished, because
 * the cluster has been healthy for much longer than the tool runs. */
void check_task_not_stuck(const struct tool_call *t);

/* Return whether all nodes are running, fault-free and connected, and have been for a moment. */
bool check_all_nodes_healthy(const struct world *w);

#endif
