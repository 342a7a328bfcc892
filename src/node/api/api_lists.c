/* Paginated session listings, in ID order.
 *
 * list() returns all sessions if they fit in one page, and an error otherwise. list(After) and
 * list(After, Count) return {ok, Page, Next}, where Next is the cursor of the next page, or done.
 * Each page is a separate read: a session that exists throughout is listed exactly once, and one
 * created or deleted in between may be missed. */
#include <stdio.h>

#include "lib/base/array.h"
#include "node/api/api_state.h"
#include "node/api/functions.h"
#include "node/api/host.h"

enum {
	PAGE_ITEMS = 1000,      /* default page size; 50 KiB as text */
	PAGE_ITEMS_MAX = 10000, /* about 500 KB; bounds the time the loop is blocked */
	HINT_MAX = 128
};

/* Indexes into call->query_args. */
enum { ARG_COUNT, ARG_FROM_FIRST };

struct list_page {
	struct arena *arena;
	const struct term **items;
	size_t n;
	struct session_id last;
};

static void page_append(struct list_page *list, const struct session_id *id,
                        const struct term *item)
{
	list->items[list->n++] = item;
	list->last = *id;
}

static void on_session(void *arg, const struct session_view *session)
{
	struct list_page *list = arg;

	page_append(list, &session->id, api_id_term(list->arena, &session->id));
}

/* Build the {error, {limit, Text}} reply for a list that requires pagination. */
static const struct term *limit_error(struct arena *a, size_t total)
{
	char text[HINT_MAX];

	(void)snprintf(
	    text, sizeof text,
	    "%zu sessions exceed the list limit of %d; paginate with list(first), list(After)",
	    total, PAGE_ITEMS_MAX);
	return term_tuple2(a, term_atom(a, "error"),
	                   term_tuple2(a, term_atom(a, "limit"), term_string(a, text)));
}

/* Build the {ok, Page, Next} reply. */
static const struct term *page_reply(const struct list_page *list, bool more)
{
	struct arena *a = list->arena;
	const struct term *parts[] = {term_atom(a, "ok"), term_list(a, list->items, list->n),
	                              more ? api_id_term(a, &list->last) : term_atom(a, "done")};

	return term_tuple(a, parts, ARRAY_LEN(parts));
}

static const struct term *query_sessions(struct api_call *call, const struct store *store)
{
	const struct session_id id = call->write.id;
	const struct session_id *after = call->query_args[ARG_FROM_FIRST] ? NULL : &id;
	struct list_page list = {.arena = &call->arena};
	size_t max = call->query_args[ARG_COUNT];
	const size_t all = store_session_count(store);

	if (call->entry->arity == 0 && all > PAGE_ITEMS_MAX)
		return limit_error(list.arena, all);
	if (max > all)
		max = all + 1;
	list.items = arena_alloc(list.arena, (max + 1) * sizeof(const struct term *));
	if (list.items == NULL)
		return NULL;
	(void)store_list_sessions(store, after, max, on_session, &list);
	return call->entry->arity == 0 ? term_list(list.arena, list.items, list.n)
	                               : page_reply(&list, list.n == max);
}

/* Parse the arguments After (an ID or the atom first) and Count (1 to PAGE_ITEMS_MAX). On failure,
 * complete the call and return false. */
static bool parse_page_args(struct api_call *call)
{
	const unsigned arity = call->entry->arity;

	call->query_args[ARG_COUNT] = arity == 0 ? PAGE_ITEMS_MAX : PAGE_ITEMS;
	call->query_args[ARG_FROM_FIRST] = arity == 0 || term_is_atom(call->args[0], "first");
	if (!call->query_args[ARG_FROM_FIRST] && !api_parse_session_id(call, 0))
		return false;
	if (arity == 2 && !api_parse_uint(call, call->args[1], &call->query_args[ARG_COUNT]))
		return false;
	if (call->query_args[ARG_COUNT] >= 1 && call->query_args[ARG_COUNT] <= PAGE_ITEMS_MAX)
		return true;
	api_badarg(call);
	return false;
}

static void api_session_list(struct api_host *host, struct api_call *call)
{
	(void)host;
	if (parse_page_args(call))
		api_query_store(call, query_sessions);
}

/* clang-format off */
const struct api_entry api_session_list_functions[] = {
    {"erlmcp_session", "list", 0, "", .handler = api_session_list,
     .doc = "Returns all session IDs, or {error, {limit, Text}} if there are more than 10000.",
     .details = "IDs are sorted. To paginate, call list(first), then list(Next) until Next is done.",
     .example = "erlmcp_session:list(first, 100)."},
    {"erlmcp_session", "list", 1, "After", .handler = api_session_list,
     .doc = "Returns up to 1000 session IDs as {ok, [Id], Next}. After is the atom first, or Next from the previous page. On the last page, Next is the atom done."},
    {"erlmcp_session", "list", 2, "After, Count", .handler = api_session_list,
     .doc = "Like list/1, with a page size of Count (at most 10000)."},
    {0},
};
/* clang-format on */
