/* Tells the model that its instance has lost its state (mcp/note.h). No I/O.
 *
 * A client may hide a large result from its model. A note in such a result is therefore followed by
 * up to three reminders, until a small result or an error has carried one.
 *
 * A response can be lost, and an instance cannot tell its user's conversations apart. While its
 * files are or may be absent, all of its results therefore say so, as they do for a day after
 * its files were restored, lost or set aside. Those repetitions never make a
 * call fail. */
#ifndef UPSTREAM_INSTANCE_STATE_LOSS_H
#define UPSTREAM_INSTANCE_STATE_LOSS_H

#include <stdint.h>

struct call;
struct home_status;
struct instance;
struct upstream;

enum { STATE_LOSS_NOTE_MAX = 1280 }; /* bytes */

/* Record that a cluster-wide instance may have left its files on another node. All principals share
 * those files, so each of them gets the note once. up->move_reminders maps those who have had it to
 * the number of their remaining reminders. */
void state_loss_record_move(struct upstream *up);
/* Forget that move once it is a day old. now_ms is monotonic time. */
void state_loss_expire_move(struct upstream *up, int64_t now_ms);
/* Return whether the note is about such a move. Its reader may have lost nothing, so it must
 * never make a call fail. */
bool state_loss_is_advisory(const struct instance *inst);

/* Record the status of the files of an assigned instance, or of a cluster-wide one, for which inst
 * may be NULL. That can call for a note even if no state was lost. It can be repeated. */
void state_loss_record_home(struct upstream *up, struct instance *inst,
                            const struct home_status *status);
/* Return whether a result of such an instance has told the history of this status. */
bool state_loss_has_told_history(struct upstream *up, struct instance *inst,
                                 const struct home_status *status);

/* Return whether the caller has yet to get the note for the first time. */
bool state_loss_is_news(const struct instance *inst, const struct call *call);
/* Return whether every result tells of the instance's files. */
bool state_loss_concerns_files(const struct instance *inst);
/* Return whether the response to call should carry the note or a reminder. */
bool state_loss_is_pending(const struct instance *inst, const struct call *call);
/* Write the note or reminder that is pending for call. */
void state_loss_describe(const struct instance *inst, const struct call *call,
                         char ret[STATE_LOSS_NOTE_MAX]);
/* Record that its response carries that text. If may_be_cut_off is true, a reminder may follow. */
void state_loss_mark_sent(struct instance *inst, const struct call *call, bool may_be_cut_off);

#endif
