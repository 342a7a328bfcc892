/* Before the first revision, each member serves its own files. In a cluster, those must become the
 * revision without an operator's help, but only if that changes nothing on any member. What the
 * files mean depends on the mode, which find_mode() derives on every tick:
 *
 *   UNCONFIRMED  The node knows no revision, but has made no confirmed read since it started or was
 *                fenced, so there may be one. It loads its files, but starts no upstreams. The read
 *                leads to FOLLOWED or SUPERSEDED, and admission as a new member to WITHHELD.
 *   FOLLOWED     There is no revision. The files are in force, and so is each edit. The members
 *                exchange reports. If all agree, the first of them starts the *adoption*, a change
 *                (change.h) that commits them. It is repeated with backoff until one succeeds. A
 *                single node waits for its first `apply` instead.
 *   WITHHELD     There is no revision, and this node is a new member (files.h), which serves
 *                nothing. To FOLLOWED once another member reports the same files.
 *   SUPERSEDED   There is a revision. Any mode can lead here, and this one is final. The files are
 *                still read, but only to report edits that have no effect.
 *
 * Invariant: a file is never put in force once this node knows a revision, and no request is served
 * from a new member's files until another member has reported the same ones.
 *
 * Members send two kinds of messages, once per round and without acknowledgment. A *report* has the
 * digests and states of the files, and decides on the adoption. A *served digest* covers what is
 * really in force, which differs if a file is invalid, and raises an alarm if members disagree. */
#include "gateway/revision/files.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/auth/digest_key.h"
#include "gateway/catalog/upstream_config.h"
#include "gateway/core/sealing.h"
#include "gateway/core/state.h"
#include "gateway/frontend/requests.h"
#include "gateway/revision/agreement.h"
#include "gateway/revision/change.h"
#include "gateway/revision/drift.h"
#include "gateway/revision/edits.h"
#include "lib/base/alloc.h"
#include "lib/base/backoff.h"
#include "lib/os/file_watch.h"
#include "lib/os/path_io.h"
#include "lib/os/regular_file.h"
#include "upstream/config/pins.h"
#include "upstream/document.h"
#include "upstream/reload.h"

enum {
	POLL_INTERVAL_US = 250000,
	POLLS_PER_ROUND = 4, /* reports are sent, and failed reads repeated, once per round */
	RETRY_US = 500000,   /* doubles with each failure */
	RETRY_MAX_US = 64000000,
	ERROR_MAX = 640,
	SERVED_DIGEST_BYTES = 32,
};

/* Peer messages with the digest of what a node serves. */
static const uint8_t served_messages[REVISION_PARTS] = {FILES_SERVERS_DIGEST, FILES_RULES_DIGEST};

enum files_mode { FILES_UNCONFIRMED, FILES_FOLLOWED, FILES_WITHHELD, FILES_SUPERSEDED };

/* The servers file or the rules file, as it was last read. */
struct watched_file {
	const char *path; /* NULL if none is configured; document is then JSON null */
	struct file_watch *watch;
	json_t *document;      /* owned; NULL if it cannot be read or parsed */
	uint64_t digest;       /* of document; 0 if there is none, or until it is computed */
	char error[ERROR_MAX]; /* why there is no document */
	bool missing;          /* that is because the file does not exist */
	bool may_be_outdated;  /* the last read was overdue */
	bool is_accepted;      /* the last attempt to load it, before any revision, succeeded */
	/* These contents were in force in FILES_FOLLOWED, so they do not count as an edit. */
	bool was_followed;
};

/* This node's attempts to commit the files as the first revision. */
struct adoption {
	bool is_running;
	unsigned failures;     /* since the last edit */
	int64_t due_us;        /* earliest time of the next attempt */
	char error[ERROR_MAX]; /* of the last one */
};

struct revision_files {
	struct gateway *gw;
	struct watched_file parts[REVISION_PARTS];
	int64_t polled_us;
	uint64_t polls;

	struct replica_request members_query;
	struct member_names members; /* all zero until the node has replied */
	bool has_had_inputs;         /* gather_inputs() has succeeded at least once */
	struct agreement agreement;
	bool any_member_has_files; /* otherwise there is nothing to compare or adopt */
	bool is_report_urgent;     /* the next one does not wait for the end of the round */
	/* From the admission until its files have matched, or been compared with a revision. */
	bool is_new_member;
	struct adoption adoption;

	struct credential_drift drift;

