#include "cmd/erlmcp/init.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/erlmcp/validate.h"
#include "lib/base/alloc.h"
#include "node/cli/cli.h"
#include "upstream/config/import.h"

/* The only flag that is not passed on: the script reads the servers from its standard input. */
#define SERVERS_FLAG "--config"

/* Make the servers file at path the standard input, or an empty file if path is NULL. Returns the
 * exit code. */
static int redirect_servers(const char *path)
{
	json_auto_t *servers = path == NULL ? NULL : servers_import(path);
	int fd;

	if (path != NULL && servers == NULL)
		return CLI_CONFIG;
	fd = memfd_create("servers", 0);
	if (fd >= 0 && (servers == NULL || json_dumpfd(servers, fd, JSON_INDENT(2)) == 0) &&
	    lseek(fd, 0, SEEK_SET) == 0 && dup2(fd, STDIN_FILENO) >= 0)
		return CLI_OK;
	(void)fprintf(stderr, "erlmcp: init: cannot copy the servers: %s\n", strerror(errno));
	return CLI_FAILED;
}

/* If only the program was copied, as to a directory in /tmp, anyone might have put a script there.
 */
static bool is_trusted_script(const char *path)
{
	struct stat program;
	struct stat script;

	if (stat("/proc/self/exe", &program) != 0 || stat(path, &script) != 0)
		return false;
	return script.st_uid == 0 || script.st_uid == program.st_uid || script.st_uid == geteuid();
}

/* Fill in the first two arguments, and run the script. Returns only if that fails. */
static int exec_script(char **args)
{
	static char script[PATH_MAX + 32];
	static char program[PATH_MAX];

	if (realpath("/proc/self/exe", program) == NULL) {
		perror("erlmcp: init: cannot resolve /proc/self/exe");
		return CLI_FAILED;
	}
	args[0] = script;
	args[1] = dirname(program);
	(void)snprintf(script, sizeof script, "%s/../scripts/init-deployment.sh", args[1]);
	if (!is_trusted_script(script)) {
		(void)fprintf(stderr,
		              "erlmcp: init: %s is missing or belongs to another user; install "
		              "erlmcp again\n",
		              script);
		return CLI_FAILED;
	}
	validate_warn_if_root();
	(void)execv(script, args);
	(void)fprintf(stderr, "erlmcp: init: cannot run %s: %s\n", script, strerror(errno));
	return CLI_FAILED;
}

/* The script would take a directory or host that starts with a dash for an option. */
static bool has_valid_arguments(const struct cli *c)
{
	for (size_t i = 0; i < c->n_args; i++) {
		if (c->args[i][0] == '-')
			return false;
	}
	return c->n_options == 0;
}

/* Return a new vector for exec_script(). The caller frees it, and its strings from index 2 on. */
static char **build_script_arguments(const struct cli *c)
{
	char **args = (char **)xcalloc(2 + 2 * c->n_flags + c->n_args + 1, sizeof *args);
	size_t n = 2;

	for (size_t i = 0; i < c->n_flags; i++) {
		if (strcmp(c->flags[i].name, SERVERS_FLAG) == 0)
			continue;
		args[n++] = xstrdup(c->flags[i].name);
		if (c->flags[i].value != NULL)
			args[n++] = xstrdup(c->flags[i].value);
	}
	for (size_t i = 0; i < c->n_args; i++)
		args[n++] = xstrdup(c->args[i]);
	return args;
}

int run_init(struct cli *c)
{
	char **args;
	int code;

	if (!has_valid_arguments(c)) {
		(void)fprintf(stderr, "erlmcp: init: expected " INIT_ARGS
		                      "; put other settings in erlmcp.env afterward\n");
		return CLI_USAGE;
	}
	code = redirect_servers(cli_flag_value(c, SERVERS_FLAG));
	if (code != CLI_OK)
		return code;
	args = build_script_arguments(c);
	code = exec_script(args);
	for (size_t i = 2; args[i] != NULL; i++)
		free(args[i]);
	free((void *)args);
	return code;
}
