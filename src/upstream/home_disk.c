#include "upstream/home_disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "lib/os/worker_pool.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/process/confinement.h"
#include "upstream/process/disk_quota.h"
#include "upstream/process/homes.h"

static_assert((int)HOME_ENTRY_ID_SIZE == (int)HOME_ID_SIZE, "they are the same IDs");

/* A fact of an entry that has its rank from HOME_JOB_STAMP. */
#define FACT_STAMPED "stamped"

/* The worker uses only root, job and cluster_homes, because the set may be closed meanwhile. */
struct home_disk {
	struct upstream_set *set;
	struct worker_pool pool;
	bool is_running;
	bool is_closed;
	char *root;
	struct home_job job;
	/* The ID and the name that the entry of each "cluster" server has, if it exists. */
	struct home_entry *cluster_homes;
	size_t n_cluster_homes;
};

/* --- On the worker --------------------------------------------------------------------------- */

static char *path_of(const struct home_disk *disk, const char *id, char ret[PATH_MAX])
{
	(void)snprintf(ret, PATH_MAX, "%s/%s", disk->root, id);
	return ret;
}

static int sync_directory(const char *path)
{
	const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int error;

	if (fd < 0)
		return errno;
	error = fsync(fd) == 0 ? 0 : errno;
	(void)close(fd);
	return error;
}

static void read_text(const char *entry, const char *fact, char *ret, size_t size)
{
	char value[HOME_FACT_SIZE];

	(void)home_fact_read(entry, fact, value);
	(void)snprintf(ret, size, "%.*s", (int)size - 1, value);
}

static bool name_cluster_home(const struct home_disk *disk, struct home_entry *entry)
{
	for (size_t i = 0; i < disk->n_cluster_homes; i++) {
		const struct home_entry *expected = &disk->cluster_homes[i];

		if (strcmp(expected->name.owner, entry->name.owner) == 0 &&
		    (entry->is_renamed || strcmp(expected->id, entry->id) == 0)) {
			entry->name = expected->name;
			return true;
		}
	}
	return false;
}

/* An entry that cannot be read is left out, and is then found when it is used. The homes that a
 * "cluster" server had before the table have no order, so the largest leads. */
static bool read_entry(struct home_disk *disk, const char *id, bool is_first_listing,
                       struct home_entry *ret)
{
	const bool is_withheld = text_starts_with(id, HOME_WITHHELD_PREFIX);
	char value[HOME_FACT_SIZE];
	char entry[PATH_MAX];
	bool has_user;

	if (strlen(id) != HOME_ID_SIZE - 1 || strspn(id, "0123456789abcdef") != strlen(id))
		return false;
	*ret = (struct home_entry){.is_renamed =
	                               is_withheld || text_starts_with(id, HOME_SET_ASIDE_PREFIX)};
	memcpy(ret->id, id, sizeof ret->id);
	read_text(path_of(disk, id, entry), HOME_FACT_OWNER, ret->name.owner, HOME_OWNER_SIZE);
	read_text(entry, HOME_FACT_SERVER, ret->name.server, HOME_SERVER_SIZE);
	read_text(entry, HOME_FACT_USER, ret->user, HOME_USER_SIZE);
	has_user = home_entry_has_user(entry);
	if (strlen(ret->name.owner) != HOME_OWNER_SIZE - 1 ||
	    (!has_user && !name_cluster_home(disk, ret)))
		return false;
	if (home_entry_rank_by_size(entry, is_first_listing && !has_user) != 0 ||
	    home_entry_rank(entry, &ret->rank) != 0) {
		disk->job.has_gaps = true;
		return false;
	}
	if (ret->rank == 0)
		return false;
	ret->has_removal = home_entry_read_removal(entry, &ret->removal_ms);
	ret->is_unpacked = home_fact_read(entry, FACT_STAMPED, value) == 0;
	if (ret->rank < 0 && disk->job.measures)
		ret->bytes = home_entry_measure(entry);
	return true;
}

static int list_entries(struct home_disk *disk, bool is_first_listing)
{
	struct home_job *job = &disk->job;
	DIR *stream = opendir(disk->root);
	const struct dirent *item;
	size_t capacity = 0;
	int error;

	if (stream == NULL)
		return errno;
	for (errno = 0; (item = readdir(stream)) != NULL; errno = 0) {
		if (job->n_entries == capacity) {
			capacity = 2 * capacity + 16;
			job->entries = xreallocarray(job->entries, capacity, sizeof *job->entries);
		}
		if (read_entry(disk, item->d_name, is_first_listing, &job->entries[job->n_entries]))
			job->n_entries++;
	}
	error = errno;
	(void)closedir(stream);
	return error;
}

/* Of nodes that share the directory, the first one's ID stays. */
static int create_disk_id(const char *root)
{
	char value[HOME_FACT_SIZE];
	uint64_t id;
	int error;

	if (getrandom(&id, sizeof id, 0) != (ssize_t)sizeof id)
		return errno;
	(void)snprintf(value, sizeof value, "%016" PRIx64, id | 1);
	error = home_fact_create(root, HOME_DISK_FACT, value);
	return error != 0 ? error : sync_directory(root);
}

/* An ID that cannot be read is never replaced, because that would declare the disk gone. */
static int list(struct home_disk *disk)
{
	char value[HOME_FACT_SIZE];
	const bool is_first = home_fact_read(disk->root, HOME_DISK_FACT, value) == ENOENT;
	int error;

	if (is_first && !disk->job.measures)
		return ENOENT; /* the directory has vanished under the running node */
	if (is_first && mkdir(disk->root, S_IRWXU) != 0 && errno != EEXIST)
		return errno;
	error = list_entries(disk, is_first);
	if (error == 0 && is_first)
		error = create_disk_id(disk->root);
	if (error == 0)
		error = home_fact_read(disk->root, HOME_DISK_FACT, value);
	disk->job.disk = strtoull(value, NULL, 16);
	return error == 0 && disk->job.disk == 0 ? EBADMSG : error;
}

