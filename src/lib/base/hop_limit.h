/* How the kernel keeps a node from connecting to a sandboxed process.
 *
 * A node's outgoing connections (lib/net/outgoing.h) have a TTL or hop limit slightly below the
 * usual 64, and the listeners of a sandbox discard packets that do not have more, as in RFC 5082.
 * This holds for every address and port, whenever an instance took them, and on every member's
 * host. A sandbox's connections are marked likewise, except those to its own ports. */
#ifndef LIB_BASE_HOP_LIMIT_H
#define LIB_BASE_HOP_LIMIT_H

/* More than any route needs. Other clients still reach a sandbox through up to 7 routers. */
enum { NODE_HOP_LIMIT = 56 };

#endif
