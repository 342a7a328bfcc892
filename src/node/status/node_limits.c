#include "node/status/node_limits.h"

#include <assert.h>
#include <math.h>

#include "lib/base/array.h"
#include "node/node_internal.h"
#include "replication/replica/requests.h"
#include "replication/store/limits.h"
#include "replication/store/store.h"

/* Per-object limits, which have no single usage value. A limit of 0 stands for the store's maximum
 * value size. */
static const struct {
	const char *name;
	double limit;
	enum store_result refusal;
} per_object_limits[] = {
    {"value_bytes", 0, RESULT_VALUE_LIMIT},
    {"key_bytes", SESSION_KEY_MAX, RESULT_KEY_LIMIT},
    {"info_bytes", SESSION_INFO_MAX, RESULT_INFO_LIMIT},
    {"session_streams", STREAMS_MAX, RESULT_STREAMS_LIMIT},
    {"stream_events", EVENTS_MAX, RESULT_EVENTS_LIMIT},
    {"event_bytes", 0, RESULT_EVENT_LIMIT},
};

/* Output array and the number of entries filled so far. */
struct limit_list {
	struct metrics_limit *entries;
	size_t n;
};

static void add_limit(struct limit_list *l, const char *name, double in_use, double limit,
                      uint64_t rejections)
{
	assert(l->n < METRICS_LIMITS_MAX);
	l->entries[l->n++] = (struct metrics_limit){name, in_use, limit, (double)rejections};
}

/* Count the commands rejected with this result, either when applied from the log (as on every
 * member) or locally before they were proposed. */
static uint64_t count_rejections(const struct node *n, enum store_result result)
{
	return store_result_count(core_store(n->core), result) + n->metrics.too_large[result];
}

static void add_store_limits(const struct node *n, struct limit_list *l)
{
	const struct store *store = core_store(n->core);
	struct store_usage u;

	store_usage(store, &u);
	add_limit(l, "sessions", (double)u.sessions, (double)u.limits.sessions,
	          count_rejections(n, RESULT_SESSIONS_LIMIT));
	add_limit(l, "principal_sessions", NAN, (double)u.limits.principal_sessions,
	          count_rejections(n, RESULT_PRINCIPAL_SESSIONS_LIMIT));
	add_limit(l, "principal_state_bytes", NAN,
	          (double)store_principal_bytes_max(&u.limits, true),
	          count_rejections(n, RESULT_PRINCIPAL_BYTES_LIMIT));
	add_limit(l, "state_bytes", (double)(store_bytes(store) - u.expendable_bytes),
	          (double)u.limits.bytes, count_rejections(n, RESULT_STORE_LIMIT));
	add_limit(l, "uploads", (double)u.uploads, (double)OBJECTS_MAX,
	          count_rejections(n, RESULT_OBJECTS_LIMIT));
	add_limit(l, "session_bytes", NAN, (double)u.limits.session_bytes,
	          count_rejections(n, RESULT_SESSION_LIMIT));
	for (size_t i = 0; i < ARRAY_LEN(per_object_limits); i++)
		add_limit(l, per_object_limits[i].name, NAN,
		          per_object_limits[i].limit > 0 ? per_object_limits[i].limit
		                                         : (double)u.limits.value_bytes,
		          count_rejections(n, per_object_limits[i].refusal));
}

static void add_budget(struct limit_list *l, const char *name, const struct budget_stats *b)
{
	add_limit(l, name, (double)b->used, (double)b->limit, b->rejections);
}

/* Report the limits of a user. The store counts the rejections for its own limits. */
static void add_principal_limits(const struct node *n, struct limit_list *l)
{
	const struct quota_config *config = &n->features.gateway_config.quotas;
	const uint32_t processes = n->config->upstream_principal_processes_max;

	static_assert((int)PRINCIPAL_LIMITS <= (int)FRONTEND_LIMITS_MAX, "each has a counter");
	for (enum principal_limit i = PRINCIPAL_LIMIT_RATE; i < PRINCIPAL_LIMIT_PROCESSES; i++)
		add_limit(l, principal_limit_name(i), NAN, (double)quota_user_limit(config, i),
		          n->http_stats.limited[i]);
	add_limit(l, principal_limit_name(PRINCIPAL_LIMIT_PROCESSES), NAN,
	          processes > 0 ? processes : (n->config->upstream_processes_max + 1) >> 1,
	          n->http_stats.limited[PRINCIPAL_LIMIT_PROCESSES]);
	add_limit(l, principal_limit_name(PRINCIPAL_LIMIT_SERVER_RATE), NAN,
	          0, /* each has its own */
	          n->http_stats.limited[PRINCIPAL_LIMIT_SERVER_RATE]);
}

static void add_table_limits(struct tables *tables, struct limit_list *l)
{
	for (size_t i = 0; i < tables->n_tables; i++) {
		const struct table *table = tables->usage[i].table;
		const struct table_usage *usage = tables_usage(tables, table);
		const uint32_t version = store_version(state_store(tables->state));

		add_limit(l, usage->rows.name, (double)usage->rows.stored, (double)table->rows_max,
		          usage->rows.refusals);
		add_limit(l, usage->bytes.name, (double)usage->bytes.stored,
		          (double)table_bytes_max(table, version), usage->bytes.refusals);
	}
	add_limit(l, "table_writes", NAN, TABLE_PUTS_MAX, tables->put_refusals);
	add_limit(l, "principal_table_writes", NAN, TABLE_USER_PUTS_MAX, tables->user_put_refusals);
}

size_t node_collect_limits(struct node *n, struct metrics_limit ret[METRICS_LIMITS_MAX])
{
	const struct http_server_stats http = n->http_stats.http;
	struct limit_list l = {.entries = ret};

	add_store_limits(n, &l);
	add_principal_limits(n, &l);
	add_table_limits(&n->tables, &l);
	add_limit(&l, "requests", (double)core_pending_count(n->core), REQUESTS_MAX,
	          core_rejected_count(n->core));
	add_limit(&l, "http_connections", (double)http.connections, (double)http.max_connections,
	          http.evicted + http.rejected);
	add_budget(&l, "http_buffer_bytes", &http.buffers);
	add_budget(&l, "mcp_request_bytes", &n->http_stats.requests);
	add_budget(&l, "upstream_buffer_bytes", &n->http_stats.upstream_buffers);
	add_limit(&l, "waiting_evaluations", (double)n->jobs.n_waiting, EVAL_JOBS_WAITING_MAX,
	          n->jobs.rejected);
	/* Fail in any test, and not only on a node that uses every table. */
	assert(l.n + 2 * (TABLES_MAX - n->tables.n_tables) <= METRICS_LIMITS_MAX);
	return l.n;
}
