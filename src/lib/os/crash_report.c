/* Everything that the signal handlers reach must be async-signal-safe: no allocation, locks or
 * stdio. It may use only the system calls that deploy/systemd/erlmcp.service allows. */
#include "lib/os/crash_report.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "lib/base/input_source.h"
#include "lib/os/atomic_file.h"
#include "lib/os/clock.h"
#include "lib/os/modules.h"
#include "lib/os/public_log.h"
#include "lib/os/stack_trace.h"
#include "lib/os/thread.h"

enum {
	THREADS_MAX = 64,
	THREAD_NAME_MAX = 16,
	TEXT_LINE_MAX = 512,
	/* Peers fail over when the process has exited, so it waits only briefly. */
	CAPTURE_WAIT_MS = 200,
	WRITE_WAIT_MS = 200,
	PARK_MS = 1000, /* then any thread ends the process, in case the reporting one is stuck */
	WRITER_LIFETIME_S = 3,
	WRITER_STACK_BYTES = 64 << 10,
	NULL_PAGE_BYTES = 64 << 10,
	MS_PER_DAY = 86400000,
};

enum sink { SINK_FILE, SINK_LOG, SINK_STDERR, SINKS };

/* Text in a fixed array. What does not fit is dropped. */
struct text {
	char *base;
	size_t cap;
	size_t len;
};

#define TEXT_IN(array) ((struct text){.base = (array), .cap = sizeof(array)})

struct thread_record {
	_Atomic pid_t id;
	atomic_bool captured; /* the thread has filled in the rest */
	char name[THREAD_NAME_MAX];
	struct stack_trace stack;
};

struct report {
	struct thread_record threads[THREADS_MAX]; /* the first one is the subject */
	atomic_size_t n_threads;
	char path[PATH_MAX];
	char time[32];
	int64_t wall_ms;
	const struct suspect *suspect; /* NULL if there is none */
	struct text output[SINKS];
	char storage[SINKS][CRASH_REPORT_BYTES_MAX];
};

struct failed_assertion {
	const char *expression;
	const char *file;
	unsigned line;
};

static struct {
	pid_t pid;    /* 0 until the handlers are installed */
	int tasks_fd; /* /proc/self/task; opened early, because descriptors may run out */
	bool log_is_stderr;
	char dir[PATH_MAX - 32];
	char log_path[PATH_MAX];
	char suspects_path[PATH_MAX];
	char boot_id[sizeof "01234567-0123-0123-0123-0123456789ab"];
	char json_node[TEXT_LINE_MAX];
} setup;

static struct report crash;
static struct report hang;
static char suspect_line[4096]; /* for CRASH_SUSPECTS_PATH, or empty */
static atomic_int fatal_signal; /* the first one, or 0 */
static thread_local struct failed_assertion assertion;

/* --- Formatting ------------------------------------------------------------------------------ */

static void add_text(struct text *text, const char *more)
{
	while (*more != '\0' && text->len + 1 < text->cap)
		text->base[text->len++] = *more++;
	text->base[text->len] = '\0';
}

static void add_digits(struct text *text, uint64_t value, unsigned base, int width)
{
	char digits[24] = "";
	char *at = digits + sizeof digits - 1;

	for (; value > 0 || width > 0; value /= base, width--)
		*--at = "0123456789abcdef"[value % base];
	add_text(text, at);
}

static void add_number(struct text *text, const char *prefix, int64_t value, int width)
{
	add_text(text, prefix);
	add_digits(text, (uint64_t)value, 10, width);
}

static int days_in_month(int year, int month)
{
	static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};

	return days[month] + (month == 1 && year % 4 == 0 && (year % 100 != 0 || year % 400 == 0));
}

/* gmtime_r() takes a lock. */
static void add_timestamp(struct text *text, int64_t wall_ms)
{
	int64_t day = wall_ms / MS_PER_DAY;
	int months = 1970 * 12;

	for (; day >= days_in_month(months / 12, months % 12); months++)
		day -= days_in_month(months / 12, months % 12);
	add_number(text, "", months / 12, 4);
	add_number(text, "-", months % 12 + 1, 2);
	add_number(text, "-", day + 1, 2);
	add_number(text, "T", wall_ms / 3600000 % 24, 2);
	add_number(text, ":", wall_ms / 60000 % 60, 2);
	add_number(text, ":", wall_ms / 1000 % 60, 2);
	add_number(text, ".", wall_ms % 1000, 3);
	add_text(text, "Z");
}

