/* Doctor checks of the local host: configuration, cookie, permissions, disk and node state. */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "cmd/admin/doctor/internal.h"
#include "config/weak_cookie.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/os/lockfile.h"
#include "node/cli/format.h"
#include "node/cli/remote.h"
#include "node/cli/service.h"
#include "node/cli/settings_file.h"
#include "node/config_check.h"
#include "node/identity_file.h"
#include "node/revision_check.h"
#include "node/sandbox_options.h"
#include "replication/cluster/alarm_kinds.h"
#include "upstream/sandbox/probe.h"
#include "upstream/sandbox/sandbox.h"

enum {
	SYNC_SAMPLES = 16,        /* enough samples to catch a slow sync */
	SYNC_BYTES = 4096,        /* comparable to a small Raft log entry */
	SPACE_FAILURE_MIB = 64,   /* too little for snapshots and the log's reserved space */
	SPACE_WARNING_MIB = 1024, /* several times the growth of a busy log between snapshots */
	MIB = 1024 * 1024,
	PROBE_TIMEOUT_MS = 10000, /* longer than any check may take */
};

static bool is_need_of_a_server(const json_t *problem)
{
	return json_get_bool(problem, "unresolved") &&
	       strcmp(json_get_str(problem, "setting"), "mcp_servers_file") == 0;
}

/* Returns true if the files have no errors. What is missing from this shell's environment may be
 * present in the node's, so that is only a warning. report_needs() does this for the servers. */
static bool report_file_errors(struct doctor *d)
{
	json_auto_t *problems = config_check_files(&d->cli->config.values, false);
	const char *note = revision_check_note_on_files(problems, &d->cli->config.values);
	const json_t *problem;
	bool valid = true;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	size_t i;

	json_array_foreach (problems, i, problem) {
		if (!config_problem_is_error(problem) || is_need_of_a_server(problem))
			continue;
		valid = false;
		buf_reset(&b);
		config_problem_describe(problem, &b);
		doctor_report(
		    d, json_get_bool(problem, "unresolved") ? DOCTOR_WARNING : DOCTOR_FAILURE,
		    json_get_str(problem, "suggestion"), "%s",
		    buf_text(&b) == NULL ? "out of memory" : buf_text(&b));
	}
	if (!valid && note != NULL)
		doctor_report(d, DOCTOR_OK, NULL, "%s", note);
	return valid;
}

/* Only a running node knows its voters. The seeds count only until it has a cluster. */
static void report_quorum_size(struct doctor *d)
{
	const struct node_config *values = &d->cli->config.values;
	json_auto_t *status = d->node_up ? remote_local_status(d->cli) : NULL;
	const char *warning = json_get_str(json_object_get(status, "quorum"), "warning");
	char text[512];

	if (!d->node_up && config_quorum_warning(values, text, sizeof text) &&
	    !identity_may_be_member(values->data_dir))
		warning = text;
	if (warning[0] != '\0')
		doctor_report(d, DOCTOR_WARNING, "see doc/operations/membership.md", "%s", warning);
}

void doctor_check_config(struct doctor *d)
{
	const struct config *c = &d->cli->config;

	for (size_t i = 0; i < c->n_diagnostics; i++) {
		const struct config_diagnostic *x = &c->diagnostics[i];

		if (x->severity != DIAGNOSTIC_NOTE)
			doctor_report(
			    d, x->severity == DIAGNOSTIC_ERROR ? DOCTOR_FAILURE : DOCTOR_WARNING,
			    "`erlmcp config` shows each value and where it comes from", "%s",
			    x->text);
	}
	if (c->values.n_expected == 1 && json_array_size(json_object_get(d->status, "votes")) > 1)
		doctor_report(d, DOCTOR_FAILURE,
		              "list all members in ERLMCP_SEED_NODES, and restart this node",
		              "this member has no seeds: if it lost its disk, it would create a "
		              "second cluster");
	else if (c->values.standalone)
		doctor_report(d, DOCTOR_WARNING,
		              "start two new nodes with all names in ERLMCP_SEED_NODES and "
		              "ERLMCP_JOIN=voter, then restart this node with those seeds",
		              "single-node cluster without fault tolerance");
	else
		report_quorum_size(d);
	if (report_file_errors(d) && c->n_errors == 0)
		doctor_report(d, DOCTOR_OK, NULL,
		              "%s, %zu expected member%s, ERLMCP_QUORUM_SIZE %u",
		              c->values.node_name, c->values.n_expected,
		              c->values.n_expected == 1 ? "" : "s", c->values.quorum_size);
}

