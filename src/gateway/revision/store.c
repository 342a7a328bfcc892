/* The row "head" is a JSON object, and is written by compare-and-set:
 *
 *   generation  counts the writes of the head.
 *   history     the result of revision_history(), with the random "id" of each commit, and
 *               revision_part_copy() in "servers_copy" and "rules_copy".
 *   parts       by a name such as "servers-7": the "id" of its commit, its length in "bytes",
 *               whether it is "sealed", and the prefix of its "chunks".
 *
 * All other rows are immutable chunks, "GENERATION/RANDOM/INDEX", which are written before the head
 * of that generation. A chunk that this or a later head does not use can never be used again, so
 * any node may delete it, however stale its mirror is. */
#include "gateway/revision/store.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/vault/keyring.h"
#include "gateway/access/access.h"
#include "gateway/auth/auth.h"
#include "gateway/core/sealing.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "replication/table/list.h"
#include "upstream/provider/jsonc.h"
#include "upstream/reload.h"

enum {
	CHUNK_BYTES = 60 * 1024,
	HISTORY_BYTES_MAX = 3 << 20, /* the rest of the table is for writes in progress */
	/* Up to this size, the previous revision is kept all the same, so that a change of large
	 * rules can be rolled back. The table then still has room for the largest commit. */
	LAST_TWO_BYTES_MAX = 21 << 18,
	KEY_SIZE = 64,
	LABEL_MAX = 200,        /* bytes of "author" and "via" */
	RETRY_US = 1000000,     /* between attempts to load or to seal */
	DEADLINE_US = 10000000, /* after which a write starts no further attempt */
};

static const char *const part_names[REVISION_PARTS] = {"servers", "rules"};
static const char *const copy_members[REVISION_PARTS] = {"servers_copy", "rules_copy"};

struct revision_store {
	struct gateway *gateway;
	struct table_mirror mirror;
	json_t *head;                     /* owned; NULL if there is none */
	uint64_t head_revision;           /* of its row */
	uint64_t loaded[REVISION_PARTS];  /* the commit of each part that is in force or refused */
	char errors[REVISION_PARTS][256]; /* why it is refused, or empty */
	int64_t loaded_us;
	int64_t retry_us;
	bool confirmed;
	bool confirming;
	bool withholds_files;
	bool resealing;
	bool may_have_garbage;
	struct replica_request deletion;
	struct queue operations;
};

/* A confirmed read, and then the writes that plan() asks for. It starts over after a conflict. */
struct operation {
	struct queue link;
	struct revision_store *store;
	struct replica_request request; /* not pending while the next attempt waits for a tick */
	/* Modify a copy of the head, and append its new chunks to rows. Returns ST_AGAIN to have
	 * them written, or else the outcome. NULL for a read. */
	enum status (*plan)(struct operation *op, json_t *head);
	revision_done_cb done;
	void *arg;
	int64_t deadline_us;
	struct buf rows;         /* of this attempt; the head is last */
	struct cursor unwritten; /* the rest of rows */
	bool reclaims;           /* this attempt only turns abandoned chunks into garbage */
	bool uncertain;          /* a write of the head had no definite outcome */
	json_t *entry;           /* for the history; owned; NULL unless this is a commit */
	json_t *parts[REVISION_PARTS];
};

/* --- Reading --------------------------------------------------------------------------------- */

static uint64_t integer_of(const json_t *object, const char *member)
{
	return (uint64_t)json_get_int(object, member);
}

static json_t *newest_entry(const json_t *head)
{
	return json_array_get(json_object_get(head, "history"), 0);
}

static json_t *find_entry(const json_t *head, uint64_t number)
{
	return json_array_get(json_object_get(head, "history"),
	                      integer_of(newest_entry(head), "number") - number);
}

static json_t *find_part(const json_t *head, const json_t *entry, enum revision_part part,
                         char ret_name[KEY_SIZE])
{
	(void)snprintf(ret_name, KEY_SIZE, "%s-%" PRIu64, part_names[part],
	               integer_of(entry, part_names[part]));
	return json_object_get(json_object_get(head, "parts"), ret_name);
}

/* Return the number of a stored part's chunks, and their first index in the mirror. */
static size_t find_chunks(const struct revision_store *store, const json_t *stored,
                          size_t *ret_first)
{
	const char *prefix = json_opt_str(stored, "chunks");

	*ret_first = 0;
	return prefix == NULL ? 0 : table_mirror_range(&store->mirror, prefix, ret_first);
}

