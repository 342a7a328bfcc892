/* The API registry: one table of functions, four endpoints to it.
 *
 * What an operator, a real Erlang node (rpc, erpc, erl_call), erlmcp-admin or an MCP operator
 * tool can do is a line here: module, function, arity, help, handler. A handler answers exactly
 * once, now or later, from the loop's thread. */
#ifndef API_H
#define API_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/status.h"
#include "erlang/term/term.h"
#include "metrics/metrics.h"
#include "replica/state.h"

struct api_host;
struct api_call;

enum {
	API_ARGS_MAX = 8,          /* the widest function of the registry has fewer */
	API_MEMORY_MAX = 64 << 20, /* arguments, scratch and result of one call */
};

typedef void (*api_handler)(struct api_host *host, struct api_call *call);

/* value lives until the callback returns. ok = false: an error exception with that reason. */
typedef void (*api_done_cb)(void *arg, bool ok, const struct term *value);

/* The reply of a write that took effect, and of a query of the state; NULL: out of memory. */
typedef const struct term *(*api_wrote)(struct api_call *call, const struct store_answer *answer);
typedef const struct term *(*api_query)(struct api_call *call, const struct store *store);

struct api_entry {
	const char *module;
	const char *function;
	unsigned arity;
	const char *args; /* argument names, for help: "Id, Key, Value" */
	const char *doc;  /* one sentence, for help */
	api_handler handler;
};

/* Who calls, as far as that matters: an Erlang node in one life of it. */
struct api_caller {
	char node[NODE_NAME_MAX]; /* "": none */
	uint32_t creation;
};

struct api_call {
	const struct api_entry *entry;
	struct api_host *host;
	struct api_caller caller;
	struct arena arena;                    /* arguments, scratch and result */
	const struct term *args[API_ARGS_MAX]; /* entry->arity of them, in the arena */
	api_done_cb done;
	void *arg;
	struct state_call write; /* scratch: a write, its object's id first of all */
	api_wrote wrote;         /* how it replies; NULL: ok */
	struct state_look read;  /* scratch: a read */
	api_query query;         /* what it asks */
	const struct term *found;
	uint64_t numbers[2]; /* scratch: of a query */
	void *work;          /* scratch: the handler's own, in the arena */
	int64_t began_us;    /* when it was called */
};

/* The entry for module:function/arity, or NULL. Safe from any thread. */
const struct api_entry *api_find(const char *module, const char *function, unsigned arity);

/* The first argument, counted from 1, that is not what this function takes, and what it takes, in
 * words; 0: the names of its arguments do not tell. */
unsigned api_wrong_argument(const struct api_entry *entry, const struct term *const args[],
                            const char **ret_wanted);

/* Visit the whole table, in its order. */
const struct api_entry *api_at(size_t i);

/* Call it; caller: NULL: no Erlang node. Copies both and the arguments. done comes exactly once,
 * possibly before this returns. */
void api_call(struct api_host *host, const struct api_entry *entry, const struct term *const args[],
              const struct api_caller *caller, api_done_cb done, void *arg);

/* Handlers end with one of these; call is gone afterwards. NULL stands for "out of memory". */
void api_reply(struct api_call *call, const struct term *value);
/* As what an answer is counted. ok false: value is the reason of an exception, or NULL. */
enum metric_outcome api_outcome(bool ok, const struct term *value);
void api_raise(struct api_call *call, const struct term *reason);
void api_badarg(struct api_call *call);

/* {error, Reason}, the shape of refusals that a caller is expected to handle. */
void api_error(struct api_call *call, const struct term *reason);

/* Handlers, by file: api_erlang.c, api_members.c, api_session.c, api_streams.c. */
void api_node(struct api_host *host, struct api_call *call);
void api_nodes(struct api_host *host, struct api_call *call);
void api_nodes_of(struct api_host *host, struct api_call *call);
void api_ping(struct api_host *host, struct api_call *call);
void api_names(struct api_host *host, struct api_call *call);
void api_ensure_all_started(struct api_host *host, struct api_call *call);
void api_stop(struct api_host *host, struct api_call *call);
void api_get_members(struct api_host *host, struct api_call *call);
void api_order(struct api_host *host, struct api_call *call);
void api_change(struct api_host *host, struct api_call *call);
void api_found(struct api_host *host, struct api_call *call);
void api_reset_cluster_state(struct api_host *host, struct api_call *call);
void api_clear_table(struct api_host *host, struct api_call *call);
void api_validate(struct api_host *host, struct api_call *call);
void api_full_sync(struct api_host *host, struct api_call *call);
void api_sync_status(struct api_host *host, struct api_call *call);
void api_cluster_fact(struct api_host *host, struct api_call *call);
void api_in_sync(struct api_host *host, struct api_call *call);
void api_help(struct api_host *host, struct api_call *call);
void api_flight_read(struct api_host *host, struct api_call *call);
void api_flight_clock(struct api_host *host, struct api_call *call);
void api_upstreams(struct api_host *host, struct api_call *call);
void api_explain(struct api_host *host, struct api_call *call);
void api_summary(struct api_host *host, struct api_call *call);
void api_contents_here(struct api_host *host, struct api_call *call);
void api_give_up(struct api_host *host, struct api_call *call);
void api_session_create(struct api_host *host, struct api_call *call);
void api_session_put(struct api_host *host, struct api_call *call);
void api_session_get(struct api_host *host, struct api_call *call);
void api_session_delete(struct api_host *host, struct api_call *call);
void api_session_count(struct api_host *host, struct api_call *call);
void api_session_list(struct api_host *host, struct api_call *call);
void api_session_get_key(struct api_host *host, struct api_call *call);
void api_session_unset(struct api_host *host, struct api_call *call);
void api_session_claim(struct api_host *host, struct api_call *call);
void api_session_touch(struct api_host *host, struct api_call *call);
void api_session_append(struct api_host *host, struct api_call *call);
void api_session_trim(struct api_host *host, struct api_call *call);
void api_session_close(struct api_host *host, struct api_call *call);
void api_session_replay(struct api_host *host, struct api_call *call);

void api_server_add(struct api_host *host, struct api_call *call);
void api_server_delete(struct api_host *host, struct api_call *call);
void api_server_list(struct api_host *host, struct api_call *call);

#endif
