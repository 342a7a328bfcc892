/* Tests for subprocesses: input and environment, resource limits, and cleanup. */
#include "os/subprocess.h"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "os/subprocess_watchdog.h"
#include "testing.h"

struct run {
	uv_loop_t loop;
	struct child *child;
	bool ended;
	enum child_why why;
	int code;
	char output[4096];
	size_t len; /* total output length, before truncation */
	char lines[4096];
	bool drops; /* abort the process at its first stdout line */
};

static void on_line(void *arg, const char *line, size_t len)
{
	struct run *r = arg;

	assert_int_equal(line[len], '\0');
	(void)snprintf(r->lines + strlen(r->lines), sizeof r->lines - strlen(r->lines), "[%.*s]",
	               (int)len, line);
	if (len == 1 && line[0] == '?')
		child_say(r->child, "answer\n", 7);
}

static void on_said(void *arg, const char *line, size_t len)
{
	struct run *r = arg;

	on_line(arg, line, len);
	if (r->drops)
		child_drop(r->child);
}

static void on_ended(void *arg, const struct child_end *end)
{
	struct run *r = arg;

	assert_false(r->ended);
	r->ended = true;
	r->why = end->why;
	r->code = end->code;
	r->len = end->len;
	if (end->len > 0)
		memcpy(r->output, end->output,
		       end->len < sizeof r->output ? end->len : sizeof r->output - 1);
}

static enum status start(struct run *r, const char *script, const struct child_config *limits,
                         const char *input)
{
	char shell[] = "sh";
	char flag[] = "-c";
	char path[] = "PATH=/usr/bin:/bin";
	char only[] = "ONLY=this";
	char *const argv[] = {shell, flag, strdup(script), NULL};
	char *const env[] = {path, only, NULL};
	struct child_config config = *limits;
	const struct child_ops ops = {
	    .arg = r, .line = on_line, .said = on_said, .ended = on_ended};
	enum status st;

	memset(r, 0, sizeof *r);
	assert_int_equal(uv_loop_init(&r->loop), 0);
	config.argv = argv;
	config.env = env;
	if (config.output_max == 0)
		config.output_max = 1 << 20;
	st = child_start(&r->loop, &config, &ops,
	                 (struct bytes_view){(const uint8_t *)input, strlen(input)}, &r->child,
	                 (char[CHILD_WHY_MAX]){0});
	free(argv[2]);
	return st;
}

static void finish(struct run *r)
{
	(void)uv_run(&r->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&r->loop), 0);
}

static void run(struct run *r, const char *script, const struct child_config *limits,
                const char *input)
{
	assert_int_equal(start(r, script, limits, input), ST_OK);
	finish(r);
	assert_true(r->ended);
}

TEST(a_text_goes_in_and_a_text_comes_out)
{
	struct run r;

	run(&r, "tr a-z A-Z; echo one >&2; printf two >&2; exit 3", &(struct child_config){0},
	    "hello");
	assert_string_equal(r.output, "HELLO");
	assert_string_equal(r.lines, "[one][two]");
	assert_int_equal(r.why, CHILD_EXITED);
	assert_int_equal(r.code, 3);
}

TEST(an_empty_line_is_a_text_too)
{
	struct run r;

	run(&r, "echo >&2; echo one >&2", &(struct child_config){0}, "");
	assert_string_equal(r.lines, "[][one]");
}

TEST(it_gets_nothing_of_ours_but_what_it_is_given)
{
	struct run r;

	assert_int_equal(setenv("SECRET", "cookie", 1), 0);
	run(&r, "env | grep -v -e ^PWD -e ^_ -e ^SHLVL | sort; ls /proc/self/fd | wc -l; pwd",
	    &(struct child_config){.dir = "/usr"}, "");
	/* The four descriptors are stdin, stdout, stderr and the directory that ls reads. */
	assert_string_equal(r.output, "ONLY=this\nPATH=/usr/bin:/bin\n4\n/usr\n");
}

TEST(large_texts_pass_both_ways)
{
	const size_t len = 3 << 20;
	char *input = malloc(len + 1);
	struct run r;

	assert_non_null(input);
	memset(input, 'x', len);
	input[len] = '\0';
	run(&r, "cat", &(struct child_config){.output_max = 4 << 20}, input);
	assert_int_equal(r.len, len);
	run(&r, "cat", &(struct child_config){.output_max = 1 << 20}, input);
	assert_int_equal(r.why, CHILD_TALKATIVE);
	run(&r, "exit 0", &(struct child_config){0}, input);
	assert_int_equal(r.why, CHILD_EXITED);
	free(input);
}

/* Wait until the process with the given decimal PID has exited, whether or not its new parent has
 * reaped it. */
