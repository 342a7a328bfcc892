#include "sim/workloads/client.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "replication/replica/state.h"
#include "replication/store/limits.h"
#include "sim/checkers/check.h"
#include "sim/environment/process.h"
#include "sim/workloads/object.h"

enum {
	OBJECT_PERCENT = 45,  /* share of operations on objects rather than registers */
	BLOB_PERCENT = 2,     /* share of written values that are blobs */
	ABANDON_PERCENT = 15, /* share of blob uploads that stop after the first part */
	TARGET_TEXT_MAX = 24  /* buffer size for format_target() */
};

struct client {
	unsigned preferred_node; /* node index */
	uint64_t op;             /* ID of the pending operation, or 0 */
	uint64_t process;        /* process ID in the history */
};

struct clients {
	struct prng random;
	struct client list[SIM_CLIENTS_MAX];
	unsigned n;
	struct op *ops; /* owned */
	uint64_t n_ops;
	struct session_id sessions[SIM_SESSIONS];
	uint64_t latest_write[SIM_SESSIONS]; /* operation ID per register, or 0 */
	uint64_t writes[SIM_SESSIONS];       /* number of writes per register */
	struct buf command;
	struct session_id upload; /* ID of the latest blob upload */
};

/* One attempt at an operation: a request to a node and its reply. */
struct attempt {
	struct world *world;
	struct node *node;
	uint64_t op;
	unsigned number;
	enum status st;
	struct state_write write;
	struct state_query read;
	struct op reply;                 /* the operation with the node's result filled in */
	struct sim_object_view observed; /* result of reading an object */
};

static struct op *op_at(struct clients *c, uint64_t id)
{
	assert(id >= 1 && id <= c->n_ops);
	return &c->ops[id - 1];
}

const struct op *clients_find_op(const struct world *w, uint64_t id)
{
	if (id < 1 || id > w->clients->n_ops)
		return NULL;
	return &w->clients->ops[id - 1];
}

uint64_t clients_latest_write(const struct world *w, unsigned session)
{
	return w->clients->latest_write[session];
}

/* --- Requests -------------------------------------------------------------------------------- */

static void read_key(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                     size_t value_len)
{
	struct op *reply = arg;

	if (key_len == 1 && key[0] == 'v')
		reply->value = op_decode_value(value, value_len);
}

static void read_object(struct attempt *a, const struct op *op)
{
	const struct sim_object *t = sim_objects_get(a->world, op->object);

	sim_object_read(core_store(a->node->core), t, op->args, &a->observed);
	a->reply.present = a->observed.present;
	a->reply.epoch = a->observed.epoch;
	a->reply.read_revision = a->observed.revision;
	a->reply.value = a->observed.value;
}

static void read_store(struct attempt *a, const struct op *op)
{
	struct store *store = core_store(a->node->core);
	const struct session_id *id = &a->world->clients->sessions[op->session];
	struct session_view view;

	a->reply.index = store_index(store);
	if (op->object != 0) {
		read_object(a, op);
		return;
	}
	a->reply.count = store_session_count(store);
	a->reply.value = 0;
	a->reply.present = store_get_session(store, id, &view) == ST_OK;
	if (!a->reply.present)
		return;
	a->reply.read_revision = view.revision;
	a->reply.epoch = view.epoch;
	if (store_foreach_key(store, id, read_key, &a->reply) != ST_OK)
		a->reply.present = false;
	a->observed.torn = a->reply.value == OP_TORN;
}

/* Run the checkers on a successful reply. As in production, reading an object refreshes its TTL. */
static void validate_reply(struct attempt *a, const struct op *op)
{
	const struct sim_object *t = sim_objects_get(a->world, op->object);

	check_reply(a->node, op);
	if (a->observed.torn)
		world_fail(a->world, CHECK_BLOB,
		           "operation %" PRIu64 " read a value that was never written", op->id);
	if (t == NULL)
		return;
	check_object_reply(a->node, op, &a->observed);
	if (op_is_read(op->kind) && op->present)
		core_touch(a->node->core, &t->id);
}

/* Schedule delivery of the reply. If the node has crashed, the client gets ST_UNKNOWN instead. */
static void send_reply(struct attempt *a, enum status st)
{
	const struct op *op = op_at(a->world->clients, a->op);

	a->st = st;
	if (!a->node->dead && st == ST_OK)
		validate_reply(a, &a->reply);
	if (!process_fault_point(a->node))
		a->st = ST_UNKNOWN;
	world_schedule(a->world, process_now(a->node), EVENT_REPLY, op->client,
	               (uint64_t)(uintptr_t)a);
}

