#include "os/file_watch.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

/* The stat fields that identify a version of a file. All are zero if the file is missing. */
struct file_state {
	uint64_t device;
	uint64_t inode;
	uint64_t size;
	uv_timespec_t mtime;
};

struct file_watch {
	uv_fs_t request;
	uv_loop_t *loop;
	char *path;
	struct file_state latest;   /* result of the latest stat */
	struct file_state reported; /* state when a change was last reported */
	unsigned stable_polls;      /* consecutive polls with the same result */
	bool stat_pending;
	bool closed;
	bool has_reported; /* at least one change has been reported */
};

static void watch_free(struct file_watch *w)
{
	free(w->path);
	free(w);
}

static void on_stat(uv_fs_t *request)
{
	struct file_watch *w = request->data;
	const uv_stat_t *st = &request->statbuf;
	struct file_state now;

	memset(&now, 0, sizeof now);
	if (request->result == 0) {
		now.device = st->st_dev;
		now.inode = st->st_ino;
		now.size = st->st_size;
		now.mtime = st->st_mtim;
	}
	uv_fs_req_cleanup(request);
	w->stat_pending = false;
	w->stable_polls = memcmp(&now, &w->latest, sizeof now) == 0 ? w->stable_polls + 1 : 1;
	w->latest = now;
	if (w->closed)
		watch_free(w);
}

bool file_watch_poll(struct file_watch *w)
{
	const bool changed =
	    w->stable_polls >= 2 &&
	    (!w->has_reported || memcmp(&w->latest, &w->reported, sizeof w->latest) != 0);

	if (changed) {
		w->reported = w->latest;
		w->has_reported = true;
	}
	if (!w->stat_pending)
		w->stat_pending = uv_fs_stat(w->loop, &w->request, w->path, on_stat) == 0;
	return changed;
}

enum status file_watch_open(struct uv_loop_s *loop, const char *path, struct file_watch **ret)
{
	struct file_watch *w = calloc(1, sizeof *w);

	if (w == NULL)
		return ST_NOMEM;
	w->loop = loop;
	w->request.data = w;
	w->path = strdup(path);
	if (w->path == NULL) {
		free(w);
		return ST_NOMEM;
	}
	*ret = w;
	return ST_OK;
}

void file_watch_close(struct file_watch *w)
{
	if (w == NULL)
		return;
	w->closed = true;
	if (!w->stat_pending)
		watch_free(w);
}
