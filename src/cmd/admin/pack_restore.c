#include "cmd/admin/pack_restore.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pwd.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/admin/backup.h"
#include "cmd/admin/offline.h"
#include "cmd/admin/pack_choice.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "lib/os/atomic_file.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"
#include "node/cli/service.h"
#include "upstream/process/homes.h"
#include "upstream/sandbox/packer.h"

enum { COPY_BYTES = 65536, WARNINGS_SHOWN_MAX = 10, LABEL_COLUMNS = 10 };

#define HOMES_VARIABLE "ERLMCP_UPSTREAM_HOME_DIR="
/* The unit's CacheDirectory, which systemd creates only when the node first starts. */
#define SERVICE_CACHE "/var/cache/erlmcp"

struct pack_restore {
	const struct cli *cli;
	char homes[PATH_MAX];
	struct pack_choice choice;
	size_t n_chosen;
	uint64_t bytes; /* of those */
	/* A process that keeps the caller's privileges, and writes the chosen packs to a pipe. */
	pid_t reader;
	int reader_fd;
};

/* --- The node's directory -------------------------------------------------------------------- */

/* Append the variables that the unit and its drop-ins set. Returns false on failure. */
static bool read_service_environment(struct buf *ret)
{
	static char words[][32] = {"systemctl", "show", "--property=Environment", "erlmcp.service"};
	char *argv[] = {words[0], words[1], words[2], words[3], NULL};
	posix_spawn_file_actions_t actions;
	char part[COPY_BYTES];
	int status = -1;
	int output[2];
	pid_t child;
	ssize_t n;
	int error;

	if (pipe2(output, O_CLOEXEC) != 0)
		return false;
	(void)posix_spawn_file_actions_init(&actions);
	(void)posix_spawn_file_actions_adddup2(&actions, output[1], STDOUT_FILENO);
	error = posix_spawnp(&child, argv[0], &actions, NULL, argv, environ);
	(void)posix_spawn_file_actions_destroy(&actions);
	(void)close(output[1]);
	while ((n = read(output[0], part, sizeof part)) > 0)
		buf_bytes(ret, part, (size_t)n);
	(void)close(output[0]);
	return error == 0 && waitpid(child, &status, 0) == child && status == 0;
}

/* erlmcp.env overrides the unit, which overrides sys.config. */
static bool unit_may_set_homes(const struct cli *c)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		if (strcmp(config_keys[i].name, "upstream_home_dir") == 0)
			return c->config.origins[i].source < SOURCE_ENVIRONMENT &&
			       service_is_addressed(c);
	}
	return false;
}

/* The service's drop-in names the directory, and commands do not otherwise see that. Returns false
 * if systemd cannot be asked. */
static bool find_homes(const struct cli *c, char ret[PATH_MAX])
{
	AUTO_BUF environment = buf_with_limit(SIZE_MAX);
	const char *variable;
	const char *value;

	(void)snprintf(ret, PATH_MAX, "%s", c->config.values.upstream_home_dir);
	if (!unit_may_set_homes(c))
		return true;
	buf_u8(&environment, ' ');
	if (!read_service_environment(&environment) || buf_text(&environment) == NULL)
		return false;
	variable = strstr(buf_text(&environment), HOMES_VARIABLE);
	if (variable == NULL)
		return true;
	value = variable + strlen(HOMES_VARIABLE);
	(void)snprintf(ret, PATH_MAX, "%.*s",
	               (int)strcspn(value, variable[-1] == '"' ? "\"" : " \n"), value);
	return true;
}

/* If this fails, storing the packs does too, and says so. */
static void create_service_cache(const struct pack_restore *restore)
{
	const struct passwd *user = getpwnam(SERVICE_USER);

	if (user == NULL || !service_is_addressed(restore->cli) ||
	    !text_starts_with(restore->homes, SERVICE_CACHE "/"))
		return;
	if (mkdir(SERVICE_CACHE, 0750) == 0 &&
	    chown(SERVICE_CACHE, user->pw_uid, user->pw_gid) != 0)
		(void)rmdir(SERVICE_CACHE);
}

/* --- Copying --------------------------------------------------------------------------------- */

