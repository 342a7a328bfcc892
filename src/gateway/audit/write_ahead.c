#include "gateway/audit/write_ahead.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/audit/audit.h"
#include "gateway/audit/log.h"
#include "gateway/core/sealing.h"
#include "gateway/core/state.h"
#include "gateway/frontend/internal.h"
#include "lib/base/alloc.h"
#include "lib/os/line_writer.h"

enum {
	/* A key is "SHARD/PROCESS/NUMBER", in hexadecimal. */
	KEY_SIZE = 1 + 1 + 16 + 1 + 16 + 1,
	KEY_PROCESS_OFFSET = 2,
	SHARDS = 16,              /* so that one shard of the largest session fits in a reply */
	STORE_ATTEMPTS_MAX = 100, /* a tick apart */
	/* How long a deletion waits to share the commit of another call's record. If the node fails
	 * meanwhile, the call is logged a second time. */
	DELETION_DELAY_US = 200000,
	SCAN_INTERVAL_US = 1000000,
	/* How long a process must be absent before the first node recovers its records, and how
	 * much longer each further node waits. */
	RECOVERY_DELAY_US = 1500000,
	RECOVERY_STAGGER_US = 3000000,
	RECOVERY_BATCH_MAX = 2000,
};

/* No client has this principal, so no client can access the session. */
static const uint8_t principal[] = "audit";
static const struct session_id session = {
    {'e', 'r', 'l', 'm', 'c', 'p', ' ', 'a', 'u', 'd', 'i', 't', ' ', 'l', 'o', 'g'}};

enum entry_state {
	ENTRY_STORING,  /* the key is being stored */
	ENTRY_STORED,   /* the call may run */
	ENTRY_SYNCING,  /* the call's line is in the writer's backlog, or was until recently */
	ENTRY_DELETING, /* the key is being deleted */
};

/* A write-ahead record for which this process is responsible. */
struct audit_entry {
	struct audit_log *log;
	struct queue link;      /* in write_ahead.entries */
	struct queue wait_link; /* in write_ahead.retries or write_ahead.syncing, or unlinked */
	enum entry_state state;
	struct state_write write;
	unsigned attempts;
	write_ahead_cb done; /* while STORING; NULL if the call no longer waits */
	void *arg;
	bool recovered;                  /* the key belongs to another process */
	bool is_isolated;                /* no call began within DELETION_DELAY_US before it */
	uint64_t positions[AUDIT_FILES]; /* while SYNCING: its line ends at or before these */
	int64_t logged_us;               /* while SYNCING: since when */
	char key[KEY_SIZE];
	struct buf line; /* while STORING */
};

void write_ahead_init(struct write_ahead *wa)
{
	queue_init(&wa->entries);
	queue_init(&wa->retries);
	queue_init(&wa->syncing);
}

static struct audit_entry *entry_new(struct audit_log *log)
{
	struct audit_entry *e = xcalloc(1, sizeof *e);

	e->log = log;
	queue_push(&log->write_ahead.entries, &e->link);
	queue_init(&e->wait_link);
	buf_init(&e->line, SIZE_MAX);
	return e;
}

static void entry_free(struct audit_entry *e)
{
	e->log->write_ahead.recovering -= e->recovered;
	queue_remove(&e->link);
	queue_remove(&e->wait_link);
	buf_close(&e->line);
	free(e);
}

void write_ahead_close(struct write_ahead *wa)
{
	QUEUE_EACH (struct audit_entry, entry, &wa->entries, link)
		entry_free(entry);
}

/* --- Store commands -------------------------------------------------------------------------- */

static void on_session_created(struct state_write *write, enum status st,
                               const struct store_reply *reply)
{
	(void)st; /* whatever needs the session tries again */
	(void)reply;
	CONTAINER_OF(write, struct write_ahead, create)->creating = false;
}

static void create_session(struct audit_log *log)
{
	struct write_ahead *wa = &log->write_ahead;

	if (wa->creating)
		return;
	wa->creating = true;
	wa->create = (struct state_write){.id = session, .done = on_session_created};
	state_create(
	    frontend_state(log->gateway->frontend), &wa->create,
	    &(struct session_attrs){.principal = principal, .principal_len = sizeof principal - 1});
}

static void retry_later(struct audit_entry *e)
{
	queue_push(&e->log->write_ahead.retries, &e->wait_link);
}

