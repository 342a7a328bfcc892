#include <fcntl.h>
#include <pty.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "config/limits.h"
#include "config/log.h"
#include "testing.h"

static const struct timespec timestamp = {.tv_sec = 1795294319, .tv_nsec = 123456789};

static void assert_line(bool json, const char *text, const char *expected)
{
	struct buf b;

	buf_init(&b, 4096);
	log_format(&b, json, "erlmcp@a", &timestamp, LOG_WARNING, text);
	assert_string_equal(buf_text(&b), expected);
	buf_close(&b);
}

TEST(text_line_preserves_runbook_message)
{
	assert_line(false, "⚠️  MINORITY PARTITION DETECTED",
	            "2026-11-21T20:51:59.123Z [warning] ⚠️  MINORITY PARTITION DETECTED\n");
}

TEST(json_line_includes_node_name)
{
	assert_line(true, "a \"b\" ✅",
	            "{\"time\":\"2026-11-21T20:51:59.123Z\",\"level\":\"warning\","
	            "\"node\":\"erlmcp@a\",\"text\":\"a \\\"b\\\" ✅\"}\n");
}

/* Terminals interpret U+009B as ESC [, and U+2028 is a line separator. */
TEST(unicode_control_characters_are_escaped)
{
	assert_line(false,
	            "a\xc2\x9b"
	            "2J\xe2\x80\xa8"
	            "b",
	            "2026-11-21T20:51:59.123Z [warning] a\\u009b2J\\u2028b\n");
	assert_line(true,
	            "\xc2\x9b"
	            "2J",
	            "{\"time\":\"2026-11-21T20:51:59.123Z\",\"level\":\"warning\","
	            "\"node\":\"erlmcp@a\",\"text\":\"\\u009b2J\"}\n");
}

TEST(untrusted_input_cannot_inject_lines_or_escape_sequences)
{
	assert_line(false, "a\nb\x1b[2J\xff\xc0\x80",
	            "2026-11-21T20:51:59.123Z [warning] a\\nb\\x1b[2J\\xff\\xc0\\x80\n");
	assert_line(true, "\x01\xff",
	            "{\"time\":\"2026-11-21T20:51:59.123Z\",\"level\":\"warning\","
	            "\"node\":\"erlmcp@a\",\"text\":\"\\u0001\xef\xbf\xbd\"}\n");
}

static struct log *open_log_in(const char *dir, int64_t bytes, unsigned files)
{
	const struct log_config config = {.level = LOG_INFO,
	                                  .node = "a@b",
	                                  .dir = dir,
	                                  .max_file_bytes = bytes,
	                                  .max_files = files};
	struct log *l;
	char error[256];

	assert_int_equal(log_open(&config, &l, error, sizeof error), ST_OK);
	return l;
}

static bool exists(const char *dir, const char *name)
{
	char path[256];

	(void)snprintf(path, sizeof path, "%s/%s", dir, name);
	return access(path, F_OK) == 0;
}

static void remove_log_dir(const char *dir)
{
	static const char *const names[] = {"erlmcp.log", "erlmcp.log.1", "erlmcp.log.2"};
	char path[256];

	for (size_t i = 0; i < 3; i++) {
		(void)snprintf(path, sizeof path, "%s/%s", dir, names[i]);
		(void)unlink(path);
	}
	assert_int_equal(rmdir(dir), 0);
}

TEST(rotation_deletes_oldest_file)
{
	char dir[] = "/tmp/erlmcp-log-XXXXXX";
	struct log *l;

	assert_non_null(mkdtemp(dir));
	l = open_log_in(dir, 100, 2);
	for (int i = 0; i < 8; i++)
		log_line(l, LOG_INFO, "line %d of a log that is rotated", i);
	log_close(l);
	assert_true(exists(dir, "erlmcp.log"));
	assert_true(exists(dir, "erlmcp.log.1"));
	assert_true(exists(dir, "erlmcp.log.2"));
	assert_false(exists(dir, "erlmcp.log.3"));
	remove_log_dir(dir);
}

TEST(levels_below_threshold_are_disabled)
{
	char dir[] = "/tmp/erlmcp-log-XXXXXX";
	struct log *l;

	assert_non_null(mkdtemp(dir));
	l = open_log_in(dir, 1 << 20, 2);
	assert_false(log_enabled(l, LOG_DEBUG));
	assert_true(log_enabled(l, LOG_ERROR));
	log_close(l);
	remove_log_dir(dir);
}

TEST(directory_creation_error_includes_path)
{
	const struct log_config config = {
	    .dir = "/proc/none/log", .max_files = 1, .max_file_bytes = 100};
	struct log *l;
	char error[256];

	assert_int_equal(log_open(&config, &l, error, sizeof error), ST_IO);
	assert_non_null(strstr(error, "/proc/none/log"));
}

