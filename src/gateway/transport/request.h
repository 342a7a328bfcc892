/* The request pipeline. Every request to an MCP endpoint, whatever its transport and protocol
 * version, is one struct mcp_request that passes through the phases below in order
 * (doc/internals/architecture.md, "MCP call path"). HTTP thread only.
 *
 *   request.c        the phases and the finalizer
 *   post.c           media types, parsing and the context of a POST body
 *   limit.c          per-principal limits
 *   methods.c        the method table, and the only place where calls start
 *   session_based.c  operations for the protocol versions that have sessions
 *   modern.c         operations for the sessionless version, MCP 2026-07-28
 *
 * Each message of a batch, and a message posted to the HTTP+SSE transport, becomes a subrequest
 * whose response goes to a sink (transport/sink.c). */
#ifndef GATEWAY_TRANSPORT_REQUEST_H
#define GATEWAY_TRANSPORT_REQUEST_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "gateway/call/speculation.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/retained.h"
#include "gateway/core/state.h"
#include "mcp/jsonrpc.h"
#include "mcp/trace.h"

struct caller;
struct catalog_entry;
struct http_head;
struct http_request;
struct mcp_request;
struct quota_account;
struct response;
struct server_span;

/* The phases of a request, in order. */
enum request_phase {
	PHASE_AUTHENTICATE, /* peer address, Host, Origin and credential, before the body is read */
	PHASE_READ_BODY,
	PHASE_PARSE,     /* decode the envelope; select the protocol version and the method */
	PHASE_RESOLVE,   /* find the catalog entry; a failure is reported only at dispatch */
	PHASE_AUTHORIZE, /* may this caller make this request? */
	PHASE_LIMIT,     /* is the caller within its limits, and does the node have room? */
	/* Read the session and the instance's placement with a linearizable read. A read-only call
	 * may start speculatively meanwhile. The request then returns to PHASE_RESOLVE, so that the
	 * decisions above are confirmed against what was read; those phases must be repeatable. */
	PHASE_ROUTE,
	PHASE_DISPATCH, /* hand the request to its method or start the call */
	PHASE_RESPOND,  /* wait for the response to be complete */
	PHASE_LOG,      /* the finalizer; also reached from any phase by a response or disconnect */
};

/* Why a request was denied. */
enum request_denial {
	DENIAL_NONE,
	DENIAL_UNAUTHENTICATED, /* no valid credential, or a rejected address, Host or Origin */
	DENIAL_FORBIDDEN,       /* the caller may not make this request */
	DENIAL_LIMITED,         /* the caller has reached one of its limits */
};

/* Which protocol versions have a method. */
enum method_versions {
	METHOD_SESSION_BASED = 1,
	METHOD_SESSIONLESS = 2,
	METHOD_ALL_VERSIONS = METHOD_SESSION_BASED | METHOD_SESSIONLESS,
};

/* Properties of a method. */
enum method_flags {
	METHOD_RESOLVES = 1,      /* may refer to a catalog entry, whose provider then serves it */
	METHOD_OPENS_SESSION = 2, /* is allowed without a session */
	METHOD_TIMED = 4,         /* counts toward the request latency histogram */
	METHOD_RECORDED = 0x80,   /* has a call record even if it never reaches a provider */
};

/* An entry of the method table. */
struct mcp_method {
	const char *name;
	enum rpc_kind kind;
	enum method_versions versions;
	unsigned flags; /* enum method_flags */
	/* Serve a request that no provider serves, responding now or later. */
	void (*handle)(struct mcp_request *rq);
	int variant; /* distinguishes methods that share a handler */
};