static void append_chunks(const struct revision_store *store, const json_t *stored, struct buf *ret)
{
	size_t first;
	const size_t n = find_chunks(store, stored, &first);

	for (size_t i = first; i < first + n; i++)
		buf_bytes(ret, store->mirror.rows[i].value.at, store->mirror.rows[i].value.len);
}

static enum status decode_part(const struct keyring *keyring, const char *name,
                               const json_t *stored, struct bytes_view bytes, json_t **ret)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	enum status st = ST_OK;

	if (json_get_bool(stored, "sealed")) {
		st =
		    keyring_unseal_binary(keyring, KEYRING_BINDING("revision", name), bytes, &text);
		bytes = buf_view(&text);
	}
	*ret = st == ST_OK ? json_loadb((const char *)bytes.at, bytes.len, JSON_DECODE_ANY, NULL)
	                   : NULL;
	(void)json_object_del(*ret, BASE_REVISION_KEY); /* a 0.6.0 member may have stored it */
	return st == ST_OK && *ret == NULL ? ST_MALFORMED : st;
}

static enum status read_part(const struct revision_store *store, const char *name,
                             const json_t *stored, json_t **ret)
{
	AUTO_BUF bytes = buf_with_limit(SIZE_MAX);

	*ret = NULL;
	append_chunks(store, stored, &bytes);
	if (buf_status(&bytes) != ST_OK)
		return buf_status(&bytes);
	return decode_part(sealing_keyring(store->gateway), name, stored, buf_view(&bytes), ret);
}

enum status revision_read(const struct gateway *gw, uint64_t number, enum revision_part part,
                          json_t **ret)
{
	const json_t *head = gw->revisions->head;
	char name[KEY_SIZE];
	const json_t *stored = find_part(head, find_entry(head, number), part, name);

	*ret = NULL;
	return stored == NULL ? ST_NOT_FOUND : read_part(gw->revisions, name, stored, ret);
}

uint64_t revision_part_id(const struct gateway *gw, uint64_t number, enum revision_part part)
{
	const json_t *head = gw->revisions->head;
	char name[KEY_SIZE];

	return integer_of(find_part(head, find_entry(head, number), part, name), "id");
}

uint64_t revision_part_copy(const struct gateway *gw, uint64_t number, enum revision_part part)
{
	return integer_of(find_entry(gw->revisions->head, number), copy_members[part]);
}

static void read_number(void *arg, const struct table_row *row)
{
	uint64_t *number = arg;
	json_auto_t *head = NULL;

	if (row->key.len != strlen("head") || memcmp(row->key.at, "head", row->key.len) != 0)
		return;
	head = json_parse(row->value);
	*number = integer_of(newest_entry(head), "number");
}

uint64_t revision_of_backup(const struct store *backup)
{
	uint64_t number = 0;

	table_foreach(backup, &revisions_table, 0, read_number, &number);
	return number;
}

static void append_field(struct buf *ret, struct bytes_view field)
{
	buf_bytes32(ret, field.at, field.len);
}

/* An export has the head and then the stored bytes of each current part, as fields, and ends with
 * the u32 state version. */
enum status revision_export(const struct store *state, struct buf *ret)
{
	struct revision_store copy = {.mirror.table = &revisions_table};
	AUTO_BUF bytes = buf_with_limit(SIZE_MAX);
	json_auto_t *head = NULL;
	const struct table_row *row;
	uint64_t position = 0;
	char name[KEY_SIZE];
	enum status st;

	table_encode_update(state, &revisions_table, &position, &bytes);
	if (buf_status(&bytes) != ST_OK)
		return ST_NOMEM;
	table_mirror_update(&copy.mirror, &(struct bytes_view){bytes.base, bytes.len});
	row = table_mirror_find(&copy.mirror, "head", 0);
	head = row == NULL ? NULL : json_parse(row->value);
	append_field(ret, row == NULL ? text_view("{}") : row->value);
	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		buf_reset(&bytes);
		append_chunks(&copy, find_part(head, newest_entry(head), part, name), &bytes);
		append_field(ret, buf_view(&bytes));
	}
	buf_u32(ret, store_version(state));
	st = copy.mirror.lost ? ST_NOMEM : buf_status(ret);
	table_mirror_close(&copy.mirror);
	return st;
}