/* The formats are those of config/log.h. */
static void add_log_line(struct text *log, const char *time, const char *line)
{
	const bool json = setup.json_node[0] != '\0';

	add_text(log, json ? "{\"time\":\"" : "");
	add_text(log, time);
	add_text(log, json ? "\",\"level\":\"error\",\"node\":\"" : " [error] ");
	add_text(log, setup.json_node);
	add_text(log, json ? "\",\"text\":\"" : "");
	for (; *line != '\0'; line++) {
		if (json && (*line == '"' || *line == '\\'))
			add_text(log, "\\");
		add_text(log, (const char[]){*line, '\0'});
	}
	add_text(log, json ? "\"}\n" : "\n");
}

static void add_plain_line(struct text *text, const char *line)
{
	add_text(text, line);
	add_text(text, "\n");
}

/* Add the line to the output for each sink, and empty it. */
static void finish_line(struct report *report, struct text *line)
{
	add_plain_line(&report->output[SINK_FILE], line->base);
	add_log_line(&report->output[SINK_LOG], report->time, line->base);
	if (!setup.log_is_stderr)
		add_plain_line(&report->output[SINK_STDERR], line->base);
	line->len = 0;
}

static void format_thread(struct report *report, const struct thread_record *thread,
                          struct text *line)
{
	const bool captured = thread->captured;

	add_number(line, "thread ", thread->id, 1);
	add_text(line, " ");
	add_text(line,
	         captured ? thread->name : "did not respond; it may be blocked in the kernel");
	if (thread == report->threads)
		add_text(line, report == &hang ? " (hangs)" : " (received the signal)");
	finish_line(report, line);
	for (size_t i = 0; captured && i < thread->stack.n_frames; i++) {
		uintptr_t offset;
		const char *module = modules_find(thread->stack.frames[i], &offset);

		add_number(line, "  #", (int64_t)i, 1);
		add_text(line, " ");
		/* On a damaged stack, any other value may be data. */
		add_text(line, module == NULL ? "unknown" : module);
		if (module != NULL) {
			add_text(line, "+0x");
			add_digits(line, offset, 16, 1);
		}
		finish_line(report, line);
	}
}

/* Both values are checked, because they are published, and memory may be damaged. */
static void format_request(struct report *report, struct text *line)
{
	const char *id = report->suspect->request_id;
	const char *method = report->suspect->method;
	uintptr_t offset;

	if (id[0] == '\0' || id[strspn(id, "0123456789abcdef-.")] != '\0')
		return;
	add_text(line, "request ");
	add_text(line, id);
	add_text(line, " method ");
	add_text(line, modules_find((uintptr_t)method, &offset) == NULL ? "unknown" : method);
	finish_line(report, line);
}

static void add_json_member(struct text *text, const char *key, const char *value)
{
	add_text(text, ",\"");
	add_text(text, key);
	add_text(text, "\":\"");
	for (; *value != '\0'; value++) {
		if ((unsigned char)*value < ' ' || *value == '"' || *value == '\\') {
			add_text(text, "\\u");
			add_digits(text, (unsigned char)*value, 16, 4);
		} else {
			add_text(text, (const char[]){*value, '\0'});
		}
	}
	add_text(text, "\"");
}

/* The first newline ends any incomplete line in the file. */
static void format_suspect(const struct suspect *suspect)
{
	struct text line = TEXT_IN(suspect_line);

	if (suspect->user[0] == '\0' && suspect->upstream[0] == '\0' && suspect->address[0] == '\0')
		return;
	add_number(&line, "\n{\"wall_ms\":", crash.wall_ms, 1);
	add_number(&line, ",\"boot_ms\":", clock_ms(CLOCK_BOOTTIME), 1);
	add_json_member(&line, "boot_id", setup.boot_id);
	add_json_member(&line, "user", suspect->user);
	add_json_member(&line, "upstream", suspect->upstream);
	add_json_member(&line, "address", suspect->address);
	add_text(&line, suspect->is_trial ? ",\"trial\":true}\n" : "}\n");
}

