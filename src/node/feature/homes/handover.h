/* The words in which commands report on the homes of a member that leaves. No I/O. */
#ifndef NODE_FEATURE_HOMES_HANDOVER_H
#define NODE_FEATURE_HOMES_HANDOVER_H

#include "gateway/placement/home_row.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"

/* How far a handover has come. */
enum handover_state {
	HANDOVER_UNKNOWN, /* the node gave no valid answer */
	HANDOVER_WAITING,
	HANDOVER_DONE,
	HANDOVER_IMPOSSIBLE,
};

/* Return the state in a reply to HOMES_HAND_OVER (requests.h), which may be NULL. */
enum handover_state handover_state(const json_t *progress);

/* Append what the handover of node waits for, or why it is impossible, or that it is done. Only the
 * second of these has line breaks, and then ends with one. */
void handover_describe(const char *node, const json_t *progress, struct buf *b);

/* Write the home_row_key() of an object with an "owner" and a "server", and return ret. */
const char *handover_key(const json_t *home, char ret[HOME_KEY_SIZE]);

/* Add the reply of a node to HOMES_COPIES to `newest`, an object that keeps the newest copy of each
 * home as {"node", "time_ms"}. */
void handover_add_copies(json_t *newest, const char *node, const json_t *reply);

/* Return that copy for a home with an "owner" and a "server", borrowed, or NULL. */
const json_t *handover_find_copy(const json_t *newest, const json_t *home);

/* Append lines that say what becomes of the rows of HOMES_RECORDS once their originals are gone:
 * whose files go back to which time, and whose are lost. */
void handover_describe_loss(const json_t *rows, const json_t *newest, struct buf *b);

#endif
