#include "api/erlang_registry.h"

#include <stdio.h>
#include <string.h>

#include <jansson.h>

#include "base/json_text.h"
#include "mcp/catalog.h"

enum {
	PREFIX = 8, /* length of the ID prefix shared by registry sessions */
	/* Scan beyond the node limit, so that an excess node is rejected before it displaces
	 * others. */
	LOOKED_AT = 2 * OFFERS_NODES_MAX,
};
static const struct session_id first = {"erlang: "};

struct session_id offers_session(const char *node, uint32_t creation)
{
	const uint64_t prime = 0x100000001b3; /* FNV-1a; collision attacks are not a concern */
	uint64_t hash = (0xcbf29ce484222325 ^ creation) * prime;
	struct session_id id = first;

	for (; *node != '\0'; node++)
		hash = (hash ^ (uint8_t)*node) * prime;
	memcpy(id.bytes + PREFIX, &hash, sizeof hash);
	return id;
}

char *offers_info(const char *node, uint32_t creation)
{
	json_t *life = json_pack("{s:s, s:I}", "node", node, "creation", (json_int_t)creation);
	char *text = json_dumps(life, JSON_COMPACT);

	json_decref(life);
	return text;
}

/* Return a new reference to the JSON object with the session's "node" and "creation", or NULL if it
 * is not a registry session. */
static json_t *about(const struct session_view *v)
{
	json_t *info = memcmp(v->id.bytes, first.bytes, PREFIX) != 0
	                   ? NULL
	                   : json_loadb((const char *)v->info, v->info_len, 0, NULL);

	if (json_is_string(json_object_get(info, "node")))
		return info;
	json_decref(info);
	return NULL;
}

/* --- Listing --------------------------------------------------------------------------------- */

struct page {
	const struct store *store;
	json_t *all;
};

static void on_key(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                   size_t value_len)
{
	const struct page *p = arg;
	const uint8_t *slash = memchr(key, '/', key_len);
	const size_t kind_len = slash == NULL ? 0 : (size_t)(slash - key);
	json_t *kind = json_object_getn(p->all, (const char *)key, kind_len);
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
	const struct page *p = arg;
	char id[SESSION_ID_TEXT];
	json_t *life = about(v);

	if (life == NULL)
		return;
	session_id_text(&v->id, id);
	(void)json_object_set_new(json_object_get(p->all, "lives"), id, life);
	(void)!store_keys(p->store, &v->id, on_key, arg);
}

void offers_json(const struct store *s, struct buf *ret)
{
	struct page p = {s, json_pack("{s:{}}", "lives")};

	for (unsigned kind = 0; kind < OFFER_KINDS; kind++)
		(void)json_object_set_new(p.all, catalog_kind_name(kind), json_object());
	(void)store_page(s, &first, LOOKED_AT, on_session, &p);
	json_put(ret, p.all);
}

/* --- Conflict check -------------------------------------------------------------------------- */

struct search {
	const struct store *store;
	const char *node;
	const char *key;
	char *other;
	unsigned nodes; /* nodes with at least one entry */
};

static void search_session(void *arg, const struct session_view *v)
{
	struct search *q = arg;
	json_t *life = about(v);
	const char *node = json_string_value(json_object_get(life, "node"));
	const uint8_t *value;
	size_t len;

	q->nodes += node != NULL && v->n_keys > 0;
	if (node != NULL && strcmp(node, q->node) != 0 &&
	    store_value(q->store, &v->id, (const uint8_t *)q->key, strlen(q->key), &value, &len) ==
	        ST_OK)
		(void)snprintf(q->other, NODE_NAME_MAX, "%s", node);
	json_decref(life);
}

enum status offers_check(const struct store *s, const char *node, const char *key,
                         char ret_other[NODE_NAME_MAX])
{
	struct search q = {.store = s, .node = node, .key = key, .other = ret_other};

	ret_other[0] = '\0';
	(void)store_page(s, &first, LOOKED_AT, search_session, &q);
	if (ret_other[0] != '\0')
		return ST_EXISTS;
	return q.nodes > OFFERS_NODES_MAX ? ST_LIMIT : ST_OK;
}
