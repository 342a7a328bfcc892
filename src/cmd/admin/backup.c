#include "cmd/admin/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "cmd/admin/offline.h"
#include "cmd/admin/pack_backup.h"
#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/os/atomic_file.h"
#include "node/cli/cli.h"
#include "node/cli/remote.h"
#include "replication/store/archive.h"
#include "replication/store/store.h"

enum {
	BACKUP_TIMEOUT_MS = 3600 * 1000, /* allows for gigabytes of state on a slow disk */
	FETCH_TIMEOUT_MS = 300 * 1000,   /* for each request; then another member can be tried */
	READ_BYTES = 65536,
};

static const char *display_name(const char *path)
{
	return strcmp(path, "-") == 0 ? "standard input" : path;
}

/* Append all that can be read from fd, which may be a pipe. Returns false with errno set. */
static bool read_to_end(int fd, struct buf *ret)
{
	char part[READ_BYTES];
	ssize_t n;

	while ((n = read(fd, part, sizeof part)) != 0) {
		if (n < 0 && errno != EINTR)
			return false;
		if (n > 0)
			buf_bytes(ret, part, (size_t)n);
		if (buf_status(ret) != ST_OK) {
			errno = ENOMEM;
			return false;
		}
	}
	return true;
}

static bool read_file(const struct cli *c, const char *path, struct buf *ret)
{
	const bool is_stdin = strcmp(path, "-") == 0;
	const int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
	const char *cause = NULL;

	if (fd >= 0 && isatty(fd))
		cause = "expected a backup, not a terminal; add <FILE";
	else if (fd < 0 || !read_to_end(fd, ret))
		cause = strerror(errno);
	else if (ret->len == 0)
		cause = "not a backup: the file is empty";
	if (cause != NULL)
		(void)fprintf(stderr, "%s: %s: %s\n", c->program, display_name(path), cause);
	if (fd >= 0 && !is_stdin)
		(void)close(fd);
	return cause == NULL;
}

bool backup_load(const struct cli *c, const char *path, struct store *s, struct archive_header *ret)
{
	struct parse_error fault = {ST_OK, 0, ""};
	AUTO_BUF bytes = buf_with_limit(SIZE_MAX);
	enum status st;

	if (!read_file(c, path, &bytes))
		return false;
	st = archive_restore(bytes.base, bytes.len, s, ret, &fault);
	if (st == ST_OK && state_version_is_too_old(store_version(s))) {
		(void)fprintf(stderr,
		              "%s: %s has state version %u, which is too old for this release: "
		              "restore it with release 0.6.0, start that node without "
		              "ERLMCP_STATE_VERSION_MAX, and take a new backup\n",
		              c->program, display_name(path), store_version(s));
		return false;
	}
	if (st == ST_OK)
		return true;
	(void)fprintf(stderr, "%s: %s: byte %zu: %s. The backup was not loaded; %s\n", c->program,
	              display_name(path), fault.offset, fault.reason,
	              st == ST_UNSUPPORTED ? "use the release that wrote it"
	                                   : "use another backup");
	return false;
}

bool backup_try_load(const char *path, struct store *s, struct archive_header *ret)
{
	const int fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	struct parse_error fault = {ST_OK, 0, ""};
	AUTO_BUF bytes = buf_with_limit(SIZE_MAX);
	bool is_read;

	if (fd < 0)
		return false;
	is_read = read_to_end(fd, &bytes) && bytes.len > 0;
	(void)close(fd);
	return is_read && archive_restore(bytes.base, bytes.len, s, ret, &fault) == ST_OK;
}

char *backup_directory(const char *path)
{
	char *copy = xstrdup(path);
	char *directory = xstrdup(dirname(copy));

	free(copy);
	return directory;
}

void backup_show(const struct archive_header *header, const struct store *s)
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
	(void)printf("backup is intact: all parts and the state digest were verified\n");
}

static int verify_backup(const struct cli *c, const char *path)
{
	struct archive_header header;
	struct store *s;
	int code = CLI_FAILED;

	if (store_new(&s) != ST_OK)
		return offline_fail(c, "out of memory");
	if (backup_load(c, path, s, &header)) {
		backup_show(&header, s);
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

	if (!offline_check_owner(c, c->config.values.data_dir)) /* the copy is made there */
		return false;
	st = store_new(&s);
	if (st == ST_OK)
		st = recovery_inspect(c->config.values.data_dir, s, &info, error);
	if (st == ST_OK) {
		offline_show_last_entry(&info.log);
		header.cluster_id = info.identity.cluster_id;
		header.promise_max_ms = info.identity.promise_max_ms;
		(void)snprintf(header.node, sizeof header.node, "%s", c->config.values.node_name);
		st = archive_write(s, &header, &bytes);
		if (st == ST_OK)
			st = file_write_all(fd, bytes.base, bytes.len);
		(void)snprintf(error, sizeof error, "cannot write the backup: %s", status_text(st));
	}
	if (st != ST_OK)
		(void)offline_fail(c, error);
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

static int save_packs(struct cli *c)
{
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);

	if (code == CLI_OK)
		code = pack_backup_save(c, c->args[1]);
	config_close(&c->config);
	return code;
}

int backup_command(struct cli *c)
{
	char path[PATH_MAX + 256];
	char cwd[PATH_MAX];
	int code;

	if (c->n_args == 2 && strcmp(c->args[0], "packs") == 0)
		return save_packs(c);
	if (cli_flag_is_set(c, "--all-members")) {
		(void)fprintf(stderr, "%s: only `backup packs FILE` takes --all-members\n",
		              c->program);
		return CLI_USAGE;
	}
	if (c->n_args == 2 && strcmp(c->args[0], "verify") == 0)
		return verify_backup(c, c->args[1]);
	if ((c->n_args == 2 && strcmp(c->args[0], "salvage") == 0) ||
	    (c->n_args == 3 && strcmp(c->args[0], "fetch") == 0)) {
		code = cli_load_config(c, CLI_LOAD_OFFLINE);
		if (code == CLI_OK)
			code = save_backup(c, c->args[1], c->n_args == 3 ? c->args[2] : NULL);
		config_close(&c->config);
		return code;
	}
	if (c->n_args != 1) {
		(void)fprintf(
		    stderr,
		    "usage: %s backup [verify | salvage | packs] FILE | backup fetch FILE NODE\n",
		    c->program);
		return CLI_USAGE;
	}
	/* Make the path absolute: the node writes the file and has its own working directory. */
	if (c->args[0][0] == '/')
		cwd[0] = '\0';
	else if (getcwd(cwd, sizeof cwd - 1) == NULL)
		return offline_fail(c,
		                    "cannot determine the current directory: use an absolute path");
	else
		memcpy(cwd + strlen(cwd), "/", 2);
	if (snprintf(path, sizeof path, "%s%s", cwd, c->args[0]) >= PATH_MAX)
		return offline_fail(c, "the path is too long");
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = request_backup(c, path);
	config_close(&c->config);
	return code;
}
