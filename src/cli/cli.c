#include "cli/cli.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/fork_task.h"
#include "cli/help.h"
#include "os/lockfile.h"

enum {
	LOOKUP_MS = 1000, /* for the local host name, which should resolve locally */
	DISK_MS = 1000,   /* for accessing one small file */
};

extern char **environ;

static bool is_release(const char *root)
{
	char path[CLI_PATH_MAX + 16];

	(void)snprintf(path, sizeof path, "%s/releases", root);
	return access(path, R_OK | X_OK) == 0;
}

/* Set c->root to the release directory: ERLMCP_ROOT if set, otherwise the release that contains the
 * executable. */
static void find_root(struct cli *c)
{
	const char *given = getenv("ERLMCP_ROOT");
	ssize_t n;

	if (given != NULL && given[0] != '\0') {
		(void)snprintf(c->root, sizeof c->root, "%s", given);
		return;
	}
	n = readlink("/proc/self/exe", c->root, sizeof c->root - 1);
	c->root[n < 0 ? 0 : n] = '\0';
	for (int up = 0; up < 2; up++) {
		char *slash = strrchr(c->root, '/');

		if (slash == NULL)
			break;
		*slash = '\0';
	}
	if (!is_release(c->root))
		c->root[0] = '\0';
}

static const char *from_environment(const char *name)
{
	const char *value = getenv(name);

	return value == NULL || value[0] == '\0' ? NULL : value;
}

void cli_diagnostics(const struct cli *c, enum config_severity least)
{
	for (size_t i = 0; i < c->config.n_diagnostics; i++) {
		const struct config_diagnostic *d = &c->config.diagnostics[i];

		if (d->severity >= least)
			(void)fprintf(stderr, "%s: %s: %s\n", c->program,
			              config_severity_name(d->severity), d->text);
	}
	if (c->config.n_dropped > 0)
		(void)fprintf(stderr, "%s: and %zu more\n", c->program, c->config.n_dropped);
}

/* Resolver that returns 127.0.0.1 without a DNS query, for when the host name is only displayed. */
static bool assume(void *arg, const char *host, char *ret, size_t cap)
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

static void look_up(void *arg, int fd)
{
	struct lookup *l = arg;

	if (config_host_system.resolve(NULL, l->host, l->address, sizeof l->address))
		(void)dprintf(fd, "%s", l->address);
}

/* Run work in a child process and return true if it finishes within timeout_ms. Its output is then
 * in task->out. The caller must call fork_task_close() in either case. */
static bool ends_within(struct aside *a, void (*work)(void *arg, int fd), void *arg, int64_t ms)
{
	const int64_t until_ms = aside_now_ms() + ms;

	if (!aside_begin(a, work, arg))
		return false;
	while (a->fd >= 0 && aside_now_ms() < until_ms)
		aside_wait(a, 1, (int)(until_ms - aside_now_ms()));
	return a->fd < 0;
}

/* Resolve host with a timeout, so that display commands do not hang when a partition makes DNS
 * unreachable. */
static bool resolve_soon(void *arg, const char *host, char *ret, size_t cap)
{
	struct lookup l = {.host = host};
	struct aside a;
	bool found;

	(void)arg;
	found = ends_within(&a, look_up, &l, LOOKUP_MS) && a.out.len > 0 && a.out.len < cap;
	if (found)
		(void)snprintf(ret, cap, "%s", buf_text(&a.out));
	aside_end(&a);
	return found;
}

int cli_load(struct cli *c, enum cli_purpose purpose)
{
	struct config_host host = config_host_system;
	struct config_input in = {
	    .vm_args = from_environment("ERLMCP_VM_ARGS"),
	    .sys_config = from_environment("ERLMCP_SYS_CONFIG"),
	    .environment = environ,
	    .options = c->options,
	    .n_options = c->n_options,
	    .create_cookie = purpose == CLI_RUN,
	    .host = &host,
	};
	enum status st;

	find_root(c);
	in.root = c->root[0] == '\0' ? NULL : c->root;
	if (purpose == CLI_ASK)
		host.resolve = assume;
	else if (purpose == CLI_SHOW)
		host.resolve = resolve_soon;
	st = config_load(&in, &c->config);
	if (st == ST_OK || (st == ST_INVALID && purpose != CLI_RUN && !c->config.bad_options))
		return CLI_OK;
	cli_diagnostics(c, DIAGNOSTIC_ERROR);
	if (st != ST_INVALID)
		(void)fprintf(stderr, "%s: the configuration cannot be read: %s\n", c->program,
		              status_text(st));
	return CLI_CONFIG;
}

