#include "node/feature/keys/query.h"

#include <unistd.h>

#include "lib/os/hold_point.h"
#include "node/api/api.h"
#include "node/api/host.h"

static struct queue waiting = {&waiting, &waiting};
static bool is_running;
static bool is_starting; /* keeps queries that fail at once from nesting */

static void start_waiting_queries(void)
{
	if (is_starting)
		return;
	is_starting = true;
	while (!is_running && !queue_empty(&waiting)) {
		struct directory_query *query =
		    CONTAINER_OF(waiting.next, struct directory_query, link);

		queue_remove(&query->link);
		if (query->call->host->closed) {
			query->done(query->call, ST_CLOSED);
		} else {
			is_running = true;
			state_read(query->call->host->state, &query->read);
		}
	}
	is_starting = false;
}

static void finish_query(struct directory_query *query, enum status st)
{
	directory_close(&query->directory);
	query->done(query->call, st);
	is_running = false;
	start_waiting_queries();
}

static void search_on_worker(void *arg)
{
	struct directory_query *query = arg;

	while (HOLD_POINT("in_user_search"))
		(void)usleep(10000);
	query->search(query->call, &query->directory);
}

static void on_searched(void *arg)
{
	struct directory_query *query = arg;

	finish_query(query, query->call->host->closed ? ST_CLOSED : ST_OK);
}

static void copy_directory(struct state_query *read, const struct store *store)
{
	struct directory_query *query = CONTAINER_OF(read, struct directory_query, read);

	query->now_ms = query->call->host->ops->wall_ms(query->call->host->arg);
	if (query->only_user != NULL)
		query->copied = directory_open_for(&query->directory, store, query->only_user);
	else
		query->copied = directory_open(&query->directory, store);
}

static void on_copied(struct state_query *read, enum status st)
{
	struct directory_query *query = CONTAINER_OF(read, struct directory_query, read);

	if (st == ST_OK)
		st = query->copied;
	if (st == ST_OK)
		st = loop_queue_work(query->call->host->loop, search_on_worker, on_searched, query);
	if (st != ST_OK)
		finish_query(query, st);
}

void directory_query_start(struct directory_query *query)
{
	query->read = (struct state_query){.on_read = copy_directory, .done = on_copied};
	query->directory = (struct directory){0};
	queue_push(&waiting, &query->link);
	start_waiting_queries();
}
