/* Reports edits of a node's servers file and rules file that are not in force. HTTP thread only.
 *
 * A file that differs from the revision is either outdated, because `apply` has replaced its
 * contents, or edited. Only an edit raises the alarm. To tell them apart across restarts, the node
 * records in data_dir/config_files which contents were last in force. The records are written in
 * the background. Without them, a file is outdated if it equals any revision in the history. */
#ifndef GATEWAY_REVISION_EDITS_H
#define GATEWAY_REVISION_EDITS_H

#include <stdint.h>

#include "gateway/revision/store.h"
#include "lib/base/buf.h"

struct file_edits;

/* One of the node's files, as it was last read. The pointers are borrowed. */
struct file_contents {
	const char *path;  /* NULL if none is configured */
	uint64_t digest;   /* from file_edits_digest(); 0 if it cannot be read or parsed */
	json_t *document;  /* NULL in that case */
	const char *error; /* the reason for that, or "" */
	bool missing;
	bool followed; /* the node served these contents while the cluster had no revision */
	bool brought;  /* the node has never served, and joined with these contents */
};

/* Tell the next node that starts in data_dir that it was restored from a backup of the given Unix
 * time, so that it does not take its old files for edits. Returns false if that cannot be written.
 * For the restore command, which has no HTTP thread. */
bool file_edits_note_restore(const char *data_dir, int64_t backup_ms);

/* Load the records from gw->config.data_dir, which must be set. */
struct file_edits *file_edits_new(struct gateway *gw);
/* Free the result of file_edits_new() after the HTTP thread has ended. Accepts NULL. */
void file_edits_free(struct file_edits *edits);

/* Return whether the records show that this node has served in the cluster. */
bool file_edits_has_served(const struct file_edits *edits, uint64_t cluster_id);
/* Record that this node serves in the cluster. file_edits_check() does so too. */
void file_edits_mark_served(struct file_edits *edits, uint64_t cluster_id);

/* Return the keyed digest of a document, or 0 if it is NULL or memory is exhausted. Formatting and
 * the order of keys do not count, except for the order of the upstreams. Needs the digest key. */
uint64_t file_edits_digest(const struct gateway *gw, json_t *document);

/* Compare the files with the current revision, log new edits, and update the records and the alarm.
 * Appends a description of the files that differ to status. Call it regularly, also before the
 * first revision, once the node has confirmed its revision. */
void file_edits_check(struct file_edits *edits, uint64_t cluster_id,
                      const struct file_contents files[REVISION_PARTS], struct buf *status);

#endif
