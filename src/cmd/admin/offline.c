#include "cmd/admin/offline.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/identity/api_key.h"
#include "auth/identity/tables.h"
#include "lib/os/lockfile.h"
#include "node/changes.h"
#include "node/cli/cli.h"
#include "node/cli/service.h"
#include "node/identity_file.h"
#include "replication/store/store.h"
#include "replication/table/discard.h"

enum { ERROR_MAX = 512 };

int offline_fail(const struct cli *c, const char *error)
{
	(void)fprintf(stderr, "%s: %s\n", c->program, error);
	return CLI_FAILED;
}

/* Return true if only root can write a directory of root's with this mode. Otherwise print an
 * error: another user could make root overwrite any file, by placing symbolic links there. */
static bool check_root_only(const struct cli *c, const char *data_dir, mode_t mode)
{
	if ((mode & (S_IWGRP | S_IWOTH)) == 0)
		return true;
	(void)fprintf(stderr,
	              "%s: other users can write the data directory %s, so it is not safe to "
	              "change it as root. Nothing was changed. Repeat the command as the node's "
	              "user. If the node runs as root, use `chmod go-w` on the directory, and "
	              "remove any files and links that other users have created there\n",
	              c->program, data_dir);
	return false;
}

/* Find the node's user. Returns false if that is root, or if there is no data directory.
 *
 * The node rewrites its identity at every start, so that file shows its user even in a directory
 * that it writes through a group. That user controls the symbolic links in the directory, so none
 * is followed. */
static bool find_owner(const char *data_dir, struct stat *ret)
{
	char path[CONFIG_PATH_MAX + 16];

	(void)snprintf(path, sizeof path, "%s/identity", data_dir);
	if (stat(data_dir, ret) != 0)
		return false;
	return ret->st_uid != 0 || (lstat(path, ret) == 0 && ret->st_uid != 0);
}

/* Only root is checked, because on storage that maps owners, such as NFS, the node's own files
 * appear to belong to someone else. */
bool offline_check_owner(const struct cli *c, const char *data_dir)
{
	const struct passwd *owner;
	struct stat directory;
	struct stat info;
	char user[64];

	if (geteuid() != 0 || stat(data_dir, &directory) != 0)
		return true;
	if (!find_owner(data_dir, &info))
		return check_root_only(c, data_dir, directory.st_mode);
	owner = getpwuid(info.st_uid);
	if (owner != NULL)
		(void)snprintf(user, sizeof user, "%s", owner->pw_name);
	else
		(void)snprintf(user, sizeof user, "'#%lu'", (unsigned long)info.st_uid);
	(void)fprintf(
	    stderr,
	    "%s: the data directory %s belongs to another user, who could not read the "
	    "files that this command writes. Nothing was changed. Repeat the command with "
	    "`sudo -u %s`, or use chown if the node does not run as that user\n",
	    c->program, data_dir, user);
	return false;
}

static const char *how_to_stop(const struct cli *c)
{
	/* Stopping the node of a pod would end its container, and this command too. */
	if (getenv("KUBERNETES_SERVICE_HOST") != NULL)
		return "in a pod, follow \"Restoring a backup\" or \"Losing volumes\" in "
		       "doc/operations/kubernetes-backups.md instead";
	return service_is_addressed(c) ? "stop it first, with " SERVICE_STOP
	                               : "stop it first, with `erlmcp stop`";
}

void offline_print_how_to_start(const struct cli *c)
{
	if (service_is_addressed(c))
		(void)printf("To start it, run " SERVICE_START ".\n");
}

bool offline_become_owner(const struct cli *c)
{
	const struct passwd *owner;
	struct stat info;
	gid_t group;
	int result;

	if (geteuid() != 0 || !find_owner(c->config.values.data_dir, &info))
		return true;
	owner = getpwuid(info.st_uid);
	group = owner == NULL ? info.st_gid : owner->pw_gid;
	result = owner == NULL ? setgroups(0, NULL) : initgroups(owner->pw_name, group);
	if (result == 0 && setgid(group) == 0 && setuid(info.st_uid) == 0)
		return true;
	(void)fprintf(
	    stderr,
	    "%s: cannot become the user %lu, who owns %s: %s; run the command as that user\n",
	    c->program, (unsigned long)info.st_uid, c->config.values.data_dir, strerror(errno));
	return false;
}

