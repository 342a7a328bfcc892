#include "upstream/package/store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "upstream/config/registries.h"
#include "upstream/package/contents.h"
#include "upstream/package/download_cache.h"
#include "upstream/package/engines.h"
#include "upstream/package/pruning.h"
#include "upstream/sandbox/sandbox.h"

#define DESCRIPTION "description.json"
#define DISCARDED   "discarded"

/* What package managers and their scripts leave in an installation that instances must not see:
 * caches, logs and the files in which tools keep credentials. */
#define IN_HOME(path) SANDBOX_PACKAGE_HOME "/" path
static const char *const installer_files[] = {PACKAGE_CACHE "/_cacache",
                                              PACKAGE_CACHE "/_logs",
                                              PACKAGE_UV_CACHE,
                                              IN_HOME(REGISTRIES_COPIES),
                                              IN_HOME(".npm"),
                                              IN_HOME(".npmrc"),
                                              IN_HOME(".yarnrc"),
                                              IN_HOME(".yarnrc.yml"),
                                              IN_HOME(".node-gyp"),
                                              IN_HOME(".pip"),
                                              IN_HOME(".pypirc"),
                                              IN_HOME(".netrc"),
                                              IN_HOME(".git-credentials"),
                                              IN_HOME(".gitconfig"),
                                              IN_HOME(".ssh"),
                                              IN_HOME(".gnupg"),
                                              IN_HOME(".aws"),
                                              IN_HOME(".docker"),
                                              IN_HOME(".cargo/credentials.toml"),
                                              IN_HOME(".cache/node-gyp"),
                                              IN_HOME(".cache/pip"),
                                              IN_HOME(".cache/uv"),
                                              IN_HOME(".cache/yarn"),
                                              IN_HOME(".config/gcloud"),
                                              IN_HOME(".config/gh"),
                                              IN_HOME(".config/git"),
                                              IN_HOME(".config/pip"),
                                              IN_HOME(".config/uv"),
                                              IN_HOME(".local/share/uv/credentials")};

[[noreturn]] static void fail(const char *operation, const char *path)
{
	(void)fprintf(stderr, "cannot %s %s: %s; check upstream_home_dir\n", operation, path,
	              strerror(errno));
	_exit(1);
}

static void enter_new_directory(const char *path)
{
	if ((mkdir(path, S_IRWXU) != 0 && errno != EEXIST) || chdir(path) != 0)
		fail("create", path);
}

/* Report the installation in the working directory, and exit. */
[[noreturn]] static void report(json_t *description)
{
	char directory[PATH_MAX];

	(void)json_object_set_new(description, "old_nodejs",
	                          package_engines_check(json_get_str(description, "executable")));
	if (getcwd(directory, sizeof directory) == NULL ||
	    json_object_set_new(description, "directory", json_string(directory)) != 0 ||
	    json_dumpfd(description, STDOUT_FILENO, 0) != 0)
		fail("report", "the installation");
	_exit(0);
}

/* Return the description of an installation if it is complete, otherwise NULL. */
static json_t *load_description(const char *directory)
{
	char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/" PACKAGE_FILES, directory);
	if (access(path, F_OK) != 0)
		return NULL;
	/* A crash may have come between the rename and the link. */
	(void)snprintf(path, sizeof path, "%s/" PACKAGE_STAGING, directory);
	if (symlink(PACKAGE_FILES, path) != 0 && errno != EEXIST)
		fail("create", path);
	(void)snprintf(path, sizeof path, "%s/" DESCRIPTION, directory);
	return json_load_file(path, 0, NULL);
}

static DIR *open_packages(void)
{
	DIR *stream = opendir(".");

	if (stream == NULL)
		fail("read", SANDBOX_PACKAGES);
	return stream;
}

