#include "gateway/telemetry/telemetry.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "mcp/protocol.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/trace/tracer.h"
#include "upstream/catalog.h"

enum { REPORT_INTERVAL_US = 1000000, FLUSH_MS = 1000, FENCED_FLUSH_MS = 100, NUMBER_SIZE = 24 };

struct telemetry {
	struct tracer *tracer; /* NULL if tracing is off */
	bool changed;          /* stats differs from the node's copy */
	int64_t reported_us;
	struct call_stats stats;
};

/* --- Lifecycle ------------------------------------------------------------------------------- */

static int64_t now_us(void *arg)
{
	const struct gateway *gw = arg;

	return frontend_now_us(gw->frontend);
}

static void log_warning(void *arg, const char *text)
{
	const struct gateway *gw = arg;

	frontend_log(gw->frontend, LOG_WARNING, "Tracing: %s", text);
}

static enum status open_tracer(struct gateway *gw, struct uv_loop_s *loop, struct tracer **ret)
{
	const struct tracer_ops ops = {.arg = gw, .now_us = now_us, .warn = log_warning};
	const uint64_t seed[2] = {frontend_random(gw->frontend), frontend_random(gw->frontend)};

	return tracer_open(loop, gw->config.tracing, &ops, seed, ret);
}

enum status telemetry_open(struct gateway *gw, struct uv_loop_s *loop)
{
	struct telemetry *t;

	if (!gw->config.telemetry)
		return ST_OK;
	t = xcalloc(1, sizeof *t);
	if (gw->config.tracing != NULL && open_tracer(gw, loop, &t->tracer) != ST_OK) {
		free(t);
		return ST_NOMEM;
	}
	for (enum call_outcome outcome = 0; outcome < CALL_OUTCOME_COUNT; outcome++) {
		if (call_outcome_is_denial(outcome))
			call_stats_add_denials(&t->stats, call_outcome_name(outcome), 0);
	}
	t->changed = true;
	gw->telemetry = t;
	return ST_OK;
}

void telemetry_close(struct gateway *gw)
{
	if (gw->telemetry == NULL)
		return;
	/* A fenced node may be cut off from the collector too, and should be gone quickly. */
	tracer_close(gw->telemetry->tracer,
	             frontend_is_rejecting(gw->frontend) ? FENCED_FLUSH_MS : FLUSH_MS);
	free(gw->telemetry);
	gw->telemetry = NULL;
}

void telemetry_tick(struct gateway *gw)
{
	struct telemetry *t = gw->telemetry;

	if (t == NULL)
		return;
	if (t->tracer != NULL) {
		const struct span_stats old = t->stats.spans;

		tracer_tick(t->tracer);
		t->stats.spans = tracer_stats(t->tracer);
		t->changed = t->changed || old.exported != t->stats.spans.exported ||
		             old.dropped_queue != t->stats.spans.dropped_queue ||
		             old.dropped_export != t->stats.spans.dropped_export;
	}
	if (!t->changed || now_us(gw) - t->reported_us < REPORT_INTERVAL_US ||
	    frontend_is_loading(gw->frontend))
		return;
	t->changed = false;
	t->reported_us = now_us(gw);
	frontend_notify_node(gw->frontend, TO_NODE_CALL_STATS, &t->stats,
	                     call_stats_size(&t->stats));
}

/* --- Metrics --------------------------------------------------------------------------------- */

static const char *outcome_label(const struct call_record *record)
{
	if (record->unanswered)
		return "unanswered";
	return record->timed_out ? "timeout" : call_outcome_name(record->outcome);
}

void telemetry_count_call(struct gateway *gw, const struct call_record *record)
{
	struct telemetry *t = gw->telemetry;
	struct call_labels labels = {.server = record->upstream == NULL ? "" : record->upstream,
	                             .method =
	                                 mcp_known_call_method(record->method, CALL_LABEL_OTHER),
	                             .tool = "",
	                             .outcome = outcome_label(record)};

	if (t == NULL || record->recovered)
		return;
	t->changed = true;
	if (call_outcome_is_denial(record->outcome)) {
		call_stats_add_denials(&t->stats, labels.outcome, 1);
		return;
	}
	if (strcmp(labels.method, "tools/call") == 0)
		labels.tool =
		    record->listed && record->tool != NULL ? record->tool : CALL_LABEL_OTHER;
	call_stats_add_call(&t->stats, &labels, record->duration_us);
}

/* --- Span attributes ------------------------------------------------------------------------- */

/* How an operation ended. Zero is success. */
struct span_result {
	const char *error_type; /* static; NULL if there is no error or only rpc_code */
	char rpc_code[NUMBER_SIZE];
	bool blames_request; /* rpc_code indicates an invalid request */
};

static struct tracer *tracer_of(const struct gateway *gw)
{
	return gw->telemetry == NULL ? NULL : gw->telemetry->tracer;
}

