/* In-memory implementation of struct chunk_disk, the companion of sim/environment/disk.h. Stored
 * snapshot chunks survive process restarts, but a file whose directory entry has not been synced
 * may be lost in a power failure. */
#ifndef SIM_ENVIRONMENT_CHUNKS_H
#define SIM_ENVIRONMENT_CHUNKS_H

#include <stdint.h>

#include "lib/base/prng.h"
#include "lib/base/queue.h"
#include "replication/consensus/chunk_disk.h"

/* One snapshot chunk file on a simulated disk. */
struct chunk_file {
	struct queue link;
	struct chunk_name name;
	bool durable;   /* the directory entry has been synced */
	bool corrupt;   /* reads return one altered byte */
	uint8_t *bytes; /* owned */
	size_t len;
};

/* One-shot I/O errors that can be injected into simulated chunk storage. */
enum chunk_failure {
	CHUNK_FAIL_STORE = 1 << 0, /* the next chunk write fails */
	CHUNK_FAIL_SYNC = 1 << 1,  /* the next sync fails */
	CHUNK_FAIL_READ = 1 << 2,  /* the next chunk read fails */
};

/* Simulated storage for one node's snapshot chunks and commit checkpoint, with fault injection. */
struct sim_chunks {
	struct chunk_disk disk;
	struct chunk_disk_ops ops;
	bool has_listener;
	bool full;              /* the whole disk is full: writes fail with ST_NO_SPACE */
	bool no_space;          /* like full, but affects only chunks */
	bool out_of_memory;     /* new operations fail with ST_NOMEM */
	bool power_off_at_sync; /* the machine loses power at the next sync request */
	bool lost;              /* the files were deleted or replaced by an old copy */
	unsigned failures;      /* enum chunk_failure bits, each cleared when it fires */
	int64_t slow_us;        /* injected extra latency per operation */
	struct commit_checkpoint
	    checkpoint; /* latest commit checkpoint; index is 0 if there is none */
	struct commit_checkpoint prev_checkpoint; /* restored if a power failure loses the latest */
	uint64_t n_stored;                        /* total chunks written */
	uint64_t n_read;                          /* total local chunks read for a snapshot fetch */
	struct queue files;                       /* struct chunk_file */
	struct queue pending;                     /* operations in progress, in completion order */
	const int64_t *now_us;
	struct prng *random;
	int64_t last_due_us;
	int64_t latency_min_us;
	int64_t latency_max_us;
	/* Called with the completion time of each new operation. May be NULL. */
	void (*schedule)(void *arg, int64_t at_us);
	/* Called before each side effect. Returns false if the process has crashed, in which case
	 * nothing is written. May be NULL. */
	bool (*before_effect)(void *arg);
	/* Called when an operation is submitted. If lost_power is true, the machine must lose power
	 * now. Returns false if the process has crashed. May be NULL. */
	bool (*on_submit)(void *arg, uint64_t tag, bool lost_power);
	void *arg;
};

/* Initialize empty chunk storage with the default latency. */
void sim_chunks_init(struct sim_chunks *c);
/* Delete all chunk files and commit checkpoints. No operation may be pending. */
void sim_chunks_wipe(struct sim_chunks *c);

/* Replace the chunk files and commit checkpoints of to with durable copies of those of from. */
void sim_chunks_copy(const struct sim_chunks *from, struct sim_chunks *to);

/* Attach the chunk storage to a starting process. now_us (the simulation clock) and random are
 * borrowed. No operation may be pending. */
void sim_chunks_open(struct sim_chunks *c, const int64_t *now_us, struct prng *random);
/* Simulate a process crash. If power_loss is true, unsynced chunk files and the latest commit
 * checkpoint may be lost. */
void sim_chunks_crash(struct sim_chunks *c, bool power_loss);

/* Simulate data loss: delete all chunks or, if old is not NULL, replace them with that earlier
 * copy. No operation may be pending. */
void sim_chunks_lose(struct sim_chunks *c, const struct sim_chunks *old);
/* Clear injected chunk I/O errors and delays. Corrupted or lost files are not repaired. */
void sim_chunks_heal(struct sim_chunks *c);

/* Return the stored chunk file with the given name, or NULL if it does not exist. */
const struct chunk_file *sim_chunks_find(const struct sim_chunks *c, const struct chunk_name *name);

/* Return the completion time of the next pending chunk operation, or INT64_MAX if there is none. */
int64_t sim_chunks_due_us(const struct sim_chunks *c);

/* Complete all chunk operations that are due and invoke their callbacks. */
void sim_chunks_run(struct sim_chunks *c);

/* Corrupt one stored chunk, chosen by selector. Returns a static description of the file, or NULL
 * if there are no chunks. */
const char *sim_chunks_corrupt(struct sim_chunks *c, uint64_t selector);

/* Return true if any chunk has been corrupted or the chunks have been lost. */
bool sim_chunks_damaged(const struct sim_chunks *c);

#endif
