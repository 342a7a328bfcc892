/* What the files of the MCP endpoint share, and nobody else needs.
 *
 *   auth.c         who may come
 *   gateway/transport/post.c          a client's message: asks for its session, then does what it
 * says session_write.c         ... what changes the session gateway/transport/get.c        GET: the
 * session's own stream, and the rest of an answer gateway/transport/response.c      an answer of
 * HTTP, whole or as an event stream gateway/transport/sink.c          ... that leaves another way:
 * among others, or gateway/transport/legacy_sse.c           ... to a client of 2024-11-05
 *   gateway/call/append.c        events on their way into the log
 *   gateway/call/journal_index.c       where the record of a request is, and which make room
 *   gateway/call/call.c      a request from its begin to its end, at this node
 *   gateway/call/journal_write.c, _read.c, _ask.c  ... and its record
 *   gateway/call/notify.c  ... and what it says meanwhile
 *   gateway/call/forward.c  ... which another node may have to do
 *   catalog_sync.c        ... and what such servers offer, known at all nodes
 *   placement.c     at which node a server lives that remembers something
 *   gateway/transport/modern.c        requests without sessions
 *   gateway/call/tasks.c         ... and those that outlive their connection
 *   admin_tools.c      tools about this node
 *   subscriptions.c       lists and resources that changed
 *   erlang_registry.c        what Erlang nodes offer */
#ifndef GATEWAY_INTERNAL_H
#define GATEWAY_INTERNAL_H

#include <string.h>

#include <jansson.h>

#include "base/queue.h"
#include "frontend/frontend.h"
#include "gateway/gateway.h"
#include "mcp/catalog.h"
#include "mcp/forwarded.h"
#include "mcp/journal.h"
#include "mcp/jsonrpc.h"
#include "mcp/protocol.h"
#include "mcp/resume_token.h"
#include "mcp/sse.h"
#include "os/timer_queue.h"
#include "provider/provider.h"

enum {
	MCP_HOLD_MS = 20,          /* an answer that takes longer becomes a stream */
	MCP_PATIENCE_MS = 15000,   /* ... also to a client who will not come back */
	MCP_RETRY_MS = 400,        /* a client whose stream broke comes back after so long */
	MCP_AWAY_MIN_MS = 200,     /* ... whom this node cannot serve: so long at least, */
	MCP_AWAY_MAX_MS = 1500,    /* ... and at most: others are there */
	MCP_SILENCE_US = 15000000, /* a stream that says nothing is closed by many proxies */
	MCP_KEPT_US = 300000000,   /* a record stays for so long after its end: clients that want
	                              it come within seconds, or after a laptop woke up */
	MCP_SAID_MAX = 1 << 20,    /* progress and messages that wait for their stream */
	MCP_HOME_MS =
	    3600000, /* questions to clients without a session can be answered for so long */
	MCP_RECORDS_MAX = 192, /* of a session, open and ended; it has 256 streams */
	MCP_BUCKETS = 1024,    /* of records in use at this node */
};

struct operators;
struct beams;

struct mcp {
	struct mcp_config config;
	struct operators *operators;         /* owned; NULL: none */
	struct beams *beams;                 /* owned; NULL: none */
	const char *instructions;            /* of ours, for clients at the beginning; NULL: none */
	uint8_t key[PLACE_KEY_BYTES];        /* for digests of requests; the same at all nodes */
	uint8_t forwards[FORWARD_KEY_BYTES]; /* ... for what they tell each other */
	struct frontend *frontend;
	struct later *patience; /* texts that come late become streams: proxies wait so long */
	struct later *holds;    /* exchanges that are not recorded yet */
	struct queue responses; /* event streams; who was silent for longest is in front */
	struct queue records[MCP_BUCKETS]; /* of exchanges, by their stream */
	struct queue feeds[MCP_BUCKETS];   /* of responses, by their session */
	struct queue held;                 /* ... of those that have none */
	struct queue hears;                /* responses that are told of changes */
	struct frontend_ask changes;       /* ... which come from everywhere */
	struct frontend_place changes_place;
	struct queue adrift;    /* ... of those whose record cannot be read now */
	struct queue unwritten; /* struct append: events that could not be written */
	struct queue outlets;   /* connections that are none: struct outlet */
	struct queue ended;     /* of records to be removed, the oldest in front */
	struct queue talks;     /* exchanges whose client hears at another node what they say */
	struct queue placements[MCP_BUCKETS]; /* by their session */
	int64_t figures_us;                   /* when the node was told what is measured of them */
	bool closing;                         /* mcp_close() was called: start no more writes */
	bool refuses;                         /* this node cannot say what those of others offer */
	struct queue offers;                  /* of servers of others, as all nodes know them */
	uint64_t process;                     /* this one, as the port tells it */
	size_t retained_bytes;                /* sum of all struct retained */
	int64_t ticked_us;
};

