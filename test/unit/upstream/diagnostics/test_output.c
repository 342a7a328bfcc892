/* Tests for crash summaries, the output log and the window of recent calls. */
#include <stdio.h>
#include <string.h>

#include "testing.h"
#include "upstream/diagnostics/call_window.h"
#include "upstream/diagnostics/crash_summary.h"
#include "upstream/diagnostics/output_log.h"

static void assert_summary(const char *stderr_text, const char *expected)
{
	const char *lines[32];
	char summary[256];
	char text[1024];
	char *rest = text;
	size_t n = 0;

	(void)snprintf(text, sizeof text, "%s", stderr_text);
	while (rest != NULL)
		lines[n++] = strsep(&rest, "\n");
	(void)crash_summarize(lines, n, summary, sizeof summary);
	assert_string_equal(summary, expected);
}

TEST(summary_quotes_the_cause_of_a_crash)
{
	assert_summary("node:internal/modules/cjs/loader:1210\n  throw err;\n  ^\n"
	               "Error: Cannot find module 'left-pad'\nRequire stack:\n- /bad.js\n"
	               "    at Module._load (loader:1038:27) {\n  code: 'MODULE_NOT_FOUND',\n}\n"
	               "Node.js v20.20.2",
	               "Error: Cannot find module 'left-pad'");
	assert_summary("Traceback (most recent call last):\n  File \"a.py\"\napp.Broken: no\nbye",
	               "app.Broken: no");
	assert_summary("  | ExceptionGroup: unhandled errors\n  +-+--- 1 ---\n"
	               "    | KeyError: 'A'\n    +------",
	               "KeyError: 'A'");
	assert_summary("panic: nil map\ngoroutine 1 [running]:\nmain.fail()\n /a/main.go:8 +0x1d\n"
	               "exit status 2",
	               "panic: nil map");
	assert_summary("thread 'main' panicked at src/main.rs:2:5:\nno config\nnote: run with",
	               "thread 'main' panicked at src/main.rs:2:5: no config");
	assert_summary("Exception in thread \"main\" java.lang.RuntimeException: a\n at A.main\n"
	               "Caused by: java.io.IOException: b\n at A.f\n ... 1 more",
	               "Caused by: java.io.IOException: b");
	assert_summary("npm error code E404\nnpm error 404 Not Found\nnpm error A complete log",
	               "npm error 404 Not Found");
	assert_summary("starting\nrun.sh: 2: psql: not found\ngiving up",
	               "run.sh: 2: psql: not found; giving up");
	assert_summary("starting\nwhy", "why");
}

static bool log_contains(struct output_log *log, pid_t pid, const char *text)
{
	json_t *filter = json_pack("{s:s, s:i}", "upstream", "a", "pid", pid);
	struct buf b;
	bool found;

	buf_init(&b, SIZE_MAX);
	output_log_find(log, filter, "node", &b);
	found = b.len > 0 && strstr(buf_text(&b), text) != NULL;
	buf_close(&b);
	json_decref(filter);
	return found;
}

static void add_crash(struct output_log *log, pid_t pid, const char *user)
{
	struct process_log *p = output_log_add_process(log, "a", pid);

	process_log_set_client(p, user, "");
	process_log_add(p, OUTPUT_STDERR, 1, "the cause");
	process_log_add(p, OUTPUT_EXIT, 1, "exited");
}

TEST(floods_and_crash_loops_do_not_displace_another_crash)
{
	enum { LINES = 70, PROCESSES = 100 };
	struct output_log *log = output_log_new();
	char line[2000] = "";
	const char *tail[LINES];
	struct process_log *noisy[PROCESSES];
	size_t kept = 0;

	memset(line, 'x', sizeof line - 1);
	add_crash(log, 1, "alice");
	for (int i = 0; i < PROCESSES; i++) {
		noisy[i] = output_log_add_process(log, "a", 1000 + i);
		for (int k = 0; k < LINES; k++)
			process_log_add(noisy[i], OUTPUT_STDERR, 2, line);
		add_crash(log, 2 + i, "bob");
	}
	for (int i = 0; i < PROCESSES; i++)
		kept += process_log_tail(noisy[i], 0, tail, LINES) * sizeof line;
	assert_in_range(kept, OUTPUT_LOG_NODE_BYTES / 2, OUTPUT_LOG_NODE_BYTES);
	assert_true(log_contains(log, 1, "the cause"));
	assert_false(log_contains(log, 2, "the cause"));
	assert_true(log_contains(log, 1 + PROCESSES, "the cause"));
	assert_true(log_contains(log, 1000, "\"gap\""));
	output_log_free(log);
}

TEST(window_counts_the_last_five_minutes)
{
	struct call_window w = {0};

	call_window_add(&w, 1000);
	call_window_add(&w, 1000 + CALL_WINDOW_BUCKET_MS);
	assert_int_equal(call_window_total(&w, CALL_WINDOW_MS - 1), 2);
	assert_int_equal(call_window_total(&w, CALL_WINDOW_MS), 1);
	call_window_add(&w, 1000 + CALL_WINDOW_MS);
	assert_int_equal(call_window_total(&w, 1000 + CALL_WINDOW_MS), 2);
	assert_int_equal(call_window_total(&w, 2 * (int64_t)CALL_WINDOW_MS), 0);
}
