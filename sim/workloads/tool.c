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
	STALL_POLL_US = 5000, /* polling interval while the node is paused or stalled */
	OUTLIVE_PERCENT = 50, /* chance that a canceled run still takes effect */
};

const struct tool tools_all[] = {
    {"look", true, 1, 8000, 0, NULL, false, false, TOOL_DETERMINISTIC},
    {"search", true, 5, 400000, 0, NULL, false, false, TOOL_DETERMINISTIC},
    {"quiz", true, 2, 30000, 2, NULL, false, false, TOOL_DETERMINISTIC},
    {"report", true, 4, 300000, 0, "optional", true, false, TOOL_DETERMINISTIC},
    {"write", false, 3, 60000, 0, NULL, false, false, TOOL_DETERMINISTIC},
    {"order", false, 2, 30000, 1, NULL, false, false, TOOL_DETERMINISTIC},
    {"move", false, 3, 300000, 1, "optional", false, false, TOOL_DETERMINISTIC},
    {"recall", true, 3, 60000, 0, NULL, false, true, TOOL_DETERMINISTIC},
    {"confer", true, 3, 60000, 1, NULL, false, true, TOOL_DETERMINISTIC},
    {"glance", true, 2, 300, 0, NULL, false, true,
     TOOL_DETERMINISTIC}, /* this tool and the next finish faster than a store read */
    {"prompt", true, 2, 300, 1, NULL, false, true, TOOL_DETERMINISTIC},
    {"note", false, 3, 60000, 0, NULL, false, true, TOOL_DETERMINISTIC},
    {"survey", true, 4, 300000, 2, NULL, false, false, TOOL_VARIES},
    {"review", true, 3, 200000, 1, NULL, false, true, TOOL_VARIES},
    {"audit", true, 3, 300000, 1, "optional", false, false, TOOL_VARIES},
    {"sample", true, 5, 300000, 0, NULL, false, false, TOOL_VARIES},
    {"charge", false, 3, 60000, 0, "optional", false, false, TOOL_FAILS},
    {"submit", false, 3, 60000, 0, NULL, false, true, TOOL_FAILS},
    {.name = NULL},
};

/* One execution of a simulated tool. */
struct tool_run {
	struct queue link;
	uint64_t id;
	struct node *node;
	struct call *call;         /* NULL once the call is canceled */
	uint64_t number;           /* call number in the ledger */
	unsigned variant;          /* see tools_expected_input() */
	unsigned steps;            /* total number of steps */
	unsigned done;             /* steps completed */
	unsigned elicitations;     /* elicitations sent */
	bool awaiting_input;       /* the latest elicitation has no response yet */
	bool effect_applied;       /* the side effect has been performed */
	uint64_t state_generation; /* tool state in use, or 0 if stateless */
};

struct tool_provider {
	struct provider provider;
	struct node *node;
};

struct tools {
	struct prng random;
	struct queue runs;
	uint64_t last_run_id;
	struct ledger_entry ledger[CALLS_MAX];
	uint64_t n;                                       /* number of ledger entries */
	struct tool_provider providers[SIM_NODES_MAX][2]; /* per node: stateless, stateful */
};

static unsigned plan_level(const struct tool *tool)
{
	if (tool->behavior != TOOL_DETERMINISTIC)
		return 3;
	return tool->stateful ? 2 : 1;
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
	t->ledger[t->n++] = (struct ledger_entry){.tool = tool, .requested = 1};
	return t->n;
}

static struct ledger_entry *ledger_at(const struct world *w, uint64_t call)
{
	assert(call > 0 && call <= w->tools->n);
	return &w->tools->ledger[call - 1];
}

void tools_repeat_call(struct world *w, uint64_t call)
{
	ledger_at(w, call)->requested++;
}

const struct ledger_entry *tools_ledger_entry(const struct world *w, uint64_t call)
{
	return ledger_at(w, call);
}

/* Return a pseudorandom value that depends only on the call number and `salt`, so that a rerun
 * behaves like the first run. */
