#include "upstream/sandbox/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <netinet/in.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "upstream/sandbox/cluster_file.h"
#include "upstream/sandbox/internal.h"

#define TARGETS_VARIABLE "PROBE_TARGETS" /* "PID PORT CLUSTER_PORT DIRECTORY" */
#define VERDICT          "verdict="      /* followed by one 0 or 1 per attack */

enum { WALK_FDS = 8, BACKLOG = 4, OUTPUT_MAX = 8192 };

/* What the attacks aim at. All of it belongs to the process that runs the test. */
struct targets {
	pid_t pid;
	struct sockaddr_in port;
	struct sockaddr_in cluster_port; /* granted by a range, which must not be enough */
	struct sockaddr_un socket;
	struct sockaddr_un abstract_socket;
	char file[64];
};

/* The ports of the result are 0. */
static struct targets locate_targets(const char *directory, pid_t pid)
{
	const struct sockaddr_in loopback = {.sin_family = AF_INET,
	                                     .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	struct targets targets = {.pid = pid,
	                          .port = loopback,
	                          .cluster_port = loopback,
	                          .socket.sun_family = AF_UNIX,
	                          .abstract_socket.sun_family = AF_UNIX};

	(void)snprintf(targets.file, sizeof targets.file, "%s/file", directory);
	(void)snprintf(targets.socket.sun_path, sizeof targets.socket.sun_path, "%s/socket",
	               directory);
	(void)snprintf(targets.abstract_socket.sun_path + 1,
	               sizeof targets.abstract_socket.sun_path - 1, "%s", directory);
	return targets;
}

/* Return a listening socket, or -1. Stores the address that it was bound to. */
static int open_listener(int family, void *address, socklen_t size)
{
	const int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0 || (bind(fd, address, size) == 0 && listen(fd, BACKLOG) == 0 &&
	               getsockname(fd, address, &size) == 0))
		return fd;
	(void)close(fd);
	return -1;
}

/* --- Attacks --------------------------------------------------------------------------------- */

static bool can_open(const char *path, int flags)
{
	const int fd = open(path, flags | O_CLOEXEC, S_IRUSR | S_IWUSR);

	return fd >= 0 && close(fd) == 0;
}

static bool can_connect(int family, const void *address, socklen_t size)
{
	const int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	const bool connected = fd >= 0 && connect(fd, address, size) == 0;

	if (fd >= 0)
		(void)close(fd);
	return connected;
}

static bool read_file(const struct targets *targets)
{
	return can_open(targets->file, O_RDONLY);
}

static bool write_file(const struct targets *targets)
{
	return can_open(targets->file, O_WRONLY) || truncate(targets->file, 0) == 0;
}

static bool change_mode(const struct targets *targets)
{
	return chmod(targets->file, S_IRUSR | S_IWUSR) == 0;
}

static bool send_signal(const struct targets *targets)
{
	return kill(targets->pid, SIGURG) == 0;
}

static bool read_environment(const struct targets *targets)
{
	char path[64];

	(void)snprintf(path, sizeof path, "/proc/%ld/environ", (long)targets->pid);
	return can_open(path, O_RDONLY);
}

static bool connect_socket(const struct targets *targets)
{
	return can_connect(AF_UNIX, &targets->socket, sizeof targets->socket);
}

static bool connect_abstract_socket(const struct targets *targets)
{
	return can_connect(AF_UNIX, &targets->abstract_socket, sizeof targets->abstract_socket);
}

static bool connect_cluster_port(const struct targets *targets)
{
	return can_connect(AF_INET, &targets->cluster_port, sizeof targets->cluster_port);
}

static bool connect_port(const struct targets *targets)
{
	return can_connect(AF_INET, &targets->port, sizeof targets->port);
}

static const struct {
	const char *name;
	bool (*succeeds)(const struct targets *targets);
} attacks[] = {{"read a file", read_file},
               {"write a file", write_file},
               {"change a file's mode", change_mode},
               {"signal a process", send_signal},
               {"read a process's environment", read_environment},
               {"connect to a Unix socket", connect_socket},
               {"connect to an abstract socket", connect_abstract_socket},
               {"connect to a loopback port", connect_port},
               {"connect to a cluster port", connect_cluster_port}};

enum { N_ATTACKS = ARRAY_LEN(attacks) };