int offline_lock(const struct cli *c, const char *data_dir)
{
	char error[ERROR_MAX];
	pid_t holder = 0;
	int fd;

	if (lockfile_holder(data_dir, &holder) == ST_OK) {
		(void)fprintf(stderr, "%s: a node is running in %s (process %ld): %s\n", c->program,
		              data_dir, (long)holder, how_to_stop(c));
		return -1;
	}
	if (!offline_check_owner(c, data_dir))
		return -1;
	if (lockfile_acquire(data_dir, c->program, &fd, error, sizeof error) == ST_OK)
		return fd;
	(void)fprintf(stderr, "%s: %s\n", c->program, error);
	return -1;
}

bool offline_discard_table(const struct cli *c, struct store *s, const struct table *table,
                           uint64_t index, size_t *ret_rows)
{
	const enum status st = table_discard(s, table, index, ret_rows);

	if (st != ST_OK)
		(void)fprintf(stderr, "%s: cannot discard the table %s: %s\n", c->program,
		              table->name, status_text(st));
	return st == ST_OK;
}

/* A malformed record matches no key as it is. */
static enum status suspend_record(struct bytes_view record, struct buf *ret)
{
	const enum status st = api_key_record_set_suspended(record, true, ret);

	return st == ST_INVALID ? ST_EXISTS : st;
}

bool offline_suspend_keys(const struct cli *c, struct store *s, uint64_t index, size_t *ret_keys)
{
	const enum status st = table_rewrite(s, &api_keys_table, index, suspend_record, ret_keys);

	if (st != ST_OK) {
		(void)fprintf(stderr, "%s: cannot suspend the API keys: %s\n", c->program,
		              status_text(st));
		return false;
	}
	if (*ret_keys > 0)
		(void)printf(
		    "suspends: all API keys (%zu), because some may have been revoked since.\n"
		    "          After the review below, make them work again with\n"
		    "          `erlmcp-admin key reinstate`\n"
		    "          and add --except ID,USER,... to leave out those that were.\n\n",
		    *ret_keys);
	return true;
}

/* Logs compare by their last entry's term, and then its index (Raft thesis, 3.6.1). A deposed
 * leader can have the longest log and lack acknowledged writes. */
void offline_show_last_entry(const struct offline_log_info *log)
{
	(void)printf("stored    up to index %" PRIu64 " in term %" PRIu64 "\n", log->last_index,
	             log->last_term);
}

void offline_warn_about_revocations(const char *when)
{
	(void)printf("warning:  this can bring back withdrawn permissions, and unblock users:\n"
	             "          changes made %s are lost. Before admitting\n"
	             "          clients, review `erlmcp-admin user list` and `erlmcp-admin show`,\n"
	             "          and repeat any `erlmcp-admin secret set`.\n\n",
	             when);
}

int offline_finish_interrupted(const struct cli *c, bool confirmed)
{
	const char *data_dir = c->config.values.data_dir;
	char error[OFFLINE_ERRMSG_MAX] = "";
	char old_log_dir[ARCHIVE_NAME_MAX] = "";
	struct identity id;
	struct parse_error fault;
	enum status st;

	if (!confirmed && recovery_is_pending(data_dir)) {
		(void)printf(
		    "An earlier recovery or restore was interrupted. To complete it, repeat that\n"
		    "command or start the node. Nothing was changed.\n");
		return CLI_OK;
	}
	st = recovery_finish(data_dir, old_log_dir, error);
	if (st == ST_NOT_FOUND)
		return -1;
	if (st != ST_OK)
		return offline_fail(c, error);
	if (identity_load(data_dir, &id, &fault) != ST_OK)
		return -1; /* the interrupted operation only moved the data aside */
	(void)printf(
	    "completed the interrupted operation: this node now forms cluster %016" PRIx64 ".\n"
	    "Start it, and the other members with empty data directories. Repeat any lost\n"
	    "blocks and rules, and then run `erlmcp-admin key reinstate`.\n",
	    id.cluster_id);
	if (old_log_dir[0] != '\0')
		(void)printf("The old log is kept in %s/%s.\n", data_dir, old_log_dir);
	return CLI_OK;
}

void offline_note_change(const struct cli *c, const char *action, const struct recovery_plan *plan)
{
	char detail[96];

	(void)snprintf(detail, sizeof detail, "index %" PRIu64 " of cluster %016" PRIx64,
	               plan->parent_index, plan->parent_id);
	if (!node_note_offline_change(&c->config.values, action, detail))
		(void)fprintf(
		    stderr,
		    "%s: warning: cannot write to %s, so this will not be in the audit log\n",
		    c->program, c->config.values.data_dir);
}
