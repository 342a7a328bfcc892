/* Helpers for corruption tests: copy a Raft log directory into memory, modify it, write it back and
 * load it with the real storage backend. */
#ifndef SUPPORT_DISK_IMAGE_H
#define SUPPORT_DISK_IMAGE_H

#include <stddef.h>
#include <stdint.h>

enum { DIR_IMAGE_FILES_MAX = 32, DIR_IMAGE_NAME_MAX = 80 };

/* In-memory copy of one file in a Raft log directory. */
struct dir_image_file {
	char name[DIR_IMAGE_NAME_MAX];
	uint8_t *bytes; /* contents without trailing zeros, plus spare capacity */
	size_t used;    /* length of the contents in bytes[] */
	size_t size;    /* file size, including trailing zeros */
};

/* In-memory copy of the files in a Raft log directory. */
struct dir_image {
	struct dir_image_file files[DIR_IMAGE_FILES_MAX];
	size_t n;
};

/* The result of loading a Raft log directory with log_load(). */
struct loaded_log {
	int rv; /* libraft error code, or 0 on success */
	uint64_t term;
	uint64_t vote;
	size_t n;        /* number of entries loaded */
	uint32_t digest; /* hash of the terms and payloads of the first digest_n entries */
	char errmsg[300];
};

/* Read the files in dir into image, skipping subdirectories and hidden files. Release the image
 * with dir_image_free(). */
void dir_image_read(struct dir_image *image, const char *dir);

/* Free the file contents and leave the image empty. */
void dir_image_free(struct dir_image *image);
/* Replace all files in dir with the files in the image. */
void dir_image_write(const struct dir_image *image, const char *dir);
/* Return the file whose name has the given prefix and suffix, or the lexicographically last one if
 * several match. Aborts if none matches. */
struct dir_image_file *dir_image_find(struct dir_image *image, const char *prefix,
                                      const char *suffix);

/* Load the Raft log in dir with the real storage backend, and store the result in *ret. The digest
 * covers the first digest_n entries. */
void log_load(const char *dir, size_t digest_n, struct loaded_log *ret);
/* Persist a Raft term in dir, followed by a vote unless vote is 0. Each is a separate metadata
 * write. Aborts on failure. */
void log_write_vote(const char *dir, uint64_t term, uint64_t vote);

#endif
