/* erlmcp_session: the event streams of a session. Tests need these functions to inspect and damage
 * the gateway's streams in a running cluster. */
#include "node/api/api_state.h"
#include "node/api/functions.h"
#include "node/api/host.h"
#include "replication/store/limits.h"
#include "replication/store/objects.h"

/* Parse the session ID, the stream number and the options at index options_at. */
static bool parse_stream_args(struct api_call *call, unsigned options_at,
                              const struct term **ret_options, uint64_t *ret_stream)
{
	return api_parse_session_id(call, 0) && api_parse_uint(call, call->args[1], ret_stream) &&
	       api_parse_options(call, options_at, ret_options) &&
	       api_parse_write_options(call, *ret_options);
}

static void api_session_append(struct api_host *host, struct api_call *call)
{
	const struct term *options;
	struct bytes_view event;
	uint64_t stream;
	uint64_t keep = 0;

	if (parse_stream_args(call, 3, &options, &stream) &&
	    api_option_uint(call, options, "keep", &keep) &&
	    api_encode_value(call, call->args[2], RESULT_EVENT_LIMIT, &event))
		state_append(host->state, api_prepare_write(call, api_detail_reply), stream, keep,
		             event);
}

static void api_session_trim(struct api_host *host, struct api_call *call)
{
	const struct term *options;
	uint64_t stream;
	uint64_t last;

	if (parse_stream_args(call, 3, &options, &stream) &&
	    api_parse_uint(call, call->args[2], &last))
		state_trim(host->state, api_prepare_write(call, NULL), stream, last);
}

static void api_session_close_stream(struct api_host *host, struct api_call *call)
{
	const struct term *options;
	uint64_t stream;

	if (parse_stream_args(call, 2, &options, &stream))
		state_close_stream(host->state, api_prepare_write(call, NULL), stream);
}

/* --- Queries --------------------------------------------------------------------------------- */

struct event_list {
	struct arena *arena;
	const struct term **items;
	size_t n;
};

static bool on_event(void *arg, const struct event_view *event)
{
	const struct bytes_view bytes = {event->bytes, event->len};
	struct event_list *list = arg;
	struct arena *a = list->arena;

	list->items[list->n++] =
	    term_tuple2(a, api_uint_term(a, event->number), api_decode_value(a, &bytes));
	return true;
}

/* Return {ok, [{Number, Event}]}, or {error, {gone, First}} if some of the requested events were
 * trimmed. */
static const struct term *query_replay(struct api_call *call, const struct store *store)
{
	const struct session_id id = call->write.id;
	struct event_list list = {.arena = &call->arena};
	struct arena *a = &call->arena;
	const struct streams *streams;
	struct session_view session;
	uint64_t first = 0;

	if (store_get_session(store, &id, &session) != ST_OK)
		return api_error_term(a, "not_found");
	core_touch(call->host->core, &id);
	streams = store_streams(store, &id);
	list.items = arena_alloc(a, EVENTS_MAX * sizeof(const struct term *));
	if (list.items == NULL)
		return NULL;
	if (streams != NULL && call->query_args[0] <= UINT32_MAX &&
	    streams_replay(streams, (uint32_t)call->query_args[0], call->query_args[1], on_event,
	                   &list, &first) == ST_OK)
		return api_ok_term(a, term_list(a, list.items, list.n));
	if (first == 0)
		return api_error_term(a, "no_stream");
	return term_tuple2(a, term_atom(a, "error"),
	                   term_tuple2(a, term_atom(a, "gone"), api_uint_term(a, first)));
}

static void api_session_replay(struct api_host *host, struct api_call *call)
{
	(void)host;
	if (api_parse_session_id(call, 0) &&
	    api_parse_uint(call, call->args[1], &call->query_args[0]) &&
	    api_parse_uint(call, call->args[2], &call->query_args[1]))
		api_query_store(call, query_replay);
}

/* clang-format off */
const struct api_entry api_stream_functions[] = {
    {"erlmcp_session", "append", 3, "Id, Stream, Event", .handler = api_session_append,
     .doc = "Appends Event to the stream with the number Stream. Returns {ok, Number}.",
     .details = "Event numbers are consecutive and never reused.",
     .example = "erlmcp_session:append(Id, 1, event)."},
    {"erlmcp_session", "append", 4, "Id, Stream, Event, Options", .handler = api_session_append,
     .doc = "Like append/3. Options: keep (number of events to retain), sequence, request_id, epoch, principal."},
    {"erlmcp_session", "replay", 3, "Id, Stream, After", .handler = api_session_replay,
     .doc = "Returns the events that follow event number After as {ok, [{Number, Event}]}, or {error, {gone, First}} if some of them were trimmed.",
     .details = "Used to resume a stream after a client loses its connection.",
     .example = "erlmcp_session:replay(Id, 1, 0)."},
    {"erlmcp_session", "trim", 3, "Id, Stream, Number", .handler = api_session_trim,
     .doc = "Deletes the events of the stream up to Number. Returns ok.",
     .details = "Use this to discard events that all clients have received.",
     .example = "erlmcp_session:trim(Id, 1, 10)."},
    {"erlmcp_session", "close", 2, "Id, Stream", .handler = api_session_close_stream,
     .doc = "Deletes the stream and its events. Returns ok.",
     .details = "A later append starts a new stream.",
     .example = "erlmcp_session:close(Id, 1)."},
    {0},
};
/* clang-format on */
