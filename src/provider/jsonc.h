/* JSON files that people write: as editors have them, with comments, commas behind the last entry,
 * and the mark that some programs put at the begin (U+FEFF). */
#ifndef PROVIDER_JSONC_H
#define PROVIDER_JSONC_H

#include <stddef.h>

#include <jansson.h>

enum { JSON_FILE_MAX = 16 << 20 /* bytes */ };

/* Owned. NULL: why says what is wrong, and where: "PATH, line 3: ...", but not what is written
 * there, which may be a secret. */
json_t *json_file_load(const char *path, char *why, size_t cap);

#endif
