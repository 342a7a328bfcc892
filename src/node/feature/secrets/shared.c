#include "node/feature/secrets/shared.h"

#include <stdio.h>
#include <string.h>

#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/json_text.h"
#include "node/feature/secrets/key_file.h"
#include "upstream/config/shared_secret.h"
#include "upstream/reload.h"

#define BINDING(name) KEYRING_BINDING("shared secret", name)

enum { NAME_SIZE = SHARED_SECRET_NAME_MAX + 1 };

static struct {
	struct frontend *frontend;
	struct table_mirror mirror;
	json_t *values; /* lent to the upstreams; see upstream_set_options.shared_secrets */
	struct replica_request reseal;
	bool needs_scan;
	bool has_old_rows;                   /* found by the last scan */
	char unknown_id[KEYRING_ID_LEN + 1]; /* likewise */
} shared;

enum status shared_secret_encode(const char *name, const char *value, int64_t updated_ms,
                                 struct buf *out)
{
	AUTO_BUF sealed = buf_with_limit(SIZE_MAX);
	const enum status st =
	    keyring_seal(secrets_keyring(), BINDING(name), text_view(value), &sealed);

	if (st != ST_OK)
		return st;
	json_write(out, json_pack("{s:I, s:s}", "updated_ms", (json_int_t)updated_ms, "sealed",
	                          buf_text(&sealed)));
	return buf_status(out);
}

static void *decode_row(const struct table_row *row)
{
	return json_parse(row->value);
}

static void free_row(void *record)
{
	json_decref(record);
}

/* Return the parsed row at index, borrowed, and store its key in ret_name. */
static json_t *record_at(size_t index, char ret_name[NAME_SIZE])
{
	const struct table_row *row = &shared.mirror.rows[index];

	(void)snprintf(ret_name, NAME_SIZE, "%.*s", (int)row->key.len, (const char *)row->key.at);
	return table_mirror_decoded(&shared.mirror, row);
}

static struct bytes_view sealed_in(const json_t *record)
{
	return text_view(json_get_str(record, "sealed"));
}

json_t *shared_secret_open(const struct keyring *keyring, const char *name, const json_t *record)
{
	AUTO_BUF plain = buf_with_limit(SIZE_MAX);

	if (keyring_unseal(keyring, BINDING(name), sealed_in(record), &plain) != ST_OK)
		return NULL;
	return json_string(buf_text(&plain));
}

json_t *shared_secrets_describe(void)
{
	json_t *all = json_object();

	for (size_t i = 0; i < shared.mirror.n_rows; i++) {
		char name[NAME_SIZE];
		const json_t *record = record_at(i, name);
		json_auto_t *value = shared_secret_open(secrets_keyring(), name, record);

		(void)json_object_set_new(all, name,
		                          json_pack("{s:I, s:b}", "updated_ms",
		                                    json_get_int(record, "updated_ms"), "readable",
		                                    value != NULL));
	}
	return all;
}

/* While the key file is missing or wrong, the servers keep the values that they have. A record
 * keeps its value until its row changes, so that one change does not decrypt all rows. */
static json_t *open_all_rows(void)
{
	json_t *values = json_object();

	for (size_t i = 0; i < shared.mirror.n_rows; i++) {
		char name[NAME_SIZE];
		json_t *record = record_at(i, name);
		json_t *value = json_object_get(record, "opened");

		if (value == NULL)
			(void)json_object_set_new(
			    record, "opened", shared_secret_open(secrets_keyring(), name, record));
		value = json_object_get(record, "opened");
		if (value == NULL)
			value = json_object_get(shared.values, name);
		(void)json_object_set(values, name, value != NULL ? value : json_null());
	}
	return values;
}

static void put_values_in_force(struct table_mirror *mirror)
{
	const struct gateway *gw = gateway_of(shared.frontend);
	json_auto_t *values = NULL;

	shared.needs_scan = true;
	if (mirror->lost || gw == NULL || gw->config.upstreams == NULL)
		return;
	values = open_all_rows();
	if (json_equal(values, shared.values) == 1)
		return;
	if (shared.values == NULL)
		shared.values = json_object();
	(void)json_object_clear(shared.values);
	(void)json_object_update(shared.values, values);
	upstream_set_use_secrets(gw->config.upstreams, shared.values);
}

/* --- Rotation of the key --------------------------------------------------------------------- */

static void on_resealed(struct replica_request *reseal, const struct ipc_reply *reply)
{
	(void)reseal;
	(void)reply;
	shared.needs_scan = true;
}

/* The condition keeps a secret that was replaced or removed meanwhile from returning. */
static void reseal_row(const char *name, const json_t *record, uint64_t revision)
{
	json_auto_t *value = shared_secret_open(secrets_keyring(), name, record);
	AUTO_BUF row = buf_with_limit(SIZE_MAX);

	if (value == NULL ||
	    shared_secret_encode(name, json_string_value(value), json_get_int(record, "updated_ms"),
	                         &row) != ST_OK)
		return;
	frontend_table_submit(shared.frontend, &shared.reseal,
	                      &(struct table_request){.table = &shared_secrets_table,
	                                              .action = TABLE_PUT,
	                                              .key = name,
	                                              .value = buf_view(&row),
	                                              .conditional = true,
	                                              .revision = revision});
}

static void scan_rows(const struct keyring *keyring)
{
	shared.needs_scan = shared.has_old_rows = false;
	shared.unknown_id[0] = '\0';
	for (size_t i = 0; i < shared.mirror.n_rows; i++) {
		char name[NAME_SIZE];
		const json_t *record = record_at(i, name);
		const struct bytes_view sealed = sealed_in(record);
		const int key = keyring_find(keyring, sealed);
		const bool is_old = key >= 0 && (size_t)key < keyring->sealing;

		if (key < 0 && sealed.len > KEYRING_ID_LEN && !keyring_is_lost(keyring, sealed))
			memcpy(shared.unknown_id, sealed.at, KEYRING_ID_LEN);
		if (is_old && shared.reseal.id == 0)
			reseal_row(name, record, shared.mirror.rows[i].revision);
		shared.has_old_rows = shared.has_old_rows || is_old;
	}
}

bool shared_secrets_need_older_key(void)
{
	return shared.has_old_rows || shared.needs_scan || shared.mirror.lost;
}

const char *shared_secrets_tick(bool keys_changed)
{
	if (keys_changed && shared.values != NULL)
		put_values_in_force(&shared.mirror);
	shared.needs_scan = shared.needs_scan || keys_changed;
	if (secrets_keyring() == NULL)
		return NULL;
	if (shared.needs_scan && frontend_is_serving(shared.frontend))
		scan_rows(secrets_keyring());
	return shared.unknown_id[0] != '\0' ? shared.unknown_id : NULL;
}

void shared_secrets_open(struct frontend *f)
{
	shared.frontend = f;
	shared.reseal.on_reply = on_resealed;
	shared.mirror = (struct table_mirror){.table = &shared_secrets_table,
	                                      .on_change = put_values_in_force,
	                                      .decode = decode_row,
	                                      .free_decoded = free_row};
	frontend_mirror_table(f, &shared.mirror);
}

void shared_secrets_close(void)
{
	table_mirror_close(&shared.mirror);
	json_decref(shared.values);
	shared.values = NULL;
}
