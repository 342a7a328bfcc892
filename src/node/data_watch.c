/* Detects two storage failures that produce no I/O error. Files deleted while the node is running
 * still accept writes, but are lost when it stops. An unreachable file server or a hung device
 * blocks writes, possibly forever. */
#include "node/data_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/limits.h"
#include "node/node_internal.h"

enum {
	TOUCH_US = 5000000, /* interval between test writes on an idle disk */
	TURN_US = 200000,   /* a longer gap may mean that the process was paused */
	HOLD_US = 1000000,  /* beyond healthy latency: stop waiting for the disk */
	HANGS_US = 3000000, /* no longer transient: raise the alarm */
};

/* Force a harmless disk write by updating the directory's timestamps. Errors are ignored, because
 * only completion matters. */
static void touch(const char *dir)
{
	const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return;
	if (futimens(fd, NULL) == 0)
		(void)fsync(fd);
	(void)close(fd);
}

/* Probe the data directory. Runs on a worker thread because the file system may hang. Only ENOENT
 * and ENOTDIR count as missing. */
static void look(void *arg)
{
	struct node *n = arg;
	char path[CONFIG_PATH_MAX + 16];
	struct stat st;

	(void)snprintf(path, sizeof path, "%s/identity", n->config->data_dir);
	n->data.missing = stat(path, &st) != 0 && (errno == ENOENT || errno == ENOTDIR);
	if (n->data.touches && !n->data.missing)
		touch(n->config->data_dir);
}

static void looked(void *arg)
{
	struct node *n = arg;
	char text[ALARM_TEXT_MAX];
	struct core_event ev = {.type = CORE_ALARM, .alarm = ALARM_DATA_GONE, .peer = ""};

	n->data.looking = false;
	n->data.looks += n->data.touches;
	/* A node that is stopping may be about to move its own data aside. */
	if (n->stopping_now || n->data.missing == n->data.gone)
		return;
	n->data.gone = n->data.missing;
	core_disk_gone(n->core, n->data.gone);
	ev.up = n->data.gone;
	ev.text = text;
	(void)snprintf(text, sizeof text,
	               ev.up ? "%s: %.140s was deleted or moved under %.60s, which keeps nothing "
	                       "when it stops. Restart it as soon as the others can do without it "
	                       "(`erlmcp-admin may-stop %.80s` at another member): it joins "
	                       "again and fetches the state"
	                     : "%s",
	               alarm_subject(ALARM_DATA_GONE), n->config->data_dir, n->config->node_name,
	               n->config->node_name);
	node_on_core_event(n, &ev);
}

void data_watch_look(struct node *n)
{
	struct data_watch *w = &n->data;
	const int64_t now_us = node_now_us(NULL);
	bool busy;
	const uint64_t written = storage_writes(n->storage, &busy);

	if (!n->running || n->stopping_now || w->looking)
		return;
	w->touches = written == w->written && now_us - w->asked_us >= TOUCH_US;
	if (w->touches || written != w->written)
		w->asked_us = now_us;
	w->written = written;
	w->looking = loop_work(n->loop, look, looked, n) == ST_OK;
}

static void tell_hangs(struct node *n, bool hangs)
{
	char text[ALARM_TEXT_MAX];
	struct core_event ev = {
	    .type = CORE_ALARM, .alarm = ALARM_DISK_HANGS, .peer = "", .up = hangs, .text = text};

	n->data.hangs = hangs;
	(void)snprintf(
	    text, sizeof text,
	    hangs ? "%s: nothing that %.100s writes to %.200s comes back; it neither leads "
	            "nor votes until then. Look at the mount, at its server or device, and "
	            "into the system's log (`dmesg`)"
	          : "%s",
	    alarm_subject(ALARM_DISK_HANGS), n->config->node_name, n->config->data_dir);
	node_on_core_event(n, &ev);
}

/* Stall time accumulates only while the loop runs, because a paused process cannot observe I/O
 * completions. */
void data_watch_turn(struct node *n, int64_t now_us)
{
	struct data_watch *w = &n->data;
	const int64_t turn_us = now_us - w->turned_us;
	bool busy;
	const uint64_t answers = storage_writes(n->storage, &busy) + w->looks;

	w->turned_us = now_us;
	/* A write that is waiting for free space does not indicate an unresponsive disk. */
	busy = busy && !core_view(n->core)->disk_short;
	if (answers != w->answers || (!busy && !w->looking))
		w->waited_us = 0;
	else
		w->waited_us += turn_us < TURN_US ? turn_us : TURN_US;
	w->answers = answers;
	core_disk_hangs(n->core, w->waited_us >= HOLD_US);
	if ((w->waited_us >= HANGS_US) != w->hangs && !n->stopping_now)
		tell_hangs(n, !w->hangs);
}
