/* Landlock rules (landlock(7)) and the exclusion of paths from them. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/landlock.h>
#include <linux/magic.h>
#include <linux/seccomp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "upstream/sandbox/cgroup.h"
#include "upstream/sandbox/internal.h"

/* Values that are newer than the kernel headers of Debian 12. */
enum {
	ACCESS_ABI_1 = (1 << 13) - 1,
	ACCESS_REFER = 1 << 13,
	ACCESS_TRUNCATE = 1 << 14,
	ACCESS_IOCTL_DEV = 1 << 15,
	ACCESS_RESOLVE_UNIX = 1 << 16,
	SCOPE_ABSTRACT_SOCKETS_AND_SIGNALS = 3,
};

struct ruleset_attributes {
	uint64_t handled_access_fs;
	uint64_t handled_access_net;
	uint64_t scoped;
};

#define ACCESS_READ \
	(LANDLOCK_ACCESS_FS_EXECUTE | LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_READ_DIR)
#define ACCESS_WRITE (~(LANDLOCK_ACCESS_FS_MAKE_CHAR | LANDLOCK_ACCESS_FS_MAKE_BLOCK))
/* The rights that apply to something other than a directory. */
#define ACCESS_FILE                                                  \
	(LANDLOCK_ACCESS_FS_EXECUTE | LANDLOCK_ACCESS_FS_READ_FILE | \
	 LANDLOCK_ACCESS_FS_WRITE_FILE | ACCESS_TRUNCATE | ACCESS_IOCTL_DEV | ACCESS_RESOLVE_UNIX)

unsigned sandbox_abi(unsigned limit)
{
	const uint32_t action = SECCOMP_RET_ERRNO;
	const long abi =
	    syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);

	if (abi < 0 || syscall(SYS_seccomp, SECCOMP_GET_ACTION_AVAIL, 0, &action) != 0)
		return 0;
	return (unsigned)abi < limit ? (unsigned)abi : limit;
}

static uint64_t handled_access(unsigned abi)
{
	return ACCESS_ABI_1 | (abi >= SANDBOX_ABI_RENAME ? ACCESS_REFER : 0) |
	       (abi >= SANDBOX_ABI_TRUNCATE ? ACCESS_TRUNCATE : 0) |
	       (abi >= SANDBOX_ABI_IOCTL ? ACCESS_IOCTL_DEV : 0) |
	       (abi >= SANDBOX_ABI_SOCKETS ? ACCESS_RESOLVE_UNIX : 0);
}

void ruleset_open(struct ruleset *r, unsigned abi)
{
	const struct ruleset_attributes attributes = {
	    .handled_access_fs = handled_access(abi),
	    .scoped = abi >= SANDBOX_ABI_SCOPES ? SCOPE_ABSTRACT_SOCKETS_AND_SIGNALS : 0};

	*r = (struct ruleset){.abi = abi};
	r->fd = (int)syscall(SYS_landlock_create_ruleset, &attributes, sizeof attributes, 0);
	r->supervisor_fd =
	    (int)syscall(SYS_landlock_create_ruleset, &attributes, sizeof attributes, 0);
	if (r->fd < 0 || r->supervisor_fd < 0)
		launcher_fail("cannot create a Landlock ruleset: %s", strerror(errno));
}

/* --- Paths ----------------------------------------------------------------------------------- */

static char *join(const char *dir, const char *name)
{
	return launcher_format("%s/%s", strcmp(dir, "/") == 0 ? "" : dir, name);
}

static bool is_within(const char *path, const char *dir)
{
	const size_t len = strcmp(dir, "/") == 0 ? 0 : strlen(dir);

	return strncmp(path, dir, len) == 0 && (path[len] == '\0' || path[len] == '/');
}

