/* An operation is a job, which waits in the queue of its lane and then takes steps. A step that
 * touches the disk runs on a worker thread, and uses only its job and the store's constants. The
 * list of packs belongs to the loop. tar runs below a launcher (upstream/sandbox/packer.h).
 *
 * A pack enters the list only when it is durable. Its predecessors leave the list at that moment,
 * and their files are deleted in the job's last step. After a crash in between, they stay until the
 * source's next pack. */
#include "upstream/packs.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/fnv.h"
#include "lib/base/text.h"
#include "lib/os/subprocess.h"
#include "lib/os/timer_queue.h"
#include "lib/os/worker_pool.h"
#include "upstream/core/state.h"
#include "upstream/process/confinement.h"
#include "upstream/sandbox/packer.h"
#include "upstream/sandbox/sandbox.h"

enum {
	BUCKETS = 4096,
	PACKER_TIMEOUT_MS = 15 * 60000,
	THREAD_RETRY_MS = 1000,
	CHUNK_BYTES_MAX = 16 << 20,
};

enum lane { LANE_FILES, LANE_PACK, LANE_UNPACK, LANES };

struct pack {
	struct pack_info info; /* must be first */
	struct queue link;     /* in store->packs, or in a job's list */
	struct queue owner_link;
	struct queue source_link;
	bool is_in_doubt; /* the load that is running has yet to find it */
};

struct job;
typedef void step_fn(struct job *job);

struct job {
	struct queue link;
	struct pack_store *store;
	enum lane lane;
	step_fn *begin;
	step_fn *work;                  /* on a worker thread; may be NULL */
	step_fn *next;                  /* on the loop, after that */
	struct timer_queue_entry retry; /* if it could not get a thread */
	struct subprocess *packer;
	pack_done_fn *done;
	void *arg;

	struct packer_order order; /* order.info is the pack that the job is about */
	bool only_checks;
	struct pack_scan scan;
	bool was_unpacked;
	uint8_t *chunk; /* owned */
	size_t chunk_len;
	uint64_t offset;
	struct queue found;  /* struct pack, from a load */
	struct queue doomed; /* struct pack, whose files are to be deleted */
	struct pack_home *homes;
	char remark[PACK_REASON_SIZE]; /* the first line from tar, or a warning from a load */

	struct pack_result result;
	char message[2 * PACK_REASON_SIZE];
};

struct pack_store {
	struct upstream_set *set;
	const char *homes;
	struct worker_pool workers;
	struct timer_queue *retries;
	bool is_loaded;
	bool is_closed;
	struct queue lanes[LANES]; /* the first job of each is running */
	struct queue packs;
	struct queue by_owner[BUCKETS];
	struct queue by_source[BUCKETS];
};

/* --- The list -------------------------------------------------------------------------------- */

static size_t owner_bucket(const char *owner)
{
	return fnv32_text(FNV32_BASIS, owner) % BUCKETS;
}

/* A name begins with its source. */
static struct queue *source_chain(struct pack_store *store, const char *name)
{
	return &store->by_source[fnv64(FNV64_BASIS, name, strnlen(name, PACK_SOURCE_SIZE - 1)) %
	                         BUCKETS];
}

static struct pack *pack_new(const struct pack_info *info)
{
	struct pack *pack = xcalloc(1, sizeof *pack);

	pack->info = *info;
	queue_init(&pack->link);
	queue_init(&pack->owner_link);
	queue_init(&pack->source_link);
	return pack;
}

static void pack_unlink(struct pack *pack)
{
	queue_remove(&pack->link);
	queue_remove(&pack->owner_link);
	queue_remove(&pack->source_link);
}

/* Accepts NULL. */
static void pack_free(struct pack *pack)
{
	if (pack != NULL)
		pack_unlink(pack);
	free(pack);
}

static void free_packs(struct queue *packs)
{
	QUEUE_EACH (struct pack, pack, packs, link)
		pack_free(pack);
}

static struct pack *find_pack(struct pack_store *store, const char *name)
{
	QUEUE_EACH (struct pack, pack, source_chain(store, name), source_link) {
		if (strcmp(pack->info.name, name) == 0)
			return pack;
	}
	return NULL;
}

/* A pack that is made here is dated after the others of its source, whatever its generation. But a
 * source that returns to its disk may have no packs left there, and a clock that has gone back. */
