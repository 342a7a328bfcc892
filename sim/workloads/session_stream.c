/* Workload for the standalone GET stream of an MCP session. A writer appends events through random
 * nodes, and the client reads them as the official SDK does. It must receive each event exactly
 * once and in order. */
#include <inttypes.h>
#include <string.h>

#include "replica/state.h"
#include "sim/checkers/check.h"
#include "sim/environment/process.h"
#include "sim/workloads/mcp_client.h"
#include "store/result.h"

enum {
	STREAM = 1, /* must match MCP_FEED in gateway/internal.h */
	RETRY_US = 1000000,
	WRITE_MAX_US = 1500000, /* maximum delay between two events */
	AGAIN_US = 20000,       /* delay before retrying an append with an unknown outcome */
	REFUSED_MAX = 2,
	HEARD_US = 3000000, /* a connected client must get an event within this time */
};

/* --- Writing --------------------------------------------------------------------------------- */

static void on_written(struct state_call *call, enum status st, const struct store_answer *answer)
{
	struct feed *f = CONTAINER_OF(call, struct feed, call);
	struct world *w = f->caller->world;

	f->writes = false;
	if (f->stale) {
		f->stale = false;
		caller_wait(f->caller, CALLER_WRITES, AGAIN_US);
		return;
	}
	if (st == ST_OK && answer->result == RESULT_OK) {
		f->written++;
		f->written_us = w->now_us;
	}
	if (st != ST_OK || answer->result == RESULT_OK)
		caller_wait(f->caller, CALLER_WRITES,
		            st == ST_OK ? prng_range(&w->callers->random, 0, WRITE_MAX_US)
		                        : AGAIN_US);
}

/* The event number serves as the request ID, so that retries are deduplicated. */
void feed_write(struct feed *f)
{
	const struct caller *c = f->caller;
	struct world *w = c->world;
	struct node *n = &w->nodes[prng_next(&w->callers->random) % w->n];
	char text[96];
	int len;

	if (f->writes || c->session[0] == '\0' || f->over)
		return;
	if (n->state != PROCESS_UP || n->paused || n->stranger || process_away(n)) {
		caller_wait(f->caller, CALLER_WRITES, AGAIN_US);
		return;
	}
	memset(&f->call, 0, sizeof f->call);
	if (session_id_parse(c->session, strlen(c->session), &f->call.id) != ST_OK)
		return;
	f->number = f->written + 1;
	f->call.head.request_id = (const uint8_t *)&f->number;
	f->call.head.request_id_len = sizeof f->number;
	f->call.done = on_written;
	f->writes = true;
	len = snprintf(text, sizeof text,
	               "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/news\",\"params\":"
	               "{\"number\":%" PRIu64 "}}",
	               f->number);
	state_append(n->clients, &f->call, STREAM, 0,
	             (struct bytes_view){(const uint8_t *)text, (size_t)len});
	process_wake(n);
}

/* --- Reading --------------------------------------------------------------------------------- */

static void take_news(struct feed *f, const char *text)
{
	json_t *message = json_loads(text, 0, NULL);
	const json_t *params = json_object_get(message, "params");
	const uint64_t number = (uint64_t)json_integer_value(json_object_get(params, "number"));

	if (number != f->heard + 1)
		world_fail(f->caller->world, CHECK_CALL_STREAM,
		           "the client of session %s hears event %" PRIu64 " behind event %" PRIu64,
		           f->caller->session, number, f->heard);
	f->heard = number;
	json_decref(message);
}

static void take_stop(struct feed *f, const struct wire_part *p)
{
	struct world *w = f->caller->world;

	if (p->news == WIRE_ANSWER && p->code == 404 && !f->caller->ending)
		world_fail(w, CHECK_CALL_SESSION, "session %s lives, and its stream is unknown",
		           f->caller->session);
	f->refused = f->streams ? 0 : f->refused + 1;
	/* The client does not retry if its initial GET is rejected. */
	if (f->last[0] == '\0' || f->refused == REFUSED_MAX)
		return;
	caller_wait(f->caller, CALLER_READS, f->retry_us);
}

static void on_told(struct wire *wire, const struct wire_part *p)
{
	struct feed *f = CONTAINER_OF(wire, struct feed, wire);
	struct event_words words;

	if (p->news == WIRE_BEGIN) {
		f->streams = true;
	} else if (p->news == WIRE_EVENT) {
		caller_read_event(p, &words);
		if (words.id[0] != '\0')
			memcpy(f->last, words.id, sizeof f->last);
		if (words.retry_ms >= 0)
			f->retry_us = words.retry_ms * 1000;
		if (words.data != NULL)
			take_news(f, words.data);
	} else {
		take_stop(f, p);
	}
}

void feed_read(struct feed *f)
{
	const struct caller *c = f->caller;

	if (f->over || !wire_is_free(&f->wire))
		return;
	f->streams = false;
	wire_ask(&f->wire, &(struct wire_words){.verb = VERB_GET,
	                                        .version = mcp_version_name(c->version),
	                                        .session = c->session,
	                                        .last_event = f->last[0] == '\0' ? NULL : f->last});
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void feed_begin(struct feed *f)
{
	f->over = false;
	f->written = f->heard = 0;
	f->refused = 0;
	f->last[0] = '\0';
	f->retry_us = RETRY_US;
	feed_read(f);
	feed_write(f);
}

void feed_end(struct feed *f)
{
	f->over = true;
	f->stale = f->writes;
	wire_close(&f->wire);
}

void feed_check(const struct feed *f)
{
	struct world *w = f->caller->world;

	if (f->streams && wire_served_by(&f->wire) != NULL && f->heard < f->written &&
	    w->now_us - f->written_us > HEARD_US)
		world_fail(w, CHECK_CALL_STREAM,
		           "the client of session %s waits for event %" PRIu64 " at %s",
		           f->caller->session, f->written, wire_served_by(&f->wire)->name);
}

void feed_init(struct feed *f, struct caller *c)
{
	f->caller = c;
	f->over = true;
	f->wire = (struct wire){.told = on_told, .world = c->world, .balancer = c->balancer};
}
