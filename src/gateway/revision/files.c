#include "gateway/revision/files.h"

#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/auth/digest_key.h"
#include "gateway/catalog/upstream_config.h"
#include "gateway/core/digest.h"
#include "gateway/core/sealing.h"
#include "gateway/core/state.h"
#include "gateway/revision/agreement.h"
#include "gateway/revision/change.h"
#include "gateway/revision/file_action.h"
#include "lib/base/json_text.h"
#include "lib/os/async_writer.h"
#include "lib/os/atomic_file.h"
#include "lib/os/file_watch.h"
#include "lib/os/regular_file.h"
#include "upstream/config/layout.h"
#include "upstream/document.h"
#include "upstream/provider/jsonc.h"
#include "upstream/reload.h"

enum {
	POLL_INTERVAL_US = 250000,
	POLLS_PER_ROUND = 4, /* reports are sent, and failed reads repeated, once per round */
	SETTLE_US = 500000,  /* edits of both files within this time become one revision */
	RETRY_US = 500000,   /* doubles with each failure */
	STARTUP_POLLS = 20,
	FAILURES_MAX = 7,
	FAILURES_BEFORE_ALARM = 4,
	ERROR_MAX = 640,
	RECORDS_FORMAT = 1,
	SERVED_DIGEST_BYTES = 32,
};

/* Peer messages with the digest of what a node serves. Release 0.4.0 also sends them. */
static const uint8_t served_messages[REVISION_PARTS] = {FILES_SERVERS_DIGEST, FILES_RULES_DIGEST};

struct watched_file {
	const char *path; /* NULL if none is configured */
	struct file_watch *watch;
	json_t *document; /* owned; NULL if it cannot be read or parsed */
	uint64_t digest;  /* of document; 0 if there is none, or until it is computed */
	bool missing;
	bool served;           /* document was put in force as the node's own */
	char error[ERROR_MAX]; /* why there is no document, or why it was rejected */
	uint64_t submitted;    /* digest of an edit that may yet be committed, or 0 */
	struct file_record record;
	struct file_record current; /* this part of the current revision */
	enum file_action action;
};

struct revision_files {
	struct gateway *gw;
	struct watched_file parts[REVISION_PARTS];
	int64_t polled_us;
	uint64_t polls;

	struct replica_request members_query;
	struct member_names members; /* all zero until the node has replied */
	struct agreement agreement;
	bool compared; /* some member has a file, so there is something to compare */
	bool reported; /* this process has reported its files for adoption */

	bool settled;           /* the latest comparison with the revision found no edit to apply */
	bool changing;          /* waiting for the result of a change */
	bool rejected_together; /* an edit of either file then retries both */
	unsigned failures;      /* consecutive ones since the last edit */
	char last_error[ERROR_MAX];
	int64_t next_change_us;

	char records_path[PATH_MAX];
	uint64_t records_cluster_id;
	struct async_writer *writer; /* started by the first write */
	atomic_bool unsaved;

	char alarm[ALARM_TEXT_MAX]; /* as last sent to the node */
	char status[ALARM_TEXT_MAX];
};

/* Formatting and the order of keys do not count, except for the order of the upstreams. */
static uint64_t digest_document(const struct gateway *gw, json_t *document)
{
	const size_t flags = JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY;
	const size_t len = json_dumpb(document, NULL, 0, flags);
	char *text = len == 0 ? NULL : malloc(len);
	json_auto_t *list = NULL;
	const char *name;
	json_t *entry;

	if (text != NULL && json_dumpb(document, text, len, flags) == len)
		list = json_pack("[s, s%]", "configuration file", text, len);
	free(text);
	if (list == NULL)
		return 0;
	json_object_foreach (upstream_config_entries(document), name, entry)
		(void)json_array_append_new(list, json_string(name));
	return gateway_json_digest(gw, list) | 1;
}

static struct file_record describe_revision(const struct gateway *gw, uint64_t number,
                                            enum revision_part part)
{
	struct file_record result = {.revision = number};
	json_t *document;

	if (revision_read(gw, number, part, &document) == ST_OK) {
		result.digest = digest_document(gw, document);
		json_decref(document);
	}
	return result;
}

/* --- Records --------------------------------------------------------------------------------- */

