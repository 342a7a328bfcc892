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

struct watched_file {
	const char *path; /* NULL if none is configured */
	struct file_watch *watch;
	json_t *document; /* owned; NULL if it cannot be read or parsed */
	uint64_t digest;  /* of document; 0 if there is none, or until it is computed */
	bool missing;
	bool may_be_outdated;  /* the last read was overdue */
	bool served;           /* document was put in force as the node's own */
	bool followed;         /* it was served while the cluster was known to have no revision */
	char error[ERROR_MAX]; /* why there is no document */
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
	bool reported; /* this process has reported its files, also to the latest peer */
	bool is_new_member;

	bool adopting;     /* waiting for the result of the adoption */
	unsigned failures; /* of the adoption, since the last edit */
	char last_error[ERROR_MAX];
	int64_t next_adoption_us;

	struct file_edits *edits;    /* NULL if this node never has a revision */
	bool has_inputs;             /* gather_inputs() has succeeded at least once */
	char status[ALARM_TEXT_MAX]; /* as last sent to the node */
};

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
	file->followed = file->followed && upstream_document_equal(file->document, document);
	json_decref(file->document);
	file->document = document;
	file->missing = document == NULL && !hangs &&
	                regular_file_read(file->path, &probe, &cause) == ST_NOT_FOUND;
	return true;
}

static void serve_file(struct gateway *gw, enum revision_part part)
{
	struct watched_file *file = &gw->revision_files->parts[part];

	if (part == REVISION_RULES && revision_withholds_files(gw))
		return;
	if (part == REVISION_RULES && file->path == NULL) {
		(void)access_apply(gw, json_null(), "", true);
	} else if (part == REVISION_RULES) {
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
	const bool changed = file->watch != NULL && file_watch_poll(file->watch);
	const bool is_current = file->document != NULL && !file->may_be_outdated;

	/* A failed read is repeated, because the watch does not notice a change of permissions. */
	if (!changed && (is_current || files->polls % POLLS_PER_ROUND != 0))
		return;
	if (read_file(file) && revision_current(files->gw).number == 0)
		serve_file(files->gw, part);
	if (!changed)
		return;
	files->failures = 0;
	files->next_adoption_us = files->polled_us + RETRY_US;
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
	const bool active =
	    files->compared && !files->is_new_member && revision_current(files->gw).number == 0;
	const uint8_t *digest = served_digest(files->gw, part);
	struct frontend *f = files->gw->frontend;
	const char *alarm = NULL;

	if (active && digest != NULL && files->polls % POLLS_PER_ROUND == 0)
		broadcast(f, served_messages[part], digest, SERVED_DIGEST_BYTES);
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
		gw->revision_files->reported = false;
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
	else if (message.len == 1 + SERVED_DIGEST_BYTES)
		receive_digest(gw, from,
		               type == FILES_RULES_DIGEST ? REVISION_RULES : REVISION_SERVERS,
		               message.at + 1);
}

static void on_adoption_done(void *arg, const struct revision_change_result *result)
{
	struct revision_files *files = arg;

	files->adopting = false;
	files->failures++;
	files->next_adoption_us =
	    files->polled_us + backoff_delay(RETRY_US, files->failures, RETRY_MAX_US);
	(void)snprintf(files->last_error, ERROR_MAX, "%s", result->error);
}

/* Returns false if the caller must try again later. */
static bool start_adoption(struct revision_files *files, struct revision_change *change)
{
	if (files->adopting || files->polled_us < files->next_adoption_us)
		return false;
	change->via = "file";
	change->author = files->members.names[files->members.self];
	revision_change_start(files->gw, change, on_adoption_done, files);
	files->adopting = true;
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
	if (!revision_seals_servers(gw) && upstream_document_find_literal(document) != NULL)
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
	if (!files->reported || files->polls % POLLS_PER_ROUND == 0)
		send_report(files, &own);
	files->reported = true;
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
	if (!start_adoption(files, &change) && files->last_error[0] != '\0')
		buf_printf(status, "; %s", files->last_error);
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
	if (revision_withholds_files(gw))
		access_withdraw(gw);
}

/* An invalid entry normally leaves its predecessor in force, which here is from an outdated file.
 */
static void drop_earlier_servers(struct revision_files *files)
{
	const struct watched_file *file = &files->parts[REVISION_SERVERS];

	if (file->path == NULL || !revision_withholds_files(files->gw))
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
		files->reported = false;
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
	const bool has_revision = revision_current(gw).number != 0;

	if (files->edits == NULL || (!files->compared && !has_revision) ||
	    !frontend_is_serving(gw->frontend))
		return false;
	if (files->members_query.id == 0 && (!has_revision || files->members.cluster_id == 0))
		frontend_query_node(gw->frontend, &files->members_query, TO_NODE_MEMBERS, NULL, 0);
	digest_key_load(gw);
	if (!gw->digest_key_known || files->members.cluster_id == 0 ||
	    (revision_is_supported(gw) && !revision_is_confirmed(gw)))
		return false;
	files->has_inputs = true;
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

	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		const struct watched_file *file = &files->parts[p];

		contents[p] = (struct file_contents){.path = file->path,
		                                     .digest = file->digest,
		                                     .document = file->document,
		                                     .error = file->error,
		                                     .missing = file->missing,
		                                     .followed = file->followed,
		                                     .brought = files->is_new_member};
	}
	file_edits_check(files->edits, files->members.cluster_id, contents, status);
	files->is_new_member = false;
}

