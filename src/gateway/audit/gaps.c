#include "gateway/audit/gaps.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/audit/log.h"
#include "gateway/core/state.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/os/path_io.h"
#include "lib/os/reverse_lines.h"
#include "telemetry/audit/line_filter.h"

enum { RECALL_BYTES_MAX = 8 << 20 }; /* read from each log at startup; about 25,000 records */

static const char *const log_suffixes[AUDIT_FILES] = {[AUDIT_MAIN] = "",
                                                      [AUDIT_OVERFLOW] = AUDIT_OVERFLOW_SUFFIX,
                                                      [AUDIT_MUTATING] = AUDIT_MUTATING_SUFFIX};

/* --- The cluster's memory -------------------------------------------------------------------- */

void gateway_merge_record_history(struct gateway *gw, struct record_history *history)
{
	struct audit_log *log = gw->audit;

	(void)pthread_mutex_lock(&log->recent_lock);
	if (history->dropped.first_ms == 0)
		history->dropped.first_ms = log->dropped_period.first_ms;
	history->dropped.last_ms = MAX(history->dropped.last_ms, log->dropped_period.last_ms);
	log->history = *history;
	(void)pthread_mutex_unlock(&log->recent_lock);
}

static struct record_history copy_history(struct audit_log *log)
{
	struct record_history history;

	(void)pthread_mutex_lock(&log->recent_lock);
	history = log->history;
	(void)pthread_mutex_unlock(&log->recent_lock);
	return history;
}

unsigned gateway_count_record_keepers(struct gateway *gw)
{
	return copy_history(gw->audit).n_members;
}

static void add_drops(struct record_gap *gap, const struct gateway *gw,
                      const struct record_history *history, int64_t until_ms)
{
	if (history->dropped.last_ms != 0 && history->dropped.first_ms < until_ms)
		record_gap_extend(gap, history->dropped.last_ms + 1, gw->config.node,
		                  "dropped records until");
}

/* --- Files ----------------------------------------------------------------------------------- */

/* Return when a file was begun, or 0 if it cannot be read. A quiet node's first record can be much
 * later than the creation of its file, and that of a copied file is earlier. */
static int64_t find_file_start(const char *path)
{
	char head[sizeof "{\"time\":\"" - 1 + TIMESTAMP_SIZE] = "";
	int64_t created_ms;
	int64_t record_ms;

	if (log_file_read_head(path, head, sizeof head - 1, &created_ms) != 0)
		return 0;
	if (!timestamp_parse(head + sizeof head - TIMESTAMP_SIZE, &record_ms))
		return created_ms;
	return MIN(created_ms, record_ms);
}

/* Return when the oldest file of a log was begun, or 0 if it has none. Sets *ret_is_full if that is
 * the last one that rotation keeps. */
static int64_t find_log_start(const char *path, unsigned old_files, bool *ret_is_full)
{
	char name[PATH_MAX + 16];

	for (unsigned number = old_files; number > 0; number--) {
		int64_t start_ms;

		(void)snprintf(name, sizeof name, "%s.%u", path, number);
		start_ms = find_file_start(name);
		*ret_is_full = start_ms != 0 && number == old_files;
		if (start_ms != 0)
			return start_ms;
	}
	return find_file_start(path);
}

/* Return since when the main log has all of its records, and add what rotation may have deleted
 * from any log to *rotated. */
static int64_t survey_logs(const struct audit_config *config, struct record_gap *rotated)
{
	int64_t main_start_ms = 0;

	for (size_t i = 0; i < AUDIT_FILES; i++) {
		char subject[PATH_MAX + 64];
		struct path_io_mark mark;
		char path[PATH_MAX];
		bool is_full = false;
		int64_t start_ms;

		(void)snprintf(path, sizeof path, "%s%s", config->path, log_suffixes[i]);
		path_io_enter(&mark, path);
		start_ms = find_log_start(path, config->files, &is_full);
		path_io_leave(&mark);
		(void)snprintf(subject, sizeof subject, "rotation keeps the records of %s", path);
		if (is_full)
			record_gap_extend(rotated, start_ms, subject, "only since");
		if (i == AUDIT_MAIN)
			main_start_ms = start_ms;
	}
	return main_start_ms != 0 ? main_start_ms : audit_log_wall_ms();
}

