#include "sim/workloads/note_taker.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/api_key.h"
#include "auth/identity/tables.h"
#include "lib/base/json_text.h"
#include "sim/checkers/notes.h"
#include "sim/environment/process.h"
#include "sim/environment/system.h"
#include "sim/workloads/mcp_client.h"
#include "upstream/homes.h"

enum {
	USERS = 3,
	CLIENTS = 2, /* per user */
	GAP_MAX_US = 400000,
	REST_MAX_US = 4000000,
	REST_PERCENT = 15,
	WRITE_PERCENT = 50,
	NEW_SESSION_PERCENT = 15,
	BREAK_PERCENT = 10,
	BREAK_MAX_US = 100000,
	REQUEST_TIMEOUT_US = 4000000,
	FINISH_US = 20000000, /* after the cluster has settled */
	BODY_MAX = 1024,
};

/* The next write of the operator, in the order of `user remove`, `user unblock` and `key create`.
 */
enum step {
	STEP_BLOCK,
	STEP_REVOKE_KEY,
	STEP_KEEP_REMOVAL,
	STEP_UNBLOCK,
	STEP_CREATE_KEY,
	STEP_NONE,
};

struct note_client {
	struct note_taker *user;
	struct sim_http_conn conn;
	bool is_sessionless;
	char session[64];
	struct note_call call;
	unsigned finished; /* number of upstreams whose notes it has read for the last time */
	int64_t due_us;    /* when to send the next request, or to abandon the current one */
	int64_t break_us;  /* when its connection to the node breaks */
};

struct note_taker {
	struct world *world;
	enum step step;
	unsigned person; /* the current holder of the name */
	char name[16];
	char key_id[API_KEY_ID_SIZE];
	char authorization[sizeof "Bearer " + API_KEY_SIZE];
	int64_t removal_ms;  /* of the latest removal, or 0 until it has been submitted */
	struct node *writer; /* the node with the pending table write, or NULL */
	struct note_client clients[CLIENTS];
};

struct note_takers {
	struct prng random;
	uint64_t last_id; /* JSON-RPC ID */
	unsigned last_person;
	bool is_finished;
	struct note_taker list[USERS];
};

static struct prng *client_prng(const struct note_client *client)
{
	return &client->conn.world->note_takers->random;
}

/* --- Clients --------------------------------------------------------------------------------- */

static bool needs_session(const struct note_client *client)
{
	return !client->is_sessionless && client->session[0] == '\0';
}

static void choose_call(struct note_client *client)
{
	struct world *w = client->conn.world;
	struct note_call *call = &client->call;

	*call = (struct note_call){.person = client->user->person,
	                           .upstream = client->finished,
	                           .started_us = w->now_us,
	                           .is_final = w->settled_us != 0};
	if (call->is_final)
		return;
	call->upstream = (unsigned)(prng_next(client_prng(client)) % w->plan.n_upstreams);
	if (world_chance(client_prng(client), WRITE_PERCENT))
		call->note = notes_add(w, call);
}

static void send_request(struct note_client *client)
{
	static const char meta[] = ",\"_meta\":{\"" MCP_META(
	    "protocolVersion") "\":\"2026-07-28\","
	                       "\"" MCP_META("clientCapabilities") "\":{}}";
	struct world *w = client->conn.world;
	AUTO_BUF body = buf_with_limit(BODY_MAX);
	char tool[32];
	struct sim_http_request request = {
	    .http_method = HTTP_METHOD_POST,
	    .version = mcp_version_name(client->is_sessionless ? MCP_2026_07_28 : MCP_2025_11_25),
	    .session = client->session[0] == '\0' ? NULL : client->session,
	    .method = needs_session(client) ? "initialize" : "tools/call",
	    .authorization = client->user->authorization};

	buf_printf(&body, "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"%s\",\"params\":",
	           ++w->note_takers->last_id, request.method);
	if (needs_session(client)) {
		buf_printf(&body, "{\"protocolVersion\":\"%s\",\"capabilities\":{}}}",
		           request.version);
	} else {
		choose_call(client);
		(void)snprintf(tool, sizeof tool, "u%u_%s", client->call.upstream + 1,
		               client->call.note == 0 ? NOTES_READ_TOOL : NOTES_WRITE_TOOL);
		request.name = tool;
		buf_printf(&body, "{\"name\":\"%s\",\"arguments\":{\"call\":%u}%s}}", tool,
		           client->call.note, client->is_sessionless ? meta : "");
		world_trace(w, NULL, "call", "%s, person %u: %s %u", client->user->name,
		            client->call.person, tool, client->call.note);
	}
	request.body = buf_text(&body);
	client->due_us = w->now_us + REQUEST_TIMEOUT_US;
	client->break_us = INT64_MAX;
	if (w->settled_us == 0 && world_chance(client_prng(client), BREAK_PERCENT))
		client->break_us = w->now_us + prng_range(client_prng(client), 0, BREAK_MAX_US);
	sim_http_send(&client->conn, &request);
}

