#include "sim/world.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/check.h"
#include "sim/checkers/liveness.h"
#include "sim/checkers/notes.h"
#include "sim/environment/budget.h"
#include "sim/environment/delivery.h"
#include "sim/environment/growth.h"
#include "sim/environment/homes.h"
#include "sim/environment/loop.h"
#include "sim/environment/network.h"
#include "sim/environment/process.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/applier.h"
#include "sim/workloads/client.h"
#include "sim/workloads/denied_user.h"
#include "sim/workloads/grant_user.h"
#include "sim/workloads/key_holder.h"
#include "sim/workloads/login_client.h"
#include "sim/workloads/mcp_client.h"
#include "sim/workloads/note_taker.h"
#include "sim/workloads/object.h"
#include "sim/workloads/operator.h"
#include "sim/workloads/reader.h"
#include "sim/workloads/reissuer.h"
#include "sim/workloads/subscriber.h"
#include "sim/workloads/table_user.h"

enum {
	MILLION = 1000000,
};

/* --- Event heap ------------------------------------------------------------------------------ */

static bool event_precedes(const struct event *x, const struct event *y)
{
	return x->at_us < y->at_us || (x->at_us == y->at_us && x->seq < y->seq);
}

static void heap_push(struct event_heap *h, const struct event *ev)
{
	size_t i = h->n;

	if (h->n == h->cap) {
		h->cap = h->cap == 0 ? 1024 : 2 * h->cap;
		h->items = realloc(h->items, h->cap * sizeof *h->items);
		assert(h->items != NULL);
	}
	h->n++;
	while (i > 0 && event_precedes(ev, &h->items[(i - 1) / 2])) {
		h->items[i] = h->items[(i - 1) / 2];
		i = (i - 1) / 2;
	}
	h->items[i] = *ev;
}

static struct event heap_pop(struct event_heap *h)
{
	struct event top = h->items[0];
	struct event last = h->items[--h->n];
	size_t i = 0;

	for (;;) {
		size_t child = 2 * i + 1;

		if (child >= h->n)
			break;
		if (child + 1 < h->n && event_precedes(&h->items[child + 1], &h->items[child]))
			child++;
		if (!event_precedes(&h->items[child], &last))
			break;
		h->items[i] = h->items[child];
		i = child;
	}
	h->items[i] = last;
	return top;
}

void world_schedule(struct world *w, int64_t at_us, enum event_type type, uint64_t a, uint64_t b)
{
	struct event ev = {.at_us = at_us < w->now_us ? w->now_us : at_us,
	                   .seq = w->heap.next_seq++,
	                   .type = type,
	                   .a = a,
	                   .b = b};

	heap_push(&w->heap, &ev);
}

void world_set_wakeup(struct node *node, int64_t at_us)
{
	struct world *w = node->world;

	w->wakeups[node->index] =
	    (struct node_wakeup){at_us, at_us == INT64_MAX ? 0 : w->heap.next_seq++};
}

/* Get the earliest pending event or node wakeup. Returns false if nothing is scheduled. */
static bool next_event(struct world *w, struct event *ret)
{
	const struct node_wakeup *first = &w->wakeups[0];

	for (unsigned i = 1; i < w->n; i++) {
		const struct node_wakeup *t = &w->wakeups[i];

		if (t->at_us < first->at_us || (t->at_us == first->at_us && t->seq < first->seq))
			first = t;
	}
	*ret = (struct event){.at_us = first->at_us,
	                      .seq = first->seq,
	                      .type = EVENT_WAKEUP,
	                      .a = (uint64_t)(first - w->wakeups)};
	if (w->heap.n > 0 && !event_precedes(ret, &w->heap.items[0]))
		*ret = heap_pop(&w->heap);
	return ret->at_us < INT64_MAX;
}

/* --- Randomness and clocks ------------------------------------------------------------------- */

struct prng world_derive_prng(uint64_t seed, uint64_t stream_id)
{
	struct prng p = {seed * UINT64_C(0x100000001B3) + stream_id};

	(void)prng_next(&p);
	p.state ^= stream_id << 32;
	return p;
}

bool world_chance(struct prng *p, unsigned percent)
{
	return prng_next(p) % 100 < percent;
}

int64_t clock_read(const struct node *node, int64_t world_us)
{
	const struct node_clock *c = &node->clock;
	int64_t span = world_us - c->set_us;

	return c->value_us + span + span / MILLION * c->drift_ppm +
	       span % MILLION * c->drift_ppm / MILLION;
}

int64_t clock_read_cached(struct node *node, int64_t world_us)
{
	struct node_clock *c = &node->clock;

	if (c->cached_at_us != world_us) {
		c->cached_at_us = world_us;
		c->cached_us = clock_read(node, world_us);
	}
	return c->cached_us;
}

