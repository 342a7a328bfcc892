#include "upstream/process/container.h"

#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/os/path_io.h"
#include "lib/os/regular_file.h"
#include "upstream/sandbox/sandbox.h"

enum {
	ENGINE_TIMEOUT_MS = 60000, /* for one command */
	PASS_INTERVAL_MS = 500,
	PASSES_MAX = 4,
	OUTPUT_MAX = 64 << 10, /* bytes of container IDs */
};

/* Positions in the reaper's arguments. */
enum { REAPER_PID = 1, REAPER_INSTANCE, REAPER_NODE, REAPER_PROCESS, REAPER_ENGINE };

/* --- The command ----------------------------------------------------------------------------- */

static bool matches(const char *word, const char *pattern)
{
	return word != NULL && fnmatch(pattern, word, FNM_EXTMATCH) == 0;
}

/* Return the number of words that precede the engine's subcommand, or 0 for another program. */
static size_t count_engine_words(char *const *argv)
{
	static const char engine[] = "?(*/)@(docker|podman|podman-remote|nerdctl)";
	static const char without_value[] =
	    "@(-D|--debug|--tls|--tlsverify|-r|--remote|--syslog|--noout|--transient-store|"
	    "-[!-]?*|--*=*)";
	size_t n = 0;

	if (matches(argv[0], "?(*/)@(env|sudo)")) {
		while (argv[n] != NULL && !matches(argv[n], engine))
			n++;
	}
	if (!matches(argv[n++], engine))
		return 0;
	while (matches(argv[n], "-*"))
		n += argv[n + 1] == NULL || matches(argv[n], without_value) ? 1 : 2;
	return n;
}

/* Names and paths are not unique, since nodes in containers or on other hosts can share an engine.
 * A directory's inode is, within one boot of a kernel. Failing that, the node gets a new identity
 * with each process. */
static void write_node_label(char *ret, size_t cap, const char *data_dir, uint64_t process_id)
{
	const char *cause;
	AUTO_BUF boot = buf_with_limit(cap);
	struct stat st;

	if (data_dir != NULL && path_io_stat(data_dir, &st) == 0 &&
	    regular_file_read("/proc/sys/kernel/random/boot_id", &boot, &cause) == ST_OK &&
	    buf_text(&boot) != NULL)
		(void)snprintf(ret, cap, "--label=erlmcp.node=%.36s-%" PRIx64 "-%" PRIx64,
		               buf_text(&boot), (uint64_t)st.st_dev, (uint64_t)st.st_ino);
	else
		(void)snprintf(ret, cap, "--label=erlmcp.node=%016" PRIx64, process_id);
}

bool container_run_prepare(struct container_run *run, char *const *argv, const char *data_dir,
                           bool sandboxed)
{
	static char reaper_name[] = CONTAINER_REAPER;
	static char launcher_name[] = SANDBOX_LAUNCHER;
	static uint64_t process_id;
	static uint64_t count;
	const size_t engine_words = count_engine_words(argv);
	const size_t run_at = engine_words + matches(argv[engine_words], "container");
	const size_t cap = sizeof run->label_options[0];
	size_t n = 0;

	if (engine_words == 0 || !matches(argv[run_at], "run") ||
	    (process_id == 0 && getrandom(&process_id, sizeof process_id, 0) < 0))
		return false;
	*run = (struct container_run){.reaper_argv = {reaper_name, run->client_pid,
	                                              run->label_options[0], run->label_options[1],
	                                              run->label_options[2],
	                                              sandboxed ? launcher_name : NULL}};
	(void)snprintf(run->label_options[0], cap,
	               "--label=erlmcp.instance=%016" PRIx64 "-%" PRIu64, process_id, ++count);
	write_node_label(run->label_options[1], cap, data_dir, process_id);
	(void)snprintf(run->label_options[2], cap, "--label=erlmcp.process=%016" PRIx64,
	               process_id);
	for (size_t i = 0; argv[i] != NULL; i++) {
		run->argv[n++] = argv[i];
		for (size_t k = 0; i == run_at && k < sizeof run->label_options / cap; k++)
			run->argv[n++] = run->label_options[k];
		if (i < engine_words)
			run->reaper_argv[REAPER_ENGINE + sandboxed + i] = argv[i];
	}
	return true;
}

/* --- The reaper ------------------------------------------------------------------------------ */

static int open_process(long pid)
{
	return (int)syscall(SYS_pidfd_open, pid, 0);
}

