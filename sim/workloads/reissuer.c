#include "sim/workloads/reissuer.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "sim/workloads/key_holder.h"
#include "sim/workloads/mcp_client.h"

enum {
	REISSUERS = 12,
	REQUESTS_MAX = 4096, /* per run; the clients then stop */
	START_US = 1000000,
	GAP_MAX_US = 3000000, /* before a new call, and before a reissue that is not sent at once */
	RETRY_US = 500000,    /* after a rejection */
	SILENCE_US = 25000000, /* longer than a node withholds a response */
	HANG_UP_PERCENT = 15,
	HANG_UP_MAX_US = 20000000,
	PARALLEL_PERCENT = 50,
	LONG_PAUSE_US = 1000000, /* a node cannot tell a shorter one from a hang-up */
	SETTLE_US = 3000000,     /* a fault may still affect requests for this long after it ends */
	REMOVAL_US = 1000000, /* a node has removed a stream record this long after the response */
	RECORD_US = 15500000, /* and it has stored one this long after a stream has started */
	RECORD_ROUND_TRIPS = 8,
	BODY_MAX = 1024,
};

/* One of the two connections of a reissuer. */
struct reissuer_conn {
	struct reissuer *client;
	struct sim_http_conn http;
	struct reissuer_request *request;      /* in progress, or NULL */
	const struct reissuer_request *failed; /* the request to send again, or NULL */
	int64_t send_us;                       /* when to send the next request, or INT64_MAX */
	int64_t hang_up_us;                    /* or INT64_MAX */
};

struct reissuer {
	unsigned index;
	const struct tool *tool;
	unsigned upstream;
	struct reissuer_conn main;
	struct reissuer_conn parallel; /* starts a new call only together with main */
};

struct reissuers {
	struct prng random;
	struct reissuer list[REISSUERS];
	struct reissuer_request requests[REQUESTS_MAX];
	size_t n_requests;
	int64_t fault_us; /* the latest tick at which the cluster was not healthy */
};

/* --- Sending --------------------------------------------------------------------------------- */

static bool has_users(const struct world *w)
{
	return plan_has_state(&w->plan, PLAN_STATE_USER);
}

static uint64_t new_call(struct world *w, const struct reissuer *client)
{
	const bool has_own_state =
	    client->tool->upstream && w->plan.upstreams[client->upstream].state == PLAN_STATE_USER;

	return tools_new_call(w, client->tool, client->upstream,
	                      has_own_state ? 1 + client->index % SIM_USERS : 0);
}

/* Different users make identical calls, which must never meet. */
static void send_call(struct reissuer_conn *conn, const char *authorization)
{
	const struct world *w = conn->http.world;
	const unsigned job = has_users(w) ? conn->client->index / SIM_USERS : conn->client->index;
	const uint64_t call = conn->request->call;
	const char *name = tools_ledger_entry(w, call)->name;
	const char *version = mcp_version_name(MCP_2026_07_28);
	AUTO_BUF body = buf_with_limit(BODY_MAX);

	buf_printf(&body,
	           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"tools/call\",\"params\":"
	           "{\"name\":\"%s\",\"arguments\":{\"job\":%u},",
	           call, name, job);
	buf_printf(&body, "\"_meta\":{\"call\":%" PRIu64 ",\"progressToken\":%" PRIu64 ",", call,
	           call);
	buf_printf(&body, "\"" MCP_META("protocolVersion") "\":\"%s\",", version);
	buf_printf(&body, "\"" MCP_META("clientCapabilities") "\":{}}}}");
	sim_http_send(&conn->http, &(struct sim_http_request){.http_method = HTTP_METHOD_POST,
	                                                      .version = version,
	                                                      .method = "tools/call",
	                                                      .name = name,
	                                                      .authorization = authorization,
	                                                      .body = buf_text(&body)});
}

/* Half of the clients never send calls in parallel, which lets the checker expect more of them. */
static void schedule_parallel_call(struct reissuer *client)
{
	const struct world *w = client->main.http.world;
	struct prng *random = &w->reissuers->random;

	if (client->index < REISSUERS / 2 || client->parallel.send_us != INT64_MAX ||
	    client->parallel.request != NULL || !world_chance(random, PARALLEL_PERCENT))
		return;
	client->parallel.send_us = w->now_us;
	if (client->main.failed == NULL && world_chance(random, 50))
		client->parallel.send_us += prng_range(random, 0, HANG_UP_MAX_US);
}

