#include "replication/table/mirror.h"

#include <stdlib.h>
#include <string.h>

#include "replication/table/layout.h"

/* --- The copy -------------------------------------------------------------------------------- */

static int compare_key(const void *wanted, const void *row)
{
	const struct bytes_view *a = wanted;
	const struct bytes_view *b = &((const struct table_row *)row)->key;
	const int order = memcmp(a->at, b->at, a->len < b->len ? a->len : b->len);

	return order != 0 ? order : (a->len > b->len) - (a->len < b->len);
}

const struct table_row *table_mirror_find(const struct table_mirror *mirror, const char *key,
                                          int64_t now_ms)
{
	const struct bytes_view wanted = {(const uint8_t *)key, strlen(key)};
	const struct table_row *row;

	if (mirror->n_rows == 0)
		return NULL;
	row = bsearch(&wanted, mirror->rows, mirror->n_rows, sizeof *row, compare_key);
	return row != NULL && table_row_is_live(row, now_ms) ? row : NULL;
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

void table_mirror_close(struct table_mirror *mirror)
{
	for (size_t i = 0; i < mirror->n_rows; i++) {
		if (mirror->decoded[i] != NULL)
			mirror->free_decoded(mirror->decoded[i]);
	}
	free(mirror->rows);
	mirror->rows = NULL;
	mirror->decoded = NULL;
	mirror->n_rows = 0;
}

/* One allocation holds the rows, the decoded pointers and the encoded bytes. */
static bool copy_rows(struct table_mirror *mirror, struct bytes_view encoded)
{
	struct cursor in = cursor_of(encoded.at, encoded.len);
	struct table_row row;
	size_t n = 0;

	while (table_row_decode(&in, &row))
		n++;
	if (n == 0)
		return true;
	mirror->rows = calloc(1, n * (sizeof row + sizeof(void *)) + encoded.len);
	if (mirror->rows == NULL)
		return false;
	mirror->decoded = (void **)&mirror->rows[n];
	in = cursor_of(memcpy(&mirror->decoded[n], encoded.at, encoded.len), encoded.len);
	while (table_row_decode(&in, &row))
		mirror->rows[mirror->n_rows++] = row;
	return true;
}

void table_mirror_update(struct table_mirror *mirror, const struct bytes_view *encoded)
{
	table_mirror_close(mirror);
	mirror->lost = encoded == NULL || !copy_rows(mirror, *encoded);
	mirror->on_change(mirror);
}

/* --- The original ---------------------------------------------------------------------------- */

uint64_t tables_revision(const struct store *store)
{
	const struct session_id id = tables_session();
	struct session_view session;

	return store_get_session(store, &id, &session) == ST_OK ? session.revision : 0;
}

static void add_to_version(void *arg, const struct table_row *row)
{
	struct table_version *version = arg;

	version->rows++;
	if (row->revision > version->revision)
		version->revision = row->revision;
}

struct table_version table_version(const struct store *store, const struct table *table)
{
	struct table_version version = {0, 0};

	layout_foreach(store, table, add_to_version, &version);
	return version;
}

static void encode_row(void *out, const struct table_row *row)
{
	table_row_encode(out, row);
}

void table_encode(const struct store *store, const struct table *table, struct buf *out)
{
	layout_foreach(store, table, encode_row, out);
}
