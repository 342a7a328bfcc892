/* A change must not be committed if a reachable member could not serve it, and must not silently
 * undo a concurrent one. The node that receives it, the *coordinator*, moves it through phases:
 *
 *   NEW      The next tick starts a confirmed read of the current revision.
 *   CONFIRM  Waits for that read. plan() then takes the revision as the change's *base*, and
 *            decides which documents to replace. On to CHECK.
 *   CHECK    This node and each reachable member check the documents, and start changed upstreams
 *            on trial. On to REVIEW once all have passed and no other review is running.
 *   REVIEW   A worker compares the rules with the tools and users (review.h). On to COMMIT, or back
 *            to CHECK if the base has changed meanwhile. A dry run ends here.
 *   COMMIT   Waits for a compare-and-set on the base. Back to NEW if another change came first.
 *   ENDED    The outcome is known. Any phase can lead here.
 *
 * Invariant: what is committed was planned and reviewed against the revision that it replaces.
 * CHECK is not repeated, because a concurrent change of the same document is a conflict. The
 * exception is an edit of this node's file before the first revision. choose_policy() decides which
 * checks apply.
 *
 * In CONFIRM and COMMIT, the store holds a pointer to the change, so only its callback can end it.
 * A step that ends the change calls end_change() or fail(), and returns false. Each entry point
 * finally calls finish_ended_changes(), which alone frees changes. The store's callbacks are entry
 * points, and may run at once, so nothing uses a change after passing it to the store.
 *
 * Peer messages are JSON objects with "type" and the change's "id". On every tick in CHECK, the
 * coordinator sends each member a "poll", which keeps its check alive, and receives a "state".
 * While that is CHECK_MISSING, some polls carry the documents. An "end" saves the member the wait
 * for its timeout. Any message may therefore be lost. A member that stays silent for SILENCE_US,
 * as it does while it lags behind the base, is left out.
 *
 * A failed check does not end CHECK at once, so that one attempt names every obstacle. A "state"
 * has all of a member's "obstacles" so far. Release 0.11.0 ignores one that lacks a "cause". */
#include "gateway/revision/change.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/access/joined_names.h"
#include "gateway/access/rules.h"
#include "gateway/audit/audit.h"
#include "gateway/core/digest.h"
#include "gateway/core/sealing.h"
#include "gateway/core/state.h"
#include "gateway/revision/checks.h"
#include "gateway/revision/difference.h"
#include "gateway/revision/files.h"
#include "gateway/revision/inspect.h"
#include "gateway/revision/lockout.h"
#include "gateway/revision/obstacles.h"
#include "gateway/revision/preview.h"
#include "gateway/revision/review.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/peer_table.h"
#include "lib/base/printable.h"
#include "upstream/check.h"
#include "upstream/config/layout.h"
#include "upstream/config/secret_mask.h"
#include "upstream/document.h"
#include "upstream/reload.h"
#include "upstream/signed_identity.h"
#include "upstream/trial.h"

enum {
	SILENCE_US = 10000000, /* after which a coordinator or member is taken to be gone */
	RESEND_US = 1000000,
	COLLECTION_US = 15000000, /* after the first obstacle, for the trials that still run */
	COMMITS_MAX = 8,          /* attempts of one change */
	CAUSE_MAX = UPSTREAM_REASON_MAX + ACCESS_ERROR_MAX,
	REPORT_MAX = 16 << 20,
};

static const char *const part_names[REVISION_PARTS] = {"servers", "rules"};

/* The state of one node's check, as it is sent between nodes. It is missing until the node has the
 * documents, and running while upstreams are on trial. */
enum check_state { CHECK_MISSING, CHECK_RUNNING, CHECK_PASSED, CHECK_FAILED };

/* This node's check of a change. */
struct check {
	struct queue link;
	uint64_t coordinator;
	json_int_t id;
	int64_t polled_us;
	bool check_all; /* as in struct revision_change */
	struct upstream_trial *trial;
	enum check_state state;
	bool is_invalid;   /* see check_documents() */
	json_t *obstacles; /* array of texts, without those of the trial; owned; may be NULL */
};

/* What a coordinator knows about the check of another member. */
struct participant {
	struct peer_entry entry; /* touched by its first poll, and by each "state" */
	enum check_state state;
	int64_t resend_us;
	char progress[REVISION_PROGRESS_MAX]; /* see describe_progress() */
};

enum phase { PHASE_NEW, PHASE_CONFIRM, PHASE_CHECK, PHASE_REVIEW, PHASE_COMMIT, PHASE_ENDED };

/* Which checks apply to a change. Its syntax is always checked on this node. */
struct policy {
	bool runs_trials;      /* on all reachable members */
	bool protects_current; /* the replaced documents must be readable, and stay the same */
	bool rejects_outdated; /* copies of the documents; see base.h */
	bool rejects_mistakes; /* misspelled servers and ineffective rules */
	bool rejects_lockout;  /* of most users */
	bool has_description;  /* its report lists the differences */
	bool is_forced;        /* as the history and the audit log show it */
};

/* A change that this node coordinates. It owns all JSON values. */
struct change {
	struct queue link;
	struct gateway *gw;
	struct revision_change request; /* its strings are replaced by the following */
	char author[NODE_NAME_MAX];
	char via[NODE_NAME_MAX + 16];
	char message[REVISION_MESSAGE_MAX + 1];
	revision_change_cb done;
	void *arg;
	struct policy policy;
	enum phase phase;
	enum revision_change_outcome outcome;  /* in PHASE_ENDED */
	char error[NODE_NAME_MAX + CAUSE_MAX]; /* likewise; "" on success */
	bool is_planned;                       /* plan() has succeeded at least once */
	bool is_canceled; /* it ends on the next tick on which the store is not in use */
	unsigned commits; /* that another change has beaten */
	int64_t deadline_us;
	uint64_t base; /* number of the revision that it replaces, and after a commit of its own */
	uint64_t fingerprint;             /* of the files that it replaces, if base is 0 */
	json_t *replaced[REVISION_PARTS]; /* the parts of base; NULL if unreadable */
	json_t *proposed[REVISION_PARTS]; /* NULL if a part stays */
	struct check local;
	struct peer_table participants;
	char progress[REVISION_PROGRESS_MAX]; /* the last text for on_progress */
	json_t *checked;
	struct obstacles obstacles;
	int64_t rejection_us; /* when it stops waiting for more obstacles; 0 before the first */
	struct buf report;
	size_t description_start; /* in report */
	size_t description_line;  /* as in struct revision_change_result */
	size_t description_lines;
	struct buf missed; /* as in struct revision_change_result */
};