static void open_lock(void *arg, int fd)
{
	pid_t pid;

	(void)dprintf(fd, "%d", lockfile_holder(arg, &pid));
}

bool cli_disk_answers(const struct cli *c)
{
	char dir[CONFIG_PATH_MAX];
	struct aside a;
	bool answers;

	(void)snprintf(dir, sizeof dir, "%s", c->config.values.data_dir);
	answers = ends_within(&a, open_lock, dir, DISK_MS);
	aside_end(&a);
	return answers;
}

/* Report that the node is not running. A node that has ever run leaves an identity file, so a
 * missing file may mean that the data directory was lost. */
static void tell_absent(const struct cli *c, const char *socket)
{
	const struct node_config *v = &c->config.values;
	char identity[CONFIG_PATH_MAX + 16];
	bool empty;

	(void)snprintf(identity, sizeof identity, "%s/identity", v->data_dir);
	empty = access(identity, F_OK) != 0;
	(void)fprintf(stderr,
	              "%s: node %s is not running%s (no answer at %s): start it with `erlmcp "
	              "start` or `erlmcp foreground`, or name its directory with "
	              "ERLMCP_DATA_DIR%s\n",
	              c->program, v->node_name, empty ? ", or has lost its data directory" : "",
	              socket, empty ? ". If its process is there, restart it" : "");
}

/* Print the cause of a failed control request to stderr, with a suggested fix. */
static void explain(const struct cli *c, enum status st, int timeout_ms)
{
	const struct node_config *v = &c->config.values;
	char path[CONFIG_PATH_MAX + 16];
	pid_t pid = 0;
	bool held;

	if (!cli_disk_answers(c)) {
		(void)fprintf(
		    stderr,
		    "%s: the file system of %s does not answer: look at its mount and its "
		    "server, and into the log of the system (dmesg)\n",
		    c->program, v->data_dir);
		return;
	}
	held = lockfile_holder(v->data_dir, &pid) == ST_OK;
	(void)snprintf(path, sizeof path, "%s/" CONTROL_SOCKET, v->data_dir);
	if (st == ST_TIMEOUT)
		(void)fprintf(stderr,
		              "%s: node %s (process %ld) does not answer within %d s: it is "
		              "stopped or overloaded\n",
		              c->program, v->node_name, (long)pid, timeout_ms / 1000);
	else if (st == ST_REFUSED && access(path, R_OK | W_OK) != 0)
		(void)fprintf(stderr,
		              "%s: you may not ask node %s: %s belongs to another user; use that "
		              "user, or root\n",
		              c->program, v->node_name, path);
	else if (held && (st == ST_NOT_FOUND || st == ST_REFUSED))
		(void)fprintf(stderr,
		              "%s: node %s (process %ld) is starting or stopping: try again\n",
		              c->program, v->node_name, (long)pid);
	else if (st == ST_NOT_FOUND || st == ST_REFUSED)
		tell_absent(c, path);
	else if (st == ST_CLOSED)
		(void)fprintf(stderr,
		              "%s: node %s hung up: it is stopping, or too many programs ask it at "
		              "once\n",
		              c->program, v->node_name);
	else
		(void)fprintf(stderr, "%s: node %s cannot be asked at %s: %s\n", c->program,
		              v->node_name, path, status_text(st));
}

int cli_ask(struct cli *c, const struct control_request *request, struct control_answer *ret)
{
	enum status st;

	assert(c->config.values.data_dir[0] != '\0');
	st = control_call(request, ret);
	if (st == ST_OK)
		return CLI_OK;
	/* A configuration error may have directed the request to the wrong socket. */
	cli_diagnostics(c, DIAGNOSTIC_ERROR);
	explain(c, st, request->timeout_ms);
	return CLI_DOWN;
}

int cli_relay(struct cli *c, const char *verb, const char *const *args, size_t n_args,
              int timeout_ms)
{
	const struct control_request request = {c->config.values.data_dir, verb, args, n_args,
	                                        timeout_ms};
	struct control_answer a;
	const int code = cli_ask(c, &request, &a);
	int exit_code;

	if (code != CLI_OK)
		return code;
	(void)fwrite(a.out.base, 1, a.out.len, stdout);
	(void)fflush(stdout);
	(void)fwrite(a.err.base, 1, a.err.len, stderr);
	exit_code = a.exit_code;
	buf_close(&a.out);
	buf_close(&a.err);
	return exit_code;
}

