#include "node/feature/audit/search.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "gateway/audit/audit.h"
#include "gateway/audit/gaps.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/os/path_io.h"
#include "lib/os/reverse_lines.h"
#include "lib/os/thread.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/audit/line_filter.h"
#include "telemetry/audit/recent_calls.h"
#include "telemetry/audit/usage.h"

enum {
	LINES_PER_CLOCK_CHECK = 1024,
	/* Lines are in the order in which calls ended, but have the time at which they began. This
	 * many consecutive ones that ended too early therefore end the search of a log. */
	EARLY_LINES_MAX = 10000,
	PAGE_TIME_MS = 1000, /* other searches, and the node's shutdown, wait for a page */
};

/* The overflow logs come last, so that a flood cannot hide other users' records. */
static const char *const log_suffixes[] = {"", AUDIT_MUTATING_SUFFIX, AUDIT_OVERFLOW_SUFFIX};

enum { LOGS = ARRAY_LEN(log_suffixes) };

struct search {
	struct line_filter filter;
	int64_t since_ms; /* or 0 */
	int64_t deadline_us;
	bool paged;                   /* the caller continues a search that is suspended */
	bool suspended;               /* it ran out of time, or its page is full */
	size_t log;                   /* index of the current log in log_suffixes */
	struct log_position position; /* in that log */
	char reached[TIMESTAMP_SIZE]; /* time of the line at that position, or empty */
	uint64_t lines;
	unsigned early_lines;
	char oldest[TIMESTAMP_SIZE];           /* or empty */
	char incomplete[RECORD_GAP_TEXT_SIZE]; /* or empty */
	struct usage *usage;                   /* if NULL, matches are appended to `matches` */
	struct buf *matches;
	json_int_t wanted; /* further matches from the current log */
};

static void search_init(struct search *search, const json_t *filter)
{
	const char *since = json_opt_str(filter, "since");

	*search = (struct search){0};
	line_filter_init(&search->filter, filter);
	if (since == NULL || !timestamp_parse(since, &search->since_ms))
		search->since_ms = 0;
}

/* Return whether the call of a line ended before the time range of the search. */
static bool ended_early(const struct search *search, struct bytes_view line, const char *time)
{
	static const char member[] = ",\"duration_ms\":";
	const uint8_t *at;
	int64_t duration_ms = 0;
	int64_t time_ms;

	if (search->since_ms == 0 || !timestamp_parse(time, &time_ms) ||
	    time_ms >= search->since_ms)
		return false;
	at = memmem(line.at, line.len, member, sizeof member - 1);
	if (at == NULL || at[sizeof member - 1] == 'n')
		return false; /* a recovered record is written at any later time */
	for (at += sizeof member - 1; *at >= '0' && *at <= '9' && duration_ms < INT32_MAX; at++)
		duration_ms = duration_ms * 10 + (*at - '0');
	return time_ms + duration_ms < search->since_ms;
}

/* Returns false if no further line of the current log is needed. */
static bool examine_line(struct search *search, struct bytes_view line, const char *time)
{
	if (!line_filter_matches(&search->filter, line)) {
		search->early_lines = ended_early(search, line, time) ? search->early_lines + 1 : 0;
		return search->early_lines < EARLY_LINES_MAX;
	}
	search->early_lines = 0;
	if (search->usage != NULL) {
		usage_add(search->usage, line);
		return true;
	}
	buf_bytes(search->matches, line.at, line.len);
	buf_u8(search->matches, '\n');
	return --search->wanted > 0;
}

static bool on_line(void *arg, struct bytes_view line)
{
	struct search *search = arg;

	if (!audit_line_time(line, search->reached))
		return true;
	if (search->oldest[0] == '\0' || strcmp(search->reached, search->oldest) < 0)
		memcpy(search->oldest, search->reached, sizeof search->oldest);
	if (!examine_line(search, line, search->reached))
		return false;
	if (++search->lines % LINES_PER_CLOCK_CHECK == 0 && thread_now_us() > search->deadline_us)
		search->suspended = true;
	if (search->paged && usage_is_full(search->usage))
		search->suspended = true;
	return !search->suspended;
}

static void search_log(struct search *search, const struct search_request *request)
{
	struct path_io_mark mark;
	char path[PATH_MAX];
	int error;

	(void)snprintf(path, sizeof path, "%s%s", request->path, log_suffixes[search->log]);
	path_io_enter(&mark, path);
	error = reverse_lines_read(path, request->old_files, &search->position, on_line, search);
	path_io_leave(&mark);
	if (error != 0 && error != ECANCELED)
		(void)snprintf(search->incomplete, sizeof search->incomplete,
		               "cannot read %.140s or its rotated files: %s", path,
		               strerror(error));
}

