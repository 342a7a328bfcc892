#include "replication/table/layout.h"

#include <stdio.h>
#include <string.h>

#include "replication/store/table_changes.h"
#include "replication/table/compat.h"

/* No client can have this principal, so none can access the session. */
static const char session_principal[] = "tables";

const struct session_attrs layout_session_attrs = {.principal = (const uint8_t *)session_principal,
                                                   .principal_len = sizeof session_principal - 1};

static bool stores_expiry(const struct table *table)
{
	return compat_key_prefix(table) == NULL;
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
	const struct bytes_view row_key = text_view(key);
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
	char prefix[SESSION_KEY_MAX + 1];

	(void)layout_entry_name(table, "", prefix);
	visitor.prefix_len = strlen(prefix);
	store_foreach_prefix(store, &id, prefix, visit_entry, &visitor);
}

struct change_visitor {
	const struct table *table;
	void (*cb)(void *arg, const struct row_change *change);
	void *arg;
	char prefix[SESSION_KEY_MAX + 1]; /* empty until there is a change */
};

/* Return the size of the key and value of a row whose entry has entry_len bytes, or is absent. */
static int64_t row_size(const struct table *table, size_t key_len, int32_t entry_len)
{
	const int32_t header = stores_expiry(table) && entry_len >= 8 ? 8 : 0;

	return entry_len < 0 ? 0 : (int64_t)key_len + entry_len - header;
}

static void visit_change(void *arg, const struct table_change *change)
{
	struct change_visitor *visitor = arg;
	const struct table *table = visitor->table;
	char key[SESSION_KEY_MAX + 1];
	size_t prefix_len;
	size_t key_len;

	if (visitor->prefix[0] == '\0')
		(void)layout_entry_name(table, "", visitor->prefix);
	prefix_len = strlen(visitor->prefix);
	if (change->name_len < prefix_len || memcmp(change->name, visitor->prefix, prefix_len) != 0)
		return;
	key_len = change->name_len - prefix_len;
	memcpy(key, change->name + prefix_len, key_len);
	key[key_len] = '\0';
	visitor->cb(visitor->arg,
	            &(struct row_change){key, (change->new_len >= 0) - (change->old_len >= 0),
	                                 row_size(table, key_len, change->new_len) -
	                                     row_size(table, key_len, change->old_len)});
}

bool layout_read_changes(const struct store *store, const struct table *table, uint64_t *position,
                         void (*cb)(void *arg, const struct row_change *change), void *arg)
{
	struct change_visitor visitor = {.table = table, .cb = cb, .arg = arg};

	return table_changes_read(store, position, visit_change, &visitor);
}
