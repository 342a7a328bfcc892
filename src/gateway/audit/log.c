/* The audit log: formatting, the buffer of recent calls, and what is dropped when the file cannot
 * keep up (doc/operations/audit-log.md). */
#include "gateway/audit/log.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "audit/redact.h"
#include "gateway/audit/audit.h"
#include "gateway/core/state.h"
#include "mcp/payload.h"
#include "os/line_writer.h"
#include "os/loop_thread.h"
#include "upstream/upstream.h"

enum {
	/* A class of records is dropped while the file's backlog has this many bytes. */
	NOT_EXECUTED_BACKLOG_MAX = 1 << 20,
	READ_BACKLOG_MAX = 4 << 20,
	MUTATING_BACKLOG_MAX = 16 << 20,
	/* The log counts as failing before that, which leaves room for the running calls. */
	WRITABLE_BACKLOG_MAX = 6 << 20,
	STALLED_TICKS_MAX = 5000 / LOOP_THREAD_TICK_MS,
	/* Anyone can cause denials. This rate, which applies to each outcome, keeps them from
	 * filling the disk and from rotating other records away. */
	ALLOWANCE_PER_TICK = (16 << 10) * LOOP_THREAD_TICK_MS / 1000,
	ALLOWANCE_MAX = 512 << 10,
	REFUSAL_ALARM_US = 10000000, /* how long the alarm outlasts a refusal by the store */
};

/* --- Lifecycle ------------------------------------------------------------------------------- */

struct audit_log *audit_log_new(struct gateway *gw)
{
	struct audit_log *log = malloc(sizeof *log);

	if (log == NULL)
		return NULL;
	*log = (struct audit_log){.gateway = gw, .recent_lock = PTHREAD_MUTEX_INITIALIZER};
	buf_init(&log->line, SIZE_MAX);
	recent_calls_init(&log->recent);
	write_ahead_init(&log->write_ahead);
	for (size_t i = 0; i < CALL_OUTCOME_COUNT; i++)
		log->allowance[i] = ALLOWANCE_MAX;
	return log;
}

void audit_log_free(struct audit_log *log)
{
	if (log == NULL)
		return;
	line_writer_close(log->writer);
	write_ahead_close(&log->write_ahead);
	recent_calls_close(&log->recent);
	buf_close(&log->line);
	free(log);
}

static bool stdout_is_discarded(void)
{
	struct stat out;
	struct stat null;

	return fstat(STDOUT_FILENO, &out) == 0 && S_ISCHR(out.st_mode) &&
	       stat("/dev/null", &null) == 0 && out.st_rdev == null.st_rdev;
}

enum status gateway_configure_audit(struct gateway *gw, const struct audit_config *config,
                                    char *error, size_t cap)
{
	const bool to_stdout =
	    strcmp(config->path, "stdout") == 0 || strcmp(config->path, "-") == 0;
	const struct line_writer_config destination = {to_stdout ? NULL : config->path,
	                                               config->file_bytes, config->files};
	int cause;

	gw->audit->config = *config;
	if (config->path[0] == '\0')
		return ST_OK;
	if (to_stdout && stdout_is_discarded()) {
		(void)snprintf(error, cap,
		               "audit_log is stdout, which is discarded: set it to a file, or run "
		               "`erlmcp foreground`");
		return ST_INVALID;
	}
	cause = line_writer_open(&destination, &gw->audit->writer);
	if (cause == 0)
		return ST_OK;
	(void)snprintf(error, cap,
	               "%.200s: %s. Set audit_log to a file in a directory that exists and that "
	               "this user can write to",
	               config->path, strerror(cause));
	return ST_IO;
}

/* --- Adding records -------------------------------------------------------------------------- */

static void redact_known_secrets(const void *arg, char *text, size_t cap)
{
	const struct gateway_config *config = arg;

	redact_literal(text, config->token);
	redact_literal(text, config->secret);
	if (config->upstreams != NULL)
		upstream_set_redact(config->upstreams, text, cap);
}

/* The URI is the only argument of resources/read. */
static void put_arguments(struct audit_log *log, const json_t *request)
{
	const json_t *params = json_object_get(request, "params");
	const json_t *arguments = json_object_get(params, "arguments");
	const json_t *uri = json_object_get(params, "uri");
	struct buf text;

	if (arguments == NULL && uri == NULL)
		return;
	buf_init(&text, SIZE_MAX);
	if (!payload_is_opaque(arguments)) {
		buf_printf(&text, arguments == NULL ? "{\"uri\":" : " ");
		payload_write(&text, arguments == NULL ? uri : arguments);
		buf_u8(&text, arguments == NULL ? '}' : ' ');
	}
	buf_printf(&log->line, ",\"arguments\":");
	redact_arguments(&log->line, text.len > 0 ? buf_view(&text) : payload_bytes(arguments),
	                 redact_known_secrets, &log->gateway->config);
	buf_close(&text);
}

struct bytes_view audit_log_format(struct audit_log *log, const struct call_record *record)
{
	buf_reset(&log->line);
	call_record_begin_json(&log->line, record);
	if (log->config.arguments)
		put_arguments(log, record->request);
	buf_bytes(&log->line, "}\n", 2);
	return buf_status(&log->line) == ST_OK ? buf_view(&log->line)
	                                       : (struct bytes_view){NULL, 0};
}

