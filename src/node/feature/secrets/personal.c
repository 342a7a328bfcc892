#include "node/feature/secrets/personal.h"

#include <stdio.h>
#include <stdlib.h>

#include <openssl/crypto.h>

#include "auth/identity/tables.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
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
	json_t *record = row == NULL ? NULL : personal_secret_parse(row->value);

	(void)mirror;
	(void)old;
	if (keyring == NULL || secrets.has_old_rows || secrets.unknown_id[0] != '\0' ||
	    (row != NULL &&
	     keyring_find(keyring, personal_secret_sealed(record)) != (int)keyring->sealing))
		secrets.changed = true;
	json_decref(record);
	return true;
}

/* Return a new object with the destination of each upstream that asks for a secret, or NULL. */
static json_t *wanted_secrets(const struct frontend *f)
{
	return upstream_set_secret_destinations(gateway_of(f)->config.upstreams);
}

/* --- The account page ------------------------------------------------------------------------ */

static const char *state_of(const struct personal_secret_name *name, const json_t *record)
{
	enum status st = ST_REFUSED;
	struct buf secret;

	buf_init(&secret, PERSONAL_SECRET_MAX);
	if (name->destination != NULL)
		st = personal_secret_open(secrets_keyring(), name, record, &secret);
	if (st == ST_OK)
		OPENSSL_cleanse(secret.base, secret.len);
	buf_close(&secret);
	return st == ST_OK ? "stored" : st == ST_REFUSED ? "outdated" : "unreadable";
}

json_t *personal_secrets_list(struct frontend *f, const char *user)
{
	json_t *wanted = wanted_secrets(f);
	json_t *list = json_array();
	char prefix[PERSONAL_SECRET_KEY_SIZE];
	bool ok = wanted != NULL && list != NULL && !secrets.mirror.lost;
	const char *upstream;
	json_t *destination;
	size_t at;

	personal_secret_key(user, "", prefix);
	for (size_t n = table_mirror_range(&secrets.mirror, prefix, &at); ok && n > 0; n--) {
		json_t *record = table_mirror_decoded(&secrets.mirror, &secrets.mirror.rows[at++]);
		struct personal_secret_name name = {.user = user};

		if (record == NULL)
			continue;
		name.upstream = json_string_value(json_object_get(record, "upstream"));
		name.destination = json_string_value(json_object_get(wanted, name.upstream));
		ok =
		    json_array_append_new(
		        list, json_pack("{s:s, s:b, s:s, s:O}", "upstream", name.upstream, "wanted",
		                        name.destination != NULL, "state", state_of(&name, record),
		                        "updated_ms", json_object_get(record, "updated_ms"))) == 0;
		(void)json_object_del(wanted, name.upstream);
	}
	json_object_foreach (wanted, upstream, destination) {
		ok = ok && json_array_append_new(list, json_pack("{s:s, s:b, s:s}", "upstream",
		                                                 upstream, "wanted", true, "state",
		                                                 "missing")) == 0;
	}
	json_decref(wanted);
	if (!ok)
		json_decref(list);
	return ok ? list : NULL;
}