static void delete_later(struct audit_entry *e)
{
	e->state = ENTRY_DELETING;
	e->attempts = 0;
	queue_remove(&e->wait_link);
	retry_later(e);
}

static void on_deleted(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct audit_entry *e = CONTAINER_OF(write, struct audit_entry, write);

	if (st == ST_OK && reply->result != RESULT_STALE)
		entry_free(e);
	else
		retry_later(e);
}

/* Return whether a call may run although the store has refused its record. */
static bool on_refused(struct audit_log *log)
{
	log->write_ahead.refused_us = frontend_now_us(log->gateway->frontend);
	return !log->config.reject;
}

/* Only a failure can be reported before write_ahead_begin() has returned, and that is retried.
 * Storing a key twice is harmless. */
static void on_stored(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct audit_entry *e = CONTAINER_OF(write, struct audit_entry, write);

	if (e->done == NULL) {
		delete_later(e);
	} else if (st != ST_OK || reply->result == RESULT_STALE) {
		retry_later(e);
	} else if (reply->result == RESULT_NOT_FOUND) {
		retry_later(e);
		create_session(e->log);
	} else {
		e->state = ENTRY_STORED;
		buf_close(&e->line);
		e->done(e->arg, reply->result == RESULT_OK || on_refused(e->log));
	}
}

static void submit(struct audit_entry *e)
{
	const struct command_key key = {.bytes = (const uint8_t *)e->key, .len = strlen(e->key)};
	struct state *state = frontend_state(e->log->gateway->frontend);

	e->attempts++;
	e->write = (struct state_write){.id = session,
	                                .done = e->state == ENTRY_STORING ? on_stored : on_deleted};
	e->write.head.is_quiet =
	    frontend_state_version(e->log->gateway->frontend) >= STATE_VERSION_0_12;
	if (e->state == ENTRY_STORING)
		state_put(state, &e->write, &key, buf_view(&e->line));
	else
		state_unset(state, &e->write, &key);
}

static bool is_durable(const struct audit_entry *e)
{
	for (size_t i = 0; i < AUDIT_FILES; i++) {
		if (e->positions[i] > e->log->files[i].durable)
			return false;
	}
	return true;
}

/* Delete the keys whose lines are durable. */
static void delete_logged(struct write_ahead *wa)
{
	struct audit_entry *front;

	while ((front = QUEUE_FIRST(struct audit_entry, &wa->syncing, wait_link)) != NULL &&
	       is_durable(front)) {
		front->state = ENTRY_DELETING;
		front->attempts = 0;
		queue_remove(&front->wait_link);
		submit(front);
	}
}

/* --- This process's calls -------------------------------------------------------------------- */

/* The stored value is the record's line. If arguments must be sealed, that line lacks them, and is
 * followed by the sealed line that has them. */
static void put_value(struct audit_log *log, struct call_record record, struct buf *out)
{
	const struct gateway *gw = log->gateway;
	const bool seals = log->config.arguments && sealing_is_required(gw);
	struct call_record readable = record;
	struct bytes_view line;

	if (seals)
		readable.request = NULL;
	line = audit_log_format(log, &readable);
	buf_bytes(out, line.at, line.len);
	if (seals && !message_seal(gw, &session, NULL, audit_log_format(log, &record), out))
		return; /* the record is still worth recovering */
}

struct audit_entry *write_ahead_begin(struct audit_log *log, const struct call_record *record,
                                      write_ahead_cb done, void *arg)
{
	const int64_t now_us = frontend_now_us(log->gateway->frontend);
	const uint64_t number = ++log->write_ahead.last_number;
	struct audit_entry *e = entry_new(log);

	e->is_isolated = now_us - log->write_ahead.begun_us >= DELETION_DELAY_US;
	log->write_ahead.begun_us = now_us;
	(void)snprintf(e->key, sizeof e->key, "%x/%016" PRIx64 "/%016" PRIx64,
	               (unsigned)(number % SHARDS), frontend_process_id(log->gateway->frontend),
	               number);
	put_value(log, *record, &e->line);
	assert(e->line.len > 0); /* see entry_new() */
	e->done = done;
	e->arg = arg;
	delete_logged(&log->write_ahead);
	submit(e);
	return e;
}

