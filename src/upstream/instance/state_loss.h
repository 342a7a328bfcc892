/* Tells the model that its instance has lost its state (mcp/note.h). No I/O.
 *
 * A client may hide a large result from its model. A note in such a result is therefore followed by
 * up to three reminders, until a small result or an error has carried one. */
#ifndef UPSTREAM_INSTANCE_STATE_LOSS_H
#define UPSTREAM_INSTANCE_STATE_LOSS_H

#include <stdbool.h>

struct instance;

enum { STATE_LOSS_NOTE_MAX = 512 }; /* bytes */

/* Return whether the instance's next response should carry the note or a reminder. */
bool state_loss_is_pending(const struct instance *inst);
/* Write the pending note or reminder. */
void state_loss_describe(const struct instance *inst, char ret[STATE_LOSS_NOTE_MAX]);
/* Record that a response carries that text. If may_be_cut_off is true, a reminder may follow. */
void state_loss_mark_sent(struct instance *inst, bool may_be_cut_off);

#endif
