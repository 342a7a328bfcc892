#include "cmd/admin/recover.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "auth/authorization_server/login.h"
#include "auth/identity/api_key.h"
#include "auth/identity/tables.h"
#include "auth/upstream_oauth/grant.h"
#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "gateway/revision/store.h"
#include "lib/base/arena.h"
#include "lib/os/atomic_file.h"
#include "lib/os/lockfile.h"
#include "node/changes.h"
#include "node/cli/cli.h"
#include "node/cli/remote.h"
#include "node/cli/service.h"
#include "node/identity_file.h"
#include "node/offline_recovery.h"
#include "replication/store/archive.h"
#include "replication/store/store.h"
#include "replication/table/discard.h"

enum {
	ERROR_MAX = 512,
	BACKUP_TIMEOUT_MS = 3600 * 1000, /* allows for gigabytes of state on a slow disk */
	FETCH_TIMEOUT_MS = 300 * 1000,   /* for each request; then another member can be tried */
};

/* The result of pinging the cluster's members. */
struct probe_result {
	unsigned voters;
	unsigned alive; /* voters that responded, plus this node if it is a voter */
	bool up[MEMBERS_MAX];
};

static int report_failure(const struct cli *c, const char *error)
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

/* Return true if the node will be able to use files that this process creates in its data
 * directory. Otherwise print an error.
 *
 * The node rewrites its identity at every start, so that file shows its user even in a directory
 * that it writes through a group. That user controls the symbolic links in the directory, so none
 * is followed. Only root is checked, because on storage that maps owners, such as NFS, the node's
 * own files appear to belong to someone else. */
static bool check_data_dir_owner(const struct cli *c, const char *data_dir)
{
	char path[CONFIG_PATH_MAX + 16];
	const struct passwd *owner;
	struct stat info;
	char user[64];
	mode_t mode;

	(void)snprintf(path, sizeof path, "%s/identity", data_dir);
	if (geteuid() != 0 || stat(data_dir, &info) != 0)
		return true;
	mode = info.st_mode;
	if (info.st_uid == 0 && (lstat(path, &info) != 0 || info.st_uid == 0))
		return check_root_only(c, data_dir, mode);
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

static void print_how_to_start(const struct cli *c)
{
	if (service_is_addressed(c))
		(void)printf("To start it, run " SERVICE_START ".\n");
}

/* Lock the data directory so that no node can run in it. Returns the lock's file descriptor, or
 * prints an error and returns -1. */
static int lock_data_dir(const struct cli *c, const char *data_dir)
{
	char error[ERROR_MAX];
	pid_t holder = 0;
	int fd;

	if (lockfile_holder(data_dir, &holder) == ST_OK) {
		(void)fprintf(stderr, "%s: a node is running in %s (process %ld): %s\n", c->program,
		              data_dir, (long)holder, how_to_stop(c));
		return -1;
	}
	if (!check_data_dir_owner(c, data_dir))
		return -1;
	if (lockfile_acquire(data_dir, c->program, &fd, error, sizeof error) == ST_OK)
		return fd;
	(void)fprintf(stderr, "%s: %s\n", c->program, error);
	return -1;
}

/* --- Credentials that may have been revoked in lost writes ---------------------------- */

/* These functions change a store that is only in memory, and return false after printing an error.
 */

static bool discard_table(const struct cli *c, struct store *s, const struct table *table,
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

static bool suspend_keys(const struct cli *c, struct store *s, uint64_t index, size_t *ret_keys)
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
		    "          Once the node serves, make them work again with\n"
		    "          `erlmcp-admin key reinstate`\n"
		    "          and add --except ID,USER,... to leave out those that were.\n\n",
		    *ret_keys);
	return true;
}

/* The lost writes may have revoked any of these. */
static bool withdraw_credentials(const struct cli *c, struct store *s, uint64_t index)
{
	size_t keys = 0;
	size_t logins = 0;
	size_t sessions = 0;

	if (!suspend_keys(c, s, index, &keys))
		return false;
	if (!discard_table(c, s, &logins_table, index, &logins) ||
	    !discard_table(c, s, &browser_sessions_table, index, &sessions))
		return false;
	if (logins + sessions > 0)
		(void)printf(
		    "discards: logins of MCP clients (%zu) and users' browser sessions (%zu).\n"
		    "          Their users must sign in again.\n\n",
		    logins, sessions);
	return true;
}

