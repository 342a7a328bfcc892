#include "sim/workloads/table_user.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/environment/growth.h"
#include "sim/environment/process.h"
#include "sim/environment/system.h"

enum {
	USERS = 3,
	REQUEST_PERCENT = 50, /* chance per tick that all idle users send the same request */
	CODE_TTL_MAX_MS = 600,
	NUMBERS_MAX = 4096, /* counter values and codes per run */
	WATCHED_MAX = 64,   /* rows whose deletion is checked, per run */
	WATCHED_TTL_MAX_MS = 4000,
	SWEEP_MAX_MS = 20000, /* on the log clock, from a row's time of deletion until it is gone */
};

static const struct table table = {.name = "simulated", .rows_max = 32, .bytes_max = 1024};
static const struct table watched_table = {
    .name = "watched", .rows_max = WATCHED_MAX, .bytes_max = 1024};

enum step { READ_COUNTER, WRITE_COUNTER, ISSUE_CODE, REDEEM_CODE };

struct table_user {
	struct world *world;
	struct node *node; /* with the pending request, or NULL */
	enum step step;
	uint64_t number;   /* the code, the counter to write, or the least counter to read */
	uint64_t revision; /* of the counter that was read */
	bool has_counter;  /* the next step is WRITE_COUNTER */
	int64_t sent_ms;   /* on the node's wall clock */
};

/* A row that is written, then rewritten with the same expiry through any node, and never deleted by
 * a user. The times are on the log clock. */
struct watched_row {
	struct node *node; /* with the pending request, or NULL */
	uint64_t revision; /* of the first put; 0 until that is acknowledged */
	bool rewritten;
	int64_t expires_ms; /* on the wall clock of the first put's node */
	int64_t lifetime_ms;
	int64_t earliest_ms; /* bounds on when it is to be deleted */
	int64_t latest_ms;   /* 0 until a node has applied the first put */
	char key[8];
};

struct table_users {
	struct prng random;
	uint64_t counter; /* the highest that was acknowledged or read */
	uint64_t last_code;
	bool counted[NUMBERS_MAX];
	bool redeemed[NUMBERS_MAX];
	struct table_user list[USERS];
	struct watched_row watched[WATCHED_MAX];
	unsigned n_watched;
};

static void check_counter_read(struct table_user *user, const struct table_row *row)
{
	struct table_users *all = user->world->table_users;
	uint64_t counter = 0;

	if (row->value.len == sizeof counter)
		memcpy(&counter, row->value.at, sizeof counter);
	if (counter < user->number)
		world_fail(user->world, CHECK_TABLE, "%s read counter %" PRIu64 " after %" PRIu64,
		           user->node->name, counter, user->number);
	all->counter = counter > all->counter ? counter : all->counter;
	user->number = counter + 1;
	user->revision = row->revision;
	user->has_counter = user->number < NUMBERS_MAX;
}

static void check_write(struct table_user *user, const struct table_row *row)
{
	struct world *w = user->world;
	struct table_users *all = w->table_users;
	const bool is_counter = user->step == WRITE_COUNTER;
	bool *done = is_counter ? &all->counted[user->number] : &all->redeemed[user->number];

	if (*done)
		world_fail(w, CHECK_TABLE, "%s %" PRIu64 " twice",
		           is_counter ? "the counter reached" : "users redeemed code",
		           user->number);
	if (!is_counter && row->expires_ms <= user->sent_ms)
		world_fail(w, CHECK_TABLE, "code %" PRIu64 " was redeemed after it had expired",
		           user->number);
	if (is_counter && user->number > all->counter)
		all->counter = user->number;
	*done = true;
	w->stats.calls[SIM_CALL_TABLE_WRITE]++;
}

static void on_done(void *arg, enum status st, const struct table_row *row)
{
	struct table_user *user = arg;

	if (!user->node->dead && !user->world->failed) {
		if (user->step == READ_COUNTER && (st == ST_OK || st == ST_NOT_FOUND))
			check_counter_read(user, row);
		else if (st == ST_OK && user->step != ISSUE_CODE)
			check_write(user, row);
	}
	user->node = NULL;
}

static bool is_running(const struct node *node)
{
	return node->state == PROCESS_UP && !node->paused && !node->is_foreign &&
	       !process_is_stalled(node);
}

static void start_request(struct table_user *user, enum step step)
{
	struct world *w = user->world;
	struct table_users *all = w->table_users;
	struct node *node = &w->nodes[prng_next(&all->random) % w->n];
	char key[24] = "counter";
	struct table_request request = {
	    .table = &table,
	    .action = TABLE_PUT,
	    .key = key,
	    .value = {(const uint8_t *)&user->number, sizeof(uint64_t)}};

	if (!is_running(node) || all->last_code == NUMBERS_MAX - 1)
		return;
	user->node = node;
	user->step = user->has_counter ? WRITE_COUNTER : step;
	user->has_counter = false;
	user->sent_ms = system_core_ops(node).wall_ms(node);
	if (user->step == WRITE_COUNTER) {
		request.conditional = true;
		request.revision = user->revision;
	} else if (step == READ_COUNTER) {
		request.action = TABLE_GET;
		user->number = all->counter;
	} else {
		request.action = step == ISSUE_CODE ? TABLE_PUT : TABLE_DELETE;
		request.lifetime_ms = prng_range(&all->random, 1, CODE_TTL_MAX_MS);
		request.expires_ms = user->sent_ms + request.lifetime_ms;
		user->number = all->last_code += step == ISSUE_CODE;
		(void)snprintf(key, sizeof key, "%" PRIu64, user->number);
	}
	table_submit(&node->tables, &request, user->sent_ms, on_done, user);
	process_wake(node);
}

