/* The accessors of strings are replaced under their own names, so that the obvious code is the safe
 * code. Otherwise a tool named 1e3, which is an opaque number, would pass for a string. A node type
 * of our own would break Jansson's copying, comparing and freeing, and wrapping the text in an
 * array or an object would only move the confusion to that type.
 *
 * Hundreds of insertions ignore their result. If one failed for want of memory, the node could
 * store or decide on a document that lacks a member, such as a rule without its constraint. */
#include "lib/base/json.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"

#undef json_string_value
#undef json_string_length

static struct bytes_view string_node_bytes(const json_t *value)
{
	return (struct bytes_view){(const uint8_t *)json_string_value(value),
	                           json_string_length(value)};
}

static bool has_opaque_tag(struct bytes_view node)
{
	return node.len > JSON_OPAQUE_TAG_LEN &&
	       memcmp(node.at, JSON_OPAQUE_TAG, JSON_OPAQUE_TAG_LEN) == 0;
}

struct bytes_view json_opaque_text(const json_t *value)
{
	const struct bytes_view node = string_node_bytes(value);

	if (!has_opaque_tag(node))
		return (struct bytes_view){(const uint8_t *)"", 0};
	return (struct bytes_view){node.at + JSON_OPAQUE_TAG_LEN, node.len - JSON_OPAQUE_TAG_LEN};
}

struct bytes_view json_string_view(const json_t *value)
{
	const struct bytes_view node = string_node_bytes(value);

	return has_opaque_tag(node) ? (struct bytes_view){NULL, 0} : node;
}

void json_abort_when_out_of_memory(void)
{
	json_set_alloc_funcs(xmalloc, free);
}

void json_require_memory(const struct buf *b)
{
	if (buf_status(b) == ST_NOMEM)
		abort_for_lack_of_memory();
}
