/* Multipart upload of a value that is too large for one command.
 *
 * Each part is a separate command; parts may arrive in any order and more than once. The value is
 * invisible until another command consumes the completed upload. An upload is also removed when it
 * is aborted or has been idle for UPLOAD_IDLE_MS.
 *
 * Knowing an upload's random ID is sufficient to write to it. Its full length counts against the
 * store limit from the first part.
 *
 * Commands are small so that they cannot delay heartbeats. A command consumes its upload even if it
 * fails; otherwise a late part and a late retry could execute a command that was reported as
 * rejected. */
#ifndef REPLICATION_STORE_UPLOAD_H
#define REPLICATION_STORE_UPLOAD_H

#include "replication/store/limits.h"
#include "replication/store/part.h"

struct upload;

/* Read-only summary of a multipart upload's progress. */
struct upload_view {
	struct session_id id;
	int64_t active_ms;    /* log clock time of the latest part */
	size_t len;           /* total length of the value in bytes */
	size_t missing_parts; /* number of parts not yet received */
};

/* Create an empty multipart upload for a value of len bytes (1 to VALUE_BYTES_MAX). Returns ST_OK
 * or ST_NOMEM. Free it through its store object, upload_object(). */
CHECKED enum status upload_new(const struct session_id *id, size_t len, struct upload **ret);

/* Return the store object header embedded in the upload. */
struct object *upload_object(struct upload *u);

/* Return the upload that contains o, whose kind must be OBJECT_UPLOAD. */
struct upload *upload_from_object(struct object *o);

/* Copy the upload's ID, length and progress into *ret. */
void upload_view(const struct upload *u, struct upload_view *ret);

/* Copy one zero-based part into the upload and refresh its idle timeout. The data of a duplicate
 * part is ignored. now_ms is log clock time, and revision is the command's log index. bytes must
 * have the length given by blob_part_len(). */
void upload_write_part(struct upload *u, size_t part, const uint8_t *bytes, int64_t now_ms,
                       uint64_t revision);

/* Return a borrowed view of the uploaded value, which value_retain() can retain. All parts must
 * have been received. */
struct bytes_view upload_data(const struct upload *u);

/* Return the sum of the hashes of the upload's received parts. */
uint64_t upload_hash_sum(const struct upload *u);

#endif
