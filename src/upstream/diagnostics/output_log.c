#include "upstream/diagnostics/output_log.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/queue.h"
#include "lib/base/user_name.h"

enum { RESPONSE_BYTES_MAX = 3 << 20 };

struct entry {
	struct queue link;
	const struct process_log *process;
	int64_t seq;
	int64_t unix_ms;
	enum output_event event;
	char text[];
};

struct process_log {
	struct queue link;
	struct output_log *log;
	struct queue entries;   /* oldest first */
	size_t bytes;           /* of its OUTPUT_STDERR entries */
	struct entry *gap;      /* stands for the discarded lines, or NULL; among entries */
	enum output_event last; /* type of the newest entry */
	pid_t pid;
	char user[256];
	char session[16];
	char upstream[];
};

struct output_log {
	pthread_mutex_t mutex;  /* held to change anything, and to read from another thread */
	struct queue processes; /* those that have ended are in the order in which they did */
	size_t bytes;
	int64_t seq;
};

static struct entry *entry_at(struct queue *link)
{
	return CONTAINER_OF(link, struct entry, link);
}

static struct process_log *process_at(struct queue *link)
{
	return CONTAINER_OF(link, struct process_log, link);
}

static size_t entry_size(const char *text)
{
	return sizeof(struct entry) + strlen(text) + 1;
}

static void free_process(struct process_log *process)
{
	QUEUE_EACH (struct entry, entry, &process->entries, link)
		free(entry);
	process->log->bytes -= process->bytes;
	queue_remove(&process->link);
	free(process);
}

struct output_log *output_log_new(void)
{
	struct output_log *log = xcalloc(1, sizeof *log);

	(void)pthread_mutex_init(&log->mutex, NULL); /* cannot fail with default attributes */
	queue_init(&log->processes);
	return log;
}

void output_log_free(struct output_log *log)
{
	if (log == NULL)
		return;
	QUEUE_EACH (struct process_log, item, &log->processes, link)
		free_process(item);
	(void)pthread_mutex_destroy(&log->mutex);
	free(log);
}

/* --- Eviction -------------------------------------------------------------------------------- */

/* Discard the oldest lines of process until at most `bytes` remain. The first becomes the gap
 * marker. */
static void shrink(struct process_log *process, size_t bytes)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): entries are unlinked before they are freed */
	QUEUE_EACH (struct entry, entry, &process->entries, link) {
		if (process->bytes <= bytes)
			return;
		if (entry->event != OUTPUT_STDERR)
			continue;
		process->bytes -= entry_size(entry->text);
		process->log->bytes -= entry_size(entry->text);
		if (process->gap == NULL) {
			entry->event = OUTPUT_GAP;
			process->gap = entry;
			continue;
		}
		process->gap->seq = entry->seq;
		process->gap->unix_ms = entry->unix_ms;
		queue_remove(&entry->link);
		free(entry);
	}
}

static void halve_largest(struct output_log *log)
{
	struct process_log *largest = process_at(log->processes.next);

	QUEUE_EACH (struct process_log, item, &log->processes, link) {
		if (item->bytes > largest->bytes)
			largest = item;
	}
	shrink(largest, largest->bytes / 2);
}

/* Limit the processes that ended as process did. A client whose process keeps crashing displaces
 * its own earlier crashes first. */
static void retire(struct process_log *process)
{
	struct queue *all = &process->log->processes;
	struct process_log *oldest = NULL;
	struct process_log *own = NULL;
	size_t n = 0;

	queue_remove(&process->link);
	for (struct queue *pos = all->prev; pos != all; pos = pos->prev) {
		struct process_log *other = process_at(pos);

		if (other->last != process->last || strcmp(other->upstream, process->upstream) != 0)
			continue;
		n++;
		oldest = other;
		if (strcmp(other->user, process->user) == 0 &&
		    (process->user[0] != '\0' || strcmp(other->session, process->session) == 0))
			own = other;
	}
	queue_push(all, &process->link);
	if (n >= OUTPUT_LOG_ENDED_MAX)
		free_process(own != NULL ? own : oldest);
}

/* --- Recording ------------------------------------------------------------------------------- */

struct process_log *output_log_add_process(struct output_log *log, const char *upstream, pid_t pid)
{
	const size_t size = strlen(upstream) + 1;
	struct process_log *process = xcalloc(1, sizeof *process + size);

	process->log = log;
	process->pid = pid;
	memcpy(process->upstream, upstream, size);
	queue_init(&process->entries);
	(void)pthread_mutex_lock(&log->mutex);
	queue_push(&log->processes, &process->link);
	(void)pthread_mutex_unlock(&log->mutex);
	return process;
}

void process_log_set_client(struct process_log *process, const char *user, const char *session)
{
	if (process == NULL)
		return;
	(void)pthread_mutex_lock(&process->log->mutex);
	(void)snprintf(process->user, sizeof process->user, "%s", user);
	(void)snprintf(process->session, sizeof process->session, "%s", session);
	(void)pthread_mutex_unlock(&process->log->mutex);
}

