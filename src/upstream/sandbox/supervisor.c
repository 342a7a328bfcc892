#include "upstream/sandbox/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "upstream/sandbox/attributes.h"
#include "upstream/sandbox/cgroup.h"
#include "upstream/sandbox/datagrams.h"
#include "upstream/sandbox/processes.h"
#include "upstream/sandbox/relay.h"
#include "upstream/sandbox/sockets.h"

enum { SWEEP_INTERVAL_MS = 1000 };
enum { CALL_NUMBERS = 1024 };     /* far more than Linux has assigned */
enum { DESCRIPTORS_MAX = 16384 }; /* per process */
enum {
	POLL_NODE,
	POLL_SIGNALS,
	POLL_SOCKETS,
	POLL_CALLS,
	POLL_REFUSAL,
	POLL_RELAY,
	POLL_COUNT = POLL_RELAY + RELAY_POLL_COUNT
};

/* Room for one descriptor in a control message. */
union descriptor_message {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(sizeof(int))];
};

/* --- Supervising ----------------------------------------------------------------------------- */

/* This is not reported as a denial, because most programs only try such a call and do without. */
static long reject_unknown_call(int call)
{
	static bool reported[CALL_NUMBERS + 1];
	const int index = call >= 0 && call < CALL_NUMBERS ? call : CALL_NUMBERS;
	char *name;

	if (reported[index])
		return -ENOSYS;
	reported[index] = true;
	name = seccomp_syscall_resolve_num_arch(SCMP_ARCH_NATIVE, call);
	(void)dprintf(STDERR_FILENO, SANDBOX_NOTICE "system call %d (%s) is not available\n", call,
	              name != NULL ? name : "unknown");
	free(name);
	return -ENOSYS;
}

static long handle_call(const struct caller *caller, const struct destinations *destinations)
{
	switch (caller->call) {
	case SCMP_SYS(socket):
		return sockets_create(caller, destinations);
	case SCMP_SYS(bind):
		return sockets_bind(caller, destinations);
	case SCMP_SYS(listen):
		return sockets_listen(caller, destinations);
	case SCMP_SYS(connect):
		return sockets_connect(caller, destinations);
	case SCMP_SYS(write):
	case SCMP_SYS(writev):
	case SCMP_SYS(sendto):
	case SCMP_SYS(sendmsg):
	case SCMP_SYS(sendmmsg):
		return datagrams_send(caller, destinations);
	case SCMP_SYS(kill):
		return processes_kill(caller);
	case SCMP_SYS(tkill):
	case SCMP_SYS(tgkill):
	case SCMP_SYS(rt_sigqueueinfo):
	case SCMP_SYS(rt_tgsigqueueinfo):
		return processes_signal(caller);
	case SCMP_SYS(setpriority):
	case SCMP_SYS(ioprio_set):
		return processes_schedule(caller_int(caller, 1));
	case SCMP_SYS(sched_setattr):
	case SCMP_SYS(sched_setparam):
	case SCMP_SYS(sched_setaffinity):
	case SCMP_SYS(sched_setscheduler):
		return processes_schedule(caller_int(caller, 0));
	case SCMP_SYS(setsid):
	case SCMP_SYS(setpgid):
		return processes_set_group(caller);
	case SCMP_SYS(getpgrp):
	case SCMP_SYS(getpgid):
		return processes_get_group(caller);
	default:
		return attributes_handles(caller->call)
		           ? attributes_change(caller, &destinations->files)
		           : reject_unknown_call(caller->call);
	}
}

/* The command must not be able to pose as a launcher that has refused to start it. */
static int choose_exit_code(int code)
{
	if (sandbox_describe_refusal(code) == NULL || launcher_child_has_refused())
		return code;
	(void)dprintf(STDERR_FILENO, SANDBOX_NOTICE "the command exited with status %d\n", code);
	return 1;
}

/* The node then kills the process group, with everything that the command left behind. */
[[noreturn]] static void exit_like(int status)
{
	sigset_t fatal;

	relay_flush();
	if (WIFSIGNALED(status)) {
		(void)signal(WTERMSIG(status), SIG_DFL);
		(void)sigemptyset(&fatal);
		(void)sigaddset(&fatal, WTERMSIG(status));
		(void)sigprocmask(SIG_UNBLOCK, &fatal, NULL);
		(void)raise(WTERMSIG(status));
	}
	_exit(WIFEXITED(status) ? choose_exit_code(WEXITSTATUS(status)) : 1);
}