enum order { BY_TIME, BY_GENERATION };

static bool is_earlier(const struct pack_info *a, const struct pack_info *b, enum order order)
{
	if (order == BY_GENERATION && a->generation != b->generation)
		return a->generation < b->generation;
	return a->time_ms < b->time_ms;
}

static const struct pack_info *find_latest(struct pack_store *store, const char *source,
                                           bool must_be_stopped, enum order order)
{
	const struct pack_info *latest = NULL;

	QUEUE_EACH (const struct pack, pack, source_chain(store, source), source_link) {
		if (strcmp(pack->info.source, source) != 0 ||
		    (must_be_stopped && !pack->info.is_stopped))
			continue;
		if (latest == NULL || !is_earlier(&pack->info, latest, order))
			latest = &pack->info;
	}
	return latest;
}

static void add_pack(struct pack_store *store, const struct pack_info *info)
{
	struct pack *pack = find_pack(store, info->name);

	if (pack == NULL) {
		pack = pack_new(info);
		queue_push(&store->packs, &pack->link);
		queue_push(&store->by_owner[owner_bucket(info->owner)], &pack->owner_link);
		queue_push(source_chain(store, info->source), &pack->source_link);
	}
	pack->is_in_doubt = false;
}

const struct pack_info *pack_store_next(const struct pack_store *store, const char *owner,
                                        const struct pack_info *previous)
{
	const size_t offset =
	    owner == NULL ? offsetof(struct pack, link) : offsetof(struct pack, owner_link);
	const struct queue *chain =
	    owner == NULL ? &store->packs : &store->by_owner[owner_bucket(owner)];
	const struct pack_info *info = previous == NULL ? queue_element(chain, chain, offset)
	                                                : queue_successor(chain, previous, offset);

	while (owner != NULL && info != NULL && strcmp(info->owner, owner) != 0)
		info = queue_successor(chain, info, offset);
	return info;
}

bool pack_store_is_loaded(const struct pack_store *store)
{
	return store->is_loaded;
}

/* --- Jobs ------------------------------------------------------------------------------------ */

static enum pack_outcome outcome_of(int error)
{
	switch (error) {
	case ENOENT:
		return PACK_NOT_FOUND;
	case EEXIST:
		return PACK_EXISTS;
	case EFBIG:
		return PACK_TOO_LARGE;
	case ENOSPC:
	case EDQUOT:
		return PACK_NO_ROOM;
	case EBADMSG:
		return PACK_DAMAGED;
	default:
		return PACK_FAILED;
	}
}

static bool has_failed(const struct job *job)
{
	return job->result.outcome != PACK_DONE;
}

/* Only the first failure counts. The names of a user's files need not be text. */
static void fail(struct job *job, int error, const char *reason)
{
	if (has_failed(job))
		return;
	job->result.outcome = outcome_of(error);
	(void)snprintf(job->message, sizeof job->message, "%s", reason);
	for (char *at = job->message; *at != '\0'; at++) {
		if (*at < ' ' || *at > '~')
			*at = '?';
	}
}

/* Returns whether error is 0. */
static bool check(struct job *job, int error, const char *operation)
{
	char reason[PACK_REASON_SIZE];

	if (error == 0)
		return true;
	(void)snprintf(reason, sizeof reason, "cannot %s: %s", operation, strerror(error));
	fail(job, error, reason);
	return false;
}

static struct job *job_new(struct pack_store *store, pack_done_fn *done, void *arg)
{
	struct job *job = xcalloc(1, sizeof *job);

	job->store = store;
	job->done = done;
	job->arg = arg;
	job->result.message = job->message;
	queue_init(&job->link);
	queue_init(&job->retry.link);
	queue_init(&job->found);
	queue_init(&job->doomed);
	return job;
}

static void job_free(struct job *job)
{
	queue_remove(&job->link);
	free_packs(&job->found);
	free_packs(&job->doomed);
	free(job->homes);
	free(job->chunk);
	free(job);
}

/* The job stays first during the callback, so that what this submits waits for its turn. */
static void finish(struct job *job)
{
	struct pack_store *store = job->store;
	const struct queue *lane = &store->lanes[job->lane];
	struct job *next;

	if (job->done != NULL)
		job->done(job->arg, &job->result);
	job_free(job);
	next = QUEUE_FIRST(struct job, lane, link);
	if (next != NULL && !store->is_closed)
		next->begin(next);
}

