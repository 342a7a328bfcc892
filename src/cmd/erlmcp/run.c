/* Starts and stops a node, in the foreground or as a daemon. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "cmd/erlmcp/main.h"
#include "cmd/erlmcp/upstream_command.h"
#include "cmd/erlmcp/validate.h"
#include "config/log.h"
#include "config/options.h"
#include "lib/base/json_text.h"
#include "lib/http/io/server.h"
#include "lib/net/listener.h"
#include "lib/os/atomic_file.h"
#include "lib/os/clock.h"
#include "lib/os/lockfile.h"
#include "node/cli/cli.h"
#include "node/cli/options.h"
#include "node/cli/remote.h"
#include "node/cli/serve_instance.h"
#include "node/cli/service.h"
#include "node/cli/start_settings.h"
#include "node/cli/status.h"
#include "node/feature/debugging/commands.h"
#include "node/node.h"
#include "node/start_check.h"

/* Files in the data directory. The header of the first is the node's working directory. */
#define OPTIONS_FILE "start-options"
#define COMMAND_FILE "start-command.json"

enum {
	START_TIMEOUT_MS = 30000,  /* startup fails if the node does not respond in this time */
	SERVING_TIMEOUT_MS = 5000, /* maximum wait for a single-node cluster to start serving */
	MEMBER_TIMEOUT_MS = 2000,  /* likewise for a member, whose peers may be down */
	STOP_TIMEOUT_MS = 30000,   /* for closing and flushing, after drain_timeout */
	CONTROL_TIMEOUT_MS = 5000,
	POLL_MS = 20,
	LOG_TAIL_MAX = 4096, /* bytes of the log to print when startup fails */
};

static void log_diagnostics(const struct config *config, struct log *log)
{
	static const enum log_level levels[] = {LOG_INFO, LOG_WARNING, LOG_ERROR};

	for (size_t i = 0; i < config->n_diagnostics; i++)
		log_line(log, levels[config->diagnostics[i].severity], "configuration: %s",
		         config->diagnostics[i].text);
}

/* Raise the file descriptor limit as far as allowed. Returns false if it is too low to run a
 * node. */
static bool raise_fd_limit(const struct node_config *v, struct log *log)
{
	const unsigned n = listener_raise_fd_limit();
	AUTO_ERROR error = {0};

	if (start_check_fd_limit(n, &error) != ST_OK)
		log_line(log, LOG_ERROR, "%s: %s", error.message, error.fix);
	else if (n < LISTENER_FDS_WARN)
		log_line(log, LOG_WARNING,
		         "The open file limit is %u, which allows only %u HTTP connections instead "
		         "of %u: raise the hard limit (ulimit -Hn, LimitNOFILE)",
		         n,
		         listener_http_conn_limit(v->http_max_connections + HTTP_EVICTABLE_SLOTS),
		         v->http_max_connections + HTTP_EVICTABLE_SLOTS);
	return error.code == ST_OK;
}

int run_node(struct cli *c, bool detached)
{
	const struct node_config *v = &c->config.values;
	const struct log_config log_config = {
	    .level = (enum log_level)v->log_level,
	    .json = v->log_format == LOG_FORMAT_JSON,
	    .labels = v->labels_log,
	    .node = v->node_name,
	    .dir = detached ? v->log_dir : NULL,
	    .max_file_bytes = v->log_file_bytes,
	    .max_files = v->log_files,
	};
	struct log *log;
	char error[512];
	int code;

	/* A closed output pipe must not kill the node. */
	(void)signal(SIGPIPE, SIG_IGN);
	if (log_open(&log_config, &log, error, sizeof error) != ST_OK) {
		(void)fprintf(stderr, "erlmcp: %s\n", error);
		return EXIT_START;
	}
	log_diagnostics(&c->config, log);
	if (!v->supervised)
		start_settings_record(c);
	code = raise_fd_limit(v, log) ? node_main(v, config_requires_http(&c->config), log)
	                              : EXIT_START;
	log_close(log);
	return code;
}

static void data_path(const struct cli *c, const char *name, char ret[CLI_PATH_MAX + 32])
{
	(void)snprintf(ret, CLI_PATH_MAX + 32, "%s/%s", c->config.values.data_dir, name);
}

/* Add an option for the file to which record_start() writes the command. Returns the exit code. */
static int add_command_file(struct cli *c)
{
	char path[CLI_PATH_MAX + 32];
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);

	data_path(c, COMMAND_FILE, path);
	if (code == CLI_OK && !cli_add_option(c, "--config", path)) {
		(void)fprintf(stderr, "erlmcp: too many options\n");
		code = CLI_USAGE;
	}
	return code;
}

