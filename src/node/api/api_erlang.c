/* Handlers that emulate the Erlang/OTP functions of the same name. */
#include <stdio.h>
#include <string.h>

#include "node/api/api.h"
#include "node/api/functions.h"
#include "node/api/host.h"

enum { NODES_MAX = MEMBERS_MAX + 256 }; /* members plus connected non-member nodes */

static void api_node(struct api_host *host, struct api_call *call)
{
	api_reply(call, term_atom(&call->arena, host->config->node_name));
}

struct name_list {
	struct api_call *call;
	const struct term *items[NODES_MAX];
	size_t n;
};

static void add_name(struct name_list *list, const char *name)
{
	if (list->n < NODES_MAX)
		list->items[list->n++] = term_atom(&list->call->arena, name);
}

static void add_members(struct api_host *host, struct name_list *list, bool include_self)
{
	char names[MEMBERS_MAX][NODE_NAME_MAX];
	size_t n = core_reachable_members(host->core, names, MEMBERS_MAX);
	size_t i;

	for (i = 0; i < n; i++) {
		if (include_self || strcmp(names[i], host->config->node_name) != 0)
			add_name(list, names[i]);
	}
}

static void add_non_members(struct api_host *host, struct name_list *list)
{
	static const size_t cap = NODES_MAX - MEMBERS_MAX;
	char(*names)[NET_NAME_MAX] = arena_alloc(&list->call->arena, cap * NET_NAME_MAX);
	size_t n;
	size_t i;

	if (names == NULL)
		return;
	n = net_list_foreign_nodes(host->net, names, cap);
	for (i = 0; i < n; i++)
		add_name(list, names[i]);
}

static void reply_names(struct name_list *list)
{
	api_reply(list->call, term_list(&list->call->arena, list->items, list->n));
}

static void api_nodes(struct api_host *host, struct api_call *call)
{
	struct name_list list = {.call = call};

	add_members(host, &list, false);
	reply_names(&list);
}

/* Non-member nodes are never listed as visible: their connections are hidden on both sides. */
static void api_nodes_by_kind(struct api_host *host, struct api_call *call)
{
	const struct term *kind = call->args[0];
	struct name_list list = {.call = call};

	if (term_is_atom(kind, "visible")) {
		add_members(host, &list, false);
	} else if (term_is_atom(kind, "hidden")) {
		add_non_members(host, &list);
	} else if (term_is_atom(kind, "connected")) {
		add_members(host, &list, false);
		add_non_members(host, &list);
	} else if (term_is_atom(kind, "this")) {
		add_name(&list, host->config->node_name);
	} else if (term_is_atom(kind, "known")) {
		add_members(host, &list, true);
		add_non_members(host, &list);
	} else {
		api_badarg(call);
		return;
	}
	reply_names(&list);
}

static void on_ping_done(void *arg, bool pong)
{
	struct api_call *call = arg;

	api_reply(call, term_atom(&call->arena, pong ? "pong" : "pang"));
}

static void api_ping(struct api_host *host, struct api_call *call)
{
	if (term_type(call->args[0]) != TERM_ATOM) {
		api_badarg(call);
		return;
	}
	if (term_is_atom(call->args[0], host->config->node_name))
		on_ping_done(call, true);
	else
		net_ping(host->net, term_atom_text(call->args[0]), on_ping_done, call);
}

static void on_epmd_names(void *arg, const struct net_epmd_entry *names, size_t n,
                          const char *reason)
{
	struct api_call *call = arg;
	struct arena *a = &call->arena;
	const struct term *list = term_nil(a);

	(void)reason; /* OTP reports only {error, address} */
	if (names == NULL) {
		api_error(call, term_atom(a, "address"));
		return;
	}
	while (n > 0) {
		n--;
		list = term_cons(
		    a, term_tuple2(a, term_string(a, names[n].name), term_int(a, names[n].port)),
		    list);
	}
	api_reply(call, term_tuple2(a, term_atom(a, "ok"), list));
}

