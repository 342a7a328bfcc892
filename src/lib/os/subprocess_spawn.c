/* posix_spawn() returns the child's ID only after the exec, so a child that hangs before it could
 * be neither watched nor killed. This file does the same with vfork(), and the child announces its
 * ID before it touches a path. */
#include "lib/os/subprocess_spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/os/path_io.h"

#define DEFAULT_SEARCH_PATH "/bin:/usr/bin"

/* It owns its strings, because the child may need them after the caller has stopped waiting. */
struct spawn {
	struct path_io_start start;
	char **argv;
	char **env;
	char *program;
	char *search_path;
	char *dir; /* may be NULL */
	int fds[STDIO_FDS + 1];
	int n_fds;
	bool needs_session;
	bool untrusted;
	uint64_t memory_max;
	int error; /* errno value of the failure, or 0 */
	char errmsg[SUBPROCESS_ERRMSG_MAX];
};

/* --- The child, which shares our memory and so must neither allocate nor lock ----------------- */

/* Unlike strerror(), this takes no lock. */
static void set_error(struct spawn *spawn, const char *operation, int error)
{
	const char *cause = error == ETIMEDOUT ? PATH_IO_NOT_RESPONDING : strerrordesc_np(error);

	spawn->error = error;
	(void)snprintf(spawn->errmsg, sizeof spawn->errmsg, "%s: %s", operation,
	               cause == NULL ? "unknown error" : cause);
}

static void reset_signals(void)
{
	const struct sigaction by_default = {.sa_handler = SIG_DFL};
	sigset_t none;

	for (int number = 1; number < NSIG; number++)
		(void)sigaction(number, &by_default, NULL);
	(void)sigemptyset(&none);
	(void)sigprocmask(SIG_SETMASK, &none, NULL);
}

static bool separate_from_parent(const struct spawn *spawn)
{
	const int result = spawn->needs_session ? setsid() : setpgid(0, 0);

	if (result < 0)
		return false;
	for (int i = 0; i < spawn->n_fds; i++) {
		/* dup2() keeps FD_CLOEXEC if the descriptor already has the right number. */
		if (dup2(spawn->fds[i], i) < 0 || fcntl(i, F_SETFD, 0) != 0)
			return false;
	}
	closefrom(spawn->n_fds);
	reset_signals();
	return true;
}

static bool search_continues_after(int error)
{
	return error == ENOENT || error == EACCES || error == ENOTDIR || error == ESTALE ||
	       error == ENODEV || error == ETIMEDOUT;
}

/* Like execvpe(), which would however pass a file of an unknown format to the shell. Returns the
 * errno value of the failure. */
static int execute_program(const struct spawn *spawn)
{
	const char *at = spawn->search_path;
	bool was_denied = false;
	char path[PATH_MAX + 1]; /* so that the kernel rejects a truncated one */

	if (spawn->program[0] == '\0' || strchr(spawn->program, '/') != NULL) {
		(void)execve(spawn->program, spawn->argv, spawn->env);
		return errno;
	}
	do {
		const int len = (int)strcspn(at, ":");

		(void)snprintf(path, sizeof path, "%.*s%s%s", len, at, len > 0 ? "/" : "",
		               spawn->program);
		(void)execve(path, spawn->argv, spawn->env);
		if (!search_continues_after(errno))
			return errno;
		was_denied = was_denied || errno == EACCES;
		at += len;
	} while (*at++ != '\0');
	return was_denied ? EACCES : errno;
}

const char *subprocess_install_advice(const char *program)
{
	if (strcmp(program, "npx") == 0)
		return "install Node.js and npm, for example with `apt install npm`";
	if (strcmp(program, "uvx") == 0)
		return "install uv, for example with `pipx install uv`";
	return NULL;
}

static void describe_missing_program(struct spawn *spawn)
{
	const char *advice = subprocess_install_advice(spawn->argv[0]);
	const char *cause = strchr(spawn->argv[0], '/') != NULL
	                        ? "the program or its interpreter does not exist"
	                        : SUBPROCESS_NOT_IN_PATH;

	(void)snprintf(spawn->errmsg, sizeof spawn->errmsg, "%s%s%s", cause,
	               advice != NULL ? "; " : "", advice != NULL ? advice : "");
}

/* Returns only after a failure. It must not share the stack frame of the caller of vfork(). */
__attribute__((noinline)) static void run_child(struct spawn *spawn)
{
	if (!separate_from_parent(spawn)) {
		set_error(spawn, "cannot execute", errno);
		return;
	}
	spawn->start.pid = getpid();
	if (spawn->dir != NULL && chdir(spawn->dir) != 0) {
		set_error(spawn, "cannot enter the working directory", errno);
	} else {
		set_error(spawn, "cannot execute", execute_program(spawn));
		if (spawn->error == ENOENT)
			describe_missing_program(spawn);
	}
	(void)!write(STDERR_FILENO, spawn->errmsg, strlen(spawn->errmsg));
}

/* --- The parent ------------------------------------------------------------------------------ */

/* Returns true if this process has no controlling terminal afterwards. Its standard files and
 * Ctrl-C keep working. A session leader stays attached, because it would hang up the session. */
static bool detach_from_terminal(void)
{
	const int fd = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	bool detached;

	if (fd < 0)
		return errno == ENXIO;
	detached = getsid(0) != getpid() && ioctl(fd, TIOCNOTTY) == 0;
	(void)close(fd);
	return detached;
}

/* Make the OOM killer prefer the child to this process, on which other clients and nodes depend.
 * Only the maximum is sure to be higher: Kubernetes gives burstable pods up to 999. */