static bool belongs_to_other_user(const char *path)
{
	struct stat info;

	return stat(path, &info) == 0 && info.st_uid != geteuid();
}

/* A node that root runs replaces the files in its data directory with ones that only root can read.
 * A node rewrites its identity at every start, so that file shows its user. The directory itself
 * does not, as with a volume of a container that runs as root. Returns the exit code. */
static int refuse_root_for_other_user(struct cli *c)
{
	const char *data_dir = c->config.values.data_dir;
	char identity[CLI_PATH_MAX + 32];
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);

	data_path(c, "identity", identity);
	if (code == CLI_OK && service_is_addressed(c) && belongs_to_other_user(data_dir)) {
		(void)fprintf(stderr,
		              "erlmcp: cannot run the node as root, because its service could not "
		              "read the files afterward. Use %s\n",
		              strcmp(c->command, "restart") == 0 ? SERVICE_RESTART : SERVICE_START);
		code = CLI_FAILED;
	} else if (code == CLI_OK && belongs_to_other_user(identity)) {
		(void)fprintf(stderr,
		              "erlmcp: cannot run the node as root, because the data in %s belongs "
		              "to another user, who could not read it afterward. Run the node as "
		              "that user, or use chown if it runs as root from now on\n",
		              data_dir);
		code = CLI_FAILED;
	}
	return code;
}

/* Check the arguments of a command that starts a node, and that this user may do so. The caller
 * owns *ret_servers, which is NULL unless they contain a server's command. Returns the exit code.
 */
static int prepare_start(struct cli *c, json_t **ret_servers)
{
	int code = upstream_command_parse(c, ret_servers);

	if (code == CLI_OK && geteuid() == 0)
		code = refuse_root_for_other_user(c);
	if (code == CLI_OK && *ret_servers != NULL)
		code = add_command_file(c);
	return code;
}

/* Save the command line for `erlmcp restart`, and the servers if not NULL. Holds the lock
 * meanwhile, so that the files of a running node are never replaced. Returns false after printing
 * an error. */
static bool record_start(const struct cli *c, const json_t *servers)
{
	const struct node_config *v = &c->config.values;
	char path[CLI_PATH_MAX + 32];
	char text[CLI_PATH_MAX + 256];
	bool ok = true;
	int lock_fd;

	if (lockfile_acquire(v->data_dir, v->node_name, &lock_fd, text, sizeof text) != ST_OK) {
		(void)fprintf(stderr, "erlmcp: %s\n", text);
		return false;
	}
	data_path(c, OPTIONS_FILE, path);
	if (c->n_options == 0)
		(void)unlink(path);
	else if (cli_save_options(c, path, getcwd(text, sizeof text) == NULL ? "" : text) != ST_OK)
		(void)fprintf(
		    stderr, "erlmcp: cannot write %s: `erlmcp restart` will not keep the options\n",
		    path);
	if (servers != NULL) {
		char *json = json_dumps(servers, 0);

		data_path(c, COMMAND_FILE, path);
		ok = json != NULL && atomic_file_replace(path, 0600, json, strlen(json)) == ST_OK;
		if (!ok)
			(void)fprintf(stderr, "erlmcp: cannot write %s: %s\n", path,
			              strerror(errno));
		free(json);
	}
	(void)close(lock_fd);
	return ok;
}

/* Return true if there are options to save, or saved ones to delete. */
static bool needs_record(const struct cli *c)
{
	char path[CLI_PATH_MAX + 32];

	data_path(c, OPTIONS_FILE, path);
	return c->n_options > 0 || access(path, F_OK) == 0;
}

int run_foreground(struct cli *c)
{
	json_auto_t *servers = NULL;
	int code = prepare_start(c, &servers);

	if (code == CLI_OK)
		code = cli_load_config(c, CLI_LOAD_RUN);
	if (code == CLI_OK && needs_record(c) && !record_start(c, servers))
		code = EXIT_START;
	if (code == CLI_OK)
		code = run_node(c, false);
	return code;
}

/* Result of pinging a node on its control socket. */
enum ping_result { PING_NO_REPLY, PING_LOADING, PING_UP };

static enum ping_result ping_node(const struct cli *c, int timeout_ms)
{
	const struct control_request request = {c->config.values.data_dir, "ping", NULL, 0,
	                                        timeout_ms};
	AUTO_CONTROL_RESULT reply = {0};

	if (control_call(&request, &reply) != ST_OK)
		return PING_NO_REPLY;
	return reply.exit_code == 0 ? PING_UP : PING_LOADING;
}

