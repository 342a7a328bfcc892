#include "config/log.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/config.h"
#include "config/limits.h"
#include "lib/base/alloc.h"
#include "lib/base/fnv.h"
#include "lib/base/printable.h"
#include "lib/os/async_writer.h"
#include "lib/os/path_io.h"
#include "lib/os/public_log.h"

enum {
	TRUNCATED_TEXT_MAX = 512, /* fits in LOG_LINE_MAX even if every byte is escaped */
	TERMINAL_CHUNK = 64,      /* bytes a terminal accepts whenever poll() reports POLLOUT */
	DIGESTED_TEXT_MAX = 240,  /* the rest of a long message often differs between nodes */
};

/* Starts and ends a label. It is escaped in messages, so that none can have a label of its own. */
#define LABEL_MARK "\036"

struct log {
	_Atomic(enum log_level) level;
	bool json;
	bool labels;
	int fd;         /* standard output or the log file */
	bool is_file;   /* fd is the log file, which is rotated */
	bool may_block; /* fd is a pipe, socket or terminal */
	bool is_terminal;
	bool partial_line; /* the last line reached the terminal only in part */
	int64_t size;      /* current file size in bytes */
	int64_t max_file_bytes;
	unsigned max_files;
	struct async_writer *writer;  /* owns fd and size; NULL unless fd is a file */
	atomic_uint_fast64_t dropped; /* lines dropped since the last report */
	struct buf line;              /* formatting buffer, reused to avoid allocations */
	char node[NODE_NAME_MAX];
	char path[CONFIG_PATH_MAX + 16]; /* path of the log file */
};

static const char *const level_names[LOG_LEVELS] = {
    [LOG_DEBUG] = "debug",     [LOG_INFO] = "info",   [LOG_NOTICE] = "notice",
    [LOG_WARNING] = "warning", [LOG_ERROR] = "error",
};

static void format_timestamp(struct buf *b, const struct timespec *timestamp)
{
	struct tm tm;

	if (gmtime_r(&timestamp->tv_sec, &tm) == NULL)
		memset(&tm, 0, sizeof tm);
	buf_printf(b, "%04d-%02d-%02dT%02d:%02d:%02d.%03ldZ", tm.tm_year + 1900, tm.tm_mon + 1,
	           tm.tm_mday, tm.tm_hour, tm.tm_min, tm.tm_sec, timestamp->tv_nsec / 1000000);
}

void log_format(struct buf *b, bool json, const char *node, const struct timespec *timestamp,
                enum log_level level, const char *text)
{
	assert(level < LOG_LEVELS);
	buf_printf(b, "%s", json ? "{\"time\":\"" : "");
	format_timestamp(b, timestamp);
	if (json) {
		buf_printf(b, "\",\"level\":\"%s\",\"node\":", level_names[level]);
		printable_json(b, node);
		buf_printf(b, ",\"text\":");
		printable_json(b, text);
		buf_printf(b, "}\n");
	} else {
		buf_printf(b, " [%s] ", level_names[level]);
		printable_text(b, text);
		buf_u8(b, '\n');
	}
}

void log_put_label(struct buf *b, enum log_level level, uint32_t subject, const char *text)
{
	buf_printf(b, LABEL_MARK "%x %" PRIx32 " %" PRIx64 LABEL_MARK, (unsigned)level, subject,
	           fnv64(FNV64_BASIS, text, strnlen(text, DIGESTED_TEXT_MAX)));
}

const char *log_read_label(const char *line, struct log_label *ret)
{
	unsigned level = LOG_LEVELS;
	int len = 0;

	(void)sscanf(line, LABEL_MARK "%1x %8" SCNx32 " %16" SCNx64 LABEL_MARK "%n", &level,
	             &ret->subject, &ret->digest, &len);
	if (len == 0 || level >= LOG_LEVELS)
		return NULL;
	ret->level = (enum log_level)level;
	return line + len;
}

static enum status open_file(struct log *l)
{
	struct stat info;

