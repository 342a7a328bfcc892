#include "provider/erlang.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/queue.h"
#include "erlang/net/net.h"
#include "erlang/term/term.h"
#include "erlang/term/term_json.h"
#include "mcp/jsonrpc.h"
#include "provider/erlang_result.h"
#include "provider/provider.h"
#include "provider/result.h"

enum {
	LOOK_MS = 10000,           /* a node that does not reply in time is unreachable */
	TICKTIME_S = 30,           /* an unresponsive connection is closed after this time */
	OUTPUT_MAX = 12 << 20,     /* bytes; the JSON encoding must fit in a 16 MiB journal */
	ARGUMENTS_MAX = 256 << 20, /* bytes for one call's arguments as Erlang terms */
};

struct erlang {
	struct provider provider;
	struct erlang_config config;
	struct net *net;
};

/* --- Node probes ----------------------------------------------------------------------------- */

struct look {
	struct erlang *erlang;
	char node[NET_NAME_MAX];
	uint32_t creation;
	erlang_life_cb told;
	void *arg;
};

static void look_end(struct look *l, enum erlang_life life)
{
	l->told(l->arg, life);
	free(l);
}

static bool is_named(const struct look *l, const struct net_name *names, size_t n)
{
	const size_t len = strcspn(l->node, "@");

	for (size_t i = 0; i < n; i++) {
		if (strlen(names[i].name) == len && memcmp(names[i].name, l->node, len) == 0)
			return true;
	}
	return false;
}

/* Finish a probe with the node list from epmd. A node that is missing from the list is dead. */
static void on_names(void *arg, const struct net_name *names, size_t n, const char *why)
{
	struct look *l = arg;

	(void)why;
	look_end(l, names == NULL || is_named(l, names, n) ? ERLANG_SILENT : ERLANG_ENDED);
}

/* Return true if pid belongs to the given incarnation of its node. A restarted node has a new
 * creation and has lost its registrations. */
static bool is_of(const struct term *pid, uint32_t creation)
{
	return term_type(pid) == TERM_PID && term_node_id(pid)->creation == creation;
}

static void on_looked(void *arg, const struct term *leader, const char *why)
{
	struct look *l = arg;

	(void)why;
	if (leader == NULL)
		net_names(l->erlang->net, strchr(l->node, '@') + 1, on_names, l);
	else
		look_end(l, is_of(leader, l->creation) ? ERLANG_LIVES : ERLANG_ENDED);
}

/* Call erlang:group_leader/0 on node. The reply proves that the node is alive and identifies the
 * process that receives the output of processes spawned there. */
static void ask_leader(struct erlang *e, const char *node, net_rpc_cb cb, void *arg)
{
	struct arena a;

	arena_init(&a, 1024);
	net_rpc(e->net, node, "erlang", "group_leader", term_nil(&a), LOOK_MS, cb, arg);
	arena_close(&a);
}

void erlang_look(struct erlang *e, const char *node, uint32_t creation, erlang_life_cb told,
                 void *arg)
{
	struct look *l = calloc(1, sizeof *l);

	if (l == NULL || strchr(node, '@') == NULL || strlen(node) >= sizeof l->node) {
		free(l);
		told(arg, ERLANG_SILENT);
		return;
	}
	*l = (struct look){.erlang = e, .creation = creation, .told = told, .arg = arg};
	(void)snprintf(l->node, sizeof l->node, "%s", node);
	ask_leader(e, node, on_looked, l);
}

/* --- Call execution -------------------------------------------------------------------------- */

/* The Erlang function that a catalog entry refers to. The strings are borrowed from the entry. */
struct target {
	const char *node;
	json_int_t creation;
	const char *module;
	const char *function;
	int hears;
	json_int_t timeout;
};

struct run {
	struct erlang *erlang;
	struct call *call; /* NULL if canceled before the process was spawned */
	struct target target;
	bool begun;
	uint64_t process;
};

