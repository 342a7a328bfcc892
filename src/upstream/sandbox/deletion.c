/* The walk names each file relative to a descriptor of its directory. It keeps only the current
 * directory and the top open, so the limits on paths and descriptors do not restrict its depth.
 *
 * Landlock examines all ancestors in each operation, so a descent takes quadratic time, and a sweep
 * could time out before it deletes anything. Deep subtrees are therefore moved to the top, where
 * the next walk finds them. Landlock ABI 1 forbids that, and the walk then descends after all. */
#include "upstream/sandbox/deletion.h"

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

enum { DEPTH_MAX = 64 };

struct directory {
	struct directory *parent;
	dev_t device;
	ino_t inode;
	struct dirent **items;
	int n_items;
	int n_visited;
};

struct walk {
	struct directory *current;
	int fd; /* of current */
	int top_fd;
	unsigned depth;
	bool moved_subtree;
	int error;
};

static void note_error(struct walk *walk, int error)
{
	if (walk->error == 0 && error != ENOENT)
		walk->error = error;
}

static int is_child(const struct dirent *item)
{
	return strcmp(item->d_name, ".") != 0 && strcmp(item->d_name, "..") != 0;
}

/* O_PATH needs no permission on the directory itself. */
static int open_directory(int parent_fd, const char *name)
{
	return openat(parent_fd, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

/* fchmod() rejects a descriptor that was opened with O_PATH. */
static void unlock_directory(int fd)
{
	char link[32];

	(void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	(void)chmod(link, S_IRWXU);
}

/* List a directory and make it the current one. Returns 0 or an errno value. */
static int push_directory(struct walk *walk, int fd)
{
	struct directory *directory;
	struct stat st;

	if (fstat(fd, &st) != 0)
		return errno;
	if (walk->current != NULL && st.st_dev != walk->current->device)
		return EXDEV;
	if ((st.st_mode & S_IRWXU) != S_IRWXU)
		unlock_directory(fd);
	directory = xmalloc(sizeof *directory);
	*directory =
	    (struct directory){.parent = walk->current, .device = st.st_dev, .inode = st.st_ino};
	directory->n_items = scandirat(fd, ".", &directory->items, is_child, NULL);
	if (directory->n_items < 0)
		note_error(walk, errno);
	walk->current = directory;
	walk->depth++;
	return 0;
}

static void pop_directory(struct walk *walk)
{
	struct directory *directory = walk->current;

	walk->current = directory->parent;
	walk->depth--;
	for (int i = 0; i < directory->n_items; i++)
		free(directory->items[i]);
	free((void *)directory->items);
	free(directory);
}

/* The new name is random, so that the tree's owner cannot occupy it in advance. */
static bool move_to_top(struct walk *walk, const char *name)
{
	char new_name[32];
	uint64_t number;

	if (getrandom(&number, sizeof number, 0) != (ssize_t)sizeof number)
		return false;
	(void)snprintf(new_name, sizeof new_name, "deep.%" PRIx64, number);
	if (renameat(walk->fd, name, walk->top_fd, new_name) != 0)
		return false;
	walk->moved_subtree = true;
	return true;
}

/* Delete a file of the current directory, or enter it if it is a directory. */
static void visit(struct walk *walk, const char *name)
{
	const int fd = open_directory(walk->fd, name);
	int error;

	if (fd < 0) {
		if (unlinkat(walk->fd, name, 0) != 0)
			note_error(walk, errno);
		return;
	}
	error = push_directory(walk, fd);
	if (error != 0) {
		note_error(walk, error);
		(void)close(fd);
		return;
	}
	if (walk->depth > DEPTH_MAX && move_to_top(walk, name)) {
		pop_directory(walk);
		(void)close(fd);
		return;
	}
	(void)close(walk->fd);
	walk->fd = fd;
}

/* Leave the current directory and delete it. Returns false at the top, and if the directory has
 * been moved, because ".." could then lead out of the tree. */
static bool ascend(struct walk *walk)
{
	const struct directory *parent = walk->current->parent;
	struct stat st;
	int fd;

	if (parent == NULL)
		return false;
	fd = open_directory(walk->fd, "..");
	if (fd < 0) {
		note_error(walk, ESTALE);
		return false;
	}
	(void)close(walk->fd);
	walk->fd = fd;
	if (fstat(fd, &st) != 0 || st.st_dev != parent->device || st.st_ino != parent->inode) {
		note_error(walk, ESTALE);
		return false;
	}
	if (unlinkat(fd, parent->items[parent->n_visited - 1]->d_name, AT_REMOVEDIR) != 0)
		note_error(walk, errno);
	pop_directory(walk);
	return true;
}

static void walk_tree(struct walk *walk)
{
	walk->fd = fcntl(walk->top_fd, F_DUPFD_CLOEXEC, 0);
	if (walk->fd < 0) {
		note_error(walk, errno);
		return;
	}
	note_error(walk, push_directory(walk, walk->fd));
	while (walk->current != NULL) {
		struct directory *directory = walk->current;

		if (directory->n_visited < directory->n_items)
			visit(walk, directory->items[directory->n_visited++]->d_name);
		else if (!ascend(walk))
			break;
	}
	while (walk->current != NULL)
		pop_directory(walk);
	(void)close(walk->fd);
}

int deletion_empty_directory(const char *path)
{
	struct walk walk = {.top_fd = open_directory(AT_FDCWD, path)};

	if (walk.top_fd < 0)
		return errno == ENOENT || errno == ENOTDIR ? 0 : errno;
	do {
		walk.moved_subtree = false;
		walk_tree(&walk);
	} while (walk.moved_subtree);
	(void)close(walk.top_fd);
	return walk.error;
}