/* What a client is told at the beginning: mcp_hello() with what this node has. */
json_t *mcp_greet(const struct mcp *m, enum mcp_version v);

/* One holder's share of the node's memory budget for parsed requests. Zeroed: holds nothing. */
struct retained {
	struct mcp *mcp;
	size_t bytes;
};
#define MCP_OVERLOADED \
	"this attempt was not executed: pending requests have reached the node's memory limit"

/* Charge a parsed message to the budget, replacing the previous charge of r. */
void retained_charge(struct retained *r, struct mcp *m, json_t *message);
void retained_release(struct retained *r);
/* Whether the budget has room for r, which is already charged. Part of the budget is reserved for
 * small messages. */
bool retained_fits(const struct retained *r);

/* --- guard.c ------------------------------------------------------------------------------- */

enum { MCP_PRINCIPAL_MAX = 64 };

/* Whose sessions are that clients without a token make: all of these are one principal. What
 * belongs to nobody is no client's. */
#define MCP_ANONYMOUS "anonymous"
/* ... and those that a node makes to keep a request in: no client's either, and counted apart, so
 * that who begins sessions in a loop leaves room for them, and they for others. */
#define MCP_REQUESTS "requests"

/* Whether this request may be answered at all; else it was refused. principal: whom sessions that
 * it makes belong to. */
bool mcp_guard(struct mcp *m, uint64_t connection, const struct http_head *head,
               char ret_principal[MCP_PRINCIPAL_MAX]);
/* Headers for browsers, ended with NULL; static. */
extern const struct http_field mcp_fields[];

/* --- operator.c ---------------------------------------------------------------------------- */

/* Add tools about this node to the catalog. To be freed with free(). ST_NOMEM. */
CHECKED enum status operators_open(struct mcp *m, struct operators **ret);

/* --- What a session is ---------------------------------------------------------------------- */

/* Keys of a session that are ours begin with this. */
#define MCP_KEYS      "mcp/"
#define MCP_KEY_LEVEL "mcp/level"
/* Capabilities of a client who had a session before it said who it is. */
#define MCP_KEY_CLIENT "mcp/client"
/* ... and the uri of a resource whose changes it wants to hear of. */
#define MCP_KEY_RESOURCE "mcp/resource/"
/* Its event stream for what belongs to no request. */
enum {
	MCP_FEED = 1,
	MCP_FORWARDS = 2,   /* what nodes tell each other: mcp/forwarded.h */
	MCP_OFFERS = 3,     /* what a server offers that lives at one node: catalog_sync.c */
	MCP_RECORD = 0x100, /* those of records have this bit */
};
/* Which process has what a server remembers for it: before the name of the server. */
#define MCP_KEY_PLACE "mcp/place/"

enum mcp_ability { CAN_SAMPLE = 1, CAN_ELICIT = 2, CAN_ROOTS = 4 };

struct mcp_session {
	struct session_id id;
	enum mcp_version version;
	unsigned abilities; /* of the client: enum mcp_ability, one bit each */
	unsigned level;     /* messages below it are not wanted: mcp_level() */
};

/* Of RFC 5424, from 0 for debug to 7 for emergency; 8: none of these. */
unsigned mcp_level(const char *name);
/* What a client declares, as bits. */
unsigned mcp_abilities(const json_t *declared);
/* False: it is another principal's, or none of ours. */
bool mcp_read_session(const struct session_id *id, struct port_session from, const char *principal,
                      struct mcp_session *ret);

/* What a request wants of the tasks extension: gateway/call/tasks.c. */
enum tasks_request { TASKS_NONE, TASKS_CREATE, TASKS_GET, TASKS_UPDATE, TASKS_CANCEL };

/* --- response.c ----------------------------------------------------------------------------- */