int64_t clock_to_virtual(const struct node *node, int64_t local_us)
{
	const struct node_clock *c = &node->clock;
	double rate = 1.0 + (double)c->drift_ppm / (double)MILLION;
	int64_t at = c->set_us + (int64_t)((double)(local_us - c->value_us) / rate);

	while (clock_read(node, at) < local_us)
		at++;
	return at;
}

void clock_mark_untrusted(struct node *node)
{
	node->untrusted_clock = true;
	node->world->untrusted_clocks = true;
}

void clock_set_drift(struct node *node, int64_t drift_ppm)
{
	int64_t now_us = node->world->now_us;

	node->clock.value_us = clock_read(node, now_us);
	node->clock.set_us = now_us;
	node->clock.drift_ppm = drift_ppm;
	node->clock.cached_at_us = -1;
	if (drift_ppm > 5000 || drift_ppm < -5000)
		clock_mark_untrusted(node);
}

void clock_stop_for(struct node *node, int64_t us)
{
	node->clock.value_us -= us;
	node->clock.cached_at_us = -1;
	clock_mark_untrusted(node);
}

/* --- Tracing and failure reporting ----------------------------------------------------------- */

void world_hash_event(struct world *w, uint64_t kind, uint64_t a, uint64_t b)
{
	uint64_t h = w->hash;

	h = (h ^ (uint64_t)w->now_us) * UINT64_C(0x9E3779B97F4A7C15);
	h = (h ^ kind ^ h >> 29) * UINT64_C(0xBF58476D1CE4E5B9);
	h = (h ^ a ^ h >> 31) * UINT64_C(0x94D049BB133111EB);
	w->hash = (h ^ b ^ h >> 30) * UINT64_C(0x9E3779B97F4A7C15);
}

bool world_is_tracing(const struct world *w)
{
	return w->options.trace;
}

static void print_trace_line(struct world *w, const struct node *node, const char *code,
                             const char *text)
{
	fprintf(w->options.out, "%11.6f %-2s %-10s %s\n", (double)w->now_us / (double)MILLION,
	        node == NULL ? "--" : node->name + strlen("erlmcp@"), code, text);
}

void world_trace(struct world *w, const struct node *node, const char *code, const char *fmt, ...)
{
	char text[SIM_FAILURE_MAX];
	va_list args;

	if (!w->options.trace)
		return;
	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	print_trace_line(w, node, code, text);
}

void world_fail(struct world *w, enum check check, const char *fmt, ...)
{
	int used;
	va_list args;

	if (w->failed || (w->plan.witnesses != 0 && check != CHECK_CONFLICT))
		return;
	w->failed = true;
	used = snprintf(w->failure, sizeof w->failure, "%s: ", check_name(check));
	va_start(args, fmt);
	(void)vsnprintf(w->failure + used, sizeof w->failure - (size_t)used, fmt, args);
	va_end(args);
	if (w->options.trace)
		print_trace_line(w, NULL, "FAILED", w->failure);
}

static const struct {
	const char *code;
	const char *text;
} legend[] = {
    {"fault", "a scheduled fault begins or ends"},
    {"start", "a process starts; shows its boot counter and on-disk log"},
    {"down", "a process has exited"},
    {"died", "the process crashed during an event loop iteration"},
    {"stop", "SIGTERM, or the progress of draining"},
    {"stalled", "the process stalled during an event loop iteration"},
    {"link+", "a link to a peer came up"},
    {"link-", "a link to a peer went down"},
    {"member", "a member became reachable or unreachable"},
    {"state", "the node's lifecycle state changed; shows the reason"},
    {"leader", "the leader known to the node"},
    {"wins", "the node won an election"},
    {"take-over", "the node replaced a leader that is still unaware of the election"},
    {"commit", "the newest committed entry, when it is first seen"},
    {"countdown", "the shutdown countdown of a node in a minority"},
    {"shutdown", "the shutdown countdown expired"},
    {"alarm", "an alarm was raised or cleared"},
    {"founded", "the node's identity changed"},
    {"reset", "the node's data is set aside; it restarts as a new incarnation"},
    {"operator", "an operator's membership command and its result"},
    {"fetch", "the node fetches a snapshot from the leader"},
    {"version", "the node's state version changed"},
    {"members", "one step of a membership change"},
    {"fatal", "the node stops because of a fatal error"},
    {"note", "a diagnostic message from the node"},
    {"ask", "a client sends a request to a node"},
    {"ok", "a client request succeeded"},
    {"no", "a client request was rejected and had no effect"},
    {"unknown", "the outcome of a client request is unknown"},
    {"message", "a member message arrives (with --messages)"},
    {"session", "an MCP client begins or ends its session"},
    {"call", "an MCP client calls a tool; shows the tool and call number"},
    {"call+", "a tool call received its response"},
    {"call-", "a tool call ended without a response"},
    {"cancel", "an MCP client canceled its call"},
    {"server", "a process or HTTP session of an upstream starts, gets a call or stops"},
    {"home", "a home or pack is made, moved or deleted"},
    {"tool", "a tool starts executing a call"},
    {"effect", "a tool performs a side effect"},
    {"heal", "all faults have ended"},
    {"FAILED", "a check failed"},
};

