#include "node/offline_recovery.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/limits.h"
#include "lib/base/array.h"
#include "lib/base/text.h"
#include "lib/os/atomic_file.h"
#include "node/identity_file.h"
#include "node/node_internal.h"
#include "replication/consensus/copy.h"
#include "replication/store/store.h"

enum { PATH_BYTES = CONFIG_PATH_MAX + 64 };

PRINTF(3, 4)
static enum status set_error(char errmsg[OFFLINE_ERRMSG_MAX], enum status st, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(errmsg, OFFLINE_ERRMSG_MAX, fmt, args);
	va_end(args);
	return st;
}

static void join_path(const char *data_dir, const char *name, char ret[PATH_BYTES])
{
	(void)snprintf(ret, PATH_BYTES, "%s/%s", data_dir, name);
}

/* Rename an entry within data_dir. A missing source is not an error. */
static enum status rename_in(const char *data_dir, const char *from, const char *to)
{
	char source[PATH_BYTES];
	char target[PATH_BYTES];

	join_path(data_dir, from, source);
	join_path(data_dir, to, target);
	return rename(source, target) == 0 || errno == ENOENT ? ST_OK : ST_IO;
}

enum status recovery_archive_data(const char *data_dir, char ret_name[ARCHIVE_NAME_MAX])
{
	const long long stamp = (long long)node_wall_ms(NULL);
	char identity[ARCHIVE_NAME_MAX];
	char log[ARCHIVE_NAME_MAX];
	enum status st;

	(void)snprintf(log, sizeof log, "raft.aside-%lld", stamp);
	(void)snprintf(identity, sizeof identity, "identity.aside-%lld", stamp);
	st = rename_in(data_dir, "raft", log);
	if (st == ST_OK)
		st = rename_in(data_dir, "identity", identity);
	if (st == ST_OK)
		st = fsync_directory(data_dir);
	if (st == ST_OK)
		memcpy(ret_name, log, sizeof log);
	return st;
}

#define LOST_DISK_FILE "lost-disk"

/* Only the marker's existence matters. Its content is for operators. */
enum status recovery_mark_disk_lost(const char *data_dir, const char *reason)
{
	char text[ALARM_TEXT_MAX + 1];
	char path[PATH_BYTES];

	join_path(data_dir, LOST_DISK_FILE, path);
	(void)snprintf(text, sizeof text, "%.*s\n", ALARM_TEXT_MAX - 1, reason);
	return atomic_file_replace(path, 0600, text, strlen(text));
}

bool recovery_is_disk_lost(const char *data_dir)
{
	char path[PATH_BYTES];

	join_path(data_dir, LOST_DISK_FILE, path);
	return access(path, F_OK) == 0;
}

void recovery_clear_disk_lost(const char *data_dir)
{
	char path[PATH_BYTES];

	join_path(data_dir, LOST_DISK_FILE, path);
	(void)unlink(path);
}

enum status recovery_inspect(const char *data_dir, struct store *s, struct recovery_info *ret,
                             char errmsg[OFFLINE_ERRMSG_MAX])
{
	struct recovery_info r = {.name = ""};
	struct parse_error fault = {ST_OK, 0, ""};
	char dir[PATH_BYTES];
	enum status st;
	size_t i;

	st = identity_load(data_dir, &r.identity, &fault);
	if (st == ST_NOT_FOUND)
		return set_error(errmsg, st,
		                 "%s/identity is missing: no node has used this data directory",
		                 data_dir);
	if (st == ST_IO)
		return set_error(errmsg, st, "%s/identity: %s (%s). Keep the data directory. %s",
		                 data_dir, strerror(errno), fault.reason,
		                 identity_read_remedy(errno));
	if (st != ST_OK)
		return set_error(errmsg, st, "%s/identity: %s (offset %zu)", data_dir, fault.reason,
		                 fault.offset);
	if (r.identity.state == IDENTITY_EMPTY)
		return set_error(errmsg, ST_NOT_FOUND, "%s does not belong to a cluster yet",
		                 data_dir);
	join_path(data_dir, "raft", dir);
	st = offline_log_read(dir, s, &r.log, errmsg);
	if (st != ST_OK)
		return st;
	if (state_version_is_too_old(store_version(s)))
		return set_error(errmsg, ST_UNSUPPORTED,
		                 "the data in %s has state version %u, which is too old for this "
		                 "release: repeat this command with release 0.6.0",
		                 data_dir, store_version(s));
	for (i = 0; i < r.log.n_members; i++) {
		if (r.log.members[i].id == r.identity.raft_id)
			memcpy(r.name, r.log.members[i].name, sizeof r.name);
	}
	*ret = r;
	return ST_OK;
}

