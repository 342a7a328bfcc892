#include "upstream/package/contents.h"

#include <ctype.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { MANIFEST_BYTES_MAX = 4 << 20, VERSION_MAX = 63 };

static json_t *describe(const char *executable, const char *version, size_t version_len)
{
	size_t len = 0;

	while (len < version_len && len < VERSION_MAX && isgraph((unsigned char)version[len]))
		len++;
	if (access(executable, F_OK) != 0)
		return NULL;
	return json_pack("{s:s, s:s%}", "executable", executable, "version",
	                 len > 0 ? version : "unknown", len > 0 ? len : strlen("unknown"));
}

static bool find_first(const char *pattern, char ret[PATH_MAX])
{
	glob_t found = {0};
	const bool exists = glob(pattern, 0, NULL, &found) == 0;

	(void)snprintf(ret, PATH_MAX, "%s", exists ? found.gl_pathv[0] : "");
	globfree(&found);
	return exists;
}

/* --- npm ------------------------------------------------------------------------------------- */

/* A symbolic link must not make this process read a file outside the installation. */
json_t *package_contents_load(const char *relative)
{
	char path[2 * PATH_MAX];
	char real[PATH_MAX];
	json_t *manifest = NULL;
	struct stat st;
	int fd;

	if (getcwd(real, sizeof real) == NULL)
		return NULL;
	(void)snprintf(path, sizeof path, "%s/%s", real, relative);
	if (realpath(path, real) == NULL || strcmp(path, real) != 0)
		return NULL;
	fd = open(path, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return NULL;
	if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size <= MANIFEST_BYTES_MAX)
		manifest = json_loadfd(fd, 0, NULL);
	(void)close(fd);
	return manifest;
}

/* As in npm-exec(1): the only executable, whatever its aliases, or else the one that is named after
 * the package. */
static const char *default_program(const char *name, json_t *bin)
{
	const json_t *first = json_object_iter_value(json_object_iter(bin));
	const char *key;
	json_t *file;

	json_object_foreach (bin, key, file) {
		if (json_equal(file, first) != 1)
			return basename(name);
	}
	return basename(first == NULL ? name : json_object_iter_key(json_object_iter(bin)));
}

/* npx names the directory after a hash. */
static json_t *describe_npm(const char *name, const char *program)
{
	json_auto_t *manifest = NULL;
	const json_t *version;
	char path[2 * PATH_MAX];
	char found[PATH_MAX];

	(void)snprintf(path, sizeof path, PACKAGE_NPX_TREES "/*/node_modules/%s/package.json",
	               name);
	if (!find_first(path, found))
		return NULL;
	manifest = package_contents_load(found);
	version = json_object_get(manifest, "version");
	if (program[0] == '\0')
		program = default_program(name, json_object_get(manifest, "bin"));
	(void)snprintf(path, sizeof path, "%.*s.bin/%s",
	               (int)(strlen(found) - strlen(name) - strlen("/package.json")), found,
	               program);
	return describe(path, json_string_value(version), json_string_length(version));
}

/* --- uv -------------------------------------------------------------------------------------- */

/* uv names the environment after the normalized package name. Its metadata is in
 * NAME-VERSION.dist-info, where older tools do not normalize NAME. */
static json_t *describe_uv(const char *program)
{
	char executable[PATH_MAX];
	char metadata[PATH_MAX];
	char pattern[2 * PATH_MAX];
	const char *name = executable + strlen(PACKAGE_UV_TOOLS "/");
	const char *version;
	size_t len;

	(void)snprintf(pattern, sizeof pattern, PACKAGE_UV_TOOLS "/*/bin/%s", program);
	if (!find_first(pattern, executable))
		return NULL;
	len = (size_t)snprintf(pattern, sizeof pattern, PACKAGE_UV_TOOLS "/*/lib/*/site-packages/");
	for (; *name != '/'; name++) { /* at most NAME_MAX times */
		if (*name >= 'a' && *name <= 'z')
			len += (size_t)snprintf(pattern + len, sizeof pattern - len, "[%c%c]",
			                        *name, *name - 'a' + 'A');
		else if (isalnum((unsigned char)*name))
			pattern[len++] = *name;
		else
			pattern[len++] = '?';
	}
	(void)snprintf(pattern + len, sizeof pattern - len, "-*.dist-info");
	if (!find_first(pattern, metadata))
		return describe(executable, "", 0);
	metadata[strlen(metadata) - strlen(".dist-info")] = '\0';
	version = strrchr(metadata, '-') + 1;
	return describe(executable, version, strlen(version));
}

json_t *package_contents_describe(const char *name, const char *program)
{
	return name[0] == '\0' ? describe_uv(program) : describe_npm(name, program);
}
