#include "sim/workloads/tool.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/catalog.h"
#include "mcp/jsonrpc.h"
#include "sim/checkers/check.h"
#include "sim/environment/process.h"
#include "sim/workloads/tool_state.h"

enum {
	CALLS_MAX = 1 << 15, /* calls per simulation run */
	STEP_MIN_US = 100,
	TOOL_TEXT_MAX = 96,
	VARIANTS = 3, /* few, so that some reruns match the first run */
	FAIL_PERCENT = 50,
	AWAY_US = 5000,       /* polling interval while the node is paused or stalled */
	OUTLIVE_PERCENT = 50, /* chance that a canceled run still takes effect */
};

const struct tool tools_all[] = {
    {"look", true, 1, 8000, 0, NULL, false, false, TOOL_STEADY},
    {"search", true, 5, 400000, 0, NULL, false, false, TOOL_STEADY},
    {"quiz", true, 2, 30000, 2, NULL, false, false, TOOL_STEADY},
    {"report", true, 4, 300000, 0, "optional", true, false, TOOL_STEADY},
    {"write", false, 3, 60000, 0, NULL, false, false, TOOL_STEADY},
    {"order", false, 2, 30000, 1, NULL, false, false, TOOL_STEADY},
    {"move", false, 3, 300000, 1, "optional", false, false, TOOL_STEADY},
    {"recall", true, 3, 60000, 0, NULL, false, true, TOOL_STEADY},
    {"confer", true, 3, 60000, 1, NULL, false, true, TOOL_STEADY},
    {"glance", true, 2, 300, 0, NULL, false, true,
     TOOL_STEADY}, /* this tool and the next finish faster than a store read */
    {"prompt", true, 2, 300, 1, NULL, false, true, TOOL_STEADY},
    {"note", false, 3, 60000, 0, NULL, false, true, TOOL_STEADY},
    {"survey", true, 4, 300000, 2, NULL, false, false, TOOL_VARIES},
    {"review", true, 3, 200000, 1, NULL, false, true, TOOL_VARIES},
    {"audit", true, 3, 300000, 1, "optional", false, false, TOOL_VARIES},
    {"sample", true, 5, 300000, 0, NULL, false, false, TOOL_VARIES},
    {"charge", false, 3, 60000, 0, "optional", false, false, TOOL_FAILS},
    {"submit", false, 3, 60000, 0, NULL, false, true, TOOL_FAILS},
    {.name = NULL},
};

/* One execution of a simulated tool. */
struct work {
	struct queue link;
	uint64_t id;
	struct node *node;
	struct call *call; /* NULL once the call is canceled */
	uint64_t number;   /* call number in the ledger */
	unsigned variant;  /* see tools_expected_input() */
	unsigned steps;    /* total number of steps */
	unsigned done;     /* steps completed */
	unsigned asked;    /* elicitations sent */
	bool waits;        /* the latest elicitation has no response yet */
	bool acted;        /* the side effect has been performed */
	uint64_t memory;   /* tool state in use, or 0 if stateless */
};

struct offered {
	struct provider provider;
	struct node *node;
};

struct tools {
	struct prng random;
	struct queue works;
	uint64_t last;
	struct deed deeds[CALLS_MAX];
	uint64_t n;                          /* number of ledger entries */
	struct offered at[SIM_NODES_MAX][2]; /* per node: stateless, stateful */
};

static unsigned plan_level(const struct tool *tool)
{
	if (tool->behavior != TOOL_STEADY)
		return 3;
	return tool->remembers ? 2 : 1;
}

unsigned tools_enabled(const struct world *w)
{
	unsigned n = 1;

	while (tools_all[n].name != NULL && plan_level(&tools_all[n]) <= w->plan.mcp)
		n++;
	return n;
}

/* --- Ledger ---------------------------------------------------------------------------------- */

uint64_t tools_new_call(struct world *w, const struct tool *tool)
{
	struct tools *t = w->tools;

	assert(t->n < CALLS_MAX);
	t->deeds[t->n++] = (struct deed){.tool = tool, .wanted = 1};
	return t->n;
}

static struct deed *deed_of(const struct world *w, uint64_t call)
{
	assert(call > 0 && call <= w->tools->n);
	return &w->tools->deeds[call - 1];
}

void tools_call_again(struct world *w, uint64_t call)
{
	deed_of(w, call)->wanted++;
}

const struct deed *tools_deed(const struct world *w, uint64_t call)
{
	return deed_of(w, call);
}

/* Return a pseudorandom value that depends only on the call number and `salt`, so that a rerun
 * behaves like the first run. */
static uint64_t chance_of(uint64_t call, uint64_t what)
{
	struct prng p = {call << 8 | what};

	return prng_next(&p);
}

uint64_t tools_answer(uint64_t call, unsigned question, unsigned variant)
{
	return chance_of(call, question) % 1000000 + variant;
}

