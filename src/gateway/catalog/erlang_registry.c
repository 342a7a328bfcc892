/* Tools, resources and prompts provided by Erlang nodes.
 *
 * Each Erlang node's registrations are replicated (node/api/erlang_registry.h) in a session that
 * expires when idle. Every cluster node reads them from there, keeps its own link to each Erlang
 * node, and refreshes the session while the Erlang node responds. The tools are therefore the same
 * on all nodes, survive the failure of the node that they were registered with, and expire when no
 * node can reach the Erlang node. A node that has seen it alive and then learns from its host that
 * it has exited deletes the session immediately. */
#include "gateway/catalog/erlang_registry.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/catalog/changes.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/json_text.h"
#include "mcp/catalog.h"
#include "replication/replica/changes.h"
#include "upstream/provider/erlang.h"

enum {
	/* Interval between probes of each Erlang node, and between registry reloads. */
	PROBE_INTERVAL_US = 3000000,
	/* Delay before confirming that an Erlang node has exited. A restarted EPMD lists no nodes
	 * for about a second. */
	EXIT_RECHECK_US = 1500000,
};

struct erlang_registry {
	struct gateway *gateway;
	struct erlang_provider *erlang;
	struct replica_request query; /* reads the replicated registrations */
	bool needs_reload;            /* the last query failed or may be out of date */
	json_t *registrations;        /* result of the last query; owned */
	int64_t queried_us;
	struct queue nodes;
};

/* One incarnation of a registered Erlang node, from startup to exit. */
struct registered_node {
	struct queue link;
	struct erlang_registry *registry;
	struct session_id session;
	json_t *identity;    /* object with "node" and "creation"; owned */
	bool probing;        /* a liveness probe is in flight */
	bool seen_alive;     /* a probe from this node has succeeded */
	bool exit_suspected; /* a probe has reported an exit since the last success */
	bool removed;        /* no longer registered; freed when the probe completes */
	int64_t probed_us;
	struct replica_request refresh;
};

/* --- Liveness probes ------------------------------------------------------------------------- */

static void free_node(struct registered_node *n)
{
	frontend_cancel_request(n->registry->gateway->frontend, &n->refresh);
	queue_remove(&n->link);
	json_decref(n->identity);
	free(n);
}

static void on_session_refreshed(struct replica_request *a, const struct ipc_reply *reply)
{
	if (reply->outcome == IPC_NO_SESSION)
		CONTAINER_OF(a, struct registered_node, refresh)->registry->needs_reload = true;
}

struct unregistration {
	struct state_write call;
	struct gateway *gateway;
};

static void on_deleted(struct state_write *call, enum status st, const struct store_reply *reply)
{
	static const char text[] = "{\"erlang\":true}";
	struct unregistration *e = CONTAINER_OF(call, struct unregistration, call);

	if (st == ST_OK && reply->result == RESULT_OK)
		changes_publish(frontend_state(e->gateway->frontend),
		                (struct bytes_view){(const uint8_t *)text, sizeof text - 1});
	free(e);
}

static void unregister_node(const struct registered_node *n)
{
	struct unregistration *e = calloc(1, sizeof *e);

	if (e == NULL)
		return; /* the session will expire instead */
	e->gateway = n->registry->gateway;
	e->call.id = n->session;
	e->call.done = on_deleted;
	state_delete(frontend_state(e->gateway->frontend), &e->call);
}

static void on_probe_result(void *arg, enum erlang_node_status liveness)
{
	struct registered_node *n = arg;

	n->probing = false;
	if (n->removed) {
		free_node(n);
	} else if (liveness == ERLANG_NODE_UP) {
		n->seen_alive = true;
		n->exit_suspected = false;
		n->refresh.on_reply = on_session_refreshed;
		if (n->refresh.id == 0)
			frontend_read_session(n->registry->gateway->frontend, &n->refresh,
			                      &n->session, MCP_KEY_PREFIX, 0);
	} else if (liveness == ERLANG_NODE_DEAD && n->seen_alive && n->exit_suspected) {
		unregister_node(n);
	} else if (liveness == ERLANG_NODE_DEAD) {
		n->exit_suspected = true;
		n->probed_us += EXIT_RECHECK_US - PROBE_INTERVAL_US;
	}
}

static void probe_node(struct registered_node *n, int64_t now_us)
{
	n->probed_us = now_us;
	n->probing = true;
	erlang_probe_node(n->registry->erlang, json_opt_str(n->identity, "node"),
	                  (uint32_t)json_get_int(n->identity, "creation"), on_probe_result, n);
}

static void on_link_lost(void *arg, const char *node)
{
	struct erlang_registry *reg = arg;

	QUEUE_EACH (struct registered_node, n, &reg->nodes, link) {
		if (strcmp(json_opt_str(n->identity, "node"), node) == 0)
			n->probed_us = 0;
	}
}

/* --- Registrations --------------------------------------------------------------------------- */

static struct registered_node *find_node(struct erlang_registry *reg,
                                         const struct session_id *session)
{
	QUEUE_EACH (struct registered_node, n, &reg->nodes, link) {
		if (memcmp(&n->session, session, sizeof *session) == 0)
			return n;
	}
	return NULL;
}

static void track_node(struct erlang_registry *reg, const struct session_id *session,
                       json_t *identity)
{
	struct registered_node *n = find_node(reg, session);

	if (n != NULL) {
		n->removed = false;
		return;
	}
	if (!json_is_string(json_object_get(identity, "node")))
		return;
	n = calloc(1, sizeof *n);
	if (n == NULL)
		return; /* retried on the next reload */
	n->registry = reg;
	n->session = *session;
	n->identity = json_incref(identity);
	queue_push(&reg->nodes, &n->link);
}

