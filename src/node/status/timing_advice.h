/* Compares the timing settings with the measured round-trip time, for `erlmcp-admin doctor` and
 * `explain`. Performs no I/O. */
#ifndef NODE_STATUS_TIMING_ADVICE_H
#define NODE_STATUS_TIMING_ADVICE_H

#include <stdint.h>

struct node_config;

/* The result of the comparison, as text for the operator. */
struct timing_advice {
	char finding[200];
	char remedy[400]; /* the values to use, or "" if the settings are sufficient */
};

/* Judge config for a longest round-trip time between members of rtt_us microseconds, which is 0 if
 * none has been measured. */
struct timing_advice timing_advise(const struct node_config *config, int64_t rtt_us);

#endif
