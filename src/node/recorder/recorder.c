#include "node/recorder/recorder.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/printable.h"
#include "lib/os/async_writer.h"
#include "node/recorder/recent_lines.h"

enum { RECORDER_PATH_MAX = 1100, RECORDER_LINE_MAX = 8192 };

struct recorder {
	int fd;                           /* current file */
	off_t size;                       /* bytes in the current file */
	char path[RECORDER_PATH_MAX];     /* current file */
	char old_path[RECORDER_PATH_MAX]; /* previous file */
	struct buf line;                  /* the event being built */
	struct recent_lines recent;
	struct async_writer *writer; /* its thread owns fd and size */
};

static enum status open_file(struct recorder *r)
{
	r->fd = open(r->path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
	if (r->fd < 0)
		return ST_IO;
	r->size = lseek(r->fd, 0, SEEK_END);
	return ST_OK;
}

static void rotate_files(struct recorder *r)
{
	(void)close(r->fd);
	/* If the rename fails, recording continues in the current file. */
	(void)rename(r->path, r->old_path);
	if (open_file(r) != ST_OK)
		r->fd = -1;
}

/* Write one line on the writer thread, without retrying. A full disk loses events but must not stop
 * the node. */
static void write_line(void *arg, const void *line, size_t len)
{
	struct recorder *r = arg;
	const ssize_t n = r->fd < 0 ? 0 : write(r->fd, line, len);

	if (n > 0)
		r->size += n;
	if (r->size >= RECORDER_FILE_MAX)
		rotate_files(r);
}

/* Load the events of earlier runs into the in-memory buffer. */
static void load_recent(struct recorder *r, const char *dir)
{
	AUTO_BUF text = buf_with_limit(4 * (size_t)RECORDER_FILE_MAX);

	recent_lines_init(&r->recent);
	if (recorder_read(dir, 0, &text) == ST_OK && text.len > 0)
		recent_lines_add(&r->recent, text.base, text.len);
}

enum status recorder_open(const char *dir, struct recorder **ret)
{
	struct recorder *r = xcalloc(1, sizeof *r);
	enum status st;

	if (snprintf(r->path, sizeof r->path, "%s/flight.log", dir) >= (int)sizeof r->path ||
	    snprintf(r->old_path, sizeof r->old_path, "%s/flight.old.log", dir) >=
	        (int)sizeof r->old_path) {
		free(r);
		return ST_LIMIT;
	}
	st = open_file(r);
	if (st == ST_OK)
		st = async_writer_new(write_line, r, &r->writer);
	if (st != ST_OK) {
		recorder_close(r);
		return st;
	}
	buf_init(&r->line, RECORDER_LINE_MAX);
	load_recent(r, dir);
	*ret = r;
	return ST_OK;
}

void recorder_close(struct recorder *r)
{
	if (r == NULL)
		return;
	async_writer_free(r->writer);
	if (r->fd >= 0)
		(void)close(r->fd);
	buf_close(&r->line);
	recent_lines_close(&r->recent);
	free(r);
}

void recorder_begin(struct recorder *r, const char *event, int64_t boot_us, int64_t wall_ms)
{
	if (r == NULL)
		return;
	buf_reset(&r->line);
	buf_printf(&r->line, "{\"event\":\"%s\",\"boot_us\":%lld,\"wall_ms\":%lld", event,
	           (long long)boot_us, (long long)wall_ms);
}

void recorder_add_string(struct recorder *r, const char *key, const char *value)
{
	if (r == NULL)
		return;
	buf_printf(&r->line, ",\"%s\":", key);
	printable_json(&r->line, value);
}

void recorder_add_int(struct recorder *r, const char *key, int64_t value)
{
	if (r != NULL)
		buf_printf(&r->line, ",\"%s\":%lld", key, (long long)value);
}

void recorder_end(struct recorder *r)
{
	if (r == NULL)
		return;
	buf_bytes(&r->line, "}\n", 2);
	if (buf_status(&r->line) != ST_OK)
		return;
	recent_lines_add(&r->recent, r->line.base, r->line.len);
	if (async_writer_enqueue(r->writer, r->line.base, r->line.len) != ST_OK)
		return; /* drop the event, as if the disk were full */
}

uint64_t recorder_read_recent(const struct recorder *r, uint64_t from_seq, struct buf *ret)
{
	if (r == NULL)
		return 1;
	recent_lines_read(&r->recent, from_seq, ret);
	return r->recent.next_seq;
}

/* --- Reading --------------------------------------------------------------------------------- */

/* Return the wall_ms field of a line, or -1 if a crash truncated the line. */
static int64_t parse_wall_ms(const char *line, size_t len)
{
	static const char key[] = "\"wall_ms\":";
	const char *at = memmem(line, len, key, sizeof key - 1);

	return at == NULL || line[len - 1] != '}' ? -1 : strtoll(at + sizeof key - 1, NULL, 10);
}

/* Append the events of f at or after since_ms to ret, then close f. If f is NULL, return the status
 * for errno. */
static enum status read_events(FILE *f, int64_t since_ms, struct buf *ret)
{
	enum status st = ST_OK;
	char *line = NULL;
	size_t cap = 0;
	ssize_t len;