enum status revision_import(struct bytes_view exported, const struct keyring *keyring,
                            uint64_t *ret_number, json_t *ret_parts[REVISION_PARTS])
{
	struct cursor in = cursor_of(exported.at, exported.len);
	struct bytes_view field;
	json_auto_t *head = cursor_bytes32(&in, &field) == ST_OK ? json_parse(field) : NULL;
	enum status st = head == NULL ? ST_MALFORMED : ST_OK;
	char name[KEY_SIZE];

	*ret_number = integer_of(newest_entry(head), "number");
	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		const json_t *stored = find_part(head, newest_entry(head), part, name);

		ret_parts[part] = NULL;
		if (st == ST_OK && *ret_number > 0)
			st = cursor_bytes32(&in, &field) == ST_OK
			         ? decode_part(keyring, name, stored, field, &ret_parts[part])
			         : ST_MALFORMED;
	}
	return st;
}

struct bytes_view revision_exported_sealed_servers(struct bytes_view exported)
{
	struct cursor in = cursor_of(exported.at, exported.len);
	struct bytes_view field;
	json_auto_t *head = cursor_bytes32(&in, &field) == ST_OK ? json_parse(field) : NULL;
	char name[KEY_SIZE];
	const json_t *stored = find_part(head, newest_entry(head), REVISION_SERVERS, name);

	return json_get_bool(stored, "sealed") && cursor_bytes32(&in, &field) == ST_OK
	           ? field
	           : text_view("");
}

uint32_t revision_exported_state_version(struct bytes_view exported)
{
	struct cursor in = cursor_of(exported.at, exported.len);
	struct bytes_view field;
	uint32_t version;

	for (size_t i = 0; i < 1 + REVISION_PARTS; i++) {
		if (cursor_bytes32(&in, &field) != ST_OK)
			return STATE_VERSION_NONE;
	}
	return cursor_u32(&in, &version) == ST_OK ? version : STATE_VERSION_NONE;
}

struct revision revision_current(const struct gateway *gw)
{
	const json_t *entry = newest_entry(gw->revisions->head);

	return (struct revision){integer_of(entry, "number"),
	                         {integer_of(entry, "servers"), integer_of(entry, "rules")}};
}

json_t *revision_history(const struct gateway *gw)
{
	const json_t *stored = json_object_get(gw->revisions->head, "history");
	json_t *history = stored == NULL ? json_array() : json_deep_copy(stored);

	for (size_t i = 0; i < json_array_size(history); i++) {
		json_t *entry = json_array_get(history, i);

		(void)json_object_del(entry, "id");
		for (enum revision_part part = 0; part < REVISION_PARTS; part++)
			(void)json_object_del(entry, copy_members[part]);
	}
	return history;
}

bool revision_is_enabled(const struct gateway *gw)
{
	return gw->config.data_dir != NULL;
}

bool revision_is_supported(const struct gateway *gw)
{
	return revision_is_enabled(gw) &&
	       frontend_state_version(gw->frontend) >= STATE_VERSION_OLDEST;
}

bool revision_is_confirmed(const struct gateway *gw)
{
	return !revision_is_enabled(gw) ||
	       (gw->revisions->confirmed && !frontend_is_rejecting(gw->frontend));
}

static bool is_head_lost(const struct revision_store *store)
{
	return store->mirror.lost || (store->head_revision != 0 && store->head == NULL);
}

bool revision_withholds_files(const struct gateway *gw)
{
	return gw->revisions->withholds_files && revision_current(gw).number == 0;
}

static void update_hold(const struct revision_store *store)
{
	const struct gateway *gw = store->gateway;

	if (gw->config.upstreams != NULL && revision_is_enabled(gw))
		upstream_set_hold(gw->config.upstreams,
		                  !store->confirmed || revision_withholds_files(gw));
}

void revision_withhold_files(struct gateway *gw, bool withhold)
{
	gw->revisions->withholds_files = withhold;
	update_hold(gw->revisions);
}

static void set_confirmed(struct revision_store *store, bool confirmed)
{
	store->confirmed = confirmed;
	update_hold(store);
}

