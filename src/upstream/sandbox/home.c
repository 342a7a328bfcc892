/* The launcher's use of the private directories, and their sweep. home_entry.h has the layout. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "lib/base/fnv.h"
#include "lib/base/text.h"
#include "upstream/sandbox/deletion.h"
#include "upstream/sandbox/home_entry.h"
#include "upstream/sandbox/internal.h"
#include "upstream/sandbox/pack_file.h"

enum {
	/* Programs such as Chromium create sockets in TMPDIR, whose paths are limited to 107 bytes.
	 */
	TMPDIR_LENGTH_MAX = 56,
	LOCK_ATTEMPTS = 3,
	LOCK_FD_MIN = 100, /* out of the way of shell scripts */
	/* How long a sweep waits for the processes of removed users to exit. */
	EXIT_POLLS = 100,
	EXIT_POLL_MS = 100,
};

/* The times of an entry that the next sweep is to delete. */
static const struct timespec long_ago[2];

static void make_directory(const char *path)
{
	if (mkdir(path, S_IRWXU) != 0 && errno != EEXIST)
		launcher_refuse(
		    SANDBOX_REFUSED_HOME,
		    "cannot create the private directory %s: %s; check upstream_home_dir", path,
		    strerror(errno));
}

/* Nodes may share /tmp, and have entries with the same name. */
static char *alias_path(const char *entry)
{
	return launcher_format("/tmp/erlmcp-%s-%08" PRIx32, basename(entry),
	                       fnv32_text(FNV32_BASIS, entry));
}

static bool is_own_link(const char *link, const char *target)
{
	char text[PATH_MAX];
	struct stat st;

	return lstat(link, &st) == 0 && st.st_uid == geteuid() &&
	       readlink(link, text, sizeof text) == (ssize_t)strlen(target) &&
	       memcmp(text, target, strlen(target)) == 0;
}

static char *shorten(char *tmp, const char *entry)
{
	char *link = alias_path(entry);

	if (strlen(tmp) <= TMPDIR_LENGTH_MAX)
		return tmp;
	return symlink(tmp, link) == 0 || is_own_link(link, tmp) ? link : tmp;
}

static void remove_alias(const char *entry)
{
	if (is_own_link(alias_path(entry), launcher_format("%s/tmp", entry)))
		(void)unlink(alias_path(entry));
}

/* What becomes of an entry, given the latest removal of its user's name that the cluster knows.
 *
 * An entry from before that removal is discarded. But if it was created after a removal that a
 * restore has lost, it belongs to a holder of the name whom the cluster does not know. It is then
 * withheld: nobody may read it, and no removal was meant for it. */
enum fate { FATE_KEEP, FATE_WITHHOLD, FATE_DISCARD };

typedef enum fate fate_fn(const char *entry, int64_t removal_ms);

/* Only the sweep is told of earlier removals. It discards what this withholds needlessly. */
static enum fate fate_at_start(const char *entry, int64_t removal_ms)
{
	const int64_t created_after_ms = home_entry_recent_removal(entry);

	if (created_after_ms != 0 && created_after_ms != removal_ms)
		return FATE_WITHHOLD;
	return home_entry_predates(entry, removal_ms) ? FATE_DISCARD : FATE_KEEP;
}

/* The lock keeps another launcher from replacing the entry between the test and the renaming.
 * Returns 0 or an errno value. */
static int apply_fate(const char *root, const char *entry, int64_t removal_ms, fate_fn *find_fate)
{
	char discarded[PATH_MAX];
	enum fate fate;
	int error = 0;
	int fd;

	if (find_fate(entry, removal_ms) == FATE_KEEP)
		return 0;
	fd = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return errno;
	if (flock(fd, LOCK_EX) != 0)
		error = errno;
	fate = error == 0 ? find_fate(entry, removal_ms) : FATE_KEEP;
	if (fate != FATE_KEEP)
		remove_alias(entry);
	if (fate == FATE_WITHHOLD)
		error = home_entry_withhold(entry);
	else if (fate == FATE_DISCARD)
		error = home_entry_discard(entry, discarded);
	(void)close(fd);
	return error;
}

/* The rank comes first, while it can still tell when an earlier release last wrote the home.
 * Returns 0 or an errno value. */
