/* A request to an MCP endpoint, and the ways to respond to it. Every handler receives the request,
 * whatever its transport and protocol version. pipeline.h takes it through its phases. HTTP thread
 * only.
 *
 * Each message of a batch, and a message posted to the HTTP+SSE transport, becomes a subrequest,
 * whose response goes to a sink instead of a connection.
 *
 * A function that completes the response frees the request, unless a phase is running. */
#ifndef GATEWAY_TRANSPORT_REQUEST_H
#define GATEWAY_TRANSPORT_REQUEST_H

#include <stdint.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/auth/auth.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/retained.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/transport/restart.h"
#include "lib/base/error.h"
#include "lib/base/input_source.h"
#include "lib/base/json.h"
#include "mcp/effect.h"
#include "mcp/jsonrpc.h"
#include "mcp/sse.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/trace/context.h"
#include "upstream/core/options.h"

struct access_target;
struct catalog_entry;
struct http_request;
struct mcp_request;
struct postponed_rejection;
struct quota_account;
struct response;
struct server_span;
struct stream_record;
struct timer_queue;

/* The phases of a request, in order. */
enum request_phase {
	PHASE_AUTHENTICATE, /* peer address, Host, Origin and credential, before the body is read */
	PHASE_READ_BODY,
	PHASE_PARSE,     /* decode the envelope; select the protocol version and the method */
	PHASE_RESOLVE,   /* find the catalog entry; a failure is reported only at dispatch */
	PHASE_AUTHORIZE, /* may this caller make this request? */
	PHASE_LIMIT,     /* is the caller within its limits, and does the node have room? */
	/* Read the session and the instance's placement with a linearizable read. The request then
	 * returns to PHASE_RESOLVE, so that the decisions above are confirmed against what was
	 * read; those phases must be repeatable. */
	PHASE_ROUTE,
	PHASE_DISPATCH, /* hand the request to its method or start the call */
	PHASE_RESPOND,  /* wait for the response to be complete */
	PHASE_LOG,      /* the finalizer; also reached from any phase by a response or disconnect */
};

/* The reason in the audit record of a request that the access rules deny. */
#define REQUEST_DENIED_REASON "no access rule grants it; see `erlmcp-admin can-i`"

/* Where the instance for a request's call ran when the call began. The header Erlmcp-Forwarded
 * reports it, so that a load balancer can send the client's next call there. */
enum request_owner {
	REQUEST_OWNER_NONE, /* not a call, or the client has no instance of its own for it yet */
	REQUEST_OWNER_HERE,
	REQUEST_OWNER_ELSEWHERE,
};

/* Why a request was denied. */
enum request_denial {
	DENIAL_NONE,
	DENIAL_UNAUTHENTICATED, /* no valid credential, or a rejected address, Host or Origin */
	DENIAL_FORBIDDEN,       /* the caller may not make this request */
	DENIAL_LIMITED,         /* the caller has reached one of its limits */
};

/* What a request contains, as far as that matters for its errors (attempt.h). */
enum request_content {
	CONTENT_UNREAD,          /* a body that may have a tools/call */
	CONTENT_TOOL_CALL,       /* a tools/call, or the resumption of one */
	CONTENT_TASK_CALL,       /* a tools/call whose client accepts only a task as its result */
	CONTENT_ENCLOSED_CALL,   /* a tools/call that becomes a subrequest */
	CONTENT_MUTATING_METHOD, /* another request that an upstream may act on */
	CONTENT_OTHER,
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
	METHOD_LISTS = 8,         /* returns a list whose changes are announced */
	METHOD_RECORDED = 0x80,   /* has a call record even if it never reaches a provider */
};

/* An entry of the method table. */
struct mcp_method {
	const char *name;
	enum rpc_kind kind;
	enum method_versions versions;
	unsigned flags; /* enum method_flags */
	/* Serve a request, responding now or later. One that has resolved to a provider's entry
	 * always goes to handle_call() in methods.c. */
	void (*handle)(struct mcp_request *request);
	int variant; /* distinguishes methods that share a handler */
};