struct response {
	struct frontend_client client;
	struct mcp *mcp;
	enum mcp_version version;
	bool streams;         /* its head is out, as an event stream */
	bool open;            /* more may come than what its subscribers wait for */
	bool old;             /* the stream of a client of 2024-11-05 */
	int64_t asked_us;     /* when the request was here; 0: its answer has no end */
	int64_t spoke_us;     /* when something was said on the stream last */
	struct queue age;     /* in the mcp's, or alone */
	struct queue waiting; /* subscribers */
	uint64_t owner;       /* mcp_principal_digest() of the caller; task IDs are bound to it */

	/* Of a request without a session, whose answer any node may give: */
	json_t *id;             /* its own; owned; NULL: it has a session */
	bool keeps;             /* its answer may be kept for a while */
	uint64_t binding;       /* what it asks for, and who: modern_binding() */
	struct session_id home; /* where it is kept that it began, by its Idempotency-Key; 0:
	                           it has none, and a repeated one is another request */
	json_t *token;          /* that names its progress; owned; NULL: it wants to hear of none */
	json_t *answers;        /* that it brings; owned; or NULL */
	uint32_t answering;     /* ... to this question of the record */
	struct frontend_ask *back; /* ... where that is looked for; NULL: it is not */

	/* Of GET without a request: the session's own stream. */
	struct queue hears;       /* in the mcp's, of those who hear of changes; or alone */
	json_t *wanted;           /* ... of these; owned; NULL: of all */
	json_t *changed;          /* resources of which it may want to hear; owned; or NULL */
	enum tasks_request task;  /* what it wants of tasks */
	struct queue feed;        /* in the mcp's, by session; or alone */
	struct frontend_ask news; /* what comes on it */
	struct frontend_ask use;  /* the session lives on */
	struct frontend_place place;
	int64_t used_us;
};

/* To a client who waits for his answer. NULL: no memory; he was told. */
struct response *response_new(struct mcp *m, uint64_t connection, enum mcp_version version);
/* Make it an event stream. */
void response_begin(struct response *r);
/* place: NULL: the event has no id. retry_ms: < 0: not said. */
void response_event(struct response *r, const struct event_place *place, int retry_ms,
                    struct bytes_view data);
/* What a request was answered: as an event, or all of the answer. r may be gone then. */
void response_final(struct response *r, const struct event_place *place, struct bytes_view text);
/* The end, as soon as nobody waits any more: r may be gone then. */
void response_close(struct response *r);
/* Its client is answered by others from now on. Returns his connection; r is gone. */
uint64_t response_release(struct response *r);
/* Another answer than the one that was wanted; r is gone. */
void response_refuse(struct response *r, unsigned code, const json_t *id, int error,
                     const char *why);

/* The same to a request without a session, with data, which it takes. */
void response_refuse_with(struct response *r, unsigned code, int error, const char *why,
                          json_t *data);

/* The same for a connection that has no response yet. */
void mcp_refuse(struct mcp *m, uint64_t connection, unsigned code, const json_t *id, int error,
                const char *why);
/* No text: only the code. */
void mcp_done(struct mcp *m, uint64_t connection, unsigned code);
/* Why this node cannot serve now, as a 503. */
void mcp_unable(struct mcp *m, uint64_t connection, const json_t *id, enum status st);

/* --- outlet.c ----------------------------------------------------------------------------------
 */

/* A connection that is none: what is answered to it leaves another way. Embedded in who knows. */
struct outlet {
	struct mcp *mcp;
	const struct outlet_ops *ops;
	struct queue link; /* in the mcp's */
};
struct outlet_ops {
	void (*begin)(struct outlet *o); /* it takes longer; may be NULL */
	/* A message, in one line; empty: it still takes longer. */
	void (*tell)(struct outlet *o, struct bytes_view message);
	void (*end)(struct outlet *o); /* for o to be freed */
};
/* Returns its number. */
uint64_t outlet_open(struct mcp *m, struct outlet *o, const struct outlet_ops *ops);
void outlet_close_all(struct mcp *m);

/* As frontend_answer() and so on, also for those. event: as it is written, data: the message in it;
 * empty: there is none. */
void mcp_answer(struct mcp *m, uint64_t connection, struct http_answer *a);
void mcp_begin(struct mcp *m, uint64_t connection, struct http_answer *head);
void mcp_event(struct mcp *m, uint64_t connection, struct bytes_view event, struct bytes_view data);
void mcp_end(struct mcp *m, uint64_t connection);

/* n messages came at once, and their answers leave together: a connection for each. False: no
 * memory. */
CHECKED bool batch_new(struct mcp *m, uint64_t connection, size_t n, uint64_t *ret_connections);

