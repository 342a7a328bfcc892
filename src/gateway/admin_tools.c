/* MCP tools that give an agent the same status reports on this node as erlmcp-admin.
 *
 * Reports are generated on the replica's event loop, and many agents may request them at once
 * during an incident. Each tool therefore has at most one query in flight, and all calls that
 * arrive in the meantime share the next one. No caller receives a report that predates its
 * request. */
#include <stdlib.h>
#include <string.h>

#include "base/printable.h"
#include "frontend/probes.h"
#include "gateway/internal.h"

enum { TOOLS = 2 };

struct page {
	struct operators *operators;
	struct frontend_ask ask;
	struct queue asked; /* waiters served by the query in flight */
	struct queue next;  /* waiters that arrived after that query was sent */
};

struct operators {
	struct provider provider;
	struct mcp *mcp;
	struct page pages[TOOLS];
};

static const struct tool {
	const char *name;
	const char *description;
	uint32_t page;
} tools[TOOLS] = {
    {"erlmcp_status", "State of this cluster, its members and alarms, as this node sees them.",
     PROBE_STATUS},
    {"erlmcp_explain",
     "Why this node is in its state: the numbers that decide whether it serves, and what to do.",
     PROBE_EXPLAIN},
};

struct look {
	struct queue link;
	struct call *call;
};

static void put_result(struct buf *b, const struct port_reply *reply)
{
	buf_printf(b, "{\"content\":[{\"type\":\"text\",\"text\":");
	printable_json(b, (const char *)reply->bytes);
	buf_printf(b, "}]}");
}

static void move_all(struct queue *from, struct queue *to)
{
	struct queue *front;

	while ((front = queue_front(from)) != NULL) {
		queue_remove(front);
		queue_push(to, front);
	}
}

static void ask(struct page *p)
{
	if (p->ask.ticket != 0 || queue_empty(&p->next))
		return;
	move_all(&p->next, &p->asked);
	frontend_page(p->operators->mcp->frontend, &p->ask, tools[p - p->operators->pages].page);
}

static void on_page(struct frontend_ask *a, const struct port_reply *reply)
{
	struct page *p = CONTAINER_OF(a, struct page, ask);
	struct queue *front;
	struct queue told;
	struct buf text;

	queue_init(&told);
	move_all(&p->asked, &told);
	if (reply->st == ST_CLOSED)
		move_all(&p->next, &told); /* shutting down: no further queries */
	buf_init(&text, SIZE_MAX);
	if (reply->outcome == PORT_DONE)
		put_result(&text, reply);
	while ((front = queue_front(&told)) != NULL) {
		struct look *l = CONTAINER_OF(front, struct look, link);
		struct call *c = l->call;

		queue_remove(front);
		free(l);
		if (reply->outcome == PORT_DONE && buf_status(&text) == ST_OK)
			call_end(c, buf_view(&text));
		else
			call_fail(c, RPC_INTERNAL_ERROR, "this node cannot tell now");
	}
	buf_close(&text);
	ask(p);
}

static void begin(struct provider *p, struct call *c)
{
	struct operators *o = CONTAINER_OF(p, struct operators, provider);
	const struct tool *tool = c->offer->work;
	struct page *page = &o->pages[tool - tools];
	struct look *l = calloc(1, sizeof *l);

	if (l == NULL) {
		call_fail(c, RPC_INTERNAL_ERROR, status_text(ST_NOMEM));
		return;
	}
	l->call = c;
	c->work = l;
	queue_push(&page->next, &l->link);
	ask(page);
}

static void cancel(struct provider *p, struct call *c)
{
	struct look *l = c->work;

	(void)p;
	queue_remove(&l->link);
	free(l);
}

enum status operators_open(struct mcp *m, struct operators **ret)
{
	struct operators *o = calloc(1, sizeof *o);
	enum status st = o == NULL ? ST_NOMEM : ST_OK;
	char why[SCHEMA_WHY_MAX];

	if (o == NULL)
		return st;
	o->mcp = m;
	o->provider = (struct provider){.begin = begin, .cancel = cancel};
	for (size_t i = 0; st == ST_OK && i < TOOLS; i++) {
		struct offer_of offer = {.kind = OFFER_TOOL, .provider = &o->provider};

		o->pages[i].operators = o;
		o->pages[i].ask.told = on_page;
		queue_init(&o->pages[i].asked);
		queue_init(&o->pages[i].next);
		/* Discard const; the table is never modified through this pointer. */
		memcpy(&offer.work, &(const struct tool *){&tools[i]}, sizeof offer.work);
		offer.text = json_pack("{s:s, s:s, s:{s:s}, s:{s:b}}", "name", tools[i].name,
		                       "description", tools[i].description, "inputSchema", "type",
		                       "object", "annotations", "readOnlyHint", true);
		st = offer.text == NULL ? ST_NOMEM : catalog_add(m->config.catalog, &offer, why);
		json_decref(offer.text);
	}
	if (st == ST_OK)
		*ret = o;
	else
		free(o);
	return st;
}
