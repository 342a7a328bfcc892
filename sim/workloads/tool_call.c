/* Client side of a simulated MCP tool call: request, elicitation, cancellation and stream
 * resumption. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "mcp/jsonrpc.h"
#include "sim/checkers/check.h"
#include "sim/workloads/mcp_client.h"

enum {
	GAP_MAX_US = 400000,   /* maximum delay between two calls */
	RETRY_US = 1000000,    /* reconnect delay if the server specifies none */
	REFUSED_MAX = 2,       /* consecutive failures before the client stops resuming */
	LATE_MIN_US = 1000000, /* minimum time offline, as when a laptop is closed */
	LATE_MAX_US = 6000000, /* maximum time offline */
	LATE_PERCENT = 4,
	CANCEL_PERCENT = 4,
	AGAIN_PERCENT = 10,     /* chance of repeating the previous request verbatim */
	TAKEN_US = 100000,      /* time for the cluster to learn that a call has ended */
	CANCELLED_US = 3000000, /* the connection is closed this long after canceling */
	BODY_MAX = 4096,
};

static struct prng *random_of(const struct tool_call *t)
{
	return &t->caller->world->callers->random;
}

void tool_call_wait(struct tool_call *t, int64_t us)
{
	caller_wait(t->caller, (unsigned)(t - t->caller->calls), us);
}

static void rest(struct tool_call *t)
{
	t->state = CALL_RESTS;
	wire_close(&t->wire);
	wire_close(&t->side);
	tool_call_wait(t, prng_range(random_of(t), 0, GAP_MAX_US));
}

/* --- Completion ------------------------------------------------------------------------------ */

void tool_call_fail(struct tool_call *t, const char *why)
{
	struct world *w = t->caller->world;

	t->failed = why;
	world_note(w, 450, t->number, t->caller->at);
	world_tell(w, NULL, "call-", "c%u: %s %" PRIu64 ", %s, %s: %s", t->caller->at + 1,
	           tools_deed(w, t->number)->tool->name, t->number,
	           mcp_version_name(t->caller->version), balancer_name(t->caller->balancer), why);
	if (!t->cancelled)
		check_call_failed(t, why);
	rest(t);
}

void tool_call_take_end(struct tool_call *t, const json_t *message)
{
	const json_t *result = json_object_get(message, "result");
	const json_t *content = json_array_get(json_object_get(result, "content"), 0);
	const char *text = json_string_value(json_object_get(content, "text"));
	struct world *w = t->caller->world;

	if (result == NULL)
		text = json_string_value(
		    json_object_get(json_object_get(message, "error"), "message"));
	if (t->ended)
		world_fail(w, CHECK_CALL_STREAM, "call %" PRIu64 " is answered twice", t->number);
	t->ended = true;
	t->ended_us = w->now_us;
	world_note(w, 451, t->number, result == NULL);
	world_tell(w, NULL, "call+", "c%u: %s %" PRIu64 ": %s", t->caller->at + 1,
	           tools_deed(w, t->number)->tool->name, t->number, text);
	if (!t->cancelled)
		check_call_ended(t, text == NULL ? "" : text, result == NULL);
}

/* --- Sending --------------------------------------------------------------------------------- */

static void post(struct tool_call *t, struct wire *wire, const struct buf *body)
{
	const struct caller *c = t->caller;

	wire_ask(wire, &(struct wire_words){.verb = VERB_POST,
	                                    .version = mcp_version_name(c->version),
	                                    .session = c->session,
	                                    .body = (const char *)body->base});
}

static void begin(struct tool_call *t)
{
	struct world *w = t->caller->world;
	const struct tool *tool;
	struct buf body;

	buf_init(&body, BODY_MAX);
	tool = tools_deed(w, t->number)->tool;
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"tools/call\",\"params\":"
	           "{\"name\":\"%s\",\"arguments\":{\"call\":%" PRIu64 "}",
	           t->id, tool->name, t->number);
	if (world_chance(random_of(t), 70))
		buf_printf(&body, ",\"_meta\":{\"progressToken\":%" PRIu64 "}", t->id);
	buf_printf(&body, "}}");
	(void)buf_text(&body);
	post(t, &t->wire, &body);
	buf_close(&body);
}