static void await_end(const char *pid)
{
	char path[64];
	char state = 'R';

	(void)snprintf(path, sizeof path, "/proc/%ld/stat", strtol(pid, NULL, 10));
	while (state != 'Z') {
		FILE *f = fopen(path, "r");

		if (f == NULL)
			return;
		(void)!fscanf(f, "%*d %*s %c", &state);
		(void)fclose(f);
		(void)sched_yield();
	}
}

TEST(who_takes_too_long_goes_with_all_that_he_started)
{
	struct run r;

	run(&r, "sleep 100 & echo $!; sleep 100", &(struct child_config){.time_ms = 200}, "");
	assert_int_equal(r.why, CHILD_LATE);
	await_end(r.output);
	/* Descendants are also killed when the process exits before the timeout. */
	run(&r, "sleep 100 & echo $!", &(struct child_config){0}, "");
	assert_int_equal(r.why, CHILD_EXITED);
	await_end(r.output);
}

TEST(who_is_dropped_says_nothing_any_more)
{
	struct run r;

	assert_int_equal(
	    start(&r, "while :; do echo x; echo y >&2; done", &(struct child_config){0}, ""),
	    ST_OK);
	child_drop(r.child);
	finish(&r);
	assert_false(r.ended);
	assert_string_equal(r.lines, "");
}

TEST(it_can_be_answered_while_it_runs)
{
	struct run r;

	run(&r, "read -r a; echo '?' >&2; read -r b; echo \"$a $b\"",
	    &(struct child_config){.talks = true}, "first\n");
	assert_string_equal(r.output, "first answer\n");
}

TEST(what_it_says_can_come_line_by_line)
{
	const struct child_config config = {.lines = true, .output_max = 5};
	struct run r;

	run(&r, "printf '12345\\n\\nab'; printf 'c\\nlast'", &config, "");
	assert_string_equal(r.lines, "[12345][][abc][last]");
	run(&r, "echo 123456; sleep 100", &config, "");
	assert_int_equal(r.why, CHILD_TALKATIVE);
	assert_string_equal(r.lines, "");
}

TEST(who_is_dropped_by_his_own_words_says_nothing_more)
{
	struct run r;

	assert_int_equal(
	    start(&r, "echo 1; echo 2; sleep 100", &(struct child_config){.lines = true}, ""),
	    ST_OK);
	r.drops = true;
	finish(&r);
	assert_string_equal(r.lines, "[1]");
	assert_false(r.ended);
}

/* Start a shell script and stop it gracefully. Stores in ret what the script wrote to $file, or ""
 * if it wrote nothing. */
static void leave(const char *script, char ret[16])
{
	char path[] = "/tmp/erlmcp-child-XXXXXX";
	const int fd = mkstemp(path);
	char text[256];
	struct run r;

	assert_true(fd >= 0);
	(void)snprintf(text, sizeof text, "file=%s; %s", path, script);
	assert_int_equal(start(&r, text, &(struct child_config){.talks = true, .lines = true}, ""),
	                 ST_OK);
	child_leave(r.child);
	finish(&r);
	memset(ret, 0, 16);
	assert_true(read(fd, ret, 15) >= 0);
	(void)close(fd);
	(void)unlink(path);
}

TEST(who_leaves_may_tidy_up)
{
	char wrote[16];

	leave("cat; echo input >$file", wrote);
	assert_string_equal(wrote, "input\n");
	leave("trap 'echo asked >$file; exit' TERM; sleep 100 & wait", wrote);
	assert_string_equal(wrote, "asked\n");
	leave("trap '' TERM; sleep 100; echo never >$file", wrote);
	assert_string_equal(wrote, "");
}

/* In a forked process, start a guarded subprocess, write the PID of its background child to pid_fd,
 * and then raise signo. Does not return. */
static void be_ended(int tell, int by)
{
	struct child_config config = {.lines = true, .only_with_us = by == SIGSTOP};
	struct run r;

	if (child_guard_open(&config.guard) == ST_OK &&
	    start(&r, "trap '' TERM HUP PIPE; sleep 100 & echo $!; wait; sleep 100", &config, "") ==
	        ST_OK) {
		while (r.lines[0] == '\0')
			(void)uv_run(&r.loop, UV_RUN_ONCE);
		(void)!write(tell, r.lines + 1, strlen(r.lines) - 2);
	}
	(void)kill(getpid(), by);
	_exit(0);
}

