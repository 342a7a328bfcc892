/* If a sandboxed server may have moved, the note adds what became of its files. A new instance
 * gets a note only if its user's home directory is on another node, and none about write paths.
 * All anonymous clients count as one user.
 *
 * A cluster server is placed again when it moves, and when its node restarts or pauses. Its note
 * says how recently it started, because users who have never called it get the note too. */
#include "upstream/instance/state_loss.h"

#include <stdio.h>
#include <time.h>

#include "lib/base/buf.h"
#include "lib/base/json_text.h"
#include "upstream/config/config.h"
#include "upstream/instance/state.h"

enum {
	REMINDERS_MAX = 3,
	PRINCIPALS_MAX = 65536, /* in move_reminders; beyond that, all get the note again */
	MINUTE_MS = 60000,
	MOVE_NOTE_MS = 24 * 60 * MINUTE_MS,
};

void state_loss_record_move(struct upstream *up)
{
	json_decref(up->move_reminders);
	up->move_reminders = json_object();
}

void state_loss_expire_move(struct upstream *up, int64_t now_ms)
{
	if (now_ms - up->placed_at_ms < MOVE_NOTE_MS)
		return;
	json_decref(up->move_reminders);
	up->move_reminders = NULL;
}

bool state_loss_is_advisory(const struct instance *inst)
{
	return inst->upstream->move_reminders != NULL;
}

static const char *principal_of(const struct call *call)
{
	const char *principal = call->context.caller.principal;

	return principal == NULL ? "" : principal;
}

static unsigned count_reminders(const struct instance *inst, const struct call *call)
{
	const json_t *by_principal = inst->upstream->move_reminders;

	if (by_principal == NULL)
		return inst->reminders;
	return (unsigned)json_get_int(by_principal, principal_of(call));
}

static bool is_cluster_wide(const struct upstream *up)
{
	return up->config->scope == UPSTREAM_SCOPE_CLUSTER;
}

static const struct home_notes *notes_of(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;

	return upstream_config_is_shared(up->config) ? &up->home_notes : &inst->home_notes;
}

/* A cluster-wide instance tells each of its users, so what it says does not change with a note. */
static enum file_loss find_file_loss(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;

	if (!is_cluster_wide(up))
		return inst->file_loss;
	if (up->home_notes.status.presence == HOME_ELSEWHERE)
		return FILES_ABSENT;
	if (up->move_reminders == NULL)
		return FILES_KEPT;
	return up->home_notes.status.presence == HOME_HERE ? FILES_FOUND : FILES_MAY_BE_ABSENT;
}

static bool is_restart_news(const struct instance *inst, const struct call *call)
{
	const json_t *by_principal = inst->upstream->move_reminders;

	if (by_principal == NULL)
		return inst->state_lost;
	return json_object_get(by_principal, principal_of(call)) == NULL;
}

bool state_loss_is_news(const struct instance *inst, const struct call *call)
{
	const struct home_notes *notes = &inst->home_notes;

	return is_restart_news(inst, call) ||
	       (home_status_has_history(&notes->status) && !notes->is_told);
}

static bool is_restart_pending(const struct instance *inst, const struct call *call)
{
	return is_restart_news(inst, call) || count_reminders(inst, call) > 0;
}

static bool lacks_files(enum file_loss loss)
{
	return loss == FILES_ABSENT || loss == FILES_UNKNOWN;
}

bool state_loss_concerns_files(const struct instance *inst)
{
	return lacks_files(find_file_loss(inst)) ||
	       home_status_has_history(&notes_of(inst)->status);
}

bool state_loss_is_pending(const struct instance *inst, const struct call *call)
{
	return is_restart_pending(inst, call) || state_loss_concerns_files(inst);
}

