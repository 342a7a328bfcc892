/* Replicated storage for the tools, resources and prompts that Erlang nodes register.
 *
 * Each Erlang node has one session, which expires unless it is kept active
 * (gateway/catalog/erlang_registry.c). Its keys consist of a kind and a name, such as "tools/add".
 * Each value is a JSON object with the MCP definition in "text" and the call target that
 * upstream/provider/erlang.h requires. */
#ifndef NODE_API_ERLANG_REGISTRY_H
#define NODE_API_ERLANG_REGISTRY_H

#include "lib/base/buf.h"
#include "replication/cluster/limits.h"
#include "replication/store/store.h"

enum {
	ERLANG_REGISTRY_NODES_MAX = 64, /* Erlang nodes with registered entries */
	ERLANG_REGISTRY_TTL_MS = 60000, /* entries expire if their node is unreachable this long */
	ERLANG_REGISTRY_ENTRY_MAX = 60000, /* bytes per entry; must fit in one command */
};

/* Return the ID of the session that stores the MCP tools, resources and prompts registered by an
 * Erlang node. It is derived from the node's name and creation number, so a restarted node gets a
 * new session. */
struct session_id erlang_registry_session_id(const char *node, uint32_t creation);

/* Return the metadata for the session that stores an Erlang node's MCP registrations: a JSON object
 * with the node's name and creation number. The caller frees the string. Returns NULL if out of
 * memory. */
char *erlang_registry_session_info(const char *node, uint32_t creation);

/* Append all registered Erlang nodes and their entries to ret as JSON:
 * {"lives": {SESSION: {"node": "calc@host", "creation": 1}}, "tools": {NAME: {...}}, ...} */
void erlang_registry_to_json(const struct store *s, struct buf *ret);

/* Check whether an Erlang node may keep the MCP tool, resource or prompt that it registered under
 * key, such as "tools/add". Returns ST_OK, ST_EXISTS if another node registered the same key (its
 * name is stored in ret_owner), or ST_LIMIT if more than ERLANG_REGISTRY_NODES_MAX nodes have
 * entries. */
CHECKED enum status erlang_registry_check_entry(const struct store *s, const char *node,
                                                const char *key, char ret_owner[NODE_NAME_MAX]);

#endif
