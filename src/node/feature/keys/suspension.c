#include "node/feature/keys/suspension.h"

#include <stdio.h>
#include <string.h>

#include "auth/identity/api_key.h"
#include "auth/identity/tables.h"
#include "lib/base/user_name.h"
#include "node/api/api_state.h"
#include "node/api/host.h"
#include "node/feature/keys/query.h"
#include "replication/table/request.h"

enum { MESSAGE_MAX = 512, PUTS_IN_FLIGHT_MAX = TABLE_PUTS_MAX / 2 };

/* Allocated in the call's arena. */
struct job {
	struct api_call *call;
	bool suspends; /* otherwise it reinstates */
	json_t *named; /* for each excepted ID or folded user, whether it has matched; owned */
	struct directory_query search;
	struct buf rows;    /* for each selected row, its user_table_id and table_row_encode() */
	struct cursor next; /* the rows that have not been submitted */
	size_t in_flight;
	bool is_submitting; /* keeps puts that fail at once from nesting */
	size_t changed;
	size_t left_out;
	bool has_opened; /* it has ended the refusal of clients after a restore */
	enum status st;  /* of the first failure */
	char summary[MESSAGE_MAX];
};

/* --- Selecting ------------------------------------------------------------------------------- */

static json_t *parse_names(const char *list)
{
	json_t *names = json_object();

	for (const char *at = list + strspn(list, ", "); *at != '\0'; at += strspn(at, ", ")) {
		const char *start = at;
		size_t len = strcspn(start, ",");
		char item[USER_NAME_MAX];
		char folded[USER_NAME_MAX];

		at += len;
		while (start[len - 1] == ' ')
			len--;
		if (!api_key_parse(start, len, item))
			(void)snprintf(item, sizeof item, "%.*s", (int)len, start);
		(void)json_object_set_new_nocheck(
		    names, user_name_fold(item, folded, sizeof folded), json_false());
	}
	return names;
}

static bool match_name(json_t *named, const char *name)
{
	if (json_object_get(named, name) == NULL)
		return false;
	(void)json_object_set_new_nocheck(named, name, json_true());
	return true;
}

static void add_row(struct job *job, enum user_table_id table, const struct table_row *row)
{
	buf_u8(&job->rows, (uint8_t)table);
	table_row_encode(&job->rows, row);
}

static void select_row(void *arg, enum user_table_id table, const struct table_row *row,
                       const char *user)
{
	struct job *job = arg;
	char folded[USER_NAME_MAX];
	char id[API_KEY_ID_SIZE];
	bool is_named;

	if (job->suspends && (table == USER_LOGINS || table == USER_SESSIONS))
		add_row(job, table, row);
	if (table != USER_KEYS || directory_key_is_suspended(row) == job->suspends)
		return;
	(void)snprintf(id, sizeof id, "%.*s", (int)row->key.len, row->key.at);
	is_named = match_name(job->named, id);
	if (!job->suspends && match_name(job->named, user_name_fold(user, folded, sizeof folded)))
		is_named = true;
	if (is_named)
		job->left_out++;
	else
		add_row(job, table, row);
}

static void select_rows(struct api_call *call, const struct directory *directory)
{
	directory_foreach(directory, NULL, INT64_MIN, select_row, call->handler_data);
}

/* A mistyped exception would reinstate the very key that was to be left out. */
static const char *find_unmatched_exception(const struct job *job)
{
	const char *name;
	json_t *has_matched;

	if (job->suspends)
		return NULL;
	json_object_foreach (job->named, name, has_matched) {
		if (json_is_false(has_matched))
			return name;
	}
	return NULL;
}

/* --- Writing --------------------------------------------------------------------------------- */

static void close_job(struct job *job)
{
	json_decref(job->named);
	buf_close(&job->rows);
}

static void finish(struct job *job)
{
	struct api_call *call = job->call;
	char text[2 * MESSAGE_MAX];

	(void)snprintf(job->summary, sizeof job->summary, "%s%s %zu key%s",
	               job->has_opened ? "opened the restored cluster to clients, and " : "",
	               job->suspends ? "ended all logins, and suspended" : "reinstated",
	               job->changed, job->changed == 1 ? "" : "s");
	call->subject = job->summary;
	close_job(job);
	if (job->st != ST_OK) {
		(void)snprintf(text, sizeof text,
		               "%s, but not all (%s): repeat the command on a serving node",
		               job->summary, status_text(job->st));
		api_reject(call, "unknown", text);
		return;
	}
	if (job->suspends || job->left_out == 0)
		(void)snprintf(text, sizeof text, "%s", job->summary);
	else
		(void)snprintf(
		    text, sizeof text,
		    "%s, and left %zu suspended: delete those with `erlmcp-admin key revoke`",
		    job->summary, job->left_out);
	api_reply(call, api_ok_term(&call->arena, term_binary(&call->arena, text, strlen(text))));
}

