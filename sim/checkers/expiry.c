/* Checks TTL expiry.
 *
 * An object must not expire until its TTL has elapsed since its last use, measured both by log
 * timestamps and by virtual time, independently of the nodes' clocks. In the absence of faults, an
 * unused object must expire promptly by both measures, and a read must promptly be recorded as a
 * use. */
#include <inttypes.h>
#include <string.h>

#include "lib/base/cursor.h"
#include "replication/replica/core_internal.h"
#include "sim/checkers/objects.h"
#include "sim/environment/member.h"

enum {
	EXPIRY_DELAY_MAX_MS = 2000,      /* maximum expiry delay after the grace period */
	USE_RECORD_TIMEOUT_US = 2000000, /* deadline for recording a use in the log */
	DRIFT_DIVISOR = 50,              /* clock rates may differ by less than 1/50 */
	BATCH_HEADER_BYTES = 4,          /* size of the header before a log entry's commands */
	BATCH_COUNT_BYTES = 2,           /* size of the command count within that header */
};

/* --- Log access ------------------------------------------------------------------------------ */

const struct disk_entry *check_find_committed_entry(struct world *w, uint64_t index)
{
	uint64_t chain = check_get_log_slot(w, index)->committed.chain;

	for (unsigned i = 0; i < w->n && chain != 0; i++) {
		const struct disk_image *m = &w->nodes[i].disk.image;

		if (index >= m->start && index < m->start + m->n &&
		    m->entries[index - m->start].prefix.chain == chain)
			return &m->entries[index - m->start];
	}
	return NULL;
}

struct command_iter {
	struct cursor c;
	uint16_t left;
};

static bool command_iter_init(const struct disk_entry *e, struct command_iter *ret)
{
	const uint8_t *head;

	ret->c = cursor_of(e->bytes, e->len);
	return e->type == RAFT_COMMAND &&
	       cursor_bytes(&ret->c, BATCH_HEADER_BYTES - BATCH_COUNT_BYTES, &head) == ST_OK &&
	       cursor_u16(&ret->c, &ret->left) == ST_OK;
}

static bool command_iter_next(struct command_iter *commands, struct command *ret)
{
	const uint8_t *bytes;
	struct parse_error fault;
	uint32_t len;

	return commands->left-- > 0 && cursor_u32(&commands->c, &len) == ST_OK &&
	       cursor_bytes(&commands->c, len, &bytes) == ST_OK &&
	       command_decode(bytes, len, ret, &fault) == ST_OK;
}

/* Return true if cmd is an expire command that lists id. *ret_active_ms then holds the time of last
 * use as seen by the proposer. */
static bool expire_lists_id(const struct command *cmd, const struct session_id *id,
                            int64_t *ret_active_ms)
{
	struct cursor list = cmd->list;
	const uint8_t *bytes;
	uint64_t active_ms;
	uint64_t revision;

	if (cmd->type != COMMAND_EXPIRE)
		return false;
	for (size_t i = 0; i < cmd->n; i++) {
		if (cursor_bytes(&list, SESSION_ID_BYTES, &bytes) != ST_OK ||
		    cursor_u64(&list, &active_ms) != ST_OK || cursor_u64(&list, &revision) != ST_OK)
			return false;
		*ret_active_ms = (int64_t)active_ms;
		if (memcmp(bytes, id->bytes, SESSION_ID_BYTES) == 0)
			return true;
	}
	return false;
}

/* --- Last-use tracking ----------------------------------------------------------------------- */

/* Get the timestamp of an operation's command from the log entry where it took effect. Returns
 * false if it is not found. */
static bool find_op_timestamp(struct world *w, const struct op *op, int64_t *ret)
{
	const struct disk_entry *e = check_find_committed_entry(w, op->revision);
	struct command_iter commands;
	struct command cmd;

	if (e == NULL || !command_iter_init(e, &commands))
		return false;
	while (command_iter_next(&commands, &cmd)) {
		if (!op_matches_command(op, &sim_objects_get(w, op->object)->id, &cmd))
			continue;
		*ret = cmd.head.now_ms;
		return true;
	}
	return false;
}

