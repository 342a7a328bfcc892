#include "node/cli/cli.h"

#include <assert.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/os/lockfile.h"
#include "node/cli/fork_task.h"
#include "node/cli/hints.h"
#include "node/cli/remote.h"
#include "node/cli/serve_instance.h"
#include "node/cli/service.h"
#include "node/cli/settings_file.h"
#include "node/cli/start_settings.h"
#include "node/cli/terminal.h"

enum {
	LOOKUP_TIMEOUT_MS = 1000, /* for the local host name, which should resolve locally */
	DISK_TIMEOUT_MS = 1000,   /* for accessing one small file */
};

extern char **environ;

static bool is_release(const char *root)
{
	char path[CLI_PATH_MAX + 16];

	(void)snprintf(path, sizeof path, "%s/releases", root);
	return access(path, R_OK | X_OK) == 0;
}

void cli_find_root(char *ret, size_t cap)
{
	const char *env_root = getenv("ERLMCP_ROOT");
	ssize_t n;

	if (env_root != NULL && env_root[0] != '\0') {
		(void)snprintf(ret, cap, "%s", env_root);
		return;
	}
	n = readlink("/proc/self/exe", ret, cap - 1);
	ret[n < 0 ? 0 : n] = '\0';
	for (int up = 0; up < 2; up++) {
		char *slash = strrchr(ret, '/');

		if (slash == NULL)
			break;
		*slash = '\0';
	}
	if (!is_release(ret))
		ret[0] = '\0';
}

static const char *getenv_nonempty(const char *name)
{
	const char *value = getenv(name);

	return value == NULL || value[0] == '\0' ? NULL : value;
}

void cli_print_diagnostics(const struct cli *c, enum config_severity min_severity)
{
	for (size_t i = 0; i < c->config.n_diagnostics; i++) {
		const struct config_diagnostic *d = &c->config.diagnostics[i];

		if (d->severity >= min_severity)
			(void)fprintf(stderr, "%s: %s: %s\n", c->program,
			              config_severity_name(d->severity), d->text);
	}
	if (c->config.n_dropped > 0)
		(void)fprintf(stderr, "%s: and %zu more\n", c->program, c->config.n_dropped);
}

/* Resolver that returns 127.0.0.1 without a DNS query, for when the host name is only displayed. */
static bool resolve_stub(void *arg, const char *host, char *ret, size_t cap)
{
	(void)arg;
	(void)host;
	(void)snprintf(ret, cap, "127.0.0.1");
	return true;
}

struct lookup {
	const char *host;
	char address[CONFIG_ADDRESS_MAX];
};

static void resolve_task(void *arg, int fd)
{
	struct lookup *l = arg;

	if (config_host_system.resolve(NULL, l->host, l->address, sizeof l->address))
		(void)dprintf(fd, "%s", l->address);
}

/* Resolve host with a timeout, so that display commands do not hang when a partition makes DNS
 * unreachable. */
static bool resolve_with_timeout(void *arg, const char *host, char *ret, size_t cap)
{
	struct lookup l = {.host = host};
	struct fork_task task;
	bool found;

	(void)arg;
	found = fork_task_run(&task, resolve_task, &l, LOOKUP_TIMEOUT_MS) && task.out.len > 0 &&
	        task.out.len < cap;
	if (found)
		(void)snprintf(ret, cap, "%s", buf_text(&task.out));
	fork_task_close(&task);
	return found;
}

/* The file's variables reach config_load() through the environment. */
static void attribute_to_settings_file(struct config *config)
{
	for (size_t k = 0; k < config_n_keys; k++) {
		struct config_origin *origin = &config->origins[k];

		if (origin->source == SOURCE_ENVIRONMENT &&
		    settings_file_supplies(config_keys[k].env))
			(void)snprintf(origin->location, sizeof origin->location,
			               SETTINGS_FILE " %s", config_keys[k].env);
	}
}

