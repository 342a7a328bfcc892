#include "sim/workloads/mcp_server.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/notes.h"
#include "sim/environment/delivery.h"
#include "sim/environment/homes.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/tool.h"

enum { MESSAGE_MAX = 8192, NOTE_CALL_MAX_US = 80000 };

/* A tools/call request in progress. */
struct server_call {
	struct queue link;
	struct sim_server *server;
	struct server_output *output;
	struct tool_run *run;
	uint64_t number;   /* call number in the ledger */
	json_t *id;        /* owned */
	json_t *token;     /* progress token; owned; may be NULL */
	uint64_t input_id; /* JSON-RPC ID of its unanswered elicitation, or 0 */
};

/* Write a message, which this takes ownership of. */
static void send_message(struct server_output *output, json_t *message)
{
	char text[MESSAGE_MAX];
	size_t len;

	(void)json_object_set_new(message, "jsonrpc", json_string("2.0"));
	len = json_dumpb(message, text, sizeof text, JSON_COMPACT);
	assert(len > 0 && len <= sizeof text);
	output->write(output, (struct bytes_view){(const uint8_t *)text, len},
	              json_object_get(message, "method") == NULL);
	json_decref(message);
}

/* --- Tool calls ------------------------------------------------------------------------------ */

static void free_call(struct server_call *call)
{
	queue_remove(&call->link);
	json_decref(call->id);
	json_decref(call->token);
	free(call);
}

static void on_progress(void *arg, unsigned done, unsigned total)
{
	const struct server_call *call = arg;

	if (call->number % 3 == 0) /* a keepalive, which the client must still see increase */
		done = 0;
	if (call->token != NULL)
		send_message(call->output,
		             json_pack("{s:s, s:{s:O, s:i, s:i, s:o}}", "method",
		                       "notifications/progress", "params", "progressToken",
		                       call->token, "progress", (int)done, "total", (int)total,
		                       "message", json_sprintf("%" PRIu64, call->number)));
}

static void on_elicitation(void *arg, json_t *params)
{
	struct server_call *call = arg;

	call->input_id = ++call->server->last_input_id;
	send_message(call->output, json_pack("{s:I, s:s, s:o}", "id", (json_int_t)call->input_id,
	                                     "method", "elicitation/create", "params", params));
}

static void on_result(void *arg, const char *text, int padding)
{
	struct server_call *call = arg;

	call->server->responses++;
	send_message(call->output,
	             json_pack("{s:O, s:{s:[{s:s, s:s}], s:{s:I, s:o}}}", "id", call->id, "result",
	                       "content", "type", "text", "text", text, "structuredContent",
	                       "server", (json_int_t)call->server->id, "padding",
	                       json_sprintf("%*s", padding, "")));
	free_call(call);
}

/* Like some real servers, an HTTP server quotes its session ID in errors. */
static void on_error(void *arg, const char *text)
{
	struct server_call *call = arg;
	const struct sim_server *server = call->server;
	json_t *session = server->world->plan.upstreams[server->upstream].http
	                      ? json_sprintf(SIM_UPSTREAM_SESSION "%" PRIu64, server->id)
	                      : NULL;

	call->server->responses++;
	send_message(call->output,
	             json_pack("{s:O, s:{s:i, s:s, s:o*}}", "id", call->id, "error", "code",
	                       RPC_INTERNAL_ERROR, "message", text, "data", session));
	free_call(call);
}

static struct server_call *find_call(const struct sim_server *server, const json_t *id)
{
	QUEUE_EACH (struct server_call, call, &server->calls, link) {
		if (json_equal(call->id, id) == 1)
			return call;
	}
	return NULL;
}

static void start_call(struct sim_server *server, json_t *id, const json_t *params,
                       struct server_output *output)
{
	static const struct tool_run_ops ops = {on_progress, on_elicitation, on_result, on_error};
	struct server_call *call = calloc(1, sizeof *call);

	assert(call != NULL);
	call->server = server;
	call->output = output;
	call->number = tools_call_number(params);
	call->id = json_incref(id);
	call->token =
	    json_incref(json_object_get(json_object_get(params, "_meta"), "progressToken"));
	queue_push(&server->calls, &call->link);
	world_trace(server->world, NULL, "server", "%" PRIu64 " received call %" PRIu64, server->id,
	            call->number);
	check_server_call(server, call->number);
	call->run = tools_start_run(server->world, NULL, call->number, &ops, call);
}