static void sync_nodes(struct erlang_registry *reg, json_t *nodes)
{
	struct session_id session;
	const char *id;
	json_t *identity;

	QUEUE_EACH (struct registered_node, node, &reg->nodes, link)
		node->removed = true;
	json_object_foreach (nodes, id, identity) {
		if (session_id_parse(id, strlen(id), &session) == ST_OK)
			track_node(reg, &session, identity);
	}
	QUEUE_EACH (struct registered_node, n, &reg->nodes, link) {
		if (n->removed && !n->probing)
			free_node(n);
	}
}

/* Replace the Erlang catalog entries of one kind, and notify local clients if they changed. */
static void sync_catalog_entries(struct erlang_registry *reg, enum catalog_kind kind,
                                 json_t *entries)
{
	const char *list = kind == CATALOG_TEMPLATE ? "resources" : catalog_kind_name(kind);
	const json_t *before = json_object_get(reg->registrations, catalog_kind_name(kind));
	struct catalog *catalog = reg->gateway->config.catalog;
	struct catalog_entry_spec o = {.kind = kind, .provider = erlang_provider_base(reg->erlang)};
	char error[SCHEMA_REASON_MAX];
	const char *name;
	json_auto_t *change = NULL;

	if (json_object_size(before) + json_object_size(entries) == 0 ||
	    json_equal(before, entries) == 1)
		return;
	catalog_remove(catalog, kind, o.provider);
	json_object_foreach (entries, name, o.target) {
		o.definition = json_object_get(o.target, "text");
		/* The entry was validated at registration. On a name conflict, the entry from this
		 * node's configuration file wins. */
		(void)!catalog_add(catalog, &o, error);
	}
	change = json_pack("{s:s}", "list", list);
	catalog_change_notify_local(reg->gateway, change);
}

static void on_registrations(struct replica_request *a, const struct ipc_reply *reply)
{
	struct erlang_registry *reg = CONTAINER_OF(a, struct erlang_registry, query);
	json_t *loaded = json_loadb((const char *)reply->bytes, reply->len, JSON_ALLOW_NUL, NULL);

	if (reply->outcome != IPC_DONE || loaded == NULL) {
		reg->needs_reload = true;
		return;
	}
	sync_nodes(reg, json_object_get(loaded, "lives"));
	for (unsigned kind = 0; kind < CATALOG_KINDS; kind++)
		sync_catalog_entries(reg, kind, json_object_get(loaded, catalog_kind_name(kind)));
	json_decref(reg->registrations);
	reg->registrations = loaded;
}

static void reload_registrations(struct erlang_registry *reg)
{
	reg->needs_reload = reg->query.id != 0;
	if (reg->needs_reload)
		return;
	reg->queried_us = frontend_now_us(reg->gateway->frontend);
	reg->query.on_reply = on_registrations;
	frontend_query_node(reg->gateway->frontend, &reg->query, TO_NODE_ERLANG_REGISTRY, NULL, 0);
}

void erlang_registry_reload(struct gateway *gw)
{
	if (gw->erlang_registry != NULL)
		reload_registrations(gw->erlang_registry);
}

void erlang_registry_tick(struct gateway *gw)
{
	const int64_t now_us = frontend_now_us(gw->frontend);
	struct erlang_registry *reg = gw->erlang_registry;

	if (reg == NULL)
		return;
	QUEUE_EACH (struct registered_node, n, &reg->nodes, link) {
		if (!n->probing && now_us - n->probed_us >= PROBE_INTERVAL_US)
			probe_node(n, now_us);
	}
	/* Reload periodically to drop Erlang nodes whose sessions have expired. */
	if (reg->needs_reload ||
	    (!queue_empty(&reg->nodes) && now_us - reg->queried_us >= PROBE_INTERVAL_US))
		reload_registrations(reg);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

enum status erlang_registry_open(struct gateway *gw, struct uv_loop_s *loop)
{
	struct erlang_provider_config config = {.node = gw->config.node,
	                                        .cookie = gw->config.secret,
	                                        .previous_cookie = gw->config.previous_secret,
	                                        .epmd_port = gw->config.epmd_port,
	                                        .on_node_down = on_link_lost};
	struct erlang_registry *reg;
	enum status st;

	if (gw->config.node == NULL)
		return ST_OK;
	reg = calloc(1, sizeof *reg);
	if (reg == NULL)
		return ST_NOMEM;
	reg->gateway = gw;
	queue_init(&reg->nodes);
	config.arg = reg;
	st = erlang_provider_open(loop, &config, &reg->erlang);
	if (st == ST_OK)
		gw->erlang_registry = reg;
	else
		free(reg);
	return st;
}

void erlang_registry_close(struct gateway *gw)
{
	struct erlang_registry *reg = gw->erlang_registry;
	struct registered_node *front;

	if (reg == NULL)
		return;
	erlang_provider_close(reg->erlang); /* no probes are in flight after this */
	while ((front = QUEUE_FIRST(struct registered_node, &reg->nodes, link)) != NULL)
		free_node(front);
	json_decref(reg->registrations);
}

void erlang_registry_free(struct gateway *gw)
{
	if (gw->erlang_registry != NULL)
		erlang_provider_free(gw->erlang_registry->erlang);
	free(gw->erlang_registry);
}
