/* Checks of the notes that users keep in homes (workloads/note_taker.h).
 *
 * Every result lists all the notes in its server's home. A note is *owed* once a client has seen it
 * in a result that does not call the user's files absent. Each later result must then list it, or
 * say why it does not. "Absent" holds only for that result, and must end after the faults.
 * "Restored" and "lost" settle the debt, but are allowed only for a note that is *forfeit*: a disk
 * was lost, or its member was removed without a handover, while no other had a copy. "Set aside"
 * settles it too, because the note is still on its disk: only the removal of its user may delete
 * the last copy of a note.
 *
 * A result also promises nothing if it says that its home could not be recorded. */
#ifndef SIM_CHECKERS_NOTES_H
#define SIM_CHECKERS_NOTES_H

#include "sim/world.h"

struct note_set;
struct sim_home;
struct sim_home_disk;

/* The tools of a server with a home. The argument "call" is the number of the note to write. */
#define NOTES_READ_TOOL  "recall"
#define NOTES_WRITE_TOOL "remember"

/* A client's call of one of them. */
struct note_call {
	unsigned person; /* counts the holders of all users' names, from 1 */
	unsigned upstream;
	unsigned note; /* the one that it writes, or 0 */
	int64_t started_us;
	bool is_final; /* the cluster had settled after the faults */
};

/* Create the checker's state for a run. Release it with free(). */
struct notes *notes_new(void);

/* Return the number of a new note for a call, or 0 if the run has had enough of them. */
unsigned notes_add(struct world *w, const struct note_call *call);

/* Record that a server has listed the notes of a home, after writing `note` unless that is 0. */
void notes_on_use(struct world *w, const struct sim_home *home, unsigned note);

/* Verify the JSON-RPC response to a call. Returns whether it is a result from the user's own files.
 */
bool notes_check_response(struct world *w, const struct note_call *call, const char *body);

/* Record that an operator has begun to remove a person. */
void notes_on_removal(struct world *w, unsigned person);

/* Record that the cluster has lost a disk, whose is_forsaken has been set. */
void notes_on_lost_disk(struct world *w, const struct sim_home_disk *disk);

/* Verify that a home or pack with these notes, which is no longer on its disk, could be deleted. */
void notes_check_deletion(struct world *w, const struct note_set *set, const char *name);

/* Return whether all notes that are owed have a copy, and those of removed users are deleted. If
 * not, and is_overdue is true, fail the run. */
bool notes_check_disks(struct world *w, bool is_overdue);

#endif
