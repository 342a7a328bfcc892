/* Handlers that emulate the Erlang/OTP functions of the same name. */
#include <stdio.h>
#include <string.h>

#include "api/api.h"
#include "api/host.h"

enum { NODES_MAX = MEMBERS_MAX + 256 }; /* members plus connected non-member nodes */

void api_node(struct api_host *host, struct api_call *call)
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

void api_nodes(struct api_host *host, struct api_call *call)
{
	struct name_list list = {.call = call};

	add_members(host, &list, false);
	reply_names(&list);
}

/* Non-member nodes are never listed as visible: their connections are hidden on both sides. */
void api_nodes_by_kind(struct api_host *host, struct api_call *call)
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

void api_ping(struct api_host *host, struct api_call *call)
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

void api_epmd_names(struct api_host *host, struct api_call *call)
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

void api_ensure_all_started(struct api_host *host, struct api_call *call)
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

void api_stop(struct api_host *host, struct api_call *call)
{
	api_reply(call, term_atom(&call->arena, "ok"));
	host->ops->stop(host->arg, "init:stop/0 was called");
}

void api_get_members(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	struct name_list list = {.call = call};

	add_members(host, &list, true);
	api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_list(a, list.items, list.n)));
}
