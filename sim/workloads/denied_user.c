#include "sim/workloads/denied_user.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/api_key.h"
#include "auth/identity/tables.h"
#include "sim/checkers/outcome.h"
#include "sim/environment/process.h"
#include "sim/environment/system.h"
#include "sim/workloads/applier.h"
#include "sim/workloads/mcp_client.h"

enum {
	USERS = 4,
	CALLS = 4, /* concurrent calls per user */
	ACCESS_MIN_US = 200000,
	ACCESS_MAX_US = 1500000,
	LINGER_US = 400000, /* a user starts calls for this long after losing its access */
	GAP_MAX_US = 300000,
	BREAK_PERCENT = 60,
	BREAK_MAX_US = 70000,
	RESEND_MAX_US = 800000,
	RESENDS_MAX = 2,
	REQUEST_TIMEOUT_US = 3000000,
	BODY_MAX = 1024,
};

/* How a user loses its access. */
enum loss {
	LOSS_EXPIRY,
	LOSS_REVOCATION,
	LOSS_BLOCK,
	LOSS_RULE,
	LOSS_EXCLUSION,
	LOSS_SESSION,
	LOSSES
};

enum user_state { USER_NEW, USER_OPENING, USER_CALLING, USER_LINGERING };

struct denied_call {
	struct denied_user *user;
	struct sim_http_conn conn;
	uint64_t number;   /* in the ledger, and the JSON-RPC ID; 0 between calls */
	bool has_key;      /* the user sends an Idempotency-Key, and resends the call itself */
	bool marks;        /* it also sends Erlmcp-Attempt */
	bool lacks_access; /* as in struct outcome_request */
	unsigned resends;
	int64_t due_us;   /* when to send the next request, or to abandon the current one */
	int64_t break_us; /* when its connection to the node breaks */
};

struct denied_user {
	struct world *world;
	enum user_state state;
	enum loss loss;
	enum mcp_version version;
	uint64_t number; /* identifies the user and its session in the run */
	char name[API_KEY_USER_MAX];
	char key_id[API_KEY_ID_SIZE];
	char authorization[sizeof "Bearer " + API_KEY_SIZE];
	char session[64];
	int64_t loss_us;
	bool loss_confirmed;
	struct node *writer;       /* the node with the pending table write, or NULL */
	struct sim_http_conn conn; /* carries initialize and DELETE */
	struct denied_call calls[CALLS];
};

struct denied_users {
	struct prng random;
	uint64_t last_number;
	struct denied_user list[USERS];
};

static struct prng *user_prng(const struct denied_user *user)
{
	return &user->world->denied_users->random;
}

static int64_t random_time_within(const struct denied_user *user, int64_t max_us)
{
	return user->world->now_us + prng_range(user_prng(user), 0, max_us);
}

static struct sim_http_request new_request(const struct denied_user *user, const char *body)
{
	return (struct sim_http_request){.http_method =
	                                     body == NULL ? HTTP_METHOD_DELETE : HTTP_METHOD_POST,
	                                 .version = mcp_version_name(user->version),
	                                 .session = user->session[0] == '\0' ? NULL : user->session,
	                                 .authorization = user->authorization,
	                                 .body = body};
}

/* --- Calls ----------------------------------------------------------------------------------- */

static void send_call(struct denied_call *call)
{
	static const char meta[] = ",\"_meta\":{\"" MCP_META(
	    "protocolVersion") "\":\"2026-07-28\","
	                       "\"" MCP_META("clientCapabilities") "\":{}}";
	const struct denied_user *user = call->user;
	char body[BODY_MAX] = "";
	char key[32];
	struct sim_http_request request = new_request(user, body);

	request.method = "tools/call";
	request.name = tools_ledger_entry(user->world, call->number)->name;
	(void)snprintf(
	    body, sizeof body,
	    "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"tools/call\",\"params\":"
	    "{\"name\":\"%s\",\"arguments\":{\"call\":%" PRIu64 "}%s}}",
	    call->number, request.name, call->number, user->version == MCP_2026_07_28 ? meta : "");
	(void)snprintf(key, sizeof key, "call-%" PRIu64, call->number);
	if (call->has_key)
		request.key = key;
	if (call->marks)
		request.mark = call->resends == 0 ? SIM_MARK_FIRST : SIM_MARK_AGAIN;
	call->due_us = user->world->now_us + REQUEST_TIMEOUT_US;
	call->break_us = INT64_MAX;
	if (world_chance(user_prng(user), BREAK_PERCENT))
		call->break_us = random_time_within(user, BREAK_MAX_US);
	world_trace(user->world, NULL, "call", "%s: %s %" PRIu64 ", %s, %s, resend %u", user->name,
	            request.name, call->number, request.version, balancer_name(call->conn.balancer),
	            call->resends);
	sim_http_send(&call->conn, &request);
}

