/* The newest state version of a release that does not exist: see src/store/release.c. */
#include "store/store.h"

const uint32_t state_version_newest = STATE_VERSION_FIRST + 1;
