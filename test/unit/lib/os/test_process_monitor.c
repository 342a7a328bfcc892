/* Tests that the monitor skips quiet children, but not one that has run. */
#include "lib/os/process_monitor.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "testing.h"

enum { CHILDREN = 40, TAKEN_BYTES = 1 << 20, REPORTS_MAX = 400 };

struct fixture {
	uv_loop_t loop;
	struct process_monitor *monitor;
	uint64_t sequence;        /* of the latest report */
	uint64_t memory;          /* of all children in that report */
	pid_t children[CHILDREN]; /* they exit when `commands` is closed */
	int commands[2];          /* a child that reads a byte takes memory */
	int answers[2];           /* it then writes its PID */
};

[[noreturn]] static void serve_commands(const struct fixture *f)
{
	static volatile char memory[TAKEN_BYTES];
	const pid_t self = getpid();
	char byte;

	(void)close(f->commands[1]);
	while (read(f->commands[0], &byte, 1) == 1) {
		for (size_t i = 0; i < sizeof memory; i += 4096)
			memory[i] = byte;
		if (write(f->answers[1], &self, sizeof self) != sizeof self)
			break;
	}
	_exit(0);
}

static void on_report(void *arg, const struct process_report *report)
{
	struct fixture *f = arg;

	f->sequence = report->sequence;
	f->memory = 0;
	for (size_t i = 0; i < CHILDREN; i++)
		f->memory += process_report_find(report, f->children[i]).memory;
}

static void await_new_report(struct fixture *f)
{
	const uint64_t wanted = process_monitor_next_sequence(f->monitor);

	while (f->sequence < wanted)
		(void)uv_run(&f->loop, UV_RUN_ONCE);
}

static void start(struct fixture *f)
{
	struct process_resources quotas;
	struct host_limits limits;

	assert_int_equal(pipe(f->commands), 0);
	assert_int_equal(pipe(f->answers), 0);
	for (size_t i = 0; i < CHILDREN; i++) {
		f->children[i] = fork();
		assert_true(f->children[i] >= 0);
		if (f->children[i] == 0)
			serve_commands(f);
	}
	for (size_t i = 0; i < RESOURCE_COUNT; i++)
		quotas.of[i] = 1 << 20;
	host_limits_read("", &limits);
	assert_int_equal(uv_loop_init(&f->loop), 0);
	assert_int_equal(
	    process_monitor_open(&f->loop, &limits, &quotas, on_report, f, &f->monitor), ST_OK);
	process_monitor_set_rate(f->monitor, PROCESS_MONITOR_FAST);
}

static void stop(struct fixture *f)
{
	process_monitor_close(f->monitor);
	(void)uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&f->loop), 0);
	(void)close(f->commands[1]);
	for (size_t i = 0; i < CHILDREN; i++)
		assert_int_equal(waitpid(f->children[i], NULL, 0), f->children[i]);
}

/* Return the number after key in a file in /proc, or -1 if there is none. */
static long long proc_number(const char *path, const char *key)
{
	FILE *file = fopen(path, "r");
	long long number = -1;
	char line[256];

	while (file != NULL && fgets(line, sizeof line, file) != NULL) {
		if (strncmp(line, key, strlen(key)) == 0)
			number = strtoll(line + strlen(key), NULL, 10);
	}
	if (file != NULL)
		(void)fclose(file);
	return number;
}

/* Return whether a pass makes fewer reads than there are children, as soon as all of them sleep. */
static bool skips_children(struct fixture *f)
{
	for (int i = 0; i < REPORTS_MAX; i++) {
		const long long before = proc_number("/proc/self/io", "syscr:");

		await_new_report(f);
		if (proc_number("/proc/self/io", "syscr:") - before < CHILDREN)
			return true;
	}
	return false;
}

static int64_t cpu_ns_of_children(const struct fixture *f)
{
	int64_t total = 0;

	for (size_t i = 0; i < CHILDREN; i++) {
		struct timespec used;
		clockid_t clock;

		assert_int_equal(clock_getcpuclockid(f->children[i], &clock), 0);
		assert_int_equal(clock_gettime(clock, &used), 0);
		total += (int64_t)used.tv_sec * 1000000000 + used.tv_nsec;
	}
	return total;
}

/* Reports then come every second, and a quiet child would be read only in every tenth. */
TEST(running_child_is_read_in_the_next_routine_pass)
{
	enum { RUNNING_NS = 2000000, YOUTH_S = 10 };
	struct fixture f = {.sequence = 0};
	uint64_t memory;
	int64_t cpu_ns;
	pid_t child;

	start(&f);
	await_new_report(&f);
	process_monitor_set_rate(f.monitor, PROCESS_MONITOR_NORMAL);
	(void)sleep(YOUTH_S); /* until then, no child counts as quiet */
	await_new_report(&f);
	memory = f.memory;
	cpu_ns = cpu_ns_of_children(&f);
	while (cpu_ns_of_children(&f) - cpu_ns < (int64_t)CHILDREN * RUNNING_NS) {
		assert_int_equal(write(f.commands[1], "x", 1), 1);
		assert_int_equal(read(f.answers[0], &child, sizeof child), sizeof child);
	}
	await_new_report(&f);
	assert_true(f.memory > memory);
	stop(&f);
}

TEST(sleeping_child_is_skipped_until_it_runs)
{
	struct fixture f = {.sequence = 0};
	uint64_t memory;
	int64_t cpu_ns;
	pid_t child;

	if (proc_number("/proc/self/io", "syscr:") < 0)
		skip();
	start(&f);
	assert_true(skips_children(&f));
	memory = f.memory;
	assert_true(memory > 0);
	cpu_ns = cpu_ns_of_children(&f);
	assert_int_equal(write(f.commands[1], "x", 1), 1);
	assert_int_equal(read(f.answers[0], &child, sizeof child), sizeof child);
	while (cpu_ns_of_children(&f) == cpu_ns) /* the clock advances when the child yields */
		(void)usleep(1000);
	await_new_report(&f);
	assert_true(f.memory > memory);
	stop(&f);
}