/* --- cluster recover ----------------------------------------------------------------- */

/* Ping the other members over Erlang distribution, the same path that they use to reach each
 * other. */
static enum status probe_members(const struct cli *c, const struct recovery_info *r,
                                 struct probe_result *ret)
{
	const struct node_config *v = &c->config.values;
	const char *at = strchr(r->name, '@');
	char name[NODE_NAME_MAX + 32];
	struct probe_result s = {0};
	char error[ERROR_MAX] = "";
	struct dist_client *client = NULL;
	enum status st;

	(void)snprintf(name, sizeof name, "recover%ld%s", (long)getpid(),
	               at == NULL ? "@localhost" : at);
	st = remote_open_named(v, name, &client, error, sizeof error);
	if (st != ST_OK) {
		(void)fprintf(stderr, "%s: cannot probe the other members: %s\n", c->program,
		              error);
		return st;
	}
	for (size_t i = 0; i < r->log.n_members; i++) {
		const struct offline_member *m = &r->log.members[i];
		const bool self = m->id == r->identity.raft_id;

		s.up[i] = !self && dist_client_ping(client, m->name);
		s.voters += m->voter;
		s.alive += m->voter && (self || s.up[i]);
	}
	dist_client_close(client);
	*ret = s;
	return ST_OK;
}

/* A voter that restarts empty is added again as a standby, before its old entry is removed. */
static bool is_returning_voter(const struct offline_log_info *log, const struct offline_member *m)
{
	for (size_t i = 0; !m->voter && i < log->n_members; i++) {
		if (log->members[i].voter && strcmp(log->members[i].name, m->name) == 0)
			return true;
	}
	return false;
}

static void show_members(const struct recovery_info *r, const struct probe_result *s)
{
	(void)printf("members:\n");
	for (size_t i = 0; i < r->log.n_members; i++) {
		const struct offline_member *m = &r->log.members[i];
		const char *state = "NOT RESPONDING: presumed lost";

		if (m->id == r->identity.raft_id)
			state = "this node";
		else if (is_returning_voter(&r->log, m))
			continue;
		else if (s->up[i])
			state = "responding: must rejoin after recovery";
		(void)printf("  %-40s %-8s %s\n", m->name, m->voter ? "voter" : "standby", state);
	}
	(void)printf("%u of %u voters are available, quorum is %u\n\n", s->alive, s->voters,
	             s->voters / 2 + 1);
}

/* Logs compare by their last entry's term, and then its index (Raft thesis, 3.6.1). A deposed
 * leader can have the longest log and lack acknowledged writes. */
static void show_last_entry(const struct offline_log_info *log)
{
	(void)printf("stored    up to index %" PRIu64 " in term %" PRIu64 "\n", log->last_index,
	             log->last_term);
}

static void show_log(const struct recovery_info *r, const struct store *s)
{
	(void)printf("node      %s\ncluster   %016" PRIx64 "\n", r->name, r->identity.cluster_id);
	show_last_entry(&r->log);
	(void)printf("state     %zu sessions and call journals, digest %016" PRIx64 "\n\n",
	             store_session_count(s), store_digest(s));
}

static void warn_about_revocations(const char *when)
{
	(void)printf(
	    "warning:  this can bring back withdrawn permissions, and unblock users:\n"
	    "          changes made %s are lost. Before admitting\n"
	    "          clients, review `erlmcp-admin user list` and `erlmcp-admin show`.\n\n",
	    when);
}

static void show_consequences(const struct recovery_info *r)
{
	(void)printf("kept:     all entries on this node, up to index %" PRIu64
	             ", committed or not\n"
	             "lost:     any later entries that only the lost members stored. Their number\n"
	             "          is unknown. If another survivor has a higher term, or the same\n"
	             "          term and a higher index, recover there instead\n"
	             "          (`cluster recover` on it shows both)\n"
	             "result:   this node becomes a new single-node cluster. Old members that\n"
	             "          return are rejected (split-brain alarm) until they are reset: see\n"
	             "          `cluster resolve`\n\n",
	             r->log.last_index);
	warn_about_revocations("in the lost entries");
}

