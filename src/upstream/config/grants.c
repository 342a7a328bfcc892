#include "upstream/config/grants.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "sandbox/sandbox.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/layout.h"
#include "upstream/core/state.h"

enum { QUOTED_PATH_MAX = 150 }; /* bytes */

/* Whether path is at or below the first len bytes of directory. */
static bool is_within(const char *path, const char *directory, size_t len)
{
	while (len > 0 && directory[len - 1] == '/')
		len--;
	return strncmp(path, directory, len) == 0 && (path[len] == '\0' || path[len] == '/');
}

static bool is_covered(const json_t *list, const char *path)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const char *entry = json_string_value(json_array_get(list, i));

		if (is_within(path, entry, strlen(entry)))
			return true;
	}
	return false;
}

static bool is_listed(const struct upstream_config *config, const char *key, const char *path)
{
	return is_covered(json_object_get(config->sandbox, key), path);
}

/* Compares only the text, because this also runs on the event loop. */
static bool is_protected(const struct upstream_config *config, const char *path)
{
	return is_covered(config->file->set->options.sandbox.protected_paths, path);
}

static bool is_readable(const struct upstream_config *config, const char *path)
{
	return is_listed(config, "read", path) || is_listed(config, "write", path) ||
	       (config->cwd != NULL && is_within(path, config->cwd, strlen(config->cwd))) ||
	       fnmatch("/@(usr|bin|sbin|lib|lib32|lib64|proc|sys|dev/null)?(/*)", path,
	               FNM_EXTMATCH) == 0;
}

/* A file that is an argument of its own is granted, and so is the public part of /etc. */
static bool needs_grant(const char *path, bool is_whole_argument)
{
	struct stat st;

	return stat(path, &st) == 0 && !(is_whole_argument && S_ISREG(st.st_mode)) &&
	       !(is_within(path, "/etc", strlen("/etc")) && (st.st_mode & S_IROTH) != 0);
}

void grants_check_arguments(const struct upstream_config *config)
{
	for (size_t i = 1; config->sandbox != NULL && config->argv[i] != NULL; i++) {
		const char *argument = config->argv[i];
		const char *equals = argument[0] == '-' ? strchr(argument, '=') : NULL;
		const char *path = equals == NULL ? argument : equals + 1;

		if (path[0] == '/' && !is_readable(config, path) &&
		    needs_grant(path, path == argument))
			upstream_log(config, UPSTREAM_LOG_WARNING,
			             "the sandbox does not grant %.*s, which is in \"args\"; %s",
			             QUOTED_PATH_MAX, path,
			             is_protected(config, path)
			                 ? SANDBOX_PROTECTED_ADVICE
			                 : "add it to \"read\" or \"write\" in \"sandbox\"");
	}
}

/* Return the start of the first absolute path in text, or NULL. */
static const char *find_path(const char *text)
{
	for (const char *at = text; (at = strchr(at, '/')) != NULL; at++) {
		if (at == text || strchr(" '\"`(=", at[-1]) != NULL)
			return at;
	}
	return NULL;
}

bool grants_explain_error(const struct upstream_config *config, const json_t *secret_files,
                          const char *text, char *ret, size_t cap)
{
	const char *denial = config->sandbox == NULL ? NULL : strcasestr(text, "permission denied");
	const char *start = denial == NULL ? NULL : find_path(denial);
	char path[QUOTED_PATH_MAX];

	/* Node.js and Python put the path last, and most other programs put it first. */
	if (denial != NULL && start == NULL)
		start = find_path(text);
	if (start == NULL)
		return false;
	(void)snprintf(
	    path, sizeof path, "%.*s",
	    (int)strcspn(start, start > text && start[-1] == '\'' ? "'\n" : " '\"`):,\\\n"), start);
	if (is_protected(config, path) || json_object_get(secret_files, path) != NULL) {
		(void)snprintf(ret, cap, "denied access to %s; " SANDBOX_PROTECTED_ADVICE, path);
		return true;
	}
	if (is_listed(config, "write", path))
		return false;
	(void)snprintf(ret, cap, "denied access to %s; to allow it, add it to %s", path,
	               is_readable(config, path) ? "sandbox.write"
	                                         : "sandbox.read or sandbox.write");
	return true;
}