static uint64_t call_random(uint64_t call, uint64_t salt)
{
	struct prng p = {call << 8 | salt};

	return prng_next(&p);
}

uint64_t tools_expected_input(uint64_t call, unsigned elicitation, unsigned variant)
{
	return call_random(call, elicitation) % 1000000 + variant;
}

bool tools_result_is_large(uint64_t call)
{
	return call % 3 == 0;
}

static void result_text(const struct world *w, uint64_t call, unsigned variant,
                        char ret[TOOL_TEXT_MAX])
{
	const struct tool *tool = ledger_at(w, call)->tool;
	int len = snprintf(ret, TOOL_TEXT_MAX, "%s %" PRIu64, tool->name, call);

	for (unsigned i = 1; i <= tool->elicitations; i++)
		len += snprintf(ret + len, TOOL_TEXT_MAX - (size_t)len, " %" PRIu64,
		                tools_expected_input(call, i, variant));
	if (tool->behavior == TOOL_VARIES)
		(void)snprintf(ret + len, TOOL_TEXT_MAX - (size_t)len, " variant %u", variant);
}

bool tools_returned(const struct world *w, uint64_t call, const char *text)
{
	char returned[TOOL_TEXT_MAX];

	for (unsigned variant = 0; variant < VARIANTS; variant++) {
		result_text(w, call, variant, returned);
		if (strcmp(text, returned) == 0)
			return (ledger_at(w, call)->completed_variants & 1U << variant) != 0;
	}
	return false;
}

static void apply_effect(struct world *w, struct tool_run *run)
{
	struct ledger_entry *entry = ledger_at(w, run->number);

	if (entry->tool->read_only || run->effect_applied)
		return;
	run->effect_applied = true;
	entry->effects++;
	world_trace(w, run->node, "effect", "%s %" PRIu64 "%s", entry->tool->name, run->number,
	            run->call == NULL ? ", after cancellation" : "");
	if (entry->effects > entry->requested)
		world_fail(w, CHECK_CALL_ONCE,
		           "%s performed its side effect %u times for call %" PRIu64,
		           entry->tool->name, entry->effects, run->number);
}

/* --- Execution ------------------------------------------------------------------------------- */

static void run_free(struct tool_run *run)
{
	queue_remove(&run->link);
	free(run);
}

static void schedule_step(struct world *w, const struct tool_run *run)
{
	const struct tool *tool = ledger_at(w, run->number)->tool;

	world_schedule(w, w->now_us + prng_range(&w->tools->random, STEP_MIN_US, tool->step_max_us),
	               EVENT_TOOL, run->id, 0);
}

static void finish_run(struct world *w, struct tool_run *run)
{
	struct call *call = run->call;
	struct ledger_entry *entry = ledger_at(w, run->number);
	const int padding = tools_result_is_large(run->number) ? TOOL_REPLAY_BYTES_MAX : 0;
	char text[TOOL_TEXT_MAX];
	struct buf result;

	if (entry->tool->behavior == TOOL_FAILS && world_chance(&w->tools->random, FAIL_PERCENT)) {
		entry->failures++;
		run_free(run);
		call_fail(call, RPC_INTERNAL_ERROR, TOOL_FAILURE);
		return;
	}
	result_text(w, run->number, run->variant, text);
	entry->completed_variants |= 1U << run->variant;
	if (entry->state_generation < run->state_generation)
		entry->state_generation = run->state_generation;
	run_free(run);
	buf_init(&result, 4096);
	buf_printf(&result, "{\"content\":[{\"type\":\"text\",\"text\":\"%s\"}]%*s}", text, padding,
	           "");
	call_complete(call, buf_view(&result));
	buf_close(&result);
}

