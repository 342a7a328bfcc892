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

static bool is_script_option(const char *arg)
{
	return strcmp(arg, "--name") == 0 || strcmp(arg, "--remove") == 0 ||
	       strcmp(arg, "--restore") == 0;
}

int run_init(struct cli *c, int argc, char **argv)
{
	char **args = xcalloc((size_t)argc + 3, sizeof *args);
	bool has_other_option = c->n_options > 0;
	const char *servers = NULL;
	bool has_directory = false;
	int n_args = 2;
	int code = CLI_USAGE;

	for (int i = 0; i < argc; i++) {
		const bool has_value = i + 1 < argc;

		if (strcmp(argv[i], "--config") == 0 && has_value) {
			servers = argv[++i];
		} else if (is_script_option(argv[i]) && has_value) {
			args[n_args++] = argv[i++];
			args[n_args++] = argv[i];
		} else if (argv[i][0] == '-') {
			has_other_option = true;
		} else {
			has_directory = true;
			args[n_args++] = argv[i];
		}
	}
	if (has_other_option || !has_directory)
		(void)fprintf(stderr, "erlmcp: init: expected " INIT_ARGS
		                      "; put other settings in erlmcp.env afterward\n");
	else
		code = redirect_servers(servers);
	if (code == CLI_OK)
		code = exec_script(args);
	free(args);
	return code;
}