static void log_path(const struct cli *c, const char *name, char *ret, size_t cap)
{
	(void)snprintf(ret, cap, "%s/%s", c->config.values.log_dir, name);
}

/* Detach from the terminal. Later output to stderr, such as assertion failures, goes to
 * log/crash.log, which is truncated at each start. */
static bool detach(const struct cli *c)
{
	char path[CONFIG_PATH_MAX + 16];
	int null;
	int crash;

	if (setsid() < 0)
		return false;
	log_path(c, "crash.log", path, sizeof path);
	null = open("/dev/null", O_RDWR | O_CLOEXEC);
	crash = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
	if (null < 0 || crash < 0) {
		(void)fprintf(stderr,
		              "erlmcp: cannot open %s: %s; give this user access, or set "
		              "ERLMCP_LOG_DIR to another path\n",
		              null < 0 ? "/dev/null" : path, strerror(errno));
		return false;
	}
	return dup2(null, STDIN_FILENO) >= 0 && dup2(null, STDOUT_FILENO) >= 0 &&
	       dup2(crash, STDERR_FILENO) >= 0;
}

static void print_log_tail(const char *path, off_t from)
{
	char text[LOG_TAIL_MAX];
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	struct stat info;
	ssize_t n;

	if (fd < 0)
		return;
	if (fstat(fd, &info) == 0 && info.st_size - from > LOG_TAIL_MAX)
		from = info.st_size - LOG_TAIL_MAX;
	n = pread(fd, text, sizeof text, from);
	if (n > 0)
		(void)fwrite(text, 1, (size_t)n, stderr);
	close(fd);
}

static off_t file_size(const char *path)
{
	struct stat info;

	return stat(path, &info) == 0 ? info.st_size : 0;
}

/* Return CLI_OK if the node still runs. Otherwise say how it ended, and return the exit code. */
static int check_child(const struct cli *c, pid_t child)
{
	const char *node = c->config.values.node_name;
	int status = 0;

	if (waitpid(child, &status, WNOHANG) != child)
		return CLI_OK;
	if (!WIFEXITED(status)) {
		(void)fprintf(stderr, "erlmcp: node %s did not come up (signal %d):\n", node,
		              WTERMSIG(status));
		return CLI_FAILED;
	}
	(void)fprintf(stderr, "erlmcp: node %s did not come up (exit code %d):\n", node,
	              WEXITSTATUS(status));
	return WEXITSTATUS(status) == EXIT_CONFIG ? CLI_CONFIG : CLI_FAILED;
}

/* A node that responds can still fail, as when it learns that it was removed from its cluster. So
 * wait briefly until it serves, unless it is empty and needs its seeds. Returns the exit code. */
static int wait_until_serving(const struct cli *c, pid_t child)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, 1000};
	const bool has_seeds = c->config.values.n_expected > 1;
	int timeout_ms = has_seeds ? MEMBER_TIMEOUT_MS : SERVING_TIMEOUT_MS;
	const int64_t start_us = clock_us(CLOCK_MONOTONIC);
	int code = CLI_OK;

	while (code == CLI_OK &&
	       clock_us(CLOCK_MONOTONIC) - start_us < (int64_t)timeout_ms * 1000) {
		AUTO_CONTROL_RESULT reply = {0};
		json_auto_t *status = NULL;

		if (control_call(&request, &reply) == ST_OK)
			status = json_parse(buf_view(&reply.out));
		if (status == NULL) /* it is probably stopping */
			timeout_ms = SERVING_TIMEOUT_MS;
		if (status != NULL && cli_status_is_serving(&reply.out))
			break;
		if (has_seeds && json_is_null(json_object_get(status, "cluster_id")))
			break;
		sleep_ms(POLL_MS);
		code = check_child(c, child);
	}
	return code;
}

/* Wait until the child is up or exits. The timeout does not run while the node reports that it is
 * loading. */
static int wait_for_startup(const struct cli *c, pid_t child)
{
	const char *node = c->config.values.node_name;
	int loading_ms = 0;

	for (int waited = 0; waited < START_TIMEOUT_MS; waited += POLL_MS) {
		int code = check_child(c, child);
		enum ping_result ping;

		if (code != CLI_OK)
			return code;
		ping = ping_node(c, 1000);
		if (ping == PING_UP) {
			code = wait_until_serving(c, child);
			if (code == CLI_OK)
				(void)printf("node %s is up (process %ld)\n", node, (long)child);
			return code;
		}
		if (ping == PING_LOADING) {
			waited = 0;
			loading_ms += POLL_MS;
			if (loading_ms == SERVING_TIMEOUT_MS)
				(void)fprintf(stderr, "waiting: node %s is loading its state\n",
				              node);
		}
		sleep_ms(POLL_MS);
	}
	(void)fprintf(stderr, "erlmcp: node %s (process %ld) did not respond within %d s:\n", node,
	              (long)child, START_TIMEOUT_MS / 1000);
	return CLI_FAILED;
}

