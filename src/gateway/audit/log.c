/* The audit log: formatting, the buffer of recent calls, and what is dropped when the file cannot
 * keep up (doc/operations/audit-log.md). */
#include "gateway/audit/log.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gateway/core/state.h"
#include "lib/base/alloc.h"
#include "lib/base/principal.h"
#include "lib/os/clock.h"
#include "lib/os/line_writer.h"
#include "lib/os/loop_thread.h"
#include "mcp/payload.h"
#include "telemetry/audit/redact.h"
#include "upstream/upstream.h"

enum {
	/* A class of records is dropped while the file's backlog has this many bytes. */
	NOT_EXECUTED_BACKLOG_MAX = 1 << 20,
	READ_BACKLOG_MAX = 4 << 20,
	MUTATING_BACKLOG_MAX = 16 << 20,
	/* The log counts as failing before that, which leaves room for the running calls. */
	WRITABLE_BACKLOG_MAX = 6 << 20,
	STALLED_TICKS_MAX = 5000 / LOOP_THREAD_TICK_MS,
	/* Anyone can cause denials. Each user may log 16 KiB of them per second and outcome. */
	UNEXECUTED_BYTES = 512 << 10,
	UNEXECUTED_REFILL_S = 32,
	ADDRESS_GROUPS = 8, /* callers without a name count as this many users */
	/* Each day, a user may fill this part of the main file with records of each class. */
	SHARE_DIVISOR = 10,
	SHARE_REFILL_S = 86400,
	LOGIN_REPEAT_S = 3600,
	REDACTED_TEXT_MAX = 1024,    /* longer than what is logged, so that no secret is split */
	REFUSAL_ALARM_US = 10000000, /* how long the alarm outlasts a refusal by the store */
};

/* --- Lifecycle ------------------------------------------------------------------------------- */

int64_t audit_log_wall_ms(void)
{
	return clock_us(CLOCK_REALTIME) / 1000;
}

struct audit_log *audit_log_new(struct gateway *gw)
{
	struct audit_log *log = xcalloc(1, sizeof *log);

	log->gateway = gw;
	log->started_ms = log->failures_since_ms = audit_log_wall_ms();
	log->recent_lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
	buf_init(&log->line, SIZE_MAX);
	recent_calls_init(&log->recent);
	write_ahead_init(&log->write_ahead);
	log->unexecuted.capacity = UNEXECUTED_BYTES;
	log->unexecuted.refill_us = (int64_t)UNEXECUTED_REFILL_S * 1000000;
	log->logins.capacity = 1;
	log->logins.refill_us = (int64_t)LOGIN_REPEAT_S * 1000000;
	return log;
}

