/* Reference model of blob uploads in progress. */
#include <string.h>

#include "model.h"
#include "testing.h"

enum { PARTS = 2 }; /* parts in the largest modeled blob */

static struct session_id id_of(unsigned at)
{
	return model_id(MODEL_SESSIONS + at);
}

void model_assert_text(const struct model_text *want, const uint8_t *bytes, size_t len)
{
	const size_t here = len < MODEL_TEXT ? len : MODEL_TEXT;

	assert_int_equal(len, want->len);
	if (len > 0)
		assert_memory_equal(bytes, want->bytes, here);
	if (len > here)
		assert_memory_equal(bytes, bytes + 1, len - 1);
}

static unsigned parts_of(const struct model_upload *u)
{
	return u->text.len > UPLOAD_PART_BYTES ? 2 : 1;
}

static bool complete(const struct model_upload *u)
{
	return u->parts == (1U << parts_of(u)) - 1;
}

static const uint8_t *bytes_of(const struct model_text *t)
{
	static uint8_t bytes[PARTS * UPLOAD_PART_BYTES];

	memset(bytes, t->bytes[0], t->len);
	return bytes;
}

static unsigned missing(const struct model_upload *u)
{
	unsigned n = parts_of(u);

	for (unsigned i = 0; i < PARTS; i++)
		n -= u->parts >> i & 1;
	return n;
}

static void step_part(struct model *m, struct buf *b, unsigned at, struct store_answer *ret)
{
	static const size_t lens[] = {MODEL_TEXT, TEXT_BYTES_MAX, TEXT_BYTES_MAX + 1,
	                              PARTS * UPLOAD_PART_BYTES};
	struct model_upload *u = &m->uploads[at];
	const struct command_head h = model_head(m);
	const struct session_id id = id_of(at);
	struct model_upload now = *u;
	struct command_fields f;
	unsigned part;

	if (!u->there) {
		now = (struct model_upload){.there = true};
		now.text.len = lens[model_pick(m, sizeof lens / sizeof lens[0])];
		memset(now.text.bytes, (int)model_pick(m, 256), MODEL_TEXT);
	}
	part = (unsigned)model_pick(m, parts_of(&now));
	f = (struct command_fields){.numbers = {now.text.len, part}};
	f.texts[0].at = bytes_of(&now.text);
	f.texts[0].len =
	    part + 1 < parts_of(&now) ? UPLOAD_PART_BYTES : now.text.len - part * UPLOAD_PART_BYTES;
	if (model_pick(m, 10) == 0) {
		f.texts[0].len--;
		ret->result = RESULT_UPLOAD_PART;
	}
	command_fields(b, &h, COMMAND_UPLOAD, &id, &f);
	if (ret->result != RESULT_OK)
		return;
	now.parts |= 1U << part;
	now.active_ms = h.now_ms > now.active_ms ? h.now_ms : now.active_ms;
	now.revision = ret->revision = m->index;
	ret->detail = missing(&now);
	*u = now;
}

static void step_delete(struct model *m, struct buf *b, unsigned at, struct store_answer *ret)
{
	const struct command_head h = model_head(m);
	const struct session_id id = id_of(at);
	const struct command_fields f = {.numbers = {0}};

	command_fields(b, &h, COMMAND_UPLOAD_DELETE, &id, &f);
	if (m->uploads[at].there)
		ret->revision = m->index;
	else
		ret->result = RESULT_NO_UPLOAD;
	m->uploads[at].there = false;
}

static void step_expire(struct model *m, struct buf *b, unsigned at, struct store_answer *ret)
{
	const struct command_head h = model_head(m);
	struct model_upload *u = &m->uploads[at];
	const struct expiry seen = {id_of(at), u->active_ms, u->revision};

	command_expire(b, &h, &seen, 1);
	ret->revision = m->index;
	if (!u->there || u->active_ms + UPLOAD_IDLE_MS > h.now_ms)
		return;
	u->there = false;
	ret->detail = 1;
}

void model_upload_step(struct model *m, struct buf *b, struct store_answer *ret)
{
	const unsigned at = (unsigned)model_pick(m, MODEL_UPLOADS);
	const unsigned roll = (unsigned)model_pick(m, 20);

	if (roll == 0)
		step_delete(m, b, at, ret);
	else if (roll == 1)
		step_expire(m, b, at, ret);
	else
		step_part(m, b, at, ret);
}

bool model_upload_take(struct model *m, struct command_head *h, struct model_text *text,
                       struct store_answer *ret)
{
	static struct session_id id; /* static: must stay valid until the command is encoded */
	const unsigned at = (unsigned)model_pick(m, MODEL_UPLOADS);
	struct model_upload *u = &m->uploads[at];

	if (model_pick(m, 6) != 0)
		return true;
	id = id_of(at);
	h->upload = id.bytes;
	h->upload_sum = command_text_sum(bytes_of(&u->text), u->text.len);
	if (!u->there)
		ret->result = RESULT_NO_UPLOAD;
	else if (!complete(u))
		*ret = (struct store_answer){.result = RESULT_UPLOAD_PARTS, .detail = missing(u)};
	*text = u->text;
	u->there = false;
	return ret->result == RESULT_OK;
}

void model_upload_compare(const struct model *m, const struct store *s)
{
	struct store_usage usage;
	size_t bytes = 0;
	size_t n = 0;

	for (unsigned i = 0; i < MODEL_UPLOADS; i++) {
		n += m->uploads[i].there;
		bytes += m->uploads[i].there ? UPLOAD_OVERHEAD + m->uploads[i].text.len : 0;
	}
	store_usage(s, &usage);
	assert_int_equal(usage.uploads, n);
	assert_int_equal(usage.upload_bytes, bytes);
}
