#include "node/api/erlang_registry.h"

#include <stdio.h>
#include <string.h>

#include <jansson.h>

#include "lib/base/json_text.h"
#include "mcp/catalog.h"

enum {
	ID_PREFIX_LEN = 8, /* length of the ID prefix shared by registry sessions */
	/* Scan beyond the node limit, so that an excess node is rejected before it displaces
	 * others. */
	SCAN_MAX = 2 * ERLANG_REGISTRY_NODES_MAX,
};
static const struct session_id id_prefix = {"erlang: "};

struct session_id erlang_registry_session_id(const char *node, uint32_t creation)
{
	const uint64_t prime = 0x100000001b3; /* FNV-1a; collision attacks are not a concern */
	uint64_t hash = (0xcbf29ce484222325 ^ creation) * prime;
	struct session_id id = id_prefix;

	for (; *node != '\0'; node++)
		hash = (hash ^ (uint8_t)*node) * prime;
	memcpy(id.bytes + ID_PREFIX_LEN, &hash, sizeof hash);
	return id;
}

char *erlang_registry_session_info(const char *node, uint32_t creation)
{
	json_auto_t *node_info =
	    json_pack("{s:s, s:I}", "node", node, "creation", (json_int_t)creation);

	return json_dumps(node_info, JSON_COMPACT);
}

/* Return a new reference to the JSON object with the session's "node" and "creation", or NULL if it
 * is not a registry session. */
static json_t *parse_node_info(const struct session_view *v)
{
	json_t *info = memcmp(v->id.bytes, id_prefix.bytes, ID_PREFIX_LEN) != 0
	                   ? NULL
	                   : json_loadb((const char *)v->info, v->info_len, 0, NULL);

	if (json_is_string(json_object_get(info, "node")))
		return info;
	json_decref(info);
	return NULL;
}

/* --- Listing --------------------------------------------------------------------------------- */

struct registry_listing {
	const struct store *store;
	json_t *json;
};

static void on_key(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                   size_t value_len)
{
	const struct registry_listing *p = arg;
	const uint8_t *slash = memchr(key, '/', key_len);
	const size_t kind_len = slash == NULL ? 0 : (size_t)(slash - key);
	json_t *kind = json_object_getn(p->json, (const char *)key, kind_len);
	const char *name = (const char *)key + kind_len + 1;
	const size_t name_len = key_len - kind_len - 1;

	/* If a name is registered twice, the first entry wins. The order is the same on every
	 * node. */
	if (slash != NULL && json_object_getn(kind, name, name_len) == NULL)
		(void)json_object_setn_new(
		    kind, name, name_len,
		    json_loadb((const char *)value, value_len, JSON_ALLOW_NUL, NULL));
}

static void on_session(void *arg, const struct session_view *v)
{
	const struct registry_listing *p = arg;
	char id[SESSION_ID_STR_SIZE];
	json_t *node_info = parse_node_info(v);

	if (node_info == NULL)
		return;
	session_id_format(&v->id, id);
	(void)json_object_set_new(json_object_get(p->json, "lives"), id, node_info);
	(void)!store_foreach_key(p->store, &v->id, on_key, arg);
}

void erlang_registry_to_json(const struct store *s, struct buf *ret)
{
	struct registry_listing p = {s, json_pack("{s:{}}", "lives")};

	for (unsigned kind = 0; kind < CATALOG_KINDS; kind++)
		(void)json_object_set_new(p.json, catalog_kind_name(kind), json_object());
	(void)store_list_sessions(s, &id_prefix, SCAN_MAX, on_session, &p);
	json_write(ret, p.json);
}

/* --- Conflict check -------------------------------------------------------------------------- */

struct conflict_search {
	const struct store *store;
	const char *node;
	const char *key;
	char *owner;
	unsigned nodes; /* nodes with at least one entry */
};

static void search_session(void *arg, const struct session_view *v)
{
	struct conflict_search *q = arg;
	json_auto_t *node_info = parse_node_info(v);
	const char *node = json_opt_str(node_info, "node");
	const uint8_t *value;
	size_t len;

	q->nodes += node != NULL && v->n_keys > 0;
	if (node != NULL && strcmp(node, q->node) != 0 &&
	    store_get_value(q->store, &v->id, (const uint8_t *)q->key, strlen(q->key), &value,
	                    &len) == ST_OK)
		(void)snprintf(q->owner, NODE_NAME_MAX, "%s", node);
}

enum status erlang_registry_check_entry(const struct store *s, const char *node, const char *key,
                                        char ret_owner[NODE_NAME_MAX])
{
	struct conflict_search q = {.store = s, .node = node, .key = key, .owner = ret_owner};

	ret_owner[0] = '\0';
	(void)store_list_sessions(s, &id_prefix, SCAN_MAX, search_session, &q);
	if (ret_owner[0] != '\0')
		return ST_EXISTS;
	return q.nodes > ERLANG_REGISTRY_NODES_MAX ? ST_LIMIT : ST_OK;
}