/* Return why recovery is unnecessary or impossible on this node, or NULL if it can proceed. */
static const char *rejection_reason(const struct recovery_info *r, const struct probe_result *s)
{
	if (s->voters == 1 && s->alive == 1)
		return "recovery is not needed: this node is the only voter. Start it";
	if (s->alive > s->voters / 2)
		return "cannot recover while a majority of the voters is available. If the members "
		       "that respond have lost their data, stop them and repeat this command. "
		       "Otherwise recovery is not needed: start this node, then replace any lost "
		       "member with `cluster replace`";
	if (r->name[0] == '\0')
		return "this node is not a member according to its Raft log: run `cluster recover` "
		       "on a member";
	return NULL;
}

/* Complete a recovery or restore that was interrupted after its commit point. Returns the exit
 * code, or -1 if the caller should continue with its own operation. */
static int finish_interrupted(const struct cli *c, bool confirmed)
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
		return report_failure(c, error);
	if (identity_load(data_dir, &id, &fault) != ST_OK)
		return -1; /* the interrupted operation only moved the data aside */
	(void)printf("completed the interrupted operation: this node now forms cluster %016" PRIx64
	             ".\n"
	             "Start it, then add other nodes with `cluster join NODE`. Any API keys are\n"
	             "suspended until you run `erlmcp-admin key reinstate`.\n",
	             id.cluster_id);
	if (old_log_dir[0] != '\0')
		(void)printf("The old log is kept in %s/%s.\n", data_dir, old_log_dir);
	return CLI_OK;
}

/* The node adds the operation to its audit log when it starts. */
static void note_change(const struct cli *c, const char *action, const struct recovery_plan *plan)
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

static int bootstrap_recovered(const struct cli *c, const struct recovery_info *r, struct store *s)
{
	const char *data_dir = c->config.values.data_dir;
	/* Suspending the keys has used the index after the log's. */
	const uint64_t index =
	    (store_index(s) > r->log.last_index ? store_index(s) : r->log.last_index) + 1;
	const struct recovery_plan plan = {
	    .name = r->name,
	    .promise_max_ms = r->identity.promise_max_ms,
	    .term = r->log.term + 1,
	    .index = index,
	    .parent_id = r->identity.cluster_id,
	    .parent_index = r->log.last_index,
	};
	char error[OFFLINE_ERRMSG_MAX] = "";
	char old_log_dir[ARCHIVE_NAME_MAX];
	struct identity id;

	if (recovery_bootstrap(data_dir, s, &plan, &id, old_log_dir, error) != ST_OK)
		return report_failure(c, error);
	note_change(c, "recover", &plan);
	(void)printf(
	    "recovered: cluster %016" PRIx64 " begins at index %" PRIu64 " of cluster %016" PRIx64
	    ".\n"
	    "The old log is kept in %s/%s.\n"
	    "Start this node; it will serve alone. Then add nodes with `cluster join NODE`\n"
	    "(on a survivor of the old cluster, run `cluster resolve` first).\n"
	    "ERLMCP_QUORUM_SIZE is ignored until the cluster has that many voters again.\n",
	    id.cluster_id, plan.parent_index, plan.parent_id, data_dir, old_log_dir);
	print_how_to_start(c);
	return CLI_OK;
}

static int run_recovery(const struct cli *c, struct store *s, bool confirmed)
{
	const char *rejection;
	char error[OFFLINE_ERRMSG_MAX] = "";
	struct probe_result probe;
	struct recovery_info r;

	if (recovery_inspect(c->config.values.data_dir, s, &r, error) != ST_OK)
		return report_failure(c, error);
	if (probe_members(c, &r, &probe) != ST_OK)
		return CLI_FAILED;
	show_log(&r, s);
	show_members(&r, &probe);
	(void)fflush(stdout);
	rejection = rejection_reason(&r, &probe);
	if (rejection != NULL)
		return report_failure(c, rejection);
	show_consequences(&r);
	if (!withdraw_credentials(c, s, r.log.last_index + 1))
		return CLI_FAILED;
	if (confirmed)
		return bootstrap_recovered(c, &r, s);
	(void)printf(
	    "Nothing was changed. Make sure that the unresponsive members are permanently\n"
	    "stopped, then run this command again with --yes.\n");
	return CLI_OK;
}

