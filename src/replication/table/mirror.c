#include "replication/table/mirror.h"

#include <stdlib.h>
#include <string.h>

#include "replication/store/table_changes.h"
#include "replication/table/layout.h"

/* An update is one of these bytes, followed by rows. A deleted row has revision 0. */
enum { UPDATE_CHANGES, UPDATE_ALL_ROWS };

/* --- The copy -------------------------------------------------------------------------------- */

static int compare_keys(struct bytes_view a, struct bytes_view b)
{
	const int order = memcmp(a.at, b.at, a.len < b.len ? a.len : b.len);

	return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

/* Store the index of the first row whose key is not below key, and return whether it is equal. */
static bool search_rows(const struct table_mirror *mirror, struct bytes_view key, size_t *ret)
{
	size_t low = 0;

	for (size_t high = mirror->n_rows; low < high;) {
		const size_t middle = low + (high - low) / 2;

		if (compare_keys(mirror->rows[middle].key, key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	*ret = low;
	return low < mirror->n_rows && compare_keys(mirror->rows[low].key, key) == 0;
}

const struct table_row *table_mirror_find(const struct table_mirror *mirror, const char *key,
                                          int64_t now_ms)
{
	size_t at;

	return search_rows(mirror, text_view(key), &at) &&
	               table_row_is_live(&mirror->rows[at], now_ms)
	           ? &mirror->rows[at]
	           : NULL;
}

size_t table_mirror_range(const struct table_mirror *mirror, const char *prefix, size_t *ret_first)
{
	const size_t len = strlen(prefix);
	size_t end;

	(void)search_rows(mirror, (struct bytes_view){(const uint8_t *)prefix, len}, ret_first);
	for (end = *ret_first; end < mirror->n_rows; end++) {
		if (mirror->rows[end].key.len < len ||
		    memcmp(mirror->rows[end].key.at, prefix, len) != 0)
			break;
	}
	return end - *ret_first;
}

void *table_mirror_decoded(struct table_mirror *mirror, const struct table_row *row)
{
	void **decoded;

	if (row == NULL)
		return NULL;
	decoded = &mirror->decoded[row - mirror->rows];
	if (*decoded == NULL)
		*decoded = mirror->decode(row);
	return *decoded;
}

/* One allocation holds a row's key and value. */
static void free_row(struct table_mirror *mirror, size_t at)
{
	if (mirror->decoded[at] != NULL)
		mirror->free_decoded(mirror->decoded[at]);
	free((void *)(uintptr_t)mirror->rows[at].key.at); /* NOLINT(performance-no-int-to-ptr) */
}

void table_mirror_close(struct table_mirror *mirror)
{
	while (mirror->n_rows > 0)
		free_row(mirror, --mirror->n_rows);
	free(mirror->rows);
	free(mirror->decoded);
	mirror->rows = NULL;
	mirror->decoded = NULL;
	mirror->capacity = 0;
}

static bool report_row(struct table_mirror *mirror, const struct table_row *old,
                       const struct table_row *row)
{
	return mirror->on_row == NULL || mirror->on_row(mirror, old, row);
}

static void delete_all_rows(struct table_mirror *mirror)
{
	for (size_t i = 0; i < mirror->n_rows; i++)
		(void)report_row(mirror, &mirror->rows[i], NULL);
	table_mirror_close(mirror);
}

static bool reserve_row(struct table_mirror *mirror)
{
	const size_t capacity = 2 * mirror->capacity + 16;
	void *grown;

	if (mirror->n_rows < mirror->capacity)
		return true;
	grown = realloc(mirror->rows, capacity * sizeof mirror->rows[0]);
	if (grown == NULL)
		return false;
	mirror->rows = grown;
	grown = realloc(mirror->decoded, capacity * sizeof mirror->decoded[0]);
	if (grown == NULL)
		return false;
	mirror->decoded = grown;
	mirror->capacity = capacity;
	return true;
}

/* Open or close a gap by moving the rows from an index on. */
static void move_rows(struct table_mirror *mirror, size_t from, size_t to)
{
	const size_t n = mirror->n_rows - from;

	memmove(&mirror->rows[to], &mirror->rows[from], n * sizeof mirror->rows[0]);
	memmove(&mirror->decoded[to], &mirror->decoded[from], n * sizeof mirror->decoded[0]);
	mirror->n_rows = to + n;
}

static bool apply_row(struct table_mirror *mirror, const struct table_row *row)
{
	size_t at;
	const bool exists = search_rows(mirror, row->key, &at);
	const uint64_t known_revision = exists ? mirror->rows[at].revision : 0;
	uint8_t *copy;

	if (row->revision == known_revision)
		return true;
	if (row->revision == 0) {
		(void)report_row(mirror, &mirror->rows[at], NULL);
		free_row(mirror, at);
		move_rows(mirror, at + 1, at);
		return true;
	}
	copy = reserve_row(mirror) ? malloc(row->key.len + row->value.len + 1) : NULL;
	if (copy == NULL || !report_row(mirror, exists ? &mirror->rows[at] : NULL, row)) {
		free(copy);
		return false;
	}
	if (exists)
		free_row(mirror, at);
	else
		move_rows(mirror, at, at + 1);
	mirror->rows[at] = *row;
	mirror->rows[at].key.at = memcpy(copy, row->key.at, row->key.len);
	mirror->rows[at].value.at = memcpy(copy + row->key.len, row->value.at, row->value.len);
	mirror->decoded[at] = NULL;
	return true;
}

void table_mirror_update(struct table_mirror *mirror, const struct bytes_view *update)
{
	struct cursor in = update == NULL ? cursor_of(NULL, 0) : cursor_of(update->at, update->len);
	struct table_row row;
	uint8_t kind;

	if (cursor_u8(&in, &kind) != ST_OK) {
		mirror->lost = true;
	} else if (kind == UPDATE_ALL_ROWS) {
		delete_all_rows(mirror);
		mirror->lost = false;
	}
	while (!mirror->lost && table_row_decode(&in, &row))
		mirror->lost = !apply_row(mirror, &row);
	if (mirror->lost)
		delete_all_rows(mirror);
	if (mirror->on_change != NULL)
		mirror->on_change(mirror);
}

/* --- The original ---------------------------------------------------------------------------- */

uint64_t tables_position(const struct store *store)
{
	uint64_t position = 0;

	(void)table_changes_read(store, &position, NULL, NULL);
	return position;
}

struct update_encoder {
	const struct store *store;
	const struct table *table;
	struct buf *out;
	bool has_changes;
};

static void encode_change(void *arg, const struct row_change *change)
{
	struct update_encoder *encoder = arg;
	const struct table_row row = layout_find(encoder->store, encoder->table, change->key);

	if (!encoder->has_changes)
		buf_u8(encoder->out, UPDATE_CHANGES);
	encoder->has_changes = true;
	table_row_encode(encoder->out, &row);
}

static void encode_row(void *out, const struct table_row *row)
{
	table_row_encode(out, row);
}

void table_encode_update(const struct store *store, const struct table *table, uint64_t *position,
                         struct buf *out)
{
	struct update_encoder encoder = {store, table, out, false};

	if (layout_read_changes(store, table, position, encode_change, &encoder))
		return;
	buf_u8(out, UPDATE_ALL_ROWS);
	layout_foreach(store, table, encode_row, out);
}
