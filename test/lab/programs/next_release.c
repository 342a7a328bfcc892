/* Simulates a future release that supports one more state version. See
 * src/replication/store/release.c. */
#include "replication/store/store.h"

const uint32_t state_version_newest = STATE_VERSION_0_12 + 1;