bool write_ahead_is_pending(const struct audit_entry *entry)
{
	return entry != NULL && entry->state == ENTRY_STORING;
}

void write_ahead_cancel(struct audit_entry *entry)
{
	entry->done = NULL;
	if (entry->state == ENTRY_STORED || !queue_empty(&entry->wait_link))
		delete_later(entry);
}

/* Delete the key once everything that has been added to the files so far is durable. */
static void delete_when_durable(struct audit_entry *entry)
{
	entry->state = ENTRY_SYNCING;
	entry->logged_us = frontend_now_us(entry->log->gateway->frontend);
	for (size_t i = 0; i < AUDIT_FILES; i++) {
		struct line_writer *writer = entry->log->files[i].writer;

		entry->positions[i] = writer == NULL ? 0 : line_writer_status(writer).appended;
	}
	queue_push(&entry->log->write_ahead.syncing, &entry->wait_link);
}

void write_ahead_finish(struct audit_entry *entry, bool logged)
{
	assert(entry->state == ENTRY_STORED);
	if (logged)
		delete_when_durable(entry);
	else if (entry->log->config.reject)
		entry_free(entry); /* the key is recovered when this process has ended */
	else
		delete_later(entry);
}

bool write_ahead_is_busy(const struct audit_log *log)
{
	const struct queue *entries = &log->write_ahead.entries;

	for (struct queue *pos = entries->next; !log->failing && pos != entries; pos = pos->next) {
		const struct audit_entry *e = CONTAINER_OF(pos, struct audit_entry, link);

		if (e->state == ENTRY_SYNCING || (e->state == ENTRY_DELETING && e->attempts <= 1))
			return true;
	}
	return false;
}

/* --- Recovery -------------------------------------------------------------------------------- */

/* What one scan knows about the other processes. */
struct scan {
	uint64_t serving[MEMBERS_MAX + 1]; /* including this one */
	size_t n_serving;
	int64_t now_us;
	int64_t delay_us; /* this node takes over once a process has been absent this long */
	struct audit_suspect suspects[AUDIT_SUSPECTS_MAX];
	size_t n_suspects;
};

static void scan_init(struct scan *s, const struct frontend *f)
{
	const uint64_t self = frontend_process_id(f);

	*s = (struct scan){.now_us = frontend_now_us(f), .delay_us = RECOVERY_DELAY_US};
	s->n_serving = frontend_peer_list(f, s->serving, MEMBERS_MAX);
	for (size_t i = 0; i < s->n_serving; i++)
		s->delay_us += s->serving[i] < self ? RECOVERY_STAGGER_US : 0;
	s->serving[s->n_serving++] = self;
}

static const struct audit_suspect *find_suspect(const struct audit_suspect *suspects, size_t n,
                                                uint64_t process)
{
	for (size_t i = 0; i < n; i++) {
		if (suspects[i].process == process)
			return &suspects[i];
	}
	return NULL;
}

static bool is_abandoned(struct scan *s, const struct write_ahead *wa, uint64_t process)
{
	const struct audit_suspect *known = find_suspect(wa->suspects, wa->n_suspects, process);
	const int64_t since_us = known == NULL ? s->now_us : known->since_us;

	for (size_t i = 0; i < s->n_serving; i++) {
		if (s->serving[i] == process)
			return false;
	}
	if (s->n_suspects < AUDIT_SUSPECTS_MAX &&
	    find_suspect(s->suspects, s->n_suspects, process) == NULL)
		s->suspects[s->n_suspects++] = (struct audit_suspect){process, since_us};
	return s->now_us - since_us >= s->delay_us;
}

/* The session API could have stored anything. */
static bool is_record(const struct ipc_key *key)
{
	return key->name.len == KEY_SIZE - 1 && memchr(key->name.at, 0, key->name.len) == NULL &&
	       key->value.len > 0 && memchr(key->value.at, '\n', key->value.len) != NULL;
}

/* Add a stored record to the log, with its arguments if this node can unseal them. */
static bool add_stored_record(struct audit_log *log, struct bytes_view value)
{
	const uint8_t *end = (const uint8_t *)memchr(value.at, '\n', value.len) + 1;
	struct bytes_view line = {value.at, (size_t)(end - value.at)};
	const struct bytes_view rest = {end, value.len - line.len};
	AUTO_BUF plain = buf_with_limit(SIZE_MAX);

	if (message_is_sealed(rest, 0) && message_unseal(log->gateway, &session, rest, &plain))
		line = buf_view(&plain);
	return audit_log_add(log, AUDIT_MAIN, RECORD_MUTATING, line);
}

