/* The base revision of a document, which keeps an outdated copy from undoing later changes. HTTP
 * thread only.
 *
 * `show` adds "baseRevision": "NUMBER-VERSION-COPY", which the coordinator of a change removes and
 * checks. NUMBER is the revision in force. VERSION is the random ID of the commit that last
 * replaced that part or, before the first revision, a digest of the masked document. COPY is random
 * for each output, and a revision records from which copy each part came.
 *
 * A file is accepted if the part in force has its version, or came from its copy. The commit is a
 * compare-and-set, so only one of two concurrent copies wins. This prevents accidents, and is not
 * access control: anyone can delete the key.
 *
 * Numbers alone would not do, because a restored backup reuses them. Neither would contents, which
 * equal the base again after a rollback, nor authors, who share accounts. `apply` does not write
 * the new base into the file, which may be read-only or open in an editor. The base is not a
 * comment, so that jq can edit the file. */
#ifndef GATEWAY_REVISION_BASE_H
#define GATEWAY_REVISION_BASE_H

#include <stdint.h>

#include "gateway/revision/store.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"

enum { REVISION_BASE_REASON_MAX = 512 };

/* The value of BASE_REVISION_KEY, which is written as "NUMBER-VERSION-COPY". */
struct revision_base {
	uint64_t number;  /* the revision that was in force; 0 if there was none */
	uint64_t version; /* revision_part_id() or, without a revision, a digest of the part */
	uint64_t copy;    /* random for each output of `show`; 0 if the document has no base */
};

/* Return a new reference to a shallow copy of document, whose first member names the part in force
 * as its base. JSON null stays as it is. Returns NULL if document is NULL. */
json_t *revision_base_add(const struct gateway *gw, enum revision_part part, json_t *document);

/* Remove the base from document, which may be NULL, and store it in *ret. That is all zeros if
 * there is none. Returns false if the base is malformed. */
CHECKED bool revision_base_take(json_t *document, struct revision_base *ret);

/* Return whether a document with this base may replace the part in force. If not, write the cause
 * and the fix to reason, and append the changes that the document lacks to difference, without
 * secrets. document is borrowed, and may contain masks. */
CHECKED bool revision_base_check(const struct gateway *gw, enum revision_part part,
                                 const struct revision_base *base, json_t *document,
                                 char reason[REVISION_BASE_REASON_MAX], struct buf *difference);

#endif
