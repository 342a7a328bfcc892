#include "node/feature/secrets/personal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>

#include "auth/identity/tables.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/web/form.h"
#include "node/feature/secrets/key_file.h"
#include "upstream/catalog.h"

static struct {
	struct frontend *frontend;
	struct table_mirror mirror;
	struct replica_request reseal;
	bool changed;                        /* since the last scan */
	bool has_old_rows;                   /* found by that scan */
	char unknown_id[KEYRING_ID_LEN + 1]; /* likewise */
} secrets;

static struct personal_secret_name name_in(const json_t *wanted, const char *user,
                                           const char *upstream)
{
	const json_t *entry = json_object_get(wanted, upstream);

	return (struct personal_secret_name){user, upstream, json_opt_str(entry, "destination"),
	                                     json_opt_str(entry, "unversioned")};
}

static json_t *fields_in(const json_t *wanted, const char *upstream)
{
	return json_object_get(json_object_get(wanted, upstream), "fields");
}

/* Like personal_secret_open(), but returns ST_NOT_FOUND, and the others, if a secret is missing. */
static enum status open_row(const json_t *wanted, const char *user, const char *upstream,
                            const json_t *record, json_t **ret)
{
	const struct personal_secret_name name = name_in(wanted, user, upstream);
	const enum status st = personal_secret_open(secrets_keyring(), &name, record, ret);
	const char *field;
	json_t *unused;

	json_object_foreach (fields_in(wanted, upstream), field, unused) {
		if (st == ST_OK && json_opt_str(*ret, field) == NULL)
			return ST_NOT_FOUND;
	}
	return st;
}

static void *decode_row(const struct table_row *row)
{
	return personal_secret_parse(row->value);
}

static void free_row(void *record)
{
	json_decref(record);
}

/* A row that has the current key calls for no scan, unless it may have replaced one that has not.
 */
static bool on_row(struct table_mirror *mirror, const struct table_row *old,
                   const struct table_row *row)
{
	const struct keyring *keyring = secrets_keyring();
	json_auto_t *record = row == NULL ? NULL : personal_secret_parse(row->value);
	const bool has_other_key =
	    keyring != NULL && row != NULL &&
	    keyring_find(keyring, personal_secret_sealed(record)) != (int)keyring->sealing;

	(void)mirror;
	(void)old;
	if (keyring == NULL || secrets.has_old_rows || secrets.unknown_id[0] != '\0' ||
	    has_other_key)
		secrets.changed = true;
	return true;
}

static json_t *wanted_secrets(const struct frontend *f)
{
	return upstream_set_wanted_secrets(gateway_of(f) == NULL ? NULL
	                                                         : gateway_of(f)->config.upstreams);
}

/* --- The account page ------------------------------------------------------------------------ */

/* st is the status of open_row(). */
static const char *row_state_name(enum status st)
{
	switch (st) {
	case ST_OK:
		return "stored";
	case ST_NOT_FOUND:
		return "missing";
	case ST_REFUSED:
		return "outdated";
	default:
		return "unreadable";
	}
}

/* record is NULL if the user has stored nothing. */
static json_t *describe_row(const json_t *wanted, const char *user, const char *upstream,
                            const json_t *record)
{
	json_t *saved = NULL;
	const enum status st =
	    record == NULL ? ST_NOT_FOUND : open_row(wanted, user, upstream, record, &saved);
	const char *state = row_state_name(st);

	for (void *at = json_object_iter(saved); at != NULL; at = json_object_iter_next(saved, at))
		(void)json_object_iter_set_new(saved, at, json_true());
	return json_pack("{s:s, s:O*, s:o*, s:s, s:O*}", "upstream", upstream, "fields",
	                 fields_in(wanted, upstream), "saved", saved, "state", state, "updated_ms",
	                 json_object_get(record, "updated_ms"));
}

