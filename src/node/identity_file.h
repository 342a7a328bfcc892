/* Persists the node's identity in data_dir/identity. Updates are atomic and durable. */
#ifndef NODE_IDENTITY_FILE_H
#define NODE_IDENTITY_FILE_H

#include "lib/base/status.h"
#include "replication/cluster/identity.h"

/* Read the node's persistent identity, including its cluster ID and Raft ID, from dir/identity into
 * *ret. Returns ST_NOT_FOUND if the file does not exist, or ST_CORRUPT, ST_UNSUPPORTED or ST_IO
 * with details in *fault. */
CHECKED enum status identity_load(const char *dir, struct identity *ret, struct parse_error *fault);

/* Return false if dir/identity is missing, or says that the node has no cluster yet. Blocks. */
bool identity_may_be_member(const char *dir);

/* Return advice, as a static sentence, for the errno with which identity_load() returned ST_IO. */
const char *identity_read_remedy(int error);

/* Atomically replace dir/identity with id and sync it to disk. See atomic_file_replace() for the
 * errors. */
CHECKED enum status identity_store(const char *dir, const struct identity *id);

/* Writer for a running node's identity file. Keeps synchronous and background writes in order. */
struct identity_file {
	const char *dir;
	struct async_writer *writer;
};

/* Initialize a writer for dir/identity. Borrows dir until identity_file_close(). Returns ST_OK or
 * ST_NOMEM. */
CHECKED enum status identity_file_init(struct identity_file *f, const char *dir);

/* Wait for pending writes and release the writer. Safe to call on a zeroed struct. */
void identity_file_close(struct identity_file *f);

/* Wait for pending background writes, then write id to disk synchronously. Returns the result of
 * identity_store(). */
CHECKED enum status identity_file_store(struct identity_file *f, const struct identity *id);
/* Copy id and write it to disk in the background. Errors are not reported; a failed write leaves
 * the previous file in place. */
void identity_file_store_async(struct identity_file *f, const struct identity *id);

#endif
