/* Suspend one thread of a process to simulate a stalled event loop. Usage: freeze TID. Prints
 * "frozen" once the thread has stopped, and resumes the thread when standard input is closed. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>

int main(int argc, char **argv)
{
	const pid_t tid = argc == 2 ? (pid_t)strtol(argv[1], NULL, 10) : 0;
	char byte;

	if (tid <= 0 || ptrace(PTRACE_SEIZE, tid, NULL, NULL) != 0 ||
	    ptrace(PTRACE_INTERRUPT, tid, NULL, NULL) != 0 || waitpid(tid, NULL, __WALL) != tid) {
		perror("freeze");
		return 1;
	}
	(void)puts("frozen");
	(void)fflush(stdout);
	while (read(0, &byte, 1) > 0)
		;
	return ptrace(PTRACE_DETACH, tid, NULL, NULL) != 0;
}
