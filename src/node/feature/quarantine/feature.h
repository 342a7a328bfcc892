/* The node's quarantine (lib/base/quarantine.h): its file, its setting and how operators lift it.
 */
#ifndef NODE_FEATURE_QUARANTINE_FEATURE_H
#define NODE_FEATURE_QUARANTINE_FEATURE_H

#include "lib/base/quarantine.h"

/* Return the node's quarantine, which is valid from features_open() until features_close(). It is
 * loaded by features_start(). */
struct quarantine *quarantine_of_node(void);

#endif
