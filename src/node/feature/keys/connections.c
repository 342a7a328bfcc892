#include "node/feature/keys/connections.h"

#include <stdio.h>
#include <string.h>

#include "auth/upstream_oauth/revocation.h"
#include "node/api/api_state.h"
#include "node/api/host.h"
#include "replication/table/table.h"

enum { MESSAGE_MAX = 512 };

/* Allocated in the call's arena. It searches again after each grant, so it also finds those that
 * were refreshed or made in the meantime. */
struct disconnection {
	struct api_call *call;
	struct bytes_view upstream; /* NUL-terminated */
	struct state_query search;
	size_t deleted;
	size_t unrevoked;

	/* The grant that is being deleted. */
	uint64_t revision; /* 0 if none is left */
	char key[GRANT_KEY_SIZE];
	struct buf value;
};

static int64_t wall_ms(const struct disconnection *job)
{
	return job->call->host->ops->wall_ms(job->call->host->arg);
}

static bool is_for_upstream(const struct disconnection *job, const struct table_row *row,
                            size_t suffix_len)
{
	return row->key.len == GRANT_DIGEST_SIZE + job->upstream.len + suffix_len &&
	       memcmp(row->key.at + GRANT_DIGEST_SIZE, job->upstream.at, job->upstream.len) == 0;
}

static void count_revocation(void *arg, const struct table_row *row)
{
	struct disconnection *job = arg;

	job->unrevoked += is_for_upstream(job, row, REVOCATION_SUFFIX_LEN);
}

static void keep_first_grant(void *arg, const struct table_row *row)
{
	struct disconnection *job = arg;

	if (job->revision != 0 || row->key.len >= sizeof job->key || !is_for_upstream(job, row, 0))
		return;
	job->revision = row->revision;
	(void)snprintf(job->key, sizeof job->key, "%.*s", (int)row->key.len, row->key.at);
	buf_reset(&job->value);
	buf_bytes(&job->value, row->value.at, row->value.len);
}

static void find_next_grant(struct state_query *search, const struct store *store)
{
	struct disconnection *job = CONTAINER_OF(search, struct disconnection, search);

	job->revision = 0;
	table_foreach(store, &grants_table, INT64_MIN, keep_first_grant, job);
	if (job->revision == 0)
		table_foreach(store, &revocations_table, wall_ms(job), count_revocation, job);
}

static const struct term *ok_text(struct api_call *call, const char *text)
{
	return api_ok_term(&call->arena, term_binary(&call->arena, text, strlen(text)));
}

static void finish_disconnection(struct disconnection *job, enum status st)
{
	const char *upstream = (const char *)job->upstream.at;
	const uint32_t version = store_version(state_store(job->call->host->state));
	char limit[TABLE_FULL_SIZE];
	char text[MESSAGE_MAX];

	buf_close(&job->value);
	if (st != ST_OK) {
		(void)snprintf(
		    text, sizeof text, "cannot delete all connections to %.128s (%s): %s", upstream,
		    status_text(st),
		    st == ST_LIMIT ? table_describe_full(&revocations_table, version, limit)
		                   : "repeat the command on a serving node");
		api_reject(job->call, st == ST_LIMIT ? "limit" : "unknown", text);
	} else if (job->deleted + job->unrevoked == 0) {
		(void)snprintf(
		    text, sizeof text,
		    "there are no connections to %.128s: the name is misspelled, or they "
		    "have already been revoked",
		    upstream);
		api_reject(job->call, "not_found", text);
	} else {
		(void)snprintf(text, sizeof text, "deleted %zu connection%s to %.128s",
		               job->deleted, job->deleted == 1 ? "" : "s", upstream);
		api_reply(job->call, ok_text(job->call, text));
	}
}

static void on_grant_deleted(void *arg, enum status st, const struct table_row *row)
{
	struct disconnection *job = arg;

	job->deleted += st == ST_OK;
	if (st == ST_OK || st == ST_NOT_FOUND ||
	    (st == ST_REFUSED && row->revision != job->revision))
		state_read(job->call->host->state, &job->search);
	else
		finish_disconnection(job, st);
}

/* The grant is deleted only if it still has the tokens that were queued. */
static void on_revocation_queued(void *arg, enum status st, const struct table_row *row)
{
	struct disconnection *job = arg;
	const struct table_request request = {.table = &grants_table,
	                                      .action = TABLE_DELETE,
	                                      .key = job->key,
	                                      .conditional = true,
	                                      .revision = job->revision};

	(void)row;
	if (st == ST_OK)
		table_submit(job->call->host->tables, &request, wall_ms(job), on_grant_deleted,
		             job);
	else
		finish_disconnection(job, st);
}

static void on_search_done(struct state_query *search, enum status st)
{
	struct disconnection *job = CONTAINER_OF(search, struct disconnection, search);
	char key[REVOCATION_KEY_SIZE];
	struct table_request request;

	if (st == ST_OK)
		st = buf_status(&job->value);
	if (st != ST_OK || job->revision == 0) {
		finish_disconnection(job, st);
		return;
	}
	request = revocation_request(job->key, buf_view(&job->value), wall_ms(job), key);
	table_submit(job->call->host->tables, &request, wall_ms(job), on_revocation_queued, job);
}

/* Returns NULL after completing the call. */
static struct disconnection *disconnection_new(struct api_call *call)
{
	struct disconnection *job = arena_alloc(&call->arena, sizeof *job);

	if (job == NULL) {
		api_raise(call, NULL);
		return NULL;
	}
	*job =
	    (struct disconnection){.call = call,
	                           .search = {.on_read = find_next_grant, .done = on_search_done},
	                           .value = buf_with_limit(SIZE_MAX)};
	call->handler_data = job;
	return api_parse_text(call, call->args[0], &job->upstream) ? job : NULL;
}

void connections_revoke(struct api_host *host, struct api_call *call)
{
	struct disconnection *job = disconnection_new(call);

	if (job != NULL)
		state_read(host->state, &job->search);
}

static const struct term *query_unrevoked(struct api_call *call, const struct store *store)
{
	struct disconnection *job = call->handler_data;
	char text[MESSAGE_MAX];

	table_foreach(store, &revocations_table, wall_ms(job), count_revocation, job);
	(void)snprintf(text, sizeof text, "{\"pending\":%zu}", job->unrevoked);
	return ok_text(call, text);
}

void connections_count_unrevoked(struct api_host *host, struct api_call *call)
{
	(void)host;
	if (disconnection_new(call) != NULL)
		api_query_store(call, query_unrevoked);
}
