/* A run lets the nodes pack their changed homes, asks for their packs, copies and verifies those
 * that the directory lacks, writes a list for each node, and deletes what no list names.
 *
 * A failure never costs an earlier copy: if a pack cannot be saved or a node cannot be asked, the
 * new list repeats what the node's previous list has for those homes.
 *
 * The disk may also hold the Raft log and the homes, so packs take at most half of the room on it.
 * Those that only earlier backups need give way first. */
#include "cmd/admin/pack_backup.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cmd/admin/backup.h"
#include "cmd/admin/offline.h"
#include "cmd/admin/pack_lists.h"
#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "lib/os/atomic_file.h"
#include "lib/os/clock.h"
#include "node/api/backup_packs.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"
#include "node/cli/survey.h"
#include "node/feature/homes/listing.h"
#include "node/feature/homes/requests.h"
#include "replication/store/archive.h"
#include "replication/store/store.h"
#include "upstream/sandbox/pack_file.h"

enum {
	REQUEST_TIMEOUT_MS = 60000,
	ATTEMPTS = 3, /* a node deletes a pack as soon as it has a successor */
	PACKING_WAIT_MS = 60000,
	PACKING_POLL_MS = 250,
	PROBLEMS_SHOWN_MAX = 10,
	VERIFY_PERIOD_S = 86400,
};

#define DRAFT ".draft"

/* A node whose packs are saved. */
struct origin {
	char *node;
	char *homes;         /* its upstream_home_dir, or NULL if it is on another host */
	const char *failure; /* why it cannot be asked, or NULL; static */
	bool is_old;         /* its release has no packs */
	bool is_listed;      /* packs is complete */
	json_t *packs;       /* the size of each, by name */
};

/* A pack in the directory. */
struct stored_pack {
	char name[PACK_NAME_SIZE];
	uint64_t bytes;
	int64_t listed_ms; /* the time of the latest backup that needs it, or 0 */
};

/* One run. It owns all that it points to, except cli. */
struct saver {
	struct cli *cli;
	struct archive_header header;
	char *backups; /* the directory of the backup */
	char *backup;  /* its name */
	char *directory;
	int directory_fd;
	int lock_fd;
	struct dist_client *client; /* NULL for the local node */
	struct origin *origins;
	size_t n_origins;
	json_t *lists;
	json_t *saved;    /* a set of the nodes' packs that the directory has */
	json_t *problems; /* messages */
	/* The packs that may be deleted to make room, in that order. The first n_evicted are gone.
	 */
	struct stored_pack *spare;
	size_t n_spare;
	size_t n_evicted;
	uint64_t bytes; /* of all packs in the directory */
	size_t n_copied;
	size_t n_sacrificed; /* packs that a kept backup needed */
};

PRINTF(2, 3)
static void add_problem(struct saver *saver, const char *format, ...)
{
	char message[2 * PATH_MAX];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(message, sizeof message, format, args);
	va_end(args);
	(void)json_array_append_new(saver->problems, json_text(message));
}

/* --- The nodes ------------------------------------------------------------------------------- */

static bool is_same_cluster(const struct saver *saver, const json_t *status)
{
	return strtoull(json_get_str(status, "cluster_id"), NULL, 16) == saver->header.cluster_id;
}

/* status is NULL if the node did not respond. */
static struct origin *add_origin(struct saver *saver, const char *node, const json_t *status)
{
	struct origin *origin;

	saver->origins = xreallocarray(saver->origins, saver->n_origins + 1, sizeof *origin);
	origin = &saver->origins[saver->n_origins++];
	*origin = (struct origin){.node = xstrdup(node), .packs = json_object()};
	origin->is_old = text_starts_with(json_get_str(status, "software"), "0.11.");
	if (status == NULL)
		origin->failure = "it does not respond";
	else if (!is_same_cluster(saver, status))
		origin->failure = "it is not in the backup's cluster";
	return origin;
}

/* The service's settings may differ from those that this process sees. */
static bool add_local_node(struct saver *saver)
{
	const struct control_request request = {saver->cli->config.values.data_dir,
	                                        HOMES_DIRECTORY_REQUEST, NULL, 0,
	                                        REQUEST_TIMEOUT_MS};
	json_auto_t *status = remote_local_status(saver->cli);
	AUTO_CONTROL_RESULT response = {0};

	if (status == NULL || cli_request(saver->cli, &request, &response) != CLI_OK)
		return false;
	if (response.exit_code != CLI_OK || response.out.len == 0) {
		(void)offline_fail(saver->cli, "the node did not name its upstream_home_dir");
		return false;
	}
	add_origin(saver, json_get_str(status, "node"), status)->homes =
	    xstrdup(buf_text(&response.out));
	return true;
}

