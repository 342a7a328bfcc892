#include "sim/checkers/retention.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/journal.h"
#include "lib/base/principal.h"
#include "replication/store/archive.h"
#include "replication/store/expiry.h"
#include "sim/checkers/internal.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/tool.h"

/* The documented periods in ms, independent of the gateway's constants. */
enum {
	CALL_MS = 5 * 60 * 1000,
	TASK_MS = 60 * 60 * 1000, /* also for an unused internal session */
	GRACE_MS = 5000,          /* the minimum, which exceeds TOOL_PARTITION_GRACE_MS */
	SLOT_WAIT_MS = 60000,
	SWEEP_DELAY_MS = 10000, /* a leader's delay, including a few elections */
	TAIL_STEP_MS = 2000,
};

/* A call journal, or an internal session if stream is 0. Times are on the log clock. */
struct record {
	struct session_id session;
	uint32_t stream;
	int64_t created_ms;
	int64_t keep_until_ms; /* it must not expire before this */
	int64_t gone_by_ms;    /* it must have expired by this; 0 if unknown */
	int64_t ended_ms;      /* when the call ended for good, or 0 */
	struct journal journal;
	int64_t timeout_ms; /* of its tool */
	bool is_sealed;     /* its tool is unknown, and timeout_ms only a lower bound */
	bool may_be_task;   /* its owner may know that it is a task before the journal does */
	bool was_task;      /* it began as a task */
	bool has_outcome;   /* an attempt has had one */
	bool evictable;     /* no client needs it any more, or its call can run again */
	bool lacked_room;   /* an append to it was rejected for that reason */
	uint64_t result;    /* number of its valid END event, or 0 */
	size_t result_len;  /* size of that event in the store */
	uint64_t delivery;  /* position among all deliveries of a result, from 1; or 0 */
};

struct retention {
	struct world *world;
	struct store *store;
	uint64_t index;       /* last entry applied to it */
	struct record *items; /* those that are in the store */
	size_t n;
	uint64_t deliveries;
};

struct retention *retention_new(struct world *w)
{
	struct retention *r = calloc(1, sizeof *r);
	enum status st;

	assert(r != NULL);
	r->world = w;
	st = store_new(&r->store);
	assert(st == ST_OK);
	(void)st;
	store_set_max_version(r->store, NEXT_STATE_VERSION);
	return r;
}

void retention_free(struct retention *r)
{
	if (r == NULL)
		return;
	store_free(r->store);
	free(r->items);
	free(r);
}

/* --- Records --------------------------------------------------------------------------------- */

static bool is_same_session(const struct session_id *a, const struct session_id *b)
{
	return memcmp(a, b, sizeof *a) == 0;
}

static struct record *find_record(const struct retention *r, const struct session_id *session,
                                  uint64_t stream)
{
	for (size_t i = r->n; i > 0; i--) {
		if (r->items[i - 1].stream == stream &&
		    is_same_session(&r->items[i - 1].session, session))
			return &r->items[i - 1];
	}
	return NULL;
}

/* Invalidates pointers to the other records. */
static struct record *add_record(struct retention *r, const struct session_id *session,
                                 uint32_t stream)
{
	r->items = realloc(r->items, (r->n + 1) * sizeof *r->items);
	assert(r->items != NULL);
	r->items[r->n] = (struct record){.session = *session,
	                                 .stream = stream,
	                                 .created_ms = store_time_ms(r->store),
	                                 .timeout_ms = PROVIDER_TIMEOUT_DEFAULT_MS,
	                                 .may_be_task = true};
	return &r->items[r->n++];
}

static void fail_record(const struct retention *r, const struct record *record, enum check check,
                        const char *what, int64_t limit_ms)
{
	char session[SESSION_ID_STR_SIZE];

	session_id_format(&record->session, session);
	world_fail(r->world, check,
	           "%s %s/%" PRIx32 " of log time %" PRId64 " %s at %" PRId64 " (limit %" PRId64
	           ")",
	           record->stream == 0 ? "internal session" : "journal", session, record->stream,
	           record->created_ms, what, store_time_ms(r->store), limit_ms);
}