/* Read the new log back and verify that it reproduces store s and has exactly one member. */
static enum status verify_log(const char *dir, const struct store *s,
                              char errmsg[OFFLINE_ERRMSG_MAX])
{
	struct offline_log_info log;
	struct store *reloaded;
	enum status st = store_new(&reloaded);

	if (st != ST_OK)
		return set_error(errmsg, st, "out of memory");
	st = offline_log_read(dir, reloaded, &log, errmsg);
	if (st == ST_OK &&
	    (store_digest(reloaded) != store_digest(s) ||
	     store_session_count(reloaded) != store_session_count(s) || log.n_members != 1))
		st = set_error(errmsg, ST_CORRUPT,
		               "verification of %s failed: it differs from the data written", dir);
	store_free(reloaded);
	return st;
}

static void init_identity(const struct recovery_plan *plan, struct identity *id)
{
	memset(id, 0, sizeof *id);
	id->state = IDENTITY_ADMITTED;
	id->log_written = true;
	id->cluster_id =
	    identity_derive_cluster_id(plan->parent_id, plan->origin, node_random(NULL));
	id->raft_id = node_random(NULL) | 1;
	id->promise_max_ms = plan->promise_max_ms;
	id->parent_id = plan->parent_id;
	id->parent_index = plan->parent_index;
	id->recovering = true;
}

/* --- Staging and installing the new data ----------------------------------------------------- */

#define STAGING_DIR  "rescue.new"
#define READY_PREFIX "rescue.ready-"

static bool entry_exists(const char *data_dir, const char *name)
{
	char path[PATH_BYTES];

	join_path(data_dir, name, path);
	return access(path, F_OK) == 0;
}

/* Find the highest timestamp among the entries of data_dir named PREFIX<timestamp>. Returns false
 * if there is none. */
static bool newest_stamp(const char *data_dir, const char *prefix, long long *ret)
{
	const struct dirent *entry;
	long long newest = -1;
	DIR *d = opendir(data_dir);

	if (d == NULL)
		return false;
	while ((entry = readdir(d)) != NULL) {
		long long stamp;

		if (!text_starts_with(entry->d_name, prefix))
			continue;
		stamp = strtoll(entry->d_name + strlen(prefix), NULL, 10);
		if (stamp > newest)
			newest = stamp;
	}
	(void)closedir(d);
	*ret = newest;
	return newest >= 0;
}

bool recovery_is_pending(const char *data_dir)
{
	long long stamp;

	return newest_stamp(data_dir, READY_PREFIX, &stamp);
}

/* Archive the named entry of data_dir and move its replacement in from the ready directory. Does
 * nothing if the replacement has already been moved. */
static enum status install_entry(const char *data_dir, const char *ready, const char *name,
                                 long long stamp)
{
	char from[ARCHIVE_NAME_MAX + 16];
	char archive[ARCHIVE_NAME_MAX];
	enum status st = ST_OK;

	(void)snprintf(from, sizeof from, "%s/%s", ready, name);
	(void)snprintf(archive, sizeof archive, "%s.aside-%lld", name, stamp);
	if (!entry_exists(data_dir, from))
		return ST_OK;
	if (entry_exists(data_dir, name))
		st = rename_in(data_dir, name, archive);
	return st == ST_OK ? rename_in(data_dir, from, name) : st;
}

static enum status install_recovery(const char *data_dir, long long stamp,
                                    char errmsg[OFFLINE_ERRMSG_MAX])
{
	char ready[ARCHIVE_NAME_MAX];
	char path[PATH_BYTES];
	enum status st;

	(void)snprintf(ready, sizeof ready, READY_PREFIX "%lld", stamp);
	join_path(data_dir, ready, path);
	st = install_entry(data_dir, ready, "raft", stamp);
	if (st == ST_OK)
		st = install_entry(data_dir, ready, "identity", stamp);
	if (st == ST_OK)
		st = fsync_directory(path);
	if (st == ST_OK)
		st = fsync_directory(data_dir);
	if (st == ST_OK && rmdir(path) != 0)
		st = ST_IO;
	if (st == ST_OK)
		st = fsync_directory(data_dir);
	return st == ST_OK ? ST_OK
	                   : set_error(errmsg, st, "cannot install the recovered data from %s: %s",
	                               path, strerror(errno));
}

/* Detect an interrupted archive operation, in which the log was renamed but the identity was not.
 * *ret_stamp receives the log's timestamp, which the identity must share. */
static bool is_partly_archived(const char *data_dir, long long *ret_stamp)
{
	char name[ARCHIVE_NAME_MAX];

	if (!recovery_is_disk_lost(data_dir) || entry_exists(data_dir, "raft") ||
	    !entry_exists(data_dir, "identity") ||
	    !newest_stamp(data_dir, "raft.aside-", ret_stamp))
		return false;
	(void)snprintf(name, sizeof name, "identity.aside-%lld", *ret_stamp);
	return !entry_exists(data_dir, name);
}