static int load_config(struct cli *c, enum cli_load_mode mode)
{
	struct config_host_ops host = config_host_system;
	struct config_input in = {
	    .vm_args = getenv_nonempty("ERLMCP_VM_ARGS"),
	    .sys_config = getenv_nonempty("ERLMCP_SYS_CONFIG"),
	    .environment = environ,
	    .options = c->options,
	    .n_options = c->n_options,
	    .create_cookie = mode == CLI_LOAD_RUN && settings_file_is_valid(),
	    .host = &host,
	};
	enum status st;

	cli_find_root(c->root, sizeof c->root);
	in.root = c->root[0] == '\0' ? NULL : c->root;
	if (mode == CLI_LOAD_CONNECT || mode == CLI_LOAD_OFFLINE)
		host.resolve = resolve_stub;
	else if (mode != CLI_LOAD_RUN)
		host.resolve = resolve_with_timeout;
	config_close(&c->config);
	st = config_load(&in, &c->config);
	attribute_to_settings_file(&c->config);
	settings_file_report_errors(&c->config);
	if (st == ST_OK && !settings_file_is_valid())
		st = ST_INVALID;
	if (st == ST_OK || (st == ST_INVALID && mode != CLI_LOAD_RUN && !c->config.bad_options))
		return CLI_OK;
	cli_print_diagnostics(c, DIAGNOSTIC_ERROR);
	if (st != ST_INVALID)
		(void)fprintf(stderr, "%s: cannot read the configuration: %s\n", c->program,
		              status_text(st));
	return CLI_CONFIG;
}

/* Scripts compare the whole output of these commands, which no setting affects. */
static bool has_fixed_output(const struct cli *c)
{
	return fnmatch("@(eval|rpc|ping|pid)", c->command, FNM_EXTMATCH) == 0;
}

int cli_load_config(struct cli *c, enum cli_load_mode mode)
{
	int code = load_config(c, mode);
	enum serve_instance_result found;

	if (code != CLI_OK || (mode != CLI_LOAD_CONNECT && mode != CLI_LOAD_DIAGNOSE))
		return code;
	found = serve_instance_select(c);
	if (found == SERVE_INSTANCE_NONE && mode == CLI_LOAD_CONNECT && !has_fixed_output(c))
		start_settings_warn(c);
	if (found != SERVE_INSTANCE_SELECTED)
		return found == SERVE_INSTANCE_NONE ? CLI_OK : CLI_USAGE;
	code = load_config(c, mode);
	c->config.values.local = true;
	return code;
}

static void probe_lockfile(void *arg, int fd)
{
	pid_t pid;

	(void)dprintf(fd, "%d", lockfile_holder(arg, &pid));
}

bool cli_disk_is_responsive(const struct cli *c)
{
	char dir[CONFIG_PATH_MAX];
	struct fork_task task;
	bool responsive;

	(void)snprintf(dir, sizeof dir, "%s", c->config.values.data_dir);
	responsive = fork_task_run(&task, probe_lockfile, dir, DISK_TIMEOUT_MS);
	fork_task_close(&task);
	return responsive;
}

/* Report that the node is not running. A node that has ever run leaves an identity file, so a
 * missing file may mean that the data directory was lost. */
static void report_not_running(const struct cli *c, const char *socket)
{
	const struct node_config *v = &c->config.values;
	const char *advice =
	    "start it with `erlmcp start` or `erlmcp foreground`, or select another "
	    "with --dir or ERLMCP_DATA_DIR";
	char identity[CONFIG_PATH_MAX + 16];
	bool empty;

	(void)snprintf(identity, sizeof identity, "%s/identity", v->data_dir);
	empty = access(identity, F_OK) != 0;
	if (service_is_addressed(c))
		advice = SERVICE_LOG " shows why; start it with " SERVICE_START;
	(void)fprintf(stderr, "%s: node %s is not running%s (no response at %s): %s%s\n",
	              c->program, v->node_name, empty ? ", or has lost its data directory" : "",
	              socket, advice, empty ? ". If its process is still running, restart it" : "");
}

