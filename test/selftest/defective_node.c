/* A stand-in for a node that triggers the defect named by $DEFECT, then waits for SIGTERM. */
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char *volatile block;
static volatile int number = INT_MAX;

int main(void)
{
	const char *defect = getenv("DEFECT");
	sigset_t signals;
	int received;

	sigemptyset(&signals);
	sigaddset(&signals, SIGTERM);
	if (defect == NULL || sigprocmask(SIG_BLOCK, &signals, NULL) != 0)
		return 1;
	/* Several blocks, because a stale pointer on the stack can hide one from LeakSanitizer. */
	for (int i = 0; i < 10; i++) {
		block = calloc(1, 16);
		if (strcmp(defect, "leak") != 0)
			free(block);
	}
	if (strcmp(defect, "use-after-free") == 0)
		number = block[0];
	if (strcmp(defect, "overflow") == 0)
		number = number + 1;
	fputs("ready\n", stderr);
	return sigwait(&signals, &received);
}