static void load_records(struct revision_files *files)
{
	const char *cause;
	uint8_t format;
	AUTO_BUF b = buf_with_limit(ERROR_MAX);
	bool valid = regular_file_read(files->records_path, &b, &cause) == ST_OK;
	struct cursor c = cursor_of(b.base, b.len);

	valid = valid && cursor_u8(&c, &format) == ST_OK && format == RECORDS_FORMAT;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++)
		valid = valid && cursor_u64(&c, &files->parts[p].record.revision) == ST_OK &&
		        cursor_u64(&c, &files->parts[p].record.digest) == ST_OK;
	if (!valid || cursor_u64(&c, &files->records_cluster_id) != ST_OK)
		files->records_cluster_id = 0;
}

/* Runs on the writer's thread. */
static void write_records(void *arg, const void *bytes, size_t len)
{
	struct revision_files *files = arg;

	if (atomic_file_replace(files->records_path, 0600, bytes, len) != ST_OK)
		files->unsaved = true;
}

static void save_records(struct revision_files *files)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	if (!atomic_exchange(&files->unsaved, false))
		return;
	buf_u8(&b, RECORDS_FORMAT);
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		buf_u64(&b, files->parts[p].record.revision);
		buf_u64(&b, files->parts[p].record.digest);
	}
	buf_u64(&b, files->records_cluster_id);
	if (buf_status(&b) != ST_OK ||
	    (files->writer == NULL &&
	     async_writer_new(write_records, files, &files->writer) != ST_OK) ||
	    async_writer_enqueue(files->writer, b.base, b.len) != ST_OK)
		files->unsaved = true;
}

static void set_record(struct revision_files *files, struct watched_file *file,
                       struct file_record record)
{
	if (file->record.revision != record.revision || file->record.digest != record.digest)
		files->unsaved = true;
	file->record = record;
}

/* Replace records that are missing or belong to another cluster, as they do after a restore. An
 * adoption proves that the reported files agreed, even if they have been edited in the meantime. */
static void reset_records(struct revision_files *files)
{
	json_auto_t *history = revision_history(files->gw);
	const char *via =
	    json_opt_str(json_array_get(history, json_array_size(history) - 1), "via");
	const bool adopted = files->reported && via != NULL && strcmp(via, "file") == 0;

	for (enum revision_part p = 0; p < REVISION_PARTS; p++)
		files->parts[p].record =
		    adopted ? describe_revision(files->gw, 1, p) : (struct file_record){0};
	files->records_cluster_id = files->members.cluster_id;
	files->unsaved = true;
}

/* --- Reading the files ----------------------------------------------------------------------- */

static void read_file(struct watched_file *file)
{
	const char *cause;
	AUTO_BUF probe = buf_with_limit(1);

	json_decref(file->document);
	file->error[0] = '\0';
	file->digest = 0;
	file->document = jsonc_load_file(file->path, file->error, sizeof file->error);
	file->missing =
	    file->document == NULL && regular_file_read(file->path, &probe, &cause) == ST_NOT_FOUND;
}

static void serve_file(struct gateway *gw, enum revision_part part)
{
	struct watched_file *file = &gw->revision_files->parts[part];

	if (part == REVISION_RULES) {
		file->served = access_apply(
		    gw, file->document, file->document == NULL ? file->error : file->path, false);
	} else if (file->document != NULL) {
		file->served =
		    upstream_set_apply(gw->config.upstreams, file->document, false) == ST_OK;
	} else {
		upstream_set_report_file_error(gw->config.upstreams, file->error);
	}
}

static void poll_file(struct revision_files *files, enum revision_part part)
{
	struct watched_file *file = &files->parts[part];
	struct watched_file *other = &files->parts[REVISION_PARTS - 1 - part];
	const bool changed = file->watch != NULL && file_watch_poll(file->watch);

	/* A failed read is repeated, because the watch does not notice a change of permissions. */
	if (!changed && (file->document != NULL || files->polls % POLLS_PER_ROUND != 0))
		return;
	read_file(file);
	if (revision_current(files->gw).number == 0)
		serve_file(files->gw, part);
	if (!changed)
		return;
	if (file->submitted != 0)
		revision_change_cancel(files->gw, files);
	if (files->rejected_together && other->document != NULL)
		other->error[0] = '\0';
	files->failures = 0;
	/* The members take turns, so that an edit that reaches them all is usually tried once. */
	files->next_change_us = files->polled_us + SETTLE_US * (int64_t)(1 + files->members.self);
}