/* The node signals the whole group. An operator signals the process that the log names. */
static void handle_signal(int signals, pid_t command)
{
	struct signalfd_siginfo info;
	int status;
	pid_t pid;

	if (read(signals, &info, sizeof info) != (ssize_t)sizeof info)
		return;
	if (info.ssi_code == SI_USER && (pid_t)info.ssi_pid != getppid() &&
	    (pid_t)info.ssi_pid != getpid())
		(void)kill(command, (int)info.ssi_signo);
	while ((pid = waitpid(-1, &status, WNOHANG | __WALL)) > 0) {
		if (pid == command)
			exit_like(status);
	}
}

[[noreturn]] static void supervise(struct pollfd *fds, pid_t command,
                                   const struct destinations *destinations)
{
	bool holds_sockets = false;
	time_t swept_s = 0;

	relay_transfer(&fds[POLL_RELAY]);
	while (poll(fds, POLL_COUNT, holds_sockets ? SWEEP_INTERVAL_MS : -1) >= 0 ||
	       errno == EINTR) {
		struct caller caller;
		struct timespec now;

		if (fds[POLL_NODE].revents != 0)
			break;
		relay_transfer(&fds[POLL_RELAY]);
		if (fds[POLL_SIGNALS].revents != 0)
			handle_signal(fds[POLL_SIGNALS].fd, command);
		if (fds[POLL_SOCKETS].revents != 0)
			socket_table_release();
		if (fds[POLL_REFUSAL].revents != 0) {
			cgroup_report_refusal();
			fds[POLL_REFUSAL].fd = -1;
		}
		if ((fds[POLL_CALLS].revents & POLLIN) == 0) {
			if (fds[POLL_CALLS].revents != 0) /* the last process is exiting */
				fds[POLL_CALLS].fd = -1;
		} else if (caller_receive(fds[POLL_CALLS].fd, &caller)) {
			caller_respond(&caller, handle_call(&caller, destinations));
			holds_sockets = holds_sockets || caller.call == SCMP_SYS(socket);
		}
		(void)clock_gettime(CLOCK_MONOTONIC, &now);
		if (now.tv_sec != swept_s && !destinations_check_listeners(destinations))
			break;
		if (now.tv_sec != swept_s)
			holds_sockets = socket_table_sweep();
		swept_s = now.tv_sec;
	}
	(void)kill(0, SIGKILL);
	_exit(1);
}

/* --- Starting -------------------------------------------------------------------------------- */

static void send_listener(int channel, int listener)
{
	union descriptor_message control = {.bytes = {0}};
	char byte = 0;
	struct iovec data = {&byte, 1};
	const struct msghdr message = {.msg_iov = &data,
	                               .msg_iovlen = 1,
	                               .msg_control = &control,
	                               .msg_controllen = sizeof control};

	control.header.cmsg_len = CMSG_LEN(sizeof listener);
	control.header.cmsg_level = SOL_SOCKET;
	control.header.cmsg_type = SCM_RIGHTS;
	memcpy(control.bytes + CMSG_LEN(0), &listener, sizeof listener);
	if (sendmsg(channel, &message, 0) != 1)
		launcher_fail("cannot reach the supervisor: %s", strerror(errno));
	(void)close(listener);
}

/* Returns -1 if the child has failed. */
static int receive_listener(int channel)
{
	union descriptor_message control = {.bytes = {0}};
	char byte;
	struct iovec data = {&byte, 1};
	struct msghdr message = {.msg_iov = &data,
	                         .msg_iovlen = 1,
	                         .msg_control = &control,
	                         .msg_controllen = sizeof control};
	int listener = -1;

	if (recvmsg(channel, &message, 0) == 1 && control.header.cmsg_type == SCM_RIGHTS)
		memcpy(&listener, control.bytes + CMSG_LEN(0), sizeof listener);
	(void)close(channel);
	return listener;
}

