#include "replication/store/commands.h"

#include <assert.h>
#include <string.h>

#include "lib/base/cursor.h"
#include "replication/store/lifetime.h"

/* Return whether the configured limits are waived for a command that adds this many bytes. They are
 * for the tables, so that a user who has filled the store can still be blocked. */
static bool is_exempt(const struct store *s, const struct command *cmd, size_t bytes)
{
	return is_tables_session(&cmd->id) && s->bytes + bytes <= STORE_BYTES_MAX;
}

/* Return the limit that creating this session would exceed, or RESULT_OK. */
static enum store_result check_create_limits(const struct store *s, const struct command *cmd)
{
	const struct session_attrs *a = &cmd->attrs;
	size_t len = a->info_len + a->protocol_len + a->capabilities_len + a->principal_len;
	const struct principal_usage usage = principals_usage(&s->principals, a);

	if (a->info_len > SESSION_INFO_MAX)
		return RESULT_INFO_LIMIT;
	if (a->protocol_len > SESSION_PROTOCOL_MAX)
		return RESULT_PROTOCOL_LIMIT;
	if (a->capabilities_len > SESSION_CAPABILITIES_MAX)
		return RESULT_CAPABILITIES_LIMIT;
	if (a->principal_len > SESSION_PRINCIPAL_MAX)
		return RESULT_PRINCIPAL_LIMIT;
	if (a->ttl_ms > SESSION_TTL_MAX_MS)
		return RESULT_TTL_LIMIT;
	if (is_exempt(s, cmd, SESSION_OVERHEAD + len) && s->n[OBJECT_SESSION] < SESSIONS_MAX)
		return RESULT_OK;
	/* Check the per-principal limits first, because the caller can act on them. A low limit on
	 * sessions must not also limit calls, whose internal sessions outlast them by minutes. */
	if (usage.sessions >= s->limits.principal_sessions &&
	    (!usage.is_internal || usage.sessions >= PRINCIPAL_SESSIONS_DEFAULT))
		return RESULT_PRINCIPAL_SESSIONS_LIMIT;
	if (!store_principal_has_room(s, a, 0, SESSION_OVERHEAD + len,
	                              usage.is_internal ? GROWTH_NEW_CALL : GROWTH_CLIENT_SESSION))
		return RESULT_PRINCIPAL_BYTES_LIMIT;
	if (s->n[OBJECT_SESSION] >= s->limits.sessions)
		return RESULT_SESSIONS_LIMIT;
	if (!store_has_room(s, SESSION_OVERHEAD + len, a->protocol_len > 0))
		return RESULT_STORE_LIMIT;
	return RESULT_OK;
}

static enum status execute_create(struct store *s, const struct command *cmd,
                                  struct store_reply *reply)
{
	struct session *session;
	enum status st;

	if (store_find_object(s, &cmd->id) != NULL) {
		reply->result = RESULT_EXISTS;
		return ST_OK;
	}
	reply->result = check_create_limits(s, cmd);
	if (reply->result != RESULT_OK)
		return ST_OK;
	st = session_new(&cmd->id, &cmd->attrs, &session);
	if (st != ST_OK)
		return st;
	session->created_ms = cmd->head.wall_ms;
	session->active_ms = cmd->head.now_ms;
	session->revision = s->index;
	session->epoch = store_new_epoch(s);
	st = store_add(s, &session->object);
	if (st != ST_OK) {
		session_ops.free(&session->object);
		return st;
	}
	reply->revision = session->revision;
	reply->epoch = session->epoch;
	return ST_OK;
}

/* A command without a principal guard comes from the server itself. Uploads have no principal:
 * knowing the ID is sufficient. */
bool command_permitted(struct object *o, const struct command *cmd)
{
	const struct command_header *h = &cmd->head;
	struct session_attrs attrs;

	if ((h->guards & GUARD_PRINCIPAL) == 0 || o->kind != OBJECT_SESSION)
		return true;
	session_get_attrs(session_of(o), &attrs);
	return attrs.principal_len == h->principal_len &&
	       memcmp(attrs.principal, h->principal, h->principal_len) == 0;
}

