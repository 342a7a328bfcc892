#include "sandbox/processes.h"

#include <dirent.h>
#include <errno.h>
#include <seccomp.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { LEADERS_MAX = 256, ANCESTORS_MAX = 64 };

static pid_t leaders[LEADERS_MAX]; /* of emulated groups; 0 if unused */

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

static bool is_leader(pid_t pid)
{
	for (size_t i = 0; i < LEADERS_MAX; i++) {
		if (leaders[i] == pid)
			return true;
	}
	return false;
}

static pid_t emulated_group(pid_t member)
{
	pid_t pid = (pid_t)process_status(member, "Tgid");

	for (int i = 0; i < ANCESTORS_MAX && pid > 0 && pid != getpid(); i++) {
		if (is_leader(pid))
			return pid;
		pid = (pid_t)process_status(pid, "PPid");
	}
	return getpid();
}

/* The members are listed first, because the death of one detaches its children from the group. */
static long signal_group(pid_t group, int signal_number)
{
	enum { MEMBERS_MAX = 4096 };
	DIR *processes = opendir("/proc");
	pid_t members[MEMBERS_MAX];
	const struct dirent *entry;
	long result = -ESRCH;
	size_t n = 0;

	if (processes == NULL)
		return -errno;
	while (n < MEMBERS_MAX && (entry = readdir(processes)) != NULL) {
		const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

		if (check_member(pid) == 0 && emulated_group(pid) == group)
			members[n++] = pid;
	}
	(void)closedir(processes);
	for (size_t i = 0; i < n; i++) {
		if (check_member(members[i]) == 0 && kill(members[i], signal_number) == 0)
			result = 0;
	}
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
	const int error = target == 0 ? 0 : check_member(target);

	return error == 0 ? CALL_CONTINUE : error;
}

long processes_set_group(const struct caller *caller)
{
	const bool is_session = caller->call == SCMP_SYS(setsid);
	const pid_t named = is_session ? 0 : caller_int(caller, 0);
	const pid_t group = is_session ? 0 : caller_int(caller, 1);
	const pid_t pid = named == 0 ? (pid_t)process_status(caller->thread, "Tgid") : named;

	if (check_member(pid) != 0)
		return -ESRCH;
	for (size_t i = 0; i < LEADERS_MAX; i++) {
		if (leaders[i] == pid || check_member(leaders[i]) != 0)
			leaders[i] = 0;
	}
	for (size_t i = 0; i < LEADERS_MAX && (group == 0 || group == pid); i++) {
		if (leaders[i] == 0) {
			leaders[i] = pid;
			break;
		}
	}
	return is_session ? pid : 0;
}

long processes_get_group(const struct caller *caller)
{
	const pid_t named = caller->call == SCMP_SYS(getpgid) ? caller_int(caller, 0) : 0;
	const pid_t pid = named == 0 ? caller->thread : named;

	return check_member(pid) == 0 ? emulated_group(pid) : CALL_CONTINUE;
}