/* Returns NULL if any of the file is invalid, because a fallback may then be in force. */
static json_t *served_document(const struct gateway *gw, enum revision_part part)
{
	const struct watched_file *file = &gw->revision_files->parts[part];
	char error[UPSTREAM_REASON_MAX];

	if (part == REVISION_SERVERS && file->path != NULL &&
	    upstream_set_find_config_error(gw->config.upstreams, error))
		return NULL;
	return file->served ? file->document : NULL;
}

bool revision_files_changes_upstream(const struct gateway *gw, const char *name)
{
	const json_t *own = gw->revision_files->parts[REVISION_SERVERS].document;

	return gw->config.files_seed_only && revision_current(gw).number != 0 && own != NULL &&
	       !upstream_document_same_entry(own, upstream_set_document(gw->config.upstreams),
	                                     name);
}

/* --- Changes --------------------------------------------------------------------------------- */

static void on_change_done(void *arg, const struct revision_change_result *result)
{
	struct revision_files *files = arg;
	const bool rejected = result->outcome == CHANGE_REJECTED;
	const bool agreed =
	    result->outcome == CHANGE_APPLIED || result->outcome == CHANGE_IDENTICAL;

	files->changing = false;
	files->failures = agreed ? 0 : files->failures + (files->failures < FAILURES_MAX);
	files->next_change_us = files->polled_us + ((int64_t)RETRY_US << files->failures);
	(void)snprintf(files->last_error, ERROR_MAX, "%s", result->error);
	files->rejected_together = rejected;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		struct watched_file *file = &files->parts[p];

		if (file->submitted == 0)
			files->rejected_together = false;
		else if (agreed)
			set_record(files, file,
			           (struct file_record){result->number, file->submitted});
		else if (!rejected)
			continue;
		else if (file->submitted == file->digest)
			(void)snprintf(file->error, ERROR_MAX, "%s", result->error);
		file->submitted = 0;
	}
	save_records(files);
}

/* Returns false if the caller must try again later. */
static bool start_change(struct revision_files *files, struct revision_change *change)
{
	if (files->changing || files->polled_us < files->next_change_us ||
	    !frontend_is_serving(files->gw->frontend))
		return false;
	change->from_file = true;
	change->via = "file";
	change->author = files->members.names[files->members.self];
	files->changing = revision_change_start(files->gw, change, on_change_done, files) == ST_OK;
	return files->changing;
}

static void decide_action(struct revision_files *files, enum revision_part part)
{
	const struct revision revision = revision_current(files->gw);
	struct watched_file *file = &files->parts[part];

	if (file->current.revision != revision.changed[part] || file->current.digest == 0) {
		file->current = describe_revision(files->gw, revision.number, part);
		file->current.revision = revision.changed[part];
		if (file->current.digest != 0 && file->document != NULL)
			file->error[0] = '\0'; /* a missing secrets key may have been the cause */
		if (file->submitted != 0 && file->submitted == file->current.digest)
			set_record(files, file, file->current);
	}
	file->action = file_action_decide(file->digest, file->record, file->current);
	if (file->action == FILE_AGREE) {
		set_record(files, file, file->current);
		file->error[0] = '\0';
	} else if (file->action == FILE_REMEMBER) {
		set_record(files, file, (struct file_record){.digest = file->digest});
	} else if (file->path == NULL) { /* removing the setting is not an edit */
		file->action = FILE_IGNORE;
	}
}

static void describe_file(const struct revision_files *files, enum revision_part part,
                          struct buf *status, struct buf *alarm)
{
	const struct watched_file *file = &files->parts[part];
	const bool pending = file->action == FILE_APPLY && file->error[0] == '\0';
	const char *error =
	    pending && files->failures >= FAILURES_BEFORE_ALARM ? files->last_error : file->error;
	const char *name = agreement_part_name(part);
	/* Whoever has set mcp_rules_file expects access control. */
	const bool is_open = part == REVISION_RULES && !access_has_rules(files->gw) &&
	                     (file->missing || file->record.revision == 0);