json_t *personal_secrets_list(struct frontend *f, const char *user)
{
	json_auto_t *wanted = wanted_secrets(f);
	json_t *list = json_array();
	char prefix[PERSONAL_SECRET_KEY_SIZE];
	bool ok = !secrets.mirror.lost;
	const char *upstream;
	json_t *unused;
	size_t at;

	personal_secret_key(user, "", prefix);
	for (size_t n = table_mirror_range(&secrets.mirror, prefix, &at); ok && n > 0; n--) {
		json_t *record = table_mirror_decoded(&secrets.mirror, &secrets.mirror.rows[at++]);

		if (record == NULL)
			continue;
		upstream = json_opt_str(record, "upstream");
		ok = json_array_append_new(list, describe_row(wanted, user, upstream, record)) == 0;
		(void)json_object_del(wanted, upstream);
	}
	json_object_foreach (wanted, upstream, unused)
		ok = ok &&
		     json_array_append_new(list, describe_row(wanted, user, upstream, NULL)) == 0;
	if (!ok)
		json_decref(list);
	return ok ? list : NULL;
}

void personal_secret_field(const char *name, char ret[PERSONAL_SECRET_FIELD_SIZE])
{
	(void)snprintf(ret, PERSONAL_SECRET_FIELD_SIZE,
	               strcmp(name, PERSONAL_SECRET_DEFAULT) == 0 ? "secret" : "secret.%s", name);
}

/* Add the secrets of a form to values. */
static enum status read_form(struct http_text form, json_t *fields, json_t *values)
{
	char secret[2 * PERSONAL_SECRET_MAX]; /* with room for surrounding white space */
	char field[PERSONAL_SECRET_FIELD_SIZE];
	bool valid = true;
	const char *name;
	json_t *unused;

	json_object_foreach (fields, name, unused) {
		personal_secret_field(name, field);
		if (form_field(form, field, secret, sizeof secret) != ST_NOT_FOUND)
			valid = valid && personal_secret_set(values, name, secret) == ST_OK;
	}
	OPENSSL_cleanse(secret, sizeof secret);
	return valid && json_object_size(values) > 0 ? ST_OK : ST_INVALID;
}

/* Add the stored secrets that values lacks, and make put conditional on the row that has them. */
static enum status keep_stored(const struct personal_secret_name *name, json_t *fields,
                               json_t *values, struct table_request *put)
{
	const struct table_row *row = table_mirror_find(&secrets.mirror, put->key, 0);
	const char *field;
	json_t *stored;
	json_t *unused;

	if (row == NULL ||
	    personal_secret_open(secrets_keyring(), name,
	                         table_mirror_decoded(&secrets.mirror, row), &stored) != ST_OK)
		return ST_INVALID;
	json_object_foreach (fields, field, unused) {
		if (json_opt_str(values, field) == NULL)
			(void)json_object_set(values, field, json_object_get(stored, field));
	}
	json_decref(stored);
	put->conditional = true;
	put->revision = row->revision;
	return json_object_size(values) == json_object_size(fields) ? ST_OK : ST_INVALID;
}

enum status personal_secret_put(struct frontend *f, struct replica_request *write, const char *user,
                                const char *upstream, struct http_text form)
{
	json_auto_t *wanted = wanted_secrets(f);
	json_t *fields = fields_in(wanted, upstream);
	json_auto_t *values = json_object();
	const struct personal_secret_name name = name_in(wanted, user, upstream);
	enum status st = ST_NOT_FOUND;
	char key[PERSONAL_SECRET_KEY_SIZE];
	struct table_request put = {
	    .table = &personal_secrets_table, .action = TABLE_PUT, .key = key};
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	personal_secret_key(user, upstream, key);
	if (fields != NULL)
		st = read_form(form, fields, values);
	if (st == ST_OK && json_object_size(values) < json_object_size(fields))
		st = keep_stored(&name, fields, values, &put);
	if (st == ST_OK)
		st = personal_secret_encode(secrets_keyring(), &name, values,
		                            frontend_agreed_wall_ms(f), &value);
	put.value = buf_view(&value);
	if (st == ST_OK)
		frontend_table_submit(f, write, table_request_unless_blocked(&put, user));
	return st;
}

static void submit(struct frontend *f, struct replica_request *request, enum table_action action,
                   const char *user, const char *upstream)
{
	char key[PERSONAL_SECRET_KEY_SIZE];

	personal_secret_key(user, upstream, key);
	frontend_table_submit(f, request,
	                      &(struct table_request){
	                          .table = &personal_secrets_table, .action = action, .key = key});
}