static uint64_t choose_call(const struct denied_user *user)
{
	static const char *const names[] = {"write", "write", "note", "note", "submit", "build"};
	struct world *w = user->world;
	const char *name = names[prng_next(user_prng(user)) % (sizeof names / sizeof names[0])];
	const unsigned upstream = (unsigned)(prng_next(user_prng(user)) % w->plan.n_upstreams);
	const enum plan_state state = w->plan.upstreams[upstream].state;
	const bool is_private = state == PLAN_STATE_SESSION || state == PLAN_STATE_USER;
	const struct tool *tool = tools_all;

	while (strcmp(tool->name, name) != 0)
		tool++;
	return tools_new_call(w, tool, upstream, is_private ? user->number : 0);
}

static void start_call(struct denied_call *call)
{
	const struct denied_user *user = call->user;
	struct prng *random = user_prng(user);
	const bool is_excluded =
	    user->loss == LOSS_EXCLUSION && appliers_have_committed(user->world);

	call->number = choose_call(user);
	call->resends = 0;
	call->lacks_access = user->loss_confirmed || is_excluded;
	call->conn.balancer = world_chance(random, 60) ? BALANCER_RETRIES : BALANCER_TCP;
	call->conn.omits_marks = world_chance(random, 30);
	call->has_key = world_chance(random, 60);
	call->marks = call->has_key && !call->conn.omits_marks && world_chance(random, 70);
	send_call(call);
}

static void end_call(struct denied_call *call)
{
	sim_http_close(&call->conn);
	call->number = 0;
	call->due_us = random_time_within(call->user, GAP_MAX_US);
}

static void on_final_response(struct denied_call *call, unsigned status, const char *body)
{
	const struct outcome_request request = {.conn = &call->conn,
	                                        .call = call->number,
	                                        .id = call->number,
	                                        .follows_up = call->resends > 0,
	                                        .lacks_access = call->lacks_access};

	world_trace(call->conn.world, NULL, "call+", "%s: %" PRIu64 ": HTTP %u %.400s",
	            call->user->name, call->number, status, body);
	check_outcome(&request, status, body);
	end_call(call);
}

static void on_no_response(struct denied_call *call)
{
	if (!call->has_key || call->resends == RESENDS_MAX) {
		end_call(call);
		return;
	}
	sim_http_close(&call->conn);
	call->resends++;
	call->due_us = random_time_within(call->user, RESEND_MAX_US);
	call->conn.world->stats.calls[SIM_CALL_RESENT]++;
}

static void on_call_part(struct sim_http_conn *conn, const struct sim_http_part *part)
{
	struct denied_call *call = CONTAINER_OF(conn, struct denied_call, conn);
	struct caller_sse_event event;

	if (part->type == SIM_HTTP_RESPONSE && !part->from_balancer) {
		on_final_response(call, part->code, part->bytes);
	} else if (part->type == SIM_HTTP_STREAM_EVENT) {
		caller_parse_event(part, &event);
		if (event.data != NULL && strstr(event.data, "\"method\":") == NULL)
			on_final_response(call, 200, event.data);
	} else if (part->type != SIM_HTTP_STREAM_BEGIN) {
		on_no_response(call);
	}
}

static void run_call(struct denied_call *call, bool may_start)
{
	const int64_t now_us = call->conn.world->now_us;
	const bool in_flight = !sim_http_is_idle(&call->conn);

	if (in_flight && now_us >= call->break_us) {
		call->break_us = INT64_MAX;
		sim_http_break(&call->conn);
	}
	if (now_us < call->due_us)
		return;
	if (in_flight)
		on_no_response(call);
	else if (call->number != 0)
		send_call(call);
	else if (may_start)
		start_call(call);
}

/* --- Gaining and losing access --------------------------------------------------------------- */

static void on_written(void *arg, enum status st, const struct table_row *row)
{
	struct denied_user *user = arg;
	const bool succeeded = st == ST_OK && !user->writer->dead;

	(void)row;
	user->writer = NULL;
	if (user->state != USER_NEW)
		user->loss_confirmed = succeeded;
	else if (succeeded)
		user->state = user->version == MCP_2026_07_28 ? USER_CALLING : USER_OPENING;
}

/* Put a row through node, or delete it if value is NULL. Takes ownership of value. */
static void write_row(struct denied_user *user, struct node *node, const struct table *table,
                      const char *key, json_t *value)
{
	char text[IDENTITY_RECORD_MAX];
	struct table_request request = {
	    .table = table, .action = value == NULL ? TABLE_DELETE : TABLE_PUT, .key = key};

	if (value != NULL)
		request.value = (struct bytes_view){
		    (const uint8_t *)text, json_dumpb(value, text, sizeof text, JSON_COMPACT)};
	user->writer = node;
	table_submit(&node->tables, &request, system_core_ops(node).wall_ms(node), on_written,
	             user);
	json_decref(value);
	process_wake(node);
}

