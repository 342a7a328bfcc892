#include "auth/identity/tables.h"

#include <stdio.h>

#include "auth/identity/api_key.h"
#include "lib/base/json_text.h"
#include "replication/table/request.h"

static bool has_principal(const json_t *account, const json_t *principal)
{
	const json_t *aliases = json_object_get(account, "aliases");
	bool found = json_equal(json_object_get(account, "principal"), principal);

	for (size_t i = 0; !found && i < json_array_size(aliases); i++)
		found = json_equal(json_array_get(aliases, i), principal);
	return found;
}

bool accounts_are_linked(const json_t *a, const json_t *b)
{
	const json_t *aliases = json_object_get(b, "aliases");
	bool found = has_principal(a, json_object_get(b, "principal"));

	for (size_t i = 0; !found && i < json_array_size(aliases); i++)
		found = has_principal(a, json_array_get(aliases, i));
	return found;
}

struct table_request *table_request_unless_blocked(struct table_request *request, const char *user)
{
	request->veto_table = &blocked_users_table;
	(void)snprintf(request->user, sizeof request->user, "%s", user);
	return request;
}

static void add_principal(json_t *principals, json_t *principal)
{
	if (json_is_string(principal))
		(void)json_array_append(principals, principal);
}

json_t *block_removed_principals(const struct table_row *row)
{
	json_auto_t *key_holder = NULL;
	json_auto_t *record = NULL;
	json_t *principals;

	if (!block_is_removal(row))
		return NULL;
	record = json_parse(row->value);
	principals = json_array();
	if (row->key.len <= API_KEY_USER_MAX)
		key_holder =
		    json_sprintf("user:%.*s", (int)row->key.len, (const char *)row->key.at);
	add_principal(principals, key_holder);
	add_principal(principals, json_object_get(record, "principal"));
	add_principal(principals, json_object_get(record, "jwt_principal"));
	for (size_t i = 0; i < json_array_size(json_object_get(record, "aliases")); i++)
		add_principal(principals, json_array_get(json_object_get(record, "aliases"), i));
	return principals;
}

bool block_is_removal(const struct table_row *row)
{
	json_auto_t *record = row == NULL ? NULL : json_parse(row->value);

	return json_get_bool(record, "removed");
}

void *identity_row_decode(const struct table_row *row)
{
	return json_parse(row->value);
}

void identity_row_free(void *decoded)
{
	json_decref(decoded);
}