/* line has the headline, and is then reused. */
static void format_report(struct report *report, struct text *line)
{
	const int64_t wall_ms = clock_ms(CLOCK_REALTIME);

	for (size_t i = 0; i < SINKS; i++)
		report->output[i] = TEXT_IN(report->storage[i]);
	report->wall_ms = wall_ms;
	add_timestamp(&TEXT_IN(report->time), wall_ms);
	finish_line(report, line);
	add_text(line, "time ");
	add_text(line, report->time);
	add_number(line, " wall_ms ", wall_ms, 1);
	add_number(line, " boot_us ", clock_us(CLOCK_BOOTTIME), 1);
	finish_line(report, line);
	add_text(line, "version " ERLMCP_VERSION " build ID ");
	add_text(line, modules_build_id());
	finish_line(report, line);
	if (report->suspect != NULL)
		format_request(report, line);
	for (size_t i = 0; i < report->n_threads; i++)
		format_thread(report, &report->threads[i], line);
	add_text(line, "end of report; see doc/troubleshooting/diagnosing.md");
	finish_line(report, line);
}

/* Only while the main thread, which writes the log, has stopped. */
static void add_recent_log(struct text *file)
{
	add_plain_line(file, "\nrecent log:");
	for (size_t i = 0; i < PUBLIC_LOG_LINES; i++) {
		if (public_log_line(i)[0] != '\0')
			add_plain_line(file, public_log_line(i));
	}
}

static bool is_from_other_process(const siginfo_t *info)
{
	return info->si_code <= 0 && info->si_pid != setup.pid;
}

static void describe_signal(struct text *line, const siginfo_t *info)
{
	add_text(line, "erlmcp crashed: SIG");
	add_text(line, sigabbrev_np(info->si_signo));
	if (assertion.expression != NULL) {
		add_text(line, ", assertion failed at ");
		add_text(line, assertion.file);
		add_number(line, ":", assertion.line, 1);
		add_text(line, ": ");
		add_text(line, assertion.expression);
	} else if (is_from_other_process(info)) {
		add_text(line, ", sent by another process, such as a watchdog");
	} else if (info->si_signo == SIGSEGV && info->si_code == SEGV_MAPERR &&
	           (uintptr_t)info->si_addr < NULL_PAGE_BYTES) {
		add_text(line, ", null pointer");
	}
}

/* --- Writing --------------------------------------------------------------------------------- */

/* Return the descriptor that a sink uses, or -1 if it opens a file. */
static int standard_stream_of(enum sink sink)
{
	if (sink == SINK_STDERR)
		return STDERR_FILENO;
	return sink == SINK_LOG && setup.log_path[0] == '\0' ? STDOUT_FILENO : -1;
}

static void append_suspect(void)
{
	const int fd = open(setup.suspects_path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);

	if (fd < 0)
		return;
	(void)!file_write_all(fd, suspect_line, strlen(suspect_line));
	(void)close(fd);
}

static void write_to_sink(const struct report *report, enum sink sink)
{
	const int flags = O_WRONLY | O_CREAT | O_CLOEXEC;
	const int stream = standard_stream_of(sink);
	int fd = stream;

	if (report == &crash && sink == SINK_FILE && suspect_line[0] != '\0')
		append_suspect();
	if (stream < 0)
		fd = sink == SINK_FILE ? open(report->path, flags | O_TRUNC, 0640)
		                       : open(setup.log_path, flags | O_APPEND, 0640);
	if (fd < 0)
		return;
	(void)!file_write_all(fd, report->output[sink].base, report->output[sink].len);
	if (stream < 0)
		(void)close(fd);
}

