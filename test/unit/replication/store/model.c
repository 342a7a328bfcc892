#include "model.h"

#include <string.h>

#include "testing.h"

const char *const model_principals[3] = {"", "alice", "bob"};
static const char *const keys[MODEL_KEYS] = {"a", "ab", "b", "key"};

struct session_id model_id(unsigned i)
{
	struct prng prng = {.state = i + 1};
	const uint64_t words[2] = {prng_next(&prng), prng_next(&prng)};
	struct session_id id;

	memcpy(id.bytes, words, sizeof id.bytes);
	if (i % 3 == 0)
		id.bytes[0] = id.bytes[1] = 7;
	if (i % 9 == 0)
		memset(id.bytes, 7, 8);
	return id;
}

uint64_t model_random(struct model *m, uint64_t n)
{
	return prng_next(&m->prng) % n;
}

static size_t count_sessions(const struct model *m)
{
	size_t n = 0;
	unsigned i;

	for (i = 0; i < MODEL_SESSIONS; i++)
		n += m->sessions[i].exists;
	return n;
}

/* Return true if the principal has reached its session limit. Principal 0 is anonymous and has no
 * limit. */
static bool at_principal_limit(const struct model *m, unsigned principal)
{
	size_t n = 0;
	unsigned i;

	for (i = 0; i < MODEL_SESSIONS; i++)
		n += m->sessions[i].exists && m->sessions[i].principal == principal;
	return principal != 0 && m->principal_sessions_max != 0 && n >= m->principal_sessions_max;
}

struct command_header model_next_header(struct model *m)
{
	struct command_header h = {.origin = {1 + model_random(m, 3), ++m->seq}};

	m->now_ms += m->lagging ? 0 : (int64_t)model_random(m, 20);
	m->wall_ms = (int64_t)model_random(m, 1000000);
	h.now_ms = m->now_ms;
	h.wall_ms = m->wall_ms;
	h.sequence = m->retry_key.sequence;
	h.request_id = m->retry_key.request_id;
	h.request_id_len = m->retry_key.request_id_len;
	return h;
}

void model_add_guards(struct model *m, const struct model_session *x, struct command_header *h)
{
	if (model_random(m, 4) == 0) {
		h->guards |= GUARD_EPOCH;
		h->epoch = model_random(m, 3) == 0 ? x->epoch + 1 : x->epoch;
	}
	if (model_random(m, 4) == 0) {
		const char *text =
		    model_principals[model_random(m, 3) == 0 ? model_random(m, 3) : x->principal];

		h->guards |= GUARD_PRINCIPAL;
		h->principal = (const uint8_t *)text;
		h->principal_len = strlen(text);
	}
}

bool model_check_guards(const struct model_session *x, const struct command_header *h,
                        struct store_reply *ret)
{
	const char *text = model_principals[x->principal];

	if (!x->exists)
		ret->result = RESULT_NOT_FOUND;
	else if ((h->guards & GUARD_PRINCIPAL) != 0 &&
	         (strlen(text) != h->principal_len ||
	          memcmp(text, h->principal, h->principal_len) != 0))
		ret->result = RESULT_WRONG_PRINCIPAL;
	else if ((h->guards & GUARD_EPOCH) != 0 && h->epoch != x->epoch) {
		ret->result = RESULT_STALE_EPOCH;
		ret->epoch = x->epoch;
	}
	return ret->result == RESULT_OK;
}

void model_mark_active(struct model_session *x, const struct command_header *h)
{
	x->active_ms = h->now_ms > x->active_ms ? h->now_ms : x->active_ms;
}

void model_mark_changed(const struct model *m, struct model_session *x, struct store_reply *ret)
{
	x->revision = m->index;
	ret->revision = m->index;
	ret->epoch = x->epoch;
}

static void step_create(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	const struct command_header h = model_next_header(m);
	const struct session_id id = model_id(i);
	struct model_session *x = &m->sessions[i];
	struct session_attrs a = {.info = (const uint8_t *)"info", .info_len = 4};
	unsigned principal = (unsigned)model_random(m, 3);

	a.principal = (const uint8_t *)model_principals[principal];
	a.principal_len = strlen(model_principals[principal]);
	a.protocol = (const uint8_t *)"2025";
	a.protocol_len = model_random(m, 5);
	a.owner = model_random(m, 3);
	a.ttl_ms = model_random(m, 2) * (1 + model_random(m, 500));
	command_create(b, &h, &id, &a);
	if (x->exists) {
		ret->result = RESULT_EXISTS;
	} else if (at_principal_limit(m, principal)) {
		ret->result = RESULT_PRINCIPAL_SESSIONS_LIMIT;
	} else if (count_sessions(m) >= m->sessions_max) {
		ret->result = RESULT_SESSIONS_LIMIT;
	} else {
		memset(x, 0, sizeof *x);
		x->exists = true;
		x->create_index = m->index;
		x->created_ms = h.wall_ms;
		x->active_ms = h.now_ms;
		x->epoch = m->index << 16;
		x->owner = a.owner;
		x->ttl_ms = a.ttl_ms;
		x->principal = principal;
		x->revision = ret->revision = m->index;
		ret->epoch = x->epoch;
	}
}

