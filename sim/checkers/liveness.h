/* The deadline of the liveness checkers, which also limits the length of a run. */
#ifndef SIM_CHECKERS_LIVENESS_H
#define SIM_CHECKERS_LIVENESS_H

#include <stdint.h>

struct world;

/* Return the microseconds after healing within which every member must serve: SIM_HEAL_US, plus the
 * round trips of one snapshot transfer if a distant member has needed one since. */
int64_t liveness_heal_limit_us(const struct world *w);

#endif
