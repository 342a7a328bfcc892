/* Parser for hand-edited JSON files (JSONC), which may contain comments, trailing commas and a byte
 * order mark (U+FEFF). */
#ifndef PROVIDER_JSONC_H
#define PROVIDER_JSONC_H

#include <stddef.h>

#include <jansson.h>

enum { JSONC_FILE_MAX = 16 << 20 /* bytes */ };

/* Parse a JSON file that may contain comments and trailing commas. Returns a new reference, or NULL
 * with a message such as "PATH, line 3: ..." in errbuf (cap bytes). The message never quotes the
 * file, which may contain secrets. */
json_t *jsonc_load_file(const char *path, char *errbuf, size_t cap);

#endif
