/* Looking into a running node: its log level and its calls in flight. Neither needs a quorum. */
#include "lib/base/text.h"
#include "node/api/api.h"
#include "node/api/host.h"
#include "node/feature/debugging/commands.h"
#include "node/feature/list.h"

static struct frontend *get_frontend(void)
{
	return feature_context(&debugging_feature)->host->frontend;
}

static void reply_with_text(struct api_call *call, struct bytes_view text)
{
	struct arena *a = &call->arena;

	api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_binary(a, text.at, text.len)));
}

static void api_log_level(struct api_host *host, struct api_call *call)
{
	reply_with_text(call, text_view(log_level_name(log_get_level(host->log))));
}

static void api_set_log_level(struct api_host *host, struct api_call *call)
{
	const enum log_level old = log_get_level(host->log);
	enum log_level level = LOG_LEVELS;

	if (term_type(call->args[0]) == TERM_ATOM)
		level = log_level_parse(term_atom_text(call->args[0]));
	if (level == LOG_LEVELS) {
		api_badarg(call);
		return;
	}
	if (level != old) {
		/* Write this line at any level, because it explains why others are missing. */
		log_set_level(host->log, LOG_NOTICE);
		log_line(host->log, LOG_NOTICE, "Log level changed from %s to %s",
		         log_level_name(old), log_level_name(level));
		log_set_level(host->log, level);
		frontend_send_notification(get_frontend(), TO_FRONTEND_LOG_LEVEL, &level,
		                           sizeof level);
	}
	api_log_level(host, call);
}

/* A call of erlmcp_calls:in_flight/0 that waits for the HTTP thread. */
struct listing {
	struct frontend_query query;
	struct api_call *call;
};

static void on_calls_listed(struct frontend_query *query, const struct frontend_reply *reply)
{
	struct api_call *call = CONTAINER_OF(query, struct listing, query)->call;

	if (reply->st == ST_OK)
		reply_with_text(call, reply->body);
	else if (reply->st == ST_CLOSED) /* there are no calls without an HTTP thread */
		reply_with_text(call, text_view("{\"calls\":[],\"omitted\":0}"));
	else if (reply->st == ST_TIMEOUT)
		reply_with_text(call,
		                text_view("{\"error\":\"its HTTP thread is not responding\"}"));
	else
		reply_with_text(call, text_view("{\"error\":\"it is out of memory\"}"));
}

static void api_calls_in_flight(struct api_host *host, struct api_call *call)
{
	struct listing *listing = arena_alloc(&call->arena, sizeof *listing);

	(void)host;
	if (listing == NULL) {
		api_reply(call, NULL);
		return;
	}
	*listing = (struct listing){
	    .query = {.on_reply = on_calls_listed, .timeout_us = LISTING_TIMEOUT_US}, .call = call};
	frontend_send_query(get_frontend(), &listing->query, TO_FRONTEND_LIST_CALLS, NULL, 0);
}

/* clang-format off */
static const struct api_entry functions[] = {
    {"erlmcp_calls", "in_flight", 0, "", .handler = api_calls_in_flight,
     .doc = "Returns {ok, Text} with this node's unfinished calls as JSON.",
     .details = "Used by `erlmcp-admin in-flight`.",
     .example = "erlmcp_calls:in_flight()."},
    {"erlmcp_log", "level", 0, "", .handler = api_log_level,
     .doc = "Returns {ok, Text} with this node's log level.",
     .details = "Used by `erlmcp-admin log-level`.",
     .example = "erlmcp_log:level()."},
    {"erlmcp_log", "set_level", 1, "Level", .handler = api_set_log_level, .is_audited = true,
     .doc = "Sets this node's log level until it restarts. Returns {ok, Text} with that level.",
     .details = "Level is debug, info, notice, warning or error.",
     .example = "erlmcp_log:set_level(info)."},
    {0},
};
/* clang-format on */

const struct feature debugging_feature = {.functions = functions, .commands = debugging_commands};