/* The threads are the store's own, so they can keep a low priority. Linux derives the priority of
 * their I/O from it (ioprio_set(2)). */
static void work_on_thread(void *arg)
{
	struct job *job = arg;
	const int process_nice = getpriority(PRIO_PROCESS, (id_t)getpid());

	(void)setpriority(PRIO_PROCESS, (id_t)gettid(), process_nice + SUBPROCESS_NICE);
	if (job->work != NULL)
		job->work(job);
}

static void on_work_done(void *arg)
{
	struct job *job = arg;

	if (!job->store->is_closed)
		job->next(job);
}

static void find_thread(struct job *job)
{
	if (worker_pool_run(&job->store->workers, work_on_thread, on_work_done, job) != ST_OK)
		timer_queue_add(job->store->retries, &job->retry);
}

static void on_retry(struct timer_queue_entry *retry)
{
	find_thread(CONTAINER_OF(retry, struct job, retry));
}

/* Every job begins with this, so that none ends before its caller has returned. work may be NULL.
 */
static void take_step(struct job *job, step_fn *work, step_fn *next)
{
	job->work = work;
	job->next = next;
	job->retry.on_expire = on_retry;
	find_thread(job);
}

static void finish_later(struct job *job)
{
	take_step(job, NULL, finish);
}

static void begin_load(struct job *job);

static void submit(struct job *job, enum lane lane, step_fn *begin)
{
	struct pack_store *store = job->store;
	const bool is_first = queue_empty(&store->lanes[lane]);

	if (!store->is_loaded && begin != begin_load)
		fail(job, EAGAIN, "the list of packs has not been read yet");
	job->lane = lane;
	job->begin = has_failed(job) ? finish_later : begin;
	queue_push(&store->lanes[lane], &job->link);
	if (is_first && !store->is_closed)
		job->begin(job);
}

static void set_name(struct job *job, const char *name)
{
	if (pack_name_is_valid(name))
		pack_copy_text(name, job->order.info.name, PACK_NAME_SIZE);
	else
		fail(job, EBADMSG, "the name of the pack is malformed");
}

static void set_entry(struct job *job, const char *entry)
{
	if (pack_entry_is_valid(entry))
		pack_copy_text(entry, job->order.entry, PACK_ENTRY_SIZE);
	else
		fail(job, ENOENT, "the ID of the home is malformed");
}

/* ret is "" if the path is too long. */
static char *entry_path(const struct pack_store *store, const char *entry, char ret[PATH_MAX])
{
	if (snprintf(ret, PATH_MAX, "%s/%s", store->homes, entry) >= PATH_MAX)
		ret[0] = '\0';
	return ret;
}

/* --- Loading --------------------------------------------------------------------------------- */

/* A pack that cannot be read for another reason than its contents must not pass for absent. */
static void note_pack(void *arg, const struct pack_info *info, int error)
{
	struct job *job = arg;

	if (error == 0)
		queue_push(&job->found, &pack_new(info)->link);
	else if (error == EMFILE || error == ENFILE || error == ENOMEM)
		(void)check(job, error, "read a pack");
	else
		(void)snprintf(job->remark, sizeof job->remark,
		               "cannot read %s in upstream_home_dir/" PACK_DIRECTORY
		               ": %s; such packs are kept, but not used",
		               info->name, strerror(error));
}

/* An entry that cannot be searched may have files. */
static void note_entry(struct job *job, const char *id)
{
	struct pack_info facts = {0};
	char entry[PATH_MAX];
	struct pack_home *home;
	const size_t n = job->result.n_homes;
	const int error = pack_scan_facts(entry_path(job->store, id, entry), &facts);

	if (error == ENOENT || (error == 0 && facts.rank == 0) || home_entry_is_temporary(entry))
		return;
	if ((n & (n - 1)) == 0)
		job->homes = xreallocarray(job->homes, MAX(2 * n, 1), sizeof *job->homes);
	job->result.homes = job->homes;
	home = &job->homes[job->result.n_homes++];
	pack_copy_text(id, home->entry, sizeof home->entry);
	memcpy(home->server, facts.server, sizeof home->server);
	memcpy(home->user, facts.user, sizeof home->user);
	memcpy(home->owner, facts.owner, sizeof home->owner);
}