void personal_secret_delete(struct frontend *f, struct replica_request *write, const char *user,
                            const char *upstream)
{
	submit(f, write, TABLE_DELETE, user, upstream);
}

/* --- Calls ----------------------------------------------------------------------------------- */

/* The owner of a forwarded call may not have made a confirmed read, so its mirror could still have
 * a secret that was replaced before the call. */
struct secret_read {
	struct replica_request read;
	struct user_credential_request *request;
};

static const char *explain_missing_token(enum status st)
{
	if (st == ST_NOT_FOUND)
		return "it needs a personal token";
	if (st == ST_REFUSED)
		return "its URL or command has changed since you stored your token";
	return "your stored token can no longer be decrypted";
}

/* st is the status of open_row(), or that of the read if there was no row. */
static void report_failure(struct user_credential_request *request, enum status st, bool has_row)
{
	const char *base_url = gateway_of(secrets.frontend)->config.account_url;
	const bool is_missing =
	    st == ST_NOT_FOUND || (has_row && (st == ST_REFUSED || st == ST_MALFORMED));
	AUTO_ERROR error = {0};

	if (is_missing && base_url == NULL) {
		(void)error_set(&error, ST_NOT_FOUND, "it needs a personal token");
		error_set_fix(&error, "ask an operator to set account_url");
	} else if (is_missing) {
		(void)error_set(&error, ST_NOT_FOUND, "%s", explain_missing_token(st));
		error_set_fix(&error, "paste your token at %.1024s/account", base_url);
	} else if (has_row && st == ST_UNSUPPORTED) {
		(void)error_set(&error, ST_AGAIN,
		                "this node lacks the key that decrypts your token");
		error_set_fix(&error, "ask an operator to check the alarm secrets_key");
	} else {
		(void)error_set(&error, ST_AGAIN, "your token cannot be read: %s", status_text(st));
		error_set_fix(&error, "retry later");
	}
	request->done(request, NULL, &error);
}

static void on_secret_read(struct replica_request *read, const struct ipc_reply *reply)
{
	struct secret_read *pending = CONTAINER_OF(read, struct secret_read, read);
	struct user_credential_request *request = pending->request;
	json_auto_t *wanted = wanted_secrets(secrets.frontend);
	struct table_row row;
	enum status st = frontend_table_result(reply, &row);
	const bool has_row = st == ST_OK;
	json_auto_t *record = has_row ? personal_secret_parse(row.value) : NULL;
	json_auto_t *values = NULL;
	char *text;

	free(pending);
	if (has_row)
		st = open_row(wanted, request->user, request->upstream, record, &values);
	if (st == ST_UNSUPPORTED && secrets_keyring() != NULL &&
	    keyring_is_lost(secrets_keyring(), personal_secret_sealed(record)))
		st = ST_MALFORMED;
	text = st == ST_OK ? json_dumps(values, JSON_COMPACT) : NULL;
	if (text != NULL) {
		request->done(request, text, NULL);
		OPENSSL_cleanse(text, strlen(text));
	} else {
		report_failure(request, st == ST_OK ? ST_NOMEM : st, has_row);
	}
	free(text);
}

static void get_secret(struct user_credential_request *request)
{
	struct secret_read *pending = xmalloc(sizeof *pending);

	*pending = (struct secret_read){.read.on_reply = on_secret_read, .request = request};
	request->source_data = pending;
	submit(secrets.frontend, &pending->read, TABLE_GET, request->user, request->upstream);
}

static void cancel_secret(struct user_credential_request *request)
{
	struct secret_read *pending = request->source_data;

	frontend_cancel_request(secrets.frontend, &pending->read);
	free(pending);
}

static bool suits(const json_t *wanted, const json_t *record)
{
	const char *upstream = json_opt_str(record, "upstream");
	json_auto_t *values = NULL;

	return json_object_get(wanted, upstream) != NULL &&
	       open_row(wanted, json_opt_str(record, "user"), upstream, record, &values) == ST_OK;
}

