/* Workload for the standalone GET stream of an MCP session. A writer appends events through random
 * nodes, and the client reads them as the official SDK does. It must receive each event exactly
 * once and in order. */
#include <inttypes.h>
#include <string.h>

#include "replication/replica/state.h"
#include "replication/store/result.h"
#include "sim/checkers/check.h"
#include "sim/environment/process.h"
#include "sim/workloads/mcp_client.h"

enum {
	STREAM = 1, /* must match MCP_STREAM_SESSION in gateway/core/session.h */
	RETRY_US = 1000000,
	WRITE_MAX_US = 1500000, /* maximum delay between two events */
	WRITE_RETRY_US = 20000, /* delay before retrying an append with an unknown outcome */
	REJECTIONS_MAX = 2,
	DELIVERY_TIMEOUT_US = 3000000, /* a connected client must get an event within this time */
};

/* --- Writing --------------------------------------------------------------------------------- */

static void on_written(struct state_write *call, enum status st, const struct store_reply *reply)
{
	struct caller_stream *stream = CONTAINER_OF(call, struct caller_stream, call);
	struct world *w = stream->caller->world;

	stream->write_pending = false;
	if (stream->stale) {
		stream->stale = false;
		caller_set_timer(stream->caller, CALLER_TIMER_WRITE, WRITE_RETRY_US);
		return;
	}
	if (st == ST_OK && reply->result == RESULT_OK) {
		stream->written++;
		stream->written_us = w->now_us;
	}
	if (st != ST_OK || reply->result == RESULT_OK)
		caller_set_timer(stream->caller, CALLER_TIMER_WRITE,
		                 st == ST_OK ? prng_range(&w->mcp_clients->random, 0, WRITE_MAX_US)
		                             : WRITE_RETRY_US);
}

/* The event number serves as the request ID, so that retries are deduplicated. */
void caller_stream_append(struct caller_stream *stream)
{
	const struct mcp_caller *c = stream->caller;
	struct world *w = c->world;
	struct node *n = &w->nodes[prng_next(&w->mcp_clients->random) % w->n];
	char text[96];
	int len;

	if (stream->write_pending || c->session[0] == '\0' || stream->stopped)
		return;
	if (n->state != PROCESS_UP || n->paused || n->is_foreign || process_is_stalled(n)) {
		caller_set_timer(stream->caller, CALLER_TIMER_WRITE, WRITE_RETRY_US);
		return;
	}
	memset(&stream->call, 0, sizeof stream->call);
	if (session_id_parse(c->session, strlen(c->session), &stream->call.id) != ST_OK)
		return;
	stream->number = stream->written + 1;
	stream->call.head.request_id = (const uint8_t *)&stream->number;
	stream->call.head.request_id_len = sizeof stream->number;
	stream->call.done = on_written;
	stream->write_pending = true;
	len = snprintf(text, sizeof text,
	               "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/news\",\"params\":"
	               "{\"number\":%" PRIu64 "}}",
	               stream->number);
	state_append(n->clients, &stream->call, STREAM, 0,
	             (struct bytes_view){(const uint8_t *)text, (size_t)len});
	process_wake(n);
}

/* --- Reading --------------------------------------------------------------------------------- */

static void on_notification(struct caller_stream *stream, const char *text)
{
	json_t *message = json_loads(text, 0, NULL);
	const json_t *params = json_object_get(message, "params");
	const uint64_t number = (uint64_t)json_integer_value(json_object_get(params, "number"));

	/* The client learns about its tasks by polling. */
	if (stream->caller->world->plan.retention &&
	    (strstr(text, "notifications/tasks/") != NULL ||
	     strstr(text, "related-task") != NULL)) {
		json_decref(message);
		return;
	}
	if (number != stream->received + 1)
		world_fail(stream->caller->world, CHECK_CALL_STREAM,
		           "client of session %s received event %" PRIu64
		           " out of order, after event %" PRIu64,
		           stream->caller->session, number, stream->received);
	stream->received = number;
	json_decref(message);
}

static void on_disconnect(struct caller_stream *stream, const struct sim_http_part *p)
{
	struct world *w = stream->caller->world;

	if (p->type == SIM_HTTP_RESPONSE && p->code == 404 && !stream->caller->deleting)
		world_fail(w, CHECK_CALL_SESSION, "GET stream of live session %s returned 404",
		           stream->caller->session);
	stream->rejections = stream->streaming ? 0 : stream->rejections + 1;
	/* The client does not retry if its initial GET is rejected. */
	if (stream->last_event_id[0] == '\0' || stream->rejections == REJECTIONS_MAX)
		return;
	caller_set_timer(stream->caller, CALLER_TIMER_READ, stream->retry_us);
}

static void on_stream_response(struct sim_http_conn *conn, const struct sim_http_part *p)
{
	struct caller_stream *stream = CONTAINER_OF(conn, struct caller_stream, conn);
	struct caller_sse_event event;

	if (p->type == SIM_HTTP_STREAM_BEGIN) {
		stream->streaming = true;
	} else if (p->type == SIM_HTTP_STREAM_EVENT) {
		caller_parse_event(p, &event);
		if (event.id[0] != '\0')
			memcpy(stream->last_event_id, event.id, sizeof stream->last_event_id);
		if (event.retry_ms >= 0)
			stream->retry_us = event.retry_ms * 1000;
		if (event.data != NULL && strstr(event.data, "list_changed") == NULL)
			on_notification(stream, event.data);
	} else {
		on_disconnect(stream, p);
	}
}

void caller_stream_connect(struct caller_stream *stream)
{
	const struct mcp_caller *c = stream->caller;

	if (stream->stopped || !sim_http_is_idle(&stream->conn))
		return;
	stream->streaming = false;
	sim_http_send(&stream->conn,
	              &(struct sim_http_request){.http_method = HTTP_METHOD_GET,
	                                         .version = mcp_version_name(c->version),
	                                         .session = c->session,
	                                         .last_event = stream->last_event_id[0] == '\0'
	                                                           ? NULL
	                                                           : stream->last_event_id});
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void caller_stream_start(struct caller_stream *stream)
{
	stream->stopped = false;
	stream->written = stream->received = 0;
	stream->rejections = 0;
	stream->last_event_id[0] = '\0';
	stream->retry_us = RETRY_US;
	caller_stream_connect(stream);
	caller_stream_append(stream);
}

void caller_stream_stop(struct caller_stream *stream)
{
	stream->stopped = true;
	stream->stale = stream->write_pending;
	sim_http_close(&stream->conn);
}

void caller_stream_check(const struct caller_stream *stream)
{
	struct world *w = stream->caller->world;

	if (stream->streaming && sim_http_serving_node(&stream->conn) != NULL &&
	    stream->received < stream->written &&
	    w->now_us - stream->written_us > DELIVERY_TIMEOUT_US)
		world_fail(w, CHECK_CALL_STREAM,
		           "client of session %s is still waiting for event %" PRIu64 " from %s",
		           stream->caller->session, stream->written,
		           sim_http_serving_node(&stream->conn)->name);
}

void caller_stream_init(struct caller_stream *stream, struct mcp_caller *c)
{
	stream->caller = c;
	stream->stopped = true;
	stream->conn = (struct sim_http_conn){.on_part = on_stream_response,
	                                      .world = c->world,
	                                      .balancer = c->balancer,
	                                      .authorization = &c->authorization};
}
