#include "os/file_watch.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

/* The stat fields that identify a version of a file. All are zero if the file is missing. */
struct file_state {
	uint64_t device;
	uint64_t inode;
	uint64_t size;
	uv_timespec_t written;
};

struct file_watch {
	uv_fs_t request;
	uv_loop_t *loop;
	char *path;
	struct file_state seen; /* result of the latest stat */
	struct file_state told; /* state when a change was last reported */
	unsigned looks;         /* consecutive polls with the same result */
	bool busy;
	bool closed;
	bool ever; /* at least one change has been reported */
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
		now.written = st->st_mtim;
	}
	uv_fs_req_cleanup(request);
	w->busy = false;
	w->looks = memcmp(&now, &w->seen, sizeof now) == 0 ? w->looks + 1 : 1;
	w->seen = now;
	if (w->closed)
		watch_free(w);
}

bool file_watch_look(struct file_watch *w)
{
	const bool changed =
	    w->looks >= 2 && (!w->ever || memcmp(&w->seen, &w->told, sizeof w->seen) != 0);

	if (changed) {
		w->told = w->seen;
		w->ever = true;
	}
	if (!w->busy)
		w->busy = uv_fs_stat(w->loop, &w->request, w->path, on_stat) == 0;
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
	if (!w->busy)
		watch_free(w);
}
