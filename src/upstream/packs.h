/* The packs on this node (upstream/sandbox/pack_file.h): those of its own homes, and the copies
 * that it keeps for other members. HTTP thread only; no function waits for the disk.
 *
 * Of each source, the store keeps the latest pack, and the latest one of a stopped instance. It
 * deletes an earlier pack of that source once a successor is complete, verified and synced, and
 * deletes nothing else unless it is told to. It knows nothing of members, rows or removals. A
 * pack that it has made is always the latest; one that it receives is ordered by generation first.
 *
 * Every operation calls done exactly once, on a later iteration of the loop, unless the store is
 * closed first. done may be NULL, and may start other operations. Arguments are copied. There are
 * three queues, each of which runs one operation at a time, in order, at a low priority: one for
 * pack_store_pack() and pack_store_check(), one for pack_store_unpack(), and one for the rest. The
 * queues have no limit, so callers keep few operations outstanding.
 *
 * The simulator replaces packs.c. */
#ifndef UPSTREAM_PACKS_H
#define UPSTREAM_PACKS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/cursor.h"
#include "upstream/sandbox/pack_file.h"

struct pack_store;
struct upstream_set;

/* How an operation ended. Unless it is PACK_DONE, the packs and homes are as they were. */
enum pack_outcome {
	PACK_DONE,
	PACK_UNCHANGED, /* the home is as in its latest pack */
	PACK_NO_FILES,  /* the home has never been seen with a user's files */
	PACK_NOT_FOUND, /* there is no such entry or pack */
	PACK_EXISTS,    /* the entry to unpack into is already there */
	PACK_TOO_LARGE, /* in bytes, files, depth or time */
	PACK_NO_ROOM,   /* the disk would be left with too little for the log and the users */
	PACK_DAMAGED,   /* the pack does not match its name or digest */
	PACK_FAILED,    /* a disk error, or tar has failed */
};

/* An entry of upstream_home_dir, with its facts as in struct pack_info. */
struct pack_home {
	char entry[PACK_ENTRY_SIZE];
	char server[PACK_SERVER_SIZE];
	char user[PACK_USER_SIZE];
	char owner[HOME_OWNER_SIZE];
};

/* The end of an operation. It is borrowed, with all that it points to, during the callback. */
struct pack_result {
	enum pack_outcome outcome;
	const char *message;           /* the cause of a failure, safe to show, or else "" */
	const struct pack_info *pack;  /* see each operation; otherwise NULL */
	struct bytes_view chunk;       /* from pack_store_read() */
	uint64_t offset;               /* from pack_store_receive() */
	bool is_as_unpacked;           /* from pack_store_check() */
	const struct pack_home *homes; /* from pack_store_load() */
	size_t n_homes;
};

typedef void pack_done_fn(void *arg, const struct pack_result *result);

/* Return the store of a set that has been started, borrowed. It is created on the first call, and
 * closed with the set. It does no I/O before its first operation. */
struct pack_store *upstream_set_packs(struct upstream_set *set);

/* For the set itself: abandon all operations without callbacks, and later free the store, once the
 * loop has finished. Both accept NULL. */
void pack_store_close(struct pack_store *store);
void pack_store_free(struct pack_store *store);

/* Read the list of packs from the disk. The other operations fail until this has succeeded once. It
 * can be repeated, to find the packs that another process has added. result->homes has the entries
 * with a user's files, except discarded and temporary ones. Unreadable packs are logged, and kept.
 */
void pack_store_load(struct pack_store *store, pack_done_fn *done, void *arg);

/* Return whether that has succeeded. */
bool pack_store_is_loaded(const struct pack_store *store);

/* Return the pack after previous, or the first if that is NULL, or NULL after the last. Unless
 * owner is NULL, only its packs are visited, in time proportional to their number. The packs have
 * no order, and are borrowed until control returns to the loop. */
const struct pack_info *pack_store_next(const struct pack_store *store, const char *owner,
                                        const struct pack_info *previous);

/* Which home to pack, and the fields of struct pack_info that the entry cannot supply. */
struct pack_request {
	const char *entry;
	const char *disk; /* the ID of this upstream_home_dir, as printable text */
	enum pack_kind kind;
	uint64_t generation;
};

/* Pack a home, unless it has not changed; finding that out reads only the metadata of its files,
 * and starts no process. A home also counts as changed if its kind or generation has, or if its
 * instance has stopped since. A home that has lost all its files gets an empty pack. With PACK_DONE
 * and PACK_UNCHANGED, result->pack is its latest pack. */
void pack_store_pack(struct pack_store *store, const struct pack_request *request,
                     pack_done_fn *done, void *arg);

/* Find out the same, but do not pack: PACK_DONE means that the home needs a new pack.
 * result->is_as_unpacked tells whether pack_store_unpack() made it, and no file has changed since.
 */
void pack_store_check(struct pack_store *store, const struct pack_request *request,
                      pack_done_fn *done, void *arg);

/* Create the entry with this name from a pack, durably and with its facts, or not at all. The name
 * is this node's for the pack's server and user. The caller decides whether that user may have the
 * files, and what becomes of an entry that exists. */
void pack_store_unpack(struct pack_store *store, const char *name, const char *entry,
                       pack_done_fn *done, void *arg);

/* Read up to len bytes of a pack into result->chunk, which is shorter only at the end of the file.
 * PACK_NOT_FOUND usually means that the pack has a successor. */
void pack_store_read(struct pack_store *store, const char *name, uint64_t offset, size_t len,
                     pack_done_fn *done, void *arg);

/* Store a chunk of the pack with this name and size, neither of which need be trusted.
 *
 * With PACK_DONE, result->offset is the offset of the next chunk that is needed. A chunk at any
 * other offset is ignored, so chunks may be repeated or lost, and a transfer can resume. Once that
 * offset is bytes, the pack has been verified and synced, and result->pack is the latest of its
 * source. After any failure, begin again at 0. An abandoned transfer needs no call. */
void pack_store_receive(struct pack_store *store, const char *name, uint64_t bytes, uint64_t offset,
                        struct bytes_view chunk, pack_done_fn *done, void *arg);

/* Durably delete the pack with this name, or all the packs with this source. They leave the list
 * when that is done, which it also is if there are none. */
void pack_store_delete(struct pack_store *store, const char *name_or_source, pack_done_fn *done,
                       void *arg);

#endif
