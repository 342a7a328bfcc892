#include "auth/identity/tables.h"

#include <stdio.h>

#include <jansson.h>

#include "replication/table/request.h"

const struct table api_keys_table = {.name = "api_keys", .rows_max = 10000, .bytes_max = 11 << 20};

const struct table blocked_users_table = {
    .name = "blocked_users", .rows_max = 10000, .bytes_max = 4 << 20};

const struct table browser_sessions_table = {
    .name = "browser_sessions", .rows_max = 10000, .bytes_max = 8 << 20};

const struct table provider_users_table = {
    .name = "provider_users", .rows_max = 10000, .bytes_max = 8 << 20};

struct table_request *table_request_unless_blocked(struct table_request *request, const char *user)
{
	request->veto_table = &blocked_users_table;
	(void)snprintf(request->user, sizeof request->user, "%s", user);
	return request;
}

bool block_is_removal(const struct table_row *row)
{
	json_t *record =
	    row == NULL ? NULL : json_loadb((const char *)row->value.at, row->value.len, 0, NULL);
	const bool removed = json_is_true(json_object_get(record, "removed"));

	json_decref(record);
	return removed;
}

void *identity_row_decode(const struct table_row *row)
{
	return json_loadb((const char *)row->value.at, row->value.len, 0, NULL);
}

void identity_row_free(void *decoded)
{
	json_decref(decoded);
}
