/* Parser for hand-edited JSON files (JSONC), which may contain comments and trailing commas. */
#ifndef UPSTREAM_PROVIDER_JSONC_H
#define UPSTREAM_PROVIDER_JSONC_H

#include <stddef.h>

#include "lib/base/json.h"

enum { JSONC_FILE_MAX = 16 << 20 /* bytes */ };

/* The error for an invalid file that does not even begin like a JSON object. */
#define JSONC_OTHER_FORMAT "the file must be a JSON object; TOML and YAML are not supported"

/* Parse a JSON file that may contain comments and trailing commas. Returns a new reference, or NULL
 * with a message such as "PATH, line 3: ..." in errbuf (cap bytes). The message never quotes the
 * file, which may contain secrets. */
json_t *jsonc_load_file(const char *path, char *errbuf, size_t cap);

/* Like jsonc_load_file(), but read fd to its end, and call it name in errors. This can block
 * indefinitely, so only commands may use it. */
json_t *jsonc_load_stream(int fd, const char *name, char *errbuf, size_t cap);

/* The top-level key in which `erlmcp-admin show` records the revision that a file is based on. Only
 * `erlmcp-admin apply` reads it; see gateway/revision/base.h. */
#define BASE_REVISION_KEY "baseRevision"

/* Load a servers file or rules file like jsonc_load_file(), and drop its BASE_REVISION_KEY. */
json_t *jsonc_load_without_base(const char *path, char *errbuf, size_t cap);

/* Return the 1-based line of a value in such a file. keys is an array of member names and array
 * indexes that lead to it. If they lead nowhere, the result is the line of the last that exists. It
 * is 0 if the file cannot be read. */
unsigned jsonc_find_line(const char *path, const json_t *keys);

#endif