static void end_request(struct note_client *client)
{
	const struct world *w = client->conn.world;
	struct prng *random = client_prng(client);
	const bool rests = !w->healed && world_chance(random, REST_PERCENT);

	sim_http_close(&client->conn);
	client->due_us = w->now_us + prng_range(random, 0, rests ? REST_MAX_US : GAP_MAX_US);
	if (world_chance(random, NEW_SESSION_PERCENT))
		client->session[0] = '\0';
}

static void on_call_response(struct note_client *client, const char *body)
{
	struct world *w = client->conn.world;

	world_trace(w, NULL, "call+", "%s, person %u: u%u %u: %s", client->user->name,
	            client->call.person, client->call.upstream + 1, client->call.note, body);
	if (notes_check_response(w, &client->call, body) && client->call.is_final)
		client->finished++;
	end_request(client);
}

static void on_part(struct sim_http_conn *conn, const struct sim_http_part *part)
{
	struct note_client *client = CONTAINER_OF(conn, struct note_client, conn);
	struct caller_sse_event event;

	if (part->type == SIM_HTTP_STREAM_EVENT) {
		caller_parse_event(part, &event);
		if (event.data != NULL && strstr(event.data, "\"method\":") == NULL)
			on_call_response(client, event.data);
	} else if (part->type == SIM_HTTP_RESPONSE && needs_session(client)) {
		memcpy(client->session, part->session, sizeof client->session);
		client->due_us = conn->world->now_us;
	} else if (part->type == SIM_HTTP_RESPONSE) {
		on_call_response(client, part->bytes);
	} else if (part->type != SIM_HTTP_STREAM_BEGIN) {
		end_request(client);
	}
}

static void run_client(struct note_client *client)
{
	const struct world *w = client->conn.world;
	const bool in_flight = !sim_http_is_idle(&client->conn);

	if (in_flight && w->now_us >= client->break_us) {
		client->break_us = INT64_MAX;
		sim_http_break(&client->conn);
	}
	if (w->now_us < client->due_us)
		return;
	if (in_flight)
		end_request(client);
	else if (client->user->step == STEP_NONE && client->finished < w->plan.n_upstreams)
		send_request(client);
}

/* --- Removing users and giving out their names ----------------------------------------------- */

static void welcome_person(struct note_taker *user)
{
	user->person = ++user->world->note_takers->last_person;
	world_trace(user->world, NULL, "operator", "%s is now person %u", user->name, user->person);
	for (unsigned i = 0; i < CLIENTS; i++) {
		struct note_client *client = &user->clients[i];

		sim_http_close(&client->conn);
		client->session[0] = '\0';
		client->is_sessionless = !plan_has_state(&user->world->plan, PLAN_STATE_SESSION) &&
		                         world_chance(client_prng(client), 50);
		client->conn.balancer = (enum balancer)(prng_next(client_prng(client)) % BALANCERS);
		client->due_us = 0;
	}
}

/* After any failure, the step is repeated. */
static void on_written(void *arg, enum status st, const struct table_row *row)
{
	struct note_taker *user = arg;
	const bool has_succeeded = (st == ST_OK || st == ST_NOT_FOUND) && !user->writer->dead;

	(void)row;
	user->writer = NULL;
	if (!has_succeeded || user->world->failed)
		return;
	user->step++;
	if (user->step == STEP_NONE)
		welcome_person(user);
}

/* Put value, which this takes ownership of, or delete the row if it is NULL. */
static void write_row(struct note_taker *user, struct table_request request, json_t *value)
{
	struct node *node = user->writer;
	char text[IDENTITY_RECORD_MAX];

	request.action = value == NULL ? TABLE_DELETE : TABLE_PUT;
	if (value != NULL)
		request.value = (struct bytes_view){
		    (const uint8_t *)text, json_dumpb(value, text, sizeof text, JSON_COMPACT)};
	table_submit(&node->tables, &request, system_core_ops(node).wall_ms(node), on_written,
	             user);
	json_decref(value);
	process_wake(node);
}

static void create_key(struct note_taker *user)
{
	const struct user_identity identity = {.user = user->name, .key_id = user->key_id};
	uint64_t words[API_KEY_RANDOM_WORDS];
	char key[API_KEY_SIZE];

	for (size_t i = 0; i < API_KEY_RANDOM_WORDS; i++)
		words[i] = prng_next(&user->world->note_takers->random);
	api_key_format(words, key, user->key_id);
	(void)snprintf(user->authorization, sizeof user->authorization, "Bearer %s", key);
	write_row(user, (struct table_request){.table = &api_keys_table, .key = user->key_id},
	          api_key_record_new(key, &identity, 0));
}