void world_print_legend(FILE *out)
{
	fprintf(out, "# Columns: seconds, node, event, details. Events:\n");
	for (size_t i = 0; i < sizeof legend / sizeof legend[0]; i++)
		fprintf(out, "#   %-10s %s\n", legend[i].code, legend[i].text);
	fprintf(out, "# Faults (nodes a and b are numbered from 1, standbys last):\n");
	for (unsigned i = 0; i < FAULT_KINDS; i++)
		fprintf(out, "#   %-14s %s\n", fault_kind_name(i), fault_kind_description(i));
}

/* --- Main loop ------------------------------------------------------------------------------- */

static void dispatch_process_event(struct world *w, const struct event *ev)
{
	struct node *node = &w->nodes[ev->a];

	if (node->generation != ev->b)
		return;
	if (ev->type == EVENT_START)
		process_start(node);
	else if (ev->type == EVENT_CLOSE)
		process_finish_stop(node);
}

static void end_fault_phase(struct world *w)
{
	w->healed = true;
	w->healed_us = w->now_us;
	world_trace(w, NULL, "heal", "all faults cleared");
	fault_heal_all(w);
}

static void run_tick(struct world *w)
{
	network_tick(w);
	sim_growth_tick(w);
	operator_tick(w);
	sim_budget_tick(w);
	check_tick(w);
	sim_http_tick(w);
	sim_processes_tick(w);
	callers_tick(w);
	sim_subscribers_tick(w);
	grant_users_tick(w);
	key_holders_tick(w);
	appliers_tick(w);
	denied_users_tick(w);
	note_takers_tick(w);
	reissuers_tick(w);
	table_users_tick(w);
	login_clients_tick(w);
}

static struct delivery *delivery_of(const struct event *ev)
{
	/* NOLINTNEXTLINE(performance-no-int-to-ptr): events carry only integers */
	return (struct delivery *)(uintptr_t)ev->a;
}

static void dispatch_event(struct world *w, const struct event *ev)
{
	switch (ev->type) {
	case EVENT_WAKEUP:
		process_run_iteration(&w->nodes[ev->a]);
		break;
	case EVENT_START:
	case EVENT_CLOSE:
		dispatch_process_event(w, ev);
		break;
	case EVENT_CRASH:
		fault_crash(&w->nodes[ev->a], ev->b);
		callers_sample_availability(w);
		break;
	case EVENT_PACKET:
		network_on_packet(w, ev->a, ev->b);
		break;
	case EVENT_HANDSHAKE_DONE:
		network_on_dial_done(w, (unsigned)ev->a, (unsigned)ev->b);
		break;
	case EVENT_NET_TICK:
		run_tick(w);
		break;
	case EVENT_CLIENT:
		clients_on_timer(w, (unsigned)ev->a, ev->b);
		break;
	case EVENT_REPLY:
		clients_on_reply(w, ev->b);
		break;
	case EVENT_READER:
		readers_on_timer(w, (unsigned)ev->a, ev->b);
		break;
	case EVENT_FAULT:
		fault_begin(w, ev->a);
		callers_sample_availability(w);
		break;
	case EVENT_FAULT_END:
		fault_end(w, ev->a);
		break;
	case EVENT_HTTP_LOOP:
		loop_run(&w->nodes[ev->a]);
		break;
	case EVENT_HTTP_DATA:
		sim_http_deliver(w, ev->a, ev->b);
		break;
	case EVENT_TOOL:
		tools_on_timer(w, ev->a);
		break;
	case EVENT_MCP_CLIENT:
		callers_on_timer(w, ev->a, ev->b);
		break;
	case EVENT_DELIVERY:
		delivery_arrive(delivery_of(ev));
		break;
	case EVENT_HEAL:
		end_fault_phase(w);
		break;
	}
}

