/* Tools, resources and prompts provided by Erlang nodes.
 *
 * Each Erlang node's registrations are replicated (api/erlang_registry.h) in a session that expires
 * when idle. Every cluster node reads them from there, keeps its own link to each Erlang node, and
 * refreshes the session while the Erlang node responds. The tools are therefore the same on all
 * nodes, survive the failure of the node that they were registered with, and expire when no node
 * can reach the Erlang node. A node that has seen it alive and then learns from its host that it
 * has exited deletes the session immediately. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "frontend/probes.h"
#include "gateway/internal.h"
#include "provider/erlang.h"
#include "replica/changes.h"

enum {
	/* Interval between probes of each Erlang node, and between registry reloads. */
	LOOK_US = 3000000,
	/* Delay before confirming that an Erlang node has exited. A restarted EPMD lists no nodes
	 * for about a second. */
	AGAIN_US = 1500000,
};

struct beams {
	struct mcp *mcp;
	struct erlang *erlang;
	struct frontend_ask page; /* reads the replicated registrations */
	bool again;               /* the last query failed or may be out of date */
	json_t *told;             /* result of the last query; owned */
	int64_t asked_us;
	struct queue lives;
};

/* One incarnation of a registered Erlang node, from startup to exit. */
struct life {
	struct queue link;
	struct beams *beams;
	struct session_id session;
	json_t *about; /* object with "node" and "creation"; owned */
	bool looking;  /* a liveness probe is in flight */
	bool seen;     /* a probe from this node has succeeded */
	bool ended;    /* a probe has reported an exit since the last success */
	bool over;     /* no longer registered; freed when the probe completes */
	int64_t looked_us;
	struct frontend_ask use;
};

/* --- Liveness probes ------------------------------------------------------------------------- */

static void life_free(struct life *l)
{
	frontend_forget(l->beams->mcp->frontend, &l->use);
	queue_remove(&l->link);
	json_decref(l->about);
	free(l);
}

static void on_used(struct frontend_ask *a, const struct port_reply *reply)
{
	if (reply->outcome == PORT_NO_SESSION)
		CONTAINER_OF(a, struct life, use)->beams->again = true;
}

struct ending {
	struct state_call call;
	struct mcp *mcp;
};

static void on_deleted(struct state_call *call, enum status st, const struct store_answer *answer)
{
	static const char text[] = "{\"erlang\":true}";
	struct ending *e = CONTAINER_OF(call, struct ending, call);

	if (st == ST_OK && answer->result == RESULT_OK)
		changes_tell(frontend_state(e->mcp->frontend),
		             (struct bytes_view){(const uint8_t *)text, sizeof text - 1});
	free(e);
}

static void life_end(const struct life *l)
{
	struct ending *e = calloc(1, sizeof *e);

	if (e == NULL)
		return; /* the session will expire instead */
	e->mcp = l->beams->mcp;
	e->call.id = l->session;
	e->call.done = on_deleted;
	state_delete(frontend_state(e->mcp->frontend), &e->call);
}

static void on_looked(void *arg, enum erlang_life life)
{
	struct life *l = arg;

	l->looking = false;
	if (l->over) {
		life_free(l);
	} else if (life == ERLANG_LIVES) {
		l->seen = true;
		l->ended = false;
		l->use.told = on_used;
		if (l->use.ticket == 0)
			frontend_session(l->beams->mcp->frontend, &l->use, &l->session, MCP_KEYS,
			                 0);
	} else if (life == ERLANG_ENDED && l->seen && l->ended) {
		life_end(l);
	} else if (life == ERLANG_ENDED) {
		l->ended = true;
		l->looked_us += AGAIN_US - LOOK_US;
	}
}

static void look(struct life *l, int64_t now_us)
{
	l->looked_us = now_us;
	l->looking = true;
	erlang_look(l->beams->erlang, json_string_value(json_object_get(l->about, "node")),
	            (uint32_t)json_integer_value(json_object_get(l->about, "creation")), on_looked,
	            l);
}

static void on_lost(void *arg, const char *node)
{
	struct beams *b = arg;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->lives) {
		struct life *l = CONTAINER_OF(pos, struct life, link);

		if (strcmp(json_string_value(json_object_get(l->about, "node")), node) == 0)
			l->looked_us = 0;
	}
}

/* --- Registrations --------------------------------------------------------------------------- */

static struct life *find_life(struct beams *b, const struct session_id *session)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &b->lives) {
		struct life *l = CONTAINER_OF(pos, struct life, link);

		if (memcmp(&l->session, session, sizeof *session) == 0)
			return l;
	}
	return NULL;
}

static void take_life(struct beams *b, const struct session_id *session, json_t *about)
{
	struct life *l = find_life(b, session);

	if (l != NULL) {
		l->over = false;
		return;
	}
	if (!json_is_string(json_object_get(about, "node")))
		return;
	l = calloc(1, sizeof *l);
	if (l == NULL)
		return; /* retried on the next reload */
	l->beams = b;
	l->session = *session;
	l->about = json_incref(about);
	queue_push(&b->lives, &l->link);
}