static void raise_to(int64_t *time_ms, int64_t at_least_ms)
{
	if (*time_ms < at_least_ms)
		*time_ms = at_least_ms;
}

static void lower_to(int64_t *time_ms, int64_t at_most_ms)
{
	if (*time_ms > at_most_ms)
		*time_ms = at_most_ms;
}

/* --- What the events of a journal imply ------------------------------------------------------ */

/* The deadline and grace of an attempt (doc/guides/timeouts-and-retries.md, "Deadlines"). */
static int64_t attempt_ms(int64_t timeout_ms)
{
	return (timeout_ms > GRACE_MS ? timeout_ms : GRACE_MS) +
	       (timeout_ms > SLOT_WAIT_MS ? timeout_ms : SLOT_WAIT_MS) + timeout_ms +
	       10 * timeout_ms + GRACE_MS;
}

static bool mentions(struct bytes_view json, const char *text)
{
	return memmem(json.at, json.len, text, strlen(text)) != NULL;
}

/* The payload of a BEGIN event is a request or an audit record, and both name the tool unless
 * they are sealed. */
static void identify_tool(const struct world *w, struct record *record,
                          const struct journal_event *begin)
{
	char name[TOOL_NAME_MAX];

	record->timeout_ms = tools_builtin_timeout_ms(&w->plan);
	record->may_be_task = record->was_task = begin->task;
	record->is_sealed = begin->payload.len == 0 || !mentions(begin->payload, "\"method\"");
	if (record->is_sealed) {
		record->timeout_ms = SIM_UPSTREAM_TIMEOUT_US / 1000;
		record->may_be_task = true;
		return;
	}
	if (mentions(begin->payload, "\"resources/read\"")) /* only upstreams have resources */
		record->timeout_ms = SIM_UPSTREAM_TIMEOUT_US / 1000;
	for (unsigned i = 0; i < w->plan.n_upstreams; i++) {
		(void)snprintf(name, sizeof name,
		               begin->retryable ? "\"u%u_" : "\"upstream\":\"u%u\"", i + 1);
		if (mentions(begin->payload, name))
			record->timeout_ms = SIM_UPSTREAM_TIMEOUT_US / 1000;
	}
	for (const struct tool *tool = tools_all; tool->name != NULL; tool++) {
		if (tools_promotes_to_task(&w->plan, tool) && mentions(begin->payload, tool->name))
			record->may_be_task = true;
	}
}

static int64_t longest_retention_ms(const struct record *record)
{
	return record->may_be_task || record->journal.task ? TASK_MS : CALL_MS;
}

/* The client of a call that became a task later may disconnect before it learns of that. */
static int64_t shortest_retention_ms(const struct record *record, enum journal_event_type type)
{
	return record->was_task || (record->journal.task && type != JOURNAL_CANCEL) ? TASK_MS
	                                                                            : CALL_MS;
}

static void start_retention(struct record *record, enum journal_event_type type, int64_t now_ms)
{
	record->keep_until_ms =
	    record->journal.started ? now_ms + shortest_retention_ms(record, type) : 0;
	record->gone_by_ms = now_ms + longest_retention_ms(record);
}

/* The store cannot tell whether an event is valid, so one that is not may extend the lifetime too.
 * A node that claims a call may not know its timeout. */
static void extend(struct record *record, const struct journal_event *e, bool valid, int64_t now_ms)
{
	const int64_t timeout_ms = e->type == JOURNAL_CLAIM || record->is_sealed
	                               ? PROVIDER_TIMEOUT_DEFAULT_MS
	                               : record->timeout_ms;
	const int64_t age_ms = now_ms - record->created_ms;

	raise_to(&record->gone_by_ms,
	         now_ms + attempt_ms(timeout_ms) + age_ms / 4 + longest_retention_ms(record));
	if (valid)
		raise_to(&record->keep_until_ms, now_ms + attempt_ms(record->timeout_ms) +
		                                     shortest_retention_ms(record, e->type));
}

