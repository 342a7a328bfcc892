/* Checks whether this host has what the sandbox needs. */
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "upstream/sandbox/sandbox.h"

/* The filter and no_new_privs end with the thread. */
static void *try_listener(void *arg)
{
	struct sock_filter allow = BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
	const struct sock_fprog program = {.len = 1, .filter = &allow};
	bool *works = arg;
	long listener;

	(void)prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L);
	listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER,
	                   &program);
	*works = listener >= 0;
	if (listener >= 0)
		(void)close((int)listener);
	return NULL;
}

/* The kernel's support is not enough: it refuses a listener if a container runtime already has one.
 * If there is no thread to find out, the launcher still fails closed. */
static bool has_user_notification(void)
{
	bool works = true;
	pthread_t thread;

	if (pthread_create(&thread, NULL, try_listener, &works) == 0)
		(void)pthread_join(thread, NULL);
	return works;
}

const char *sandbox_host_problem(unsigned abi)
{
	char scope = '0';
	const int fd = open("/proc/sys/kernel/yama/ptrace_scope", O_RDONLY | O_CLOEXEC);

	if (fd >= 0) {
		(void)!read(fd, &scope, 1);
		(void)close(fd);
	}
	if (abi == 0)
		return "Landlock is not available; use Linux 5.13 or later with Landlock enabled, "
		       "and allow the landlock_* and seccomp system calls";
	if (!has_user_notification())
		return "seccomp user notification is not available; use a kernel and a container "
		       "runtime that support it";
	return scope > '1' ? "kernel.yama.ptrace_scope is greater than 1; set it to 1" : NULL;
}
