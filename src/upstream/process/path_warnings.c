#include "upstream/process/path_warnings.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/sandbox.h"
#include "upstream/core/state.h"
#include "upstream/process/confinement.h"
#include "upstream/sandbox/cluster_file.h"
#include "upstream/sandbox/host_network.h"
#include "upstream/sandbox/host_paths.h"

/* Remove the last component of path, which leaves "" for the root. Returns false if it has none. */
static bool go_up(char *path)
{
	char *slash = strrchr(path, '/');

	if (slash != NULL)
		*slash = '\0';
	return slash != NULL;
}

/* --- New secrets ------------------------------------------------------------------------------ */

/* A set of paths is a JSON object with those keys. */
static void add_path(json_t *set, const char *path)
{
	(void)json_object_set_new_nocheck(set, path, json_true());
}

static void add_paths(json_t *set, const json_t *array)
{
	for (size_t i = 0; i < json_array_size(array); i++)
		add_path(set, json_string_value(json_array_get(array, i)));
}

/* Return a new copy of path, which is canonical if the file exists. */
static char *resolve(const char *path)
{
	char *real = path_io_realpath(path);

	return real != NULL ? real : xstrdup(path);
}

static void add_resolved(json_t *set, json_t *paths)
{
	const char *path;
	json_t *unused;

	json_object_foreach (paths, path, unused) {
		char *real = resolve(path);

		add_path(set, real);
		free(real);
	}
}

static void add_directory(json_t *granted, const char *dir)
{
	if (!host_path_is_general(dir, getenv("HOME")))
		add_path(granted, dir);
}

static bool has_file(const char *dir, const char *name)
{
	char *path = xasprintf("%s/%s", dir, name);
	struct stat info;
	const bool exists = path_io_stat(path, &info) == 0;

	free(path);
	return exists;
}

/* Add at least what sandbox/installation.c grants around a program, or a directory of programs. */
static void add_surroundings(json_t *granted, const char *path)
{
	struct stat info;
	char *dir;

	if (path_io_stat(path, &info) != 0)
		return;
	dir = resolve(path);
	if (!S_ISDIR(info.st_mode))
		(void)go_up(dir);
	add_directory(granted, dir);
	if (fnmatch("*/@(bin|sbin|shims)", dir, FNM_EXTMATCH) == 0 && go_up(dir))
		add_directory(granted, dir);
	for (int depth = 0; depth < PROJECT_DEPTH_MAX && go_up(dir); depth++) {
		if (has_file(dir, "package.json") || has_file(dir, "pyproject.toml"))
			add_directory(granted, dir);
	}
	free(dir);
}

static void add_programs(json_t *programs, const struct upstream_config *config)
{
	for (char *const *word = config->argv; *word != NULL; word++) {
		const bool is_in_cwd = (*word)[0] != '/' && config->cwd != NULL;
		char *path = is_in_cwd ? xasprintf("%s/%s", config->cwd, *word) : xstrdup(*word);

		add_path(programs, path);
		free(path);
	}
	for (char *const *variable = config->env; *variable != NULL; variable++) {
		char *list;

		if (fnmatch("?(PLAYWRIGHT_BROWSERS_)PATH=*", *variable, FNM_EXTMATCH) != 0)
			continue;
		list = xstrdup(strchr(*variable, '=') + 1);
		for (char *rest = list; rest != NULL;)
			add_path(programs, strsep(&rest, ":"));
		free(list);
	}
}

/* Return a new set of what the sandboxes may have been granted besides the system's paths. Most
 * upstreams name the same paths, so these are collected before they are looked up. */
static json_t *find_granted_paths(const struct upstream_set *served)
{
	json_auto_t *named = json_object();
	json_auto_t *programs = json_object();
	json_t *granted = json_object();
	const char *path;
	json_t *unused;

	QUEUE_EACH (const struct upstream, up, &served->upstreams, link) {
		if (up->config->sandbox == NULL || (up->removed && up->n_instances == 0))
			continue;
		add_paths(named, json_object_get(up->config->sandbox, "read"));
		add_paths(named, json_object_get(up->config->sandbox, "write"));
		if (up->config->cwd != NULL)
			add_directory(named, up->config->cwd);
		add_programs(programs, up->config);
	}
	add_resolved(granted, named);
	json_object_foreach (programs, path, unused)
		add_surroundings(granted, path);
	return granted;
}

static bool is_within(const char *path, const char *dir)
{
	if (strcmp(dir, "/") == 0 || strcmp(path, dir) == 0)
		return true;
	return text_starts_with(path, dir) && path[strlen(dir)] == '/';
}

static bool is_within_set(const char *path, json_t *set)
{
	const char *dir;
	json_t *unused;

	json_object_foreach (set, dir, unused) {
		if (is_within(path, dir))
			return true;
	}
	return false;
}

static bool is_within_list(const char *path, const char *const *list)
{
	while (*list != NULL && !is_within(path, *list))
		list++;
	return *list != NULL;
}

static bool may_be_readable(const char *real, json_t *granted, json_t *protected)
{
	if (is_within_set(real, protected))
		return false;
	if (is_within_set(real, granted))
		return true;
	return is_within_list(real, host_system_paths) &&
	       !is_within_list(real, host_system_secrets);
}