/* Without an outcome, the event means that the attempt was superseded. */
static void on_early_delivery(struct record *record, int64_t now_ms)
{
	if (!record->journal.started) {
		raise_to(&record->gone_by_ms, now_ms + TASK_MS);
	} else if (!record->has_outcome && record->journal.retryable) {
		start_retention(record, JOURNAL_DELIVERED, now_ms);
	} else if (record->journal.retryable) { /* it may be about the earlier outcome */
		lower_to(&record->keep_until_ms, now_ms + CALL_MS);
		raise_to(&record->gone_by_ms, now_ms + CALL_MS);
	}
}

static void update_bounds(struct record *record, const struct journal_event *e, bool valid,
                          int64_t now_ms)
{
	switch (e->type) {
	case JOURNAL_BEGIN:
	case JOURNAL_CLAIM:
	case JOURNAL_TASK:
	case JOURNAL_RENEW:
		extend(record, e, valid, now_ms);
		break;
	case JOURNAL_INPUT_REQUEST:
	case JOURNAL_INPUT_RESPONSE:
		raise_to(&record->gone_by_ms, now_ms + longest_retention_ms(record));
		break;
	case JOURNAL_COMPLETED:
	case JOURNAL_END:
	case JOURNAL_CANCEL:
		start_retention(record, e->type, now_ms);
		if (e->type != JOURNAL_COMPLETED ||
		    (record->journal.started && !record->journal.retryable))
			record->ended_ms = now_ms;
		break;
	case JOURNAL_DELIVERED:
		on_early_delivery(record, now_ms);
		break;
	}
}

static void note_event(struct retention *r, struct record *record, const struct journal_event *e)
{
	const bool is_outcome = e->type == JOURNAL_END || e->type == JOURNAL_COMPLETED;
	const bool is_delivery = e->type == JOURNAL_DELIVERED || e->is_delivered;

	record->has_outcome = record->has_outcome || is_outcome;
	if (is_delivery || e->type == JOURNAL_CANCEL ||
	    (is_outcome && record->journal.retryable && !record->was_task))
		record->evictable = true;
	if (is_delivery && record->result != 0 && record->delivery == 0)
		record->delivery = ++r->deliveries;
}

/* An internal session is needed only for its journal. */
static void update_session(const struct retention *r, const struct record *journal)
{
	struct record *session = find_record(r, &journal->session, 0);

	if (session != NULL)
		session->gone_by_ms = journal->gone_by_ms;
}

static void on_appended(struct retention *r, const struct command *cmd, uint64_t number)
{
	struct record *record = find_record(r, &cmd->id, cmd->fields.numbers[0]);
	const int64_t now_ms = store_time_ms(r->store);
	struct journal_event e;
	bool valid;

	if (journal_event_decode(cmd->fields.strings[0], &e) != ST_OK) {
		world_fail(r->world, CHECK_RETAINED, "a journal event cannot be decoded");
		return;
	}
	if (record == NULL)
		record = add_record(r, &cmd->id, (uint32_t)cmd->fields.numbers[0]);
	valid = journal_apply(&record->journal, &e);
	if (e.is_delivered && (!valid || record->journal.retryable))
		fail_record(r, record, CHECK_RETAINED, "got a SENT event that does not end it", 0);
	if (e.is_delivered && e.payload.len == 0 && record->lacked_room)
		r->world->stats.calls[SIM_CALL_RESULT_CUT]++;
	if (valid && e.type == JOURNAL_BEGIN)
		identify_tool(r->world, record, &e);
	if (valid && e.type == JOURNAL_END) {
		record->result = number;
		record->result_len = cmd->fields.strings[0].len;
	}
	if (record->ended_ms == 0)
		update_bounds(record, &e, valid, now_ms);
	note_event(r, record, &e);
	update_session(r, record);
}

