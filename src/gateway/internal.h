/* Declarations private to src/gateway.
 *
 *   auth.c                  authentication, Host and Origin checks (auth.h)
 *   auth_state.c            requests that wait for authentication; revocation
 *   credential_table.c      this thread's copy of the API keys and blocked users
 *   access.c                authorization by the access rules (access.h)
 *   oauth.c                 access tokens, signing keys and resource metadata (oauth.h)
 *   session.c               session decoding
 *   session_write.c         requests that modify a session
 *   placement.c             assignment of stateful instances to nodes
 *   placement_watch.c       routing of resource subscriptions to those nodes
 *   quota.c                 usage and limits of each principal on this node
 *   retained.c              memory accounting of pending requests
 *   resolve.c               catalog lookups, list and completion methods (resolve.h)
 *   endpoint.c              /mcp and /mcp/NAME
 *   overrides.c             replication of the lists of a client's own instance
 *   catalog_sync.c          replication of upstream catalogs
 *   subscriptions.c         list and resource change notifications
 *   audit.h                 call records and the audit log (audit/)
 *   admin_tools.c           tools that report this node's status
 *   erlang_registry.c       catalog entries provided by Erlang nodes
 *   transport/request.h     the request pipeline, which lists its own files
 *   transport/get.c         GET: session streams and resumption
 *   transport/response.c    JSON and SSE responses
 *   transport/sink.c        responses without their own connection
 *   transport/legacy_sse.c  HTTP+SSE transport (MCP 2024-11-05)
 *   call/call.c             lifecycle of a call on this node
 *   call/append.c           idempotent appends to event streams
 *   call/journal_*.c        writing, reading, finding and evicting journals
 *   call/input.c            input requests and their responses
 *   call/notify.c           progress and log notifications
 *   call/route.c            choice of the node that executes a call
 *   call/forward.c          the entry node's side of a forwarded call
 *   call/relay.c            the owner's side of a forwarded call
 *   call/backlog.c           messages that wait for room on the peer link
 *   call/result_cache.c     results that are not replicated
 *   call/speculation.c      read-only calls started before the session lookup ends
 *   call/tasks.c            calls that outlive their connection */
#ifndef GATEWAY_INTERNAL_H
#define GATEWAY_INTERNAL_H

#include <string.h>

#include <jansson.h>

#include "base/mailbox.h"
#include "base/principal.h"
#include "base/queue.h"
#include "frontend/frontend.h"
#include "gateway/auth/auth.h"
#include "gateway/core/change_queue.h"
#include "gateway/auth/digest_key.h"
#include "gateway/gateway.h"
#include "gateway/catalog/upstream_config.h"
#include "mcp/catalog.h"
#include "mcp/context.h"
#include "mcp/forwarded.h"
#include "mcp/journal.h"
#include "mcp/jsonrpc.h"
#include "mcp/protocol.h"
#include "mcp/resume_token.h"
#include "mcp/sse.h"
#include "os/timer_queue.h"
#include "provider/provider.h"

/* Timeouts and size limits of the gateway. */
enum {
	/* A read-only call that runs longer than this is journaled. */
	JOURNAL_DELAY_MS = 20,
	/* Delay before a silent call switches to SSE if its version has no priming events. */
	SSE_UPGRADE_MS = 15000,
	/* Reconnection delay that clients are asked to use after an SSE stream breaks. */
	SSE_RETRY_MS = 400,
	/* Minimum reconnection delay sent to a client when this node is unavailable. */
	UNAVAILABLE_RETRY_MIN_MS = 200,
	/* Maximum of that delay. It is short because other nodes can serve the client. */
	UNAVAILABLE_RETRY_MAX_MS = 1500,
	/* Interval between SSE keep-alive comments. Many proxies close idle streams. */
	SSE_KEEPALIVE_US = 15000000,
	/* How long a completed journal is retained. Clients resume within seconds, or after a
	 * laptop wakes from sleep. */
	JOURNAL_RETENTION_US = 300000000,
	/* How long a sessionless client may cache a result. Changes are also announced. */
	CACHE_TTL_MS = 5000,
	/* Maximum bytes of progress and log notifications buffered for one call. */
	NOTIFICATION_BUFFER_MAX = 1 << 20,
	/* How long an owner may be unreachable before a mutating call, or any call to a
	 * cluster-wide upstream, moves its instance. Exceeds SUBPROCESS_WATCHDOG_STALL_MS, after
	 * which a stalled node's cluster-wide instance is killed. */
	INSTANCE_GRACE_US = 2000000,
	INTERNAL_SESSION_TTL_MS =
	    3600000, /* Idle timeout of internal sessions. It limits how long a sessionless client
	                can take to respond to an input request. */
	GATEWAY_BUCKETS = 1024, /* Number of buckets in each of the gateway's hash tables. */
};

struct access_target;
struct admin_tools;
struct audit_log;
struct erlang_registry;

/* Forwarded messages that the peer link had no room for (call/backlog.c). */
struct backlog {
	struct queue messages; /* oldest first */
	size_t bytes;
	size_t group_bytes[PRINCIPAL_GROUPS]; /* by principal_group() */
};

/* Responses that this node produced and did not replicate (call/result_cache.c). */
struct result_cache {
	struct queue results; /* oldest first */
	size_t bytes;
	size_t group_bytes[PRINCIPAL_GROUPS]; /* by principal_group() */
};

