/* The "pins" of an entry, and pin files (doc/guides/pinning.md).
 *
 * A pin file has an array of definitions for each kind:
 *
 *   {"tools": [DEFINITION, ...], "prompts": [DEFINITION, ...], "instructions": [TEXT, ...]}
 *
 * An entry names it as "pins": {"file": PATH}. Loading the servers file replaces "file" with
 * digests, so that a revision is small and depends on no file:
 *
 *   "pins": {"tools": {NAME: [DIGEST, ...]}, "prompts": {...}, "instructions": [DIGEST, ...]}
 *
 * A digest is the SHA-256 of a definition as compact JSON with sorted keys. Only erlmcp computes
 * it, so it does not use the number format of RFC 8785. A definition with duplicate keys has no
 * digest, and never matches. A definition also matches if the digest of its normal form
 * (pin_form.h) is pinned. */
#ifndef UPSTREAM_CONFIG_PINS_H
#define UPSTREAM_CONFIG_PINS_H

#include <stddef.h>

#include "lib/base/error_list.h"
#include "lib/base/json.h"

/* What can be pinned. */
enum pin_kind { PIN_TOOL, PIN_PROMPT, PIN_INSTRUCTIONS, PIN_KINDS };

/* "sha256:" and 64 hexadecimal digits, or "" for a definition that cannot be pinned. */
struct pin_digest {
	char text[sizeof "sha256:" + 64];
};

/* Return the kind's key in pins and pin files, such as "tools". The string is static. */
const char *pin_kind_key(enum pin_kind kind);

/* Return the digest of a borrowed definition, which may have opaque parts. White space, escapes and
 * the order of members have no influence. It is empty if the definition has duplicate keys, which
 * clients could read differently, or if payload_decode() rejects it for another reason. */
struct pin_digest pin_digest_of(const json_t *definition);

/* Return the "pins" of an entry, borrowed, or NULL if it has none. */
json_t *pins_of(const json_t *entry);
/* Return the borrowed array of digests for a name, or NULL. name is ignored for instructions. */
json_t *pins_find(const json_t *pins, enum pin_kind kind, const char *name);

/* Return the digest by which pins judge a borrowed definition: its own if that is pinned, and
 * otherwise that of its normal form (pin_form.h). home may be NULL. */
struct pin_digest pins_effective_digest(const json_t *pins, enum pin_kind kind,
                                        const json_t *definition, const char *home);

/* Add the errors in the "pins" of an entry, if it has any. */
void pins_check(const json_t *entry, struct error_list *errors);

/* Read and validate a pin file. Returns a new reference, or NULL with the cause in *error. */
json_t *pin_file_load(const char *path, struct error *error);

/* Replace each pin file that a servers document names with its digests. Relative paths start at the
 * directory of path, the servers file. Any other document, or NULL, stays unchanged. Adds an error
 * for each pin file that cannot be loaded; the document must then not be used. */
void pins_read_files(json_t *document, const char *path, struct error_list *errors);

/* Likewise, but return false with the first error in error (cap bytes). */
CHECKED bool pins_resolve_files(json_t *document, const char *path, char *error, size_t cap);

/* Load a file with jsonc_load_without_base() and pins_resolve_files(). Returns a new reference, or
 * NULL with a message in error. */
json_t *pins_load_servers_file(const char *path, char *error, size_t cap);

#endif
