#include "gateway/auth/credential_table.h"

#include <stdlib.h>
#include <string.h>

#include "replica/credentials.h"
#include "replica/ipc.h"

struct credential_table {
	size_t n;
	/* In bytewise order of their names, as in the store. The encoded entries follow. */
	struct credential_entry entries[];
};

struct credential_table *credential_table_new(const struct ipc_session *session)
{
	struct ipc_session reader = *session;
	struct credential_table *t;
	struct ipc_key key;
	size_t n = 0;

	while (ipc_next_key(&reader, &key))
		n++;
	t = calloc(1, sizeof *t + n * sizeof t->entries[0] + session->keys.left);
	if (t == NULL || n == 0)
		return t;
	reader.keys = cursor_of(memcpy(&t->entries[n], session->keys.at, session->keys.left),
	                        session->keys.left);
	while (ipc_next_key(&reader, &key))
		t->entries[t->n++] =
		    (struct credential_entry){.name = key.name, .value = key.value};
	return t;
}

void credential_table_free(struct credential_table *t)
{
	for (size_t i = 0; t != NULL && i < t->n; i++)
		json_decref(t->entries[i].identity);
	free(t);
}

static int compare_name(const void *wanted, const void *entry)
{
	const struct bytes_view *a = wanted;
	const struct bytes_view *b = &((const struct credential_entry *)entry)->name;
	const int order = memcmp(a->at, b->at, a->len < b->len ? a->len : b->len);

	return order != 0 ? order : (a->len > b->len) - (a->len < b->len);
}

struct credential_entry *credential_table_find(struct credential_table *t, const char *prefix,
                                               const char *name)
{
	char text[SESSION_KEY_MAX + 1];
	const struct bytes_view wanted = {(const uint8_t *)text, strlen(prefix) + strlen(name)};

	if (t == NULL || wanted.len >= sizeof text)
		return NULL;
	(void)stpcpy(stpcpy(text, prefix), name);
	return bsearch(&wanted, t->entries, t->n, sizeof t->entries[0], compare_name);
}

/* Records are decoded on first use, so that replacing a large table takes little time. */
const struct credential_entry *credential_table_find_key(struct credential_table *t, const char *id)
{
	struct credential_entry *e = credential_table_find(t, CREDENTIALS_KEY_PREFIX, id);

	if (e != NULL && e->identity == NULL)
		e->identity = api_key_record_parse(e->value, e->hash);
	return e != NULL && e->identity != NULL ? e : NULL;
}