	struct file_edits *edits;    /* NULL if this node never has a revision */
	char status[ALARM_TEXT_MAX]; /* as last sent to the node */
};

static enum files_mode find_mode(const struct gateway *gw)
{
	if (revision_current(gw).number != 0)
		return FILES_SUPERSEDED;
	if (revision_withholds_files(gw))
		return FILES_WITHHELD;
	return revision_is_confirmed(gw) ? FILES_FOLLOWED : FILES_UNCONFIRMED;
}

/* --- Reading the files ----------------------------------------------------------------------- */

/* Returns false if the file is not responding, and the previous document was kept. */
static bool read_file(struct watched_file *file)
{
	const struct path_io_history before = *path_io_history();
	char error[ERROR_MAX] = "";
	json_t *document = pins_load_servers_file(file->path, error, sizeof error);
	const bool hangs = document == NULL && path_io_history()->timeouts != before.timeouts;
	const char *cause;
	AUTO_BUF probe = buf_with_limit(1);

	file->may_be_outdated = path_io_history()->delays != before.delays;
	if (hangs && file->document != NULL && !json_is_null(file->document))
		return false;
	memcpy(file->error, error, sizeof error);
	file->digest = 0;
	file->was_followed =
	    file->was_followed && upstream_document_equal(file->document, document);
	json_decref(file->document);
	file->document = document;
	file->missing = document == NULL && !hangs &&
	                regular_file_read(file->path, &probe, &cause) == ST_NOT_FOUND;
	return true;
}

/* The servers are loaded even while they are withheld, because no upstream starts then. */
static void serve_file(struct gateway *gw, enum revision_part part)
{
	struct watched_file *file = &gw->revision_files->parts[part];

	if (part == REVISION_RULES && find_mode(gw) == FILES_WITHHELD)
		return;
	if (part == REVISION_RULES && file->path == NULL) {
		(void)access_apply(gw, json_null(), "", true);
	} else if (part == REVISION_RULES) {
		file->is_accepted = access_apply(
		    gw, file->document, file->document == NULL ? file->error : file->path, false);
	} else if (file->document != NULL) {
		file->is_accepted =
		    upstream_set_apply(gw->config.upstreams, file->document, false) == ST_OK;
	} else {
		upstream_set_report_file_error(gw->config.upstreams, file->error);
	}
}

static void poll_file(struct revision_files *files, enum revision_part part)
{
	struct watched_file *file = &files->parts[part];
	const bool changed = file->watch != NULL && file_watch_poll(file->watch);
	const bool is_current = file->document != NULL && !file->may_be_outdated;

	/* A failed read is repeated, because the watch does not notice a change of permissions. */
	if (!changed && (is_current || files->polls % POLLS_PER_ROUND != 0))
		return;
	if (read_file(file) && find_mode(files->gw) != FILES_SUPERSEDED)
		serve_file(files->gw, part);
	if (!changed)
		return;
	files->adoption.failures = 0;
	files->adoption.due_us = files->polled_us + RETRY_US;
}

/* Returns NULL if any of the file is invalid, because a fallback may then be in force. */
static json_t *served_document(const struct gateway *gw, enum revision_part part)
{
	const struct watched_file *file = &gw->revision_files->parts[part];
	char error[UPSTREAM_REASON_MAX];

	if (part == REVISION_SERVERS && file->path != NULL &&
	    upstream_set_find_config_error(gw->config.upstreams, error))
		return NULL;
	return file->is_accepted ? file->document : NULL;
}

bool revision_files_changes_upstream(const struct gateway *gw, const char *name)
{
	const json_t *own = gw->revision_files->parts[REVISION_SERVERS].document;

	return gw->config.files_seed_only && find_mode(gw) == FILES_SUPERSEDED && own != NULL &&
	       !upstream_document_same_entry(own, upstream_set_document(gw->config.upstreams),
	                                     name);
}

/* --- Before the first revision --------------------------------------------------------------- */

static const uint8_t *served_digest(const struct gateway *gw, enum revision_part part)
{
	return part == REVISION_RULES ? access_digest(gw) : upstream_config_digest(gw);
}