/* Print the cause of a failed control request to stderr, with a suggested fix. */
static void report_request_failure(const struct cli *c, enum status st, int timeout_ms)
{
	const struct node_config *v = &c->config.values;
	char path[CONFIG_PATH_MAX + 16];
	pid_t pid = 0;
	bool held;

	if (!cli_disk_is_responsive(c)) {
		(void)fprintf(stderr,
		              "%s: the file system of %s is not responding: check the mount, the "
		              "file server and the kernel log (dmesg)\n",
		              c->program, v->data_dir);
		return;
	}
	held = lockfile_holder(v->data_dir, &pid) == ST_OK;
	(void)snprintf(path, sizeof path, "%s/" CONTROL_SOCKET, v->data_dir);
	if (st == ST_TIMEOUT)
		(void)fprintf(stderr,
		              "%s: node %s (process %ld) did not respond within %d s: it is "
		              "suspended or overloaded\n",
		              c->program, v->node_name, (long)pid, timeout_ms / 1000);
	else if (st == ST_REFUSED && access(path, F_OK) != 0 && errno == EACCES)
		(void)fprintf(
		    stderr,
		    "%s: cannot look for a node in %s: permission denied. If the node "
		    "uses another directory, name it with --dir or ERLMCP_DATA_DIR; otherwise "
		    "run as the node's user, or as root with sudo\n",
		    c->program, v->data_dir);
	else if (st == ST_REFUSED && access(path, F_OK) == 0 && access(path, R_OK | W_OK) != 0)
		(void)fprintf(stderr,
		              "%s: permission denied for node %s: %s belongs to another user; run "
		              "as that user or as root\n",
		              c->program, v->node_name, path);
	else if (held && (st == ST_NOT_FOUND || st == ST_REFUSED))
		(void)fprintf(stderr,
		              "%s: node %s (process %ld) is starting or stopping: try again\n",
		              c->program, v->node_name, (long)pid);
	else if (st == ST_NOT_FOUND || st == ST_REFUSED)
		report_not_running(c, path);
	else if (st == ST_CLOSED)
		(void)fprintf(stderr,
		              "%s: node %s closed the connection: it is stopping or has too many "
		              "control connections\n",
		              c->program, v->node_name);
	else
		(void)fprintf(stderr, "%s: request to node %s at %s failed: %s\n", c->program,
		              v->node_name, path, status_text(st));
}

static int send_request(const struct cli *c, const struct control_request *request,
                        struct control_result *ret)
{
	enum status st;

	assert(c->config.values.data_dir[0] != '\0');
	st = control_call(request, ret);
	if (st == ST_OK)
		return CLI_OK;
	/* A configuration error may have directed the request to the wrong socket. */
	cli_print_diagnostics(c, DIAGNOSTIC_ERROR);
	report_request_failure(c, st, request->timeout_ms);
	return CLI_DOWN;
}

int cli_ping(const struct cli *c)
{
	const struct control_request request = {c->config.values.data_dir, "ping", NULL, 0,
	                                        REMOTE_SILENCE_MS};
	AUTO_CONTROL_RESULT response = {0};

	return send_request(c, &request, &response);
}

int cli_request(struct cli *c, const struct control_request *request, struct control_result *ret)
{
	if (c->only_reports && cli_ping(c) != CLI_OK)
		return CLI_DOWN;
	return send_request(c, request, ret);
}

int cli_relay(struct cli *c, const char *command, const char *const *args, size_t n_args,
              int timeout_ms)
{
	const struct control_request request = {c->config.values.data_dir, command, args, n_args,
	                                        timeout_ms};
	AUTO_CONTROL_RESULT response = {0};
	const int code = cli_request(c, &request, &response);

	if (code != CLI_OK)
		return code;
	(void)fwrite(response.out.base, 1, response.out.len, stdout);
	(void)fflush(stdout);
	(void)fwrite(response.err.base, 1, response.err.len, stderr);
	return response.exit_code;
}

#define UNTRUSTED_FILE_FIX "run as its owner (sudo -u), and let only the owner write (chmod go-w)"

/* dir and subdirectory locate the file. fix applies unless st has a fix of its own. */
static int report_unreadable_settings(const struct cli *c, const char *dir,
                                      const char *subdirectory, enum status st, const char *cause,
                                      const char *fix)
{
	(void)fprintf(stderr, "%s: cannot read %s%s/" SETTINGS_FILE ": %s", c->program, dir,
	              subdirectory, cause);
	if (st != ST_INVALID)
		(void)fprintf(stderr, "; %s", st == ST_REFUSED ? UNTRUSTED_FILE_FIX : fix);
	(void)fputc('\n', stderr);
	return CLI_CONFIG;
}

