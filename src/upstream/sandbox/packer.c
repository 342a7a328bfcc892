#include "upstream/sandbox/packer.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "upstream/sandbox/internal.h"
#include "upstream/sandbox/supervisor.h"
#include "upstream/sandbox/tar_stream.h"

enum {
	BUFFER_BYTES = 256 << 10, /* the room on the disk is checked after each */
	/* A server can make tar wait forever, by replacing a file with a FIFO at the right time. */
	STALL_MS = 60000,
	TAR_MEMORY_MAX = 512 << 20,
	BATCH_BYTES_MAX = 1 << 20, /* of the arguments of one tar */
	TAR_FATAL = 2,             /* the highest exit status of GNU tar and of BusyBox's */
	CLOCK_TICK_MS = 20,        /* at least the resolution of fractional file times */
};

/* One run of tar. */
struct tar {
	const char *program;
	struct string_list arguments;
	bool unpacks;
	int names_fd; /* its stdin while it packs */
	pid_t pid;
	int fd; /* the launcher's end of the archive */
	struct tar_stream stream;
};

/* A pack that is being made. */
struct packing {
	const char *homes;
	const char *entry;
	const char *program; /* tar */
	struct string_list members;
	struct pack_scan scan;
	int draft_fd;
	uint64_t written;  /* bytes of the archive */
	bool needs_excuse; /* tar has found files missing or changed */
};

static uint8_t buffer[BUFFER_BYTES];

[[noreturn]] static void send_report(const struct packer_report *report)
{
	_exit(write(STDOUT_FILENO, report, sizeof *report) == (ssize_t)sizeof *report ? 0 : 1);
}

/* The supervisor kills tar when its parent has gone. */
[[noreturn]] static void fail(int error, const char *reason)
{
	struct packer_report report = {.error = error};

	(void)snprintf(report.reason, sizeof report.reason, "%s", reason);
	send_report(&report);
}

static void check(int error, const char *operation)
{
	if (error != 0)
		fail(error, launcher_format("cannot %s: %s", operation, strerror(error)));
}

static void require_room(const char *homes, uint64_t bytes)
{
	if (pack_find_room(homes) <= bytes)
		fail(ENOSPC, PACK_NO_ROOM_REASON);
}