static void raise_oom_score(pid_t pid)
{
	static const char score[] = "1000";
	char path[64];
	int fd;

	(void)snprintf(path, sizeof path, "/proc/%ld/oom_score_adj", (long)pid);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	(void)!write(fd, score, sizeof score - 1);
	(void)close(fd);
}

/* Set the child's resource limits and priority. Memory is limited with RLIMIT_DATA rather than
 * RLIMIT_AS because Node.js reserves terabytes of address space that it never uses. */
static void apply_limits(const struct spawn *spawn, pid_t pid)
{
	const struct rlimit memory = {spawn->memory_max, spawn->memory_max};
	const struct rlimit core = {0, 0};

	(void)prlimit(pid, RLIMIT_CORE, &core, NULL);
	if (spawn->memory_max > 0)
		(void)prlimit(pid, RLIMIT_DATA, &memory, NULL);
	if (!spawn->untrusted)
		raise_oom_score(pid);
	/* Heartbeats must not wait for CPU-heavy startups. PRIO_PGRP includes any threads and
	 * processes that the child has already created. */
	(void)setpriority(PRIO_PGRP, (id_t)pid, getpriority(PRIO_PROCESS, 0) + SUBPROCESS_NICE);
}

/* Returns what vfork() returns to the parent. */
__attribute__((noinline)) static pid_t fork_child(struct spawn *spawn)
{
	const pid_t pid = vfork(); /* NOLINT(clang-analyzer-security.insecureAPI.vfork) */

	if (pid == 0) {
		run_child(spawn); /* NOLINT(clang-analyzer-unix.Vfork) */
		_exit(SUBPROCESS_EXIT_NOT_STARTED);
	}
	return pid;
}

static void spawn_run(struct path_io_start *start)
{
	struct spawn *spawn = CONTAINER_OF(start, struct spawn, start);
	sigset_t saved;
	sigset_t all;
	pid_t pid;

	/* Our signal handlers must not run in the child. */
	(void)sigfillset(&all);
	(void)pthread_sigmask(SIG_SETMASK, &all, &saved);
	pid = fork_child(spawn);
	if (pid < 0)
		set_error(spawn, "cannot execute", errno);
	(void)pthread_sigmask(SIG_SETMASK, &saved, NULL);
	start->pid = pid;
	if (spawn->error == 0)
		apply_limits(spawn, pid);
}

/* Copy a NULL-terminated array, which may itself be NULL, and its strings into one allocation. */
static char **copy_strings(char *const *strings)
{
	size_t bytes = 0;
	size_t n = 0;
	char **copy;
	char *at;

	for (; strings != NULL && strings[n] != NULL; n++)
		bytes += strlen(strings[n]) + 1;
	copy = (char **)xcalloc(1, (n + 1) * sizeof *copy + bytes);
	at = (char *)(copy + n + 1);
	for (size_t i = 0; i < n; i++) {
		copy[i] = at;
		at = stpcpy(at, strings[i]) + 1;
	}
	return copy;
}

static void spawn_free(struct path_io_start *start)
{
	struct spawn *spawn = CONTAINER_OF(start, struct spawn, start);

	free((void *)spawn->argv);
	free((void *)spawn->env);
	free(spawn->program);
	free(spawn->search_path);
	free(spawn->dir);
	free(spawn);
}

static struct spawn *spawn_new(const struct subprocess_config *config, const int fds[STDIO_FDS])
{
	const char *search_path = getenv("PATH");
	struct spawn *spawn = xmalloc(sizeof *spawn);

	*spawn = (struct spawn){
	    .start = {.run = spawn_run, .release = spawn_free},
	    .argv = copy_strings(config->argv),
	    .env = copy_strings(config->env),
	    .program = xstrdup(config->program != NULL ? config->program : config->argv[0]),
	    .search_path = xstrdup(search_path != NULL ? search_path : DEFAULT_SEARCH_PATH),
	    .dir = config->dir == NULL ? NULL : xstrdup(config->dir),
	    .fds = {fds[0], fds[1], fds[2], [SUBPROCESS_EXTRA_FD] = config->extra_fd},
	    .n_fds = STDIO_FDS + (config->extra_fd != 0),
	    .untrusted = config->untrusted,
	    .memory_max = config->memory_max};
	/* With autogroup scheduling, each session gets an equal share of the CPU regardless of nice
	 * values (sched(7)), so a few dozen busy children in their own sessions starve the Raft
	 * thread. A child gets a new session only if that is the only way to keep it off the
	 * terminal. */
	spawn->needs_session = !detach_from_terminal();
	return spawn;
}

int subprocess_spawn(const struct subprocess_config *config, const int child_fds[STDIO_FDS],
                     pid_t *ret, char errmsg[SUBPROCESS_ERRMSG_MAX])
{
	struct spawn *spawn = spawn_new(config, child_fds);
	char name[PATH_IO_NAME_MAX];
	int error = 0;

	(void)snprintf(name, sizeof name, "%.120s%s%.100s", spawn->program,
	               config->dir == NULL ? "" : " or its working directory ",
	               config->dir == NULL ? "" : config->dir);
	/* The sandbox's launcher is our own program, and watching it would need a lock on /proc. */
	if (config->untrusted)
		spawn_run(&spawn->start);
	else
		error = path_io_start_process(&spawn->start, name, ret);
	if (error == EINPROGRESS)
		return 0;
	if (error != 0)
		set_error(spawn, "cannot execute", error);
	error = spawn->error;
	*ret = spawn->start.pid;
	if (error != 0)
		memcpy(errmsg, spawn->errmsg, SUBPROCESS_ERRMSG_MAX);
	if (error != 0 && *ret > 0)
		(void)waitpid(*ret, NULL, 0);
	spawn_free(&spawn->start);
	return error;
}