int recover_command(struct cli *c, int argc, char **argv)
{
	const bool confirmed = cli_has_flag(argc, argv, "--yes");
	struct store *s = NULL;
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);
	int fd = -1;

	if (code != CLI_OK)
		goto out;
	code = CLI_FAILED;
	fd = lock_data_dir(c, c->config.values.data_dir);
	if (fd >= 0)
		code = finish_interrupted(c, confirmed);
	if (code < 0 && store_new(&s) == ST_OK)
		code = run_recovery(c, s, confirmed);
	if (code < 0)
		code = report_failure(c, "out of memory");
	store_free(s);
	if (fd >= 0)
		(void)close(fd);
out:
	config_close(&c->config);
	return code;
}

/* --- backup -------------------------------------------------------------------------- */

struct backup_file {
	void *map; /* memory-mapped contents */
	size_t len;
};

static bool map_file(const struct cli *c, const char *path, struct backup_file *ret)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct stat info;
	void *map = MAP_FAILED;

	/* A restore must run as the service's user, but root has usually copied the file. */
	if (fd < 0 && errno == EACCES && service_is_addressed(c)) {
		(void)fprintf(stderr,
		              "%s: %s: Permission denied. Use a copy that the service's user can "
		              "read: `sudo install -o " SERVICE_USER
		              " -m 600 FILE /var/tmp/erlmcp.backup`\n",
		              c->program, path);
		return false;
	}
	if (fd >= 0 && fstat(fd, &info) == 0 && info.st_size > 0)
		map = mmap(NULL, (size_t)info.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
	if (map == MAP_FAILED)
		(void)fprintf(stderr, "%s: %s: %s\n", c->program, path,
		              fd >= 0 && info.st_size == 0 ? "not a backup: the file is empty"
		                                           : strerror(errno));
	if (fd >= 0)
		(void)close(fd);
	if (map == MAP_FAILED)
		return false;
	ret->map = map;
	ret->len = (size_t)info.st_size;
	return true;
}

/* Load an entire backup into s. On failure, print the file, offset, cause and remedy, and return
 * false. */
static bool read_backup(const struct cli *c, const char *path, struct store *s,
                        struct archive_header *ret)
{
	struct parse_error fault = {ST_OK, 0, ""};
	struct backup_file file;
	enum status st;

	if (!map_file(c, path, &file))
		return false;
	st = archive_restore(file.map, file.len, s, ret, &fault);
	(void)munmap(file.map, file.len);
	if (st == ST_OK && state_version_is_too_old(store_version(s))) {
		(void)fprintf(stderr,
		              "%s: %s has state version %u, which is too old for this release: "
		              "restore it with release 0.6.0, start that node without "
		              "ERLMCP_STATE_VERSION_MAX, and take a new backup\n",
		              c->program, path, store_version(s));
		return false;
	}
	if (st == ST_OK)
		return true;
	(void)fprintf(stderr, "%s: %s: byte %zu: %s. The backup was not loaded; %s\n", c->program,
	              path, fault.offset, fault.reason,
	              st == ST_UNSUPPORTED ? "use the release that wrote it"
	                                   : "use another backup");
	return false;
}

static void show_backup(const struct archive_header *header, const struct store *s)
{
	const time_t created = (time_t)(header->created_ms / 1000);
	char when[64] = "";
	struct tm tm;

	if (gmtime_r(&created, &tm) != NULL)
		(void)strftime(when, sizeof when, "%Y-%m-%d %H:%M:%S UTC", &tm);
	(void)printf("created   %s by %s\ncluster   %016" PRIx64 "\n", when, header->node,
	             header->cluster_id);
	(void)printf("state     index %" PRIu64
	             ", %zu sessions and call journals, digest %016" PRIx64 ", state version %u\n",
	             header->index, store_session_count(s), store_digest(s), header->state_version);
}

