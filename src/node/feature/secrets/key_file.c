#include "node/feature/secrets/key_file.h"

#include <stdio.h>

#include <openssl/crypto.h>

#include "gateway/frontend/tables.h"
#include "lib/os/file_watch.h"
#include "lib/os/path_io.h"
#include "lib/os/text_file.h"
#include "replication/table/list.h"
#include "upstream/core/ops.h"

enum {
	KEY_FILE_MAX = 16384,
	/* A node that has been down for this long no longer delays a rotation. */
	REPORT_LIFETIME_MS = 24 * 3600 * 1000,
	RETRY_US = 1000000,
};

/* In secrets_keys_table, the row with the empty key has the ID of the key that seals. The row of a
 * node's name has the ID of the newest key in its file, or "none". */

static struct {
	const char *path; /* NULL if there is none */
	const char *node;
	struct frontend *frontend;
	struct file_watch *watch;
	struct keyring keyring;
	struct keyring previous; /* the last usable one, while it has the key that seals */
	const char *cause;       /* why the file is unusable, or NULL */
	bool may_be_outdated;    /* the last read was overdue */
	bool wrong;              /* it lacks the key that seals */
	bool changed;            /* since the last tick */
	struct table_mirror mirror;
	struct replica_request write;
	int64_t retry_us; /* no write before this time */
	int64_t renew_us; /* when to write this node's report again */
	char alarm[ALARM_TEXT_MAX];
} keys;

enum status key_file_read(const char *path, struct buf *text, struct keyring *ret,
                          const char **ret_cause)
{
	enum status st;

	buf_init(text, KEY_FILE_MAX);
	st = text_file_read(path, text, ret_cause);
	return st == ST_OK ? keyring_parse(buf_view(text), ret, ret_cause) : st;
}

void key_file_wipe(struct buf *text, struct keyring *keyring)
{
	if (text->base != NULL)
		OPENSSL_cleanse(text->base, text->cap);
	buf_close(text);
	if (keyring != NULL)
		OPENSSL_cleanse(keyring, sizeof *keyring);
}

bool secrets_are_enabled(void)
{
	return keys.path != NULL;
}

const struct keyring *secrets_keyring(void)
{
	return keys.keyring.n_keys > 0 && !keys.wrong ? &keys.keyring : NULL;
}

static const struct table_row *find_row(const char *key)
{
	return table_mirror_find(&keys.mirror, key, INT64_MIN);
}

/* Without a majority of clocks, an expired report counts until the store deletes it. */
static bool is_current_report(const struct table_row *row)
{
	return row->key.len > 0 && (!frontend_clocks_agree(keys.frontend) ||
	                            table_row_is_live(row, frontend_agreed_wall_ms(keys.frontend)));
}

/* Return the report of another node that has secrets_key_file, or NULL. */
static const struct table_row *find_other_report(void)
{
	for (size_t i = 0; i < keys.mirror.n_rows; i++) {
		const struct table_row *row = &keys.mirror.rows[i];

		if (is_current_report(row) && row != find_row(keys.node))
			return row;
	}
	return NULL;
}

struct sealing_keys secrets_sealing_keys(void)
{
	return (struct sealing_keys){.required = keys.path != NULL || keys.mirror.lost ||
	                                         find_other_report() != NULL,
	                             .usable = secrets_keyring() != NULL,
	                             .keyring = keys.previous.n_keys > 0 ? &keys.previous : NULL};
}

/* Until the cluster has chosen, the oldest key is the one that other nodes most likely have. */
static void select_key(struct table_mirror *mirror)
{
	const struct table_row *sealing = find_row("");
	const int index = sealing == NULL ? -1 : keyring_find(&keys.keyring, sealing->value);

	keys.wrong = mirror->lost || (sealing != NULL && index < 0 &&
	                              !keyring_is_lost(&keys.keyring, sealing->value));
	keys.keyring.sealing = index < 0 ? 0 : (size_t)index;
	keys.changed = true;
	if (secrets_keyring() != NULL)
		keys.previous = keys.keyring;
	else if (sealing != NULL && keyring_find(&keys.previous, sealing->value) < 0)
		OPENSSL_cleanse(&keys.previous, sizeof keys.previous);
}

/* While the file hangs, the last keys stay in use. */
static void reload(void)
{
	const uint64_t delays = path_io_history()->delays;
	const bool is_first = keys.watch == NULL;
	struct keyring keyring = {0};
	const char *cause;
	struct buf text;
	const enum status st = key_file_read(keys.path, &text, &keyring, &cause);

	keys.may_be_outdated = path_io_history()->delays != delays;
	if (st != ST_OK)
		OPENSSL_cleanse(&keyring, sizeof keyring);
	if (st != ST_TIMEOUT || is_first) {
		keys.keyring = keyring;
		keys.cause = cause;
		select_key(&keys.mirror);
	}
	key_file_wipe(&text, &keyring);
}

static bool has_id(const struct table_row *row, const char *id)
{
	return row != NULL && row->value.len == strlen(id) &&
	       memcmp(row->value.at, id, row->value.len) == 0;
}

static bool all_nodes_have(const char *id)
{
	for (size_t i = 0; i < keys.mirror.n_rows; i++) {
		const struct table_row *row = &keys.mirror.rows[i];

		if (is_current_report(row) && !has_id(row, id))
			return false;
	}
	return true;
}

