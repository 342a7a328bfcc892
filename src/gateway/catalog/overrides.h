/* Replication of the lists of a client's own upstream instance. HTTP thread only. */
#ifndef GATEWAY_CATALOG_OVERRIDES_H
#define GATEWAY_CATALOG_OVERRIDES_H

struct affinity_key;
struct gateway;
struct overrides;
struct provider;

/* Store the overrides of a client's instance of p, which must be placed on this node or be a
 * lister, and notify that client of the lists that changed. overrides is copied.
 * Calls upstream_overrides_stored() later, unless this returns false. */
bool overrides_store(struct gateway *gw, struct provider *p, const struct affinity_key *key,
                     bool is_lister, const struct overrides *overrides);

#endif
