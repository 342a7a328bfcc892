/* Tests for subprocesses: input and environment, resource limits, and cleanup. */
#include "lib/os/subprocess.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "lib/os/subprocess_watchdog.h"
#include "testing.h"

struct run {
	uv_loop_t loop;
	struct subprocess *child;
	bool ended;
	enum subprocess_exit_reason reason;
	int code;
	char output[4096];
	size_t len; /* total output length, before truncation */
	char lines[4096];
	bool abort_on_output; /* abort the process at its first stdout line */
};

static void on_line(void *arg, const char *line, size_t len)
{
	struct run *r = arg;

	assert_int_equal(line[len], '\0');
	(void)snprintf(r->lines + strlen(r->lines), sizeof r->lines - strlen(r->lines), "[%.*s]",
	               (int)len, line);
	if (len == 1 && line[0] == '?')
		subprocess_write(r->child, "answer\n", 7);
}

static void on_stdout_line(void *arg, const char *line, size_t len)
{
	struct run *r = arg;

	on_line(arg, line, len);
	if (r->abort_on_output)
		subprocess_kill(r->child);
}

static void on_process_exit(void *arg, const struct subprocess_result *end)
{
	struct run *r = arg;

	assert_false(r->ended);
	r->ended = true;
	r->reason = end->reason;
	r->code = end->code;
	r->len = end->len;
	if (end->len > 0)
		memcpy(r->output, end->output,
		       end->len < sizeof r->output ? end->len : sizeof r->output - 1);
}

static enum status start_script(struct run *r, const char *script,
                                const struct subprocess_config *limits, const char *input)
{
	char shell[] = "sh";
	char flag[] = "-c";
	char path[] = "PATH=/usr/bin:/bin";
	char only[] = "ONLY=this";
	char *const argv[] = {shell, flag, strdup(script), NULL};
	char *const env[] = {path, only, NULL};
	struct subprocess_config config = *limits;
	const struct subprocess_ops ops = {.arg = r,
	                                   .on_stderr = on_line,
	                                   .on_stdout = on_stdout_line,
	                                   .on_exit = on_process_exit};
	enum status st;

	memset(r, 0, sizeof *r);
	assert_int_equal(uv_loop_init(&r->loop), 0);
	config.argv = argv;
	config.env = env;
	if (config.output_max == 0)
		config.output_max = 1 << 20;
	st = subprocess_start(&r->loop, &config, &ops,
	                      (struct bytes_view){(const uint8_t *)input, strlen(input)}, &r->child,
	                      (char[SUBPROCESS_ERRMSG_MAX]){0});
	free(argv[2]);
	return st;
}

static void finish_loop(struct run *r)
{
	(void)uv_run(&r->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&r->loop), 0);
}

static void run_script(struct run *r, const char *script, const struct subprocess_config *limits,
                       const char *input)
{
	assert_int_equal(start_script(r, script, limits, input), ST_OK);
	finish_loop(r);
	assert_true(r->ended);
}

TEST(undeliverable_input_ends_the_child)
{
	const struct subprocess_config config = {.interactive = true};
	char *input = calloc(1, SUBPROCESS_INPUT_MAX + 1);
	struct run r;

	run_script(&r, "exec <&-; echo '?' >&2; sleep 600", &config, "");
	assert_int_equal(r.reason, SUBPROCESS_INPUT_LOST);
	assert_int_equal(start_script(&r, "sleep 600", &config, ""), ST_OK);
	subprocess_write(r.child, input, SUBPROCESS_INPUT_MAX + 1);
	finish_loop(&r);
	assert_int_equal(r.reason, SUBPROCESS_INPUT_LOST);
	free(input);
}

TEST(stdio_and_exit_code_are_passed_through)
{
	struct run r;

	run_script(&r, "tr a-z A-Z; echo one >&2; printf two >&2; exit 3",
	           &(struct subprocess_config){0}, "hello");
	assert_string_equal(r.output, "HELLO");
	assert_string_equal(r.lines, "[one][two]");
	assert_int_equal(r.reason, SUBPROCESS_EXITED);
	assert_int_equal(r.code, 3);
}

TEST(empty_line_is_delivered)
{
	struct run r;

	run_script(&r, "echo >&2; echo one >&2", &(struct subprocess_config){0}, "");
	assert_string_equal(r.lines, "[][one]");
}

