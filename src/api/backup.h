/* Online backup of the store to a file in the format of store/archive.h.
 *
 * The backup starts with a linearizable read, so it includes every write acknowledged before the
 * request. A node without a quorum backs up its local state and reports a warning. A copy-on-write
 * snapshot is then encoded incrementally on the event loop and written by a worker thread, so
 * requests are not blocked. The file gets its final name once it is durable, and never replaces an
 * existing file. */
#ifndef API_BACKUP_H
#define API_BACKUP_H

struct api_call;
struct api_host;

/* Handle erlmcp_backup:create(File): write a backup of the store to File, which must be an absolute
 * path that does not exist. Replies with {ok, Text} or {error, {Reason, Text}} when finished. Only
 * one backup can run at a time. */
void api_backup(struct api_host *host, struct api_call *call);

#endif