/* What differs between protocol versions. A function that returns false has sent a response. */
struct protocol_ops {
	enum method_versions versions;
	unsigned unknown_method_status; /* HTTP status of "Method not found" */
	/* PHASE_PARSE: check the headers against the envelope, and keep what later phases need. */
	bool (*check_envelope)(struct mcp_request *rq, const struct http_head *head);
	/* PHASE_AUTHORIZE. Runs again once rq->read is set. */
	bool (*authorize)(struct mcp_request *rq);
	/* PHASE_ROUTE: start the linearizable read with rq->lookup. Unlike the other functions, it
	 * returns false if the request needs no read. */
	bool (*start_read)(struct mcp_request *rq);
	/* PHASE_DISPATCH: fill in the fields of a new response that this version uses, or NULL. */
	void (*init_response)(const struct mcp_request *rq, struct response *r);
	/* PHASE_DISPATCH: respond to a request whose target is not in the catalog. */
	void (*send_unresolved)(const struct mcp_request *rq, struct response *r);
	/* PHASE_DISPATCH: choose the journal stream of a new call and store its ID in *ret_stream.
	 * Returns false if r has been attached to an existing call, or has been sent an error. */
	bool (*prepare_call)(struct mcp_request *rq, struct response *r, uint32_t *ret_stream);
};

/* Operations for MCP 2024-11-05 through 2025-11-25. */
extern const struct protocol_ops session_based_ops;
/* Operations for MCP 2026-07-28. */
extern const struct protocol_ops sessionless_ops;

/* A request to an MCP endpoint, from the arrival of its headers until its response is complete or
 * its client disconnects. */
struct mcp_request {
	struct frontend_client client;
	struct gateway *gateway;
	enum request_phase phase;
	bool running;         /* a phase is executing, so the finalizer must wait */
	unsigned http_status; /* of the response; 0 until then, and if the client disconnected */
	enum request_denial denial; /* set by the phase that denies the request */
	bool overloaded;            /* it did not fit in the node's memory budget */
	bool has_call;              /* it has started or joined a call, which has its own record */
	int64_t received_us;        /* when the body was complete */

	/* Set by PHASE_AUTHENTICATE. */
	enum http_request_method http_method;
	struct authentication auth;
	enum auth_lapse lapse;          /* of the credential, while the body was arriving */
	const struct caller *caller;    /* in auth; also set for most denials */
	char address[ADDRESS_TEXT_MAX]; /* of the client, as far as trusted proxies report it */
	const char *endpoint;           /* NAME of /mcp/NAME, or NULL; borrowed from the upstream */
	char id[REQUEST_ID_SIZE];
	char traceparent[TRACEPARENT_SIZE]; /* empty if the client sent no valid one */
	/* Set by PHASE_PARSE if tracing is on, which also makes traceparent refer to this span. */
	struct server_span *span; /* owned; NULL unless it is sampled */

	/* Borrowed from the HTTP server, and NULL once the request has had to wait. */
	const struct http_head *head;
	const struct http_request *http; /* with the body */

	/* Set by PHASE_PARSE. The JSON values are owned until PHASE_RESPOND. */
	const struct protocol_ops *protocol;
	const struct mcp_method *method; /* never NULL after PHASE_PARSE */
	json_t *root;                    /* a JSON-RPC message or batch; NULL unless POST */
	struct rpc_message message;      /* decoded from root; zero unless it is one message */
	json_t *param_headers;           /* Mcp-Param-* headers of a sessionless request, or NULL */
	bool is_subrequest;
	bool has_idempotency_key;
	bool legacy_sse;     /* uses the HTTP+SSE transport of MCP 2024-11-05 */
	bool has_session_id; /* session.id was given by the client */
	/* The client's session. Its attributes are valid once it has been read and authorized. For
	 * a sessionless request, they come from _meta, and the ID is derived from Idempotency-Key.
	 */
	struct mcp_session session;
	uint64_t binding; /* sessionless: digest of the request and its caller */

	/* Set by PHASE_RESOLVE. entry holds a reference, and is resolved again after every wait. */
	const struct catalog_entry *entry; /* NULL if no provider serves the request */
	int unresolved_code; /* JSON-RPC error if the target is unknown, otherwise 0 */
	const char *unresolved_reason;
	bool target_denied; /* by the access rules; acted on by PHASE_AUTHORIZE */
	bool uses_lists;    /* see struct resolution */
	bool provisional;   /* wait for an upstream that is starting */