static void on_watched_written(void *arg, enum status st, const struct table_row *written)
{
	struct watched_row *row = arg;

	if (st == ST_OK && !row->node->dead && row->revision == 0)
		row->revision = written->revision;
	row->node = NULL;
}

/* Rewrite the newest watched row, or add one. */
static void write_watched_row(struct world *w, struct node *node)
{
	struct table_users *all = w->table_users;
	struct watched_row *row = &all->watched[all->n_watched > 0 ? all->n_watched - 1 : 0];
	const int64_t wall_ms = system_core_ops(node).wall_ms(node);
	const struct store *store = state_store(node->clients);
	struct table_request request = {.table = &watched_table,
	                                .action = TABLE_PUT,
	                                .value = {(const uint8_t *)"v", 1},
	                                .conditional = true};

	if (row->revision != 0 && !row->rewritten) {
		row->rewritten = true;
	} else if (all->n_watched < WATCHED_MAX && store_version(store) != STATE_VERSION_NONE) {
		row = &all->watched[all->n_watched];
		(void)snprintf(row->key, sizeof row->key, "%u", all->n_watched++ % WATCHED_MAX);
		row->lifetime_ms = prng_range(&all->random, 1, WATCHED_TTL_MAX_MS);
		row->expires_ms = wall_ms + row->lifetime_ms;
		row->earliest_ms = store_time_ms(store) + row->lifetime_ms;
		request.lifetime_ms = row->lifetime_ms;
	} else {
		return;
	}
	row->node = node;
	request.key = row->key;
	request.expires_ms = row->expires_ms;
	request.revision = row->revision;
	table_submit(&node->tables, &request, wall_ms, on_watched_written, row);
	process_wake(node);
}

/* The log clock of a node that has applied a put is at least that of the put. A rewrite may come
 * after the row's time, which it then postpones by a millisecond. */
static void check_watched_row(struct world *w, const struct node *node, struct watched_row *row)
{
	const struct store *store = state_store(node->clients);
	const struct session_id id = tables_session();
	const int64_t now_ms = store_time_ms(store);
	struct value_view entry;
	char name[24];

	if (row->revision == 0 || store_index(store) < row->revision ||
	    store_unsupported_version(store) != 0 || sim_growth_is_old_copy(node))
		return;
	if (row->latest_ms == 0)
		row->latest_ms = now_ms + row->lifetime_ms;
	(void)snprintf(name, sizeof name, "/watched/%s", row->key);
	if (store_get_value_view(store, &id, (const uint8_t *)name, strlen(name), &entry) != ST_OK)
		entry.expires_ms = now_ms;
	else if (entry.expires_ms == 0 || now_ms > entry.expires_ms + SWEEP_MAX_MS ||
	         (entry.expires_ms > row->latest_ms && entry.expires_ms > now_ms + 1))
		world_fail(w, CHECK_TABLE, "row %s outlives its lifetime on %s", name, node->name);
	if (entry.expires_ms < row->earliest_ms)
		world_fail(w, CHECK_TABLE, "row %s is deleted %" PRId64 " ms early on %s", name,
		           row->earliest_ms - entry.expires_ms, node->name);
}

static void watch_rows(struct world *w)
{
	struct table_users *all = w->table_users;
	struct node *node = &w->nodes[prng_next(&all->random) % w->n];

	if (!is_running(node))
		return;
	for (unsigned i = 0; i < all->n_watched && !w->failed; i++)
		check_watched_row(w, node, &all->watched[i]);
	if (world_chance(&all->random, REQUEST_PERCENT))
		write_watched_row(w, node);
}

void table_users_tick(struct world *w)
{
	static const enum step steps[] = {READ_COUNTER, ISSUE_CODE, REDEEM_CODE};
	struct table_users *all = w->table_users;
	enum step step;

	if (!w->plan.keys || !world_chance(&all->random, REQUEST_PERCENT))
		return;
	watch_rows(w);
	step = steps[prng_next(&all->random) % (sizeof steps / sizeof steps[0])];
	for (unsigned i = 0; i < USERS; i++) {
		if (all->list[i].node == NULL)
			start_request(&all->list[i], step);
	}
}

struct table_users *table_users_new(struct world *w)
{
	struct table_users *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 67);
	for (unsigned i = 0; i < USERS; i++)
		all->list[i].world = w;
	return all;
}