static void record_presence(struct instance *inst, enum home_presence presence)
{
	switch (presence) {
	case HOME_ELSEWHERE:
		if (inst->file_loss != FILES_ABSENT_FROM_START)
			inst->file_loss = inst->state_lost ? FILES_ABSENT : FILES_ABSENT_FROM_START;
		inst->state_lost = true;
		break;
	case HOME_HERE:
		if (inst->file_loss == FILES_ABSENT_FROM_START)
			inst->state_lost = false;
		if (inst->file_loss != FILES_KEPT)
			inst->file_loss = inst->state_lost ? FILES_FOUND : FILES_KEPT;
		break;
	case HOME_UNKNOWN:
		if (inst->file_loss == FILES_KEPT || inst->file_loss == FILES_MAY_BE_ABSENT)
			inst->file_loss = FILES_UNKNOWN;
		break;
	case HOME_NOWHERE:
		if (inst->file_loss == FILES_ABSENT_FROM_START)
			inst->state_lost = false;
		if (inst->file_loss == FILES_ABSENT_FROM_START || lacks_files(inst->file_loss))
			inst->file_loss = inst->state_lost ? FILES_MAY_BE_ABSENT : FILES_KEPT;
		break;
	}
}

/* Returns NULL for a spare, which upstream_find_instance() may have returned. */
static struct home_notes *find_notes(struct upstream *up, struct instance *inst)
{
	if (is_cluster_wide(up))
		return &up->home_notes;
	return inst != NULL && inst->role == INSTANCE_ASSIGNED ? &inst->home_notes : NULL;
}

void state_loss_record_home(struct upstream *up, struct instance *inst,
                            const struct home_status *status)
{
	const struct upstream_set_ops *ops = &up->set->ops;
	struct home_notes *notes = find_notes(up, inst);

	if (notes == NULL)
		return;
	if (status->presence != notes->status.presence && !is_cluster_wide(up))
		record_presence(inst, status->presence);
	if (status->presence != notes->status.presence && ops->wall_ms != NULL)
		notes->presence_ms = ops->wall_ms(ops->arg);
	if (!home_status_has_same_history(status, &notes->status))
		notes->is_told = false;
	notes->status = *status;
}

bool state_loss_has_told_history(struct upstream *up, struct instance *inst,
                                 const struct home_status *status)
{
	const struct home_notes *notes = find_notes(up, inst);

	return notes != NULL && notes->is_told &&
	       home_status_has_same_history(status, &notes->status);
}

#define UNKNOWN_FILES                                                                           \
	"may have earlier files in a home directory on a node that cannot be reached. If so, "  \
	"they are absent until it can return, and files that it writes here will not be added " \
	"to them."
#define ABSENT_FILES                                                                              \
	"runs on another node than before, so the files in its home directory stayed behind and " \
	"are absent until it can return. Files that it writes here will not be added to them."

static const char *describe_files(const struct instance *inst)
{
	const struct home_status *status = &notes_of(inst)->status;
	const enum file_loss loss = find_file_loss(inst);
	const struct upstream *up = inst->upstream;

	if (loss == FILES_KEPT)
		return "";
	if (loss == FILES_ABSENT)
		return " It " ABSENT_FILES;
	if (loss == FILES_UNKNOWN)
		return " It " UNKNOWN_FILES;
	if (json_array_size(json_object_get(up->config->sandbox, "write")) > 0)
		return " If it has moved to another node, its files stayed behind, except those on "
		       "shared storage.";
	if (home_status_has_history(status))
		return "";
	if (loss == FILES_FOUND && status->has_moved)
		return " It has the files in its home directory.";
	if (loss == FILES_FOUND)
		return " It has its original home directory, without any files that it wrote on "
		       "another node.";
	return " If it has moved to another node, the files in its home directory stayed behind.";
}

/* A model that took a reminder for another restart would rebuild its state again and again. */
static void describe_restart(const struct instance *inst, const struct call *call, struct buf *b)
{
	const bool is_news = is_restart_news(inst, call);
	const struct upstream *up = inst->upstream;

	buf_printf(b, " the server \"%.128s\" ", up->config->name);
	if (find_file_loss(inst) == FILES_ABSENT_FROM_START) {
		buf_printf(b, ABSENT_FILES);
	} else if (state_loss_is_advisory(inst)) {
		/* This may be the caller's first call, the same node, or even the first process. */
		const int64_t age_ms = upstream_set_now_ms(up->set) - up->placed_at_ms;

		buf_printf(
		    b,
		    "was started within the last %d min. Any earlier in-memory state was lost.%s",
		    (int)(age_ms / MINUTE_MS) + 1, describe_files(inst));
	} else {
		buf_printf(b, "was restarted %s. Its in-memory state was lost.%s",
		           is_news ? "since your last call" : "earlier", describe_files(inst));
	}
	if (!is_news)
		buf_printf(b, " This only repeats the note in a large result; the server has not "
		              "restarted again.");
}