/* What differs between protocol versions. A function that returns false has sent a response. */
struct protocol_ops {
	enum method_versions versions;
	unsigned unknown_method_status; /* HTTP status of "Method not found" */
	/* PHASE_PARSE: check the headers against the envelope, and keep what later phases need. */
	bool (*check_envelope)(struct mcp_request *request, const struct http_head *head);
	/* PHASE_AUTHORIZE. Runs again once request->read is set. */
	bool (*authorize)(struct mcp_request *request);
	/* PHASE_ROUTE: start the linearizable read with request->lookup. Unlike the other
	 * functions, it returns false if the request needs no read. */
	bool (*start_read)(struct mcp_request *request);
	/* PHASE_ROUTE, once request->read is set: if that read is not conclusive, start another
	 * one, now or later, and return true. May be NULL. */
	bool (*repeat_read)(struct mcp_request *request);
	/* PHASE_DISPATCH: fill in the fields of a new response that this version uses, or NULL. */
	void (*init_response)(const struct mcp_request *request, struct response *response);
	/* PHASE_DISPATCH: respond to a request whose target is not in the catalog. */
	void (*send_unresolved)(const struct mcp_request *request, struct response *response);
	/* PHASE_DISPATCH: choose the journal stream of a new call and store its ID in *ret_stream.
	 * Returns false if the response has been attached to an existing call, or has been sent an
	 * error. */
	bool (*prepare_call)(struct mcp_request *request, struct response *response,
	                     uint32_t *ret_stream);
};

/* Operations for MCP 2024-11-05 through 2025-11-25. */
extern const struct protocol_ops session_based_ops;
/* Operations for MCP 2026-07-28. */
extern const struct protocol_ops sessionless_ops;

/* Releases what waits for an event on behalf of a request or response that has ended early. Embed
 * it in that state. */
struct cleanup {
	void (*run)(struct cleanup *cleanup);
};

/* What an access label says about a message. The values are stored in the streams of HTTP+SSE
 * sessions, and must differ from the first byte of any JSON text. */
enum access_label {
	ACCESS_LABEL_TARGET,       /* the message belongs to a request for the target */
	ACCESS_LABEL_ENTRY,        /* the target is the next entry of the list in the result */
	ACCESS_LABEL_INSTRUCTIONS, /* the result has the instructions of the target's upstream */
	ACCESS_LABEL_TYPES,
};

/* The destination of a subrequest's response. Embed it in the owning struct. */
struct response_sink {
	void (*begin)(struct response_sink *sink); /* the response switched to SSE; may be NULL */
	/* See request_add_label(). May be NULL. */
	void (*label)(struct response_sink *sink, enum access_label type,
	              const struct access_target *target);
	/* Deliver a single-line JSON-RPC message. An empty message is a keep-alive. */
	void (*send)(struct response_sink *sink, struct bytes_view message);
	void (*end)(struct response_sink *sink); /* the response is complete; free the sink */
};

/* The state that the files of this directory share (gateway.transport). */
struct transport {
	struct queue subrequests;   /* open struct mcp_request that have a sink */
	struct queue parked;        /* requests that wait for an upstream or a catalog */
	struct queue reading;       /* requests whose read has only a part of the timeout left */
	struct queue sse_responses; /* open struct response, longest idle first */
	struct timer_queue *sse_timers; /* calls that will switch to SSE */
	struct queue stream_records;    /* see reissue.h */
};

/* A request to an MCP endpoint, from the arrival of its headers until its response is complete or
 * its client disconnects. */
struct mcp_request {
	struct frontend_client client; /* attached only if there is no sink */
	struct response_sink *sink;    /* NULL unless it is a subrequest */
	struct queue sink_link;        /* in transport.subrequests, or unlinked */
	/* Set by the handler that will respond later, which must clear it before it does. It runs
	 * if the request ends first, and must then forget the request. */
	struct cleanup *cleanup;
	struct gateway *gateway;
	enum request_phase phase;
	enum request_owner owner;
	bool running;         /* a phase is executing, so the finalizer must wait */
	unsigned http_status; /* of the response; 0 until then, and if the client disconnected */
	enum request_denial denial; /* set by the phase that denies the request */
	struct error failure;       /* its first error, or the limit reached */
	bool overloaded;            /* it did not fit in the node's memory budget */
	bool has_call;              /* it has started or joined a call, which has its own record */
	int64_t received_us;        /* when the body was complete */

	/* What its errors depend on (attempt.h). Unlike the message, it is kept until the end. */
	enum call_attempt attempt;
	enum request_content content;
	json_t *rpc_id;          /* JSON-RPC ID; owned; NULL unless it is known to be a request */
	bool is_read_only;       /* its target is, and the caller may know that */
	bool continues_call;     /* it has the requestState of a call that waits for input */
	bool dispatched;         /* it has started or joined a call, which may run */
	enum call_effect effect; /* what its error said; EFFECT_UNSTATED without one */
	struct postponed_rejection *postponed; /* waits for the body; owned; may be NULL */