/* The owner deletes a journal that has no room even for a small last event. */
static void on_append_rejected(const struct retention *r, const struct command *cmd)
{
	struct record *record = find_record(r, &cmd->id, cmd->fields.numbers[0]);

	if (record == NULL)
		return;
	record->lacked_room = true;
	if (cmd->fields.strings[0].len <= EXPENDABLE_BYTES_MIN)
		record->evictable = true;
}

/* A dispatch marker is the internal session without a protocol version. */
static void on_created(struct retention *r, const struct command *cmd)
{
	const size_t prefix = strlen(PRINCIPAL_INTERNAL_PREFIX);
	struct record *record;

	if (cmd->attrs.principal_len <= prefix ||
	    memcmp(cmd->attrs.principal, PRINCIPAL_INTERNAL_PREFIX, prefix) != 0)
		return;
	record = add_record(r, &cmd->id, 0);
	if (cmd->attrs.protocol_len == 0)
		record->keep_until_ms = record->gone_by_ms = record->created_ms + CALL_MS;
	else
		record->gone_by_ms = record->created_ms + TASK_MS;
}

/* --- Deletion -------------------------------------------------------------------------------- */

static bool exists(const struct retention *r, const struct record *record)
{
	const struct streams *streams = store_streams(r->store, &record->session);
	struct session_view session;
	struct stream_view stream;

	if (record->stream == 0)
		return store_get_session(r->store, &record->session, &session) == ST_OK;
	return streams != NULL && streams_get(streams, record->stream, &stream) == ST_OK;
}

/* A session that needs the room keeps a task no longer than other calls. */
static void check_eviction(const struct retention *r, const struct record *record)
{
	r->world->stats.calls[SIM_CALL_JOURNAL_EVICTED]++;
	if (record->journal.started && !record->evictable &&
	    (record->ended_ms == 0 || store_time_ms(r->store) < record->ended_ms + CALL_MS))
		fail_record(r, record, CHECK_RETAINED, "was evicted undelivered",
		            record->keep_until_ms);
}

static void check_removal(const struct retention *r, const struct record *record,
                          const struct command *cmd)
{
	if (cmd->type == COMMAND_CLOSE)
		check_eviction(r, record);
	else if (cmd->type == COMMAND_DELETE && find_record(r, &cmd->id, 0) == NULL)
		return; /* the client has ended its session */
	else if (store_time_ms(r->store) < record->keep_until_ms)
		fail_record(r, record, CHECK_RETAINED, "was gone", record->keep_until_ms);
	else
		r->world->stats.calls[SIM_CALL_JOURNAL_EXPIRED] += record->stream != 0;
}

static void check_removals(struct retention *r, const struct command *cmd)
{
	for (size_t i = r->n; i > 0; i--) {
		if (exists(r, &r->items[i - 1]))
			continue;
		check_removal(r, &r->items[i - 1], cmd);
		r->items[i - 1] = r->items[--r->n];
	}
}

/* Return by when a record must have expired, or 0 for never. Reads postpone that for an internal
 * session, which is empty by then. */
static int64_t gone_by_ms(const struct retention *r, const struct record *record)
{
	struct session_view session;

	if (record->stream != 0 || record->gone_by_ms == 0 ||
	    store_get_session(r->store, &record->session, &session) != ST_OK)
		return record->gone_by_ms;
	return record->gone_by_ms + session.active_ms - record->created_ms;
}

static void check_overdue(const struct retention *r, int64_t delay_ms)
{
	const int64_t swept_ms = store_time_ms(r->store) - delay_ms;

	for (const struct record *record = r->items; record < r->items + r->n; record++) {
		if (record->gone_by_ms != 0 && record->gone_by_ms <= swept_ms &&
		    gone_by_ms(r, record) <= swept_ms)
			fail_record(r, record, CHECK_OUTLIVED, "still exists",
			            gone_by_ms(r, record));
	}
}

