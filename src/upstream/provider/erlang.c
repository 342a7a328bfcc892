#include "upstream/provider/erlang.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/net/net.h"
#include "erlang/term/term.h"
#include "erlang/term/term_json.h"
#include "lib/base/queue.h"
#include "mcp/jsonrpc.h"
#include "upstream/provider/erlang_result.h"
#include "upstream/provider/provider.h"
#include "upstream/provider/result.h"

enum {
	PROBE_TIMEOUT_MS = 10000,  /* a node that does not reply in time is unreachable */
	TICKTIME_S = 30,           /* an unresponsive connection is closed after this time */
	OUTPUT_MAX = 12 << 20,     /* bytes; the JSON encoding must fit in a 16 MiB journal */
	ARGUMENTS_MAX = 256 << 20, /* bytes for one call's arguments as Erlang terms */
};

struct erlang_provider {
	struct provider provider;
	struct erlang_provider_config config;
	struct net *net;
};

/* --- Node probes ----------------------------------------------------------------------------- */

struct node_probe {
	struct erlang_provider *erlang;
	char node[NET_NAME_MAX];
	uint32_t creation;
	erlang_probe_cb on_result;
	void *arg;
};

static void finish_probe(struct node_probe *probe, enum erlang_node_status status)
{
	probe->on_result(probe->arg, status);
	free(probe);
}

static bool is_registered(const struct node_probe *probe, const struct net_epmd_entry *names,
                          size_t n)
{
	const size_t len = strcspn(probe->node, "@");

	for (size_t i = 0; i < n; i++) {
		if (strlen(names[i].name) == len && memcmp(names[i].name, probe->node, len) == 0)
			return true;
	}
	return false;
}

/* Finish a probe with the node list from epmd. A node that is missing from the list is dead. */
static void on_epmd_names(void *arg, const struct net_epmd_entry *names, size_t n,
                          const char *error)
{
	struct node_probe *probe = arg;

	(void)error;
	finish_probe(probe, names == NULL || is_registered(probe, names, n)
	                        ? ERLANG_NODE_UNREACHABLE
	                        : ERLANG_NODE_DEAD);
}

/* Return true if pid belongs to the given incarnation of its node. A restarted node has a new
 * creation and has lost its registrations. */
static bool pid_has_creation(const struct term *pid, uint32_t creation)
{
	return term_type(pid) == TERM_PID && term_node_id(pid)->creation == creation;
}

static void on_probe_reply(void *arg, const struct term *group_leader, const char *error)
{
	struct node_probe *probe = arg;

	(void)error;
	if (group_leader == NULL)
		net_epmd_names(probe->erlang->net, strchr(probe->node, '@') + 1, on_epmd_names,
		               probe);
	else
		finish_probe(probe, pid_has_creation(group_leader, probe->creation)
		                        ? ERLANG_NODE_UP
		                        : ERLANG_NODE_DEAD);
}

/* Call erlang:group_leader/0 on node. The reply proves that the node is alive and identifies the
 * process that receives the output of processes spawned there. */
static void request_group_leader(struct erlang_provider *e, const char *node, net_rpc_cb cb,
                                 void *arg)
{
	AUTO_ARENA a = arena_with_limit(1024);

	net_rpc(e->net, node, "erlang", "group_leader", term_nil(&a), PROBE_TIMEOUT_MS, cb, arg);
}

void erlang_probe_node(struct erlang_provider *e, const char *node, uint32_t creation,
                       erlang_probe_cb on_result, void *arg)
{
	struct node_probe *probe = calloc(1, sizeof *probe);

	if (probe == NULL || strchr(node, '@') == NULL || strlen(node) >= sizeof probe->node) {
		free(probe);
		on_result(arg, ERLANG_NODE_UNREACHABLE);
		return;
	}
	*probe = (struct node_probe){
	    .erlang = e, .creation = creation, .on_result = on_result, .arg = arg};
	(void)snprintf(probe->node, sizeof probe->node, "%s", node);
	request_group_leader(e, node, on_probe_reply, probe);
}

/* --- Call execution -------------------------------------------------------------------------- */

/* The Erlang function that a catalog entry refers to. The strings are borrowed from the entry. */
struct target {
	const char *node;
	json_int_t creation;
	const char *module;
	const char *function;
	int reports_progress;
	json_int_t timeout;
};

struct erlang_call {
	struct erlang_provider *erlang;
	struct call *call; /* NULL if canceled before the process was spawned */
	struct target target;
	bool spawned;
	uint64_t process;
};

