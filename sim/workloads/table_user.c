#include "sim/workloads/table_user.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/environment/process.h"
#include "sim/environment/system.h"

enum {
	USERS = 3,
	REQUEST_PERCENT = 50, /* chance per tick that all idle users send the same request */
	CODE_TTL_MAX_MS = 600,
	NUMBERS_MAX = 4096, /* counter values and codes per run */
};

static const struct table table = {.name = "simulated", .rows_max = 4, .bytes_max = 1024};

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

struct table_users {
	struct prng random;
	uint64_t counter; /* the highest that was acknowledged or read */
	uint64_t last_code;
	bool counted[NUMBERS_MAX];
	bool redeemed[NUMBERS_MAX];
	struct table_user list[USERS];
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

	if (node->state != PROCESS_UP || node->paused || node->is_foreign ||
	    process_is_stalled(node) || all->last_code == NUMBERS_MAX - 1)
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
		request.expires_ms = user->sent_ms + prng_range(&all->random, 1, CODE_TTL_MAX_MS);
		user->number = all->last_code += step == ISSUE_CODE;
		(void)snprintf(key, sizeof key, "%" PRIu64, user->number);
	}
	table_submit(&node->tables, &request, user->sent_ms, on_done, user);
	process_wake(node);
}

void table_users_tick(struct world *w)
{
	static const enum step steps[] = {READ_COUNTER, ISSUE_CODE, REDEEM_CODE};
	struct table_users *all = w->table_users;
	enum step step;

	if (!w->plan.keys || !world_chance(&all->random, REQUEST_PERCENT))
		return;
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