void expiry_on_present(struct world *w, uint64_t number, uint64_t index,
                       const struct sim_object_view *seen)
{
	struct object_tracker *t = object_tracker_get(w, number);
	const struct op *use = clients_find_op(w, t->access_op);
	int64_t stamp_ms;

	if (seen->active_ms < t->active_ms)
		object_fail(w, CHECK_EXPIRY, number,
		            "last-use time decreased from %" PRId64 " to %" PRId64
		            " at entry %" PRIu64,
		            t->active_ms, seen->active_ms, index);
	if (seen->active_ms != t->active_ms)
		t->active_us = w->now_us;
	t->active_ms = seen->active_ms;
	if (use == NULL || w->checks->revisions[use->id - 1] > index)
		return;
	t->access_op = 0;
	if (find_op_timestamp(w, use, &stamp_ms) && seen->active_ms < stamp_ms)
		object_fail(w, CHECK_EXPIRY, number,
		            "used at %" PRId64 " (operation %" PRIu64
		            "), but the stored last-use time is %" PRId64,
		            stamp_ms, use->id, seen->active_ms);
}

void expiry_on_write(struct world *w, const struct op *op)
{
	struct object_tracker *t = object_tracker_get(w, op->object);

	t->access_op = op->id;
	if (op->invoked_us > t->acked_access_us)
		t->acked_access_us = op->invoked_us;
}

/* --- Expiry ---------------------------------------------------------------------------------- */

/* Result of scanning a range of the log for commands that expire one object. */
struct expiry_evidence {
	bool found;         /* an expire command lists the object */
	int64_t expired_ms; /* timestamp of the latest such command */
	int64_t active_ms;  /* time of last use according to that command */
	bool due;           /* at least one command is valid (a new leader may repeat an expiry) */
	bool complete;      /* all entries in the range were available */
};

static void scan_entry(const struct disk_entry *e, const struct sim_object *object, int64_t used_ms,
                       struct expiry_evidence *ret)
{
	struct command_iter commands;
	struct command cmd;

	if (!command_iter_init(e, &commands))
		return;
	while (command_iter_next(&commands, &cmd)) {
		int64_t active_ms;

		if (!expire_lists_id(&cmd, &object->id, &active_ms))
			continue;
		if (ret->found && active_ms > ret->active_ms)
			ret->due = false; /* used since, so the earlier expire had no effect */
		ret->found = true;
		ret->expired_ms = cmd.head.now_ms;
		ret->active_ms = active_ms;
		ret->due |= object->ttl_ms > 0 && active_ms >= used_ms &&
		            cmd.head.now_ms >= active_ms + (int64_t)object->ttl_ms;
	}
}

/* Verify that an expired object lasted its full TTL in virtual time, allowing for clock drift. */
static void check_min_lifetime(struct world *w, uint64_t number)
{
	const int64_t ttl_us = (int64_t)sim_objects_get(w, number)->ttl_ms * 1000;
	const int64_t lived_us = w->now_us - object_tracker_get(w, number)->acked_access_us;

	if (!w->untrusted_clocks && lived_us < ttl_us - ttl_us / DRIFT_DIVISOR)
		object_fail(w, CHECK_EXPIRY, number,
		            "expired %" PRId64 " ms after its last use, but its TTL is %" PRId64
		            " ms",
		            lived_us / 1000, ttl_us / 1000);
}

