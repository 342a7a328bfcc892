#include "upstream/sandbox/processes.h"

#include <dirent.h>
#include <errno.h>
#include <seccomp.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

/* A process's emulated group is stored as its soft limit on this resource, which Linux ignores.
 * Children inherit it, and keep it after their parent has exited. A process that changes it only
 * joins another group of its own sandbox. */
#define GROUP_RESOURCE RLIMIT_LOCKS

/* Returns 0 for a process or thread in the sandbox, and otherwise -ESRCH or -EPERM. */
static int check_member(pid_t pid)
{
	const pid_t group = pid <= 0 ? -1 : getpgid(pid);
	long process;

	if (group < 0)
		return -ESRCH;
	process = group == getpid() ? process_status(pid, "Tgid") : getpid();
	if (process < 0)
		return -ESRCH;
	return process == getpid() ? -EPERM : 0;
}

static pid_t emulated_group(pid_t member)
{
	struct rlimit limit;

	if (prlimit(member, GROUP_RESOURCE, NULL, &limit) != 0 || limit.rlim_cur > INT32_MAX)
		return getpid();
	return (pid_t)limit.rlim_cur;
}

static long signal_group(pid_t group, int signal_number)
{
	DIR *processes = opendir("/proc");
	const struct dirent *entry;
	long result = -ESRCH;

	if (processes == NULL)
		return -errno;
	while ((entry = readdir(processes)) != NULL) {
		const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

		if (check_member(pid) == 0 && emulated_group(pid) == group &&
		    kill(pid, signal_number) == 0)
			result = 0;
	}
	(void)closedir(processes);
	return result;
}

/* A caller could delay a continued call until the target's ID belongs to another process. */
static long send_signal(const struct caller *caller, pid_t target)
{
	long result;

	if (target == caller->thread || target == process_status(caller->thread, "Tgid"))
		return CALL_CONTINUE;
	if (caller->call == SCMP_SYS(kill))
		result = kill(target, caller_int(caller, 1));
	else if (caller->call == SCMP_SYS(tkill))
		result = syscall(SYS_tkill, target, caller_int(caller, 1));
	else if (caller->call == SCMP_SYS(tgkill))
		result = tgkill(target, caller_int(caller, 1), caller_int(caller, 2));
	else
		return -EPERM;
	return result == 0 ? 0 : -errno;
}

long processes_signal(const struct caller *caller)
{
	const pid_t target = caller_int(caller, 0);
	const int error = check_member(target);

	if (error == -EPERM)
		report_denial("a signal to process %d, which is outside the sandbox; only "
		              "\"sandbox\": false allows it",
		              target);
	return error == 0 ? send_signal(caller, target) : error;
}

long processes_kill(const struct caller *caller)
{
	const pid_t target = caller_int(caller, 0);
	const int signal_number = caller_int(caller, 1);

	if (target > 0 && signal_number == 0) /* tests for existence, which /proc shows too */
		return getpgid(target) < 0 ? -ESRCH : 0;
	if (target > 0)
		return processes_signal(caller);
	if (target == -1 || target == INT32_MIN)
		return -EPERM;
	return signal_group(target == 0 ? emulated_group(caller->thread) : -target, signal_number);
}

long processes_schedule(pid_t target)
{
	return check_member(target);
}

long processes_set_group(const struct caller *caller)
{
	const bool is_session = caller->call == SCMP_SYS(setsid);
	const pid_t named = is_session ? 0 : caller_int(caller, 0);
	const pid_t group = is_session ? 0 : caller_int(caller, 1);
	const pid_t pid = named == 0 ? (pid_t)process_status(caller->thread, "Tgid") : named;
	struct rlimit limit;

	if (group < 0)
		return -EINVAL;
	if (check_member(pid) != 0 || prlimit(pid, GROUP_RESOURCE, NULL, &limit) != 0)
		return -ESRCH;
	limit.rlim_cur = (rlim_t)(group == 0 ? pid : group);
	(void)prlimit(pid, GROUP_RESOURCE, &limit, NULL);
	return is_session ? pid : 0;
}

long processes_get_group(const struct caller *caller)
{
	const pid_t named = caller->call == SCMP_SYS(getpgid) ? caller_int(caller, 0) : 0;
	const pid_t pid = named == 0 ? caller->thread : named;

	return check_member(pid) == 0 ? emulated_group(pid) : CALL_CONTINUE;
}