static void cancel(struct tool_call *t)
{
	struct buf body;

	t->cancelled = true;
	t->caller->world->stats.calls[SIM_CALL_CANCELLED]++;
	world_tell(t->caller->world, NULL, "cancel", "c%u: %" PRIu64, t->caller->at + 1, t->number);
	buf_init(&body, BODY_MAX);
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/cancelled\",\"params\":"
	           "{\"requestId\":%" PRIu64 "}}",
	           t->id);
	(void)buf_text(&body);
	wire_close(&t->side);
	post(t, &t->side, &body);
	buf_close(&body);
	tool_call_wait(t, CANCELLED_US);
}

/* Return true if `params` is the call's next elicitation. A sessionless client may also receive the
 * previous one again, until its response has been recorded. */
static bool is_next_question(const struct tool_call *t, const json_t *params)
{
	const json_int_t n = json_integer_value(json_object_get(params, "question"));

	return json_integer_value(json_object_get(params, "call")) == (json_int_t)t->number &&
	       (n == t->asked + 1 ||
	        (n > 0 && n == t->asked && t->caller->version == MCP_2026_07_28));
}

uint64_t tool_call_answer(struct tool_call *t, const json_t *question)
{
	const json_t *params = json_object_get(question, "params");

	if (!is_next_question(t, params))
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "the client of call %" PRIu64
		           " was asked %u times, and now question %" PRIu64 " of call %" PRIu64,
		           t->number, t->asked,
		           (uint64_t)json_integer_value(json_object_get(params, "question")),
		           (uint64_t)json_integer_value(json_object_get(params, "call")));
	t->asked = (unsigned)json_integer_value(json_object_get(params, "question"));
	t->caller->world->stats.calls[SIM_CALL_ASKED]++;
	t->variant = (unsigned)json_integer_value(json_object_get(params, "variant"));
	return tools_answer(t->number, t->asked, t->variant);
}

static void answer(struct tool_call *t, const json_t *question)
{
	const char *id = json_string_value(json_object_get(question, "id"));
	const uint64_t value = tool_call_answer(t, question);
	struct buf body;

	buf_init(&body, BODY_MAX);
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"id\":\"%s\",\"result\":"
	           "{\"action\":\"accept\",\"content\":{\"value\":%" PRIu64 "}}}",
	           id, value);
	(void)buf_text(&body);
	wire_close(&t->side);
	post(t, &t->side, &body);
	buf_close(&body);
}

static void on_side(struct wire *wire, const struct wire_part *p)
{
	struct tool_call *t = CONTAINER_OF(wire, struct tool_call, side);

	if (p->news == WIRE_ANSWER && p->code == 202)
		return;
	world_tell(wire->world, NULL, "call-", "c%u: message for call %" PRIu64 ": HTTP %u %s",
	           t->caller->at + 1, t->number, p->code, p->bytes);
	t->silenced = true; /* the client does not retry the POST */
	if (p->code == 404)
		tool_call_fail(t, "its session is unknown");
	else if (!t->cancelled)
		tool_call_fail(t, "what its client said was refused");
}

/* --- Receiving ------------------------------------------------------------------------------- */

static void take_progress(struct tool_call *t, const json_t *params)
{
	const double progress = json_number_value(json_object_get(params, "progress"));
	const json_t *token = json_object_get(params, "progressToken");

	if (json_integer_value(token) != (json_int_t)t->id || t->ended)
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "the client of call %" PRIu64 " is told how far another one is",
		           t->number);
	if (progress <= t->progress)
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "call %" PRIu64 " was at %g, and is at %g", t->number, t->progress,
		           progress);
	t->progress = progress;
}