static struct span_result classify_response(struct bytes_view response)
{
	struct span_result ret = {.error_type = NULL};
	struct bytes_view value;

	if (rpc_extract_result(response, &value)) {
		ret.error_type = mcp_result_is_error(value) ? "_OTHER" : NULL;
	} else if (payload_find(response, "error", &value) && payload_find(value, "code", &value)) {
		(void)snprintf(ret.rpc_code, sizeof ret.rpc_code, "%.*s",
		               (int)(value.len < NUMBER_SIZE ? value.len : NUMBER_SIZE),
		               (const char *)value.at);
		ret.blames_request = rpc_code_blames_request(strtoll(ret.rpc_code, NULL, 10));
	}
	return ret;
}

static void add_result(struct span *span, const struct span_result *result)
{
	const bool rpc_failed =
	    result->rpc_code[0] != '\0' && (span->kind == SPAN_CLIENT || !result->blames_request);

	span->failed = result->error_type != NULL || rpc_failed;
	span_add_text(span, "rpc.status_code", result->rpc_code);
	if (span->failed)
		span_add_text(span, "error.type",
		              result->error_type != NULL ? result->error_type : result->rpc_code);
}

/* Add the method and, unless it is NULL, the name of its tool or prompt. URIs are left out, because
 * they may hold secrets. Returns whether the name applies to the method. */
static bool add_operation(struct span *span, const char *method, const char *name)
{
	const bool tool = strcmp(method, "tools/call") == 0;

	span_add_text(span, "mcp.method.name", method);
	if (tool)
		span_add_text(span, "gen_ai.operation.name", "execute_tool");
	if (name == NULL || (!tool && strcmp(method, "prompts/get") != 0))
		return false;
	span_add_text(span, tool ? "gen_ai.tool.name" : "gen_ai.prompt.name", name);
	return true;
}

static const char *upstream_of(const struct catalog_entry *entry)
{
	return entry != NULL && provider_is_upstream(entry->provider)
	           ? upstream_name(entry->provider)
	           : NULL;
}

/* --- Server spans ---------------------------------------------------------------------------- */

/* A sampled server span. It has copies of what it needs, because the message is released early. */
struct server_span {
	struct span_context context;
	struct span_context parent;
	struct span_context link;
	json_t *tracestate;   /* owned; may be NULL */
	const char *upstream; /* borrowed from the upstream; may be NULL */
	const char *version;  /* static; NULL if not known */
	bool listed;          /* `name` is in the catalog, and thus fit for the span's name */
	char name[SPAN_TEXT_MAX];
	char rpc_id[SPAN_TEXT_MAX];
	struct span_result result;
};

/* Return a new reference to the tracestate in _meta, or NULL if it cannot go in a header. */
static json_t *meta_tracestate(const json_t *meta)
{
	json_t *state = json_object_get(meta, "tracestate");

	return tracestate_is_valid(json_string_value(state), json_string_length(state))
	           ? json_incref(state)
	           : NULL;
}

/* The context in _meta belongs to this message, whereas the headers belong to the HTTP request
 * that carried it. So the former is the parent, and the latter becomes a link. */
static void find_parent(const json_t *root, const struct rpc_message *message,
                        struct server_span *s)
{
	const struct call_context context = call_context_get(root);
	const json_t *meta = json_object_get(message->params, "_meta");
	const struct span_context header = span_context_parse(context.traceparent);

	s->parent = span_context_parse(json_opt_str(meta, "traceparent"));
	if (span_context_is_valid(&s->parent))
		s->tracestate = meta_tracestate(meta);
	else
		s->parent = header;
	if (memcmp(s->parent.span_id, header.span_id, sizeof header.span_id) != 0)
		s->link = header;
	else if (s->tracestate == NULL)
		s->tracestate = json_string(context.tracestate);
}

static void copy_names(const struct rpc_message *message, struct server_span *s)
{
	const char *name = json_opt_str(message->params, "name");

	if (name != NULL)
		memcpy(s->name, name, strnlen(name, sizeof s->name - 1));
	if (json_is_integer(message->id))
		(void)snprintf(s->rpc_id, sizeof s->rpc_id, "%" JSON_INTEGER_FORMAT,
		               json_integer_value(message->id));
	else if (json_is_string(message->id))
		memcpy(s->rpc_id, json_string_value(message->id),
		       strnlen(json_string_value(message->id), sizeof s->rpc_id - 1));
}

