#include "sim/workloads/grant_user.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "auth/upstream_oauth/grant_refresh.h"
#include "sim/environment/process.h"
#include "sim/environment/system.h"

enum {
	CALL_PERCENT = 60,       /* chance per tick that all idle nodes find the token expired */
	DISCONNECT_PERCENT = 2,  /* of calls, during a refresh or not */
	UNREACHABLE_PERCENT = 8, /* of requests to the provider */
	LOST_PERCENT = 8,        /* of its responses */
	LATE_EVERY = 16, /* one in so many tokens is answered after its claim would expire */
	TOKENS_MAX = 4096,
};

static const struct grant_timing timing = {
    .send_ms = 150, .request_ms = 400, .claim_ms = 600, .retry_ms = 50};

/* A refresh token. Its index is the "sealed" text of a row. Token 0 stands for no grant. */
struct token {
	unsigned first;  /* the token with which the user connected; the next two fields are its */
	bool revoked;    /* by the provider */
	bool given_up;   /* the provider has refused the grant, or the user may have deleted it */
	bool rotated;    /* the provider has issued its successor */
	int64_t busy_us; /* until when a request with it can be in flight */
};

/* A node's current process. */
struct grant_user {
	struct world *world;
	struct node *node;
	uint64_t generation;
	struct grant_refresh refresh;
	bool calling;       /* a read, connect or disconnect is pending */
	unsigned newest;    /* grant_users.newest when that began */
	int64_t arrives_us; /* when the provider processes the request in flight, or 0 */
	int64_t ends_us;    /* when the node learns its outcome */
	unsigned presented;
	unsigned issued;
	enum oauth_outcome outcome;
	bool response_lost;
};

struct grant_users {
	struct prng random;
	unsigned n_tokens;
	unsigned newest; /* the latest token that a call has read */
	struct token tokens[TOKENS_MAX];
	struct grant_user list[SIM_NODES_MAX];
};

static void on_row(void *arg, enum status st, const struct table_row *stored);

static int64_t local_ms(const struct grant_user *user)
{
	return system_core_ops(user->node).now_us(user->node) / 1000;
}

static unsigned token_of(const struct grant_row *row)
{
	return (unsigned)strtoul(row->sealed, NULL, 10);
}

static void submit(struct grant_user *user, struct table_request request, table_done_cb done)
{
	request.table = &grants_table;
	request.key = "simulated";
	table_submit(&user->node->tables, &request, system_core_ops(user->node).wall_ms(user->node),
	             done, user);
	process_wake(user->node);
}

/* --- The provider ---------------------------------------------------------------------------- */

static void send_request(struct grant_user *user)
{
	struct world *w = user->world;
	struct grant_users *all = w->grant_users;
	struct token *token = &all->tokens[token_of(&user->refresh.row)];
	const int64_t now_us = process_now(user->node);
	const int64_t timeout_us = timing.request_ms * 1000;

	if (now_us < token->busy_us && !w->untrusted_clocks)
		world_fail(w, CHECK_GRANT, "%s sent refresh token %s while another request had it",
		           user->node->name, user->refresh.row.sealed);
	user->presented = token_of(&user->refresh.row);
	if (all->tokens[all->newest].first == token->first && all->newest > user->presented &&
	    !w->untrusted_clocks)
		world_fail(w, CHECK_GRANT,
		           "%s sent refresh token %u after its successor was committed",
		           user->node->name, user->presented);
	user->outcome = OAUTH_UNAVAILABLE;
	user->response_lost = false;
	user->ends_us = now_us;
	if (world_chance(&all->random, UNREACHABLE_PERCENT) || all->n_tokens > TOKENS_MAX - 99)
		return;
	token->busy_us = now_us + timeout_us;
	user->response_lost = world_chance(&all->random, LOST_PERCENT);
	user->arrives_us = now_us + prng_range(&all->random, 1, timeout_us / 2);
	user->ends_us = user->response_lost ? token->busy_us : user->arrives_us;
	if (user->presented % LATE_EVERY == 0)
		user->ends_us += 2 * timing.claim_ms * 1000;
}

static void process_request(struct grant_user *user)
{
	struct grant_users *all = user->world->grant_users;
	struct token *token = &all->tokens[user->presented];
	struct token *first = &all->tokens[token->first];

	user->arrives_us = 0;
	first->revoked |= token->rotated;
	first->given_up |= first->revoked;
	token->rotated = true;
	user->outcome = first->revoked ? OAUTH_REFUSED : OAUTH_ISSUED;
	if (first->revoked)
		return;
	user->issued = ++all->n_tokens;
	all->tokens[user->issued].first = token->first;
}

/* --- Refreshing ------------------------------------------------------------------------------ */

static void perform(struct grant_user *user, enum grant_action action)
{
	if (action == GRANT_DO_SUBMIT)
		submit(user, user->refresh.request, on_row);
	else if (action == GRANT_DO_SEND)
		send_request(user);
}

static bool is_alive(const struct grant_user *user, enum status st)
{
	return !user->node->dead && !user->world->failed && st != ST_CLOSED;
}

static void on_row(void *arg, enum status st, const struct table_row *stored)
{
	struct grant_user *user = arg;

	if (is_alive(user, st))
		perform(user, grant_refresh_on_row(&user->refresh, st, stored, local_ms(user)));
}

