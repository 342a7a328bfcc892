#include "replication/table/layout.h"

#include <stdio.h>
#include <string.h>

#include "replication/table/compat.h"

static bool stores_expiry(const struct table *table)
{
	return table == NULL || compat_key_prefix(table) == NULL;
}

bool layout_entry_name(const struct table *table, const char *key, char ret[SESSION_KEY_MAX + 1])
{
	const char *prefix = compat_key_prefix(table);
	const int len = prefix != NULL
	                    ? snprintf(ret, SESSION_KEY_MAX + 1, "%s%s", prefix, key)
	                    : snprintf(ret, SESSION_KEY_MAX + 1, "/%s/%s", table->name, key);

	return len > 0 && len <= SESSION_KEY_MAX;
}

bool layout_encode_value(const struct table *table, const struct table_row *row, struct buf *out)
{
	if (stores_expiry(table))
		buf_u64(out, (uint64_t)row->expires_ms);
	buf_bytes(out, row->value.at, row->value.len);
	return stores_expiry(table) || row->expires_ms == 0;
}

/* An entry that is too short, which only a direct write to the session can produce, has expired. */
static struct table_row decode_entry(struct bytes_view key, const struct value_view *entry,
                                     bool has_expiry)
{
	struct cursor in = cursor_of(entry->bytes, entry->len);
	uint64_t expires_ms = 0;

	if (has_expiry && cursor_u64(&in, &expires_ms) != ST_OK)
		expires_ms = UINT64_MAX;
	return (struct table_row){key, {in.at, in.left}, entry->revision, (int64_t)expires_ms};
}

struct table_row layout_find(const struct store *store, const struct table *table, const char *key)
{
	const struct bytes_view row_key = {(const uint8_t *)key, strlen(key)};
	const struct session_id id = tables_session();
	char name[SESSION_KEY_MAX + 1];
	struct value_view entry;

	if (!layout_entry_name(table, key, name) ||
	    store_get_value_view(store, &id, (const uint8_t *)name, strlen(name), &entry) != ST_OK)
		return (struct table_row){.key = row_key};
	return decode_entry(row_key, &entry, stores_expiry(table));
}

struct row_visitor {
	size_t prefix_len; /* bytes to remove from an entry's name */
	bool has_expiry;
	table_row_cb cb;
	void *arg;
};

static void visit_entry(void *arg, struct bytes_view name, const struct value_view *entry)
{
	const struct row_visitor *visitor = arg;
	const struct bytes_view key = {name.at + visitor->prefix_len,
	                               name.len - visitor->prefix_len};
	const struct table_row row = decode_entry(key, entry, visitor->has_expiry);

	visitor->cb(visitor->arg, &row);
}

void layout_foreach(const struct store *store, const struct table *table, table_row_cb cb,
                    void *arg)
{
	const struct session_id id = tables_session();
	struct row_visitor visitor = {.has_expiry = stores_expiry(table), .cb = cb, .arg = arg};
	char prefix[SESSION_KEY_MAX + 1] = "/";

	if (table != NULL && layout_entry_name(table, "", prefix))
		visitor.prefix_len = strlen(prefix);
	store_foreach_prefix(store, &id, prefix, visit_entry, &visitor);
}