/* Build the key of a put or unset in *ret, randomly with an expected revision. Returns false if
 * that revision check will fail. */
static bool make_key(struct model *m, const struct model_key *k, unsigned number,
                     struct command_key *ret)
{
	uint64_t revision = k->exists ? k->revision : 0;

	ret->bytes = (const uint8_t *)keys[number];
	ret->len = strlen(keys[number]);
	ret->conditional = model_random(m, 2) == 0;
	ret->expected = model_random(m, 3) == 0 ? m->index - model_random(m, 3) : revision;
	return !ret->conditional || ret->expected == revision;
}

static void expect_conflict(const struct model_key *k, struct store_reply *ret)
{
	ret->result = RESULT_CONFLICT;
	ret->detail = k->exists ? k->revision : 0;
}

static void step_put(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	struct model_session *x = &m->sessions[i];
	unsigned number = (unsigned)model_random(m, MODEL_KEYS);
	struct model_key *k = &x->keys[number];
	const struct session_id id = model_id(i);
	struct command_header h = model_next_header(m);
	struct model_value value = {.len = model_random(m, MODEL_VALUE_BYTES + 1)};
	struct command_key key;
	bool expected = make_key(m, k, number, &key);
	bool has_value;

	model_add_guards(m, x, &h);
	memset(value.bytes, (int)model_random(m, 256), sizeof value.bytes);
	has_value = model_maybe_use_upload(m, &h, &value, ret);
	command_put(b, &h, &id, &key, value.bytes, h.upload_id != NULL ? 0 : value.len);
	if (!has_value || !model_check_guards(x, &h, ret))
		return;
	if (!expected) {
		expect_conflict(k, ret);
		return;
	}
	k->exists = true;
	k->revision = m->index;
	k->value = value;
	model_mark_active(x, &h);
	model_mark_changed(m, x, ret);
}

static void step_unset(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	struct model_session *x = &m->sessions[i];
	unsigned number = (unsigned)model_random(m, MODEL_KEYS);
	struct model_key *k = &x->keys[number];
	const struct session_id id = model_id(i);
	struct command_header h = model_next_header(m);
	struct command_key key;
	bool expected = make_key(m, k, number, &key);

	model_add_guards(m, x, &h);
	command_unset(b, &h, &id, &key);
	if (!model_check_guards(x, &h, ret))
		return;
	if (!expected) {
		expect_conflict(k, ret);
	} else if (!k->exists) {
		ret->result = RESULT_NO_KEY;
	} else {
		k->exists = false;
		model_mark_active(x, &h);
		model_mark_changed(m, x, ret);
	}
}

static void step_delete(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	struct model_session *x = &m->sessions[i];
	const struct session_id id = model_id(i);
	struct command_header h = model_next_header(m);

	model_add_guards(m, x, &h);
	command_delete(b, &h, &id);
	if (!model_check_guards(x, &h, ret))
		return;
	x->exists = false;
	ret->revision = m->index;
}

static void step_claim(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	struct model_session *x = &m->sessions[i];
	const struct session_id id = model_id(i);
	struct command_header h = model_next_header(m);
	uint64_t owner = model_random(m, 5);

	model_add_guards(m, x, &h);
	command_claim(b, &h, &id, owner);
	if (!model_check_guards(x, &h, ret))
		return;
	x->owner = owner;
	x->epoch = m->index << 16;
	model_mark_active(x, &h);
	model_mark_changed(m, x, ret);
}

static void step_touch(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	const struct command_header h = model_next_header(m);
	struct session_id ids[MODEL_SESSIONS];
	unsigned n = 0;

	for (; i < MODEL_SESSIONS; i += 1 + (unsigned)model_random(m, 4)) {
		struct model_session *x = &m->sessions[i];

		ids[n++] = model_id(i);
		if (!x->exists)
			continue;
		ret->detail++;
		x->active_ms = h.now_ms > x->active_ms ? h.now_ms : x->active_ms;
	}
	command_touch(b, &h, ids, n);
	ret->revision = m->index;
}

