/* The catalogs of upstreams, as the gateway uses them (doc/concepts/catalog.md).
 *
 * An upstream's catalog holds what an instance without a client has listed, and is replicated to
 * all nodes. Where the lists of a client's own instance differ from it, the differences are that
 * client's overrides, which the gateway stores in its session. mcp/upstream_lists.h has the types.
 *
 * An endpoint is the NAME of /mcp/NAME, an upstream or a tool set, or NULL for /mcp. Except for
 * upstream_set_view(), set must not be NULL, and a provider must be an upstream. */
#ifndef UPSTREAM_CATALOG_H
#define UPSTREAM_CATALOG_H

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "mcp/catalog.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/conflicts.h"
#include "upstream/catalog/entries.h"
#include "upstream/catalog/instructions.h"
#include "upstream/catalog/overrides.h"
#include "upstream/provider.h"
#include "upstream/upstream.h"

struct affinity_key;
struct provider;
struct upstream_set;

/* Return the configured upstream whose name is the len bytes at name, or NULL. */
struct provider *upstream_set_find(const struct upstream_set *set, const char *name, size_t len);

/* Return a new object with a read-only member for each upstream that uses ${user:secret}. set may
 * be NULL. A member has:
 *
 *   "destination"  see core/user_credential.h
 *   "unversioned"  for a command, the same without versions (config/unversioned.h)
 *   "fields"       for the name of each secret, an object with an optional "label" and "helpUrl" */
json_t *upstream_set_wanted_secrets(const struct upstream_set *set);

/* Return the "title" that the operator gave an upstream, borrowed until the configuration is
 * reloaded, or else fallback. set and name may be NULL. */
const char *upstream_set_title(const struct upstream_set *set, const char *name,
                               const char *fallback);
/* Likewise return its "description", or else "". */
const char *upstream_set_description(const struct upstream_set *set, const char *name);

/* Return the upstream's name, which stays valid as long as its set. */
const char *upstream_name(const struct provider *provider);

/* Return the prefix of the upstream's tool and prompt names on /mcp. It is valid until the
 * configuration is reloaded. */
const char *upstream_prefix(const struct provider *provider);

/* Return whether the upstream's configuration restricts the entries of this kind. */
bool upstream_has_filter(const struct provider *provider, enum catalog_kind kind);

/* Return the selections by upstream (mcp/selection.h) of the tool set with this name, or NULL if
 * there is none. They are borrowed until the configuration is reloaded. set may be NULL. */
json_t *upstream_set_find_tool_set(const struct upstream_set *set, const char *name);

/* Return an object whose keys are the names of the tool sets, borrowed until the configuration is
 * reloaded. Returns NULL if set is NULL. */
json_t *upstream_set_tool_sets(const struct upstream_set *set);

/* Return whether the handshake of an upstream of the endpoint is not known yet, because the
 * upstream is still starting or its replicated lists are still loading. */
bool upstream_set_awaits_handshake(const struct upstream_set *set, const char *endpoint);

/* Return whether an upstream of the endpoint has one instance per user, or needs a login. */
bool upstream_set_has_user_state(const struct upstream_set *set, const char *endpoint);

/* Update the catalog with what another node passed to upstream_set_ops.publish_lists. lists is
 * borrowed, or NULL if no node has published any. */
void upstream_import_lists(struct provider *provider, json_t *lists);

/* Remove from the catalog the descriptions that a user's login has revealed, unless the upstream's
 * entry shares them. This is cheap enough for every tick. */
void upstream_drop_shared_descriptions(struct provider *provider);

/* Report the outcome of upstream_set_ops.store_overrides. If retry is true, they are stored again
 * later. */
void upstream_overrides_stored(struct provider *provider, const struct affinity_key *key,
                               bool is_lister, bool retry);

/* Return whether every upstream's lists are either known or have been looked up in the cluster (see
 * upstream_import_lists()). An upstream that a reload adds to a serving node does not count. */
bool upstream_set_catalog_ready(const struct upstream_set *set);

#endif
