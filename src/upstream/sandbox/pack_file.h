/* Packs on disk, as the launcher, the node, erlmcp-admin and scripts see them.
 *
 * A pack is one file with a user's files from one home (home_entry.h), and all that is needed to
 * recreate that home on any node. It never changes, and has the same name everywhere:
 *
 *   upstream_home_dir/.packs/SOURCE-TIME-DIGEST.pack
 *
 * SOURCE is pack_info.source, TIME is its time_ms, and DIGEST is the start of its digest. Whatever
 * else that directory holds has a name that begins with a dot.
 *
 * The first PACK_HEADER_BYTES are lines of text, padded with newlines, and a tar archive follows:
 *
 *   erlmcp-pack 1   the version of the format
 *   sha256 HEX      as from `tail -c +87 FILE | sha256sum`, which covers all that follows
 *   KEY VALUE       one line for each other field of struct pack_info; unknown keys are ignored
 *
 * The archive's names are relative to HOME, as `tail -c +2049 FILE | tar -tf -` shows. A server has
 * chosen them, so extract it only in a sandbox.
 *
 * Functions with a descriptor or a path block on disk I/O, and may be called on any thread. */
#ifndef UPSTREAM_SANDBOX_PACK_FILE_H
#define UPSTREAM_SANDBOX_PACK_FILE_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "upstream/sandbox/home_entry.h"

/* A directory beside the entries. The sweep and the disk quota skip hidden names. */
#define PACK_DIRECTORY ".packs"
/* The directory in that for unfinished files, which expire after an hour. */
#define PACK_DRAFTS ".drafts"
#define PACK_SUFFIX ".pack"

/* The largest archive. */
#define PACK_BYTES_MAX ((uint64_t)4 << 30)

/* The cause of a failure after pack_find_room(). */
#define PACK_NO_ROOM_REASON "the disk of upstream_home_dir has too little room"

enum {
	PACK_HEADER_BYTES = 2048,
	PACK_FILES_MAX = 500000, /* in one home, including directories */
	/* These sizes include the NUL. */
	PACK_NAME_SIZE = 64,
	PACK_SOURCE_SIZE = 25,
	PACK_ENTRY_SIZE = 25,
	PACK_DISK_SIZE = 65,
	PACK_DIGEST_SIZE = 65,
	PACK_SERVER_SIZE = 129,
	PACK_USER_SIZE = 256,
};

/* What a home was to the node that packed it. The header has the word in quotes. */
enum pack_kind {
	PACK_KIND_USER,    /* "user": the original of a principal's files */
	PACK_KIND_CLUSTER, /* "cluster": the original of a "cluster" server's */
	PACK_KIND_SHARED,  /* "shared": that node's home of a "shared" server */
	PACK_KIND_ASIDE,   /* "aside": set aside or withheld, so only an operator may choose it */
};

/* What a pack says about itself. The server, the owner and removal_ms tell whose files it has. */
struct pack_info {
	char name[PACK_NAME_SIZE]; /* of the file; see pack_info_set_name() */
	uint64_t bytes;            /* of the file, including the header */
	char digest[PACK_DIGEST_SIZE];
	char source[PACK_SOURCE_SIZE]; /* names one home; see pack_info_set_source() */

	/* The facts of the entry. The names are "" if a release that stored none made it, and
	 * nobody has used it since. Control characters are replaced with '?'. */
	char server[PACK_SERVER_SIZE];
	char user[PACK_USER_SIZE]; /* only for operators, and may be cut off */
	char owner[HOME_OWNER_SIZE];
	int64_t removal_ms; /* HOME_FACT_REMOVAL, or else the entry's creation time; see below */
	bool has_removal;   /* false in that second case; pack_info_predates() handles both */
	int64_t rank;       /* home_entry_rank() */