static void create_user(struct denied_user *user, struct node *node)
{
	static const enum mcp_version versions[] = {MCP_2025_06_18, MCP_2025_11_25, MCP_2026_07_28};
	static const char *const prefixes[LOSSES] = {[LOSS_EXPIRY] = "expiring-",
	                                             [LOSS_REVOCATION] = "revoked-",
	                                             [LOSS_BLOCK] = "blocked-",
	                                             [LOSS_RULE] = SIM_USER_WITHDRAWN,
	                                             [LOSS_EXCLUSION] = SIM_USER_EXCLUDED,
	                                             [LOSS_SESSION] = "leaving-"};
	struct prng *random = user_prng(user);
	const int64_t access_us = prng_range(random, ACCESS_MIN_US, ACCESS_MAX_US);
	struct user_identity identity = {.user = user->name, .key_id = user->key_id};
	uint64_t words[API_KEY_RANDOM_WORDS];
	char key[API_KEY_SIZE];

	user->number = ++user->world->denied_users->last_number;
	user->loss = (enum loss)(prng_next(random) % LOSSES);
	user->version = versions[prng_next(random) % (user->loss == LOSS_SESSION ? 2 : 3)];
	user->loss_us = user->world->now_us + access_us;
	user->loss_confirmed = false;
	user->session[0] = '\0';
	(void)snprintf(user->name, sizeof user->name, "%s%" PRIu64, prefixes[user->loss],
	               user->number);
	for (size_t i = 0; i < API_KEY_RANDOM_WORDS; i++)
		words[i] = prng_next(random);
	api_key_format(words, key, user->key_id);
	(void)snprintf(user->authorization, sizeof user->authorization, "Bearer %s", key);
	if (user->loss == LOSS_EXPIRY)
		identity.expires_ms = system_core_ops(node).wall_ms(node) + access_us / 1000;
	write_row(user, node, &api_keys_table, user->key_id, api_key_record_new(key, &identity, 0));
}

static void open_session(struct denied_user *user)
{
	char body[BODY_MAX] = "";
	const struct sim_http_request request = new_request(user, body);

	(void)snprintf(body, sizeof body,
	               "{\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"initialize\",\"params\":"
	               "{\"protocolVersion\":\"%s\",\"capabilities\":{}}}",
	               request.version);
	sim_http_send(&user->conn, &request);
}

static void on_session_part(struct sim_http_conn *conn, const struct sim_http_part *part)
{
	struct denied_user *user = CONTAINER_OF(conn, struct denied_user, conn);

	if (part->type != SIM_HTTP_RESPONSE || part->code != 200)
		return;
	if (user->state == USER_OPENING) {
		memcpy(user->session, part->session, sizeof user->session);
		user->state = USER_CALLING;
	} else {
		user->loss_confirmed = true;
	}
}

/* Keys expire and rules change without the user's help. */
static void lose_access(struct denied_user *user, struct node *node)
{
	const struct sim_http_request deletion = new_request(user, NULL);

	world_trace(user->world, NULL, "session", "%s loses its access", user->name);
	user->state = USER_LINGERING;
	if (user->loss == LOSS_REVOCATION)
		write_row(user, node, &api_keys_table, user->key_id, NULL);
	else if (user->loss == LOSS_BLOCK)
		write_row(user, node, &blocked_users_table, user->name, json_object());
	else if (user->loss == LOSS_SESSION)
		sim_http_send(&user->conn, &deletion);
}

static void run_user(struct denied_user *user)
{
	struct world *w = user->world;
	struct node *node = &w->nodes[prng_next(user_prng(user)) % w->n];
	const bool can_write = node->state == PROCESS_UP && !node->paused && !node->is_foreign &&
	                       !process_is_stalled(node);
	const bool is_over = w->now_us > user->loss_us + LINGER_US;
	bool has_calls = false;

	for (unsigned i = 0; i < CALLS; i++) {
		run_call(&user->calls[i], user->state >= USER_CALLING && !is_over);
		has_calls = has_calls || user->calls[i].number != 0;
	}
	if (user->writer != NULL || !can_write)
		return;
	if (user->state == USER_NEW && !w->healed) {
		create_user(user, node);
	} else if (is_over && !has_calls) {
		sim_http_close(&user->conn);
		user->state = USER_NEW;
	} else if (user->state == USER_OPENING && sim_http_is_idle(&user->conn)) {
		open_session(user);
	} else if (user->state == USER_CALLING && w->now_us >= user->loss_us) {
		lose_access(user, node);
	}
}

void denied_users_tick(struct world *w)
{
	for (unsigned i = 0; w->plan.denials && i < USERS; i++)
		run_user(&w->denied_users->list[i]);
}

struct denied_users *denied_users_new(struct world *w)
{
	struct denied_users *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 171);
	for (unsigned i = 0; i < USERS; i++) {
		struct denied_user *user = &all->list[i];

		user->world = w;
		user->conn = (struct sim_http_conn){
		    .on_part = on_session_part, .world = w, .balancer = BALANCER_RETRIES};
		for (unsigned k = 0; k < CALLS; k++)
			user->calls[k] = (struct denied_call){
			    .user = user, .conn = {.on_part = on_call_part, .world = w}};
	}
	return all;
}

void denied_users_free(struct denied_users *all)
{
	for (unsigned i = 0; i < USERS; i++) {
		sim_http_close(&all->list[i].conn);
		for (unsigned k = 0; k < CALLS; k++)
			sim_http_close(&all->list[i].calls[k].conn);
	}
	free(all);
}
