#include "node/status/service_view.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/term/term.h"
#include "gateway/audit/gaps.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "node/node_internal.h"
#include "node/status/peer_events.h"

enum {
	REFRESH_US = 1900000,        /* on every second update of the page */
	EVENTS_REFRESH_US = 5000000, /* the member reads its files for this */
	QUERY_TIMEOUT_MS = 3000,
	RESPONSE_BYTES_MAX = 1 << 20,
	ARGUMENTS_BYTES_MAX = 1 << 16,
	FAILURES_MAX = 32, /* per member */
};

static const char failures_filter[] = "{\"failures\":true,\"limit\":10,\"gaps\":true}";

/* The latest responses of one member. */
struct member_view {
	char name[NODE_NAME_MAX]; /* empty if the entry is unused */
	json_t *upstreams;        /* owned; NULL until the first response */
	json_t *failures;         /* likewise */
	int64_t queried_us;       /* start of the latest refresh, or 0 */
	int64_t updated_us;       /* start of the latest successful refresh, or 0 */
	unsigned pending;         /* queries in progress */
	bool failed;              /* a query of the latest refresh has failed */
	char error[128];          /* why; cleared when a refresh succeeds */
	struct peer_events events;
	int64_t events_queried_us; /* start of the latest query for them, or 0 */
	bool awaits_events;
};

struct service_view {
	struct member_view members[MEMBERS_MAX];
};

static void reset_member(struct member_view *m)
{
	json_decref(m->upstreams);
	json_decref(m->failures);
	json_decref(m->events.list);
	memset(m, 0, sizeof *m);
}

void service_view_free(struct service_view *view)
{
	for (size_t i = 0; view != NULL && i < MEMBERS_MAX; i++)
		reset_member(&view->members[i]);
	free(view);
}

/* --- Responses ------------------------------------------------------------------------------- */

static json_t *parse_upstreams(struct bytes_view text)
{
	json_t *list = json_parse(text);

	if (json_is_array(list))
		return list;
	json_decref(list);
	return NULL;
}

/* Copy only the fields that the page shows, whatever the member's release has sent. */
static json_t *parse_failure(const uint8_t *line, size_t len)
{
	static const char *const fields[] = {"time",     "request_id", "user",    "method",
	                                     "upstream", "tool",       "outcome", "duration_ms",
	                                     "reason",   "before_ms"};
	json_auto_t *record = json_loadb((const char *)line, len, 0, NULL);
	const bool is_failure = json_is_object(record) && !json_get_bool(record, "recovered");
	json_t *copy = is_failure ? json_object() : NULL;

	for (size_t i = 0; copy != NULL && i < ARRAY_LEN(fields); i++)
		(void)json_object_set(copy, fields[i], json_object_get(record, fields[i]));
	return copy;
}

static json_t *parse_failures(struct bytes_view text)
{
	json_t *list = json_array();

	for (size_t i = 0; text.len > 0 && i < FAILURES_MAX; i++) {
		const uint8_t *end = memchr(text.at, '\n', text.len);
		const size_t len = end == NULL ? text.len : (size_t)(end - text.at) + 1;

		(void)json_array_append_new(list, parse_failure(text.at, len));
		text = (struct bytes_view){text.at + len, text.len - len};
	}
	return list;
}

/* End a query by storing value in *field, which takes the reference. If value is NULL, the query
 * has failed for the given reason, if one is known, and the previous data is kept. */
static void finish_query(struct member_view *m, json_t **field, json_t *value, const char *reason)
{
	if (value != NULL) {
		json_decref(*field);
		*field = value;
	} else {
		m->failed = true;
		(void)snprintf(m->error, sizeof m->error, "%s",
		               reason != NULL ? reason : "invalid response");
	}
	if (--m->pending == 0 && !m->failed) {
		m->updated_us = m->queried_us;
		m->error[0] = '\0';
	}
}

/* Return the text in a result of the form {ok, Text}, or an empty one for any other result. */
static struct bytes_view result_text(const struct term *result)
{
	struct term_bytes text;

	if (result == NULL || term_type(result) != TERM_TUPLE || term_tuple_size(result) != 2 ||
	    !term_is_atom(term_element(result, 0), "ok") ||
	    term_type(term_element(result, 1)) != TERM_BINARY)
		return (struct bytes_view){NULL, 0};
	text = term_binary_bytes(term_element(result, 1));
	return (struct bytes_view){text.base, text.len};
}

/* Returns NULL unless the result has a text of acceptable size. */
static json_t *parse_result(const struct term *result, json_t *(*parse)(struct bytes_view text))
{
	const struct bytes_view text = result_text(result);

	return text.len == 0 || text.len > RESPONSE_BYTES_MAX ? NULL : parse(text);
}

static void on_events(void *arg, const struct term *result, const char *reason)
{
	struct member_view *m = arg;

	(void)reason;
	m->awaits_events = false;
	peer_events_add(&m->events, result_text(result));
}