static void ask_for_status(struct survey *survey)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *part = term_atom(&arena, "status");

	(void)survey_ask(survey, &(struct remote_call){NULL, "erlmcp_diagnostics", "read", &part, 1,
	                                               REQUEST_TIMEOUT_MS});
}

/* The seeds name the members, which may be more. */
static bool add_members(struct saver *saver)
{
	const struct node_config *values = &saver->cli->config.values;
	AUTO_SURVEY seeds = {.cli = saver->cli};
	AUTO_SURVEY members = {.cli = saver->cli};

	for (size_t i = 0; i < values->n_expected; i++)
		(void)survey_add(&seeds, values->expected[i]);
	ask_for_status(&seeds);
	SURVEY_EACH (seed, &seeds) {
		json_auto_t *status = json_parse(buf_view(&seed->reply));
		const json_t *listed;
		size_t i;

		json_array_foreach (json_object_get(status, "members"), i, listed) {
			if (is_same_cluster(saver, status) && json_get_bool(listed, "member"))
				(void)survey_add(&members, json_get_str(listed, "name"));
		}
	}
	if (members.n == 0) {
		(void)offline_fail(saver->cli, "no packs were saved: no seed node responds as a "
		                               "member of the backup's cluster");
		return false;
	}
	ask_for_status(&members);
	SURVEY_EACH (member, &members) {
		json_auto_t *status = json_parse(buf_view(&member->reply));

		(void)add_origin(saver, member->name, status);
	}
	saver->client = remote_open(saver->cli);
	return saver->client != NULL;
}

/* Add a node's reply to HOMES_PREPARE_BACKUP, if it has sent one, to *homes. Returns whether to ask
 * again. */
static bool add_backlog(const json_t *reply, int64_t *homes)
{
	*homes += json_get_int(reply, "homes");
	return json_get_bool(reply, "is_shrinking");
}

/* Returns as add_backlog(), for all nodes. */
static bool poll_packing(const struct saver *saver, int64_t age_ms, int64_t *ret_homes)
{
	json_auto_t *query = json_pack("{s:I}", "age_ms", (json_int_t)age_ms);
	AUTO_SURVEY members = {.cli = saver->cli};
	bool is_shrinking = false;

	*ret_homes = 0;
	if (saver->client == NULL) {
		json_auto_t *reply =
		    homes_ask_local(saver->cli, HOMES_PREPARE_BACKUP, query, REQUEST_TIMEOUT_MS);

		return add_backlog(reply, ret_homes);
	}
	for (size_t i = 0; i < saver->n_origins; i++) {
		if (saver->origins[i].failure == NULL && !saver->origins[i].is_old)
			(void)survey_add(&members, saver->origins[i].node);
	}
	homes_ask_members(&members, HOMES_PREPARE_BACKUP, query, REQUEST_TIMEOUT_MS);
	SURVEY_EACH (member, &members) {
		json_auto_t *reply = json_parse(buf_view(&member->reply));

		is_shrinking |= add_backlog(reply, ret_homes);
	}
	return is_shrinking;
}

/* A home that is busy or too large is no reason to fail, or every backup might. */
static void await_packing(const struct saver *saver)
{
	const int64_t began_ms = clock_ms(CLOCK_MONOTONIC);
	int64_t age_ms = 0;
	int64_t homes;

	while (poll_packing(saver, age_ms, &homes) && age_ms < PACKING_WAIT_MS) {
		sleep_ms(PACKING_POLL_MS);
		age_ms = clock_ms(CLOCK_MONOTONIC) - began_ms;
	}
	if (homes > 0)
		(void)fprintf(stderr,
		              "%s: warning: the backup lacks the latest changes of %" PRId64
		              " homes, which are busy or cannot be packed\n",
		              saver->cli->program, homes);
}

/* Call list_packs(name), or read_pack(name, offset) unless offset is negative. */
static enum status call_origin(const struct saver *saver, struct origin *origin, const char *name,
                               int64_t offset, struct buf *ret)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *args[] = {term_binary(&arena, name, strlen(name)),
	                             term_int(&arena, offset)};
	const struct remote_call call = {
	    origin->node, "erlmcp_backup",    offset < 0 ? "list_packs" : "read_pack",
	    args,         offset < 0 ? 1 : 2, REQUEST_TIMEOUT_MS};
	const enum status st = remote_call_text(saver->client, &call, ret);

	if (st == ST_CLOSED || st == ST_TIMEOUT)
		origin->failure = "it does not respond";
	return st;
}

