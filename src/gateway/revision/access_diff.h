/* Compares what two configurations grant, for gateway/revision/preview.h. Performs no I/O. */
#ifndef GATEWAY_REVISION_ACCESS_DIFF_H
#define GATEWAY_REVISION_ACCESS_DIFF_H

#include "lib/base/json.h"

struct access_rules;
struct buf;
struct catalog_view;

/* One of the two configurations. All pointers are borrowed. */
struct access_diff_input {
	const struct catalog_view *view;
	const json_t *document; /* of the rules; JSON null allows everything, and NULL nothing */
	const struct access_rules *rules; /* parsed from document, if that is an object */
};

/* Append lines to ret: every rule, group member and item of "signIn" that is added or removed, and
 * then what the users and groups in either document gain and lose. Only the second part has a limit
 * on its work. It starts with those whom the changes name, and says how many it has left out. */
void access_diff_describe(const struct access_diff_input *before,
                          const struct access_diff_input *after, struct buf *ret);

#endif