bool revision_on_confirmed_read(struct gateway *gw)
{
	set_confirmed(gw->revisions, !is_head_lost(gw->revisions));
	return gw->revisions->confirmed;
}

uint64_t revision_replaced_index(const struct gateway *gw)
{
	const json_t *newest = newest_entry(gw->revisions->head);

	return integer_of(newest, "number") > 1 ? gw->revisions->head_revision : 0;
}

int64_t revision_loaded_us(const struct gateway *gw)
{
	return gw->revisions->loaded_us;
}

bool revision_seals_servers(const struct gateway *gw)
{
	return sealing_is_required(gw);
}

/* --- Putting a revision in force ------------------------------------------------------------- */

const char *revision_load_error(const struct gateway *gw)
{
	if (revision_withholds_files(gw))
		return FILES_WITHHELD_MESSAGE;
	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		if (gw->revisions->errors[part][0] != '\0')
			return gw->revisions->errors[part];
	}
	return NULL;
}

static void load_part(struct revision_store *store, enum revision_part part)
{
	struct gateway *gw = store->gateway;
	const struct revision current = revision_current(gw);
	char *error = store->errors[part];
	char source[KEY_SIZE];
	json_auto_t *document = NULL;
	const enum status st = revision_read(gw, current.number, part, &document);
	bool loaded = true;

	(void)snprintf(source, sizeof source, "revision %" PRIu64, current.changed[part]);
	(void)snprintf(error, sizeof store->errors[part],
	               "cannot load the %s of %s: %s `erlmcp-admin apply --force --%s FILE`",
	               part_names[part], source,
	               st == ST_UNSUPPORTED
	                   ? "this node lacks their key. Restore secrets_key_file, or run"
	                   : "they are invalid on this node. Run",
	               part_names[part]);
	if (part == REVISION_RULES)
		loaded = access_apply(gw, document, document == NULL ? error : source, true);
	else if (gw->config.upstreams != NULL)
		loaded = upstream_set_apply(gw->config.upstreams, document, true) == ST_OK;
	if (loaded)
		error[0] = '\0';
	/* Requests that await their confirmed read were admitted by the previous "signIn". */
	if (part == REVISION_RULES) {
		auth_schedule_recheck(gw);
		auth_state_tick(gw);
	}
}

/* Load the parts that have changed and, with retry, those that were refused. */
static void follow_head(struct revision_store *store, bool retry)
{
	const struct table_row *row = table_mirror_find(&store->mirror, "head", 0);
	char name[KEY_SIZE];

	if (row == NULL || row->revision != store->head_revision || store->head == NULL) {
		json_decref(store->head);
		store->head = row == NULL ? NULL : json_parse(row->value);
		store->head_revision = row == NULL ? 0 : row->revision;
	}
	if (is_head_lost(store))
		set_confirmed(store, false);
	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		const uint64_t id =
		    integer_of(find_part(store->head, newest_entry(store->head), part, name), "id");
		const bool changed = id != store->loaded[part];

		store->loaded[part] = id;
		if (changed)
			store->loaded_us = frontend_now_us(store->gateway->frontend);
		if (id != 0 && (changed || (retry && store->errors[part][0] != '\0')))
			load_part(store, part);
	}
	update_hold(store);
}

static void on_table_changed(struct table_mirror *mirror)
{
	struct revision_store *store = CONTAINER_OF(mirror, struct revision_store, mirror);

	store->may_have_garbage = true;
	if (!store->gateway->closing)
		follow_head(store, false);
}

/* --- Operations ------------------------------------------------------------------------------ */

static void finish(struct operation *op, enum status st)
{
	const struct gateway *gw = op->store->gateway;

	queue_remove(&op->link);
	frontend_cancel_request(gw->frontend, &op->request);
	op->done(op->arg, st != ST_OK && op->uncertain ? ST_UNKNOWN : st,
	         st == ST_OK && op->entry != NULL ? integer_of(op->entry, "number")
	                                          : revision_current(gw).number);
	buf_close(&op->rows);
	json_decref(op->entry);
	json_decref(op->parts[REVISION_SERVERS]);
	json_decref(op->parts[REVISION_RULES]);
	free(op);
}

/* Unless the operation ends here, the next tick starts another attempt. That also resolves an
 * uncertain write: the attempt finds it in the history, or makes its condition fail. */
