/* erlmcp_session: the event streams of a session. */
#include "api/api_state.h"
#include "api/host.h"
#include "store/limits.h"
#include "store/objects.h"

/* Parse the session ID, the stream number and the options at index options_at. */
static bool take_part(struct api_call *call, unsigned options_at, const struct term **ret_options,
                      uint64_t *ret_number)
{
	return state_take_id(call, 0) && state_number(call, call->args[1], ret_number) &&
	       state_take_options(call, options_at, ret_options) &&
	       state_take_head(call, *ret_options);
}

void api_session_append(struct api_host *host, struct api_call *call)
{
	const struct term *options;
	struct bytes_view event;
	uint64_t stream;
	uint64_t keep = 0;

	if (take_part(call, 3, &options, &stream) &&
	    state_take_number(call, options, "keep", &keep) &&
	    state_value(call, call->args[2], RESULT_EVENT_LIMIT, &event))
		state_append(host->state, state_begin(call, state_wrote_detail), stream, keep,
		             event);
}

void api_session_trim(struct api_host *host, struct api_call *call)
{
	const struct term *options;
	uint64_t stream;
	uint64_t last;

	if (take_part(call, 3, &options, &stream) && state_number(call, call->args[2], &last))
		state_trim(host->state, state_begin(call, NULL), stream, last);
}

void api_session_close(struct api_host *host, struct api_call *call)
{
	const struct term *options;
	uint64_t stream;

	if (take_part(call, 2, &options, &stream))
		state_close(host->state, state_begin(call, NULL), stream);
}

/* --- Queries --------------------------------------------------------------------------------- */

struct items {
	struct arena *arena;
	const struct term **items;
	size_t n;
};

static bool on_event(void *arg, const struct event_view *event)
{
	const struct bytes_view bytes = {event->bytes, event->len};
	struct items *list = arg;
	struct arena *a = list->arena;

	list->items[list->n++] =
	    term_tuple2(a, state_number_term(a, event->number), state_value_term(a, &bytes));
	return true;
}

/* Return {ok, [{Number, Event}]}, or {error, {gone, First}} if some of the requested events were
 * trimmed. */
static const struct term *query_replay(struct api_call *call, const struct store *store)
{
	const struct session_id id = call->write.id;
	struct items list = {.arena = &call->arena};
	struct arena *a = &call->arena;
	const struct streams *streams;
	struct session_view session;
	uint64_t first = 0;

	if (store_get(store, &id, &session) != ST_OK)
		return state_error(a, "not_found");
	core_used(call->host->core, &id);
	streams = store_streams(store, &id);
	list.items = arena_alloc(a, EVENTS_MAX * sizeof(const struct term *));
	if (list.items == NULL)
		return NULL;
	if (streams != NULL && call->numbers[0] <= UINT32_MAX &&
	    streams_replay(streams, (uint32_t)call->numbers[0], call->numbers[1], on_event, &list,
	                   &first) == ST_OK)
		return state_ok(a, term_list(a, list.items, list.n));
	if (first == 0)
		return state_error(a, "no_stream");
	return term_tuple2(a, term_atom(a, "error"),
	                   term_tuple2(a, term_atom(a, "gone"), state_number_term(a, first)));
}

void api_session_replay(struct api_host *host, struct api_call *call)
{
	(void)host;
	if (state_take_id(call, 0) && state_number(call, call->args[1], &call->numbers[0]) &&
	    state_number(call, call->args[2], &call->numbers[1]))
		state_query(call, query_replay);
}
