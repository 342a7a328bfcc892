/* Notices a credential file that was replaced on some members only. HTTP thread only.
 *
 * Members send each other a keyed digest of the files that each upstream uses. A difference is not
 * an alarm, because a secret manager may give each node a credential of its own. */
#ifndef GATEWAY_REVISION_DRIFT_H
#define GATEWAY_REVISION_DRIFT_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/peer_table.h"

struct gateway;

/* The state of the comparison, initially zero. Release it with drift_close(). */
struct credential_drift {
	json_t *digests; /* this node's, by upstream; owned; may be NULL */
	struct peer_table peers;
};

/* Compute this node's digests, and append the body of a FILES_CREDENTIALS message to ret, unless
 * there is nothing to send. That is a JSON object with the "node" and its "digests". */
void drift_write_report(struct credential_drift *drift, const struct gateway *gw, struct buf *ret);

/* Compare the body of such a message from a node process with this node's digests. */
void drift_on_report(struct credential_drift *drift, uint64_t process, struct bytes_view body,
                     int64_t now_us);

/* Append the differences that have lasted over a minute to a status text, after "; " unless that is
 * empty. */
void drift_describe(const struct credential_drift *drift, int64_t now_us, struct buf *status);

/* Free what the state owns. */
void drift_close(struct credential_drift *drift);

#endif
