/* Reads the CPU time, memory usage and disk writes of the server processes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "bench.h"

/* The process's CPU clock counts nanoseconds; /proc counts only in ticks of 10 ms. */
static double read_cpu_s(long pid)
{
	struct timespec t;
	clockid_t clock;

	if (clock_getcpuclockid((pid_t)pid, &clock) != 0 || clock_gettime(clock, &t) != 0)
		die("server process %ld not found", pid);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static uint64_t read_disk_bytes(long pid)
{
	static const char key[] = "write_bytes: ";
	uint64_t bytes = 0;
	char text[64];
	FILE *file;

	(void)snprintf(text, sizeof text, "/proc/%ld/io", pid);
	file = fopen(text, "r");
	if (file == NULL)
		die("cannot read %s", text);
	while (fgets(text, sizeof text, file) != NULL) {
		if (strncmp(text, key, sizeof key - 1) == 0)
			bytes = strtoull(text + sizeof key - 1, NULL, 10);
	}
	(void)fclose(file);
	return bytes;
}

static void add_process_usage(long pid, struct usage *u)
{
	long pages = 0;
	char path[64];
	char text[1024];
	const char *after;
	uint64_t rss;
	FILE *file;
	size_t n;

	(void)snprintf(path, sizeof path, "/proc/%ld/stat", pid);
	file = fopen(path, "r");
	if (file == NULL)
		die("server process %ld not found", pid);
	n = fread(text, 1, sizeof text - 1, file);
	(void)fclose(file);
	text[n] = '\0';
	/* The command name is in parentheses and may contain any character; the state field follows
	 * it. */
	after = strrchr(text, ')');
	if (after == NULL || sscanf(after + 1,
	                            " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %*u %*u %*d %*d "
	                            "%*d %*d %*d %*d %*u %*u %ld",
	                            &pages) != 1)
		die("cannot parse %s", path);
	rss = (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE);
	u->cpu_s += read_cpu_s(pid);
	u->disk_bytes += read_disk_bytes(pid);
	u->rss += rss;
	if (rss > u->rss_max)
		u->rss_max = rss;
}

void usage_read(const struct options *o, struct usage *ret)
{
	unsigned i;

	memset(ret, 0, sizeof *ret);
	for (i = 0; i < o->n_servers; i++)
		add_process_usage(o->server_pids[i], ret);
}
