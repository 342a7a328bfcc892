#include "sim/workloads/key_holder.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/api_key.h"
#include "auth/identity/tables.h"
#include "sim/environment/process.h"
#include "sim/environment/system.h"
#include "sim/workloads/mcp_client.h"

enum {
	HOLDERS = 2,
	PROBES = 3,         /* concurrent requests per holder */
	LATE_REQUESTS = 12, /* sent with each key after its revocation */
	LATE_CALLS_KEPT = 64,
	REQUEST_PERCENT = 15, /* chance per tick that an idle connection sends a valid request */
	USE_MAX_US = 2500000,
	REQUEST_TIMEOUT_US = 2000000,
	STREAM_CLOSE_US = 3000000, /* time for a healthy node to close a revoked key's stream */
	BODY_MAX = 1024,
};

enum key_state { KEY_NONE, KEY_VALID, KEY_REVOKING, KEY_REVOKED };

/* The kinds of request. Those before PROBE_LIST need no session. */
enum probe_kind {
	PROBE_INITIALIZE,
	PROBE_SESSIONLESS_LIST,
	PROBE_SESSIONLESS_WRITE,
	PROBE_LIST,
	PROBE_WRITE,
	PROBE_READ,
	PROBE_DELETE, /* sent only after the revocation */
	PROBE_KINDS
};

struct key_probe {
	struct key_holder *holder;
	struct sim_http_conn conn;
	enum probe_kind kind;
	bool late; /* sent after the revocation returned */
	int64_t sent_us;
};

struct key_holder {
	struct world *world;
	enum key_state state;
	bool block; /* block the user instead of revoking the key */
	char key[API_KEY_SIZE];
	char authorization[sizeof "Bearer " + API_KEY_SIZE];
	char id[API_KEY_ID_SIZE]; /* also the name of the user */
	char session[64];         /* empty until initialize succeeds */
	struct node *writer;      /* the node with the pending write, or NULL */
	int64_t revoke_us;        /* when to start the revocation */
	int64_t unexcused_us;     /* since when the stream has had no reason to stay open */
	unsigned late_requests_left;
	struct key_probe probes[PROBES];
	struct sim_http_conn stream;
};

struct key_holders {
	struct prng random;
	uint64_t next_id;                     /* JSON-RPC ID */
	uint64_t late_calls[LATE_CALLS_KEPT]; /* ring of calls that must never start */
	size_t n_late_calls;
	struct key_holder list[HOLDERS];
	struct key_holder users[SIM_USERS];
};

/* --- Requests -------------------------------------------------------------------------------- */

static void send_with_key(struct key_holder *h, struct sim_http_conn *conn,
                          struct sim_http_request *request)
{
	request->authorization = h->authorization;
	sim_http_send(conn, request);
}

static void append_call_params(const struct key_probe *p, const char *name, struct buf *body)
{
	struct world *w = p->holder->world;
	struct key_holders *all = w->key_holders;
	const struct tool *tool = tools_all;
	uint64_t call;

	while (strcmp(tool->name, name) != 0)
		tool++;
	if (tool->upstream && w->plan.n_upstreams == 0)
		tool = tools_all; /* it is read-only and fast as well */
	call = tools_new_call(w, tool, 0, 0);
	if (p->late)
		all->late_calls[all->n_late_calls++ % LATE_CALLS_KEPT] = call;
	buf_printf(body, "\"name\":\"%s\",\"arguments\":{\"call\":%" PRIu64 "},",
	           tools_ledger_entry(w, call)->name, call);
}

static void send_probe(struct key_probe *p)
{
	static const struct {
		const char *method;
		const char *tool;
	} kinds[PROBE_KINDS] = {[PROBE_INITIALIZE] = {"initialize", NULL},
	                        [PROBE_SESSIONLESS_LIST] = {"tools/list", NULL},
	                        [PROBE_SESSIONLESS_WRITE] = {"tools/call", "write"},
	                        [PROBE_LIST] = {"tools/list", NULL},
	                        [PROBE_WRITE] = {"tools/call", "write"},
	                        [PROBE_READ] = {"tools/call", "glance"}};
	struct key_holder *h = p->holder;
	const bool sessionless = p->kind != PROBE_INITIALIZE && p->kind < PROBE_LIST;
	struct sim_http_request request = {
	    .http_method = p->kind == PROBE_DELETE ? HTTP_METHOD_DELETE : HTTP_METHOD_POST,
	    .version = mcp_version_name(sessionless ? MCP_2026_07_28 : MCP_2025_11_25),
	    .session = p->kind < PROBE_LIST ? NULL : h->session,
	    .method = kinds[p->kind].method,
	    .name = sessionless ? kinds[p->kind].tool : NULL};
	struct buf body;

	buf_init(&body, BODY_MAX);
	if (p->kind != PROBE_DELETE) {
		buf_printf(&body,
		           "{\"jsonrpc\":\"2.0\",\"id\":%" PRIu64 ",\"method\":\"%s\",\"params\":{",
		           h->world->key_holders->next_id++, request.method);
		if (kinds[p->kind].tool != NULL)
			append_call_params(p, kinds[p->kind].tool, &body);
		buf_printf(
		    &body,
		    sessionless
		        ? "\"_meta\":{\"" MCP_META("protocolVersion") "\":\"%s\",\"" MCP_META(
		              "clientCapabilities") "\":{}}}}"
		        : "\"protocolVersion\":\"%s\",\"capabilities\":{}}}",
		    request.version);
		request.body = buf_text(&body);
	}
	send_with_key(h, &p->conn, &request);
	buf_close(&body);
}