bool cli_flag(int argc, char **argv, const char *flag)
{
	for (int i = 0; i < argc; i++) {
		if (strcmp(argv[i], flag) == 0)
			return true;
	}
	return false;
}

static int usage(const struct cli *c, const struct cli_verb *v)
{
	(void)fprintf(stderr, "usage: %s %s %s\n  %s\n", c->program, v->name, v->args, v->help);
	return CLI_USAGE;
}

/* Collect the option at argv[i], given as --key value or --key=value. Returns the number of
 * arguments consumed, or 0 if argv[i] is not an option. */
static int take_option(struct cli *c, int argc, char **argv, int i)
{
	const int n = strchr(argv[i], '=') != NULL || i + 1 == argc ? 1 : 2;

	if (strncmp(argv[i], "--", 2) != 0 || argv[i][2] == '\0')
		return 0;
	for (int k = 0; k < n && c->n_options < CLI_OPTIONS_MAX; k++)
		c->options[c->n_options++] = argv[i + k];
	return n;
}

static bool own_flag(const struct cli_verb *v, const char *word)
{
	for (size_t i = 0; v->flags != NULL && v->flags[i] != NULL; i++) {
		if (strcmp(v->flags[i], word) == 0)
			return true;
	}
	return false;
}

/* Return the number of arguments before "--". The rest belong to another program. */
static int own_words(int argc, char **argv)
{
	int n = 0;

	while (n < argc && strcmp(argv[n], "--") != 0)
		n++;
	return n;
}

/* Move configuration options from argv to c->options, and compact the command's arguments and flags
 * to the front of argv. Returns the new argc and stores the number of positional arguments in
 * *ret_n. Everything from "--" on is kept but not counted in *ret_n. */
static int sort_words(struct cli *c, const struct cli_verb *v, int argc, char **argv, int *ret_n)
{
	const int own = own_words(argc, argv);
	int kept = 0;
	int n = 0;

	for (int i = 0; i < own;) {
		const bool flag = own_flag(v, argv[i]);
		const int taken = v->options && !flag ? take_option(c, own, argv, i) : 0;

		if (taken > 0) {
			i += taken;
			continue;
		}
		n += flag ? 0 : 1;
		argv[kept++] = argv[i++];
	}
	for (int i = own; i < argc; i++)
		argv[kept++] = argv[i];
	*ret_n = n;
	return kept;
}

static int run(struct cli *c, const struct cli_verb *v, int argc, char **argv)
{
	const int own = own_words(argc, argv);
	int kept;
	int n;

	if (!own_flag(v, "--help") &&
	    (cli_flag(own, argv, "--help") || cli_flag(own, argv, "-h"))) {
		(void)printf("usage: %s [--KEY VALUE...] COMMAND [ARGUMENT...]\n\n", c->program);
		cli_pages_verb(v->name, v->args, v->help);
		return CLI_OK;
	}
	kept = sort_words(c, v, argc, argv, &n);
	if (n < v->min || n > v->max)
		return usage(c, v);
	return v->run(c, kept, argv);
}

int cli_main(struct cli *c, const struct cli_verb *verbs, size_t n_verbs, int argc, char **argv)
{
	char help[] = "help";
	char version[] = "version";
	int i = 1;

	/* Accept the conventional flags as aliases for the help and version commands. */
	if (argc == 2 && (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0))
		argv[1] = help;
	if (argc == 2 && strcmp(argv[1], "--version") == 0)
		argv[1] = version;
	while (i < argc) {
		const int taken = take_option(c, argc, argv, i);

		if (taken == 0)
			break;
		i += taken;
	}
	for (size_t k = 0; i < argc && k < n_verbs; k++) {
		if (strcmp(argv[i], verbs[k].name) == 0)
			return run(c, &verbs[k], argc - i - 1, argv + i + 1);
	}
	if (i < argc)
		(void)fprintf(stderr, "%s: there is no command \"%s\"; `%s help` lists all\n",
		              c->program, argv[i], c->program);
	else
		(void)fprintf(stderr, "%s: no command given; `%s help` lists all\n", c->program,
		              c->program);
	return CLI_USAGE;
}