static int64_t to_ms(struct timespec time)
{
	return (int64_t)time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

static int64_t now_ms(void)
{
	struct timespec now;

	(void)clock_gettime(CLOCK_REALTIME, &now);
	return to_ms(now);
}

static void scan_home(const char *entry, struct pack_scan *scan)
{
	const int error = pack_scan_home(entry, scan);

	if (error != 0)
		fail(error, scan->reason);
}

/* A second change within one tick of the file system's clock would leave a file's times as the scan
 * saw them, and never be noticed. */
static void wait_for_next_tick(const struct pack_scan *scan)
{
	const int tick_ms = scan->changed.tv_nsec == 0 ? 1000 + CLOCK_TICK_MS : CLOCK_TICK_MS;

	if (now_ms() - to_ms(scan->changed) < tick_ms)
		(void)poll(NULL, 0, tick_ms);
}

/* --- Running tar ----------------------------------------------------------------------------- */

/* Users control whatever is in a home or a "write" path, even if the node's PATH has it. */
static const char *find_tar(const struct ruleset *r)
{
	char *rest =
	    launcher_format("%s", getenv("PATH") == NULL ? "/bin:/usr/bin" : getenv("PATH"));

	while (rest != NULL) {
		const char *directory = strsep(&rest, ":");
		const char *path;

		if (directory[0] != '/')
			continue;
		path = ruleset_resolve_grantable(r, launcher_format("%s/tar", directory));
		if (path != NULL && !ruleset_is_untrusted(r, path) && access(path, X_OK) == 0)
			return path;
	}
	fail(ENOEXEC, "there is no tar in the node's PATH; install it");
}

/* By replacing a directory with a link at the right time, a server can have tar pack whatever that
 * can read. Every server can read these paths too. The supervisor needs /proc. */
static void grant_system(struct ruleset *r)
{
	static const char *const paths[] = {
	    "/lib", "/lib64", "/usr/lib", "/usr/lib64", "/etc/ld.so.cache", "/nix/store", "/proc"};

	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		(void)ruleset_grant(r, paths[i], GRANT_SYSTEM);
}

/* GNU tar would otherwise take a backslash in a name for an escape, unlike BusyBox's. */
[[noreturn]] static void become_tar(struct ruleset *r, const struct tar *tar, const char *home,
                                    int archive_fd)
{
	static struct destinations nowhere = {.policy.offline = true, .cluster_fd = -1};
	const int null_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
	char *const env[] = {launcher_format("TAR_OPTIONS=--no-unquote"), NULL};

	if (null_fd < 0 || dup2(tar->unpacks ? archive_fd : tar->names_fd, STDIN_FILENO) < 0 ||
	    dup2(tar->unpacks ? null_fd : archive_fd, STDOUT_FILENO) < 0 || chdir(home) != 0)
		launcher_fail("cannot start tar: %s", strerror(errno));
	grant_system(r);
	ruleset_grant_private(r, tar->program, false);
	ruleset_grant_private(r, home, tar->unpacks);
	supervisor_start(r, &nowhere, tar->arguments.items);
	(void)setrlimit(RLIMIT_DATA, &(struct rlimit){TAR_MEMORY_MAX, TAR_MEMORY_MAX});
	(void)execve(tar->program, tar->arguments.items, env);
	launcher_fail("cannot execute %s: %s", tar->program, strerror(errno));
}

static void start_tar(struct ruleset *r, struct tar *tar, const char *entry)
{
	const char *home = launcher_format("%s/home", entry);
	int ends[2];

	check(pipe2(ends, O_CLOEXEC) == 0 ? 0 : errno, "create a pipe");
	tar->fd = ends[tar->unpacks];
	tar->pid = fork();
	check(tar->pid >= 0 ? 0 : errno, "start tar");
	if (tar->pid == 0) {
		(void)close(tar->fd);
		become_tar(r, tar, home, ends[!tar->unpacks]);
	}
	(void)close(ends[!tar->unpacks]);
	free((void *)tar->arguments.items);
}

/* Returns the exit status, or -1 after a signal. */
static int wait_for_tar(const struct tar *tar)
{
	int status = 0;

	(void)close(tar->fd);
	check(waitpid(tar->pid, &status, 0) == tar->pid ? 0 : errno, "wait for tar");
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* Fill the buffer from fd, as far as possible, and pass it through the stream. Returns its length.
 */
static size_t read_archive(int fd, struct tar_stream *stream)
{
	ssize_t n = 1;
	size_t len = 0;

	for (; n > 0 && len < sizeof buffer; len += (size_t)n) {
		if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, STALL_MS) == 0)
			fail(EIO, "tar has made no progress for a minute");
		n = read(fd, buffer + len, sizeof buffer - len);
		check(n >= 0 ? 0 : errno, "read the archive");
	}
	for (size_t at = 0; at + TAR_BLOCK_BYTES <= len; at += TAR_BLOCK_BYTES) {
		if (!tar_stream_pass(stream, buffer + at))
			fail(EIO, "the archive is malformed");
	}
	return len;
}

/* GNU tar and BusyBox's have all of these options. */
static struct string_list begin_arguments(const char *mode)
{
	const char *const words[] = {"tar", mode, "-", "--numeric-owner"};
	struct string_list arguments = {0};

	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		string_list_add(&arguments, launcher_format("%s", words[i]));
	return arguments;
}

/* --- Packing --------------------------------------------------------------------------------- */

/* The "./" keeps tar from taking a name for an option. */
static void add_member(void *arg, const char *path)
{
	string_list_add(arg, launcher_format("./%s", path));
}

/* As much as the pack takes must remain, so that it cannot put its own user over the quota. */
static void append_to_draft(struct packing *packing, size_t len)
{
	if (packing->written + len > packing->scan.bytes_max)
		fail(EFBIG, "it has grown too much while it was being packed");
	require_room(packing->homes, packing->written + 2 * len);
	check(pack_file_write(packing->draft_fd, buffer, len, PACK_HEADER_BYTES + packing->written),
	      "write the pack");
	packing->written += len;
}