static void read_directories(struct job *job)
{
	const char *homes = job->store->homes;
	DIR *stream = opendir(homes);
	const struct dirent *item;
	char path[PATH_MAX];

	if (stream == NULL) {
		(void)check(job, errno == ENOENT ? 0 : errno, "list upstream_home_dir");
		return;
	}
	for (errno = 0; (item = readdir(stream)) != NULL; errno = 0) {
		if (pack_entry_is_valid(item->d_name))
			note_entry(job, item->d_name);
	}
	(void)check(job, errno, "list upstream_home_dir");
	(void)closedir(stream);
	pack_drafts_expire(homes);
	(void)check(job, pack_directory_list(pack_path(homes, "", path), note_pack, job),
	            "list the packs");
}

static void finish_load(struct job *job)
{
	struct pack_store *store = job->store;

	if (job->remark[0] != '\0')
		store->set->ops.log(store->set->ops.arg, UPSTREAM_LOG_WARNING, job->remark);
	if (!has_failed(job)) {
		store->is_loaded = true;
		QUEUE_EACH (const struct pack, pack, &job->found, link)
			add_pack(store, &pack->info);
		QUEUE_EACH (struct pack, pack, &store->packs, link) {
			if (pack->is_in_doubt)
				pack_free(pack);
		}
	}
	finish(job);
}

static void begin_load(struct job *job)
{
	QUEUE_EACH (struct pack, pack, &job->store->packs, link)
		pack->is_in_doubt = true;
	take_step(job, read_directories, finish_load);
}

void pack_store_load(struct pack_store *store, pack_done_fn *done, void *arg)
{
	submit(job_new(store, done, arg), LANE_FILES, begin_load);
}

/* --- Deleting -------------------------------------------------------------------------------- */

/* Returns 0 or an errno value. */
static int unlink_doomed(const struct job *job)
{
	char path[PATH_MAX];
	int error = 0;

	QUEUE_EACH (const struct pack, pack, &job->doomed, link) {
		if (unlink(pack_path(job->store->homes, pack->info.name, path)) != 0 &&
		    errno != ENOENT)
			error = errno;
	}
	return error;
}

static void delete_files(struct job *job)
{
	char path[PATH_MAX];
	int error = unlink_doomed(job);

	if (error == 0)
		error = pack_sync_directory(pack_path(job->store->homes, "", path));
	(void)check(job, error == ENOENT ? 0 : error, "delete a pack");
}

static void finish_delete(struct job *job)
{
	QUEUE_EACH (const struct pack, pack, &job->doomed, link) {
		if (!has_failed(job))
			pack_free(find_pack(job->store, pack->info.name));
	}
	finish(job);
}

static void begin_delete(struct job *job)
{
	const char *name = job->order.info.name;

	QUEUE_EACH (const struct pack, pack, source_chain(job->store, name), source_link) {
		if (strcmp(pack->info.name, name) == 0 || strcmp(pack->info.source, name) == 0)
			queue_push(&job->doomed, &pack_new(&pack->info)->link);
	}
	take_step(job, queue_empty(&job->doomed) ? NULL : delete_files, finish_delete);
}

void pack_store_delete(struct pack_store *store, const char *name_or_source, pack_done_fn *done,
                       void *arg)
{
	struct job *job = job_new(store, done, arg);

	pack_copy_text(name_or_source, job->order.info.name, PACK_NAME_SIZE);
	submit(job, LANE_FILES, begin_delete);
}

static void delete_predecessors(struct job *job)
{
	(void)unlink_doomed(job);
}

/* The result is a copy, because another lane may delete the pack before the job ends. */
static void report_latest(struct job *job, const struct pack_info *latest)
{
	job->order.info = *latest;
	job->result.pack = &job->order.info;
}

/* The job has made job->order.info durable. */
static void finish_with_new_pack(struct job *job, enum order order)
{
	struct pack_store *store = job->store;
	const char *source = job->order.info.source;
	const struct pack_info *stopped;
	const struct pack_info *latest;

	add_pack(store, &job->order.info);
	latest = find_latest(store, source, false, order);
	stopped = find_latest(store, source, true, order);
	QUEUE_EACH (struct pack, pack, source_chain(store, source), source_link) {
		if (strcmp(pack->info.source, source) != 0 || &pack->info == latest ||
		    &pack->info == stopped)
			continue;
		pack_unlink(pack);
		queue_push(&job->doomed, &pack->link);
	}
	report_latest(job, latest);
	take_step(job, delete_predecessors, finish);
}