static void compare_served(struct revision_files *files, enum revision_part part)
{
	const bool active = files->any_member_has_files && !files->is_new_member &&
	                    find_mode(files->gw) != FILES_SUPERSEDED;
	const uint8_t *digest = served_digest(files->gw, part);
	struct frontend *f = files->gw->frontend;
	const char *alarm = NULL;

	if (active && digest != NULL && files->polls % POLLS_PER_ROUND == 0)
		frontend_peer_broadcast(f, served_messages[part], digest, SERVED_DIGEST_BYTES);
	if (active && agreement_is_overdue(&files->agreement, part, files->polled_us))
		alarm = "what a client can use depends on the node that it reaches. Install "
		        "the same file on all nodes, or run `erlmcp-admin apply`";
	frontend_set_alarm(f, part == REVISION_RULES ? ALARM_RULES_DIFFER : ALARM_UPSTREAMS_DIFFER,
	                   alarm);
}

bool revision_files_is_only_member(const struct gateway *gw)
{
	uint64_t peers[MEMBERS_MAX];

	/* The list of members is empty for a moment after the start. */
	return gw->revision_files->members.n <= 1 &&
	       frontend_peer_list(gw->frontend, peers, MEMBERS_MAX) == 0;
}

bool revision_files_rules_differ(const struct gateway *gw)
{
	return agreement_rules_differ(&gw->revision_files->agreement,
	                              frontend_now_us(gw->frontend));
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
		frontend_peer_broadcast(files->gw->frontend, FILES_REPORT, b.base, b.len);
}

/* Return the entry of a process that has sent a valid message about its files. */
static struct agreement_peer *note_sender(struct gateway *gw, uint64_t from)
{
	gw->revision_files->any_member_has_files = true;
	return agreement_touch(&gw->revision_files->agreement, from, frontend_now_us(gw->frontend));
}

static void receive_report(struct gateway *gw, uint64_t from, struct cursor c)
{
	struct files_report report = {0};
	struct agreement_peer *peer;

	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		if (cursor_u64(&c, &report.digests[p]) != ST_OK ||
		    cursor_u8(&c, &report.states[p]) != ST_OK ||
		    report.states[p] > FILE_OF_NEW_MEMBER)
			return;
	}
	(void)snprintf(report.node, sizeof report.node, "%.*s", (int)c.left, (const char *)c.at);
	peer = note_sender(gw, from);
	if (peer->report.node[0] == '\0') /* it may be waiting for this node's report */
		gw->revision_files->is_report_urgent = true;
	peer->report = report;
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
	const enum peer_message_type type = (enum peer_message_type)message.at[0];

	if (type == FILES_REPORT)
		receive_report(gw, from, cursor_of(message.at + 1, message.len - 1));
	else if (type == FILES_CREDENTIALS)
		drift_on_report(&gw->revision_files->drift, from,
		                (struct bytes_view){message.at + 1, message.len - 1},
		                frontend_now_us(gw->frontend));
	else if (message.len == 1 + SERVED_DIGEST_BYTES)
		receive_digest(gw, from,
		               type == FILES_RULES_DIGEST ? REVISION_RULES : REVISION_SERVERS,
		               message.at + 1);
}

static void on_adoption_done(void *arg, const struct revision_change_result *result)
{
	struct revision_files *files = arg;

	files->adoption.is_running = false;
	files->adoption.failures++;
	files->adoption.due_us =
	    files->polled_us + backoff_delay(RETRY_US, files->adoption.failures, RETRY_MAX_US);
	(void)snprintf(files->adoption.error, ERROR_MAX, "%s", result->error);
}

/* Returns false if the caller must try again later. */
static bool start_adoption(struct revision_files *files, struct revision_change *change)
{
	if (files->adoption.is_running || files->polled_us < files->adoption.due_us)
		return false;
	change->via = "file";
	change->author = files->members.names[files->members.self];
	revision_change_start(files->gw, change, on_adoption_done, files);
	files->adoption.is_running = true;
	return true;
}

static enum file_state judge_file(const struct revision_files *files, enum revision_part part)
{
	const struct gateway *gw = files->gw;
	json_t *document = served_document(gw, part);

	if (files->is_new_member)
		return FILE_OF_NEW_MEMBER;
	if (document == NULL || files->parts[part].digest == 0)
		return FILE_INVALID;
	if (part == REVISION_RULES)
		return FILE_USABLE;
	if (!sealing_is_available(gw))
		return FILE_LACKS_KEY;
	if (!revision_seals_servers(gw) && upstream_document_has_literals(document))
		return FILE_HAS_LITERALS;
	return FILE_USABLE;
}