enum status personal_secret_put(struct frontend *f, struct replica_request *write, const char *user,
                                const char *upstream, const char *secret)
{
	json_t *wanted = wanted_secrets(f);
	const struct personal_secret_name name = {
	    user, upstream, json_string_value(json_object_get(wanted, upstream))};
	enum status st = wanted == NULL ? ST_NOMEM : ST_NOT_FOUND;
	char key[PERSONAL_SECRET_KEY_SIZE];
	struct buf value;

	buf_init(&value, SIZE_MAX);
	personal_secret_key(user, upstream, key);
	if (name.destination != NULL)
		st = personal_secret_encode(secrets_keyring(), &name, secret,
		                            frontend_agreed_wall_ms(f), &value);
	if (st == ST_OK)
		frontend_table_submit(f, write,
		                      table_request_unless_blocked(
		                          &(struct table_request){.table = &personal_secrets_table,
		                                                  .action = TABLE_PUT,
		                                                  .key = key,
		                                                  .value = buf_view(&value)},
		                          user));
	buf_close(&value);
	json_decref(wanted);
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

/* st is the status of personal_secret_open(), or that of the read if there was no row. */
static void report_failure(struct user_credential_request *request, enum status st, bool has_row)
{
	const char *base_url = gateway_of(secrets.frontend)->config.account_url;
	const bool is_missing =
	    has_row ? st == ST_REFUSED || st == ST_MALFORMED : st == ST_NOT_FOUND;
	char text[2048];

	if (is_missing && base_url == NULL)
		(void)snprintf(
		    text, sizeof text,
		    "it needs a personal token. The call did not run; ask an operator to "
		    "set account_url");
	else if (is_missing)
		(void)snprintf(text, sizeof text,
		               "%s. The call did not run; paste your token at %.1024s/account",
		               !has_row ? "it needs a personal token"
		               : st == ST_REFUSED
		                   ? "its URL or command has changed since you stored "
		                     "your token"
		                   : "your stored token can no longer be decrypted",
		               base_url);
	else if (has_row && st == ST_UNSUPPORTED)
		(void)snprintf(text, sizeof text,
		               "this node lacks the key that decrypts your token. The call did not "
		               "run; ask an operator to check the alarm secrets_key");
	else
		(void)snprintf(text, sizeof text,
		               "cannot read your token: %s. The call did not run; retry later",
		               status_text(st));
	request->done(request, is_missing ? ST_NOT_FOUND : ST_AGAIN, text);
}

static void on_secret_read(struct replica_request *read, const struct ipc_reply *reply)
{
	struct secret_read *pending = CONTAINER_OF(read, struct secret_read, read);
	struct user_credential_request *request = pending->request;
	const struct personal_secret_name name = {request->user, request->upstream,
	                                          request->destination};
	struct table_row row;
	enum status st = frontend_table_result(reply, &row);
	const bool has_row = st == ST_OK;
	json_t *record = has_row ? personal_secret_parse(row.value) : NULL;
	struct buf secret;

	free(pending);
	buf_init(&secret, PERSONAL_SECRET_MAX);
	if (has_row)
		st = personal_secret_open(secrets_keyring(), &name, record, &secret);
	if (st == ST_UNSUPPORTED && secrets_keyring() != NULL &&
	    keyring_is_lost(secrets_keyring(), personal_secret_sealed(record)))
		st = ST_MALFORMED;
	if (st == ST_OK) {
		request->done(request, ST_OK, buf_text(&secret));
		OPENSSL_cleanse(secret.base, secret.len);
	} else {
		report_failure(request, st, has_row);
	}
	buf_close(&secret);
	json_decref(record);
}

static void get_secret(struct user_credential_request *request)
{
	struct secret_read *pending = malloc(sizeof *pending);

	if (pending == NULL) {
		report_failure(request, ST_NOMEM, false);
		return;
	}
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

const struct user_credential_source personal_secret_source = {get_secret, cancel_secret};

/* --- Rotation -------------------------------------------------------------------------------- */

static void on_resealed(struct replica_request *reseal, const struct ipc_reply *reply)
{
	(void)reseal;
	(void)reply;
	secrets.changed = true;
}

/* The condition keeps a secret that its user has replaced or deleted meanwhile from returning. */
static void reseal_row(const struct keyring *keyring, const struct table_row *row, json_t *record)
{
	char key[PERSONAL_SECRET_KEY_SIZE];
	struct buf value;

	(void)snprintf(key, sizeof key, "%.*s", (int)row->key.len, (const char *)row->key.at);
	buf_init(&value, SIZE_MAX);
	if (personal_secret_reseal(keyring, record, &value) == ST_OK)
		frontend_table_submit(secrets.frontend, &secrets.reseal,
		                      &(struct table_request){.table = &personal_secrets_table,
		                                              .action = TABLE_PUT,
		                                              .key = key,
		                                              .value = buf_view(&value),
		                                              .conditional = true,
		                                              .revision = row->revision});
	buf_close(&value);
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
		frontend_log(secrets.frontend, '0' + UPSTREAM_LOG_NOTICE,
		             "secrets_key_file: all personal secrets use the new key");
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