static void start_request(struct reissuer_conn *conn)
{
	struct world *w = conn->http.world;
	struct reissuers *all = w->reissuers;
	struct reissuer *client = conn->client;
	const char *authorization = key_holders_authorization(w, client->index % SIM_USERS);

	if (all->n_requests == REQUESTS_MAX || (has_users(w) && authorization == NULL))
		return;
	conn->request = &all->requests[all->n_requests++];
	*conn->request =
	    (struct reissuer_request){.client = client->index,
	                              .call = new_call(w, client),
	                              .sent_us = w->now_us,
	                              .is_disturbed = all->fault_us + SETTLE_US > w->now_us,
	                              .previous = conn->failed};
	conn->send_us = conn->hang_up_us = INT64_MAX;
	if (world_chance(&all->random, HANG_UP_PERCENT))
		conn->hang_up_us = w->now_us + prng_range(&all->random, 0, HANG_UP_MAX_US);
	world_trace(w, NULL, "call", "r%u: %s %" PRIu64 "%s", client->index + 1, client->tool->name,
	            conn->request->call, conn->failed == NULL ? "" : ", reissued");
	send_call(conn, authorization);
	if (conn == &client->main)
		schedule_parallel_call(client);
}

/* --- Receiving ------------------------------------------------------------------------------- */

static void end_request(struct reissuer_conn *conn, enum reissuer_end end, const char *text)
{
	struct world *w = conn->http.world;
	struct prng *random = &w->reissuers->random;
	struct reissuer_request *request = conn->request;
	const bool has_failed = end == REISSUER_BROKEN || end == REISSUER_REJECTED;

	request->end = end;
	request->ended_us = w->now_us;
	request->is_cut_off = !sim_http_all_reachable_since(w, request->sent_us);
	world_hash_event(w, 452, request->call, end);
	world_trace(w, request->node, end == REISSUER_ANSWERED ? "call+" : "call-",
	            "r%u: %" PRIu64 "%s: %s", request->client + 1, request->call,
	            request->has_note ? ", with the note" : "", text);
	sim_http_close(&conn->http);
	conn->request = NULL;
	conn->failed = has_failed ? request : NULL;
	if (!has_failed && conn != &conn->client->main)
		return;
	conn->send_us = w->now_us + (request->stream_us != 0 ? 0 : RETRY_US);
	if (world_chance(random, 50))
		conn->send_us += prng_range(random, 0, GAP_MAX_US);
}

static bool has_exited_or_is_fenced(const struct reissuer_request *request)
{
	const struct node *node = request->node;
	enum status reason;

	if (node == NULL)
		return false;
	return node->generation != request->generation || node->state != PROCESS_UP ||
	       core_rejects_requests(node->core, &reason);
}

/* A node cannot know that a response which it has completed was lost on its way. */
static void on_broken(struct reissuer_conn *conn, bool was_closed_by_node)
{
	struct reissuer_request *request = conn->request;
	const bool was_responding = conn->http.in_progress || !conn->http.accepted;

	if (!was_responding && !was_closed_by_node)
		request->node = NULL;
	else
		request->is_lost = was_closed_by_node || has_exited_or_is_fenced(request);
	end_request(conn, REISSUER_BROKEN, "connection closed before the response");
}

/* Return the first text of a result that is not a note, or the message of an error. */
static const char *response_text(const json_t *message)
{
	const json_t *content = json_object_get(json_object_get(message, "result"), "content");
	const json_t *block;
	size_t i;

	json_array_foreach (content, i, block) {
		if (!text_starts_with(json_get_str(block, "text"), "Note: "))
			return json_get_str(block, "text");
	}
	return json_get_str(json_object_get(message, "error"), "message");
}

static void on_message(struct reissuer_conn *conn, unsigned status, const char *body)
{
	struct world *w = conn->http.world;
	struct reissuer_request *request = conn->request;
	const char *tool = conn->client->tool->name;
	json_auto_t *message = json_loads(body, 0, NULL);
	const char *text = message == NULL ? body : response_text(message);

	if (json_object_get(message, "method") != NULL)
		return;
	if (status == 200 && (uint64_t)json_get_int(message, "id") != request->call)
		world_fail(w, CHECK_CALL_STREAM,
		           "call %" PRIu64 " received the response to another request",
		           request->call);
	request->has_note = strstr(body, "It was not run again") != NULL;
	if (text_starts_with(text, tool))
		request->result_of = strtoull(text + strlen(tool), NULL, 10);
	else
		check_reissuer_error(w, request, status, text);
	end_request(conn, status == 200 ? REISSUER_ANSWERED : REISSUER_REJECTED, text);
}

/* A stream starts with a record if it was held back, or if it continues another call. */
static void on_stream_begin(struct reissuer_conn *conn)
{
	const struct world *w = conn->http.world;
	struct reissuer_request *request = conn->request;

	request->stream_us = w->now_us;
	request->has_record = conn->http.balancer == BALANCER_RETRIES ||
	                      tools_ledger_entry(w, request->call)->runs == 0;
}

static void on_part(struct sim_http_conn *http, const struct sim_http_part *part)
{
	struct reissuer_conn *conn = CONTAINER_OF(http, struct reissuer_conn, http);
	struct caller_sse_event event;

	switch (part->type) {
	case SIM_HTTP_RESPONSE:
		if (part->from_balancer)
			end_request(conn, REISSUER_REJECTED, "no node is available");
		else
			on_message(conn, part->code, part->bytes);
		break;
	case SIM_HTTP_STREAM_BEGIN:
		on_stream_begin(conn);
		break;
	case SIM_HTTP_STREAM_EVENT:
		caller_parse_event(part, &event);
		if (event.data != NULL)
			on_message(conn, 200, event.data);
		break;
	case SIM_HTTP_STREAM_END:
	case SIM_HTTP_DISCONNECTED:
		on_broken(conn, part->type == SIM_HTTP_STREAM_END);
		break;
	}
}