/* Every process can read a command line, so tar gets the names on stdin. Debian's BusyBox can
 * neither read names nor exclude any, and so needs each as an argument. */
static void name_members(struct tar *tar, char *const *names, size_t n)
{
	uint64_t offset = 0;

	tar->names_fd = memfd_create("names", MFD_CLOEXEC);
	check(tar->names_fd >= 0 ? 0 : errno, "list the files");
	string_list_add(&tar->arguments, launcher_format("--no-recursion"));
	if (strcmp(basename(tar->program), "busybox") == 0) {
		for (size_t i = 0; i < n; i++)
			string_list_add(&tar->arguments, names[i]);
		return;
	}
	string_list_add(&tar->arguments, launcher_format("--null"));
	string_list_add(&tar->arguments, launcher_format("--files-from=-"));
	for (size_t i = 0; i < n; offset += strlen(names[i++]) + 1)
		check(pack_file_write(tar->names_fd, names[i], strlen(names[i]) + 1, offset),
		      "list the files");
}

/* Append the members from first on, as many as fit on a command line, and return their number.
 *
 * GNU tar has one status for a file that is missing and for one that it has filled with zeros after
 * a read error, so that status is accepted only if members are missing. */
static size_t append_batch(struct ruleset *r, struct packing *packing, size_t first)
{
	const size_t bytes_max = (size_t)MIN(sysconf(_SC_ARG_MAX) / 2, BATCH_BYTES_MAX);
	struct tar tar = {.program = packing->program, .arguments = begin_arguments("-cf")};
	const uint64_t start = packing->written;
	size_t n = 0;
	int status;

	for (size_t bytes = 0; bytes < bytes_max && first + n < packing->members.n; n++)
		bytes += strlen(packing->members.items[first + n]) + 1 + sizeof(char *);
	name_members(&tar, &packing->members.items[first], n);
	start_tar(r, &tar, packing->entry);
	(void)close(tar.names_fd);
	while (read_archive(tar.fd, &tar.stream) > 0)
		append_to_draft(packing, start + tar.stream.bytes - packing->written);
	status = wait_for_tar(&tar);
	if (!tar.stream.has_ended || status < 0 || status > TAR_FATAL)
		fail(EIO, "tar has failed");
	if (status == TAR_FATAL && tar.stream.n_members == n)
		fail(EIO, "tar has failed");
	if (status != 0 || tar.stream.n_members != n)
		packing->needs_excuse = true;
	return n;
}

/* Fail unless the entry is still the one of the order. It may have been deleted, and even been
 * created again for the next holder of its user's name. */
static void check_entry(const char *entry, int entry_fd, const struct pack_info *info)
{
	struct pack_info current = *info;
	struct stat opened;
	struct stat named;

	if (fstat(entry_fd, &opened) != 0 || lstat(entry, &named) != 0 ||
	    opened.st_ino != named.st_ino)
		fail(ENOENT, "the home was deleted meanwhile");
	check(pack_scan_facts(entry, &current), "read the home's facts");
	pack_info_set_source(&current);
	if (strcmp(current.source, info->source) != 0)
		fail(ENOENT, "the home was replaced meanwhile");
}