const char *doctor_find_rejected_peer(const struct doctor *d, const char *reason)
{
	return json_opt_str(json_find(json_object_get(d->status, "votes"), "refused", reason),
	                    "name");
}

/* Report a cookie mismatch seen by the running node, whose cookie may differ from this shell's. */
static void check_node_cookie(struct doctor *d)
{
	const char *peer = doctor_find_rejected_peer(d, "wrong_cookie");

	if (peer != NULL)
		doctor_report(
		    d, DOCTOR_FAILURE,
		    "give the mismatched node the cluster's cookie and restart it "
		    "(RB-001, Rejected nodes)",
		    "the running node and %s have different cookies and reject each other", peer);
}

void doctor_check_cookie(struct doctor *d)
{
	const char *cookie = d->cli->config.values.cookie;
	const size_t len = strlen(cookie);
	struct weak_cookie weak;

	check_node_cookie(d);
	/* A bug report has the nodes' addresses, so it must not help to guess the cookie. */
	if (d->public_only && len > 0)
		return;
	if (d->cli->config.values.previous_cookie[0] != '\0')
		doctor_report(d, DOCTOR_WARNING,
		              "finish the rotation (RB-001, Rotating the cookie)",
		              "the previous cookie still grants full access");
	if (len == 0)
		doctor_report(d, DOCTOR_FAILURE,
		              "set ERLANG_COOKIE, the same on all members, or write it to "
		              "~/.erlang.cookie (mode 0400)",
		              "no cookie is set");
	else if (weak_cookie_find(&d->cli->config.values, &weak))
		doctor_report(d, DOCTOR_WARNING, weak.remedy, "%s", weak.problem);
	else
		doctor_report(d, DOCTOR_OK, NULL, "%zu characters", len);
}

/* --- Permissions --------------------------------------------------------------------- */

static void check_directory(struct doctor *d, const char *kind, const char *path)
{
	const bool is_data = strcmp(kind, "data") == 0;
	struct statvfs fs;
	struct stat st;

	if (stat(path, &st) != 0 && errno == ENOENT) {
		doctor_report(
		    d, DOCTOR_OK, NULL,
		    d->node_up ? "the %s directory %s does not exist and is not needed by this node"
		               : "the %s directory %s will be created on first start",
		    kind, path);
	} else if (!is_data && statvfs(path, &fs) == 0 && (fs.f_flag & ST_RDONLY) != 0) {
		/* access() would report EACCES if a container runs as another user than its
		 * image's. */
		doctor_report(d, DOCTOR_OK, NULL,
		              "%s is read-only: a node in the foreground logs to standard output",
		              path);
	} else if (access(path, R_OK | W_OK | X_OK) != 0) {
		doctor_report(
		    d, DOCTOR_FAILURE,
		    "run this command as the node's user, or chown the directory to that user",
		    "the %s directory %s: %s", kind, path, strerror(errno));
	} else if (is_data && (st.st_mode & 0007) != 0) {
		doctor_report(d, DOCTOR_WARNING,
		              "run `chmod o-rwx` on the directory: it contains all client sessions",
		              "the %s directory %s is accessible to all users (mode %04o)", kind,
		              path, (unsigned)st.st_mode & 07777);
	} else {
		doctor_report(d, DOCTOR_OK, NULL, "the %s directory %s is writable", kind, path);
	}
}

static void check_cookie_file(struct doctor *d)
{
	const char *home = getenv("HOME");
	char path[CLI_PATH_MAX];
	struct stat st;

	if (home == NULL || home[0] == '\0')
		return;
	(void)snprintf(path, sizeof path, "%s/.erlang.cookie", home);
	if (stat(path, &st) == 0 && (st.st_mode & 0077) != 0)
		doctor_report(d, DOCTOR_WARNING, "chmod 0400 it",
		              "%s can be read by others (mode %04o)", path,
		              (unsigned)st.st_mode & 07777);
}