	if (file->path == NULL || file->action == FILE_AGREE)
		return;
	buf_printf(status, "%sthe %s file %s", status->len == 0 ? "" : "; ", name,
	           file->missing ? "is missing"
	           : pending     ? "is being applied"
	                         : "differs from the revision in force");
	if (is_open)
		error = "the revision has no rules, so every accepted client may use all upstreams";
	else if (file->missing || (file->action != FILE_REFUSE && error[0] == '\0'))
		return;
	/* Causes are shortened to leave room for the commands. */
	buf_printf(alarm, "%s", alarm->len == 0 ? "" : ". ");
	if (file->action == FILE_REFUSE)
		buf_printf(alarm,
		           "the %s file is not based on revision %llu, which the edit could undo",
		           name, (unsigned long long)file->current.revision);
	else
		buf_printf(alarm, "%.*s", alarm->len == 0 ? 480 : 160, error);
	buf_printf(alarm, ". Check the file, then run `erlmcp-admin apply --%s %s`", name,
	           file->path);
}

static void apply_edits(struct revision_files *files, struct buf *status, struct buf *alarm)
{
	struct revision_change change = {0};
	bool edited = false;

	if (files->records_cluster_id != files->members.cluster_id)
		reset_records(files);
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		const struct watched_file *file = &files->parts[p];

		decide_action(files, p);
		describe_file(files, p, status, alarm);
		if (file->action != FILE_APPLY || file->error[0] != '\0')
			continue;
		change.parts[p] = file->document;
		change.expected[p] = file->record.revision;
		edited = true;
	}
	save_records(files);
	files->settled = !edited;
	if (!edited || !start_change(files, &change))
		return;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++)
		files->parts[p].submitted = change.parts[p] == NULL ? 0 : files->parts[p].digest;
}

bool revision_files_are_settling(const struct gateway *gw)
{
	const struct revision_files *files = gw->revision_files;

	return revision_current(gw).number != 0 && !gw->config.files_seed_only && !files->settled &&
	       files->polls < STARTUP_POLLS;
}

/* --- Before the first revision --------------------------------------------------------------- */

/* A lost message is replaced by the next one. */
static void broadcast(struct frontend *f, uint8_t type, const uint8_t *bytes, size_t len)
{
	uint64_t peers[MEMBERS_MAX];

	for (size_t n = frontend_peer_list(f, peers, MEMBERS_MAX); n > 0; n--)
		(void)!frontend_peer_send(f, peers[n - 1], (struct bytes_view){&type, 1},
		                          (struct bytes_view){bytes, len});
}

static const uint8_t *served_digest(const struct gateway *gw, enum revision_part part)
{
	return part == REVISION_RULES ? access_digest(gw) : upstream_config_digest(gw);
}

static void compare_served(struct revision_files *files, enum revision_part part)
{
	const bool active = files->compared && revision_current(files->gw).number == 0;
	const uint8_t *digest = served_digest(files->gw, part);
	struct frontend *f = files->gw->frontend;

	if (active && digest != NULL && files->polls % POLLS_PER_ROUND == 0)
		broadcast(f, served_messages[part], digest, SERVED_DIGEST_BYTES);
	frontend_set_alarm(
	    f, part == REVISION_RULES ? ALARM_RULES_DIFFER : ALARM_UPSTREAMS_DIFFER,
	    active && agreement_is_overdue(&files->agreement, part, files->polled_us)
	        ? "what a client can use depends on the node that it reaches. Install "
	          "the same file on all nodes, or run `erlmcp-admin apply`"
	        : NULL);
}

bool revision_files_rules_differ(const struct gateway *gw)
{
	const struct agreement_peer *peers = gw->revision_files->agreement.peers;

	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		if (peers[i].has_rules && peers[i].differs_since_us[REVISION_RULES] != 0 &&
		    peers[i].expires_us > frontend_now_us(gw->frontend))
			return true;
	}
	return false;
}

/* A report has a u64 digest and a u8 state for each part, then the node's name. */
static void send_report(struct revision_files *files, const struct files_report *report)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		buf_u64(&b, report->digests[p]);
		buf_u8(&b, report->states[p]);
	}
	buf_printf(&b, "%s", files->members.names[files->members.self]);
	if (buf_status(&b) == ST_OK)
		broadcast(files->gw->frontend, FILES_REPORT, b.base, b.len);
}