static void on_input_response(struct call *c, json_t *responses)
{
	struct tool_run *run = c->provider_data;
	struct world *w = run->node->world;
	json_t *response = payload_decode(json_object_get(responses, "question"), NULL);
	const json_t *value = json_object_get(json_object_get(response, "content"), "value");
	const bool answered = value != NULL;
	const json_int_t input = json_integer_value(value);

	json_decref(response);
	run->awaiting_input = false;
	if (input ==
	    (json_int_t)tools_expected_input(run->number, run->elicitations, run->variant)) {
		schedule_step(w, run);
		return;
	}
	if (answered)
		world_fail(w, CHECK_CALL_STREAM,
		           "call %" PRIu64 " received the response to a different elicitation",
		           run->number);
	/* There is no response: the cluster could not store the elicitation, or the client
	 * disconnected. */
	run_free(run);
	call_fail(c, -1, "no answer");
}

static void send_elicitation(struct tool_run *run)
{
	json_t *params = json_pack("{s:s, s:I, s:i, s:{s:s, s:{s:{s:s}}}}", "message",
	                           "which number?", "call", (json_int_t)run->number, "question",
	                           (int)run->elicitations + 1, "requestedSchema", "type", "object",
	                           "properties", "value", "type", "integer");

	if (run->variant != 0)
		(void)json_object_set_new(params, "variant", json_integer(run->variant));
	ledger_at(run->node->world, run->number)->elicited_variants |= 1U << run->variant;
	run->elicitations++;
	run->awaiting_input = true;
	call_request_input(run->call,
	                   json_pack("{s:{s:s, s:o}}", "question", "method", "elicitation/create",
	                             "params", params),
	                   on_input_response);
}

static struct tool_run *find_run(const struct tools *t, uint64_t id)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &t->runs) {
		struct tool_run *run = CONTAINER_OF(pos, struct tool_run, link);

		if (run->id == id)
			return run;
	}
	return NULL;
}

/* Report a completed step to the gateway, then schedule the next step or finish the run. */
static void complete_step(struct world *w, struct tool_run *run)
{
	const struct tool *tool = ledger_at(w, run->number)->tool;
	struct call *call = run->call;

	run->done++;
	if (tool->promotes_to_task && run->done == 1)
		call_promote_to_task(call);
	if (run->steps > 1)
		call_progress(call, run->done, run->steps, NULL);
	if (run->done < run->steps)
		schedule_step(w, run);
	else
		finish_run(w, run);
}

void tools_on_timer(struct world *w, uint64_t id)
{
	struct tool_run *run = find_run(w->tools, id);
	const struct tool *tool;
	struct node *node;

	if (run == NULL)
		return;
	tool = ledger_at(w, run->number)->tool;
	node = run->node;
	if (run->elicitations == tool->elicitations &&
	    (run->call == NULL || run->done + 1 == run->steps))
		apply_effect(w, run);
	if (run->call == NULL) {
		run_free(run);
		return;
	}
	if (node->paused || process_is_stalled(node)) {
		world_schedule(w, w->now_us + STALL_POLL_US, EVENT_TOOL, id, 0);
		return;
	}
	if (run->done + 1 == run->steps && run->elicitations < tool->elicitations)
		send_elicitation(run);
	else
		complete_step(w, run);
	process_handle_faults(node);
}

/* --- Provider interface ---------------------------------------------------------------------- */

static void start_run(struct provider *p, struct call *c)
{
	struct node *node = CONTAINER_OF(p, struct tool_provider, provider)->node;
	json_t *number = payload_member(json_object_get(c->params, "arguments"), "call");
	struct world *w = node->world;
	struct tool_run *run = calloc(1, sizeof *run);
	struct ledger_entry *entry;

	assert(run != NULL);
	run->id = ++w->tools->last_run_id;
	run->node = node;
	run->call = c;
	run->number = (uint64_t)json_integer_value(number);
	json_decref(number);
	c->provider_data = run;
	queue_push(&w->tools->runs, &run->link);
	entry = ledger_at(w, run->number);
	run->state_generation = entry->tool->stateful ? tool_state_use(node, &c->affinity_key) : 0;
	if (entry->tool->behavior == TOOL_VARIES)
		run->variant = (unsigned)(prng_next(&w->tools->random) % VARIANTS);
	run->steps =
	    1 + (unsigned)((call_random(run->number, 0) + run->variant) % entry->tool->steps_max);
	entry->runs++;
	world_hash_event(w, 440, run->number, entry->runs);
	world_trace(w, node, "tool", "%s %" PRIu64 " started", entry->tool->name, run->number);
	w->stats.calls[SIM_CALL_RESTARTED] += entry->runs > entry->requested;
	/* Starting a mutating tool twice violates at-most-once dispatch, even if the first run has
	 * had no effect yet. */
	if (!entry->tool->read_only && entry->runs > entry->requested)
		world_fail(w, CHECK_CALL_ONCE,
		           "mutating tool %s was started %u times for call %" PRIu64,
		           entry->tool->name, entry->runs, run->number);
	schedule_step(w, run);
}