/* Closes pidfd, which is negative if the process is gone. */
static void wait_for_exit(int pidfd, int timeout_ms)
{
	struct pollfd process = {.fd = pidfd, .events = POLLIN};

	if (pidfd < 0)
		return;
	while (poll(&process, 1, timeout_ms) < 0 && errno == EINTR)
		;
	(void)close(pidfd);
}

[[noreturn]] static void execute_engine(char *const *engine, char *words)
{
	char *argv[CONTAINER_ARGV_SIZE] = {engine[0]};
	size_t n = 1;

	for (; engine[n] != NULL; n++)
		argv[n] = engine[n];
	while (words != NULL)
		argv[n++] = strsep(&words, " ");
	(void)execvp(strcmp(argv[0], SANDBOX_LAUNCHER) == 0 ? "/proc/self/exe" : argv[0], argv);
	_exit(1);
}

/* Run the engine's client with the space-separated words of command followed by suffix, and return
 * whether it succeeded. Its output goes to memory, since the node's pipes may be closed, and from
 * there to ret_output unless that is NULL. */
static bool run_engine(char *const *engine, const char *command, const char *suffix,
                       char *ret_output)
{
	const int output = memfd_create("output", MFD_CLOEXEC);
	const int errors = memfd_create("errors", MFD_CLOEXEC);
	const pid_t child = fork();
	char words[256];
	int status = -1;

	if (child == 0) {
		(void)snprintf(words, sizeof words, "%.32s%.200s", command, suffix);
		if (setpgid(0, 0) == 0 && dup2(output, STDOUT_FILENO) >= 0 &&
		    dup2(errors, STDERR_FILENO) >= 0)
			execute_engine(engine, words);
		_exit(1);
	}
	if (child > 0) {
		wait_for_exit(open_process(child), ENGINE_TIMEOUT_MS);
		(void)kill(-child, SIGKILL);
		(void)waitpid(child, &status, 0);
	}
	if (ret_output != NULL) {
		const ssize_t len = pread(output, ret_output, OUTPUT_MAX - 1, 0);

		ret_output[len < 0 ? 0 : len] = '\0';
		status = len == OUTPUT_MAX - 1 ? -1 : status;
	}
	(void)close(output);
	(void)close(errors);
	return status == 0;
}

/* Write the IDs of the running containers that got a label option to ret_ids, one per line. */
static bool list_containers(char *const *engine, const char *label_option, char *ret_ids)
{
	return run_engine(engine, "ps -q --filter=", label_option + strlen("--"), ret_ids);
}

/* Kill the containers in ids, which this modifies, except those in spared. */
static void kill_containers(char *const *engine, char *ids, const char *spared)
{
	while (ids != NULL) {
		const char *id = strsep(&ids, "\n");

		if (!matches(id, "????????????*") || id[strspn(id, "0123456789abcdef")] != '\0' ||
		    strstr(spared, id) != NULL)
			continue;
		(void)run_engine(engine, "kill ", id, NULL);
	}
}

/* There is always a second pass, because the engine may still have been starting the container. */
void container_reaper_main(char **argv)
{
	static char ids[OUTPUT_MAX];
	static char current[OUTPUT_MAX];
	char *const *engine = argv + REAPER_ENGINE;
	const int client = open_process(strtol(argv[REAPER_PID], NULL, 10));

	/* A service manager may send it to all processes of a node. */
	(void)signal(SIGTERM, SIG_IGN);
	/* In this order, a container that starts between the two commands is in neither list or
	 * only in the second. An orphaned reaper must not mistake its successor's containers for
	 * old ones. */
	if (list_containers(engine, argv[REAPER_NODE], ids) && ids[0] != '\0' &&
	    poll(&(struct pollfd){.fd = STDOUT_FILENO}, 1, 0) == 0 &&
	    list_containers(engine, argv[REAPER_PROCESS], current))
		kill_containers(engine, ids, current);
	wait_for_exit(client, -1);
	for (int pass = 0; pass < PASSES_MAX; pass++) {
		if (pass > 0)
			(void)poll(NULL, 0, PASS_INTERVAL_MS);
		if (!list_containers(engine, argv[REAPER_INSTANCE], ids))
			continue;
		if (ids[0] == '\0' && pass > 0)
			_exit(0);
		kill_containers(engine, ids, "");
	}
	(void)fprintf(stderr,
	              "cannot check that an upstream's container has stopped, because the engine's "
	              "commands fail; look for it with `docker ps --filter=%s`\n",
	              argv[REAPER_INSTANCE] + strlen("--"));
	_exit(1);
}