/* Return the entry of a process that has sent a valid message about its files. */
static struct agreement_peer *note_sender(struct gateway *gw, uint64_t from)
{
	gw->revision_files->compared = true;
	return agreement_touch(&gw->revision_files->agreement, from, frontend_now_us(gw->frontend));
}

static void receive_report(struct gateway *gw, uint64_t from, struct cursor c)
{
	struct files_report report = {0};

	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		if (cursor_u64(&c, &report.digests[p]) != ST_OK ||
		    cursor_u8(&c, &report.states[p]) != ST_OK || report.states[p] > FILE_LACKS_KEY)
			return;
	}
	(void)snprintf(report.node, sizeof report.node, "%.*s", (int)c.left, (const char *)c.at);
	note_sender(gw, from)->report = report;
}

static void receive_digest(struct gateway *gw, uint64_t from, enum revision_part part,
                           const uint8_t *digest)
{
	static const uint8_t no_rules[SERVED_DIGEST_BYTES];
	struct agreement_peer *peer = note_sender(gw, from);
	const uint8_t *own = served_digest(gw, part);

	if (part == REVISION_RULES)
		peer->has_rules = memcmp(digest, no_rules, sizeof no_rules) != 0;
	if (own != NULL)
		agreement_compare(peer, part, memcmp(own, digest, SERVED_DIGEST_BYTES) != 0,
		                  frontend_now_us(gw->frontend));
}

void revision_files_on_message(struct gateway *gw, uint64_t from, struct bytes_view message)
{
	const enum peer_message_type type = peer_message_type_of(message);

	if (type == FILES_REPORT)
		receive_report(gw, from, cursor_of(message.at + 1, message.len - 1));
	else if (message.len == 1 + SERVED_DIGEST_BYTES)
		receive_digest(gw, from,
		               type == FILES_RULES_DIGEST ? REVISION_RULES : REVISION_SERVERS,
		               message.at + 1);
}

static void adopt_files(struct revision_files *files, struct buf *status)
{
	struct revision_change change = {.force = true}; /* every member already serves it */
	const struct gateway *gw = files->gw;
	struct files_report own = {0};

	buf_printf(status, "not adopted as a revision yet");
	if (!revision_is_supported(gw)) {
		buf_printf(status,
		           "; a member runs release 0.4.0, or the state version is still 1");
		return;
	}
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		change.parts[p] = served_document(gw, p);
		own.digests[p] = files->parts[p].digest;
		if (change.parts[p] == NULL || own.digests[p] == 0)
			own.states[p] = FILE_INVALID;
		else if (p == REVISION_SERVERS && !sealing_is_available(gw))
			own.states[p] = FILE_LACKS_KEY;
		else if (p == REVISION_SERVERS && !revision_seals_servers(gw) &&
		         upstream_document_find_literal(change.parts[p]) != NULL)
			own.states[p] = FILE_HAS_LITERALS;
	}
	if (!files->reported || files->polls % POLLS_PER_ROUND == 0)
		send_report(files, &own);
	files->reported = true;
	if (!agreement_can_adopt(&files->agreement, &files->members, &own, files->polled_us,
	                         status))
		buf_printf(status, ". Correct that, or run `erlmcp-admin apply`");
	else if (files->members.self == 0 && !start_change(files, &change) &&
	         files->last_error[0] != '\0')
		buf_printf(status, "; %s", files->last_error);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static void on_members(struct replica_request *req, const struct ipc_reply *reply)
{
	struct revision_files *files = CONTAINER_OF(req, struct revision_files, members_query);

	if (reply->outcome == IPC_DONE && reply->len == sizeof files->members)
		memcpy(&files->members, reply->bytes, reply->len);
}

/* Obtain what decisions about the files depend on. Returns false while some of it is missing. */
static bool gather_inputs(struct revision_files *files)
{
	struct gateway *gw = files->gw;
	const bool has_revision = revision_current(gw).number != 0;

	if (files->records_path[0] == '\0' || (!files->compared && !has_revision) ||
	    !frontend_is_serving(gw->frontend))
		return false;
	if (files->members_query.id == 0 && (!has_revision || files->members.cluster_id == 0))
		frontend_query_node(gw->frontend, &files->members_query, TO_NODE_MEMBERS, NULL, 0);
	digest_key_load(gw);
	if (!gw->digest_key_known || files->members.cluster_id == 0 ||
	    (revision_is_supported(gw) && !revision_is_confirmed(gw)))
		return false;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		if (files->parts[p].digest == 0)
			files->parts[p].digest = digest_document(gw, files->parts[p].document);
	}
	return true;
}

