/* Multipart uploads of values that are too large for one command. */
#include <string.h>

#include "store/blob.h"
#include "store/commands.h"
#include "store/upload.h"

size_t command_text_max(const struct store *s, const struct command *cmd)
{
	return cmd->head.upload != NULL ? s->limits.value_bytes : TEXT_BYTES_MAX;
}

static struct upload *find(const struct store *s, const struct session_id *id)
{
	struct object *o = store_object(s, id);

	return o != NULL && o->kind == OBJECT_UPLOAD ? upload_of(o) : NULL;
}

/* --- Uploading parts ------------------------------------------------------------------------- */

static bool part_fits(uint64_t len, uint64_t part, size_t part_len)
{
	return part < large_parts(len) && part_len == large_part_len(len, (size_t)part);
}

/* Return the limit that a new upload would exceed, or RESULT_OK. Its full length counts from the
 * first part on. */
static enum store_result upload_limit(const struct store *s, uint64_t len)
{
	if (len > s->limits.value_bytes)
		return RESULT_VALUE_LIMIT;
	if (s->n[OBJECT_UPLOAD] >= OBJECTS_MAX)
		return RESULT_OBJECTS_LIMIT;
	if (s->bytes + UPLOAD_OVERHEAD + len > s->limits.bytes)
		return RESULT_STORE_LIMIT;
	return RESULT_OK;
}

static enum status begin(struct store *s, const struct command *cmd, struct upload **ret)
{
	struct upload *u;
	enum status st = upload_new(&cmd->id, (size_t)cmd->fields.numbers[0], &u);

	if (st != ST_OK)
		return st;
	st = store_add(s, upload_object(u));
	if (st != ST_OK)
		object_free(upload_object(u));
	else
		*ret = u;
	return st;
}

/* Return the reason to reject this part, or RESULT_OK. u is NULL for a new upload. */
static enum store_result part_limit(const struct store *s, const struct command *cmd,
                                    const struct upload *u)
{
	const uint64_t len = cmd->fields.numbers[0];
	enum store_result result = RESULT_OK;
	struct upload_view v;

	if (u == NULL && store_object(s, &cmd->id) != NULL)
		return RESULT_EXISTS;
	if (u != NULL)
		upload_view(u, &v);
	else
		result = upload_limit(s, len);
	if (result != RESULT_OK)
		return result;
	return (u == NULL || v.len == len) &&
	               part_fits(len, cmd->fields.numbers[1], cmd->fields.texts[0].len)
	           ? RESULT_OK
	           : RESULT_UPLOAD_PART;
}

enum status do_upload(struct store *s, const struct command *cmd, struct store_answer *answer)
{
	const struct command_fields *f = &cmd->fields;
	struct upload *u = find(s, &cmd->id);
	struct upload_view v;
	enum status st = ST_OK;

	answer->result = part_limit(s, cmd, u);
	if (answer->result != RESULT_OK)
		return ST_OK;
	if (u == NULL)
		st = begin(s, cmd, &u);
	if (st != ST_OK)
		return st;
	store_change(s, upload_object(u));
	upload_write(u, (size_t)f->numbers[1], f->texts[0].at, cmd->head.now_ms, s->index);
	store_changed(s, upload_object(u));
	upload_view(u, &v);
	answer->revision = s->index;
	answer->detail = v.missing;
	return ST_OK;
}

enum status do_upload_delete(struct store *s, const struct command *cmd,
                             struct store_answer *answer)
{
	struct upload *u = find(s, &cmd->id);

	if (u == NULL) {
		answer->result = RESULT_NO_UPLOAD;
		return ST_OK;
	}
	store_drop(s, upload_object(u));
	answer->revision = s->index;
	return ST_OK;
}

/* --- Consuming an upload --------------------------------------------------------------------- */

struct store_answer upload_take(struct store *s, struct command *cmd)
{
	struct store_answer answer = {.result = RESULT_OK, .id = cmd->id};
	struct bytes_view *text = command_large_text(cmd);
	struct session_id id;
	struct upload_view v;
	struct upload *u;

	if (cmd->head.upload == NULL)
		return answer;
	*text = (struct bytes_view){NULL, 0};
	memcpy(id.bytes, cmd->head.upload, sizeof id.bytes);
	u = find(s, &id);
	if (u == NULL) {
		answer.result = RESULT_NO_UPLOAD;
		return answer;
	}
	upload_view(u, &v);
	answer.detail = v.missing;
	if (v.missing > 0 || upload_sum(u) != cmd->head.upload_sum) {
		answer.result = RESULT_UPLOAD_PARTS;
	} else {
		*text = upload_text(u);
		large_hold(text->at);
	}
	/* Stop counting the upload's bytes: the command now owns them and may store them
	 * elsewhere. */
	store_drop(s, upload_object(u));
	return answer;
}

void upload_release(struct command *cmd)
{
	if (cmd->head.upload != NULL)
		large_release(command_large_text(cmd)->at);
}