static void result_text(const struct world *w, uint64_t call, unsigned variant,
                        char ret[TOOL_TEXT_MAX])
{
	const struct tool *tool = deed_of(w, call)->tool;
	int len = snprintf(ret, TOOL_TEXT_MAX, "%s %" PRIu64, tool->name, call);

	for (unsigned i = 1; i <= tool->questions; i++)
		len += snprintf(ret + len, TOOL_TEXT_MAX - (size_t)len, " %" PRIu64,
		                tools_answer(call, i, variant));
	if (tool->behavior == TOOL_VARIES)
		(void)snprintf(ret + len, TOOL_TEXT_MAX - (size_t)len, " variant %u", variant);
}

bool tools_returned(const struct world *w, uint64_t call, const char *text)
{
	char returned[TOOL_TEXT_MAX];

	for (unsigned variant = 0; variant < VARIANTS; variant++) {
		result_text(w, call, variant, returned);
		if (strcmp(text, returned) == 0)
			return (deed_of(w, call)->ended_variants & 1U << variant) != 0;
	}
	return false;
}

static void act(struct world *w, struct work *work)
{
	struct deed *d = deed_of(w, work->number);

	if (d->tool->read_only || work->acted)
		return;
	work->acted = true;
	d->effects++;
	world_tell(w, work->node, "effect", "%s %" PRIu64 "%s", d->tool->name, work->number,
	           work->call == NULL ? ", and nobody waits for it" : "");
	if (d->effects > d->wanted)
		world_fail(w, CHECK_CALL_ONCE,
		           "%s changed the same thing %u times for call %" PRIu64, d->tool->name,
		           d->effects, work->number);
}

/* --- Execution ------------------------------------------------------------------------------- */

static void work_free(struct work *work)
{
	queue_remove(&work->link);
	free(work);
}

static void go_on(struct world *w, const struct work *work)
{
	const struct tool *tool = deed_of(w, work->number)->tool;

	world_at(w, w->now_us + prng_range(&w->tools->random, STEP_MIN_US, tool->step_max_us),
	         EVENT_TOOL, work->id, 0);
}

static void end(struct world *w, struct work *work)
{
	struct call *call = work->call;
	struct deed *d = deed_of(w, work->number);
	char text[TOOL_TEXT_MAX];
	struct buf result;

	if (d->tool->behavior == TOOL_FAILS && world_chance(&w->tools->random, FAIL_PERCENT)) {
		d->failures++;
		work_free(work);
		call_fail(call, RPC_INTERNAL_ERROR, TOOL_FAILURE);
		return;
	}
	result_text(w, work->number, work->variant, text);
	d->ended_variants |= 1U << work->variant;
	if (d->memory < work->memory)
		d->memory = work->memory;
	work_free(work);
	buf_init(&result, 4096);
	buf_printf(&result, "{\"content\":[{\"type\":\"text\",\"text\":\"%s\"}]}", text);
	call_end(call, buf_view(&result));
	buf_close(&result);
}

static void on_answered(struct call *c, json_t *answers)
{
	struct work *work = c->work;
	struct world *w = work->node->world;
	const json_t *content = json_object_get(json_object_get(answers, "question"), "content");
	const json_t *value = json_object_get(content, "value");

	work->waits = false;
	if (json_integer_value(value) ==
	    (json_int_t)tools_answer(work->number, work->asked, work->variant)) {
		go_on(w, work);
		return;
	}
	if (value != NULL)
		world_fail(w, CHECK_CALL_STREAM,
		           "call %" PRIu64 " gets the answer to another question", work->number);
	/* There is no response: the cluster could not store the elicitation, or the client
	 * disconnected. */
	work_free(work);
	call_fail(c, -1, "no answer");
}

static void ask(struct work *work)
{
	json_t *params =
	    json_pack("{s:s, s:I, s:i, s:{s:s, s:{s:{s:s}}}}", "message", "which number?", "call",
	              (json_int_t)work->number, "question", (int)work->asked + 1, "requestedSchema",
	              "type", "object", "properties", "value", "type", "integer");

	if (work->variant != 0)
		(void)json_object_set_new(params, "variant", json_integer(work->variant));
	deed_of(work->node->world, work->number)->asked_variants |= 1U << work->variant;
	work->asked++;
	work->waits = true;
	call_ask(work->call,
	         json_pack("{s:{s:s, s:o}}", "question", "method", "elicitation/create", "params",
	                   params),
	         on_answered);
}

static struct work *find(const struct tools *t, uint64_t id)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &t->works) {
		struct work *work = CONTAINER_OF(pos, struct work, link);

		if (work->id == id)
			return work;
	}
	return NULL;
}

/* Report a completed step to the gateway, then schedule the next step or finish the run. */
static void tell(struct world *w, struct work *work)
{
	const struct tool *tool = deed_of(w, work->number)->tool;
	struct call *call = work->call;

	work->done++;
	if (tool->later && work->done == 1)
		call_later(call);
	if (work->steps > 1)
		call_progress(call, work->done, work->steps, NULL);
	if (work->done < work->steps)
		go_on(w, work);
	else
		end(w, work);
}

