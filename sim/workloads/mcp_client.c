#include "sim/workloads/mcp_client.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/check.h"
#include "sim/checkers/internal.h"
#include "sim/environment/member.h"
#include "sim/workloads/key_holder.h"

enum {
	START_MIN_US = 500000, /* early enough to overlap with cluster bootstrap */
	START_MAX_US = 3000000,
	RETRY_US = 300000,      /* delay before retrying a failed initialize */
	RECONNECT_US = 1000000, /* time for nodes to reconnect after a partition */
	CALLS_MAX = 40,         /* tool calls per session */
	DELETION_PROBES = 4,    /* pings sent to a deleted session */
	BODY_MAX = 1024,
};

void caller_set_timer(struct mcp_caller *c, unsigned timer, int64_t delay_us)
{
	struct world *w = c->world;

	world_schedule(w, w->now_us + delay_us, EVENT_MCP_CLIENT,
	               c->index * (uint64_t)CALLER_TIMERS + timer, ++c->timers[timer]);
}

static void set_session_timer(struct mcp_caller *c, int64_t delay_us)
{
	caller_set_timer(c, CALLER_TIMER_SESSION, delay_us);
}

void caller_parse_event(const struct sim_http_part *p, struct caller_sse_event *ret)
{
	const char *line = p->bytes;

	*ret = (struct caller_sse_event){.retry_ms = -1};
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

static void begin_calls(struct mcp_caller *c)
{
	struct prng *random = &c->world->mcp_clients->random;

	c->deleting = false;
	c->calls_left = (unsigned)prng_range(random, 1, CALLS_MAX);
	/* A new client object may reuse an existing session and restart its request IDs. */
	if (prng_next(random) & 1)
		c->next_id = 0;
	for (unsigned i = 0; i < CALLER_CONCURRENCY; i++) {
		c->calls[i].ended = false; /* do not repeat a call from the previous session */
		tool_call_set_timer(&c->calls[i], prng_range(random, 0, RETRY_US));
	}
	set_session_timer(c, RETRY_US);
}

static void send_initialize(struct mcp_caller *c)
{
	struct buf body;

	buf_init(&body, BODY_MAX);
	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"initialize\",\"params\":"
	           "{\"protocolVersion\":\"%s\",\"capabilities\":{\"elicitation\":{}}}}",
	           c->next_id++, mcp_version_name(c->version));
	sim_http_send(&c->conn, &(struct sim_http_request){.http_method = HTTP_METHOD_POST,
	                                                   .body = buf_text(&body)});
	buf_close(&body);
}

static void send_request(struct mcp_caller *c, enum http_request_method method, const char *body)
{
	sim_http_send(&c->conn, &(struct sim_http_request){.http_method = method,
	                                                   .version = mcp_version_name(c->version),
	                                                   .session = c->session,
	                                                   .body = body});
}

static void send_probe(struct mcp_caller *c)
{
	send_request(c, HTTP_METHOD_POST, "{\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"ping\"}");
}

static void on_initialize_response(struct mcp_caller *c, const struct sim_http_part *p)
{
	if (p->type != SIM_HTTP_RESPONSE || p->code != 200 || p->session[0] == '\0') {
		set_session_timer(c, RETRY_US);
		return;
	}
	(void)snprintf(c->session, sizeof c->session, "%s", p->session);
	world_trace(c->world, NULL, "session", "c%u: %s", c->index + 1, c->session);
	c->session_number = ++c->world->mcp_clients->sessions;
	memset(c->servers, 0, sizeof c->servers);
	begin_calls(c);
	if (mcp_supports_priming(c->version))
		caller_stream_start(&c->stream);
}

/* Handle the response to a ping on a deleted session, which no node may accept. */
static void on_probe_response(struct mcp_caller *c, const struct sim_http_part *p)
{
	if (p->type == SIM_HTTP_RESPONSE && p->code == 200)
		world_fail(c->world, CHECK_CALL_SESSION,
		           "deleted session %s still accepts requests", c->session);
	if (--c->probes_left == 0)
		c->session[0] = '\0';
	set_session_timer(c, 0);
}

