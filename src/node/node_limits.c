#include "node/node_limits.h"

#include <assert.h>
#include <math.h>

#include "node/node_internal.h"
#include "replica/requests.h"
#include "store/limits.h"
#include "store/store.h"

/* Per-object limits, which have no single usage value. A limit of 0 stands for the store's maximum
 * value size. */
static const struct {
	const char *name;
	double limit;
	enum store_result refusal;
} single_limits[] = {
    {"value_bytes", 0, RESULT_VALUE_LIMIT},
    {"key_bytes", SESSION_KEY_MAX, RESULT_KEY_LIMIT},
    {"info_bytes", SESSION_INFO_MAX, RESULT_INFO_LIMIT},
    {"session_streams", STREAMS_MAX, RESULT_STREAMS_LIMIT},
    {"stream_events", EVENTS_MAX, RESULT_EVENTS_LIMIT},
    {"event_bytes", 0, RESULT_EVENT_LIMIT},
};

/* Output array and the number of entries filled so far. */
struct limits {
	struct metrics_limit *list;
	size_t n;
};

static void put(struct limits *l, const char *name, double in_use, double limit, uint64_t refusals)
{
	assert(l->n < METRICS_LIMITS_MAX);
	l->list[l->n++] = (struct metrics_limit){name, in_use, limit, (double)refusals};
}

/* Count the commands rejected with this result, either when applied from the log (as on every
 * member) or locally before they were proposed. */
static uint64_t refused(const struct node *n, enum store_result how)
{
	return store_answered(core_store(n->core), how) + n->metrics.too_large[how];
}

static void put_state(const struct node *n, struct limits *l)
{
	const struct store *store = core_store(n->core);
	struct store_usage u;

	store_usage(store, &u);
	put(l, "sessions", (double)u.sessions, (double)u.limits.sessions,
	    refused(n, RESULT_SESSIONS_LIMIT));
	put(l, "principal_sessions", NAN, (double)u.limits.principal_sessions,
	    refused(n, RESULT_PRINCIPAL_SESSIONS_LIMIT));
	put(l, "state_bytes", (double)store_bytes(store), (double)u.limits.bytes,
	    refused(n, RESULT_STORE_LIMIT));
	put(l, "uploads", (double)u.uploads, (double)OBJECTS_MAX, refused(n, RESULT_OBJECTS_LIMIT));
	put(l, "session_bytes", NAN, (double)u.limits.session_bytes,
	    refused(n, RESULT_SESSION_LIMIT));
	for (size_t i = 0; i < sizeof single_limits / sizeof single_limits[0]; i++)
		put(l, single_limits[i].name, NAN,
		    single_limits[i].limit > 0 ? single_limits[i].limit
		                               : (double)u.limits.value_bytes,
		    refused(n, single_limits[i].refusal));
}

size_t node_limits(struct node *n, struct metrics_limit ret[METRICS_LIMITS_MAX])
{
	const struct http_server_counts http = n->served.http;
	struct limits l = {.list = ret};

	put_state(n, &l);
	put(&l, "requests", (double)core_pending(n->core), REQUESTS_MAX, core_refused(n->core));
	put(&l, "client_connections", n->clients == NULL ? 0 : (double)clients_count(n->clients),
	    CLIENTS_MAX, 0);
	put(&l, "http_connections", (double)http.connections, (double)http.places,
	    http.displaced + http.refused);
	put(&l, "waiting_evaluations", (double)n->jobs.n_waiting, JOBS_WAITING_MAX,
	    n->jobs.refused);
	return l.n;
}