static void end_attempt(struct operation *op, enum status st)
{
	if (op->plan == NULL || st == ST_CLOSED || (st == ST_FENCED && !op->uncertain) ||
	    frontend_now_us(op->store->gateway->frontend) >= op->deadline_us)
		finish(op, st);
}

static void add_row(struct operation *op, const char *key, struct bytes_view value,
                    uint64_t replaced)
{
	table_row_encode(&op->rows,
	                 &(struct table_row){.key = {(const uint8_t *)key, strlen(key) + 1},
	                                     .value = value,
	                                     .revision = replaced});
}

static void write_next_row(struct operation *op)
{
	struct table_row row;

	(void)table_row_decode(&op->unwritten, &row);
	frontend_table_submit(op->store->gateway->frontend, &op->request,
	                      &(struct table_request){.table = &revisions_table,
	                                              .action = TABLE_PUT,
	                                              .key = (const char *)row.key.at,
	                                              .value = row.value,
	                                              .conditional = true,
	                                              .revision = row.revision});
}

static void start_attempt(struct operation *op);

/* Even after a successful write, a read follows: this node may not have applied the write yet. */
static void on_row_written(struct replica_request *request, const struct ipc_reply *reply)
{
	struct operation *op = CONTAINER_OF(request, struct operation, request);
	const bool is_head = op->unwritten.left == 0;
	const enum status st = reply->st;

	if (is_head && !op->reclaims && (st == ST_OK || st == ST_UNKNOWN || st == ST_CLOSED))
		op->uncertain = true;
	op->reclaims = st == ST_LIMIT;
	if (st != ST_OK)
		end_attempt(op, st == ST_REFUSED || st == ST_UNKNOWN ? ST_BUSY : st);
	else if (is_head)
		start_attempt(op);
	else
		write_next_row(op);
}

static bool set_integer(json_t *object, const char *member, uint64_t value)
{
	return json_object_set_new(object, member, json_integer((json_int_t)value)) == 0;
}

/* Fill op->rows, and return like op->plan. */
static enum status plan_rows(struct operation *op)
{
	const json_t *old = op->store->head;
	json_auto_t *head =
	    old == NULL ? json_pack("{s:[], s:{}}", "history", "parts") : json_deep_copy(old);
	enum status st = ST_NOMEM;
	char *text;

	buf_reset(&op->rows);
	if (set_integer(head, "generation", integer_of(old, "generation") + 1))
		st = op->reclaims ? ST_AGAIN : op->plan(op, head);
	text = st == ST_AGAIN ? json_dumps(head, JSON_COMPACT) : NULL;
	if (text != NULL)
		add_row(op, "head", text_view(text), op->store->head_revision);
	if (st == ST_AGAIN && (text == NULL || buf_status(&op->rows) != ST_OK))
		st = ST_NOMEM;
	free(text);
	op->unwritten = cursor_of(op->rows.base, op->rows.len);
	return st;
}

static void on_confirmed(struct replica_request *request, const struct ipc_reply *reply)
{
	struct operation *op = CONTAINER_OF(request, struct operation, request);
	enum status st;

	if (reply->outcome == IPC_REJECTED || !revision_on_confirmed_read(op->store->gateway)) {
		end_attempt(op, reply->outcome == IPC_REJECTED ? reply->st : ST_NOMEM);
		return;
	}
	st = op->plan == NULL ? ST_OK : plan_rows(op);
	request->on_reply = on_row_written;
	if (st == ST_AGAIN)
		write_next_row(op);
	else
		finish(op, st);
}

static void start_attempt(struct operation *op)
{
	op->request.on_reply = on_confirmed;
	frontend_confirm(op->store->gateway->frontend, &op->request);
}

/* Returns NULL after calling done. Otherwise, the caller may set the plan. */
static struct operation *start_operation(struct gateway *gw, revision_done_cb done, void *arg)
{
	struct operation *op;

	if (gw->closing) {
		done(arg, ST_CLOSED, revision_current(gw).number);
		return NULL;
	}
	op = xmalloc(sizeof *op);
	*op = (struct operation){.store = gw->revisions,
	                         .done = done,
	                         .arg = arg,
	                         .deadline_us = frontend_now_us(gw->frontend) + DEADLINE_US};
	buf_init(&op->rows, SIZE_MAX);
	queue_push(&gw->revisions->operations, &op->link);
	start_attempt(op);
	return op;
}

