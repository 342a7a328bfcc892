#include "sim/workloads/mcp_client.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/check.h"
#include "sim/checkers/internal.h"
#include "sim/environment/member.h"

enum {
	FIRST_MIN_US = 500000, /* early enough to overlap with cluster bootstrap */
	FIRST_MAX_US = 3000000,
	AGAIN_US = 300000, /* delay before retrying a failed initialize */
	BACK_US = 1000000, /* time for nodes to reconnect after a partition */
	CALLS_MAX = 40,    /* tool calls per session */
	LOOKS = 4,         /* pings sent to a deleted session */
	BODY_MAX = 1024,
};

void caller_wait(struct caller *c, unsigned part, int64_t us)
{
	struct world *w = c->world;

	world_at(w, w->now_us + us, EVENT_CALLER, c->at * (uint64_t)CALLER_PARTS + part,
	         ++c->timers[part]);
}

static void wait(struct caller *c, int64_t us)
{
	caller_wait(c, CALLER_SELF, us);
}

void caller_read_event(const struct wire_part *p, struct event_words *ret)
{
	const char *line = p->bytes;

	*ret = (struct event_words){.retry_ms = -1};
	while (line != NULL && *line != '\0') {
		const char *end = strchr(line, '\n');

		if (strncmp(line, "id: ", 4) == 0)
			(void)snprintf(ret->id, sizeof ret->id, "%.*s",
			               (int)strcspn(line + 4, "\n"), line + 4);
		else if (strncmp(line, "retry: ", 7) == 0)
			ret->retry_ms = strtoll(line + 7, NULL, 10);
		else if (strncmp(line, "data: ", 6) == 0 && line[6] != '\n')
			ret->data = line + 6; /* JSON, followed only by whitespace */
		line = end == NULL ? NULL : end + 1;
	}
}

/* --- Sessions -------------------------------------------------------------------------------- */

static void begin_calls(struct caller *c)
{
	struct prng *random = &c->world->callers->random;

	c->ending = false;
	c->calls_left = (unsigned)prng_range(random, 1, CALLS_MAX);
	/* A new client object may reuse an existing session and restart its request IDs. */
	if (prng_next(random) & 1)
		c->next_id = 0;
	for (unsigned i = 0; i < CALLER_CALLS; i++) {
		c->calls[i].ended = false; /* do not repeat a call from the previous session */
		tool_call_wait(&c->calls[i], prng_range(random, 0, AGAIN_US));
	}
	wait(c, AGAIN_US);
}

static void say_hello(struct caller *c)
{
	struct buf body;

	buf_init(&body, BODY_MAX);
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"initialize\",\"params\":"
	           "{\"protocolVersion\":\"%s\",\"capabilities\":{\"elicitation\":{}}}}",
	           c->next_id++, mcp_version_name(c->version));
	wire_ask(&c->wire, &(struct wire_words){.verb = VERB_POST, .body = buf_text(&body)});
	buf_close(&body);
}

static void say(struct caller *c, enum http_verb verb, const char *body)
{
	wire_ask(&c->wire, &(struct wire_words){.verb = verb,
	                                        .version = mcp_version_name(c->version),
	                                        .session = c->session,
	                                        .body = body});
}

static void look(struct caller *c)
{
	say(c, VERB_POST, "{\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"ping\"}");
}

static void take_hello(struct caller *c, const struct wire_part *p)
{
	if (p->news != WIRE_ANSWER || p->code != 200 || p->session[0] == '\0') {
		wait(c, AGAIN_US);
		return;
	}
	(void)snprintf(c->session, sizeof c->session, "%s", p->session);
	world_tell(c->world, NULL, "session", "c%u: %s", c->at + 1, c->session);
	begin_calls(c);
	if (mcp_resumes(c->version))
		feed_begin(&c->feed);
}

/* Handle the response to a ping on a deleted session, which no node may accept. */
static void take_look(struct caller *c, const struct wire_part *p)
{
	if (p->news == WIRE_ANSWER && p->code == 200)
		world_fail(c->world, CHECK_CALL_SESSION, "session %s was deleted, and goes on",
		           c->session);
	if (--c->looks == 0)
		c->session[0] = '\0';
	wait(c, 0);
}

static void take_deleted(struct caller *c, const struct wire_part *p)
{
	if (p->news == WIRE_ANSWER && p->code == 404 && c->wire.tries == 1)
		world_fail(c->world, CHECK_CALL_SESSION, "session %s lives, and is unknown",
		           c->session);
	world_tell(c->world, NULL, "session", "c%u: %s ends: %u", c->at + 1, c->session, p->code);
	if (p->news == WIRE_ANSWER && p->code == 202)
		c->looks = LOOKS;
	else
		c->session[0] = '\0'; /* abandon the session, which may still exist */
	wait(c, 0);
}

