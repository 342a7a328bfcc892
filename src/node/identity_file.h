/* The identity on disk: data_dir/identity, replaced atomically and durably. */
#ifndef NODE_IDENTITY_FILE_H
#define NODE_IDENTITY_FILE_H

#include "base/status.h"
#include "cluster/identity.h"

/* Read it. ST_NOT_FOUND: there is none. ST_CORRUPT, ST_UNSUPPORTED, ST_IO with *fault. */
CHECKED enum status identity_load(const char *dir, struct identity *ret, struct fault *fault);

/* Write it: what fails is as of durable_replace(). */
CHECKED enum status identity_store(const char *dir, const struct identity *id);

/* The file of a running node. */
struct identity_file {
	const char *dir;
	struct write_behind *behind;
};

/* Borrows dir until it is closed. ST_NOMEM. close waits for all writes, and works on a zeroed one.
 */
CHECKED enum status identity_file_init(struct identity_file *f, const char *dir);
void identity_file_close(struct identity_file *f);

/* As identity_store(), after all that was asked for before. */
CHECKED enum status identity_file_store(struct identity_file *f, const struct identity *id);
/* Copies it, and does not wait for the disk. When that fails the file stays as it was. */
void identity_file_store_soon(struct identity_file *f, const struct identity *id);

#endif
