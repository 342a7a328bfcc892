/* Interface for providers, which execute MCP requests: commands and upstream servers. See
 * examples/provider.c for a short example.
 *
 * All functions and callbacks run on the HTTP thread and must not block. */
#ifndef UPSTREAM_PROVIDER_PROVIDER_H
#define UPSTREAM_PROVIDER_PROVIDER_H

#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "mcp/jsonrpc.h"
#include "telemetry/trace/context.h"
#include "upstream/provider/context.h"

/* Reason for failing a call whose provider was evicted from the budget for upstream buffers. */
#define PROVIDER_EVICTED_MESSAGE                                               \
	"aborted because unfinished transfers exceed the node's memory limit " \
	"(upstream_buffer_bytes_max)"

/* The timeout of a call unless one is configured, in milliseconds. */
enum { PROVIDER_TIMEOUT_DEFAULT_MS = 300000 };

struct call;
struct affinity_key;
struct catalog_entry;
struct provider;

/* Node affinity of a stateful provider. Each instance of its state lives on one cluster node at a
 * time, and all calls that use the instance are routed to that node. */
struct provider_affinity {
	const char *name;  /* identifies the state on all nodes; at most 128 bytes */
	bool cluster_wide; /* one instance for all clients, rather than one per client */
	/* Called when the instance for this key is placed on this node; the provider starts with
	 * fresh state. state_lost is true if an earlier instance existed elsewhere. */
	void (*attach)(struct provider *p, const struct affinity_key *c, bool state_lost);
	/* Called when the instance has moved to another node or is no longer needed. The provider
	 * must still finish or reroute each of its calls, and may do so before returning. */
	void (*detach)(struct provider *p, const struct affinity_key *c);
	/* Return true if the instance for this key has started and can take calls. */
	bool (*is_warm)(struct provider *p, const struct affinity_key *c);
	bool per_user; /* all clients of a principal share one instance, with or without sessions */
	/* Return true if the client loses nothing when the instance for this key moves: it has no
	 * state here, and no earlier loss is still to be reported. NULL means never. */
	bool (*is_pristine)(struct provider *p, const struct affinity_key *c);
	/* Return true while the process of a detached cluster-wide instance is still running. NULL
	 * means never. */
	bool (*is_exiting)(struct provider *p);
	/* Return true if calls are running in the instance for this key or waiting for it to start,
	 * or if it is cluster-wide and has a process, even one that is still starting. */
	bool (*is_active)(struct provider *p, const struct affinity_key *c);
};

/* A backend that executes MCP calls. Its callbacks run on the HTTP thread and must not block. */
struct provider {
	/* Start executing the call. The provider finishes it exactly once with call_complete() or
	 * call_fail(), possibly before returning. */
	void (*start)(struct provider *p, struct call *c);
	/* Cancel the call. The provider must not access c after this returns. Never invoked for a
	 * finished call. */
	void (*cancel)(struct provider *p, struct call *c);
	/* NULL if stateless: any node can run its calls */
	const struct provider_affinity *affinity;
	/* Return how long a call of the entry may run without progress, in milliseconds. The
	 * provider enforces that itself. NULL means PROVIDER_TIMEOUT_DEFAULT_MS. */
	int64_t (*timeout_ms)(const struct catalog_entry *entry);
	/* Called when call_is_congested() may have become false. It must not finish the call. May
	 * be NULL. */
	void (*resume)(struct provider *p, struct call *c);
};

/* Callback that receives the client's responses to call_request_input(), keyed by the names of the
 * requests. A response is null if the client cannot or will not provide it. responses is
 * borrowed. */
typedef void (*call_input_cb)(struct call *c, json_t *responses);

/* Why a provider gives a call back with call_reroute(). */
enum reroute_cause {
	REROUTE_CANNOT_START, /* this node cannot start the instance, which should move if it can */
	REROUTE_MOVED,        /* the instance has been detached from this node */
};

/* Whether the client of a call is there to receive its messages. */
enum client_presence {
	CLIENT_CONNECTED,
	CLIENT_DISCONNECTED, /* it has lost the call's stream, and may resume it */
	CLIENT_DETACHED,     /* it needs no connection: it is sessionless, or the call is a task */
	/* The call's messages go to the stream of an HTTP+SSE session, which may have no reader. */
	CLIENT_SESSION_STREAM,
};

/* Callbacks through which a call's initiator receives its result, notifications and input requests.
 * Providers invoke them through wrappers such as call_complete(). */
struct call_ops {
	void (*complete)(struct call *c, struct bytes_view result);
	/* These three take ownership of their JSON argument, which is NULL if it could not be
	 * built. */
	void (*fail)(struct call *c, json_t *error);
	void (*progress)(struct call *c, json_t *params);
	void (*log)(struct call *c, json_t *params);
	void (*request_input)(struct call *c, json_t *requests, call_input_cb on_response);
	void (*notify_changed)(struct call *c, const char *list, const char *uri);
	void (*promote_to_task)(struct call *c, json_t *message);
	bool (*reroute)(struct call *c, enum reroute_cause cause); /* may be NULL */
	enum client_presence (*presence)(struct call *c);          /* NULL means CLIENT_CONNECTED */
	bool (*is_congested)(struct call *c);                      /* NULL means never */
};

/* Identifies the client that a call belongs to. State that an upstream keeps for one key is never
 * exposed to another. */
struct affinity_key {
	uint8_t id[16];    /* identifies a session or a principal */
	bool is_principal; /* calls with this key may come from different clients */
};

