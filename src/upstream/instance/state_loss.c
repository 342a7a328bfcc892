#include "upstream/instance/state_loss.h"

#include <stdio.h>

#include "upstream/config/config.h"
#include "upstream/instance/state.h"

enum { REMINDERS_MAX = 3 };

bool state_loss_is_pending(const struct instance *inst)
{
	return inst->state_lost || inst->reminders > 0;
}

/* A model that took a reminder for another restart would rebuild its state again and again. */
void state_loss_describe(const struct instance *inst, char ret[STATE_LOSS_NOTE_MAX])
{
	static const char home[] =
	    " If it has moved to another node, the files in its home directory stayed behind.";
	static const char reminder[] =
	    " This only repeats the note in a large result; the server has not restarted again.";

	(void)snprintf(
	    ret, STATE_LOSS_NOTE_MAX,
	    "Note: the server \"%.128s\" was restarted %s. Its in-memory state was lost.%s%s",
	    inst->upstream->config->name, inst->state_lost ? "since your last call" : "earlier",
	    inst->home_lost ? home : "", inst->state_lost ? "" : reminder);
}

void state_loss_mark_sent(struct instance *inst, bool may_be_cut_off)
{
	if (!may_be_cut_off)
		inst->reminders = 0;
	else if (inst->state_lost)
		inst->reminders = REMINDERS_MAX;
	else if (inst->reminders > 0)
		inst->reminders--;
	inst->state_lost = false;
	inst->home_lost = inst->home_lost && inst->reminders > 0;
}
