/* The commands for revisions (doc/operations/revisions.md). feature.h describes their requests. */
#ifndef NODE_FEATURE_REVISIONS_COMMANDS_H
#define NODE_FEATURE_REVISIONS_COMMANDS_H

#include "node/cli/cli.h"

/* `erlmcp-admin show`, `diff`, `apply`, `history` and `rollback`. Ends with a zero entry. */
extern const struct cli_command revision_commands[];

/* Sent in place of the empty text that polls a change, to cancel it unless its commit has begun. */
#define REVISION_REQUEST_CANCEL "cancel"
/* The action of a rollback that names its parts. An older node rejects it, instead of restoring
 * both. */
#define REVISION_PARTIAL_ROLLBACK "partial rollback"

#endif