static void step_expire(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	const struct command_header h = model_next_header(m);
	struct expiry list[MODEL_SESSIONS];
	unsigned n = 0;

	for (; i < MODEL_SESSIONS; i += 1 + (unsigned)model_random(m, 2)) {
		struct model_session *x = &m->sessions[i];
		/* The proposer's view of the session may be stale. */
		bool up_to_date = model_random(m, 4) != 0;

		list[n].id = model_id(i);
		list[n].active_ms = up_to_date ? x->active_ms : x->active_ms - 1;
		list[n++].revision = x->revision;
		if (!x->exists || !up_to_date || x->ttl_ms == 0 ||
		    x->active_ms + (int64_t)x->ttl_ms > h.now_ms)
			continue;
		x->exists = false;
		ret->detail++;
	}
	command_expire(b, &h, list, n);
	ret->revision = m->index;
}

static void step_checkpoint(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	const struct command_header h = model_next_header(m);

	(void)i;
	command_checkpoint(b, &h);
	ret->revision = m->index;
}

static void step_limits(struct model *m, struct buf *b, unsigned i, struct store_reply *ret)
{
	const struct command_header h = model_next_header(m);

	m->sessions_max = 20 + i;
	m->principal_sessions_max = 1 + model_random(m, 20);
	command_limits(b, &h,
	               &(struct store_limits){.sessions = m->sessions_max,
	                                      .principal_sessions = m->principal_sessions_max});
	ret->revision = m->index;
}

void model_any_step(struct model *m, struct buf *b, unsigned n, struct store_reply *ret)
{
	static void (*const steps[])(struct model *, struct buf *, unsigned,
	                             struct store_reply *) = {
	    step_create, step_create, step_create, step_create,     step_put,   step_put,
	    step_put,    step_put,    step_put,    step_unset,      step_unset, step_delete,
	    step_claim,  step_touch,  step_expire, step_checkpoint, step_limits};

	if (model_random(m, 8) == 0) {
		model_upload_step(m, b, ret);
		return;
	}
	if (model_random(m, 2) == 0) {
		model_streams_step(m, b, (unsigned)model_random(m, n), ret);
		return;
	}
	steps[model_random(m, sizeof steps / sizeof steps[0])](m, b, (unsigned)model_random(m, n),
	                                                       ret);
}

void model_step(struct model *m, struct buf *b, struct store_reply *ret)
{
	const int64_t time_ms = m->now_ms;

	m->index++;
	memset(ret, 0, sizeof *ret);
	/* Occasionally simulate a leader whose log clock lags, or let several minutes pass. */
	m->lagging = model_random(m, 8) == 0;
	if (!m->lagging && model_random(m, 100) == 0)
		m->now_ms += (int64_t)model_random(m, 2 * (uint64_t)REQUEST_ID_TTL_MS);
	if (model_random(m, 3) == 0)
		model_retry_step(m, b, ret);
	else
		model_any_step(m, b, MODEL_SESSIONS, ret);
	if (command_type_of(b->base) == COMMAND_CHECKPOINT)
		m->now_ms = time_ms; /* a digest checkpoint does not advance the clock */
	else if (m->lagging)
		command_stamp_time(b->base, (int64_t)model_random(m, (uint64_t)m->now_ms),
		                   m->wall_ms);
}

static void compare_keys(const struct model_session *x, const struct store *s,
                         const struct session_id *id)
{
	unsigned k;

	for (k = 0; k < MODEL_KEYS; k++) {
		const struct model_key *key = &x->keys[k];
		struct value_view view;
		enum status st =
		    store_get_value_view(s, id, (const uint8_t *)keys[k], strlen(keys[k]), &view);

		assert_int_equal(st, key->exists ? ST_OK : ST_NOT_FOUND);
		if (!key->exists)
			continue;
		model_assert_value(&key->value, view.bytes, view.len);
		assert_true(view.revision == key->revision);
	}
}

void model_compare(const struct model *m, const struct store *s)
{
	unsigned i;

	assert_int_equal(store_session_count(s), count_sessions(m));
	for (i = 0; i < MODEL_SESSIONS; i++) {
		const struct model_session *x = &m->sessions[i];
		const struct session_id id = model_id(i);
		struct session_view view;

		assert_int_equal(store_get_session(s, &id, &view),
		                 x->exists ? ST_OK : ST_NOT_FOUND);
		if (!x->exists)
			continue;
		assert_true(view.created_ms == x->created_ms && view.active_ms == x->active_ms);
		assert_true(view.epoch == x->epoch && view.revision == x->revision);
		assert_true(view.owner == x->owner && view.ttl_ms == x->ttl_ms);
		assert_int_equal(view.principal_len, strlen(model_principals[x->principal]));
		assert_memory_equal(view.principal, model_principals[x->principal],
		                    view.principal_len);
		compare_keys(x, s, &id);
	}
	model_streams_compare(m, s);
	model_upload_compare(m, s);
}
