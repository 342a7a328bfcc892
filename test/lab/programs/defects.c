/* A node with defects, for test_crashes.py. A symbolic link named "main" or "http" in the directory
 * $LAB_HOLD_POINTS makes that thread run the defect that the link's target names. The test finds
 * the expected lines by their comments. */
#include <assert.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/json_text.h"

#define DEFECT __attribute__((noinline, no_sanitize("address", "undefined"))) static void

/* NOLINTBEGIN */
void __real_hang_watch_progress(void);
void __wrap_hang_watch_progress(void);

static volatile int one = 1;
static volatile int *volatile null_pointer;
static void (*volatile null_function)(void);

DEFECT write_null(void)
{
	*null_pointer = 1; /* null */
}

DEFECT call_null(void)
{
	null_function(); /* call */
	one = 1;
}

DEFECT overflow_stack(void)
{
	if (one)
		overflow_stack(); /* overflow */
	one = 1;
}

DEFECT damage_stack(void)
{
	volatile char *frame = __builtin_frame_address(0);

	for (int i = 0; i < 64; i++)
		frame[i] = 'A';
	*null_pointer = 2; /* damage */
}

DEFECT fail_assertion(void)
{
	assert(one == 2 && "quoted"); /* assert */
}

DEFECT block_forever(void)
{
	while (one)
		(void)pause(); /* hang */
}

DEFECT abort_in_child(void)
{
	const pid_t child = fork();
	int status = 0;

	if (child == 0)
		abort();
	(void)waitpid(child, &status, 0);
	(void)dprintf(STDERR_FILENO, "the child died of signal %d\n", WTERMSIG(status));
}

void __wrap_hang_watch_progress(void)
{
	static const struct {
		const char *name;
		void (*run)(void);
	} defects[] = {{"null", write_null},         {"call", call_null},
	               {"overflow", overflow_stack}, {"damage", damage_stack},
	               {"assert", fail_assertion},   {"hang", block_forever},
	               {"child", abort_in_child}};
	char path[PATH_MAX];
	char name[16] = "";

	__real_hang_watch_progress();
	(void)snprintf(path, sizeof path, "%s/%s", getenv("LAB_HOLD_POINTS"),
	               gettid() == getpid() ? "main" : "http");
	if (readlink(path, name, sizeof name - 1) < 0 || unlink(path) != 0)
		return;
	for (size_t i = 0; i < sizeof defects / sizeof defects[0]; i++) {
		if (strcmp(name, defects[i].name) == 0)
			defects[i].run();
	}
}

/* Defects that input triggers, for test_quarantine.py. */
void *__real_json_stringn_nocheck(const char *text, size_t len);
void *__wrap_json_stringn_nocheck(const char *text, size_t len);
void *__real_catalog_resolve(void *gateway, void *request, int *code, const char **reason);
void *__wrap_catalog_resolve(void *gateway, void *request, int *code, const char **reason);

static void *crash_in_thread(void *arg)
{
	write_null();
	return arg;
}

/* A watchdog's signal can reach the thread that hangs. */
static void hang_until_aborted(void)
{
	const pid_t thread = gettid();

	if (fork() == 0)
		_exit(tgkill(getppid(), thread, SIGABRT));
	block_forever();
}

static bool is_word(const char *text, size_t len, const char *word)
{
	return len == strlen(word) && memcmp(text, word, len) == 0;
}

void *__wrap_json_stringn_nocheck(const char *text, size_t len)
{
	pthread_t thread;

	if (is_word(text, len, "POISON"))
		write_null();
	if (is_word(text, len, "OTHER-THREAD") &&
	    pthread_create(&thread, NULL, crash_in_thread, NULL) == 0)
		block_forever();
	if (is_word(text, len, "WATCHDOG"))
		hang_until_aborted();
	return __real_json_stringn_nocheck(text, len);
}

/* Only a node that receives a forwarded call, or takes one over, calls this. */
void *__wrap_catalog_resolve(void *gateway, void *request, int *code, const char **reason)
{
	if (json_get_int(request, "id") == 666)
		write_null();
	return __real_catalog_resolve(gateway, request, code, reason);
}
/* NOLINTEND */