/* --- Transfers ------------------------------------------------------------------------------- */

static void read_chunk(struct job *job)
{
	char path[PATH_MAX];
	const int fd =
	    open(pack_path(job->store->homes, job->order.info.name, path), O_RDONLY | O_CLOEXEC);
	ssize_t len;

	if (!check(job, fd >= 0 ? 0 : errno, "open the pack"))
		return;
	job->chunk = xmalloc(job->chunk_len + 1);
	len = pread(fd, job->chunk, job->chunk_len, (off_t)job->offset);
	if (check(job, len >= 0 ? 0 : errno, "read the pack"))
		job->result.chunk = (struct bytes_view){job->chunk, (size_t)len};
	(void)close(fd);
}

/* Another process may have deleted the file. */
static void forget_missing_pack(struct job *job)
{
	if (job->result.outcome == PACK_NOT_FOUND)
		pack_free(find_pack(job->store, job->order.info.name));
	finish(job);
}

static void begin_read(struct job *job)
{
	take_step(job, read_chunk, forget_missing_pack);
}

void pack_store_read(struct pack_store *store, const char *name, uint64_t offset, size_t len,
                     pack_done_fn *done, void *arg)
{
	struct job *job = job_new(store, done, arg);

	set_name(job, name);
	if (len > CHUNK_BYTES_MAX)
		fail(job, EINVAL, "the chunk is larger than 16 MiB");
	job->offset = offset;
	job->chunk_len = len;
	submit(job, LANE_FILES, begin_read);
}

/* As much as the pack takes must remain, as when it is made. The header is checked first, so that a
 * complete draft can only become the pack that the sender has named. */
static void append_chunk(struct job *job, int fd)
{
	const struct pack_info *wanted = &job->order.info;
	struct pack_info found;
	struct stat st;

	if (!check(job, fstat(fd, &st) == 0 ? 0 : errno, "write the pack"))
		return;
	job->result.offset = (uint64_t)st.st_size;
	if (job->result.offset > wanted->bytes)
		fail(job, EBADMSG, "the size of the pack has changed");
	else if (pack_find_room(job->order.draft) + job->result.offset < 2 * wanted->bytes)
		fail(job, ENOSPC, PACK_NO_ROOM_REASON);
	if (has_failed(job) || job->offset != job->result.offset)
		return;
	if (!check(job, pack_file_write(fd, job->chunk, job->chunk_len, job->offset),
	           "write the pack"))
		return;
	job->result.offset += job->chunk_len;
	if (job->result.offset >= PACK_HEADER_BYTES &&
	    check(job, pack_file_read_info(fd, &found), "read the pack's header") &&
	    strcmp(found.name, wanted->name) != 0)
		fail(job, EBADMSG, "the pack has another name");
}