	/* Set by PHASE_AUTHENTICATE. */
	enum http_request_method http_method;
	struct authentication auth;
	enum auth_lapse lapse;          /* of the credential, while the body was arriving */
	const struct caller *caller;    /* in auth; also set for most denials */
	char address[ADDRESS_TEXT_MAX]; /* of the client, as far as trusted proxies report it */
	const char *endpoint;           /* the upstream of /mcp/NAME, or NULL; borrowed from it */
	char tool_set[TOOL_SET_NAME_MAX + 1]; /* the tool set of /mcp/NAME, or "" */
	char id[REQUEST_ID_SIZE];
	char traceparent[TRACEPARENT_SIZE]; /* empty if the client sent no valid one */
	/* Set by PHASE_PARSE if tracing is on, which also makes traceparent refer to this span. */
	struct server_span *span; /* owned; NULL unless it is sampled */

	/* Borrowed from the HTTP server, and NULL once the request has had to wait. */
	const struct http_head *head;
	const struct http_request *http; /* with the body */

	/* For GET /sse, the static text that precedes the session ID in the endpoint event. */
	const char *legacy_endpoint;

	/* Set by PHASE_PARSE. The JSON values are owned until PHASE_RESPOND. */
	const struct protocol_ops *protocol;
	const struct mcp_method *method; /* never NULL after PHASE_PARSE */
	json_t *root;                    /* a JSON-RPC message or batch; NULL unless POST */
	struct rpc_message message;      /* decoded from root; zero unless it is one message */
	json_t *param_headers;           /* Mcp-Param-* headers of a sessionless request, or NULL */
	size_t body_len;
	struct restart restart; /* if active, the request is a GET that is processed as a POST */
	bool has_idempotency_key;
	bool resends_streams; /* its client sends it again, with the same key, if its stream is
	                         closed */
	bool legacy_sse;      /* uses the HTTP+SSE transport of MCP 2024-11-05 */
	bool has_session_id;  /* session.id was given by the client */
	/* The client's session. Its attributes are valid once it has been read and authorized. For
	 * a sessionless request, they come from _meta, and the ID is derived from Idempotency-Key.
	 */
	struct mcp_session session;
	struct sse_event_id last_event; /* GET: the last event that the client received */
	uint64_t changes_position;      /* catalog_changes_position() before its reads */
	uint64_t binding;               /* sessionless: digest of the request and its caller */

	/* Set by PHASE_RESOLVE. entry holds a reference, and is resolved again after every wait. */
	const struct catalog_entry *entry; /* NULL if no provider serves the request */
	int unresolved_code; /* JSON-RPC error if the target is unknown, otherwise 0 */
	const char *unresolved_reason;
	bool target_unknown; /* see struct resolution */
	bool target_denied;  /* by the access rules; acted on by PHASE_AUTHORIZE */
	bool uses_lists;     /* see struct resolution */
	bool provisional;    /* wait for an upstream that is starting */

	struct retained retained; /* charged by PHASE_LIMIT */
	struct {
		struct quota_account *account; /* holds a reference; NULL if there are no limits */
		enum quota_bucket bucket;      /* from which a token was taken */
		bool holds_connection;
		bool has_charged_server; /* for its "callsPerMinute" */
		bool admitted;           /* PHASE_LIMIT has run */
		/* A limit that rejects it at dispatch, unless it joins an earlier attempt. */
		struct limit_rejection exceeded;
	} limit;

	/* Set by PHASE_ROUTE. The results of the read are valid only until the request waits. */
	struct replica_request lookup;
	struct queue read_link; /* in transport.reading, or unlinked */
	/* The principal's internal session, which has the overrides and placements of the user's
	 * instances. It is read first if they matter. */
	enum { USER_UNREAD, USER_READING, USER_READ } user_state;
	int64_t tools_due_us; /* end of the wait for the user's tools; 0 before it, -1 after it */
	struct buf user_keys;
	struct ipc_session user; /* points into user_keys */
	/* Whether a call with the same Idempotency-Key was dispatched as mutating. It is read only
	 * if the tool is now read-only, or if this may be a resend. While probing, it is part of
	 * the next read. */
	enum {
		MARKER_UNREAD,
		MARKER_READING,
		MARKER_PROBING,
		MARKER_ABSENT,
		MARKER_FOUND
	} marker_state;
	bool marker_has_journal; /* sessionless: the journal of that call still exists */
	bool has_inquired;       /* see gateway/call/delivery.h */
	uint32_t resent_stream;  /* journal of a call that the inquiry found running, or 0 */
	bool confirming;         /* the read only confirms the credential */
	struct queue park_link;  /* in transport.parked, or unlinked */
	bool was_parked;         /* it is or has been in that queue */
	bool read;               /* a quorum has confirmed the read */
	const struct ipc_session
	    *stored; /* what it returned, or NULL if there is no such session */