/* State of a node's MCP endpoint. Once opened, it is used only on the HTTP thread. */
struct gateway {
	struct gateway_config config;
	struct access *access;                   /* owned */
	struct mailbox access_queries;           /* from other threads; see access_query.h */
	struct admin_tools *admin_tools;         /* owned; NULL if disabled */
	struct erlang_registry *erlang_registry; /* owned; NULL if disabled */
	const char *instructions; /* configured text for the initialize result, or NULL */
	/* HMAC key from the cookie alone, for internal IDs that clients never see. */
	uint8_t name_key[RESUME_TOKEN_KEY_BYTES];
	struct digest_key digest_key;
	struct upstream_config_watch upstream_config;
	struct frontend *frontend;
	struct auth_state auth;
	struct audit_log *audit;                       /* owned */
	struct timer_queue *upgrade_timers;            /* calls waiting for SSE_UPGRADE_MS */
	struct timer_queue *journal_timers;            /* calls waiting for JOURNAL_DELAY_MS */
	struct queue sse_responses;                    /* open SSE responses, longest idle first */
	struct queue calls_by_stream[GATEWAY_BUCKETS]; /* hashed by journal stream ID */
	struct queue session_streams[GATEWAY_BUCKETS]; /* GET responses, hashed by session ID */
	struct queue calls;                            /* all struct gateway_call */
	struct queue listeners;         /* responses that receive change notifications */
	struct replica_request changes; /* follows the cluster-wide change stream */
	struct stream_cursor changes_cursor;
	struct change_queue pending_changes;
	bool publishing_changes;         /* an append to the change stream is in flight */
	bool subscriptions_unread;       /* a listener could not read its session's subscriptions */
	struct queue call_retry_queue;   /* calls that continue on the next tick */
	struct queue append_retry_queue; /* struct append: writes to retry on the next tick */
	struct queue sinks;              /* open struct response_sink */
	struct queue expiry_queue;       /* completed journals to delete, oldest first */
	struct queue evictions;          /* in flight; see call/eviction.c */
	struct backlog backlog;
	struct result_cache result_cache;
	uint64_t last_relay_id;
	struct queue placements[GATEWAY_BUCKETS]; /* hashed by session ID */
	struct placement_policy *policy;          /* owned */
	struct telemetry *telemetry;              /* owned; NULL if disabled or closed */
	int64_t stats_reported_us;                /* when upstream statistics were last reported */
	bool closing;                    /* gateway_close() was called: start no more writes */
	bool catalog_unavailable;        /* the replica rejected the last catalog read */
	struct queue awaiting_upstreams; /* requests parked while an upstream starts */
	struct queue catalog_syncs;      /* struct catalog_sync, one per upstream */
	uint64_t process;                /* cluster-wide ID of this process, from the replica */
	struct budget request_budget;    /* sum of all struct retained */
	struct quota_table *quotas;      /* owned */
	struct budget upstream_buffers;  /* shared by upstreams and command tools */
	uint64_t request_id_prefix;      /* random, so that request IDs are unique in the cluster */
	uint64_t requests;               /* number of requests received */
	size_t local_instances;          /* while draining: instances that have yet to move */
	int64_t last_tick_us;
};

/* Log a warning about an upstream. */
void gateway_log_warning(const struct gateway *gw, const struct provider *upstream,
                         const char *problem, const char *cause);

/* The memory charged for one pending JSON-RPC message against the node's limit for parsed requests.
 * A zeroed struct holds no charge. */
struct retained {
	struct gateway *gateway;
	size_t bytes;
	struct quota_account *account; /* also charged for it; holds a reference; may be NULL */
	bool is_call;                  /* it counts as one of that account's concurrent calls */
};
/* Error message for a request that is rejected because retained_fits() returned false. */
#define MCP_OVERLOADED                                                                          \
	"this attempt was not executed: pending requests have reached the node's memory limit " \
	"(mcp_request_bytes_max)"

/* Add the estimated size of a parsed message to the gateway's memory usage for pending requests,
 * and record it in r, replacing any previous charge. Takes no reference to message and does not
 * enforce the limit; see retained_fits(). */
void retained_charge(struct retained *r, struct gateway *gw, json_t *message);
/* Like retained_charge(), for a serialized message of the given size. */
void retained_charge_bytes(struct retained *r, struct gateway *gw, size_t bytes);
/* Subtract the bytes recorded in r from the gateway's memory usage for pending requests, and zero
 * r. Does not free the message. Does nothing if r holds no charge. */
void retained_release(struct retained *r);
/* Return whether the memory of all pending requests, including the one already charged to r, is
 * within the node's limit. Large messages may fill only part of it; see budget_admits(). */
bool retained_fits(const struct retained *r);
/* Charge the bytes in r to a principal's account as well, and one concurrent call if is_call. This
 * replaces an earlier assignment, and lasts until r is released. account may be NULL. */
void retained_assign(struct retained *r, struct quota_account *account, bool is_call);
/* Return the limit of r's account that r exceeds, or PRINCIPAL_LIMIT_NONE. */
enum principal_limit retained_exceeded_limit(const struct retained *r);

/* --- Per-principal limits (transport/limit.c) ------------------------------------------------ */

/* Count a rejection, and mark the request on connection as denied. Sends nothing. */
void gateway_note_limited(struct gateway *gw, uint64_t connection, enum principal_limit limit);
/* Call gateway_note_limited(), and send 429 with Retry-After (RFC 6585, 4) and the JSON-RPC error
 * object `error`. id is the request's ID, or NULL. */
void gateway_send_limit_error(struct gateway *gw, uint64_t connection, const json_t *id,
                              struct limit_rejection rejection, const json_t *error);
/* Like gateway_send_limit_error(), with the usual error object for the rejection. */
void gateway_send_limited(struct gateway *gw, uint64_t connection, const json_t *id,
                          struct limit_rejection rejection);
/* Return the per-principal limit that a store result reports, or PRINCIPAL_LIMIT_NONE. */
enum principal_limit principal_limit_of_result(enum store_result result);
/* Respond to a request whose write the store rejected: 429 for a principal's limit, else 503. */
void gateway_send_store_error(struct gateway *gw, uint64_t connection, const json_t *id,
                              enum store_result result);

/* --- Authentication (auth.c) ----------------------------------------------------------------- */

/* The principal shared by all unauthenticated clients. It differs from the empty principal, whose
 * sessions no client can access. */
#define MCP_PRINCIPAL_ANONYMOUS "anonymous"
/* The principal of the internal sessions that no call is charged for: one per upstream, and one per
 * principal that has instances. It is empty, so no client can access them and no limit applies. */
#define MCP_PRINCIPAL_INTERNAL ""

/* CORS and proxy headers added to MCP responses. The array ends with a NULL entry. */
extern const struct http_field gateway_headers[];

