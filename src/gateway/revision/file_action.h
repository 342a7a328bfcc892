/* Decides what one of a node's configuration files means for the cluster. Performs no I/O. */
#ifndef GATEWAY_REVISION_FILE_ACTION_H
#define GATEWAY_REVISION_FILE_ACTION_H

#include <stdint.h>

/* What a node remembers about a file. Contents are identified by keyed digests, and 0 is none. */
struct file_record {
	uint64_t revision; /* at which the file last agreed with the cluster; 0 if it never has */
	uint64_t digest;   /* its contents then, or else when the node first read it */
};

/* The result of file_action_decide(). */
enum file_action {
	FILE_IGNORE,   /* it is missing or has not been edited, although it may be outdated */
	FILE_AGREE,    /* it equals the current revision: only update the record */
	FILE_REMEMBER, /* it has no record: note its contents, so that an edit can be reported */
	FILE_APPLY,    /* the edit is a fast-forward */
	FILE_REFUSE,   /* the edit could undo a change that its author has not seen */
};

/* Decide on a file with the given digest, or 0 if it is missing. current describes its part of the
 * current revision: the revision that last changed it, and its digest, or 0 if it is unreadable. */
enum file_action file_action_decide(uint64_t digest, struct file_record record,
                                    struct file_record current);

#endif
