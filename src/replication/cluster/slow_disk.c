#include "replication/cluster/slow_disk.h"

#include "replication/cluster/alarm.h"
#include "replication/cluster/detectors.h"
#include "replication/cluster/view.h"

void slow_disk_init(struct slow_disk *s)
{
	s->index = 0;
	s->slow_since_us = -1;
}

/* End the measurement now that the tracked entry is stored. Returns true if the write was slow. */
static bool finish_measurement(struct slow_disk *s, int64_t now_us)
{
	const bool slow = now_us - s->since_us >= SLOW_DISK_US;

	s->index = 0;
	if (!slow) {
		s->slow_since_us = -1;
		return false;
	}
	s->ended_us = now_us;
	return true;
}

/* Return true if a slow write is pending or has just completed. Earlier slow writes say nothing
 * about a disk that has been idle since. */
static bool measure_write_lag(struct slow_disk *s, const struct raft_view *raft, int64_t now_us)
{
	bool slow = false;

	if (s->index != 0 && raft->last_stored >= s->index)
		slow = finish_measurement(s, now_us);
	if (s->index == 0 && now_us - s->ended_us >= SLOW_DISK_GRACE_US)
		s->slow_since_us = -1;
	if (s->index == 0 && raft->commit > raft->last_stored) {
		s->index = raft->commit;
		s->since_us = now_us;
	}
	if (s->index == 0 || now_us - s->since_us < SLOW_DISK_US)
		return slow;
	if (s->slow_since_us < 0) {
		s->slow_since_us = s->since_us;
		s->worst_us = 0;
	}
	if (now_us - s->since_us > s->worst_us)
		s->worst_us = now_us - s->since_us;
	return true;
}

const struct member *slow_disk_check(struct cluster *c)
{
	struct slow_disk *s = &c->slow_disk;
	const struct raft_view *raft = c->raft;
	const struct member *target;

	if (raft->disk_hung)
		return detectors_leader_is_stable(c)
		           ? detectors_best_connected(c, view_current_quorum(c, raft), true)
		           : NULL;
	if (c->now_us - s->alarm_us > SLOW_DISK_ALARM_US)
		alarm_clear(c, cluster_self(c), ALARM_SLOW_DISK);
	if (!raft->started || raft->role != ROLE_LEADER) {
		slow_disk_init(s);
		return NULL;
	}
	if (!measure_write_lag(s, raft, c->now_us) || s->slow_since_us < 0 ||
	    c->now_us - s->slow_since_us < SLOW_DISK_GRACE_US)
		return NULL;
	target = detectors_leader_is_stable(c)
	             ? detectors_best_connected(c, view_current_quorum(c, raft), true)
	             : NULL;
	if (raft->disk_low)
		return target; /* a full disk has its own alarm */
	s->alarm_us = c->now_us;
	alarm_raise(c, cluster_self(c), ALARM_SLOW_DISK,
	            "a majority stored entries %lld ms before this node did; transferring "
	            "leadership; check this node's disk and other processes that write to it",
	            (long long)(s->worst_us / 1000));
	return target;
}