/* Add the packs that follow after, and advance that. Returns false at the end, and on failure. */
static bool list_next_packs(struct saver *saver, struct origin *origin, char after[PACK_NAME_SIZE])
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const size_t n_before = json_object_size(origin->packs);
	json_auto_t *reply = NULL;
	const char *cause = "it refuses the request";
	const char *name;
	json_t *bytes;

	if (origin->failure == NULL && origin->homes != NULL)
		backup_packs_list(origin->homes, after, &text);
	else if (origin->failure == NULL &&
	         call_origin(saver, origin, after, -1, &text) == ST_UNSUPPORTED && origin->is_old)
		buf_printf(&text, "{\"packs\": {}}");
	reply = json_parse(buf_view(&text));
	json_object_foreach (json_object_get(reply, "packs"), name, bytes) {
		if (pack_name_is_valid(name)) {
			(void)json_object_set(origin->packs, name, bytes);
			(void)snprintf(after, PACK_NAME_SIZE, "%s", name);
		}
	}
	origin->is_listed = json_object_get(reply, "packs") != NULL;
	if (origin->is_listed)
		return json_object_size(origin->packs) > n_before;
	if (origin->failure != NULL)
		cause = origin->failure;
	else if (reply != NULL)
		cause = json_get_str(reply, "error");
	add_problem(saver, "cannot list the packs of %s: %s", origin->node, cause);
	return false;
}

/* Returns whether any node has a pack. */
static bool list_origins(struct saver *saver)
{
	bool has_packs = false;

	(void)json_array_clear(saver->problems);
	for (size_t i = 0; i < saver->n_origins; i++) {
		struct origin *origin = &saver->origins[i];
		char after[PACK_NAME_SIZE] = "";

		(void)json_object_clear(origin->packs);
		while (list_next_packs(saver, origin, after))
			continue;
		has_packs |= json_object_size(origin->packs) > 0;
	}
	return has_packs;
}

/* --- Room ------------------------------------------------------------------------------------ */

static int compare_listed(const void *a, const void *b)
{
	const int64_t a_ms = ((const struct stored_pack *)a)->listed_ms;
	const int64_t b_ms = ((const struct stored_pack *)b)->listed_ms;

	return (a_ms > b_ms) - (a_ms < b_ms);
}

static int is_pack(const struct dirent *item)
{
	return pack_name_is_valid(item->d_name);
}

/* Fill in saver->spare and saver->bytes. Returns 0 or an errno value. */
static int find_spare(struct saver *saver, const json_t *needed, const json_t *listed)
{
	struct dirent **items = NULL;
	const int n = scandir(saver->directory, &items, is_pack, NULL);

	if (n < 0)
		return errno;
	saver->spare = xreallocarray(saver->spare, (size_t)n + 1, sizeof *saver->spare);
	for (int i = 0; i < n; i++) {
		struct stored_pack *pack = &saver->spare[saver->n_spare];
		struct stat info = {0};

		(void)snprintf(pack->name, sizeof pack->name, "%.*s", PACK_NAME_SIZE - 1,
		               items[i]->d_name);
		(void)fstatat(saver->directory_fd, pack->name, &info, AT_SYMLINK_NOFOLLOW);
		pack->bytes = (uint64_t)info.st_size;
		pack->listed_ms = json_get_int(listed, pack->name);
		saver->bytes += pack->bytes;
		saver->n_spare += json_object_get(needed, pack->name) == NULL;
		free(items[i]);
	}
	free((void *)items);
	qsort(saver->spare, saver->n_spare, sizeof *saver->spare, compare_listed);
	return 0;
}

/* Read the lists, and find the packs that neither a node nor its list for about this time has.
 * Returns false after adding a problem; nothing may then be deleted. */
