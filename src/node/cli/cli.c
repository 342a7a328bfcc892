#include "node/cli/cli.h"

#include <assert.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "config/options.h"
#include "lib/base/alloc.h"
#include "lib/base/spelling.h"
#include "lib/os/lockfile.h"
#include "node/cli/fork_task.h"
#include "node/cli/help.h"
#include "node/cli/hints.h"
#include "node/cli/options.h"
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
	config_close(&c->config);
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

int cli_request(struct cli *c, const struct control_request *request, struct control_result *ret)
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

bool cli_has_flag(int argc, char **argv, const char *flag)
{
	for (int i = 0; i < argc; i++) {
		if (strcmp(argv[i], flag) == 0)
			return true;
	}
	return false;
}

/* Collect the option at argv[i], given as --key value or --key=value. Returns the number of
 * arguments consumed, or 0 if argv[i] is not an option. */
static int parse_option(struct cli *c, int argc, char **argv, int i)
{
	const int n = strchr(argv[i], '=') != NULL || i + 1 == argc ? 1 : 2;

	if (strncmp(argv[i], "--", 2) != 0 || argv[i][2] == '\0')
		return 0;
	for (int k = 0; k < n && c->n_options < CLI_OPTIONS_MAX; k++)
		c->options[c->n_options++] = argv[i + k];
	return n;
}

static bool is_command_flag(const struct cli *c, const char *arg)
{
	for (size_t i = 0; i < c->help->n_commands; i++) {
		const struct cli_command *cmd = &c->help->commands[i];

		if (cmd->flags == NULL || !cli_command_starts_with(cmd, c->command))
			continue;
		for (const struct cli_flag *flag = cmd->flags; flag->name != NULL; flag++) {
			if (strcmp(flag->name, arg) == 0)
				return true;
		}
	}
	return false;
}

/* Return the number of arguments before "--". The rest belong to another program. */
static int count_own_args(int argc, char **argv)
{
	int n = 0;

	while (n < argc && strcmp(argv[n], "--") != 0)
		n++;
	return n;
}

/* Move configuration options from argv to c->options, and compact the command's arguments and flags
 * to the front of argv. Returns the new argc and stores the number of positional arguments in
 * *ret_n. Everything from "--" on is kept but not counted in *ret_n. */
static int extract_options(struct cli *c, const struct cli_command *cmd, int argc, char **argv,
                           int *ret_n)
{
	const int n_own = count_own_args(argc, argv);
	int kept = 0;
	int n = 0;

	for (int i = 0; i < n_own;) {
		const bool flag = is_command_flag(c, argv[i]);
		const int consumed =
		    !cmd->no_settings && !flag ? parse_option(c, n_own, argv, i) : 0;

		if (consumed > 0) {
			i += consumed;
			continue;
		}
		n += flag ? 0 : 1;
		argv[kept++] = argv[i++];
	}
	for (int i = n_own; i < argc; i++)
		argv[kept++] = argv[i];
	*ret_n = n;
	return kept;
}

/* Copy argv to ret, which has room for 2 * argc entries, and split the command's own flags that are
 * written as --flag=value in two. Returns the number of entries. */
static int split_flag_values(const struct cli *c, int argc, char **argv, char **ret)
{
	const int n_own = count_own_args(argc, argv);
	int n = 0;

	for (int i = 0; i < argc; i++) {
		char *equals = i < n_own ? strchr(argv[i], '=') : NULL;

		ret[n++] = argv[i];
		if (equals == NULL)
			continue;
		*equals = '\0';
		if (is_command_flag(c, argv[i]))
			ret[n++] = equals + 1;
		else
			*equals = '=';
	}
	return n;
}

/* Find a command of two words and move its second word to argv[0], since flags may precede it.
 * Returns NULL after printing the choices if there is no such command. */
static const struct cli_command *select_subcommand(const struct cli *c, int argc, char **argv)
{
	const struct cli_command *cmd;
	char *word;
	int i = 0;

	while (i < argc && strncmp(argv[i], "--", 2) == 0)
		i++;
	if (i == argc) {
		(void)fprintf(stderr, "%s: \"%s\" needs a command:\n", c->program, c->command);
		cli_print_subcommands(stderr, c->help, c->command);
		return NULL;
	}
	word = argv[i];
	argv[i] = argv[0];
	argv[0] = word;
	cmd = cli_find_command(c->help, c->command, word);
	if (cmd == NULL)
		cli_report_unknown_command(c->help, c->command, word);
	return cmd;
}

/* Return the command's own flag that is closest to name, or NULL. Neither has leading dashes. */
static const char *find_nearest_flag(const struct cli_command *cmd, const char *name)
{
	struct spelling_search search = spelling_search_for(name);
	const char *nearest = spelling_is_closer(&search, "help") ? "help" : NULL;

	for (const struct cli_flag *flag = cmd->flags; flag != NULL && flag->name != NULL; flag++) {
		if (strncmp(flag->name, "--", 2) == 0 &&
		    spelling_is_closer(&search, flag->name + 2))
			nearest = flag->name + 2;
	}
	return nearest;
}

static bool configures_node(const struct cli_command *cmd)
{
	return cmd->group == CLI_GROUP_RUN || cmd->group == CLI_GROUP_TRY;
}

