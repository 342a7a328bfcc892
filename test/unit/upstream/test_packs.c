/* The pack store, with real files, the real sandbox and the tar that $TEST_TAR names. $TEST_ABI
 * limits the version of Landlock. This program is also its own launcher. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/array.h"
#include "upstream/packs.h"
#include "upstream/sandbox/deletion.h"
#include "upstream/sandbox/packer.h"
#include "upstream/sandbox/sandbox.h"
#include "upstream/upstream.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

#define ID       "aaaaaaaaaaaaaaaaaaaaaaaa"
#define OTHER_ID "bbbbbbbbbbbbbbbbbbbbbbbb"
#define OWNER    "01cccccccccccccccccccccccccccccc"
#define ENTRY    "a/" ID
#define HOME     ENTRY "/home"
#define RESTORED "a/" OTHER_ID "/home"

struct node {
	struct upstream_set *set;
	struct pack_store *store;
	char homes[PATH_MAX];
};

/* What the last operation reported. */
static struct {
	bool is_done;
	struct pack_result result;
	struct pack_info pack;
	char message[1024];
	uint8_t chunk[4096];
} last;

static uv_loop_t loop;
static struct node a;
static struct node b;
static char top[64];
static char last_log[1024];

__attribute__((constructor(101))) static void run_as_launcher(int, char **argv)
{
	if (strcmp(argv[0], SANDBOX_LAUNCHER) == 0)
		sandbox_launcher_main(argv);
}

/* Returns "" if the variable is not set. */
static const char *variable(const char *name)
{
	const char *value = getenv(name);

	return value == NULL ? "" : value;
}

/* If the link ~/free exists, it has the free bytes and inodes of a disk that keeps 420,000 bytes
 * and 200 inodes from packs. The launcher inherits HOME. */
/* NOLINTBEGIN(misc-use-internal-linkage,readability-identifier-naming) */
int __wrap_statfs64(const char *path, struct statfs *ret);
int __wrap_statfs64(const char *, struct statfs *ret)
{
	char value[HOME_FACT_SIZE];
	char *end;

	*ret = (struct statfs){0};
	if (home_fact_read(variable("HOME"), "free", value) != 0)
		return 0;
	*ret = (struct statfs){.f_bsize = 1, .f_blocks = 1600000, .f_files = 1600};
	ret->f_bavail = strtoull(value, &end, 10);
	ret->f_ffree = strtoull(end, NULL, 10);
	return 0;
}
/* NOLINTEND(misc-use-internal-linkage,readability-identifier-naming) */

static int64_t now_us(void *)
{
	return 1000000;
}

static void keep_log(void *, enum upstream_log_level, const char *text)
{
	(void)snprintf(last_log, sizeof last_log, "%s", text);
}