static void warn_about_secret(const struct upstream_file *proposed, const char *path)
{
	const struct upstream_set_ops *ops = &proposed->set->ops;
	char text[PATH_MAX + UPSTREAM_REASON_MAX];

	(void)snprintf(
	    text, sizeof text,
	    "servers that are already running may be able to read the new secret %s; "
	    "restart each node after this change, or move it to a directory that no server "
	    "is granted, such as /etc/erlmcp",
	    path);
	QUEUE_EACH (const struct upstream_config, config, &proposed->configs, link)
		upstream_redact(config, text, sizeof text);
	ops->log(ops->arg, UPSTREAM_LOG_WARNING, text);
}

void path_warnings_check_secrets(const struct upstream_set *served,
                                 const struct upstream_file *proposed)
{
	json_auto_t *secrets = json_object();
	json_auto_t *named = json_object();
	json_auto_t *protected = json_object();
	json_auto_t *granted = NULL;
	const char *path;
	json_t *unused;

	if (!confinement_is_used(served) || upstream_find_secret_files(proposed, secrets) != ST_OK)
		return;
	add_paths(named, served->options.sandbox.protected_paths);
	json_object_foreach (secrets, path, unused) {
		char *real;

		if (json_object_get(confinement_secret_files(served->confinement), path) != NULL)
			continue;
		if (granted == NULL) {
			granted = find_granted_paths(served);
			add_resolved(protected, named);
		}
		real = resolve(path);
		if (may_be_readable(real, granted, protected))
			warn_about_secret(proposed, path);
		free(real);
	}
}

/* --- Local disks ------------------------------------------------------------------------------ */

/* The f_type (statfs(2)) of file systems that several hosts can mount. */
static const uint32_t shared_file_systems[] = {
    0x00006969, /* NFS */
    0xff534d42, /* CIFS */
    0xfe534d42, /* SMB2 */
    0x00c36400, /* CephFS */
    0x65735546, /* FUSE, as for GlusterFS and virtiofs */
    0x01021997, /* 9P */
    0x01161970, /* GFS2 */
    0x7461636f, /* OCFS2 */
    0x0bd00bd0, /* Lustre */
    0x47504653, /* GPFS */
};

/* A path_io_fn that returns 0 if path stores data on a local disk, or would once it is created. */
static int check_local_storage(const char *path, int option, struct buf *b)
{
	char existing[PATH_MAX];
	struct statfs mount;
	struct stat info;

	(void)option;
	(void)b;
	if (stat(path, &info) == 0 && !S_ISDIR(info.st_mode) && !S_ISREG(info.st_mode))
		return ENOTDIR;
	(void)snprintf(existing, sizeof existing, "%s", path);
	while (statfs(existing[0] == '\0' ? "/" : existing, &mount) != 0) {
		if (errno != ENOENT || !go_up(existing))
			return errno;
	}
	for (size_t i = 0; i < ARRAY_LEN(shared_file_systems); i++) {
		if ((uint32_t)mount.f_type == shared_file_systems[i])
			return EREMOTE;
	}
	return 0;
}

static bool is_local_storage(const char *path)
{
	AUTO_BUF unused = buf_with_limit(0);
	const bool is_scratch =
	    fnmatch("/@(@(dev|run|var/run)/*|?(var/)tmp?(/))", path, FNM_EXTMATCH) == 0;

	return !is_scratch && path_io_run(check_local_storage, path, 0, &unused) == 0;
}

static bool has_other_hosts(const struct upstream_set *served)
{
	const int fd = served->options.sandbox.cluster_fd;
	struct network_cluster cluster;

	if (fd <= 0 || !cluster_file_read(fd, &cluster))
		return false;
	for (uint32_t i = 0; i < cluster.n_hosts; i++) {
		if (!host_network_may_be_local(&cluster.hosts[i]))
			return true;
	}
	return false;
}

static bool has_write_grant(const struct upstream_set *served, const char *name, const char *path)
{
	QUEUE_EACH (const struct upstream, up, &served->upstreams, link) {
		if (!up->removed && strcmp(up->config->name, name) == 0)
			return json_has_str(json_object_get(up->config->sandbox, "write"), path);
	}
	return false;
}

void path_warnings_check_storage(const struct upstream_set *served,
                                 const struct upstream_file *proposed, bool check_all)
{
	if (!has_other_hosts(served))
		return;
	QUEUE_EACH (const struct upstream_config, config, &proposed->configs, link) {
		const json_t *paths = json_object_get(config->sandbox, "write");

		for (size_t i = 0; i < json_array_size(paths); i++) {
			const char *path = json_string_value(json_array_get(paths, i));

			if (!check_all && has_write_grant(served, config->name, path))
				continue;
			if (!is_local_storage(path))
				continue;
			upstream_log(
			    config, UPSTREAM_LOG_WARNING,
			    "the server can run on several hosts, but %s is on a local disk, "
			    "and files do not fail over; mount shared storage there, or run "
			    "the server elsewhere and add it by \"url\"",
			    path);
		}
	}
}