/* --- Admin tools (admin_tools.c) ------------------------------------------------------------- */

/* Add the tools erlmcp_status and erlmcp_explain to the catalog. On success, the caller releases
 * *ret with free(). Returns ST_NOMEM if out of memory. */
CHECKED enum status admin_tools_open(struct gateway *gw, struct admin_tools **ret);

/* --- Sessions (session.c) -------------------------------------------------------------------- */

/* Prefix of the keys that the gateway stores in a session. */
#define MCP_KEY_PREFIX "mcp/"
/* Session key for the log level that the client set with logging/setLevel. */
#define MCP_KEY_LEVEL "mcp/level"
/* Session key for the capabilities of a legacy SSE client, whose session is created before it sends
 * `initialize`. */
#define MCP_KEY_CLIENT "mcp/client"
/* Prefix of the session keys that record resource subscriptions. The URI that the client used
 * follows it, and the value is from subscriptions_put_target(). */
#define MCP_KEY_RESOURCE "mcp/resource/"
/* IDs of a session's event streams. MCP_STREAM_SESSION carries messages to the client that belong
 * to no call. */
enum {
	MCP_STREAM_SESSION = 1,
	MCP_STREAM_PLACEMENT = 2,       /* notices to the owners of instances (placement.c) */
	MCP_STREAM_CATALOG = 3,         /* an upstream's catalog (catalog_sync.c) */
	MCP_STREAM_JOURNAL_BIT = 0x100, /* set in the ID of every journal stream */
};
/* Prefix of the session keys that record which process owns a stateful upstream instance. The
 * upstream's name follows it. */
#define MCP_KEY_PLACEMENT "mcp/place/"

/* Bit flags for the server-to-client requests that an MCP client declares support for. */
enum client_capability {
	CLIENT_CAP_SAMPLING = 1,
	CLIENT_CAP_ELICITATION = 2,
	CLIENT_CAP_ROOTS = 4
};

/* The attributes of a client's session that are needed to process its requests. */
struct mcp_session {
	struct session_id id;
	enum mcp_version version;
	unsigned capabilities; /* bitmask of enum client_capability */
	unsigned log_level;    /* minimum level sent to the client; see mcp_log_level_parse() */
};

/* Convert the name of an RFC 5424 severity to a number from 0 ("debug") to 7 ("emergency"). Returns
 * 8 for an unknown name. */
unsigned mcp_log_level_parse(const char *name);
/* Convert a client's "capabilities" object to a bitmask of enum client_capability. */
unsigned client_capabilities_parse(const json_t *declared);
/* Return the capabilities that the client of a stored session declared, as a new reference, or NULL
 * if it declared none. */
json_t *mcp_session_capabilities(struct ipc_session stored);
/* Decode a session read from the replica into *ret. Returns false if it belongs to another
 * principal or is not an MCP client session. */
bool mcp_session_decode(const struct session_id *id, struct ipc_session stored,
                        const char *principal, struct mcp_session *ret);

/* The operation of the MCP tasks extension that a request performs (call/tasks.c). */
enum tasks_request { TASKS_NONE, TASKS_CREATE, TASKS_GET, TASKS_UPDATE, TASKS_CANCEL };

/* --- Responses (transport/response.c) -------------------------------------------------------- */

/* A pending response to an MCP client: a single JSON body or an SSE stream. It is freed when it
 * completes or the client disconnects. */
struct response {
	struct frontend_client client;
	struct gateway *gateway;
	const char *endpoint; /* NAME of /mcp/NAME, or NULL */
	enum mcp_version version;
	bool streaming;           /* the SSE headers have been sent */
	bool keep_open;           /* stay open even when no calls are pending */
	bool legacy_sse;          /* uses the HTTP+SSE transport of MCP 2024-11-05 */
	int64_t last_write_us;    /* time of the last write to the stream */
	struct queue idle_link;   /* in gateway.sse_responses, or unlinked */
	struct queue subscribers; /* struct subscriber, one per pending call */
	uint64_t principal; /* gateway_principal_digest() of the caller; task IDs are bound to it */

	/* For sessionless requests, which any node can complete: */
	json_t *id;              /* JSON-RPC ID; owned; NULL if the client has a session */
	bool cacheable;          /* the client may cache the result */
	uint64_t binding;        /* digest of the request and its caller */
	json_t *progress_token;  /* owned; NULL if progress was not requested */
	json_t *input_responses; /* sent with the request; owned; may be NULL */
	uint32_t input_number;   /* the journaled input request that they respond to */
	struct replica_request *resume_read; /* pending read for resumption, or NULL */

	/* For streams that belong to no call, such as a session's GET stream: */
	struct queue listener_link; /* in gateway.listeners, or unlinked */
	json_t *filter;             /* notifications to deliver; owned; NULL means all */
	json_t *changed_uris;       /* set of changed targets to report; owned; may be NULL */
	json_t *targets; /* subscriptions_put_target() of each URI in filter; owned; may be NULL */
	enum tasks_request task;             /* requested task operation */
	struct queue session_link;           /* in gateway.session_streams, or unlinked */
	struct replica_request follow;       /* waits for events on the session's stream */
	struct replica_request session_read; /* keeps the session alive; reads subscriptions */
	struct stream_cursor cursor;
	int64_t refreshed_us;
};

/* Create a response for the request pending on connection. It is freed when it completes or the
 * client disconnects. If out of memory, send 503 and return NULL. */
struct response *response_new(struct gateway *gw, uint64_t connection, enum mcp_version version);
/* Switch the response to SSE by sending its headers. Does nothing if it is already streaming. */
void response_start_sse(struct response *r);
/* Send one SSE event on a streaming response. position becomes the event's "id" field and retry_ms
 * its "retry" field. Pass NULL or a negative value, respectively, to omit them. */
void response_send_event(struct response *r, const struct sse_event_id *position, int retry_ms,
                         struct bytes_view data);
/* Send the JSON-RPC response in text: as an SSE event if r is streaming, otherwise as the HTTP
 * body. position is the SSE event ID, or NULL. Frees r, unless it is a stream that still waits for
 * other calls or has keep_open set. */
