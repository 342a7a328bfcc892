/* Checks whether this node has what the contents of a backup need. */
#ifndef NODE_BACKUP_CHECK_H
#define NODE_BACKUP_CHECK_H

#include "lib/base/error_list.h"
#include "lib/base/json.h"

struct node_config;
struct store;

/* Add to errors each secrets key that the backup needs and the node lacks, unless the key file
 * declares it lost. Returns a new array of what the backup's servers and rules lack besides, in the
 * form of upstream_check_needs(). If it has no revision, those are the node's files. Blocks. */
json_t *backup_check(const struct node_config *config, const struct store *backup,
                     struct error_list *errors);

#endif