/* --- append.c -------------------------------------------------------------------------------- */

/* An event on its way into a stream; first in what is allocated. All but the private part filled
 * in, then append_begin(). */
struct append {
	struct state_call call; /* private ... */
	struct queue again;     /* in the mcp's, between two tries */
	uint64_t id[2];         /* ... until here */
	struct mcp *mcp;
	struct frontend_place place; /* session and stream */
	uint64_t keep;               /* newest events that stay; 0: all */
	struct buf event;            /* owned */
	bool marker;    /* create the dispatch marker with the ID place.session instead */
	unsigned tries; /* so far */
	/* What became of it: append_free(), or append_again() to try it a little later. */
	void (*done)(struct append *a, enum status st, const struct store_answer *answer);
};
void append_begin(struct append *a);
void append_again(struct append *a);
void append_free(struct append *a);
void append_tick(struct mcp *m);
void append_close_all(struct mcp *m); /* nothing is answered any more */

/* --- old.c: clients of 2024-11-05 ------------------------------------------------------------- */

void old_get(struct mcp *m, uint64_t connection, const struct http_head *head,
             const char *principal);
/* The session that a path for messages names. False: none. */
bool old_session(const struct http_head *head, struct session_id *ret);
/* A connection whose answers the session's client hears on its stream. 0: no memory. */
uint64_t old_answers(struct mcp *m, const struct session_id *session);
/* The address for messages, on its stream. */
void old_tell_endpoint(struct response *r);

/* The header, and the member in which a request within a session carries its value. */
#define MCP_IDEMPOTENCY_KEY "idempotency-key"

/* --- records.c ------------------------------------------------------------------------------ */

/* The record of an open request with this id, as JSON. False: there is none. */
bool records_with_id(struct port_session session, struct bytes_view id, uint32_t *ret);
/* Is the one in this stream open? */
bool records_has(struct port_session session, uint32_t stream);
/* Where a request that changes something belongs. named: its client gave it a name of its own.
 * True: it is there already. */
bool records_place(struct port_session session, uint64_t digest, bool named, uint32_t *ret);
/* Remove what is over when the session fills up. */
void records_make_room(struct mcp *m, const struct session_id *id, struct port_session session);

/* --- placement.c: at which node a server lives that remembers something -------------------------
 */

/* Whose memory it is. */
struct placement_of {
	struct provider *provider;
	struct mcp_session session;
	struct call_owner owner;
};
/* Who wants to know; embedded. Zeroed, then told filled in. */
struct placing {
	/* process: it lives there, perhaps from now on; 0: nobody can say, for this reason, which
	 * may be asked again at once. */
	void (*told)(struct placing *p, uint64_t process, enum status why);
	struct queue link; /* private */
};
/* lost: this process is; 0: none that is known. */
void placement_find(struct mcp *m, const struct placement_of *of, uint64_t lost,
                    struct placing *who);
bool placement_is_sought(const struct placing *who);
void placement_forget(struct placing *who);
/* Its memory was begun here, and has not left. */
bool placement_is_here(struct mcp *m, const struct placement_of *of);
/* The process that has it, as the session was read just now; 0: not known. */
uint64_t placement_known(struct port_session session, const struct provider *provider);
/* The revision of the key that says so, which each move changes; 0: there is none. */
uint64_t placement_known_epoch(struct port_session session, const struct provider *provider);
/* The same as this node remembers it; 0: it is not here, or another principal's, or this node
 * cannot serve. */
uint64_t placement_epoch(struct mcp *m, const struct placement_of *of, const char *principal);
/* Tell that process. */
void placement_tell(struct mcp *m, const struct placement_of *of, struct forward *f);
/* A client wants to hear when a resource changes, or not any more. */
void placement_watch(struct mcp *m, const struct mcp_session *s, uint64_t principal,
                     const char *uri, bool wanted);
/* The session that stands for a server with this name, for all clients. */
struct session_id placement_common_seat(const struct mcp *m, const char *name);
void placement_tick(struct mcp *m);
void placement_close_all(struct mcp *m);

/* Return true once the upstream catalog is available on this node. arg is the struct mcp. */
bool mcp_knows_tools(const void *arg);

/* Why a node that serves only just now cannot: !mcp_knows_tools(). */
#define MCP_READS_TOOLS "what MCP servers offer is being read: try again"

/* --- offers.c: what servers of others offer, known at all nodes --------------------------------
 */