void revision_confirm(struct gateway *gw, revision_done_cb done, void *arg)
{
	(void)start_operation(gw, done, arg);
}

/* --- Committing ------------------------------------------------------------------------------ */

static bool names_servers(const char *name)
{
	return name[0] == part_names[REVISION_SERVERS][0];
}

static bool must_seal(const struct gateway *gw, const char *name, size_t len)
{
	return names_servers(name) && len > strlen("null") && sealing_is_required(gw);
}

/* Add a part of the commit `id` to head, and its chunks to op->rows. */
static enum status add_part(struct operation *op, json_t *head, const char *name, uint64_t id,
                            const json_t *document)
{
	const struct gateway *gw = op->store->gateway;
	char *text = json_dumps(document, JSON_COMPACT | JSON_ENCODE_ANY);
	struct bytes_view bytes = {(const uint8_t *)text, text == NULL ? 0 : strlen(text)};
	const bool seals = must_seal(gw, name, bytes.len);
	const size_t limit = names_servers(name) ? REVISION_SERVERS_MAX : REVISION_RULES_MAX;
	enum status st = ST_OK;
	char key[KEY_SIZE];
	const int prefix = snprintf(key, sizeof key, "%" PRIu64 "/%016" PRIx64 "/",
	                            integer_of(head, "generation"), frontend_random(gw->frontend));
	AUTO_BUF sealed = buf_with_limit(SIZE_MAX);

	if (text == NULL) {
		st = ST_NOMEM;
	} else if (bytes.len > limit) {
		st = ST_INVALID;
	} else if (seals) {
		st = keyring_seal_binary(sealing_is_available(gw) ? sealing_keyring(gw) : NULL,
		                         KEYRING_BINDING("revision", name), bytes, &sealed);
		bytes = buf_view(&sealed);
	}
	if (json_object_set_new(json_object_get(head, "parts"), name,
	                        json_pack("{s:I, s:I, s:b, s:s}", "id", (json_int_t)id, "bytes",
	                                  (json_int_t)bytes.len, "sealed", seals, "chunks", key)) !=
	    0)
		st = ST_NOMEM;
	for (size_t at = 0; st == ST_OK && at < bytes.len; at += CHUNK_BYTES) {
		const size_t len = bytes.len - at < CHUNK_BYTES ? bytes.len - at : CHUNK_BYTES;

		(void)snprintf(key + prefix, sizeof key - (size_t)prefix, "%02zu",
		               at / CHUNK_BYTES);
		add_row(op, key, (struct bytes_view){bytes.at + at, len}, 0);
	}
	free(text);
	return st;
}

/* Unlike json_equal(), this respects the order of servers, which resolves conflicts of names. */
static bool is_current(const struct gateway *gw, enum revision_part part, const json_t *document)
{
	json_auto_t *current = NULL;
	const enum status st = revision_read(gw, revision_current(gw).number, part, &current);
	char *before = st == ST_OK ? json_dumps(current, JSON_ENCODE_ANY) : NULL;
	char *after = json_dumps(document, JSON_ENCODE_ANY);
	const bool equal = before != NULL && after != NULL && strcmp(before, after) == 0;

	free(before);
	free(after);
	return equal;
}

static void trim_history(json_t *head)
{
	json_t *history = json_object_get(head, "history");
	json_t *parts = json_object_get(head, "parts");

	for (size_t n = json_array_size(history); n > 1; n--) {
		char name[KEY_SIZE];
		uint64_t bytes = 0;
		const char *key;
		json_t *stored;

		json_object_foreach (parts, key, stored)
			bytes += integer_of(stored, "bytes");
		if (n <= REVISION_HISTORY_MAX && bytes <= HISTORY_BYTES_MAX)
			return;
		if (n == 2 && bytes <= LAST_TWO_BYTES_MAX)
			return;
		for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
			stored = find_part(head, json_array_get(history, n - 2), part, name);
			if (find_part(head, json_array_get(history, n - 1), part, name) != stored)
				(void)json_object_del(parts, name);
		}
		(void)json_array_remove(history, n - 1);
	}
}