static int verify_backup(const struct cli *c, const char *path)
{
	struct archive_header header;
	struct store *s;
	int code = CLI_FAILED;

	if (store_new(&s) != ST_OK)
		return report_failure(c, "out of memory");
	if (read_backup(c, path, s, &header)) {
		show_backup(&header, s);
		(void)printf("backup is intact: all parts and the state digest were verified\n");
		code = CLI_OK;
	}
	store_free(s);
	return code;
}

/* Call an erlmcp_backup function on a node, and replace the contents of ret with its result. */
static bool call_export(struct dist_client *client, const char *node, const char *function,
                        const struct term *argument, struct buf *ret)
{
	const struct remote_call call = {node,      "erlmcp_backup",          function,
	                                 &argument, argument == NULL ? 0 : 1, FETCH_TIMEOUT_MS};

	buf_reset(ret);
	return remote_call_text(client, &call, ret) == ST_OK;
}

/* Write a backup that a node exports to fd. Returns false after printing an error. */
static bool fetch_backup(const struct cli *c, const char *node, int fd)
{
	struct dist_client *client = remote_open(c);
	enum status st = ST_OK;
	AUTO_BUF part = buf_with_limit(SIZE_MAX);
	bool responded = client != NULL && call_export(client, node, "export", NULL, &part);

	for (int64_t offset = 0; responded && st == ST_OK && part.len > 0;
	     offset += (int64_t)part.len) {
		AUTO_ARENA arena = arena_with_limit(SIZE_MAX);

		responded =
		    call_export(client, node, "read_export", term_int(&arena, offset), &part);
		st = file_write_all(fd, part.base, part.len);
	}
	if (st != ST_OK)
		(void)fprintf(stderr, "%s: cannot write the backup: %s\n", c->program,
		              strerror(errno));
	else if (!responded)
		(void)fprintf(stderr,
		              "%s: %s did not send a backup: check that it is reachable with this "
		              "cookie and has a "
		              "quorum, and read its log\n",
		              c->program, node);
	dist_client_close(client);
	return responded && st == ST_OK;
}

/* Write a backup of all entries in the local Raft log to fd. A node that restarts without a quorum
 * applies only some of them, so its own state can lack many acknowledged writes. The node may be
 * running, because only a copy of the log is loaded. Returns false after printing an error. */
static bool salvage_backup(const struct cli *c, int fd)
{
	struct archive_header header = {.created_ms = (int64_t)time(NULL) * 1000};
	char error[OFFLINE_ERRMSG_MAX] = "out of memory";
	struct recovery_info info;
	struct store *s = NULL;
	AUTO_BUF bytes = buf_with_limit(SIZE_MAX);
	enum status st;

	if (!check_data_dir_owner(c, c->config.values.data_dir)) /* the copy is made there */
		return false;
	st = store_new(&s);
	if (st == ST_OK)
		st = recovery_inspect(c->config.values.data_dir, s, &info, error);
	if (st == ST_OK) {
		show_last_entry(&info.log);
		header.cluster_id = info.identity.cluster_id;
		header.promise_max_ms = info.identity.promise_max_ms;
		(void)snprintf(header.node, sizeof header.node, "%s", c->config.values.node_name);
		st = archive_write(s, &header, &bytes);
		if (st == ST_OK)
			st = file_write_all(fd, bytes.base, bytes.len);
		(void)snprintf(error, sizeof error, "cannot write the backup: %s", status_text(st));
	}
	if (st != ST_OK)
		(void)report_failure(c, error);
	store_free(s);
	return st == ST_OK;
}

/* Return true if there is no file at path. Otherwise print an error. */
static bool check_not_existing(const struct cli *c, const char *path)
{
	if (access(path, F_OK) != 0)
		return true;
	(void)fprintf(stderr, "%s: %s already exists and will not be overwritten\n", c->program,
	              path);
	return false;
}

/* Fetch a backup from a node, or salvage one if node is NULL. The file gets its name only once it
 * is verified and durable. */