static void scan(struct home_disk *disk)
{
	char entry[PATH_MAX];

	for (size_t i = 0; i < disk->job.n_entries; i++) {
		struct home_entry *home = &disk->job.entries[i];

		if (home_entry_rank(path_of(disk, home->id, entry), &home->rank) != 0)
			home->rank = INT64_MAX;
	}
}

/* Returns ENOENT unless the entry has the job's rank, or that is 0. */
static int check_rank(const char *entry, int64_t expected)
{
	int64_t rank = 0;
	const int error = expected == 0 ? 0 : home_entry_rank(entry, &rank);

	return error == 0 && rank != expected ? ENOENT : error;
}

static int change_entry(struct home_disk *disk)
{
	struct home_job *job = &disk->job;
	char entry[PATH_MAX];
	char other[PATH_MAX];
	int error;

	(void)path_of(disk, job->id, entry);
	if (job->type == HOME_JOB_STAMP) {
		error = home_entry_set_rank(entry, job->rank);
		if (error == 0)
			error = home_fact_create(entry, FACT_STAMPED, "1");
		return error != 0 ? error : sync_directory(entry);
	}
	if (job->type == HOME_JOB_BRING_BACK)
		return rename(path_of(disk, job->other, other), entry) == 0 ? 0 : errno;
	error = check_rank(entry, job->rank);
	if (error != 0)
		return error;
	if (job->type == HOME_JOB_DISCARD)
		return home_entry_discard(entry, other);
	error = home_entry_set_aside(entry, other);
	if (error == 0)
		memcpy(job->other, basename(other), sizeof job->other);
	return error;
}

static void work(void *arg)
{
	struct home_disk *disk = arg;
	struct path_io_mark mark;

	path_io_enter(&mark, disk->root);
	if (disk->job.type == HOME_JOB_LIST) {
		disk->job.error = list(disk);
	} else if (disk->job.type == HOME_JOB_SCAN) {
		scan(disk);
	} else {
		const int error = change_entry(disk);

		disk->job.error = error != 0 ? error : sync_directory(disk->root);
	}
	path_io_leave(&mark);
}

/* --- On the HTTP thread ---------------------------------------------------------------------- */

static void free_disk(struct home_disk *disk)
{
	free(disk->cluster_homes);
	free(disk->root);
	free(disk);
}

static void on_done(void *arg)
{
	struct home_disk *disk = arg;
	struct home_job job = disk->job;

	disk->is_running = false;
	if (disk->is_closed) {
		free(job.entries);
		free_disk(disk);
		return;
	}
	if (job.type == HOME_JOB_DISCARD)
		confinement_sweep_soon(disk->set->confinement);
	job.done(&job);
}

struct home_disk *home_disk_open(struct upstream_set *set, struct uv_loop_s *loop)
{
	struct home_disk *disk = xcalloc(1, sizeof *disk);

	disk->set = set;
	worker_pool_init(&disk->pool, loop);
	return disk;
}

void home_disk_close(struct home_disk *disk)
{
	if (disk == NULL)
		return;
	worker_pool_close(&disk->pool);
	disk->is_closed = true;
	if (!disk->is_running)
		free_disk(disk);
}

static bool find_cluster_homes(struct home_disk *disk)
{
	disk->n_cluster_homes = 0;
	QUEUE_EACH (const struct upstream, up, &disk->set->upstreams, link) {
		struct home_entry home = {0};

		if (up->config->sandbox == NULL || up->config->scope != UPSTREAM_SCOPE_CLUSTER)
			continue;
		if (!home_disk_find_id(&up->provider, "", home.id))
			return false;
		disk_quota_owner(up, NULL, home.name.owner);
		(void)snprintf(home.name.server, HOME_SERVER_SIZE, "%s", up->config->name);
		disk->cluster_homes =
		    xreallocarray(disk->cluster_homes, disk->n_cluster_homes + 1, sizeof home);
		disk->cluster_homes[disk->n_cluster_homes++] = home;
	}
	return true;
}

bool home_disk_run(struct home_disk *disk, const struct home_job *job)
{
	if (job->type == HOME_JOB_LIST && !find_cluster_homes(disk))
		return false;
	if (disk->root == NULL)
		disk->root = xstrdup(disk->set->options.sandbox.homes);
	disk->job = *job;
	disk->is_running = worker_pool_run(&disk->pool, work, on_done, disk) == ST_OK;
	return disk->is_running;
}

bool home_disk_find_id(const struct provider *provider, const char *principal,
                       char ret[HOME_ENTRY_ID_SIZE])
{
	const struct upstream *up = (const struct upstream *)provider;

	return homes_find_id(confinement_homes(up->set), up, principal, ret) == 0;
}

bool home_disk_find_rank(const struct provider *provider, const char *principal, int64_t *ret)
{
	const struct upstream *up = (const struct upstream *)provider;

	return homes_find_rank(confinement_homes(up->set), up, principal, ret) == 0;
}

bool home_disk_read_claim(const struct provider *provider, const char *principal,
                          struct home_claim *ret)
{
	const struct upstream *up = (const struct upstream *)provider;

	return homes_read_claim(confinement_homes(up->set), up, principal, ret) == 0;
}

void home_disk_write_claim(const struct provider *provider, const char *principal,
                           const struct home_claim *claim)
{
	const struct upstream *up = (const struct upstream *)provider;

	(void)!homes_write_claim(confinement_homes(up->set), up, principal, claim);
}
