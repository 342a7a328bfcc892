/* Opaque JSON values, which the gateway forwards without decoding.
 *
 * An opaque value is a node in a Jansson tree that holds validated JSON text, like Go's
 * json.RawMessage. payload_write() reproduces that text, except for line breaks between tokens.
 *
 * Reference counting, copying and json_equal() work as usual, but json_dumps() fails. Every
 * json_is_*() test is false, even if the value stands for a string (lib/base/json.h). Unless stated
 * otherwise, the functions here accept opaque values, ordinary values and NULL. */
#ifndef MCP_PAYLOAD_H
#define MCP_PAYLOAD_H

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/error.h"
#include "lib/base/json.h"

/* Limits on decoding. They do not apply to text that stays opaque. */
enum {
	PAYLOAD_DEPTH_MAX = 64, /* decoded nesting levels; real schemas need about 12 */
	/* Memory for the decoded form of one value, not counting the contents of strings. */
	PAYLOAD_TREE_BYTES_MAX = 128 << 20,
	PAYLOAD_REASON_MAX = 256, /* size of an error message buffer, including the NUL */
};

/* Error message for JSON whose decoded form would exceed its memory limit. */
#define PAYLOAD_TOO_COMPLEX "too many JSON values: decoding them would exceed the memory limit"

/* How payload_parse() represents a value. */
enum payload_mode {
	/* Ordinary Jansson values only. A number that does not fit becomes the nearest double, and
	 * an unpaired surrogate becomes U+FFFD. Duplicate keys, NUL in a key and nesting beyond
	 * PAYLOAD_DEPTH_MAX are errors. */
	PAYLOAD_PLAIN,
	/* Lossless: containers are decoded to the given number of levels. Whatever Jansson would
	 * alter stays opaque: numbers such as 1e400 or 1.50, strings with unpaired surrogates, and
	 * objects with duplicate keys. */
	PAYLOAD_EXACT,
	PAYLOAD_OPAQUE, /* one opaque value, except for true, false and null */
};

/* Describes which parts of a value to decode. */
struct payload_shape {
	const char *key; /* in a members array: the key that this entry describes */
	enum payload_mode mode;
	unsigned levels; /* for PAYLOAD_EXACT */
	/* If not NULL and the value is an object, it is decoded regardless of mode, and its keys
	 * must be unique. The last entry has no key and describes all other members. */
	const struct payload_shape *members;
};

/* Parse one JSON value of any type. max_bytes limits the memory of the tree, not counting the
 * contents of strings and opaque values. Returns a new reference, or NULL with a message in reason,
 * which may be NULL. */
json_t *payload_parse(struct bytes_view text, const struct payload_shape *shape, size_t max_bytes,
                      char reason[PAYLOAD_REASON_MAX]);
/* Like payload_parse(), for a caller that acts on the cause. The code of *error is ST_LIMIT if the
 * tree would exceed max_bytes, and otherwise ST_MALFORMED. */
json_t *payload_parse_or_explain(struct bytes_view text, const struct payload_shape *shape,
                                 size_t max_bytes, struct error *error);
/* Validate text and return it as a new PAYLOAD_OPAQUE value, or NULL if it is not JSON. */
json_t *payload_new(struct bytes_view text);
/* Like payload_new(), for a valid object, array, string or number without surrounding space. */
json_t *payload_new_unchecked(struct bytes_view text);

/* Lower the process-wide limit on the decoded form of one value from PAYLOAD_TREE_BYTES_MAX to
 * bytes. Call it before starting the thread that decodes payloads. */
void payload_limit_trees(size_t bytes);
/* Return the limit on the decoded form of one value, in bytes. */
size_t payload_tree_limit(void);

/* Return true if value is an opaque node. */
bool payload_is_opaque(const json_t *value);
/* Return the single-line text of an opaque value, borrowed from it. The view of any other value is
 * empty. */
struct bytes_view payload_bytes(const json_t *value);
/* Return the contents of a string or the text of an opaque value, borrowed from it, in order to
 * measure or search it. The view of any other value is empty. */
struct bytes_view payload_stored_bytes(const json_t *value);
/* Return a borrowed C string if value stands for a string, and otherwise NULL. An opaque string,
 * such as one with an unpaired surrogate, reads as "", so never use the result as a name. */
const char *payload_text(const json_t *value);
/* Return the type of the JSON that value stands for. Opaque numbers are JSON_REAL, and NULL is
 * JSON_NULL. */
json_type payload_type(const json_t *value);
/* Return true if value stands for a JSON object. */
bool payload_is_object(const json_t *value);
/* Store the nearest double in *ret and return true if value stands for a number. */
bool payload_number(const json_t *value, double *ret);

/* Return a new reference to the member of an object, or NULL if there is none. key must be ASCII.
 * The last duplicate wins, as in JavaScript, Python and Go. In an opaque object, this takes time
 * linear in its size, and the member is decoded as PAYLOAD_EXACT with zero levels. */
json_t *payload_member(const json_t *object, const char *key);
/* Point *ret at the text of a member of the JSON object in text, without copying it. Otherwise like
 * payload_member(). Returns false if there is no such member. */
bool payload_find(struct bytes_view text, const char *key, struct bytes_view *ret);
/* Return false if a quick search shows that no object in value, at any depth, has the key. key must
 * be ASCII. */
bool payload_may_have_key(const json_t *value, const char *key);
/* Decode an opaque value as PAYLOAD_EXACT. An ordinary value is returned as it is. Returns a new
 * reference, or NULL if value is NULL or needs more than payload_tree_limit(). */
json_t *payload_expand(const json_t *value, unsigned levels);
/* Decode value, including opaque values nested in it, as PAYLOAD_PLAIN within
 * payload_tree_limit(). NULL is decoded as an empty object. Returns a new reference, or NULL with
 * a message in reason, which may be NULL. */
json_t *payload_decode(const json_t *value, char reason[PAYLOAD_REASON_MAX]);

/* Append value to b as single-line JSON. Errors, including a NULL value, are recorded in the status
 * of b. */
void payload_write(struct buf *b, const json_t *value);
/* Append the JSON object in text to b, changed by a merge patch (RFC 7386): null removes a member,
 * an ordinary object is merged, and any other value replaces or adds a member. Other members are
 * copied as written. text must be valid JSON; anything but an object counts as {}. The keys of
 * patch must be ASCII, with at most 64 in one object. Errors are recorded in the status of b. */
void payload_patch(struct buf *b, struct bytes_view text, const json_t *patch);
/* Return a new opaque value: the opaque object with patch applied, as by payload_patch(). Takes
 * ownership of patch. Returns NULL if patch is NULL or has too many members. */
json_t *payload_patched(const json_t *object, json_t *patch);

#endif