static void run_fail(struct run *r, const char *why)
{
	const struct target *t = &r->target;
	struct call *c = r->call;
	char failed[2 * ERLANG_WHY_MAX];

	(void)snprintf(failed, sizeof failed, "%s:%s/%d at %s: %s", t->module, t->function,
	               t->hears + 1, t->node, why);
	free(r);
	output_tell(c, (struct bytes_view){NULL, 0}, failed);
}

/* Fail and free a call whose result was lost. For a mutating call, warn that it may have
 * executed. */
static void run_lose(struct run *r, const char *why)
{
	char text[ERLANG_WHY_MAX];

	(void)snprintf(text, sizeof text, "%s%s", why,
	               r->call->offer->read_only
	                   ? ""
	                   : ". Outcome unknown: it may have happened, or still happen. Look "
	                     "before you do it again");
	run_fail(r, text);
}

static void run_return(struct run *r, const struct term *value)
{
	struct call *c = r->call;
	char why[ERLANG_WHY_MAX];
	struct buf said;

	buf_init(&said, OUTPUT_MAX);
	if (!erlang_result(value, c->offer->kind, &said, why)) {
		run_fail(r, why);
	} else if (buf_status(&said) != ST_OK) {
		run_fail(r, "it said more than it may: 12 MiB");
	} else {
		free(r);
		output_tell(c, buf_view(&said), NULL);
	}
	buf_close(&said);
}

static void on_ended(void *arg, const char *klass, const struct term *value, const char *why)
{
	struct run *r = arg;
	char reason[ERLANG_WHY_MAX];
	char text[ERLANG_WHY_MAX];

	if (why != NULL) {
		run_lose(r, why);
	} else if (klass == NULL) {
		run_return(r, value);
	} else {
		erlang_reason(value, reason);
		(void)snprintf(text, sizeof text, "%s: %.*s", klass, ERLANG_WHY_MAX - 16, reason);
		run_fail(r, text);
	}
}

static double number_of(const struct term *t)
{
	if (term_type(t) == TERM_FLOAT)
		return term_float_value(t);
	return term_type(t) == TERM_INT ? (double)term_int_value(t) : -1;
}

/* Forward {progress, Done}, {progress, Done, Total} or {progress, Done, Total, Message} to the
 * client as a progress notification. */
static void tell_progress(struct call *c, const struct term *t)
{
	const size_t n = term_tuple_size(t);
	char message[ERLANG_WHY_MAX];

	if (n == 4)
		erlang_reason(term_element(t, 3), message);
	call_progress(c, number_of(term_element(t, 1)), n > 2 ? number_of(term_element(t, 2)) : -1,
	              n == 4 ? message : NULL);
}

/* Handle a message from the running function. Progress tuples become progress notifications; {log,
 * Level, Message} and all other terms become log notifications. */
static void on_said(void *arg, const struct term *t)
{
	const struct run *r = arg;
	const size_t n = term_type(t) == TERM_TUPLE ? term_tuple_size(t) : 0;
	const char *level = "info";

	if (n >= 2 && n <= 4 && term_is_atom(term_element(t, 0), "progress")) {
		tell_progress(r->call, t);
		return;
	}
	if (n == 3 && term_is_atom(term_element(t, 0), "log") &&
	    term_type(term_element(t, 1)) == TERM_ATOM) {
		level = term_atom_text(term_element(t, 1));
		t = term_element(t, 2);
	}
	call_log(r->call, level, erlang_message(t));
}

/* Build the function's argument: the URI for a resource, otherwise a map of the call's
 * arguments. */
static const struct term *argument_of(struct arena *a, const struct call *c)
{
	const bool reads = c->offer->kind == OFFER_RESOURCE || c->offer->kind == OFFER_TEMPLATE;
	const json_t *value = json_object_get(c->params, reads ? "uri" : "arguments");

	return value == NULL ? term_map(a, NULL, NULL, 0) : term_of_json(a, value, TERM_JSON_DATA);
}

static enum status start(struct run *r, const struct term *leader)
{
	const struct net_process_ops ops = {.arg = r, .said = on_said, .ended = on_ended};
	struct net_function f = {.module = r->target.module,
	                         .function = r->target.function,
	                         .group_leader = leader,
	                         .hears = r->target.hears != 0,
	                         .timeout_ms = (unsigned)r->target.timeout * 1000};
	struct arena a;
	enum status st;