TEST(environment_and_descriptors_are_not_inherited)
{
	struct run r;

	assert_int_equal(setenv("SECRET", "cookie", 1), 0);
	run_script(&r,
	           "env | grep -v -e ^PWD -e ^_ -e ^SHLVL | sort; ls /proc/self/fd | wc -l; pwd",
	           &(struct subprocess_config){.dir = "/usr"}, "");
	/* The four descriptors are stdin, stdout, stderr and the directory that ls reads. */
	assert_string_equal(r.output, "ONLY=this\nPATH=/usr/bin:/bin\n4\n/usr\n");
}

TEST(large_input_and_output_are_transferred)
{
	const size_t len = 3 << 20;
	char *input = malloc(len + 1);
	struct run r;

	assert_non_null(input);
	memset(input, 'x', len);
	input[len] = '\0';
	run_script(&r, "cat", &(struct subprocess_config){.output_max = 4 << 20}, input);
	assert_int_equal(r.len, len);
	run_script(&r, "cat", &(struct subprocess_config){.output_max = 1 << 20}, input);
	assert_int_equal(r.reason, SUBPROCESS_OUTPUT_LIMIT);
	run_script(&r, "exit 0", &(struct subprocess_config){0}, input);
	assert_int_equal(r.reason, SUBPROCESS_EXITED);
	free(input);
}

/* Wait until the process with the given decimal PID has exited, whether or not its new parent has
 * reaped it. */
static void await_exit(const char *pid)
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
		(void)usleep(1000);
	}
}

TEST(timeout_kills_the_process_and_its_descendants)
{
	struct run r;

	run_script(&r, "sleep 100 & echo $!; sleep 100",
	           &(struct subprocess_config){.timeout_ms = 200}, "");
	assert_int_equal(r.reason, SUBPROCESS_TIMED_OUT);
	await_exit(r.output);
	/* Descendants are also killed when the process exits before the timeout. */
	run_script(&r, "sleep 100 & echo $!", &(struct subprocess_config){0}, "");
	assert_int_equal(r.reason, SUBPROCESS_EXITED);
	await_exit(r.output);
}

TEST(aborted_process_triggers_no_callbacks)
{
	struct run r;

	assert_int_equal(start_script(&r, "while :; do echo x; echo y >&2; done",
	                              &(struct subprocess_config){0}, ""),
	                 ST_OK);
	subprocess_kill(r.child);
	finish_loop(&r);
	assert_false(r.ended);
	assert_string_equal(r.lines, "");
}

TEST(stdin_is_writable_while_the_process_runs)
{
	struct run r;

	run_script(&r, "read -r a; echo '?' >&2; read -r b; echo \"$a $b\"",
	           &(struct subprocess_config){.interactive = true}, "first\n");
	assert_string_equal(r.output, "first answer\n");
}

TEST(stdout_can_be_delivered_line_by_line)
{
	const struct subprocess_config config = {.line_mode = true, .output_max = 5};
	struct run r;

	run_script(&r, "printf '12345\\n\\nab'; printf 'c\\nlast'", &config, "");
	assert_string_equal(r.lines, "[12345][][abc][last]");
	run_script(&r, "echo 123456; sleep 100", &config, "");
	assert_int_equal(r.reason, SUBPROCESS_OUTPUT_LIMIT);
	assert_string_equal(r.lines, "");
}

TEST(abort_from_output_callback_stops_further_callbacks)
{
	struct run r;

	assert_int_equal(start_script(&r, "echo 1; echo 2; sleep 100",
	                              &(struct subprocess_config){.line_mode = true}, ""),
	                 ST_OK);
	r.abort_on_output = true;
	finish_loop(&r);
	assert_string_equal(r.lines, "[1]");
	assert_false(r.ended);
}

/* Start a shell script and stop it gracefully. Stores in ret what the script wrote to $file, or ""
 * if it wrote nothing. */
static void run_and_stop_gracefully(const char *script, char ret[16])
{
	char path[] = "/tmp/erlmcp-child-XXXXXX";
	const int fd = mkstemp(path);
	char text[256];
	struct run r;

	assert_true(fd >= 0);
	(void)snprintf(text, sizeof text, "file=%s; %s", path, script);
	assert_int_equal(
	    start_script(&r, text,
	                 &(struct subprocess_config){.interactive = true, .line_mode = true}, ""),
	    ST_OK);
	subprocess_stop(r.child);
	finish_loop(&r);
	memset(ret, 0, 16);
	assert_true(read(fd, ret, 15) >= 0);
	(void)close(fd);
	(void)unlink(path);
}