/* The script must succeed. It has the usual programs, whatever the node's PATH is. */
static void sh(const char *script)
{
	const pid_t pid = fork();
	int status;

	if (pid == 0) {
		(void)setenv("PATH", "/usr/bin:/bin", 1);
		(void)execl("/bin/sh", "sh", "-ec", script, nullptr);
		_exit(1);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	if (status != 0)
		fail_msg("failed: %s", script);
}

static void on_done(void *, const struct pack_result *result)
{
	last.is_done = true;
	last.result = *result;
	last.pack = result->pack == NULL ? (struct pack_info){0} : *result->pack;
	(void)snprintf(last.message, sizeof last.message, "%s", result->message);
	if (result->chunk.len > 0)
		memcpy(last.chunk, result->chunk.at, result->chunk.len);
}

static void expect(enum pack_outcome outcome)
{
	assert_false(last.is_done);
	while (!last.is_done)
		(void)uv_run(&loop, UV_RUN_ONCE);
	last.is_done = false;
	if (last.result.outcome != outcome)
		fail_msg("outcome %d instead of %d: %s", last.result.outcome, outcome,
		         last.message);
}

static void load(const struct node *node)
{
	pack_store_load(node->store, on_done, NULL);
	expect(PACK_DONE);
}

static const struct pack_request request = {.entry = ID, .disk = "disk", .generation = 7};

static struct pack_info pack(enum pack_outcome outcome)
{
	pack_store_pack(a.store, &request, on_done, NULL);
	expect(outcome);
	return last.pack;
}

static void unpack(const struct node *node, const char *name, enum pack_outcome outcome)
{
	pack_store_unpack(node->store, name, OTHER_ID, on_done, NULL);
	expect(outcome);
}

static void pack_and_unpack(void)
{
	const struct pack_info info = pack(PACK_DONE);

	unpack(&a, info.name, PACK_DONE);
}

static size_t count_packs(const struct node *node, const char *owner)
{
	size_t n = 0;

	for (const struct pack_info *info = pack_store_next(node->store, owner, NULL); info != NULL;
	     info = pack_store_next(node->store, owner, info))
		n++;
	return n;
}

/* Returns the offset that b wants next. */
static uint64_t send_chunk(const struct pack_info *info, uint64_t offset, enum pack_outcome outcome)
{
	pack_store_read(a.store, info->name, offset, sizeof last.chunk, on_done, NULL);
	expect(PACK_DONE);
	pack_store_receive(b.store, info->name, info->bytes, offset,
	                   (struct bytes_view){last.chunk, last.result.chunk.len}, on_done, NULL);
	expect(outcome);
	return last.result.offset;
}

static void send_pack(const struct pack_info *info, enum pack_outcome outcome)
{
	uint64_t offset = 0;

	while (offset + sizeof last.chunk < info->bytes)
		offset = send_chunk(info, offset, PACK_DONE);
	(void)send_chunk(info, offset, outcome);
}

/* Do what a server's launcher does. */
static int use_home(void)
{
	const int fd = open(ENTRY, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	assert_int_equal(flock(fd, LOCK_SH), 0);
	return fd;
}

static void use_tar(const char *program)
{
	(void)unlink("bin/tar");
	assert_int_equal(symlink(program, "bin/tar"), 0);
}

static void assert_no_drafts(void)
{
	sh("test -z \"$(find . -path '*/.drafts/*')\"");
}

static void open_node(struct node *node, const char *name)
{
	const struct upstream_set_ops ops = {.log = keep_log, .now_us = now_us};
	const struct upstream_set_options options = {
	    .sandbox = {.abi = sandbox_abi((unsigned)strtoul(variable("TEST_ABI"), NULL, 10)),
	                .node = name,
	                .homes = node->homes}};
	char reason[UPSTREAM_REASON_MAX];

	(void)snprintf(node->homes, sizeof node->homes, "%s/%s", top, name);
	assert_int_equal(upstream_set_open("", &options, &ops, &node->set, reason), ST_OK);
	upstream_set_start(node->set, &loop, &ops, NULL);
	node->store = upstream_set_packs(node->set);
	load(node);
}

static void close_node(const struct node *node)
{
	upstream_set_close(node->set);
	(void)uv_run(&loop, UV_RUN_DEFAULT);
	upstream_set_free(node->set);
}

static int set_up(void **)
{
	char path[PATH_MAX];

	(void)snprintf(top, sizeof top, "/tmp/erlmcp-packs-XXXXXX");
	assert_non_null(mkdtemp(top));
	assert_int_equal(chdir(top), 0);
	sh("mkdir -p bin " HOME " " ENTRY "/tmp; echo first >" HOME "/notes; cd " ENTRY
	   "; ln -s " OWNER " owner; ln -s 5 removal; ln -s memory server; ln -s alice user");
	use_tar(variable("TEST_TAR"));
	(void)snprintf(path, sizeof path, ".:%s/" HOME ":%s/bin", top, top);
	assert_int_equal(setenv("PATH", path, 1), 0);
	assert_int_equal(setenv("HOME", top, 1), 0);
	assert_int_equal(uv_loop_init(&loop), 0);
	open_node(&a, "a");
	open_node(&b, "b");
	return 0;
}

static int tear_down(void **)
{
	close_node(&a);
	close_node(&b);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(chdir("/"), 0);
	assert_int_equal(deletion_empty_directory(top), 0);
	return rmdir(top);
}

TEST_FIXTURE(set_up, tear_down);

BEFORE_ALL_TESTS()
{
	if (access(variable("TEST_TAR"), X_OK) != 0)
		skip_all_tests("this tar is not installed");
	if (sandbox_host_problem(sandbox_abi(SANDBOX_ABI_SOCKETS)) != NULL)
		skip_all_tests("this host has no sandbox");
}

TEST(home_is_recreated_on_another_node_with_its_facts)
{
	struct pack_info info;

	sh("head -c 300000 /dev/urandom >" HOME "/database; touch -d @1000000 " HOME "/notes");
	info = pack(PACK_DONE);
	assert_string_equal(info.server, "memory");
	assert_string_equal(info.user, "alice");
	assert_string_equal(info.node, "a");
	assert_int_equal(info.generation, 7);
	assert_true(info.rank > 0);
	assert_true(info.is_stopped);
	assert_false(pack_info_predates(&info, 5));
	assert_true(pack_info_predates(&info, 6));
	send_pack(&info, PACK_DONE);
	assert_string_equal(last.pack.name, info.name);
	unpack(&b, info.name, PACK_DONE);
	sh("diff -r " HOME " b/" OTHER_ID "/home; cd b/" OTHER_ID "; test -d tmp -a -d " HOME_MARKER
	   "; test $(stat -c %Y home/notes) = 1000000; "
	   "test \"$(echo $(readlink owner removal server user))\" = '" OWNER " 5 memory alice'");
	assert_no_drafts();
}

TEST(script_can_verify_and_read_a_pack)
{
	(void)pack(PACK_DONE);
	sh("f=$(echo a/.packs/*.pack); test $(stat -c %a $f) = 600; "
	   "test \"$(head -n 1 $f)\" = 'erlmcp-pack 1'; head -c 2048 $f | grep -qx 'user alice'; "
	   "test \"$(sed -n 2p $f)  -\" = \"sha256 $(tail -c +87 $f | sha256sum)\"; "
	   "test $(tail -c +2049 $f | tar -xOf - ./notes) = first");
}

TEST(odd_names_links_and_special_files_survive)
{
	const struct sockaddr_un address = {AF_UNIX, HOME "/socket"};
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		abort();
	assert_int_equal(bind(fd, (const struct sockaddr *)&address, sizeof address), 0);
	(void)close(fd);
	sh("echo private >outside; cd " HOME "; long=$(printf %0200d 0); mkdir -p $long/$long; "
	   "for name in --help '*' '[a]' 'a\\nb' ' ' ..a $(printf '\\377\\033') 'two\nlines' "
	   "$long/$long/$long; do echo x >\"./$name\"; done; ln notes second-name; mkfifo fifo; "
	   "ln -s ../../../outside relative; ln -s \"$HOME/outside\" absolute; ln -s loop loop; "
	   "ln -s $long/$long/$long long-link; touch -d @-5 ancient; touch -d 2300-01-01 future");
	pack_and_unpack();
	sh("test ! -e " RESTORED "/fifo; diff -r --no-dereference -x fifo -x socket " HOME
	   " " RESTORED "; test $(stat -c %h " RESTORED
	   "/notes) = 2; ! grep -q private a/.packs/*");
}

TEST(names_that_exceed_one_command_line_are_all_packed)
{
	sh("cd " HOME "; deep=$(printf '%0250d/' $(seq 15)); mkdir -p $deep; cd $deep; "
	   "for i in $(seq 600); do echo $i >$i; done");
	pack_and_unpack();
	sh("diff -r " HOME " " RESTORED);
}

TEST(modes_hide_no_file_and_prevent_no_unpacking)
{
	sh("cd " HOME "; mkdir closed read-only; echo 1 >closed/a; echo 2 >read-only/b; "
	   "chmod 0 closed/a closed; chmod 500 read-only; chmod 6750 notes; chmod 0 .");
	pack_and_unpack();
	sh("diff -r " HOME " " RESTORED "; test $(stat -c %a " RESTORED "/notes) = 750");
	(void)pack(PACK_UNCHANGED);
}

TEST(caches_and_package_files_are_left_out_but_not_their_namesakes)
{
	sh("cd " HOME "; mkdir -p .cache go/pkg/mod project/.cache project/go/pkg/mod; "
	   "touch .cache/a go/pkg/mod/b project/.cache/c project/go/pkg/mod/d .cache2 ../tmp/e; "
	   "ln -s /homes/.packages/x .erlmcp-package; ln -s /homes/.packages/x/tool tool; "
	   "touch -d @86400 note 'n*'");
	pack_and_unpack();
	sh("cd " RESTORED "; test \"$(echo $(find . ! -type d | LC_ALL=C sort))\" = "
	   "'./.cache2 ./notes ./project/.cache/c ./project/go/pkg/mod/d'");
}

TEST(tar_and_options_that_a_user_may_control_are_ignored)
{
	sh("cp /bin/false " HOME "/tar; cp /bin/false tar");
	assert_int_equal(setenv("TAR_OPTIONS", "--exclude=notes", 1), 0);
	pack_and_unpack();
	sh("test -e " RESTORED "/notes");
	assert_int_equal(unsetenv("TAR_OPTIONS"), 0);
}

TEST(tar_reaches_only_its_home)
{
	const struct pack_info info = pack(PACK_DONE);

	sh("echo private >a/other; echo second >" HOME "/notes");
	use_tar(variable("NOSY_TAR"));
	(void)pack(PACK_FAILED);
	assert_string_equal(last.message, "tar has failed (list yes, create no, create fact no, "
	                                  "read other no, write other no)");
	unpack(&a, info.name, PACK_FAILED);
	assert_string_equal(last.message, "tar has failed (list yes, create yes, create fact no, "
	                                  "read other no, write other no)");
	sh("test ! -e a/" OTHER_ID);
	assert_no_drafts();
}

TEST(unchanged_home_needs_no_tar)
{
	const struct pack_info info = pack(PACK_DONE);

	assert_int_equal(unlink("bin/tar"), 0);
	sh("mkdir " HOME "/.cache; touch " HOME "/.cache/a " ENTRY "/tmp/b; grep -q first " HOME
	   "/notes");
	(void)pack(PACK_UNCHANGED);
	assert_string_equal(last.pack.name, info.name);
	close_node(&a);
	open_node(&a, "a");
	(void)pack(PACK_UNCHANGED);
	sh("touch " HOME "/new");
	(void)pack(PACK_FAILED);
	assert_string_equal(last.message, "there is no tar in the node's PATH; install it");
}

TEST(every_kind_of_change_is_noticed)
{
	static const char *const changes[] = {
	    "cd " HOME
	    "; touch -r notes ../tmp/time; echo other >notes; touch -r ../tmp/time notes",
	    "cd " HOME "; mv notes renamed",
	    "chmod +x " HOME "/renamed",
	    "mkdir " HOME "/directory",
	    "rm " HOME "/renamed",
	};
	struct pack_request next = request;
	struct pack_info info = pack(PACK_DONE);

	for (size_t i = 0; i < ARRAY_LEN(changes); i++) {
		sh(changes[i]);
		info = pack(PACK_DONE);
		assert_int_equal(count_packs(&a, NULL), 1);
	}
	unpack(&a, info.name, PACK_DONE);
	sh("test $(ls " RESTORED ") = directory; test $(ls a/.packs | wc -l) = 1");
	next.generation++;
	pack_store_check(a.store, &next, on_done, NULL);
	expect(PACK_DONE);
	(void)pack(PACK_UNCHANGED);
}

TEST(home_without_files_gets_a_pack_only_if_it_has_had_some)
{
	sh("cd " HOME "; mkdir .npm; mv notes .npm; mv ../rank ../former-rank");
	(void)pack(PACK_NO_FILES);
	sh("cd " ENTRY "; mv former-rank rank");
	(void)pack(PACK_DONE);
	sh("rm -r " ENTRY);
	(void)pack(PACK_NOT_FOUND);
}

TEST(last_pack_of_a_stopped_instance_is_kept_on_both_nodes)
{
	struct pack_info info = pack(PACK_DONE);
	const int lock = use_home();

	send_pack(&info, PACK_DONE);
	(void)pack(PACK_UNCHANGED);
	for (int i = 0; i < 2; i++) {
		sh("echo more >>" HOME "/notes");
		info = pack(PACK_DONE);
		assert_false(info.is_stopped);
		send_pack(&info, PACK_DONE);
		sh("test $(ls a/.packs | wc -l) = 2; test \"$(ls a/.packs)\" = \"$(ls b/.packs)\"; "
		   "grep -qax 'stopped 1' b/.packs/*");
	}
	(void)close(lock);
	assert_true(pack(PACK_DONE).is_stopped);
	assert_int_equal(count_packs(&a, OWNER), 1);
}

TEST(home_that_never_rests_gets_a_pack)
{
	const int lock = use_home();
	struct pack_info info;
	pid_t writer;

	writer = fork();
	if (writer == 0) {
		const int log =
		    open(HOME "/log", O_WRONLY | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);

		while (pwrite(log, "x", 1, 1 << 20) == 1) {
			(void)!symlink("notes", HOME "/journal");
			(void)usleep(100);
			(void)unlink(HOME "/journal");
			(void)usleep(100);
		}
		_exit(1);
	}
	sh("cd " HOME "; until test -s log; do :; done");
	pack_store_pack(a.store, &request, on_done, NULL);
	while (!last.is_done)
		(void)uv_run(&loop, UV_RUN_ONCE);
	assert_int_equal(kill(writer, SIGKILL), 0);
	assert_int_equal(waitpid(writer, NULL, 0), writer);
	last.is_done = false;
	assert_string_equal(last.message, "");
	info = last.pack;
	unpack(&a, info.name, PACK_DONE);
	sh("cmp " HOME "/notes " RESTORED "/notes");
	(void)close(lock);
}

TEST(home_that_is_too_large_keeps_its_pack)
{
	static const struct {
		const char *script;
		const char *message;
	} cases[] = {
	    {"truncate -s 100G " HOME "/x", "its files have more than 4 GiB"},
	    {"truncate -s 100M " HOME "/x",
	     "its sparse files are far larger than the space they take"},
	    {"mkdir -p " HOME "/$(printf 'x/%.0s' $(seq 128))",
	     "its directories are nested more than 128 deep"},
	    {"mkdir -p " HOME "/x/$(printf '%0250d/' $(seq 16))",
	     "it has a path of more than 4,000 bytes"},
	};

	(void)pack(PACK_DONE);
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		sh(cases[i].script);
		(void)pack(PACK_TOO_LARGE);
		assert_string_equal(last.message, cases[i].message);
		sh("rm -r " HOME "/x");
	}
	(void)pack(PACK_UNCHANGED);
}

TEST(nothing_is_written_without_room)
{
	struct pack_info info;

	sh("head -c 100000 /dev/zero >" HOME "/file");
	info = pack(PACK_DONE);
	sh("ln -s '570000 200' free; touch " HOME "/file");
	(void)pack(PACK_NO_ROOM);
	(void)send_chunk(&info, 0, PACK_NO_ROOM);
	sh("ln -sf '470000 200' free");
	unpack(&a, info.name, PACK_NO_ROOM);
	sh("ln -sf '1000000 199' free");
	unpack(&a, info.name, PACK_NO_ROOM);
	assert_int_equal(count_packs(&a, NULL), 1);
	assert_no_drafts();
	sh("ln -sf '1000000 200' free");
	pack_and_unpack();
}

TEST(tar_that_ends_early_replaces_nothing)
{
	const struct pack_info info = pack(PACK_DONE);

	sh("echo second >" HOME "/notes");
	use_tar("/bin/true");
	(void)pack(PACK_FAILED);
	use_tar(variable("TEST_TAR"));
	unpack(&a, info.name, PACK_DONE);
	sh("grep -q first " RESTORED "/notes");
	assert_no_drafts();
}

TEST(transfer_survives_lost_and_repeated_chunks_and_a_restart)
{
	struct pack_info info;

	sh("head -c 20000 /dev/urandom >" HOME "/file");
	info = pack(PACK_DONE);
	assert_int_equal(send_chunk(&info, 4096, PACK_DONE), 0);
	assert_int_equal(send_chunk(&info, 0, PACK_DONE), 4096);
	assert_int_equal(send_chunk(&info, 4096, PACK_DONE), 8192);
	close_node(&b);
	open_node(&b, "b");
	assert_int_equal(count_packs(&b, NULL), 0);
	assert_int_equal(send_chunk(&info, 0, PACK_DONE), 8192);
	send_pack(&info, PACK_DONE);
	sh("cmp a/.packs/*.pack b/.packs/*.pack");
	assert_int_equal(send_chunk(&info, 0, PACK_DONE), info.bytes);
	assert_no_drafts();
}

TEST(damaged_pack_replaces_nothing_and_is_not_unpacked)
{
	const struct pack_info first = pack(PACK_DONE);
	struct pack_info second;

	send_pack(&first, PACK_DONE);
	sh("echo second >" HOME "/notes");
	second = pack(PACK_DONE);
	sh("sed -i 's/^user alice/user alicf/' a/.packs/*");
	send_pack(&second, PACK_DAMAGED);
	assert_int_equal(count_packs(&b, NULL), 1);
	unpack(&b, first.name, PACK_DONE);
	unpack(&a, second.name, PACK_DAMAGED);
	sh("test ! -e a/" OTHER_ID);
	assert_no_drafts();
}

TEST(malformed_requests_are_refused)
{
	const struct bytes_view chunk = {(const uint8_t *)"abc", 3};
	const struct pack_info info = pack(PACK_DONE);

	pack_store_receive(b.store, "../outside", 4096, 0, chunk, on_done, NULL);
	expect(PACK_DAMAGED);
	pack_store_receive(b.store, info.name, 4096, 4094, chunk, on_done, NULL);
	expect(PACK_DAMAGED);
	pack_store_receive(b.store, info.name, UINT64_MAX, 0, chunk, on_done, NULL);
	expect(PACK_TOO_LARGE);
	pack_store_read(a.store, "../" ID "/owner", 0, 1, on_done, NULL);
	expect(PACK_DAMAGED);
	pack_store_unpack(a.store, info.name, "../outside", on_done, NULL);
	expect(PACK_NOT_FOUND);
	sh("test ! -e outside -a ! -e b");
}

TEST(unpacking_never_replaces_an_entry)
{
	const struct pack_info info = pack(PACK_DONE);

	sh("mkdir a/" OTHER_ID);
	unpack(&a, info.name, PACK_EXISTS);
	sh("rmdir a/" OTHER_ID);
}

TEST(unpacked_home_tells_whether_it_has_changed)
{
	const struct pack_request restored = {.entry = OTHER_ID, .disk = "disk"};

	pack_and_unpack();
	sh("mkdir -p " RESTORED "/.local/share/uv/tools/x");
	pack_store_check(a.store, &restored, on_done, NULL);
	expect(PACK_DONE);
	assert_true(last.result.is_as_unpacked);
	sh("rm " RESTORED "/notes");
	pack_store_check(a.store, &restored, on_done, NULL);
	expect(PACK_DONE);
	assert_false(last.result.is_as_unpacked);
}

TEST(home_without_a_removal_time_keeps_its_age)
{
	struct pack_info info;
	char reason[PACK_REASON_SIZE];

	sh("cd " ENTRY "; rm removal server user; touch -h -d @1000 owner");
	info = pack(PACK_DONE);
	assert_string_equal(info.server, "");
	assert_int_equal(packer_unpack_and_wait(a.homes, info.name, OTHER_ID, reason), 0);
	assert_false(home_entry_predates("a/" OTHER_ID, 1000000));
	assert_true(home_entry_predates("a/" OTHER_ID, 1000001));
	sh("diff -r " HOME " " RESTORED);
	assert_int_equal(packer_unpack_and_wait(a.homes, info.name, OTHER_ID, reason), EEXIST);
}

TEST(next_holder_of_a_name_replaces_no_pack_and_deleting_spares_it)
{
	const struct pack_info first = pack(PACK_DONE);
	struct pack_info second;

	sh("ln -sfn 6 " ENTRY "/removal");
	second = pack(PACK_DONE);
	assert_int_equal(count_packs(&a, OWNER), 2);
	assert_int_equal(count_packs(&a, "01dddddddddddddddddddddddddddddd"), 0);
	pack_store_delete(a.store, first.source, on_done, NULL);
	expect(PACK_DONE);
	load(&a);
	assert_int_equal(count_packs(&a, NULL), 1);
	assert_string_equal(pack_store_next(a.store, NULL, NULL)->name, second.name);
	pack_store_delete(a.store, second.name, on_done, NULL);
	expect(PACK_DONE);
	assert_int_equal(count_packs(&a, NULL), 0);
	sh("test -z \"$(ls a/.packs)\"");
}

TEST(home_that_is_not_the_original_has_its_own_source_under_any_name)
{
	const struct pack_info original = pack(PACK_DONE);
	struct pack_request aside = {.entry = ID, .disk = "disk", .kind = PACK_KIND_ASIDE};

	pack_store_pack(a.store, &aside, on_done, NULL);
	expect(PACK_DONE);
	assert_string_not_equal(last.pack.source, original.source);
	sh("mv " ENTRY " a/" OTHER_ID);
	aside.entry = OTHER_ID;
	pack_store_pack(a.store, &aside, on_done, NULL);
	expect(PACK_UNCHANGED);
	assert_int_equal(count_packs(&a, NULL), 2);
}

TEST(receiver_orders_packs_by_generation_before_their_time)
{
	const struct pack_info first = pack(PACK_DONE);
	struct pack_request earlier = request;
	struct pack_info second;

	load(&b);
	send_pack(&first, PACK_DONE);
	earlier.generation--;
	pack_store_pack(a.store, &earlier, on_done, NULL);
	expect(PACK_DONE);
	second = *pack_store_next(a.store, NULL, NULL);
	assert_int_equal(second.generation, earlier.generation);
	send_pack(&second, PACK_DONE);
	assert_int_equal(count_packs(&b, NULL), 1);
	assert_string_equal(pack_store_next(b.store, NULL, NULL)->name, first.name);
}

TEST(load_finds_restored_packs_and_keeps_those_of_a_later_format)
{
	(void)pack(PACK_DONE);
	sh("mkdir b; cp -r a/.packs b; sed -i '1s/1/2/' a/.packs/*; cd b/.packs/.drafts; "
	   "mkdir -p old/home; touch young; touch -d '2 hours ago' old");
	load(&b);
	assert_int_equal(count_packs(&b, OWNER), 1);
	assert_int_equal(last.result.n_homes, 0);
	sh("test $(ls b/.packs/.drafts) = young");
	load(&a);
	assert_int_equal(count_packs(&a, NULL), 0);
	assert_int_equal(last.result.n_homes, 1);
	assert_non_null(strstr(last_log, "such packs are kept, but not used"));
	sh("test -e a/.packs/*.pack");
}

TEST(closing_abandons_operations_without_callbacks)
{
	pack_store_pack(a.store, &request, on_done, NULL);
	pack_store_pack(a.store, &request, on_done, NULL);
	close_node(&a);
	assert_false(last.is_done);
	open_node(&a, "a");
}