static void take_lives(struct beams *b, json_t *lives)
{
	struct session_id session;
	struct queue *pos;
	struct queue *after;
	const char *id;
	json_t *about;

	QUEUE_EACH (pos, after, &b->lives)
		CONTAINER_OF(pos, struct life, link)->over = true;
	json_object_foreach (lives, id, about) {
		if (session_id_parse(id, strlen(id), &session) == ST_OK)
			take_life(b, &session, about);
	}
	QUEUE_EACH (pos, after, &b->lives) {
		struct life *l = CONTAINER_OF(pos, struct life, link);

		if (l->over && !l->looking)
			life_free(l);
	}
}

/* Replace the Erlang catalog entries of one kind, and notify local clients if they changed. */
static void take_offers(struct beams *b, enum offer_kind kind, json_t *offers)
{
	const char *list = kind == OFFER_TEMPLATE ? "resources" : catalog_kind_name(kind);
	const json_t *before = json_object_get(b->told, catalog_kind_name(kind));
	struct catalog *catalog = b->mcp->config.catalog;
	struct offer_of o = {.kind = kind, .provider = erlang_provider(b->erlang)};
	char why[SCHEMA_WHY_MAX];
	const char *name;
	json_t *change;

	if (json_object_size(before) + json_object_size(offers) == 0 ||
	    json_equal(before, offers) == 1)
		return;
	catalog_remove(catalog, kind, o.provider);
	json_object_foreach (offers, name, o.target) {
		o.text = json_object_get(o.target, "text");
		/* The entry was validated at registration. On a name conflict, the entry from this
		 * node's configuration file wins. */
		(void)!catalog_add(catalog, &o, why);
	}
	change = json_pack("{s:s}", "list", list);
	mcp_tell_clients(b->mcp, change);
	json_decref(change);
}

static void on_page(struct frontend_ask *a, const struct port_reply *reply)
{
	struct beams *b = CONTAINER_OF(a, struct beams, page);
	json_t *page = json_loadb((const char *)reply->bytes, reply->len, JSON_ALLOW_NUL, NULL);

	if (reply->outcome != PORT_DONE || page == NULL) {
		b->again = true;
		return;
	}
	take_lives(b, json_object_get(page, "lives"));
	for (unsigned kind = 0; kind < OFFER_KINDS; kind++)
		take_offers(b, kind, json_object_get(page, catalog_kind_name(kind)));
	json_decref(b->told);
	b->told = page;
}

static void ask(struct beams *b)
{
	b->again = b->page.ticket != 0;
	if (b->again)
		return;
	b->asked_us = frontend_now_us(b->mcp->frontend);
	b->page.told = on_page;
	frontend_page(b->mcp->frontend, &b->page, PROBE_BEAMS);
}

void beams_changed(struct mcp *m)
{
	if (m->beams != NULL)
		ask(m->beams);
}

void beams_tick(struct mcp *m)
{
	const int64_t now_us = frontend_now_us(m->frontend);
	struct beams *b = m->beams;
	struct queue *pos;
	struct queue *after;

	if (b == NULL)
		return;
	QUEUE_EACH (pos, after, &b->lives) {
		struct life *l = CONTAINER_OF(pos, struct life, link);

		if (!l->looking && now_us - l->looked_us >= LOOK_US)
			look(l, now_us);
	}
	/* Reload periodically to drop Erlang nodes whose sessions have expired. */
	if (b->again || (!queue_empty(&b->lives) && now_us - b->asked_us >= LOOK_US))
		ask(b);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

enum status beams_open(struct mcp *m, struct uv_loop_s *loop)
{
	struct erlang_config config = {.node = m->config.node,
	                               .cookie = m->config.secret,
	                               .epmd_port = m->config.epmd_port,
	                               .lost = on_lost};
	struct beams *b;
	enum status st;

	if (m->config.node == NULL)
		return ST_OK;
	b = calloc(1, sizeof *b);
	if (b == NULL)
		return ST_NOMEM;
	b->mcp = m;
	queue_init(&b->lives);
	config.arg = b;
	st = erlang_open(loop, &config, &b->erlang);
	if (st == ST_OK)
		m->beams = b;
	else
		free(b);
	return st;
}

void beams_close(struct mcp *m)
{
	struct beams *b = m->beams;
	struct queue *one;

	if (b == NULL)
		return;
	erlang_close(b->erlang); /* no probes are in flight after this */
	while ((one = queue_front(&b->lives)) != NULL)
		life_free(CONTAINER_OF(one, struct life, link));
	json_decref(b->told);
}

void beams_free(struct mcp *m)
{
	if (m->beams != NULL)
		erlang_free(m->beams->erlang);
	free(m->beams);
}