static void cancel_call(struct server_call *call)
{
	if (call == NULL)
		return;
	tools_cancel_run(call->server->world, call->run);
	free_call(call);
}

static void handle_input_response(struct sim_server *server, const json_t *message)
{
	const uint64_t id = (uint64_t)json_integer_value(json_object_get(message, "id"));

	for (struct queue *pos = server->calls.next; pos != &server->calls; pos = pos->next) {
		struct server_call *call = CONTAINER_OF(pos, struct server_call, link);

		if (call->input_id != id)
			continue;
		call->input_id = 0;
		tools_provide_input(server->world, call->run, json_object_get(message, "result"));
		return;
	}
}

/* --- Notes in a home ------------------------------------------------------------------------- */

static json_t *define_note_tools(void)
{
	return json_pack("{s:[{s:s, s:{s:s}}, {s:s, s:{s:s}, s:{s:b}}]}", "tools", "name",
	                 NOTES_WRITE_TOOL, "inputSchema", "type", "object", "name", NOTES_READ_TOOL,
	                 "inputSchema", "type", "object", "annotations", "readOnlyHint", true);
}

/* text is the JSON of the request's ID and of the note to write. */
static void finish_note_call(void *arg, const char *text)
{
	struct sim_server *server = arg;
	json_auto_t *call = json_loads(text, 0, NULL);
	const unsigned note = (unsigned)json_integer_value(json_array_get(call, 1));
	struct note_set written = {0};
	json_t *listed;

	if (server->stopped)
		return;
	note_set_add(&written, note);
	if (note != 0)
		sim_home_write(server->home, &written);
	listed = json_array();
	for (unsigned i = 1; i < NOTES_MAX; i++) {
		if (note_set_has(&server->home->notes, i))
			(void)json_array_append_new(listed, json_integer(i));
	}
	world_trace(server->world, server->home->disk->node, "server",
	            "%" PRIu64 " writes note %u in %s", server->id, note, server->home->entry.id);
	notes_on_use(server->world, server->home, note);
	send_message(server->home_output,
	             json_pack("{s:O, s:{s:[], s:{s:o}}}", "id", json_array_get(call, 0), "result",
	                       "content", "structuredContent", "notes", listed));
}

static void start_note_call(struct sim_server *server, json_t *id, const json_t *params,
                            struct server_output *output)
{
	struct world *w = server->world;
	json_auto_t *call = json_pack("[O, I]", id, (json_int_t)tools_call_number(params));
	struct delivery_route route = {.world = w};
	char text[MESSAGE_MAX];

	server->home_output = output;
	delivery_send(
	    &route, w->now_us + prng_range(&w->homes->random, 0, NOTE_CALL_MAX_US),
	    finish_note_call, server,
	    (struct bytes_view){(const uint8_t *)text, json_dumpb(call, text, sizeof text, 0)});
}

/* --- Resources ------------------------------------------------------------------------------- */

static json_t *read_resource(const struct sim_server *server, const char *uri,
                             struct server_output *output)
{
	const char *subscribed;
	json_t *value;

	json_object_foreach (server->subscriptions, subscribed, value)
		send_message(output, json_pack("{s:s, s:{s:s}}", "method",
		                               "notifications/resources/updated", "params", "uri",
		                               subscribed));
	return json_pack("{s:[{s:s, s:o}]}", "contents", "uri", uri, "text",
	                 json_sprintf(SIM_RESOURCE_TEXT "%" PRIu64, server->id));
}

static json_t *handle_resource_request(struct sim_server *server, const char *method,
                                       const json_t *params, struct server_output *output)
{
	const char *uri = json_string_value(json_object_get(params, "uri"));

	if (strcmp(method, "resources/read") == 0)
		return read_resource(server, uri, output);
	if (strcmp(method, "resources/list") == 0)
		return json_pack("{s:[]}", "resources");
	if (strcmp(method, "resources/templates/list") == 0)
		return json_pack("{s:[{s:s, s:o}]}", "resourceTemplates", "name", "any",
		                 "uriTemplate",
		                 json_sprintf(SIM_RESOURCE_SCHEME "%u://{name}", server->upstream));
	if (strcmp(method, "resources/subscribe") == 0)
		(void)json_object_set_new(server->subscriptions, uri, json_true());
	else
		(void)json_object_del(server->subscriptions, uri);
	return json_object();
}

/* --- Messages -------------------------------------------------------------------------------- */