/* Check an option that was taken for a setting. Returns false after printing an error. */
static bool check_option(const struct cli *c, const struct cli_command *cmd, const char *option)
{
	char setting[SPELLING_WORD_MAX];
	char name[SPELLING_WORD_MAX];
	const char *meant;

	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(option + 2, "="), option + 2);
	if (config_option_is_known(name))
		return true;
	meant = find_nearest_flag(cmd, name);
	/* Loading the configuration reports this one. */
	if (meant == NULL && configures_node(cmd))
		return true;
	if (meant == NULL && config_nearest_option(name, setting, sizeof setting))
		meant = setting;
	(void)fprintf(stderr, "%s: %s: ", c->program, cmd->name);
	if (meant == NULL)
		(void)fprintf(stderr, "unknown option --%s; see `%s help %s`\n", name, c->program,
		              cmd->name);
	else if (strcmp(meant, name) == 0)
		(void)fprintf(stderr, "option --%s must follow the command\n", name);
	else
		(void)fprintf(stderr, "unknown option --%s; did you mean --%s?\n", name, meant);
	return false;
}

/* Returns CLI_OK, or an exit status after printing an error. Options come first, because a
 * misspelled one has taken the next argument as its value. */
static int check_usage(const struct cli *c, const struct cli_command *cmd, int n_args)
{
	for (size_t i = 0; i < c->n_options; i += strchr(c->options[i], '=') == NULL ? 2 : 1) {
		/* After CLI_CONFIG, systemd does not restart the node. */
		if (!check_option(c, cmd, c->options[i]))
			return configures_node(cmd) ? CLI_CONFIG : CLI_USAGE;
	}
	if (n_args >= cmd->min_args && n_args <= cmd->max_args)
		return CLI_OK;
	(void)fprintf(stderr, "%s: %s: too %s arguments\n", c->program, cmd->name,
	              n_args < cmd->min_args ? "few" : "many");
	cli_print_usage_error(c, cmd);
	return CLI_USAGE;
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

/* dir is the value of --dir, or NULL. Returns CLI_OK, or an exit status after printing an error. */
static int load_settings_file(struct cli *c, const struct cli_command *cmd, const char *dir)
{
	/* An existing node's variables would override those of the nodes that init validates. */
	if (cmd->group == CLI_GROUP_GENERAL || strcmp(cmd->name, "init") == 0)
		return CLI_OK;
	if (dir == NULL)
		dir = getenv_nonempty("ERLMCP_DIR");
	return dir == NULL ? load_installed_settings(c, cmd) : load_named_settings(c, dir);
}

/* Return true if the standard output is a report with advice. That of other commands may be data,
 * such as a servers file or an upstream's log, which must stay exactly as it is. */
static bool prints_advice(const struct cli *c, int argc, char **argv)
{
	static const char commands[] = "@(status|cluster|explain|doctor|validate|upstreams|servers|"
	                               "can-i|may-stop|drain|restore|apply|rollback|pin|key|user)";

	if (cli_has_flag(argc, argv, "--json") || cli_has_flag(argc, argv, "--diff"))
		return false;
	return fnmatch(commands, c->command, FNM_EXTMATCH) == 0;
}

/* cmd is any command whose first word is c->command. */
static int run_command(struct cli *c, const struct cli_command *cmd, int argc, char **argv)
{
	const int n_own = count_own_args(argc, argv);
	int code = CLI_USAGE;
	const char *dir;
	char **args;
	int kept;
	int n;

	if (!is_command_flag(c, "--help") &&
	    (cli_has_flag(n_own, argv, "--help") || cli_has_flag(n_own, argv, "-h"))) {
		cli_print_command_help(c->help, c->command, n_own, argv);
		return CLI_OK;
	}
	args = xcalloc((size_t)argc * 2 + 1, sizeof *args);
	kept = extract_options(c, cmd, split_flag_values(c, argc, argv, args), args, &n);
	args[kept] = NULL;
	dir = cli_take_option(c, "--dir");
	if (cli_command_second_word(cmd) != NULL) {
		cmd = select_subcommand(c, kept, args);
		/* These commands run no other program, so what follows "--" counts too. */
		n += argc - n_own - 1;
	}
	if (cmd != NULL)
		code = check_usage(c, cmd, n);
	if (code == CLI_OK)
		code = load_settings_file(c, cmd, dir);
	/* The nodes of `serve` and `stdio` are not in that directory. */
	if (code == CLI_OK && dir != NULL && cmd->group != CLI_GROUP_TRY)
		hints_add_directory(dir, prints_advice(c, kept, args));
	if (code == CLI_OK)
		code = cmd->run(c, kept, args);
	free(args);
	return code;
}

int cli_main(struct cli *c, int argc, char **argv)
{
	const struct cli_command *cmd;
	char help[] = "help";
	char version[] = "version";
	int i = 1;

	/* Accept the conventional flags as aliases for the help and version commands. */
	if (argc == 2 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0))
		argv[1] = help;
	if (argc == 2 && strcmp(argv[1], "--version") == 0)
		argv[1] = version;
	while (i < argc) {
		const int consumed = parse_option(c, argc, argv, i);

		if (consumed == 0)
			break;
		i += consumed;
	}
	cmd = i < argc ? cli_find_command(c->help, argv[i], NULL) : NULL;
	if (cmd != NULL)
		c->command = argv[i];
	if (cmd == NULL || !has_fixed_output(c)) /* Erlang's terms have escapes of their own */
		terminal_protect();
	if (cmd != NULL)
		return run_command(c, cmd, argc - i - 1, argv + i + 1);
	if (i < argc)
		cli_report_unknown_command(c->help, argv[i], NULL);
	else
		(void)fprintf(stderr,
		              "%s: no command given; run `%s help` for a list of commands\n",
		              c->program, c->program);
	return CLI_USAGE;
}
