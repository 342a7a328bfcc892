/* Multipart uploads of values that are too large for one command. */
#include <string.h>

#include "replication/store/blob.h"
#include "replication/store/commands.h"
#include "replication/store/upload.h"

size_t command_value_max(const struct store *s, const struct command *cmd)
{
	return cmd->head.upload_id != NULL ? s->limits.value_bytes : INLINE_VALUE_MAX;
}

static struct upload *find_upload(const struct store *s, const struct session_id *id)
{
	struct object *o = store_find_object(s, id);

	return o != NULL && o->kind == OBJECT_UPLOAD ? upload_from_object(o) : NULL;
}

/* --- Uploading parts ------------------------------------------------------------------------- */

static bool part_is_valid(uint64_t len, uint64_t part, size_t part_len)
{
	return part < blob_part_count(len) && part_len == blob_part_len(len, (size_t)part);
}

/* Return the limit that a new upload would exceed, or RESULT_OK. Its full length counts from the
 * first part on. */
static enum store_result check_upload_limits(const struct store *s, uint64_t len)
{
	if (len > s->limits.value_bytes)
		return RESULT_VALUE_LIMIT;
	if (s->n[OBJECT_UPLOAD] >= OBJECTS_MAX)
		return RESULT_OBJECTS_LIMIT;
	if (!store_has_room(s, UPLOAD_OVERHEAD + len, false))
		return RESULT_STORE_LIMIT;
	return RESULT_OK;
}

static enum status create_upload(struct store *s, const struct command *cmd, struct upload **ret)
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
static enum store_result validate_part(const struct store *s, const struct command *cmd,
                                       const struct upload *u)
{
	const uint64_t len = cmd->fields.numbers[0];
	enum store_result result = RESULT_OK;
	struct upload_view v;

	if (u == NULL && store_find_object(s, &cmd->id) != NULL)
		return RESULT_EXISTS;
	if (u != NULL)
		upload_view(u, &v);
	else
		result = check_upload_limits(s, len);
	if (result != RESULT_OK)
		return result;
	return (u == NULL || v.len == len) &&
	               part_is_valid(len, cmd->fields.numbers[1], cmd->fields.strings[0].len)
	           ? RESULT_OK
	           : RESULT_UPLOAD_PART;
}

enum status execute_upload(struct store *s, const struct command *cmd, struct store_reply *reply)
{
	const struct command_fields *f = &cmd->fields;
	struct upload *u = find_upload(s, &cmd->id);
	struct upload_view v;
	enum status st = ST_OK;

	reply->result = validate_part(s, cmd, u);
	if (reply->result != RESULT_OK)
		return ST_OK;
	if (u == NULL)
		st = create_upload(s, cmd, &u);
	if (st != ST_OK)
		return st;
	store_begin_change(s, upload_object(u));
	upload_write_part(u, (size_t)f->numbers[1], f->strings[0].at, cmd->head.now_ms, s->index);
	store_end_change(s, upload_object(u));
	upload_view(u, &v);
	reply->revision = s->index;
	reply->detail = v.missing_parts;
	return ST_OK;
}

enum status execute_upload_delete(struct store *s, const struct command *cmd,
                                  struct store_reply *reply)
{
	struct upload *u = find_upload(s, &cmd->id);

	if (u == NULL) {
		reply->result = RESULT_NO_UPLOAD;
		return ST_OK;
	}
	store_drop(s, upload_object(u));
	reply->revision = s->index;
	return ST_OK;
}

/* --- Consuming an upload --------------------------------------------------------------------- */

struct store_reply upload_consume(struct store *s, struct command *cmd)
{
	struct store_reply reply = {.result = RESULT_OK, .id = cmd->id};
	struct bytes_view *value = command_blob_field(cmd);
	struct session_id id;
	struct upload_view v;
	struct upload *u;

	if (cmd->head.upload_id == NULL)
		return reply;
	*value = (struct bytes_view){NULL, 0};
	memcpy(id.bytes, cmd->head.upload_id, sizeof id.bytes);
	u = find_upload(s, &id);
	if (u == NULL) {
		reply.result = RESULT_NO_UPLOAD;
		return reply;
	}
	upload_view(u, &v);
	reply.detail = v.missing_parts;
	if (v.missing_parts > 0 || upload_hash_sum(u) != cmd->head.upload_checksum) {
		reply.result = RESULT_UPLOAD_INCOMPLETE;
	} else {
		*value = upload_data(u);
		blob_ref(value->at);
	}
	/* Stop counting the upload's bytes: the command now owns them and may store them
	 * elsewhere. */
	store_drop(s, upload_object(u));
	return reply;
}

void upload_release(struct command *cmd)
{
	if (cmd->head.upload_id != NULL)
		blob_unref(command_blob_field(cmd)->at);
}
