/* If a sandboxed server may have moved, the note adds what became of its files. A new instance
 * gets a note only if its user's home directory is on another node, and none about write paths.
 * All anonymous clients count as one user.
 *
 * A cluster server is placed again when it moves, and when its node restarts or pauses. Its note
 * says how recently it started, because users who have never called it get the note too. */
#include "upstream/instance/state_loss.h"

#include <stdio.h>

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

bool state_loss_is_news(const struct instance *inst, const struct call *call)
{
	const json_t *by_principal = inst->upstream->move_reminders;

	if (by_principal == NULL)
		return inst->state_lost;
	return json_object_get(by_principal, principal_of(call)) == NULL;
}

/* Return whether a note is due that is only about files, and that a result may go without. */
static bool has_note_on_files(const struct instance *inst)
{
	if (inst->state_lost || inst->reminders > 0)
		return false;
	return inst->file_loss == FILES_ABSENT || inst->file_loss == FILES_UNKNOWN;
}

bool state_loss_is_pending(const struct instance *inst, const struct call *call)
{
	return state_loss_is_news(inst, call) || count_reminders(inst, call) > 0 ||
	       has_note_on_files(inst);
}

void state_loss_record_absent_files(struct instance *inst)
{
	if (inst->file_loss != FILES_ABSENT_FROM_START)
		inst->file_loss = inst->state_lost ? FILES_ABSENT : FILES_ABSENT_FROM_START;
	inst->state_lost = true;
}

void state_loss_record_present_files(struct instance *inst)
{
	if (inst->file_loss == FILES_ABSENT_FROM_START)
		inst->state_lost = false;
	if (inst->file_loss != FILES_KEPT)
		inst->file_loss = inst->state_lost ? FILES_FOUND : FILES_KEPT;
}

void state_loss_record_unknown_files(struct instance *inst)
{
	if (inst->file_loss == FILES_KEPT || inst->file_loss == FILES_MAY_BE_ABSENT)
		inst->file_loss = FILES_UNKNOWN;
}

void state_loss_record_no_files(struct instance *inst)
{
	if (has_note_on_files(inst))
		inst->file_loss = FILES_KEPT;
}

#define UNKNOWN_FILES                                                                          \
	"may have earlier files in a home directory on a node that cannot be reached. If so, " \
	"they "                                                                                \
	"are absent until it can return, and files that it writes here will not be added to them."
#define ABSENT_FILES                                                                              \
	"runs on another node than before, so the files in its home directory stayed behind and " \
	"are absent until it can return. Files that it writes here will not be added to them."

static const char *describe_files(const struct instance *inst)
{
	const struct upstream *up = inst->upstream;

	if (inst->file_loss == FILES_KEPT && up->move_reminders == NULL)
		return "";
	if (inst->file_loss == FILES_ABSENT)
		return " It " ABSENT_FILES;
	if (inst->file_loss == FILES_UNKNOWN)
		return " It " UNKNOWN_FILES;
	if (json_array_size(json_object_get(up->config->sandbox, "write")) > 0)
		return " If it has moved to another node, its files stayed behind, except those on "
		       "shared storage.";
	if (inst->file_loss == FILES_FOUND)
		return " It has its original home directory, without any files that it wrote on "
		       "another node.";
	return " If it has moved to another node, the files in its home directory stayed behind.";
}

/* A model that took a reminder for another restart would rebuild its state again and again. */
void state_loss_describe(const struct instance *inst, const struct call *call,
                         char ret[STATE_LOSS_NOTE_MAX])
{
	static const char reminder[] =
	    " This only repeats the note in a large result; the server has not restarted again.";
	const bool is_news = state_loss_is_news(inst, call);
	const struct upstream *up = inst->upstream;

	if (has_note_on_files(inst)) {
		(void)snprintf(ret, STATE_LOSS_NOTE_MAX, "Note: the server \"%.128s\" %s",
		               up->config->name,
		               inst->file_loss == FILES_ABSENT ? ABSENT_FILES : UNKNOWN_FILES);
		return;
	}
	if (inst->file_loss == FILES_ABSENT_FROM_START) {
		(void)snprintf(ret, STATE_LOSS_NOTE_MAX,
		               "Note: the server \"%.128s\" " ABSENT_FILES "%s", up->config->name,
		               is_news ? "" : reminder);
		return;
	}
	/* This may be the caller's first call, the same node, or even the first process. */
	if (state_loss_is_advisory(inst)) {
		const int64_t age_ms = upstream_set_now_ms(up->set) - up->placed_at_ms;

		(void)snprintf(ret, STATE_LOSS_NOTE_MAX,
		               "Note: the server \"%.128s\" was started within the last %d min. "
		               "Any earlier in-memory state was lost.%s%s",
		               up->config->name, (int)(age_ms / MINUTE_MS) + 1,
		               describe_files(inst), is_news ? "" : reminder);
		return;
	}
	(void)snprintf(
	    ret, STATE_LOSS_NOTE_MAX,
	    "Note: the server \"%.128s\" was restarted %s. Its in-memory state was lost.%s%s",
	    up->config->name, is_news ? "since your last call" : "earlier", describe_files(inst),
	    is_news ? "" : reminder);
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
	json_t *by_principal = inst->upstream->move_reminders;
	unsigned reminders = count_reminders(inst, call);

	if (!may_be_cut_off)
		reminders = 0;
	else if (state_loss_is_news(inst, call))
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