	/* Where it was packed. The entry has another name on a node with another SANDBOX_ORIGIN. */
	char node[HOME_NODE_SIZE];
	char disk[PACK_DISK_SIZE];
	char entry[PACK_ENTRY_SIZE];
	enum pack_kind kind;
	uint64_t generation; /* chosen by whoever asked for the pack */

	/* The Unix time at which packing began, but later than the source's previous pack. */
	int64_t time_ms;
	bool is_stopped;      /* no process was using the home, so no file is torn */
	uint64_t fingerprint; /* of the names, sizes and times of the files; 0 if they changed */
};

/* Return whether text has the form of a pack's name, and so is safe in a path. */
bool pack_name_is_valid(const char *text);

/* Return whether text has the form of the name of an entry that has not been discarded. */
bool pack_entry_is_valid(const char *text);

/* Copy text to ret, replacing control characters, and cutting it off between two characters. */
void pack_copy_text(const char *text, char *ret, size_t size);

/* Set info->source from its disk, entry and removal time. For PACK_KIND_ASIDE, the owner, the
 * server and the rank take the place of the entry. */
void pack_info_set_source(struct pack_info *info);

/* Set info->name from its source, time and digest. */
void pack_info_set_name(struct pack_info *info);

/* Return whether the home was created before its user's removal at the Unix time removal_ms, like
 * home_entry_predates(). */
bool pack_info_predates(const struct pack_info *info, int64_t removal_ms);

/* Write the header for info, whose digest may still be "". */
void pack_header_encode(const struct pack_info *info, char ret[PACK_HEADER_BYTES]);

/* Decode the header of a file with this size. Returns 0, EBADMSG, or EPROTONOSUPPORT for a later
 * version of the format. */
int pack_header_decode(const char header[PACK_HEADER_BYTES], uint64_t bytes, struct pack_info *ret);

/* Read the header of an open pack. Returns 0 or an errno value, including those above. */
int pack_file_read_info(int fd, struct pack_info *ret);

/* Likewise, but also read the whole file, and return EBADMSG unless it has its digest. */
int pack_file_verify(int fd, struct pack_info *ret);

/* Write to a file at an offset. Every few MiB are synced, so that the Raft log never waits behind
 * a whole pack. Returns 0 or an errno value. */
int pack_file_write(int fd, const void *bytes, size_t len, uint64_t offset);

/* Write the path of a name in the PACK_DIRECTORY of the upstream_home_dir homes, and return ret. It
 * is "" if the path is too long. */
char *pack_path(const char *homes, const char *name, char ret[PATH_MAX]);

/* Make a directory's entries durable. Returns 0 or an errno value. */
int pack_sync_directory(const char *path);

/* Call fn for each pack in a directory, which need not exist, in no order. If error is not 0, the
 * header is unreadable or belongs to another name, and only info->name is set. Returns 0, or an
 * errno value if the list is incomplete. */
int pack_directory_list(const char *directory,
                        void (*fn)(void *arg, const struct pack_info *info, int error), void *arg);

/* Write the path at which to prepare a file with this name, for the upstream_home_dir homes. This
 * creates the directories, and deletes expired drafts. Returns 0 or an errno value. */
int pack_draft_prepare(const char *homes, const char *name, char ret[PATH_MAX]);

/* Verify the file at such a path, sync it, and durably give it the name that its header implies.
 * Other packs stay. Returns 0, or an errno value after deleting the draft. */
int pack_draft_adopt(const char *homes, const char *draft, struct pack_info *ret);

/* Likewise for a draft that is open at fd, and has an archive but no header yet. Completes *info.
 */
int pack_draft_seal(const char *homes, const char *draft, int fd, struct pack_info *info);

/* Delete a draft, which may be a directory, as far as possible. */
void pack_draft_delete(const char *draft);

/* Delete the drafts that have expired. */
void pack_drafts_expire(const char *homes);

/* Return how many bytes can be written at path without taking the room of the Raft log or the disk
 * monitor's reserve, of either space or inodes. Returns 0 on any error. */
uint64_t pack_find_room(const char *path);

#endif