struct revision_changes {
	struct queue changes;
	struct queue checks; /* for other coordinators */
	json_int_t last_id;
	/* In use by a worker while review.preview is set. It belongs to the change in PHASE_REVIEW,
	 * or to a change that has ended since. */
	struct review review;
};

static const char *node_name(const struct gateway *gw)
{
	return gw->config.node == NULL ? "this node" : gw->config.node;
}

/* Takes ownership of message. */
static void send_message(struct gateway *gw, uint64_t process, json_t *message)
{
	static const uint8_t type = REVISION_CHANGE_MESSAGE;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	json_write(&b, message);
	if (buf_status(&b) == ST_OK && !gw->closing)
		(void)!frontend_peer_send(gw->frontend, process, (struct bytes_view){&type, 1},
		                          (struct bytes_view){b.base, b.len});
}

static bool is_rollback(const struct change *change)
{
	return change->request.kind == CHANGE_KIND_ROLLBACK;
}

static struct policy choose_policy(const struct revision_change *request)
{
	const bool is_careful = !request->force;
	struct policy policy = {.runs_trials = is_careful,
	                        .protects_current = is_careful,
	                        .has_description = true,
	                        .is_forced = request->force};

	switch (request->kind) {
	case CHANGE_KIND_APPLY:
		policy.rejects_outdated = true;
		policy.rejects_mistakes = is_careful;
		policy.rejects_lockout = is_careful && !request->allow_lockout;
		break;
	case CHANGE_KIND_ROLLBACK: /* its rules have been in force before */
		break;
	case CHANGE_KIND_ADOPTION: /* no member serves anything else */
		return (struct policy){0};
	}
	return policy;
}

/* --- Checks on each member ------------------------------------------------------------------- */

static void add_obstacle(struct check *check, const char *prefix, const char *cause)
{
	char text[CAUSE_MAX];

	(void)snprintf(text, sizeof text, "%s%s", prefix, cause);
	if (check->obstacles == NULL)
		check->obstacles = json_array();
	(void)json_array_append_new(check->obstacles, json_text(text));
}

/* Return a new array of the texts of all obstacles so far. check may be NULL. */
static json_t *list_obstacles(const struct check *check)
{
	json_t *texts = json_array();

	if (check != NULL)
		(void)json_array_extend(texts, check->obstacles);
	if (check != NULL && check->trial != NULL)
		(void)json_array_extend(texts, upstream_trial_failures(check->trial));
	return texts;
}

/* Before the first revision, no entry has been accepted yet. */
static enum status check_arguments(struct gateway *gw, json_t *servers,
                                   char reason[UPSTREAM_REASON_MAX])
{
	json_auto_t *in_force =
	    revision_current(gw).number == 0 ? NULL : revision_read_current(gw, REVISION_SERVERS);

	if (servers == NULL || gw->config.upstreams == NULL)
		return ST_OK;
	return upstream_check_new_arguments(gw->config.upstreams, servers, in_force, reason);
}

/* Returns false if the documents themselves are at fault, so that nothing must be started. */
static bool check_documents(struct gateway *gw, struct check *check,
                            json_t *const parts[REVISION_PARTS], bool with_trial)
{
	json_t *servers = parts[REVISION_SERVERS];
	json_t *rules = parts[REVISION_RULES];
	struct access_rules *parsed = NULL;
	char error[ACCESS_ERROR_MAX] = "out of memory";
	char reason[UPSTREAM_REASON_MAX];

	if (rules != NULL && !json_is_null(rules) &&
	    access_rules_parse(rules, &parsed, error) != ST_OK)
		add_obstacle(check, "rules: ", error);
	access_rules_free(parsed);
	if ((servers != NULL && !with_trial && upstream_document_check(servers, reason) != ST_OK) ||
	    check_arguments(gw, servers, reason) != ST_OK)
		add_obstacle(check, "", reason);
	return check->obstacles == NULL;
}

static void check_settings(struct gateway *gw, struct check *check,
                           json_t *const parts[REVISION_PARTS])
{
	json_auto_t *lacking = revision_check_settings(
	    parts[REVISION_SERVERS], parts[REVISION_RULES],
	    upstream_set_can_sign(gw->config.upstreams), gw->config.needs_sign_in_list);

	for (size_t i = 0; i < json_array_size(lacking); i++)
		add_obstacle(check, "", json_string_value(json_array_get(lacking, i)));
	if (parts[REVISION_SERVERS] != NULL && !sealing_is_available(gw))
		add_obstacle(check, "", "cannot decrypt servers: check secrets_key_file");
}

static void update_check(struct check *check)
{
	const enum status st = check->trial == NULL ? ST_OK : upstream_trial_poll(check->trial);

	if (st == ST_AGAIN)
		check->state = CHECK_RUNNING;
	else if (st == ST_OK && check->obstacles == NULL)
		check->state = CHECK_PASSED;
	else
		check->state = CHECK_FAILED;
}

static void start_check(struct gateway *gw, struct check *check,
                        json_t *const parts[REVISION_PARTS], bool with_trial)
{
	json_t *servers = parts[REVISION_SERVERS];

	check->is_invalid = !check_documents(gw, check, parts, with_trial);
	if (with_trial)
		check_settings(gw, check, parts);
	if (with_trial && !check->is_invalid && servers != NULL && gw->config.upstreams != NULL)
		check->trial = check->check_all
		                   ? upstream_trial_start_all(gw->config.upstreams, servers)
		                   : upstream_trial_start(gw->config.upstreams, servers);
	update_check(check);
}

/* Store what a check is waiting for in ret, or "" if nothing. check may be NULL. */
static void describe_progress(const struct gateway *gw, const struct check *check,
                              char ret[REVISION_PROGRESS_MAX])
{
	bool is_installing;
	const char *name =
	    upstream_trial_awaited(check == NULL ? NULL : check->trial, &is_installing);

	ret[0] = '\0';
	if (name != NULL)
		(void)snprintf(ret, REVISION_PROGRESS_MAX, "%s is %s server %s", node_name(gw),
		               is_installing ? "installing the package of" : "testing", name);
}

static struct check *find_check(struct gateway *gw, uint64_t coordinator, json_int_t id)
{
	QUEUE_EACH (struct check, check, &gw->revision_changes->checks, link) {
		if (check->coordinator == coordinator && check->id == id)
			return check;
	}
	return NULL;
}