static void take_message(struct tool_call *t, const char *text)
{
	json_t *message = json_loads(text, 0, NULL);
	const json_t *id = json_object_get(message, "id");
	const char *method = json_string_value(json_object_get(message, "method"));

	if (message == NULL)
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "the client of call %" PRIu64 " is told what is no JSON", t->number);
	else if (method != NULL && id != NULL)
		answer(t, message);
	else if (method != NULL)
		take_progress(t, json_object_get(message, "params"));
	else if (json_integer_value(id) != (json_int_t)t->id)
		world_fail(t->caller->world, CHECK_CALL_STREAM,
		           "the client of call %" PRIu64 " gets the answer to another one",
		           t->number);
	else if (t->caller->version == MCP_2026_07_28)
		modern_take(t, message);
	else
		tool_call_take_end(t, message);
	json_decref(message);
}

static void take_event(struct tool_call *t, const struct wire_part *p)
{
	struct event_words words;

	caller_read_event(p, &words);
	if (words.id[0] != '\0')
		memcpy(t->last, words.id, sizeof t->last);
	if (words.retry_ms >= 0)
		t->retry_us = words.retry_ms * 1000;
	if (words.data != NULL)
		take_message(t, words.data);
}

/* --- Resumption ------------------------------------------------------------------------------ */

static void return_in(struct tool_call *t, int64_t us)
{
	t->state = CALL_RETURNS;
	tool_call_wait(t, us);
}

static void ask_for_rest(struct tool_call *t)
{
	const struct caller *c = t->caller;

	c->world->stats.calls[SIM_CALL_RESUMED]++;
	t->state = CALL_ASKS;
	t->returns = true;
	t->streams = false;
	wire_ask(&t->wire, &(struct wire_words){.verb = VERB_GET,
	                                        .version = mcp_version_name(c->version),
	                                        .session = c->session,
	                                        .last_event = t->last});
}

/* Handle the end of the call's connection. If the response is still outstanding, schedule
 * resumption if possible, or fail the call. */
static void take_stop(struct tool_call *t, bool broken)
{
	if (t->ended || t->cancelled) {
		rest(t);
	} else if (t->caller->version == MCP_2026_07_28) {
		modern_stop(t, 0);
	} else if (!t->streams && !t->returns) {
		tool_call_fail(t, "its connection ended before the answer");
	} else if (!mcp_resumes(t->caller->version) || t->last[0] == '\0') {
		tool_call_fail(t, broken ? "its stream broke" : "its stream ended");
	} else if (t->streams) {
		t->refused = 0;
		return_in(t, t->retry_us);
	} else if (++t->refused == REFUSED_MAX) {
		tool_call_fail(t, "the rest of its answer was refused");
	} else {
		return_in(t, t->retry_us * 3 / 2);
	}
}

static void take_answer(struct tool_call *t, const struct wire_part *p)
{
	if (t->caller->version == MCP_2026_07_28 && p->code != 200) {
		modern_stop(t, p->code);
	} else if (p->code == 404) {
		tool_call_fail(t, "its session is unknown");
	} else if (t->returns && p->code == 405) {
		tool_call_fail(t, "the rest of its answer is gone");
	} else if (t->returns) {
		take_stop(t, true);
	} else if (p->code == 200) {
		take_message(t, p->bytes);
		if (t->state == CALL_ASKS)
			rest(t);
	} else {
		tool_call_fail(t, p->code == 202 ? "there is no answer" : "it was refused");
	}
}

static void on_told(struct wire *wire, const struct wire_part *p)
{
	struct tool_call *t = CONTAINER_OF(wire, struct tool_call, wire);

	if (p->news == WIRE_ANSWER)
		take_answer(t, p);
	else if (p->news == WIRE_BEGIN)
		t->streams = true;
	else if (p->news == WIRE_EVENT)
		take_event(t, p);
	else
		take_stop(t, p->news == WIRE_BROKEN);
}

/* --- Timers ---------------------------------------------------------------------------------- */

/* Randomly decide whether to repeat the previous request verbatim. A client that restarts its
 * request IDs can do this, and the gateway must treat it as a new call. */