static bool prepare_log_dir(const char *dir)
{
	if ((mkdir(dir, 0750) == 0 || errno == EEXIST) && access(dir, W_OK | X_OK) == 0)
		return true;
	(void)fprintf(stderr,
	              "erlmcp: the log directory %s cannot be written: %s; give this user access, "
	              "or set ERLMCP_LOG_DIR to another path\n",
	              dir, strerror(errno));
	return false;
}

static void warn_if_without_http(struct cli *c)
{
	json_auto_t *status = config_requires_http(&c->config) ? NULL : remote_local_status(c);

	if (json_get_bool(status, "http_port_busy"))
		(void)fprintf(
		    stderr,
		    "erlmcp: warning: port %u: address already in use. The node serves no "
		    "MCP, metrics or health checks; choose another port with `erlmcp "
		    "restart --port PORT`\n",
		    c->config.values.http_port);
}

static int start_daemon(struct cli *c, const json_t *servers)
{
	char log[CONFIG_PATH_MAX + 16];
	char crash[CONFIG_PATH_MAX + 16];
	off_t from;
	pid_t child;
	int code;

	log_path(c, "erlmcp.log", log, sizeof log);
	log_path(c, "crash.log", crash, sizeof crash);
	/* Run both checks, so that one attempt names every directory that needs attention. */
	code = record_start(c, servers) ? CLI_OK : CLI_FAILED;
	if (!prepare_log_dir(c->config.values.log_dir) || code != CLI_OK)
		return CLI_FAILED;
	from = file_size(log);
	(void)fflush(NULL);
	child = fork();
	if (child < 0) {
		(void)fprintf(stderr, "erlmcp: fork failed: %s\n", strerror(errno));
		return CLI_FAILED;
	}
	if (child == 0)
		exit(detach(c) ? run_node(c, true) : EXIT_START);
	code = wait_for_startup(c, child);
	if (code != CLI_OK) {
		print_log_tail(log, from);
		print_log_tail(crash, 0);
	} else {
		warn_if_without_http(c);
		validate_print_problems(c);
		if (c->config.values.mcp_servers_file[0] != '\0')
			validate_warn_if_root();
	}
	return code;
}

int run_start(struct cli *c)
{
	json_auto_t *servers = NULL;
	int code = prepare_start(c, &servers);
	pid_t pid;

	if (code == CLI_OK)
		code = cli_load_config(c, CLI_LOAD_RUN);
	if (code == CLI_OK) {
		cli_print_diagnostics(c, DIAGNOSTIC_WARNING);
		if (lockfile_holder(c->config.values.data_dir, &pid) == ST_OK) {
			(void)fprintf(
			    stderr,
			    "erlmcp: node %s is already running (process %ld, data directory "
			    "in use: %s)\n",
			    c->config.values.node_name, (long)pid, c->config.values.data_dir);
			code = CLI_FAILED;
		} else {
			code = start_daemon(c, servers);
		}
	}
	return code;
}

static int stop_and_wait(struct cli *c, bool now)
{
	static const char *const args[] = {"now"};
	const char *dir = c->config.values.data_dir;
	const int timeout_ms = (int)c->config.values.drain_timeout_ms + STOP_TIMEOUT_MS;
	int code = cli_relay(c, "stop", args, now ? 1 : 0, CONTROL_TIMEOUT_MS);

	if (code != CLI_OK || lockfile_wait(dir, AWAITED_CALLS_DELAY_MS) == ST_OK)
		return code;
	debugging_print_awaited_calls(c,
	                              "To stop without waiting for them, run `erlmcp stop --now`.");
	if (lockfile_wait(dir, timeout_ms) != ST_OK) {
		(void)fprintf(stderr, "erlmcp: node %s did not exit within %d s\n",
		              c->config.values.node_name, timeout_ms / 1000);
		code = CLI_FAILED;
	}
	return code;
}

int run_stop(struct cli *c)
{
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);

	if (code == CLI_OK)
		code = stop_and_wait(c, cli_flag_is_set(c, "--now"));
	if (code == CLI_DOWN && serve_instance_is_addressed(c))
		(void)fprintf(stderr, "erlmcp: to stop the running `erlmcp serve`, press Ctrl-C in "
		                      "its terminal or send it SIGTERM\n");
	return code;
}