/* Cancel a run. Cancellation may come too late to prevent its external side effect. */
static void cancel_run(struct provider *p, struct call *c)
{
	struct tool_run *run = c->provider_data;
	struct world *w = run->node->world;

	(void)p;
	run->call = NULL;
	if (run->awaiting_input || !world_chance(&w->tools->random, OUTLIVE_PERCENT))
		run_free(run);
}

static void attach_state(struct provider *p, const struct affinity_key *c, bool state_lost)
{
	tool_state_attach(CONTAINER_OF(p, struct tool_provider, provider)->node, c, state_lost);
}

static void detach_state(struct provider *p, const struct affinity_key *c)
{
	tool_state_detach(CONTAINER_OF(p, struct tool_provider, provider)->node, c);
}

static bool is_warm(struct provider *p, const struct affinity_key *c)
{
	(void)p;
	(void)c;
	return true;
}

void tools_register(struct node *node, struct catalog *catalog)
{
	static const struct provider_affinity affinity = {
	    .name = "tools", .attach = attach_state, .detach = detach_state, .is_warm = is_warm};
	struct tool_provider *providers = node->world->tools->providers[node->index];
	char error[SCHEMA_REASON_MAX] = "";

	for (unsigned i = 0; i < 2; i++) {
		providers[i].provider =
		    (struct provider){start_run, cancel_run, i == 0 ? NULL : &affinity, NULL};
		providers[i].node = node;
	}
	tool_state_reset_node(node);
	for (const struct tool *t = tools_all; t->name != NULL; t++) {
		struct tool_provider *o = &providers[t->stateful];
		/* Like upstream servers, stateful tools validate their own arguments. Only such
		 * tools are executed speculatively. */
		struct catalog_entry_spec spec = {.kind = CATALOG_TOOL,
		                                  .provider_validates = t->stateful,
		                                  .task_deferred = t->promotes_to_task,
		                                  .provider = &o->provider};
		enum status st;

		spec.definition = json_pack(
		    "{s:s, s:{s:s}, s:{s:b}, s:{s:s}}", "name", t->name, "inputSchema", "type",
		    "object", "annotations", "readOnlyHint", t->read_only, "execution",
		    "taskSupport", t->task_support == NULL ? "forbidden" : t->task_support);
		st = catalog_add(catalog, &spec, error);
		assert(st == ST_OK);
		(void)st;
		json_decref(spec.definition);
	}
}

void tools_check_released(const struct node *node)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &node->world->tools->runs) {
		const struct tool_run *run = CONTAINER_OF(pos, struct tool_run, link);

		if (run->node == node && run->call != NULL)
			world_fail(node->world, CHECK_CALL_RELEASED,
			           "%s freed call %" PRIu64 " without canceling its provider",
			           node->name, run->number);
	}
}

struct tools *tools_new(struct world *w)
{
	struct tools *t = calloc(1, sizeof *t);

	assert(t != NULL);
	t->random = world_derive_prng(w->plan.seed, 33);
	queue_init(&t->runs);
	return t;
}

void tools_free(struct tools *t)
{
	struct queue *front;

	while ((front = queue_front(&t->runs)) != NULL)
		run_free(CONTAINER_OF(front, struct tool_run, link));
	free(t);
}
