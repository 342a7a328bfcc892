#include "upstream/package/pruning.h"

#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/text.h"
#include "upstream/sandbox/sandbox.h"

/* A symbolic link in an installation that has been in force. Its target is a number, which is
 * higher for those that came into force later. */
#define RANK "in-force"

enum { ROLLBACKS_MAX = 2 };

bool package_has_same_owner(const char *name, const char *other)
{
	return strncmp(name, other, strcspn(name, "-") + 1) == 0;
}

static bool has_same_recipe(const char *name, const char *other)
{
	const char *dash = strrchr(name, '-');

	return dash != NULL && strncmp(name, other, (size_t)(dash - name) + 1) == 0;
}

/* Returns 0 if it has never been in force. */
static uint64_t read_rank(const char *name)
{
	char path[PATH_MAX];
	char text[32] = "";

	(void)snprintf(path, sizeof path, "%s/" RANK, name);
	return readlink(path, text, sizeof text - 1) > 0 ? strtoull(text, NULL, 10) : 0;
}

static void write_rank(const char *name, uint64_t rank)
{
	char *path = xasprintf("%s/" RANK, name);
	char *temporary = xasprintf("%s.new", path);
	char *text = xasprintf("%llu", (unsigned long long)rank);

	(void)unlink(temporary);
	if (symlink(text, temporary) == 0)
		(void)rename(temporary, path);
	free(path);
	free(temporary);
	free(text);
}

static void record_ranks(const glob_t *all, char *const *items)
{
	uint64_t highest = 0;

	for (size_t i = 0; i < all->gl_pathc; i++) {
		const uint64_t rank = read_rank(all->gl_pathv[i]);

		highest = MAX(highest, rank);
	}
	for (; *items != NULL; items++) {
		if (text_starts_with(*items, PACKAGE_IN_FORCE))
			write_rank(basename(*items), ++highest);
	}
}

/* An update replaces an installation for good, because a rollback changes only the recipe. */
static bool serves_rollbacks(const glob_t *all, const char *name)
{
	const uint64_t rank = read_rank(name);
	const char *counted[ROLLBACKS_MAX + 1];
	size_t n = 0;

	for (size_t i = 0; rank > 0 && i < all->gl_pathc; i++) {
		const char *other = all->gl_pathv[i];
		bool is_new = true;

		if (!package_has_same_owner(name, other) || read_rank(other) <= rank)
			continue;
		for (size_t j = 0; j < n; j++)
			is_new = is_new && !has_same_recipe(counted[j], other);
		if (has_same_recipe(name, other) || (is_new && n == ROLLBACKS_MAX))
			return false;
		if (is_new)
			counted[n++] = other;
	}
	return rank > 0;
}

/* The time of an installation's directory is when it was last needed. */
static void prune_one(const glob_t *all, const char *name, char *const *items)
{
	const time_t retention_s = (time_t)SANDBOX_HOME_RETENTION_DAYS * 24 * 3600;
	bool has_named_owner = false;
	bool has_successor = false;
	bool is_in_use = false;
	bool is_kept;
	struct stat st;

	if (lstat(name, &st) != 0)
		return;
	for (; *items != NULL; items++) {
		const bool is_directory = (*items)[0] == '/';

		if (!package_has_same_owner(basename(*items), name))
			continue;
		has_named_owner = true;
		has_successor = has_successor || is_directory;
		is_in_use = is_in_use || (is_directory && strcmp(basename(*items), name) == 0);
	}
	is_kept = !has_named_owner || serves_rollbacks(all, name);
	if (is_in_use || (is_kept && has_successor))
		(void)utimensat(AT_FDCWD, name, NULL, 0);
	else if (!is_kept || time(NULL) - st.st_mtime > retention_s)
		sandbox_discard("..", name);
}

void package_prune(char *const *items)
{
	glob_t all = {0};

	if (glob("*", 0, NULL, &all) == 0) {
		record_ranks(&all, items);
		for (size_t i = 0; i < all.gl_pathc; i++)
			prune_one(&all, all.gl_pathv[i], items);
	}
	globfree(&all);
}