void audit_log_free(struct audit_log *log)
{
	if (log == NULL)
		return;
	for (size_t i = 0; i < AUDIT_FILES; i++)
		line_writer_close(log->files[i].writer);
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

/* Open the file whose path is that of the main one with a suffix. Nothing is rotated in a directory
 * that is not writable, so the file is not needed there. Returns 0 or an errno value. */
static int open_beside(struct line_writer_config destination, const char *suffix,
                       struct audit_file *file)
{
	char path[PATH_MAX];
	int error;

	(void)snprintf(path, sizeof path, "%s%s", destination.path, suffix);
	destination.path = path;
	error = line_writer_open(&destination, &file->writer);
	return (error == EACCES || error == EROFS) && access(path, F_OK) != 0 ? 0 : error;
}

/* Shares matter only where there are users, and where rotation deletes records. In one day, a user
 * can spend an allowance twice: what it holds, and what is refilled. Returns 0 or an errno value.
 */
static int open_overflow(struct audit_log *log, struct line_writer_config destination)
{
	const struct gateway_config *config = &log->gateway->config;
	struct stat file;
	int error;

	if ((!config->api_keys && config->oauth == NULL) || destination.path == NULL ||
	    destination.rotate_bytes == 0 || lstat(destination.path, &file) != 0 ||
	    !S_ISREG(file.st_mode))
		return 0;
	log->shares.capacity = destination.rotate_bytes / SHARE_DIVISOR + 1;
	log->mutating.capacity = destination.rotate_bytes * destination.old_files / 2 + 1;
	log->shares.refill_us = log->mutating.refill_us = (int64_t)SHARE_REFILL_S * 1000000;
	error = open_beside(destination, AUDIT_OVERFLOW_SUFFIX, &log->files[AUDIT_OVERFLOW]);
	if (log->files[AUDIT_OVERFLOW].writer == NULL)
		return error;
	return open_beside(destination, AUDIT_MUTATING_SUFFIX, &log->files[AUDIT_MUTATING]);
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
	cause = line_writer_open(&destination, &gw->audit->files[AUDIT_MAIN].writer);
	if (cause == 0)
		cause = open_overflow(gw->audit, destination);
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
	if (config->previous_secret != NULL)
		redact_literal(text, config->previous_secret);
	if (config->upstreams != NULL)
		upstream_set_redact(config->upstreams, text, cap);
}

/* The URI is the only argument of resources/read. */
static void put_arguments(struct audit_log *log, const json_t *request)
{
	const json_t *params = json_object_get(request, "params");
	const json_t *arguments = json_object_get(params, "arguments");
	const json_t *uri = json_object_get(params, "uri");
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (arguments == NULL && uri == NULL)
		return;
	if (!payload_is_opaque(arguments)) {
		buf_printf(&text, arguments == NULL ? "{\"uri\":" : " ");
		payload_write(&text, arguments == NULL ? uri : arguments);
		buf_u8(&text, arguments == NULL ? '}' : ' ');
	}
	buf_printf(&log->line, ",\"arguments\":");
	redact_arguments(&log->line, text.len > 0 ? buf_view(&text) : payload_bytes(arguments),
	                 redact_known_secrets, &log->gateway->config);
}

/* Append the member `name` unless text is NULL. Configured secrets are recognized only if config is
 * not NULL. */
static void put_redacted(struct buf *b, const char *name, const char *text,
                         const struct gateway_config *config)
{
	char excerpt[REDACTED_TEXT_MAX];
	AUTO_BUF string = buf_with_limit(SIZE_MAX);

	if (text == NULL)
		return;
	redact_excerpt(config == NULL ? NULL : redact_known_secrets, config, text, strlen(text),
	               excerpt, sizeof excerpt);
	call_record_put_text(&string, excerpt);
	buf_printf(b, ",\"%s\":", name);
	redact_arguments(b, buf_view(&string), NULL, NULL);
}

struct bytes_view audit_log_format(struct audit_log *log, const struct call_record *record)
{
	buf_reset(&log->line);
	call_record_begin_json(&log->line, record);
	if (record->recovered) /* its reason is a constant, on the path of every mutating call */
		call_record_put_member(&log->line, "reason", record->reason);
	else
		put_redacted(&log->line, "reason", record->reason, &log->gateway->config);
	if (log->config.arguments)
		put_arguments(log, record->request);
	buf_bytes(&log->line, "}\n", 2);
	return buf_status(&log->line) == ST_OK ? buf_view(&log->line)
	                                       : (struct bytes_view){NULL, 0};
}

static uint64_t backlog_bytes(struct line_writer *writer)
{
	struct line_writer_status status;

	if (writer == NULL)
		return 0;
	status = line_writer_status(writer);
	return status.appended - status.durable;
}

static void remember(struct audit_log *log, enum record_class class, struct bytes_view line)
{
	(void)pthread_mutex_lock(&log->recent_lock);
	recent_calls_add(&log->recent, class, line);
	(void)pthread_mutex_unlock(&log->recent_lock);
}

static void count_dropped(struct audit_log *log)
{
	log->dropped++;
	(void)pthread_mutex_lock(&log->recent_lock);
	log->dropped_period.last_ms = audit_log_wall_ms();
	if (log->dropped_period.first_ms == 0)
		log->dropped_period.first_ms = log->dropped_period.last_ms;
	(void)pthread_mutex_unlock(&log->recent_lock);
}

bool audit_log_add(struct audit_log *log, enum audit_file_index file, enum record_class class,
                   struct bytes_view line)
{
	static const uint64_t backlog_max[RECORD_CLASSES] = {
	    [RECORD_MUTATING] = MUTATING_BACKLOG_MAX,
	    [RECORD_READ] = READ_BACKLOG_MAX,
	    [RECORD_NOT_EXECUTED] = NOT_EXECUTED_BACKLOG_MAX};
	struct line_writer *writer = log->files[file].writer;

	if (line.len > 0)
		remember(log, class, line);
	if (writer == NULL)
		return true;
	if (line.len == 0 || backlog_bytes(writer) >= backlog_max[class] ||
	    !line_writer_append(writer, line)) {
		count_dropped(log);
		return false;
	}
	/* The sooner this line is written, the less likely it is that a crash loses the outcome. */
	if (class == RECORD_MUTATING)
		line_writer_flush(writer);
	return true;
}

static enum record_class classify(const struct call_record *record)
{
	if (!record->executed)
		return RECORD_NOT_EXECUTED;
	return record->mutating ? RECORD_MUTATING : RECORD_READ;
}

/* Return whose allowances a record uses, or NULL for those of all anonymous clients. Anyone can
 * make up key IDs, so only that of a revoked key counts. */
static const char *charged_name(const struct call_record *record)
{
	return record->key_revoked ? record->key_id : record->user;
}

/* A client that floods the log without a credential affects only a part of the others. */
static uint64_t unexecuted_key(const struct call_record *record)
{
	const char *name = charged_name(record);
	const uint32_t group = name != NULL || record->address == NULL
	                           ? 0
	                           : principal_name_hash(record->address) % ADDRESS_GROUPS;

	return allowance_key(name, group * CALL_OUTCOME_COUNT + (uint32_t)record->outcome);
}

/* Only calls can be rejected (audit_log_rejects_user()), so changes through web pages and logins,
 * whose methods are in parentheses, must not share their file. */
static enum audit_file_index choose_file(struct audit_log *log, const struct call_record *record,
                                         size_t bytes, int64_t now_us)
{
	const enum record_class class = classify(record);

	if (log->files[AUDIT_OVERFLOW].writer == NULL ||
	    allowance_take(&log->shares, allowance_key(charged_name(record), class), bytes, now_us))
		return AUDIT_MAIN;
	if (class != RECORD_MUTATING || record->method == NULL || record->method[0] == '(' ||
	    log->files[AUDIT_MUTATING].writer == NULL)
		return AUDIT_OVERFLOW;
	allowance_charge(&log->mutating, allowance_key(record->user, 0), bytes, now_us);
	return AUDIT_MUTATING;
}

bool audit_log_record(struct audit_log *log, const struct call_record *record)
{
	const enum record_class class = classify(record);
	const struct bytes_view line = audit_log_format(log, record);
	const int64_t now_us = frontend_now_us(log->gateway->frontend);

	if (class == RECORD_NOT_EXECUTED && audit_log_has_file(log) &&
	    !allowance_take(&log->unexecuted, unexecuted_key(record), line.len, now_us)) {
		remember(log, class, line);
		count_dropped(log);
		return false;
	}
	return audit_log_add(log, choose_file(log, record, line.len, now_us), class, line);
}

bool audit_log_is_new_login(struct audit_log *log, const char *user, int64_t expires_ms)
{
	return allowance_take(&log->logins,
	                      allowance_key(user, (uint32_t)(expires_ms & UINT32_MAX)), 1,
	                      frontend_now_us(log->gateway->frontend));
}

void gateway_record_change(struct gateway *gw, const struct admin_change *change)
{
	AUTO_BUF line = buf_with_limit(SIZE_MAX);

	call_record_begin_json(&line, &(struct call_record){.time_ms = change->time_ms,
	                                                    .duration_us = -1,
	                                                    .method = RECORD_METHOD_ADMIN,
	                                                    .tool = change->action,
	                                                    .node = gw->config.node,
	                                                    .outcome = change->outcome,
	                                                    .mutating = true});
	call_record_put_member(&line, "via", change->via);
	if (change->operator_name != NULL && change->operator_name[0] != '\0')
		call_record_put_member(&line, "operator", change->operator_name);
	put_redacted(&line, "detail", change->detail, NULL);
	put_redacted(&line, "reason", change->reason, NULL);
	buf_bytes(&line, "}\n", 2);
	(void)audit_log_add(
	    gw->audit, AUDIT_MAIN, RECORD_MUTATING,
	    (struct bytes_view){line.base, buf_status(&line) == ST_OK ? line.len : 0});
}

bool audit_log_is_writable(const struct audit_log *log)
{
	for (size_t i = 0; i < AUDIT_FILES; i++) {
		if (backlog_bytes(log->files[i].writer) >= WRITABLE_BACKLOG_MAX)
			return false;
	}
	return !log->failing;
}

bool audit_log_has_arguments(const struct audit_log *log)
{
	return log->config.arguments;
}

bool audit_log_rejects_calls(const struct audit_log *log)
{
	return audit_log_has_file(log) && log->config.reject && !audit_log_is_writable(log);
}

bool audit_log_rejects_user(struct audit_log *log, const char *user)
{
	return log->config.reject && log->files[AUDIT_MUTATING].writer != NULL &&
	       allowance_is_overdrawn(&log->mutating, allowance_key(user, 0),
	                              frontend_now_us(log->gateway->frontend));
}

const struct address_ranges *audit_log_trusted_proxies(const struct audit_log *log)
{
	return &log->config.trusted_proxies;
}

bool audit_log_has_file(const struct audit_log *log)
{
	return log->files[AUDIT_MAIN].writer != NULL;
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

/* Counting ticks rather than time keeps a suspended process from blaming its disk. Returns the
 * writer's error. */
static int tick_file(struct audit_file *file)
{
	struct line_writer_status status;

	line_writer_flush(file->writer);
	status = line_writer_status(file->writer);
	if (status.durable == status.appended || status.durable != file->durable)
		file->stalled_ticks = 0;
	else if (file->stalled_ticks < STALLED_TICKS_MAX)
		file->stalled_ticks++;
	file->durable = status.durable;
	return status.error;
}

void audit_log_tick(struct audit_log *log)
{
	int error = 0;

	if (!audit_log_has_file(log))
		return;
	log->failing = false;
	for (size_t i = 0; i < AUDIT_FILES && log->files[i].writer != NULL; i++) {
		const int file_error = tick_file(&log->files[i]);

		error = error != 0 ? error : file_error;
		log->failing |= error != 0 || log->files[i].stalled_ticks == STALLED_TICKS_MAX;
	}
	update_alarm(log, error);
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