/* --- Timers ---------------------------------------------------------------------------------- */

static bool has_had_time_for_record(const struct reissuer_conn *conn)
{
	const struct world *w = conn->http.world;
	const struct reissuer_request *request = conn->request;
	const int64_t delay_us = RECORD_US + RECORD_ROUND_TRIPS * (int64_t)w->plan.rtt_ms * 1000;

	if (request->stream_us == 0 || sim_http_serving_node(&conn->http) == NULL)
		return false;
	return w->now_us - request->stream_us > delay_us &&
	       w->now_us - w->reissuers->fault_us > REMOVAL_US;
}

static void run_conn(struct reissuer_conn *conn)
{
	const int64_t now_us = conn->http.world->now_us;

	if (conn->request == NULL && now_us >= conn->send_us)
		start_request(conn);
	if (conn->request == NULL)
		return;
	if (conn->http.node != NULL) {
		conn->request->node = conn->http.node;
		conn->request->generation = conn->http.generation;
	}
	if (has_had_time_for_record(conn))
		conn->request->has_record = true;
	if (now_us >= conn->hang_up_us)
		end_request(conn, REISSUER_HUNG_UP, "the client hung up");
	else if (now_us - conn->http.last_activity_us > SILENCE_US)
		on_broken(conn, false);
}

/* A load balancer closes the streams of a paused node before it is known how long the pause is. */
static bool broke_in_long_pause(const struct reissuer_request *request)
{
	const struct node *node = request->node;

	if (request->end != REISSUER_BROKEN || node == NULL || !node->paused)
		return false;
	return node->paused_us <= request->ended_us &&
	       node->world->now_us - node->paused_us >= LONG_PAUSE_US;
}

static void note_fault(struct world *w)
{
	struct reissuers *all = w->reissuers;

	all->fault_us = w->now_us;
	for (size_t i = 0; i < all->n_requests; i++) {
		struct reissuer_request *request = &all->requests[i];
		const bool has_ended = request->end != REISSUER_WAITING;

		if (!has_ended || w->now_us - request->ended_us < REMOVAL_US) {
			request->is_disturbed = true;
			request->is_disturbed_late = has_ended || request->stream_us != 0;
		}
		if (broke_in_long_pause(request))
			request->is_lost = true;
	}
}

void reissuers_tick(struct world *w)
{
	if (!w->plan.reissues)
		return;
	if (!check_all_nodes_healthy(w) ||
	    !sim_http_all_reachable_since(w, w->now_us - SIM_NET_TICK_US))
		note_fault(w);
	for (unsigned i = 0; i < REISSUERS; i++) {
		run_conn(&w->reissuers->list[i].main);
		run_conn(&w->reissuers->list[i].parallel);
	}
}

void reissuers_check(struct world *w)
{
	check_reissues(w, w->reissuers->requests, w->reissuers->n_requests);
}

/* A built-in tool runs on the entry node, and that of an upstream often on another. The policy
 * engine needs the number of a call in its arguments. */
static void choose_tool(const struct plan *plan, struct prng *random, struct reissuer *client)
{
	bool uses_upstream = plan->n_upstreams > 0 && !plan->policy && world_chance(random, 50);

	if (uses_upstream) {
		client->upstream = (unsigned)(prng_next(random) % plan->n_upstreams);
		uses_upstream = plan->upstreams[client->upstream].state != PLAN_STATE_SESSION;
	}
	client->tool = tools_all;
	while (client->tool->behavior != TOOL_LONG || client->tool->upstream != uses_upstream)
		client->tool++;
}

struct reissuers *reissuers_new(struct world *w)
{
	struct reissuers *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 174);
	for (unsigned i = 0; i < REISSUERS; i++) {
		struct reissuer *client = &all->list[i];
		const struct sim_http_conn http = {
		    .on_part = on_part,
		    .world = w,
		    .balancer = (enum balancer)(prng_next(&all->random) % BALANCERS)};

		client->index = i;
		choose_tool(&w->plan, &all->random, client);
		if (i % SIM_USERS != 0) { /* the same call as that of the previous user */
			client->tool = all->list[i - 1].tool;
			client->upstream = all->list[i - 1].upstream;
		}
		client->main = client->parallel =
		    (struct reissuer_conn){.client = client, .http = http, .send_us = INT64_MAX};
		client->main.send_us = START_US + prng_range(&all->random, 0, GAP_MAX_US);
	}
	return all;
}

void reissuers_free(struct reissuers *all)
{
	for (unsigned i = 0; i < REISSUERS; i++) {
		sim_http_close(&all->list[i].main.http);
		sim_http_close(&all->list[i].parallel.http);
	}
	free(all);
}
