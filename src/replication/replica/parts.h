/* Multipart upload of a value that is too large for one command (see replication/store/upload.h).
 * The parts are sent before the command, a few at a time, so that other writes are not delayed. */
#ifndef REPLICATION_REPLICA_PARTS_H
#define REPLICATION_REPLICA_PARTS_H

#include "lib/base/status.h"
#include "replication/store/command.h"

struct multipart;
struct state;

enum { MULTIPART_IN_FLIGHT_MAX = 8 }; /* 512 KiB in total, less than a link's send buffer */

/* Create a multipart upload with the given ID and a copy of data. Returns ST_OK or ST_NOMEM. */
CHECKED enum status multipart_new(const struct session_id *upload_id, struct bytes_view data,
                                  struct multipart **ret);

/* Return the upload's ID. The pointer is valid until p is freed. */
const struct session_id *multipart_upload_id(const struct multipart *p);

/* Completion callback of a multipart upload. st is the first error in delivering a part. If it is
 * ST_OK, result is the store's first error, or RESULT_OK if it accepted all parts. */
typedef void (*multipart_done_cb)(void *arg, enum status st, enum store_result result);

/* Send all parts of the upload, taking ownership of p. done is called exactly once, after p has
 * been freed. It is called before this returns only on failure. */
void multipart_send(struct multipart *p, struct state *s, multipart_done_cb done, void *arg);

/* Free an upload that has not been passed to multipart_send(). */
void multipart_free(struct multipart *p);

#endif
