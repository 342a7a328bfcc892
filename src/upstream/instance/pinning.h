/* Applies an upstream's pins to the instance that executes a call. The entry node has checked the
 * lists that it knew, but this instance may have started since, with another version of the server.
 *
 * A definition may mention the server's home directory, which differs for each instance. Its pin
 * must match all of them, so the comparison needs to know that path. HTTP thread only.
 *
 * Only the owner knows it, and stores it beside a list that mentions it. A pattern would be
 * simpler, but would let a server choose part of the text.
 *
 * Mismatches are not replicated. Each node audits those that it sees, again after a restart or a
 * change of the entry, and remembers at most 256 for each upstream. Enforcement does not depend on
 * these records. */
#ifndef UPSTREAM_INSTANCE_PINNING_H
#define UPSTREAM_INSTANCE_PINNING_H

#include "lib/base/json.h"
#include "mcp/upstream_lists.h"

struct catalog_entry;
struct instance;

/* If the upstream has pins, keep the digests of the tools and prompts in the borrowed lists that
 * the instance has sent, and record any mismatches.  */
void pinning_record_lists(struct instance *inst, const struct list_set *lists,
                          enum mcp_generation generation);

/* Return whether a call of entry depends on a list that the instance has yet to send. */
bool pinning_lacks_list(const struct instance *inst, const struct catalog_entry *entry,
                        enum mcp_generation generation);

/* Return why the instance must not receive a call of entry, as a static message for the client, or
 * NULL if it may. */
const char *pinning_find_refusal(const struct instance *inst, const struct catalog_entry *entry,
                                 enum mcp_generation generation);

/* Remember the home directory of the process that the instance has just started. */
void pinning_on_spawn(struct instance *inst);
/* Return the instance's home directory, borrowed, if value mentions it, and otherwise NULL. value
 * may be NULL. */
const char *pinning_mentioned_home(struct instance *inst, const json_t *value);
/* Set or remove the home of a list that the instance has sent. */
void pinning_note_home(struct instance *inst, struct list *list, enum catalog_kind kind);

#endif
