/* The exec provider, which exposes the commands in `mcp_tools_file` as tools, resources and
 * prompts. See doc/reference/tools.md.
 *
 * A command receives its parameters as JSON on stdin and writes its result to stdout. Lines on
 * stderr become progress or log notifications. */
#ifndef PROVIDER_EXEC_CONFIG_H
#define PROVIDER_EXEC_CONFIG_H

#include "base/status.h"
#include "mcp/catalog.h"

struct programs;
struct uv_loop_s;

enum { PROGRAMS_WHY_MAX = 1024 };

/* Create an empty provider for running external commands. Returns ST_OK or ST_NOMEM. */
CHECKED enum status programs_new(struct programs **ret);
/* Load the tools file at path and add its entries to the catalog, which borrows them from p. Call
 * at most once. On failure, returns ST_INVALID or ST_NOMEM, and error names the file, the entry and
 * the cause. */
CHECKED enum status programs_read(struct programs *p, const char *path, struct catalog *into,
                                  char why[PROGRAMS_WHY_MAX]);
/* Add the entries of an already parsed tools file to the catalog, which borrows them from p. Takes
 * ownership of file; path is used only in messages. On failure, returns ST_INVALID or ST_NOMEM with
 * a message in error. */
CHECKED enum status programs_add(struct programs *p, json_t *file, const char *path,
                                 struct catalog *into, char why[PROGRAMS_WHY_MAX]);
/* Set the event loop on which subsequent commands are run. */
void programs_run_on(struct programs *p, struct uv_loop_s *loop);
/* Return the tools file's "instructions" string, which clients receive during initialization, or
 * NULL if it has none. The string is owned by p. */
const char *programs_instructions(const struct programs *p);
/* Free the provider and its entries. None of its commands may still be running. Accepts NULL. */
void programs_free(struct programs *p);

#endif
