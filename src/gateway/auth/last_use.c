#include "gateway/auth/last_use.h"

#include <stdio.h>

#include "auth/identity/tables.h"
#include "gateway/frontend/tables.h"

#define INTERVAL_US (3600 * 1000000LL)
#define KEPT_MS     (365 * 86400000LL)

static void on_written(struct replica_request *write, const struct ipc_reply *reply)
{
	struct last_use *uses = CONTAINER_OF(write, struct last_use, write);
	struct table_row row;
	const enum status st = frontend_table_result(reply, &row);

	if (st != ST_OK && st != ST_REFUSED && st != ST_LIMIT && st != ST_INVALID)
		return;
	(void)json_object_del(uses->pending, json_object_iter_key(json_object_iter(uses->pending)));
	last_use_flush(uses);
}

void last_use_flush(struct last_use *uses)
{
	void *oldest = json_object_iter(uses->pending);
	const long long used_ms = json_integer_value(json_object_iter_value(oldest));
	char text[48];
	struct table_request put = {.table = &last_use_table,
	                            .action = TABLE_PUT,
	                            .key = json_object_iter_key(oldest),
	                            .value.at = (const uint8_t *)text,
	                            .expires_ms = used_ms + KEPT_MS,
	                            .lifetime_ms = KEPT_MS};

	if (oldest == NULL || uses->write.id != 0 || !frontend_is_serving(uses->frontend))
		return;
	put.value.len = (size_t)snprintf(text, sizeof text, "{\"used_ms\":%lld}", used_ms);
	uses->write.on_reply = on_written;
	frontend_table_submit(uses->frontend, &uses->write,
	                      table_request_unless_blocked(&put, put.key));
}

void last_use_note(struct last_use *uses, const char *user)
{
	if (frontend_now_us(uses->frontend) - uses->noted_us >= INTERVAL_US) {
		uses->noted_us = frontend_now_us(uses->frontend);
		(void)json_object_clear(uses->noted);
	}
	if (json_object_get(uses->noted, user) != NULL || !frontend_is_serving(uses->frontend) ||
	    json_object_size(uses->noted) + json_object_size(uses->pending) >=
	        last_use_table.rows_max)
		return;
	(void)json_object_set_new(uses->noted, user, json_null());
	(void)json_object_set_new(uses->pending, user,
	                          json_integer(frontend_agreed_wall_ms(uses->frontend)));
	last_use_flush(uses);
}
