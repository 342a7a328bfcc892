/* What nodes tell each other about a server that remembers something, and so lives at one of them
 * at a time (gateway/placement.c): events in a stream of the session that it works for.
 *
 * A request goes where its server lives: the node that got it begins its record, and that one
 * claims the record (mcp/journal.h). So the log decides who does it, also when one of them is lost.
 *
 * Arguments belong into no log and no backup: all of it is encrypted with a key that the members
 * share.
 *
 * Pure. Bytes: doc/protocol/request-records.md. */
#ifndef MCP_FORWARDED_H
#define MCP_FORWARDED_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/cursor.h"
#include "base/status.h"

enum forward_type {
	FORWARD_REQUEST = 1, /* do this */
	FORWARD_WATCH = 2, /* text: uri of a resource whose changes its client wants to hear of, */
	FORWARD_UNWATCH = 3, /* ... or not any more */
	FORWARD_MOVED = 4,   /* the server lives at `from` now: whoever else had it ends it */
};

enum {
	FORWARD_KEY_BYTES = 32,
	FORWARD_NONCE_BYTES = 12,
	FORWARD_ID_BYTES = 16,
	FORWARD_NAME_MAX = 128, /* of a server */
};

struct forward {
	enum forward_type type;
	uint64_t from;            /* processes */
	uint64_t to;              /* 0: all */
	struct bytes_view server; /* its name */
	/* REQUEST: its record, how many claims that had, and what is known of the client. */
	uint8_t session[FORWARD_ID_BYTES];
	uint32_t stream;
	uint32_t claims;
	uint8_t version;        /* enum mcp_version */
	uint8_t abilities;      /* enum mcp_ability, one bit each */
	uint8_t level;          /* mcp_level() */
	uint64_t owner;         /* whose it is, without a session */
	uint64_t since;         /* MOVED: the later one counts */
	struct bytes_view text; /* the message, or a uri */
};

/* nonce: no other event under this key may have the same. */
void forward_put(struct buf *b, const struct forward *f, const uint8_t key[FORWARD_KEY_BYTES],
                 const uint8_t nonce[FORWARD_NONCE_BYTES]);
/* ret is in plain, which this fills. ST_MALFORMED: it was changed, or is none of ours. */
CHECKED enum status forward_read(struct bytes_view bytes, const uint8_t key[FORWARD_KEY_BYTES],
                                 struct buf *plain, struct forward *ret);

#endif