void tools_act(struct world *w, uint64_t id)
{
	struct work *work = find(w->tools, id);
	const struct tool *tool;
	struct node *node;

	if (work == NULL)
		return;
	tool = deed_of(w, work->number)->tool;
	node = work->node;
	if (work->asked == tool->questions && (work->call == NULL || work->done + 1 == work->steps))
		act(w, work);
	if (work->call == NULL) {
		work_free(work);
		return;
	}
	if (node->paused || process_away(node)) {
		world_at(w, w->now_us + AWAY_US, EVENT_TOOL, id, 0);
		return;
	}
	if (work->done + 1 == work->steps && work->asked < tool->questions)
		ask(work);
	else
		tell(w, work);
	process_stepped(node);
}

/* --- Provider interface ---------------------------------------------------------------------- */

static void begin(struct provider *p, struct call *c)
{
	struct node *node = CONTAINER_OF(p, struct offered, provider)->node;
	const json_t *arguments = json_object_get(c->params, "arguments");
	struct world *w = node->world;
	struct work *work = calloc(1, sizeof *work);
	struct deed *d;

	assert(work != NULL);
	work->id = ++w->tools->last;
	work->node = node;
	work->call = c;
	work->number = (uint64_t)json_integer_value(json_object_get(arguments, "call"));
	c->work = work;
	queue_push(&w->tools->works, &work->link);
	d = deed_of(w, work->number);
	work->memory = d->tool->remembers ? memory_use(node, &c->owner) : 0;
	if (d->tool->behavior == TOOL_VARIES)
		work->variant = (unsigned)(prng_next(&w->tools->random) % VARIANTS);
	work->steps =
	    1 + (unsigned)((chance_of(work->number, 0) + work->variant) % d->tool->steps_max);
	d->runs++;
	world_note(w, 440, work->number, d->runs);
	world_tell(w, node, "tool", "%s %" PRIu64 " begins", d->tool->name, work->number);
	w->stats.calls[SIM_CALL_AGAIN] += d->runs > d->wanted;
	/* Starting a mutating tool twice violates at-most-once dispatch, even if the first run has
	 * had no effect yet. */
	if (!d->tool->read_only && d->runs > d->wanted)
		world_fail(w, CHECK_CALL_ONCE, "%s begins for the %uth time for call %" PRIu64,
		           d->tool->name, d->runs, work->number);
	go_on(w, work);
}

/* Cancel a run. Cancellation may come too late to prevent its external side effect. */
static void cancel(struct provider *p, struct call *c)
{
	struct work *work = c->work;
	struct world *w = work->node->world;

	(void)p;
	work->call = NULL;
	if (work->waits || !world_chance(&w->tools->random, OUTLIVE_PERCENT))
		work_free(work);
}

static void arrive(struct provider *p, const struct call_owner *c, bool forgot)
{
	memory_arrive(CONTAINER_OF(p, struct offered, provider)->node, c, forgot);
}

static void leave(struct provider *p, const struct call_owner *c)
{
	memory_leave(CONTAINER_OF(p, struct offered, provider)->node, c);
}

static bool is_warm(struct provider *p, const struct call_owner *c)
{
	(void)p;
	(void)c;
	return true;
}

void tools_offer(struct node *node, struct catalog *into)
{
	static const struct provider_memory memory = {"tools", false,   arrive,
	                                              leave,   is_warm, false};
	struct offered *at = node->world->tools->at[node->at];
	char why[SCHEMA_WHY_MAX] = "";

	for (unsigned i = 0; i < 2; i++) {
		at[i].provider = (struct provider){begin, cancel, i == 0 ? NULL : &memory};
		at[i].node = node;
	}
	memory_begin(node);
	for (const struct tool *t = tools_all; t->name != NULL; t++) {
		struct offered *o = &at[t->remembers];
		struct offer_of offer = {
		    .kind = OFFER_TOOL, .later = t->later, .provider = &o->provider};
		enum status st;

		offer.text = json_pack("{s:s, s:{s:s}, s:{s:b}, s:{s:s}}", "name", t->name,
		                       "inputSchema", "type", "object", "annotations",
		                       "readOnlyHint", t->read_only, "execution", "taskSupport",
		                       t->tasks == NULL ? "forbidden" : t->tasks);
		st = catalog_add(into, &offer, why);
		assert(st == ST_OK);
		(void)st;
		json_decref(offer.text);
	}
}

void tools_check_released(const struct node *node)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &node->world->tools->works) {
		const struct work *work = CONTAINER_OF(pos, struct work, link);

		if (work->node == node && work->call != NULL)
			world_fail(node->world, CHECK_CALL_RELEASED,
			           "%s freed call %" PRIu64 " without canceling its provider",
			           node->name, work->number);
	}
}

struct tools *tools_new(struct world *w)
{
	struct tools *t = calloc(1, sizeof *t);

	assert(t != NULL);
	t->random = world_stream(w->plan.seed, 33);
	queue_init(&t->works);
	return t;
}

void tools_free(struct tools *t)
{
	struct queue *front;

	while ((front = queue_front(&t->works)) != NULL)
		work_free(CONTAINER_OF(front, struct work, link));
	free(t);
}
