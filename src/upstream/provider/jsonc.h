/* Parser for hand-edited JSON files (JSONC), which may contain comments and trailing commas. */
#ifndef UPSTREAM_PROVIDER_JSONC_H
#define UPSTREAM_PROVIDER_JSONC_H

#include <stddef.h>

#include "lib/base/error_list.h"
#include "lib/base/json.h"

enum { JSONC_FILE_MAX = 16 << 20 /* bytes */ };

/* Parse a JSON file that may contain comments and trailing commas. Returns a new reference, or NULL
 * after adding an error. The error never quotes the file, which may contain secrets. */
json_t *jsonc_read_file(const char *path, struct error_list *errors);

/* Like jsonc_read_file(), but write a message such as "PATH, line 3: ..." to errbuf (cap bytes). */
json_t *jsonc_load_file(const char *path, char *errbuf, size_t cap);

/* Like jsonc_load_file(), but read fd to its end, and call it name in errors. This can block
 * indefinitely, so only commands may use it. */
json_t *jsonc_load_stream(int fd, const char *name, char *errbuf, size_t cap);

/* The top-level key in which `erlmcp-admin show` records the revision that a file is based on. Only
 * `erlmcp-admin apply` reads it; see gateway/revision/base.h. */
#define BASE_REVISION_KEY "baseRevision"

/* Load a servers file or rules file like jsonc_load_file(), and drop its BASE_REVISION_KEY. */
json_t *jsonc_load_without_base(const char *path, char *errbuf, size_t cap);

/* Give each error that has no line that of its member in such a file or, if that does not exist, of
 * the last one on its path that does. Does nothing if the file cannot be read. */
void jsonc_locate_errors(const char *path, struct error_list *errors);

#endif