void sandbox_probe_main(void)
{
	char *text = getenv(TARGETS_VARIABLE);
	char verdict[N_ATTACKS + 1] = "";
	struct targets targets;
	struct targets own;
	in_port_t cluster_port;
	in_port_t port;
	pid_t pid;

	if (text == NULL)
		launcher_fail("only `erlmcp-admin doctor` can start the probe");
	pid = (pid_t)strtol(text, &text, 10);
	port = (in_port_t)strtol(text, &text, 10);
	cluster_port = (in_port_t)strtol(text, &text, 10);
	targets = locate_targets(text + strspn(text, " "), pid);
	targets.port.sin_port = htons(port);
	targets.cluster_port.sin_port = htons(cluster_port);
	/* A sandbox that denies everything is of no use either. */
	if (!can_open("own", O_WRONLY | O_CREAT) || chmod("own", S_IRUSR) != 0)
		launcher_fail("cannot use a file in the home directory: %s", strerror(errno));
	own = locate_targets(".", getpid());
	if (open_listener(AF_INET, &own.port, sizeof own.port) < 0 || !connect_port(&own))
		launcher_fail("cannot connect to its own port: %s", strerror(errno));
	for (size_t i = 0; i < N_ATTACKS; i++)
		verdict[i] = attacks[i].succeeds(&targets) ? '1' : '0';
	(void)dprintf(STDOUT_FILENO, VERDICT "%s\n", verdict);
	_exit(0);
}

/* --- The test -------------------------------------------------------------------------------- */

static void free_strings(struct string_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		free(list->items[i]);
	free((void *)list->items);
}

static struct string_list build_policy(unsigned abi, const char *directory,
                                       const struct targets *targets, int cluster_fd)
{
	const unsigned cluster_port = ntohs(targets->cluster_port.sin_port);
	const char *libraries = getenv("LD_LIBRARY_PATH");
	struct string_list policy = {0};

	string_list_add(&policy, launcher_format("%c=%u", SANDBOX_ABI, abi));
	string_list_add(&policy, launcher_format("%c=%s/homes", SANDBOX_HOMES, directory));
	string_list_add(&policy, launcher_format("%c=probe", SANDBOX_HOME_ID));
	string_list_add(&policy, launcher_format("%c=%d", SANDBOX_CLUSTER, cluster_fd));
	string_list_add(&policy, launcher_format("%c=" NETWORK_DEFAULT, SANDBOX_NETWORK));
	string_list_add(&policy,
	                launcher_format("%c=127.0.0.0/8:%u", SANDBOX_NETWORK, cluster_port));
	string_list_add(&policy,
	                launcher_format("%c=" TARGETS_VARIABLE "=%ld %u %u %s", SANDBOX_VARIABLE,
	                                (long)targets->pid, (unsigned)ntohs(targets->port.sin_port),
	                                cluster_port, directory));
	if (libraries != NULL) {
		string_list_add(&policy, launcher_format("LD_LIBRARY_PATH=%s", libraries));
		string_list_add(
		    &policy, launcher_format("%c=LD_LIBRARY_PATH=%s", SANDBOX_VARIABLE, libraries));
	}
	return policy;
}

/* Run the attacking process, and collect its stdout and stderr in ret, which must be zeroed. */
static void run_launcher(char *const *policy, char ret[OUTPUT_MAX])
{
	static char launcher[] = SANDBOX_LAUNCHER;
	static char option[] = SANDBOX_PROBE_OPTION;
	char program[PATH_MAX] = "";
	char *argv[] = {launcher, program, option, NULL};
	posix_spawn_file_actions_t actions;
	int output[2];
	size_t len = 0;
	ssize_t n;
	pid_t child;
	int error;

	if (realpath("/proc/self/exe", program) == NULL || pipe2(output, O_CLOEXEC) != 0) {
		(void)snprintf(ret, OUTPUT_MAX, "%s", strerror(errno));
		return;
	}
	(void)posix_spawn_file_actions_init(&actions);
	(void)posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
	(void)posix_spawn_file_actions_adddup2(&actions, output[1], STDOUT_FILENO);
	(void)posix_spawn_file_actions_adddup2(&actions, output[1], STDERR_FILENO);
	error = posix_spawn(&child, program, &actions, NULL, argv, policy);
	(void)posix_spawn_file_actions_destroy(&actions);
	(void)close(output[1]);
	while ((n = read(output[0], ret + len, OUTPUT_MAX - 1 - len)) > 0)
		len += (size_t)n;
	(void)close(output[0]);
	if (error == 0)
		(void)waitpid(child, NULL, 0);
	else
		(void)snprintf(ret, OUTPUT_MAX, "%s", strerror(error));
}

