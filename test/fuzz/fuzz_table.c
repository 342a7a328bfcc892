/* Fuzz the decoders of tables. The input is a sequence of encoded rows. It is given to a mirror,
 * and each row is also stored as a raw entry of the tables' session and read back as a table's row.
 */
#include <assert.h>
#include <stdlib.h>

#include "replication/store/command.h"
#include "replication/table/layout.h"
#include "replication/table/mirror.h"
#include "support/state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct table table = {.name = "t"};

static void on_change(struct table_mirror *mirror)
{
	assert(!mirror->lost);
	(void)table_mirror_find(mirror, "a", 1);
}

static void apply(struct store *store, struct buf *command)
{
	struct buf result;

	buf_init(&result, STORE_RESULT_MAX);
	if (buf_status(command) == ST_OK &&
	    store_apply(store, store_index(store) + 1, command->base, command->len, &result) !=
	        ST_OK)
		abort();
	buf_close(&result);
	buf_reset(command);
}

static void store_entries(struct store *store, const struct table_mirror *entries)
{
	const struct session_id id = tables_session();
	const struct command_header header = {.now_ms = 1};
	struct buf command;

	buf_init(&command, COMMAND_MAX);
	command_delete(&command, &header, &id);
	apply(store, &command);
	command_create(&command, &header, &id, &(struct session_attrs){.owner = 0});
	apply(store, &command);
	for (size_t i = 0; i < entries->n_rows; i++) {
		const struct table_row *entry = &entries->rows[i];

		command_put(&command, &header, &id,
		            &(struct command_key){.bytes = entry->key.at, .len = entry->key.len},
		            entry->value.at, entry->value.len);
		apply(store, &command);
	}
	buf_close(&command);
}

static void check_in_mirror(void *mirror, const struct table_row *row)
{
	const struct table_row *copy;
	char key[SESSION_KEY_MAX + 1] = "";

	if (memchr(row->key.at, '\0', row->key.len) != NULL)
		return;
	memcpy(key, row->key.at, row->key.len);
	copy = table_mirror_find(mirror, key, 1);
	assert(copy != NULL && copy->revision == row->revision &&
	       copy->expires_ms == row->expires_ms && copy->value.len == row->value.len &&
	       memcmp(copy->value.at, row->value.at, row->value.len) == 0);
}

static void count_row(void *count, const struct table_row *row)
{
	(void)row;
	++*(size_t *)count;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct table_mirror mirror = {.table = &table, .on_change = on_change};
	struct bytes_view encoded;
	static struct store *store; /* reused, because creating one takes long */
	size_t n_rows = 0;
	struct buf rows;

	if (store == NULL && test_store_new(&store) != ST_OK)
		abort();
	buf_init(&rows, SIZE_MAX);
	buf_u8(&rows, 0); /* an update with changes only */
	buf_bytes(&rows, data, size);
	encoded = buf_view(&rows);
	table_mirror_update(&mirror, &encoded);
	store_entries(store, &mirror);
	buf_reset(&rows);
	table_encode_update(store, &table, &(uint64_t){0}, &rows);
	encoded = buf_view(&rows);
	table_mirror_update(&mirror, &encoded);
	layout_foreach(store, &table, count_row, &n_rows);
	assert(mirror.n_rows == n_rows);
	table_foreach(store, &table, 1, check_in_mirror, &mirror);
	table_mirror_close(&mirror);
	buf_close(&rows);
	return 0;
}