/* As struct servers_ops has them. */
void offers_settle(struct mcp *m, struct provider *p, const char *name, bool here);
void offers_tell(struct mcp *m, const char *name, json_t *lists);
void offers_close_all(struct mcp *m);

/* --- exchange.c ----------------------------------------------------------------------------- */

/* A client who waits for the end of an exchange. */
struct subscriber {
	struct queue in_response;
	struct queue in_exchange;
	struct response *response;
	struct exchange *exchange;
	struct event_place last; /* the last thing that the client was told */
};

/* Begin: root is the request's message, of which this takes a reference. r: where it is answered.
 * stream: of its record; 0: any. place: as placement_known() says. */
void exchange_begin(struct response *r, const struct mcp_session *s, json_t *root,
                    const struct offer *offer, uint32_t stream, uint64_t place);
/* Another node has this request, and here is what it needs. Takes the message. */
void exchange_take_up(struct mcp *m, const struct forward *f, json_t *root);
/* Go on with the one that has a record in this stream, behind a place in it. */
void exchange_resume(struct response *r, const struct mcp_session *s, const struct event_place *at);
/* How far it is, as soon as this event of its record is known: tasks_told(). */
void exchange_look(struct response *r, const struct mcp_session *s, uint32_t stream,
                   uint64_t event);
/* The client left. Frees the subscriber. */
void exchange_leave(struct subscriber *s);
/* The client does not want an answer any more; of one without a record. False: there is none. */
bool exchange_cancel(struct mcp *m, const struct session_id *session, const json_t *id);
/* Its record goes. */
void exchange_remove(struct mcp *m, const struct session_id *session, uint32_t stream);
/* Go on with those that could not. */
void exchange_tick(struct mcp *m);
void exchange_close_all(struct mcp *m);
/* Of the id and parameters of a request. */
uint64_t exchange_digest(const struct mcp *m, const json_t *root);
/* Return a keyed digest of a principal's name. It is the same on all nodes. */
uint64_t mcp_principal_digest(const struct mcp *m, const char *principal);
/* Return the owner of the provider instance that serves a client: its session, or its principal
 * (from mcp_principal_digest()) if it is sessionless or the provider is per user. clientInfo plays
 * no part, because the client chooses it. */
struct call_owner mcp_owner(const struct provider *p, const struct mcp_session *s,
                            uint64_t principal);

/* Of a tool; else its client was told what is wrong with them, and r is gone. */
bool mcp_has_good_arguments(struct response *r, const json_t *root, const struct offer *offer);
/* completion/complete. */
void mcp_complete_argument(struct response *r, const struct rpc_message *message);
/* What a request is for: its method and name. NULL: code and why say what is wrong with it, or code
 * is 0: it is none of those that providers answer. */
const struct offer *mcp_offer(const struct mcp *m, const json_t *root, int *ret_code,
                              const char **ret_why);
/* The resource, or the template that fits. */
const struct offer *mcp_resource(const struct mcp *m, const char *uri);

/* --- modern.c: 2026-07-28, where each request says all that it needs ----------------------------
 */

/* What it says of its client. */
struct mcp_session modern_client(const struct rpc_message *message);
/* Does this one? */
bool modern_is(const struct http_head *head, const struct rpc_message *message);
void modern_post(struct mcp *m, uint64_t connection, const struct http_request *q, json_t *root,
                 const char *principal);
/* text: the response to whoever asked first. r is gone. */
void modern_final(struct response *r, struct bytes_view text);
/* Answer with questions, and with what brings the answers to their place. r is gone. */
void modern_ask(struct response *r, const struct session_id *home, uint32_t stream, uint64_t event,
                uint32_t question, struct bytes_view questions);
/* The response ends: where it was to go on is not wanted any more. */
void modern_forget(struct response *r);
/* Is there an answer to each question? answers: NULL: there are none. */
bool modern_covers(struct bytes_view questions, const json_t *answers);

/* The session that a place names. */
static inline struct session_id modern_home(const struct place *p)
{
	struct session_id home;

	memcpy(home.bytes, p->home, sizeof home.bytes);
	return home;
}

/* As JSON, with what each result of this version has. Takes the result; r is gone. */
void modern_answer(struct response *r, json_t *result);
/* Read the place's session, then go on there: exchange_resume(), or exchange_look(). */
void modern_go_on(struct response *r, const struct mcp_session *client, const struct place *p);
/* What the client lacks, as an error; r is gone. Takes it. */
void modern_not_able(struct response *r, json_t *lacks);