static void end_check(struct check *check)
{
	if (check == NULL)
		return;
	queue_remove(&check->link);
	upstream_trial_close(check->trial);
	json_decref(check->obstacles);
	free(check);
}

/* check is NULL while the documents are missing. */
static void send_state(struct gateway *gw, uint64_t to, json_int_t id, const struct check *check)
{
	json_t *obstacles = list_obstacles(check);
	const enum check_state state = check == NULL ? CHECK_MISSING : check->state;
	json_t *grants = check == NULL ? NULL : upstream_trial_unusable_grants(check->trial);
	json_t *warnings = check == NULL ? NULL : upstream_trial_host_warnings(check->trial);
	char progress[REVISION_PROGRESS_MAX];

	describe_progress(gw, check, progress);
	send_message(gw, to,
	             json_pack("{s:s, s:I, s:s, s:i, s:s, s:o, s:o, s:O*, s:O*}", "type", "state",
	                       "id", id, "node", node_name(gw), "state", (int)state, "cause", "",
	                       "obstacles", obstacles, "progress", json_text(progress),
	                       "missing_paths", grants, "warnings", warnings));
}

static void on_poll(struct gateway *gw, uint64_t from, json_int_t id, const json_t *message)
{
	json_t *const parts[] = {json_object_get(message, "servers"),
	                         json_object_get(message, "rules")};
	struct check *check = find_check(gw, from, id);

	/* A node that lags would misjudge which upstreams have changed. */
	if ((json_int_t)revision_current(gw).number < json_get_int(message, "base"))
		return;
	if (check == NULL && (parts[REVISION_SERVERS] != NULL || parts[REVISION_RULES] != NULL)) {
		check = xmalloc(sizeof *check);
		*check = (struct check){.coordinator = from,
		                        .id = id,
		                        .check_all = json_get_bool(message, "check_all")};
		queue_push(&gw->revision_changes->checks, &check->link);
		if (json_get_bool(message, "rules_omitted") &&
		    json_is_null(parts[REVISION_RULES]) && access_has_rules(gw) &&
		    !revision_withholds_files(gw))
			add_obstacle(check, "rules: ",
			             "it would lose its own: add --rules FILE or --no-rules");
		start_check(gw, check, parts, true);
	}
	if (check != NULL) {
		check->polled_us = frontend_now_us(gw->frontend);
		update_check(check);
	}
	send_state(gw, from, id, check);
}

/* --- The end of a change --------------------------------------------------------------------- */

static void audit_change(const struct change *change, const struct revision_change_result *result)
{
	const struct revision_change *request = &change->request;
	const bool succeeded = result->error[0] == '\0';
	const enum call_outcome failure =
	    result->outcome == CHANGE_UNKNOWN ? CALL_OUTCOME_UNKNOWN : CALL_OUTCOME_ERROR;
	const char *action = is_rollback(change) ? "rollback" : "apply";
	AUTO_BUF detail = buf_with_limit(REPORT_MAX);

	buf_printf(&detail, "%srevision %" PRIu64,
	           result->outcome == CHANGE_APPLIED ? "" : "based on ", result->number);
	if (is_rollback(change))
		buf_printf(&detail, ", back to %" PRIu64, request->target);
	for (size_t part = 0; part < REVISION_PARTS; part++) {
		if (request->parts[part] != NULL)
			buf_printf(&detail, ", %s%s",
			           json_is_null(request->parts[part]) ? "no " : "",
			           part_names[part]);
	}
	buf_printf(&detail, "%s%s", change->policy.is_forced ? ", forced" : "",
	           result->outcome == CHANGE_IDENTICAL ? ", unchanged" : "");
	if (change->message[0] != '\0')
		buf_printf(&detail, ": %s", change->message);
	gateway_record_change(
	    change->gw, &(struct admin_change){.time_ms = frontend_wall_ms(change->gw->frontend),
	                                       .action = request->dry_run ? "dry_run" : action,
	                                       .via = change->via,
	                                       .operator_name = change->author,
	                                       .detail = buf_text(&detail),
	                                       .reason = succeeded ? NULL : result->error,
	                                       .outcome = succeeded ? CALL_OUTCOME_OK : failure});
}

/* Report the outcome of a change in PHASE_ENDED, and free it. */
static void finish(struct change *change)
{
	const char *report = buf_text(&change->report);
	const char *missed = buf_text(&change->missed);
	const struct revision_change_result result = {
	    .outcome = change->outcome,
	    .number = change->base,
	    .error = change->error,
	    .report = report == NULL ? "warning: the report is too long\n" : report,
	    .description_line = change->description_line,
	    .description_lines = change->description_lines,
	    .checked = change->checked,
	    .fingerprint = change->fingerprint,
	    .missed = missed == NULL ? "" : missed};

	queue_remove(&change->link);
	upstream_trial_close(change->local.trial);
	for (const struct participant *p = change->participants.first; p != NULL; p = p->entry.next)
		send_message(change->gw, p->entry.process,
		             json_pack("{s:s, s:I}", "type", "end", "id", change->local.id));
	peer_table_close(&change->participants);
	audit_change(change, &result);
	change->done(change->arg, &result);
	for (size_t part = 0; part < REVISION_PARTS; part++) {
		json_decref(change->request.parts[part]);
		json_decref(change->replaced[part]);
		json_decref(change->proposed[part]);
	}
	json_decref(change->checked);
	json_decref(change->local.obstacles);
	obstacles_close(&change->obstacles);
	buf_close(&change->report);
	buf_close(&change->missed);
	free(change);
}

static void finish_ended_changes(struct gateway *gw)
{
	QUEUE_EACH (struct change, change, &gw->revision_changes->changes, link) {
		if (change->phase == PHASE_ENDED)
			finish(change);
	}
}

/* Returns false, as every step does that has ended the change. */
static bool end_change(struct change *change, enum revision_change_outcome outcome)
{
	if (change->phase == PHASE_REVIEW)
		revision_preview_cancel(change->gw->revision_changes->review.preview);
	change->phase = PHASE_ENDED;
	change->outcome = outcome;
	return false;
}

/* End a change with an error of this node. Returns false. */
PRINTF(3, 4)
static bool fail(struct change *change, enum revision_change_outcome outcome, const char *format,
                 ...)
{
	const int len = snprintf(change->error, sizeof change->error, "%.*s: ", NODE_NAME_MAX,
	                         node_name(change->gw));
	va_list args;

	va_start(args, format);
	(void)vsnprintf(change->error + len, sizeof change->error - (size_t)len, format, args);
	va_end(args);
	return end_change(change, outcome);
}

