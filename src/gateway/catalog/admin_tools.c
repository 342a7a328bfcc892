/* MCP tools that give an agent the same status reports on this node as erlmcp-admin.
 *
 * Reports are generated on the replica's event loop, and many agents may request them at once
 * during an incident. Each tool therefore has at most one query in flight, and all calls that
 * arrive in the meantime share the next one. No caller receives a report that predates its
 * request. */
#include "gateway/catalog/admin_tools.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/printable.h"
#include "mcp/catalog.h"
#include "upstream/provider/provider.h"

enum { ADMIN_TOOL_COUNT = 2 };

struct report_query {
	struct admin_tools *admin;
	struct replica_request request;
	struct queue current; /* waiters served by the query in flight */
	struct queue next;    /* waiters that arrived after that query was sent */
};

struct admin_tools {
	struct provider provider;
	struct gateway *gateway;
	struct report_query queries[ADMIN_TOOL_COUNT];
};

static const struct admin_tool {
	const char *name;
	const char *description;
	enum node_request_type report;
} tools[ADMIN_TOOL_COUNT] = {
    {"erlmcp_status", "State of this cluster, its members and alarms, as this node sees them.",
     TO_NODE_STATUS},
    {"erlmcp_explain",
     "Explain this node's state: the values that determine its availability, and what to do.",
     TO_NODE_EXPLAIN},
};

struct report_waiter {
	struct queue link;
	struct call *call;
};

static void put_result(struct buf *b, const struct ipc_reply *reply)
{
	buf_printf(b, "{\"content\":[{\"type\":\"text\",\"text\":");
	printable_json(b, (const char *)reply->bytes);
	buf_printf(b, "}]}");
}

static void start_query(struct report_query *p)
{
	if (p->request.id != 0 || queue_empty(&p->next))
		return;
	queue_move_all(&p->next, &p->current);
	frontend_query_node(p->admin->gateway->frontend, &p->request,
	                    tools[p - p->admin->queries].report, NULL, 0);
}

static void on_report(struct replica_request *a, const struct ipc_reply *reply)
{
	struct report_query *p = CONTAINER_OF(a, struct report_query, request);
	struct report_waiter *waiter;
	struct queue completed;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	queue_init(&completed);
	queue_move_all(&p->current, &completed);
	if (reply->st == ST_CLOSED)
		queue_move_all(&p->next, &completed); /* shutting down: no further queries */
	if (reply->outcome == IPC_DONE)
		put_result(&text, reply);
	while ((waiter = QUEUE_FIRST(struct report_waiter, &completed, link)) != NULL) {
		struct call *c = waiter->call;

		queue_remove(&waiter->link);
		free(waiter);
		if (reply->outcome == IPC_DONE && buf_status(&text) == ST_OK)
			call_complete(c, buf_view(&text));
		else
			call_fail(c, RPC_INTERNAL_ERROR, "node status is temporarily unavailable");
	}
	start_query(p);
}

static void begin_call(struct provider *p, struct call *c)
{
	struct admin_tools *admin = CONTAINER_OF(p, struct admin_tools, provider);
	const struct admin_tool *tool = c->entry->provider_data;
	struct report_query *query = &admin->queries[tool - tools];
	struct report_waiter *waiter = calloc(1, sizeof *waiter);

	if (waiter == NULL) {
		call_fail(c, RPC_INTERNAL_ERROR, status_text(ST_NOMEM));
		return;
	}
	waiter->call = c;
	c->provider_data = waiter;
	queue_push(&query->next, &waiter->link);
	start_query(query);
}

static void cancel_call(struct provider *p, struct call *c)
{
	struct report_waiter *waiter = c->provider_data;

	(void)p;
	queue_remove(&waiter->link);
	free(waiter);
}

enum status admin_tools_open(struct gateway *gw, struct admin_tools **ret)
{
	struct admin_tools *admin = calloc(1, sizeof *admin);
	enum status st = admin == NULL ? ST_NOMEM : ST_OK;
	char error[SCHEMA_REASON_MAX];

	if (admin == NULL)
		return st;
	admin->gateway = gw;
	admin->provider =
	    (struct provider){.describes_node = true, .start = begin_call, .cancel = cancel_call};
	for (size_t i = 0; st == ST_OK && i < ADMIN_TOOL_COUNT; i++) {
		struct catalog_entry_spec spec = {.kind = CATALOG_TOOL,
		                                  .provider = &admin->provider};

		admin->queries[i].admin = admin;
		admin->queries[i].request.on_reply = on_report;
		queue_init(&admin->queries[i].current);
		queue_init(&admin->queries[i].next);
		/* Discard const; the table is never modified through this pointer. */
		memcpy(&spec.provider_data, &(const struct admin_tool *){&tools[i]},
		       sizeof spec.provider_data);
		spec.definition = json_pack("{s:s, s:s, s:{s:s}, s:{s:b}}", "name", tools[i].name,
		                            "description", tools[i].description, "inputSchema",
		                            "type", "object", "annotations", "readOnlyHint", true);
		st = spec.definition == NULL ? ST_NOMEM
		                             : catalog_add(gw->config.catalog, &spec, error);
		json_decref(spec.definition);
	}
	if (st == ST_OK)
		*ret = admin;
	else
		free(admin);
	return st;
}
