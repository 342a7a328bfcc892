/* Reads the CPU time and memory usage of the server processes from /proc. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "bench.h"

static void add_process_usage(long pid, struct usage *u)
{
	unsigned long user = 0;
	unsigned long system = 0;
	long children[2] = {0, 0}; /* user and system time of reaped child processes */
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
	                            " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu %ld %ld "
	                            "%*d %*d %*d %*d %*u %*u %ld",
	                            &user, &system, &children[0], &children[1], &pages) != 5)
		die("cannot parse %s", path);
	rss = (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE);
	u->cpu_s += ((double)(user + system) + (double)(children[0] + children[1])) /
	            (double)sysconf(_SC_CLK_TCK);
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