static int save_backup(const struct cli *c, const char *path, const char *node)
{
	char temp[PATH_MAX + 16];
	bool saved;
	int fd;

	if (!check_not_existing(c, path))
		return CLI_FAILED;
	(void)snprintf(temp, sizeof temp, "%s.part", path);
	fd = open(temp, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0) {
		(void)fprintf(stderr, "%s: cannot create %s: %s\n", c->program, temp,
		              strerror(errno));
		return CLI_FAILED;
	}
	saved = (node == NULL ? salvage_backup(c, fd) : fetch_backup(c, node, fd)) &&
	        verify_backup(c, temp) == CLI_OK;
	if (saved && (fsync(fd) != 0 || rename(temp, path) != 0 ||
	              fsync_directory(dirname(temp)) != ST_OK)) {
		(void)fprintf(stderr, "%s: cannot write %s: %s\n", c->program, path,
		              strerror(errno));
		saved = false;
	}
	(void)close(fd);
	if (!saved) {
		(void)snprintf(temp, sizeof temp, "%s.part", path);
		(void)unlink(temp);
	}
	return saved ? CLI_OK : CLI_FAILED;
}

/* Have the local node write a backup to an absolute path. It may see other files there than this
 * process does, so its success is not enough. Returns the exit code. */
static int request_backup(struct cli *c, const char *path)
{
	int code;

	if (!check_not_existing(c, path))
		return CLI_FAILED;
	code = cli_relay(c, "backup", &path, 1, BACKUP_TIMEOUT_MS);
	/* Root may be unable to look, as on NFS with root_squash. */
	if (code != CLI_OK || access(path, F_OK) == 0 || errno != ENOENT)
		return code;
	(void)fprintf(
	    stderr,
	    "%s: the backup is not in %s, because the node does not share that directory; "
	    "choose a path in %s\n",
	    c->program, path, c->config.values.data_dir);
	return CLI_FAILED;
}

int backup_command(struct cli *c, int argc, char **argv)
{
	char path[PATH_MAX + 256];
	char cwd[PATH_MAX];
	int code;

	if (argc == 2 && strcmp(argv[0], "verify") == 0)
		return verify_backup(c, argv[1]);
	if ((argc == 2 && strcmp(argv[0], "salvage") == 0) ||
	    (argc == 3 && strcmp(argv[0], "fetch") == 0)) {
		code = cli_load_config(c, CLI_LOAD_OFFLINE);
		if (code == CLI_OK)
			code = save_backup(c, argv[1], argc == 3 ? argv[2] : NULL);
		config_close(&c->config);
		return code;
	}
	if (argc != 1) {
		(void)fprintf(stderr,
		              "usage: %s backup [verify | salvage] FILE | backup fetch FILE NODE\n",
		              c->program);
		return CLI_USAGE;
	}
	/* Make the path absolute: the node writes the file and has its own working directory. */
	if (argv[0][0] == '/')
		cwd[0] = '\0';
	else if (getcwd(cwd, sizeof cwd - 1) == NULL)
		return report_failure(
		    c, "cannot determine the current directory: use an absolute path");
	else
		memcpy(cwd + strlen(cwd), "/", 2);
	if (snprintf(path, sizeof path, "%s%s", cwd, argv[0]) >= PATH_MAX)
		return report_failure(c, "the path is too long");
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = request_backup(c, path);
	config_close(&c->config);
	return code;
}

/* --- restore ------------------------------------------------------------------------- */

/* Since the backup, these may have been revoked, and their refresh tokens have been replaced. The
 * store is only in memory. Returns false after printing an error. */
static bool discard_sign_ins(const struct cli *c, struct store *s)
{
	static const struct table *const tables[] = {&logins_table, &browser_sessions_table,
	                                             &grants_table};
	const uint64_t index = store_index(s) + 1;
	size_t rows[sizeof tables / sizeof tables[0]];

	for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
		if (!discard_table(c, s, tables[i], index, &rows[i]))
			return false;
	}
	(void)printf(
	    "discards: logins of MCP clients (%zu), users' browser sessions (%zu) and grants\n"
	    "          for upstreams (%zu). Their users must sign in and connect again.\n\n",
	    rows[0], rows[1], rows[2]);
	return true;
}