static bool is_said_again(const struct tool_call *t)
{
	const struct caller *c = t->caller;

	if (!t->ended || t->cancelled || c->version == MCP_2026_07_28 ||
	    c->world->now_us - t->ended_us < TAKEN_US || !world_chance(random_of(t), AGAIN_PERCENT))
		return false;
	for (unsigned i = 0; i < CALLER_CALLS; i++) {
		if (&c->calls[i] != t && c->calls[i].id == t->id)
			return false;
	}
	return true;
}

static void choose(struct tool_call *t)
{
	struct world *w = t->caller->world;
	const unsigned n = tools_enabled(w);

	if (is_said_again(t)) {
		tools_call_again(w, t->number);
		return;
	}
	t->number = tools_new_call(w, &tools_all[prng_next(random_of(t)) % n]);
	t->id = t->caller->next_id++;
}

static void start(struct tool_call *t)
{
	struct caller *c = t->caller;
	struct world *w = c->world;

	choose(t);
	t->state = CALL_ASKS;
	t->begun_us = t->patient_us = w->now_us;
	t->memory = c->memory;
	t->returns = t->streams = t->ended = t->is_task = false;
	t->cancelled = t->silenced = t->answers = false;
	t->failed = NULL;
	t->refused = t->asked = 0;
	t->progress = -1;
	t->retry_us = RETRY_US;
	t->last[0] = t->place[0] = '\0';
	world_tell(w, NULL, "call", "c%u: %s %" PRIu64, c->at + 1,
	           tools_deed(w, t->number)->tool->name, t->number);
	c->calls_left--;
	if (c->version == MCP_2026_07_28)
		modern_call(t);
	else
		begin(t);
	if (!wire_is_free(&t->wire) && world_chance(random_of(t), CANCEL_PERCENT + LATE_PERCENT))
		tool_call_wait(t, prng_range(random_of(t), 0, GAP_MAX_US));
}

/* Interrupt an active call: the user either cancels it or goes offline for a while. */
static void disturb(struct tool_call *t)
{
	const int64_t away_us = prng_range(random_of(t), LATE_MIN_US, LATE_MAX_US);

	if (t->cancelled) {
		rest(t);
	} else if (t->ended) {
		return;
	} else if (t->caller->version == MCP_2026_07_28) {
		t->caller->world->stats.calls[SIM_CALL_CANCELLED]++;
		world_tell(t->caller->world, NULL, "cancel", "c%u: %" PRIu64 ", by leaving",
		           t->caller->at + 1, t->number);
		rest(t);
	} else if (t->streams && t->last[0] != '\0' && prng_next(random_of(t)) & 1) {
		wire_close(&t->wire);
		t->patient_us += away_us;
		t->refused = 0;
		return_in(t, away_us);
	} else {
		cancel(t);
	}
}

void tool_call_act(struct tool_call *t)
{
	const struct caller *c = t->caller;

	if (t->state == CALL_ASKS)
		disturb(t);
	else if (t->state == CALL_RETURNS && c->version == MCP_2026_07_28)
		modern_return(t);
	else if (t->state == CALL_RETURNS)
		ask_for_rest(t);
	else if (!c->ending && c->calls_left > 0)
		start(t);
}

void tool_call_tick(struct tool_call *t)
{
	if (t->state != CALL_RESTS && t->caller->world->now_us - t->patient_us > CALLER_PATIENCE_US)
		tool_call_fail(t, "its time is over");
	else if (t->state == CALL_ASKS && !t->ended && !t->cancelled)
		check_call_waits(t);
}

void tool_call_init(struct tool_call *t, struct caller *c)
{
	t->caller = c;
	t->wire = (struct wire){.told = on_told, .world = c->world, .balancer = c->balancer};
	t->side = (struct wire){.told = on_side, .world = c->world, .balancer = c->balancer};
}

void tool_call_close(struct tool_call *t)
{
	wire_close(&t->wire);
	wire_close(&t->side);
}