static void on_write_done(struct state_write *write, enum status st,
                          const struct store_reply *reply)
{
	struct attempt *a = CONTAINER_OF(write, struct attempt, write);

	if (!a->node->dead && write->error != NULL)
		world_fail(a->world, CHECK_RESULT, "%s reported an unexpected write error: %s",
		           a->node->name, write->error);
	a->reply = *op_at(a->world->clients, a->op);
	a->reply.result = reply->result;
	a->reply.revision = reply->revision;
	a->reply.epoch = reply->epoch;
	a->reply.detail = reply->detail;
	send_reply(a, st);
}

static void on_read(struct state_query *read, const struct store *store)
{
	struct attempt *a = CONTAINER_OF(read, struct attempt, read);
	const struct op *op = op_at(a->world->clients, a->op);

	(void)store;
	a->reply = *op;
	if (!a->node->dead)
		read_store(a, op);
}

static void on_read_done(struct state_query *read, enum status st)
{
	send_reply(CONTAINER_OF(read, struct attempt, read), st);
}

static const struct session_id *target_id(const struct world *w, const struct op *op)
{
	const struct sim_object *t = sim_objects_get(w, op->object);

	return t != NULL ? &t->id : &w->clients->sessions[op->session];
}

static void encode_command(struct world *w, struct op *op, const struct command_header *header)
{
	struct clients *c = w->clients;

	if (op->object != 0)
		sim_objects_set_owner(w, op);
	buf_reset(&c->command);
	op_encode(&c->command, header, op, target_id(w, op));
	assert(buf_status(&c->command) == ST_OK);
}

static bool is_responsive(const struct world *w, unsigned node)
{
	const struct node *n = &w->nodes[node];

	return n->state == PROCESS_UP && !n->paused && !process_is_stalled(n);
}

/* Choose the client's preferred node or, occasionally or if it is unresponsive, a random one.
 * Returns false if the chosen node is unresponsive. */
static bool choose_node(struct world *w, const struct client *client, unsigned *ret)
{
	struct prng *p = &w->clients->random;
	unsigned index = client->preferred_node;

	if (!is_responsive(w, index) || world_chance(p, 20))
		index = (unsigned)(prng_next(p) % w->n);
	if (!is_responsive(w, index))
		return false;
	*ret = index;
	return true;
}

static void on_part_done(struct state_write *part, enum status st, const struct store_reply *reply)
{
	(void)st;
	(void)reply;
	free(part);
}

/* Upload the operation's blob, under a new upload ID for each attempt. Failed parts show up in the
 * result of the command that refers to the blob. Returns false if the client disappears before
 * sending that command. */
static bool upload_blob(struct world *w, const struct op *op, struct node *node)
{
	struct clients *c = w->clients;
	const uint64_t id[2] = {prng_next(&c->random), prng_next(&c->random)};
	const bool abandon = !w->healed && world_chance(&c->random, ABANDON_PERCENT);

	memcpy(c->upload.bytes, id, sizeof id);
	for (unsigned part = 0; part < 2; part++) {
		struct state_write *call = calloc(1, sizeof *call);
		const struct command_header header = {.now_ms = 0};

		assert(call != NULL);
		call->done = on_part_done;
		buf_reset(&c->command);
		op_encode_part(&c->command, &header, op, &c->upload, part);
		assert(buf_status(&c->command) == ST_OK);
		state_submit(node->clients, call, c->command.base, c->command.len);
		if (abandon)
			return world_chance(&c->random, 50);
	}
	return true;
}

static void send_write(struct attempt *a, struct op *op)
{
	struct world *w = a->world;
	struct command_header header = {.now_ms = 0};
	uint8_t request[OP_REQUEST_MAX];

	if (op->is_blob && !upload_blob(w, op, a->node)) {
		free(a);
		return;
	}
	op_set_request_id(op, &header, request);
	if (op->is_blob) {
		header.upload_id = w->clients->upload.bytes;
		header.upload_checksum = op_blob_checksum(op);
	}
	encode_command(w, op, &header);
	a->write.done = on_write_done;
	check_on_attempt(w, op);
	state_submit(a->node->clients, &a->write, w->clients->command.base,
	             w->clients->command.len);
}

static const char *format_target(const struct op *op, char text[TARGET_TEXT_MAX])
{
	if (op->object != 0)
		(void)snprintf(text, TARGET_TEXT_MAX, "t%" PRIu64, op->object);
	else
		(void)snprintf(text, TARGET_TEXT_MAX, "s%u", op->session + 1);
	return text;
}