static enum status plan_commit(struct operation *op, json_t *head)
{
	const struct gateway *gw = op->store->gateway;
	const struct revision current = revision_current(gw);
	const uint64_t number = integer_of(op->entry, "number");
	const uint64_t id = integer_of(op->entry, "id");
	const json_t *winner = find_entry(head, number);
	enum status st = revision_is_supported(gw) ? ST_OK : ST_UNSUPPORTED;

	if (winner != NULL)
		op->uncertain = false;
	if (number != current.number + 1)
		return integer_of(winner, "id") == id ? ST_OK : ST_REFUSED;
	for (enum revision_part part = 0; part < REVISION_PARTS && st == ST_OK; part++) {
		const bool kept = op->parts[part] == NULL || is_current(gw, part, op->parts[part]);
		char name[KEY_SIZE];

		(void)set_integer(op->entry, part_names[part],
		                  kept ? current.changed[part] : number);
		/* The part may outlive the history entry that introduced it. */
		if (kept)
			(void)set_integer(op->entry, copy_members[part],
			                  revision_part_copy(gw, current.number, part));
		if (find_part(head, op->entry, part, name) == NULL)
			st = add_part(op, head, name, id, op->parts[part]);
	}
	if (json_array_insert(json_object_get(head, "history"), 0, op->entry) != 0)
		return ST_NOMEM;
	trim_history(head);
	return st == ST_OK ? ST_AGAIN : st;
}

static json_t *new_label(const char *text)
{
	size_t len = text == NULL ? 0 : strnlen(text, LABEL_MAX);
	json_t *label = NULL;

	while (label == NULL && len > 0) /* until it is valid UTF-8 */
		label = json_stringn(text, len--);
	return label != NULL ? label : json_string("");
}

void revision_commit(struct gateway *gw, const struct revision_proposal *proposal,
                     revision_done_cb done, void *arg)
{
	struct operation *op = start_operation(gw, done, arg);

	if (op == NULL)
		return;
	op->plan = plan_commit;
	op->entry = json_pack(
	    "{s:I, s:I, s:I, s:o, s:o, s:b, s:I}", "number", (json_int_t)proposal->base + 1, "id",
	    (json_int_t)(frontend_random(gw->frontend) >> 1 | 1), "time_ms",
	    (json_int_t)frontend_agreed_wall_ms(gw->frontend), "author",
	    new_label(proposal->author), "via", new_label(proposal->via), "forced",
	    proposal->forced, "rollback_to", (json_int_t)proposal->rollback_to);
	if (proposal->message != NULL && proposal->message[0] != '\0')
		(void)json_object_set_new(op->entry, "message", json_text(proposal->message));
	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		const json_t *document = proposal->parts[part];

		op->parts[part] = document == NULL && proposal->base == 0
		                      ? json_null()
		                      : json_deep_copy(document);
		(void)set_integer(op->entry, copy_members[part], proposal->copies[part]);
	}
}

/* --- Key rotation and garbage collection ----------------------------------------------------- */

static bool is_outdated(const struct revision_store *store, const char *name, const json_t *stored)
{
	const struct keyring *keyring = sealing_keyring(store->gateway);
	size_t first;
	int key;

	if (keyring == NULL || find_chunks(store, stored, &first) == 0)
		return false;
	if (!json_get_bool(stored, "sealed"))
		return must_seal(store->gateway, name, integer_of(stored, "bytes"));
	key = keyring_find(keyring, store->mirror.rows[first].value);
	return key >= 0 && (size_t)key != keyring->sealing;
}

bool revision_needs_resealing(const struct gateway *gw)
{
	const char *name;
	json_t *stored;

	json_object_foreach (json_object_get(gw->revisions->head, "parts"), name, stored) {
		if (is_outdated(gw->revisions, name, stored))
			return true;
	}
	return false;
}

/* All nodes may attempt this at once, so each attempt takes little room. */
static enum status plan_reseal(struct operation *op, json_t *head)
{
	enum status st = ST_OK;
	const char *name;
	json_t *stored;

	json_object_foreach (json_object_get(op->store->head, "parts"), name, stored) {
		json_auto_t *document = NULL;

		if (st == ST_OK && op->rows.len < CHUNK_BYTES &&
		    is_outdated(op->store, name, stored) &&
		    read_part(op->store, name, stored, &document) == ST_OK)
			st = add_part(op, head, name, integer_of(stored, "id"), document);
	}
	return st == ST_OK && op->rows.len > 0 ? ST_AGAIN : st;
}