static void fail_unavailable(struct change *change, enum status st)
{
	fail(change, CHANGE_UNAVAILABLE,
	     "cannot use the replicated state (%s): check the quorum with `erlmcp-admin status`",
	     status_text(st));
}

/* --- Planning -------------------------------------------------------------------------------- */

static bool parts_equal(enum revision_part part, json_t *one, json_t *other)
{
	return part == REVISION_SERVERS ? upstream_document_equal(one, other)
	                                : json_equal(one, other);
}

/* Before the first revision, the node follows its files, so the number identifies nothing. */
static uint64_t fingerprint_files(const struct gateway *gw)
{
	json_auto_t *served =
	    json_pack("[s, o?, o?]", "served files", revision_read_current(gw, REVISION_SERVERS),
	              revision_read_current(gw, REVISION_RULES));

	return gateway_json_digest(gw, served) >> 1 | 1;
}

static bool check_condition(struct change *change)
{
	const struct revision_change *request = &change->request;

	change->fingerprint = change->base == 0 ? fingerprint_files(change->gw) : 0;
	if (request->is_conditional && request->if_revision != change->base)
		return fail(
		    change, CHANGE_CONFLICT,
		    "revision %" PRIu64 " is in force, not %" PRIu64
		    ": see `erlmcp-admin history`, and start again from `erlmcp-admin show`",
		    change->base, request->if_revision);
	if (request->if_fingerprint != 0 && request->if_fingerprint != change->fingerprint)
		return fail(change, CHANGE_CONFLICT,
		            "its files have changed since the preview: try again");
	return true;
}

static bool check_outdated_copies(struct change *change)
{
	const struct revision_change *request = &change->request;
	char reason[REVISION_BASE_REASON_MAX];

	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		if (!revision_base_check(change->gw, part, &request->bases[part],
		                         request->parts[part], reason, &change->missed))
			return fail(change, CHANGE_CONFLICT, "%s", reason);
	}
	return true;
}

/* Store a new reference to a requested part in *ret, with the secrets in force for its masks. */
static bool restore_secrets(struct change *change, enum revision_part part, json_t **ret)
{
	json_t *requested = change->request.parts[part];
	json_auto_t *current = NULL;
	char reason[UPSTREAM_REASON_MAX] = "out of memory";

	if (part == REVISION_SERVERS && change->request.kind != CHANGE_KIND_ADOPTION)
		current = revision_read_current(change->gw, part);
	if (requested == NULL && change->base == 0)
		requested = current; /* the node's own file becomes part of the first revision */
	if (part != REVISION_SERVERS || !secret_mask_occurs(requested)) {
		*ret = json_incref(requested);
		return true;
	}
	*ret = secret_mask_restore(requested, current);
	if (*ret != NULL && secret_mask_check(requested, *ret, current, reason) == ST_OK)
		return true;
	return fail(change, CHANGE_REJECTED, "%s", reason);
}

/* Return the only part that a rollback restores, or REVISION_PARTS if it restores all. */
static enum revision_part only_restored_part(const struct revision_change *request)
{
	if (request->keeps[REVISION_RULES])
		return REVISION_SERVERS;
	return request->keeps[REVISION_SERVERS] ? REVISION_RULES : REVISION_PARTS;
}

static bool load_rollback_target(struct change *change)
{
	const struct revision current = revision_current(change->gw);
	struct revision_change *request = &change->request;
	const enum revision_part only = only_restored_part(request);
	const uint64_t undone = only == REVISION_PARTS ? current.number : current.changed[only];
	json_auto_t *history = revision_history(change->gw);
	const json_int_t restored =
	    json_get_int(json_array_get(history, current.number - undone), "rollback_to");
	enum status st;

	if (request->target == 0 && restored != 0)
		return fail(
		    change, CHANGE_REJECTED,
		    "revision %" PRIu64
		    " is already a rollback to %lld, and another one would undo it: choose a "
		    "number from `erlmcp-admin history`, and run `erlmcp-admin rollback "
		    "NUMBER%s%s`",
		    undone, restored, only == REVISION_PARTS ? "" : " --",
		    only == REVISION_PARTS ? "" : part_names[only]);
	if (request->target == 0 && undone < 2)
		return fail(change, CHANGE_REJECTED, "there is no earlier revision%s%s",
		            only == REVISION_PARTS ? "" : " of the ",
		            only == REVISION_PARTS ? "" : part_names[only]);
	if (request->target == 0)
		request->target = undone - 1;
	st = request->target > current.number ? ST_NOT_FOUND : ST_OK;
	for (enum revision_part part = 0; st == ST_OK && part < REVISION_PARTS; part++) {
		if (!request->keeps[part] && current.changed[part] > request->target)
			st =
			    revision_read(change->gw, request->target, part, &request->parts[part]);
	}
	return st == ST_OK || fail(change, CHANGE_REJECTED, "cannot read revision %" PRIu64 ": %s",
	                           request->target, revision_read_error(st));
}

/* Decide whether a part must be replaced. A concurrent change of only the other part, or to the
 * same contents, is no conflict. */
static bool plan_part(struct change *change, enum revision_part part, json_t *wanted)
{
	const struct revision_change *request = &change->request;
	const struct revision current = revision_current(change->gw);
	json_t *document = revision_read_current(change->gw, part);
	const bool has_changed = change->is_planned && change->policy.protects_current &&
	                         !parts_equal(part, document, change->replaced[part]);
	const bool is_overtaken = has_changed || request->kind == CHANGE_KIND_ADOPTION;

	if (current.number == 0 && wanted == NULL)
		wanted = document;
	else if (current.number > 0 && !request->check_all && parts_equal(part, wanted, document))
		wanted = NULL;
	json_decref(change->replaced[part]);
	json_decref(change->proposed[part]);
	change->replaced[part] = document;
	change->proposed[part] = json_incref(wanted);
	if (current.number == 0 && wanted == NULL)
		return fail(change, CHANGE_REJECTED,
		            "it has no valid %s for the first revision: add --%s FILE",
		            part_names[part], part_names[part]);
	if (current.number == 0 || wanted == NULL)
		return true;
	if (is_overtaken)
		return fail(change, CHANGE_CONFLICT,
		            "revision %" PRIu64
		            " has changed the %s in the meantime: see `erlmcp-admin history`",
		            current.changed[part], part_names[part]);
	if (document == NULL && change->policy.protects_current)
		return fail(change, CHANGE_REJECTED,
		            "cannot read the current %s: check secrets_key_file, or replace them "
		            "with `erlmcp-admin apply --force`",
		            part_names[part]);
	return true;
}

