/* Replicates each upstream's catalog to all nodes, as the latest event of a stream in the
 * upstream's internal session. A restarted node can thus list an upstream's tools before its
 * process runs, and every node knows the tools of an upstream that has a single cluster-wide
 * instance.
 *
 * This file also keeps such an instance running: if its owner fails, another node restarts it. */
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"
#include "upstream/upstream.h"

/* Interval between reads that keep an upstream's session from expiring
 * (INTERNAL_SESSION_TTL_MS). */
enum { USE_US = 600000000 };

struct offers {
	struct queue link;
	struct mcp *mcp;
	struct provider *provider;
	struct session_id session;
	struct frontend_ask read;    /* checks whether a catalog has been published */
	int64_t read_us;             /* time of the last such read, or 0 */
	struct frontend_ask follow;  /* waits for catalog updates */
	struct frontend_place place; /* position in the catalog stream */
	struct placing placing;      /* finds the cluster-wide instance; sets cursor.owner */
};

static struct offers *get(struct mcp *m, struct provider *p, const char *name)
{
	struct offers *o;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &m->offers) {
		o = CONTAINER_OF(pos, struct offers, link);
		if (o->provider == p)
			return o;
	}
	o = calloc(1, sizeof *o);
	if (o == NULL)
		return NULL;
	o->mcp = m;
	o->provider = p;
	o->session = placement_common_seat(m, name);
	queue_push(&m->offers, &o->link);
	return o;
}

static bool is_common(const struct offers *o)
{
	return o->provider->memory != NULL && o->provider->memory->common;
}

static void find(struct offers *o, uint64_t lost);
static void follow(struct offers *o);

static void learn(struct offers *o, const struct port_reply *reply)
{
	struct cursor events = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;

	while (port_next_event(&events, &o->place.after, &event)) {
		json_t *lists = json_loadb((const char *)event.at, event.len, JSON_ALLOW_NUL, NULL);

		servers_learn(o->provider, lists);
		json_decref(lists);
	}
}

/* Handle a read of the catalog stream. catalog_sync_poll() retries failed reads on a later tick. */
static void on_followed(struct frontend_ask *a, const struct port_reply *reply)
{
	struct offers *o = CONTAINER_OF(a, struct offers, follow);

	if (reply->outcome == PORT_EVENTS)
		learn(o, reply);
	else if (reply->outcome == PORT_GONE)
		o->place.after = reply->first - 1;
	if (reply->outcome == PORT_EVENTS || reply->outcome == PORT_GONE)
		follow(o);
	else if (reply->outcome == PORT_LOST)
		find(o, o->place.owner);
}

static void follow(struct offers *o)
{
	o->place.session = o->session;
	o->place.stream = MCP_OFFERS;
	o->place.awaits = true;
	o->place.patient =
	    true; /* tolerate a stalled owner; see call/journal_read.c */
	o->follow.told = on_followed;
	frontend_follow(o->mcp->frontend, &o->follow, &o->place);
}

static void on_placed(struct placing *p, uint64_t process, enum status why)
{
	struct offers *o = CONTAINER_OF(p, struct offers, placing);

	(void)why;
	o->place.owner = process;
	if (process != 0 && process != o->mcp->process)
		follow(o);
}

static void find(struct offers *o, uint64_t lost)
{
	const struct placement_of of = {.provider = o->provider};

	o->placing.told = on_placed;
	placement_find(o->mcp, &of, lost, &o->placing);
}

static void on_read(struct frontend_ask *a, const struct port_reply *reply)
{
	struct offers *o = CONTAINER_OF(a, struct offers, read);
	struct port_session session;
	struct port_stream stream;
	bool there = false;

	o->mcp->refuses = reply->outcome == PORT_REFUSED;
	if (reply->outcome == PORT_REFUSED) {
		o->read_us = 0;
		return;
	}
	if (reply->outcome == PORT_DONE && port_session(reply, &session) == ST_OK) {
		while (port_next_stream(&session, &stream))
			there = there || stream.id == MCP_OFFERS;
	}
	if (!there)
		servers_learn(o->provider, NULL);
	if (o->follow.ticket == 0 && !is_common(o))
		follow(o);
}

void offers_settle(struct mcp *m, struct provider *p, const char *name, bool here)
{
	const int64_t now_us = frontend_now_us(m->frontend);
	struct offers *o = get(m, p, name);

	if (o == NULL)
		return;
	if (o->read.ticket == 0 && (o->read_us == 0 || now_us - o->read_us >= USE_US)) {
		o->read_us = now_us;
		o->read.told = on_read;
		frontend_session(m->frontend, &o->read, &o->session, MCP_KEYS, 1);
	}
	if (is_common(o) && !here && !placement_is_sought(&o->placing) && o->follow.ticket == 0)
		find(o, 0);
}

/* Publishing */

/* A catalog update being written. The first update also creates the upstream's session. */
struct telling {
	struct append append; /* must be the first member */
	struct state_call making;
};

static void on_made(struct state_call *call, enum status st, const struct store_answer *answer)
{
	struct telling *t = CONTAINER_OF(call, struct telling, making);

	(void)answer;
	if (st == ST_CLOSED)
		append_free(&t->append);
	else
		append_again(&t->append);
}

static void on_told(struct append *a, enum status st, const struct store_answer *answer)
{
	struct telling *t = CONTAINER_OF(a, struct telling, append);

	if (st == ST_OK && answer->result == RESULT_NOT_FOUND) {
		memset(&t->making, 0, sizeof t->making);
		t->making.id = a->place.session;
		t->making.done = on_made;
		mcp_make_session(a->mcp, &t->making, NULL);
	} else if (st != ST_OK && st != ST_CLOSED && st != ST_INVALID) {
		append_again(a);
	} else {
		append_free(a);
	}
}

void offers_tell(struct mcp *m, const char *name, json_t *lists)
{
	struct telling *t = calloc(1, sizeof *t);

	if (t == NULL)
		return;
	t->append.mcp = m;
	t->append.place.session = placement_common_seat(m, name);
	t->append.place.stream = MCP_OFFERS;
	t->append.keep = 1;
	t->append.done = on_told;
	buf_init(&t->append.event, SIZE_MAX);
	rpc_put_value(&t->append.event, lists);
	append_begin(&t->append);
}

void offers_close_all(struct mcp *m)
{
	struct queue *front;

	while ((front = queue_front(&m->offers)) != NULL) {
		struct offers *o = CONTAINER_OF(front, struct offers, link);

		placement_forget(&o->placing);
		queue_remove(front);
		free(o);
	}
}
