/* The lists of one upstream, the catalog entries that are derived from them, and views of all
 * upstreams. upstream/catalog.h explains the terms. */
#ifndef UPSTREAM_CATALOG_CATALOG_H
#define UPSTREAM_CATALOG_CATALOG_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "mcp/catalog.h"
#include "mcp/catalog_view.h"
#include "mcp/upstream_lists.h"

struct catalog;
struct provider;
struct upstream;
struct upstream_catalog;
struct upstream_set;

enum { UPSTREAM_REFRESH_MS = 300000 /* interval for refetching an upstream's lists */ };

/* Create the empty catalog of the named upstream. */
struct upstream_catalog *upstream_catalog_new(const char *name);
/* Free it. Accepts NULL. */
void upstream_catalog_free(struct upstream_catalog *catalog);

/* --- Updates ---------------------------------------------------------------------------------- */

/* Merge an update into the upstream's lists, and publish any change to the other nodes. Returns
 * true if a list has changed. */
bool upstream_update_lists(struct upstream *up, const struct upstream_lists *update);
/* Merge the lists that another node has published, which are NULL if none has. If they would
 * replace known tools with "connect" (instance/login.h), publish the known lists instead. Those
 * that are older than the known ones (stamps.h) are removed from *lists, and the known ones are
 * published again. Returns true if a list has changed. */
bool upstream_sync_lists(struct upstream *up, struct upstream_lists *lists);
/* Record the result of an instance's handshake in the replicated lists. has_client is true if it is
 * a client's own instance. home is the instance's home directory if the result mentions it, or
 * NULL. */
void upstream_record_handshake(struct upstream *up, const json_t *result, const char *home,
                               bool has_client);
/* Likewise, record whether the upstream is dual. discovery is borrowed from mcp_client_discovery().
 */
void upstream_record_discovery(struct upstream *up, const json_t *discovery, const char *home,
                               bool has_client);
/* Record why the borrowed lists that an instance has fetched are incomplete, or "" if they are
 * complete, for upstream_describe_lists(). Returns false if none of them could be fetched. */
bool upstream_record_omission(struct upstream *up, const struct list_set *lists,
                              enum mcp_generation generation, const char *reason);
/* Replace the lists with a copy of another upstream's, if it has any. Rebuild the catalog next. */
void upstream_inherit_lists(struct upstream *up, const struct upstream *from);
/* Rebuild the catalog from the known lists after a configuration change, and refetch them. */
void upstream_rebuild_catalog(struct upstream *up);

/* Give an upstream of a trial that never starts the lists and entries of an identical one, which is
 * much faster than rebuilding them. The entries' provider must not be used. Returns false, and
 * changes nothing, if out of memory. */
bool upstream_share_catalog(struct upstream *up, const struct upstream *from);
/* Log a change of the catalog once it is complete, and then return true. Call this on every tick.
 */
bool upstream_report_catalog(struct upstream *up, int64_t now_ms);

/* --- Queries ---------------------------------------------------------------------------------- */

/* Return the upstream's unfiltered lists. They are borrowed, and never NULL. */
const struct upstream_lists *upstream_lists(const struct upstream *up);
/* Return one of them. */
const struct list *upstream_list(const struct upstream *up, enum mcp_generation generation,
                                 enum catalog_kind kind);
/* Return whether the upstream is known to have both generations (mcp/client/client.h). */
bool upstream_is_dual(const struct upstream *up);
/* Return whether the upstream's settings allow a companion (upstream/instance/companion.h). */
bool upstream_allows_companion(const struct upstream *up);
/* Return whether the calls of clients without a session may use 2026-07-28. */
bool upstream_serves_sessionless_calls(const struct upstream *up);
/* Return the generation for a call of entry by a client with or without a session. The definitions
 * of other entries have no influence on it. */
enum mcp_generation upstream_call_generation(const struct upstream *up,
                                             const struct catalog_entry *entry, bool has_session);
/* Return what the gateway has changed in the upstream's lists, and what clients may reject, as a
 * new object in the form of list_notes_format(). */
json_t *upstream_describe_lists(const struct upstream *up);
/* Return whether the lookup of the lists that other nodes know has finished. */
bool upstream_lists_are_synced(const struct upstream *up);
/* Return whether requests should still wait for the upstream's unknown lists ("startupWait"). */
bool upstream_is_starting(const struct upstream *up);
/* Return the upstream's entries, without its prefix. They are borrowed. */
const struct catalog *upstream_entries(const struct upstream *up);
/* Return the prefix of the upstream's qualified URIs (mcp/catalog_view.h), borrowed. */
const char *upstream_uri_prefix(const struct upstream *up);

/* Return the upstream's handshake result from any node: an object with "capabilities", "serverInfo"
 * and "instructions", each optional. The result is borrowed, and NULL until it is known. */
const json_t *upstream_handshake(const struct provider *provider);

/* Like upstream_handshake(), as a client of the given generation would receive it. */
const json_t *upstream_handshake_for(const struct provider *provider,
                                     enum mcp_generation generation);

/* Return whether the endpoint is /mcp (NULL), the upstream's own, or a tool set that names it. */
bool upstream_serves_endpoint(const struct upstream *up, const char *endpoint);
/* Return the upstream's prefix on /mcp (NULL) or in a tool set, borrowed until the next reload. */
const char *upstream_endpoint_prefix(const struct upstream *up, const char *endpoint);

/* Return whether /mcp (NULL) or a tool set has several servers, and so offers no MCP Apps. The
 * node's own catalog counts as one, unless it is empty. */
bool upstream_set_merges_servers(const struct upstream_set *set, const char *endpoint);

/* Return the sources of an endpoint, without overrides. For /mcp, they are the node's own catalog
 * and then all upstreams. A tool set has the same form, with only its upstreams and with
 * selections. The view is empty if the endpoint does not exist. It is valid until control returns
 * to the event loop, and the caller frees its sources with free(). set may be NULL. */
struct catalog_view upstream_set_view(const struct upstream_set *set, const struct catalog *own,
                                      const char *endpoint);

/* Return a hash of an upstream's entry in the configuration (mcp/list_hash.h). It must not be
 * revealed, because the entry may contain secrets. */
uint64_t upstream_hash_entry(struct provider *provider);

/* Turn a view from upstream_set_view() into that of a 2026-07-28 client. Apply overrides next. This
 * asks for the upstreams' companions if for_client is set. */
void upstream_view_select_sessionless(struct catalog_view *view, bool for_client);

/* Apply a client's serialized overrides to an upstream's source in a view. Recently used overrides
 * are cached in parsed form. Invalid text is ignored. */
void upstream_apply_overrides(struct catalog_source *source, struct bytes_view text);
/* Shrink that cache, so that those of all upstreams together are no larger than
 * upstream_buffer_bytes_max. Call this on every tick, with the monotonic time. */
void upstream_trim_overrides(struct upstream *up, int64_t now_ms);

/* Return an entry for a request that the upstream is to decide on. The entry is borrowed until the
 * next call. Returns NULL if the upstream's filters deny the name, or if it is not UTF-8. */
const struct catalog_entry *upstream_unlisted_entry(struct provider *provider,
                                                    enum catalog_kind kind, const char *name,
                                                    bool read_only);
/* Return a tool of an upstream's catalog with the given read_only, borrowed in the same way. */
const struct catalog_entry *upstream_reclassify_tool(const struct catalog_entry *tool,
                                                     bool read_only);

#endif