struct server_span *server_span_start(struct gateway *gw, json_t *root,
                                      const struct rpc_message *message,
                                      char ret_traceparent[TRACEPARENT_SIZE])
{
	struct tracer *tracer = tracer_of(gw);
	struct server_span *s =
	    tracer == NULL || message->method == NULL ? NULL : xcalloc(1, sizeof *s);

	if (s == NULL)
		return NULL;
	find_parent(root, message, s);
	s->context = tracer_start_span(tracer, &s->parent);
	span_context_format(&s->context, ret_traceparent);
	if (call_context_set_trace(root, ret_traceparent, s->tracestate) && s->context.sampled) {
		copy_names(message, s);
		return s;
	}
	json_decref(s->tracestate);
	free(s);
	return NULL;
}

void server_span_set_target(struct server_span *s, const struct catalog_entry *entry,
                            enum mcp_version version)
{
	if (s == NULL || entry == NULL)
		return;
	s->version = mcp_version_name(version);
	s->upstream = upstream_of(entry);
	s->listed = entry->text.json.len > 0;
}

void server_span_set_response(struct server_span *s, struct bytes_view response)
{
	if (s != NULL && response.len > 0)
		s->result = classify_response(response);
}

static void export_server_span(struct gateway *gw, struct server_span *s,
                               const struct request_summary *summary)
{
	const char *method = summary->method;
	struct span span = {.context = s->context,
	                    .parent = s->parent,
	                    .link = s->link,
	                    .tracestate = json_string_value(s->tracestate),
	                    .name = method,
	                    .kind = SPAN_SERVER};
	char name[2 * SPAN_TEXT_MAX];

	if (add_operation(&span, method, s->name) && s->listed) {
		(void)snprintf(name, sizeof name, "%s %s", method, s->name);
		span.name = name;
	}
	if (summary->denial != NULL)
		s->result.error_type = summary->denial;
	else if (summary->http_status == 0 && strcmp(method, "subscriptions/listen") != 0)
		s->result.error_type = "disconnected";
	span_add_text(&span, "jsonrpc.request.id", s->rpc_id);
	span_add_text(&span, "mcp.protocol.version", s->version);
	span_add_text(&span, "network.transport", "tcp");
	span_add_text(&span, "network.protocol.name", "http");
	span_add_text(&span, "client.address", summary->address);
	span_add_text(&span, "erlmcp.request.id", summary->id);
	span_add_text(&span, "erlmcp.upstream", s->upstream);
	if (summary->http_status != 0)
		span_add_number(&span, "http.response.status_code", summary->http_status);
	add_result(&span, &s->result);
	tracer_end_span(tracer_of(gw), &span, summary->duration_us);
}

void server_span_end(struct gateway *gw, struct server_span *s,
                     const struct request_summary *summary)
{
	if (tracer_of(gw) != NULL)
		export_server_span(gw, s, summary);
	json_decref(s->tracestate);
	free(s);
}

/* --- Client spans ---------------------------------------------------------------------------- */

int64_t client_span_start(struct gateway *gw, struct call *call)
{
	struct tracer *tracer = tracer_of(gw);
	struct span_context parent;
	struct span_context context;

	if (tracer == NULL)
		return 0;
	parent = span_context_parse(call->context.traceparent);
	context = tracer_start_span(tracer, &parent);
	span_context_format(&context, call->traceparent);
	return context.sampled ? now_us(gw) : 0;
}

static struct span_result classify_attempt(const struct call *call, enum attempt_end end,
                                           struct bytes_view response)
{
	if (end == ATTEMPT_CANCELED)
		return (struct span_result){.error_type = "canceled"};
	if (end == ATTEMPT_INTERRUPTED)
		return (struct span_result){.error_type = "interrupted"};
	if (call->limited)
		return (struct span_result){.error_type = "limited"};
	if (call->timed_out)
		return (struct span_result){.error_type = "timeout"};
	if (call->failed)
		return (struct span_result){.error_type = "upstream_error"};
	return classify_response(response);
}

void client_span_end(struct gateway *gw, const struct call *call, int64_t started_us,
                     enum attempt_end end, struct bytes_view response)
{
	const char *target = call->entry->text.json.len > 0 ? call->entry->name : NULL;
	const char *method = mcp_known_call_method(call->method, "_OTHER");
	const struct span_result result = classify_attempt(call, end, response);
	struct span span = {.context = span_context_parse(call->traceparent),
	                    .parent = span_context_parse(call->context.traceparent),
	                    .tracestate = call->context.tracestate,
	                    .name = method,
	                    .kind = SPAN_CLIENT};
	char name[2 * SPAN_TEXT_MAX];

	if (tracer_of(gw) == NULL)
		return;
	if (add_operation(&span, method, target)) {
		(void)snprintf(name, sizeof name, "%s %s", method, target);
		span.name = name;
	}
	span_add_text(&span, "erlmcp.request.id", call->context.request_id);
	span_add_text(&span, "erlmcp.upstream", upstream_of(call->entry));
	add_result(&span, &result);
	tracer_end_span(tracer_of(gw), &span, now_us(gw) - started_us);
}