/* Base the change on the current revision. */
static bool plan(struct change *change)
{
	change->base = revision_current(change->gw).number;
	/* It cannot tell what the change takes away, because it does not know what is in force. */
	if (revision_withholds_files(change->gw) && change->policy.protects_current)
		return fail(
		    change, CHANGE_REJECTED,
		    "it has just joined, and does not know the servers and rules in force: run "
		    "the command on an older member, or give both files and --force");
	if (!check_condition(change) ||
	    (change->policy.rejects_outdated && !check_outdated_copies(change)))
		return false;
	if (is_rollback(change) && !change->is_planned && !load_rollback_target(change))
		return false;
	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		json_auto_t *wanted = NULL;

		if (!restore_secrets(change, part, &wanted) || !plan_part(change, part, wanted))
			return false;
	}
	if (change->base == 0 && change->request.parts[REVISION_RULES] == NULL &&
	    revision_files_rules_differ(change->gw))
		return fail(change, CHANGE_REJECTED,
		            "the members' rules differ: add --rules FILE or --no-rules");
	change->is_planned = true;
	if (change->proposed[REVISION_SERVERS] == NULL && change->proposed[REVISION_RULES] == NULL)
		return end_change(change, CHANGE_IDENTICAL);
	return true;
}

/* Secrets that a revision already has are on disk anyway, and must not block other changes. */
static bool check_literal_secrets(struct change *change)
{
	json_auto_t *places = NULL;

	if (revision_seals_servers(change->gw) || is_rollback(change))
		return true;
	places =
	    secret_mask_find_secrets(change->proposed[REVISION_SERVERS],
	                             change->base == 0 ? NULL : change->replaced[REVISION_SERVERS]);
	return json_array_size(places) == 0 ||
	       fail(change, CHANGE_REJECTED,
	            "%s is a literal value that may be a secret, and would be stored unencrypted: "
	            "use a ${VARIABLE}, or set secrets_key_file",
	            json_string_value(json_array_get(places, 0)));
}

/* A member of 0.11.0 would ignore the limit, and describe the entry differently to the others. The
 * first revision may precede the cluster's state version. */
static bool check_new_keys(struct change *change)
{
	const char *name;
	json_t *entry;

	if (change->base == 0 || frontend_state_version(change->gw->frontend) >= STATE_VERSION_0_12)
		return true;
	json_object_foreach (upstream_config_entries(change->proposed[REVISION_SERVERS]), name,
	                     entry) {
		if (json_is_integer(json_object_get(entry, "callsPerMinute")))
			return fail(change, CHANGE_REJECTED,
			            "upstream \"%.128s\": \"callsPerMinute\" needs state version "
			            "5; upgrade "
			            "every member, and remove ERLMCP_STATE_VERSION_MAX",
			            name);
	}
	return true;
}

static bool check_exposure(struct change *change)
{
	json_t *servers = change->proposed[REVISION_SERVERS];

	if (!check_literal_secrets(change))
		return false;
	if (change->policy.runs_trials)
		revision_preview_server_warnings(change->gw, servers, change->request.check_all,
		                                 &change->report);
	if (json_is_null(change->proposed[REVISION_RULES]))
		buf_printf(&change->report,
		           "warning: without rules, every accepted client may use all upstreams\n");
	return true;
}

/* --- Coordination ---------------------------------------------------------------------------- */

static void on_committed(void *arg, enum status st, uint64_t number)
{
	struct change *change = arg;

	if (st == ST_OK) {
		change->base = number;
		end_change(change, CHANGE_APPLIED);
	} else if (st == ST_REFUSED && ++change->commits < COMMITS_MAX && !change->gw->closing) {
		change->phase = PHASE_NEW;
	} else if (st == ST_REFUSED) {
		fail(change, CHANGE_CONFLICT, "other changes keep coming first: try again");
	} else if (st == ST_UNKNOWN) {
		fail(change, CHANGE_UNKNOWN, "it lost the quorum during the commit");
	} else if (st == ST_UNSUPPORTED) {
		fail(change, CHANGE_REJECTED, "cannot encrypt the servers: check secrets_key_file");
	} else if (st == ST_INVALID) {
		fail(change, CHANGE_REJECTED, "the servers or rules are too large for a revision");
	} else {
		fail_unavailable(change, st);
	}
	finish_ended_changes(change->gw);
}

static size_t count_lines(const struct buf *text)
{
	size_t n = 0;

	for (size_t i = 0; i < text->len; i++)
		n += text->base[i] == '\n';
	return n;
}

static void describe_change(struct change *change, const struct review *review)
{
	json_t *servers = change->proposed[REVISION_SERVERS];
	json_t *replaced = change->replaced[REVISION_SERVERS];

	obstacles_describe_warnings(&change->obstacles, &change->report);
	change->description_line = count_lines(&change->report);
	if (is_rollback(change)) {
		const enum revision_part only = only_restored_part(&change->request);

		buf_printf(&change->report, "rollback from revision %" PRIu64 " to %" PRIu64,
		           change->base, change->request.target);
		if (only != REVISION_PARTS)
			buf_printf(&change->report, ", of the %s only", part_names[only]);
		buf_u8(&change->report, '\n');
	}
	if (servers != NULL)
		revision_difference(REVISION_SERVERS, replaced != NULL ? replaced : json_null(),
		                    servers, &change->report);
	buf_bytes(&change->report, review->description.base, review->description.len);
	change->description_lines = count_lines(&change->report) - change->description_line;
	buf_bytes(&change->report, review->warnings.base, review->warnings.len);
}

/* A rule may name a server that does not exist yet, but a near miss would deny all of its calls. */
static bool check_spelling(struct change *change)
{
	AUTO_BUF shown = buf_with_limit(REPORT_MAX);
	const char *meant = NULL;
	const char *typo = revision_preview_find_typo(change->gw, change->local.trial,
	                                              change->proposed[REVISION_RULES], &meant);

	if (typo == NULL)
		return true;
	printable_text(&shown, typo);
	return fail(change, CHANGE_REJECTED,
	            "rules: no server matches \"%s\": write \"%s\", or apply with --force",
	            buf_text(&shown) != NULL ? buf_text(&shown) : "", meant);
}

