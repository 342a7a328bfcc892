#include "gateway/auth/last_use.h"

#include "auth/identity/api_key.h"
#include "auth/identity/tables.h"
#include "gateway/frontend/tables.h"
#include "lib/base/json_text.h"

#define INTERVAL_US (3600 * 1000000LL)
#define KEPT_MS     (365 * 86400000LL)

enum { ROW_MAX = 2048 }; /* bytes; fits about 50 groups that are named by UUIDs */
enum { BURST_MAX = 64 }; /* rows that are written without a pause */

void last_use_init(struct last_use *uses, struct frontend *frontend, const struct table *table)
{
	*uses = (struct last_use){.frontend = frontend,
	                          .table = table,
	                          .kept_ms = table == &last_use_table ? KEPT_MS : API_KEY_NOTICE_MS,
	                          .noted = json_object(),
	                          .pending = json_object()};
}

void last_use_close(struct last_use *uses)
{
	json_decref(uses->noted);
	json_decref(uses->pending);
}

/* Returns whether the row had claims. */
static bool drop_claims(json_t *use)
{
	const bool had_groups = json_object_del(use, "jwt_groups") == 0;

	return json_object_del(use, "jwt_scopes") == 0 || had_groups;
}

/* Returns false if the row cannot be made smaller. */
static bool shrink(json_t *use)
{
	return drop_claims(use) || json_object_del(use, "jwt_principal") == 0;
}

static void write_next(struct last_use *uses);

static void on_written(struct replica_request *write, const struct ipc_reply *reply)
{
	struct last_use *uses = CONTAINER_OF(write, struct last_use, write);
	struct table_row row;
	const enum status st = frontend_table_result(reply, &row);

	if (st != ST_OK && st != ST_REFUSED && st != ST_LIMIT && st != ST_INVALID)
		return;
	if (st != ST_LIMIT || !shrink(json_object_iter_value(json_object_iter(uses->pending))))
		(void)json_object_del(uses->pending,
		                      json_object_iter_key(json_object_iter(uses->pending)));
	write_next(uses);
}

static void write_next(struct last_use *uses)
{
	void *oldest = json_object_iter(uses->pending);
	const json_t *use = json_object_iter_value(oldest);
	char text[ROW_MAX];
	struct table_request put = {.table = uses->table,
	                            .action = TABLE_PUT,
	                            .key = json_object_iter_key(oldest),
	                            .value.at = (const uint8_t *)text,
	                            .expires_ms = json_get_int(use, "used_ms") + uses->kept_ms,
	                            .lifetime_ms = uses->kept_ms};

	if (oldest == NULL || uses->write.id != 0 || !frontend_is_serving(uses->frontend))
		return;
	if (uses->recent_writes >= BURST_MAX)
		return;
	put.value.len = json_dumpb(use, text, sizeof text, JSON_COMPACT);
	if (put.value.len == 0 || put.value.len > sizeof text)
		return;
	uses->recent_writes++;
	uses->write.on_reply = on_written;
	if (uses->table == &last_use_table)
		(void)table_request_unless_blocked(&put, put.key);
	frontend_table_submit(uses->frontend, &uses->write, &put);
}

void last_use_tick(struct last_use *uses)
{
	if (uses->recent_writes > 0)
		uses->recent_writes--;
	write_next(uses);
}

static json_t *describe_use(const struct caller *jwt, json_int_t now_ms)
{
	json_t *use;
	size_t len;

	if (jwt == NULL)
		return json_pack("{s:I}", "used_ms", now_ms);
	use = json_pack("{s:I, s:b, s:s*, s:O*, s:O*}", "used_ms", now_ms, "jwt", true,
	                "jwt_principal", jwt->principal, "jwt_groups", jwt->identity.groups,
	                "jwt_scopes", jwt->identity.scopes);
	len = json_dumpb(use, NULL, 0, JSON_COMPACT);
	if (len == 0 || len > ROW_MAX)
		(void)drop_claims(use);
	return use;
}

void last_use_note(struct last_use *uses, const char *name, const struct caller *jwt)
{
	if (frontend_now_us(uses->frontend) - uses->noted_us >= INTERVAL_US) {
		uses->noted_us = frontend_now_us(uses->frontend);
		(void)json_object_clear(uses->noted);
	}
	if (json_object_get(uses->noted, name) != NULL || !frontend_is_serving(uses->frontend) ||
	    json_object_size(uses->noted) + json_object_size(uses->pending) >=
	        uses->table->rows_max)
		return;
	(void)json_object_set_new(uses->noted, name, json_null());
	(void)json_object_set_new(uses->pending, name,
	                          describe_use(jwt, frontend_agreed_wall_ms(uses->frontend)));
	write_next(uses);
}