static void on_delete_response(struct mcp_caller *c, const struct sim_http_part *p)
{
	if (p->type == SIM_HTTP_RESPONSE && p->code == 404 && c->conn.attempts == 1)
		world_fail(c->world, CHECK_CALL_SESSION, "DELETE of live session %s returned 404",
		           c->session);
	world_trace(c->world, NULL, "session", "c%u: DELETE %s returned %u", c->index + 1,
	            c->session, p->code);
	if (p->type == SIM_HTTP_RESPONSE && p->code == 200)
		c->probes_left = DELETION_PROBES;
	else
		c->session[0] = '\0'; /* abandon the session, which may still exist */
	set_session_timer(c, 0);
}

static void on_session_response(struct sim_http_conn *conn, const struct sim_http_part *p)
{
	struct mcp_caller *c = CONTAINER_OF(conn, struct mcp_caller, conn);

	if (p->type == SIM_HTTP_STREAM_BEGIN || p->type == SIM_HTTP_STREAM_EVENT)
		world_fail(c->world, CHECK_CALL_STREAM,
		           "received an SSE stream instead of a single response");
	else if (c->probes_left > 0)
		on_probe_response(c, p);
	else if (c->deleting)
		on_delete_response(c, p);
	else
		on_initialize_response(c, p);
}

static bool is_busy(const struct mcp_caller *c)
{
	for (unsigned i = 0; i < CALLER_CONCURRENCY; i++) {
		if (c->calls[i].state != TOOL_CALL_IDLE)
			return true;
	}
	return false;
}

static void on_session_timer(struct mcp_caller *c)
{
	if (!sim_http_is_idle(&c->conn))
		return;
	c->authorization = key_holders_authorization(c->world, c->index % SIM_USERS);
	if (c->authorization == NULL && plan_has_state(&c->world->plan, PLAN_STATE_USER)) {
		set_session_timer(c, RETRY_US); /* the user's key does not exist yet */
		return;
	}
	if (c->probes_left > 0) {
		send_probe(c);
	} else if (c->version == MCP_2026_07_28) {
		if (c->calls_left == 0)
			begin_calls(c);
	} else if (c->session[0] == '\0') {
		c->deleting = false;
		send_initialize(c);
	} else if (c->calls_left > 0 || is_busy(c)) {
		set_session_timer(c, RETRY_US);
	} else if (c->world->plan.retention) {
		caller_stream_stop(&c->stream);
		c->session[0] = '\0';
		set_session_timer(c, 0);
	} else {
		c->deleting = true;
		caller_stream_stop(&c->stream);
		send_request(c, HTTP_METHOD_DELETE, NULL);
	}
}

/* --- Client set ------------------------------------------------------------------------------ */

void callers_on_timer(struct world *w, uint64_t timer_id, uint64_t generation)
{
	struct mcp_caller *c = &w->mcp_clients->list[timer_id / CALLER_TIMERS];
	const uint64_t kind = timer_id % CALLER_TIMERS;

	if (generation != c->timers[kind])
		return;
	switch (kind) {
	case CALLER_TIMER_SESSION:
		on_session_timer(c);
		break;
	case CALLER_TIMER_READ:
		caller_stream_connect(&c->stream);
		break;
	case CALLER_TIMER_WRITE:
		caller_stream_append(&c->stream);
		break;
	default:
		tool_call_on_timer(&c->calls[kind]);
	}
}

static bool has_only_partial_partitions(const struct plan *plan)
{
	for (size_t i = 0; i < plan->n; i++) {
		if (plan->faults[i].kind != FAULT_PARTITION &&
		    plan->faults[i].kind != FAULT_PARTITION_ONE_WAY)
			return false;
	}
	return true;
}

/* A node that is degraded only by a partial partition serves all calls, through the leader. */
static bool all_nodes_serving(const struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		enum cluster_state state;

		if (w->nodes[i].state != PROCESS_UP)
			return false;
		state = core_state(w->nodes[i].core);
		if (state != CLUSTER_SERVING &&
		    (state != CLUSTER_DEGRADED || !has_only_partial_partitions(&w->plan)))
			return false;
	}
	return true;
}