static uint64_t backlog_bytes(const struct audit_log *log)
{
	const struct line_writer_status status = line_writer_status(log->writer);

	return status.appended - status.durable;
}

static void remember(struct audit_log *log, enum record_class class, struct bytes_view line)
{
	(void)pthread_mutex_lock(&log->recent_lock);
	recent_calls_add(&log->recent, class, line);
	(void)pthread_mutex_unlock(&log->recent_lock);
}

bool audit_log_add(struct audit_log *log, enum record_class class, struct bytes_view line)
{
	static const uint64_t backlog_max[RECORD_CLASSES] = {
	    [RECORD_MUTATING] = MUTATING_BACKLOG_MAX,
	    [RECORD_READ] = READ_BACKLOG_MAX,
	    [RECORD_NOT_EXECUTED] = NOT_EXECUTED_BACKLOG_MAX};

	if (line.len > 0)
		remember(log, class, line);
	if (log->writer == NULL)
		return true;
	if (line.len == 0 || backlog_bytes(log) >= backlog_max[class] ||
	    !line_writer_append(log->writer, line)) {
		log->dropped++;
		return false;
	}
	/* The sooner this line is written, the less likely it is that a crash loses the outcome. */
	if (class == RECORD_MUTATING)
		line_writer_flush(log->writer);
	return true;
}

static enum record_class classify(const struct call_record *record)
{
	if (!record->executed)
		return RECORD_NOT_EXECUTED;
	return record->mutating ? RECORD_MUTATING : RECORD_READ;
}

bool audit_log_record(struct audit_log *log, const struct call_record *record)
{
	const enum record_class class = classify(record);
	const struct bytes_view line = audit_log_format(log, record);
	size_t *allowance = &log->allowance[record->outcome];

	if (class == RECORD_NOT_EXECUTED && log->writer != NULL) {
		if (line.len > *allowance) {
			remember(log, class, line);
			log->dropped++;
			return false;
		}
		*allowance -= line.len;
	}
	return audit_log_add(log, class, line);
}

bool audit_log_is_writable(const struct audit_log *log)
{
	return !log->failing && backlog_bytes(log) < WRITABLE_BACKLOG_MAX;
}

bool audit_log_rejects_calls(const struct audit_log *log)
{
	return log->writer != NULL && log->config.reject && !audit_log_is_writable(log);
}

const struct address_ranges *audit_log_trusted_proxies(const struct audit_log *log)
{
	return &log->config.trusted_proxies;
}

bool audit_log_has_file(const struct audit_log *log)
{
	return log->writer != NULL;
}

/* --- Monitoring ------------------------------------------------------------------------------ */

static const char *describe_problem(const struct audit_log *log, int error)
{
	const int64_t refused_us = log->write_ahead.refused_us;

	if (error == ENXIO || error == EPIPE)
		return "the pipe has no reader";
	if (error != 0)
		return strerror(error);
	if (!audit_log_is_writable(log))
		return "writes are too slow or do not complete";
	if (refused_us != 0 &&
	    frontend_now_us(log->gateway->frontend) - refused_us < REFUSAL_ALARM_US)
		return "the replicated state has no room for write-ahead records";
	return NULL;
}

static void update_alarm(const struct audit_log *log, int error)
{
	const char *problem = describe_problem(log, error);
	char detail[AUDIT_PROBLEM_MAX];

	if (problem != NULL)
		(void)snprintf(detail, sizeof detail,
		               "%.160s: %s. %s. Check the free space of its disk, or its reader "
		               "(doc/operations/audit-log.md)",
		               log->config.path, problem,
		               log->config.reject ? "This node rejects mutating calls"
		                                  : "This node may drop records");
	frontend_set_alarm(log->gateway->frontend, ALARM_AUDIT_LOG,
	                   problem == NULL ? NULL : detail);
}

/* Counting ticks rather than time keeps a suspended process from blaming its disk. */
void audit_log_tick(struct audit_log *log)
{
	struct line_writer_status status;

	if (log->writer == NULL)
		return;
	line_writer_flush(log->writer);
	status = line_writer_status(log->writer);
	if (status.durable == status.appended || status.durable != log->durable)
		log->stalled_ticks = 0;
	else if (log->stalled_ticks < STALLED_TICKS_MAX)
		log->stalled_ticks++;
	log->durable = status.durable;
	log->failing = status.error != 0 || log->stalled_ticks == STALLED_TICKS_MAX;
	for (size_t i = 0; i < CALL_OUTCOME_COUNT; i++) {
		if (log->allowance[i] < ALLOWANCE_MAX)
			log->allowance[i] += ALLOWANCE_PER_TICK;
	}
	update_alarm(log, status.error);
	write_ahead_tick(log);
}

void gateway_find_recent_calls(struct gateway *gw, const json_t *filter, struct buf *b)
{
	(void)pthread_mutex_lock(&gw->audit->recent_lock);
	recent_calls_find(&gw->audit->recent, filter, b);
	(void)pthread_mutex_unlock(&gw->audit->recent_lock);
}

uint64_t gateway_dropped_audit_records(const struct gateway *gw)
{
	return gw->audit->dropped;
}
