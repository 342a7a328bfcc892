#include "replication/store/table_changes.h"

#include <stdlib.h>
#include <string.h>

#include "replication/store/internal.h"

bool table_changes_read(const struct store *s, uint64_t *position, table_change_cb cb, void *arg)
{
	const bool is_complete = s->table_position - *position <= TABLE_CHANGES_MAX;

	for (uint64_t at = *position; is_complete && at < s->table_position; at++)
		cb(arg, &s->table_changes[at % TABLE_CHANGES_MAX]);
	*position = s->table_position;
	return is_complete;
}

void table_changes_add(struct store *s, const struct session_id *id, struct bytes_view key,
                       int32_t old_len, int32_t new_len)
{
	struct table_change *change;

	if (!is_tables_session(id))
		return;
	if (s->table_changes == NULL)
		s->table_changes = malloc(TABLE_CHANGES_MAX * sizeof *change);
	if (s->table_changes == NULL) {
		table_changes_forget(s);
		return;
	}
	change = &s->table_changes[s->table_position++ % TABLE_CHANGES_MAX];
	change->old_len = old_len;
	change->new_len = new_len;
	change->name_len = (uint16_t)key.len;
	memcpy(change->name, key.at, key.len);
}

void table_changes_forget(struct store *s)
{
	s->table_position += TABLE_CHANGES_MAX + 1;
}