static void on_opened(void *arg, enum status st, const struct table_row *row)
{
	struct job *job = arg;

	(void)row;
	job->has_opened = st == ST_OK;
	if (st != ST_NOT_FOUND)
		job->st = st;
	finish(job);
}

/* This comes last, so that no client is told that its key is suspended while it is reinstated. */
static void open_to_clients(struct job *job)
{
	const struct api_host *host = job->call->host;
	const struct table_request request = {
	    .table = &restored_table, .action = TABLE_DELETE, .key = RESTORED_KEY};

	table_submit(host->tables, &request, host->ops->wall_ms(host->arg), on_opened, job);
}

static void submit_rows(struct job *job);

static void on_written(void *arg, enum status st, const struct table_row *row)
{
	struct job *job = arg;
	const bool was_revoked = st == ST_REFUSED && row->revision == 0;

	job->in_flight--;
	if (st == ST_OK)
		job->changed++;
	else if (!was_revoked && job->st == ST_OK)
		job->st = st;
	submit_rows(job);
}

static void on_deleted(void *arg, enum status st, const struct table_row *row)
{
	struct job *job = arg;

	(void)row;
	job->in_flight--;
	if (st != ST_OK && st != ST_NOT_FOUND && job->st == ST_OK)
		job->st = st;
	submit_rows(job);
}

static void delete_row(struct job *job, const struct table *table, const struct table_row *row)
{
	const struct api_host *host = job->call->host;
	char key[SESSION_KEY_MAX + 1];

	(void)snprintf(key, sizeof key, "%.*s", (int)row->key.len, row->key.at);
	job->in_flight++;
	table_submit(host->tables,
	             &(struct table_request){.table = table, .action = TABLE_DELETE, .key = key},
	             host->ops->wall_ms(host->arg), on_deleted, job);
}

static void rewrite_key(struct job *job, const struct table_row *row)
{
	AUTO_BUF record = buf_with_limit(SIZE_MAX);
	const struct api_host *host = job->call->host;
	char id[API_KEY_ID_SIZE];

	job->st = api_key_record_set_suspended(row->value, job->suspends, &record);
	if (job->st != ST_OK)
		return;
	(void)snprintf(id, sizeof id, "%.*s", (int)row->key.len, row->key.at);
	job->in_flight++;
	table_submit(host->tables,
	             &(struct table_request){.table = &api_keys_table,
	                                     .action = TABLE_PUT,
	                                     .key = id,
	                                     .value = buf_view(&record),
	                                     .conditional = true,
	                                     .revision = row->revision},
	             host->ops->wall_ms(host->arg), on_written, job);
}

static void submit_rows(struct job *job)
{
	struct table_row row;
	uint8_t table;

	if (job->is_submitting)
		return;
	job->is_submitting = true;
	while (job->st == ST_OK && job->in_flight < PUTS_IN_FLIGHT_MAX &&
	       cursor_u8(&job->next, &table) == ST_OK && table_row_decode(&job->next, &row)) {
		if (table == USER_KEYS)
			rewrite_key(job, &row);
		else
			delete_row(job, user_tables[table].table, &row);
	}
	job->is_submitting = false;
	if (job->in_flight > 0)
		return;
	if (job->st == ST_OK && !job->suspends)
		open_to_clients(job);
	else
		finish(job);
}

static void on_selected(struct api_call *call, enum status st)
{
	struct job *job = call->handler_data;
	const char *unmatched = find_unmatched_exception(job);
	char text[MESSAGE_MAX];

	if (st == ST_OK)
		st = buf_status(&job->rows);
	if (st != ST_OK) {
		close_job(job);
		api_reject_status(call, st);
	} else if (unmatched != NULL) {
		(void)snprintf(text, sizeof text,
		               "no key was reinstated: %.128s is not the ID or user of a suspended "
		               "key; see `erlmcp-admin key list`",
		               unmatched);
		close_job(job);
		api_reject(call, "not_found", text);
	} else {
		job->next = (struct cursor){job->rows.base, job->rows.len};
		submit_rows(job);
	}
}

static void start_job(struct api_call *call, bool suspends)
{
	struct bytes_view list;
	struct job *job;

	if (!api_parse_text(call, call->args[0], &list))
		return;
	job = arena_alloc(&call->arena, sizeof *job);
	if (job == NULL) {
		api_raise(call, NULL);
		return;
	}
	*job = (struct job){.call = call,
	                    .suspends = suspends,
	                    .named = parse_names((const char *)list.at),
	                    .search = {.call = call, .search = select_rows, .done = on_selected},
	                    .rows = buf_with_limit(SIZE_MAX)};
	call->handler_data = job;
	directory_query_start(&job->search);
}

void suspension_reinstate(struct api_host *host, struct api_call *call)
{
	(void)host;
	start_job(call, false);
}

void suspension_suspend(struct api_host *host, struct api_call *call)
{
	(void)host;
	start_job(call, true);
}