static bool is_directory(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

/* A directory that cannot be searched may hide a link to what must be excluded. Call after a lookup
 * in dir has failed, unless users control dir: they could as well have deleted the link, and must
 * not be able to stop every launcher. */
static void check_lookup_error(const char *dir)
{
	struct stat st;

	if (errno == EACCES && stat(dir, &st) == 0 && st.st_uid == geteuid() && st.st_uid != 0)
		launcher_fail("cannot search the directory %s; restore its mode", dir);
}

/* Return the canonical form of path, whose last components need not exist.
 *
 * For a path to exclude, ret_link is NULL, and the locations of the symbolic links on the way,
 * including links that other links lead to, are added to links. Otherwise, the walk ends at a link
 * that a user may have created, which is stored in *ret_link. Errors then do not matter, because
 * add_rule() follows no link that this has missed. */
static char *resolve(const struct ruleset *r, const char *path, struct string_list *links,
                     const char **ret_link)
{
	enum { LINKS_MAX = 40 };
	char *rest = launcher_format("%s", path);
	char *done = path[0] == '/' ? launcher_format("/") : getcwd(NULL, 0);
	char target[PATH_MAX];
	unsigned n_links = 0;

	if (done == NULL)
		launcher_fail("cannot resolve %s: %s", path, strerror(errno));
	while (rest != NULL && strlen(done) < PATH_MAX) {
		const char *name = strsep(&rest, "/");
		char *slash = strrchr(done, '/');
		char *next;
		ssize_t len;

		if (strcmp(name, "..") == 0)
			slash[slash == done] = '\0';
		if (name[0] == '\0' || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
			continue;
		next = join(done, name);
		len = n_links < LINKS_MAX ? readlink(next, target, sizeof target) : 0;
		if (len < 0 && ret_link == NULL && !ruleset_is_untrusted(r, done))
			check_lookup_error(done);
		if (len <= 0) {
			free(done);
			done = next;
			continue;
		}
		if (ret_link != NULL && ruleset_is_untrusted(r, done)) {
			*ret_link = next;
			return next;
		}
		n_links++;
		string_list_add(links, next);
		rest = launcher_format("%.*s/%s", (int)len, target, rest == NULL ? "" : rest);
		if (target[0] == '/')
			done[1] = '\0';
	}
	return done;
}

void ruleset_exclude(const struct ruleset *r, struct string_list *list, const char *path)
{
	string_list_add(list, resolve(r, path, list, NULL));
}

/* Rotated logs and backup copies, such as audit.log.1 and node.key~, count as the file itself. */
static bool is_copy_of(const char *path, const char *file)
{
	const size_t len = strlen(file);
	const bool has_name_of_copy = strncmp(path, file, len) == 0 && path[len] != '\0' &&
	                              strchr(".-~", path[len]) != NULL &&
	                              strchr(path + len, '/') == NULL;
	struct stat st;

	if (!has_name_of_copy || is_directory(path))
		return false;
	return stat(file, &st) != 0 || !S_ISDIR(st.st_mode);
}

static bool is_secret(const struct ruleset *r, const char *path)
{
	for (size_t i = 0; i < r->secret.n; i++) {
		if (is_within(path, r->secret.items[i]) || is_copy_of(path, r->secret.items[i]))
			return true;
	}
	return false;
}

static bool list_has(const struct string_list *list, const char *path)
{
	for (size_t i = 0; i < list->n; i++) {
		if (strcmp(list->items[i], path) == 0)
			return true;
	}
	return false;
}

/* Return a member of list that is strictly below dir, or NULL. */
static const char *find_below(const struct string_list *list, const char *dir, bool directories)
{
	for (size_t i = 0; i < list->n; i++) {
		if (is_within(list->items[i], dir) && strcmp(list->items[i], dir) != 0 &&
		    (!directories || is_directory(list->items[i])))
			return list->items[i];
	}
	return NULL;
}

/* --- Grants ---------------------------------------------------------------------------------- */

static void add_to(int ruleset_fd, const struct landlock_path_beneath_attr *rule, const char *path)
{
	if (syscall(SYS_landlock_add_rule, ruleset_fd, LANDLOCK_RULE_PATH_BENEATH, rule, 0) != 0)
		launcher_fail("cannot grant access to %s: %s", path, strerror(errno));
}

/* With cgroup v1, CGROUP_MOUNT is a tmpfs that holds the hierarchies. */
static bool is_cgroup_file(int fd, const char *path)
{
	struct statfs mount;

	return is_within(path, CGROUP_MOUNT) ||
	       (fstatfs(fd, &mount) == 0 && mount.f_type == CGROUP2_SUPER_MAGIC);
}

/* The check of the descriptor's path defeats a symbolic link that was put in place after the path
 * was resolved. */
static void add_rule(struct ruleset *r, const char *path, uint64_t access)
{
	struct landlock_path_beneath_attr rule = {.allowed_access =
	                                              access & handled_access(r->abi)};
	char opened[PATH_MAX];
	char link[32];
	struct stat st;

	rule.parent_fd = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
	if (rule.parent_fd < 0)
		return;
	(void)snprintf(link, sizeof link, "/proc/self/fd/%d", rule.parent_fd);
	if (fstat(rule.parent_fd, &st) == 0 && !S_ISLNK(st.st_mode) &&
	    readlink(link, opened, sizeof opened) == (ssize_t)strlen(path) &&
	    memcmp(opened, path, strlen(path)) == 0) {
		if (!S_ISDIR(st.st_mode))
			rule.allowed_access &= ACCESS_FILE;
		if (is_cgroup_file(rule.parent_fd, path)) /* or the command could lift its limits */
			rule.allowed_access &= ACCESS_READ;
		add_to(r->fd, &rule, path);
		add_to(r->supervisor_fd, &rule, path);
		if ((rule.allowed_access & LANDLOCK_ACCESS_FS_WRITE_FILE) != 0)
			string_list_add(&r->modifiable, launcher_format("%s", path));
	}
	(void)close(rule.parent_fd);
}

void ruleset_grant_private(struct ruleset *r, const char *path, bool writable)
{
	add_rule(r, path, writable ? ACCESS_WRITE : ACCESS_READ);
}

/* Several nodes on one host often keep their data directories side by side. */
static bool is_data_directory(const char *path)
{
	return access(join(path, "control.secret"), F_OK) == 0 || errno == EACCES;
}

/* The mode of a file that this user owns is not reliable, because an upstream can change it. For
 * root, that leaves the list of hidden paths. */
static bool is_public(const struct stat *st)
{
	return (st->st_mode & S_IROTH) != 0 && (st->st_uid == 0 || st->st_uid != geteuid());
}

static void check_searchable(const struct ruleset *r, const char *dir)
{
	const char *hung = find_below(&r->hung, dir, false);

	if (hung != NULL)
		launcher_refuse(SANDBOX_REFUSED_HUNG_PATH,
		                "cannot grant or hide %s: " NOT_RESPONDING, hung);
}

/* Add the entries of dir to paths. Returns false if dir cannot be listed. */
static bool list_without_links(const char *dir, struct string_list *paths)
{
	DIR *stream = opendir(dir);
	const struct dirent *entry;

	if (stream == NULL)
		return false;
	while ((entry = readdir(stream)) != NULL) {
		if (entry->d_type != DT_LNK && strcmp(entry->d_name, ".") != 0 &&
		    strcmp(entry->d_name, "..") != 0)
			string_list_add(paths, join(dir, entry->d_name));
	}
	(void)closedir(stream);
	return true;
}

void ruleset_hide_private_files(struct ruleset *r, char *path)
{
	struct string_list pending = {0};

	check_searchable(r, path);
	string_list_add(&pending, path);
	while (pending.n > 0) {
		char *next = pending.items[--pending.n];
		struct stat st;

		/* A grant of path itself takes effect even if path is hidden. */
		if (lstat(next, &st) != 0 || (next != path && list_has(&r->hidden, next)))
			continue;
		if (!is_public(&st) || (S_ISDIR(st.st_mode) && (st.st_mode & S_IXOTH) == 0)) {
			if (access(next, S_ISDIR(st.st_mode) ? X_OK : R_OK) == 0)
				string_list_add(&r->hidden, next);
			if (next != path)
				continue;
		}
		/* The files of a directory that cannot be listed can still be opened by name, so it
		 * must not be granted as a whole. */
		if (S_ISDIR(st.st_mode) && !list_without_links(next, &pending))
			string_list_add(&r->hidden, join(next, "*"));
	}
}

static bool is_left_out(const struct ruleset *r, const char *path, enum grant_kind kind)
{
	struct stat st;

	if (lstat(path, &st) != 0 || S_ISLNK(st.st_mode) || is_secret(r, path))
		return true;
	if (kind <= GRANT_IMPLICIT && list_has(&r->hidden, path))
		return true;
	if (kind == GRANT_SYSTEM && !is_public(&st))
		return true;
	return S_ISDIR(st.st_mode) && is_data_directory(path);
}

/* Add the entries of dir that are not excluded to pending. */
static void split_directory(struct ruleset *r, const char *dir, enum grant_kind kind,
                            struct string_list *pending)
{
	DIR *stream = opendir(dir);
	const struct dirent *entry;

	ruleset_grant_listing(r, dir);
	if (stream == NULL)
		return;
	while ((entry = readdir(stream)) != NULL) {
		char *path = join(dir, entry->d_name);

		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
		    !is_left_out(r, path, kind))
			string_list_add(pending, path);
	}
	(void)closedir(stream);
}

bool ruleset_protects(const struct ruleset *r, const char *path)
{
	char canonical[PATH_MAX];

	return realpath(path, canonical) != NULL && is_secret(r, canonical);
}

static bool is_within_any(const char *path, const struct string_list *dirs)
{
	for (size_t i = 0; i < dirs->n; i++) {
		if (is_within(path, dirs->items[i]))
			return true;
	}
	return false;
}

bool ruleset_is_untrusted(const struct ruleset *r, const char *path)
{
	return is_within_any(path, &r->foreign);
}

char *ruleset_resolve(const struct ruleset *r, const char *path, const char **ret_link)
{
	struct string_list links = {0};

	*ret_link = NULL;
	return resolve(r, path, &links, ret_link);
}

char *ruleset_resolve_grantable(const struct ruleset *r, const char *path)
{
	const char *link;
	char *canonical = ruleset_resolve(r, path, &link);

	return link != NULL || is_secret(r, canonical) ? NULL : canonical;
}

void ruleset_fail_if_hung(const struct ruleset *r, const char *path)
{
	const char *link;

	if (is_within_any(ruleset_resolve(r, path, &link), &r->hung))
		launcher_refuse(SANDBOX_REFUSED_HUNG_PATH,
		                "cannot grant access to %s: " NOT_RESPONDING, path);
}

bool ruleset_hides(const struct ruleset *r, const char *path)
{
	return is_within_any(path, &r->hidden);
}

/* Rights are inherited, so this one would reveal the names in a protected directory. */
void ruleset_grant_listing(struct ruleset *r, const char *dir)
{
	if (find_below(&r->secret, dir, true) == NULL)
		add_rule(r, dir, LANDLOCK_ACCESS_FS_READ_DIR);
}

/* Later grants would follow a link that a trial has left outside the recorded paths. With
 * ACCESS_REFER, it could move a directory there that contains one. */
static uint64_t write_access(const struct ruleset *r, const char *path)
{
	if (is_within_any(path, &r->unrecorded) && !is_within_any(path, &r->recorded))
		return ACCESS_WRITE & ~(LANDLOCK_ACCESS_FS_MAKE_SYM | ACCESS_REFER);
	return ACCESS_WRITE;
}

/* Return whether something below path must be excluded from a grant of this kind. */
static bool contains_exclusion(const struct ruleset *r, const char *path, enum grant_kind kind)
{
	if (find_below(&r->secret, path, false) != NULL)
		return true;
	if (kind == GRANT_WRITE && find_below(&r->pinned, path, false) != NULL)
		return true;
	return kind <= GRANT_IMPLICIT && find_below(&r->hidden, path, false) != NULL;
}

bool ruleset_grant(struct ruleset *r, const char *path, enum grant_kind kind)
{
	struct string_list pending = {0};
	const char *link;
	char *top = ruleset_resolve(r, path, &link);

	if (link != NULL && kind >= GRANT_READ)
		(void)fprintf(stderr,
		              "sandbox: cannot grant access to %s: " UNTRUSTED_LINK
		              "; grant its target instead\n",
		              path, link);
	if (link != NULL)
		return true;
	if (is_secret(r, top))
		return false;
	if (kind == GRANT_WRITE && find_below(&r->secret, top, false) != NULL)
		(void)fprintf(
		    stderr,
		    "sandbox: no files can be created directly in %s, because it contains "
		    "the protected path %s; grant a subdirectory\n",
		    top, find_below(&r->secret, top, false));
	check_searchable(r, top);
	string_list_add(&pending, top);
	while (pending.n > 0) {
		const char *next = pending.items[--pending.n];

		if (contains_exclusion(r, next, kind))
			split_directory(r, next, kind, &pending);
		else
			add_rule(r, next,
			         kind == GRANT_WRITE ? write_access(r, next) : ACCESS_READ);
	}
	return true;
}

/* --- Enforcement ----------------------------------------------------------------------------- */

/* With no_new_privs, not even root regains capabilities by executing a program. capset() is called
 * only if necessary, because the systemd unit denies it. */
static bool drop_capabilities(void)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {{0}};

	if (syscall(SYS_capget, &header, sets) == 0 && (sets[0].permitted | sets[1].permitted) == 0)
		return true;
	memset(sets, 0, sizeof sets);
	return syscall(SYS_capset, &header, sets) == 0;
}

static void enforce(int ruleset_fd)
{
	if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0 || !drop_capabilities())
		launcher_fail("cannot drop privileges: %s", strerror(errno));
	if (syscall(SYS_landlock_restrict_self, ruleset_fd, 0) != 0)
		launcher_fail("cannot enforce the Landlock ruleset: %s", strerror(errno));
}

void ruleset_enforce(struct ruleset *r)
{
	enforce(r->fd);
}

void ruleset_enforce_for_supervisor(struct ruleset *r)
{
	const struct landlock_path_beneath_attr rule = {
	    .allowed_access = LANDLOCK_ACCESS_FS_WRITE_FILE,
	    .parent_fd = open("/proc", O_PATH | O_CLOEXEC)};

	add_to(r->supervisor_fd, &rule, "/proc");
	(void)close(rule.parent_fd);
	enforce(r->supervisor_fd);
}