	l->fd = open(l->path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
	if (l->fd < 0)
		return ST_IO;
	l->size = fstat(l->fd, &info) == 0 ? info.st_size : 0;
	return ST_OK;
}

/* Reopen the terminal in nonblocking mode. poll() reports a terminal as writable even if it has
 * little space, and a larger write then blocks. O_NONBLOCK cannot be set on standard output, whose
 * flags are shared with the shell. If reopening is not permitted (another user's terminal), writing
 * in small chunks is sufficient. */
static void open_terminal(struct log *l)
{
	const int fd = open("/proc/self/fd/1", O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);

	if (fd >= 0)
		l->fd = fd;
}

static void open_stdout(struct log *l)
{
	struct stat info;

	l->fd = STDOUT_FILENO;
	l->may_block = fstat(l->fd, &info) == 0 && !S_ISREG(info.st_mode);
	l->is_terminal = isatty(l->fd) == 1;
	if (l->is_terminal)
		open_terminal(l);
}

static enum status open_in_directory(struct log *l, const char *dir, char *error, size_t error_cap)
{
	l->is_file = true;
	(void)snprintf(l->path, sizeof l->path, "%s/erlmcp.log", dir);
	if (mkdir(dir, 0750) != 0 && errno != EEXIST) {
		(void)snprintf(error, error_cap, "cannot create log directory %s: %s", dir,
		               strerror(errno));
		return ST_IO;
	}
	if (open_file(l) != ST_OK) {
		(void)snprintf(error, error_cap, "the log %s cannot be opened: %s", l->path,
		               strerror(errno));
		return ST_IO;
	}
	return ST_OK;
}

static void write_line(struct log *l, const void *line, size_t len);

static void write_queued_line(void *arg, const void *line, size_t len)
{
	struct log *l = arg;
	struct path_io_mark mark;

	path_io_enter(&mark, l->is_file ? l->path : "the file of standard output");
	write_line(l, line, len);
	path_io_leave(&mark);
}

enum status log_open(const struct log_config *config, struct log **ret, char *error,
                     size_t error_cap)
{
	struct log *l = xcalloc(1, sizeof *l);
	enum status st = ST_OK;

	l->fd = -1;
	l->level = config->level;
	l->json = config->json;
	l->labels = config->labels;
	l->max_file_bytes = config->max_file_bytes;
	l->max_files = config->max_files;
	buf_init(&l->line, (size_t)LOG_LINE_MAX * 8);
	(void)snprintf(l->node, sizeof l->node, "%s", config->node == NULL ? "" : config->node);
	if (config->dir == NULL)
		open_stdout(l);
	else
		st = open_in_directory(l, config->dir, error, error_cap);
	if (st == ST_OK && !l->may_block &&
	    async_writer_new(write_queued_line, l, &l->writer) != ST_OK) {
		(void)snprintf(error, error_cap,
		               "cannot start the log writer thread: check ulimit -u");
		st = ST_NOMEM;
	}
	if (st != ST_OK) {
		log_close(l);
		return st;
	}
	*ret = l;
	return ST_OK;
}

void log_close(struct log *l)
{
	if (l == NULL)
		return;
	async_writer_free(l->writer);
	if (l->fd >= 0 && l->fd != STDOUT_FILENO)
		close(l->fd);
	buf_close(&l->line);
	free(l);
}

const char *log_level_name(enum log_level level)
{
	assert(level < LOG_LEVELS);
	return level_names[level];
}

enum log_level log_level_parse(const char *name)
{
	enum log_level level = LOG_DEBUG;

