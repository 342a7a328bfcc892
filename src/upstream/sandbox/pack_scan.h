/* Looks at what a pack of a home would hold, without reading the contents of any file. That leaves
 * out caches, the files of a package, sockets and FIFOs.
 *
 * A server shapes the tree, and may be changing it. The walk follows no link, and gives up at the
 * limits of a pack. These functions block on disk I/O, and may be called on any thread. */
#ifndef UPSTREAM_SANDBOX_PACK_SCAN_H
#define UPSTREAM_SANDBOX_PACK_SCAN_H

#include <stdint.h>
#include <time.h>

#include "upstream/sandbox/pack_file.h"

/* A fact of an entry that was made from a pack: its pack_scan.files_print at that time. */
#define HOME_FACT_UNPACKED "unpacked"
/* Another: the time_ms of that pack. */
#define HOME_FACT_PACKED "packed"

enum {
	PACK_DEPTH_MAX = 128, /* nested directories */
	PACK_PATH_MAX = 4000, /* bytes; tar cannot extract much longer paths */
	PACK_REASON_SIZE = 320,
};

/* The options of a scan, and then its results. Start with a zeroed one. */
struct pack_scan {
	/* Called with the path of each file, link and directory that belongs in the pack, parents
	 * first. It is relative to the home, and "" for the home itself. Optional. */
	void (*on_member)(void *arg, const char *path);
	void *arg;
	/* The home has just been unpacked: make all of it durable, and accept its size. Some file
	 * systems count a new file's blocks only later. */
	bool is_of_draft;

	uint64_t n_files;   /* regular files and links */
	uint64_t bytes;     /* about the size of the archive */
	uint64_t bytes_max; /* how far the archive may grow while it is written */
	/* Hashes, which are never 0. Each also covers what the one before it does. */
	uint64_t files_print;    /* the names, sizes and times of the files */
	uint64_t fingerprint;    /* the names of the directories */
	uint64_t activity_print; /* their times, which even a file that has come and gone changes */
	struct timespec changed; /* the latest change of a file */
	char reason[PACK_REASON_SIZE]; /* of a failure */
};

/* Scan the home of an entry. A file or directory that its owner cannot read gets that permission,
 * because tar could not pack it otherwise. Returns 0, EFBIG if the home is too large for a pack, or
 * another errno value. */
int pack_scan_home(const char *entry, struct pack_scan *scan);

/* Read the entry's facts and its rank into those fields of info. Returns 0, ENOENT if there is no
 * such entry, or another errno value. */
int pack_scan_facts(const char *entry, struct pack_info *info);

/* Return whether a process may be using the entry. */
bool pack_scan_is_in_use(const char *entry);

/* Return whether the entry was made from a pack, and store whether the scan found it so in *ret. */
bool pack_scan_was_unpacked(const char *entry, const struct pack_scan *scan, bool *ret);

#endif