	struct retained retained; /* charged by PHASE_LIMIT */
	struct {
		struct quota_account *account; /* holds a reference; NULL if there are no limits */
		enum quota_bucket bucket;      /* from which a token was taken */
		bool holds_connection;
		bool admitted; /* PHASE_LIMIT has run */
	} limit;

	/* Set by PHASE_ROUTE. The results of the read are valid only until the request waits. */
	struct replica_request lookup;
	struct speculation speculation;
	const struct catalog_entry *speculated; /* its target; only compared */
	/* The overrides in the principal's internal session, which are read first if they matter.
	 */
	enum { USER_UNREAD, USER_READING, USER_READ } user_state;
	struct buf user_keys;
	struct ipc_session user; /* points into user_keys */
	bool confirming;         /* the read only confirms the credential */
	struct queue park_link;  /* in the queue given to request_park(), or unlinked */
	bool read;               /* a quorum has confirmed the read */
	const struct ipc_session
	    *stored; /* what it returned, or NULL if there is no such session */

	char *target; /* name of entry, kept only if requests are logged; owned */
};

/* Return the ID of the connection or sink that receives the response to rq. */
static inline uint64_t request_connection(const struct mcp_request *rq)
{
	return rq->client.connection;
}

/* Return the request that is being answered on a connection or sink, or NULL if its response is
 * complete. A request outlives its struct response, so a stream can use this to find its caller. */
struct mcp_request *request_of_connection(const struct gateway *gw, uint64_t connection);

/* Return what determines the client's view of the catalog. Valid until the request waits. */
static inline struct catalog_client request_catalog_client(const struct mcp_request *rq)
{
	return (struct catalog_client){rq->endpoint, rq->stored,
	                               rq->user_state == USER_READ ? &rq->user : NULL, rq->caller};
}

/* Send a JSON-RPC error in response to rq. Returns false, for the convenience of checks. */
bool request_reject(struct mcp_request *rq, unsigned http_status, int rpc_code, const char *reason);

/* Make rq wait in a queue, from a phase before PHASE_DISPATCH. It leaves the queue if its client
 * disconnects. Returns false, which the phase must return. */
bool request_park(struct mcp_request *rq, struct queue *queue);

/* Restart the requests in a queue at PHASE_RESOLVE, oldest first. They may park there again. */
void request_resume_parked(struct queue *queue);

/* Process one message of parent as a request of its own, whose response goes to the sink with the
 * given connection ID. It shares the caller and the session read of parent, which must be in
 * PHASE_DISPATCH. Adds its own reference to message. */
void request_start_subrequest(const struct mcp_request *parent, uint64_t sink, json_t *message);

/* PHASE_PARSE of a POST: check its media types, parse the body into rq->root and rq->message, and
 * attach the context to each request in it. Returns false after sending an error. */
bool post_parse(struct mcp_request *rq);

/* PHASE_LIMIT of a POST: check that rq->retained fits the node's budget. Returns false after
 * sending an error if it does not. */
bool post_check_memory(struct mcp_request *rq);

/* PHASE_READ_BODY, before and after the body arrives: charge the connection and the body to the
 * principal. Returns false after sending an error. */
bool limit_admit_transfer(struct mcp_request *rq);

/* PHASE_LIMIT: charge the request to its principal and to the node. It is charged once, however
 * often the phase runs. Returns false after sending an error. */
bool limit_admit_request(struct mcp_request *rq);

/* Return the token that a batch has taken, because each of its messages now takes one. */
void limit_split_batch(struct mcp_request *rq);

/* Release the connection and the account of a request that has ended. */
void limit_release(struct mcp_request *rq);

/* Return the method table entry for a parsed request. Batches, GET, DELETE and unknown methods have
 * entries too, so the result is never NULL. */
const struct mcp_method *method_find(const struct mcp_request *rq);

/* PHASE_DISPATCH: start the call that rq resolved to, or run the handler of its method. */
void method_dispatch(struct mcp_request *rq);

/* Handle subscriptions/listen: stream the requested change notifications on r. */
void modern_listen(struct response *r, const struct rpc_message *message);

/* Handle server/discover and release r. */
void modern_discover(struct response *r);

#endif