	if (f == NULL)
		return errno == ENOENT ? ST_NOT_FOUND : ST_IO;
	while (st == ST_OK && (len = getline(&line, &cap, f)) > 0) {
		if (line[len - 1] == '\n')
			len--;
		if (len == 0 || parse_wall_ms(line, (size_t)len) < since_ms)
			continue;
		buf_bytes(ret, line, (size_t)len);
		buf_u8(ret, '\n');
		st = buf_status(ret);
	}
	free(line);
	(void)fclose(f);
	return st;
}

enum status recorder_read(const char *dir, int64_t since_ms, struct buf *ret)
{
	char path[RECORDER_PATH_MAX];
	enum status st;

	if (snprintf(path, sizeof path, "%s/flight.old.log", dir) >= (int)sizeof path)
		return ST_LIMIT;
	st = read_events(fopen(path, "re"), since_ms, ret);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	(void)snprintf(path, sizeof path, "%s/flight.log", dir);
	return read_events(fopen(path, "re"), since_ms, ret);
}

/* Return the time of the first event of f, or 0, and close f. f may be NULL. */
static int64_t read_first_ms(FILE *f)
{
	char line[RECORDER_LINE_MAX];
	int64_t first_ms = 0;

	if (f == NULL)
		return 0;
	while (first_ms <= 0 && fgets(line, sizeof line, f) != NULL) {
		const size_t len = strcspn(line, "\n");

		first_ms = len == 0 ? 0 : parse_wall_ms(line, len);
	}
	(void)fclose(f);
	return first_ms > 0 ? first_ms : 0;
}

int64_t recorder_first_ms(const char *dir)
{
	char path[RECORDER_PATH_MAX];
	int64_t old_ms;

	(void)snprintf(path, sizeof path, "%s/flight.old.log", dir);
	old_ms = read_first_ms(fopen(path, "re"));
	(void)snprintf(path, sizeof path, "%s/flight.log", dir);
	return old_ms != 0 ? old_ms : read_first_ms(fopen(path, "re"));
}

int64_t recorder_first_recent_ms(const struct recorder *r)
{
	if (r == NULL || r->recent.text.len == 0)
		return 0;
	return read_first_ms(fmemopen(r->recent.text.base, r->recent.text.len, "r"));
}

enum status recorder_read_unwritten(const struct recorder *r, int64_t since_ms, struct buf *lines)
{
	const struct buf *recent = r == NULL ? NULL : &r->recent.text;
	const uint8_t *match = NULL;
	size_t last_len = lines->len > 0; /* length of the last line */
	size_t from;

	if (recent == NULL || recent->len == 0)
		return ST_OK;
	while (last_len < lines->len && lines->base[lines->len - last_len - 1] != '\n')
		last_len++;
	if (last_len > 0)
		match = memmem(recent->base, recent->len, lines->base + lines->len - last_len,
		               last_len);
	from = match == NULL ? 0 : (size_t)(match - recent->base) + last_len;
	if (from == recent->len)
		return ST_OK;
	return read_events(fmemopen(recent->base + from, recent->len - from, "r"), since_ms, lines);
}