void response_send_final(struct response *r, const struct sse_event_id *position,
                         struct bytes_view text);
/* End the response and free r, unless it still waits for calls or has keep_open set. Sends 202 if
 * nothing has been sent yet. */
void response_close(struct response *r);
/* Free r without sending anything, and return its connection ID. The caller becomes responsible for
 * responding on that connection. */
uint64_t response_detach(struct response *r);
/* Send a JSON-RPC error for request id and release r. If r is already streaming, the error is sent
 * as an SSE event and http_status is ignored. */
void response_send_error(struct response *r, unsigned http_status, const json_t *id, int rpc_code,
                         const char *reason);

/* Send a JSON-RPC error with a "data" member in response to a sessionless request, and release r.
 * Takes ownership of data. */
void response_send_error_data(struct response *r, unsigned http_status, int rpc_code,
                              const char *reason, json_t *data);

/* Return message followed by the ID of the request that is being answered on connection. The result
 * is valid until b, which this initializes, is closed. The functions that send errors do this
 * themselves. */
const char *gateway_quote_request_id(const struct gateway *gw, uint64_t connection, struct buf *b,
                                     const char *message);
/* Send a JSON-RPC error on a connection that has no struct response. id is the request's ID, or
 * NULL if unknown. */
void gateway_send_error(struct gateway *gw, uint64_t connection, unsigned http_status,
                        const json_t *id, int rpc_code, const char *reason);
/* Send an HTTP response with the given status and no body. */
void gateway_send_status(struct gateway *gw, uint64_t connection, unsigned http_status);
/* Send 503 with a JSON-RPC error that gives st as the cause, states that the request was not
 * executed and advises trying another node. id is the request's ID, or NULL. */
void gateway_send_unavailable(struct gateway *gw, uint64_t connection, const json_t *id,
                              enum status st);

/* Response sinks (transport/sink.c) */

/* Destination for a response that has no HTTP connection of its own: an element of a JSON-RPC
 * batch, or a response on a legacy SSE stream. Embed it in the owning struct, which ops->end()
 * releases. */
struct response_sink {
	struct gateway *gateway;
	const struct response_sink_ops *ops;
	struct queue link; /* in gateway.sinks */
};

/* Callbacks of a response sink, which receives a response that has no HTTP connection of its own,
 * such as an element of a JSON-RPC batch. */
struct response_sink_ops {
	void (*begin)(struct response_sink *o); /* the response switched to SSE; may be NULL */
	/* Deliver a single-line JSON-RPC message. An empty message is a keep-alive. */
	void (*send)(struct response_sink *o, struct bytes_view message);
	void (*end)(struct response_sink *o); /* the response is complete; free the sink */
};
/* Register a response sink and return a virtual connection ID for it, which gateway_send_response()
 * and related functions accept. The sink must stay valid until ops->end() is called. */
uint64_t response_sink_open(struct gateway *gw, struct response_sink *sink,
                            const struct response_sink_ops *ops);

/* Return the open sink that a connection ID identifies, or NULL for an HTTP connection. */
struct response_sink *response_sink_of(uint64_t connection);

/* End all pending responses that have no HTTP connection of their own (struct response_sink).
 * Called at shutdown. */
void response_sink_close_all(struct gateway *gw);

/* Send a complete HTTP response. If connection identifies a response sink, deliver only the body
 * and end the sink. */
void gateway_send_response(struct gateway *gw, uint64_t connection, struct http_response *response);

/* Start an SSE response with the status and headers in head. connection is the ID of an HTTP
 * connection, or a virtual ID from response_sink_open(). */
void gateway_sse_begin(struct gateway *gw, uint64_t connection, struct http_response *head);

/* Write one SSE event. An HTTP connection receives the encoded event. A response sink receives only
 * data, the JSON-RPC message in the event, which is empty if there is none. */
void gateway_sse_write(struct gateway *gw, uint64_t connection, struct bytes_view event,
                       struct bytes_view data);

/* End an SSE response. connection is the ID of an HTTP connection, or a virtual ID from
 * response_sink_open(). */
void gateway_sse_end(struct gateway *gw, uint64_t connection);

/* Prepare to respond to a JSON-RPC batch of n messages. Stores one virtual connection ID per
 * message in ret_connections; the responses sent to them are combined into one response on
 * connection. Returns false if out of memory. */
CHECKED bool response_batch_new(struct gateway *gw, uint64_t connection, size_t n,
                                uint64_t *ret_connections);

/* --- Stream appends (call/append.c) ---------------------------------------------------------- */

/* An idempotent append of one event to a session's replicated stream. It must be at the start of a
 * heap allocation, because append_free() frees it. Fill in the public fields, then call
 * append_begin(). */
struct append {
	struct state_write call; /* private */
	struct queue retry_link; /* private: in gateway.append_retry_queue */
	uint64_t request_id[2];  /* deduplicates retries; leave it zero for a random one */
	struct gateway *gateway;
	struct stream_cursor target; /* session and stream to append to */
	uint64_t keep;               /* number of newest events to retain; 0 retains all */
	struct retained retained;    /* optional charge for event, released with it */
	struct buf event;            /* owned */
	/* If not empty, create target.session for this principal instead; see call/journal_write.c.
	 */
	char marker_principal[MCP_PRINCIPAL_MAX];
	unsigned attempts; /* attempts made so far */
	/* Called with the result of each attempt. Must call append_free() or append_retry(). */
	void (*done)(struct append *a, enum status st, const struct store_reply *reply);
};

/* Start writing a->event to a session's replicated event stream, under a request ID that
 * deduplicates retries. a->done receives the result and must free or retry a. */
void append_begin(struct append *a);

/* Resubmit a failed write to a replicated event stream on the next gateway tick. It keeps its
 * request ID, so the event is written at most once. */
void append_retry(struct append *a);

/* Free a stream append request, its event and the struct that embeds it. No attempt may be in
 * flight. */
void append_free(struct append *a);

/* Resubmit the writes to replicated event streams that append_retry() has queued. Called on every
 * gateway tick. */