struct session *command_session(const struct store *s, const struct command *cmd,
                                struct store_reply *reply)
{
	const struct command_header *h = &cmd->head;
	struct session *session = store_find_session(s, &cmd->id);

	if (session == NULL) {
		reply->result = RESULT_NOT_FOUND;
		return NULL;
	}
	if (!command_permitted(&session->object, cmd)) {
		reply->result = RESULT_WRONG_PRINCIPAL;
		return NULL;
	}
	if ((h->guards & GUARD_EPOCH) != 0 && h->epoch != session->epoch) {
		reply->result = RESULT_STALE_EPOCH;
		reply->epoch = session->epoch;
		return NULL;
	}
	return session;
}

/* Advance the session's last-use time, which never decreases. */
static void touch_session(struct session *session, const struct command *cmd)
{
	if (cmd->head.now_ms > session->active_ms)
		session->active_ms = cmd->head.now_ms;
}

/* Update the session's last-use time and revision. Call between store_begin_change() and
 * store_end_change(). */
static void record_session_write(const struct store *s, struct session *session,
                                 const struct command *cmd, struct store_reply *reply)
{
	touch_session(session, cmd);
	session->revision = s->index;
	reply->revision = session->revision;
	reply->epoch = session->epoch;
}

/* Position of a command's key within its session. */
struct key_slot {
	struct session *session;
	uint32_t index;             /* index in the session's keys */
	const struct kv_entry *old; /* existing entry, or NULL */
};

static bool check_revision(const struct command_key *key, const struct kv_entry *old,
                           struct store_reply *reply)
{
	uint64_t revision = old == NULL ? 0 : old->revision;

	if (!key->conditional || key->expected == revision)
		return true;
	reply->result = RESULT_CONFLICT;
	reply->detail = revision;
	return false;
}

/* Locate the command's key and check all preconditions. Returns false with the reason in *reply if
 * one fails. */
static bool find_key_slot(const struct store *s, const struct command *cmd, struct key_slot *ret,
                          struct store_reply *reply)
{
	bool found;

	ret->session = command_session(s, cmd, reply);
	if (ret->session == NULL)
		return false;
	ret->index = session_key_search(ret->session, cmd->key.bytes, cmd->key.len, &found);
	ret->old = found ? ret->session->keys[ret->index] : NULL;
	return check_revision(&cmd->key, ret->old, reply);
}

/* Return the limit that this put would exceed, or RESULT_OK. */
static enum store_result check_put_limits(const struct store *s, const struct command *cmd,
                                          const struct key_slot *slot)
{
	const struct bytes_view *value = &cmd->fields.strings[0];
	const size_t tables_max =
	    s->version >= STATE_VERSION_0_11 ? TABLES_BYTES_MAX : SESSION_BYTES_MAX;
	size_t grow = value->len;
	size_t shrink = 0;
	struct session_attrs attrs;

	if (cmd->key.len == 0 || cmd->key.len > SESSION_KEY_MAX)
		return RESULT_KEY_LIMIT;
	if (value->len > command_value_max(s, cmd))
		return RESULT_VALUE_LIMIT;
	if (slot->old != NULL)
		shrink = slot->old->value_len;
	else
		grow += ENTRY_OVERHEAD + cmd->key.len;
	if (grow <= shrink)
		return RESULT_OK;
	if (is_exempt(s, cmd, grow - shrink) &&
	    session_bytes(slot->session) + grow - shrink <= tables_max)
		return RESULT_OK;
	if (session_bytes(slot->session) + grow - shrink > s->limits.session_bytes)
		return RESULT_SESSION_LIMIT;
	session_get_attrs(slot->session, &attrs);
	if (!store_principal_has_room(s, &attrs, 0, grow - shrink, GROWTH_OTHER))
		return RESULT_PRINCIPAL_BYTES_LIMIT;
	if (!store_has_room(s, grow - shrink, false))
		return RESULT_STORE_LIMIT;
	return RESULT_OK;
}

static enum status execute_put(struct store *s, const struct command *cmd,
                               struct store_reply *reply)
{
	struct kv_entry *entry;
	struct key_slot slot;
	int64_t expires_ms;
	int32_t old_len;
	enum status st;

