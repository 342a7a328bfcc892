#include "node/backup_check.h"

#include <stdlib.h>

#include "config/config.h"
#include "gateway/revision/store.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "node/config_check.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/secrets/shared.h"
#include "replication/table/list.h"
#include "upstream/check.h"

/* What a walk through the backup's tables uses and finds. */
struct walk {
	const struct keyring *keyring; /* NULL if the node has no usable one */
	json_t *missing_keys;          /* the IDs, as keys */
	json_t *shared_secrets;        /* as in struct upstream_set_options */
};

/* sealed starts with the ID of its key. */
static void require_key(struct walk *walk, struct bytes_view sealed)
{
	if (sealed.len < KEYRING_ID_LEN)
		return;
	if (walk->keyring != NULL &&
	    (keyring_find(walk->keyring, sealed) >= 0 || keyring_is_lost(walk->keyring, sealed)))
		return;
	(void)json_object_setn_new(walk->missing_keys, (const char *)sealed.at, KEYRING_ID_LEN,
	                           json_true());
}

/* The row with the empty key names the key that seals. */
static void on_key_row(void *walk, const struct table_row *row)
{
	if (row->key.len == 0)
		require_key(walk, row->value);
}

static void on_secret_row(void *walk, const struct table_row *row)
{
	json_auto_t *record = json_parse(row->value);

	require_key(walk, text_view(json_get_str(record, "sealed")));
}

static void on_shared_secret_row(void *arg, const struct table_row *row)
{
	struct walk *walk = arg;
	char *name = xstrndup((const char *)row->key.at, row->key.len);
	json_auto_t *record = json_parse(row->value);
	json_t *value = shared_secret_open(walk->keyring, name, record);

	on_secret_row(walk, row);
	(void)json_object_set_new(walk->shared_secrets, name, value != NULL ? value : json_null());
	free(name);
}

/* cause is why the key file at path cannot be used, or NULL. */
static void report_missing_keys(const struct walk *walk, const char *path, const char *cause,
                                struct error_list *errors)
{
	const char *id;
	json_t *unused;

	json_object_foreach (walk->missing_keys, id, unused) {
		if (path[0] == '\0')
			error_add(errors, NULL,
			          "the backup needs key %s, but secrets_key_file is not set", id);
		else if (cause != NULL)
			error_add(errors, NULL, "the backup needs key %s, but cannot use %s: %s",
			          id, path, cause);
		else
			error_add(errors, NULL, "cannot decrypt the backup: %s lacks key %s", path,
			          id);
		error_add_fix(errors,
		              "install the key file from the time of the backup or, if the key is "
		              "gone, one with the line \"lost %s\"",
		              id);
	}
}

static json_t *check_revision(const struct node_config *config, const struct store *backup,
                              struct walk *walk)
{
	AUTO_BUF exported = buf_with_limit(SIZE_MAX);
	json_t *parts[REVISION_PARTS] = {NULL, NULL};
	enum status st = revision_export(backup, &exported);
	uint64_t number = 0;
	json_t *needs;

	require_key(walk, revision_exported_sealed_servers(buf_view(&exported)));
	if (st == ST_OK)
		st = revision_import(buf_view(&exported), walk->keyring, &number, parts);
	if (st == ST_OK) {
		needs = config_check_needs(config, parts[REVISION_SERVERS], parts[REVISION_RULES],
		                           walk->shared_secrets);
	} else {
		needs = json_array();
		upstream_needs_add(needs, NULL, "cannot read the servers in the backup",
		                   "without their key, replace them after the restore with "
		                   "`erlmcp-admin apply --force --servers FILE`",
		                   true);
	}
	json_decref(parts[REVISION_SERVERS]);
	json_decref(parts[REVISION_RULES]);
	return needs;
}

json_t *backup_check(const struct node_config *config, const struct store *backup,
                     struct error_list *errors)
{
	const char *path = config_get_text(config, "secrets_key_file");
	struct walk walk = {.missing_keys = json_object(), .shared_secrets = json_object()};
	const char *cause = NULL;
	struct keyring keyring;
	struct buf key_text;
	json_t *needs;

	if (key_file_read(path, &key_text, &keyring, &cause) == ST_OK)
		walk.keyring = &keyring;
	if (path[0] != '\0') /* the row stays when a cluster stops using keys */
		table_foreach(backup, &secrets_keys_table, 0, on_key_row, &walk);
	table_foreach(backup, &personal_secrets_table, 0, on_secret_row, &walk);
	table_foreach(backup, &shared_secrets_table, 0, on_shared_secret_row, &walk);
	needs = check_revision(config, backup, &walk);
	report_missing_keys(&walk, path, walk.keyring == NULL ? cause : NULL, errors);
	key_file_wipe(&key_text, &keyring);
	json_decref(walk.missing_keys);
	json_decref(walk.shared_secrets);
	return needs;
}
