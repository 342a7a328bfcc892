/* HTTP between simulated nodes and their upstreams: lib/http/io/client.h at one end, and the server
 * side of Streamable HTTP (MCP 2025-11-25) at the other.
 *
 * Each request has its own connection, so requests overtake each other. The server is reachable
 * from nodes that are partitioned, and keeps its sessions and calls when a node exits. It assigns
 * no event IDs and has no GET stream. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/http/io/client.h"
#include "sim/environment/delivery.h"
#include "sim/environment/loop.h"
#include "sim/environment/process.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/mcp_server.h"
#include "sim/workloads/policy_engine.h"

enum { LATENCY_MIN_US = 100, LATENCY_MAX_US = 3000, EVENT_MAX = 1 << 16 };
enum { POLICY_SLOWDOWN = 40 }; /* so that faults often strike during an evaluation */

struct http_client {
	struct node *node;
	struct http_client_ops ops;
};

struct upstream_request {
	struct queue link;
	struct node *node;
	struct http_client *client; /* NULL once no more callbacks may run */
	void *arg;
	uint64_t id;
	char method[8];
	unsigned upstream;
	uint64_t session; /* server ID in the Mcp-Session-Id of the request and response, or 0 */
	struct delivery_route to_node;
	struct server_output output;
	unsigned status_code; /* 0 until the response has started */
	bool is_stream;
	bool sent;     /* the request has reached the server's host */
	bool finished; /* the response has ended, or the connection was reset */
};

static int64_t random_latency_us(const struct world *w)
{
	return prng_range(&w->upstreams->random, LATENCY_MIN_US, LATENCY_MAX_US);
}

/* --- Client side ----------------------------------------------------------------------------- */

static void close_request(struct upstream_request *request)
{
	request->client = NULL;
	queue_remove(&request->link);
	queue_push(&request->node->world->upstreams->closed_requests, &request->link);
}

static void deliver_headers(void *arg, const char *session)
{
	const struct upstream_request *request = arg;
	const struct http_client *client = request->client;
	const struct http_client_head head = {.code = request->status_code,
	                                      .type = request->is_stream ? "text/event-stream"
	                                                                 : "application/json",
	                                      .session = session,
	                                      .location = "",
	                                      .server = "",
	                                      .challenge = ""};

	if (client == NULL)
		return;
	client->ops.on_headers(request->arg, request->id, &head);
	client->ops.on_batch_end(client->ops.batch_arg);
}

static void deliver_body(void *arg, const char *text)
{
	const struct upstream_request *request = arg;
	const struct http_client *client = request->client;

	if (client == NULL)
		return;
	client->ops.on_body(request->arg, request->id, text, strlen(text));
	client->ops.on_batch_end(client->ops.batch_arg);
}

static void deliver_end(void *arg, const char *failure)
{
	struct upstream_request *request = arg;
	const struct http_client *client = request->client;

	if (client == NULL)
		return;
	close_request(request);
	client->ops.on_complete(request->arg, request->id, failure[0] == '\0' ? NULL : failure,
	                        request->sent);
	client->ops.on_batch_end(client->ops.batch_arg);
}

/* --- Server side ----------------------------------------------------------------------------- */

static void send_to_node(struct upstream_request *request, delivery_cb *cb, const char *text)
{
	const struct world *w = request->node->world;

	if (!request->finished)
		delivery_send(&request->to_node, w->now_us + random_latency_us(w), cb, request,
		              (struct bytes_view){(const uint8_t *)text, strlen(text)});
	request->finished = request->finished || cb == deliver_end;
}

static void send_headers(struct upstream_request *request, unsigned status_code)
{
	char session[64] = "";

	if (request->session != 0)
		(void)snprintf(session, sizeof session, SIM_UPSTREAM_SESSION "%" PRIu64,
		               request->session);
	request->status_code = status_code;
	send_to_node(request, deliver_headers, session);
}

static void send_status(struct upstream_request *request, unsigned status_code)
{
	send_headers(request, status_code);
	send_to_node(request, deliver_end, "");
}

/* The response is an SSE stream if another message precedes it. */
static void write_message(struct server_output *output, struct bytes_view message, bool is_response)
{
	struct upstream_request *request = CONTAINER_OF(output, struct upstream_request, output);
	struct buf text;

	if (request->status_code == 0) {
		request->is_stream = !is_response;
		send_headers(request, 200);
	}
	buf_init(&text, EVENT_MAX);
	buf_printf(&text, request->is_stream ? "data: %.*s\n\n" : "%.*s", (int)message.len,
	           (const char *)message.at);
	send_to_node(request, deliver_body, buf_text(&text));
	buf_close(&text);
	if (is_response)
		send_to_node(request, deliver_end, "");
}

static void record_sender(struct sim_server *server, const struct delivery_route *sender)
{
	const bool is_same_process =
	    server->sender == sender->node && server->sender_generation == sender->generation;

	if (server->sender != NULL && !is_same_process)
		server->changed_owner = true;
	server->sender = sender->node;
	server->sender_generation = sender->generation;
}

