/* Byte-level simulation of one end of a connection, using the production framing code
 * (erlang/dist/link_out.c and link_in.c). Messages are split into frames and fragments, delivered
 * in pieces of arbitrary length and reassembled by the receiver. Only some runs use this; the
 * others deliver whole messages, which is much faster. */
#ifndef SIM_ENVIRONMENT_FRAMING_H
#define SIM_ENVIRONMENT_FRAMING_H

#include "erlang/dist/link_in.h"
#include "erlang/dist/link_out.h"
#include "lib/base/buf.h"

/* Erlang distribution encoder and decoder for one end of a simulated connection. */
struct framing {
	struct link_out out;
	struct link_in in;
	struct buf control; /* control message that precedes every payload */
};

/* Initialize one end of a connection; node is the local node name. Release it with
 * framing_close(). */
void framing_init(struct framing *f, const char *node);

/* Free the buffers held by f. */
void framing_close(struct framing *f);

/* Encode one message as distribution frames and append them to *ret. */
void framing_send(struct framing *f, enum link_class class, const uint8_t *bytes, size_t len,
                  struct buf *ret);

/* Called by framing_receive() with the payload of each complete message. */
typedef void (*framing_message_cb)(void *arg, const uint8_t *bytes, size_t len);

/* Decode received bytes and call message_cb for each message they complete. On any result other
 * than ST_OK, the caller must close the connection. */
CHECKED enum status framing_receive(struct framing *f, const uint8_t *bytes, size_t len,
                                    framing_message_cb message_cb, void *arg);

#endif