static void update_status(struct revision_files *files, const char *text)
{
	if (text == NULL || strncmp(files->status, text, sizeof files->status - 1) == 0)
		return;
	(void)snprintf(files->status, sizeof files->status, "%s", text);
	frontend_notify_node(files->gw->frontend, TO_NODE_FILES_STATUS, files->status,
	                     sizeof files->status);
}

void revision_files_tick(struct gateway *gw)
{
	struct revision_files *files = gw->revision_files;
	const bool withholds = revision_withholds_files(gw);
	const bool follows =
	    revision_current(gw).number == 0 && revision_is_confirmed(gw) && !withholds;
	AUTO_BUF status = buf_with_limit(SIZE_MAX);
	bool is_current;

	for (enum revision_part p = 0; follows && p < REVISION_PARTS; p++)
		files->parts[p].followed =
		    files->parts[p].served && files->parts[p].document != NULL;
	if (frontend_now_us(gw->frontend) - files->polled_us < POLL_INTERVAL_US)
		return;
	files->polled_us = frontend_now_us(gw->frontend);
	files->polls++;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		poll_file(files, p);
		compare_served(files, p);
	}
	is_current = gather_inputs(files);
	if (files->has_inputs)
		update_digests(files);
	if (withholds && is_current)
		compare_with_members(files, &status);
	/* A node that has lost its quorum still reports edits, by the last revision it knows. */
	if (files->has_inputs && !withholds)
		check_edits(files, &status);
	if (follows && files->compared)
		buf_printf(&status, "this node follows its files");
	if (follows && is_current && files->members.n > 1)
		adopt_files(files, &status);
	else if (follows && files->compared)
		buf_printf(&status, ", because there is no revision");
	update_status(files, buf_text(&status));
}

void revision_files_open(struct gateway *gw, struct uv_loop_s *loop)
{
	const char *const paths[REVISION_PARTS] = {gw->config.servers_file, gw->config.rules_file};
	struct revision_files *files = xcalloc(1, sizeof *files);

	gw->revision_files = files;
	files->gw = gw;
	files->members_query.on_reply = on_members;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		struct watched_file *file = &files->parts[p];

		*file = (struct watched_file){.document = json_null(), .served = true};
		if (paths[p] == NULL || paths[p][0] == '\0')
			continue;
		file->watch = file_watch_open(loop, paths[p]);
		files->compared = true;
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
	file_edits_free(files->edits);
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		file_watch_close(files->parts[p].watch);
		json_decref(files->parts[p].document);
	}
	free(files);
}