static void receive_response(struct grant_user *user)
{
	struct grant_row row = user->refresh.row;
	char sealed[16];

	(void)snprintf(sealed, sizeof sealed, "%u", user->issued);
	row.sealed = sealed;
	perform(user, grant_refresh_on_response(
	                  &user->refresh, user->response_lost ? OAUTH_UNCERTAIN : user->outcome,
	                  &row, local_ms(user)));
}

/* --- Calls ----------------------------------------------------------------------------------- */

static void on_changed(void *arg, enum status st, const struct table_row *stored)
{
	(void)st;
	(void)stored;
	((struct grant_user *)arg)->calling = false;
}

static void connect_again(struct grant_user *user)
{
	struct grant_users *all = user->world->grant_users;
	const unsigned token = ++all->n_tokens;
	char sealed[16];
	struct buf value;

	all->tokens[token].first = token;
	(void)snprintf(sealed, sizeof sealed, "%u", token);
	buf_init(&value, SIZE_MAX);
	grant_row_encode(
	    &value, &(struct grant_row){
	                .generation = token, .url_digest = "", .issuer = "", .sealed = sealed});
	user->calling = true;
	submit(user,
	       (struct table_request){
	           .action = TABLE_PUT, .value = buf_view(&value), .conditional = true},
	       on_changed);
	buf_close(&value);
}

/* A read must not find an older token than an earlier read did, or lose a grant without cause. */
static void check_read(const struct grant_user *user, unsigned token)
{
	struct world *w = user->world;
	struct grant_users *all = w->grant_users;
	const unsigned first = all->tokens[user->newest].first;

	if (all->tokens[token].first == first && token < user->newest)
		world_fail(w, CHECK_GRANT, "%s read token %u after %u", user->node->name, token,
		           user->newest);
	if (all->tokens[token].first != first && first != 0 && !all->tokens[first].given_up)
		world_fail(w, CHECK_GRANT, "token %u is gone, but was not refused", user->newest);
	if (token > all->newest) {
		w->stats.calls[SIM_CALL_GRANT_REFRESH] += all->tokens[token].first != token;
		all->newest = token;
	}
}

static void on_call_read(void *arg, enum status st, const struct table_row *stored)
{
	struct grant_user *user = arg;
	struct grant_users *all = user->world->grant_users;
	struct grant_row row = {.sealed = "0"};

	user->calling = false;
	if (!is_alive(user, st) || (st != ST_OK && st != ST_NOT_FOUND))
		return;
	(void)(st == ST_OK && grant_row_decode(stored->value, &row));
	check_read(user, token_of(&row));
	if (st == ST_NOT_FOUND) {
		connect_again(user);
	} else if (world_chance(&all->random, DISCONNECT_PERCENT)) {
		all->tokens[all->tokens[token_of(&row)].first].given_up = user->calling = true;
		submit(user,
		       (struct table_request){.action = TABLE_DELETE,
		                              .conditional = true,
		                              .revision = stored->revision},
		       on_changed);
	} else if (grant_refresh_extends(&user->refresh, stored, local_ms(user))) {
		user->calling = true;
		submit(user,
		       (struct table_request){.action = TABLE_PUT,
		                              .value = stored->value,
		                              .conditional = true,
		                              .revision = stored->revision},
		       on_changed);
	} else {
		grant_refresh_observe(&user->refresh, stored, local_ms(user));
		perform(user, grant_refresh_start(&user->refresh, row.generation, local_ms(user)));
	}
}

static void run_user(struct grant_user *user, bool call)
{
	struct grant_users *all = user->world->grant_users;

	if (user->generation != user->node->generation) {
		user->generation = user->node->generation;
		grant_refresh_close(&user->refresh);
		user->refresh =
		    (struct grant_refresh){.timing = &timing, .random = {prng_next(&all->random)}};
	}
	if (user->refresh.state != GRANT_REQUESTING)
		perform(user, grant_refresh_tick(&user->refresh));
	else if (user->world->now_us >= user->ends_us)
		receive_response(user);
	if (call && !user->calling && all->n_tokens < TOKENS_MAX - 99) {
		user->calling = true;
		user->newest = all->newest;
		submit(user, (struct table_request){.action = TABLE_GET}, on_call_read);
	}
}

void grant_users_tick(struct world *w)
{
	struct grant_users *all = w->grant_users;
	bool call;

	if (!w->plan.grants)
		return;
	call = world_chance(&all->random, CALL_PERCENT);
	for (unsigned i = 0; i < w->n; i++) {
		struct grant_user *user = &all->list[i];
		const struct node *node = user->node;

		if (user->arrives_us != 0 && w->now_us >= user->arrives_us)
			process_request(user);
		if (node->state == PROCESS_UP && !node->paused && !node->is_foreign &&
		    !process_is_stalled(node))
			run_user(user, call);
	}
}

struct grant_users *grant_users_new(struct world *w)
{
	struct grant_users *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 83);
	for (unsigned i = 0; i < SIM_NODES_MAX; i++)
		all->list[i] =
		    (struct grant_user){.world = w, .node = &w->nodes[i], .generation = UINT64_MAX};
	return all;
}

void grant_users_free(struct grant_users *all)
{
	for (unsigned i = 0; i < SIM_NODES_MAX; i++)
		grant_refresh_close(&all->list[i].refresh);
	free(all);
}