static void on_resealed(void *arg, enum status st, uint64_t number)
{
	struct gateway *gw = arg;

	(void)number;
	gw->revisions->resealing = false;
	if (st == ST_OK && sealing_is_available(gw) && !revision_needs_resealing(gw))
		frontend_log(gw->frontend, LOG_NOTICE,
		             "secrets_key_file: all revisions use the new key");
}

static bool is_chunk_in_use(const struct revision_store *store, size_t index)
{
	const char *name;
	json_t *stored;

	json_object_foreach (json_object_get(store->head, "parts"), name, stored) {
		size_t first;
		const size_t n = find_chunks(store, stored, &first);

		if (index >= first && index < first + n)
			return true;
	}
	return false;
}

static void delete_next_garbage(struct revision_store *store)
{
	for (size_t i = 0; i < store->mirror.n_rows; i++) {
		const struct bytes_view name = store->mirror.rows[i].key;
		char key[KEY_SIZE];
		uint64_t generation;

		(void)snprintf(key, sizeof key, "%.*s", (int)name.len, (const char *)name.at);
		generation = strtoull(key, NULL, 10);
		if (generation == 0 || generation > integer_of(store->head, "generation") ||
		    is_chunk_in_use(store, i))
			continue;
		frontend_table_submit(store->gateway->frontend, &store->deletion,
		                      &(struct table_request){.table = &revisions_table,
		                                              .action = TABLE_DELETE,
		                                              .key = key});
		return;
	}
	store->may_have_garbage = false;
}

static void on_deleted(struct replica_request *deletion, const struct ipc_reply *reply)
{
	if (reply->st == ST_OK || reply->st == ST_NOT_FOUND)
		delete_next_garbage(CONTAINER_OF(deletion, struct revision_store, deletion));
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static void on_own_confirmation(void *arg, enum status st, uint64_t number)
{
	(void)st;
	(void)number;
	((struct revision_store *)arg)->confirming = false;
}

void revision_store_tick(struct gateway *gw)
{
	const int64_t now_us = frontend_now_us(gw->frontend);
	struct revision_store *store = gw->revisions;
	const bool serving = frontend_is_serving(gw->frontend);
	struct operation *op;

	if (!revision_is_enabled(gw))
		return;
	for (struct queue *pos = store->operations.next; pos != &store->operations;
	     pos = pos->next) {
		op = CONTAINER_OF(pos, struct operation, link);
		if (op->request.id == 0)
			start_attempt(op);
	}
	if (frontend_is_rejecting(gw->frontend))
		set_confirmed(store, false);
	if (serving && !revision_is_confirmed(gw) && !store->confirming) {
		store->confirming = true;
		revision_confirm(gw, on_own_confirmation, store);
	}
	if (serving && store->confirmed && store->may_have_garbage && store->deletion.id == 0)
		delete_next_garbage(store);
	if (now_us < store->retry_us)
		return;
	store->retry_us = now_us + RETRY_US;
	follow_head(store, true);
	if (serving && !store->resealing && sealing_is_available(gw) &&
	    revision_needs_resealing(gw) && (op = start_operation(gw, on_resealed, gw)) != NULL) {
		op->plan = plan_reseal;
		store->resealing = true;
	}
}

void revision_store_open(struct gateway *gw)
{
	struct revision_store *store = xmalloc(sizeof *store);

	*store = (struct revision_store){
	    .gateway = gw,
	    .mirror = {.table = &revisions_table, .on_change = on_table_changed},
	    .deletion.on_reply = on_deleted};
	queue_init(&store->operations);
	gw->revisions = store;
	set_confirmed(store, false);
	if (revision_is_enabled(gw))
		frontend_mirror_table(gw->frontend, &store->mirror);
}

void revision_store_close(struct gateway *gw)
{
	struct operation *op;

	while ((op = QUEUE_FIRST(struct operation, &gw->revisions->operations, link)) != NULL)
		finish(op, op->rows.len > 0 && op->unwritten.left == 0 ? ST_UNKNOWN : ST_CLOSED);
}

void revision_store_free(struct revision_store *store)
{
	if (store == NULL)
		return;
	table_mirror_close(&store->mirror);
	json_decref(store->head);
	free(store);
}