void append_tick(struct gateway *gw);
/* Free the appends that await a retry, without invoking their callbacks. Called at shutdown. */
void append_close_all(struct gateway *gw);

/* --- HTTP+SSE transport of MCP 2024-11-05 (transport/legacy_sse.c) --------------------------- */

/* Handle GET /sse: open the event stream of an MCP 2024-11-05 client. */
void legacy_sse_get(struct gateway *gw, uint64_t connection, const struct http_head *head,
                    const char *principal);
/* Return whether a request's path is LEGACY_SSE_PATH or below it. */
bool legacy_sse_matches_path(const struct http_head *head);
/* Parse the session ID from the path of a POST to the legacy SSE message endpoint. Returns false if
 * the path contains none. */
bool legacy_sse_parse_session(const struct http_head *head, struct session_id *ret);
/* Return a virtual connection ID whose responses are delivered on the session's legacy SSE stream,
 * or 0 if out of memory. They are charged to account, which may be NULL, until they are stored. */
uint64_t legacy_sse_open_sink(struct gateway *gw, const struct session_id *session,
                              struct quota_account *account);

/* Types of the access labels that precede a message for a legacy SSE client. The values are stored
 * in the session's stream, and must differ from the first byte of any JSON text. */
enum legacy_label {
	LEGACY_LABEL_TARGET,       /* the message belongs to a request for the target */
	LEGACY_LABEL_ENTRY,        /* the target is the next entry of the list in the result */
	LEGACY_LABEL_INSTRUCTIONS, /* the result has the instructions of the target's upstream */
	LEGACY_LABEL_TYPES,
};

/* Add a label to the following messages for a connection ID, so that legacy_sse_deliver() can
 * authorize them. Copies target. Does nothing unless the ID is from legacy_sse_open_sink(). */
void legacy_sse_add_label(uint64_t connection, enum legacy_label type,
                          const struct access_target *target);
/* Send r an event of its session's stream, with the SSE event ID position, which may be NULL. List
 * entries and instructions that the current access rules deny r's caller are removed. If they deny
 * the event's target, a response is replaced with an error and any other message is dropped. */
void legacy_sse_deliver(struct response *r, const struct sse_event_id *position,
                        struct bytes_view event);
/* Send the "endpoint" event, which gives a legacy SSE client the URL to POST its messages to. */
void legacy_sse_send_endpoint(struct response *r);

/* Name of the Idempotency-Key HTTP header. For requests in a session, the header's value is copied
 * to a JSON member of this name, so that it becomes part of the request digest. */
#define MCP_IDEMPOTENCY_KEY "idempotency-key"

/* --- Journal lookup (call/journal_index.c) --------------------------------------------------- */

/* Find the journal of the unfinished call whose serialized JSON-RPC ID is id, and store its stream
 * ID in *ret. Returns false if the session has no such call. */
bool journal_find_by_request_id(struct ipc_session session, struct bytes_view id, uint32_t *ret);
/* Return whether the session's stored event stream with this ID is the journal (replicated event
 * log) of a call that has not finished. */
bool journal_stream_is_active(struct ipc_session session, uint32_t stream);
/* Select the journal stream for a mutating call from its request digest, and store its ID in *ret.
 * Returns true if the stream already holds this call's journal, meaning that the request is a
 * retry. Delivered and canceled calls match only if the client sent an idempotency key
 * (has_key). */
bool journal_select_stream(struct ipc_session session, uint64_t digest, bool has_key,
                           uint32_t *ret);

/* Placement of stateful instances (placement.c) */

/* Identifies an instance of a stateful provider by the session or principal that it serves. */
struct placement_key {
	struct provider *provider;
	struct mcp_session session;
	struct affinity_key affinity;
};
/* The recorded owner of a provider instance. Both fields are 0 if there is none. */
struct placement_owner {
	uint64_t process;
	uint64_t epoch; /* revision of the record; it changes whenever the instance moves */
};
/* A pending lookup of the node that owns a provider instance. Embed it in the caller's struct, zero
 * it and set on_complete before calling placement_find(). */
struct placement_lookup {
	/* Called with the owner's process ID, which may have just been assigned. On failure,
	 * process is 0 and the status gives the cause. The callback may start another lookup. */
	void (*on_complete)(struct placement_lookup *p, uint64_t process, enum status st);
	uint64_t epoch;    /* the owner's placement epoch; set before on_complete is called */
	struct queue link; /* private */
};
/* Look up the process that owns a provider instance and report it to lookup->on_complete. If the
 * instance has no owner, or its owner is failed_owner (0 for none), the placement policy chooses a
 * new one. Pass this node's own process ID to move a local instance if another node is better. */
void placement_find(struct gateway *gw, const struct placement_key *key, uint64_t failed_owner,
                    struct placement_lookup *lookup);

/* Handle a PLACEMENT_ASSIGNMENT message, in which another node reports that it has assigned an
 * instance, by reading the placement. Malformed messages and unknown upstreams are ignored. */
void placement_on_assignment(struct gateway *gw, struct bytes_view message);

/* Return whether a lookup started with placement_find() has yet to complete. */
bool placement_lookup_pending(const struct placement_lookup *lookup);

/* Cancel a lookup of the node that owns an upstream instance, without invoking its callback. Does
 * nothing if the lookup is not pending. */
void placement_lookup_cancel(struct placement_lookup *lookup);

struct placement;

/* Admit a call to the instance for key if it is attached to this node under epoch and this node is
 * serving and not about to move it. Uses local state only. Returns NULL otherwise. Pass the result
 * to placement_leave() when the call no longer needs the instance. */
struct placement *placement_admit(struct gateway *gw, const struct placement_key *key,
                                  uint64_t epoch);
/* Return whether the instance to which a call was admitted is still attached under epoch. */
bool placement_is_attached(const struct placement *p, uint64_t epoch);
/* End an admission from placement_admit(). Accepts NULL. */
void placement_leave(struct placement *p);
/* Return the owner of this session's instance of provider, as recorded in the session. It is zero
 * if the provider does not have per-session instances. */