/* --- tasks.c: requests that outlive their connection, which their client asks after -------------
 */

/* Is this request made a task? */
bool tasks_wanted(const struct offer *offer, const struct rpc_message *message);
/* It has a record now. r is gone. */
void tasks_made(struct response *r, const struct place *p, int64_t wall_ms);
/* tasks/get and so on. False: it is none of them. */
bool tasks_take(struct response *r, const struct rpc_message *message);

/* --- changes.c: what clients want to hear of, from all nodes to all nodes ------------------------
 */

/* what: "tools", "prompts", "resources"; uri: NULL, or of the resource that changed. */
void mcp_announce(struct mcp *m, const char *what, const char *uri);
/* Tell r from now on what it wants, an object such as {"toolsListChanged": true}; NULL: all, as a
 * session's own stream. It ends when its client leaves. */
void mcp_listen(struct response *r, json_t *wanted);
/* What this node learned, to its own clients: {"list": what} or {"uri": of a resource}. */
void mcp_tell_clients(struct mcp *m, const json_t *change);
void changes_tick(struct mcp *m);

/* --- erlang.c: what Erlang nodes offer, the same at all nodes of the cluster
 * ----------------------
 */

/* ST_NOMEM. The other ones do nothing where there are none. */
CHECKED enum status beams_open(struct mcp *m, struct uv_loop_s *loop);
/* Somebody changed it. */
void beams_changed(struct mcp *m);
void beams_tick(struct mcp *m);
void beams_close(struct mcp *m);
void beams_free(struct mcp *m); /* once the loop has ended */

/* --- post.c, stream.c, write.c ---------------------------------------------------------------- */

void mcp_get(struct mcp *m, uint64_t connection, const struct http_head *head,
             const char *principal);
/* The stream that a client wants, if it has this session. */
struct stream_wish {
	struct session_id session;
	struct event_place last; /* what the client has */
	bool old;                /* it speaks 2024-11-05 */
};
void mcp_open_stream(struct mcp *m, uint64_t connection, const char *principal,
                     const struct stream_wish *wish);
/* Streams that stay open keep their sessions alive. */
void mcp_use_sessions(struct mcp *m, struct response *r);
void mcp_post(struct mcp *m, uint64_t connection, const struct http_request *q,
              const char *principal);

/* Make a session that is no client's, to keep something in. protocol: NULL: none. */
void mcp_make_session(struct mcp *m, struct state_call *call, const char *protocol);
/* Answered when it is stored. */
void mcp_initialize(struct mcp *m, uint64_t connection, const struct rpc_message *message,
                    const char *principal);
void mcp_delete(struct mcp *m, uint64_t connection, const struct http_head *head,
                const char *principal);
void mcp_set_level(struct mcp *m, uint64_t connection, const struct mcp_session *s,
                   const struct rpc_message *message);
/* `initialize` of a client that has this session already. */
void mcp_introduce(struct mcp *m, uint64_t connection, const struct mcp_session *s,
                   const struct rpc_message *message);
/* wanted: false: not any more. */
void mcp_subscribe(struct mcp *m, uint64_t connection, const struct mcp_session *s,
                   const char *principal, const struct rpc_message *message, bool wanted);
/* An event into the record of one of the session's requests. id: of a request, which is answered
 * with nothing but that it is done; NULL: it was none. */
void mcp_append(struct mcp *m, uint64_t connection, const struct session_id *session,
                uint32_t stream, const struct record_event *e, const json_t *id);

/* The session that a request names. False: it was refused. */
bool mcp_session_header(struct mcp *m, uint64_t connection, const struct http_head *head,
                        struct session_id *ret);

/* --- speculation.c ------------------------------------------------------------------------- */

/* A call that has begun before its session was read. */
struct speculation {
	struct exchange *exchange; /* NULL: none has */
	uint64_t epoch;            /* of the memory that it works with */
};

/* Begins a call that only reads, when this session's server is running here. Takes a reference. */
struct speculation speculation_begin(struct mcp *m, const struct session_id *session,
                                     const char *principal, json_t *root);
/* The session was read. True: the call is answered at r. False: there is none, or no longer, as the
 * server has moved. */
bool speculation_confirm(struct speculation *s, struct response *r,
                         const struct mcp_session *session, const struct port_session *read);
/* Nobody hears of it. No effect when there is none, or it was confirmed. */
void speculation_drop(struct speculation *s);

#endif