static void write_chunk(struct job *job)
{
	const char *homes = job->store->homes;
	char *draft = job->order.draft;
	int fd;

	if (!check(job, pack_draft_prepare(homes, job->order.info.name, draft), "create the pack"))
		return;
	fd = open(draft, O_RDWR | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
	if (!check(job, fd >= 0 ? 0 : errno, "create the pack"))
		return;
	append_chunk(job, fd);
	(void)check(job, close(fd) == 0 ? 0 : errno, "write the pack");
	if (has_failed(job))
		pack_draft_delete(draft);
	else if (job->result.offset == job->order.info.bytes)
		(void)check(job, pack_draft_adopt(homes, draft, &job->order.info),
		            "store the pack");
}

static void finish_receive(struct job *job)
{
	if (!has_failed(job) && job->result.offset == job->order.info.bytes)
		finish_with_new_pack(job, BY_GENERATION);
	else
		finish(job);
}

static void begin_receive(struct job *job)
{
	const struct pack *pack = find_pack(job->store, job->order.info.name);

	if (pack == NULL || pack->info.bytes != job->order.info.bytes) {
		take_step(job, write_chunk, finish_receive);
		return;
	}
	job->result.offset = pack->info.bytes;
	report_latest(job, find_latest(job->store, pack->info.source, false, BY_GENERATION));
	finish_later(job);
}

/* NOLINTNEXTLINE(readability-function-size): four describe the chunk, as on the wire */
void pack_store_receive(struct pack_store *store, const char *name, uint64_t bytes, uint64_t offset,
                        struct bytes_view chunk, pack_done_fn *done, void *arg)
{
	struct job *job = job_new(store, done, arg);

	set_name(job, name);
	if (bytes > PACK_HEADER_BYTES + PACK_BYTES_MAX)
		fail(job, EFBIG, "the pack has more than 4 GiB");
	if (bytes < PACK_HEADER_BYTES || offset > bytes || chunk.len > bytes - offset)
		fail(job, EBADMSG, "the chunk is outside the pack");
	job->order.info.bytes = bytes;
	job->offset = offset;
	if (!has_failed(job) && chunk.len > 0) {
		job->chunk = memcpy(xmalloc(chunk.len), chunk.at, chunk.len);
		job->chunk_len = chunk.len;
	}
	submit(job, LANE_FILES, begin_receive);
}

/* --- Packing and unpacking ------------------------------------------------------------------- */

/* Nodes on shared storage must not choose the same name. */
static void prepare_draft(struct job *job)
{
	uint64_t number = 0;
	char name[32];

	if (!check(job, getrandom(&number, sizeof number, 0) >= 0 ? 0 : errno, "name a draft"))
		return;
	(void)snprintf(name, sizeof name, "%016" PRIx64, number);
	(void)check(job, pack_draft_prepare(job->store->homes, name, job->order.draft),
	            "create upstream_home_dir/" PACK_DIRECTORY);
}

static void delete_draft(struct job *job)
{
	pack_draft_delete(job->order.draft);
}

static void on_packer_stderr(void *arg, const char *line, size_t len)
{
	struct job *job = arg;

	(void)len;
	if (job->remark[0] == '\0' && !text_starts_with(line, SANDBOX_NOTICE))
		(void)snprintf(job->remark, sizeof job->remark, " (%.300s)", line);
}

static void on_packer_exit(void *arg, const struct subprocess_result *result)
{
	struct packer_report report = {.error = EIO, .reason = "the launcher has failed"};
	struct job *job = arg;
	char reason[sizeof job->message];

	job->packer = NULL;
	if (result->len == sizeof report)
		memcpy(&report, result->output, sizeof report);
	else if (result->reason == SUBPROCESS_TIMED_OUT)
		fail(job, EFBIG, "tar has taken more than 15 minutes");
	if (report.error != 0) {
		(void)snprintf(reason, sizeof reason, "%s%s", report.reason,
		               report.error == EIO ? job->remark : "");
		fail(job, report.error, reason);
		take_step(job, delete_draft, forget_missing_pack);
		return;
	}
	report_latest(job, &report.info);
	if (job->order.unpacks)
		finish(job);
	else
		finish_with_new_pack(job, BY_TIME);
}

static void start_packer(struct job *job)
{
	const struct subprocess_config config = {.timeout_ms = PACKER_TIMEOUT_MS,
	                                         .output_max = sizeof(struct packer_report),
	                                         .lossy_stderr = true};
	const struct subprocess_ops ops = {
	    .arg = job, .on_stderr = on_packer_stderr, .on_exit = on_packer_exit};
	const struct bytes_view input = {(const uint8_t *)&job->order, sizeof job->order};
	char errmsg[SUBPROCESS_ERRMSG_MAX];

	if (!has_failed(job) && confinement_spawn_packer(job->store->set, &config, &ops, input,
	                                                 &job->packer, errmsg) != ST_OK) {
		job->packer = NULL;
		fail(job, EIO, errmsg);
	}
	if (has_failed(job))
		finish(job);
}

static void begin_packer(struct job *job)
{
	take_step(job, prepare_draft, start_packer);
}

void pack_store_unpack(struct pack_store *store, const char *name, const char *entry,
                       pack_done_fn *done, void *arg)
{
	struct job *job = job_new(store, done, arg);

	job->order.unpacks = true;
	set_name(job, name);
	set_entry(job, entry);
	submit(job, LANE_UNPACK, begin_packer);
}

static void examine_home(struct job *job)
{
	struct pack_info *info = &job->order.info;
	char entry[PATH_MAX];
	int error;

	if (!check(job, pack_scan_facts(entry_path(job->store, info->entry, entry), info),
	           "read the home's facts"))
		return;
	pack_info_set_source(info);
	error = pack_scan_home(entry, &job->scan);
	if (error != 0) {
		fail(job, error, job->scan.reason);
		return;
	}
	info->is_stopped = !pack_scan_is_in_use(entry);
	job->was_unpacked = pack_scan_was_unpacked(entry, &job->scan, &job->result.is_as_unpacked);
}

/* Writes to a mapped file need not change its times, so a stop calls for a new pack. */
static bool is_current(const struct pack_info *pack, const struct job *job)
{
	const struct pack_info *home = &job->order.info;

	if (pack->fingerprint != job->scan.fingerprint || (home->is_stopped && !pack->is_stopped))
		return false;
	if (pack->kind != home->kind || pack->generation != home->generation ||
	    pack->rank != home->rank)
		return false;
	return pack->has_removal == home->has_removal && strcmp(pack->server, home->server) == 0;
}

/* An emptied home needs a pack, or else an earlier one would bring its deleted files back. */
static void decide_on_packing(struct job *job)
{
	const struct pack_info *latest =
	    find_latest(job->store, job->order.info.source, false, BY_TIME);

	if (!has_failed(job) && latest != NULL && is_current(latest, job)) {
		job->result.outcome = PACK_UNCHANGED;
		report_latest(job, latest);
	} else if (!has_failed(job) && latest == NULL && job->scan.n_files == 0 &&
	           !job->was_unpacked && job->order.info.rank == 0) {
		job->result.outcome = PACK_NO_FILES;
	}
	if (job->result.outcome != PACK_DONE || job->only_checks) {
		finish(job);
		return;
	}
	job->order.info.time_ms = latest == NULL ? 0 : latest->time_ms + 1;
	begin_packer(job);
}

static void begin_examination(struct job *job)
{
	take_step(job, examine_home, decide_on_packing);
}

static void submit_request(struct job *job, const struct pack_request *request)
{
	const char *node = job->store->set->options.sandbox.node;
	struct pack_info *info = &job->order.info;

	set_entry(job, request->entry);
	memcpy(info->entry, job->order.entry, sizeof info->entry);
	pack_copy_text(node == NULL ? "" : node, info->node, sizeof info->node);
	pack_copy_text(request->disk, info->disk, sizeof info->disk);
	info->kind = request->kind;
	info->generation = request->generation;
	submit(job, LANE_PACK, begin_examination);
}

void pack_store_pack(struct pack_store *store, const struct pack_request *request,
                     pack_done_fn *done, void *arg)
{
	submit_request(job_new(store, done, arg), request);
}

void pack_store_check(struct pack_store *store, const struct pack_request *request,
                      pack_done_fn *done, void *arg)
{
	struct job *job = job_new(store, done, arg);

	job->only_checks = true;
	submit_request(job, request);
}

/* --- The store ------------------------------------------------------------------------------- */

struct pack_store *upstream_set_packs(struct upstream_set *set)
{
	struct pack_store *store = set->packs;

	if (store != NULL)
		return store;
	store = xcalloc(1, sizeof *store);
	store->set = set;
	store->homes = set->options.sandbox.homes == NULL ? "" : set->options.sandbox.homes;
	worker_pool_init(&store->workers, set->loop);
	store->retries = timer_queue_open(set->loop, THREAD_RETRY_MS);
	queue_init(&store->packs);
	for (int i = 0; i < LANES; i++)
		queue_init(&store->lanes[i]);
	for (int i = 0; i < BUCKETS; i++) {
		queue_init(&store->by_owner[i]);
		queue_init(&store->by_source[i]);
	}
	set->packs = store;
	return store;
}

/* The jobs stay, because a worker may still be using one. */
void pack_store_close(struct pack_store *store)
{
	if (store == NULL || store->is_closed)
		return;
	store->is_closed = true;
	for (int i = 0; i < LANES; i++) {
		const struct job *job = QUEUE_FIRST(struct job, &store->lanes[i], link);

		if (job != NULL && job->packer != NULL)
			subprocess_kill(job->packer);
	}
	worker_pool_close(&store->workers);
	timer_queue_close(store->retries);
}

void pack_store_free(struct pack_store *store)
{
	if (store == NULL)
		return;
	for (int i = 0; i < LANES; i++) {
		QUEUE_EACH (struct job, job, &store->lanes[i], link)
			job_free(job);
	}
	free_packs(&store->packs);
	free(store);
}