/* A run does not end while a call from its fault phase could still miss its deadline. */
static bool is_finished(const struct world *w)
{
	/* Clients must have time to visit every node. */
	const int64_t quiet_us = SIM_QUIET_US + (int64_t)w->plan.rtt_ms * 1000 * 20;

	if (w->settled_us == 0)
		return w->now_us > w->plan.length_us + liveness_heal_limit_us(w) + SIM_SERVING_US +
		                       SIM_QUIET_US;
	return w->now_us >= w->settled_us + quiet_us && !callers_are_waiting(w) &&
	       !sim_subscribers_are_waiting(w) && !note_takers_are_waiting(w);
}

bool world_run(struct world *w)
{
	struct event ev;

	for (unsigned i = 0; i < w->n; i++)
		world_schedule(w, prng_range(&w->random, 0, 300000), EVENT_START, i, 0);
	for (size_t i = 0; i < w->plan.n; i++)
		world_schedule(w, w->plan.faults[i].at_us, EVENT_FAULT, i, 0);
	world_schedule(w, w->plan.length_us, EVENT_HEAL, 0, 0);
	world_schedule(w, SIM_NET_TICK_US, EVENT_NET_TICK, 0, 0);
	clients_start(w);
	readers_start(w);
	callers_start(w);
	while (!w->failed && !is_finished(w) && next_event(w, &ev)) {
		w->now_us = ev.at_us;
		w->stats.events++;
		dispatch_event(w, &ev);
	}
	if (!w->failed)
		readers_check(w);
	if (!w->failed)
		callers_check(w);
	if (!w->failed)
		reissuers_check(w);
	check_conflict_outcome(w);
	if (!w->failed && w->plan.witnesses == 0)
		check_end_of_run(w);
	if (w->options.history != NULL)
		check_save_history(w, w->options.history);
	for (unsigned i = 0; i < w->n; i++) {
		w->stats.chunks_stored += w->nodes[i].disk.chunks.n_stored;
		w->stats.chunks_read += w->nodes[i].disk.chunks.n_read;
	}
	w->stats.virtual_us = w->now_us;
	return !w->failed;
}

struct world *world_new(const struct sim_options *options, const struct plan *plan)
{
	struct world *w = calloc(1, sizeof *w);

	assert(w != NULL && plan->nodes >= 1 && plan->nodes + plan->standbys <= SIM_NODES_MAX);
	w->options = *options;
	w->plan = *plan;
	w->n = plan->nodes + plan->standbys;
	w->random = world_derive_prng(plan->seed, 1);
	w->stats.margin_min_us = INT64_MAX;
	for (unsigned i = 0; i < w->n; i++)
		process_init(w, i);
	w->net = network_new(w);
	w->checks = checks_new(w);
	w->clients = clients_new(w);
	w->objects = sim_objects_new(w);
	w->readers = readers_new(w);
	w->http = sim_http_new(w);
	w->tools = tools_new(w);
	w->upstreams = sim_upstreams_new(w);
	w->mcp_clients = callers_new(w);
	w->subscribers = sim_subscribers_new(w);
	w->grant_users = grant_users_new(w);
	w->key_holders = key_holders_new(w);
	w->appliers = appliers_new(w);
	w->denied_users = denied_users_new(w);
	w->homes = sim_homes_new(w);
	w->notes = notes_new();
	w->note_takers = note_takers_new(w);
	w->reissuers = reissuers_new(w);
	w->table_users = table_users_new(w);
	w->login_clients = login_clients_new(w);
	w->operator_state = operator_new(w);
	return w;
}

void world_free(struct world *w)
{
	if (w == NULL)
		return;
	w->failed = true; /* ignore check failures during teardown */
	w->options.trace = false;
	for (unsigned i = 0; i < w->n; i++)
		process_free(&w->nodes[i]);
	callers_free(w->mcp_clients);
	sim_subscribers_free(w->subscribers);
	key_holders_free(w->key_holders);
	appliers_free(w->appliers);
	denied_users_free(w->denied_users);
	note_takers_free(w->note_takers);
	reissuers_free(w->reissuers);
	grant_users_free(w->grant_users);
	free(w->table_users);
	login_clients_free(w->login_clients);
	sim_http_free(w->http);
	sim_upstreams_free(w->upstreams);
	sim_homes_free(w->homes);
	free(w->notes);
	tools_free(w->tools);
	clients_free(w->clients);
	sim_objects_free(w->objects);
	readers_free(w->readers);
	checks_free(w->checks);
	network_free(w->net);
	operator_free(w->operator_state);
	for (size_t i = 0; i < w->heap.n; i++) {
		if (w->heap.items[i].type == EVENT_REPLY)
			clients_discard_reply(w->heap.items[i].b);
		else if (w->heap.items[i].type == EVENT_DELIVERY)
			free(delivery_of(&w->heap.items[i]));
	}
	free(w->heap.items);
	free(w);
}