struct placement_owner placement_stored_owner(struct ipc_session session,
                                              const struct provider *provider);
/* Return the epoch (the revision of the ownership record) at which this node became the owner of a
 * per-session upstream instance. Returns 0 if the instance is not local, its session belongs to
 * another principal, or this node is unavailable. */
uint64_t placement_local_epoch(struct gateway *gw, const struct placement_key *key,
                               const char *principal);
/* Tell the session's own upstream instances, on whichever nodes they run, that the client's roots
 * have changed. Failures are not reported. */
void placement_send_roots_changed(struct gateway *gw, const struct session_id *session);
/* Return the key of the instance of p that belongs to a session or principal. Of its session, only
 * the ID is set: that of the stored session that holds the placement. */
static inline struct placement_key placement_key_of_instance(struct provider *p,
                                                             const struct affinity_key *owner)
{
	struct placement_key key = {.provider = p, .affinity = *owner};

	memcpy(key.session.id.bytes, owner->id, sizeof key.session.id.bytes);
	return key;
}
/* Return whether the instance is attached to this node, under the placement that session records.
 */
bool placement_is_current(struct gateway *gw, const struct placement_key *key,
                          struct ipc_session session);
/* Return the capabilities that the client of a local instance declared, borrowed until the instance
 * is detached. Returns NULL if they are unknown. */
json_t *placement_client_capabilities(struct gateway *gw, const struct placement_key *key);
/* Return the ID of the internal session that holds the named upstream's catalog and cluster-wide
 * placement. The ID is the same on all nodes. */
struct session_id upstream_session_id(const struct gateway *gw, const char *name);

/* If this node is draining, start moving a batch of its idle instances to other nodes and update
 * gw->local_instances. A busy instance moves when its last call leaves. */
void placement_drain(struct gateway *gw);

/* Retry failed placement reads, and revalidate the ownership of cluster-wide instances if this node
 * has stalled. Called on every gateway tick. */
void placement_tick(struct gateway *gw);

/* Free this node's in-memory records of which nodes own upstream instances, without completing
 * pending lookups. Called at shutdown. */
void placement_close_all(struct gateway *gw);

/* Return true once the tool, prompt and resource lists of every upstream are either known or have
 * been looked up in the cluster, or if there are no upstreams. arg is the struct gateway. */
bool gateway_catalog_ready(const void *arg);

/* Catalog replication (catalog_sync.c) */

/* Keep this node's copy of upstream p's replicated catalog up to date. If the upstream has
 * a single cluster-wide instance, also ensure that some node runs it; is_local is true if this node
 * does. Called periodically. */
void catalog_sync_poll(struct gateway *gw, struct provider *p, bool is_local);

/* Replicate the tool, prompt and resource lists of upstream p to all nodes, asynchronously.
 * lists is borrowed. */
void catalog_sync_publish(struct gateway *gw, struct provider *p, json_t *lists);

/* Return the provider of the stateful upstream with this name, or NULL if there is none, it was
 * removed from the configuration, or it fails to start on this node. */
struct provider *catalog_sync_find_provider(struct gateway *gw, const char *name);

/* Look up the owners of all cluster-wide instances again on the next tick. Call this when one may
 * have moved although its owner is alive. */
void catalog_sync_recheck_owners(struct gateway *gw);

/* Free the catalog replication state of all upstreams at shutdown. */
void catalog_sync_close_all(struct gateway *gw);

/* --- Calls (call/) --------------------------------------------------------------------------- */

/* Links a client's pending response to a call whose result it is waiting for. */
struct subscriber {
	struct queue response_link;
	struct queue call_link;
	struct response *response;
	struct gateway_call *call;
	struct sse_event_id last; /* ID of the last event sent to the client */
	bool has_event_id;        /* this response has carried one, with the reconnection delay */
	bool unauthorized;        /* resumed a call whose target is not known yet */
};

/* Start a call to a catalog entry, such as a tool, and send its result or error to r. root is the
 * JSON-RPC request; the call adds its own reference. stream is the ID of the session stream for the
 * journal (replicated event log) of a mutating call or task, or 0 for any. owner is the result of
 * placement_stored_owner(), or zero. */
void gateway_call_start(struct response *r, const struct mcp_session *s, json_t *root,
                        const struct catalog_entry *entry, uint32_t stream,
                        struct placement_owner owner);
/* Handle a message about a forwarded call from the node process `from`. */
void forward_on_message(struct gateway *gw, uint64_t from, const struct forwarded_message *f);
/* Recover from the possible loss of forwarded messages to or from a node process. */
void forward_on_peer_reset(struct gateway *gw, uint64_t process);
/* Treat a process whose HTTP thread has been blocked for blocked_us like one that has been
 * unreachable for that long, and take over the calls that wait for it. */
void gateway_call_on_owner_blocked(struct gateway *gw, uint64_t process, int64_t blocked_us);
/* Return the number of calls that this node executes or relays to a client, plus the forwarded
 * messages that it has yet to pass to the peer link. An executed call counts until its outcome is
 * committed. */
size_t gateway_calls_in_flight(const struct gateway *gw);
/* Attach r to the journaled call that the SSE event ID `at` refers to, and deliver the events that
 * follow that ID. */
void gateway_call_resume(struct response *r, const struct mcp_session *s,
                         const struct sse_event_id *at);
/* Append the response to JSON-RPC request id which says that the access rules withhold its result.
 * It quotes the ID of the request that r answers. */
void gateway_put_withheld_result(struct buf *text, const struct response *r, const json_t *id,
                                 bool is_tool);
/* Send r the status of the task journaled in stream, once the journal has been read up to the given
 * event number. */
void gateway_call_query_status(struct response *r, const struct mcp_session *s, uint32_t stream,
                               uint64_t event);
/* Detach a disconnected client from its call and free s. If it was the last subscriber, this
 * cancels a call that has no journal, or a streaming sessionless call that is not a task. */
void gateway_call_on_disconnect(struct subscriber *s);
/* Cancel the session's call with the given JSON-RPC ID, if it is on this node and has no journal.
 * Otherwise, ask the other nodes to do so and return false. */
