/* Receive side of an established Erlang distribution connection. Parses the byte stream into
 * complete messages.
 *
 * A frame is a 32-bit length followed by its content. An empty frame is a tick (keep-alive). Any
 * other frame contains one of:
 *     'p' 131 control [131 payload]                message without a distribution header
 *     131 68 atoms control [payload]               unfragmented message
 *     131 69 sequence fragment atoms control ...   first fragment of a message
 *     131 70 sequence fragment ...                 continuation; fragment counts down to 1
 *
 * Fragments of different messages may be interleaved. The atom cache and incomplete messages are
 * freed with the connection, so data from an old connection is never combined with data from a new
 * one. See erl_dist_protocol, "Protocol between Connected Nodes". */
#ifndef ERLANG_DIST_LINK_IN_H
#define ERLANG_DIST_LINK_IN_H

#include <stddef.h>
#include <stdint.h>

#include "erlang/dist/limits.h"
#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/status.h"

struct term;
struct arena;
struct link_partial;

/* A complete, still encoded Erlang distribution message. Valid until the next link_in_*() call on
 * the connection that returned it. */
struct link_body {
	const uint8_t *base; /* control term followed by the payload */
	size_t len;
	bool versioned;                          /* each term starts with a version byte */
	const char *atoms[LINK_HEADER_REFS_MAX]; /* atom cache references from the header */
	size_t n_atoms;
};

/* A decoded Erlang distribution message: a control tuple and an optional payload. */
struct dist_message {
	const struct term *control;
	const struct term *payload; /* NULL if the message has no payload */
};

/* Kind of item returned by link_in_next(): a keep-alive tick or a message. */
enum link_item { LINK_TICK, LINK_MESSAGE };

/* Receive state of one Erlang distribution connection: buffered input, the atom cache and fragment
 * reassembly. */
struct link_in {
	bool headers;                  /* frames carry distribution headers */
	struct buf pending;            /* buffered bytes of an incomplete frame */
	struct cursor unread;          /* unparsed input, in the caller's buffer or in pending */
	bool reading_pending;          /* unread points into pending */
	char **atom_cache;             /* LINK_CACHE_ENTRIES atoms, by cache index; owned */
	struct link_partial *partials; /* messages being reassembled; owned list */
	size_t n_partials;
	size_t partial_bytes;             /* total size of partials */
	struct link_partial *reassembled; /* backs body; freed by the next link_in_next() */
	struct link_body body;            /* most recently returned message */
};

/* Initialize the receive state of a connection. Set headers if both nodes advertised
 * DFLAG_DIST_HDR_ATOM_CACHE, in which case frames carry distribution headers. */
void link_in_init(struct link_in *in, bool headers);

/* Free the buffered input, the atom cache and all partially reassembled messages. */
void link_in_close(struct link_in *in);

/* Supply bytes received on an Erlang distribution connection for link_in_next() to parse. They must
 * remain valid until link_in_feed_end(), which must be called before feeding more. Fails if they
 * cannot be appended to a buffered incomplete frame. */
CHECKED enum status link_in_feed(struct link_in *in, const uint8_t *bytes, size_t len);
/* Parse the next keep-alive tick or Erlang distribution message from the bytes passed to
 * link_in_feed(). For a message, *ret_body is valid until the next link_in_*() call.
 *
 * Returns ST_AGAIN if more input is needed. On any other error, such as a protocol violation or an
 * exceeded limit, the caller must close the connection. */
CHECKED enum status link_in_next(struct link_in *in, enum link_item *ret,
                                 const struct link_body **ret_body);
/* Buffer any input left unparsed since link_in_feed(), so that the caller can reuse its read
 * buffer. Fails if the input cannot be buffered. */
CHECKED enum status link_in_feed_end(struct link_in *in);

/* Decode a received message into terms allocated from the arena. A payload that exceeds the term
 * depth or size limit is replaced by the atom system_limit, so that the failure can be reported to
 * a caller waiting for a result. Returns a decoding error, such as ST_MALFORMED, if a term is
 * invalid; *ret is then unchanged. */
CHECKED enum status link_decode(const struct link_body *body, struct arena *a,
                                struct dist_message *ret);

#endif