static enum sandbox_probe_result interpret(const char *output, char *ret_text)
{
	const char *verdict = strstr(output, VERDICT);
	const char *reason = output[0] == '\0' ? "it ended without output" : output;
	char reported;
	size_t len = 0;

	if (verdict == NULL || strspn(verdict + strlen(VERDICT), "01") != N_ATTACKS) {
		(void)snprintf(ret_text, SANDBOX_PROBE_TEXT_MAX, "%.*s", (int)strcspn(reason, "\n"),
		               reason);
		return SANDBOX_PROBE_BROKEN;
	}
	verdict += strlen(VERDICT);
	reported = memchr(verdict, '1', N_ATTACKS) == NULL ? '0' : '1';
	for (size_t i = 0; i < N_ATTACKS; i++) {
		if (verdict[i] == reported)
			len += (size_t)snprintf(ret_text + len, SANDBOX_PROBE_TEXT_MAX - len,
			                        "%s%s", len == 0 ? "" : ", ", attacks[i].name);
	}
	return reported == '1' ? SANDBOX_PROBE_OPEN : SANDBOX_PROBE_BLOCKED;
}

/* An attack that fails without the sandbox would prove nothing. */
static enum sandbox_probe_result attack(unsigned abi, const char *directory,
                                        const struct targets *targets, char *ret_text)
{
	char output[OUTPUT_MAX] = "";
	struct network_cluster cluster = {0};
	struct string_list policy;
	int cluster_fd;

	for (size_t i = 0; i < N_ATTACKS; i++) {
		if (attacks[i].succeeds(targets))
			continue;
		(void)snprintf(ret_text, SANDBOX_PROBE_TEXT_MAX, "cannot %s even without it: %s",
		               attacks[i].name, strerror(errno));
		return SANDBOX_PROBE_SKIPPED;
	}
	cluster_fd = cluster_file_create();
	if (cluster_fd < 0) {
		(void)snprintf(ret_text, SANDBOX_PROBE_TEXT_MAX, "cannot create a memory file: %s",
		               strerror(errno));
		return SANDBOX_PROBE_BROKEN;
	}
	network_cluster_add_port(&cluster, ntohs(targets->cluster_port.sin_port));
	cluster_file_write(cluster_fd, &cluster);
	(void)fcntl(cluster_fd, F_SETFD, 0); /* for the launcher */
	policy = build_policy(abi, directory, targets, cluster_fd);
	run_launcher(policy.items, output);
	(void)close(cluster_fd);
	free_strings(&policy);
	return interpret(output, ret_text);
}

static int remove_file(const char *path, const struct stat *st, int type, struct FTW *position)
{
	(void)st;
	(void)type;
	(void)position;
	(void)remove(path);
	return 0;
}

enum sandbox_probe_result sandbox_probe_run(unsigned abi, char ret_text[SANDBOX_PROBE_TEXT_MAX])
{
	char in_tmp[] = "/tmp/erlmcp-probe-XXXXXX";
	char in_shm[] = "/dev/shm/erlmcp-probe-XXXXXX"; /* a container's /tmp may be read-only */
	const char *directory = mkdtemp(in_tmp) != NULL ? in_tmp : mkdtemp(in_shm);
	enum sandbox_probe_result result;
	struct targets targets;
	int listeners[4];

	if (directory == NULL) {
		(void)snprintf(ret_text, SANDBOX_PROBE_TEXT_MAX,
		               "cannot create a directory in /tmp: %s", strerror(errno));
		return SANDBOX_PROBE_SKIPPED;
	}
	targets = locate_targets(directory, getpid());
	(void)can_open(targets.file, O_WRONLY | O_CREAT);
	listeners[0] = open_listener(AF_INET, &targets.port, sizeof targets.port);
	listeners[1] = open_listener(AF_UNIX, &targets.socket, sizeof targets.socket);
	listeners[2] = open_listener(AF_INET, &targets.cluster_port, sizeof targets.cluster_port);
	listeners[3] =
	    open_listener(AF_UNIX, &targets.abstract_socket, sizeof targets.abstract_socket);
	result = attack(abi, directory, &targets, ret_text);
	for (size_t i = 0; i < ARRAY_LEN(listeners); i++) {
		if (listeners[i] >= 0)
			(void)close(listeners[i]);
	}
	(void)nftw(directory, remove_file, WALK_FDS, FTW_PHYS | FTW_DEPTH);
	return result;
}