static size_t count_lost_secrets(const char *upstream, const struct upstream_set *proposed)
{
	json_auto_t *before = wanted_secrets(secrets.frontend);
	json_auto_t *after = upstream_set_wanted_secrets(proposed);
	size_t n = 0;

	for (size_t i = 0; i < secrets.mirror.n_rows; i++) {
		const json_t *record =
		    table_mirror_decoded(&secrets.mirror, &secrets.mirror.rows[i]);

		n += record != NULL && strcmp(json_opt_str(record, "upstream"), upstream) == 0 &&
		     suits(before, record) && !suits(after, record);
	}
	return n;
}

const struct user_credential_source personal_secret_source = {get_secret, cancel_secret,
                                                              count_lost_secrets};

/* --- Rotation -------------------------------------------------------------------------------- */

static void on_resealed(struct replica_request *reseal, const struct ipc_reply *reply)
{
	(void)reseal;
	(void)reply;
	secrets.changed = true;
}

/* The condition keeps a secret that its user has replaced or deleted meanwhile from returning. */
static void replace_row(struct replica_request *write, const struct table_row *row,
                        const struct buf *value)
{
	char key[PERSONAL_SECRET_KEY_SIZE];

	(void)snprintf(key, sizeof key, "%.*s", (int)row->key.len, (const char *)row->key.at);
	frontend_table_submit(secrets.frontend, write,
	                      &(struct table_request){.table = &personal_secrets_table,
	                                              .action = TABLE_PUT,
	                                              .key = key,
	                                              .value = buf_view(value),
	                                              .conditional = true,
	                                              .revision = row->revision});
}

static void reseal_row(const struct keyring *keyring, const struct table_row *row, json_t *record)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	if (personal_secret_reseal(keyring, record, &value) == ST_OK)
		replace_row(&secrets.reseal, row, &value);
}

static void scan_rows(const struct keyring *keyring)
{
	const bool had_old_rows = secrets.has_old_rows;

	secrets.changed = secrets.has_old_rows = false;
	secrets.unknown_id[0] = '\0';
	for (size_t i = 0; i < secrets.mirror.n_rows; i++) {
		const struct table_row *row = &secrets.mirror.rows[i];
		json_t *record = table_mirror_decoded(&secrets.mirror, row);
		const struct bytes_view sealed = personal_secret_sealed(record);
		const int key = keyring_find(keyring, sealed);
		const bool is_old = key >= 0 && (size_t)key < keyring->sealing;

		if (key < 0 && sealed.len > KEYRING_ID_LEN && !keyring_is_lost(keyring, sealed))
			memcpy(secrets.unknown_id, sealed.at, KEYRING_ID_LEN);
		if (is_old && secrets.reseal.id == 0)
			reseal_row(keyring, row, record);
		secrets.has_old_rows = secrets.has_old_rows || is_old;
	}
	if (had_old_rows && !secrets.has_old_rows && secrets.unknown_id[0] == '\0')
		frontend_log(secrets.frontend, LOG_NOTICE,
		             "secrets_key_file: all personal secrets use the new key");
}

bool personal_secrets_need_older_key(void)
{
	return secrets.has_old_rows || secrets.changed || secrets.mirror.lost;
}

const char *personal_secrets_tick(bool keys_changed)
{
	secrets.changed = secrets.changed || keys_changed;
	if (secrets_keyring() == NULL)
		return NULL;
	if (secrets.changed && frontend_is_serving(secrets.frontend))
		scan_rows(secrets_keyring());
	return secrets.unknown_id[0] != '\0' ? secrets.unknown_id : NULL;
}

void personal_secrets_open(struct frontend *f)
{
	secrets.frontend = f;
	secrets.reseal.on_reply = on_resealed;
	secrets.mirror = (struct table_mirror){.table = &personal_secrets_table,
	                                       .on_row = on_row,
	                                       .decode = decode_row,
	                                       .free_decoded = free_row};
	frontend_mirror_table(f, &secrets.mirror);
}

void personal_secrets_close(void)
{
	table_mirror_close(&secrets.mirror);
}