	if (!find_key_slot(s, cmd, &slot, reply))
		return ST_OK;
	reply->result = check_put_limits(s, cmd, &slot);
	if (reply->result != RESULT_OK)
		return ST_OK;
	st = kv_entry_new(&cmd->id, &cmd->key, &cmd->fields.strings[0], s->index, &entry);
	if (st != ST_OK)
		return st;
	expires_ms = lifetime_of_put(s, cmd, slot.old == NULL ? 0 : slot.old->expires_ms);
	old_len = slot.old == NULL ? -1 : (int32_t)slot.old->value_len;
	store_begin_change(s, &slot.session->object);
	st = session_key_put(slot.session, slot.index, slot.old != NULL, entry);
	if (st == ST_OK) {
		session_set_key_expiry(slot.session, entry, expires_ms);
		table_changes_add(s, &cmd->id, (struct bytes_view){cmd->key.bytes, cmd->key.len},
		                  old_len, (int32_t)entry->value_len);
		record_session_write(s, slot.session, cmd, reply);
	}
	store_end_change(s, &slot.session->object);
	if (st != ST_OK)
		kv_entry_free(entry);
	return st;
}

static enum status execute_unset(struct store *s, const struct command *cmd,
                                 struct store_reply *reply)
{
	struct key_slot slot;

	if (!find_key_slot(s, cmd, &slot, reply))
		return ST_OK;
	if (slot.old == NULL) {
		reply->result = RESULT_NO_KEY;
		return ST_OK;
	}
	table_changes_add(s, &cmd->id, (struct bytes_view){cmd->key.bytes, cmd->key.len},
	                  (int32_t)slot.old->value_len, -1);
	store_begin_change(s, &slot.session->object);
	session_key_remove(slot.session, slot.index);
	record_session_write(s, slot.session, cmd, reply);
	store_end_change(s, &slot.session->object);
	return ST_OK;
}

static enum status execute_delete(struct store *s, const struct command *cmd,
                                  struct store_reply *reply)
{
	struct session *session = command_session(s, cmd, reply);

	if (session == NULL)
		return ST_OK;
	store_drop(s, &session->object);
	reply->revision = s->index;
	return ST_OK;
}

static enum status execute_claim(struct store *s, const struct command *cmd,
                                 struct store_reply *reply)
{
	struct session *session = command_session(s, cmd, reply);

	if (session == NULL)
		return ST_OK;
	store_begin_change(s, &session->object);
	session->owner = cmd->fields.numbers[0];
	session->epoch = store_new_epoch(s);
	record_session_write(s, session, cmd, reply);
	store_end_change(s, &session->object);
	return ST_OK;
}

static void read_list_id(struct cursor *list, struct session_id *ret)
{
	const uint8_t *bytes = NULL;
	enum status st = cursor_bytes(list, SESSION_ID_BYTES, &bytes);

	assert(st == ST_OK);
	(void)st;
	memcpy(ret->bytes, bytes, SESSION_ID_BYTES);
}

static uint64_t read_list_u64(struct cursor *list)
{
	uint64_t v = 0;
	enum status st = cursor_u64(list, &v);

	assert(st == ST_OK);
	(void)st;
	return v;
}

static enum status execute_touch(struct store *s, const struct command *cmd,
                                 struct store_reply *reply)
{
	struct cursor list = cmd->list;
	size_t n;

	if (cmd->n > TOUCH_BATCH_MAX) {
		reply->result = RESULT_BATCH_LIMIT;
		return ST_OK;
	}
	for (n = cmd->n; n > 0; n--) {
		struct session_id id;
		struct object *o;

		read_list_id(&list, &id);
		o = store_find_object(s, &id);
		if (o == NULL || o->kind != OBJECT_SESSION)
			continue;
		reply->detail++;
		if (object_ops_of(o->kind)->version(o).active_ms >= cmd->head.now_ms)
			continue;
		store_begin_change(s, o);
		touch_session(session_of(o), cmd);
		store_end_change(s, o);
	}
	reply->revision = s->index;
	return ST_OK;
}

/* An object expires only if it has not been used or changed since the proposer observed it, and is
 * due on the log clock. */