/* Returns 0 or an errno value. */
static int copy_bytes(int from, int to, uint64_t bytes)
{
	char part[COPY_BYTES];

	while (bytes > 0) {
		const ssize_t n = read(from, part, bytes < sizeof part ? bytes : sizeof part);

		if (n <= 0)
			return n < 0 ? errno : EIO;
		if (file_write_all(to, part, (size_t)n) != ST_OK)
			return errno;
		bytes -= (uint64_t)n;
	}
	return 0;
}

[[noreturn]] static void run_reader(const struct pack_choice *choice, int output)
{
	for (size_t i = 0; i < choice->n_packs; i++) {
		const struct found_pack *pack = &choice->packs[i];
		int fd;

		if (pack->state != FOUND_CHOSEN)
			continue;
		fd = open(pack->path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
		if (fd < 0 || copy_bytes(fd, output, pack->info.bytes) != 0)
			_exit(EXIT_FAILURE);
		(void)close(fd);
	}
	_exit(EXIT_SUCCESS);
}

static bool start_reader(struct pack_restore *restore)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) != 0)
		return false;
	restore->reader = fork();
	if (restore->reader == 0) {
		(void)close(ends[0]);
		run_reader(&restore->choice, ends[1]);
	}
	(void)close(ends[1]);
	restore->reader_fd = ends[0];
	return restore->reader > 0;
}