/* Move the contents of b to text, and return whether that has changed it. */
static bool replace_text(char text[ALARM_TEXT_MAX], struct buf *b)
{
	char next[ALARM_TEXT_MAX] = "";
	bool changed;

	if (b->len > 0)
		(void)snprintf(next, sizeof next, "%.*s", (int)b->len, (const char *)b->base);
	buf_close(b);
	changed = strcmp(text, next) != 0;
	memcpy(text, next, sizeof next);
	return changed;
}

/* A node that is not serving cannot compare its files with the revision, but it can find a typo. */
static void report_unreadable_files(struct revision_files *files)
{
	if (revision_current(files->gw).number == 0 || files->gw->config.files_seed_only)
		return;
	for (enum revision_part p = 0; p < REVISION_PARTS && files->alarm[0] == '\0'; p++) {
		if (files->parts[p].document != NULL || files->parts[p].missing)
			continue;
		(void)snprintf(files->alarm, sizeof files->alarm, "%.320s. Correct the file",
		               files->parts[p].error);
		frontend_set_alarm(files->gw->frontend, ALARM_EDIT_NOT_APPLIED, files->alarm);
	}
}

void revision_files_tick(struct gateway *gw)
{
	struct revision_files *files = gw->revision_files;
	struct frontend *f = gw->frontend;
	struct buf status = buf_with_limit(SIZE_MAX);
	struct buf alarm = buf_with_limit(SIZE_MAX);

	if (frontend_now_us(f) - files->polled_us < POLL_INTERVAL_US)
		return;
	files->polled_us = frontend_now_us(f);
	files->polls++;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		poll_file(files, p);
		compare_served(files, p);
	}
	if (!gather_inputs(files)) {
		report_unreadable_files(files);
		return;
	}
	if (revision_current(gw).number == 0 && files->members.n > 1)
		adopt_files(files, &status);
	else if (revision_current(gw).number != 0 && !gw->config.files_seed_only)
		apply_edits(files, &status, &alarm);
	if (replace_text(files->status, &status))
		frontend_notify_node(f, TO_NODE_FILES_STATUS, files->status, sizeof files->status);
	if (replace_text(files->alarm, &alarm))
		frontend_set_alarm(f, ALARM_EDIT_NOT_APPLIED, NULL); /* to replace its text */
	frontend_set_alarm(f, ALARM_EDIT_NOT_APPLIED,
	                   files->alarm[0] == '\0' ? NULL : files->alarm);
}

enum status revision_files_open(struct gateway *gw, struct uv_loop_s *loop)
{
	const char *const paths[REVISION_PARTS] = {gw->config.servers_file, gw->config.rules_file};
	struct revision_files *files = calloc(1, sizeof *files);

	if (files == NULL)
		return ST_NOMEM;
	gw->revision_files = files;
	files->gw = gw;
	files->members_query.on_reply = on_members;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		struct watched_file *file = &files->parts[p];

		*file = (struct watched_file){.document = json_null(), .served = true};
		if (paths[p] == NULL || paths[p][0] == '\0')
			continue;
		if (file_watch_open(loop, paths[p], &file->watch) != ST_OK)
			return ST_NOMEM;
		files->compared = true;
		file->path = paths[p];
		read_file(file);
		if (p == REVISION_RULES) /* the node has already loaded the servers */
			serve_file(gw, p);
	}
	if (gw->config.data_dir != NULL && gw->config.data_dir[0] != '\0') {
		(void)snprintf(files->records_path, PATH_MAX, "%s/config_files",
		               gw->config.data_dir);
		load_records(files);
	}
	return ST_OK;
}

void revision_files_close(struct gateway *gw)
{
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		file_watch_close(gw->revision_files->parts[p].watch);
		gw->revision_files->parts[p].watch = NULL;
	}
}

void revision_files_free(struct revision_files *files)
{
	if (files == NULL)
		return;
	async_writer_free(files->writer);
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		file_watch_close(files->parts[p].watch);
		json_decref(files->parts[p].document);
	}
	free(files);
}