static bool survey_directory(struct saver *saver)
{
	json_auto_t *needed = json_object();
	json_auto_t *listed = json_object();
	json_auto_t *nearest = NULL;
	const json_t *list;
	const char *node;
	int error;
	size_t i;

	saver->bytes = saver->n_spare = saver->n_evicted = 0;
	(void)json_array_clear(saver->lists);
	error = pack_lists_find(saver->directory, saver->lists);
	nearest = pack_lists_nearest(saver->lists, saver->header.created_ms);
	json_array_foreach (saver->lists, i, list)
		error = error == 0 ? pack_list_read(list, listed) : error;
	json_object_foreach (nearest, node, list)
		error = error == 0 ? pack_list_read(list, needed) : error;
	for (i = 0; i < saver->n_origins; i++)
		(void)json_object_update(needed, saver->origins[i].packs);
	if (error == 0)
		error = find_spare(saver, needed, listed);
	if (error != 0)
		add_problem(saver, "cannot read %s: %s", saver->directory, strerror(error));
	return error == 0;
}

static void evict_next(struct saver *saver)
{
	const struct stored_pack *pack = &saver->spare[saver->n_evicted++];

	if (unlinkat(saver->directory_fd, pack->name, 0) != 0) {
		add_problem(saver, "cannot delete %s/%s: %s", saver->directory, pack->name,
		            strerror(errno));
		return;
	}
	saver->bytes -= pack->bytes;
	saver->n_sacrificed += pack->listed_ms != 0;
}

/* Make the packs, with this many more bytes, take no more room than they leave. Returns false,
 * without deleting any, if that is impossible. */
static bool make_room(struct saver *saver, uint64_t bytes)
{
	uint64_t room = pack_find_room(saver->directory);
	uint64_t spare = 0;

	if (saver->bytes + 2 * bytes <= room)
		return true;
	for (size_t i = saver->n_evicted; i < saver->n_spare; i++)
		spare += saver->spare[i].bytes;
	if (bytes > 0 && saver->bytes + 2 * bytes > room + 2 * spare)
		return false;
	while (saver->bytes + 2 * bytes > room && saver->n_evicted < saver->n_spare) {
		evict_next(saver);
		room = pack_find_room(saver->directory);
	}
	return saver->bytes + 2 * bytes <= room;
}

/* --- Copying --------------------------------------------------------------------------------- */

static bool has_digest(int fd, const char *name)
{
	struct pack_info info;

	return pack_file_verify(fd, &info) == 0 && strcmp(info.name, name) == 0;
}

