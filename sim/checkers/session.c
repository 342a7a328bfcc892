/* Session checkers: epochs never decrease, and a session is not created twice without a deletion in
 * between. They inspect every reply and, entry by entry, the store of every node. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "replication/store/archive.h"
#include "replication/store/limits.h"
#include "sim/checkers/internal.h"

/* Record a session's epoch at a log index and check that it is not lower than at an earlier index.
 *
 * A write reply shows the state partway through its entry: other commands in the same entry may
 * change the epoch before or after it, even by deleting and recreating the session. final is true
 * for reads and store states, which show the epoch after the whole entry. */
static void observe_epoch(struct node *node, unsigned session, uint64_t index, uint64_t epoch,
                          bool final)
{
	struct session_watch *s = &node->world->checks->sessions[session];
	bool regressed =
	    (index > s->epoch_index || (index == s->epoch_index && final)) && epoch < s->epoch;
	bool ahead = (index < s->epoch_index || (index == s->epoch_index && s->epoch_final)) &&
	             epoch > s->epoch;

	if (epoch == 0 || regressed || ahead)
		world_fail(node->world, CHECK_EPOCH,
		           "s%u has epoch %" PRIu64 " at entry %" PRIu64 " (%s), and %" PRIu64
		           " at entry %" PRIu64,
		           session + 1, epoch, index, node->name, s->epoch, s->epoch_index);
	if (index < s->epoch_index)
		return;
	s->epoch_final = final || (index == s->epoch_index && s->epoch_final);
	s->epoch = index > s->epoch_index || epoch > s->epoch ? epoch : s->epoch;
	s->epoch_index = index;
}

/* --- Duplicate creation ---------------------------------------------------------------------- */

static bool op_failed(const struct op *op)
{
	return op->outcome == OUTCOME_FAIL ||
	       (op->outcome == OUTCOME_OK && op->result != RESULT_OK);
}

/* Return true if the session may have been deleted between log indexes from and to, inclusive. */
static bool may_be_deleted(struct world *w, unsigned session, uint64_t from, uint64_t to)
{
	const struct op *op;
	uint64_t id;

	for (id = clients_latest_write(w, session); id != 0; id = op->prev_write) {
		uint64_t at = w->checks->revisions[id - 1];

		op = clients_find_op(w, id);
		if (op->kind == OP_DELETE && !op_failed(op) &&
		    (at == 0 || (at >= from && at <= to)))
			return true;
	}
	return false;
}

/* Check that a deletion can lie between this creation and every other creation of the same
 * session. */
static void check_created(struct node *node, const struct op *op)
{
	struct world *w = node->world;
	const struct op *other;
	uint64_t id;

	for (id = clients_latest_write(w, op->session); id != 0; id = other->prev_write) {
		uint64_t at = w->checks->revisions[id - 1];
		uint64_t from = at < op->revision ? at : op->revision;
		uint64_t to = at < op->revision ? op->revision : at;

		other = clients_find_op(w, id);
		if (other->kind != OP_CREATE || id == op->id || at == 0)
			continue;
		if (!may_be_deleted(w, op->session, from, to))
			world_fail(w, CHECK_DUPLICATE,
			           "operations %" PRIu64 " and %" PRIu64
			           " both created s%u, at entries %" PRIu64 " and %" PRIu64,
			           op->id, id, op->session + 1, op->revision, at);
	}
}

/* --- Replies --------------------------------------------------------------------------------- */

void session_check_write(struct node *node, const struct op *op)
{
	if (op->kind != OP_CREATE && op->kind != OP_PUT)
		return;
	observe_epoch(node, op->session, op->revision, op->epoch, false);
	if (op->kind == OP_CREATE)
		check_created(node, op);
}

void session_check_read(struct node *node, const struct op *op)
{
	if (op->kind == OP_READ && op->present)
		observe_epoch(node, op->session, op->index, op->epoch, true);
}

/* --- Store states ---------------------------------------------------------------------------- */

/* Check a session as found in a node's store. A change in created_ms means that the session was
 * recreated. */
static void observe_session(struct node *node, unsigned session, const struct session_view *view)
{
	struct world *w = node->world;
	uint64_t index = store_index(core_store(node->core));
	struct session_watch *s = &w->checks->sessions[session];

	observe_epoch(node, session, index, view->epoch, true);
	if (index < s->index)
		return;
	if (s->index != 0 && s->created_ms != view->created_ms &&
	    !may_be_deleted(w, session, s->index, index))
		world_fail(w, CHECK_DUPLICATE,
		           "session s%u was recreated between indexes %" PRIu64 " and %" PRIu64
		           " (%s) without being deleted",
		           session + 1, s->index, index, node->name);
	s->index = index;
	s->created_ms = view->created_ms;
}

void session_check_node(struct node *node)
{
	struct node_watch *watch = &node->world->checks->watches[node->index];
	const struct store *store = core_store(node->core);
	struct session_view view;
	struct session_id id;

	if (store_index(store) == watch->seen_index)
		return;
	watch->seen_index = store_index(store);
	watch->registers = 0;
	for (unsigned i = 0; i < SIM_SESSIONS; i++) {
		id = clients_session_id(node->world, i);
		if (store_get_session(store, &id, &view) != ST_OK)
			continue;
		observe_session(node, i, &view);
		watch->registers++;
	}
}

void session_check_count(struct node *node, size_t others)
{
	const struct node_watch *watch = &node->world->checks->watches[node->index];
	const size_t expected = watch->registers + others;
	const size_t n = store_session_count(core_store(node->core));

	/* In runs with MCP clients, any additional sessions belong to those clients. */
	if (expected > n || (expected < n && !node->world->plan.mcp))
		world_fail(node->world, CHECK_DUPLICATE,
		           "session count on %s does not match the sessions that clients created",
		           node->name);
}

/* --- Snapshots ------------------------------------------------------------------------------- */

/* Check that backing up and restoring the node's store reproduces it exactly, including the state
 * used to deduplicate retries. */
void session_check_backup(struct node *node)
{
	const struct archive_header header = {.cluster_id = 1, .promise_max_ms = 1, .node = "sim"};
	struct store *store = core_store(node->core);
	struct archive_header restored_header;
	struct store *restored;
	struct parse_error fault = {.reason = "state mismatch"};
	struct buf b;
	enum status st;

	st = store_new(&restored);
	assert(st == ST_OK);
	store_set_max_version(restored, store_max_version(store));
	buf_init(&b, SIZE_MAX);
	st = archive_write(store, &header, &b);
	if (st == ST_OK)
		st = archive_restore(b.base, b.len, restored, &restored_header, &fault);
	if (st != ST_OK || store_digest(restored) != store_digest(store) ||
	    store_index(restored) != store_index(store) ||
	    store_session_count(restored) != store_session_count(store))
		world_fail(node->world, CHECK_SNAPSHOT,
		           "%s has store digest %016" PRIx64
		           ", but its restored backup has %016" PRIx64 ": %s",
		           node->name, store_digest(store), store_digest(restored), fault.reason);
	buf_close(&b);
	store_free(restored);
}