	arena_init(&a, ARGUMENTS_MAX);
	f.args = term_cons(&a, argument_of(&a, r->call), term_nil(&a));
	r->begun = true;
	st = f.args == NULL ? ST_LIMIT
	                    : net_spawn(r->erlang->net, r->target.node, &f, &ops, &r->process);
	arena_close(&a);
	return st;
}

static void on_leader(void *arg, const struct term *leader, const char *why)
{
	struct run *r = arg;
	enum status st;

	if (r->call == NULL) {
		free(r);
	} else if (leader == NULL) {
		run_fail(r, why);
	} else if (!is_of(leader, (uint32_t)r->target.creation)) {
		run_fail(r, "that node was restarted, and has not offered this again");
	} else {
		st = start(r, leader);
		if (st != ST_OK)
			run_fail(r, status_text(st));
	}
}

static bool read_target(json_t *from, struct target *ret)
{
	return json_unpack(from, "{s:s, s:I, s:s, s:s, s:b, s:I}", "node", &ret->node, "creation",
	                   &ret->creation, "module", &ret->module, "function", &ret->function,
	                   "hears", &ret->hears, "timeout", &ret->timeout) == 0;
}

static void begin(struct provider *provider, struct call *c)
{
	struct run *r = calloc(1, sizeof *r);

	if (r == NULL || !read_target(c->offer->target, &r->target)) {
		free(r);
		call_fail(c, RPC_INTERNAL_ERROR, "this cannot be called now");
		return;
	}
	r->erlang = CONTAINER_OF(provider, struct erlang, provider);
	r->call = c;
	c->work = r;
	ask_leader(r->erlang, r->target.node, on_leader, r);
}

static void cancel(struct provider *provider, struct call *c)
{
	struct run *r = c->work;

	(void)provider;
	r->call = NULL;
	if (!r->begun)
		return; /* on_group_leader() frees r */
	net_kill(r->erlang->net, r->process);
	free(r);
}

/* --- Setup and teardown ---------------------------------------------------------------------- */

static void on_foreign(void *arg, const char *node, bool up, const char *why)
{
	const struct erlang *e = arg;

	(void)why;
	if (!up)
		e->config.lost(e->config.arg, node);
}

/* Reject an incoming RPC with undef, because the provider exports no functions. */
static void on_call(void *arg, const struct net_call *call)
{
	const struct erlang *e = arg;
	struct arena a;

	arena_init(&a, 1024);
	(void)!net_call_fail(e->net, call->id, "error", term_atom(&a, "undef"));
	arena_close(&a);
}

enum status erlang_open(struct uv_loop_s *loop, const struct erlang_config *config,
                        struct erlang **ret)
{
	struct net_ops ops = {.call = on_call, .foreign = on_foreign};
	const int alive = (int)strcspn(config->node, "@");
	struct net_config net = {
	    .epmd_port = config->epmd_port, .ticktime_s = TICKTIME_S, .member_silence_ms = 1000};
	struct erlang *e = calloc(1, sizeof *e);
	const char *why;
	enum status st;

	if (e == NULL)
		return ST_NOMEM;
	e->provider = (struct provider){.begin = begin, .cancel = cancel};
	e->config = *config;
	ops.arg = e;
	(void)snprintf(net.name, sizeof net.name, "%.*s-mcp%s", alive, config->node,
	               config->node + alive);
	(void)snprintf(net.cookie, sizeof net.cookie, "%s", config->cookie);
	st = net_open(loop, &net, &ops, &e->net, &why);
	if (st == ST_OK)
		*ret = e;
	else
		free(e);
	return st;
}

void erlang_close(struct erlang *e)
{
	if (e != NULL)
		net_close(e->net, NULL, NULL);
}

void erlang_free(struct erlang *e)
{
	if (e == NULL)
		return;
	net_free(e->net);
	free(e);
}

struct provider *erlang_provider(struct erlang *e)
{
	return &e->provider;
}
