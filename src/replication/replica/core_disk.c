/* Disk health. Raises the disk-full alarm on every node that is out of reserved space, and on the
 * leader when writes are rejected because a majority is. */
#include "replication/replica/core_internal.h"

/* How long a shortage must last before the alarm is raised. A reserve used up by a burst of writes
 * or snapshots recovers within the local delay. The majority delay is shorter because writes are
 * being rejected. */
enum { LOCAL_ALARM_DELAY_US = 5000000, MAJORITY_ALARM_DELAY_US = 1000000 };

static const char *const alarm_texts[] = {
    [CORE_DISK_LOW] =
        "disk full: this node has no space in reserve and may be unable to store new log entries; "
        "free space in its data directory and it will catch up automatically",
    [CORE_DISK_FULL] =
        "disk full: a majority of the members has no space in reserve, so writes are refused; free "
        "space in the data directories and writes will resume automatically",
};

static void set_disk_alarm(struct core *c, bool active)
{
	core_set_alarm(c, ALARM_DISK_FULL, active,
	               active ? alarm_texts[c->disk_space] : alarm_title(ALARM_DISK_FULL));
}

/* Return true if condition has been true for at least duration_us. *since_us tracks when it became
 * true, and is 0 while it is false. */
static bool is_sustained(int64_t *since_us, bool condition, int64_t now_us, int64_t duration_us)
{
	if (!condition || *since_us == 0)
		*since_us = condition ? now_us : 0;
	return condition && now_us - *since_us >= duration_us;
}

void core_update_disk_alarm(struct core *c, bool majority_full, bool local_low)
{
	const int64_t now_us = c->ops.now_us(c->ops.arg);
	const bool is_low =
	    is_sustained(&c->disk_low_since_us, local_low, now_us, LOCAL_ALARM_DELAY_US);
	enum core_disk level = is_low ? CORE_DISK_LOW : CORE_DISK_OK;

	if (is_sustained(&c->disk_full_since_us, majority_full, now_us, MAJORITY_ALARM_DELAY_US))
		level = CORE_DISK_FULL;
	if (level == c->disk_space)
		return;
	if (c->disk_space != CORE_DISK_OK)
		set_disk_alarm(c, false);
	c->disk_space = level;
	if (level != CORE_DISK_OK)
		set_disk_alarm(c, true);
}

void core_set_disk_lost(struct core *c, bool lost)
{
	c->disk_lost = lost;
	c->dirty = true;
}

void core_set_disk_stalled(struct core *c, bool stalled)
{
	if (c->disk_stalled == stalled)
		return;
	c->disk_stalled = stalled;
	c->dirty = true;
	if (c->consensus != NULL)
		consensus_set_disk_stalled(c->consensus, stalled);
}

enum core_disk core_disk_space(const struct core *c)
{
	return c->disk_space;
}