static void finish_with_error(struct erlang_call *r, const char *error)
{
	const struct target *t = &r->target;
	struct call *c = r->call;
	char message[2 * ERLANG_ERROR_MAX];

	(void)snprintf(message, sizeof message, "%s:%s/%d at %s: %s", t->module, t->function,
	               t->reports_progress + 1, t->node, error);
	free(r);
	provider_result_send(c, (struct bytes_view){NULL, 0}, message);
}

/* Fail and free a call whose result was lost. For a mutating call, warn that it may have
 * executed. */
static void finish_outcome_unknown(struct erlang_call *r, const char *error)
{
	char text[ERLANG_ERROR_MAX];

	r->call->outcome_unknown = !r->call->entry->read_only;
	(void)snprintf(text, sizeof text, "%s%s", error,
	               r->call->entry->read_only ? ""
	                                         : ". Outcome unknown: the call may have executed "
	                                           "or may still execute. Check before retrying");
	finish_with_error(r, text);
}

static void finish_with_result(struct erlang_call *r, const struct term *value)
{
	struct call *c = r->call;
	char error[ERLANG_ERROR_MAX];
	AUTO_BUF output = buf_with_limit(OUTPUT_MAX);

	if (!erlang_format_result(value, c->entry->kind, &output, error)) {
		finish_with_error(r, error);
	} else if (buf_status(&output) != ST_OK) {
		finish_with_error(r, "result exceeds the 12 MiB limit");
	} else {
		free(r);
		provider_result_send(c, buf_view(&output), NULL);
	}
}

static void on_process_exit(void *arg, const char *klass, const struct term *value,
                            const char *error)
{
	struct erlang_call *r = arg;
	char reason[ERLANG_ERROR_MAX];
	char text[ERLANG_ERROR_MAX];

	if (error != NULL) {
		finish_outcome_unknown(r, error);
	} else if (klass == NULL) {
		finish_with_result(r, value);
	} else {
		erlang_format_reason(value, reason);
		(void)snprintf(text, sizeof text, "%s: %.*s", klass, ERLANG_ERROR_MAX - 16, reason);
		finish_with_error(r, text);
	}
}

static double term_to_double(const struct term *t)
{
	if (term_type(t) == TERM_FLOAT)
		return term_float_value(t);
	return term_type(t) == TERM_INT ? (double)term_int_value(t) : -1;
}

/* Forward {progress, Done}, {progress, Done, Total} or {progress, Done, Total, Message} to the
 * client as a progress notification. */
static void forward_progress(struct call *c, const struct term *t)
{
	const size_t n = term_tuple_size(t);
	char message[ERLANG_ERROR_MAX];

	if (n == 4)
		erlang_format_reason(term_element(t, 3), message);
	call_progress(c, term_to_double(term_element(t, 1)),
	              n > 2 ? term_to_double(term_element(t, 2)) : -1, n == 4 ? message : NULL);
}

/* Handle a message from the running function. Progress tuples become progress notifications; {log,
 * Level, Message} and all other terms become log notifications. */
static void on_process_message(void *arg, const struct term *t)
{
	const struct erlang_call *r = arg;
	const size_t n = term_type(t) == TERM_TUPLE ? term_tuple_size(t) : 0;
	const char *level = "info";

	if (n >= 2 && n <= 4 && term_is_atom(term_element(t, 0), "progress")) {
		forward_progress(r->call, t);
		return;
	}
	if (n == 3 && term_is_atom(term_element(t, 0), "log") &&
	    term_type(term_element(t, 1)) == TERM_ATOM) {
		level = term_atom_text(term_element(t, 1));
		t = term_element(t, 2);
	}
	call_log(r->call, level, erlang_log_to_json(t));
}

/* Build the function's argument: the URI for a resource, otherwise a map of the call's
 * arguments. */
static const struct term *build_argument(struct arena *a, const struct call *c)
{
	const bool is_resource =
	    c->entry->kind == CATALOG_RESOURCE || c->entry->kind == CATALOG_TEMPLATE;
	json_auto_t *value =
	    payload_decode(json_object_get(c->params, is_resource ? "uri" : "arguments"), NULL);

	return value == NULL ? NULL : term_from_json(a, value, TERM_JSON_BINARY_KEYS);
}

static enum status spawn_function(struct erlang_call *r, const struct term *group_leader)
{
	const struct net_process_ops ops = {
	    .arg = r, .on_message = on_process_message, .on_exit = on_process_exit};
	struct net_spawn_spec f = {.module = r->target.module,
	                           .function = r->target.function,
	                           .group_leader = group_leader,
	                           .pass_reply_pid = r->target.reports_progress != 0,
	                           .timeout_ms = (unsigned)r->target.timeout * 1000};
	AUTO_ARENA a = arena_with_limit(ARGUMENTS_MAX);

