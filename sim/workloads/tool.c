#include "sim/workloads/tool.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/catalog.h"
#include "mcp/client/client.h"
#include "mcp/jsonrpc.h"
#include "sim/checkers/check.h"
#include "sim/environment/budget.h"
#include "sim/environment/process.h"
#include "sim/environment/upstreams.h"

enum {
	CALLS_MAX = 1 << 15, /* calls per simulation run */
	STEP_MIN_US = 100,
	TOOL_TEXT_MAX = 96,
	VARIANTS = 3, /* few, so that some reruns match the first run */
	FAIL_PERCENT = 50,
	MARATHON_STEPS = 850, /* longer than the deadline plus the retention */
	LONG_STEPS = 36,      /* of a TOOL_LONG, in addition to its random number of steps */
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
    {"import", false, 12, 1000000, 0, NULL, false, true, TOOL_SLOW},
    {"deploy", false, 8, 1000000, 1, NULL, false, true, TOOL_SLOW},
    {"crawl", true, 8, 1000000, 0, NULL, false, true, TOOL_SLOW},
    {"build", false, 2, 2000000, 0, NULL, false, true, TOOL_SILENT},
    {"ponder", true, 2, 2000000, 0, NULL, false, true, TOOL_SILENT},
    {"watch", false, 1, 1000000, 0, NULL, false, true, TOOL_ENDLESS},
    {"marathon", false, 1, 1000000, 0, NULL, false, false, TOOL_SLOW},
    {"migrate", false, 30, 500000, 0, NULL, false, false, TOOL_LONG},
    {"restore", false, 3, 500000, 0, NULL, false, true, TOOL_LONG}, /* times out after 20 s */
    {.name = NULL},
};

/* One execution of a simulated tool. */
struct tool_run {
	struct queue link;
	uint64_t id;
	struct node *node;              /* NULL for a tool of an upstream */
	const struct tool_run_ops *ops; /* NULL once the run is canceled */
	void *arg;
	int64_t started_us;
	uint64_t number;       /* call number in the ledger */
	unsigned variant;      /* see tools_expected_input() */
	unsigned steps;        /* total number of steps */
	unsigned done;         /* steps completed */
	unsigned elicitations; /* elicitations sent */
	bool awaiting_input;   /* the latest elicitation has no response yet */
	bool effect_applied;   /* the side effect has been performed */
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
	uint64_t n; /* number of ledger entries */
	struct tool_provider providers[SIM_NODES_MAX];
};

/* Like the task of an upstream, this tool goes on for as long as it reports progress. */
static bool outlasts_deadline(const struct tool *tool)
{
	return tool->behavior == TOOL_SLOW && !tool->upstream;
}

static unsigned plan_level(const struct tool *tool)
{
	if (tool->behavior == TOOL_LONG) /* only reissuer.h calls these */
		return UINT32_MAX;
	if (outlasts_deadline(tool))
		return 5;
	if (tool->behavior != TOOL_DETERMINISTIC)
		return tool->behavior >= TOOL_SLOW ? 4 : 3;
	return tool->upstream ? 2 : 1;
}

unsigned tools_up_to_level(unsigned level)
{
	unsigned n = 1;

	while (tools_all[n].name != NULL && plan_level(&tools_all[n]) <= level)
		n++;
	return n;
}

/* A mutating call has a journal before it runs, so only its TASK event tells what it has become. */
bool tools_promotes_to_task(const struct plan *plan, const struct tool *tool)
{
	return tool->promotes_to_task || (plan->retention && tool->task_support != NULL &&
	                                  !tool->read_only && tool->behavior == TOOL_DETERMINISTIC);
}

bool tools_is_offered(const struct plan *plan, const struct tool *tool)
{
	if (tool->behavior == TOOL_LONG)
		return plan->reissues;
	return !outlasts_deadline(tool) || plan->mcp >= 5;
}

json_t *tools_definition(const struct tool *tool)
{
	return json_pack("{s:s, s:{s:s}, s:{s:b}, s:{s:s}}", "name", tool->name, "inputSchema",
	                 "type", "object", "annotations", "readOnlyHint", tool->read_only,
	                 "execution", "taskSupport",
	                 tool->task_support == NULL ? "forbidden" : tool->task_support);
}

/* --- Ledger ---------------------------------------------------------------------------------- */