static void on_written(struct replica_request *write, const struct ipc_reply *reply)
{
	struct table_row row;
	const enum status st = frontend_table_result(reply, &row);

	(void)write;
	if (st != ST_OK && st != ST_REFUSED)
		keys.retry_us = frontend_now_us(keys.frontend) + RETRY_US;
	if (st == ST_OK && row.expires_ms != 0)
		keys.renew_us =
		    frontend_now_us(keys.frontend) + (int64_t)REPORT_LIFETIME_MS * 1000 / 4;
	if (st != ST_OK || row.expires_ms != 0 || keys.path == NULL)
		return;
	frontend_log(keys.frontend, LOG_NOTICE,
	             "secrets_key_file: the cluster now encrypts with key %.*s", (int)row.value.len,
	             (const char *)row.value.at);
}

/* Report this node's newest key, and have it seal once every node has reported it. */
static void update_table(void)
{
	const struct keyring *keyring = &keys.keyring;
	const char *id = keyring->n_keys == 0 ? "none" : keyring->keys[keyring->n_keys - 1].id;
	const int64_t now_ms = frontend_agreed_wall_ms(keys.frontend);
	const struct table_row *own = find_row(keys.node);
	const struct table_row *sealing = find_row("");
	struct table_request put = {.table = &secrets_keys_table, .action = TABLE_PUT, .key = ""};

	if (keys.path == NULL) {
		if (own == NULL)
			return;
		put.action = TABLE_DELETE;
		put.key = keys.node;
		id = "";
	} else if (!has_id(own, id) || frontend_now_us(keys.frontend) >= keys.renew_us ||
	           (frontend_clocks_agree(keys.frontend) &&
	            own->expires_ms - now_ms < REPORT_LIFETIME_MS / 2)) {
		put.key = keys.node;
		put.expires_ms = now_ms + REPORT_LIFETIME_MS;
		put.lifetime_ms = REPORT_LIFETIME_MS;
	} else if (secrets_keyring() != NULL && !has_id(sealing, id) &&
	           (sealing == NULL || all_nodes_have(id))) {
		put.conditional = true;
		put.revision = sealing == NULL ? 0 : sealing->revision;
		id = sealing == NULL ? keyring->keys[0].id : id;
	} else {
		return;
	}
	put.value = text_view(id);
	frontend_table_submit(keys.frontend, &keys.write, &put);
}

bool key_file_tick(void)
{
	bool changed;

	if (keys.path != NULL && (file_watch_poll(keys.watch) || keys.may_be_outdated))
		reload();
	if (keys.write.id == 0 && frontend_is_serving(keys.frontend) && !keys.mirror.lost &&
	    frontend_now_us(keys.frontend) >= keys.retry_us)
		update_table();
	changed = keys.changed;
	keys.changed = false;
	return changed;
}

void key_file_set_alarm(const char *missing_id)
{
	const struct table_row *sealing = find_row("");
	const struct table_row *other = keys.path == NULL ? find_other_report() : NULL;
	char text[ALARM_TEXT_MAX] = "";
	char id[KEYRING_ID_LEN + 1];

	if (keys.wrong && sealing != NULL) {
		(void)snprintf(id, sizeof id, "%.*s", (int)sealing->value.len,
		               (const char *)sealing->value.at);
		missing_id = id;
	}
	if (other != NULL)
		(void)snprintf(
		    text, sizeof text,
		    "secrets_key_file is set on %.*s but not on this node, which therefore "
		    "runs no mutating calls. Copy the file, set it and restart this node",
		    (int)(other->key.len < 200 ? other->key.len : 200),
		    (const char *)other->key.at);
	else if (keys.cause != NULL)
		(void)snprintf(text, sizeof text,
		               "cannot use %.200s: %.100s. Nothing was deleted; copy the file from "
		               "another node",
		               keys.path, keys.cause);
	else if (missing_id != NULL && keys.path != NULL)
		(void)snprintf(
		    text, sizeof text,
		    "%.200s lacks key %.8s. Nothing was deleted; copy the file from another "
		    "node or, if the key is gone, add the line \"lost %.8s\"",
		    keys.path, missing_id, missing_id);
	if (strcmp(text, keys.alarm) != 0)
		frontend_set_alarm(keys.frontend, ALARM_SECRETS_KEY,
		                   NULL); /* to replace its text */
	memcpy(keys.alarm, text, sizeof text);
	frontend_set_alarm(keys.frontend, ALARM_SECRETS_KEY, text[0] == '\0' ? NULL : text);
}

const char *key_file_problem(void)
{
	return keys.alarm[0] == '\0' ? NULL : keys.alarm;
}

void key_file_configure(const char *path, const char *node)
{
	keys.path = path;
	keys.node = node;
}

void key_file_open(struct frontend *f, struct uv_loop_s *loop)
{
	keys.frontend = f;
	keys.write.on_reply = on_written;
	keys.mirror = (struct table_mirror){.table = &secrets_keys_table, .on_change = select_key};
	frontend_mirror_table(f, &keys.mirror);
	if (keys.path == NULL)
		return;
	reload();
	keys.watch = file_watch_open(loop, keys.path);
}

void key_file_stop_watching(void)
{
	file_watch_close(keys.watch);
	keys.watch = NULL;
}

void key_file_close(void)
{
	table_mirror_close(&keys.mirror);
	OPENSSL_cleanse(&keys.previous, sizeof keys.previous);
	OPENSSL_cleanse(&keys.keyring, sizeof keys.keyring);
}