	f.args = term_cons(&a, build_argument(&a, r->call), term_nil(&a));
	r->spawned = true;
	return f.args == NULL ? ST_LIMIT
	                      : net_spawn(r->erlang->net, r->target.node, &f, &ops, &r->process);
}

static void on_group_leader(void *arg, const struct term *group_leader, const char *error)
{
	struct erlang_call *r = arg;
	enum status st;

	if (r->call == NULL) {
		free(r);
	} else if (group_leader == NULL) {
		finish_with_error(r, error);
	} else if (!pid_has_creation(group_leader, (uint32_t)r->target.creation)) {
		finish_with_error(
		    r, "the node was restarted and has not registered this function again");
	} else {
		st = spawn_function(r, group_leader);
		if (st != ST_OK)
			finish_with_error(r, status_text(st));
	}
}

static bool parse_target(json_t *json, struct target *ret)
{
	return json_unpack(json, "{s:s, s:I, s:s, s:s, s:b, s:I}", "node", &ret->node, "creation",
	                   &ret->creation, "module", &ret->module, "function", &ret->function,
	                   "hears", &ret->reports_progress, "timeout", &ret->timeout) == 0;
}

static int64_t entry_timeout_ms(const struct catalog_entry *entry)
{
	struct target target;

	return parse_target(entry->target, &target) ? target.timeout * 1000
	                                            : PROVIDER_TIMEOUT_DEFAULT_MS;
}

static void start_call(struct provider *provider, struct call *c)
{
	struct erlang_call *r = calloc(1, sizeof *r);

	if (r == NULL || !parse_target(c->entry->target, &r->target)) {
		free(r);
		call_fail(c, RPC_INTERNAL_ERROR,
		          "cannot call Erlang function: invalid target or out of memory");
		return;
	}
	r->erlang = CONTAINER_OF(provider, struct erlang_provider, provider);
	r->call = c;
	c->provider_data = r;
	request_group_leader(r->erlang, r->target.node, on_group_leader, r);
}

static void cancel_call(struct provider *provider, struct call *c)
{
	struct erlang_call *r = c->provider_data;

	(void)provider;
	r->call = NULL;
	if (!r->spawned)
		return; /* on_group_leader() frees r */
	net_kill(r->erlang->net, r->process);
	free(r);
}

/* --- Setup and teardown ---------------------------------------------------------------------- */

static void on_link_change(void *arg, const char *node, bool up, const char *error)
{
	const struct erlang_provider *e = arg;

	(void)error;
	if (!up)
		e->config.on_node_down(e->config.arg, node);
}

/* Reject an incoming RPC with undef, because the provider exports no functions. */
static void reject_rpc(void *arg, const struct net_call *call)
{
	const struct erlang_provider *e = arg;
	AUTO_ARENA a = arena_with_limit(1024);

	(void)!net_call_fail(e->net, call->id, "error", term_atom(&a, "undef"));
}

enum status erlang_provider_open(struct uv_loop_s *loop,
                                 const struct erlang_provider_config *config,
                                 struct erlang_provider **ret)
{
	struct net_ops ops = {.on_call = reject_rpc, .on_foreign_node = on_link_change};
	const int name_len = (int)strcspn(config->node, "@");
	struct net_config net = {
	    .epmd_port = config->epmd_port, .ticktime_s = TICKTIME_S, .peer_idle_timeout_ms = 1000};
	struct erlang_provider *e = calloc(1, sizeof *e);
	const char *error;
	enum status st;

	if (e == NULL)
		return ST_NOMEM;
	e->provider = (struct provider){
	    .start = start_call, .cancel = cancel_call, .timeout_ms = entry_timeout_ms};
	e->config = *config;
	ops.arg = e;
	(void)snprintf(net.name, sizeof net.name, "%.*s-mcp%s", name_len, config->node,
	               config->node + name_len);
	(void)snprintf(net.cookie, sizeof net.cookie, "%s", config->cookie);
	if (config->previous_cookie != NULL)
		(void)snprintf(net.previous_cookie, sizeof net.previous_cookie, "%s",
		               config->previous_cookie);
	st = net_open(loop, &net, &ops, &e->net, &error);
	if (st == ST_OK)
		*ret = e;
	else
		free(e);
	return st;
}

void erlang_provider_close(struct erlang_provider *e)
{
	if (e != NULL)
		net_close(e->net, NULL, NULL);
}

void erlang_provider_free(struct erlang_provider *e)
{
	if (e == NULL)
		return;
	net_free(e->net);
	free(e);
}

struct provider *erlang_provider_base(struct erlang_provider *e)
{
	return &e->provider;
}