static bool check_review(struct change *change, struct review *review)
{
	const char *text = buf_text(&review->problem);
	const char *summary = text != NULL ? text : "out of memory";

	if (!review->has_run)
		return fail(change, CHANGE_UNAVAILABLE,
		            "it cannot start a thread to check the change: try again");
	if (review->has_ineffective_rule)
		return fail(change, CHANGE_REJECTED,
		            "%s. To keep the rule as it is, apply with --force", summary);
	if (review->lockout == LOCKOUT_NONE)
		return true;
	/* Clients delete their tokens when a refresh is refused, so a rollback cannot undo this. */
	if (review->lockout != LOCKOUT_SOME && change->policy.rejects_lockout)
		return fail(change, CHANGE_REJECTED, "%s. If that is intended, add --allow-lockout",
		            summary);
	buf_printf(&change->report, "warning: %s\n", summary);
	return true;
}

static void commit_proposal(struct change *change, uint64_t base)
{
	const struct revision_proposal proposal = {
	    .base = base,
	    .parts = {change->proposed[REVISION_SERVERS], change->proposed[REVISION_RULES]},
	    .copies = {change->request.bases[REVISION_SERVERS].copy,
	               change->request.bases[REVISION_RULES].copy},
	    .message = change->message,
	    .author = change->author,
	    .via = change->via,
	    .forced = change->policy.is_forced,
	    .rollback_to = is_rollback(change) ? change->request.target : 0};

	revision_commit(change->gw, &proposal, on_committed, change);
}

/* Return whether the change is a single node's first one, and replaces files that can be adopted.
 * In a cluster, the members' files may differ, and this node's must not be put in force on all. */
static bool replaces_adoptable_files(const struct change *change)
{
	json_t *const *files = change->replaced;
	json_t *servers = files[REVISION_SERVERS];
	json_t *rules = files[REVISION_RULES];
	json_auto_t *masked = NULL;
	bool keeps_servers;

	if (change->base != 0 || !revision_files_is_only_member(change->gw))
		return false;
	if (servers == NULL || rules == NULL || (json_is_null(servers) && json_is_null(rules)))
		return false;
	keeps_servers = parts_equal(REVISION_SERVERS, servers, change->proposed[REVISION_SERVERS]);
	if (keeps_servers) /* the change itself stores them */
		return !parts_equal(REVISION_RULES, rules, change->proposed[REVISION_RULES]);
	if (revision_seals_servers(change->gw))
		return true;
	/* The operator may be removing a secret, which can also be in a URL or an argument. */
	masked = secret_mask_document(servers);
	return json_equal(masked, servers) && !upstream_document_has_literals(servers);
}

static void on_files_adopted(void *arg, enum status st, uint64_t number)
{
	struct change *change = arg;

	if (st == ST_OK)
		gateway_record_change(
		    change->gw,
		    &(struct admin_change){.time_ms = frontend_wall_ms(change->gw->frontend),
		                           .action = "apply",
		                           .via = "file",
		                           .operator_name = node_name(change->gw),
		                           .detail = "revision 1, servers, rules"});
	if (st == ST_OK)
		commit_proposal(change, number);
	else if (st == ST_INVALID) /* the files are too large, but what replaces them may not be */
		commit_proposal(change, 0);
	else /* even with ST_UNKNOWN, the change itself has certainly not been committed */
		on_committed(change, st == ST_UNKNOWN ? ST_FENCED : st, number);
}

/* Store the files as revision 1, so that the change can be rolled back. */
static void adopt_replaced_files(struct change *change)
{
	const struct revision_proposal proposal = {
	    .parts = {change->replaced[REVISION_SERVERS], change->replaced[REVISION_RULES]},
	    .author = node_name(change->gw),
	    .via = "file"};

	revision_commit(change->gw, &proposal, on_files_adopted, change);
}

/* Reject the change, end it as a dry run, or commit it. */
static void conclude_review(struct change *change, struct review *review)
{
	/* Another attempt has another base, and replaces the description. */
	if (change->commits == 0)
		change->description_start = change->report.len;
	change->report.len = change->description_start;
	if (!check_review(change, review))
		return;
	if (change->policy.runs_trials)
		(void)json_object_set_new(change->checked, node_name(change->gw), json_true());
	if (change->policy.has_description)
		describe_change(change, review);
	if (change->request.dry_run) {
		end_change(change, CHANGE_APPLIED);
		return;
	}
	change->phase = PHASE_COMMIT;
	if (replaces_adoptable_files(change))
		adopt_replaced_files(change);
	else
		commit_proposal(change, change->base);
}

/* Before the first revision, an omitted part follows this node's file, which may be edited. */
static bool is_plan_current(const struct change *change)
{
	return change->base != 0 && revision_current(change->gw).number == change->base;
}

/* If the base has changed during the review, a later tick starts another one. */
static void commit_if_current(struct change *change, struct review *review)
{
	const uint64_t base = change->base;
	const uint64_t fingerprint = change->fingerprint;

	change->phase = PHASE_CHECK;
	if (change->is_canceled)
		return;
	if (!is_plan_current(change) && !plan(change))
		return;
	if (change->base == base && change->fingerprint == fingerprint)
		conclude_review(change, review);
}

void revision_changes_on_reviewed(struct frontend_request *request)
{
	struct gateway *gw = gateway_of(request->frontend);
	struct revision_changes *changes = gw->revision_changes;
	struct review review = changes->review;

	frontend_reply(request, ST_OK, NULL);
	changes->review = (struct review){0};
	QUEUE_EACH (struct change, change, &changes->changes, link) {
		if (change->phase == PHASE_REVIEW) {
			commit_if_current(change, &review);
			break;
		}
	}
	review_close(&review);
	finish_ended_changes(gw);
}

static struct revision_preview *new_preview(const struct change *change)
{
	struct upstream_set *upstreams = change->gw->config.upstreams;
	json_t *servers = change->proposed[REVISION_SERVERS];
	const bool lacks_trial =
	    !change->policy.runs_trials && servers != NULL && upstreams != NULL;
	struct upstream_trial *loaded = NULL;
	struct revision_preview *preview;

	/* This trial only loads the entries: it is closed before it can start anything. */
	if (lacks_trial && change->policy.has_description)
		loaded = upstream_trial_start(upstreams, servers);
	preview = revision_preview_new(change->gw, loaded != NULL ? loaded : change->local.trial,
	                               change->proposed[REVISION_RULES]);
	upstream_trial_close(loaded);
	return preview;
}

