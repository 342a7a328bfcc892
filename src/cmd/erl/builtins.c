#include "cmd/erl/builtins.h"

#include <string.h>
#include <time.h>

#include "lib/base/array.h"

enum {
	NODES_MAX = 64,
	NAMES_MAX = 256,
	SLEEP_MAX_MS = 3600 * 1000, /* one hour; a longer wait is assumed to be a mistake */
	EXIT_CODE_MASK = 0xff,      /* the operating system keeps only the low 8 bits */
};

/* One call of a built-in function: its arguments, and its result or exception reason. */
struct frame {
	struct erl_host *host;
	const struct term *const *args;
	struct arena *arena;
	const struct term *value;
};

static enum host_call_result return_value(struct frame *f, const struct term *value)
{
	f->value = value;
	return HOST_VALUE;
}

static enum host_call_result return_atom(struct frame *f, const char *text)
{
	return return_value(f, term_atom(f->arena, text));
}

static enum host_call_result raise_error(struct frame *f, const char *reason)
{
	f->value = term_atom(f->arena, reason);
	return HOST_RAISE;
}

static enum host_call_result do_ping(struct frame *f)
{
	struct erl_host *h = f->host;

	if (term_type(f->args[0]) != TERM_ATOM)
		return raise_error(f, "badarg");
	if (h->distributed && strcmp(term_atom_text(f->args[0]), h->name) == 0)
		return return_atom(f, "pong");
	if (h->client == NULL || strchr(term_atom_text(f->args[0]), '@') == NULL)
		return return_atom(f, "pang");
	return return_atom(f, dist_client_ping(h->client, term_atom_text(f->args[0])) ? "pong"
	                                                                              : "pang");
}

static enum host_call_result return_epmd_names(struct frame *f, const char *host)
{
	struct net_epmd_entry names[NAMES_MAX];
	const struct term *list = term_nil(f->arena);
	enum status st = ST_NOT_FOUND;
	size_t n = 0;

	if (f->host->client != NULL)
		st = dist_client_epmd_names(f->host->client, host, names, NAMES_MAX, &n);
	if (st != ST_OK)
		return return_value(f, term_tuple2(f->arena, term_atom(f->arena, "error"),
		                                   term_atom(f->arena, "address")));
	while (n-- > 0)
		list = term_cons(f->arena,
		                 term_tuple2(f->arena, term_string(f->arena, names[n].name),
		                             term_int(f->arena, names[n].port)),
		                 list);
	return return_value(f, term_tuple2(f->arena, term_atom(f->arena, "ok"), list));
}

static enum host_call_result do_names(struct frame *f)
{
	const char *at = strchr(f->host->name, '@');

	return return_epmd_names(f, at == NULL || !f->host->distributed ? "localhost" : at + 1);
}

static enum host_call_result do_names_on_host(struct frame *f)
{
	char host[NET_NAME_MAX];
	size_t len;

	if (term_text(f->args[0], host, sizeof host, &len) != ST_OK)
		return raise_error(f, "badarg");
	return return_epmd_names(f, host);
}

static enum host_call_result do_node(struct frame *f)
{
	return return_atom(f, f->host->name);
}

static enum host_call_result return_connected_nodes(struct frame *f)
{
	char nodes[NODES_MAX][NET_NAME_MAX];
	const struct term *list = term_nil(f->arena);
	size_t n =
	    f->host->client == NULL ? 0 : dist_client_nodes(f->host->client, nodes, NODES_MAX);

	while (n-- > 0)
		list = term_cons(f->arena, term_atom(f->arena, nodes[n]), list);
	return return_value(f, list);
}

/* bin/erl is a hidden node, so nodes() is empty, unlike nodes(hidden) and nodes(connected). */
static enum host_call_result do_nodes(struct frame *f)
{
	return return_value(f, term_nil(f->arena));
}

static enum host_call_result do_nodes_by_type(struct frame *f)
{
	if (term_is_atom(f->args[0], "hidden") || term_is_atom(f->args[0], "connected"))
		return return_connected_nodes(f);
	if (term_is_atom(f->args[0], "this"))
		return return_value(
		    f, term_cons(f->arena, term_atom(f->arena, f->host->name), term_nil(f->arena)));
	if (term_is_atom(f->args[0], "visible") || term_is_atom(f->args[0], "known"))
		return do_nodes(f);
	return raise_error(f, "badarg");
}

static enum host_call_result do_cookie(struct frame *f)
{
	return return_atom(f, f->host->distributed ? f->host->cookie : "nocookie");
}

static enum host_call_result do_is_alive(struct frame *f)
{
	return return_value(f, term_bool(f->arena, f->host->distributed));
}

/* Halt by suspending the evaluation and never resuming it. Unlike an exception, this cannot be
 * caught. */
static enum host_call_result do_halt(struct frame *f)
{
	f->host->halted = true;
	return HOST_PENDING;
}

static enum host_call_result do_halt_with_status(struct frame *f)
{
	if (term_type(f->args[0]) == TERM_INT && term_int_value(f->args[0]) >= 0)
		f->host->exit_code = (int)(term_int_value(f->args[0]) & EXIT_CODE_MASK);
	else if (term_is_list(f->args[0]) || term_is_atom(f->args[0], "abort"))
		f->host->exit_code = 1;
	else
		return raise_error(f, "badarg");
	return do_halt(f);
}