static void search_files(struct search *search, const struct search_request *request,
                         json_int_t limit)
{
	const int64_t time_ms = search->paged ? PAGE_TIME_MS : (int)SEARCH_TIME_MAX_MS;

	search->deadline_us = thread_now_us() + time_ms * 1000;
	for (; search->log < LOGS; search->log++) {
		search->wanted = limit;
		search->early_lines = 0;
		search_log(search, request);
		if (search->suspended)
			break;
		search->position = (struct log_position){0};
		search->reached[0] = '\0';
	}
	if (search->suspended && !search->paged)
		(void)snprintf(search->incomplete, sizeof search->incomplete,
		               "the search ran out of time at %s", search->reached);
}

static struct record_gap find_gap(const struct search_request *request)
{
	int64_t until_ms;

	if (request->gateway == NULL)
		return (struct record_gap){0};
	if (request->path[0] == '\0')
		return gateway_find_gap_in_memory(request->gateway, NULL);
	if (!timestamp_parse(json_get_str(request->filter, "until"), &until_ms))
		until_ms = INT64_MAX;
	return gateway_find_gap_in_files(request->gateway, until_ms);
}

void search_calls(const struct search_request *request, struct buf *b)
{
	const json_int_t limit = json_get_int(request->filter, "limit");
	struct search search;

	/* Memory also has the lines that are not written yet, or were dropped. */
	if (request->gateway != NULL)
		gateway_find_recent_calls(request->gateway, request->filter, b);
	if (json_get_bool(request->filter, "gaps")) {
		const struct record_gap gap = find_gap(request);

		json_write_line(b, record_gap_encode(&gap));
	}
	if (request->path[0] == '\0')
		return;
	search_init(&search, request->filter);
	search.matches = b;
	search_files(&search, request,
	             limit > 0 && limit < RECENT_CALLS_LIMIT_MAX ? limit : RECENT_CALLS_LIMIT_MAX);
	if (search.incomplete[0] != '\0') {
		buf_printf(b, "{\"incomplete\":");
		call_record_put_string(b, search.incomplete);
		call_record_put_member(b, "node", request->node);
		buf_printf(b, "}\n");
	}
	line_filter_close(&search.filter);
}

static void search_memory(struct search *search, struct gateway *gateway)
{
	AUTO_BUF lines = buf_with_limit(SIZE_MAX);
	size_t start = 0;

	search->deadline_us = INT64_MAX;
	gateway_find_recent_calls(gateway, NULL, &lines);
	for (size_t i = 0; i < lines.len; i++) {
		if (lines.base[i] != '\n')
			continue;
		(void)on_line(search, (struct bytes_view){lines.base + start, i - start});
		start = i + 1;
	}
}

static json_t *encode_cursor(const struct search *search)
{
	return json_pack("{s:I, s:I, s:I, s:o}", "log", (json_int_t)search->log, "inode",
	                 (json_int_t)search->position.inode, "offset",
	                 (json_int_t)search->position.offset, "reached",
	                 json_text(search->reached));
}

static void resume_at_cursor(struct search *search, const json_t *cursor)
{
	search->paged = true;
	search->log = (size_t)json_get_int(cursor, "log");
	search->position.inode = (uint64_t)json_get_int(cursor, "inode");
	search->position.offset = json_get_int(cursor, "offset");
	(void)snprintf(search->reached, sizeof search->reached, "%s",
	               json_get_str(cursor, "reached"));
}

void search_usage(const struct search_request *request, struct buf *b)
{
	const json_t *cursor = json_object_get(request->filter, "cursor");
	const bool has_file = request->path[0] != '\0';
	struct search search;
	struct usage usage;

	usage_init(&usage);
	usage.omit_tools = json_get_bool(request->filter, "omit_tools");
	search_init(&search, request->filter);
	search.usage = &usage;
	if (has_file && cursor != NULL)
		resume_at_cursor(&search, cursor);
	if (has_file)
		search_files(&search, request, 0);
	else if (request->gateway != NULL)
		search_memory(&search, request->gateway);
	if (!search.suspended && search.incomplete[0] == '\0') {
		const struct record_gap gap = find_gap(request);

		if (gap.before_ms > search.since_ms)
			memcpy(search.incomplete, gap.why, sizeof gap.why);
	}
	buf_printf(b, "{\"node\":");
	call_record_put_string(b, request->node);
	call_record_put_member(b, "source", has_file ? "file" : "memory");
	call_record_put_member(b, "oldest", search.oldest[0] == '\0' ? NULL : search.oldest);
	call_record_put_member(b, "incomplete",
	                       search.incomplete[0] == '\0' ? NULL : search.incomplete);
	if (search.paged && search.suspended) {
		buf_printf(b, ",\"cursor\":");
		json_write(b, encode_cursor(&search));
	}
	buf_printf(b, ",\"records\":%llu", (unsigned long long)search.lines);
	buf_printf(b, ",\"recovered\":%llu,\"rows\":", (unsigned long long)usage.recovered);
	usage_write(&usage, b);
	buf_printf(b, "}\n");
	line_filter_close(&search.filter);
	usage_close(&usage);
}