/* --- A full store ---------------------------------------------------------------------------- */

static bool is_expendable(const struct record *record)
{
	return record->delivery != 0 && record->result_len > EXPENDABLE_BYTES_MIN;
}

size_t retention_needed_bytes(const struct retention *r)
{
	size_t bytes = store_bytes(r->store);

	for (const struct record *record = r->items; record < r->items + r->n; record++)
		bytes -= is_expendable(record) ? record->result_len : 0;
	return bytes;
}

static struct bytes_view payer_of(const struct retention *r, const struct session_id *id)
{
	const size_t prefix = strlen(PRINCIPAL_INTERNAL_PREFIX);
	struct session_view view;

	if (store_get_session(r->store, id, &view) != ST_OK)
		return (struct bytes_view){NULL, 0};
	if (view.principal_len > prefix &&
	    memcmp(view.principal, PRINCIPAL_INTERNAL_PREFIX, prefix) == 0)
		return (struct bytes_view){view.principal + prefix, view.principal_len - prefix};
	return (struct bytes_view){view.principal, view.principal_len};
}

/* Return whether two sessions count toward the same instance of the limit that the run exceeds. */
static bool shares_limit(const struct retention *r, const struct session_id *a,
                         const struct session_id *b)
{
	const struct bytes_view x = payer_of(r, a);
	const struct bytes_view y = payer_of(r, b);

	if (r->world->plan.budget == PLAN_BUDGET_SESSION)
		return is_same_session(a, b);
	return r->world->plan.budget != PLAN_BUDGET_PRINCIPAL ||
	       (x.len > 0 && x.len == y.len && memcmp(x.at, y.at, x.len) == 0);
}

/* Return the result that should be cut first to make room in a session, or NULL. */
static const struct record *oldest_expendable(const struct retention *r,
                                              const struct session_id *session)
{
	const struct record *oldest = NULL;

	for (const struct record *record = r->items; record < r->items + r->n; record++) {
		if (is_expendable(record) &&
		    (oldest == NULL || record->delivery < oldest->delivery) &&
		    shares_limit(r, session, &record->session))
			oldest = record;
	}
	return oldest;
}

static bool note_length(void *arg, const struct event_view *event)
{
	*(size_t *)arg = event->len;
	return false;
}

static bool was_cut(const struct retention *r, const struct record *record)
{
	size_t len = 0;
	uint64_t first;

	return record->result != 0 &&
	       (streams_replay(store_streams(r->store, &record->session), record->stream,
	                       record->result - 1, note_length, &len, &first) != ST_OK ||
	        len != record->result_len);
}

/* To make room, the store deletes the whole journal of a delivered read-only call. */
static void check_disposals(struct retention *r)
{
	for (size_t i = r->n; i > 0; i--) {
		const struct record *record = &r->items[i - 1];

		if (exists(r, record))
			continue;
		if (!record->journal.retryable || record->journal.task || !record->evictable)
			fail_record(r, record, CHECK_ROOM, "was deleted to make room",
			            record->keep_until_ms);
		r->items[i - 1] = r->items[--r->n];
	}
}

/* One command can cut several results, so each is compared with the oldest that remains. */
static void check_cuts(const struct retention *r, const struct command *cmd)
{
	struct record newest = {.delivery = 0};
	const struct record *oldest;

	for (struct record *record = r->items; record < r->items + r->n; record++) {
		if (!was_cut(r, record))
			continue;
		r->world->stats.calls[SIM_CALL_RESULT_CUT]++;
		if (!is_expendable(record) || !shares_limit(r, &cmd->id, &record->session))
			fail_record(r, record, CHECK_ROOM, "lost a result that had to stay",
			            record->keep_until_ms);
		record->result_len = EVENT_STUB_BYTES;
		if (record->delivery > newest.delivery)
			newest = *record;
	}
	oldest = oldest_expendable(r, &cmd->id);
	if (oldest != NULL && oldest->delivery < newest.delivery)
		fail_record(r, &newest, CHECK_ROOM, "lost its result before an older one",
		            newest.keep_until_ms);
}

