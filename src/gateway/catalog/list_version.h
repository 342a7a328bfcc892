/* Describes a client's lists with one number, so that any node can tell whether they may have
 * changed. The client keeps the number in its latest event ID, and the cluster stores nothing. See
 * doc/internals/decisions/0055-list-versions.md. HTTP thread only. */
#ifndef GATEWAY_CATALOG_LIST_VERSION_H
#define GATEWAY_CATALOG_LIST_VERSION_H

#include <stdbool.h>
#include <stdint.h>

struct caller;
struct gateway;

/* What a client has been notified of. */
struct list_version {
	uint32_t digest;   /* list_version_digest(), for the lists that clients share */
	uint64_t position; /* catalog_changes_position(), for those of its own instances */
};

/* Return a keyed digest of the caller's grants, and of the configuration and catalog of each source
 * that it may use. endpoint is the NAME of /mcp/NAME, or NULL. The cost does not depend on the
 * number of tools. */
uint32_t list_version_digest(const struct gateway *gw, const struct caller *caller,
                             const char *endpoint);

/* Return the version as sse_event_id.progress, which older releases accept and ignore. */
double list_version_encode(struct list_version version);

/* Decode the progress that a client has sent back. Only the low bits of a position are encoded, so
 * the result has the last one with those bits up to current_position. Returns false if progress is
 * not a version, or if there is no such position. */
bool list_version_decode(double progress, uint64_t current_position, struct list_version *ret);

#endif