struct record_gap gateway_find_gap_in_files(struct gateway *gw, int64_t until_ms)
{
	const struct record_history history = copy_history(gw->audit);
	struct record_gap rotated = {0};
	struct record_gap gap =
	    record_gap_find(&history, gw->config.node, survey_logs(&gw->audit->config, &rotated));

	if (rotated.before_ms >= gap.before_ms)
		gap = rotated;
	add_drops(&gap, gw, &history, until_ms);
	return gap;
}

/* --- Memory ---------------------------------------------------------------------------------- */

struct record_gap gateway_find_gap_in_memory(struct gateway *gw, const json_t *filter)
{
	const bool wants_failures =
	    json_get_bool(filter, "failures") || json_get_bool(filter, "unsuccessful");
	struct audit_log *log = gw->audit;
	const struct record_history history = copy_history(log);
	struct record_gap gap = record_gap_find(
	    &history, gw->config.node, wants_failures ? log->failures_since_ms : log->started_ms);

	(void)pthread_mutex_lock(&log->recent_lock);
	record_gap_extend(&gap, recent_calls_kept_since(&log->recent, filter), gw->config.node,
	                  "has its records in memory only since");
	(void)pthread_mutex_unlock(&log->recent_lock);
	add_drops(&gap, gw, &history, log->started_ms); /* memory has what this process dropped */
	return gap;
}

void gateway_report_recent_calls(struct gateway *gw, const json_t *filter, struct buf *b)
{
	if (json_get_bool(filter, "gaps")) {
		const struct record_gap gap = gateway_find_gap_in_memory(gw, filter);

		json_write_line(b, record_gap_encode(&gap));
	}
	gateway_find_recent_calls(gw, filter, b);
}

/* --- Failures of earlier runs ---------------------------------------------------------------- */

struct recall {
	json_t *lines; /* of the failures, as strings */
	size_t bytes;  /* read from the current log */
	int64_t cut_ms;
};

static bool recall_line(void *arg, struct bytes_view line)
{
	struct recall *recall = arg;
	char time[TIMESTAMP_SIZE];
	int64_t time_ms;

	recall->bytes += line.len;
	if (!audit_line_time(line, time) || !timestamp_parse(time, &time_ms))
		return recall->bytes < 2 * (size_t)RECALL_BYTES_MAX;
	if (recall->bytes >= RECALL_BYTES_MAX) {
		recall->cut_ms = MAX(recall->cut_ms, time_ms + 1);
		return false;
	}
	if (audit_line_is_unsuccessful(audit_line_fields(line)))
		(void)json_array_append_new(recall->lines,
		                            json_sprintf("%.*s\n", (int)line.len, line.at));
	return true;
}

static int compare_lines(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* The logs are merged by time, with which each line starts. */
static void remember_in_order(struct audit_log *log, const json_t *lines)
{
	const size_t n = json_array_size(lines);
	const char **sorted = xcalloc(n + 1, sizeof *sorted);

	for (size_t i = 0; i < n; i++)
		sorted[i] = json_string_value(json_array_get(lines, i));
	qsort(sorted, n, sizeof *sorted, compare_lines);
	(void)pthread_mutex_lock(&log->recent_lock);
	for (size_t i = 0; i < n; i++) {
		const struct bytes_view line = text_view(sorted[i]);
		const bool was_executed =
		    audit_line_outcome(audit_line_fields(line)) < CALL_OUTCOME_INVALID;

		recent_calls_add(&log->recent, was_executed ? RECORD_READ : RECORD_NOT_EXECUTED,
		                 line);
	}
	(void)pthread_mutex_unlock(&log->recent_lock);
	free(sorted);
}

void gateway_recall_failures(struct gateway *gw)
{
	struct audit_log *log = gw->audit;
	json_auto_t *lines = json_array();
	struct recall recall = {.lines = lines};
	struct record_gap rotated = {0};
	const int64_t start_ms = survey_logs(&log->config, &rotated);

	for (size_t i = 0; i < AUDIT_FILES; i++) {
		char path[PATH_MAX];
		int error;

		(void)snprintf(path, sizeof path, "%s%s", log->config.path, log_suffixes[i]);
		recall.bytes = 0;
		error = reverse_lines_read(path, log->config.files, &(struct log_position){0},
		                           recall_line, &recall);
		if (error != 0 && error != ECANCELED)
			recall.cut_ms = log->started_ms;
	}
	remember_in_order(log, lines);
	log->failures_since_ms = MAX(MAX(start_ms, rotated.before_ms), recall.cut_ms);
}
