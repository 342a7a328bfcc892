/* The lists that an instance receives, and the overrides that it stores for its client
 * (upstream/catalog.h). */
#ifndef UPSTREAM_INSTANCE_LISTS_H
#define UPSTREAM_INSTANCE_LISTS_H

#include <stdint.h>

#include "lib/base/json.h"
#include "mcp/upstream_lists.h"

struct catalog_entry;
struct instance;
struct upstream;

/* Handle the lists of CLIENT_EV_LISTS. Those of a client's instance or a lister become the client's
 * overrides. Unless the instance is private, `shared`, the part that everyone may see, receives its
 * homes and updates the catalog. */
void instance_handle_lists(struct instance *inst, const struct list_set *lists,
                           struct list_set *shared, enum mcp_generation generation);
/* Return whether a running instance has yet to list its tools with its current credentials. This
 * becomes false after ten seconds, or if the list fails. */
bool instance_awaits_tools(const struct instance *inst);
/* Return whether the instance's own list must be compared with a call's read-only hint. The entry
 * node may have used the list of "discovery", that of an earlier credential, or one whose refresh
 * has been postponed. */
bool instance_checks_hints(const struct instance *inst);
/* Return whether a call of entry was accepted as repeatable, but fails that comparison. */
bool instance_contradicts_hint(const struct instance *inst, const struct catalog_entry *entry,
                               enum mcp_generation generation);
/* Forget which tools are read-only with the instance's credentials, and list them if it is ready.
 */
void instance_expect_tools(struct instance *inst);
/* Free the hints and overrides of an instance that has stopped. The stored overrides remain until
 * its next process or session has listed its tools. */
void instance_release_lists(struct instance *inst);
/* Override a tool with its borrowed definition, which may be NULL, less any readOnlyHint. That
 * lasts until the instance next lists its tools. */
void instance_mark_mutating(struct instance *inst, const char *name, const json_t *definition,
                            enum mcp_generation generation);
/* Record that the stored overrides may differ from the instance's. */
void instance_overrides_changed(struct instance *inst);
/* Stop waiting for the outcome of a write of the overrides, if one is in progress. */
void instance_forget_overrides_write(struct instance *inst);
/* Start storing the instance's overrides, if they have changed and an attempt is due. */
void instance_store_overrides(struct instance *inst, int64_t now_ms);
/* Record the outcome of that attempt. If retry is true, they are stored again later. */
void instance_overrides_stored(struct instance *inst, bool retry, int64_t now_ms);

/* Return whether a list change of the instance has yet to become visible to its client. */
bool instance_lists_are_changing(struct instance *inst);
/* Refetch the lists of the clients' instances, to compare them with a changed catalog. */
void upstream_recompute_overrides(struct upstream *up);
/* Refetch the lists of a running instance if they are UPSTREAM_REFRESH_MS old, because many servers
 * announce no changes. This does not count as use of the instance. now_ms is monotonic. */
void instance_refresh_expired_lists(struct instance *inst, int64_t now_ms);
/* Return whether the current process or session has sent, or failed to send, each of its lists. */
bool instance_has_all_lists(const struct instance *inst);

/* Return whether a call may still wait for a list that the instance has not sent. */
bool instance_may_await_lists(const struct instance *inst);

#endif
