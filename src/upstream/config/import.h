/* Prepares a servers file for use from another directory. Only for commands, since it prints. */
#ifndef UPSTREAM_CONFIG_IMPORT_H
#define UPSTREAM_CONFIG_IMPORT_H

#include "lib/base/json.h"

/* Load the servers file at path, and make its relative paths absolute. Variables that do not depend
 * on the file's location stay unexpanded. A stdio server without a "state" gets "user". Prints
 * warnings to stderr. Returns a new reference, or NULL after printing an error. */
json_t *servers_import(const char *path);

#endif