/* A home that never rests must get a pack too, so changes excuse tar's complaints about them. */
static void pack(struct ruleset *r, const char *homes, const struct packer_order *order,
                 struct pack_info *info)
{
	const char *entry = launcher_format("%s/%s", homes, order->entry);
	const int entry_fd = open(entry, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	struct packing packing = {.homes = homes,
	                          .entry = entry,
	                          .program = find_tar(r),
	                          .scan = {.on_member = add_member, .arg = &packing.members}};
	struct pack_scan after = {0};

	if (entry_fd < 0)
		fail(errno, "cannot open the home");
	info->time_ms = MAX(info->time_ms, now_ms());
	info->is_stopped = !pack_scan_is_in_use(entry);
	scan_home(entry, &packing.scan);
	require_room(homes, 2 * packing.scan.bytes);
	wait_for_next_tick(&packing.scan);
	packing.draft_fd =
	    open(order->draft, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
	check(packing.draft_fd >= 0 ? 0 : errno, "create the pack");
	for (size_t done = 0; done < packing.members.n;)
		done += append_batch(r, &packing, done);
	memset(buffer, 0, TAR_END_BYTES);
	append_to_draft(&packing, TAR_END_BYTES);
	scan_home(entry, &after);
	check_entry(entry, entry_fd, info);
	if (after.activity_print != packing.scan.activity_print)
		info->is_stopped = false;
	else if (packing.needs_excuse)
		fail(EIO, "tar has failed");
	if (after.fingerprint == packing.scan.fingerprint && !packing.needs_excuse)
		info->fingerprint = after.fingerprint;
	check(pack_draft_seal(homes, order->draft, packing.draft_fd, info), "store the pack");
}

/* --- Unpacking ------------------------------------------------------------------------------- */

static void create_fact(const char *entry, const char *name, const char *value)
{
	if (value[0] != '\0')
		check(home_fact_create(entry, name, value), "record the home's facts");
}

/* See home_entry_predates() for an entry without a HOME_FACT_REMOVAL. */
static void create_entry(const char *entry, const struct pack_info *info)
{
	static const char *const directories[] = {"", "home", "tmp", HOME_MARKER};
	const struct timespec created = {info->removal_ms / 1000,
	                                 info->removal_ms % 1000 * 1000000};

	for (size_t i = 0; i < ARRAY_LEN(directories); i++) {
		if (mkdir(launcher_format("%s/%s", entry, directories[i]), S_IRWXU) != 0)
			check(errno, "create the home");
	}
	create_fact(entry, HOME_FACT_OWNER, info->owner);
	create_fact(entry, HOME_FACT_SERVER, info->server);
	create_fact(entry, HOME_FACT_USER, info->user);
	if (info->has_removal)
		create_fact(entry, HOME_FACT_REMOVAL,
		            launcher_format("%" PRId64, info->removal_ms));
	else if (utimensat(AT_FDCWD, launcher_format("%s/" HOME_FACT_OWNER, entry),
	                   (struct timespec[]){created, created}, AT_SYMLINK_NOFOLLOW) != 0)
		check(errno, "record the home's facts");
}

/* tar may exit without reading the padding at the end, so only its status tells of a failure. */
static void feed_archive(struct tar *tar, int pack_fd, const char *homes)
{
	size_t len;

	(void)signal(SIGPIPE, SIG_IGN);
	check(lseek(pack_fd, PACK_HEADER_BYTES, SEEK_SET) >= 0 ? 0 : errno, "read the pack");
	while ((len = read_archive(pack_fd, &tar->stream)) > 0) {
		require_room(homes, len);
		if (write(tar->fd, buffer, len) != (ssize_t)len)
			return;
	}
}

/* NFS lacks the flag. A plain rename replaces only an empty directory. */
static void put_in_place(const char *draft, const char *entry)
{
	int result = renameat2(AT_FDCWD, draft, AT_FDCWD, entry, RENAME_NOREPLACE);

	if (result != 0 && errno == EINVAL)
		result = rename(draft, entry);
	if (result != 0 && (errno == EEXIST || errno == ENOTEMPTY))
		fail(EEXIST, "the home exists");
	check(result == 0 ? 0 : errno, "move the home into place");
}

static void unpack(struct ruleset *r, const char *homes, const struct packer_order *order,
                   struct pack_info *info)
{
	const char *entry = launcher_format("%s/%s", homes, order->entry);
	struct tar tar = {
	    .program = find_tar(r), .arguments = begin_arguments("-xopf"), .unpacks = true};
	struct pack_scan scan = {.is_of_draft = true};
	char path[PATH_MAX];
	const char *draft;
	int pack_fd;

	if (access(entry, F_OK) == 0)
		fail(EEXIST, "the home exists");
	pack_fd = open(pack_path(homes, order->info.name, path), O_RDONLY | O_CLOEXEC);
	check(pack_fd >= 0 ? 0 : errno, "open the pack");
	check(pack_file_verify(pack_fd, info), "verify the pack");
	if (strcmp(info->name, order->info.name) != 0)
		fail(EBADMSG, "the file holds another pack");
	require_room(homes, info->bytes);
	create_entry(order->draft, info);
	draft = realpath(order->draft, NULL);
	check(draft != NULL ? 0 : errno, "create the home");
	start_tar(r, &tar, draft);
	feed_archive(&tar, pack_fd, homes);
	if (wait_for_tar(&tar) != 0 || !tar.stream.has_ended)
		fail(EIO, "tar has failed");
	scan_home(draft, &scan);
	create_fact(draft, HOME_FACT_UNPACKED, launcher_format("%" PRIu64, scan.files_print));
	create_fact(draft, HOME_FACT_PACKED, launcher_format("%" PRId64, info->time_ms));
	check(pack_sync_directory(draft), "sync the home");
	wait_for_next_tick(&scan);
	put_in_place(draft, entry);
	check(pack_sync_directory(homes), "sync upstream_home_dir");
}

/* --- Orders ---------------------------------------------------------------------------------- */

[[noreturn]] static void carry_out(struct ruleset *r, const char *homes,
                                   const struct packer_order *order)
{
	const char *root = realpath(homes, NULL);
	struct packer_report report = {.info = order->info};

	check(root != NULL ? 0 : errno, "resolve upstream_home_dir");
	if (order->unpacks)
		unpack(r, root, order, &report.info);
	else
		pack(r, root, order, &report.info);
	send_report(&report);
}

void packer_main(struct ruleset *r, const char *homes)
{
	struct packer_order order;

	if (fread(&order, sizeof order, 1, stdin) != 1)
		launcher_fail("the order is incomplete; only a node can start the launcher");
	carry_out(r, homes, &order);
}

/* The report is smaller than PIPE_BUF, and so arrives in one piece. */
static void carry_out_in_child(const char *homes, const struct packer_order *order,
                               struct packer_report *ret)
{
	struct ruleset r;
	int ends[2];
	pid_t pid;

	if (pipe2(ends, O_CLOEXEC) != 0)
		return;
	pid = fork();
	if (pid == 0) {
		if (dup2(ends[1], STDOUT_FILENO) < 0)
			_exit(1);
		ruleset_open(&r, sandbox_abi(SANDBOX_ABI_SOCKETS));
		ruleset_exclude(&r, &r.secret, homes);
		carry_out(&r, homes, order);
	}
	(void)close(ends[1]);
	(void)!read(ends[0], ret, sizeof *ret);
	(void)close(ends[0]);
	if (pid > 0)
		(void)waitpid(pid, NULL, 0);
}

int packer_unpack_and_wait(const char *homes, const char *name, const char *entry,
                           char ret_reason[PACK_REASON_SIZE])
{
	struct packer_report report = {.error = EIO, .reason = "cannot start the sandbox for tar"};
	struct packer_order order = {.unpacks = true};
	char draft_name[PACK_NAME_SIZE];
	int error = pack_name_is_valid(name) && pack_entry_is_valid(entry) ? 0 : EINVAL;

	pack_copy_text(name, order.info.name, sizeof order.info.name);
	pack_copy_text(entry, order.entry, sizeof order.entry);
	(void)snprintf(draft_name, sizeof draft_name, "%s-%ld", order.entry, (long)getpid());
	if (error == 0)
		error = pack_draft_prepare(homes, draft_name, order.draft);
	if (error != 0) {
		(void)snprintf(ret_reason, PACK_REASON_SIZE, "%s", strerror(error));
		return error;
	}
	carry_out_in_child(homes, &order, &report);
	pack_draft_delete(order.draft);
	pack_copy_text(report.reason, ret_reason, PACK_REASON_SIZE);
	return report.error;
}