static bool node_runs_as_root(const struct node_config *v)
{
	char path[CONFIG_PATH_MAX + 32];
	struct stat st;

	(void)snprintf(path, sizeof path, "%s/" CONTROL_SECRET_FILE, v->data_dir);
	return (stat(path, &st) == 0 ? st.st_uid : geteuid()) == 0;
}

/* Make access(2), which uses the real IDs, judge for the owner of the data directory. Each check
 * has its own process. Returns that user, or NULL if this process cannot stand in for them. A
 * directory of root's does not show the node's user, who may write to it through a group. */
static const struct passwd *assume_node_user(const char *data_dir)
{
	const struct passwd *user;
	struct stat info;

	if (stat(data_dir, &info) != 0 || info.st_uid == 0)
		return NULL;
	user = getpwuid(info.st_uid);
	if (user == NULL || user->pw_uid == getuid())
		return user;
	if (initgroups(user->pw_name, user->pw_gid) != 0 ||
	    setregid(user->pw_gid, (gid_t)-1) != 0 || setreuid(user->pw_uid, (uid_t)-1) != 0)
		return NULL;
	return user;
}

/* Report a file for which the node's user lacks the access in mode, and return whether it does. */
static bool report_if_denied(struct doctor *d, const char *path, int mode, const char *remedy)
{
	AUTO_BUF name = buf_with_limit(SIZE_MAX);

	if (access(path, mode) == 0 || errno != EACCES)
		return false;
	printable_text(&name, path);
	doctor_report(d, DOCTOR_FAILURE, remedy, "the node's user cannot %s %s",
	              mode == R_OK ? "read" : "read and write", buf_text(&name));
	return true;
}

