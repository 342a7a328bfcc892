/* The newest state version of this release, alone in its file: the test of rolling upgrades links a
 * made-up next release that has another one. */
#include "store/store.h"

const uint32_t state_version_newest = STATE_VERSION_FIRST;
