#include "node/api/backup_packs.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "node/api/api.h"
#include "node/api/functions.h"
#include "node/api/host.h"
#include "upstream/sandbox/pack_file.h"

/* Replies are small enough not to delay heartbeats. */
enum { LIST_PACKS_MAX = 2000, READ_BYTES = 256 * 1024 };

/* Each takes a thread, which a disk that hangs never gives back. */
enum { REQUESTS_MAX = 4 };

/* A call that a worker thread is serving. */
struct pack_call {
	struct api_call *call;
	const char *homes;
	char name[PACK_NAME_SIZE];
	int64_t offset; /* -1 to list the packs after name */
	struct buf bytes;
	int error;
};

static int is_pack(const struct dirent *item)
{
	return pack_name_is_valid(item->d_name);
}

static int compare_names(const struct dirent **a, const struct dirent **b)
{
	return strcmp((*a)->d_name, (*b)->d_name);
}

/* A pack that has vanished is listed as empty. The reader then fails, and finds its successor. */
static json_int_t find_size(const char *directory, const char *name)
{
	char *path = xasprintf("%s/%s", directory, name);
	struct stat info;
	const bool exists = stat(path, &info) == 0;

	free(path);
	return exists ? info.st_size : 0;
}

void backup_packs_list(const char *homes, const char *after, struct buf *ret)
{
	char directory[PATH_MAX];
	struct dirent **items = NULL;
	json_t *packs;
	int n;

	(void)snprintf(directory, sizeof directory, "%s/" PACK_DIRECTORY, homes);
	n = scandir(directory, &items, is_pack, compare_names);
	if (n < 0 && errno != ENOENT) {
		json_write(ret, json_pack("{s:s}", "error", strerror(errno)));
		return;
	}
	packs = json_object();
	for (int i = 0; i < n; i++) {
		const char *name = items[i]->d_name;

		if (strcmp(name, after) > 0 && json_object_size(packs) < LIST_PACKS_MAX)
			(void)json_object_set_new(packs, name,
			                          json_integer(find_size(directory, name)));
		free(items[i]);
	}
	free((void *)items);
	json_write(ret, json_pack("{s:o}", "packs", packs));
}

int backup_packs_read(const char *homes, const char *name, int64_t offset, struct buf *ret)
{
	uint8_t *bytes = buf_extend(ret, READ_BYTES);
	char path[PATH_MAX];
	ssize_t len;
	int error;
	int fd;

	if (bytes == NULL)
		return ENOMEM;
	(void)snprintf(path, sizeof path, "%s/" PACK_DIRECTORY "/%s", homes, name);
	fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	len = fd < 0 ? -1 : pread(fd, bytes, READ_BYTES, offset);
	error = len < 0 ? errno : 0;
	ret->len -= READ_BYTES - (len < 0 ? 0 : (size_t)len);
	if (fd >= 0)
		(void)close(fd);
	return error;
}

/* Runs on a worker thread. */
static void serve_request(void *arg)
{
	struct pack_call *request = arg;

	if (request->offset < 0)
		backup_packs_list(request->homes, request->name, &request->bytes);
	else
		request->error = backup_packs_read(request->homes, request->name, request->offset,
		                                   &request->bytes);
}

static void finish_request(void *arg)
{
	struct pack_call *request = arg;
	struct api_call *call = request->call;
	struct arena *arena = &call->arena;
	const struct buf *bytes = &request->bytes;

	call->host->pack_requests--;
	if (request->error != 0)
		api_error(call, term_tuple2(arena, term_atom(arena, "failed"),
		                            term_string(arena, strerror(request->error))));
	else
		api_reply(call, term_tuple2(arena, term_atom(arena, "ok"),
		                            term_binary(arena, bytes->base, bytes->len)));
	buf_close(&request->bytes);
	free(request);
}

static void start_request(struct api_host *host, struct api_call *call, int64_t offset)
{
	struct pack_call fields = {.call = call,
	                           .homes = host->config->upstream_home_dir,
	                           .offset = offset,
	                           .bytes = buf_with_limit(SIZE_MAX)};
	struct pack_call *request;
	size_t len;

	if (term_text(call->args[0], fields.name, sizeof fields.name, &len) != ST_OK ||
	    (offset >= 0 && !pack_name_is_valid(fields.name))) {
		api_badarg(call);
		return;
	}
	request = xmalloc(sizeof *request);
	*request = fields;
	if (++host->pack_requests > REQUESTS_MAX ||
	    loop_queue_work(host->loop, serve_request, finish_request, request) != ST_OK) {
		request->error = EBUSY;
		finish_request(request);
	}
}

static void api_list_packs(struct api_host *host, struct api_call *call)
{
	start_request(host, call, -1);
}

static void api_read_pack(struct api_host *host, struct api_call *call)
{
	if (term_type(call->args[1]) != TERM_INT || term_int_value(call->args[1]) < 0)
		api_badarg(call);
	else
		start_request(host, call, term_int_value(call->args[1]));
}

/* clang-format off */
const struct api_entry api_backup_pack_functions[] = {
    {"erlmcp_backup", "list_packs", 1, "After", .handler = api_list_packs,
     .doc = "Returns {ok, Text} with the next packs in JSON format.",
     .details = "Used by `erlmcp-admin backup packs`.",
     .example = "erlmcp_backup:list_packs(\"\")."},
    {"erlmcp_backup", "read_pack", 2, "Name, Offset", .handler = api_read_pack,
     .doc = "Returns {ok, Bytes}. At the end, Bytes is empty.",
     .details = "Offset is in bytes.",
     .example = "erlmcp_backup:read_pack(Name, 0)."},
    {0},
};
/* clang-format on */