bool gateway_call_cancel(struct gateway *gw, const struct session_id *session, const json_t *id);
/* Do the periodic work for calls: retry failed journal reads and forwarding, and delete
 * expired journals and cached results. */
void gateway_call_tick(struct gateway *gw);

/* Stop and release all calls on this node at shutdown. */
void gateway_call_close_all(struct gateway *gw);
/* Return a keyed digest of a JSON value (HMAC-SHA256, truncated to 64 bits). It is the same on all
 * nodes, so it can identify a retried request. It ignores the parts of a request's context that
 * differ between attempts (mcp/context.h). */
uint64_t gateway_json_digest(const struct gateway *gw, json_t *root);
/* Like gateway_json_digest(), but available before digest_key_require() has succeeded. The result
 * must not be revealed to clients. */
uint64_t gateway_name_digest(const struct gateway *gw, json_t *name);
/* Return a keyed digest of a principal's name. It is the same on all nodes. */
uint64_t gateway_principal_digest(const struct gateway *gw, const char *principal);
/* Return the key that selects the provider instance for a client: its session, or its principal
 * (from gateway_principal_digest()) if it is sessionless or the provider is per user. clientInfo is
 * not used, because the client controls it. */
struct affinity_key gateway_affinity_key(const struct provider *p, const struct mcp_session *s,
                                         uint64_t principal);

/* Validate the arguments of the tool call or prompt request in root. On failure, send the error to
 * the client, free r and return false. */
bool gateway_validate_arguments(struct response *r, const json_t *root,
                                const struct catalog_entry *entry);

/* Catalog lookups (resolve.c) */

/* Send the serialized result of request id to r, adapted to its protocol version, and release r. */
void gateway_send_result(struct response *r, const json_t *id, const struct buf *result);
/* Return the catalog entry that the JSON-RPC request in root refers to, following the route in its
 * context if it has one. The entry is borrowed until the next resolution. On failure, return NULL
 * with a JSON-RPC error in *ret_code and *ret_reason. NULL with *ret_code set to 0 means that
 * providers do not handle this request. */
const struct catalog_entry *catalog_resolve(const struct gateway *gw, const json_t *root,
                                            int *ret_code, const char **ret_reason);

/* Sessionless requests of MCP 2026-07-28 (transport/modern.c) */

/* Return the client capabilities and log level that a sessionless (MCP 2026-07-28) request declares
 * in its _meta. The session ID in the result is zero. */
struct mcp_session modern_parse_client(const struct rpc_message *message);
/* Return whether a request is sessionless: it has a protocol version in its _meta, or its
 * MCP-Protocol-Version header is 2026-07-28. */
bool is_modern_request(const struct http_head *head, const struct rpc_message *message);

/* Complete a sessionless request and free r. text is the JSON-RPC response to the request that
 * started the call; it is sent with r's request ID instead. */
void modern_send_response(struct response *r, struct bytes_view text);
/* Send an "input_required" result to a sessionless client and free r. requests is the serialized
 * "inputRequests" object. The journal position (session, stream, event, input_number) is encoded in
 * "requestState", so that any node can resume the call. */
void modern_send_input_required(struct response *r, const struct session_id *session,
                                uint32_t stream, uint64_t event, uint32_t input_number,
                                struct bytes_view requests);
/* Cancel the session read that modern_resume() started for r, if any. Called when r is freed. */
void modern_cancel_resume(struct response *r);
/* Return whether responses has a member for each input request in the serialized JSON object
 * requests. responses may be NULL. */
bool modern_has_all_inputs(struct bytes_view requests, const json_t *responses);

/* Return the ID of the session that holds the journal that a resume token refers to. */
static inline struct session_id modern_token_session(const struct resume_token *token)
{
	struct session_id session;

	memcpy(session.bytes, token->session, sizeof session.bytes);
	return session;
}

/* Send result to a sessionless client, adding the fields that MCP 2026-07-28 requires in every
 * result. Takes ownership of result and frees r. */
void modern_send_result(struct response *r, json_t *result);
/* Continue a sessionless call from a verified requestState or task ID. Reads the token's session
 * asynchronously, then attaches r to the call or sends it the task's status. Copies client and
 * token. Errors are sent to r. */
void modern_resume(struct response *r, const struct mcp_session *client,
                   const struct resume_token *token);
/* Reject a sessionless request with HTTP 400 because the client did not declare the capabilities
 * listed in `required`. Takes ownership of `required` and frees r. */
void modern_send_capability_error(struct response *r, json_t *required);

/* Tasks: calls that outlive their connection (call/tasks.c) */

/* Return whether a request may run as a task: the catalog entry allows it and the client declares
 * the tasks extension. */
bool tasks_supported(const struct catalog_entry *entry, const struct rpc_message *message);
/* Respond that a task has been created, and free r. token locates the task's journal, which must
 * already exist. wall_ms is the creation time in Unix milliseconds. */
void tasks_send_created(struct response *r, const struct resume_token *token, int64_t wall_ms);
/* Handle tasks/get, tasks/update or tasks/cancel, as given by task, and send the result to r. */
void tasks_handle_request(struct response *r, const struct rpc_message *message,
                          enum tasks_request task);

/* Change notifications (subscriptions.c) */

/* Notify subscribed clients on all nodes of a change. If uri is not NULL, that resource was
 * updated. Otherwise list names the list that changed: "tools", "prompts" or "resources". */
void subscriptions_broadcast(struct gateway *gw, const char *list, const char *uri);
/* Send a change (see subscriptions.c) to its recipients on all nodes. upstream is its origin, or
 * NULL. owner is the only recipient, or NULL for all clients. Takes ownership of change. */
void subscriptions_publish(struct gateway *gw, const struct provider *upstream,
                           const struct affinity_key *owner, json_t *change);
/* Append the target of a subscription to b: the name of the upstream, which is NULL for the node's
 * own providers, a NUL, and the URI that the upstream uses. */