/* While another review runs, the change stays in PHASE_CHECK. */
static void start_review(struct change *change)
{
	struct review *review = &change->gw->revision_changes->review;

	if (review->preview != NULL)
		return;
	if (change->policy.rejects_mistakes && !check_spelling(change))
		return;
	review->preview = new_preview(change);
	if (review->preview == NULL) {
		fail_unavailable(change, ST_NOMEM);
		return;
	}
	review->lockout_input = lockout_collect(change->gw, change->replaced, change->proposed,
	                                        change->request.oidc_allow);
	review->checks_confinement =
	    change->proposed[REVISION_RULES] != NULL && change->policy.rejects_mistakes;
	review->wants_description = change->policy.has_description;
	change->phase = PHASE_REVIEW;
	frontend_notify_node(change->gw->frontend, TO_NODE_REVIEW, (const void *)&review,
	                     sizeof(struct review *));
}

/* Returns whether all other members that can be reached now have finished their checks. */
static bool poll_members(struct change *change)
{
	const int64_t now_us = frontend_now_us(change->gw->frontend);
	uint64_t peers[MEMBERS_MAX];
	bool have_finished = true;

	for (size_t n = frontend_peer_list(change->gw->frontend, peers, MEMBERS_MAX); n > 0; n--) {
		struct participant *p = peer_table_find(&change->participants, peers[n - 1]);
		json_t *poll;

		if (p == NULL)
			p = peer_table_touch(&change->participants, peers[n - 1], now_us,
			                     sizeof *p);
		poll = json_pack("{s:s, s:I, s:I, s:b}", "type", "poll", "id", change->local.id,
		                 "base", (json_int_t)change->base, "rules_omitted",
		                 change->request.parts[REVISION_RULES] == NULL);
		if (p->state == CHECK_MISSING && now_us >= p->resend_us) {
			p->resend_us = now_us + RESEND_US;
			(void)json_object_set_new(poll, "check_all",
			                          json_boolean(change->request.check_all));
			for (size_t part = 0; part < REVISION_PARTS; part++)
				(void)json_object_set(poll, part_names[part],
				                      change->proposed[part]);
		}
		send_message(change->gw, p->entry.process, poll);
		if (p->state != CHECK_PASSED && p->state != CHECK_FAILED &&
		    now_us - p->entry.touched_us <= SILENCE_US)
			have_finished = false;
	}
	return have_finished;
}

static void report_progress(struct change *change)
{
	const int64_t now_us = frontend_now_us(change->gw->frontend);
	char text[REVISION_PROGRESS_MAX];

	describe_progress(change->gw, &change->local, text);
	for (const struct participant *p = change->participants.first; p != NULL && text[0] == '\0';
	     p = p->entry.next) {
		if (now_us - p->entry.touched_us <= SILENCE_US)
			memcpy(text, p->progress, sizeof text);
	}
	if (change->request.on_progress == NULL || strcmp(text, change->progress) == 0)
		return;
	memcpy(change->progress, text, sizeof text);
	change->request.on_progress(change->arg, text);
}

static void start_local_check(struct change *change)
{
	json_t *parts[REVISION_PARTS] = {NULL};

	for (size_t part = 0; part < REVISION_PARTS; part++) {
		/* A flaw in what this node already serves must not block a forced change. */
		if (change->policy.runs_trials || change->request.parts[part] != NULL)
			parts[part] = change->proposed[part];
	}
	start_check(change->gw, &change->local, parts, change->policy.runs_trials);
}

static bool is_overdue(const struct change *change)
{
	return frontend_now_us(change->gw->frontend) > change->deadline_us;
}

static bool check_sizes(struct change *change)
{
	AUTO_ERROR error = {0};

	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		if (revision_check_size(part, change->proposed[part], &error) != ST_OK)
			return fail(change, CHANGE_REJECTED, "%s; %s", error.message, error.fix);
	}
	return true;
}

/* A rollback restores rules that were in force. */
static bool check_commas(struct change *change)
{
	char error[ACCESS_ERROR_MAX];

	return change->request.kind == CHANGE_KIND_ROLLBACK ||
	       joined_names_check(change->proposed[REVISION_RULES], error, sizeof error) ||
	       fail(change, CHANGE_REJECTED, "rules: %s", error);
}

static void record_obstacles(struct change *change, const char *node, const json_t *texts,
                             json_t *unusable_grants)
{
	obstacles_record(&change->obstacles, node, texts, unusable_grants);
	if (change->obstacles.errors != NULL && change->rejection_us == 0)
		change->rejection_us = frontend_now_us(change->gw->frontend) + COLLECTION_US;
}

static void reject_for_obstacles(struct change *change, bool has_finished)
{
	AUTO_BUF first = buf_with_limit(SIZE_MAX);

	obstacles_describe_errors(&change->obstacles, &first, &change->missed);
	obstacles_describe_warnings(&change->obstacles, &change->missed);
	if (!has_finished && change->progress[0] != '\0') {
		buf_printf(&change->missed, "warning: there may be more, because ");
		printable_text(&change->missed, change->progress);
		buf_printf(&change->missed, "\n");
	}
	(void)snprintf(change->error, sizeof change->error, "%s",
	               buf_text(&first) == NULL ? "out of memory" : buf_text(&first));
	end_change(change, CHANGE_REJECTED);
}

static void advance_local_check(struct change *change)
{
	struct check *local = &change->local;
	json_auto_t *texts = NULL;

	if (local->state == CHECK_MISSING)
		start_local_check(change);
	else if (local->state == CHECK_RUNNING)
		update_check(local);
	else
		return;
	if (local->state == CHECK_PASSED)
		buf_printf(&change->report, "%s", upstream_trial_warnings(local->trial));
	texts = list_obstacles(local);
	record_obstacles(change, node_name(change->gw), texts,
	                 upstream_trial_unusable_grants(local->trial));
	obstacles_record_warnings(&change->obstacles, node_name(change->gw),
	                          upstream_trial_host_warnings(local->trial));
}

static void advance_checks(struct change *change)
{
	bool has_finished;

	if (change->local.state == CHECK_MISSING &&
	    (!check_sizes(change) || !check_commas(change) || !check_new_keys(change) ||
	     !check_exposure(change)))
		return;
	advance_local_check(change);
	has_finished =
	    !change->policy.runs_trials || change->local.is_invalid || poll_members(change);
	has_finished = has_finished && change->local.state != CHECK_RUNNING;
	if (!has_finished)
		report_progress(change);
	if (change->rejection_us != 0 &&
	    (has_finished || frontend_now_us(change->gw->frontend) > change->rejection_us))
		reject_for_obstacles(change, has_finished);
	else if (has_finished)
		start_review(change);
	else if (is_overdue(change))
		fail(change, CHANGE_UNAVAILABLE, "the members' checks took over %d s",
		     REVISION_CHANGE_TIMEOUT_S);
}

