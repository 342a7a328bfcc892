/* Diagnostic API functions: the explanation of the node's state, flight recorder events and
 * upstream status. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "erlang/term/term_json.h"
#include "lib/base/json.h"
#include "lib/base/json_text.h"
#include "node/api/api.h"
#include "node/api/functions.h"
#include "node/api/host.h"

static const struct term *explanation_term(struct api_call *call, const struct buf *json)
{
	struct arena *a = &call->arena;
	json_auto_t *j = NULL;

	if (call->entry->arity == 1)
		return term_binary(a, json->base, json->len);
	j = json_parse(buf_view(json));
	return term_from_json(a, j);
}

static void api_explain(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	const struct term *value = NULL;
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);

	if (call->entry->arity == 1 && !term_is_atom(call->args[0], "json")) {
		api_badarg(call);
		return;
	}
	host->ops->explain(host->arg, &b);
	if (buf_status(&b) == ST_OK)
		value = explanation_term(call, &b);
	if (value == NULL)
		api_raise(call, NULL);
	else
		api_reply(call, term_tuple2(a, term_atom(a, "ok"), value));
}

static void api_flight_read(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	const struct term *text = NULL;
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);

	if (term_type(call->args[0]) != TERM_INT) {
		api_badarg(call);
		return;
	}
	if (host->ops->read_flight_log(host->arg, term_int_value(call->args[0]), &b))
		text = term_binary(a, b.base, b.len);
	if (text == NULL)
		api_error(call, term_atom(a, "unreadable"));
	else
		api_reply(call, term_tuple2(a, term_atom(a, "ok"), text));
}

static void api_flight_clock(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	char text[32];
	const int len = snprintf(text, sizeof text, "%" PRId64, host->ops->now_us(host->arg));

	(void)host;
	api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_binary(a, text, (size_t)len)));
}

static void api_read_diagnostics(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);

	if (term_type(call->args[0]) != TERM_ATOM)
		api_badarg(call);
	else if (host->ops->diagnostics(host->arg, term_atom_text(call->args[0]), &b))
		api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_binary(a, b.base, b.len)));
	else
		api_error(call, term_atom(a, "unavailable"));
}

static void api_list_upstreams(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);

	host->ops->upstreams(host->arg, &b);
	api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_binary(a, b.base, b.len)));
}

static void api_upstream_logs(struct api_host *host, struct api_call *call)
{
	api_reply_with_matches(call, host->ops->upstream_logs);
}

static void api_update_upstream(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	struct term_bytes name = {.len = 0};
	char text[256];
	uint64_t ticket;

	if (term_type(call->args[0]) == TERM_BINARY)
		name = term_binary_bytes(call->args[0]);
	if (name.len == 0 || name.len >= sizeof text) {
		api_badarg(call);
		return;
	}
	(void)snprintf(text, sizeof text, "%.*s", (int)name.len, (const char *)name.base);
	ticket = host->ops->update_upstream(host->arg, text);
	(void)snprintf(text, sizeof text, "%" PRIu64, ticket);
	if (ticket == 0)
		api_error(call, term_atom(a, "unavailable"));
	else
		api_reply(call,
		          term_tuple2(a, term_atom(a, "ok"), term_binary(a, text, strlen(text))));
}

/* clang-format off */
const struct api_entry api_diagnostic_functions[] = {
    {"erlmcp_split_brain_detector", "explain", 0, "", .handler = api_explain,
     .doc = "Returns {ok, Map} with the reason for this node's state and the evidence for it.",
     .details = "Used by `erlmcp-admin explain` (doc/troubleshooting/incidents.md).",
     .example = "erlmcp_split_brain_detector:explain().",
     .runbook = "RB-008, Step 1: Verify Partition Status"},
    {"erlmcp_split_brain_detector", "explain", 1, "json", .handler = api_explain,
     .doc = "Like explain/0, but returns {ok, Text} in JSON format."},
    {"erlmcp_flight_recorder", "read", 1, "SinceMs", .handler = api_flight_read,
     .doc = "Returns {ok, Text} in JSON Lines format: this node's name and clocks, followed by the events recorded since SinceMs.",
     .details = "Used by `erlmcp-admin timeline`.",
     .example = "erlmcp_flight_recorder:read(0)."},
    {"erlmcp_flight_recorder", "clock", 0, "", .handler = api_flight_clock,
     .doc = "Returns {ok, Text} with this node's CLOCK_BOOTTIME in microseconds.",
     .details = "To estimate the clock offset, correct the result by half the round-trip time.",
     .example = "erlmcp_flight_recorder:clock()."},
    {"erlmcp_diagnostics", "read", 1, "Part", .handler = api_read_diagnostics,
     .doc = "Returns {ok, Text} with one part of this node's diagnostics: version, settings, log, crash, hang, status or metrics.",
     .details = "Used by `erlmcp-admin bug-report`.",
     .example = "erlmcp_diagnostics:read(version)."},
    {"erlmcp_upstreams", "list", 0, "", .handler = api_list_upstreams,
     .doc = "Returns {ok, Text} with the status of this node's upstream MCP servers as JSON.",
     .details = "Used by `erlmcp-admin upstreams`.",
     .example = "erlmcp_upstreams:list()."},
    {"erlmcp_upstreams", "logs", 1, "Filter", .handler = api_upstream_logs,
     .doc = "Returns {ok, Text} with the recent stderr of an upstream on this node in JSON Lines format. Filter is a binary with a JSON object that names the \"upstream\".",
     .details = "Used by `erlmcp-admin logs`.",
     .example = "erlmcp_upstreams:logs(<<\"{}\">>)."},
    {"erlmcp_upstreams", "update", 1, "Name", .handler = api_update_upstream,
     .doc = "Starts to reinstall an upstream's package on this node, and returns {ok, Ticket}.",
     .details = "Used by `erlmcp-admin upstreams update`.",
     .example = "erlmcp_upstreams:update(<<\"files\">>)."},
    {0},
};
/* clang-format on */
