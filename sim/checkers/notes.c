#include "sim/checkers/notes.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/placement/copy_service.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "sim/environment/endpoint.h"
#include "sim/environment/homes.h"
#include "sim/environment/member.h"

/* What a response tells the model about its files. */
enum remark { REMARK_NONE, REMARK_ABSENT, REMARK_LOST, REMARK_SET_ASIDE };

struct note {
	unsigned person;
	unsigned upstream;
	int64_t owed_us; /* since when it is owed, or 0 */
	bool is_forfeit;
	uint64_t told;                    /* mask of the persons who were told of its loss */
	const struct sim_home_disk *disk; /* from which a server last listed it, or NULL */
};

struct notes {
	unsigned n;       /* the notes are numbered from 1 to n */
	uint64_t removed; /* mask of persons */
	struct note list[NOTES_MAX];
};

struct notes *notes_new(void)
{
	struct notes *all = calloc(1, sizeof *all);

	assert(all != NULL);
	return all;
}

unsigned notes_add(struct world *w, const struct note_call *call)
{
	struct notes *all = w->notes;

	assert(call->person < 64);
	if (all->n == NOTES_MAX - 1)
		return 0;
	all->list[++all->n] = (struct note){.person = call->person, .upstream = call->upstream};
	return all->n;
}

void notes_on_use(struct world *w, const struct sim_home *home, unsigned note)
{
	for (unsigned i = 1; i <= w->notes->n; i++) {
		if (note_set_has(&home->notes, i))
			w->notes->list[i].disk = home->disk;
	}
	if (note != 0 && home->disk->is_forsaken)
		w->notes->list[note].is_forfeit = true;
}

void notes_on_removal(struct world *w, unsigned person)
{
	w->notes->removed |= UINT64_C(1) << person;
}

static bool is_private(const struct world *w, const struct note *note)
{
	return w->plan.upstreams[note->upstream].state != PLAN_STATE_CLUSTER;
}

static bool is_removed(const struct world *w, const struct note *note)
{
	return is_private(w, note) && (w->notes->removed >> note->person & 1) != 0;
}

/* --- Responses ------------------------------------------------------------------------------- */

static enum remark find_remark(const char *body)
{
	static const struct {
		const char *words;
		enum remark remark;
	} remarks[] = {
	    {"are absent until", REMARK_ABSENT},
	    {"were set aside", REMARK_SET_ASIDE},
	    {"because their disk is gone", REMARK_LOST},
	};

	for (size_t i = 0; i < ARRAY_LEN(remarks); i++) {
		if (strstr(body, remarks[i].words) != NULL)
			return remarks[i].remark;
	}
	return REMARK_NONE;
}

static bool belongs_to_call(const struct world *w, const struct note *note,
                            const struct note_call *call)
{
	return note->upstream == call->upstream &&
	       (note->person == call->person || !is_private(w, note));
}

static void check_missing_note(struct world *w, const struct note_call *call, unsigned number,
                               enum remark remark)
{
	struct note *note = &w->notes->list[number];
	const uint64_t person = UINT64_C(1) << call->person;

	if (note->owed_us == 0 || is_removed(w, note) || (note->told & person) != 0)
		return;
	if (remark == REMARK_SET_ASIDE || (remark == REMARK_LOST && note->is_forfeit))
		note->told |= person;
	else if (note->owed_us >= call->started_us)
		return;
	else if (remark == REMARK_LOST)
		world_fail(w, CHECK_HOME_KEPT, "person %u has lost note %u on u%u without cause",
		           call->person, number, call->upstream + 1);
	else if (remark == REMARK_NONE)
		world_fail(w, CHECK_HOME_TOLD, "person %u is not told that u%u lacks note %u",
		           call->person, call->upstream + 1, number);
}

bool notes_check_response(struct world *w, const struct note_call *call, const char *body)
{
	json_auto_t *response = json_loads(body, JSON_DISABLE_EOF_CHECK, NULL);
	const json_t *result = json_object_get(response, "result");
	const json_t *listed =
	    json_object_get(json_object_get(result, "structuredContent"), "notes");
	const enum remark remark = find_remark(body);
	const bool is_promise = remark != REMARK_ABSENT && strstr(body, "could not record") == NULL;
	struct note_set seen = {0};

	if (listed == NULL)
		return false;
	for (size_t i = 0; i < json_array_size(listed); i++)
		note_set_add(&seen, (unsigned)json_integer_value(json_array_get(listed, i)));
	for (unsigned i = 1; i <= w->notes->n; i++) {
		struct note *note = &w->notes->list[i];

		if (!belongs_to_call(w, note, call) && note_set_has(&seen, i))
			world_fail(w, CHECK_HOME_PRIVATE, "person %u sees note %u of person %u",
			           call->person, i, note->person);
		else if (belongs_to_call(w, note, call) && !note_set_has(&seen, i))
			check_missing_note(w, call, i, remark);
		else if (note_set_has(&seen, i) && is_promise && note->owed_us == 0)
			note->owed_us = w->now_us;
	}
	w->stats.calls[SIM_CALL_NOTES_SEEN] += json_array_size(listed);
	w->stats.calls[SIM_CALL_NOTES_ABSENT] += remark == REMARK_ABSENT;
	w->stats.calls[SIM_CALL_NOTES_LOST] += remark == REMARK_LOST;
	return remark != REMARK_ABSENT;
}

