/* Calls of the functions that a node exposes to operators, Erlang nodes (rpc, erpc, erl_call) and
 * erlmcp-admin.
 *
 * Each function is one table entry with its module, name, arity, help text and handler. A handler
 * replies exactly once, synchronously or later, on the event loop thread. */
#ifndef API_H
#define API_H

#include <stddef.h>
#include <stdint.h>

#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/json.h"
#include "lib/base/status.h"
#include "replication/replica/state.h"
#include "telemetry/metrics/metrics.h"

struct api_host;
struct api_call;

enum {
	API_ARGS_MAX = 8,          /* upper bound on the arity of a registered function */
	API_MEMORY_MAX = 64 << 20, /* bytes per call for arguments, scratch and result */
};

/* Implementation of a registered function. It must complete the call exactly once, with
 * api_reply(), api_error() or api_raise(). */
typedef void (*api_handler)(struct api_host *host, struct api_call *call);

/* Completion callback of api_call(). If ok is true, value is the result. Otherwise it is the reason
 * of an Erlang error exception, or NULL if out of memory. value is valid until the callback
 * returns. */
typedef void (*api_done_cb)(void *arg, bool ok, const struct term *value);

/* Callback that builds an API reply, in the call's arena, from the result of a successful write to
 * the replicated store. Returns NULL if out of memory. */
typedef const struct term *(*api_write_reply_fn)(struct api_call *call,
                                                 const struct store_reply *reply);

/* Callback that reads the replicated store and builds an API reply in the call's arena. Returns
 * NULL if out of memory. */
typedef const struct term *(*api_query_fn)(struct api_call *call, const struct store *store);

/* A registered function, identified as in Erlang by module:function/arity. */
struct api_entry {
	const char *module;
	const char *function;
	unsigned arity;
	const char *args; /* argument names, for help: "Id, Key, Value" */
	api_handler handler;
	bool is_intervention; /* a call during a partition makes its recovery count as manual */
	bool is_audited;      /* it is an administrative change, as every intervention is too */
	const char *doc;      /* short description, for help */
	/* The rest is given in the first entry of a function, and applies to all its arities. */
	const char *details; /* one or two sentences */
	const char *example; /* expression for `erlmcp eval` */
	const char *runbook; /* related runbook section, or NULL */
};

/* Who made an API call. */
struct api_caller {
	char node[NODE_NAME_MAX];   /* empty if the caller is not an Erlang node */
	char origin[NODE_NAME_MAX]; /* the node whose RPC the evaluator has turned into this call */
	char operator_name[64];     /* who uses the control socket, or empty */
};

/* An API call in progress. Allocated by api_call() and freed when the handler replies. */
struct api_call {
	const struct api_entry *entry;
	struct api_host *host;
	struct api_caller caller;
	struct arena arena;                    /* arguments, scratch and result */
	const struct term *args[API_ARGS_MAX]; /* entry->arity terms, in the arena */
	api_done_cb done;
	void *arg;
	struct state_write write;       /* store write; reads also use write.id */
	api_write_reply_fn write_reply; /* if NULL, a write replies with ok */
	struct state_query read;        /* store read */
	api_query_fn query;             /* builds query_result during the read */
	const struct term *query_result;
	uint64_t query_args[2]; /* numeric parameters of the query */
	void *handler_data;     /* private to the handler, in the arena */
	const char *subject;    /* for the audit record, which also has the arguments; or NULL */
	int64_t start_us;       /* monotonic start time */
};

/* Find the argument that caused a badarg error, inferring the expected types from the argument
 * names in entry. Returns its 1-based position and sets *ret_expected to a static description of
 * the type. Returns 0 if no invalid argument can be identified. */
unsigned api_find_bad_argument(const struct api_entry *entry, const struct term *const args[],
                               const char **ret_expected);

/* Invoke a registered function. args and caller are copied; caller may be NULL.
 * done is called exactly once, possibly before this function returns. */
void api_call(struct api_host *host, const struct api_entry *entry, const struct term *const args[],
              const struct api_caller *caller, api_done_cb done, void *arg);

/* Complete an API call with the given result and free the call. A NULL value reports an
 * out-of-memory failure. */
void api_reply(struct api_call *call, const struct term *value);
/* Classify the result of an API call for metrics. If ok is false, value is the exception reason or
 * NULL. */
enum metric_outcome api_outcome(bool ok, const struct term *value);

/* Complete an API call with an Erlang error exception and free the call. A NULL reason reports an
 * out-of-memory failure. */
void api_raise(struct api_call *call, const struct term *reason);

/* Complete an API call with a badarg (invalid argument) exception and free the call. */
void api_badarg(struct api_call *call);

/* Complete an API call with {error, Reason} and free the call. Use this for failures that the
 * caller is expected to handle. */
void api_error(struct api_call *call, const struct term *reason);

/* Parse the only argument of a call, a binary with a JSON object, and return a new reference. On
 * failure, raises badarg and returns NULL. */
json_t *api_parse_filter(struct api_call *call);

/* Complete a call whose only argument is a filter, a binary with a JSON object. Replies with {ok,
 * Text}, which is what find appends to b, or raises badarg. find receives api_host.arg. */
void api_reply_with_matches(struct api_call *call,
                            void (*find)(void *arg, const json_t *filter, struct buf *b));

/* Append the result of an operator's command, {ok, Text} or {error, {Reason, Text}}, to b as a line
 * of plain text. ok and value are those of api_done_cb. Returns true if the command succeeded. */
bool api_describe_result(bool ok, const struct term *value, struct buf *b);

#endif