static int load_named_settings(const struct cli *c, const char *dir)
{
	const char *fix = "set --dir or ERLMCP_DIR to a node's directory, and run as its owner";
	const char *cause;
	enum status st;

	if (dir[0] == '\0') {
		(void)fprintf(stderr, "%s: option --dir needs a value: --dir DIR\n", c->program);
		return CLI_USAGE;
	}
	st = settings_file_load_directory(dir, &cause);
	return st == ST_OK ? CLI_OK : report_unreadable_settings(c, dir, "", st, cause, fix);
}

static bool starts_node(const struct cli_command *cmd)
{
	return cmd->group == CLI_GROUP_RUN && cmd->settings != NULL;
}

/* The file holds secrets, so most users cannot read it. They can still use the other commands,
 * including the temporary nodes of `serve` and `stdio`. */
static int load_installed_settings(struct cli *c, const struct cli_command *cmd)
{
	const char *fix = "run as the node's user, or name another node's directory with --dir";
	const char *cause;
	enum status st;

	cli_find_root(c->root, sizeof c->root);
	if (c->root[0] == '\0')
		return CLI_OK;
	st = settings_file_load_installed(c->root, &cause);
	if (st == ST_OK || st == ST_NOT_FOUND || (st != ST_INVALID && !starts_node(cmd)))
		return CLI_OK;
	if (service_is_addressed(c) && getenv("NOTIFY_SOCKET") != NULL) /* this is the service */
		fix = "give it the group " SERVICE_USER " and mode 0640";
	else if (service_is_addressed(c))
		fix = "start the service with " SERVICE_START
		      ", or name another node's directory with --dir";
	return report_unreadable_settings(c, c->root, "/etc", st, cause, fix);
}

/* Returns CLI_OK, or an exit status after printing an error. */
static int load_settings_file(struct cli *c, const struct cli_command *cmd)
{
	const char *dir = c->dir != NULL ? c->dir : getenv_nonempty("ERLMCP_DIR");

	/* An existing node's variables would override those of the nodes that init validates. */
	if (cmd->group == CLI_GROUP_GENERAL || strcmp(cmd->name, "init") == 0)
		return CLI_OK;
	return dir == NULL ? load_installed_settings(c, cmd) : load_named_settings(c, dir);
}

/* Return true if the standard output is a report with advice. That of other commands may be data,
 * such as a servers file or an upstream's log, which must stay exactly as it is. */
static bool prints_advice(const struct cli *c)
{
	static const char commands[] = "@(status|cluster|explain|doctor|validate|upstreams|servers|"
	                               "can-i|may-stop|drain|restore|apply|rollback|pin|key|user)";

	if (cli_flag_is_set(c, "--json") || cli_flag_is_set(c, "--diff"))
		return false;
	return fnmatch(commands, c->command, FNM_EXTMATCH) == 0;
}

static int run_command(struct cli *c, const struct cli_command *cmd)
{
	const int code = load_settings_file(c, cmd);

	if (code != CLI_OK)
		return code;
	/* The nodes of `serve` and `stdio` are not in that directory. */
	if (c->dir != NULL && cmd->group != CLI_GROUP_TRY)
		hints_add_directory(c->dir, prints_advice(c));
	c->only_reports = cmd->only_reports;
	return cmd->run(c);
}

int cli_main(struct cli *c, int argc, char **argv)
{
	FILE *const plain_stdout = stdout;
	FILE *const plain_stderr = stderr;
	const struct cli_command *cmd;
	int code;

	terminal_protect();
	cmd = cli_parse_arguments(c, argc, argv, &code);
	if (cmd != NULL && has_fixed_output(c)) { /* Erlang's terms have escapes of their own */
		stdout = plain_stdout;
		stderr = plain_stderr;
	}
	if (cmd != NULL)
		code = run_command(c, cmd);
	config_close(&c->config);
	cli_free_arguments(c);
	return code;
}