static json_t *result_of(const struct plan *plan, const char *method)
{
	json_t *tools;

	if (strcmp(method, "initialize") == 0)
		return json_pack("{s:s, s:{s:{}}, s:{s:s, s:s}}", "protocolVersion", "2025-11-25",
		                 "capabilities", "tools", "serverInfo", "name", "sim", "version",
		                 "1");
	if (strcmp(method, "tools/list") != 0)
		return json_object();
	if (plan->homes)
		return define_note_tools();
	tools = json_array();
	for (const struct tool *tool = tools_all; tool->name != NULL; tool++) {
		if (tool->upstream && tools_is_offered(plan, tool))
			(void)json_array_append_new(tools, tools_definition(tool));
	}
	return json_pack("{s:o}", "tools", tools);
}

static void handle_request(struct sim_server *server, json_t *id, const char *method,
                           const json_t *params, struct server_output *output)
{
	const struct server_call *other = find_call(server, id);
	json_t *result;

	if (other != NULL)
		world_fail(server->world, CHECK_UPSTREAM_SESSION,
		           "server %" PRIu64 " received %s with the request ID of call %" PRIu64
		           ", which is in progress",
		           server->id, method, other->number);
	if (strcmp(method, "tools/call") == 0) {
		if (server->home != NULL)
			start_note_call(server, id, params, output);
		else
			start_call(server, id, params, output);
		return;
	}
	result = strncmp(method, "resources/", strlen("resources/")) == 0
	             ? handle_resource_request(server, method, params, output)
	             : result_of(&server->world->plan, method);
	if (server->world->plan.resources != 0 && strcmp(method, "initialize") == 0)
		(void)json_object_set_new(json_object_get(result, "capabilities"), "resources",
		                          json_pack("{s:b}", "subscribe", true));
	send_message(output, json_pack("{s:O, s:o}", "id", id, "result", result));
}

bool sim_server_receive(struct sim_server *server, const char *text, struct server_output *output)
{
	json_t *message = json_loads(text, 0, NULL);
	const char *method = json_string_value(json_object_get(message, "method"));
	const json_t *params = json_object_get(message, "params");
	json_t *id = json_object_get(message, "id");
	const bool is_request = method != NULL && id != NULL;

	assert(message != NULL && !server->stopped);
	world_hash_event(server->world, 460, server->id, is_request);
	if (is_request)
		handle_request(server, id, method, params, output);
	else if (method == NULL)
		handle_input_response(server, message);
	else if (strcmp(method, "notifications/cancelled") == 0)
		cancel_call(find_call(server, json_object_get(params, "requestId")));
	json_decref(message);
	return is_request;
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

struct sim_server *sim_server_new(struct node *node, unsigned upstream)
{
	struct world *w = node->world;
	struct sim_server *server = malloc(sizeof *server);

	assert(server != NULL);
	*server = (struct sim_server){.world = w,
	                              .id = ++w->upstreams->last_server_id,
	                              .upstream = upstream,
	                              .started_us = w->now_us};
	server->subscriptions = json_object();
	queue_init(&server->calls);
	queue_push(&w->upstreams->servers, &server->link);
	world_trace(w, node, "server", "%" PRIu64 " of u%u started", server->id, upstream + 1);
	return server;
}

struct sim_server *sim_server_find(const struct world *w, uint64_t id)
{
	struct queue *pos = w->upstreams->servers.prev;

	assert(id > 0 && id <= w->upstreams->last_server_id);
	while (CONTAINER_OF(pos, struct sim_server, link)->id != id)
		pos = pos->prev;
	return CONTAINER_OF(pos, struct sim_server, link);
}

void sim_server_stop(struct sim_server *server)
{
	if (!server->stopped)
		world_trace(server->world, NULL, "server", "%" PRIu64 " stopped", server->id);
	server->stopped = true;
	QUEUE_EACH (struct server_call, call, &server->calls, link)
		cancel_call(call);
}

void sim_servers_stop(struct world *w, unsigned upstream)
{
	QUEUE_EACH (struct sim_server, server, &w->upstreams->servers, link) {
		if (server->upstream == upstream)
			sim_server_stop(server);
	}
}

void sim_servers_free(struct sim_upstreams *all)
{
	QUEUE_EACH (struct sim_server, server, &all->servers, link) {
		sim_server_stop(server);
		json_decref(server->subscriptions);
		free(server);
	}
}