/* While the pipe is full, lines are dropped and counted. The count is logged once the pipe
 * drains. */
TEST(full_pipe_does_not_block_logging)
{
	const struct log_config config = {.level = LOG_INFO};
	const int saved = dup(STDOUT_FILENO);
	static char sink[1 << 20];
	struct log *l;
	char error[256];
	int pipe_fds[2];
	ssize_t n;

	assert_int_equal(pipe(pipe_fds), 0);
	assert_int_equal(fcntl(pipe_fds[0], F_SETFL, O_NONBLOCK), 0);
	(void)fflush(stdout);
	assert_true(dup2(pipe_fds[1], STDOUT_FILENO) >= 0);
	assert_int_equal(log_open(&config, &l, error, sizeof error), ST_OK);
	for (int i = 0; i < 4000; i++)
		log_line(l, LOG_INFO, "a line that nobody reads, of a fair length, number %d", i);
	n = read(pipe_fds[0], sink, sizeof sink - 1);
	log_line(l, LOG_INFO, "there is room again");
	assert_true(n > 0);
	n = read(pipe_fds[0], sink, sizeof sink - 1);
	sink[n < 0 ? 0 : n] = '\0';
	log_close(l);
	assert_true(dup2(saved, STDOUT_FILENO) >= 0);
	close(saved);
	close(pipe_fds[0]);
	close(pipe_fds[1]);
	assert_non_null(strstr(sink, "log lines could not be written\n"));
	assert_non_null(strstr(sink, "there is room again\n"));
}

/* A terminal may accept only part of a line and then block the writer. The logger must avoid
 * blocking without setting O_NONBLOCK on the file description that it shares with other
 * processes. */
TEST(unread_terminal_does_not_block_logging)
{
	const struct log_config config = {.level = LOG_INFO};
	const int saved = dup(STDOUT_FILENO);
	static char sink[1 << 20];
	struct log *l;
	char error[256];
	size_t n = 0;
	int reader;
	int terminal;

	assert_int_equal(openpty(&reader, &terminal, NULL, NULL, NULL), 0);
	assert_int_equal(fcntl(reader, F_SETFL, O_NONBLOCK), 0);
	(void)fflush(stdout);
	assert_true(dup2(terminal, STDOUT_FILENO) >= 0);
	assert_int_equal(log_open(&config, &l, error, sizeof error), ST_OK);
	for (int i = 0; i < 4000; i++)
		log_line(l, LOG_INFO, "a line that nobody reads, of a fair length, number %d", i);
	for (ssize_t got; (got = read(reader, sink, sizeof sink)) > 0;)
		n += (size_t)got;
	assert_true(n > 0);
	log_line(l, LOG_INFO, "there is room again");
	n = 0;
	for (ssize_t got; (got = read(reader, sink + n, sizeof sink - 1 - n)) > 0;)
		n += (size_t)got;
	sink[n] = '\0';
	assert_int_equal(fcntl(terminal, F_GETFL) & O_NONBLOCK, 0);
	log_close(l);
	assert_true(dup2(saved, STDOUT_FILENO) >= 0);
	close(saved);
	close(reader);
	close(terminal);
	assert_non_null(strstr(sink, "log lines could not be written\r\n"));
	assert_non_null(strstr(sink, "there is room again\r\n"));
}

TEST(long_line_is_truncated_to_atomic_pipe_write_size)
{
	const struct log_config config = {.level = LOG_INFO, .json = true, .node = "a@b"};
	const int saved = dup(STDOUT_FILENO);
	static char text[LOG_LINE_MAX * 2];
	static char line[LOG_LINE_MAX * 4];
	struct log *l;
	char error[256];
	int pipe_fds[2];
	ssize_t n;

	memset(text, 0x01, sizeof text - 1);
	assert_int_equal(pipe(pipe_fds), 0);
	(void)fflush(stdout);
	assert_true(dup2(pipe_fds[1], STDOUT_FILENO) >= 0);
	assert_int_equal(log_open(&config, &l, error, sizeof error), ST_OK);
	log_line(l, LOG_INFO, "%s", text);
	n = read(pipe_fds[0], line, sizeof line);
	log_close(l);
	assert_true(dup2(saved, STDOUT_FILENO) >= 0);
	close(saved);
	close(pipe_fds[0]);
	close(pipe_fds[1]);
	assert_in_range(n, 1000, LOG_LINE_MAX);
	assert_memory_equal(line + n - 6, "...\"}\n", 6);
}
