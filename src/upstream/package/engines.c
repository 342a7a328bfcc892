#include "upstream/package/engines.h"

#include <ctype.h>
#include <fcntl.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "upstream/package/contents.h"
#include "upstream/package/store.h"

#define MODULES "node_modules/"

enum { VERSION_SIZE = 32, PART_MAX = 9999 };

/* Return a number that orders the version at the start of text. Missing parts count as 0. */
static unsigned long long parse_version(const char *text)
{
	unsigned long long number = 0;

	for (int i = 0; i < 3; i++) {
		const unsigned long part =
		    isdigit((unsigned char)*text) ? strtoul(text, NULL, 10) : 0;

		number = number * (PART_MAX + 1) + MIN(part, PART_MAX);
		text += strspn(text, "0123456789");
		text += *text == '.';
	}
	return number;
}

/* Each alternative begins with its lower bound, if it has one. */
bool package_engines_is_too_old(const char *version, const char *range)
{
	const unsigned long long own = parse_version(version + (version[0] == 'v'));

	for (const char *at = range; at != NULL; at = strstr(at, "||")) {
		at += strspn(at, "|");
		at += strspn(at, " >=^~v");
		if (parse_version(at) <= own)
			return false;
	}
	return own > 0;
}

/* ret is "" if Node.js does not run. */
static void read_nodejs_version(char ret[VERSION_SIZE])
{
	static char program[] = "node";
	static char option[] = "--version";
	char *const argv[] = {program, option, NULL};
	posix_spawn_file_actions_t actions;
	int fds[2];
	pid_t pid;

	memset(ret, 0, VERSION_SIZE);
	if (posix_spawn_file_actions_init(&actions) != 0)
		return;
	if (pipe2(fds, O_CLOEXEC) == 0) {
		const bool runs =
		    posix_spawn_file_actions_adddup2(&actions, fds[1], STDOUT_FILENO) == 0 &&
		    posix_spawnp(&pid, program, &actions, NULL, argv, environ) == 0;

		(void)close(fds[1]);
		(void)!read(fds[0], ret, VERSION_SIZE - 1);
		(void)close(fds[0]);
		if (runs)
			(void)waitpid(pid, NULL, 0);
	}
	(void)posix_spawn_file_actions_destroy(&actions);
	ret[strcspn(ret, "\n")] = '\0';
}

/* npm's hidden lock file has the "engines" of all dependencies too. */
json_t *package_engines_check(const char *executable)
{
	const char *bin = strstr(executable, MODULES ".bin/");
	char version[VERSION_SIZE] = "";
	json_auto_t *lock = NULL;
	char text[PATH_MAX];
	const char *path;
	json_t *package;

	if (bin == NULL)
		return NULL;
	(void)snprintf(text, sizeof text, PACKAGE_FILES "/%.*s" MODULES ".package-lock.json",
	               (int)(bin - executable), executable);
	lock = package_contents_load(text);
	json_object_foreach (json_object_get(lock, "packages"), path, package) {
		const char *range = json_opt_str(json_object_get(package, "engines"), "node");
		AUTO_BUF message = buf_with_limit(SIZE_MAX);

		if (range == NULL || json_get_bool(package, "optional"))
			continue;
		if (version[0] == '\0')
			read_nodejs_version(version);
		if (version[0] == '\0')
			return NULL;
		if (!package_engines_is_too_old(version, range))
			continue;
		while (strstr(path, MODULES) != NULL)
			path = strstr(path, MODULES) + strlen(MODULES);
		(void)snprintf(text, sizeof text, "%.80s needs Node.js %.60s, but this host has %s",
		               path, range, version);
		printable_ascii(&message, text);
		return json_string(buf_text(&message));
	}
	return NULL;
}
