#include "sim/workloads/login_client.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "auth/authorization_server/exchange.h"
#include "sim/environment/process.h"

enum {
	REQUEST_PERCENT = 60, /* chance per tick that the idle nodes receive a request */
	REFRESH_ROUNDS = 6,
	RECHECK_MAX_US = 100000,
	LOGINS_MAX = 2048,
};

/* The example of RFC 7636, appendix B. */
static const char verifier[] = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
static const char challenge[] = "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM";
static const char identity[] = "{\"user\":\"alice\"}";

struct simulated_login {
	struct login_token token; /* its code, and then the refresh token received last */
	bool contested;           /* all nodes receive the code, which revokes the login */
	bool created;
	bool redeemed;
	unsigned rounds;
	uint64_t provider_token; /* the only one that the provider accepts; stored unsealed */
};

/* The request in progress at a node. */
struct login_client {
	struct world *world;
	struct node *node;
	uint64_t generation; /* of the node's process that received it */
	struct simulated_login *login;
	enum exchange_action action; /* EXCHANGE_DONE while idle */
	int64_t due_us;              /* when a wait or a recheck ends */
	uint64_t provider_token;     /* that the recheck returns */
	struct exchange exchange;
};

struct login_clients {
	struct prng random;
	size_t n_logins;
	struct simulated_login logins[LOGINS_MAX];
	struct login_client list[SIM_NODES_MAX];
};

static void on_row(void *arg, enum status st, const struct table_row *row);

/* The nodes' own wall clocks are minutes apart. These differ by about as much as raises an alarm.
 */
static int64_t wall_ms(const struct node *node)
{
	return node->world->now_us / 1000 + (int64_t)node->index * 1000;
}

static bool is_running(const struct node *node)
{
	return node->state == PROCESS_UP && !node->paused && !node->is_foreign &&
	       !process_is_stalled(node);
}

/* --- Checks ---------------------------------------------------------------------------------- */

static void check_outcome(struct login_client *client)
{
	const struct exchange *exchange = &client->exchange;
	const bool redeems = exchange->request.token.kind == LOGIN_CODE;
	struct simulated_login *login = client->login;
	struct world *w = client->world;

	if (exchange->outcome == OUTCOME_INVALID_GRANT && !login->contested)
		world_fail(w, CHECK_LOGIN, "%s rejected login %s: %s", client->node->name,
		           login->token.id, exchange->reason);
	if (exchange->outcome != OUTCOME_ISSUED)
		return;
	if (redeems && login->redeemed)
		world_fail(w, CHECK_LOGIN, "the code of login %s was redeemed twice",
		           login->token.id);
	login->redeemed = true;
	if (!login->contested)
		login->token = exchange->tokens.refresh;
	w->stats.calls[SIM_CALL_TOKENS_ISSUED]++;
}

static void send_recheck(struct login_client *client)
{
	struct simulated_login *login = client->login;
	struct world *w = client->world;

	if (memcmp(client->exchange.login.provider_token.at, &login->provider_token,
	           sizeof login->provider_token) != 0)
		world_fail(w, CHECK_LOGIN, "%s reused a provider's refresh token of login %s",
		           client->node->name, login->token.id);
	client->provider_token = ++login->provider_token;
	client->due_us = w->now_us + prng_range(&w->login_clients->random, 0, RECHECK_MAX_US);
}

/* --- Requests -------------------------------------------------------------------------------- */

static void perform(struct login_client *client, enum exchange_action action)
{
	struct node *node = client->node;

	client->action = action;
	if (action == EXCHANGE_SUBMIT) {
		table_submit(&node->tables, &client->exchange.submit, wall_ms(node), on_row,
		             client);
		process_wake(node);
	} else if (action == EXCHANGE_RECHECK) {
		send_recheck(client);
	} else if (action == EXCHANGE_DONE) {
		check_outcome(client);
	}
}

static void on_row(void *arg, enum status st, const struct table_row *row)
{
	struct login_client *client = arg;

	if (client->node->dead || client->world->failed)
		client->action = EXCHANGE_DONE;
	else
		perform(client,
		        exchange_on_row(&client->exchange, st, row, NULL, wall_ms(client->node)));
}