static void recover_records(struct audit_log *log, struct ipc_session stored)
{
	struct write_ahead *wa = &log->write_ahead;
	char name[KEY_SIZE] = "";
	struct ipc_key key;
	struct scan s;

	scan_init(&s, log->gateway->frontend);
	while (ipc_next_key(&stored, &key)) {
		struct audit_entry *e;

		if (!is_record(&key))
			continue;
		memcpy(name, key.name.at, key.name.len);
		if (!is_abandoned(&s, wa, strtoull(name + KEY_PROCESS_OFFSET, NULL, 16)) ||
		    wa->recovering == RECOVERY_BATCH_MAX || !audit_log_is_writable(log) ||
		    !add_stored_record(log, key.value))
			continue;
		e = entry_new(log);
		memcpy(e->key, name, sizeof e->key);
		e->recovered = true;
		wa->recovering++;
		delete_when_durable(e);
	}
	memcpy(wa->suspects, s.suspects, sizeof wa->suspects);
	wa->n_suspects = s.n_suspects;
}

static void on_scan(struct replica_request *request, const struct ipc_reply *reply)
{
	struct audit_log *log = CONTAINER_OF(request, struct audit_log, write_ahead.scan);
	struct ipc_session stored;

	if (reply->outcome == IPC_REJECTED && reply->st == ST_NOMEM)
		log->write_ahead.sharded = true;
	else if (reply->outcome == IPC_NO_SESSION)
		create_session(log);
	else if (reply->outcome == IPC_DONE && ipc_decode_session(reply, &stored) == ST_OK)
		recover_records(log, stored);
}

/* A scan would find the records that are still being recovered again, so it waits for them. */
static void start_scan(struct audit_log *log)
{
	struct write_ahead *wa = &log->write_ahead;
	struct frontend *f = log->gateway->frontend;
	char prefix[2] = "";

	if (wa->scan.id != 0 || wa->recovering > 0 || frontend_process_id(f) == 0 ||
	    !audit_log_is_writable(log) || frontend_now_us(f) - wa->scanned_us < SCAN_INTERVAL_US)
		return;
	if (wa->sharded) {
		prefix[0] = "0123456789abcdef"[wa->shard];
		wa->shard = (wa->shard + 1) % SHARDS;
		wa->sharded = wa->shard != 0;
	}
	wa->scanned_us = frontend_now_us(f);
	wa->scan.on_reply = on_scan;
	frontend_read_session(f, &wa->scan, &session, prefix, 0);
}

/* --- Periodic work --------------------------------------------------------------------------- */

static void retry(struct audit_entry *e)
{
	if (e->state == ENTRY_STORING && e->attempts >= STORE_ATTEMPTS_MAX) {
		e->state = ENTRY_STORED;
		e->done(e->arg, false);
	} else {
		submit(e);
	}
}

/* An isolated call is unlikely to be followed by a record in time. Its deletion is sent at once
 * instead, while the leader still holds the call's `delivered` event, so the two share a commit. */
static bool is_deletion_due(const struct audit_log *log)
{
	const struct frontend *f = log->gateway->frontend;
	const struct audit_entry *oldest =
	    QUEUE_FIRST(struct audit_entry, &log->write_ahead.syncing, wait_link);

	if (oldest == NULL)
		return false;
	if (oldest->is_isolated || frontend_is_draining(f) || log->write_ahead.recovering > 0)
		return true;
	return frontend_now_us(f) - oldest->logged_us >= DELETION_DELAY_US;
}

void write_ahead_tick(struct audit_log *log)
{
	struct write_ahead *wa = &log->write_ahead;
	struct queue due;
	struct audit_entry *front;

	/* Use a temporary queue, because commands that fail again rejoin the retry queue. */
	queue_init(&due);
	queue_move_all(&wa->retries, &due);
	while ((front = QUEUE_FIRST(struct audit_entry, &due, wait_link)) != NULL) {
		queue_remove(&front->wait_link);
		retry(front);
	}
	if (is_deletion_due(log))
		delete_logged(wa);
	start_scan(log);
}