static int bootstrap_restored(const struct cli *c, const struct archive_header *header,
                              struct store *s)
{
	const struct node_config *v = &c->config.values;
	const struct recovery_plan plan = {
	    .name = v->node_name,
	    .promise_max_ms = header->promise_max_ms,
	    .term = 1,
	    .index = store_index(s) + 1,
	    .parent_id = header->cluster_id,
	    .parent_index = header->index,
	};
	char error[OFFLINE_ERRMSG_MAX] = "";
	char old_log_dir[ARCHIVE_NAME_MAX];
	struct identity id;

	if (recovery_bootstrap(v->data_dir, s, &plan, &id, old_log_dir, error) != ST_OK)
		return report_failure(c, error);
	note_change(c, "restore", &plan);
	(void)printf(
	    "restored: %s now forms cluster %016" PRIx64 ".\n"
	    "Start this node; it will serve alone. Then add nodes with empty data directories\n"
	    "using `erlmcp-admin cluster join NODE` on this node.\n"
	    "ERLMCP_QUORUM_SIZE is ignored until the cluster has that many voters again.\n",
	    v->node_name, id.cluster_id);
	print_how_to_start(c);
	return CLI_OK;
}

/* Return true if the data directory has no Raft log or identity, which a restore must never
 * overwrite. Otherwise print an error. */
static bool check_data_dir_empty(const struct cli *c)
{
	static const char *const parts[] = {"raft", "identity"};
	const char *data_dir = c->config.values.data_dir;
	const char *fix = "Move everything out of it except homes, which has users' files";
	char path[CONFIG_PATH_MAX + 16];
	struct stat info;

	/* The service's user could not create the directory again. */
	if (service_is_addressed(c))
		fix =
		    "Move everything but the backup and homes out of it, and keep the directory "
		    "itself. Also stop the other members and empty theirs, or they continue as the "
		    "old cluster";
	for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
		(void)snprintf(path, sizeof path, "%s/%s", data_dir, parts[i]);
		if (stat(path, &info) != 0)
			continue;
		(void)fprintf(stderr,
		              "%s: %s already exists: restore requires an empty data directory. "
		              "%s\n",
		              c->program, path, fix);
		return false;
	}
	return true;
}

static int restore_backup(const struct cli *c, const char *path, bool dry_run)
{
	struct archive_header header;
	struct store *s;
	size_t n_keys;
	int code = CLI_FAILED;
	int fd = -1;

	if (store_new(&s) != ST_OK)
		return report_failure(c, "out of memory");
	if (!read_backup(c, path, s, &header))
		goto out;
	show_backup(&header, s);
	(void)fflush(stdout);
	fd = lock_data_dir(c, c->config.values.data_dir);
	if (fd < 0)
		goto out;
	code = finish_interrupted(c, !dry_run);
	if (code >= 0)
		goto out;
	code = CLI_FAILED;
	if (!check_data_dir_empty(c) || !discard_sign_ins(c, s) ||
	    !suspend_keys(c, s, store_index(s) + 1, &n_keys))
		goto out;
	code = CLI_OK;
	warn_about_revocations("after the backup");
	if (revision_of_backup(s) > 0)
		(void)printf("This brings back revision %" PRIu64
		             " of the servers and rules. Before admitting\n"
		             "clients, repeat later changes with `erlmcp-admin apply`. The node's\n"
		             "own files may be older than this revision.\n\n",
		             revision_of_backup(s));
	if (dry_run)
		(void)printf("The backup can be restored into %s, for %s. Nothing was changed.\n",
		             c->config.values.data_dir, c->config.values.node_name);
	else
		code = bootstrap_restored(c, &header, s);
out:
	if (fd >= 0)
		(void)close(fd);
	store_free(s);
	return code;
}

int restore_command(struct cli *c, int argc, char **argv)
{
	const bool dry_run = cli_has_flag(argc, argv, "--dry-run");
	const char *path = NULL;
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);

	for (int i = 0; i < argc; i++) {
		if (strncmp(argv[i], "--", 2) != 0)
			path = argv[i];
	}
	if (code == CLI_OK)
		code = path == NULL ? CLI_USAGE : restore_backup(c, path, dry_run);
	config_close(&c->config);
	return code;
}
