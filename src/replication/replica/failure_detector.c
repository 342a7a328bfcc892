#include "replication/replica/failure_detector.h"

#include <assert.h>
#include <string.h>

void failure_detector_init(struct failure_detector *detector, int64_t min_timeout_us,
                           int64_t max_timeout_us, int64_t partition_gap_us)
{
	assert(min_timeout_us > 0 && min_timeout_us <= max_timeout_us);
	memset(detector, 0, sizeof *detector);
	detector->min_timeout_us = min_timeout_us;
	detector->max_timeout_us = max_timeout_us;
	detector->partition_gap_us = partition_gap_us;
}

/* Return the peer's slot, allocating one if necessary. Returns NULL if the table is full. */
static struct failure_detector_peer *find_or_add_peer(struct failure_detector *detector,
                                                      const char *name)
{
	size_t i;

	for (i = 0; i < MEMBERS_MAX; i++) {
		if (strcmp(detector->peers[i].name, name) == 0)
			return &detector->peers[i];
		if (detector->peers[i].name[0] == '\0') {
			assert(strlen(name) < sizeof detector->peers[i].name);
			memcpy(detector->peers[i].name, name, strlen(name) + 1);
			return &detector->peers[i];
		}
	}
	return NULL;
}

static void rotate_window(struct failure_detector *detector, int64_t now_us)
{
	size_t i;

	if (now_us - detector->window_start_us < FAILURE_DETECTOR_WINDOW_US)
		return;
	detector->window_start_us = now_us;
	for (i = 0; i < MEMBERS_MAX; i++) {
		detector->peers[i].prev_peak_us = detector->peers[i].peak_us;
		detector->peers[i].peak_us = 0;
		detector->peers[i].longest_us = 0;
	}
}

static void record_gap(struct failure_detector_peer *peer, int64_t gap_us)
{
	int64_t error = gap_us - peer->mean_us;

	if (peer->mean_us == 0) {
		peer->mean_us = gap_us;
	} else {
		/* Gains of RFC 6298: one eighth for the mean, one quarter for the deviation. */
		peer->mean_us += error / 8;
		peer->deviation_us += ((error < 0 ? -error : error) - peer->deviation_us) / 4;
	}
	if (gap_us > peer->longest_us) {
		peer->peak_us = peer->longest_us;
		peer->longest_us = gap_us;
	} else if (gap_us > peer->peak_us) {
		peer->peak_us = gap_us;
	}
}

void failure_detector_on_heartbeat(struct failure_detector *detector, const char *peer_name,
                                   uint64_t epoch, bool serving, int64_t now_us)
{
	struct failure_detector_peer *peer = find_or_add_peer(detector, peer_name);

	if (peer == NULL)
		return;
	rotate_window(detector, now_us);
	if (peer->epoch != epoch || now_us - peer->last_heartbeat_us >= detector->partition_gap_us)
		peer->settled_us = now_us + FAILURE_DETECTOR_SETTLE_US;
	else if (peer->serving && now_us >= peer->settled_us)
		record_gap(peer, now_us - peer->last_heartbeat_us);
	if (serving) /* a new link settles only once this node serves */
		peer->epoch = epoch;
	peer->serving = serving;
	peer->last_heartbeat_us = now_us;
}

static int64_t max_duration(int64_t x, int64_t y)
{
	return x > y ? x : y;
}

int64_t failure_detector_election_us(const struct failure_detector *detector)
{
	int64_t timeout_us = detector->min_timeout_us;
	size_t i;

	for (i = 0; i < MEMBERS_MAX; i++) {
		const struct failure_detector_peer *peer = &detector->peers[i];

		if (peer->name[0] == '\0')
			break; /* slots are allocated in order */
		timeout_us =
		    max_duration(timeout_us, FAILURE_DETECTOR_PEAK_FACTOR *
		                                 max_duration(peer->peak_us, peer->prev_peak_us));
		timeout_us = max_duration(timeout_us, peer->mean_us + 8 * peer->deviation_us);
	}
	return timeout_us < detector->max_timeout_us ? timeout_us : detector->max_timeout_us;
}