static void serve_request(void *arg, const char *body)
{
	struct upstream_request *request = arg;
	struct world *w = request->node->world;
	struct sim_server *server;

	if (request->finished)
		return;
	if (w->upstreams->list[request->upstream].outages > 0) {
		send_to_node(request, deliver_end, "Connection refused");
		return;
	}
	request->sent = true;
	server = request->session == 0 ? sim_server_new(request->node, request->upstream)
	                               : sim_server_find(w, request->session);
	request->session = server->id;
	record_sender(server, &request->to_node);
	if (server->stopped) {
		send_status(request, 404);
	} else if (strcmp(request->method, "GET") == 0) {
		send_status(request, 405);
	} else if (strcmp(request->method, "DELETE") == 0) {
		world_trace(w, request->node, "server", "DELETE of %" PRIu64, server->id);
		sim_server_stop(server);
		send_status(request, 200);
	} else if (!sim_server_receive(server, body, &request->output)) {
		send_status(request, 202);
	}
}

static void serve_evaluation(void *arg, const char *body)
{
	struct upstream_request *request = arg;
	const char *response = policy_engine_evaluate(request->node->world, body);

	if (response == NULL)
		send_status(request, 500);
	else
		write_message(&request->output, text_view(response), true);
}

/* --- lib/http/io/client.h --------------------------------------------------------------------- */

enum status http_client_open(struct uv_loop_s *loop, const struct http_client_config *config,
                             const struct http_client_ops *ops, struct http_client **ret)
{
	(void)config;
	*ret = malloc(sizeof **ret);
	assert(*ret != NULL);
	**ret = (struct http_client){loop->node, *ops};
	return ST_OK;
}

enum status http_client_send(struct http_client *c, const struct http_client_request *request)
{
	const char *session = strstr(request->headers, SIM_UPSTREAM_SESSION);
	const bool is_evaluation = strstr(request->url, SIM_POLICY_URL) != NULL;
	struct world *w = c->node->world;
	struct upstream_request *r;

	if (!process_fault_point(c->node))
		return ST_OK;
	r = malloc(sizeof *r);
	assert(r != NULL);
	*r = (struct upstream_request){
	    .node = c->node,
	    .client = c,
	    .arg = request->arg,
	    .id = request->id,
	    .upstream = (unsigned)strtoul(strrchr(request->url, '/') + 1, NULL, 10),
	    .session =
	        session == NULL ? 0 : strtoull(session + strlen(SIM_UPSTREAM_SESSION), NULL, 10),
	    .to_node = delivery_route_to(c->node),
	    .output.write = write_message};
	(void)snprintf(r->method, sizeof r->method, "%s", request->method);
	queue_push(&w->upstreams->requests, &r->link);
	if (request->arg == NULL)
		close_request(r);
	delivery_send(&(struct delivery_route){.world = w},
	              process_now(c->node) +
	                  random_latency_us(w) * (is_evaluation ? POLICY_SLOWDOWN : 1),
	              is_evaluation ? serve_evaluation : serve_request, r, request->body);
	return ST_OK;
}

/* Close the client's requests with this ID or argument, or all of them if both are zero. The server
 * still receives them. */
static void cancel_requests(const struct http_client *c, uint64_t id, const void *arg)
{
	QUEUE_EACH (struct upstream_request, r, &c->node->world->upstreams->requests, link) {
		if (r->client == c && (id == 0 || r->id == id) && (arg == NULL || r->arg == arg))
			close_request(r);
	}
}

void http_client_cancel(struct http_client *c, uint64_t request_id)
{
	cancel_requests(c, request_id, NULL);
}

void http_client_cancel_by_arg(struct http_client *c, const void *arg)
{
	cancel_requests(c, 0, arg);
}

void http_client_pause(struct http_client *c, const void *arg, bool pause)
{
	(void)c; /* no response reaches HTTP_CLIENT_PAUSE_THRESHOLD */
	(void)arg;
	(void)pause;
}

void http_client_close(struct http_client *c)
{
	if (c != NULL)
		cancel_requests(c, 0, NULL);
	free(c);
}

void http_client_close_gracefully(struct http_client *c)
{
	http_client_close(c);
}

/* --- Faults ---------------------------------------------------------------------------------- */

void sim_requests_reset(struct world *w, unsigned upstream)
{
	QUEUE_EACH (struct upstream_request, r, &w->upstreams->requests, link) {
		if (r->upstream != upstream || r->finished)
			continue;
		r->sent = true; /* the node cannot know whether it arrived */
		send_to_node(r, deliver_end, "Connection reset by peer");
	}
}

void sim_requests_free(struct sim_upstreams *all)
{
	assert(queue_empty(&all->requests));
	QUEUE_EACH (struct upstream_request, request, &all->closed_requests, link)
		free(request);
}
