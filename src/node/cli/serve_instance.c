#include "node/cli/serve_instance.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/options.h"
#include "lib/base/text.h"
#include "lib/os/lockfile.h"
#include "node/cli/cli.h"
#include "node/cli/options.h"

#define DIRECTORY_PREFIX "erlmcp-serve-"
#define RECORD_FILE      "serve-options" /* its header is the cookie, a space and the URL */

enum { INSTANCES_MAX = 16, NODES_MAX = 9, DATA_DIR_MAX = 128 };

/* The data directory of one running node of each instance. */
struct instances {
	char data_dirs[INSTANCES_MAX][DATA_DIR_MAX];
	size_t n;
};

bool serve_instance_record(const struct cli *c, const char *url)
{
	char header[CONFIG_COOKIE_MAX + 128];
	char path[CONFIG_PATH_MAX + 16];

	(void)snprintf(header, sizeof header, "%s %s", c->config.values.cookie, url);
	(void)snprintf(path, sizeof path, "%s/" RECORD_FILE, c->config.values.data_dir);
	return cli_save_options(c, path, header) == ST_OK;
}

/* Add the options of the node in data_dir to c. Returns the record's header, or NULL. */
static const char *restore_record(struct cli *c, const char *data_dir)
{
	char path[CONFIG_PATH_MAX + 16];
	const char *header = NULL;

	(void)snprintf(path, sizeof path, "%s/" RECORD_FILE, data_dir);
	if (cli_restore_options(c, path, &header) != ST_OK || strchr(header, ' ') == NULL)
		return NULL;
	return header;
}

static void add_instance(struct instances *found, const char *parent, const char *name)
{
	char *dir = found->data_dirs[found->n];
	struct stat info;
	pid_t pid;

	if (snprintf(dir, DATA_DIR_MAX, "%s/%s", parent, name) + 3 > DATA_DIR_MAX ||
	    lstat(dir, &info) != 0 || !S_ISDIR(info.st_mode) || info.st_uid != geteuid() ||
	    (info.st_mode & (S_IRWXG | S_IRWXO)) != 0)
		return;
	for (size_t node = 1, len = strlen(dir); node <= NODES_MAX; node++) {
		(void)snprintf(dir + len, DATA_DIR_MAX - len, "/%zu", node);
		if (lockfile_holder(dir, &pid) == ST_OK) {
			found->n++;
			return;
		}
	}
}

/* Return true if no other user can replace this user's entries in a directory. */
static bool protects_entries(const struct stat *info)
{
	return (info->st_uid == 0 || info->st_uid == geteuid()) &&
	       ((info->st_mode & S_ISVTX) != 0 || (info->st_mode & (S_IWGRP | S_IWOTH)) == 0);
}

static void scan_directory(struct instances *found, const char *parent)
{
	const struct dirent *entry;
	struct stat info;
	DIR *dir = stat(parent, &info) == 0 && protects_entries(&info) ? opendir(parent) : NULL;

	if (dir == NULL)
		return;
	while (found->n < INSTANCES_MAX && (entry = readdir(dir)) != NULL) {
		if (text_starts_with(entry->d_name, DIRECTORY_PREFIX))
			add_instance(found, parent, entry->d_name);
	}
	(void)closedir(dir);
}

/* /tmp is only a fallback, so that TMPDIR can be used to keep instances apart. */
static void find_instances(struct instances *ret)
{
	const char *tmpdir = getenv("TMPDIR");

	if (tmpdir != NULL && tmpdir[0] != '\0')
		scan_directory(ret, tmpdir);
	if (ret->n == 0)
		scan_directory(ret, "/tmp");
}

static void print_choices(struct cli *c, const struct instances *found)
{
	(void)fprintf(stderr,
	              "%s: %zu instances of `erlmcp serve` are running. Choose one by adding its "
	              "option:\n",
	              c->program, found->n);
	for (size_t i = 0; i < found->n; i++) {
		const char *header;

		c->n_options = 0;
		header = restore_record(c, found->data_dirs[i]);
		(void)fprintf(stderr, "  --data-dir %s  #%s\n", found->data_dirs[i],
		              header == NULL ? " unknown URL" : strchr(header, ' '));
	}
}

static enum serve_instance_result use_instance(struct cli *c, const char *data_dir, bool announce)
{
	const char *header = restore_record(c, data_dir);
	char cookie[CONFIG_COOKIE_MAX];

	if (header == NULL)
		return SERVE_INSTANCE_NONE;
	(void)snprintf(cookie, sizeof cookie, "%.*s", (int)strcspn(header, " "), header);
	(void)setenv("ERLANG_COOKIE", cookie, 1);
	if (announce)
		(void)fprintf(stderr, "%s: using `erlmcp serve` at%s\n", c->program,
		              strchr(header, ' '));
	return SERVE_INSTANCE_SELECTED;
}

/* Find the running instances of serve, unless the command refers to a permanent node. */
static void find_candidates(const struct cli *c, struct instances *ret)
{
	const struct config *config = &c->config;
	pid_t pid;

	/* A health check of a configured node must never be answered by another one. */
	if (config_is_set(config, "data_dir") || config_is_set(config, "node_name") ||
	    config_is_set(config, "seed_nodes") || config_is_set(config, "quorum_size"))
		return;
	find_instances(ret);
	if (ret->n > 0 &&
	    (!cli_disk_is_responsive(c) || lockfile_holder(config->values.data_dir, &pid) == ST_OK))
		ret->n = 0;
}

/* The name alone is not enough, because an operator may give it to a permanent node's directory. */
static bool has_instance_data_dir(const struct cli *c)
{
	const char *data_dir = c->config.values.data_dir;
	char path[CONFIG_PATH_MAX + 16];

	(void)snprintf(path, sizeof path, "%s/" RECORD_FILE, data_dir);
	return strstr(data_dir, "/" DIRECTORY_PREFIX) != NULL && access(path, F_OK) == 0;
}

bool serve_instance_is_addressed(const struct cli *c)
{
	struct instances found = {0};
	pid_t pid;

	if (has_instance_data_dir(c))
		return lockfile_holder(c->config.values.data_dir, &pid) == ST_OK;
	find_candidates(c, &found);
	return found.n > 0;
}

enum serve_instance_result serve_instance_select(struct cli *c)
{
	struct instances found = {0};

	if (has_instance_data_dir(c))
		return use_instance(c, c->config.values.data_dir, false);
	find_candidates(c, &found);
	if (found.n == 0)
		return SERVE_INSTANCE_NONE;
	if (found.n == 1)
		return use_instance(c, found.data_dirs[0], true);
	print_choices(c, &found);
	return SERVE_INSTANCE_SEVERAL;
}