/* Returns 0 or an errno value. */
static int store_pack(const struct pack_restore *restore, const struct pack_info *info)
{
	struct pack_info stored;
	char draft[PATH_MAX];
	int error = pack_draft_prepare(restore->homes, info->name, draft);
	int fd;

	if (error != 0)
		return error;
	if (info->bytes > pack_find_room(restore->homes))
		return ENOSPC;
	fd = open(draft, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
	if (fd < 0)
		return errno;
	error = copy_bytes(restore->reader_fd, fd, info->bytes);
	(void)close(fd);
	if (error == 0)
		return pack_draft_adopt(restore->homes, draft, &stored);
	(void)unlink(draft);
	return error;
}

/* --- Homes that belong to this node ---------------------------------------------------------- */

/* Return whether a shared server has a later pack, which is from another disk of this node. */
static bool is_superseded(const struct pack_choice *choice, const struct pack_info *info)
{
	for (size_t i = 0; info->kind == PACK_KIND_SHARED && i < choice->n_packs; i++) {
		const struct found_pack *other = &choice->packs[i];

		if (other->state == FOUND_CHOSEN && other->info.kind == PACK_KIND_SHARED &&
		    other->info.time_ms > info->time_ms &&
		    strcmp(other->info.server, info->server) == 0)
			return true;
	}
	return false;
}

/* The name depends on the directory, which may be another than before. Returns 0 or an errno value.
 */
static int name_shared_entry(const char *directory, const char *server, char ret[HOME_ID_SIZE])
{
	struct homes homes = {0};
	int error = homes_load_origin(&homes, directory);

	if (error == 0 && !homes_compute_id(&homes, server, HOME_KIND_SHARED, text_view(""), ret))
		error = ENOMEM;
	if (error == 0)
		error = home_origin_record(directory, homes_origin(&homes));
	homes_close(&homes);
	return error;
}

/* Returns 0 or an errno value, which is EEXIST if the home is there. */
static int unpack_own(const char *homes, const struct pack_info *info,
                      char ret_reason[PACK_REASON_SIZE])
{
	char path[PATH_MAX + PACK_ENTRY_SIZE];
	char entry[PACK_ENTRY_SIZE];
	char discarded[PATH_MAX];
	char rank_text[32];
	int64_t rank = 0;
	int error;

	(void)snprintf(entry, sizeof entry, "%s", info->entry);
	error = info->kind == PACK_KIND_SHARED ? name_shared_entry(homes, info->server, entry) : 0;
	if (error != 0) {
		(void)snprintf(ret_reason, PACK_REASON_SIZE, "%s", strerror(error));
		return error;
	}
	(void)snprintf(path, sizeof path, "%s/%s", homes, entry);
	error = home_entry_rank(path, &rank);
	if (info->kind == PACK_KIND_ASIDE && rank != 0 && rank == info->rank)
		return EEXIST;
	/* No server may start in a home that was set aside. */
	if (info->kind == PACK_KIND_ASIDE && !text_starts_with(entry, HOME_WITHHELD_PREFIX))
		memcpy(entry, HOME_SET_ASIDE_PREFIX, sizeof HOME_SET_ASIDE_PREFIX - 1);
	/* A node that has run without its data has given its shared servers empty homes. */
	if (info->kind == PACK_KIND_SHARED && error == 0 && rank == 0)
		(void)home_entry_discard(path, discarded);
	error = packer_unpack_and_wait(homes, info->name, entry, ret_reason);
	(void)snprintf(path, sizeof path, "%s/%s", homes, entry);
	(void)snprintf(rank_text, sizeof rank_text, "%" PRId64, info->rank);
	if (error == 0 && info->rank != 0) /* a deletion names a home by its rank */
		(void)home_fact_create(path, HOME_FACT_RANK, rank_text);
	return error;
}

/* The cluster unpacks the other homes when they are needed. A failure costs only this one. */
static void restore_own(const struct pack_restore *restore, const struct pack_info *info)
{
	char reason[PACK_REASON_SIZE] = "";
	AUTO_BUF line = buf_with_limit(SIZE_MAX);
	char path[PATH_MAX];
	int error = 0;

	if (!is_superseded(&restore->choice, info))
		error = unpack_own(restore->homes, info, reason);
	(void)unlink(pack_path(restore->homes, info->name, path));
	if (error == 0)
		return;
	buf_printf(&line, "warning: the home %s of the server ", info->entry);
	printable_text(&line, info->server);
	if (error == EEXIST) {
		buf_printf(&line, " has files, so it stays as it is");
	} else {
		buf_printf(&line, " cannot be unpacked: ");
		printable_text(&line, reason);
		buf_printf(&line, ". Correct that, and repeat the command with --packs-only");
	}
	(void)offline_fail(restore->cli, buf_text(&line));
}

bool pack_restore_run(struct pack_restore *restore)
{
	for (size_t i = 0; i < restore->choice.n_packs; i++) {
		const struct found_pack *pack = &restore->choice.packs[i];
		int error;

		if (pack->state != FOUND_CHOSEN)
			continue;
		error = store_pack(restore, &pack->info);
		if (error != 0) {
			(void)fprintf(stderr,
			              "%s: cannot copy %s to %s: %s. Correct that, and repeat the "
			              "command\n",
			              restore->cli->program, pack->path, restore->homes,
			              strerror(error));
			return false;
		}
		if (pack_belongs_to_node(&pack->info))
			restore_own(restore, &pack->info);
	}
	return true;
}

/* --- The choice ------------------------------------------------------------------------------ */

/* Returns a new array that ends with NULL, or NULL if a directory cannot be read. */
static const char **list_directories(const struct cli *c, const char *beside)
{
	const size_t n = cli_flag_count(c, "--packs");
	const char **directories = (const char **)xcalloc(n + 2, sizeof *directories);

	directories[0] = beside;
	for (size_t i = 0; i < n; i++) {
		const char *directory = cli_flag_value_at(c, "--packs", i);
		const int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

		if (fd < 0) {
			(void)fprintf(stderr, "%s: --packs %s: %s\n", c->program, directory,
			              strerror(errno));
			free((void *)directories);
			return NULL;
		}
		(void)close(fd);
		directories[i] = directory;
	}
	return directories;
}

static bool choose(struct pack_restore *restore, const char *path,
                   const struct archive_header *header, const struct store *s)
{
	const struct cli *c = restore->cli;
	char *beside = strcmp(path, "-") == 0 ? NULL : backup_directory(path);
	const char **directories = list_directories(c, beside);
	const bool is_readable = directories != NULL;

	if (is_readable)
		pack_choice_make(
		    &(struct pack_choice_input){.header = header,
		                                .store = s,
		                                .directories = directories,
		                                .homes = restore->homes,
		                                .node = c->config.values.node_name,
		                                .is_own_only = cli_flag_is_set(c, "--packs-only")},
		    &restore->choice);
	for (size_t i = 0; i < restore->choice.n_packs; i++) {
		if (restore->choice.packs[i].state == FOUND_CHOSEN) {
			restore->n_chosen++;
			restore->bytes += restore->choice.packs[i].info.bytes;
		}
	}
	free((void *)directories);
	free(beside);
	return is_readable;
}

static bool prepare(struct pack_restore *restore, const char *path,
                    const struct archive_header *header, const struct store *s)
{
	const struct cli *c = restore->cli;
	const bool knows_homes = find_homes(c, restore->homes);

	if (!choose(restore, path, header, s))
		return false;
	if (restore->n_chosen == 0)
		return true;
	if (!knows_homes) {
		(void)offline_fail(c,
		                   "cannot ask systemd for the service's upstream_home_dir; name "
		                   "it with --upstream-home-dir");
		return false;
	}
	if (cli_flag_is_set(c, "--dry-run"))
		return true;
	create_service_cache(restore);
	if (start_reader(restore))
		return true;
	(void)fprintf(stderr, "%s: cannot start a process: %s\n", c->program, strerror(errno));
	return false;
}

struct pack_restore *pack_restore_open(const struct cli *c, const char *path,
                                       const struct archive_header *header, const struct store *s)
{
	struct pack_restore *restore = xcalloc(1, sizeof *restore);

	restore->cli = c;
	restore->reader_fd = -1;
	if (prepare(restore, path, header, s))
		return restore;
	pack_restore_close(restore);
	return NULL;
}

void pack_restore_close(struct pack_restore *restore)
{
	if (restore == NULL)
		return;
	if (restore->reader_fd >= 0)
		(void)close(restore->reader_fd);
	if (restore->reader > 0)
		(void)waitpid(restore->reader, NULL, 0);
	pack_choice_close(&restore->choice);
	free(restore);
}

/* --- The report ------------------------------------------------------------------------------ */

static int compare_texts(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Print the texts of a set in order, one on each line, unless it is empty. */
static void show_set(const char *label, const char *explanation, json_t *set, size_t shown_max)
{
	const char **texts = (const char **)xcalloc(json_object_size(set) + 1, sizeof *texts);
	AUTO_BUF out = buf_with_limit(SIZE_MAX);
	const json_t *ignored;
	const char *text;
	size_t n = 0;

	json_object_foreach (set, text, ignored)
		texts[n++] = text;
	qsort((void *)texts, n, sizeof *texts, compare_texts);
	buf_printf(&out, "%-*s%s\n", LABEL_COLUMNS, label, explanation);
	for (size_t i = 0; i < n && i < shown_max; i++) {
		buf_printf(&out, "%*s", LABEL_COLUMNS + 2, "");
		printable_text(&out, texts[i]);
		buf_u8(&out, '\n');
	}
	if (n > shown_max)
		buf_printf(&out, "%*sand %zu more\n", LABEL_COLUMNS + 2, "", n - shown_max);
	if (n > 0 && buf_text(&out) != NULL)
		(void)puts(buf_text(&out));
	free((void *)texts);
}

void pack_restore_show(const struct pack_restore *restore)
{
	const struct pack_choice *choice = &restore->choice;
	char size[32];

	if (restore->n_chosen > 0 || cli_flag_is_set(restore->cli, "--packs-only"))
		(void)printf("files:    %zu packs of homes (%s) for %s\n\n", restore->n_chosen,
		             format_disk_size((double)restore->bytes, size, sizeof size),
		             restore->homes);
	show_set("unusable:", "these files of the backups:", choice->warnings, WARNINGS_SHOWN_MAX);
	show_set("instead:", "these users' files come from another backup:", choice->substituted,
	         SIZE_MAX);
	show_set("missing:",
	         "no pack was found for these users and servers. Unless another host\n"
	         "          still has their files, name each host's backups with --packs:",
	         choice->missing, SIZE_MAX);
	show_set("withheld:",
	         "these users were removed after the backup, so their files stay in the\n"
	         "          backups. Remove them again:",
	         choice->withheld, SIZE_MAX);
	show_set("others:",
	         "these nodes had homes of their own, such as those of shared servers.\n"
	         "          Before each starts, repeat this command there with --packs-only:",
	         choice->other_nodes, SIZE_MAX);
}
