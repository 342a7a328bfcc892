#include "node/status/timing_advice.h"

#include <stdio.h>

#include "config/config.h"

enum {
	LEASE_ROUND_TRIPS = 3,   /* two renew a follower's lease, and one is the margin */
	RETRANSMISSION_MS = 200, /* what a lost packet adds to that margin on Linux */
	ROUNDING_MS = 100,
	IDLE_ELECTION_TIMEOUTS = 3,
	REQUEST_ROUND_TRIPS_MIN = 4, /* a forwarded write takes up to three */
	REQUEST_ROUND_TRIPS = 20,    /* also allows for an election */
};

static unsigned round_up(unsigned ms)
{
	return (ms + ROUNDING_MS - 1) / ROUNDING_MS * ROUNDING_MS;
}

/* An existing cluster cannot raise election_max_ms, so stay within it if that is enough. */
static void advise_election(const struct node_config *config, unsigned needed_ms,
                            struct timing_advice *advice)
{
	const bool fits = needed_ms <= config->election_max_ms;
	unsigned ms = round_up(needed_ms + RETRANSMISSION_MS);

	if (ms < config->election_ms)
		ms = config->election_ms;
	if (fits && ms > config->election_max_ms)
		ms = config->election_max_ms;
	(void)snprintf(advice->remedy, sizeof advice->remedy,
	               "set ERLMCP_ELECTION_MS=%u, ERLMCP_DETECTION_MS=%u and "
	               "ERLMCP_PEER_IDLE_TIMEOUT_MS=%u on every member%s",
	               ms, ms, IDLE_ELECTION_TIMEOUTS * ms,
	               fits ? ", and restart them one at a time"
	                    : " of a new cluster, because this one cannot raise election_max_ms; "
	                      "or move the members closer together");
}

struct timing_advice timing_advise(const struct node_config *config, int64_t rtt_us)
{
	const unsigned rtt_ms = (unsigned)(rtt_us / 1000);
	const unsigned needed_ms = config->heartbeat_ms + LEASE_ROUND_TRIPS * rtt_ms;
	struct timing_advice advice = {.finding =
	                                   "no round-trip time to a member has been measured"};

	if (config->election_ms < needed_ms || config->detection_ms < needed_ms) {
		(void)snprintf(
		    advice.finding, sizeof advice.finding,
		    "the round-trip time to a member is %u ms, too long for election_ms %u "
		    "and detection_ms %u: healthy nodes may be fenced",
		    rtt_ms, config->election_ms, config->detection_ms);
		advise_election(config, needed_ms, &advice);
	} else if (config->request_timeout_ms < REQUEST_ROUND_TRIPS_MIN * rtt_ms) {
		(void)snprintf(advice.finding, sizeof advice.finding,
		               "the round-trip time to a member is %u ms, too long for "
		               "request_timeout_ms %u: requests may time out",
		               rtt_ms, config->request_timeout_ms);
		(void)snprintf(advice.remedy, sizeof advice.remedy,
		               "set ERLMCP_REQUEST_TIMEOUT_MS=%u, and restart the node",
		               round_up(REQUEST_ROUND_TRIPS * rtt_ms));
	} else if (rtt_us > 0) {
		(void)snprintf(advice.finding, sizeof advice.finding,
		               "the settings suit the longest round-trip time, %.1f ms",
		               (double)rtt_us / 1000);
	}
	return advice;
}