/* Describe this node's files, and send that to the other members once per round. */
static struct files_report report_files(struct revision_files *files)
{
	struct files_report own = {0};

	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		own.digests[p] = files->parts[p].digest;
		own.states[p] = (uint8_t)judge_file(files, p);
	}
	if (files->is_report_urgent || files->polls % POLLS_PER_ROUND == 0)
		send_report(files, &own);
	files->is_report_urgent = false;
	return own;
}

static void adopt_files(struct revision_files *files, struct buf *status)
{
	struct revision_change change = {.kind = CHANGE_KIND_ADOPTION};
	struct files_report own;

	buf_printf(status, ", which are not adopted as a revision yet");
	if (!revision_is_supported(files->gw)) {
		buf_printf(status, "; the members have not agreed on a state version");
		return;
	}
	own = report_files(files);
	if (!agreement_can_adopt(&files->agreement, &files->members, &own, files->polled_us,
	                         status)) {
		agreement_describe_new_members(&files->agreement, &files->members, files->polled_us,
		                               status);
		buf_printf(status, ". Correct that, or run `erlmcp-admin apply`");
		return;
	}
	if (!agreement_is_first(&files->agreement, &files->members, files->polled_us))
		return;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++)
		change.parts[p] = served_document(files->gw, p);
	if (!start_adoption(files, &change) && files->adoption.error[0] != '\0')
		buf_printf(status, "; %s", files->adoption.error);
}

/* --- New members ----------------------------------------------------------------------------- */

void revision_files_on_admitted(struct frontend_request *request)
{
	struct gateway *gw = gateway_of(request->frontend);
	struct revision_files *files = gw->revision_files;
	uint64_t cluster_id;

	memcpy(&cluster_id, request->payload, sizeof cluster_id);
	frontend_reply(request, ST_OK, NULL);
	if (files->edits == NULL || file_edits_has_served(files->edits, cluster_id))
		return;
	/* It has nothing to withhold, and members without files would never report theirs. */
	if (files->parts[REVISION_SERVERS].path == NULL &&
	    files->parts[REVISION_RULES].path == NULL) {
		file_edits_mark_served(files->edits, cluster_id);
		return;
	}
	files->is_new_member = true;
	revision_withhold_files(gw, true);
	if (find_mode(gw) == FILES_WITHHELD)
		access_withdraw(gw);
}

/* An invalid entry normally leaves its predecessor in force, which here is from an outdated file.
 */
static void drop_earlier_servers(struct revision_files *files)
{
	const struct watched_file *file = &files->parts[REVISION_SERVERS];

	if (file->path == NULL || find_mode(files->gw) != FILES_WITHHELD)
		return;
	(void)upstream_set_apply(files->gw->config.upstreams, file->document, true);
	serve_file(files->gw, REVISION_SERVERS);
}

/* Serve the node's files if they equal those of another member, or else say what it waits for. */
static void compare_with_members(struct revision_files *files, struct buf *status)
{
	const struct files_report own = report_files(files);

	if (agreement_has_match(&files->agreement, &files->members, &own, files->polled_us)) {
		files->is_new_member = false;
		files->is_report_urgent = true;
		drop_earlier_servers(files);
		revision_withhold_files(files->gw, false);
		serve_file(files->gw, REVISION_RULES);
		file_edits_mark_served(files->edits, files->members.cluster_id);
		return;
	}
	buf_printf(status, "this node is new, and serves nothing until it has the same files as "
	                   "the other members, or they have adopted theirs as a revision");
	if (agreement_can_adopt(&files->agreement, &files->members, &own, files->polled_us, status))
		buf_printf(status, "; all members are new");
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
	const bool has_revision = find_mode(gw) == FILES_SUPERSEDED;

	if (files->edits == NULL || (!files->any_member_has_files && !has_revision) ||
	    !frontend_is_serving(gw->frontend))
		return false;
	if (files->members_query.id == 0 && (!has_revision || files->members.cluster_id == 0))
		frontend_query_node(gw->frontend, &files->members_query, TO_NODE_MEMBERS, NULL, 0);
	digest_key_load(gw);
	if (!gw->digest_key_known || files->members.cluster_id == 0 ||
	    (revision_is_supported(gw) && !revision_is_confirmed(gw)))
		return false;
	files->has_had_inputs = true;
	return true;
}

static void update_digests(struct revision_files *files)
{
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		if (files->parts[p].digest == 0)
			files->parts[p].digest =
			    file_edits_digest(files->gw, files->parts[p].document);
	}
}

