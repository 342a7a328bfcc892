/* The launcher's work with SANDBOX_PACKER: making a pack (pack_file.h) from a home, or a home from
 * a pack.
 *
 * Only tar reads the contents of a home's files, or follows the names in an archive. It runs
 * in a sandbox like that of the home's server, but a narrower one: it can read its own program and
 * the system's libraries, has no network, and can write only a home that it is unpacking. It never
 * has the pack itself. The launcher passes the archive through a pipe, and enforces the limits.
 *
 * The node writes a struct packer_order to stdin, and reads a struct packer_report from stdout.
 * Both run the same executable. */
#ifndef UPSTREAM_SANDBOX_PACKER_H
#define UPSTREAM_SANDBOX_PACKER_H

#include "upstream/sandbox/pack_file.h"
#include "upstream/sandbox/pack_scan.h"

struct ruleset;

struct packer_order {
	bool unpacks;
	char entry[PACK_ENTRY_SIZE];
	char draft[PATH_MAX]; /* from pack_draft_prepare(); the node deletes what is left of it */
	/* To unpack, the name. To pack, the header up to time_ms, which is the least to use. */
	struct pack_info info;
};

struct packer_report {
	int error;                     /* 0, or an errno value; see outcome_of() in packs.c */
	char reason[PACK_REASON_SIZE]; /* of an error; a server may have chosen parts of it */
	struct pack_info info;         /* of the pack */
};

/* Carry out the order on stdin in the directory homes. r must have its exclusions, but no grants.
 */
[[noreturn]] void packer_main(struct ruleset *r, const char *homes);

/* Unpack like pack_store_unpack(), for a program that has one thread and no event loop. The files
 * belong to the calling user. Returns 0, or an errno value with its cause in ret_reason. That is
 * EEXIST if the entry exists. */
int packer_unpack_and_wait(const char *homes, const char *name, const char *entry,
                           char ret_reason[PACK_REASON_SIZE]);

#endif
