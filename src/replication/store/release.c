/* The newest state version that this release supports. It has its own file so that the rolling
 * upgrade test can link a simulated next release with a different value. */
#include "replication/store/store.h"

const uint32_t state_version_newest = STATE_VERSION_0_12;