/* --- Disks ----------------------------------------------------------------------------------- */

static bool is_in_home(const struct sim_home_disk *disk, unsigned number)
{
	QUEUE_EACH (const struct sim_home, home, &disk->homes, link) {
		if (note_set_has(&home->notes, number))
			return true;
	}
	return false;
}

static bool is_in_pack(const struct sim_home_disk *disk, unsigned number)
{
	QUEUE_EACH (const struct sim_pack, pack, &disk->packs, link) {
		if (note_set_has(&pack->notes, number))
			return true;
	}
	return false;
}

static bool is_on_disk(const struct sim_home_disk *disk, unsigned number)
{
	return is_in_home(disk, number) || is_in_pack(disk, number);
}

static bool is_in_service(const struct world *w, const struct sim_home_disk *disk)
{
	return disk == sim_homes_disk(disk->node) && !disk->is_forsaken &&
	       member_is_current(w, disk->node->index);
}

/* Return whether a disk in service, other than the one from which a note was last listed, has it in
 * a pack. */
static bool has_copy(const struct world *w, unsigned number)
{
	for (unsigned i = 0; i < w->n; i++) {
		const struct sim_home_disk *disk = sim_homes_disk(&w->nodes[i]);

		if (disk != w->notes->list[number].disk && is_in_pack(disk, number) &&
		    is_in_service(w, disk))
			return true;
	}
	return false;
}

void notes_on_lost_disk(struct world *w, const struct sim_home_disk *disk)
{
	for (unsigned i = 1; i <= w->notes->n; i++) {
		struct note *note = &w->notes->list[i];

		if (is_on_disk(disk, i) && !is_in_service(w, note->disk) && !has_copy(w, i))
			note->is_forfeit = true;
	}
}

static bool is_on_any_disk(const struct world *w, unsigned number)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (is_on_disk(sim_homes_disk(&w->nodes[i]), number))
			return true;
	}
	return false;
}

void notes_check_deletion(struct world *w, const struct note_set *set, const char *name)
{
	for (unsigned i = 1; i <= w->notes->n; i++) {
		if (note_set_has(set, i) && !is_removed(w, &w->notes->list[i]) &&
		    !is_on_any_disk(w, i))
			world_fail(w, CHECK_HOME_KEPT,
			           "%s is deleted with the last copy of note %u", name, i);
	}
}

static bool check_node(const struct node *node, bool has_peers, bool is_overdue)
{
	struct world *w = node->world;
	const struct sim_home_disk *disk = sim_homes_disk(node);

	for (unsigned i = 1; i <= w->notes->n; i++) {
		const struct note *note = &w->notes->list[i];
		const bool needs_copy = has_peers && note->disk == disk && note->owed_us != 0 &&
		                        note->told == 0 && !is_removed(w, note);

		if (is_removed(w, note) && is_on_disk(disk, i)) {
			if (is_overdue)
				world_fail(w, CHECK_HOME_PRIVATE,
				           "%s keeps note %u of the removed person %u", node->name,
				           i, note->person);
			return false;
		}
		if (needs_copy && !has_copy(w, i)) {
			if (is_overdue)
				world_fail(w, CHECK_HOME_COPIED, "note %u on %s has no copy", i,
				           node->name);
			return false;
		}
	}
	if (copies_count(endpoint_gateway(node)).uncopied == 0)
		return true;
	if (is_overdue)
		world_fail(w, CHECK_HOME_COPIED, "%s still counts homes without a copy",
		           node->name);
	return false;
}

bool notes_check_disks(struct world *w, bool is_overdue)
{
	struct member_set set;

	member_set_current(w, &set);
	for (unsigned i = 0; i < w->n; i++) {
		if (member_set_contains(&set, i) &&
		    !check_node(&w->nodes[i], set.members != 1U << i, is_overdue))
			return false;
	}
	return true;
}