static void unblock_signal(int number)
{
	sigset_t set;

	(void)sigemptyset(&set);
	(void)sigaddset(&set, number);
	(void)pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

/* The process that writes one element of crash.output. It may outlive the node, so it must not keep
 * the node's sockets or the lock of the data directory. */
static int writer_process_main(void *output)
{
	const enum sink sink = (enum sink)((struct text *)output - crash.output);

	closefrom(STDERR_FILENO + 1);
	(void)signal(SIGALRM, SIG_DFL);
	unblock_signal(SIGALRM);
	(void)alarm(WRITER_LIFETIME_S);
	write_to_sink(&crash, sink);
	return 0;
}

/* A thread that is blocked on a disk would keep the process from exiting, so each sink is written
 * by a process of its own. Sharing the memory makes that as fast as starting a thread. */
static void write_crash_report(void)
{
	static alignas(16) char stacks[SINKS][WRITER_STACK_BYTES];
	const int64_t deadline_ms = clock_ms(CLOCK_MONOTONIC) + WRITE_WAIT_MS;
	pid_t writers[SINKS];

	for (size_t i = 0; i < SINKS; i++)
		writers[i] = clone(writer_process_main, stacks[i] + WRITER_STACK_BYTES,
		                   CLONE_VM | SIGCHLD, &crash.output[i]);
	for (size_t i = 0; i < SINKS; i++) {
		if (writers[i] < 0)
			write_to_sink(&crash, (enum sink)i); /* PARK_MS limits this */
		while (writers[i] > 0 && waitpid(writers[i], NULL, WNOHANG) == 0 &&
		       clock_ms(CLOCK_MONOTONIC) < deadline_ms)
			sleep_ms(1);
	}
}

/* --- Threads --------------------------------------------------------------------------------- */

static bool add_thread(struct report *report, pid_t id)
{
	if (report->n_threads == THREADS_MAX)
		return false;
	report->threads[report->n_threads].captured = false;
	report->threads[report->n_threads].id = id;
	report->n_threads++;
	return true;
}

static void request_stack(struct report *report, pid_t id)
{
	const bool added = add_thread(report, id);

	if (tgkill(setup.pid, id, THREAD_STACK_SIGNAL) != 0 && added)
		report->n_threads--;
}

static void stop_other_threads(void)
{
	static alignas(struct dirent64) char entries[8192];
	const ssize_t len = getdents64(setup.tasks_fd, entries, sizeof entries);

	for (ssize_t at = 0; at < len;) {
		const struct dirent64 *entry = (const void *)(entries + at);
		pid_t id = 0;

		for (const char *c = entry->d_name; *c >= '0' && *c <= '9'; c++)
			id = id * 10 + (*c - '0');
		if (id != 0 && id != gettid())
			request_stack(&crash, id);
		at += entry->d_reclen;
	}
}

static void capture_own_stack(struct report *report, const siginfo_t *info, void *context)
{
	const pid_t id = gettid();

	for (size_t i = 0; i < report->n_threads; i++) {
		struct thread_record *thread = &report->threads[i];

		if (thread->id != id || thread->captured)
			continue;
		(void)prctl(PR_GET_NAME, thread->name);
		stack_trace_capture(info, context, &thread->stack);
		thread->captured = true;
	}
}

static void wait_for_stacks(const struct report *report, int timeout_ms)
{
	const int64_t deadline_ms = clock_ms(CLOCK_MONOTONIC) + timeout_ms;

	for (size_t i = 0; i < report->n_threads; i++) {
		while (!report->threads[i].captured && clock_ms(CLOCK_MONOTONIC) < deadline_ms)
			sleep_ms(1);
	}
}

/* --- Signal handlers ------------------------------------------------------------------------- */

[[noreturn]] static void die_of_signal(int number)
{
	(void)signal(number, SIG_DFL);
	unblock_signal(number);
	(void)raise(number);
	_exit(128 + number); /* process 1 of a container ignores its own signals */
}

/* Keep this thread from acting on damaged state while another one writes the report. */
[[noreturn]] static void park_thread(void)
{
	unblock_signal(THREAD_STACK_SIGNAL);
	sleep_ms(PARK_MS);
	die_of_signal(fatal_signal);
}

static void on_stack_request(int number, siginfo_t *info, void *context)
{
	const int saved_errno = errno;

	(void)number;
	if (fatal_signal != 0) {
		capture_own_stack(&crash, info, context);
		park_thread();
	}
	capture_own_stack(&hang, info, context);
	errno = saved_errno;
}

static void on_fatal_signal(int number, siginfo_t *info, void *context)
{
	char storage[TEXT_LINE_MAX];
	struct text line = TEXT_IN(storage);
	int none = 0;

	if (getpid() != setup.pid)
		die_of_signal(number);
	if (!is_from_other_process(info))
		stack_trace_recover();
	if (!atomic_compare_exchange_strong(&fatal_signal, &none, number))
		park_thread();
	(void)add_thread(&crash, gettid());
	stop_other_threads();
	capture_own_stack(&crash, info, context);
	wait_for_stacks(&crash, CAPTURE_WAIT_MS);
	describe_signal(&line, info);
	/* A kill or a watchdog interrupts whatever the thread happens to be doing. */
	if (!is_from_other_process(info))
		crash.suspect = input_scope_suspect();
	format_report(&crash, &line);
	if (crash.suspect != NULL)
		format_suspect(crash.suspect);
	add_recent_log(&crash.output[SINK_FILE]);
	write_crash_report();
	die_of_signal(number);
}

/* Replaces the C library's function, which allocates memory and can block on standard error. */
/* NOLINTNEXTLINE */
void __assert_fail(const char *expression, const char *file, unsigned line, const char *function)
{
	if (getpid() != setup.pid)
		(void)dprintf(STDERR_FILENO, "%s:%u: %s: Assertion `%s' failed.\n", file, line,
		              function, expression);
	assertion = (struct failed_assertion){expression, file, line};
	abort();
}

/* --- Outside of signal handlers -------------------------------------------------------------- */

static void install_handlers(void)
{
	static const int fatal[] = {THREAD_FATAL_SIGNALS};
	struct sigaction action = {.sa_sigaction = on_stack_request,
	                           .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_RESTART | SA_NODEFER};
	struct sigaction previous;

	/* Faults stay unblocked for stack_trace_recover(). */
	(void)sigfillset(&action.sa_mask);
	for (size_t i = 0; i < ARRAY_LEN(fatal); i++)
		(void)sigdelset(&action.sa_mask, fatal[i]);
	(void)sigaction(THREAD_STACK_SIGNAL, &action, NULL);
	action.sa_sigaction = on_fatal_signal;
	for (size_t i = 0; i < ARRAY_LEN(fatal); i++) {
		if (sigaction(fatal[i], NULL, &previous) == 0 && previous.sa_handler == SIG_DFL)
			(void)sigaction(fatal[i], &action, NULL);
	}
}

static bool is_stdout_also_stderr(void)
{
	struct stat out;
	struct stat err;

	return fstat(STDOUT_FILENO, &out) == 0 && fstat(STDERR_FILENO, &err) == 0 &&
	       out.st_dev == err.st_dev && out.st_ino == err.st_ino;
}

static void report_path(const char *kind, int number, char ret[PATH_MAX])
{
	(void)snprintf(ret, PATH_MAX, CRASH_REPORT_PATH, setup.dir, kind, number);
}

static void read_boot_id(void)
{
	const int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	(void)!read(fd, setup.boot_id, sizeof setup.boot_id - 1);
	(void)close(fd);
}

const char *crash_report_boot_id(void)
{
	return setup.boot_id;
}

void crash_report_install(const struct crash_report_config *config)
{
	static char signal_stack[THREAD_SIGNAL_STACK_BYTES];

	add_text(&TEXT_IN(setup.dir), config->dir);
	add_text(&TEXT_IN(setup.log_path), config->log_path == NULL ? "" : config->log_path);
	add_text(&TEXT_IN(setup.json_node), config->json_node == NULL ? "" : config->json_node);
	report_path("crash", 0, crash.path);
	report_path("hang", 0, hang.path);
	(void)snprintf(setup.suspects_path, sizeof setup.suspects_path, CRASH_SUSPECTS_PATH,
	               config->dir);
	read_boot_id();
	setup.log_is_stderr = config->log_path == NULL && is_stdout_also_stderr();
	setup.tasks_fd = open("/proc/self/task", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	setup.pid = getpid();
	stack_trace_prepare();
	modules_load();
	(void)thread_set_signal_stack(signal_stack);
	install_handlers();
}

void crash_report_rotate(const char *kind)
{
	char from[PATH_MAX];
	char to[PATH_MAX];

	report_path(kind, 0, from);
	if (access(from, F_OK) != 0)
		return;
	for (int number = CRASH_REPORTS_KEPT; number > 0; number--) {
		report_path(kind, number - 1, from);
		report_path(kind, number, to);
		(void)rename(from, to);
	}
}

/* Write one element of hang.output. */
static void *write_hang_output(void *output)
{
	const enum sink sink = (enum sink)((struct text *)output - hang.output);

	write_to_sink(&hang, sink);
	if (sink == SINK_FILE)
		crash_report_rotate("hang");
	return NULL;
}

/* A stuck disk or pipe may be the cause of the hang, so no sink waits for another. */
static void write_hang_report(void)
{
	pthread_t writers[SINKS];
	bool started[SINKS];

	for (size_t i = 0; i < SINKS; i++)
		started[i] = thread_start(&writers[i], write_hang_output, &hang.output[i]) == 0;
	for (size_t i = 0; i < SINKS; i++) {
		if (started[i])
			(void)pthread_join(writers[i], NULL);
		else
			(void)write_hang_output(&hang.output[i]);
	}
}

void crash_report_hang(const pid_t *threads, size_t n)
{
	char storage[TEXT_LINE_MAX];
	struct text line = TEXT_IN(storage);

	hang.n_threads = 0;
	for (size_t i = 0; i < n; i++)
		request_stack(&hang, threads[i]);
	wait_for_stacks(&hang, PARK_MS);
	add_text(&line, "erlmcp hangs: an event loop is making no progress");
	format_report(&hang, &line);
	if (threads[0] == setup.pid)
		add_recent_log(&hang.output[SINK_FILE]);
	write_hang_report();
}
