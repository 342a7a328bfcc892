/* Disk health. Raises the disk-full alarm on every node that is out of reserved space, and on the
 * leader when writes are rejected because a majority is. */
#include "replica/core_internal.h"

/* How long a shortage must last before the alarm is raised. A reserve used up by a burst of writes
 * or snapshots recovers within the local delay. The majority delay is shorter because writes are
 * being rejected. */
enum { SHORT_US = 5000000, FULL_US = 1000000 };

static const char *const texts[] = {
    [CORE_DISK_SHORT] =
        "disk full: this node has no space in reserve, and may be unable to store what comes; free "
        "space in its data directory, it catches up by itself",
    [CORE_DISK_FULL] =
        "disk full: a majority of the members has no space in reserve, so writes are refused; "
        "free space in the data directories, service returns by itself",
};

static void tell(struct core *c, bool up)
{
	core_alarm(c, ALARM_DISK_FULL, up,
	           up ? texts[c->disk_space] : alarm_subject(ALARM_DISK_FULL));
}

/* Return true if condition has been true for at least duration_us. *since_us tracks when it became
 * true, and is 0 while it is false. */
static bool lasts(int64_t *since_us, bool so, int64_t now_us, int64_t long_us)
{
	if (!so || *since_us == 0)
		*since_us = so ? now_us : 0;
	return so && now_us - *since_us >= long_us;
}

void core_note_disk(struct core *c, bool majority_full, bool own_short)
{
	const int64_t now_us = c->ops.now_us(c->ops.arg);
	const bool is_short = lasts(&c->disk_short_us, own_short, now_us, SHORT_US);
	enum core_disk now = is_short ? CORE_DISK_SHORT : CORE_DISK_ENOUGH;

	if (lasts(&c->disk_full_us, majority_full, now_us, FULL_US))
		now = CORE_DISK_FULL;
	if (now == c->disk_space)
		return;
	if (c->disk_space != CORE_DISK_ENOUGH)
		tell(c, false);
	c->disk_space = now;
	if (now != CORE_DISK_ENOUGH)
		tell(c, true);
}

void core_disk_gone(struct core *c, bool gone)
{
	c->disk_gone = gone;
	c->dirty = true;
}

void core_disk_hangs(struct core *c, bool hangs)
{
	if (c->disk_hangs == hangs)
		return;
	c->disk_hangs = hangs;
	c->dirty = true;
	if (c->consensus != NULL)
		consensus_disk_hangs(c->consensus, hangs);
}

enum core_disk core_disk_space(const struct core *c)
{
	return c->disk_space;
}