/* One MCP request that a provider executes. The initiator embeds it in its own struct. */
struct call {
	const struct catalog_entry *entry;
	const char *method; /* JSON-RPC method */
	struct affinity_key affinity_key;
	uint64_t session; /* first 64 bits of the random session ID, or 0 if sessionless */
	json_t *params;   /* from rpc_parse(), so arguments is opaque; may be NULL; borrowed */
	struct call_context context; /* caller, request ID and trace context; borrowed */
	/* The capabilities that this call's client declared; borrowed. In a session, they are known
	 * only to upstreams. */
	json_t *client_capabilities;
	/* The span of this attempt, to be passed on with context.tracestate. Empty if tracing is
	 * off. */
	char traceparent[TRACEPARENT_SIZE];
	/* Valid only during a call_input_cb: the JSON-RPC error with which the client answered an
	 * input request, or NULL. Borrowed. */
	const json_t *input_error;
	/* For the call's record. The provider may set these before it finishes the call. */
	bool relayed;         /* the error came from call_relay_error(), and may quote arguments */
	bool failed;          /* the result reports the provider's failure, not the tool's */
	bool limited;         /* it was rejected by a limit of its principal */
	bool timed_out;       /* the provider gave up waiting for the result */
	bool outcome_unknown; /* the call is mutating, and may or may not have taken effect */
	bool unanswered;      /* it gave up because a client did not provide input */
	/* Set while it waits for an upstream that seems to hang. To cancel it then is a failure. */
	bool stalled;
	bool was_interrupted; /* it is read-only, and an earlier attempt may have run */
	/* It was not executed, because its user has yet to store a token or connect an account. */
	bool lacks_credential;
	/* It did not wait for the client's input, so the result may not be what the client wants.
	 */
	bool input_withdrawn;
	const struct call_ops *ops; /* private: use the functions below */
	void *provider_data;        /* per-call state owned by the provider */
};

/* Finish the call with an MCP result, a JSON object serialized on a single line. result is
 * borrowed. */
static inline void call_complete(struct call *c, struct bytes_view result)
{
	c->ops->complete(c, result);
}

/* Finish the call with a JSON-RPC error, for a request that cannot be processed. Report a failed
 * tool execution as a result with isError instead (MCP, tools, "Error Handling"). */
static inline void call_fail(struct call *c, int code, const char *message)
{
	c->ops->fail(c, rpc_error_new(code, message, NULL));
}

/* Finish the call with a complete JSON-RPC error object, which may be opaque. Takes ownership of
 * error. */
static inline void call_relay_error(struct call *c, json_t *error)
{
	c->relayed = true;
	c->ops->fail(c, error);
}

/* Send a progress notification to the client. total is negative if unknown, and message may be
 * NULL. The notification is dropped unless done has increased. */
void call_progress(struct call *c, double done, double total, const char *message);

/* Send a progress notification with the given params, whose progressToken is replaced with the
 * client's. Takes ownership of params, an ordinary object whose values may be opaque. */
static inline void call_relay_progress(struct call *c, json_t *params)
{
	c->ops->progress(c, params);
}

/* Send a log notification to the client, with the name of the call's entry as the logger. level is
 * a syslog severity name, from "debug" to "emergency". Takes ownership of data. */
void call_log(struct call *c, const char *level, json_t *data);

/* Send a log notification with the given params. Takes ownership of params, an ordinary object
 * whose "level" is decoded. */
static inline void call_relay_log(struct call *c, json_t *params)
{
	c->ops->log(c, params);
}

/* Send input requests to the client. Takes ownership of requests, which has the form {NAME:
 * {"method": ..., "params": {...}}}, where method is "elicitation/create", "sampling/createMessage"
 * or "roots/list".
 *
 * A call may have only one set of requests outstanding. The responses may arrive hours later,
 * through any node, or never. on_response or the provider's cancel function may run before this
 * returns. */
static inline void call_request_input(struct call *c, json_t *requests, call_input_cb on_response)
{
	c->ops->request_input(c, requests, on_response);
}

/* Return whether the call's client is there to receive its messages. */
static inline enum client_presence call_presence(struct call *c)
{
	return c->ops->presence == NULL ? CLIENT_CONNECTED : c->ops->presence(c);
}

/* Return whether the call's notifications cannot be passed on at present. They are buffered only up
 * to a limit, so the provider should pause their source, and ask again periodically. */
static inline bool call_is_congested(struct call *c)
{
	return c->ops->is_congested != NULL && c->ops->is_congested(c);
}

/* Give back a call that is read-only or has provably not run, so that it is routed again. For
 * REROUTE_CANNOT_START, that happens only if another node is more likely to start the instance.
 * Returns true if the provider must no longer access c, and false if it must finish the call
 * itself. */
static inline bool call_reroute(struct call *c, enum reroute_cause cause)
{
	return c->ops->reroute != NULL && c->ops->reroute(c, cause);
}

/* Mark the call as long-running. A client that supports MCP tasks receives a task to poll instead
 * of waiting for the result. message is a borrowed string that describes the task's status, or
 * NULL. Call this again when it changes. */
static inline void call_promote_to_task(struct call *c, json_t *message)
{
	c->ops->promote_to_task(c, message);
}

/* Notify clients on all nodes that a list ("tools", "prompts" or "resources") has changed or, if
 * uri is not NULL, that the resource at uri was updated. */
static inline void call_notify_changed(struct call *c, const char *list, const char *uri)
{
	c->ops->notify_changed(c, list, uri);
}

#endif
