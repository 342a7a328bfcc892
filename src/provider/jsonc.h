/* Parser for hand-edited JSON files (JSONC), which may contain comments, trailing commas and a byte
 * order mark (U+FEFF). */
#ifndef PROVIDER_JSONC_H
#define PROVIDER_JSONC_H

#include <stddef.h>

#include <jansson.h>

enum { JSON_FILE_MAX = 16 << 20 /* bytes */ };

/* Parse a JSON file that may contain comments and trailing commas. Returns a new reference, or NULL
 * with a message such as "PATH, line 3: ..." in errbuf (cap bytes). The message never quotes the
 * file, which may contain secrets. */
json_t *json_file_load(const char *path, char *why, size_t cap);

#endif