void process_log_add(struct process_log *process, enum output_event event, int64_t unix_ms,
                     const char *text)
{
	const size_t charge = event == OUTPUT_STDERR ? entry_size(text) : 0;
	struct output_log *log;
	struct entry *entry;

	if (process == NULL)
		return;
	log = process->log;
	entry = xmalloc(entry_size(text));
	(void)pthread_mutex_lock(&log->mutex);
	/* Derived from the time, so that a reader's position stays valid if the node restarts. */
	log->seq = log->seq < unix_ms * 1000 ? unix_ms * 1000 : log->seq + 1;
	*entry =
	    (struct entry){.process = process, .seq = log->seq, .unix_ms = unix_ms, .event = event};
	memcpy(entry->text, text, strlen(text) + 1);
	queue_push(&process->entries, &entry->link);
	process->bytes += charge;
	log->bytes += charge;
	process->last = event;
	shrink(process, OUTPUT_LOG_PROCESS_BYTES);
	while (log->bytes > OUTPUT_LOG_NODE_BYTES)
		halve_largest(log);
	if (event == OUTPUT_STOP || event == OUTPUT_EXIT)
		retire(process);
	(void)pthread_mutex_unlock(&log->mutex);
}

/* --- Reading --------------------------------------------------------------------------------- */

size_t process_log_tail(const struct process_log *process, int64_t since_ms, const char **ret,
                        size_t cap)
{
	size_t n = 0;

	if (process == NULL)
		return 0;
	for (struct queue *pos = process->entries.prev; pos != &process->entries && n < cap;
	     pos = pos->prev) {
		if (entry_at(pos)->event == OUTPUT_STDERR && entry_at(pos)->unix_ms >= since_ms)
			ret[cap - ++n] = entry_at(pos)->text;
	}
	memmove((void *)ret, (const void *)(ret + cap - n), n * sizeof *ret);
	return n;
}

static void write_member(struct buf *b, const char *name, const char *value)
{
	buf_printf(b, ",\"%s\":", name);
	if (value[0] == '\0')
		buf_printf(b, "null");
	else
		printable_json(b, value);
}

static void write_entry(struct buf *b, const struct entry *entry, const char *node)
{
	static const char *const events[] = {[OUTPUT_START] = "start",
	                                     [OUTPUT_STDERR] = "stderr",
	                                     [OUTPUT_GAP] = "gap",
	                                     [OUTPUT_STOP] = "stop",
	                                     [OUTPUT_EXIT] = "exit"};
	char time[TIMESTAMP_SIZE];

	timestamp_format(entry->unix_ms, time);
	buf_printf(b, "{\"time\":\"%s\",\"seq\":%" PRId64, time, entry->seq);
	write_member(b, "node", node);
	if (entry->process->pid == 0)
		write_member(b, "pid", "");
	else
		buf_printf(b, ",\"pid\":%d", (int)entry->process->pid);
	write_member(b, "user", entry->process->user);
	write_member(b, "session", entry->process->session);
	write_member(b, "event", events[entry->event]);
	write_member(b, "text",
	             entry->event == OUTPUT_GAP ? "earlier lines were discarded" : entry->text);
	buf_printf(b, "}\n");
}

static bool process_matches(const struct process_log *process, const json_t *filter)
{
	const char *user = json_get_str(filter, "user");
	const long long pid = json_get_int(filter, "pid");

	return strcmp(process->upstream, json_get_str(filter, "upstream")) == 0 &&
	       (user[0] == '\0' || user_names_equal(process->user, user)) &&
	       (pid == 0 || process->pid == pid);
}

/* An entry that matches a query. */
struct match {
	int64_t seq;
	const struct entry *entry;
};

static int compare_newest_first(const void *a, const void *b)
{
	const struct match *left = a;
	const struct match *right = b;

	return (left->seq < right->seq) - (left->seq > right->seq);
}

/* Append a struct match to matches for each of up to limit latest matching entries of process. */
static void collect(const struct process_log *process, const json_t *filter, size_t limit,
                    struct buf *matches)
{
	const int64_t after = json_get_int(filter, "after");
	int64_t since_ms;

	if (!timestamp_parse(json_get_str(filter, "since"), &since_ms))
		since_ms = 0;
	for (struct queue *pos = process->entries.prev; pos != &process->entries && limit-- > 0;
	     pos = pos->prev) {
		const struct match match = {entry_at(pos)->seq, entry_at(pos)};

		if (match.seq <= after || match.entry->unix_ms < since_ms)
			return;
		buf_bytes(matches, &match, sizeof match);
	}
}

void output_log_find(struct output_log *log, const json_t *filter, const char *node, struct buf *b)
{
	const long long tail = json_get_int(filter, "tail");
	const size_t limit =
	    tail > 0 && tail < OUTPUT_LOG_FIND_MAX ? (size_t)tail : OUTPUT_LOG_FIND_MAX;
	AUTO_BUF matches = buf_with_limit(SIZE_MAX);
	struct match match;
	size_t n;

	(void)pthread_mutex_lock(&log->mutex);
	QUEUE_EACH (struct process_log, item, &log->processes, link) {
		if (process_matches(item, filter))
			collect(item, filter, limit, &matches);
	}
	n = matches.len / sizeof match;
	if (n > 0)
		qsort(matches.base, n, sizeof match, compare_newest_first);
	for (size_t i = 0; i < n && i < limit && b->len < RESPONSE_BYTES_MAX; i++) {
		memcpy(&match, matches.base + i * sizeof match, sizeof match);
		write_entry(b, match.entry, node);
	}
	(void)pthread_mutex_unlock(&log->mutex);
}