static void send_attempt(struct world *w, struct op *op, unsigned index)
{
	struct node *node = &w->nodes[index];
	struct attempt *a = calloc(1, sizeof *a);
	char text[TARGET_TEXT_MAX];

	assert(a != NULL);
	op->node = index;
	op->attempts++;
	*a = (struct attempt){.world = w, .node = node, .op = op->id, .number = op->attempts};
	world_hash_event(w, 400, op->id, index);
	world_trace(w, node, "ask", "%s %s (operation %" PRIu64 ", client %u, attempt %u)",
	            op_name(op->kind), format_target(op, text), op->id, op->client, op->attempts);
	if (op_is_read(op->kind)) {
		a->read = (struct state_query){.on_read = on_read, .done = on_read_done};
		check_on_attempt(w, op);
		state_read(node->clients, &a->read);
	} else {
		send_write(a, op);
	}
	process_wake(node);
	world_schedule(w, w->now_us + SIM_CLIENT_TIMEOUT_US, EVENT_CLIENT, op->client,
	               op->id << 8 | op->attempts);
}

static enum op_kind choose_kind(struct prng *p)
{
	unsigned roll = (unsigned)(prng_next(p) % 100);

	if (roll < 15)
		return OP_CREATE;
	if (roll < 50)
		return OP_PUT;
	if (roll < 92)
		return OP_READ;
	return roll < 97 ? OP_DELETE : OP_COUNT;
}

/* Choose a register with a skewed distribution. Some then change rarely, so that successive
 * snapshots share unchanged chunks. */
static unsigned choose_session(struct prng *p)
{
	unsigned least = SIM_SESSIONS - 1;

	for (unsigned i = 0; i < 3; i++) {
		unsigned index = (unsigned)(prng_next(p) % SIM_SESSIONS);

		least = index < least ? index : least;
	}
	return least;
}

static void choose_register(struct prng *p, struct op *op)
{
	op->kind = choose_kind(p);
	op->session = choose_session(p);
}

static void start_op(struct world *w, unsigned index)
{
	struct clients *c = w->clients;
	struct client *client = &c->list[index];
	struct op *op;
	unsigned node;

	if (c->n_ops == SIM_OPS_MAX)
		return;
	if (!choose_node(w, client, &node)) {
		world_schedule(w, w->now_us + SIM_CLIENT_GAP_US, EVENT_CLIENT, index, 0);
		return;
	}
	op = &c->ops[c->n_ops++];
	*op = (struct op){.id = c->n_ops,
	                  .client = index,
	                  .process = client->process,
	                  .invoked_us = w->now_us,
	                  .min_index = check_max_observed_index(w)};
	if (world_chance(&c->random, OBJECT_PERCENT))
		sim_objects_generate_op(w, op);
	else
		choose_register(&c->random, op);
	if (op->object == 0 && !op_is_read(op->kind)) {
		op->prev_write = c->latest_write[op->session];
		c->latest_write[op->session] = op->id;
		op->sequence = ++c->writes[op->session];
	}
	op->is_blob = op_supports_blob(op->kind) && world_chance(&c->random, BLOB_PERCENT) &&
	              w->plan.budget == PLAN_BUDGET_AMPLE;
	client->op = op->id;
	check_on_invoke(w, op);
	send_attempt(w, op, node);
}

static void schedule_next_op(struct world *w, unsigned index)
{
	world_schedule(w, w->now_us + prng_range(&w->clients->random, 1000, SIM_CLIENT_GAP_US),
	               EVENT_CLIENT, index, 0);
}

static void finish_op(struct world *w, struct op *op, enum op_outcome outcome, enum status st)
{
	struct client *client = &w->clients->list[op->client];
	static const char *const codes[] = {"", "ok", "no", "unknown"};
	char text[TARGET_TEXT_MAX];

	op->outcome = outcome;
	op->ended_us = w->now_us;
	world_hash_event(w, 410 + outcome, op->id, op->revision ^ op->index ^ op->value << 32);
	world_trace(w, &w->nodes[op->node], codes[outcome],
	            "%s %s (operation %" PRIu64 "): %s, revision %" PRIu64 ", index %" PRIu64
	            ", value %" PRIu64 " at revision %" PRIu64,
	            op_name(op->kind), format_target(op, text), op->id, status_name(st),
	            op->revision, op->index, op->value, op->read_revision);
	client->op = 0;
	if (outcome == OUTCOME_UNKNOWN)
		client->process += w->clients->n;
	w->stats.ops_ok += outcome == OUTCOME_OK;
	w->stats.ops_fail += outcome == OUTCOME_FAIL;
	w->stats.ops_unknown += outcome == OUTCOME_UNKNOWN;
	check_op_outcome(w, op);
	if (op->object != 0 && outcome != OUTCOME_OK)
		sim_objects_record_result(w, op, NULL);
	schedule_next_op(w, op->client);
}

/* Handle an attempt with an unknown outcome: retry under the same request ID, or give up. Puts are
 * never retried, because these clients, unlike real ones, may delete and recreate a session under
 * the same ID, which discards its deduplication state. */
