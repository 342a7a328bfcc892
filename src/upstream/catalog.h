/* The catalogs of upstreams, as the gateway uses them (doc/concepts/catalog.md).
 *
 * An upstream's catalog holds what an instance without a client has listed, and is replicated to
 * all nodes. Where the lists of a client's own instance differ from it, the differences are that
 * client's overrides: {"tools": {NAME: DEFINITION or null, ...}, "resources": ...}. The gateway
 * stores them in the client's session.
 *
 * An endpoint is the NAME of /mcp/NAME, or NULL for /mcp. Except for upstream_set_view(), set must
 * not be NULL, and a provider must be an upstream. */
#ifndef UPSTREAM_CATALOG_H
#define UPSTREAM_CATALOG_H

#include "mcp/catalog_view.h"
#include "upstream/upstream.h"

/* Return the configured upstream whose name is the len bytes at name, or NULL. */
struct provider *upstream_set_find(const struct upstream_set *set, const char *name, size_t len);

/* Return the upstream's name, which stays valid as long as its set. */
const char *upstream_name(const struct provider *p);

/* Return the prefix of the upstream's tool and prompt names on /mcp. It is valid until the
 * configuration is reloaded. */
const char *upstream_prefix(const struct provider *p);

/* Return whether p is an upstream rather than another kind of provider. */
bool provider_is_upstream(const struct provider *p);

/* Return the sources of an endpoint, without overrides. For /mcp, they are the node's own catalog
 * and then all upstreams. The view is empty if the endpoint does not exist or memory ran out. It is
 * valid until control returns to the event loop, and the caller frees its sources with free().
 * set may be NULL. */
struct catalog_view upstream_set_view(const struct upstream_set *set, const struct catalog *own,
                                      const char *endpoint);

/* Apply a client's serialized overrides to an upstream's source in a view. Recently used overrides
 * are cached in parsed form. Invalid text is ignored. */
void upstream_apply_overrides(struct catalog_source *source, struct bytes_view text);

/* Return an entry for a request that the upstream is to decide on. The entry is borrowed until the
 * next call. Returns NULL if the upstream's filters deny the name, or if out of memory. */
const struct catalog_entry *upstream_unlisted_entry(struct provider *p, enum catalog_kind kind,
                                                    const char *name, bool read_only);

/* Return whether the upstream's configuration restricts the entries of this kind. */
bool upstream_has_filter(const struct provider *p, enum catalog_kind kind);

/* Return the upstream's handshake result from any node: an object with "capabilities", "serverInfo"
 * and "instructions", each optional. The result is borrowed, and NULL until it is known. */
const json_t *upstream_handshake(const struct provider *p);

/* Return whether an upstream of the endpoint is still starting and its handshake is not known. */
bool upstream_set_awaits_handshake(const struct upstream_set *set, const char *endpoint);

/* Return whether an upstream of the endpoint has one instance per user. */
bool upstream_set_has_user_state(const struct upstream_set *set, const char *endpoint);

/* Append the upstreams' MCP "instructions" to b, for the initialize result of /mcp. If there are
 * several sources, each text gets a heading that names its upstream. Only the upstreams whose
 * name is accepted by is_visible are included. */
void upstream_set_append_instructions(const struct upstream_set *set,
                                      bool (*is_visible)(const void *arg, const char *name),
                                      const void *arg, struct buf *b);

/* Update the catalog with what another node passed to upstream_set_ops.publish_lists. lists is
 * borrowed, or NULL if no node has published any. */
void upstream_import_lists(struct provider *p, json_t *lists);

/* Report the outcome of upstream_set_ops.store_overrides. If retry is true, they are stored again
 * later. */
void upstream_overrides_stored(struct provider *p, const struct affinity_key *key, bool retry);

/* Describe one tool or prompt that is omitted from /mcp because another source has its name.
 * Returns NULL if there is none. The text is valid until the next tick. */
const char *upstream_set_name_conflict(const struct upstream_set *set);

/* Return whether every upstream's lists are either known or have been looked up in the cluster (see
 * upstream_import_lists()). An upstream that a reload adds to a serving node does not count. */
bool upstream_set_catalog_ready(const struct upstream_set *set);

#endif
