#include "replication/table/table.h"

#include "replication/table/layout.h"

struct live_filter {
	int64_t now_ms;
	table_row_cb cb;
	void *arg;
};

static void visit_if_live(void *arg, const struct table_row *row)
{
	const struct live_filter *filter = arg;

	if (table_row_is_live(row, filter->now_ms))
		filter->cb(filter->arg, row);
}

void table_foreach(const struct store *store, const struct table *table, int64_t now_ms,
                   table_row_cb cb, void *arg)
{
	layout_foreach(store, table, visit_if_live, &(struct live_filter){now_ms, cb, arg});
}

void table_row_encode(struct buf *out, const struct table_row *row)
{
	buf_u64(out, row->revision);
	buf_u64(out, (uint64_t)row->expires_ms);
	buf_u32(out, (uint32_t)row->key.len);
	buf_u32(out, (uint32_t)row->value.len);
	buf_bytes(out, row->key.at, row->key.len);
	buf_bytes(out, row->value.at, row->value.len);
}

bool table_row_decode(struct cursor *in, struct table_row *ret)
{
	struct table_row row;
	uint64_t expires_ms;
	uint32_t key_len;
	uint32_t value_len;

	if (cursor_u64(in, &row.revision) != ST_OK || cursor_u64(in, &expires_ms) != ST_OK ||
	    cursor_u32(in, &key_len) != ST_OK || cursor_u32(in, &value_len) != ST_OK ||
	    cursor_bytes(in, key_len, &row.key.at) != ST_OK ||
	    cursor_bytes(in, value_len, &row.value.at) != ST_OK)
		return false;
	row.expires_ms = (int64_t)expires_ms;
	row.key.len = key_len;
	row.value.len = value_len;
	*ret = row;
	return true;
}