static void send_request(struct login_client *client, struct simulated_login *login)
{
	const struct token_request request = {.token = login->token,
	                                      .client_id = "client",
	                                      .redirect_uri = "",
	                                      .code_verifier = verifier,
	                                      .resource = ""};
	uint64_t random[EXCHANGE_RANDOM_WORDS];

	for (size_t i = 0; i < EXCHANGE_RANDOM_WORDS; i++)
		random[i] = prng_next(&client->world->login_clients->random);
	client->login = login;
	client->generation = client->node->generation;
	exchange_close(&client->exchange);
	exchange_init(&client->exchange, &request, random, wall_ms(client->node));
	perform(client, exchange_read(&client->exchange));
}

static void resume_request(struct login_client *client)
{
	const struct provider_verdict verdict = {
	    .identity = identity,
	    .provider_token = {(const uint8_t *)&client->provider_token, sizeof(uint64_t)}};

	if (client->generation != client->node->generation)
		client->action = EXCHANGE_DONE;
	else if (client->action == EXCHANGE_WAIT)
		perform(client, exchange_read(&client->exchange));
	else if (client->action == EXCHANGE_RECHECK && client->world->now_us >= client->due_us)
		perform(client, exchange_on_recheck(&client->exchange, &verdict));
}

static void on_created(void *arg, enum status st, const struct table_row *row)
{
	(void)row;
	((struct simulated_login *)arg)->created = st == ST_OK;
}

static void create_login(struct login_clients *all, struct node *node)
{
	struct simulated_login *login = &all->logins[all->n_logins++];
	const struct caller caller = caller_of("user:alice", json_loads(identity, 0, NULL));
	const struct login_grant grant = {&caller, "client", "", "", challenge, "/mcp", NULL};
	const struct bytes_view token = {(const uint8_t *)&login->provider_token, sizeof(uint64_t)};
	uint64_t random[LOGIN_CODE_RANDOM_WORDS];
	struct buf value;

	for (size_t i = 0; i < LOGIN_CODE_RANDOM_WORDS; i++)
		random[i] = prng_next(&all->random);
	login->token = login_code_new(random);
	login->contested = world_chance(&all->random, 60);
	buf_init(&value, LOGIN_RECORD_MAX);
	if (login_create(&grant, &login->token, token, wall_ms(node), 0, &value) == ST_OK)
		table_submit(&node->tables,
		             &(struct table_request){.table = &logins_table,
		                                     .action = TABLE_PUT,
		                                     .key = login->token.id,
		                                     .value = buf_view(&value)},
		             wall_ms(node), on_created, login);
	process_wake(node);
	buf_close(&value);
	json_decref(caller.encoded);
}

/* A code that is not contested is sent once, so nothing may end its login. */
static void start_round(struct world *w, struct simulated_login *login, unsigned first)
{
	struct login_clients *all = w->login_clients;
	bool sends = login->created && (login->contested || login->redeemed || login->rounds == 0);

	for (unsigned i = 0; sends && i < w->n; i++) {
		struct login_client *client = &all->list[(first + i) % w->n];

		if (client->action != EXCHANGE_DONE || !is_running(client->node))
			continue;
		sends = login->contested || login->redeemed;
		send_request(client, login);
	}
	login->rounds++;
}

void login_clients_tick(struct world *w)
{
	struct login_clients *all = w->login_clients;
	struct simulated_login *login = all->n_logins == 0 ? NULL : &all->logins[all->n_logins - 1];
	struct node *node;

	if (!w->plan.logins)
		return;
	node = &w->nodes[prng_next(&all->random) % w->n];
	for (unsigned i = 0; i < w->n; i++) {
		if (is_running(all->list[i].node))
			resume_request(&all->list[i]);
	}
	if (!world_chance(&all->random, REQUEST_PERCENT))
		return;
	if (login != NULL && login->rounds < (login->contested ? 2 : REFRESH_ROUNDS))
		start_round(w, login, node->index);
	else if (is_running(node) && all->n_logins < LOGINS_MAX)
		create_login(all, node);
}

struct login_clients *login_clients_new(struct world *w)
{
	struct login_clients *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 89);
	for (unsigned i = 0; i < SIM_NODES_MAX; i++)
		all->list[i] = (struct login_client){
		    .world = w, .node = &w->nodes[i], .action = EXCHANGE_DONE};
	return all;
}

void login_clients_free(struct login_clients *all)
{
	for (unsigned i = 0; i < SIM_NODES_MAX; i++)
		exchange_close(&all->list[i].exchange);
	free(all);
}
