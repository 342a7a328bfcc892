/* Replaces the secrets in a servers document (upstream/document.h) with masks for display, and puts
 * them back into an edited copy. See doc/operations/revisions.md. No I/O.
 *
 * A value is masked unless its key is known to be public, so a new or foreign key stays private.
 * Arguments are borrowed. */
#ifndef UPSTREAM_CONFIG_SECRET_MASK_H
#define UPSTREAM_CONFIG_SECRET_MASK_H

#include "lib/base/json.h"
#include "lib/base/status.h"
#include "upstream/config/secret_text.h"
#include "upstream/core/options.h"

/* Return a masked copy of a document, which need not be valid, or NULL if it is NULL or memory runs
 * out. The copy has the same structure, except that malformed keys are masked too. */
json_t *secret_mask_document(json_t *document);

/* Add what would be masked in an entry to *secrets, as in secrets_add(). Returns false if out of
 * memory. */
CHECKED bool secret_mask_collect(const json_t *entry, json_t **secrets);

/* Return a new array with the place of each literal secret in a document, such as
 * "mcpServers.db.env.PASSWORD". That is every masked value in a key that is meant for secrets, and
 * elsewhere those that look like credentials. A value that `stored` has in the same place does not
 * count. Either document may be NULL. */
json_t *secret_mask_find_secrets(json_t *document, const json_t *stored);

/* The error for a mask in a file that a node reads. */
#define SECRET_MASK_MESSAGE        \
	"it contains " SECRET_MASK \
	", which only `erlmcp-admin apply` accepts: write the value or a ${VARIABLE}"

/* Return whether a mask occurs anywhere in value, which may be NULL. True if it is not UTF-8. */
bool secret_mask_occurs(const json_t *value);

/* Return a copy of edited in which each string that equals the masked form of the value at the same
 * place in current has that value. Other masks remain. current may be NULL. Returns NULL if edited
 * is. The copy must pass secret_mask_check() before it is used or even displayed with masks. */
json_t *secret_mask_restore(json_t *edited, json_t *current);

/* Check that no mask remains in restored, the result of secret_mask_restore(), and that the
 * entries that keep a secret have only harmless edits. Returns ST_OK, or ST_INVALID with the fix in
 * reason.
 */
CHECKED enum status secret_mask_check(json_t *edited, json_t *restored, json_t *current,
                                      char reason[UPSTREAM_REASON_MAX]);

#endif