static bool should_expire(const struct object *o, const struct object_version *seen, int64_t now_ms)
{
	const struct object_ops *ops = object_ops_of(o->kind);
	const struct object_version now = ops->version(o);

	return now.active_ms == seen->active_ms && now.revision == seen->revision &&
	       ops->expiry_ms(o) <= now_ms;
}

static enum status execute_expire(struct store *s, const struct command *cmd,
                                  struct store_reply *reply)
{
	struct cursor list = cmd->list;
	size_t n;

	if (cmd->n > EXPIRE_BATCH_MAX) {
		reply->result = RESULT_BATCH_LIMIT;
		return ST_OK;
	}
	for (n = cmd->n; n > 0; n--) {
		struct object_version seen;
		struct session_id id;
		struct object *o;

		read_list_id(&list, &id);
		seen.active_ms = (int64_t)read_list_u64(&list);
		seen.revision = read_list_u64(&list);
		o = store_find_object(s, &id);
		if (o != NULL && should_expire(o, &seen, cmd->head.now_ms)) {
			store_drop(s, o);
			reply->detail++;
		} else if (o != NULL && o->kind == OBJECT_SESSION) {
			lifetime_expire(s, session_of(o), cmd->head.now_ms);
		}
	}
	reply->revision = s->index;
	return ST_OK;
}

static enum status execute_checkpoint(struct store *s, const struct command *cmd,
                                      struct store_reply *reply)
{
	(void)cmd;
	reply->revision = s->index;
	return store_record_checkpoint(s);
}

static enum status execute_upgrade(struct store *s, const struct command *cmd,
                                   struct store_reply *reply)
{
	if (s->version < STATE_VERSION_LIFETIMES &&
	    cmd->fields.numbers[0] >= STATE_VERSION_LIFETIMES &&
	    lifetime_adopt_all(s, &cmd->head) != ST_OK)
		return ST_NOMEM;
	if (cmd->fields.numbers[0] > s->version) {
		store_begin_meta_change(s);
		s->version = (uint32_t)cmd->fields.numbers[0];
	}
	reply->revision = s->index;
	reply->detail = s->version;
	return ST_OK;
}

static uint64_t limit_or_current(uint64_t requested, uint64_t current)
{
	return requested != 0 ? requested : current;
}

static enum status execute_limits(struct store *s, const struct command *cmd,
                                  struct store_reply *reply)
{
	const uint64_t *numbers = cmd->fields.numbers;
	const struct store_limits limits = {
	    .sessions = limit_or_current(numbers[0], s->limits.sessions),
	    .bytes = limit_or_current(numbers[1], s->limits.bytes),
	    .session_bytes = limit_or_current(numbers[2], s->limits.session_bytes),
	    .value_bytes = limit_or_current(numbers[3], s->limits.value_bytes),
	    .principal_sessions = limit_or_current(numbers[4], s->limits.principal_sessions),
	    .principal_bytes = limit_or_current(numbers[5], s->limits.principal_bytes)};

	if (!store_limits_valid(&limits)) {
		reply->result = RESULT_LIMIT_OUT_OF_RANGE;
		return ST_OK;
	}
	store_begin_meta_change(s);
	s->limits = limits;
	reply->revision = s->index;
	return ST_OK;
}

static const command_cb handlers[COMMAND_TYPES] = {
    [COMMAND_CREATE] = execute_create,
    [COMMAND_PUT] = execute_put,
    [COMMAND_DELETE] = execute_delete,
    [COMMAND_UNSET] = execute_unset,
    [COMMAND_CLAIM] = execute_claim,
    [COMMAND_TOUCH] = execute_touch,
    [COMMAND_EXPIRE] = execute_expire,
    [COMMAND_CHECKPOINT] = execute_checkpoint,
    [COMMAND_UPGRADE] = execute_upgrade,
    [COMMAND_LIMITS] = execute_limits,
    [COMMAND_APPEND] = execute_append,
    [COMMAND_TRIM] = execute_trim,
    [COMMAND_CLOSE] = execute_close,
    [COMMAND_UPLOAD] = execute_upload,
    [COMMAND_UPLOAD_DELETE] = execute_upload_delete,
};

enum status command_execute(struct store *s, const struct command *cmd, struct store_reply *reply)
{
	assert(handlers[cmd->type] != NULL);
	return handlers[cmd->type](s, cmd, reply);
}