static void end_by(int signal)
{
	char pid[32] = "";
	int ends[2];
	pid_t child;

	assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
	child = fork();
	if (child == 0)
		be_ended(ends[1], signal);
	assert_int_equal(waitpid(child, NULL, WUNTRACED), child);
	assert_true(read(ends[0], pid, sizeof pid - 1) > 0);
	await_end(pid);
	if (signal == SIGSTOP) {
		assert_int_equal(kill(child, SIGKILL), 0);
		assert_int_equal(waitpid(child, NULL, 0), child);
	}
	(void)close(ends[0]);
	(void)close(ends[1]);
}

TEST(a_guard_ends_what_a_killed_process_started)
{
	end_by(SIGKILL);
}

TEST(a_guard_ends_what_must_not_go_on_without_a_process_that_stands_still)
{
	end_by(SIGSTOP);
}

TEST(it_cannot_take_more_memory_than_it_may)
{
	struct run r;

	run(&r, "x=$(head -c 200000000 /dev/zero | tr '\\0' x); echo ${#x}",
	    &(struct child_config){.memory = 64 << 20}, "");
	assert_true(r.code != 0 || strcmp(r.output, "200000000\n") != 0);
}

TEST(a_program_that_is_not_there_is_named_at_once)
{
	char name[] = "there-is-no-such-program";
	char *const argv[] = {name, NULL};
	char *const env[] = {NULL};
	const struct child_config config = {.argv = argv, .env = env, .output_max = 1};
	const struct child_ops ops = {.ended = on_ended};
	struct child *child;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(child_start(&loop, &config, &ops,
	                             (struct bytes_view){(const uint8_t *)"", 0}, &child,
	                             (char[CHILD_WHY_MAX]){0}),
	                 ST_NOT_FOUND);
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* Session, controlling terminal and nice value are fields 6, 7 and 19 of proc_pid_stat(5). */
static bool child_is_scheduled_below_us(bool same_session)
{
	const int nice = getpriority(PRIO_PROCESS, 0) + CHILD_NICE;
	struct run r;
	char *field;

	run(&r, "read -r go; cut -d' ' -f6,7,19 /proc/$$/stat", &(struct child_config){0}, "go\n");
	return (strtol(r.output, &field, 10) == getsid(0)) == same_session &&
	       strtol(field, &field, 10) == 0 && strtol(field, NULL, 10) == (nice < 19 ? nice : 19);
}

static bool succeeds_in_subprocess(bool (*check)(void))
{
	const pid_t pid = fork();
	int status;

	if (pid == 0)
		_exit(check() ? 0 : 1);
	return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

static bool check_as_shell_job(void)
{
	return child_is_scheduled_below_us(true);
}

static bool check_as_daemon(void)
{
	return setsid() > 0 && child_is_scheduled_below_us(true);
}

static bool check_on_terminal(void)
{
	const int terminal = posix_openpt(O_RDWR | O_NOCTTY);
	char name[64];

	return terminal >= 0 && unlockpt(terminal) == 0 &&
	       ptsname_r(terminal, name, sizeof name) == 0 && setsid() > 0 &&
	       open(name, O_RDWR | O_CLOEXEC) >= 0 && succeeds_in_subprocess(check_as_shell_job) &&
	       child_is_scheduled_below_us(false);
}

/* In a session of its own, a child's nice value has no effect under autogroup scheduling. */
TEST(a_child_shares_our_session_at_lower_priority_without_a_terminal)
{
	assert_true(succeeds_in_subprocess(check_as_daemon));
	assert_true(succeeds_in_subprocess(check_on_terminal));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_text_goes_in_and_a_text_comes_out),
	    cmocka_unit_test(an_empty_line_is_a_text_too),
	    cmocka_unit_test(it_gets_nothing_of_ours_but_what_it_is_given),
	    cmocka_unit_test(a_child_shares_our_session_at_lower_priority_without_a_terminal),
	    cmocka_unit_test(large_texts_pass_both_ways),
	    cmocka_unit_test(who_takes_too_long_goes_with_all_that_he_started),
	    cmocka_unit_test(who_is_dropped_says_nothing_any_more),
	    cmocka_unit_test(it_can_be_answered_while_it_runs),
	    cmocka_unit_test(what_it_says_can_come_line_by_line),
	    cmocka_unit_test(who_is_dropped_by_his_own_words_says_nothing_more),
	    cmocka_unit_test(who_leaves_may_tidy_up),
	    cmocka_unit_test(a_guard_ends_what_a_killed_process_started),
	    cmocka_unit_test(a_guard_ends_what_must_not_go_on_without_a_process_that_stands_still),
	    cmocka_unit_test(it_cannot_take_more_memory_than_it_may),
	    cmocka_unit_test(a_program_that_is_not_there_is_named_at_once),
	};

	(void)signal(SIGPIPE, SIG_IGN);
	return RUN_TESTS(tests);
}