void subscriptions_put_target(struct buf *b, const char *upstream, const char *uri);
/* Return whether a subscription's target is on this upstream. If so, point *ret_uri at its URI. */
bool subscriptions_parse_target(struct bytes_view target, const char *upstream,
                                struct bytes_view *ret_uri);
/* Send change notifications on r until its client disconnects. filter is an object such as
 * {"toolsListChanged": true}, to which r adds a reference. NULL selects all list changes and the
 * session's resource subscriptions. */
void subscriptions_listen(struct response *r, json_t *filter);
/* Send a list-changed or resource-updated notification to the subscribed clients of this node only.
 * change is {"list": NAME} or {"uri": RESOURCE_URI}. */
void subscriptions_notify_local(struct gateway *gw, const json_t *change);

/* Read the session of a GET stream, which renews its TTL, and then send the resource updates that
 * are pending for r. Does nothing if such a read is in flight. */
void subscriptions_read_session(struct response *r);

/* Tell all of this node's listeners that every list has changed. */
void subscriptions_notify_all_lists(struct gateway *gw);

/* Start reading the replicated stream on which all nodes announce list and resource changes, unless
 * a read is already pending. Called periodically. */
void subscriptions_tick(struct gateway *gw);

/* Erlang providers (erlang_registry.c) */

/* Start tracking the tools, resources and prompts that Erlang nodes register. If the gateway has no
 * node name, this and the other erlang_registry functions do nothing. Returns ST_OK or ST_NOMEM. */
CHECKED enum status erlang_registry_open(struct gateway *gw, struct uv_loop_s *loop);
/* Reload the registrations of Erlang nodes from the replica, asynchronously. Call this when they
 * may have changed. */
void erlang_registry_reload(struct gateway *gw);

/* Probe the registered Erlang nodes and reload their registrations when due. */
void erlang_registry_tick(struct gateway *gw);

/* Close the links to Erlang nodes and stop probing them. Call erlang_registry_free() after the
 * event loop has stopped. */
void erlang_registry_close(struct gateway *gw);
/* Free the closed Erlang registry. The event loop must have stopped. */
void erlang_registry_free(struct gateway *gw);

/* --- Request handlers (transport/get.c, session_write.c) ------------------------------------- */

/* Handle GET /mcp: open the session's SSE stream, or resume a stream from Last-Event-ID. */
void gateway_handle_get(struct gateway *gw, uint64_t connection, const struct http_head *head,
                        const struct session_id *session, const char *principal,
                        const char *endpoint);
/* A client's request to open or resume an SSE stream. The session has not been validated yet. */
struct stream_request {
	struct session_id session;
	const char *endpoint;     /* NAME of /mcp/NAME, or NULL */
	struct sse_event_id last; /* last event that the client received */
	bool legacy_sse;          /* the client uses MCP 2024-11-05 */
};

/* Look up the requested session and, if it belongs to principal, open or resume the SSE stream on
 * connection. Otherwise send an error. */
void gateway_open_stream(struct gateway *gw, uint64_t connection, const char *principal,
                         const struct stream_request *request);
/* Reset the idle timeout of the session of a long-lived stream, so that it does not expire while r
 * is open. Does nothing if it was refreshed recently. */
void gateway_refresh_session(struct gateway *gw, struct response *r);

/* Create the session call->id for the gateway's own data; clients cannot access it. It is charged
 * to principal, or to no client if that is NULL. protocol is the MCP version to record, or NULL.
 * The session expires after ttl_ms without use. call->done receives the result. */
void gateway_create_internal_session(struct gateway *gw, struct state_write *call,
                                     const char *principal, const char *protocol, uint64_t ttl_ms);
/* Handle `initialize`: create a session owned by principal, and respond with its Mcp-Session-Id
 * once it is committed. */
void gateway_handle_initialize(struct gateway *gw, uint64_t connection,
                               const struct rpc_message *message, const char *principal,
                               const char *endpoint);

/* Handle DELETE /mcp: delete the session given by Mcp-Session-Id. Responds with 404 if it does not
 * exist or belongs to another principal. */
void gateway_handle_delete(struct gateway *gw, uint64_t connection,
                           const struct session_id *session, const char *principal);

/* Handle logging/setLevel: store the level in the session and respond once it is committed. */
void gateway_handle_set_level(struct gateway *gw, uint64_t connection, const struct mcp_session *s,
                              const struct rpc_message *message);
/* Handle `initialize` from a legacy SSE client, whose session already exists. Stores the client's
 * capabilities and responds once they are committed. */
void gateway_handle_legacy_initialize(struct gateway *gw, uint64_t connection,
                                      const struct mcp_session *s,
                                      const struct rpc_message *message);
/* Append e to a call's journal on behalf of a client. Once it is committed, respond with an empty
 * result for JSON-RPC request id, or with 202 if id is NULL. */
void gateway_append_client_event(struct gateway *gw, uint64_t connection,
                                 const struct session_id *session, uint32_t stream,
                                 const struct journal_event *e, const json_t *id);

/* --- Speculative execution (call/speculation.c) ---------------------------------------------- */

/* A read-only call that was dispatched while its session lookup was still in flight. Its output is
 * withheld until speculation_confirm(). */
struct speculation {
	struct gateway_call *call; /* NULL if no call was started */
	uint64_t epoch;            /* placement epoch of the instance that executes it */
};

/* Start the request in root without waiting for the session lookup, if it is read-only and the
 * session's upstream instance runs on this node. The call adds its own reference to root. If the
 * request is not eligible, the result's call is NULL. */
struct speculation speculation_begin(struct gateway *gw, const struct session_id *session,
                                     const char *principal, json_t *root);
/* Validate a read-only call that was started before its session lookup finished, against the
 * session that has now been read. Returns true if the call takes over r, which may already be freed
 * on return. Returns false, leaving r to the caller, if no call was started, the upstream instance
 * has moved or memory ran out. */
bool speculation_confirm(struct speculation *s, struct response *r,
                         const struct mcp_session *session, const struct ipc_session *read);
/* Cancel a read-only call that was started before its session lookup finished, and discard its
 * output. Does nothing if no call was started or speculation_confirm() accepted it. */
void speculation_discard(struct speculation *s);

#endif