TEST(graceful_stop_lets_the_process_clean_up)
{
	char wrote[16];

	run_and_stop_gracefully("cat; echo input >$file", wrote);
	assert_string_equal(wrote, "input\n");
	run_and_stop_gracefully("trap 'echo asked >$file; exit' TERM; sleep 100 & wait", wrote);
	assert_string_equal(wrote, "asked\n");
	run_and_stop_gracefully("trap '' TERM; sleep 100; echo never >$file", wrote);
	assert_string_equal(wrote, "");
}

/* In a forked process, start a guarded subprocess, write the PID of its background child to pid_fd,
 * and then raise signo. Does not return. */
static void spawn_guarded_and_raise(int pid_fd, int signo)
{
	struct subprocess_config config = {.line_mode = true, .kill_on_stall = signo == SIGSTOP};
	struct run r;

	if (subprocess_watchdog_open(&config.watchdog) == ST_OK &&
	    start_script(&r, "trap '' TERM HUP PIPE; sleep 100 & echo $!; wait; sleep 100", &config,
	                 "") == ST_OK) {
		while (r.lines[0] == '\0' && !r.ended)
			(void)uv_run(&r.loop, UV_RUN_ONCE);
		if (r.lines[0] == '\0')
			_exit(1);
		(void)!write(pid_fd, r.lines + 1, strlen(r.lines) - 2);
	}
	(void)kill(getpid(), signo);
	_exit(0);
}

static void assert_guard_cleans_up(int signal)
{
	char pid[32] = "";
	int pipe_fds[2];
	pid_t child;

	assert_int_equal(pipe2(pipe_fds, O_CLOEXEC), 0);
	child = fork();
	if (child == 0)
		spawn_guarded_and_raise(pipe_fds[1], signal);
	(void)close(pipe_fds[1]);
	assert_int_equal(waitpid(child, NULL, WUNTRACED), child);
	assert_true(read(pipe_fds[0], pid, sizeof pid - 1) > 0);
	await_exit(pid);
	if (signal == SIGSTOP) {
		assert_int_equal(kill(child, SIGKILL), 0);
		assert_int_equal(waitpid(child, NULL, 0), child);
	}
	(void)close(pipe_fds[0]);
}

TEST(guard_kills_children_of_a_killed_parent)
{
	assert_guard_cleans_up(SIGKILL);
}

TEST(guard_kills_dependent_children_of_a_stalled_parent)
{
	assert_guard_cleans_up(SIGSTOP);
}

TEST(memory_limit_is_enforced)
{
	struct run r;

	run_script(&r, "x=$(head -c 200000000 /dev/zero | tr '\\0' x); echo ${#x}",
	           &(struct subprocess_config){.memory_max = 64 << 20}, "");
	assert_int_not_equal(r.code, 0);
	assert_string_equal(r.output, "");
}

TEST(missing_executable_fails_immediately)
{
	char name[] = "there-is-no-such-program";
	char *const argv[] = {name, NULL};
	char *const env[] = {NULL};
	const struct subprocess_config config = {.argv = argv, .env = env, .output_max = 1};
	const struct subprocess_ops ops = {.on_exit = on_process_exit};
	struct subprocess *child;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(subprocess_start(&loop, &config, &ops,
	                                  (struct bytes_view){(const uint8_t *)"", 0}, &child,
	                                  (char[SUBPROCESS_ERRMSG_MAX]){0}),
	                 ST_NOT_FOUND);
	assert_int_equal(uv_loop_close(&loop), 0);
}

/* Session, controlling terminal and nice value are fields 6, 7 and 19 of proc_pid_stat(5). */
static bool child_is_scheduled_below_us(bool same_session)
{
	const int nice = getpriority(PRIO_PROCESS, 0) + SUBPROCESS_NICE;
	struct run r;
	char *field;

	run_script(&r, "read -r go; cut -d' ' -f6,7,19 /proc/$$/stat",
	           &(struct subprocess_config){0}, "go\n");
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

BEFORE_ALL_TESTS()
{
	(void)signal(SIGPIPE, SIG_IGN);
}