	struct stream_record *stream_record; /* see reissue.h; may be NULL */

	char *target; /* name of entry, kept only if requests are logged; owned */
};

/* Return the name of the request's tool set, or NULL. */
static inline const char *request_tool_set(const struct mcp_request *request)
{
	return request->tool_set[0] == '\0' ? NULL : request->tool_set;
}

/* Return the NAME of /mcp/NAME, which is an upstream or a tool set, or NULL for /mcp. */
static inline const char *request_endpoint_name(const struct mcp_request *request)
{
	return request->endpoint != NULL ? request->endpoint : request_tool_set(request);
}

/* Return the sender of a request, as far as it is known, for INPUT_SCOPE(). request may be NULL. */
struct input_source request_source(const struct mcp_request *request);

/* Return what determines the client's view of the catalog. Valid until the request waits. */
static inline struct catalog_client request_catalog_client(const struct mcp_request *request)
{
	/* Most clients that send server/discover go on to open a session. */
	const bool sessionless = request->protocol->versions == METHOD_SESSIONLESS &&
	                         (request->message.method == NULL ||
	                          strcmp(request->message.method, "server/discover") != 0);

	return (struct catalog_client){request->endpoint,
	                               request->stored,
	                               request->user_state == USER_READ ? &request->user : NULL,
	                               request->caller,
	                               sessionless,
	                               request_tool_set(request)};
}

/* --- Responses ------------------------------------------------------------------------------- */

/* Send a complete HTTP response. A subrequest's sink receives only the body. Errors must go through
 * rejection.h instead of these functions. */
void request_respond(struct mcp_request *request, struct http_response *http);

enum { REQUEST_EXTRA_FIELDS_MAX = 2 };

/* Respond with the default headers and the JSON text in body, or without a body if it is empty.
 * extra is NULL, or has up to REQUEST_EXTRA_FIELDS_MAX more headers and then one without a name. */
void request_send_json(struct mcp_request *request, unsigned http_status,
                       const struct http_field *extra, struct bytes_view body);

/* Like request_send_json(), but closes text, and omits it if it is incomplete. */
void request_send_buf(struct mcp_request *request, unsigned http_status,
                      const struct http_field *extra, struct buf *text);

/* Respond without a body. */
void request_send_status(struct mcp_request *request, unsigned http_status);

/* Start an SSE response. */
void request_begin_stream(struct mcp_request *request);

/* Write one SSE event. A connection receives the encoded event. A sink receives only message, the
 * JSON-RPC message in the event, which is empty if there is none. */
void request_write_event(struct mcp_request *request, struct bytes_view event,
                         struct bytes_view message);

/* End an SSE response. */
void request_end_stream(struct mcp_request *request);

/* End a subrequest and its sink. http_status is 0 if there was no response. */
void request_close_sink(struct mcp_request *request, unsigned http_status);

/* Run the cleanup of a request, if it has one. The caller must then end the response. */
void request_abandon(struct mcp_request *request);

/* Say what the following messages reveal, so that a transport that stores them can apply the access
 * rules again when it delivers them. Copies target. */
void request_add_label(const struct mcp_request *request, enum access_label type,
                       const struct access_target *target);

/* --- Audit records --------------------------------------------------------------------------- */

/* Describe a request that arrived duration_us ago. The outcome is not set. Valid until the request
 * waits. */
struct call_record request_describe(const struct mcp_request *request, int64_t duration_us);

/* Record that the access rules withhold something from a request, which continues. upstream is NULL
 * for the node's own providers, and tool is NULL unless it concerns a tool or prompt. */
void request_record_denial(const struct mcp_request *request, const char *upstream,
                           const char *tool);

/* Return whether the request has yet to make the confirmed read after which its credential and the
 * configuration are known to be current. */
bool request_needs_confirmation(const struct mcp_request *request);

/* Return whether the request is for a list that must be the same on all nodes. */
bool request_lists_shared_catalog(const struct mcp_request *request);

#endif