uint64_t tools_new_call(struct world *w, const struct tool *tool, unsigned upstream, uint64_t owner)
{
	struct tools *t = w->tools;
	struct ledger_entry *entry = &t->ledger[t->n];

	assert(t->n < CALLS_MAX);
	*entry = (struct ledger_entry){
	    .tool = tool, .upstream = upstream, .owner = owner, .requested = 1};
	if (tool->upstream)
		(void)snprintf(entry->name, sizeof entry->name, "u%u_%s", upstream + 1, tool->name);
	else
		(void)snprintf(entry->name, sizeof entry->name, "%s", tool->name);
	return ++t->n;
}

uint64_t tools_call_number(const json_t *params)
{
	json_auto_t *decoded = payload_decode(params, NULL);
	const json_t *number = json_object_get(json_object_get(decoded, "arguments"), "call");

	if (number == NULL)
		number = json_object_get(json_object_get(decoded, "_meta"), "call");
	return (uint64_t)json_integer_value(number);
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

/* Starting a mutating tool too often violates at-most-once dispatch, even if the first run has had
 * no effect yet. */
static void check_runs(struct world *w, uint64_t call)
{
	const struct ledger_entry *entry = ledger_at(w, call);

	if (entry->tool->read_only)
		return;
	if (entry->runs > entry->requested)
		world_fail(w, CHECK_CALL_ONCE,
		           "mutating tool %s was started %u times for call %" PRIu64, entry->name,
		           entry->runs, call);
	if (entry->runs + entry->not_run > entry->requested)
		world_fail(w, CHECK_CALL_OUTCOME,
		           "call %" PRIu64 " of %s was started, but is reported as not run", call,
		           entry->name);
}

void tools_report_unknown(struct world *w, uint64_t call)
{
	ledger_at(w, call)->unknown++;
}

void tools_report_decision(struct world *w, uint64_t call, bool permitted)
{
	ledger_at(w, call)->permits += permitted;
	ledger_at(w, call)->denials += !permitted;
}

void tools_report_not_run(struct world *w, uint64_t call)
{
	w->stats.calls[SIM_CALL_NOT_RUN]++;
	ledger_at(w, call)->not_run++;
	check_runs(w, call);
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

uint64_t tools_find_mutation_result(const struct world *w, const char *response)
{
	static const char member[] = "\"text\":\"";

	for (const char *at = response; (at = strstr(at, member)) != NULL;) {
		char text[TOOL_TEXT_MAX];
		uint64_t call;

		at += strlen(member);
		(void)snprintf(text, sizeof text, "%.*s", (int)strcspn(at, "\""), at);
		call = strtoull(text + strcspn(text, " "), NULL, 10);
		if (call > 0 && call <= w->tools->n && !ledger_at(w, call)->tool->read_only &&
		    tools_returned(w, call, text))
			return call;
	}
	return 0;
}

void tools_report_sender(uint64_t call, const struct node *node)
{
	struct result_holder *sender = &ledger_at(node->world, call)->sender;

	if (sender->node == NULL)
		*sender = (struct result_holder){node, node->world->now_us};
}

static void apply_effect(struct world *w, struct tool_run *run)
{
	struct ledger_entry *entry = ledger_at(w, run->number);

	if (entry->tool->read_only || run->effect_applied)
		return;
	run->effect_applied = true;
	entry->effects++;
	world_trace(w, run->node, "effect", "%s %" PRIu64 "%s", entry->tool->name, run->number,
	            run->ops == NULL ? ", after cancellation" : "");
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
	const int64_t min_us = tool->behavior == TOOL_LONG ? tool->step_max_us - 1000 : STEP_MIN_US;

	world_schedule(w, w->now_us + prng_range(&w->tools->random, min_us, tool->step_max_us),
	               EVENT_TOOL, run->id, 0);
}

static void fail_run(struct tool_run *run, const char *message)
{
	const struct tool_run ended = *run;
	char text[TOOL_TEXT_MAX];

	(void)snprintf(text, sizeof text, "%s%" PRIu64, message, run->number);
	run_free(run);
	ended.ops->on_error(ended.arg, text);
}

static void finish_run(struct world *w, struct tool_run *run)
{
	const struct tool_run ended = *run;
	struct ledger_entry *entry = ledger_at(w, run->number);
	char text[TOOL_TEXT_MAX];

	if (entry->tool->behavior == TOOL_FAILS && world_chance(&w->tools->random, FAIL_PERCENT)) {
		entry->failures++;
		fail_run(run, TOOL_FAILURE);
		return;
	}
	result_text(w, run->number, run->variant, text);
	entry->completed_variants |= 1U << run->variant;
	entry->executor = (struct result_holder){run->node, w->now_us};
	run_free(run);
	ended.ops->on_result(ended.arg, text,
	                     tools_result_is_large(ended.number)
	                         ? sim_budget_replay_bytes(&w->plan)
	                         : sim_budget_result_bytes(&w->plan));
}

void tools_provide_input(struct world *w, struct tool_run *run, const json_t *response)
{
	const json_t *value = json_object_get(json_object_get(response, "content"), "value");

	run->awaiting_input = false;
	ledger_at(w, run->number)->active_us = w->now_us;
	if (json_integer_value(value) ==
	    (json_int_t)tools_expected_input(run->number, run->elicitations, run->variant)) {
		schedule_step(w, run);
		return;
	}
	if (value != NULL)
		world_fail(w, CHECK_CALL_STREAM,
		           "call %" PRIu64 " received the response to a different elicitation",
		           run->number);
	/* There is no response: the cluster could not store the elicitation or tell whose it is, or
	 * the client disconnected. */
	fail_run(run, TOOL_NO_INPUT);
}

static void send_elicitation(struct world *w, struct tool_run *run)
{
	json_t *params = json_pack("{s:s, s:I, s:i, s:{s:s, s:{s:{s:s}}}}", "message",
	                           "which number?", "call", (json_int_t)run->number, "question",
	                           (int)run->elicitations + 1, "requestedSchema", "type", "object",
	                           "properties", "value", "type", "integer");

	if (run->variant != 0)
		(void)json_object_set_new(params, "variant", json_integer(run->variant));
	ledger_at(w, run->number)->elicited_variants |= 1U << run->variant;
	run->elicitations++;
	run->awaiting_input = true;
	run->ops->on_elicitation(run->arg, params);
}

static struct tool_run *find_run(const struct tools *t, uint64_t id)
{
	QUEUE_EACH (struct tool_run, run, &t->runs, link) {
		if (run->id == id)
			return run;
	}
	return NULL;
}

/* Report a completed step, then schedule the next step or finish the run. */
static void complete_step(struct world *w, struct tool_run *run)
{
	struct ledger_entry *entry = ledger_at(w, run->number);

	run->done++;
	if (tools_promotes_to_task(&w->plan, entry->tool) && run->done == 1)
		call_promote_to_task(run->arg, NULL);
	if (run->steps > 1 && entry->tool->behavior != TOOL_SILENT) {
		/* Later progress no longer extends the timeout. */
		if (outlasts_deadline(entry->tool) ||
		    w->now_us - run->started_us <
		        (int64_t)(MCP_CLIENT_TIMEOUT_FACTOR_MAX - 1) * SIM_UPSTREAM_TIMEOUT_US)
			entry->active_us = w->now_us;
		run->ops->on_progress(run->arg, run->done, run->steps);
	}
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
	    (run->ops == NULL || run->done + 1 == run->steps))
		apply_effect(w, run);
	if (run->ops == NULL) {
		run_free(run);
		return;
	}
	if (node != NULL && (node->paused || process_is_stalled(node))) {
		world_schedule(w, w->now_us + STALL_POLL_US, EVENT_TOOL, id, 0);
		return;
	}
	if (run->done + 1 == run->steps && run->elicitations < tool->elicitations)
		send_elicitation(w, run);
	else
		complete_step(w, run);
	if (node != NULL)
		process_handle_faults(node);
}

struct tool_run *tools_start_run(struct world *w, struct node *node, uint64_t call,
                                 const struct tool_run_ops *ops, void *arg)
{
	struct ledger_entry *entry = ledger_at(w, call);
	struct tool_run *run = malloc(sizeof *run);

	assert(run != NULL);
	*run = (struct tool_run){.id = ++w->tools->last_run_id,
	                         .node = node,
	                         .ops = ops,
	                         .arg = arg,
	                         .started_us = w->now_us,
	                         .number = call};
	queue_push(&w->tools->runs, &run->link);
	if (entry->tool->behavior == TOOL_VARIES)
		run->variant = (unsigned)(prng_next(&w->tools->random) % VARIANTS);
	run->steps = 1 + (unsigned)((call_random(call, 0) + run->variant) % entry->tool->steps_max);
	if (entry->tool->behavior == TOOL_LONG)
		run->steps += LONG_STEPS;
	if (entry->tool->behavior == TOOL_ENDLESS)
		run->steps = INT32_MAX;
	if (outlasts_deadline(entry->tool))
		run->steps = MARATHON_STEPS;
	entry->runs++;
	if (w->plan.policy && entry->tool->upstream &&
	    entry->permits < (entry->tool->read_only ? 1 : entry->runs))
		world_fail(w, CHECK_CALL_POLICY, "call %" PRIu64 " started without a permit", call);
	entry->active_us = w->now_us;
	world_hash_event(w, 440, call, entry->runs);
	world_trace(w, node, "tool", "%s %" PRIu64 " started", entry->name, call);
	w->stats.calls[SIM_CALL_RESTARTED] += entry->runs > entry->requested;
	check_runs(w, call);
	schedule_step(w, run);
	return run;
}

void tools_cancel_run(struct world *w, struct tool_run *run)
{
	run->ops = NULL;
	if (run->awaiting_input || !world_chance(&w->tools->random, OUTLIVE_PERCENT))
		run_free(run);
}

/* --- Built-in tools -------------------------------------------------------------------------- */

static void builtin_on_progress(void *arg, unsigned done, unsigned total)
{
	call_progress(arg, done, total, NULL);
}

static void builtin_on_input(struct call *c, json_t *responses)
{
	struct tool_run *run = c->provider_data;
	json_t *response = payload_decode(json_object_get(responses, "question"), NULL);

	tools_provide_input(run->node->world, run, response);
	json_decref(response);
}

static void builtin_on_elicitation(void *arg, json_t *params)
{
	call_request_input(arg,
	                   json_pack("{s:{s:s, s:o}}", "question", "method", "elicitation/create",
	                             "params", params),
	                   builtin_on_input);
}

static void builtin_on_result(void *arg, const char *text, int padding)
{
	struct buf result;

	buf_init(&result, SIZE_MAX);
	buf_printf(&result, "{\"content\":[{\"type\":\"text\",\"text\":\"%s\"}]%*s}", text, padding,
	           "");
	call_complete(arg, buf_view(&result));
	buf_close(&result);
}

static void builtin_on_error(void *arg, const char *text)
{
	call_fail(arg, RPC_INTERNAL_ERROR, text);
}

static void builtin_start(struct provider *p, struct call *c)
{
	static const struct tool_run_ops ops = {builtin_on_progress, builtin_on_elicitation,
	                                        builtin_on_result, builtin_on_error};
	struct node *node = CONTAINER_OF(p, struct tool_provider, provider)->node;

	c->provider_data =
	    tools_start_run(node->world, node, tools_call_number(c->params), &ops, c);
}

static void builtin_cancel(struct provider *p, struct call *c)
{
	tools_cancel_run(CONTAINER_OF(p, struct tool_provider, provider)->node->world,
	                 c->provider_data);
}

int64_t tools_builtin_timeout_ms(const struct plan *plan)
{
	return plan->mcp >= 5 ? SIM_UPSTREAM_TIMEOUT_US / 1000 : PROVIDER_TIMEOUT_DEFAULT_MS;
}

static int64_t builtin_timeout_ms(const struct catalog_entry *entry)
{
	return tools_builtin_timeout_ms(
	    &CONTAINER_OF(entry->provider, struct tool_provider, provider)->node->world->plan);
}

void tools_register(struct node *node, struct catalog *catalog)
{
	struct tool_provider *builtin = &node->world->tools->providers[node->index];
	char error[SCHEMA_REASON_MAX] = "";

	*builtin = (struct tool_provider){
	    {.start = builtin_start, .cancel = builtin_cancel, .timeout_ms = builtin_timeout_ms},
	    node};
	for (const struct tool *t = tools_all; t->name != NULL; t++) {
		struct catalog_entry_spec spec = {.kind = CATALOG_TOOL,
		                                  .task_deferred =
		                                      tools_promotes_to_task(&node->world->plan, t),
		                                  .provider = &builtin->provider};
		enum status st;

		if (t->upstream || !tools_is_offered(&node->world->plan, t))
			continue;
		spec.definition = tools_definition(t);
		st = catalog_add(catalog, &spec, error);
		assert(st == ST_OK);
		(void)st;
		json_decref(spec.definition);
	}
}

bool tools_builtin_awaits_input(const struct world *w, uint64_t call)
{
	QUEUE_EACH (const struct tool_run, run, &w->tools->runs, link) {
		if (run->number == call && run->node != NULL && run->awaiting_input)
			return true;
	}
	return false;
}

void tools_check_released(const struct node *node)
{
	QUEUE_EACH (const struct tool_run, run, &node->world->tools->runs, link) {
		if (run->node == node && run->ops != NULL)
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