static int record_facts(const char *entry, const struct sandbox_policy *policy)
{
	char value[HOME_FACT_SIZE];
	int64_t rank;
	int error = 0;

	if (home_fact_read(entry, HOME_FACT_REMOVAL, value) != 0) {
		error = home_entry_rank(entry, &rank);
		if (error == 0)
			error = home_fact_create(entry, HOME_FACT_REMOVAL,
			                         launcher_format("%" PRIu64, policy->removal_ms));
	}
	if (error == 0 && policy->owner_id != NULL)
		error = home_fact_create(entry, HOME_FACT_OWNER, policy->owner_id);
	if (policy->server_name != NULL)
		(void)home_fact_create(entry, HOME_FACT_SERVER, policy->server_name);
	if (policy->user_name != NULL)
		(void)home_fact_replace(entry, HOME_FACT_USER, policy->user_name);
	return error;
}

/* The sweep may delete the entry while this waits for the lock. */
static void lock_entry(const char *entry, struct private_dirs *dirs)
{
	for (int attempt = 0; attempt < LOCK_ATTEMPTS; attempt++) {
		struct stat st;
		int fd;

		make_directory(entry);
		fd = open(entry, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
		if (fd < 0)
			continue;
		dirs->only_user = flock(fd, LOCK_EX | LOCK_NB) == 0;
		if ((dirs->only_user || flock(fd, LOCK_SH) == 0) && fstat(fd, &st) == 0 &&
		    st.st_nlink > 0) {
			(void)futimens(fd, NULL);
			dirs->lock_fd = fd;
			(void)fcntl(fd, F_DUPFD, LOCK_FD_MIN); /* for the command */
			return;
		}
		(void)close(fd);
	}
	launcher_refuse(SANDBOX_REFUSED_HOME, "cannot lock the private directory %s: %s", entry,
	                strerror(errno));
}

struct private_dirs home_open(const struct sandbox_policy *policy)
{
	struct private_dirs dirs = {0};
	const char *root;
	int error;

	make_directory(policy->homes);
	root = realpath(policy->homes, NULL);
	if (root == NULL)
		launcher_refuse(SANDBOX_REFUSED_HOME, "cannot resolve %s: %s", policy->homes,
		                strerror(errno));
	dirs.entry = launcher_format("%s/%s", root, policy->home_id);
	error = apply_fate(root, dirs.entry, (int64_t)policy->removal_ms, fate_at_start);
	if (error != 0)
		launcher_refuse(SANDBOX_REFUSED_HOME, "cannot move another user's home %s away: %s",
		                dirs.entry, strerror(error));
	if (home_entry_is_over_quota(dirs.entry))
		launcher_refuse(SANDBOX_REFUSED_QUOTA,
		                "the home %s is over its disk quota: free some space, or delete it "
		                "with `erlmcp-admin home clear`",
		                policy->home_id);
	lock_entry(dirs.entry, &dirs);
	dirs.home = launcher_format("%s/home", dirs.entry);
	dirs.tmp = launcher_format("%s/tmp", dirs.entry);
	make_directory(launcher_format("%s/" HOME_MARKER, dirs.entry));
	error = home_origin_record(root, policy->origin);
	if (error == 0)
		error = record_facts(dirs.entry, policy);
	if (error != 0)
		launcher_refuse(SANDBOX_REFUSED_HOME,
		                "cannot record the owner of %s: %s; check upstream_home_dir",
		                dirs.home, strerror(error));
	make_directory(dirs.home);
	make_directory(dirs.tmp);
	dirs.tmp_alias = shorten(dirs.tmp, dirs.entry);
	return dirs;
}

void home_mark_temporary(const struct private_dirs *dirs)
{
	(void)mkdirat(dirs->lock_fd, HOME_TEMPORARY_MARKER, S_IRWXU);
}

struct string_list home_read_write_paths(const char *homes)
{
	const char *name = launcher_format("%s/" SANDBOX_WRITE_PATHS_FILE, homes);
	FILE *file = fopen(name, "re");
	struct string_list paths = {0};
	char line[PATH_MAX + 1];

	if (file == NULL && errno == ENOENT)
		return paths;
	while (file != NULL && fgets(line, sizeof line, file) != NULL) {
		if (line[0] == '/')
			string_list_add(&paths,
			                launcher_format("%.*s", (int)strcspn(line, "\n"), line));
	}
	if (file == NULL || ferror(file) != 0)
		launcher_refuse(SANDBOX_REFUSED_HOME, "cannot read %s: %s", name, strerror(errno));
	(void)fclose(file);
	return paths;
}

/* The first newline ends a line that a full disk has cut off. */
void home_record_write_path(const char *homes, const char *path)
{
	const struct string_list known = home_read_write_paths(homes);
	const char *name = launcher_format("%s/" SANDBOX_WRITE_PATHS_FILE, homes);
	const char *line = launcher_format("\n%s\n", path);
	int fd;

	for (size_t i = 0; i < known.n; i++) {
		if (strcmp(known.items[i], path) == 0)
			return;
	}
	fd = open(name, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
	if (fd < 0 || write(fd, line, strlen(line)) != (ssize_t)strlen(line) || fsync(fd) != 0)
		launcher_refuse(SANDBOX_REFUSED_HOME,
		                "cannot write %s: %s; check upstream_home_dir", name,
		                strerror(errno));
	(void)close(fd);
}

/* The limit is above the quota, so that the disk monitor reports a file that reaches it. */
void home_limit_file_size(const struct private_dirs *dirs)
{
	enum { LIMIT_MIN = 16 << 20 };
	struct statvfs fs;
	rlim_t limit;

	if (fstatvfs(dirs->lock_fd, &fs) != 0 || fs.f_blocks == 0)
		return;
	limit = (rlim_t)fs.f_bavail * fs.f_frsize / 4 * 3;
	limit = limit < LIMIT_MIN ? LIMIT_MIN : limit;
	(void)setrlimit(RLIMIT_FSIZE, &(struct rlimit){limit, limit});
}

void home_prepare(const struct private_dirs *dirs)
{
	if (!dirs->only_user)
		return;
	(void)deletion_empty_directory(dirs->tmp);
	(void)flock(dirs->lock_fd, LOCK_SH);
}

void sandbox_discard(const char *homes, const char *path)
{
	char *entry = launcher_format("%s/discarded-XXXXXX", homes);
	struct stat st;

	if (lstat(path, &st) == 0 && S_ISDIR(st.st_mode) && mkdtemp(entry) != NULL) {
		char *marker = launcher_format("%s/" HOME_MARKER, entry);
		char *home = launcher_format("%s/home", entry);

		(void)mkdir(marker, S_IRWXU);
		(void)rename(path, home);
		(void)utimensat(AT_FDCWD, entry, long_ago, 0);
		free(marker);
		free(home);
	}
	free(entry);
}

/* --- Sweeping -------------------------------------------------------------------------------- */

static bool is_discarded(const char *entry)
{
	return text_starts_with(basename(entry), HOME_DISCARDED_PREFIX);
}

static struct string_list list_entries(const char *root)
{
	DIR *stream = opendir(root);
	struct string_list entries = {0};
	const struct dirent *item;

	while (stream != NULL && (item = readdir(stream)) != NULL) {
		char *entry = launcher_format("%s/%s", root, item->d_name);

		if (item->d_name[0] != '.' &&
		    access(launcher_format("%s/" HOME_MARKER, entry), F_OK) == 0)
			string_list_add(&entries, entry);
	}
	if (stream != NULL)
		(void)closedir(stream);
	return entries;
}

/* Fill the table of hsearch(3) with the times of removals, as text: the latest under OWNER, and
 * each under OWNER@TIME. A line that was cut off is ignored. */
static void read_removals(void)
{
	struct string_list lines = {0};
	char line[HOME_FACT_SIZE];

	while (fgets(line, sizeof line, stdin) != NULL) {
		if (strchr(line, ' ') != NULL && strchr(line, '\n') != NULL)
			string_list_add(&lines, launcher_format("%s", line));
	}
	if (hcreate(2 * lines.n + 1) == 0)
		launcher_fail("out of memory");
	for (size_t i = 0; i < lines.n; i++) {
		char *space = strchr(lines.items[i], ' ');

		*space = '\0';
		(void)hsearch((ENTRY){lines.items[i], space + 1}, ENTER);
	}
}

static bool follows_known_removal(const char *entry)
{
	char removal[HOME_FACT_SIZE];
	char owner[HOME_FACT_SIZE];

	return home_fact_read(entry, HOME_FACT_OWNER, owner) == 0 &&
	       home_fact_read(entry, HOME_FACT_REMOVAL, removal) == 0 &&
	       hsearch((ENTRY){.key = launcher_format("%s@%s", owner, removal)}, FIND) != NULL;
}

/* A node also sweeps while it catches up, so a later removal than it knows proves nothing. */
static enum fate fate_in_sweep(const char *entry, int64_t removal_ms)
{
	if (!home_entry_predates(entry, removal_ms))
		return FATE_KEEP;
	if (follows_known_removal(entry))
		return FATE_DISCARD;
	if (text_starts_with(basename(entry), HOME_WITHHELD_PREFIX))
		return FATE_KEEP;
	return home_entry_recent_removal(entry) != 0 ? FATE_WITHHOLD : FATE_DISCARD;
}

static void discard_entries_of_removed_users(const char *root)
{
	const struct string_list entries = list_entries(root);

	read_removals();
	for (size_t i = 0; i < entries.n; i++) {
		const char *entry = entries.items[i];
		char owner[HOME_FACT_SIZE];
		const ENTRY *removal;
		int error;

		if (is_discarded(entry) || home_fact_read(entry, HOME_FACT_OWNER, owner) != 0)
			continue;
		removal = hsearch((ENTRY){.key = owner}, FIND);
		if (removal == NULL)
			continue;
		error = apply_fate(root, entry, strtoll(removal->data, NULL, 10), fate_in_sweep);
		if (error != 0)
			(void)fprintf(stderr,
			              "sandbox: cannot delete the removed user's home %s: %s; "
			              "retrying within an hour\n",
			              entry, strerror(error));
	}
}

static void wait_for_removed_users(const char *entry, int fd)
{
	static int polls_left = EXIT_POLLS;

	for (; is_discarded(entry) && polls_left > 0 && flock(fd, LOCK_EX | LOCK_NB) != 0;
	     polls_left--)
		(void)poll(NULL, 0, EXIT_POLL_MS);
}

/* Return a descriptor that locks the entry if it has expired, or else -1. */
static int lock_if_expired(const char *entry)
{
	const time_t retention_s = (time_t)SANDBOX_HOME_RETENTION_DAYS * 24 * 3600;
	const int fd = open(entry, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	struct stat st;

	if (fd < 0)
		return -1;
	wait_for_removed_users(entry, fd);
	if (flock(fd, LOCK_EX | LOCK_NB) != 0)
		(void)futimens(fd, NULL);
	else if (is_discarded(entry) || home_entry_is_temporary(entry) ||
	         (fstat(fd, &st) == 0 && time(NULL) - st.st_mtime > retention_s))
		return fd;
	(void)close(fd);
	return -1;
}

/* The home of a shared or cluster server has the files of all its users. Nothing tells it from the
 * other homes that an upstream owns, of which there is one for each purpose. */
static bool may_have_users_files(const char *entry)
{
	char owner[HOME_FACT_SIZE];
	int64_t rank;

	if (is_discarded(entry) || home_entry_is_temporary(entry) ||
	    home_fact_read(entry, HOME_FACT_OWNER, owner) == ENOENT)
		return false;
	return home_entry_rank(entry, &rank) != 0 || rank != 0;
}

/* The marker is restored after a failure, so that the next sweep resumes the deletion. */
static void delete_what_has_expired(const char *entry)
{
	const int lock_fd = lock_if_expired(entry);
	int error = 0;

	if (lock_fd < 0)
		return;
	if (may_have_users_files(entry))
		home_entry_clear_caches(entry);
	else
		error = home_entry_delete(entry);
	if (error != 0) {
		(void)mkdirat(lock_fd, HOME_MARKER, S_IRWXU);
		(void)futimens(lock_fd, long_ago);
		(void)fprintf(
		    stderr,
		    "sandbox: cannot delete the unused home %s: %s; retrying within an hour\n",
		    entry, strerror(error));
	}
	(void)close(lock_fd);
}

/* The aliases go first, because r does not cover them. One entry is locked at a time, so a sweep
 * can handle any number. */
void home_sweep(struct ruleset *r, const struct sandbox_policy *policy)
{
	const char *root = realpath(policy->homes, NULL);
	struct string_list expired = {0};
	struct string_list entries;

	if (root == NULL)
		return;
	(void)home_origin_record(root, policy->origin);
	discard_entries_of_removed_users(root);
	entries = list_entries(root);
	for (size_t i = 0; i < entries.n; i++) {
		const int lock_fd = lock_if_expired(entries.items[i]);

		if (lock_fd < 0)
			continue;
		string_list_add(&expired, entries.items[i]);
		remove_alias(entries.items[i]);
		(void)close(lock_fd);
	}
	ruleset_grant_private(r, root, true);
	ruleset_enforce(r);
	for (size_t i = 0; i < expired.n; i++)
		delete_what_has_expired(expired.items[i]);
	pack_drafts_expire(root);
}