static void start_probe(struct key_probe *p)
{
	struct key_holder *h = p->holder;
	struct prng *random = &h->world->key_holders->random;

	p->late = h->state == KEY_REVOKED;
	p->sent_us = h->world->now_us;
	if (h->session[0] != '\0')
		p->kind = (enum probe_kind)prng_range(random, p->late ? 0 : PROBE_SESSIONLESS_LIST,
		                                      p->late ? PROBE_DELETE : PROBE_READ);
	else
		p->kind =
		    p->late ? (enum probe_kind)(prng_next(random) % PROBE_LIST) : PROBE_INITIALIZE;
	h->late_requests_left -= p->late;
	send_probe(p);
}

static void on_probe_response(struct sim_http_conn *conn, const struct sim_http_part *part)
{
	struct key_probe *p = CONTAINER_OF(conn, struct key_probe, conn);
	struct key_holder *h = p->holder;
	struct world *w = h->world;

	if (part->type != SIM_HTTP_RESPONSE && part->type != SIM_HTTP_STREAM_BEGIN)
		return;
	if (p->late && part->code < 400)
		world_fail(w, CHECK_REVOKED,
		           "request of kind %d got status %u although key %s had been revoked",
		           p->kind, part->code, h->id);
	if (h->state == KEY_VALID && (part->code == 401 || part->code == 403))
		world_fail(w, CHECK_REVOKED, "valid key %s was rejected with status %u", h->id,
		           part->code);
	w->stats.calls[SIM_CALL_KEY_REJECTED] += p->late;
	w->stats.calls[SIM_CALL_KEY_ACCEPTED] += part->code == 200;
	if (part->session[0] != '\0' && h->session[0] == '\0')
		memcpy(h->session, part->session, sizeof h->session);
}

static void on_stream_part(struct sim_http_conn *conn, const struct sim_http_part *part)
{
	(void)conn; /* only whether the stream is open matters */
	(void)part;
}

/* --- Creation and revocation ----------------------------------------------------------------- */

static void on_revoked(struct key_holder *h)
{
	world_trace(h->world, h->writer, "session", "key %s %s", h->id,
	            h->block ? "blocked" : "revoked");
	h->state = KEY_REVOKED;
	h->unexcused_us = h->world->now_us;
	h->late_requests_left = LATE_REQUESTS;
	for (unsigned i = 0; i < PROBES; i++) {
		sim_http_close(&h->probes[i].conn);
		start_probe(&h->probes[i]);
	}
}

/* After any failure the write is repeated. A key whose creation failed is never used. */
static void on_written(void *arg, enum status st, const struct table_row *row)
{
	struct key_holder *h = arg;
	struct key_holders *all = h->world->key_holders;

	(void)row;
	if (h->writer->dead || h->world->failed)
		st = ST_UNKNOWN;
	if (h->state == KEY_REVOKING) {
		if (st == ST_OK || st == ST_NOT_FOUND)
			on_revoked(h);
	} else if (st == ST_OK) {
		h->state = KEY_VALID;
		h->revoke_us = h->world->now_us + prng_range(&all->random, 0, USE_MAX_US);
		if (h->probes[0].holder != NULL) /* the SIM_USERS have no probes */
			start_probe(&h->probes[0]);
	}
	h->writer = NULL;
}

/* Put the holder's row, or delete it if value is NULL. Takes ownership of value. */
static void write_row(struct key_holder *h, const struct table *table, json_t *value)
{
	char text[IDENTITY_RECORD_MAX];
	struct table_request request = {
	    .table = table, .action = value == NULL ? TABLE_DELETE : TABLE_PUT, .key = h->id};

	if (value != NULL)
		request.value = (struct bytes_view){
		    (const uint8_t *)text, json_dumpb(value, text, sizeof text, JSON_COMPACT)};
	table_submit(&h->writer->tables, &request, system_core_ops(h->writer).wall_ms(h->writer),
	             on_written, h);
	json_decref(value);
}

static void create_key(struct key_holder *h)
{
	struct prng *random = &h->world->key_holders->random;
	uint64_t words[API_KEY_RANDOM_WORDS];

	for (size_t i = 0; i < API_KEY_RANDOM_WORDS; i++)
		words[i] = prng_next(random);
	api_key_format(words, h->key, h->id);
	(void)snprintf(h->authorization, sizeof h->authorization, "Bearer %s", h->key);
	h->session[0] = '\0';
	h->block = world_chance(random, 33);
	write_row(
	    h, &api_keys_table,
	    api_key_record_new(h->key, &(struct user_identity){.user = h->id, .key_id = h->id}, 0));
}

