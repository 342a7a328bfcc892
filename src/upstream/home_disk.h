/* All that the placement of instances reads from and does to upstream_home_dir. It decides nothing,
 * so that the simulator can replace it. HTTP thread only.
 *
 * Here, the principal "" stands for the one home of a "cluster" server. */
#ifndef UPSTREAM_HOME_DISK_H
#define UPSTREAM_HOME_DISK_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/status.h"
#include "upstream/sandbox/home_entry.h"

struct home_disk;
struct provider;
struct upstream_set;
struct uv_loop_s;

/* Sizes of strings, including the NUL. */
enum { HOME_SERVER_SIZE = 129, HOME_USER_SIZE = 65, HOME_ENTRY_ID_SIZE = 25 };

/* Whose home it is. The name is the same on all nodes. */
struct home_name {
	char owner[HOME_OWNER_SIZE]; /* the SANDBOX_OWNER_ID of the user, or of the server */
	char server[HOME_SERVER_SIZE];
};

/* An entry that has files, of a user or of a "cluster" server. */
struct home_entry {
	char id[HOME_ENTRY_ID_SIZE]; /* its name in the directory */
	struct home_name name;       /* the server is "" if only 0.10.0 has used the entry */
	char user[HOME_USER_SIZE];   /* possibly cut off, or "" */
	int64_t rank;                /* see home_entry_rank(); never 0 */
	int64_t removal_ms; /* its HOME_FACT_REMOVAL, or else the Unix time of its creation */
	bool has_removal;   /* it has that fact */
	bool is_renamed;    /* set aside or withheld, so no server uses it */
	bool is_unpacked;   /* it was made from a pack, so its rank is that original's generation */
	int64_t bytes;      /* of its files if the rank is negative and they were measured */
};

enum home_job_type {
	/* List the entries that are not discarded, and find the disk's ID. */
	HOME_JOB_LIST,
	/* Find out which of job.entries have files, given only their IDs. The rank of each becomes
	 * 0 if it is known to have none. */
	HOME_JOB_SCAN,
	/* Rename an entry, so that its files are kept but no server starts in it. Unless the rank
	 * is 0, the entry must have it. */
	HOME_JOB_SET_ASIDE,
	/* Give the entry with the ID `other` the name of this one, which must not exist. */
	HOME_JOB_BRING_BACK,
	/* Give an entry that has just been unpacked a rank. */
	HOME_JOB_STAMP,
	/* Have the next sweep delete an entry, if it has this rank. */
	HOME_JOB_DISCARD,
};

/* Work on the disk. It belongs to home_disk_run() until done is called. */
struct home_job {
	enum home_job_type type;
	char id[HOME_ENTRY_ID_SIZE];    /* of the entry */
	char other[HOME_ENTRY_ID_SIZE]; /* also a result: the new ID after HOME_JOB_SET_ASIDE */
	int64_t rank;
	bool measures; /* HOME_JOB_LIST: the node's first, which sets home_entry.bytes */
	void (*done)(struct home_job *job);
	void *arg;

	int error;     /* 0 or an errno value, which is ENOENT if there is no such entry */
	uint64_t disk; /* never 0; it is created if the directory has none */
	bool has_gaps; /* HOME_JOB_LIST has left out an entry that it could not read */
	struct home_entry *entries; /* done frees them with free() */
	size_t n_entries;
};

/* Create the access to the homes of set, which is borrowed. Performs no I/O. */
struct home_disk *home_disk_open(struct upstream_set *set, struct uv_loop_s *loop);
/* Free it while the loop still runs. The done of a running job is not called. Accepts NULL. */
void home_disk_close(struct home_disk *disk);

/* Start a job, which is copied. done receives the copy with its results, never before this returns.
 * Only one job may run at a time. Returns false, and calls nothing, if it cannot start now. */
CHECKED bool home_disk_run(struct home_disk *disk, const struct home_job *job);

/* The functions below wait for the disk, but only as long as lib/os/path_io.h does. Each returns
 * false if it fails or does not respond. */

/* Write the ID of the entry in which the principal's instances of provider run on this node. */
CHECKED bool home_disk_find_id(const struct provider *provider, const char *principal,
                               char ret[HOME_ENTRY_ID_SIZE]);
/* Store the home_entry_rank() of that entry in *ret, or 0 if it is of another holder of the name.
 */
CHECKED bool home_disk_find_rank(const struct provider *provider, const char *principal,
                                 int64_t *ret);
/* Read what a search last told this node about the original of the principal's files. */
CHECKED bool home_disk_read_claim(const struct provider *provider, const char *principal,
                                  struct home_claim *ret);
/* Store that. A failure is ignored, because the next search repeats it. */
void home_disk_write_claim(const struct provider *provider, const char *principal,
                           const struct home_claim *claim);

#endif
