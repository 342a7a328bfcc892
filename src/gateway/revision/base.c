#include "gateway/revision/base.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <openssl/evp.h>

#include "gateway/core/state.h"
#include "gateway/revision/difference.h"
#include "gateway/revision/inspect.h"
#include "lib/base/cursor.h"
#include "lib/base/json_text.h"
#include "upstream/config/secret_mask.h"
#include "upstream/provider/jsonc.h"

static const char *const part_names[REVISION_PARTS] = {"servers", "rules"};

/* Return a digest of what `show` prints for a part, which thus reveals no secret, or 0. */
static uint64_t digest_shown(enum revision_part part, json_t *document)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	uint8_t hash[EVP_MAX_MD_SIZE] = {0};
	struct cursor in = cursor_of(hash, sizeof hash);
	uint64_t digest;

	if (!json_is_object(document))
		return 0;
	json_write(&text, part == REVISION_SERVERS ? secret_mask_document(document)
	                                           : json_incref(document));
	if (buf_status(&text) != ST_OK ||
	    EVP_Digest(text.base, text.len, hash, NULL, EVP_sha256(), NULL) != 1)
		return 0;
	return cursor_u64(&in, &digest) == ST_OK ? digest : 0;
}

json_t *revision_base_add(const struct gateway *gw, enum revision_part part, json_t *document)
{
	const uint64_t number = revision_current(gw).number;
	json_auto_t *served = number == 0 ? revision_read_current(gw, part) : NULL;
	const uint64_t version =
	    number == 0 ? digest_shown(part, served) : revision_part_id(gw, number, part);
	json_t *copy;

	if (!json_is_object(document))
		return json_incref(document);
	copy = json_pack("{s:o}", BASE_REVISION_KEY,
	                 json_sprintf("%" PRIu64 "-%016" PRIx64 "-%016" PRIx64, number, version,
	                              frontend_random(gw->frontend) >> 1 | 1));
	(void)json_object_update_missing(copy, document);
	return copy;
}

bool revision_base_take(json_t *document, struct revision_base *ret)
{
	const char *text = json_get_str(document, BASE_REVISION_KEY);
	char *end;

	*ret = (struct revision_base){0};
	if (json_object_get(document, BASE_REVISION_KEY) == NULL)
		return true;
	ret->number = strtoull(text, &end, 10);
	if (*end == '-')
		ret->version = strtoull(end + 1, &end, 16);
	if (*end == '-')
		ret->copy = strtoull(end + 1, &end, 16);
	if (*end != '\0' || ret->copy == 0)
		return false;
	return json_object_del(document, BASE_REVISION_KEY) == 0;
}

/* Return whether a revision has the version of the part that `show` printed. The first revision
 * also has that of the files from which it was made. */
static bool has_shown_version(const struct gateway *gw, const json_t *entry,
                              enum revision_part part, const struct revision_base *base)
{
	const uint64_t number = (uint64_t)json_get_int(entry, "number");
	json_auto_t *document = NULL;

	if (base->number != 0)
		return revision_part_id(gw, number, part) == base->version;
	return json_get_int(entry, part_names[part]) == 1 &&
	       revision_read(gw, number, part, &document) == ST_OK &&
	       digest_shown(part, document) == base->version;
}

/* Return the latest revision whose part the copy was shown from or applied as, or 0 if the history
 * has none. */
static uint64_t find_ancestor(const struct gateway *gw, enum revision_part part,
                              const struct revision_base *base)
{
	json_auto_t *history = revision_history(gw);
	const json_t *entry;
	size_t i;

	json_array_foreach (history, i, entry) {
		const uint64_t number = (uint64_t)json_get_int(entry, "number");

		if (revision_part_copy(gw, number, part) == base->copy ||
		    has_shown_version(gw, entry, part, base))
			return number;
	}
	return 0;
}

/* Returns false if the ancestor cannot be read. */
static bool describe_changes_since(const struct gateway *gw, enum revision_part part,
                                   uint64_t ancestor, json_t *in_force, struct buf *ret)
{
	json_auto_t *before = NULL;
	size_t start;

	if (revision_read(gw, ancestor, part, &before) != ST_OK)
		return false;
	buf_printf(ret, "--- %s of revision %" PRIu64 "\n+++ %s of revision %" PRIu64 "\n",
	           part_names[part], ancestor, part_names[part], revision_current(gw).number);
	start = ret->len;
	revision_difference(part, before, in_force, ret);
	if (ret->len == start)
		buf_printf(ret,
		           "~ a change was made and then undone: see `erlmcp-admin history`\n");
	return true;
}

static void describe_conflict(const struct gateway *gw, enum revision_part part, uint64_t ancestor,
                              char reason[REVISION_BASE_REASON_MAX])
{
	const char *name = part_names[part];
	char cause[128] = "its base is too old, or from another cluster";

	if (ancestor != 0)
		(void)snprintf(cause, sizeof cause, "revision %" PRIu64 " has changed the %s",
		               revision_current(gw).changed[part], name);
	(void)snprintf(reason, REVISION_BASE_REASON_MAX,
	               "the %s file is outdated: %s. Start again from `erlmcp-admin show --%s`, or "
	               "delete \"" BASE_REVISION_KEY
	               "\" from the file to overwrite the %s in force",
	               name, cause, name, name);
}

bool revision_base_check(const struct gateway *gw, enum revision_part part,
                         const struct revision_base *base, json_t *document,
                         char reason[REVISION_BASE_REASON_MAX], struct buf *difference)
{
	const struct revision current = revision_current(gw);
	AUTO_BUF edits = buf_with_limit(SIZE_MAX);
	json_auto_t *in_force = NULL;
	uint64_t ancestor;

	if (base->copy == 0)
		return true;
	ancestor = find_ancestor(gw, part, base);
	if (ancestor != 0 && ancestor >= current.changed[part])
		return true;
	describe_conflict(gw, part, ancestor, reason);
	in_force = revision_read_current(gw, part);
	if (in_force == NULL)
		return false;
	if (current.number == 0 && digest_shown(part, in_force) == base->version)
		return true;
	revision_difference(part, in_force, document, &edits);
	if (buf_text(&edits) == NULL)
		return false;
	if (edits.len == 0) /* it undoes nothing */
		return true;
	if (!describe_changes_since(gw, part, ancestor, in_force, difference))
		buf_printf(difference, "--- %s in force\n+++ the file\n%s", part_names[part],
		           buf_text(&edits));
	return false;
}
