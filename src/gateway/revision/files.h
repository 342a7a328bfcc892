/* Watches the node's servers file and rules file. HTTP thread only.
 *
 * Until the cluster has a revision, the node serves these files, and the member with the first name
 * adopts them once all agree (agreement.h). From then on, the files have no effect, and an edit
 * is only reported (edits.h).
 *
 * A new member is a node that was admitted to a running cluster, and has never served in it. Its
 * files may be older than an edit on the other members. It therefore has no say in the adoption,
 * and it withholds its files until they equal those of another member. */
#ifndef GATEWAY_REVISION_FILES_H
#define GATEWAY_REVISION_FILES_H

#include <stdint.h>

#include "gateway/revision/store.h"
#include "lib/base/cursor.h"

struct frontend_request;
struct revision_files;
struct uv_loop_s;

/* Set gw->revision_files, and put the node's own rules in force. */
void revision_files_open(struct gateway *gw, struct uv_loop_s *loop);
/* Check the files, act on them and update the alarms. Call on every gateway tick. */
void revision_files_tick(struct gateway *gw);
/* Handle a message for PEER_HANDLER_FILES from a node process. A malformed one is ignored. */
void revision_files_on_message(struct gateway *gw, uint64_t from, struct bytes_view message);
/* Learn that the node was admitted to its cluster, instead of creating it. The payload is the
 * cluster's uint64_t ID, and the reply is empty. It must arrive before any confirmed read. */
void revision_files_on_admitted(struct frontend_request *request);
/* Stop watching. The event loop must run afterward. */
void revision_files_close(struct gateway *gw);
/* Free gw->revision_files after the HTTP thread has ended. Accepts NULL. */
void revision_files_free(struct revision_files *files);

/* Return whether, before the first revision, a running member has other rules than this node. */
bool revision_files_rules_differ(const struct gateway *gw);

/* Return whether this node is the cluster's only member, as far as it knows. */
bool revision_files_is_only_member(const struct gateway *gw);

/* Return whether mcp_files_seed_only is set and this node's own file changes or removes the named
 * upstream of the current revision. */
bool revision_files_changes_upstream(const struct gateway *gw, const char *name);

#endif
