#include "lib/os/descriptor_scan.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/text.h"

enum { TARGET_MAX = 32, READ_BYTES = 16 << 10 };
enum { FDINFO_HEADER_LINES = 4 }; /* pos, flags, mnt_id and, since Linux 5.14, ino */

/* Identifies a file. Sockets and pipes have the device 0. */
struct inode_key {
	uint64_t device;
	uint64_t number;
};

static int compare_keys(const void *left, const void *right)
{
	return memcmp(left, right, sizeof(struct inode_key));
}

/* Return whether the scan sees this file for the first time. */
static bool is_first_use(struct descriptor_scan *scan, struct inode_key key)
{
	struct inode_key *copy;

	if (tfind(&key, &scan->inodes, compare_keys) != NULL)
		return false;
	copy = xmalloc(sizeof *copy);
	*copy = key;
	if (tsearch(copy, &scan->inodes, compare_keys) == NULL)
		free(copy);
	return true;
}

/* The target has the form "socket:[INODE]" or "pipe:[INODE]". */
static bool is_first_use_of_link(struct descriptor_scan *scan, const char *target)
{
	return is_first_use(scan,
	                    (struct inode_key){0, strtoull(strchr(target, '[') + 1, NULL, 10)});
}

/* fdinfo has a line for each watch. The kernel formats them all at once, and fails only if there
 * are millions. */
static uint64_t count_watches(int proc_fd, const char *number, uint64_t max)
{
	char text[READ_BYTES];
	uint64_t lines = 0;
	ssize_t n = 0;
	int fd;

	(void)snprintf(text, sizeof text, "fdinfo/%s", number);
	fd = openat(proc_fd, text, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return 0;
	while (lines <= max + FDINFO_HEADER_LINES && (n = read(fd, text, sizeof text)) > 0) {
		for (ssize_t i = 0; i < n; i++)
			lines += text[i] == '\n';
	}
	if (n < 0 && errno == ENOMEM)
		lines = max + FDINFO_HEADER_LINES + 1;
	(void)close(fd);
	return lines > FDINFO_HEADER_LINES ? lines - FDINFO_HEADER_LINES : 0;
}

/* The link is read first, because stat() of any other file could wait for a disk. */
static void add_descriptor(struct descriptor_scan *scan, int proc_fd, int listing_fd,
                           const char *number, struct descriptor_usage *usage)
{
	char target[TARGET_MAX] = "";
	struct stat st;

	if (readlinkat(listing_fd, number, target, sizeof target - 1) < 0 &&
	    errno != ENAMETOOLONG) {
		usage->denied |=
		    errno == EACCES; /* root without CAP_SYS_PTRACE can only list them */
		return;
	}
	usage->descriptors++;
	if (text_starts_with(target, "socket:["))
		usage->sockets += is_first_use_of_link(scan, target);
	else if (text_starts_with(target, "pipe:["))
		usage->pipes += is_first_use_of_link(scan, target);
	else if (strcmp(target, "anon_inode:[eventpoll]") == 0)
		usage->epoll_watches += count_watches(proc_fd, number, scan->epoll_watches_max);
	else if ((text_starts_with(target, "/memfd:") || text_starts_with(target, "/dev/shm/")) &&
	         fstatat(listing_fd, number, &st, 0) == 0 &&
	         is_first_use(scan, (struct inode_key){st.st_dev, st.st_ino}))
		usage->file_memory += (uint64_t)st.st_blocks * S_BLKSIZE;
}

struct descriptor_usage descriptor_scan_add(struct descriptor_scan *scan, int proc_fd)
{
	const int fd = openat(proc_fd, "fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *listing = fd < 0 ? NULL : fdopendir(fd);
	struct descriptor_usage usage = {0};
	const struct dirent *item;

	if (listing == NULL) {
		usage.denied = errno == EACCES;
		if (fd >= 0)
			(void)close(fd);
		return usage;
	}
	while (!usage.denied && scan->descriptors + usage.descriptors <= scan->descriptors_max &&
	       scan->epoll_watches + usage.epoll_watches <= scan->epoll_watches_max &&
	       (item = readdir(listing)) != NULL) {
		if (item->d_name[0] != '.')
			add_descriptor(scan, proc_fd, fd, item->d_name, &usage);
	}
	(void)closedir(listing);
	scan->descriptors += usage.descriptors;
	scan->epoll_watches += usage.epoll_watches;
	return usage;
}

void descriptor_scan_close(struct descriptor_scan *scan)
{
	tdestroy(scan->inodes, free);
	scan->inodes = NULL;
}