static enum host_call_result do_stop(struct frame *f)
{
	f->host->stopping = true;
	return return_atom(f, "ok");
}

static enum host_call_result do_stop_with_status(struct frame *f)
{
	if (term_type(f->args[0]) != TERM_INT || term_int_value(f->args[0]) < 0)
		return raise_error(f, "badarg");
	f->host->exit_code = (int)(term_int_value(f->args[0]) & EXIT_CODE_MASK);
	return do_stop(f);
}

static enum host_call_result do_sleep(struct frame *f)
{
	int64_t ms;
	struct timespec ts;

	if (term_type(f->args[0]) != TERM_INT || term_int_value(f->args[0]) < 0)
		return raise_error(f, "badarg");
	ms = term_int_value(f->args[0]);
	ms = ms > SLEEP_MAX_MS ? SLEEP_MAX_MS : ms;
	ts.tv_sec = ms / 1000;
	ts.tv_nsec = (ms % 1000) * 1000000L;
	(void)nanosleep(&ts, NULL);
	return return_atom(f, "ok");
}

static enum host_call_result call_remote(struct frame *f, unsigned timeout_ms)
{
	const struct term *value = NULL;
	struct dist_client_call call;
	enum status st = ST_CLOSED;

	for (size_t i = 0; i < 3; i++) {
		if (term_type(f->args[i]) != TERM_ATOM)
			return raise_error(f, "badarg");
	}
	if (term_length(f->args[3]) < 0)
		return raise_error(f, "badarg");
	call = (struct dist_client_call){term_atom_text(f->args[0]), term_atom_text(f->args[1]),
	                                 term_atom_text(f->args[2]), f->args[3], timeout_ms};
	if (f->host->client != NULL)
		st = dist_client_rpc(f->host->client, &call, f->arena, &value);
	if (st != ST_OK)
		value = term_tuple2(f->arena, term_atom(f->arena, "badrpc"),
		                    term_atom(f->arena, "nodedown"));
	return return_value(f, value);
}

static enum host_call_result do_rpc(struct frame *f)
{
	return call_remote(f, SLEEP_MAX_MS);
}

static enum host_call_result do_rpc_with_timeout(struct frame *f)
{
	if (term_is_atom(f->args[4], "infinity"))
		return do_rpc(f);
	if (term_type(f->args[4]) != TERM_INT || term_int_value(f->args[4]) < 0 ||
	    term_int_value(f->args[4]) > SLEEP_MAX_MS)
		return raise_error(f, "badarg");
	return call_remote(f, (unsigned)term_int_value(f->args[4]));
}

static const struct {
	const char *module;
	const char *function;
	size_t arity;
	enum host_call_result (*run)(struct frame *f);
} functions[] = {
    {"net_adm", "ping", 1, do_ping},
    {"net_adm", "names", 0, do_names},
    {"net_adm", "names", 1, do_names_on_host},
    {"erlang", "node", 0, do_node},
    {"erlang", "nodes", 0, do_nodes},
    {"erlang", "nodes", 1, do_nodes_by_type},
    {"erlang", "get_cookie", 0, do_cookie},
    {"erlang", "is_alive", 0, do_is_alive},
    {"erlang", "halt", 0, do_halt},
    {"erlang", "halt", 1, do_halt_with_status},
    {"erlang", "halt", 2, do_halt_with_status},
    {"init", "stop", 0, do_stop},
    {"init", "stop", 1, do_stop_with_status},
    {"timer", "sleep", 1, do_sleep},
    {"rpc", "call", 4, do_rpc},
    {"rpc", "call", 5, do_rpc_with_timeout},
};

/* NOLINTNEXTLINE(readability-function-size): the evaluator's callback has this shape */
enum host_call_result erl_host_call(void *arg, uint32_t call, const char *module,
                                    const char *function, const struct term *const args[],
                                    size_t n_args, struct arena *arena, const struct term **ret)
{
	struct frame f = {arg, args, arena, NULL};
	enum host_call_result a;

	(void)call;
	for (size_t i = 0; i < ARRAY_LEN(functions); i++) {
		if (functions[i].arity != n_args || strcmp(functions[i].module, module) != 0 ||
		    strcmp(functions[i].function, function) != 0)
			continue;
		a = functions[i].run(&f);
		*ret = f.value;
		return a;
	}
	return HOST_UNDEFINED;
}

enum status erl_host_open(struct erl_host *h, char *error, size_t error_cap)
{
	const struct dist_client_config config = {.name = h->name,
	                                          .short_names = strpbrk(h->name, ".:") == NULL,
	                                          .cookie = h->cookie,
	                                          .epmd_port = h->epmd_port,
	                                          .tls = h->tls};

	if (!h->distributed)
		return ST_OK;
	return dist_client_open(&config, &h->client, error, error_cap);
}

void erl_host_close(struct erl_host *h)
{
	dist_client_close(h->client);
	h->client = NULL;
}