static void on_upstreams(void *arg, const struct term *result, const char *reason)
{
	struct member_view *m = arg;

	finish_query(m, &m->upstreams, parse_result(result, parse_upstreams), reason);
}

static void on_failures(void *arg, const struct term *result, const char *reason)
{
	struct member_view *m = arg;

	finish_query(m, &m->failures, parse_result(result, parse_failures), reason);
}

/* --- Queries --------------------------------------------------------------------------------- */

static void query_self(struct node *n, struct member_view *m)
{
	json_auto_t *filter = json_loads(failures_filter, 0, NULL);
	AUTO_BUF b = {0};

	buf_init(&b, RESPONSE_BYTES_MAX);
	n->api.ops->upstreams(n, &b);
	finish_query(m, &m->upstreams, parse_upstreams(buf_view(&b)), NULL);
	buf_close(&b);
	buf_init(&b, RESPONSE_BYTES_MAX);
	if (filter != NULL)
		gateway_report_recent_calls(n->features.gateway, filter, &b);
	finish_query(m, &m->failures, parse_failures(buf_view(&b)), NULL);
}

static void query_peer(struct node *n, struct member_view *m)
{
	AUTO_ARENA a = arena_with_limit(ARGUMENTS_BYTES_MAX);
	const struct term *filter = term_binary(&a, failures_filter, sizeof failures_filter - 1);

	net_rpc(n->net, m->name, "erlmcp_upstreams", "list", term_list(&a, NULL, 0),
	        QUERY_TIMEOUT_MS, on_upstreams, m);
	net_rpc(n->net, m->name, "erlmcp_calls", "recent", term_list(&a, &filter, 1),
	        QUERY_TIMEOUT_MS, on_failures, m);
}

static void refresh_if_due(struct node *n, struct member_view *m, bool self, int64_t now_us)
{
	if (m->pending > 0 || (m->queried_us != 0 && now_us - m->queried_us < REFRESH_US))
		return;
	m->queried_us = now_us;
	m->pending = 2;
	m->failed = false;
	if (self)
		query_self(n, m);
	else
		query_peer(n, m);
}

static void refresh_events_if_due(struct node *n, struct member_view *m, int64_t now_us)
{
	AUTO_ARENA a = arena_with_limit(ARGUMENTS_BYTES_MAX);
	const struct term *since;

	if (m->awaits_events ||
	    (m->events_queried_us != 0 && now_us - m->events_queried_us < EVENTS_REFRESH_US))
		return;
	m->events_queried_us = now_us;
	m->awaits_events = true;
	since = term_int(&a, m->events.until_ms);
	net_rpc(n->net, m->name, "erlmcp_flight_recorder", "read", term_list(&a, &since, 1),
	        QUERY_TIMEOUT_MS, on_events, m);
}

static bool is_listed(const struct cluster_status *cluster, const char *name)
{
	for (size_t i = 0; i < cluster->n_members; i++) {
		if (strcmp(cluster->members[i].name, name) == 0)
			return true;
	}
	return false;
}

/* Return the entry of a member, reusing that of a former member if it has none. Returns NULL while
 * all of those still have queries in progress. */
static struct member_view *find_member(struct service_view *view,
                                       const struct cluster_status *cluster, const char *name)
{
	struct member_view *unused = NULL;

	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		struct member_view *m = &view->members[i];

		if (strcmp(m->name, name) == 0)
			return m;
		if (unused == NULL && m->pending == 0 && !m->awaits_events &&
		    !is_listed(cluster, m->name))
			unused = m;
	}
	if (unused != NULL) {
		reset_member(unused);
		(void)snprintf(unused->name, sizeof unused->name, "%s", name);
	}
	return unused;
}

static json_t *member_json(const struct member_view *m, int64_t now_us)
{
	return json_pack(
	    "{s:o, s:o, s:o, s:O?, s:O?, s:O?, s:I}", "name", json_text(m->name), "age_ms",
	    m->updated_us == 0 ? json_null() : json_integer((now_us - m->updated_us) / 1000),
	    "error", json_text_or_null(m->error), "upstreams", m->upstreams, "failures",
	    m->failures, "events", m->events.list, "events_until_ms",
	    (json_int_t)m->events.until_ms);
}

json_t *service_view_poll(struct node *n, const struct cluster_status *cluster, bool with_events)
{
	const int64_t now_us = node_now_us(NULL);
	const bool may_query = n->running && !n->closed;
	json_t *list;

	if (n->service_view == NULL)
		n->service_view = xcalloc(1, sizeof *n->service_view);
	list = json_array();
	for (size_t i = 0; i < cluster->n_members; i++) {
		const struct member_status *status = &cluster->members[i];
		struct member_view *m = find_member(n->service_view, cluster, status->name);

		if (m == NULL)
			continue;
		if (may_query && (status->self || status->reachable))
			refresh_if_due(n, m, status->self, now_us);
		if (may_query && with_events && !status->self && status->reachable)
			refresh_events_if_due(n, m, now_us);
		(void)json_array_append_new(list, member_json(m, now_us));
	}
	return list;
}