static void put_time(struct buf *b, const char *before, int64_t unix_ms, const char *after)
{
	const time_t seconds = unix_ms / 1000;
	struct tm fields = {0};
	char text[64];

	(void)gmtime_r(&seconds, &fields);
	(void)strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", &fields);
	buf_printf(b, "%s%s%s", before, text, after);
}

/* These sentences are repeated for a day, so they must not read as if it had happened again. */
static void describe_history(const struct home_status *status, struct buf *b)
{
	if (status->loss == HOME_LOSS_RESTORED)
		put_time(
		    b, " The files in its home directory were restored from a copy made at ",
		    status->loss_ms,
		    ", because their disk is gone. Changes between that time and the restore are "
		    "lost; later ones are kept.");
	else if (status->loss == HOME_LOSS_TOTAL)
		put_time(
		    b, " The files that it had in its home directory before ", status->loss_ms,
		    " are lost, because their disk is gone and they had no copy. Later ones are "
		    "kept.");
	else if (status->loss == HOME_LOSS_UNDONE)
		buf_printf(b, " Its original home directory has turned up, and is in use again.");
	if (status->has_set_aside)
		buf_printf(
		    b, " Other files of this home directory were set aside, and are absent here. "
		       "An operator can bring them back.");
}

void state_loss_describe(const struct instance *inst, const struct call *call,
                         char ret[STATE_LOSS_NOTE_MAX])
{
	const struct home_notes *notes = notes_of(inst);
	const char *name = inst->upstream->config->name;
	const enum file_loss loss = find_file_loss(inst);
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	if (is_restart_pending(inst, call))
		describe_restart(inst, call, &b);
	else if (lacks_files(loss))
		buf_printf(&b, " the server \"%.128s\" %s", name,
		           loss == FILES_ABSENT ? ABSENT_FILES : UNKNOWN_FILES);
	else
		buf_printf(&b, " this concerns the server \"%.128s\".", name);
	if (notes->status.presence == HOME_ELSEWHERE && notes->presence_ms != 0)
		put_time(&b, " Its files have been absent at least since ", notes->presence_ms,
		         ".");
	describe_history(&notes->status, &b);
	(void)snprintf(ret, STATE_LOSS_NOTE_MAX, "Note:%s",
	               buf_text(&b) == NULL ? "" : buf_text(&b));
}

/* Return what later results say, once the note and its reminders have been sent. */
static enum file_loss find_lasting_loss(const struct instance *inst)
{
	if (inst->file_loss == FILES_ABSENT || inst->file_loss == FILES_ABSENT_FROM_START)
		return FILES_ABSENT;
	return inst->file_loss == FILES_UNKNOWN ? FILES_UNKNOWN : FILES_KEPT;
}

void state_loss_mark_sent(struct instance *inst, const struct call *call, bool may_be_cut_off)
{
	struct home_notes *notes = find_notes(inst->upstream, inst);
	json_t *by_principal = inst->upstream->move_reminders;
	unsigned reminders = count_reminders(inst, call);

	if (notes != NULL)
		notes->is_told = true;
	if (!may_be_cut_off)
		reminders = 0;
	else if (is_restart_news(inst, call))
		reminders = REMINDERS_MAX;
	else if (reminders > 0)
		reminders--;
	if (by_principal != NULL) {
		if (json_object_size(by_principal) >= PRINCIPALS_MAX)
			(void)json_object_clear(by_principal);
		(void)json_object_set_new_nocheck(by_principal, principal_of(call),
		                                  json_integer(reminders));
		return;
	}
	inst->reminders = (uint8_t)reminders;
	inst->state_lost = false;
	if (inst->reminders == 0)
		inst->file_loss = find_lasting_loss(inst);
}
