/* Encoding of command results. The decoder, store_result_decode(), is declared in store.h. */
#ifndef REPLICATION_STORE_RESULT_H
#define REPLICATION_STORE_RESULT_H

#include "replication/store/store.h"

enum {
	RESULT_BYTES = 33, /* version 1: result code, revision, epoch, session ID */
	RESULT_BYTES_MAX = RESULT_BYTES + 8 /* including the optional detail field */
};

/* Encode a command's reply into ret and return its length in bytes. A detail of 0 is omitted. */
size_t result_encode(const struct store_reply *reply, uint8_t ret[RESULT_BYTES_MAX]);

#endif
