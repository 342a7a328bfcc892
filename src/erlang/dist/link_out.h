/* Send side of an established Erlang distribution connection: priority queues and fragmentation.
 *
 * Urgent messages are sent before normal ones, and normal ones before bulk. If the peer supports
 * it, a message longer than LINK_FRAGMENT_SIZE is fragmented. A write batch holds at most one
 * fragment per priority class, so even a very large message delays a heartbeat by only one
 * fragment. A partially written frame is always completed first.
 *
 * Call link_out_batch() to get the buffers to write, then link_out_consume() with the number of
 * bytes that the kernel accepted. Neither step copies message data. */
#ifndef ERLANG_DIST_LINK_OUT_H
#define ERLANG_DIST_LINK_OUT_H

#include <stddef.h>
#include <stdint.h>

#include "erlang/dist/limits.h"
#include "lib/base/queue.h"
#include "lib/base/status.h"

/* Send priority of a message, highest first. Each class has its own queue. */
enum link_class { LINK_URGENT, LINK_NORMAL, LINK_BULK, LINK_CLASSES };

/* A borrowed byte range, similar to struct iovec. */
struct link_chunk {
	const uint8_t *base;
	size_t len;
};

/* The encoded parts of an outgoing distribution message. link_out_enqueue() copies the bytes, so
 * they need only be valid during that call. */
struct link_parts {
	struct link_chunk control; /* control term, without a version byte */
	struct link_chunk payload; /* payload, without a version byte; may be empty */
	struct link_chunk tail;    /* continuation of the payload; may be empty */
};

/* Maximum size in bytes of a fragment's header: frame length, version and tag, sequence ID,
 * fragment ID and atom reference count. */
enum { LINK_FRAGMENT_HEADER_SIZE = 4 + 2 + 8 + 8 + 1 };

/* Buffer for the header of the fragment being sent. Each priority class has one. */
struct link_fragment {
	uint8_t header[LINK_FRAGMENT_HEADER_SIZE];
	bool in_use; /* referenced by the current write batch */
};

/* Content of a write batch entry: a complete frame, a fragment header or fragment data. Determines
 * how the message is updated or freed once the entry has been written. */
enum link_entry_kind { LINK_ENTRY_FRAME, LINK_ENTRY_FRAG_HEADER, LINK_ENTRY_FRAG_DATA };

/* Associates one buffer of a vectored socket write with the queued distribution message that it
 * belongs to. */
struct link_entry {
	enum link_entry_kind kind;
	struct link_out_message *message;
};

/* Send state of one Erlang distribution connection: a queue per priority class and the current
 * write batch. */
struct link_out {
	bool headers;                      /* frames carry distribution headers */
	bool fragments;                    /* the peer supports fragmented messages */
	struct queue queues[LINK_CLASSES]; /* FIFOs of struct link_out_message */
	size_t queued[LINK_CLASSES];       /* bytes in messages not yet fully written */
	struct link_fragment frag_headers[LINK_CLASSES];
	struct link_chunk chunks[LINK_CHUNKS_MAX];  /* current batch, in write order */
	struct link_entry entries[LINK_CHUNKS_MAX]; /* metadata for each chunk */
	size_t n_batch;
	size_t window;      /* per-batch byte limit for each non-urgent class */
	bool partial_write; /* the first frame of the batch is partially written */
	uint64_t sequence;  /* sequence ID of the latest fragmented message */
};

/* Initialize empty send queues. headers and fragments indicate whether the peer supports
 * distribution headers and fragmented messages. Fragmentation requires both. */
void link_out_init(struct link_out *out, bool headers, bool fragments);

/* Discard and free all unsent messages. Safe to call on a zeroed struct. */
void link_out_close(struct link_out *out);

/* Copy a message into the send queue of priority class klass. Returns ST_BUSY if that queue is
 * full, ST_LIMIT if the message exceeds the maximum size, or ST_NOMEM. */
CHECKED enum status link_out_enqueue(struct link_out *out, enum link_class klass,
                                     const struct link_parts *parts);
/* Queue a tick (an empty keep-alive frame) with urgent priority. */
void link_out_tick(struct link_out *out);

/* Set the flow control limit for subsequent write batches. A non-urgent class stops adding messages
 * to a batch once it has added window bytes. Urgent messages are exempt. */
void link_out_set_window(struct link_out *out, size_t window);

/* Return true if any normal or bulk message is waiting to be written. */
bool link_out_has_nonurgent(const struct link_out *out);

/* Get the next buffers to write to the socket. Points *ret at up to LINK_CHUNKS_MAX chunks and
 * returns their number, or 0 if nothing can be sent. The chunks are valid until
 * link_out_consume(). */
size_t link_out_batch(struct link_out *out, const struct link_chunk **ret);

/* Advance the current batch by the number of bytes written to the socket. Completed messages are
 * freed. Frames not yet started are requeued so that urgent messages can overtake them. */
void link_out_consume(struct link_out *out, size_t bytes);

/* Return the total size in bytes of all messages that have not been fully written. */
size_t link_out_queued_bytes(const struct link_out *out);

#endif