/* Return true if a quorum of nodes has been in the majority partition for at least RECONNECT_US. A
 * node that has just returned needs that time to reconnect. */
static bool has_stable_quorum(struct world *w)
{
	struct member_set e;
	unsigned settled = 0;

	member_set_current(w, &e);
	for (unsigned i = 0; i < w->n; i++) {
		if ((w->checks->clique >> i & 1) == 0)
			w->mcp_clients->isolated_us[i] = w->now_us;
		settled += w->mcp_clients->isolated_us[i] + RECONNECT_US < w->now_us;
	}
	return settled >= e.quorum;
}

void callers_sample_availability(struct world *w)
{
	const bool electable = liveness_can_elect(w);
	const bool settled = has_stable_quorum(w);

	if (!all_nodes_serving(w))
		w->mcp_clients->not_serving_us = w->now_us;
	if (!electable || !settled || !sim_http_any_reachable(w, w->checks->clique))
		w->mcp_clients->outage_us = w->now_us;
}

void callers_on_link_loss(struct node *node)
{
	struct world *w = node->world;

	w->mcp_clients->isolated_us[node->index] = w->now_us;
	callers_sample_availability(w);
}

void callers_tick(struct world *w)
{
	struct callers *all = w->mcp_clients;

	callers_sample_availability(w);
	check_upstream_notes_tick(w);
	for (unsigned i = 0; i < all->n; i++) {
		for (unsigned k = 0; k < CALLER_CONCURRENCY; k++)
			tool_call_tick(&all->list[i].calls[k]);
	}
}

bool callers_are_waiting(const struct world *w)
{
	for (unsigned i = 0; i < w->mcp_clients->n; i++) {
		for (unsigned k = 0; k < CALLER_CONCURRENCY; k++) {
			const struct tool_call *t = &w->mcp_clients->list[i].calls[k];

			if (t->state != TOOL_CALL_IDLE && t->started_us < w->healed_us)
				return true;
		}
	}
	return false;
}

void callers_start(struct world *w)
{
	for (unsigned i = 0; i < w->mcp_clients->n; i++)
		set_session_timer(&w->mcp_clients->list[i],
		                  prng_range(&w->mcp_clients->random, START_MIN_US, START_MAX_US));
}

/* Choose a random protocol version, favoring 2025-11-25 because most clients use it. */
static enum mcp_version choose_version(struct prng *random)
{
	static const enum mcp_version versions[] = {MCP_2025_11_25, MCP_2025_11_25, MCP_2025_11_25,
	                                            MCP_2025_06_18, MCP_2026_07_28, MCP_2026_07_28};

	return versions[prng_next(random) % (sizeof versions / sizeof versions[0])];
}

void callers_check(struct world *w)
{
	for (unsigned i = 0; i < w->mcp_clients->n; i++)
		caller_stream_check(&w->mcp_clients->list[i].stream);
}

struct callers *callers_new(struct world *w)
{
	struct callers *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 34);
	if (w->plan.mcp && !w->plan.denials && !w->plan.homes)
		all->n = (unsigned)prng_range(&all->random, 2, CALLERS_MAX);
	for (unsigned i = 0; i < all->n; i++) {
		struct mcp_caller *c = &all->list[i];

		c->index = i;
		c->world = w;
		c->version = choose_version(&all->random);
		c->balancer = (enum balancer)(prng_next(&all->random) % BALANCERS);
		c->conn = (struct sim_http_conn){.on_part = on_session_response,
		                                 .world = w,
		                                 .balancer = c->balancer,
		                                 .authorization = &c->authorization};
		caller_stream_init(&c->stream, c);
		for (unsigned k = 0; k < CALLER_CONCURRENCY; k++)
			tool_call_init(&c->calls[k], c);
	}
	return all;
}

void callers_free(struct callers *all)
{
	for (unsigned i = 0; i < all->n; i++) {
		sim_http_close(&all->list[i].conn);
		caller_stream_stop(&all->list[i].stream);
		for (unsigned k = 0; k < CALLER_CONCURRENCY; k++)
			tool_call_close(&all->list[i].calls[k]);
	}
	free(all);
}
