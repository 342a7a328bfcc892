/* Programs as tools, resources and prompts: the file that `mcp_file` names, doc/reference/tools.md.
 *
 * A program gets the parameters as JSON on its standard input, and says the result on its standard
 * output; lines on its standard error are progress, or messages for the client's log. */
#ifndef PROVIDER_EXEC_CONFIG_H
#define PROVIDER_EXEC_CONFIG_H

#include "base/status.h"
#include "mcp/catalog.h"

struct programs;
struct uv_loop_s;

enum { PROGRAMS_WHY_MAX = 1024 };

CHECKED enum status programs_new(struct programs **ret);
/* Read the file and add what it offers to the catalog, which borrows the programs. Once.
 * ST_INVALID, ST_NOMEM: why names the file, the entry and the rule. */
CHECKED enum status programs_read(struct programs *p, const char *path, struct catalog *into,
                                  char why[PROGRAMS_WHY_MAX]);
/* The same of entries that are there already; takes them. path: what why calls them. */
CHECKED enum status programs_add(struct programs *p, json_t *file, const char *path,
                                 struct catalog *into, char why[PROGRAMS_WHY_MAX]);
/* Where they run from now on. */
void programs_run_on(struct programs *p, struct uv_loop_s *loop);
/* What the file tells clients at the beginning; NULL: nothing. */
const char *programs_instructions(const struct programs *p);
/* Nothing of it may run any more. Works on NULL. */
void programs_free(struct programs *p);

#endif
