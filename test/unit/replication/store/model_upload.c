/* Reference model of blob uploads in progress. */
#include <string.h>

#include "model.h"
#include "testing.h"

enum { MAX_PARTS = 2 }; /* parts in the largest modeled blob */

static struct session_id make_upload_id(unsigned slot)
{
	return model_id(MODEL_SESSIONS + slot);
}

void model_assert_value(const struct model_value *want, const uint8_t *bytes, size_t len)
{
	const size_t stored = len < MODEL_VALUE_BYTES ? len : MODEL_VALUE_BYTES;

	assert_int_equal(len, want->len);
	if (len > 0)
		assert_memory_equal(bytes, want->bytes, stored);
	if (len > stored)
		assert_memory_equal(bytes, bytes + 1, len - 1);
}

static unsigned count_parts(const struct model_upload *u)
{
	return u->data.len > UPLOAD_PART_BYTES ? 2 : 1;
}

static bool is_complete(const struct model_upload *u)
{
	return u->parts == (1U << count_parts(u)) - 1;
}

static const uint8_t *expand_value(const struct model_value *t)
{
	static uint8_t bytes[MAX_PARTS * UPLOAD_PART_BYTES];

	memset(bytes, t->bytes[0], t->len);
	return bytes;
}

static unsigned count_missing_parts(const struct model_upload *u)
{
	unsigned n = count_parts(u);

	for (unsigned i = 0; i < MAX_PARTS; i++)
		n -= u->parts >> i & 1;
	return n;
}

static void step_part(struct model *m, struct buf *b, unsigned slot, struct store_reply *ret)
{
	static const size_t lens[] = {MODEL_VALUE_BYTES, INLINE_VALUE_MAX, INLINE_VALUE_MAX + 1,
	                              MAX_PARTS * UPLOAD_PART_BYTES};
	struct model_upload *u = &m->uploads[slot];
	const struct command_header h = model_next_header(m);
	const struct session_id id = make_upload_id(slot);
	struct model_upload updated = *u;
	struct command_fields f;
	unsigned part;

	if (!u->exists) {
		updated = (struct model_upload){.exists = true};
		updated.data.len = lens[model_random(m, sizeof lens / sizeof lens[0])];
		memset(updated.data.bytes, (int)model_random(m, 256), MODEL_VALUE_BYTES);
	}
	part = (unsigned)model_random(m, count_parts(&updated));
	f = (struct command_fields){.numbers = {updated.data.len, part}};
	f.strings[0].at = expand_value(&updated.data);
	f.strings[0].len = part + 1 < count_parts(&updated)
	                       ? UPLOAD_PART_BYTES
	                       : updated.data.len - part * UPLOAD_PART_BYTES;
	if (model_random(m, 10) == 0) {
		f.strings[0].len--;
		ret->result = RESULT_UPLOAD_PART;
	}
	command_fields(b, &h, COMMAND_UPLOAD, &id, &f);
	if (ret->result != RESULT_OK)
		return;
	updated.parts |= 1U << part;
	updated.active_ms = h.now_ms > updated.active_ms ? h.now_ms : updated.active_ms;
	updated.revision = ret->revision = m->index;
	ret->detail = count_missing_parts(&updated);
	*u = updated;
}

static void step_delete(struct model *m, struct buf *b, unsigned slot, struct store_reply *ret)
{
	const struct command_header h = model_next_header(m);
	const struct session_id id = make_upload_id(slot);
	const struct command_fields f = {.numbers = {0}};

	command_fields(b, &h, COMMAND_UPLOAD_DELETE, &id, &f);
	if (m->uploads[slot].exists)
		ret->revision = m->index;
	else
		ret->result = RESULT_NO_UPLOAD;
	m->uploads[slot].exists = false;
}

static void step_expire(struct model *m, struct buf *b, unsigned slot, struct store_reply *ret)
{
	const struct command_header h = model_next_header(m);
	struct model_upload *u = &m->uploads[slot];
	const struct expiry seen = {make_upload_id(slot), u->active_ms, u->revision};

	command_expire(b, &h, &seen, 1);
	ret->revision = m->index;
	if (!u->exists || u->active_ms + UPLOAD_IDLE_MS > h.now_ms)
		return;
	u->exists = false;
	ret->detail = 1;
}

void model_upload_step(struct model *m, struct buf *b, struct store_reply *ret)
{
	const unsigned slot = (unsigned)model_random(m, MODEL_UPLOADS);
	const unsigned roll = (unsigned)model_random(m, 20);

	if (roll == 0)
		step_delete(m, b, slot, ret);
	else if (roll == 1)
		step_expire(m, b, slot, ret);
	else
		step_part(m, b, slot, ret);
}

bool model_maybe_use_upload(struct model *m, struct command_header *h, struct model_value *value,
                            struct store_reply *ret)
{
	static struct session_id id; /* static: must stay valid until the command is encoded */
	const unsigned slot = (unsigned)model_random(m, MODEL_UPLOADS);
	struct model_upload *u = &m->uploads[slot];

	if (model_random(m, 6) != 0)
		return true;
	id = make_upload_id(slot);
	h->upload_id = id.bytes;
	h->upload_checksum = command_value_checksum(expand_value(&u->data), u->data.len);
	if (!u->exists)
		ret->result = RESULT_NO_UPLOAD;
	else if (!is_complete(u))
		*ret = (struct store_reply){.result = RESULT_UPLOAD_INCOMPLETE,
		                            .detail = count_missing_parts(u)};
	*value = u->data;
	u->exists = false;
	return ret->result == RESULT_OK;
}

void model_upload_compare(const struct model *m, const struct store *s)
{
	struct store_usage usage;
	size_t bytes = 0;
	size_t n = 0;

	for (unsigned i = 0; i < MODEL_UPLOADS; i++) {
		n += m->uploads[i].exists;
		bytes += m->uploads[i].exists ? UPLOAD_OVERHEAD + m->uploads[i].data.len : 0;
	}
	store_usage(s, &usage);
	assert_int_equal(usage.uploads, n);
	assert_int_equal(usage.upload_bytes, bytes);
}