static void api_epmd_names(struct api_host *host, struct api_call *call)
{
	const char *at = strchr(host->config->node_name, '@');
	char name[NET_NAME_MAX];
	size_t len;

	if (call->entry->arity == 0) {
		net_epmd_names(host->net, at == NULL ? "127.0.0.1" : at + 1, on_epmd_names, call);
		return;
	}
	if (term_text(call->args[0], name, sizeof name, &len) != ST_OK)
		api_badarg(call);
	else
		net_epmd_names(host->net, name, on_epmd_names, call);
}

static void api_ensure_all_started(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	const struct term *file;
	const struct term *reason;
	char name[NODE_NAME_MAX];

	(void)host;
	if (term_type(call->args[0]) != TERM_ATOM || strlen(term_atom_text(call->args[0])) > 200) {
		api_badarg(call);
		return;
	}
	if (term_is_atom(call->args[0], "erlmcp") || term_is_atom(call->args[0], "kernel") ||
	    term_is_atom(call->args[0], "stdlib")) {
		api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_nil(a)));
		return;
	}
	(void)snprintf(name, sizeof name, "%s.app", term_atom_text(call->args[0]));
	file = term_tuple2(a, term_string(a, "no such file or directory"), term_string(a, name));
	reason = term_tuple2(a, call->args[0], file);
	api_error(call, reason);
}

static void api_stop(struct api_host *host, struct api_call *call)
{
	api_reply(call, term_atom(&call->arena, "ok"));
	host->ops->stop(host->arg, "init:stop/0 was called");
}

static void api_get_members(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	struct name_list list = {.call = call};

	add_members(host, &list, true);
	api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_list(a, list.items, list.n)));
}

/* clang-format off */
const struct api_entry api_erlang_functions[] = {
    {"erlang", "node", 0, "", .handler = api_node,
     .doc = "Returns the name of this node.",
     .details = "Behaves as in Erlang/OTP.",
     .example = "node().",
     .runbook = "RB-008, Manual Detection"},
    {"erlang", "nodes", 0, "", .handler = api_nodes,
     .doc = "Returns the other members that this node can reach.",
     .details = "Cluster members are visible nodes. Erlang nodes and command-line tools are hidden.",
     .example = "nodes().",
     .runbook = "RB-010, Step 2: Identify Partition Type"},
    {"erlang", "nodes", 1, "Kind", .handler = api_nodes_by_kind,
     .doc = "Returns the nodes of a kind: visible, hidden, connected, this or known."},
    {"net_adm", "ping", 1, "Node", .handler = api_ping,
     .doc = "Returns pong if Node responds within five seconds, otherwise pang.",
     .details = "Performs a full handshake if there is no connection yet, so it can distinguish a wrong cookie from an unresponsive host.",
     .example = "net_adm:ping('erlmcp@node2').",
     .runbook = "RB-010, Step 1: Check Network Connectivity"},
    {"net_adm", "names", 0, "", .handler = api_epmd_names,
     .doc = "Returns the names registered with the port mapper (EPMD) on this host.",
     .details = "Equivalent to `epmd -names`.",
     .example = "net_adm:names().",
     .runbook = "RB-010, Step 1: Check Network Connectivity"},
    {"net_adm", "names", 1, "Host", .handler = api_epmd_names,
     .doc = "Returns the names registered with the port mapper (EPMD) on Host."},
    {"application", "ensure_all_started", 1, "Application", .handler = api_ensure_all_started,
     .doc = "Returns {ok, []} for erlmcp, which is always started on a running node.",
     .details = "Provided for compatibility with scripts written for an Erlang release.",
     .example = "application:ensure_all_started(erlmcp)."},
    {"init", "stop", 0, "", .handler = api_stop, .is_audited = true,
     .doc = "Shuts this node down gracefully.",
     .details = "The node transfers leadership, finishes requests in progress and does not restart.",
     .example = "init:stop().",
     .runbook = "RB-010, Scenario 2: Split-Brain Detected"},
    {"erlmcp_cluster_membership", "get_members", 0, "", .handler = api_get_members,
     .doc = "Returns {ok, [Node]} with the members in this node's partition, including itself.",
     .details = "Different results on different nodes indicate a partition.",
     .example = "erlmcp_cluster_membership:get_members().",
     .runbook = "RB-010, Step 2: Identify Partition Type"},
    {0},
};
/* clang-format on */
