/* Suspend one thread of a process to simulate a stalled event loop. Usage: freeze TID. Prints
 * "frozen" once the thread has stopped, and resumes the thread when standard input is closed.
 *
 * The thread is stopped while it waits for events. Anywhere else it may hold a lock, such as the
 * allocator's, and the process's other threads would stall too. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { ATTEMPTS_MAX = 10000, ATTEMPT_INTERVAL_US = 3000 };

static bool stop_thread(pid_t tid)
{
	return ptrace(PTRACE_SEIZE, tid, NULL, NULL) == 0 &&
	       ptrace(PTRACE_INTERRUPT, tid, NULL, NULL) == 0 && waitpid(tid, NULL, __WALL) == tid;
}

static bool resume_thread(pid_t tid)
{
	return ptrace(PTRACE_DETACH, tid, NULL, NULL) == 0;
}

static bool is_waiting_for_events(pid_t tid)
{
	char path[64];
	char line[256];
	bool waiting;
	FILE *file;

	(void)snprintf(path, sizeof path, "/proc/%d/syscall", (int)tid);
	file = fopen(path, "re");
	if (file == NULL)
		return false;
	waiting =
	    fgets(line, sizeof line, file) != NULL && strtol(line, NULL, 10) == SYS_epoll_pwait;
	(void)fclose(file);
	return waiting;
}

static void hold_until_input_ends(void)
{
	char byte;

	(void)puts("frozen");
	(void)fflush(stdout);
	while (read(0, &byte, 1) > 0)
		;
}

int main(int argc, char **argv)
{
	const pid_t tid = argc == 2 ? (pid_t)strtol(argv[1], NULL, 10) : 0;

	for (int attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
		if (!stop_thread(tid)) {
			perror("freeze");
			return 1;
		}
		if (is_waiting_for_events(tid)) {
			hold_until_input_ends();
			return !resume_thread(tid);
		}
		(void)resume_thread(tid);
		(void)usleep(ATTEMPT_INTERVAL_US);
	}
	(void)fprintf(stderr, "freeze: thread %d never waits in epoll_pwait()\n", (int)tid);
	return 1;
}