/* Return to the previous working directory, on which the commands of upstreams may depend. */
static int enter_previous_directory(struct cli *c, const char *dir)
{
	const char *data_dir = getenv("ERLMCP_DATA_DIR");
	const bool is_absolute = data_dir != NULL && data_dir[0] == '/';
	char cwd[CLI_PATH_MAX];

	if (getcwd(cwd, sizeof cwd) != NULL && strcmp(cwd, dir) == 0)
		return CLI_OK;
	/* The data directory may have been given relative to the current directory. */
	if (!is_absolute && !cli_has_option(c, "--data-dir") &&
	    !cli_add_option(c, "--data-dir", c->config.values.data_dir)) {
		(void)fprintf(stderr, "erlmcp: too many options\n");
		return CLI_USAGE;
	}
	if (chdir(dir) != 0)
		(void)fprintf(stderr, "erlmcp: warning: cannot return to the directory %s: %s\n",
		              dir, strerror(errno));
	return CLI_OK;
}

/* A daemon cannot take the place of `erlmcp serve`, which owns its terminal and deletes its data
 * when it exits. Returns the exit code. */
static int refuse_to_restart_serve(const struct cli *c)
{
	if (!serve_instance_is_addressed(c))
		return CLI_OK;
	(void)fprintf(stderr,
	              "erlmcp: cannot restart the running `erlmcp serve`: press Ctrl-C in its "
	              "terminal and run it again. To start a permanent node beside it, use `erlmcp "
	              "start`, or give `erlmcp restart` that node's --data-dir\n");
	return CLI_FAILED;
}

/* Add the options of the previous start to c. Returns the exit code. */
static int restore_start(struct cli *c)
{
	char path[CLI_PATH_MAX + 32];
	const char *dir = NULL;
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);
	enum status st = ST_NOT_FOUND;

	data_path(c, OPTIONS_FILE, path);
	if (code == CLI_OK)
		code = refuse_to_restart_serve(c);
	if (code == CLI_OK)
		st = cli_restore_options(c, path, &dir);
	if (st == ST_OK) {
		code = enter_previous_directory(c, dir);
		(void)fprintf(stderr, "erlmcp: restarting with");
		for (size_t i = 0; i < c->n_options; i++)
			(void)fprintf(stderr, " %s", c->options[i]);
		(void)fprintf(stderr, "\n");
	} else if (st != ST_NOT_FOUND) {
		(void)fprintf(
		    stderr,
		    "erlmcp: cannot use the previous options in %s: %s. Run this command as "
		    "the node's user, or use `erlmcp stop` and `erlmcp start`\n",
		    path,
		    st == ST_REFUSED ? "it is not this user's private file" : status_text(st));
		code = CLI_FAILED;
	}
	return code;
}

/* This does not load the configuration for running, which would create a missing cookie. Errors are
 * left to that later step. Returns the exit code. */
static int refuse_to_drop_settings(struct cli *c)
{
	int code = cli_load_config(c, CLI_LOAD_SHOW);

	if (code == CLI_OK && c->config.n_errors == 0 && !start_settings_allow_restart(c))
		code = CLI_CONFIG;
	return code;
}

static int stop_if_restartable(struct cli *c, bool now)
{
	const int code = validate_for_restart(c);

	if (code == CLI_FAILED) {
		(void)fprintf(stderr,
		              "erlmcp: cannot restart: the configuration is unchecked, so node %s "
		              "keeps running. Try again, or use `erlmcp stop` and `erlmcp start`\n",
		              c->config.values.node_name);
		return code;
	}
	if (code != CLI_OK || !prepare_log_dir(c->config.values.log_dir)) {
		(void)fprintf(
		    stderr,
		    "erlmcp: cannot restart: the configuration is invalid, so node %s keeps "
		    "running. Correct the errors, or use `erlmcp stop` and `erlmcp start`\n",
		    c->config.values.node_name);
		return CLI_CONFIG;
	}
	/* Name the variables that this shell lacks while the node can export its servers. */
	validate_print_revision_problems(c);
	return stop_and_wait(c, now);
}

int run_restart(struct cli *c)
{
	json_auto_t *servers = NULL;
	int code = prepare_start(c, &servers);
	pid_t pid;

	if (code == CLI_OK)
		code = restore_start(c);
	if (code == CLI_OK)
		code = refuse_to_drop_settings(c);
	if (code == CLI_OK)
		code = cli_load_config(c, CLI_LOAD_RUN);
	if (code == CLI_OK && lockfile_holder(c->config.values.data_dir, &pid) == ST_OK)
		code = stop_if_restartable(c, cli_flag_is_set(c, "--now"));
	if (code == CLI_OK)
		code = start_daemon(c, servers);
	return code;
}