static void check_edits(struct revision_files *files, struct buf *status)
{
	struct file_contents contents[REVISION_PARTS];

	/* A node that has lost its quorum still reports edits, by the last revision it knows. */
	if (!files->has_had_inputs)
		return;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		const struct watched_file *file = &files->parts[p];

		contents[p] = (struct file_contents){.path = file->path,
		                                     .digest = file->digest,
		                                     .document = file->document,
		                                     .error = file->error,
		                                     .missing = file->missing,
		                                     .followed = file->was_followed,
		                                     .brought = files->is_new_member};
	}
	file_edits_check(files->edits, files->members.cluster_id, contents, status);
	files->is_new_member = false;
}

static void compare_credentials(struct revision_files *files, struct buf *status)
{
	AUTO_BUF report = buf_with_limit(SIZE_MAX);

	if (files->polls % POLLS_PER_ROUND == 0)
		drift_write_report(&files->drift, files->gw, &report);
	if (report.len > 0)
		frontend_peer_broadcast(files->gw->frontend, FILES_CREDENTIALS, report.base,
		                        report.len);
	drift_describe(&files->drift, files->polled_us, status);
}

static void update_status(struct revision_files *files, const char *text)
{
	if (text == NULL || strncmp(files->status, text, sizeof files->status - 1) == 0)
		return;
	(void)snprintf(files->status, sizeof files->status, "%s", text);
	frontend_notify_node(files->gw->frontend, TO_NODE_FILES_STATUS, files->status,
	                     sizeof files->status);
}

static void follow_files(struct revision_files *files, bool has_inputs, struct buf *status)
{
	if (!files->any_member_has_files)
		return;
	buf_printf(status, "this node follows its files");
	/* A single node's first `apply` adopts them. */
	if (has_inputs && files->members.n > 1)
		adopt_files(files, status);
	else
		buf_printf(status, ", because there is no revision");
}

void revision_files_tick(struct gateway *gw)
{
	struct revision_files *files = gw->revision_files;
	const enum files_mode mode = find_mode(gw);
	AUTO_BUF status = buf_with_limit(SIZE_MAX);
	bool has_inputs;

	for (enum revision_part p = 0; mode == FILES_FOLLOWED && p < REVISION_PARTS; p++)
		files->parts[p].was_followed =
		    files->parts[p].is_accepted && files->parts[p].document != NULL;
	if (frontend_now_us(gw->frontend) - files->polled_us < POLL_INTERVAL_US)
		return;
	files->polled_us = frontend_now_us(gw->frontend);
	files->polls++;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		poll_file(files, p);
		compare_served(files, p);
	}
	has_inputs = gather_inputs(files);
	if (files->has_had_inputs)
		update_digests(files);
	switch (mode) {
	case FILES_WITHHELD:
		if (has_inputs)
			compare_with_members(files, &status);
		break;
	case FILES_FOLLOWED:
		check_edits(files, &status);
		follow_files(files, has_inputs, &status);
		break;
	case FILES_UNCONFIRMED:
	case FILES_SUPERSEDED:
		check_edits(files, &status);
		break;
	}
	compare_credentials(files, &status);
	update_status(files, buf_text(&status));
}

void revision_files_open(struct gateway *gw, struct uv_loop_s *loop)
{
	const char *const paths[REVISION_PARTS] = {gw->config.servers_file, gw->config.rules_file};
	struct revision_files *files = xcalloc(1, sizeof *files);

	gw->revision_files = files;
	files->gw = gw;
	files->is_report_urgent = true;
	files->members_query.on_reply = on_members;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		struct watched_file *file = &files->parts[p];

		*file = (struct watched_file){.document = json_null(), .is_accepted = true};
		if (paths[p] == NULL || paths[p][0] == '\0')
			continue;
		file->watch = file_watch_open(loop, paths[p]);
		files->any_member_has_files = true;
		file->path = paths[p];
		(void)read_file(file);
		if (p == REVISION_RULES) /* the node has already loaded the servers */
			serve_file(gw, p);
	}
	if (gw->config.data_dir == NULL || gw->config.data_dir[0] == '\0')
		return;
	files->edits = file_edits_new(gw);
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
	peer_table_close(&files->agreement.peers);
	drift_close(&files->drift);
	file_edits_free(files->edits);
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		file_watch_close(files->parts[p].watch);
		json_decref(files->parts[p].document);
	}
	free(files);
}
