/* The messages with which members copy packs to each other. HTTP thread only.
 *
 * The sender has one chunk of a pack in flight, and sends the next when the receiver has stored it
 * and names the offset that it needs. A link therefore never holds more than a few chunks ahead of
 * heartbeats and calls. An empty chunk asks for that offset: it begins a transfer, and follows any
 * silence. The receiver keeps no state but its draft of the file, so either end may restart. */
#ifndef GATEWAY_PLACEMENT_COPY_TRANSFER_H
#define GATEWAY_PLACEMENT_COPY_TRANSFER_H

#include <stdint.h>

#include "gateway/placement/copy_rules.h"
#include "lib/base/cursor.h"

struct copy_link;
struct frontend;

enum {
	COPY_CHUNK_BYTES = 60 << 10,
	COPY_RESEND_US = 1000000,
	COPY_STALL_US = 30000000, /* a transfer without progress is given up */
};

/* How a transfer stands. The values are sent to other nodes. */
enum copy_verdict {
	COPY_CONTINUE,
	COPY_COMPLETE,  /* the receiver has the pack, or a later one of its source, on its disk */
	COPY_UNKNOWN,   /* its table does not name the sender's disk as the original, or not yet */
	COPY_LEAVING,   /* it is being removed */
	COPY_HAS_NEWER, /* it has a pack of a later generation than the row's */
	COPY_NO_ROOM,
	COPY_DAMAGED, /* the pack does not match its digest */
	COPY_FAILED,  /* a disk has failed */
	COPY_SILENT,  /* the receiver is out of reach */
	COPY_VERDICTS
};

/* What the sender says with each chunk. */
struct copy_offer {
	struct home_name name;
	uint64_t generation; /* of the row, or 0 for a stray */
	uint64_t from_disk;
	uint64_t to_disk;
	char pack[PACK_NAME_SIZE];
	uint64_t bytes;
};

/* The decisions, which copy_service.c makes. Each receives arg. */
struct copy_link_ops {
	void *arg;
	/* Return COPY_CONTINUE to store a chunk of this pack, or else the answer. */
	enum copy_verdict (*judge)(void *arg, const struct copy_offer *offer);
	/* A transfer has ended, with any verdict but COPY_CONTINUE. owner is its sender's. */
	void (*on_sent)(void *arg, void *owner, enum copy_verdict verdict);
	/* The member with this ID has called copy_link_announce_leaving(). */
	void (*on_leaving)(void *arg, uint32_t member);
	/* Return whether the original of a home and its copy make a pack with this version
	 * superfluous on the disk of the member that asks. */
	bool (*may_release)(void *arg, const struct home_name *name, struct copy_version version,
	                    uint64_t disk);
	/* The member with the original has agreed to copy_link_ask_release() for this pack. */
	void (*on_released)(void *arg, const struct home_name *name, const char *pack);
};

/* Create a node's end of the links. ops is copied, and the rest is borrowed. */
struct copy_link *copy_link_new(struct frontend *frontend, struct pack_store *store,
                                const struct copy_link_ops *ops);
/* Free it, without callbacks, once the store has been closed. Accepts NULL. */
void copy_link_free(struct copy_link *link);
/* Repeat or give up what has gone unanswered. Call it on every tick. */
void copy_link_tick(struct copy_link *link);
/* Handle a COPY_MESSAGE. A malformed one is ignored. */
void copy_link_on_message(struct copy_link *link, uint64_t from, struct bytes_view message);

/* Start sending a pack to a process; on_sent follows later. Returns false if too many transfers are
 * under way. Only one of them can be large, so that small packs never wait for long. */
bool copy_link_send(struct copy_link *link, uint64_t process, const struct copy_offer *offer,
                    void *owner);
/* Ask the process with the original whether this node, with this disk, may delete a pack. A refusal
 * has no answer. */
void copy_link_ask_release(struct copy_link *link, uint64_t process, const struct pack_info *pack,
                           uint64_t disk);
/* Tell all serving nodes that this one, with this member ID, is handing its homes over. */
void copy_link_announce_leaving(struct copy_link *link, uint32_t member);

#endif