static void on_told(struct wire *wire, const struct wire_part *p)
{
	struct caller *c = CONTAINER_OF(wire, struct caller, wire);

	if (p->news == WIRE_BEGIN || p->news == WIRE_EVENT)
		world_fail(c->world, CHECK_CALL_STREAM, "what has one answer becomes a stream");
	else if (c->looks > 0)
		take_look(c, p);
	else if (c->ending)
		take_deleted(c, p);
	else
		take_hello(c, p);
}

static bool is_busy(const struct caller *c)
{
	for (unsigned i = 0; i < CALLER_CALLS; i++) {
		if (c->calls[i].state != CALL_RESTS)
			return true;
	}
	return false;
}

static void act(struct caller *c)
{
	if (!wire_is_free(&c->wire))
		return;
	if (c->looks > 0) {
		look(c);
	} else if (c->version == MCP_2026_07_28) {
		if (c->calls_left == 0)
			begin_calls(c);
	} else if (c->session[0] == '\0') {
		c->ending = false;
		say_hello(c);
	} else if (c->calls_left > 0 || is_busy(c)) {
		wait(c, AGAIN_US);
	} else {
		c->ending = true;
		feed_end(&c->feed);
		say(c, VERB_DELETE, NULL);
	}
}

/* --- Client set ------------------------------------------------------------------------------ */

void callers_act(struct world *w, uint64_t who, uint64_t timer)
{
	struct caller *c = &w->callers->list[who / CALLER_PARTS];
	const uint64_t part = who % CALLER_PARTS;

	if (timer != c->timers[part])
		return;
	switch (part) {
	case CALLER_SELF:
		act(c);
		break;
	case CALLER_READS:
		feed_read(&c->feed);
		break;
	case CALLER_WRITES:
		feed_write(&c->feed);
		break;
	default:
		tool_call_act(&c->calls[part]);
	}
}

static bool all_serve(const struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (w->nodes[i].state != PROCESS_UP ||
		    core_state(w->nodes[i].core) != CLUSTER_SERVING)
			return false;
	}
	return true;
}

/* Return true if a quorum of nodes has been in the majority partition for at least RECONNECT_US. A
 * node that has just returned needs that time to reconnect. */
static bool is_settled(struct world *w)
{
	struct electorate e;
	unsigned settled = 0;

	member_electorate(w, &e);
	for (unsigned i = 0; i < w->n; i++) {
		if ((w->checks->clique >> i & 1) == 0)
			w->callers->apart_us[i] = w->now_us;
		settled += w->callers->apart_us[i] + BACK_US < w->now_us;
	}
	return settled >= e.needed;
}

void callers_watch(struct world *w)
{
	const bool electable = live_electable(w);
	const bool settled = is_settled(w);

	if (!all_serve(w))
		w->callers->unserved_us = w->now_us;
	if (!electable || !settled || !wires_reach(w, w->checks->clique))
		w->callers->outage_us = w->now_us;
}

void callers_tick(struct world *w)
{
	struct callers *all = w->callers;

	callers_watch(w);
	for (unsigned i = 0; i < all->n; i++) {
		for (unsigned k = 0; k < CALLER_CALLS; k++)
			tool_call_tick(&all->list[i].calls[k]);
	}
}

void callers_start(struct world *w)
{
	for (unsigned i = 0; i < w->callers->n; i++)
		wait(&w->callers->list[i],
		     prng_range(&w->callers->random, FIRST_MIN_US, FIRST_MAX_US));
}

/* Choose a random protocol version, favoring 2025-11-25 because its clients resume streams. */
static enum mcp_version choose_version(struct prng *random)
{
	static const enum mcp_version versions[] = {MCP_2025_11_25, MCP_2025_11_25, MCP_2025_11_25,
	                                            MCP_2025_06_18, MCP_2026_07_28, MCP_2026_07_28};

	return versions[prng_next(random) % (sizeof versions / sizeof versions[0])];
}

void callers_check(struct world *w)
{
	for (unsigned i = 0; i < w->callers->n; i++)
		feed_check(&w->callers->list[i].feed);
}

struct callers *callers_new(struct world *w)
{
	struct callers *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_stream(w->plan.seed, 34);
	all->n = w->plan.mcp ? (unsigned)prng_range(&all->random, 2, CALLERS_MAX) : 0;
	for (unsigned i = 0; i < all->n; i++) {
		struct caller *c = &all->list[i];

		c->at = i;
		c->world = w;
		c->version = choose_version(&all->random);
		c->balancer = (enum balancer)(prng_next(&all->random) % BALANCERS);
		c->wire = (struct wire){.told = on_told, .world = w, .balancer = c->balancer};
		feed_init(&c->feed, c);
		for (unsigned k = 0; k < CALLER_CALLS; k++)
			tool_call_init(&c->calls[k], c);
	}
	return all;
}

void callers_free(struct callers *all)
{
	for (unsigned i = 0; i < all->n; i++) {
		wire_close(&all->list[i].wire);
		feed_end(&all->list[i].feed);
		for (unsigned k = 0; k < CALLER_CALLS; k++)
			tool_call_close(&all->list[i].calls[k]);
	}
	free(all);
}
