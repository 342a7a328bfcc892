#include "replication/table/discard.h"

#include <string.h>

#include "replication/store/command.h"
#include "replication/table/layout.h"

static void append_key(void *keys, const struct table_row *row)
{
	buf_bytes(keys, row->key.at, row->key.len);
	buf_u8(keys, '\0');
}

static struct command_header header_at_store_time(const struct store *store)
{
	const int64_t now_ms = store_time_ms(store);

	return (struct command_header){.now_ms = now_ms, .wall_ms = store_wall_ms(store, now_ms)};
}

static enum status apply(struct store *store, uint64_t index, const struct buf *command)
{
	AUTO_BUF result = buf_with_limit(STORE_RESULT_MAX);
	struct store_reply reply;
	enum status st = buf_status(command);

	if (st == ST_OK)
		st = store_apply(store, index, command->base, command->len, &result);
	if (st == ST_OK)
		st = store_result_decode(result.base, result.len, &reply);
	return st == ST_OK ? store_result_status(reply.result) : st;
}

/* Write the row's entry, or delete it if entry is NULL. */
static enum status change_row(struct store *store, const struct table *table, uint64_t index,
                              const char *key, const struct buf *entry)
{
	const struct command_header header = header_at_store_time(store);
	const struct session_id id = tables_session();
	char name[SESSION_KEY_MAX + 1];
	struct command_key entry_key = {.bytes = (const uint8_t *)name};
	AUTO_BUF command = buf_with_limit(COMMAND_MAX);

	if (!layout_entry_name(table, key, name))
		return ST_INVALID;
	entry_key.len = strlen(name);
	if (entry == NULL)
		command_unset(&command, &header, &id, &entry_key);
	else
		command_put(&command, &header, &id, &entry_key, entry->base, entry->len);
	return apply(store, index, &command);
}

static enum status write_row(struct store *store, const struct table *table, uint64_t index,
                             const char *key, const struct table_row *row)
{
	AUTO_BUF entry = buf_with_limit(COMMAND_MAX);

	if (!layout_encode_value(table, row, &entry))
		return ST_INVALID;
	if (buf_status(&entry) != ST_OK)
		return buf_status(&entry);
	return change_row(store, table, index, key, &entry);
}

static enum status rewrite_row(struct store *store, const struct table *table, uint64_t index,
                               const char *key, table_rewrite_cb rewrite)
{
	struct table_row row = layout_find(store, table, key);
	AUTO_BUF value = buf_with_limit(COMMAND_MAX);
	const enum status st = rewrite(row.value, &value);

	if (st != ST_OK)
		return st == ST_EXISTS ? ST_OK : st;
	row.value = buf_view(&value);
	return write_row(store, table, index, key, &row);
}

/* Deletes the rows if rewrite is NULL. */
static enum status change_rows(struct store *store, const struct table *table, uint64_t index,
                               table_rewrite_cb rewrite, size_t *ret_rows)
{
	AUTO_BUF keys = buf_with_limit(SIZE_MAX);
	size_t n_rows = 0;
	enum status st;

	layout_foreach(store, table, append_key, &keys);
	st = buf_status(&keys);
	for (size_t at = 0; st == ST_OK && at < keys.len; n_rows++) {
		const char *key = (const char *)keys.base + at;

		if (rewrite == NULL)
			st = change_row(store, table, index, key, NULL);
		else
			st = rewrite_row(store, table, index, key, rewrite);
		at += strlen(key) + 1;
	}
	if (st == ST_OK)
		*ret_rows = n_rows;
	return st;
}

enum status table_discard(struct store *store, const struct table *table, uint64_t index,
                          size_t *ret_rows)
{
	return change_rows(store, table, index, NULL, ret_rows);
}

enum status table_rewrite(struct store *store, const struct table *table, uint64_t index,
                          table_rewrite_cb rewrite, size_t *ret_rows)
{
	return change_rows(store, table, index, rewrite, ret_rows);
}

static enum status ensure_session(struct store *store, uint64_t index)
{
	const struct command_header header = header_at_store_time(store);
	const struct session_id id = tables_session();
	AUTO_BUF command = buf_with_limit(COMMAND_MAX);
	struct session_view session;

	if (store_get_session(store, &id, &session) == ST_OK)
		return ST_OK;
	command_create(&command, &header, &id, &layout_session_attrs);
	return apply(store, index, &command);
}

enum status table_insert(struct store *store, const struct table *table, uint64_t index,
                         const char *key, struct bytes_view value)
{
	const enum status st = ensure_session(store, index);

	if (st != ST_OK)
		return st;
	return write_row(store, table, index, key, &(struct table_row){.value = value});
}