static void keep_removal(struct note_taker *user)
{
	char principal[sizeof "user:" + sizeof user->name];
	char owner[HOME_OWNER_SIZE];
	char key[HOME_OWNER_SIZE + 32];

	(void)snprintf(principal, sizeof principal, "user:%s", user->name);
	upstream_home_owner(principal, owner);
	(void)snprintf(key, sizeof key, "%s%" PRIx64, owner, (uint64_t)user->removal_ms);
	write_row(user, (struct table_request){.table = &removals_table, .key = key},
	          json_pack("{s:I}", "created_ms", (json_int_t)user->removal_ms));
}

static void take_step(struct note_taker *user, struct node *node)
{
	const struct table_request block = {.table = &blocked_users_table, .key = user->name};

	user->writer = node;
	switch (user->step) {
	case STEP_BLOCK:
		/* The nodes' wall clocks differ by more than the time between two removals. */
		if (user->removal_ms == 0)
			user->removal_ms = INT64_C(1700000000000) + user->world->now_us / 1000;
		write_row(user, block,
		          json_pack("{s:I, s:b}", "created_ms", (json_int_t)user->removal_ms,
		                    "removed", true));
		break;
	case STEP_REVOKE_KEY:
		write_row(user,
		          (struct table_request){.table = &api_keys_table, .key = user->key_id},
		          NULL);
		break;
	case STEP_KEEP_REMOVAL:
		keep_removal(user);
		break;
	case STEP_UNBLOCK:
		write_row(user, block, NULL);
		break;
	default:
		create_key(user);
	}
}

void note_takers_remove(struct world *w, unsigned number)
{
	struct note_taker *user = &w->note_takers->list[number % USERS];

	if (user->step != STEP_NONE)
		return;
	world_trace(w, NULL, "operator", "removes %s, person %u", user->name, user->person);
	notes_on_removal(w, user->person);
	user->step = STEP_BLOCK;
	user->removal_ms = 0;
}

/* --- Periodic work --------------------------------------------------------------------------- */

/* The table of homes needs the newest state version, so users get their keys only then. */
static bool can_write(const struct node *node)
{
	return node->state == PROCESS_UP && !node->paused && !process_is_stalled(node) &&
	       store_version(state_store(node->clients)) >= state_version_newest;
}

static const struct note_client *find_unfinished_client(const struct world *w)
{
	for (unsigned i = 0; i < USERS * CLIENTS; i++) {
		const struct note_client *client =
		    &w->note_takers->list[i / CLIENTS].clients[i % CLIENTS];

		if (client->finished < w->plan.n_upstreams)
			return client;
	}
	return NULL;
}

static void check_finished(struct world *w)
{
	const struct note_client *client = find_unfinished_client(w);
	const bool is_overdue = w->now_us - w->settled_us > FINISH_US;

	if (client == NULL)
		w->note_takers->is_finished = notes_check_disks(w, is_overdue);
	else if (is_overdue)
		world_fail(w, CHECK_HOME_KEPT, "after all faults, %s cannot read the notes on u%u",
		           client->user->name, client->finished + 1);
}

void note_takers_tick(struct world *w)
{
	for (unsigned i = 0; w->plan.homes && i < USERS; i++) {
		struct note_taker *user = &w->note_takers->list[i];
		struct node *node = &w->nodes[prng_next(&w->note_takers->random) % w->n];

		for (unsigned k = 0; k < CLIENTS; k++)
			run_client(&user->clients[k]);
		if (user->step != STEP_NONE && user->writer == NULL && can_write(node))
			take_step(user, node);
	}
	if (w->plan.homes && w->settled_us != 0)
		check_finished(w);
}

bool note_takers_are_waiting(const struct world *w)
{
	return w->plan.homes && !w->note_takers->is_finished;
}

struct note_takers *note_takers_new(struct world *w)
{
	struct note_takers *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 177);
	for (unsigned i = 0; i < USERS; i++) {
		struct note_taker *user = &all->list[i];

		user->world = w;
		user->step = STEP_CREATE_KEY;
		(void)snprintf(user->name, sizeof user->name, "writer%u", i + 1);
		for (unsigned k = 0; k < CLIENTS; k++)
			user->clients[k] = (struct note_client){
			    .user = user, .conn = {.on_part = on_part, .world = w}};
	}
	return all;
}

void note_takers_free(struct note_takers *all)
{
	for (unsigned i = 0; i < USERS * CLIENTS; i++)
		sim_http_close(&all->list[i / CLIENTS].clients[i % CLIENTS].conn);
	free(all);
}
