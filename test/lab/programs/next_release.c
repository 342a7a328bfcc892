/* Simulates a future release that supports one more state version. See src/store/release.c. */
#include "store/store.h"

const uint32_t state_version_newest = STATE_VERSION_FIRST + 1;