static void retry_or_give_up(struct world *w, struct op *op, enum status st)
{
	unsigned node;

	if (op->attempts < 4 && op->kind != OP_PUT && world_chance(&w->clients->random, 70) &&
	    choose_node(w, &w->clients->list[op->client], &node))
		send_attempt(w, op, node);
	else
		finish_op(w, op, OUTCOME_UNKNOWN, st);
}

static bool is_definite_failure(enum status st)
{
	return st == ST_FENCED || st == ST_DISK_STALLED || st == ST_NO_LEADER || st == ST_BUSY ||
	       st == ST_NO_SPACE || st == ST_CLOSED || st == ST_INVALID;
}

static void copy_result(struct op *op, const struct attempt *a)
{
	op->result = a->reply.result;
	op->revision = a->reply.revision;
	op->index = a->reply.index;
	op->present = a->reply.present;
	op->value = a->reply.value;
	op->read_revision = a->reply.read_revision;
	op->epoch = a->reply.epoch;
	op->count = a->reply.count;
	op->detail = a->reply.detail;
}

/* Return true if `result` leaves the operation's outcome unknown. An earlier attempt may have been
 * applied to an object that has since been deleted, or may yet be applied to a register recreated
 * under the same ID. */
static bool is_indeterminate(const struct op *op, enum store_result result)
{
	return result == RESULT_STALE || result == RESULT_TOO_OLD || result == RESULT_REUSED ||
	       (op->attempts > 1 && (result == RESULT_NOT_FOUND || result == RESULT_NO_UPLOAD ||
	                             result == RESULT_UPLOAD_INCOMPLETE));
}

void clients_on_reply(struct world *w, uint64_t reply)
{
	/* The reply is the attempt's address. NOLINTNEXTLINE(performance-no-int-to-ptr) */
	struct attempt *a = (struct attempt *)(uintptr_t)reply;
	struct op *op = op_at(w->clients, a->op);
	bool read = op_is_read(op->kind);

	if (w->clients->list[op->client].op != op->id || op->attempts != a->number) {
		free(a);
		return;
	}
	/* Drop 2% of the replies. */
	if (!w->healed && world_chance(&w->clients->random, 2))
		a->st = ST_UNKNOWN;
	if (a->st == ST_OK && (read || !is_indeterminate(op, a->reply.result))) {
		copy_result(op, a);
		finish_op(w, op, OUTCOME_OK, a->st);
		if (op->object != 0)
			sim_objects_record_result(w, op, &a->observed);
	} else if (read || (op->attempts == 1 && is_definite_failure(a->st))) {
		finish_op(w, op, OUTCOME_FAIL, a->st);
	} else {
		retry_or_give_up(w, op, a->st);
	}
	free(a);
}

void clients_discard_reply(uint64_t reply)
{
	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	free((struct attempt *)(uintptr_t)reply);
}

void clients_on_timer(struct world *w, unsigned client, uint64_t timeout_tag)
{
	struct client *c = &w->clients->list[client];
	struct op *op;

	if (timeout_tag == 0) {
		if (c->op == 0)
			start_op(w, client);
		return;
	}
	if (c->op != timeout_tag >> 8)
		return;
	op = op_at(w->clients, c->op);
	if (op->attempts != (timeout_tag & 0xFF))
		return;
	op->attempts++; /* ignore a late reply */
	if (op_is_read(op->kind))
		finish_op(w, op, OUTCOME_FAIL, ST_TIMEOUT);
	else
		retry_or_give_up(w, op, ST_TIMEOUT);
}

struct session_id clients_session_id(const struct world *w, unsigned session)
{
	return w->clients->sessions[session];
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

struct clients *clients_new(struct world *w)
{
	struct clients *c = calloc(1, sizeof *c);

	assert(c != NULL);
	c->random = world_derive_prng(w->plan.seed, 4);
	c->ops = calloc(SIM_OPS_MAX, sizeof *c->ops);
	assert(c->ops != NULL);
	c->n = 2 * w->n;
	for (unsigned i = 0; i < c->n; i++) {
		c->list[i].preferred_node = i % w->n;
		c->list[i].process = i;
	}
	for (unsigned i = 0; i < SIM_SESSIONS; i++) {
		uint64_t parts[2] = {prng_next(&c->random), prng_next(&c->random)};

		memcpy(c->sessions[i].bytes, parts, SESSION_ID_BYTES);
	}
	buf_init(&c->command, COMMAND_MAX);
	return c;
}

void clients_free(struct clients *c)
{
	if (c == NULL)
		return;
	buf_close(&c->command);
	free(c->ops);
	free(c);
}

void clients_start(struct world *w)
{
	for (unsigned i = 0; i < w->clients->n; i++)
		schedule_next_op(w, i);
}