static void on_confirmed(void *arg, enum status st, uint64_t number)
{
	struct change *change = arg;

	(void)number;
	change->phase = PHASE_CHECK;
	if (st != ST_OK)
		fail_unavailable(change, st);
	else if (!revision_is_supported(change->gw))
		fail(change, CHANGE_UNSUPPORTED,
		     "revisions need a cluster that has agreed on a state version: try again or, "
		     "with `erlmcp serve`, edit the files");
	else if (plan(change) && !change->is_canceled)
		advance_checks(change);
	finish_ended_changes(change->gw);
}

static bool check_interruption(struct change *change)
{
	if (change->is_canceled)
		return fail(change, CHANGE_UNAVAILABLE, "the command was interrupted");
	if (change->gw->closing)
		return fail(change, CHANGE_UNAVAILABLE, "it is stopping");
	return true;
}

/* Called on every tick. The store calls back at once only while the gateway closes, which
 * check_interruption() rules out, so this frees no change that the caller has yet to visit. */
static void advance(struct change *change)
{
	switch (change->phase) {
	case PHASE_NEW:
		if (!check_interruption(change))
			break;
		change->phase = PHASE_CONFIRM;
		revision_confirm(change->gw, on_confirmed, change);
		break;
	case PHASE_CHECK:
		if (check_interruption(change) && (is_plan_current(change) || plan(change)))
			advance_checks(change);
		break;
	case PHASE_REVIEW: /* revision_changes_on_reviewed() continues it */
		if (check_interruption(change) && is_overdue(change))
			fail(change, CHANGE_UNAVAILABLE, "its checks took over %d s",
			     REVISION_CHANGE_TIMEOUT_S);
		break;
	case PHASE_CONFIRM: /* on_confirmed() does */
	case PHASE_COMMIT:  /* on_committed() does */
	case PHASE_ENDED:
		break;
	}
}

static void on_state(struct change *change, uint64_t from, json_t *message)
{
	json_auto_t *texts = json_incref(json_object_get(message, "obstacles"));
	struct participant *p;
	const char *node;
	int state;

	if (json_unpack(message, "{s:s, s:i}", "node", &node, "state", &state) != 0)
		return;
	p = peer_table_touch(&change->participants, from, frontend_now_us(change->gw->frontend),
	                     sizeof *p);
	p->state = (enum check_state)state;
	(void)snprintf(p->progress, sizeof p->progress, "%s", json_get_str(message, "progress"));
	if (state == CHECK_FAILED && json_string_value(json_array_get(texts, 0)) == NULL) {
		json_decref(texts);
		texts = json_pack("[s]", "its check failed");
	}
	record_obstacles(change, node, texts, json_object_get(message, "missing_paths"));
	obstacles_record_warnings(&change->obstacles, node, json_object_get(message, "warnings"));
	if (state == CHECK_PASSED)
		(void)json_object_set_new(change->checked, node, json_true());
	if (change->phase == PHASE_REVIEW && change->rejection_us != 0) /* it had been left out */
		reject_for_obstacles(change, true);
}

/* --- Interface ------------------------------------------------------------------------------- */

void revision_change_start(struct gateway *gw, const struct revision_change *request,
                           revision_change_cb done, void *arg)
{
	struct change *change = xmalloc(sizeof *change);

	*change = (struct change){
	    .gw = gw, .request = *request, .done = done, .arg = arg, .checked = json_object()};
	change->policy = choose_policy(request);
	change->local.id = ++gw->revision_changes->last_id;
	change->local.check_all = request->check_all;
	change->deadline_us = frontend_now_us(gw->frontend) + REVISION_CHANGE_TIMEOUT_S * 1000000LL;
	for (size_t part = 0; part < REVISION_PARTS; part++)
		change->request.parts[part] =
		    is_rollback(change) ? NULL : json_incref(request->parts[part]);
	(void)snprintf(change->author, sizeof change->author, "%s",
	               request->author == NULL ? "" : request->author);
	(void)snprintf(change->via, sizeof change->via, "%s", request->via);
	(void)snprintf(change->message, sizeof change->message, "%s",
	               request->message == NULL ? "" : request->message);
	if (request->invalid != NULL) {
		(void)snprintf(change->error, sizeof change->error, "invalid input: %s",
		               request->invalid);
		end_change(change, CHANGE_REJECTED); /* reported by the next tick */
	}
	buf_init(&change->report, REPORT_MAX);
	buf_init(&change->missed, REPORT_MAX);
	queue_push(&gw->revision_changes->changes, &change->link);
}

void revision_change_cancel(struct gateway *gw, const void *arg)
{
	QUEUE_EACH (struct change, change, &gw->revision_changes->changes, link) {
		if (change->arg == arg)
			change->is_canceled = true;
	}
}

void revision_changes_open(struct gateway *gw)
{
	gw->revision_changes = xcalloc(1, sizeof *gw->revision_changes);
	queue_init(&gw->revision_changes->changes);
	queue_init(&gw->revision_changes->checks);
}

void revision_changes_free(struct revision_changes *changes)
{
	if (changes != NULL)
		review_close(&changes->review);
	free(changes);
}

void revision_changes_tick(struct gateway *gw)
{
	QUEUE_EACH (struct change, change, &gw->revision_changes->changes, link)
		advance(change);
	finish_ended_changes(gw);
	QUEUE_EACH (struct check, check, &gw->revision_changes->checks, link) {
		if (gw->closing || frontend_now_us(gw->frontend) - check->polled_us > SILENCE_US)
			end_check(check);
	}
}

void revision_changes_on_message(struct gateway *gw, uint64_t from, struct bytes_view message)
{
	json_auto_t *root = json_loadb((const char *)message.at + 1, message.len - 1, 0, NULL);
	const char *type = "";
	json_int_t id = 0;

	(void)json_unpack(root, "{s:I, s:s}", "id", &id, "type", &type);
	if (strcmp(type, "poll") == 0)
		on_poll(gw, from, id, root);
	if (strcmp(type, "end") == 0)
		end_check(find_check(gw, from, id));
	QUEUE_EACH (struct change, change, &gw->revision_changes->changes, link) {
		if (strcmp(type, "state") == 0 && change->local.id == id &&
		    (change->phase == PHASE_CHECK || change->phase == PHASE_REVIEW))
			on_state(change, from, root);
	}
	finish_ended_changes(gw);
}
