/* Limits are read from a directory that imitates /proc and /sys. */
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/os/host_limits.h"
#include "testing.h"

static char root[64];

static void put(const char *name, const char *text)
{
	char path[256];
	FILE *file;

	(void)snprintf(path, sizeof path, "%s/%s", root, name);
	for (char *at = path + strlen(root) + 1; (at = strchr(at, '/')) != NULL; *at++ = '/') {
		*at = '\0';
		(void)mkdir(path, 0700);
	}
	file = fopen(path, "we");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static int create_root(void **state)
{
	(void)state;
	(void)snprintf(root, sizeof root, "/tmp/erlmcp-limits-XXXXXX");
	return mkdtemp(root) == NULL;
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
	(void)st;
	(void)type;
	(void)at;
	return remove(path);
}

static int remove_root(void **state)
{
	(void)state;
	return nftw(root, remove_entry, 8, FTW_DEPTH | FTW_PHYS);
}

TEST_FIXTURE(create_root, remove_root);

TEST(v2_limit_of_an_ancestor_applies)
{
	struct host_limits limits;

	put("proc/self/cgroup", "0::/pod/app\n");
	put("proc/self/mountinfo", "1 0 0:1 / / rw - ext4 /dev/vda rw\n"
	                           "2 1 0:2 / /cg rw shared:9 - cgroup2 cgroup2 rw\n");
	put("cg/pod/app/memory.max", "max\n");
	put("cg/pod/app/cpu.max", "max 100000\n");
	put("cg/pod/memory.max", "1000000\n");
	put("cg/pod/cpu.max", "50000 100000\n");
	put("cg/pod/memory.current", "900000\n");
	put("cg/pod/memory.stat", "anon 1\ninactive_file 200000\nactive_file 100000\n");
	host_limits_read(root, &limits);
	assert_int_equal(limits.memory, 1000000);
	assert_int_equal(limits.cpus, 1);
	assert_int_equal(host_memory_free(&limits), 400000);
	put("proc/meminfo", "MemTotal: 9 kB\nMemAvailable:     2 kB\n");
	assert_int_equal(host_memory_free(&limits), 2048);
}

TEST(v1_container_sees_only_its_subtree)
{
	struct host_limits limits;

	put("proc/self/cgroup", "4:memory:/docker/abc\n3:cpuset:/\n1:cpu,cpuacct:/\n0::/\n");
	put("proc/self/mountinfo", "2 1 0:2 / /cg/unified rw - cgroup2 cgroup2 rw\n"
	                           "3 1 0:3 /docker/abc /cg/memory rw - cgroup cgroup rw,memory\n");
	put("cg/memory/memory.limit_in_bytes", "9223372036854771712\n");
	put("cg/memory/memory.stat", "hierarchical_memory_limit 5000000\n");
	put("cg/memory/memory.usage_in_bytes", "6000000\n");
	host_limits_read(root, &limits);
	assert_int_equal(limits.memory, 5000000);
	assert_int_equal(host_memory_free(&limits), 0);
}

TEST(physical_memory_is_the_fallback)
{
	struct host_limits limits;

	put("proc/self/cgroup", "garbage\n");
	host_limits_read(root, &limits);
	assert_true(limits.memory >= host_memory_limit() && limits.cpus >= 1);
	assert_string_equal(limits.memory_cgroup, "");
}

TEST(kernel_limits_and_load_are_read)
{
	struct host_limits limits;
	struct host_load load;

	put("proc/sys/net/ipv4/ip_local_port_range", "32768\t60999\n");
	put("proc/sys/fs/file-max", "9223372036854775807\n");
	put("proc/sys/fs/file-nr", "694\t0\t9223372036854775807\n");
	put("proc/loadavg", "11.60 8.86 0.02 7/312 9569\n");
	host_limits_read(root, &limits);
	assert_int_equal(limits.ports, 28232);
	assert_int_equal(limits.files, INT64_MAX);
	load = host_load_read(root);
	assert_int_equal(load.runnable, 7);
	assert_int_equal(load.tasks, 312);
	assert_int_equal(load.files, 694);
}

/* Each step exhausts a limit that is checked before the previous one. */
TEST(exhausted_limit_is_named)
{
	static const struct {
		const char *file;
		const char *text;
		const char *expected;
	} steps[] = {
	    {"proc/sys/net/ipv4/udp_mem", "1\t2\t30\n", "net.ipv4.udp_mem"},
	    {"proc/sys/net/ipv4/tcp_mem", "1\t2\t5000\n", "net.ipv4.tcp_mem"},
	    {"proc/sys/fs/aio-nr", "65000\n", "fs.aio-max-nr"},
	    {"proc/sys/kernel/pid_max", "312\n", "kernel.pid_max or kernel.threads-max"},
	    {"proc/sys/fs/file-max", "700\n", "fs.file-max"},
	};

	put("proc/net/sockstat", "sockets: used 9\nTCP: inuse 1 orphan 2 tw 3 alloc 4 mem 5000\n"
	                         "UDP: inuse 1 mem 30\nUDPLITE: inuse 0\n");
	put("proc/sys/net/ipv4/tcp_mem", "1\t2\t9000\n");
	put("proc/sys/fs/aio-max-nr", "65536\n");
	put("proc/sys/fs/file-nr", "694\t0\t700\n");
	put("proc/loadavg", "11.60 8.86 0.02 7/312 9569\n");
	assert_null(host_exhausted_limit(root));
	for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
		put(steps[i].file, steps[i].text);
		assert_string_equal(host_exhausted_limit(root), steps[i].expected);
	}
}
