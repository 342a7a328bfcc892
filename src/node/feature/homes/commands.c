#include "node/feature/homes/commands.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/base/user_name.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"
#include "node/cli/survey.h"
#include "node/cli/text_table.h"
#include "upstream/process/disk_quota.h"
#include "upstream/process/homes.h"

enum { REQUEST_TIMEOUT_MS = 10000, MIB = 1 << 20 };

static int send_request(struct cli *c, const char *name, const char *argument, char ret[PATH_MAX])
{
	const struct control_request request = {c->config.values.data_dir, name, &argument,
	                                        argument != NULL, REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	const int code = cli_request(c, &request, &response);

	if (code != CLI_OK)
		return code;
	(void)snprintf(ret, PATH_MAX, "%s", response.out.len > 0 ? buf_text(&response.out) : "");
	if (response.err.len > 0)
		(void)fprintf(stderr, "%s: %s", c->program, buf_text(&response.err));
	return response.exit_code;
}

/* The service's settings may differ from those that this process sees. */
static int find_directory(struct cli *c, char ret[PATH_MAX])
{
	const int code = survey_connect_local(c);

	return code == CLI_OK ? send_request(c, HOMES_DIRECTORY_REQUEST, NULL, ret) : code;
}

static bool is_id(const char *text)
{
	return strlen(text) == HOME_ID_SIZE - 1 && strspn(text, "0123456789abcdef") == strlen(text);
}

static int is_entry(const struct dirent *item)
{
	return is_id(item->d_name);
}

/* --- Listing --------------------------------------------------------------------------------- */

static void add_fact(json_t *home, const char *entry, const char *name)
{
	char value[HOME_FACT_SIZE];

	if (home_fact_read(entry, name, value) == 0)
		(void)json_object_set_new(home, name, json_string(value));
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
	(void)json_object_set_new(home, "path", json_string(path));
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

	(void)snprintf(claims, sizeof claims, "%s/" HOME_CLAIMS_DIRECTORY, directory);
	(void)home_fact_read(claims, json_get_str(home, "id"), value);
	original = home_claim_decode(value, 0);
	if (!home_entry_has_user(entry))
		status = "no user";
	else if (home_entry_rank(entry, &rank) == 0 && rank == 0)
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

/* Returns a new array, or NULL with the cause in errno. user may be NULL. */
static json_t *list_homes(const char *directory, const char *user)
{
	struct dirent **items = NULL;
	const int n = scandir(directory, &items, is_entry, alphasort);
	json_t *homes;

	if (n < 0 && errno != ENOENT)
		return NULL;
	homes = json_array();
	for (int i = 0; i < n; i++) {
		char entry[PATH_MAX + NAME_MAX + 1];

		(void)snprintf(entry, sizeof entry, "%s/%s", directory, items[i]->d_name);
		if (user == NULL || belongs_to(entry, user)) {
			json_t *home = json_pack("{s:s}", "id", items[i]->d_name);

			add_fact(home, entry, HOME_FACT_USER);
			add_fact(home, entry, HOME_FACT_SERVER);
			add_usage(home, entry);
			add_status(home, directory, entry);
			(void)json_array_append_new(homes, home);
		}
		free(items[i]);
	}
	free((void *)items);
	return homes;
}

static void format_homes(const char *directory, const json_t *homes, struct buf *b)
{
	AUTO_TEXT_TABLE table = {0};
	const json_t *home;
	size_t i;

	text_table_add_row(&table, "ID", "USER", "SERVER", "WRITTEN", "SIZE", "STATUS",
	                   "ORIGINAL ON");
	json_array_foreach (homes, i, home) {
		const long long written_ms = json_get_int(home, "written_ms");
		char written[32] = "";

		if (written_ms != 0)
			(void)format_minute(written_ms, written, sizeof written);
		text_table_add_row(&table, json_opt_str(home, "id"),
		                   json_opt_str(home, HOME_FACT_USER),
		                   json_opt_str(home, HOME_FACT_SERVER), written);
		text_table_add_cellf(&table, "%lld MiB",
		                     (json_get_int(home, "bytes") + MIB - 1) / MIB);
		text_table_add_cell(&table, json_opt_str(home, "status"));
		text_table_add_cell(&table, json_opt_str(home, "original_node"));
	}
	text_table_format(&table, b);
	buf_printf(b, "The files are in %s/ID/home.\n", directory);
}

static int list_command(struct cli *c)
{
	AUTO_BUF out = buf_with_limit(SIZE_MAX);
	json_auto_t *homes = NULL;
	char directory[PATH_MAX];
	const int code = find_directory(c, directory);

	config_close(&c->config);
	if (code != CLI_OK)
		return code;
	homes = list_homes(directory, c->args[0]);
	if (homes == NULL) {
		(void)fprintf(stderr, "%s: cannot list %s: %s\n", c->program, directory,
		              strerror(errno));
		return CLI_FAILED;
	}
	if (cli_flag_is_set(c, "--json"))
		json_write_line(&out, json_incref(homes));
	else
		format_homes(directory, homes, &out);
	if (buf_text(&out) == NULL)
		return CLI_FAILED;
	(void)fputs(buf_text(&out), stdout);
	return CLI_OK;
}

/* --- Clearing -------------------------------------------------------------------------------- */

static const char *describe_failure(int error)
{
	if (error == ENOENT)
		return "this node has no such home; see `erlmcp-admin home list`";
	if (error == EWOULDBLOCK)
		return "a server is using it; `erlmcp-admin user block` stops a user's servers";
	return strerror(error);
}

/* The lock keeps a process from starting in the entry meanwhile. Returns 0 or an errno value. */
static int delete_unused(const char *entry)
{
	const int fd = open(entry, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	char discarded[PATH_MAX];
	int error;

	if (fd < 0)
		return errno;
	error = flock(fd, LOCK_EX | LOCK_NB) == 0 ? home_entry_discard(entry, discarded) : errno;
	if (error == 0)
		error = home_entry_delete(discarded);
	(void)close(fd);
	return error;
}

static int clear_home(struct cli *c, const char *directory, const char *id)
{
	char entry[PATH_MAX + HOME_ID_SIZE];
	char detail[3 * HOME_FACT_SIZE];
	char server[HOME_FACT_SIZE];
	char user[HOME_FACT_SIZE];
	char path[PATH_MAX];
	int error = ENOENT;

	(void)snprintf(entry, sizeof entry, "%s/%s", directory, id);
	(void)home_fact_read(entry, HOME_FACT_SERVER, server);
	(void)home_fact_read(entry, HOME_FACT_USER, user);
	if (is_id(id))
		error = delete_unused(entry);
	if (error != 0) {
		(void)fprintf(stderr, "%s: cannot delete the home %s: %s\n", c->program, id,
		              describe_failure(error));
		return CLI_FAILED;
	}
	(void)snprintf(detail, sizeof detail, "%s (user %s, server %s)", id,
	               user[0] == '\0' ? "-" : user, server[0] == '\0' ? "-" : server);
	(void)printf("deleted the home %s\n", detail);
	return send_request(c, HOMES_CLEARED_REQUEST, detail, path);
}

static int clear_command(struct cli *c)
{
	char directory[PATH_MAX];
	int code = find_directory(c, directory);

	if (code == CLI_OK)
		code = clear_home(c, directory, c->args[0]);
	config_close(&c->config);
	return code;
}

const struct cli_command home_commands[] = {
    {.name = "home list",
     .group = CLI_GROUP_USERS,
     .args = "[USER] [--json]",
     .summary = "List the servers' home directories on this node",
     .example = "alice",
     .max_args = 1,
     .flags = cli_json_flags,
     .run = list_command},
    {.name = "home clear",
     .group = CLI_GROUP_USERS,
     .args = "ID",
     .summary = "Delete a home directory on this node",
     .details = "Its files cannot be recovered. `home list` shows the IDs.",
     .example = "a9ada7fc9a8be2a1e7c50acc",
     .min_args = 1,
     .max_args = 1,
     .run = clear_command},
    {0},
};