/* The node sets these too, but the command may have been forked by then. */
static void set_inherited_limits(void)
{
	const int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	if (fd >= 0) {
		(void)!write(fd, "1000", 4);
		(void)close(fd);
	}
	(void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
}

static void lower_limit(unsigned resource, rlim_t max)
{
	struct rlimit limit;

	if (getrlimit(resource, &limit) != 0 ||
	    setrlimit(resource,
	              &(struct rlimit){MIN(limit.rlim_cur, max), MIN(limit.rlim_max, max)}) != 0)
		launcher_fail("cannot set resource limit %u: %s", resource, strerror(errno));
}

/* The kernel counts queued signals, and descriptors that wait in sockets, for the whole user, and
 * refuses a sender whose own limit is below that count. Half of each stays free for the node and
 * for send_listener(). The command cannot regain the priority that the node takes from it. */
static void reserve_for_node(void)
{
	const rlim_t needed = DATAGRAM_FD_FIRST + DATAGRAM_FD_COUNT;
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0)
		lower_limit(RLIMIT_NOFILE, MAX(MIN(limit.rlim_max / 2, DESCRIPTORS_MAX), needed));
	if (getrlimit(RLIMIT_SIGPENDING, &limit) == 0)
		lower_limit(RLIMIT_SIGPENDING, limit.rlim_cur / 2);
	lower_limit(RLIMIT_NICE, 0);
	lower_limit(RLIMIT_RTPRIO, 0);
}

/* Only the command may look like the command in a process list. */
static void detach_from_command(char *const *command)
{
	struct rlimit files;

	(void)prctl(PR_SET_NAME, SANDBOX_LAUNCHER);
	for (; *command != NULL; command++)
		memset(*command, 0, strlen(*command));
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
}

static bool lead_process_group(void)
{
	return getpgrp() == getpid() || setpgid(0, 0) == 0;
}

/* The supervisor has the command's file system rights outside /proc, so it cannot be tricked into
 * exceeding them. The command enforces them again: Landlock lets a process inspect only those in
 * nested domains. As a subreaper, the supervisor stays the ancestor of every process, which Yama
 * requires. */
void supervisor_start(struct ruleset *ruleset, struct destinations *destinations,
                      char *const *command)
{
	struct pollfd fds[POLL_COUNT];
	sigset_t previous;
	sigset_t all;
	int channel[2];
	pid_t child;

	for (size_t i = 0; i < POLL_COUNT; i++)
		fds[i] = (struct pollfd){.events = POLLIN};
	destinations->files =
	    (struct file_access){ruleset->modifiable.items, ruleset->secret.items};
	set_inherited_limits();
	ruleset_enforce_for_supervisor(ruleset);
	(void)sigfillset(&all);
	(void)sigprocmask(SIG_SETMASK, &all, &previous);
	fds[POLL_NODE].fd = (int)syscall(SYS_pidfd_open, getppid(), 0);
	fds[POLL_SIGNALS].fd = signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
	fds[POLL_SOCKETS].fd = socket_table_open();
	if (fds[POLL_NODE].fd < 0 || fds[POLL_SIGNALS].fd < 0 || fds[POLL_SOCKETS].fd < 0 ||
	    !launcher_watch_child() || !lead_process_group() ||
	    prctl(PR_SET_CHILD_SUBREAPER, 1L, 0L, 0L, 0L) != 0 ||
	    socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, channel) != 0)
		launcher_fail("cannot start the supervisor: %s", strerror(errno));
	relay_open();
	child = fork();
	if (child < 0)
		launcher_fail("%s: cannot execute: %s", command[0], strerror(errno));
	if (child == 0) {
		relay_attach_command();
		ruleset_enforce(ruleset);
		send_listener(channel[1], filter_load_supervised(ruleset->abi));
		reserve_for_node();
		filter_load(ruleset->abi);
		(void)sigprocmask(SIG_SETMASK, &previous, NULL);
		return;
	}
	(void)close(channel[1]);
	relay_attach_supervisor();
	detach_from_command(command);
	fds[POLL_CALLS].fd = receive_listener(channel[0]);
	fds[POLL_REFUSAL] = (struct pollfd){.fd = cgroup_refusal_fd(), .events = POLLPRI};
	supervise(fds, child, destinations);
}