void expiry_on_removed(struct world *w, uint64_t number, uint64_t before, uint64_t index)
{
	const struct sim_object *object = sim_objects_get(w, number);
	int64_t active_ms = object_tracker_get(w, number)->active_ms;
	struct expiry_evidence scan = {.complete = true};

	for (uint64_t at = before + 1; at <= index; at++) {
		const struct disk_entry *e = check_find_committed_entry(w, at);

		if (e != NULL)
			scan_entry(e, object, active_ms, &scan);
		else
			scan.complete = false;
	}
	if (!scan.found && (object->ttl_ms == 0 || scan.complete))
		object_fail(w, CHECK_EXPIRY, number,
		            "missing at entry %" PRIu64 " without a delete or expire command",
		            index);
	if (scan.found && !scan.due)
		object_fail(w, CHECK_EXPIRY, number,
		            "expired at %" PRId64 " based on a last use at %" PRId64
		            ", but was used at %" PRId64 " and has a TTL of %" PRIu64 " ms",
		            scan.expired_ms, scan.active_ms, active_ms, object->ttl_ms);
	if (scan.found)
		check_min_lifetime(w, number);
}

/* --- Liveness in the absence of faults ------------------------------------------------------- */

/* Return the leader's most recent reading of the log clock, in milliseconds. */
static int64_t log_ms(const struct node *leader)
{
	return leader->core->log_clock.time_us / 1000;
}

void expiry_on_read(struct node *node, uint64_t number, const struct sim_object_view *seen)
{
	struct world *w = node->world;
	struct pending_access *u = &object_tracker_get(w, number)->pending_access;
	const struct node *leader = member_leader(w);

	if (w->settled_us == 0 || leader == NULL || u->at_us != 0 || seen->ttl_ms == 0 ||
	    seen->active_ms + seen->ttl_ms <= log_ms(leader))
		return;
	*u = (struct pending_access){w->now_us, core_raft_view(leader->core)->term, log_ms(leader),
	                             node->index, node->generation};
}

static void check_use_recorded(struct node *leader, uint64_t number,
                               const struct sim_object_view *seen)
{
	struct world *w = leader->world;
	struct object_tracker *t = object_tracker_get(w, number);
	const struct pending_access u = t->pending_access;

	if (u.at_us == 0 || w->now_us - u.at_us < USE_RECORD_TIMEOUT_US)
		return;
	t->pending_access.at_us = 0;
	if (u.term != core_raft_view(leader->core)->term ||
	    u.generation != w->nodes[u.node].generation || t->n_deletes > 0 ||
	    (seen->present && seen->active_ms >= u.log_ms))
		return;
	object_fail(w, CHECK_EXPIRY, number, "was read at log time %" PRId64 " on %s, but %s",
	            u.log_ms, w->nodes[u.node].name,
	            seen->present ? "the use was not recorded" : "ended");
}

/* Return true if an object should have expired by now in virtual time, counting from its last use
 * or the cluster's recovery, whichever is later. */
static bool is_overdue(struct world *w, uint64_t number, int64_t ttl_ms)
{
	const int64_t active_us = object_tracker_get(w, number)->active_us;
	const int64_t since_us = active_us > w->settled_us ? active_us : w->settled_us;
	const int64_t due_ms =
	    ttl_ms + ttl_ms / DRIFT_DIVISOR + HOUSEKEEPING_GRACE_MS + EXPIRY_DELAY_MAX_MS;

	return !w->untrusted_clocks && w->settled_us > 0 && w->now_us - since_us > due_ms * 1000;
}

void expiry_check_periodic(struct node *leader, uint64_t number, const struct sim_object_view *seen)
{
	int64_t due_ms = seen->active_ms + seen->ttl_ms;

	check_use_recorded(leader, number, seen);
	if (seen->present && seen->ttl_ms > 0 &&
	    (due_ms + HOUSEKEEPING_GRACE_MS + EXPIRY_DELAY_MAX_MS < log_ms(leader) ||
	     is_overdue(leader->world, number, seen->ttl_ms)))
		object_fail(leader->world, CHECK_EXPIRY, number,
		            "TTL elapsed at %" PRId64
		            ", but the object still exists on the leader at %" PRId64,
		            due_ms, log_ms(leader));
}