	while (level < LOG_LEVELS && strcmp(level_names[level], name) != 0)
		level++;
	return level;
}

enum log_level log_get_level(const struct log *l)
{
	return l->level;
}

void log_set_level(struct log *l, enum log_level level)
{
	assert(level < LOG_LEVELS);
	l->level = level;
}

const char *log_file_path(const struct log *l)
{
	return l->is_file ? l->path : NULL;
}

bool log_enabled(const struct log *l, enum log_level level)
{
	return level >= l->level;
}

/* Rotate the log files. erlmcp.log.1 is the newest; the oldest is overwritten. */
static void rotate_files(struct log *l)
{
	char from[CONFIG_PATH_MAX + 32];
	char to[CONFIG_PATH_MAX + 32];

	for (unsigned i = l->max_files; i > 0; i--) {
		if (i == 1)
			(void)snprintf(from, sizeof from, "%s", l->path);
		else
			(void)snprintf(from, sizeof from, "%s.%u", l->path, i - 1);
		(void)snprintf(to, sizeof to, "%s.%u", l->path, i);
		(void)rename(from, to);
	}
	close(l->fd);
	if (open_file(l) != ST_OK)
		l->dropped++;
}

/* Return true if a line (for a terminal, a small chunk) can be written without blocking. */
static bool is_writable(const struct log *l)
{
	struct pollfd p = {.events = POLLOUT};

	if (!l->may_block)
		return true;
	p.fd = l->fd;
	return poll(&p, 1, 0) == 1 && (p.revents & POLLOUT) != 0;
}

/* Write up to len bytes and return the number written. */
static size_t write_some(const struct log *l, const uint8_t *bytes, size_t len)
{
	size_t written = 0;

	while (written < len) {
		size_t part = len - written;
		ssize_t n;

		/* The terminal expands the newline to two characters, so write it separately. */
		if (l->is_terminal && part > 1)
			part = part > TERMINAL_CHUNK ? TERMINAL_CHUNK : part - 1;
		if (l->is_terminal && !is_writable(l))
			break;
		n = write(l->fd, bytes + written, part);
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			break;
		written += (size_t)n;
	}
	return written;
}

static void write_line(struct log *l, const void *line, size_t len)
{
	size_t written;

	if (l->is_file && l->fd < 0 && open_file(l) != ST_OK) {
		l->dropped++;
		return;
	}
	if (l->is_file && l->size + (int64_t)len > l->max_file_bytes && l->size > 0)
		rotate_files(l);
	if (l->fd < 0 || !is_writable(l) ||
	    (l->partial_line && write_some(l, (const uint8_t *)"\n", 1) == 0)) {
		l->dropped++;
		return;
	}
	written = write_some(l, line, len);
	l->partial_line = l->is_terminal && written > 0 && written < len;
	l->dropped += written < len;
	l->size += (int64_t)written;
}

static void format_line(struct log *l, enum log_level level, uint32_t subject, const char *text)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	buf_reset(&l->line);
	if (l->labels)
		log_put_label(&l->line, level, subject, text);
	log_format(&l->line, l->json, l->node, &now, level, text);
}

static void emit_message(struct log *l, enum log_level level, uint32_t subject, const char *text)
{
	char truncated[TRUNCATED_TEXT_MAX + 4];
	enum status st;

	format_line(l, level, subject, text);
	if (l->line.len > LOG_LINE_MAX) {
		/* The text is mostly escapes and hardly readable, so log only its start. */
		(void)snprintf(truncated, sizeof truncated, "%.*s...", TRUNCATED_TEXT_MAX, text);
		format_line(l, level, subject, truncated);
	}
	st = buf_status(&l->line);
	if (st == ST_OK && l->writer != NULL)
		st = async_writer_enqueue(l->writer, l->line.base, l->line.len);
	else if (st == ST_OK)
		write_line(l, l->line.base, l->line.len);
	l->dropped += st != ST_OK;
}

static void keep_public_form(struct log *l, enum log_level level, const char *public_text)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	buf_reset(&l->line);
	format_timestamp(&l->line, &now);
	buf_printf(&l->line, " [%s] %s", level_names[level], public_text);
	if (buf_status(&l->line) == ST_OK)
		public_log_add(l->line.base, l->line.len);
}

void log_forms(struct log *l, enum log_level level, uint32_t subject, const char *text,
               const char *public_text)
{
	const uint64_t dropped = l->dropped;
	char notice[64];

	assert(level < LOG_LEVELS);
	if (!log_enabled(l, level))
		return;
	if (dropped > 0 && is_writable(l)) {
		(void)snprintf(notice, sizeof notice, "%llu log lines could not be written",
		               (unsigned long long)dropped);
		l->dropped = 0;
		emit_message(l, LOG_WARNING, LOG_SUBJECT_NODE, notice);
		if (l->dropped > 0)
			l->dropped = dropped; /* the report itself was dropped */
	}
	if (public_text[0] != '\0')
		keep_public_form(l, level, public_text);
	emit_message(l, level, subject, text);
}

void log_vline(struct log *l, enum log_level level, const char *fmt, va_list args)
{
	/* Leave room for the timestamp, so that the line is one atomic write to a pipe. */
	char text[LOG_LINE_MAX - 512];
	AUTO_BUF public_text = buf_with_limit(SIZE_MAX);

	if (!log_enabled(l, level))
		return;
	/* Relayed text has no public part, and a flood of it would displace the other lines. */
	if (level >= LOG_WARNING || strcmp(fmt, "%s") != 0)
		public_vprintf(&public_text, fmt, args);
	(void)vsnprintf(text, sizeof text, fmt, args);
	log_forms(l, level, LOG_SUBJECT_NODE, text,
	          buf_text(&public_text) == NULL ? "" : buf_text(&public_text));
}

void log_line(struct log *l, enum log_level level, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	log_vline(l, level, fmt, args);
	va_end(args);
}