static void start_write(struct key_holder *h)
{
	struct world *w = h->world;
	struct node *n = &w->nodes[prng_next(&w->key_holders->random) % w->n];

	if (n->state != PROCESS_UP || n->paused || n->is_foreign || process_is_stalled(n))
		return;
	h->writer = n;
	if (h->state == KEY_NONE)
		create_key(h);
	else if (h->block)
		write_row(h, &blocked_users_table, json_object());
	else
		write_row(h, &api_keys_table, NULL);
	process_wake(n);
}

/* --- Periodic work --------------------------------------------------------------------------- */

/* Return whether the holder has stopped waiting for its stream to close. */
static bool check_stream_closed(struct key_holder *h)
{
	struct world *w = h->world;
	const struct node *n = sim_http_serving_node(&h->stream);

	if (n == NULL || n->state != PROCESS_UP || !check_all_nodes_healthy(w) ||
	    !sim_http_all_reachable_since(w, h->unexcused_us))
		return true;
	if (w->now_us - h->unexcused_us > STREAM_CLOSE_US)
		world_fail(w, CHECK_REVOKED, "%s keeps a stream of revoked key %s open", n->name,
		           h->id);
	return false;
}

/* Returns whether any request is in flight. */
static bool run_probes(struct key_holder *h)
{
	struct world *w = h->world;
	bool busy = false;

	for (unsigned i = 0; i < PROBES; i++) {
		struct key_probe *p = &h->probes[i];

		if (w->now_us - p->sent_us > REQUEST_TIMEOUT_US)
			sim_http_close(&p->conn);
		if (sim_http_is_idle(&p->conn) &&
		    (h->state == KEY_REVOKED
		         ? h->late_requests_left > 0
		         : world_chance(&w->key_holders->random, REQUEST_PERCENT)))
			start_probe(p);
		busy = busy || !sim_http_is_idle(&p->conn);
	}
	return busy;
}

static void run_holder(struct key_holder *h)
{
	const bool busy = h->state != KEY_NONE && run_probes(h);

	if (h->state == KEY_VALID && h->session[0] != '\0' && sim_http_is_idle(&h->stream))
		send_with_key(h, &h->stream,
		              &(struct sim_http_request){.http_method = HTTP_METHOD_GET,
		                                         .session = h->session});
	if (h->state == KEY_VALID && h->world->now_us >= h->revoke_us)
		h->state = KEY_REVOKING;
	if (h->state == KEY_REVOKED && check_stream_closed(h) && !busy) {
		sim_http_close(&h->stream);
		h->state = KEY_NONE;
	}
	if (h->writer == NULL && (h->state == KEY_NONE || h->state == KEY_REVOKING))
		start_write(h);
}

void key_holders_tick(struct world *w)
{
	struct key_holders *all = w->key_holders;

	for (unsigned i = 0; w->plan.keys && i < HOLDERS; i++)
		run_holder(&all->list[i]);
	for (unsigned i = 0; plan_has_state(&w->plan, PLAN_STATE_USER) && i < SIM_USERS; i++) {
		if (all->users[i].state == KEY_NONE && all->users[i].writer == NULL)
			start_write(&all->users[i]);
	}
	for (size_t i = 0; i < all->n_late_calls && i < LATE_CALLS_KEPT; i++) {
		if (tools_ledger_entry(w, all->late_calls[i])->runs > 0)
			world_fail(w, CHECK_REVOKED,
			           "call %" PRIu64 " was started with a revoked key",
			           all->late_calls[i]);
	}
}

const char *key_holders_authorization(const struct world *w, unsigned user)
{
	const struct key_holder *h = &w->key_holders->users[user];

	return h->state == KEY_VALID ? h->authorization : NULL;
}

struct key_holders *key_holders_new(struct world *w)
{
	struct key_holders *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 61);
	for (unsigned i = 0; i < SIM_USERS; i++)
		all->users[i].world = w;
	for (unsigned i = 0; i < HOLDERS; i++) {
		struct key_holder *h = &all->list[i];

		h->world = w;
		h->stream = (struct sim_http_conn){
		    .on_part = on_stream_part, .world = w, .balancer = BALANCER_TCP};
		for (unsigned k = 0; k < PROBES; k++) {
			h->probes[k].holder = h;
			h->probes[k].conn = (struct sim_http_conn){
			    .on_part = on_probe_response, .world = w, .balancer = BALANCER_TCP};
		}
	}
	return all;
}

void key_holders_free(struct key_holders *all)
{
	for (unsigned i = 0; i < HOLDERS; i++) {
		sim_http_close(&all->list[i].stream);
		for (unsigned k = 0; k < PROBES; k++)
			sim_http_close(&all->list[i].probes[k].conn);
	}
	free(all);
}
