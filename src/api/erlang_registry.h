/* What Erlang nodes offer to MCP clients, as the replicated state has it: a session for each of
 * them that lasts as long as it is used (gateway/erlang_registry.c). Its keys are a kind and a
 * name, such as "tools/add"; their values are JSON: {"text": as clients are told, ...} and what
 * provider/erlang.h wants to know of a target. */
#ifndef API_ERLANG_REGISTRY_H
#define API_ERLANG_REGISTRY_H

#include "base/buf.h"
#include "cluster/limits.h"
#include "store/store.h"

enum {
	OFFERS_NODES_MAX = 64,   /* Erlang nodes that offer something at a time */
	OFFERS_TTL_MS = 60000,   /* one that nobody reaches for so long is gone */
	OFFERS_TEXT_MAX = 60000, /* bytes of one offer: it goes into one command */
};

/* The session of a node's life, which its creation tells from others. */
struct session_id offers_session(const char *node, uint32_t creation);
/* What it says of that node: its info. To be freed; NULL: no memory. */
char *offers_info(const char *node, uint32_t creation);

/* All: {"lives": {SESSION: {"node": "calc@host", "creation": 1}}, "tools": {NAME: {...}}, ...}. */
void offers_json(const struct store *s, struct buf *ret);

/* May a node keep a key of its session? ST_EXISTS: another one has the same: ret_other says which.
 * ST_LIMIT: more nodes than OFFERS_NODES_MAX have something. */
CHECKED enum status offers_check(const struct store *s, const char *node, const char *key,
                                 char ret_other[NODE_NAME_MAX]);

#endif