static void check_rejection(const struct retention *r, const struct command *cmd,
                            enum store_result result)
{
	const struct record *oldest = oldest_expendable(r, &cmd->id);

	world_trace(r->world, NULL, "note", "entry %" PRIu64 ": %s", r->index,
	            store_result_text(result));
	if (oldest != NULL)
		fail_record(r, oldest, CHECK_ROOM,
		            "kept its delivered result although a write was rejected",
		            oldest->keep_until_ms);
}

/* --- Applying commands ----------------------------------------------------------------------- */

static uint64_t count_cuts(const struct retention *r)
{
	struct store_usage usage;

	store_usage(r->store, &usage);
	return usage.events_cut;
}

static uint64_t count_executed(const struct retention *r)
{
	uint64_t n = 0;

	for (unsigned result = 0; result < RESULT_COUNT; result++)
		n += store_result_count(r->store, result);
	return n;
}

static void on_executed(struct retention *r, const struct command *cmd,
                        const struct store_reply *reply)
{
	const bool is_event =
	    cmd->type == COMMAND_APPEND && (cmd->fields.numbers[0] & STREAM_JOURNAL_BIT) != 0;

	if (reply->result == RESULT_STORE_LIMIT || reply->result == RESULT_SESSION_LIMIT ||
	    reply->result == RESULT_PRINCIPAL_BYTES_LIMIT) {
		check_rejection(r, cmd, reply->result);
		if (is_event)
			on_append_rejected(r, cmd);
	}
	if (reply->result != RESULT_OK)
		return;
	if (is_event)
		on_appended(r, cmd, reply->detail);
	else if (cmd->type == COMMAND_CREATE)
		on_created(r, cmd);
	else if (cmd->type == COMMAND_EXPIRE || cmd->type == COMMAND_CLOSE ||
	         cmd->type == COMMAND_DELETE)
		check_removals(r, cmd);
}

static void apply_command(struct retention *r, struct bytes_view bytes)
{
	const uint64_t executed = count_executed(r);
	const uint64_t cuts = count_cuts(r);
	struct parse_error fault;
	struct store_reply reply;
	struct command cmd;
	struct buf result;
	bool is_new; /* as opposed to a retry */

	buf_init(&result, STORE_RESULT_MAX);
	is_new = store_apply(r->store, r->index, bytes.at, bytes.len, &result) == ST_OK &&
	         count_executed(r) > executed &&
	         store_result_decode(result.base, result.len, &reply) == ST_OK &&
	         command_decode(bytes.at, bytes.len, &cmd, &fault) == ST_OK;
	buf_close(&result);
	if (!is_new)
		return;
	if (count_cuts(r) != cuts) {
		check_disposals(r);
		check_cuts(r, &cmd);
	}
	on_executed(r, &cmd, &reply);
}

static void check_digest(const struct retention *r)
{
	struct log_slot *slot = check_get_log_slot(r->world, r->index);
	const uint64_t digest = store_digest(r->store) | 1;

	if (slot->digest != 0 && slot->digest != digest)
		world_fail(r->world, CHECK_STATE_MACHINE,
		           "the state at index %" PRIu64 " differs from a replay of the whole log",
		           r->index);
	slot->digest = digest;
}