enum status recovery_finish(const char *data_dir, char ret_archive[ARCHIVE_NAME_MAX],
                            char errmsg[OFFLINE_ERRMSG_MAX])
{
	char name[ARCHIVE_NAME_MAX];
	long long stamp;
	enum status st;

	if (newest_stamp(data_dir, READY_PREFIX, &stamp)) {
		st = install_recovery(data_dir, stamp, errmsg);
	} else if (is_partly_archived(data_dir, &stamp)) {
		(void)snprintf(name, sizeof name, "identity.aside-%lld", stamp);
		st = rename_in(data_dir, "identity", name);
		if (st == ST_OK)
			st = fsync_directory(data_dir);
		if (st != ST_OK)
			(void)set_error(errmsg, st, "cannot archive %s/identity: %s", data_dir,
			                strerror(errno));
	} else {
		return ST_NOT_FOUND;
	}
	if (st != ST_OK)
		return st;
	(void)snprintf(name, sizeof name, "raft.aside-%lld", stamp);
	ret_archive[0] = '\0';
	if (entry_exists(data_dir, name))
		memcpy(ret_archive, name, sizeof name);
	return ST_OK;
}

/* Remove the staging directory of a recovery that was interrupted before it committed. */
static enum status remove_staging(const char *data_dir)
{
	static const char *const dirs[] = {STAGING_DIR "/raft", STAGING_DIR "/raft.look"};
	static const char *const files[] = {STAGING_DIR "/identity", STAGING_DIR "/identity.tmp"};
	char path[PATH_BYTES];
	size_t i;

	for (i = 0; i < ARRAY_LEN(dirs); i++) {
		join_path(data_dir, dirs[i], path);
		if (log_copy_remove(path) != ST_OK)
			return ST_IO;
	}
	for (i = 0; i < ARRAY_LEN(files); i++) {
		join_path(data_dir, files[i], path);
		if (unlink(path) != 0 && errno != ENOENT)
			return ST_IO;
	}
	join_path(data_dir, STAGING_DIR, path);
	return rmdir(path) == 0 || errno == ENOENT ? ST_OK : ST_IO;
}

/* Durably write the new log and identity to the staging directory, where they have no effect until
 * committed. */
static enum status write_staging(const char *data_dir, struct store *s,
                                 const struct recovery_plan *plan, const struct identity *id,
                                 char errmsg[OFFLINE_ERRMSG_MAX])
{
	const struct offline_log_params start = {
	    .name = plan->name, .raft_id = id->raft_id, .term = plan->term, .index = plan->index};
	char staging[PATH_BYTES];
	char log[PATH_BYTES];
	enum status st;

	join_path(data_dir, STAGING_DIR, staging);
	join_path(data_dir, STAGING_DIR "/raft", log);
	if (mkdir(staging, 0750) != 0)
		return set_error(errmsg, ST_IO, "cannot create %s: %s", staging, strerror(errno));
	st = offline_log_create(log, s, &start, errmsg);
	if (st == ST_OK)
		st = verify_log(log, s, errmsg);
	if (st != ST_OK)
		return st;
	st = identity_store(staging, id);
	if (st == ST_OK)
		st = fsync_directory(log);
	if (st == ST_OK)
		st = fsync_directory(staging);
	return st == ST_OK ? ST_OK : set_error(errmsg, st, "%s: %s", staging, status_text(st));
}

static enum status commit_staging(const char *data_dir, char errmsg[OFFLINE_ERRMSG_MAX])
{
	char ready[ARCHIVE_NAME_MAX];
	enum status st;

	(void)snprintf(ready, sizeof ready, READY_PREFIX "%lld", (long long)node_wall_ms(NULL));
	st = rename_in(data_dir, STAGING_DIR, ready);
	if (st == ST_OK)
		st = fsync_directory(data_dir);
	return st == ST_OK ? ST_OK
	                   : set_error(errmsg, st, "%s/" STAGING_DIR " cannot be renamed: %s",
	                               data_dir, strerror(errno));
}

enum status recovery_bootstrap(const char *data_dir, struct store *s,
                               const struct recovery_plan *plan, struct identity *ret,
                               char ret_archive[ARCHIVE_NAME_MAX], char errmsg[OFFLINE_ERRMSG_MAX])
{
	struct identity id;
	char staging[PATH_BYTES];
	enum status st;

	assert(!recovery_is_pending(data_dir));
	init_identity(plan, &id);
	join_path(data_dir, STAGING_DIR, staging);
	if (remove_staging(data_dir) != ST_OK)
		return set_error(errmsg, ST_IO, "cannot remove the leftover staging directory %s",
		                 staging);
	st = write_staging(data_dir, s, plan, &id, errmsg);
	if (st == ST_OK)
		st = commit_staging(data_dir, errmsg);
	else if (remove_staging(data_dir) != ST_OK)
		return st; /* the next attempt removes the staging directory */
	if (st == ST_OK)
		st = recovery_finish(data_dir, ret_archive, errmsg);
	if (st == ST_OK)
		*ret = id;
	return st;
}