/* Report the first of the node's own files that it cannot use, as after it has been run as root. */
static void check_data_files(struct doctor *d, const char *user)
{
	const char *dir = d->cli->config.values.data_dir;
	char *parts[] = {xasprintf("%s/identity", dir), xasprintf("%s/lock", dir),
	                 xasprintf("%s/" CONTROL_SECRET_FILE, dir), xasprintf("%s/raft", dir),
	                 NULL};
	char *remedy =
	    xasprintf("give the files to the node's user with `sudo chown -R %s %s/`, and "
	              "let that user read and write them",
	              user, dir);
	FTS *tree = fts_open(parts, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
	const FTSENT *file;

	while (tree != NULL && (file = fts_read(tree)) != NULL) {
		const bool is_plain = file->fts_info == FTS_F || file->fts_info == FTS_D;

		if (is_plain && report_if_denied(d, file->fts_path, R_OK | W_OK, remedy))
			break;
	}
	if (tree != NULL)
		(void)fts_close(tree);
	free(remedy);
	for (size_t i = 0; parts[i] != NULL; i++)
		free(parts[i]);
}

/* Report the first home that belongs to another user, as after root has copied it from another
 * host. What is inside a home is up to its server. */
static void check_homes(struct doctor *d, const struct passwd *user)
{
	enum { HOME_LEVEL = 2 }; /* upstream_home_dir/ENTRY/home */
	char *parts[] = {d->cli->config.values.upstream_home_dir, NULL};
	char *remedy = xasprintf("give the homes to the node's user with `sudo chown -R %s: %s/`",
	                         user->pw_name, parts[0]);
	FTS *tree = fts_open(parts, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
	FTSENT *file;

	while (tree != NULL && (file = fts_read(tree)) != NULL) {
		const bool is_plain = file->fts_info == FTS_F || file->fts_info == FTS_D;
		const bool is_ours = is_plain && strcmp(file->fts_name, "lost+found") != 0;

		if (file->fts_level == HOME_LEVEL || !is_ours)
			(void)fts_set(tree, file, FTS_SKIP);
		if (!is_ours || file->fts_statp->st_uid == user->pw_uid)
			continue;
		if (report_if_denied(d, file->fts_path, R_OK | W_OK, remedy))
			break;
	}
	if (tree != NULL)
		(void)fts_close(tree);
	free(remedy);
}

/* Root can read the settings and the files that they name, even if the node cannot. */
static void check_configured_files(struct doctor *d)
{
	static const char remedy[] =
	    "give it the group of the node's user with chgrp, and mode 0640";
	const struct node_config *values = &d->cli->config.values;

	if (service_is_addressed(d->cli))
		(void)report_if_denied(d, SERVICE_SETTINGS_DIR "/" SETTINGS_FILE, R_OK, remedy);
	for (size_t i = 0; i < config_n_keys; i++) {
		const struct config_key *key = &config_keys[i];

		if (key->type == CONFIG_STRING && fnmatch("*_file", key->name, 0) == 0)
			(void)report_if_denied(d, config_get_text(values, key->name), R_OK, remedy);
	}
	(void)report_if_denied(d, config_get_text(values, "audit_log"), R_OK | W_OK,
	                       "give it and its directory to the node's user with chown");
}

void doctor_check_permissions(struct doctor *d)
{
	const struct passwd *user;

	check_directory(d, "data", d->cli->config.values.data_dir);
	if (d->cli->config.values.log_dir[0] != '\0')
		check_directory(d, "log", d->cli->config.values.log_dir);
	check_cookie_file(d);
	/* The service keeps its user even if root has once run the node. */
	if (getuid() == 0 && node_runs_as_root(&d->cli->config.values) &&
	    !service_is_addressed(d->cli))
		return;
	user = assume_node_user(d->cli->config.values.data_dir);
	if (user == NULL)
		return;
	check_data_files(d, user->pw_name);
	check_homes(d, user);
	check_configured_files(d);
}

/* --- Disk ---------------------------------------------------------------------------- */

static double now_ms(void)
{
	struct timespec t;

	(void)clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

/* Time several small synced writes in dir and return the slowest, or -1 with errno set on error. */
static double slowest_sync_ms(const char *dir)
{
	static const char page[SYNC_BYTES];
	char path[CLI_PATH_MAX + 32];
	double worst = 0;
	int fd;

	(void)snprintf(path, sizeof path, "%s/.doctor-XXXXXX", dir);
	fd = mkostemp(path, O_CLOEXEC);
	if (fd < 0)
		return -1;
	for (int i = 0; i < SYNC_SAMPLES && worst >= 0; i++) {
		const double begin = now_ms();

		if (write(fd, page, sizeof page) != (ssize_t)sizeof page || fdatasync(fd) != 0)
			worst = -1;
		else if (now_ms() - begin > worst)
			worst = now_ms() - begin;
	}
	(void)close(fd);
	(void)unlink(path);
	return worst;
}

static void check_space(struct doctor *d, const char *dir)
{
	struct statvfs disk;
	long long mib;
	int level = DOCTOR_OK;

	if (statvfs(dir, &disk) != 0)
		return;
	mib = (long long)(disk.f_bavail * disk.f_frsize / MIB);
	if (mib < SPACE_FAILURE_MIB)
		level = DOCTOR_FAILURE;
	else if (mib < SPACE_WARNING_MIB)
		level = DOCTOR_WARNING;
	doctor_report(d, level,
	              level == DOCTOR_OK ? NULL
	                                 : "free disk space: writes are rejected while the disk is "
	                                   "full, and resume automatically",
	              "%lld MiB of %lld MiB are free in %s", mib,
	              (long long)(disk.f_blocks * disk.f_frsize / MIB), dir);
	if (disk.f_files > 0 && disk.f_favail < 1000)
		doctor_report(d, DOCTOR_WARNING,
		              "delete small files, or recreate the file system with more inodes",
		              "only %llu inodes are free in %s", (unsigned long long)disk.f_favail,
		              dir);
}

static void check_sync(struct doctor *d, const char *dir)
{
	const double limit_ms = d->cli->config.values.election_ms;
	const double worst = slowest_sync_ms(dir);
	const char *remedy = "move the Raft log to a dedicated or faster disk; a longer election "
	                     "timeout reduces false alarms";

	if (worst < 0)
		doctor_report(d, DOCTOR_FAILURE, "repair the disk, or free space",
		              "cannot write to %s: %s", dir, strerror(errno));
	else if (worst >= limit_ms)
		doctor_report(
		    d, DOCTOR_FAILURE, remedy,
		    "the slowest of %d durable writes took %.1f ms: longer than an election "
		    "timeout (%.0f ms)",
		    SYNC_SAMPLES, worst, limit_ms);
	else
		doctor_report(
		    d, worst * 4 >= limit_ms ? DOCTOR_WARNING : DOCTOR_OK,
		    worst * 4 >= limit_ms ? remedy : NULL,
		    "the slowest of %d durable writes took %.1f ms (election timeout: %.0f ms)",
		    SYNC_SAMPLES, worst, limit_ms);
}

/* If the data directory does not exist yet, its closest existing ancestor is checked. */
void doctor_check_disk(struct doctor *d)
{
	char dir[CLI_PATH_MAX];
	char *slash;

	(void)snprintf(dir, sizeof dir, "%s", d->cli->config.values.data_dir);
	while (access(dir, F_OK) != 0 && (slash = strrchr(dir, '/')) != NULL && slash != dir)
		*slash = '\0';
	check_space(d, dir);
	if (access(dir, W_OK) == 0)
		check_sync(d, dir);
	if (d->node_up && json_get_bool(json_object_get(d->status, "disk"), "short"))
		doctor_report(d, DOCTOR_FAILURE, "free space on the data directory's file system",
		              "this node has no reserved disk space left; further writes may fail");
	if (d->node_up && json_get_bool(json_object_get(d->status, "disk"), "full"))
		doctor_report(d, DOCTOR_FAILURE, "free space on the members whose disks are full",
		              "the leader is rejecting writes: a majority of members has no "
		              "reserved disk space left");
}

/* --- Node ------------------------------------------------------------------------------------ */

/* Return the process's state letter as shown by ps(1), or 0 if the process does not exist. */
static int process_state(long pid)
{
	char path[64];
	char text[512];
	const char *comm_end;
	size_t n;
	FILE *f;

	(void)snprintf(path, sizeof path, "/proc/%ld/stat", pid);
	f = fopen(path, "re");
	if (f == NULL)
		return 0;
	n = fread(text, 1, sizeof text - 1, f);
	(void)fclose(f);
	text[n] = '\0';
	comm_end = strrchr(text, ')');
	return comm_end == NULL || strlen(comm_end) < 3 ? 0 : comm_end[2];
}

/* Report a node whose process exists but does not respond. */
static void report_unresponsive(struct doctor *d, long pid)
{
	const int state = process_state(pid);
	const char *node = d->cli->config.values.node_name;

	if (state == 'T')
		doctor_report(d, DOCTOR_FAILURE,
		              "resume the process with `kill -CONT`; it catches up automatically",
		              "%s (process %ld) was stopped by a signal", node, pid);
	else if (state == 'D')
		doctor_report(d, DOCTOR_FAILURE, DOCTOR_DISK_STALL_REMEDY,
		              "%s (process %ld) is blocked on disk I/O", node, pid);
	else if (service_is_addressed(d->cli))
		doctor_report(d, DOCTOR_FAILURE,
		              "read " SERVICE_LOG "; run " SERVICE_RESTART
		              " if the problem persists",
		              "%s (process %ld) is not responding", node, pid);
	else
		doctor_report(d, DOCTOR_FAILURE,
		              "check the node's log; run `erlmcp restart` if the problem persists",
		              "%s (process %ld) is not responding", node, pid);
}

static int grade_state(const char *state)
{
	if (strcmp(state, "serving") == 0)
		return DOCTOR_OK;
	return strcmp(state, "degraded") == 0 ? DOCTOR_WARNING : DOCTOR_FAILURE;
}

void doctor_check_node(struct doctor *d)
{
	const struct node_config *v = &d->cli->config.values;
	const char *state = json_get_str(d->status, "state");
	char age[32];
	pid_t pid = 0;

	if (d->node_up) {
		const json_t *rule = json_object_get(d->status, "rule");

		doctor_report(d, grade_state(state),
		              strcmp(state, "serving") == 0 ? NULL : json_get_str(rule, "remedy"),
		              "%s has been %s for %s: %s", v->node_name, state,
		              format_duration_field(d->status, "state_age_ms", age, sizeof age),
		              json_get_str(d->status, "why"));
	} else if (lockfile_holder(v->data_dir, &pid) == ST_OK) {
		report_unresponsive(d, (long)pid);
	} else if (service_is_addressed(d->cli)) {
		doctor_report(d, DOCTOR_WARNING,
		              SERVICE_LOG " shows why it stopped; start it with " SERVICE_START,
		              "no node uses the data directory %s", v->data_dir);
	} else {
		doctor_report(d, DOCTOR_WARNING,
		              "start the node with `erlmcp start` or `docker start`; `erlmcp-admin "
		              "timeline` shows why it stopped. If it is still running, its data "
		              "directory was deleted or moved: restart it",
		              "no node uses the data directory %s", v->data_dir);
	}
}

void doctor_check_alarms(struct doctor *d)
{
	const json_t *alarms = json_object_get(d->status, "alarms");
	const json_t *alarm;
	size_t i;

	json_array_foreach (alarms, i, alarm) {
		const char *label = json_get_str(alarm, "word");
		const bool node_works = strcmp(label, alarm_label(ALARM_CRASHED)) == 0 ||
		                        strcmp(label, alarm_label(ALARM_WEAK_COOKIE)) == 0;
		char remedy[128];

		(void)snprintf(remedy, sizeof remedy, "see runbook %s", alarm_runbook(label));
		doctor_report(d, node_works ? DOCTOR_WARNING : DOCTOR_FAILURE, remedy, "%s",
		              json_get_str(alarm, "text"));
	}
	if (json_array_size(alarms) == 0)
		doctor_report(d, DOCTOR_OK, NULL, "%s",
		              d->node_up ? "no active alarms on this node"
		                         : "this node is not running");
}

void doctor_check_sign_in(struct doctor *d)
{
	const struct control_request request = {d->cli->config.values.data_dir, "probe-sign-in",
	                                        NULL, 0, PROBE_TIMEOUT_MS};
	struct control_result result;

	if (!d->node_up || control_call(&request, &result) != ST_OK)
		return;
	if (result.out.len > 0)
		doctor_report(d, DOCTOR_FAILURE, DOCTOR_SIGN_IN_REMEDY, "%.*s", (int)result.out.len,
		              (const char *)result.out.base);
	else if (result.exit_code == CLI_OK && result.err.len == 0)
		doctor_report(
		    d, DOCTOR_OK, NULL,
		    "the identity provider responds, and does not reject the client ID or secret");
	if (result.exit_code == CLI_OK && result.err.len > 0)
		doctor_report(d, DOCTOR_WARNING,
		              "allow refresh tokens or offline access for the client at the "
		              "provider, and add offline_access to oidc_scopes if it needs that "
		              "scope; this warning ends with those logins",
		              "%.*s", (int)result.err.len, (const char *)result.err.base);
	buf_close(&result.out);
	buf_close(&result.err);
}

void doctor_check_keys(struct doctor *d)
{
	const struct control_request request = {d->cli->config.values.data_dir,
	                                        "count-expiring-keys", NULL, 0, PROBE_TIMEOUT_MS};
	AUTO_CONTROL_RESULT result = {0};
	long count;

	if (!d->node_up || control_call(&request, &result) != ST_OK)
		return;
	if (result.exit_code != CLI_OK || result.out.len == 0)
		return;
	count = strtol(buf_text(&result.out), NULL, 10);
	if (count > 0)
		doctor_report(d, DOCTOR_WARNING,
		              "`erlmcp-admin key list` shows them as expiring; give their users "
		              "new keys, and revoke the old ones once they have switched",
		              "API keys in use that expire soon: %ld", count);
}

void doctor_check_limits(struct doctor *d)
{
	const json_t *http = json_object_get(d->status, "http");
	const long long max_conns = json_get_int(http, "places");
	const long long configured = json_get_int(http, "wanted");

	if (max_conns > 0 && max_conns < configured)
		doctor_report(
		    d, DOCTOR_WARNING,
		    "raise the open file limit to 65536 (LimitNOFILE, ulimit -Hn) and restart the "
		    "node",
		    "the open file limit of %lld allows only %lld HTTP connections instead of %lld",
		    json_get_int(http, "files"), max_conns, configured);
	else if (d->node_up)
		doctor_report(d, DOCTOR_OK, NULL, "the open file limit is %lld",
		              json_get_int(http, "files"));
	else
		doctor_report(d, DOCTOR_OK, NULL, "this node is not running");
}

/* --- Sandbox --------------------------------------------------------------------------------- */

static void report_enforcement(struct doctor *d, unsigned abi, bool has_upstreams)
{
	char text[SANDBOX_PROBE_TEXT_MAX];
	const enum sandbox_probe_result result = sandbox_probe_run(abi, text);
	const int level = has_upstreams ? DOCTOR_FAILURE : DOCTOR_WARNING;

	if (result == SANDBOX_PROBE_BLOCKED)
		doctor_report(
		    d, DOCTOR_OK, NULL,
		    "with Landlock ABI %u and seccomp, a test process in the sandbox failed "
		    "to %s outside it",
		    abi, text);
	else if (result == SANDBOX_PROBE_OPEN)
		doctor_report(d, level, "run no untrusted upstreams on this host, and report this",
		              "a test process in the sandbox was able to %s outside it", text);
	else if (result == SANDBOX_PROBE_BROKEN)
		doctor_report(d, level,
		              "meet the requirements in doc/guides/sandbox.md, or set "
		              "\"sandbox\": false for each stdio upstream",
		              "cannot run a test process in the sandbox: %s", text);
	else
		doctor_report(d, DOCTOR_WARNING,
		              "run doctor where /tmp and the loopback interface work",
		              "the sandbox was not tested: %s", text);
	if (abi < SANDBOX_ABI_RENAME)
		doctor_report(d, DOCTOR_WARNING, "upgrade to Linux 5.19 or later",
		              "sandboxed upstreams cannot move files between directories");
}

/* Sampling is not a warning, because nothing can be done about it in most containers. */
static void report_quota_enforcement(struct doctor *d, const json_t *status)
{
	const json_t *problem = NULL;
	const json_t *upstream;
	size_t i;

	json_array_foreach (json_object_get(status, "upstreams"), i, upstream) {
		if (json_is_true(json_object_get(upstream, "sandboxed")))
			problem =
			    json_object_get(json_object_get(upstream, "pool"), "cgroup_problem");
	}
	if (json_is_null(problem))
		doctor_report(d, DOCTOR_OK, NULL,
		              "cgroups enforce each user's share of memory, tasks and CPU");
	else if (json_is_string(problem))
		doctor_report(d, DOCTOR_OK, NULL,
		              "quotas are only sampled, which stops accidents but not hostile "
		              "code, because %s",
		              json_string_value(problem));
}

static void report_opt_outs(struct doctor *d, const json_t *status, int level)
{
	enum { NAMES_MAX = 1000 }; /* bytes, so that they fit in a finding */
	const char *remedy =
	    "unless you trust an upstream and all its users, set \"sandbox\": true in its entry";
	AUTO_BUF names = buf_with_limit(SIZE_MAX);
	const json_t *upstream;
	size_t n = 0;
	size_t i;

	json_array_foreach (json_object_get(status, "upstreams"), i, upstream) {
		if (json_is_false(json_object_get(upstream, "sandboxed")))
			buf_printf(&names, "%s%s", n++ > 0 ? ", " : "",
			           json_get_str(upstream, "name"));
	}
	if (n == 0)
		return;
	if (level == DOCTOR_OK)
		remedy = NULL;
	if (names.len > NAMES_MAX || buf_text(&names) == NULL)
		doctor_report(
		    d, level, remedy,
		    "%zu upstreams run without the sandbox, with full access to this node", n);
	else if (n > 1)
		doctor_report(d, level, remedy,
		              "upstreams %s run without the sandbox, with full access to this node",
		              buf_text(&names));
	else
		doctor_report(d, level, remedy,
		              "upstream %s runs without the sandbox, with full access to this node",
		              buf_text(&names));
}

void doctor_check_sandbox(struct doctor *d)
{
	const struct node_config *v = &d->cli->config.values;
	const unsigned abi = sandbox_abi(v->upstream_sandbox_abi_max);
	const bool has_upstreams = v->mcp_servers_file[0] != '\0';
	const char *problem = sandbox_host_problem(abi);
	/* The running node is the authority, as its settings may differ from this shell's. */
	json_auto_t *status = d->node_up ? remote_local_status(d->cli) : NULL;

	if (problem != NULL)
		doctor_report(
		    d, has_upstreams ? DOCTOR_WARNING : DOCTOR_OK,
		    has_upstreams ? "until then, a stdio upstream needs \"sandbox\": false" : NULL,
		    "this host cannot sandbox upstreams: %s", problem);
	else if (!sandbox_is_default(v))
		doctor_report(
		    d, DOCTOR_OK, NULL,
		    "upstream_sandbox is off: Landlock ABI %u confines only upstreams that have "
		    "a \"sandbox\" key",
		    abi);
	else
		report_enforcement(d, abi, has_upstreams);
	report_quota_enforcement(d, status);
	report_opt_outs(d, status, sandbox_is_default(v) ? DOCTOR_WARNING : DOCTOR_OK);
	if (problem == NULL && has_upstreams && sandbox_is_default(v) && node_runs_as_root(v))
		doctor_report(d, DOCTOR_WARNING, "run the node as an unprivileged user",
		              "the node runs as root: upstreams have no capabilities, but they own "
		              "root's files, and the "
		              "kernel does not limit their number of processes");
}

static void report_client_limits(struct doctor *d, const json_t *config)
{
	const json_t *warning;
	size_t i;

	json_array_foreach (json_object_get(config, "client_limits"), i, warning)
		doctor_report(d, DOCTOR_WARNING, json_get_str(warning, "fix"), "client limit: %s",
		              json_get_str(warning, "problem"));
}

/* A running node looks for itself. Otherwise, only its servers file can be checked. */
static json_t *find_needs(const struct doctor *d)
{
	const struct node_config *values = &d->cli->config.values;
	const struct control_request request = {values->data_dir, "needs", NULL, 0,
	                                        PROBE_TIMEOUT_MS};
	AUTO_CONTROL_RESULT result = {0};

	if (d->node_up && control_call(&request, &result) == ST_OK && result.exit_code == CLI_OK)
		return json_parse(buf_view(&result.out));
	return values->http_port == 0 ? NULL : config_check_needs(values, NULL, NULL, NULL);
}

/* A stopped node may have other variables than this shell, and other servers than its file. */
static void report_needs(struct doctor *d)
{
	json_auto_t *needs = find_needs(d);
	const json_t *need;
	size_t i;

	json_array_foreach (needs, i, need) {
		const bool is_failure = d->node_up && json_get_bool(need, "blocks");
		AUTO_BUF problem = buf_with_limit(SIZE_MAX);

		if (json_opt_str(need, "upstream") == NULL) /* report_file_errors() has it */
			continue;
		printable_text(&problem, json_get_str(need, "problem"));
		doctor_report(d, is_failure ? DOCTOR_FAILURE : DOCTOR_WARNING,
		              json_get_str(need, "fix"), "upstream %s: %s",
		              json_get_str(need, "upstream"), buf_text(&problem));
	}
}

void doctor_check_upstreams(struct doctor *d)
{
	json_auto_t *status = d->node_up ? remote_local_status(d->cli) : NULL;
	const json_t *upstream;
	size_t i;

	report_client_limits(d, json_object_get(status, "upstream_config"));
	report_needs(d);
	json_array_foreach (json_object_get(status, "upstreams"), i, upstream) {
		if (json_get_str(upstream, "oauth_error")[0] != '\0')
			doctor_report(d, DOCTOR_WARNING, json_get_str(upstream, "oauth_error"),
			              "upstream %s cannot obtain OAuth tokens",
			              json_get_str(upstream, "name"));
	}
}