/* command.h describes the format of an entry. */
static void apply_entry(struct retention *r, const struct disk_entry *entry)
{
	struct cursor c = cursor_of(entry->bytes, entry->len);
	struct bytes_view bytes;
	uint16_t version;
	uint32_t len;
	uint16_t n;

	if (entry->type != RAFT_COMMAND || cursor_u16(&c, &version) != ST_OK ||
	    cursor_u16(&c, &n) != ST_OK || n == 0)
		return;
	while (n-- > 0 && cursor_u32(&c, &len) == ST_OK &&
	       cursor_bytes(&c, len, &bytes.at) == ST_OK) {
		bytes.len = len;
		apply_command(r, bytes);
	}
	check_digest(r);
}

void retention_follow_log(struct retention *r)
{
	const struct disk_entry *entry;
	int64_t second;

	if (r == NULL)
		return;
	second = store_time_ms(r->store) / 1000;
	while (r->index < r->world->checks->committed &&
	       (entry = check_find_committed_entry(r->world, r->index + 1)) != NULL) {
		r->index++;
		apply_entry(r, entry);
	}
	if (store_time_ms(r->store) / 1000 != second)
		check_overdue(r, SWEEP_DELAY_MS);
}

/* --- After the run --------------------------------------------------------------------------- */

/* What the store derives from lifetimes is not in its digest, and has to be rebuilt on loading. */
static void reload_store(struct retention *r)
{
	struct archive_header header = {.cluster_id = 1, .promise_max_ms = 1, .node = "sim"};
	struct parse_error fault;
	struct store *loaded;
	enum status st = store_new(&loaded);
	struct buf b;

	assert(st == ST_OK);
	store_set_max_version(loaded, NEXT_STATE_VERSION);
	buf_init(&b, SIZE_MAX);
	st = archive_write(r->store, &header, &b);
	if (st == ST_OK)
		st = archive_restore(b.base, b.len, loaded, &header, &fault);
	if (st != ST_OK)
		world_fail(r->world, CHECK_SNAPSHOT, "the final state cannot be restored");
	buf_close(&b);
	store_free(r->store);
	r->store = loaded;
}

static void sweep(struct retention *r, int64_t now_ms)
{
	struct expiry *list = calloc(EXPIRE_BATCH_MAX, sizeof *list);
	struct expiry_scan scan = {0};
	size_t batches_left = SIM_OPS_MAX / EXPIRE_BATCH_MAX;
	struct buf command;
	size_t n;

	assert(list != NULL);
	do {
		n = store_scan_expired(r->store, &scan, now_ms, SIZE_MAX, list, EXPIRE_BATCH_MAX);
		buf_init(&command, COMMAND_MAX);
		command_expire(&command, &(struct command_header){.now_ms = now_ms}, list, n);
		r->index++;
		apply_command(r, buf_view(&command));
		buf_close(&command);
	} while (n == EXPIRE_BATCH_MAX && --batches_left > 0);
	free(list);
}

/* Return the next time at which a record must still exist or be gone, or INT64_MAX. */
static int64_t next_bound_ms(const struct retention *r)
{
	const int64_t now_ms = store_time_ms(r->store);
	int64_t next_ms = INT64_MAX;

	for (const struct record *record = r->items; record < r->items + r->n; record++) {
		if (record->keep_until_ms - 1 > now_ms)
			lower_to(&next_ms, record->keep_until_ms - 1);
		else if (record->gone_by_ms != 0)
			lower_to(&next_ms, gone_by_ms(r, record));
	}
	raise_to(&next_ms, now_ms + TAIL_STEP_MS);
	return next_ms;
}

void retention_check_final(struct retention *r)
{
	int64_t now_ms;

	if (r == NULL)
		return;
	if (r->index + 64 < r->world->checks->committed)
		world_fail(r->world, CHECK_DURABILITY,
		           "committed entry %" PRIu64 " was never seen on a disk", r->index + 1);
	if (store_version(r->store) == STATE_VERSION_NONE)
		return;
	if (r->world->plan.seed % 2 == 0)
		reload_store(r);
	while (!r->world->failed && (now_ms = next_bound_ms(r)) != INT64_MAX) {
		sweep(r, now_ms);
		check_overdue(r, 0);
	}
}
