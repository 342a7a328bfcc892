#include "node/feature/homes/entries.h"

#include <dirent.h>
#include <errno.h>
#include <fts.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/base/user_name.h"
#include "upstream/process/disk_quota.h"
#include "upstream/process/homes.h"

bool homes_is_id(const char *text)
{
	return strlen(text) == HOME_ID_SIZE - 1 && strspn(text, "0123456789abcdef") == strlen(text);
}

static int is_entry(const struct dirent *item)
{
	return homes_is_id(item->d_name);
}

static void add_fact(json_t *home, const char *entry, const char *name)
{
	char value[HOME_FACT_SIZE];

	if (home_fact_read(entry, name, value) == 0)
		(void)json_object_set_new(home, name, json_text(value));
}

static void add_usage(json_t *home, const char *entry)
{
	char path[2 * PATH_MAX];
	char *roots[] = {path, NULL};
	json_int_t bytes = 0;
	time_t written = 0;
	const FTSENT *file;
	FTS *walk;

	(void)snprintf(path, sizeof path, "%s/home", entry);
	walk = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
	while (walk != NULL && (file = fts_read(walk)) != NULL) {
		if (file->fts_info != FTS_F)
			continue;
		bytes += file->fts_statp->st_blocks * S_BLKSIZE;
		if (file->fts_statp->st_mtime > written)
			written = file->fts_statp->st_mtime;
	}
	if (walk != NULL)
		(void)fts_close(walk);
	(void)json_object_set_new(home, "path", json_text(path));
	(void)json_object_set_new(home, "bytes", json_integer(bytes));
	(void)json_object_set_new(home, "written_ms", json_integer((json_int_t)written * 1000));
}

static void add_status(json_t *home, const char *directory, const char *entry)
{
	char claims[2 * PATH_MAX];
	char value[HOME_FACT_SIZE];
	struct home_claim original;
	const char *status = "original";
	int64_t rank = 0;
	const bool has_rank = home_entry_rank(entry, &rank) == 0;

	(void)snprintf(claims, sizeof claims, "%s/" HOME_CLAIMS_DIRECTORY, directory);
	(void)home_fact_read(claims, json_get_str(home, "id"), value);
	original = home_claim_decode(value, 0);
	if (!home_entry_has_user(entry))
		status = "no user";
	else if (has_rank && rank == 0)
		status = "only caches";
	else if (original.rank == 0)
		status = "has files";
	else if (original.rank != rank)
		status = "set aside";
	if (home_entry_is_over_quota(entry))
		status = "over quota";
	if (text_starts_with(json_get_str(home, "id"), HOME_WITHHELD_PREFIX))
		status = "withheld";
	(void)json_object_set_new(home, "status", json_string(status));
	(void)json_object_set_new(home, "rank", json_integer(rank));
	if (home_fact_read(entry, HOME_FACT_REMOVAL, value) == 0)
		(void)json_object_set_new(home, "removal_ms",
		                          json_integer(strtoll(value, NULL, 10)));
	if (original.rank != 0)
		(void)json_object_set_new(home, "original_node", json_string(original.node));
}

/* An entry that no process has used since an upgrade has only the digest of its principal. */
static bool belongs_to(const char *entry, const char *user)
{
	char principal[HOME_FACT_SIZE];
	char value[HOME_FACT_SIZE];
	char key_holder[HOME_OWNER_SIZE];
	char owner[HOME_OWNER_SIZE];

	if (home_fact_read(entry, HOME_FACT_USER, value) == 0 && user_names_equal(value, user))
		return true;
	(void)snprintf(principal, sizeof principal, "user:%s", user);
	disk_quota_principal_id(principal, key_holder);
	disk_quota_principal_id(user, owner);
	(void)home_fact_read(entry, HOME_FACT_OWNER, value);
	return strcmp(value, key_holder) == 0 || strcmp(value, owner) == 0;
}

json_t *homes_list_entries(const char *directory, const json_t *filter)
{
	const char *user = json_opt_str(filter, "user");
	const char *id = json_opt_str(filter, "id");
	struct dirent **items = NULL;
	const int n = scandir(directory, &items, is_entry, alphasort);
	json_t *homes;

	if (n < 0 && errno != ENOENT)
		return NULL;
	homes = json_array();
	for (int i = 0; i < n; i++) {
		const bool has_id = id == NULL || strcmp(id, items[i]->d_name) == 0;
		char entry[PATH_MAX + NAME_MAX + 1];

		(void)snprintf(entry, sizeof entry, "%s/%s", directory, items[i]->d_name);
		if (has_id && (user == NULL || belongs_to(entry, user))) {
			json_t *home = json_pack("{s:s}", "id", items[i]->d_name);

			add_fact(home, entry, HOME_FACT_USER);
			add_fact(home, entry, HOME_FACT_SERVER);
			add_fact(home, entry, HOME_FACT_OWNER);
			add_usage(home, entry);
			add_status(home, directory, entry);
			(void)json_array_append_new(homes, home);
		}
		free(items[i]);
	}
	free((void *)items);
	return homes;
}
