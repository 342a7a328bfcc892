/* The upstream_home_dir of each simulated node, with its homes and packs.
 *
 * Nodes run the production code that places, records and copies homes. The simulator replaces what
 * is below it: upstream/home_disk.h and the launcher (homes.c), and upstream/packs.h (packs.c). The
 * files of a home are a set of numbered notes (checkers/notes.h). An operation takes effect at
 * once, after a random delay, and a crash loses nothing that has taken effect. */
#ifndef SIM_ENVIRONMENT_HOMES_H
#define SIM_ENVIRONMENT_HOMES_H

#include "lib/base/json.h"
#include "sim/world.h"
#include "upstream/home_disk.h"
#include "upstream/sandbox/pack_file.h"

/* The nodes' upstream_home_dir, in which nothing can exist. */
#define SIM_HOME_DIRECTORY "/dev/null/homes"

enum {
	NOTES_MAX = 1024,          /* per run */
	SIM_COPY_PERIOD_MS = 1000, /* instead of a minute */
};

struct note_set {
	uint64_t words[NOTES_MAX / 64];
};

/* An entry of upstream_home_dir. It lives until the end of the run. */
struct sim_home {
	struct queue link;
	struct sim_home_disk *disk;
	struct home_entry entry; /* its rank is 0 until its files have been seen */
	struct note_set notes;
	int64_t written_ms;        /* Unix time of the last change; 0 if it has no files */
	uint64_t version;          /* unique in the run; changes with the notes */
	uint64_t unpacked_version; /* or 0 */
};

/* A pack on one disk. It lives until the end of the run. */
struct sim_pack {
	struct queue link;
	struct pack_info info;
	struct note_set notes;
};

/* One upstream_home_dir. It lives until the end of the run. */
struct sim_home_disk {
	struct queue link;
	struct node *node;
	uint64_t id;
	bool is_forsaken;   /* it is lost, or its member is being removed without a handover */
	struct queue homes; /* struct sim_home */
	struct queue packs; /* struct sim_pack */
	json_t *claims;     /* the values of HOME_CLAIMS_DIRECTORY, by entry */
};

/* The disks of a run. */
struct sim_homes {
	struct prng random;
	uint64_t last_version;
	struct queue disks;
	struct queue deleted_homes;
	struct queue made_packs; /* each pack as it was made, for its receivers */
	struct queue deleted_packs;
	struct queue operations; /* those of packs.c that have not ended */
	struct {
		struct sim_home_disk *disk;
		struct sim_home_disk *lost_disk; /* the one before, or NULL */
		int64_t slow_us;
		int failing; /* number of active FAULT_HOMES_ERROR */
	} nodes[SIM_NODES_MAX];
};

/* Return whether a set has the note with this number. */
bool note_set_has(const struct note_set *set, unsigned number);
/* Add the note with this number to a set. */
void note_set_add(struct note_set *set, unsigned number);

/* Give each node of a run an empty disk. Release them with sim_homes_free(). */
struct sim_homes *sim_homes_new(struct world *w);
/* Free all disks. No node may be running. */
void sim_homes_free(struct sim_homes *all);
/* Return the disk that a node has now. */
struct sim_home_disk *sim_homes_disk(const struct node *node);

/* Start (delta 1) or end (delta -1) a FAULT_HOMES_SLOW or FAULT_HOMES_ERROR. */
void sim_homes_impair(struct node *node, const struct plan_fault *f, int delta);
/* End those faults on all nodes. */
void sim_homes_heal(struct world *w);
/* Return whether any node has one of them. */
bool sim_homes_are_impaired(const struct world *w);
/* Take the disk of a node that is down. It gets the one that it has lost if brings_back is true and
 * there is one, or else an empty one. */
void sim_homes_replace_disk(struct node *node, bool brings_back);

/* Return the virtual time at which an operation that a node starts now takes effect. */
int64_t sim_homes_choose_time(struct node *node);
/* Return whether the operation that is taking effect on a node fails. */
bool sim_homes_fail(struct node *node);
/* Return the node's Unix time in milliseconds. */
int64_t sim_homes_wall_ms(struct node *node);

/* Return the entry of a disk with this ID, or NULL. */
struct sim_home *sim_home_find(const struct sim_home_disk *disk, const char *id);
/* Create an empty entry with these facts. */
struct sim_home *sim_home_new(struct sim_home_disk *disk, const struct home_entry *entry);
/* Return whether a process is running in an entry. */
bool sim_home_is_used(const struct sim_home *home);
/* Like home_entry_rank(). */
int64_t sim_home_rank(struct sim_home *home);
/* Add notes to an entry. */
void sim_home_write(struct sim_home *home, const struct note_set *notes);

/* Read the facts of an entry from the environment of a launcher. The ID is "" if it names none. */
void sim_homes_read_policy(char *const *env, struct home_entry *ret);
/* Return the entry with such facts, as the launcher opens or creates it. */
struct sim_home *sim_homes_open(struct node *node, const struct home_entry *entry);
/* Start deleting the homes of removed users, given the input of the launcher's sweep. */
void sim_homes_sweep(struct node *node, struct bytes_view removals);

#endif
