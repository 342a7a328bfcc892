/* Describes a client's lists with one number, so that any node can tell whether they may have
 * changed. The client keeps the number in its latest event ID. For one that does not send that
 * back, see transport/seen_lists.h. HTTP thread only.
 *
 * When a node fails, thousands of clients resume their streams elsewhere. Telling all of them to
 * list again would overload the other nodes, and telling none would lose changes. The version has
 * two parts:
 *
 * - A keyed digest of the caller's grants, and of the configuration and catalog of each upstream
 *   that it may use. Every node computes the same one. It also decides who is told of new rules.
 * - A position in the cluster's change stream, which announces changes to the lists of a session's
 *   or user's own instances. A node assumes a change wherever it has not seen that stream.
 *
 * The version only decides on notifications; access is checked on every request. A revision number
 * would miss a server that changes its own tools, and hashing the lists would cost almost as much
 * as sending them. */
#ifndef GATEWAY_CATALOG_LIST_VERSION_H
#define GATEWAY_CATALOG_LIST_VERSION_H

#include <stdint.h>

struct caller;
struct gateway;
struct session_id;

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

/* Return whether no change of the lists of the session's or the principal's own instances can
 * have been announced since a version. principal is a gateway_principal_digest(). */
bool list_version_covers_instances(const struct gateway *gw, struct list_version version,
                                   const struct session_id *session, uint64_t principal);

/* Return the version as sse_event_id.progress, which older releases accept and ignore. */
double list_version_encode(struct list_version version);

/* Decode the progress that a client has sent back. Only the low bits of a position are encoded, so
 * the result has the last one with those bits up to current_position. Returns false if progress is
 * not a version, or if there is no such position. */
bool list_version_decode(double progress, uint64_t current_position, struct list_version *ret);

#endif