/* An upstream installs one version at a time, so its incomplete ones have been abandoned. */
[[noreturn]] static void find(const char *prefix, bool reuse)
{
	DIR *stream = open_packages();
	unsigned long complete = 0;
	unsigned long highest = 0;
	const struct dirent *entry;
	char name[NAME_MAX + 1];

	while ((entry = readdir(stream)) != NULL) {
		const char *dash = strrchr(entry->d_name, '-');
		const unsigned long number = dash == NULL ? 0 : strtoul(dash + 1, NULL, 10);
		json_auto_t *description = NULL;

		if (!package_has_same_owner(prefix, entry->d_name))
			continue;
		description = load_description(entry->d_name);
		highest = number > highest ? number : highest;
		if (description == NULL)
			sandbox_discard("..", entry->d_name);
		else if (text_starts_with(entry->d_name, prefix) && number > complete)
			complete = number;
	}
	(void)closedir(stream);
	reuse = reuse && complete > 0;
	(void)snprintf(name, sizeof name, "%s-%lu", prefix, reuse ? complete : highest + 1);
	enter_new_directory(name);
	if (!reuse && (mkdir(PACKAGE_STAGING, S_IRWXU) != 0 ||
	               mkdir(PACKAGE_STAGING "/" SANDBOX_PACKAGE_HOME, S_IRWXU) != 0))
		fail("create", name);
	report(reuse ? load_description(".") : json_object());
}

/* This process is not confined, so it must not follow a link that an install script has made. */
static void discard_installer_files(const char *directory)
{
	char root[PATH_MAX];

	if (getcwd(root, sizeof root) == NULL || mkdir(DISCARDED, S_IRWXU) != 0)
		fail("write", directory);
	for (size_t i = 0; i < ARRAY_LEN(installer_files); i++) {
		char path[2 * PATH_MAX];
		char real[PATH_MAX];
		char to[64];
		char *slash;

		(void)snprintf(path, sizeof path, "%s/" PACKAGE_STAGING "/%s", root,
		               installer_files[i]);
		(void)snprintf(to, sizeof to, DISCARDED "/%zu", i);
		slash = strrchr(path, '/');
		*slash = '\0';
		if (realpath(path, real) == NULL || strcmp(path, real) != 0)
			continue;
		*slash = '/';
		if (rename(path, to) != 0 && errno != ENOENT && errno != ENOTDIR)
			fail("remove", path);
	}
	sandbox_discard("../..", DISCARDED);
}

[[noreturn]] static void commit(const char *directory, const char *name, const char *program)
{
	json_t *description;
	int fd;

	if (chdir(directory) != 0 || chdir(PACKAGE_STAGING) != 0)
		fail("enter", directory);
	description = package_contents_describe(name, program);
	if (description == NULL) {
		(void)fprintf(stderr, "the package has no executable named %s; name one with %s\n",
		              program[0] != '\0' ? program : "after it",
		              name[0] != '\0' ? "--package PACKAGE PROGRAM"
		                              : "--from PACKAGE PROGRAM");
		_exit(1);
	}
	if (chdir(directory) != 0)
		fail("enter", directory);
	discard_installer_files(directory);
	fd = open(".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0 || json_dump_file(description, DESCRIPTION, 0) != 0 || syncfs(fd) != 0 ||
	    rename(PACKAGE_STAGING, PACKAGE_FILES) != 0 || fsync(fd) != 0)
		fail("write", directory);
	report(load_description("."));
}

/* The home has the credentials. npx would take its tree for complete, and run no script. */
[[noreturn]] static void clear(const char *directory)
{
	static const char home[] = PACKAGE_STAGING "/" SANDBOX_PACKAGE_HOME;
	static const char trees[] = PACKAGE_STAGING "/" PACKAGE_NPX_TREES;

	if (chdir(directory) != 0)
		fail("enter", directory);
	sandbox_discard("../..", home);
	sandbox_discard("../..", trees);
	if (mkdir(home, S_IRWXU) != 0 || (rmdir(trees) != 0 && errno != ENOENT))
		fail("clear", directory);
	if (!package_cache_remove_credentials(PACKAGE_STAGING))
		fail("remove the credentials from", directory);
	_exit(0);
}

void package_store_main(char **argv)
{
	size_t argc = 0;

	while (argv[argc] != NULL)
		argc++;
	if (argc >= 3 && strcmp(argv[1], "prune") == 0) {
		if (chdir(argv[2]) != 0 || chdir(SANDBOX_PACKAGES) != 0)
			_exit(0);
		package_prune(argv + 3);
		_exit(0);
	}
	if (argc == 3 && strcmp(argv[1], "clear") == 0)
		clear(argv[2]);
	if (argc == 5 && strcmp(argv[1], "commit") == 0)
		commit(argv[2], argv[3], argv[4]);
	if (argc != 4)
		_exit(1);
	enter_new_directory(argv[2]);
	enter_new_directory(SANDBOX_PACKAGES);
	find(argv[3], strcmp(argv[1], "find") == 0);
}