/* All backups share one copy, so damage to it must not last. Its ctime is when it was verified. */
static bool is_stored(const struct saver *saver, const char *name, int64_t bytes)
{
	const int fd = openat(saver->directory_fd, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
	struct stat info;
	bool is_intact;

	if (fd < 0)
		return false;
	is_intact = fstat(fd, &info) == 0 && info.st_size == bytes;
	if (is_intact && llabs(time(NULL) - info.st_ctime) > VERIFY_PERIOD_S) {
		is_intact = has_digest(fd, name);
		if (is_intact)
			(void)fchmod(fd, info.st_mode & ALLPERMS);
	}
	(void)close(fd);
	return is_intact;
}

/* Returns NULL, or the cause of a failure. */
static const char *read_part(const struct saver *saver, struct origin *origin, const char *name,
                             int64_t offset, struct buf *ret)
{
	if (origin->homes != NULL) {
		const int error = backup_packs_read(origin->homes, name, offset, ret);

		return error == 0 ? NULL : strerror(error);
	}
	if (origin->failure == NULL && call_origin(saver, origin, name, offset, ret) == ST_OK)
		return NULL;
	return origin->failure != NULL ? origin->failure : "the node cannot read it";
}

static const char *write_draft(const struct saver *saver, struct origin *origin, const char *name,
                               int fd)
{
	const int64_t bytes = json_get_int(origin->packs, name);
	AUTO_BUF part = buf_with_limit(SIZE_MAX);
	int64_t offset = 0;

	do {
		const char *cause;

		buf_reset(&part);
		cause = read_part(saver, origin, name, offset, &part);
		if (cause != NULL)
			return cause;
		if (file_write_all(fd, part.base, part.len) != ST_OK)
			return strerror(errno);
		/* Flushing a large pack all at once would stall a Raft log on this disk. */
		(void)sync_file_range(fd, 0, 0,
		                      SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE);
		offset += (int64_t)part.len;
	} while (part.len > 0 && offset < bytes);
	if (!has_digest(fd, name))
		return "it is damaged";
	return fsync(fd) == 0 ? NULL : strerror(errno);
}

/* Returns NULL, or the cause of a failure. */
static const char *copy_pack(struct saver *saver, struct origin *origin, const char *name)
{
	const uint64_t bytes = (uint64_t)json_get_int(origin->packs, name);
	const char *cause;
	int fd;

	if (bytes > PACK_HEADER_BYTES + PACK_BYTES_MAX)
		return "it is damaged";
	if (!make_room(saver, bytes))
		return "packs may take only half of the room on this disk; free some, or move the "
		       "backups";
	fd = openat(saver->directory_fd, DRAFT, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return strerror(errno);
	cause = write_draft(saver, origin, name, fd);
	(void)close(fd);
	if (cause == NULL && renameat(saver->directory_fd, DRAFT, saver->directory_fd, name) != 0)
		cause = strerror(errno);
	if (cause != NULL) {
		(void)unlinkat(saver->directory_fd, DRAFT, 0);
		return cause;
	}
	saver->bytes += bytes;
	saver->n_copied++;
	return NULL;
}

static void copy_packs(struct saver *saver, struct origin *origin)
{
	const json_t *bytes;
	const char *name;

	json_object_foreach (origin->packs, name, bytes) {
		const char *cause = NULL;

		if (json_object_get(saver->saved, name) == NULL &&
		    !is_stored(saver, name, json_integer_value(bytes)))
			cause = copy_pack(saver, origin, name);
		if (cause == NULL)
			(void)json_object_set_new(saver->saved, name, json_true());
		else
			add_problem(saver, "cannot save the pack %s of %s: %s", name, origin->node,
			            cause);
	}
}

/* --- Lists ----------------------------------------------------------------------------------- */

/* Add to names those of the previous list's packs that have no successor in the directory. */
static void carry_over(const struct saver *saver, const struct origin *origin, json_t *previous,
                       json_t *names)
{
	json_auto_t *unsaved = json_object(); /* a set of sources */
	const char *name;
	json_t *value;

	json_object_foreach (origin->packs, name, value) {
		if (json_object_get(saver->saved, name) == NULL)
			(void)json_object_setn_new(unsaved, name, PACK_SOURCE_SIZE - 1,
			                           json_true());
	}
	json_object_foreach (previous, name, value) {
		if (origin->is_listed &&
		    json_object_getn(unsaved, name, PACK_SOURCE_SIZE - 1) == NULL)
			continue;
		if (faccessat(saver->directory_fd, name, F_OK, 0) == 0)
			(void)json_object_set(names, name, value);
	}
}

static bool write_list(struct saver *saver, const struct origin *origin, const json_t *nearest)
{
	const json_t *previous_list = json_object_get(nearest, origin->node);
	json_auto_t *names = json_copy(origin->packs);
	json_auto_t *previous = json_object();
	json_auto_t *list =
	    json_pack("{s:I, s:s, s:o}", "time_ms", (json_int_t)saver->header.created_ms, "node",
	              origin->node, "backup", json_string_nocheck(saver->backup));
	int error = previous_list == NULL ? 0 : pack_list_read(previous_list, previous);

	carry_over(saver, origin, previous, names);
	if (error == 0)
		error = pack_list_write(saver->directory, list, names);
	if (error != 0)
		add_problem(saver, "cannot write a list in %s: %s", saver->directory,
		            strerror(error));
	return error == 0;
}

static bool write_lists(struct saver *saver)
{
	json_auto_t *nearest = pack_lists_nearest(saver->lists, saver->header.created_ms);
	bool is_written = true;

	for (size_t i = 0; i < saver->n_origins; i++)
		is_written &= write_list(saver, &saver->origins[i], nearest);
	return is_written;
}

static void delete_unneeded(struct saver *saver)
{
	const json_t *list;
	size_t i;

	json_array_foreach (saver->lists, i, list) {
		const char *backup = json_opt_str(list, "backup");
		char *path = xasprintf("%s/%s", saver->backups, json_get_str(list, "backup"));

		if (backup == NULL || (access(path, F_OK) != 0 && errno == ENOENT))
			(void)unlink(json_get_str(list, "path"));
		free(path);
	}
	if (!survey_directory(saver))
		return;
	while (saver->n_evicted < saver->n_spare && saver->spare[saver->n_evicted].listed_ms == 0)
		evict_next(saver);
	(void)make_room(saver, 0);
}

/* --- The run --------------------------------------------------------------------------------- */

/* Several hosts may share the directory. On NFS, only a file that is open for writing can be
 * locked. */
static bool lock_directory(struct saver *saver)
{
	const bool exists = mkdir(saver->directory, S_IRWXU) == 0 || errno == EEXIST;

	if (exists && fsync_directory(saver->backups) == ST_OK)
		saver->directory_fd = open(saver->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (saver->directory_fd >= 0)
		saver->lock_fd =
		    openat(saver->directory_fd, ".lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (saver->directory_fd < 0 || saver->lock_fd < 0 || flock(saver->lock_fd, LOCK_EX) != 0) {
		add_problem(saver, "cannot write to %s: %s", saver->directory, strerror(errno));
		return false;
	}
	(void)unlinkat(saver->directory_fd, DRAFT, 0);
	return true;
}

static void save_packs(struct saver *saver)
{
	for (int attempt = 1;; attempt++) {
		if (!survey_directory(saver))
			return;
		for (size_t i = 0; i < saver->n_origins; i++)
			copy_packs(saver, &saver->origins[i]);
		if (json_array_size(saver->problems) == 0 || attempt == ATTEMPTS)
			break;
		(void)list_origins(saver);
	}
	if (write_lists(saver))
		delete_unneeded(saver);
}

static int report(const struct saver *saver)
{
	const size_t n_problems = json_array_size(saver->problems);
	char size[32];

	(void)printf("%s has %zu current packs, %zu of them new, and takes %s\n", saver->directory,
	             json_object_size(saver->saved), saver->n_copied,
	             format_disk_size((double)saver->bytes, size, sizeof size));
	if (saver->n_sacrificed > 0)
		(void)printf("deleted %zu packs of earlier backups to make room\n",
		             saver->n_sacrificed);
	for (size_t i = 0; i < n_problems && i < PROBLEMS_SHOWN_MAX; i++) {
		AUTO_BUF line = buf_with_limit(SIZE_MAX);

		printable_text(&line, json_string_value(json_array_get(saver->problems, i)));
		(void)offline_fail(saver->cli, buf_text(&line));
	}
	if (n_problems == 0)
		return CLI_OK;
	(void)fprintf(stderr, "%s: %s is intact, but lacks some users' latest files (%zu errors)\n",
	              saver->cli->program, saver->backup, n_problems);
	return CLI_FAILED;
}

static int run(struct saver *saver)
{
	const bool is_remote = cli_flag_is_set(saver->cli, "--all-members");

	if (is_remote && !add_members(saver))
		return CLI_FAILED;
	if (!is_remote && (!offline_become_owner(saver->cli) || !add_local_node(saver)))
		return CLI_FAILED;
	await_packing(saver);
	/* Where nobody has files, a member that is down is no reason to fail. */
	if (!list_origins(saver) && access(saver->directory, F_OK) != 0 &&
	    (is_remote || saver->origins[0].is_listed)) {
		(void)printf("there are no packs to save\n");
		return CLI_OK;
	}
	if (lock_directory(saver))
		save_packs(saver);
	return report(saver);
}

static void close_saver(struct saver *saver)
{
	for (size_t i = 0; i < saver->n_origins; i++) {
		free(saver->origins[i].node);
		free(saver->origins[i].homes);
		json_decref(saver->origins[i].packs);
	}
	if (saver->lock_fd >= 0)
		(void)close(saver->lock_fd);
	if (saver->directory_fd >= 0)
		(void)close(saver->directory_fd);
	dist_client_close(saver->client);
	json_decref(saver->lists);
	json_decref(saver->saved);
	json_decref(saver->problems);
	free(saver->origins);
	free(saver->spare);
	free(saver->directory);
	free(saver->backups);
	free(saver->backup);
}

int pack_backup_save(struct cli *c, const char *path)
{
	struct saver saver = {.cli = c, .directory_fd = -1, .lock_fd = -1};
	const char *slash = strrchr(path, '/');
	struct store *s;
	bool is_loaded;
	int code;

	if (strcmp(path, "-") == 0 || strchr(path, '\n') != NULL)
		return offline_fail(c, "packs are saved beside a backup, so name its file");
	if (store_new(&s) != ST_OK)
		return offline_fail(c, "out of memory");
	is_loaded = backup_load(c, path, s, &saver.header);
	store_free(s);
	if (!is_loaded)
		return CLI_FAILED;
	saver.backups = backup_directory(path);
	saver.backup = xstrdup(slash == NULL ? path : slash + 1);
	saver.directory = pack_lists_directory(saver.backups, saver.header.cluster_id);
	saver.lists = json_array();
	saver.saved = json_object();
	saver.problems = json_array();
	code = run(&saver);
	close_saver(&saver);
	return code;
}
